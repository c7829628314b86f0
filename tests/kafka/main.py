"""Names the tests, and runs each in an empty folder. tests/kafka/run starts this file."""

import os
import sys
import time
from functools import partial

import access
import apache
import compacted
import differential
import exchange
import faults
import groups
import listener
import own_tests
import pipelines
import speed
import spread
import transactions
import upgrade
from cluster import Cluster, has_transactions, killing_routers, rolling
from rig import installed, run_tests

# A judge gets an address, and some also run `seam`. Beside each stands what it needs installed.
JUDGES = {
    "clients": (exchange.clients, "clients"),
    "librdkafka": (own_tests.librdkafka, "librdkafka"),
    "librdkafka-idempotent": (partial(own_tests.librdkafka, flags=["-P"]), "librdkafka"),
    "librdkafka-compaction": (own_tests.librdkafka_compaction, "librdkafka"),
    "kafka-python": (own_tests.kafka_python, "kafka-python"),
    "franz-go": (own_tests.franz_go, "franz-go"),
    "sarama": (partial(exchange.with_go, "sarama"), "sarama"),
    "kafka-go": (partial(exchange.with_go, "kafka-go"), "kafka-go"),
    "compacted": (partial(compacted.judge, exchange.COMMANDS), "clients"),
    "compacted-go": (partial(compacted.judge, ["sarama", "kafka-go"]), "sarama"),
    "tools": (apache.tools, "kafka"),
    "streams": (apache.streams, "kafka"),
    "connect": (apache.connect, "connect"),
}
TRANSACTION_JUDGES = {
    "transactions": (transactions.outcomes, "clients"),
    "copier": (transactions.copier, "kafka"),
    "streams-once": (transactions.streams, "kafka"),
    "flink": (pipelines.flink, "flink"),
    "debezium": (pipelines.debezium, "debezium", "connect"),
    "librdkafka-transactions": (own_tests.librdkafka_transactions, "librdkafka-json", "kafka"),
    "kafka-python-transactions": (
        partial(own_tests.kafka_python, words=["transactional"]), "kafka-python"),
    "franz-go-transactions": (partial(own_tests.franz_go, patterns=["TestTxnEtl"]), "franz-go"),
}
VARIANTS = {"-rolling": partial(rolling, kills=False), "-killed": partial(rolling, kills=True)}
TRANSACTION_VARIANTS = {name: partial(it, begun=has_transactions) for name, it in VARIANTS.items()}
TRANSACTION_VARIANTS["-routers-killed"] = killing_routers


def judged(disturbance, judge, *needs):
    for name in needs:
        installed(name)
    if not disturbance and os.environ.get("BOOTSTRAP"):
        return judge(os.environ["BOOTSTRAP"])
    with Cluster() as cluster:
        if not disturbance:
            return judge(cluster.bootstrap)
        with disturbance(cluster) as needs_more:
            # A quick judge repeats until the faults have happened.
            deadline = time.monotonic() + 60
            judge(cluster.bootstrap)
            while needs_more() and time.monotonic() < deadline:
                judge(cluster.bootstrap)


TESTS = {"file": listener.file, "tls": listener.tls}
TESTS["mistakes"] = listener.mistakes
TESTS |= {f"login-{name}": partial(access.logins, it) for name, it in access.VISITS.items()}
TESTS |= {"revocation": access.revocation, "acls": access.acls, "users": access.users}
for judges, variants in [(JUDGES, VARIANTS), (TRANSACTION_JUDGES, TRANSACTION_VARIANTS)]:
    for suffix, disturbance in {"": None, **variants}.items():
        TESTS |= {name + suffix: partial(judged, disturbance, *it) for name, it in judges.items()}
# librdkafka's tests count each refused connection as a failure, whatever the server does.
del TESTS["librdkafka-transactions-routers-killed"]
for client in ["librdkafka", "java"]:
    TESTS |= {f"{name}-{client}": partial(it, client) for name, it in faults.TESTS.items()}
    TESTS[f"routers-join-{client}"] = partial(spread.routers_join, client)
TESTS |= {"topics-spread": spread.topics_spread, "inversions": spread.inversions}
TESTS["kcat-restarts"] = spread.kcat_outlives_restarts
TESTS |= {"differential": differential.sequences, "differences-page": differential.page}
TESTS["coordinator-dies"] = groups.coordinator_dies
TESTS |= {"upgrade": upgrade.both_ways, "speed": speed.throughput, "idle": speed.idle}

sys.exit(run_tests(TESTS, sys.argv[1:]))
