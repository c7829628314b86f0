"""Runs transactions with librdkafka, with Kafka's own copier and tool, and with Kafka Streams."""

import json

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from rig import (CLIENTS, PROGRAMS, Background, check, java, kcat_read, kcat_write, new_topic,
                 numbers, run, unique, until)

WAIT_S = 60


def outcomes(bootstrap):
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
    described = run(PROGRAMS / "seam", "group", "describe", name)
    check("an operator sees whose offsets are pending", f"transaction of {name}" in described)
    check("a reader waits at an open transaction", read() == "", read())
    check("read_uncommitted does not", read("uncommitted") == "0:a 1:plain ")
    first.commit_transaction(WAIT_S)
    until("the committed records", lambda: read() == "0:a 1:plain ")
    check("a commit sets the group's offset", committed() == 1)

    begin(first, "aborted", 2)
    first.abort_transaction(WAIT_S)
    begin(first, "fenced", 3)
    second = start(timeout_ms=10_000)
    check("a successor fences its predecessor", is_fenced(first))
    begin(second, "expired", 4)
    kcat_write(bootstrap, topic, "last\n")
    until("the timeout", lambda: "last" in read())
    check("a reader gets no aborted record", read() == "0:a 1:plain 8:last ", read())
    check("records and markers have Kafka's offsets",
          read("uncommitted") == "0:a 1:plain 3:aborted 5:fenced 7:expired 8:last ")
    check("no abort moves the group's offset", committed() == 1)
    check("a transaction that has timed out cannot commit", is_fenced(second))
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
        check("the copier ends well", second.process.returncode == 0, second.lines()[-1])
        assert json.loads(second.lines()[0])["remaining"] > 0, "the first has left it no work"

    def copied():
        return sorted(map(int, kcat_read(bootstrap, target).split()))

    until("the last commit", lambda: len(copied()) >= count)
    check("the copy has each record once", copied() == list(range(count)))
    everything = kcat_read(bootstrap, target, "-Xisolation.level=read_uncommitted").split()
    check("the topic also holds aborted records", len(everything) > count, len(everything))
    return source, target


def copier(bootstrap):
    name, target = copy(bootstrap, 100_000)

    def tool(line):
        return run(*java("org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server",
                         bootstrap, *line.split()))

    check("Kafka's tool lists the id", name in tool("list"))
    check("it describes the id", "CompleteCommit" in tool(f"describe --transactional-id {name}"))
    producers = tool(f"describe-producers --topic {target} --partition 0").splitlines()
    check("it describes the producer", len(producers) == 2, producers[-1])


def streams(bootstrap):
    words, counts = new_topic(bootstrap, "words", 4), new_topic(bootstrap, "counts", 4)

    def totals():
        lines = kcat_read(bootstrap, counts, "-K", " ").splitlines()
        return [int(it) for it in dict(line.split() for line in lines).values()]

    def count(turn):
        return Background(f"streams-{turn}", *java(
            CLIENTS / "Count.java", bootstrap, words, counts, f"state-{turn}", "exactly_once_v2"))

    written = 0
    with count(1) as killed:
        while written < 5 or not totals():
            assert killed.runs() and written < 1000, killed.log.read_text()[-2000:]
            kcat_write(bootstrap, words, numbers(100) * 10)
            written += 1
        kcat_write(bootstrap, words, numbers(100) * 10)
    expected = [10 * (written + 1)] * 100
    with count(2) as application:
        application.until("all counts", lambda: sum(totals()) >= sum(expected))
        application.finish()
    check("Streams counts each record once, although it was killed", totals() == expected)
