"""Runs Apache Kafka's own programs: its tools, a Streams application and a Connect worker."""

import json
import os
import re
from functools import partial
from pathlib import Path

import pytest

from ..support.kafka.clients import CLIENTS, java, kcat_read, kcat_write, new_topic, numbers, unique
from ..support.processes import Background, run, seam, until
from .applications import connect_worker, put_connector, totals
from .variants import under_faults

pytestmark = pytest.mark.slow


def events(text, name):
    """Returns the partition, offset and value of each event of a verifiable client, sorted."""
    lines = [json.loads(line) for line in text.splitlines() if line.startswith("{")]
    found = [it for it in lines if it["name"] == name]
    return sorted((it["partition"], it["offset"], it["value"]) for it in found)


@pytest.mark.needs("kafka")
@under_faults()
def test_the_tools_manage_topics_records_and_groups(bootstrap):
    def tool(name, line):
        return run(*java(f"org.apache.kafka.tools.{name}", "--bootstrap-server", bootstrap,
                         *line.split()))

    def assert_shows(name, line, pattern, times=1):
        text = tool(name, line)
        assert len(re.findall(pattern, text, re.MULTILINE)) == times, text

    topic, group, count = unique("tools"), unique("group"), 20_000
    topics, groups = "TopicCommand", "consumer.group.ConsumerGroupCommand"
    tool(topics, f"--create --topic {topic} --partitions 2 --config retention.ms=86400000")
    tool(topics, f"--alter --topic {topic} --partitions 4")
    assert_shows(topics, f"--describe --topic {topic}",
                 r"PartitionCount: 4.*retention\.ms=86400000")
    tool("ConfigCommand", f"--alter --topic {topic} --add-config retention.ms=172800000")
    assert_shows("ConfigCommand", f"--describe --topic {topic}",
                 r"^\s*retention\.ms=172800000")

    flags = f"--topic {topic} --max-messages {count}"
    # The tool switches retries off, and with them idempotence. These are the client's defaults.
    Path("producer.properties").write_text("retries=2147483647\nenable.idempotence=true\n")
    text = tool("VerifiableProducer", f"{flags} --throughput 2000 --repeating-keys 100 "
                "--command-config producer.properties")
    acked = events(text, "producer_send_success")
    assert len(acked) == count
    read = events(tool("VerifiableConsumer", f"{flags} --group-id {group} --verbose"),
                  "record_data")
    assert read == acked

    assert_shows("LogDirsCommand", f"--describe --topic-list {topic}",
                 rf'^.*"{topic}-0","size":[1-9]')

    describe, row = f"--describe --group {group}", rf"^{group} +{topic} +\d+ +"
    assert_shows(groups, "--list", f"^{group}$")
    assert_shows(groups, describe, row + r"(\d+) +\1 +0 ", 4)
    places = [{"topic": topic, "partition": n, "offset": 7} for n in range(4)]
    Path("places.json").write_text(json.dumps({"version": 1, "partitions": places}))
    tool("DeleteRecordsCommand", "--offset-json-file places.json")
    assert_shows("GetOffsetShell", f"--topic {topic} --time -2",
                 r":\d:7$", 4)
    tool(groups, f"--reset-offsets --group {group} --topic {topic} --to-earliest --execute")
    assert_shows(groups, describe, row + "7 ", 4)
    tool(groups, f"--delete --group {group}")
    assert_shows(groups, "--list", group, 0)
    assert_shows(topics, "--list", topic)
    tool(topics, f"--delete --topic {topic}")
    assert_shows(topics, "--list", topic, 0)


def compact_own_topics(bootstrap, name):
    """Compacts the topics in which the application `name` keeps its state."""
    if os.environ.get("BOOTSTRAP"):
        return print("The test compacts nothing, because `seam` does not reach this server.")
    topics = [it["name"] for it in json.loads(seam("topic", "list", "--json"))
              if name in it["name"] and it["config"].get("cleanup") == "compact"]

    # An automatic compaction may have come first, so the offsets tell how many records were
    # written.
    written = kept = 0
    for topic in topics:
        seam("topic", "compact", topic)
        places = [it.split() for it in kcat_read(bootstrap, topic, "-f", "%p %o\n").splitlines()]
        written += sum(int(last) + 1 for last in dict(places).values())
        kept += len(places)
    assert 0 < kept < written, "compaction has not shrunk the state"


@pytest.mark.needs("kafka", "kcat")
@under_faults()
def test_streams_restores_its_counts_from_a_compacted_changelog(bootstrap):
    words, counts = new_topic(bootstrap, "words", 4), new_topic(bootstrap, "counts", 4)

    def count(instance, first, end):
        command = java(CLIENTS / "Count.java", bootstrap, words, counts, f"state-{instance}")
        with Background(f"streams-{instance}", *command) as streams:
            # Each round changes each count, and so writes each key to the changelog again.
            for due in range(first + 5000, end + 1, 5000):
                kcat_write(bootstrap, words, numbers(100) * 50)
                streams.until("all counts", lambda due=due: sum(totals(bootstrap, counts)) >= due)
            streams.finish()
        assert totals(bootstrap, counts) == [end // 100] * 100

    count(1, 0, 20_000)
    compact_own_topics(bootstrap, words)
    count(2, 20_000, 40_000)


@pytest.mark.needs("connect", "kcat")
@under_faults()
def test_connect_resumes_a_copy_from_its_compacted_state(bootstrap):
    topic, name = new_topic(bootstrap, "lines", 1), unique("connect")
    port, command = connect_worker(bootstrap, name, "storage.StringConverter")
    source, sink = Path("source.txt"), Path("sink.txt")
    sink.write_text("")

    def copy(instance, count, new_connectors):
        source.write_text(numbers(count))
        with Background(f"worker-{instance}", *command) as worker:
            for connector in new_connectors:
                worker.until("a connector", partial(put_connector, port, unique(name), connector))
            worker.until("the copy", lambda: sink.stat().st_size >= source.stat().st_size)
            worker.process.terminate()
            until("the worker's end", lambda: not worker.runs())
        assert sink.read_text() == source.read_text()

    copy(1, 10_000, [{"connector.class": "FileStreamSink", "file": sink.name, "topics": topic},
                     {"connector.class": "FileStreamSource", "file": source.name, "topic": topic}])
    compact_own_topics(bootstrap, name)
    copy(2, 20_000, [])
