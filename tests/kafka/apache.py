"""Runs Apache Kafka's own programs: its tools, a Streams application and a Connect worker."""

import http.client
import json
import os
import re
from pathlib import Path

from rig import (CLIENTS, Background, check, free_port, java, kcat_read, kcat_write, new_topic,
                 numbers, run, seam, unique, until)


def events(text, name):
    """Returns the partition, offset and value of each event of a verifiable client, sorted."""
    lines = [json.loads(line) for line in text.splitlines() if line.startswith("{")]
    found = [it for it in lines if it["name"] == name]
    return sorted((it["partition"], it["offset"], it["value"]) for it in found)


def tools(bootstrap):
    def tool(name, line):
        return run(*java(f"org.apache.kafka.tools.{name}", "--bootstrap-server", bootstrap,
                         *line.split()))

    def shows(claim, name, line, pattern, times=1):
        text = tool(name, line)
        holds = len(re.findall(pattern, text, re.MULTILINE)) == times
        check(claim, holds, "" if holds else text)

    topic, group, count = unique("tools"), unique("group"), 20_000
    topics, groups = "TopicCommand", "consumer.group.ConsumerGroupCommand"
    tool(topics, f"--create --topic {topic} --partitions 2 --config retention.ms=86400000")
    tool(topics, f"--alter --topic {topic} --partitions 4")
    shows("topics creates, grows and describes a topic", topics, f"--describe --topic {topic}",
          r"PartitionCount: 4.*retention\.ms=86400000")
    tool("ConfigCommand", f"--alter --topic {topic} --add-config retention.ms=172800000")
    shows("configs changes a setting", "ConfigCommand", f"--describe --topic {topic}",
          r"^\s*retention\.ms=172800000")

    flags = f"--topic {topic} --max-messages {count}"
    # The tool switches retries off, and with them idempotence. These are the client's defaults.
    Path("producer.properties").write_text("retries=2147483647\nenable.idempotence=true\n")
    text = tool("VerifiableProducer", f"{flags} --throughput 2000 --repeating-keys 100 "
                "--command-config producer.properties")
    acked = events(text, "producer_send_success")
    check("verifiable-producer gets an ack for each record", len(acked) == count, len(acked))
    read = events(tool("VerifiableConsumer", f"{flags} --group-id {group} --verbose"),
                  "record_data")
    check("verifiable-consumer reads each once, at its offset", read == acked, len(read))

    shows("log-dirs tells a size", "LogDirsCommand", f"--describe --topic-list {topic}",
          rf'^.*"{topic}-0","size":[1-9]')

    describe, row = f"--describe --group {group}", rf"^{group} +{topic} +\d+ +"
    shows("consumer-groups lists the group", groups, "--list", f"^{group}$")
    shows("consumer-groups shows no lag", groups, describe, row + r"(\d+) +\1 +0 ", 4)
    places = [{"topic": topic, "partition": n, "offset": 7} for n in range(4)]
    Path("places.json").write_text(json.dumps({"version": 1, "partitions": places}))
    tool("DeleteRecordsCommand", "--offset-json-file places.json")
    shows("delete-records moves the starts", "GetOffsetShell", f"--topic {topic} --time -2",
          r":\d:7$", 4)
    tool(groups, f"--reset-offsets --group {group} --topic {topic} --to-earliest --execute")
    shows("consumer-groups resets the group", groups, describe, row + "7 ", 4)
    tool(groups, f"--delete --group {group}")
    shows("consumer-groups deletes the group", groups, "--list", group, 0)
    shows("topics lists the topic", topics, "--list", topic)
    tool(topics, f"--delete --topic {topic}")
    shows("topics deletes the topic", topics, "--list", topic, 0)


def compact_own_topics(bootstrap, name):
    """Compacts the topics in which the application `name` keeps its state."""
    if os.environ.get("BOOTSTRAP"):
        return print("The test compacts nothing, because `seam` does not reach this server.")
    topics = [it["name"] for it in json.loads(seam("topic", "list", "--json"))
              if name in it["name"] and it["config"].get("cleanup") == "compact"]

    # An automatic pass may have come first, so the offsets tell how many records were written.
    written = kept = 0
    for topic in topics:
        seam("topic", "compact", topic)
        places = [it.split() for it in kcat_read(bootstrap, topic, "-f", "%p %o\n").splitlines()]
        written += sum(int(last) + 1 for last in dict(places).values())
        kept += len(places)
    check("compaction shrinks its state", 0 < kept < written, f"from {written} to {kept} records")


def streams(bootstrap):
    words, counts = new_topic(bootstrap, "words", 4), new_topic(bootstrap, "counts", 4)

    def totals():
        lines = kcat_read(bootstrap, counts, "-K", " ").splitlines()
        return [int(it) for it in dict(line.split() for line in lines).values()]

    claims = ["Streams counts each record", "Streams restores its state from the changelog"]
    for turn, claim in enumerate(claims, 1):
        command = java(CLIENTS / "Count.java", bootstrap, words, counts, f"state-{turn}")
        with Background(f"streams-{turn}", *command) as application:
            # Each round changes each count, and so writes each key to the changelog again.
            for due in range(20_000 * (turn - 1) + 5000, 20_000 * turn + 1, 5000):
                kcat_write(bootstrap, words, numbers(100) * 50)
                application.until("all counts", lambda: sum(totals()) >= due)
            application.finish()
        check(claim, totals() == [200 * turn] * 100)
        if turn == 1:
            compact_own_topics(bootstrap, words)


def put_connector(port, name, settings):
    """Tells whether the worker has taken the connector. It takes none while it starts."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
    try:
        connection.request("PUT", f"/connectors/{name}/config", json.dumps(settings),
                           {"Content-Type": "application/json"})
        return connection.getresponse().status in (200, 201)
    except OSError:
        return False


def connect_worker(bootstrap, name, converter, more=None):
    """Writes the settings of a worker, and returns its port and its command."""
    port = free_port()
    settings = {"bootstrap.servers": bootstrap, "group.id": name, "offset.flush.interval.ms": 500,
                "listeners": f"http://127.0.0.1:{port}", "plugin.discovery": "service_load",
                **(more or {})}
    for part in ["key", "value"]:
        settings[f"{part}.converter"] = f"org.apache.kafka.connect.{converter}"
    for store in ["config", "offset", "status"]:
        settings[f"{store}.storage.topic"] = f"{name}-{store}"
        settings[f"{store}.storage.replication.factor"] = -1
    Path("worker.properties").write_text("".join(f"{k}={v}\n" for k, v in settings.items()))
    return port, java("org.apache.kafka.connect.cli.ConnectDistributed", "worker.properties",
                      jars="connect")


def connect(bootstrap):
    topic, name = new_topic(bootstrap, "lines", 1), unique("connect")
    port, command = connect_worker(bootstrap, name, "storage.StringConverter")
    source, sink = Path("source.txt"), Path("sink.txt")
    sink.touch()
    connectors = [
        {"connector.class": "FileStreamSource", "file": source.name, "topic": topic},
        {"connector.class": "FileStreamSink", "file": sink.name, "topics": topic},
    ]
    claims = ["a Connect worker copies a file", "a new worker finds the connectors and offsets"]
    for turn, claim in enumerate(claims, 1):
        source.write_text(numbers(10_000 * turn))
        with Background(f"worker-{turn}", *command) as worker:
            while connectors:
                title, connector = unique(name), connectors.pop()
                worker.until("a connector", lambda: put_connector(port, title, connector))
            worker.until("the copy", lambda: sink.stat().st_size >= source.stat().st_size)
            worker.process.terminate()
            until("the worker's end", lambda: not worker.runs())
        check(claim, sink.read_text() == source.read_text())
        if turn == 1:
            compact_own_topics(bootstrap, name)
