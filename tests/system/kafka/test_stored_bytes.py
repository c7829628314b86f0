"""Kafka's clients get a clear error over a quota of stored bytes, and go on when there is room."""

import json
import re

import pytest
from confluent_kafka import KafkaException, Producer

from ..support.cluster import Cluster
from ..support.counters import total
from ..support.kafka.clients import java, kcat_read, new_topic
from ..support.processes import attempt, until
from .variants import needing
from .verbs import GO_CLIENTS, program

NEEDS = {"kcat": ["kcat"], "kafkajs": ["kafkajs"], "aiokafka": [], "kafka-python": [],
         **{it: ["go", it] for it in GO_CLIENTS}}


@pytest.fixture
def cluster(start):
    return start(Cluster("--metad 1 --segd 3 --router 1"))


def deliveries(producer, topic, values):
    """Returns the name of each value's error, or None for an ack."""
    errors = []
    for value in values:
        producer.produce(topic, value, on_delivery=lambda error, _: errors.append(error))
    assert producer.flush(60) == 0
    return [it and it.name() for it in errors]


def set_limit(cluster, topic, limit, error):
    """Sets the limit, and waits until a record with the value `probe` gets `error`."""
    cluster.seam(f"quota set User:ANONYMOUS --stored-bytes {limit}")
    prober = Producer({"bootstrap.servers": cluster.bootstrap})
    until("the new limit", lambda: deliveries(prober, topic, ["probe"]) == [error])


def fill(cluster, topic):
    set_limit(cluster, topic, "1", "POLICY_VIOLATION")


@pytest.mark.short
@pytest.mark.needs("kcat")
@pytest.mark.parametrize("mode", ["plain", "idempotent", "transactional"])
def test_librdkafka_reports_the_refusal_and_later_goes_on(cluster, mode):
    """Regression: it retried KAFKA_STORAGE_ERROR, and reported a timeout after five minutes."""
    topic = new_topic(cluster.bootstrap, "full", 1)
    settings = {"bootstrap.servers": cluster.bootstrap, "batch.num.messages": 1,
                "enable.idempotence": mode != "plain"}
    is_transactional = mode == "transactional"
    producer = Producer(settings | ({"transactional.id": topic} if is_transactional else {}))

    def write(values):
        if not is_transactional:
            return deliveries(producer, topic, values)
        producer.begin_transaction()
        errors = deliveries(producer, topic, values[:1])
        try:
            producer.commit_transaction(60)
        except KafkaException as failure:
            assert failure.args[0].txn_requires_abort()
            producer.abort_transaction(60)
        return errors

    if is_transactional:
        producer.init_transactions(60)
    assert write(["before"]) == [None]
    fill(cluster, topic)
    assert total(cluster.processes("metad"), "seam_metad_storage_quota_ratio") >= 1
    assert set(write(["refused"] * 20)) == {"POLICY_VIOLATION"}
    set_limit(cluster, topic, "1GiB", None)
    # librdkafka aborts one more transaction, to take a new epoch behind the sequence that it spent.
    assert write(["after"]) == [None] or (is_transactional and write(["after"]) == [None])

    def stored():
        return [it for it in kcat_read(cluster.bootstrap, topic).split() if it != "probe"]

    until("the last record", lambda: "after" in stored())
    assert stored() == ["before", "after"]


@pytest.mark.needs("kafka")
def test_java_names_the_quota_and_the_remedy(cluster):
    topic = new_topic(cluster.bootstrap, "full", 1)
    fill(cluster, topic)
    done = attempt(*java("org.apache.kafka.tools.ConsoleProducer", "--bootstrap-server",
                         cluster.bootstrap, "--topic", topic), stdin="refused\n")
    assert re.search("PolicyViolationException: .*quota of stored bytes.*seam quota", done.stderr)


@pytest.mark.parametrize("client", [needing(it, *needs) for it, needs in NEEDS.items()])
def test_another_client_reports_the_refusal(cluster, client):
    topic = new_topic(cluster.bootstrap, "full", 1)
    fill(cluster, topic)
    record = json.dumps({"k": "key", "v": "refused", "h": []})
    done = attempt(*program(client), "write", cluster.bootstrap, topic, "none", stdin=f"{record}\n")
    assert done.returncode != 0
    assert re.search("(?i)policy", done.stderr), done.stderr
