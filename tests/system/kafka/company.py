"""A company's Apache Kafka before its move: one broker with users, ACLs, records and groups."""

import contextlib
import json
import shutil
import urllib.request
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import (
    AclBinding,
    NewTopic,
    ScramCredentialInfo,
    ScramMechanism,
    UserScramCredentialUpsertion,
)

from ..support.kafka.clients import admin_client, java
from ..support.needs import installed
from ..support.processes import Background, free_port, run, until

SETTINGS = """\
node.id=1
process.roles=broker,controller
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,LOGIN:SASL_PLAINTEXT
sasl.enabled.mechanisms=SCRAM-SHA-512
listener.name.login.scram-sha-512.sasl.jaas.config=\
org.apache.kafka.common.security.scram.ScramLoginModule required;
authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:ANONYMOUS
log.dirs=kafka
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
transaction.state.log.num.partitions=1
group.initial.rebalance.delay.ms=0
log.cleaner.backoff.ms=500
log.cleaner.dedupe.buffer.size=8388608
log.retention.hours=72
num.partitions=6
message.max.bytes=2097152
"""
USERS = ["mover", "shop", "billing", "intern", "registry"]
# The user `mover` has only what the page asks for.
ACLS = """\
ALLOW User:mover DESCRIBE,DESCRIBE_CONFIGS BROKER LITERAL kafka-cluster
ALLOW User:mover READ,DESCRIBE_CONFIGS TOPIC LITERAL *
ALLOW User:mover DESCRIBE GROUP LITERAL *
ALLOW User:shop WRITE TOPIC PREFIXED ord
ALLOW User:shop WRITE TRANSACTIONAL_ID PREFIXED shop-
ALLOW User:shop IDEMPOTENT_WRITE BROKER LITERAL kafka-cluster
ALLOW User:billing READ TOPIC LITERAL orders
ALLOW User:billing READ GROUP LITERAL billing
ALLOW User:billing READ GROUP LITERAL audit
ALLOW User:intern READ TOPIC LITERAL *
DENY User:intern READ TOPIC PREFIXED pay
ALLOW User:intern READ GROUP LITERAL audit
ALLOW User:registry ALL TOPIC PREFIXED kafkasql-
ALLOW User:registry ALL TOPIC LITERAL registry-events
ALLOW User:registry READ GROUP LITERAL *
"""
FOR_ONE_HOST = "ALLOW User:billing READ TOPIC LITERAL payments 192.0.2.1"
FOR_NO_LOGIN = "DENY Group:guests READ TOPIC LITERAL orders"
TOPICS = {
    "orders": (3, {}),
    "payments": (1, {"retention.ms": "31536000000"}),
    "prices": (1, {"cleanup.policy": "compact", "segment.ms": "100",
                   "min.cleanable.dirty.ratio": "0"}),
}
# The partitions of `orders` start at these offsets.
LOG_STARTS = [40, 0, 0]


def password(user):
    return f"old-secret-of-{user}"


def bindings(line):
    effect, principal, operations, kind, pattern, name, host = [*line.split(), "*"][:7]
    return [AclBinding(kind, name, pattern, principal, host, it, effect)
            for it in operations.split(",")]


def wait(futures):
    return [it.result(120) for it in futures.values()]


@contextlib.contextmanager
def broker():
    """Yields the address without a login, which only the test uses, and the one for SCRAM."""
    with contextlib.ExitStack() as stack:
        ports = set()
        while len(ports) < 3:
            ports.add(f"127.0.0.1:{free_port()}")
        plain, login, controller = ports
        Path("broker.properties").write_text(
            f"{SETTINGS}controller.quorum.voters=1@{controller}\n"
            f"listeners=PLAINTEXT://{plain},LOGIN://{login},CONTROLLER://{controller}\n")
        run(*java("kafka.tools.StorageTool", "format", "-t", "A" * 21 + "w", "-c",
                  "broker.properties"))
        stack.callback(shutil.rmtree, "kafka")
        kafka = stack.enter_context(
            Background("broker", *java("kafka.Kafka", "broker.properties", level="info")))
        kafka.until("its start", lambda: "Kafka Server started" in kafka.log.read_text())
        yield plain, login


def fill(bootstrap):
    admin = admin_client(bootstrap)
    scram = ScramCredentialInfo(ScramMechanism.SCRAM_SHA_512, 4096)
    wait(admin.alter_user_scram_credentials(
        [UserScramCredentialUpsertion(it, scram, password(it).encode()) for it in USERS]))
    lines = [*ACLS.splitlines(), FOR_ONE_HOST, FOR_NO_LOGIN]
    wait(admin.create_acls([it for line in lines for it in bindings(line)]))
    wait(admin.create_topics([NewTopic(name, count, 1, config=settings)
                              for name, (count, settings) in TOPICS.items()]))
    client = {"bootstrap.servers": bootstrap}
    write_orders(client, range(300))
    wait(admin.delete_records([TopicPartition("orders", *it) for it in enumerate(LOG_STARTS)]))

    producer = Producer(client | {"transactional.id": "pay", "message.max.bytes": 2 << 20})
    producer.init_transactions(120)
    for value in [b"first", b"aborted", bytes(1_500_000)]:
        producer.begin_transaction()
        producer.produce("payments", value)
        producer.flush(120)
        (producer.abort_transaction if value == b"aborted" else producer.commit_transaction)(120)

    write(client, "prices", [{"key": "once", "value": "1"}, {"key": "gone", "value": None}])

    def has_gaps():
        write(client, "prices", [{"key": "often", "value": str(n)} for n in range(10)])
        return read(client, "prices")[0][2].offset() > 2

    until("a compaction", has_gaps)
    return client


def write(client, topic, records):
    """Returns the name of each record's error, if it has one."""
    producer, errors = Producer({"enable.idempotence": True} | client), []
    for record in records:
        producer.produce(topic, **record, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(120) == 0
    return [it.name() for it in errors if it]


def write_orders(client, numbers):
    assert not write(client, "orders", [
        {"key": f"k{n}", "value": str(n), "partition": n % 3, "headers": {"trace": f"t{n}"}}
        for n in numbers])


def read(client, topic, group=None):
    """Returns each partition's records, or the name of an error. A group starts at its commits."""
    settings = {"group.id": group or "audit", "enable.auto.commit": False,
                "enable.partition.eof": True, "auto.offset.reset": "earliest"}
    with contextlib.closing(Consumer(client | settings)) as consumer:
        found = {n: [] for n in range(TOPICS[topic][0])}
        if group:
            consumer.subscribe([topic])
        else:
            consumer.assign([TopicPartition(topic, n, OFFSET_BEGINNING) for n in found])
        ended = set()
        while len(ended) < len(found):
            record = consumer.poll(120)
            assert record is not None, f"{topic} has not ended"
            if not record.error():
                found[record.partition()].append(record)
            elif record.error().code() == KafkaError._PARTITION_EOF:
                ended.add(record.partition())
            else:
                return record.error().name()
        return found


def commit(client, group, offsets):
    with contextlib.closing(Consumer(client | {"group.id": group})) as consumer:
        consumer.commit(offsets=[TopicPartition("orders", *it) for it in enumerate(offsets)],
                        asynchronous=False)


def http(url, body=None):
    """Returns the answer's JSON, or None if the server does not give one yet."""
    request = urllib.request.Request(url, body and json.dumps(body).encode(),
                                     {"Content-Type": "application/json"})
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(request, timeout=120) as answer:
            return json.load(answer)
    except OSError:
        return None


@contextlib.contextmanager
def registry(name, settings):
    """Runs Apicurio Registry, and yields the URL of its version of Confluent's API."""
    folder, port = installed("apicurio"), free_port()
    Path("config").mkdir(exist_ok=True)
    Path("config/application.properties").write_text(settings)
    with Background(name, "java", "-Xmx384m", "-XX:TieredStopAtLevel=1",
                    "-Dquarkus.http.host=127.0.0.1", f"-Dquarkus.http.port={port}",
                    "-Dquarkus.management.host=127.0.0.1", "-Dquarkus.management.port=0",
                    "-jar", folder / "quarkus-run.jar") as server:
        url = f"http://127.0.0.1:{port}/apis/ccompat/v7"
        server.until("its start", lambda: http(f"{url}/subjects") is not None)
        yield url
