"""Names the tests, and runs each in an empty folder. tests/kafka/run starts this file."""

import os
import shutil
import signal
import sys
import time
import traceback
from functools import partial
from pathlib import Path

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
from rig import check, installed, tally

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


def run_test(name):
    folder = Path(os.environ["LOGS"], name)
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    os.chdir(folder)
    print(f"\n-- {name}, with logs in {folder}")
    began, before = time.monotonic(), tally.copy()
    try:
        TESTS[name]()
        assert tally != before, "it has checked nothing"
    except Exception:
        check("the test runs to its end", False, traceback.format_exc())
    own = tally - before
    return f"{name:42} {time.monotonic() - began:5.0f} s  {own[True]} ok, {own[False]} not"


def main(names):
    if names == ["--list"]:
        return print("\n".join(TESTS))
    if unknown := set(names) - set(TESTS):
        return f"{', '.join(unknown)}: no such test; see tests/kafka/run --list"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("", *[run_test(name) for name in names or TESTS], sep="\n")
    print(f"{tally[True]} passed, {tally[False]} failed")
    return 1 if tally[False] else 0


sys.exit(main(sys.argv[1:]))
