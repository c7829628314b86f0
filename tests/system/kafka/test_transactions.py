"""Runs transactions with librdkafka, with Kafka's own copier and tool, and with Kafka Streams."""

import json

import pytest
from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from ..support.kafka.clients import CLIENTS, java, kcat_read, kcat_write, new_topic, numbers, unique
from ..support.processes import Background, run, seam, until
from .applications import totals
from .variants import under_faults

WAIT_S = 60


@pytest.mark.needs("kcat")
@under_faults(transactional=True, short="calm")
def test_commits_aborts_fencing_and_timeouts_have_kafkas_outcomes(bootstrap):
    topic, name = new_topic(bootstrap, "outcomes", 1), unique("writer")
    group = Consumer({"bootstrap.servers": bootstrap, "group.id": name})

    def start(timeout_ms=600_000):
        producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name,
                             "transaction.timeout.ms": timeout_ms})
        producer.init_transactions(WAIT_S)
        return producer

    def begin(producer, value, offset):
        producer.begin_transaction()
        producer.produce(topic, value)
        producer.flush(WAIT_S)
        producer.send_offsets_to_transaction([TopicPartition(topic, 0, offset)],
                                             group.consumer_group_metadata(), WAIT_S)

    def read(isolation="committed"):
        return kcat_read(bootstrap, topic, "-f", "%o:%s ", f"-Xisolation.level=read_{isolation}")

    def committed():
        return group.committed([TopicPartition(topic, 0)], WAIT_S)[0].offset

    def is_fenced(producer):
        try:
            producer.commit_transaction(WAIT_S)
        except KafkaException as error:
            return error.args[0].fatal()
        return False

    first = start()
    begin(first, "a", 1)
    kcat_write(bootstrap, topic, "plain\n")
    described = seam("group", "describe", name)
    assert f"transaction of {name}" in described
    assert read() == "", "a reader has passed an open transaction"
    assert read("uncommitted") == "0:a 1:plain "
    first.commit_transaction(WAIT_S)
    until("the committed records", lambda: read() == "0:a 1:plain ")
    assert committed() == 1

    begin(first, "aborted", 2)
    first.abort_transaction(WAIT_S)
    begin(first, "fenced", 3)
    second = start(timeout_ms=10_000)
    assert is_fenced(first), "a producer has committed after its successor started"
    begin(second, "expired", 4)
    kcat_write(bootstrap, topic, "last\n")
    until("the timeout", lambda: "last" in read())
    assert read() == "0:a 1:plain 8:last "
    assert read("uncommitted") == "0:a 1:plain 3:aborted 5:fenced 7:expired 8:last "
    assert committed() == 1, "an abort has moved the group's offset"
    assert is_fenced(second), "a transaction has committed after its timeout"
    group.close()


def copy(bootstrap, count):
    """Kills Kafka's copier amid its work, and lets a second one finish. Both abort at random."""
    source, target = new_topic(bootstrap, "source", 1), new_topic(bootstrap, "target", 4)
    kcat_write(bootstrap, source, numbers(count))
    # The second copier reads its offset before it fences the first. So it may have to wait for the
    # timeout, and it gives up after 60 s.
    command = java("org.apache.kafka.tools.TransactionalMessageCopier", *f"""
        --broker-list {bootstrap} --input-topic {source} --input-partition 0
        --output-topic {target} --transactional-id {source} --consumer-group {source}
        --transaction-size 500 --enable-random-aborts --transaction-timeout 20000""".split())
    with Background("copier-1", *command) as first:
        first.until("some transactions", lambda: len(first.lines()) > 10)
    with Background("copier-2", *command) as second:
        until("the copier's end", lambda: not second.runs(), timeout_s=600)
        assert second.process.returncode == 0, second.log.read_text()[-2000:]
        assert json.loads(second.lines()[0])["remaining"] > 0, "the first has left it no work"

    def copied():
        return sorted(map(int, kcat_read(bootstrap, target).split()))

    until("the last commit", lambda: len(copied()) >= count)
    assert copied() == list(range(count))
    everything = kcat_read(bootstrap, target, "-Xisolation.level=read_uncommitted").split()
    assert len(everything) > count, "the topic holds no aborted record"
    return source, target


@pytest.mark.slow
@pytest.mark.needs("kafka", "kcat")
@under_faults(transactional=True)
def test_the_copier_copies_each_record_once_despite_a_crash(bootstrap):
    name, target = copy(bootstrap, 100_000)

    def tool(line):
        return run(*java("org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server",
                         bootstrap, *line.split()))

    assert name in tool("list")
    assert "CompleteCommit" in tool(f"describe --transactional-id {name}")
    producers = tool(f"describe-producers --topic {target} --partition 0").splitlines()
    assert len(producers) == 2, producers


@pytest.mark.slow
@pytest.mark.needs("kafka", "kcat")
@under_faults(transactional=True)
def test_streams_counts_each_record_once_despite_a_crash(bootstrap):
    words, counts = new_topic(bootstrap, "words", 4), new_topic(bootstrap, "counts", 4)

    def count(instance):
        return Background(f"streams-{instance}", *java(
            CLIENTS / "Count.java", bootstrap, words, counts, f"state-{instance}",
            "exactly_once_v2"))

    written = 0
    with count(1) as killed:
        while written < 5 or not totals(bootstrap, counts):
            assert killed.runs() and written < 1000, killed.log.read_text()[-2000:]
            kcat_write(bootstrap, words, numbers(100) * 10)
            written += 1
        kcat_write(bootstrap, words, numbers(100) * 10)
    expected = [10 * (written + 1)] * 100
    with count(2) as application:
        application.until("all counts", lambda: sum(totals(bootstrap, counts)) >= sum(expected))
        application.finish()
    assert totals(bootstrap, counts) == expected
