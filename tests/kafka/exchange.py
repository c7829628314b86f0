"""Lets clients read what each of them wrote with each compression, and share work in groups.

A client is a program in clients/ with four verbs. A record is a line of JSON with the key `k`, the
value `v` and the headers `h`. A reader adds the partition `p` and the offset `o`.

    write BOOTSTRAP TOPIC CODEC    writes its input, and ends when all of it is acked
    read BOOTSTRAP TOPIC COUNT     prints that many records, from the start of all partitions
    seek BOOTSTRAP TOPIC COUNT AT  prints them from partition 0, from an offset or from @MS on
    member BOOTSTRAP TOPIC GROUP   prints and commits records until its input closes
"""

import contextlib
import json
import subprocess
import sys
from collections import Counter

from confluent_kafka import ConsumerGroupTopicPartitions

from rig import CLIENTS, Background, admin_client, check, go_client, new_topic, run, unique, until

COUNT, PARTITIONS = 10_000, 4
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
PYTHON = [sys.executable, CLIENTS / "python_clients.py"]
COMMANDS = {
    "kcat": ["bash", CLIENTS / "kcat.sh"],
    "confluent": [*PYTHON, "confluent"],
    "aiokafka": [*PYTHON, "aiokafka"],
    "kafka-python": [*PYTHON, "kafka-python"],
    "kafkajs": ["node", CLIENTS / "kafkajs-client.js"],
}
# Either the key or the value may be null. aiokafka refuses to send a record without both.
RECORDS = [{
    "k": None if n % 7 == 0 else f"key-{n % 997}",
    "v": None if n % 7 == 1 else f"value-{n}-" + "x" * (n % 300),
    "h": [["source", "smoke"], ["empty", ""]],
} for n in range(COUNT)]


def program(client):
    return COMMANDS.get(client) or [go_client(client)]


def codecs(client):
    return CODECS[:3] if client == "kafkajs" else CODECS


@contextlib.contextmanager
def cell(claim):
    try:
        yield
        check(claim, True)
    except (AssertionError, subprocess.TimeoutExpired) as error:
        check(claim, False, str(error))


def write(client, bootstrap, topic, codec, records=RECORDS):
    lines = "".join(json.dumps(record) + "\n" for record in records)
    run(*program(client), "write", bootstrap, topic, codec, stdin=lines, timeout_s=90)


def content(records):
    return Counter(json.dumps([it["k"], it["v"], it["h"]]) for it in records)


def assert_all_once(lines):
    found = [json.loads(line) for line in lines]
    assert len(found) == COUNT, f"it read {len(found)} of {COUNT} records"
    assert content(found) == content(RECORDS), "the records differ"
    for partition in range(PARTITIONS):
        own = [it for it in found if it["p"] == partition]
        assert [it["o"] for it in own] == list(range(len(own))), "the offsets have a hole"
        order = [int(it["v"].split("-")[1]) for it in own if it["v"]]
        assert order == sorted(order), "the order differs"


def share(client, bootstrap):
    topic = group = new_topic(bootstrap, f"group-{client}", PARTITIONS)
    admin = admin_client(bootstrap)

    def shares():
        answer = admin.describe_consumer_groups([group])[group]
        members = [] if answer.exception(60) else answer.result().members
        return [len(it.assignment.topic_partitions) for it in members if it.assignment]

    command = [*program(client), "member", bootstrap, topic, group]
    with Background(f"{client}-1", *command) as one, Background(f"{client}-2", *command) as two:
        until("two members with two partitions each", lambda: shares() == [2, 2])
        write("confluent", bootstrap, topic, "none")
        until("all records", lambda: len(one.lines() + two.lines()) >= COUNT)
        assert one.finish() and two.lines(), "one member was idle"
        until("the other member to take over", lambda: shares() == [PARTITIONS])
        assert_all_once(one.lines() + two.finish())
    places = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])
    committed = sum(it.offset for it in places[group].result(60).topic_partitions)
    assert committed == COUNT, f"the group committed {committed} of {COUNT} records"


def hand_over(bootstrap, writer, readers):
    for codec in codecs(writer):
        topic, able = new_topic(bootstrap, f"{writer}-{codec}", PARTITIONS), []
        with cell(f"{writer} writes {codec}"):
            write(writer, bootstrap, topic, codec)
            able = [it for it in readers if codec in codecs(it)]
        for reader in able:
            with cell(f"{reader} reads {codec} of {writer}"):
                text = run(*program(reader), "read", bootstrap, topic, COUNT, timeout_s=90)
                assert_all_once(text.splitlines())


def clients(bootstrap):
    for writer in COMMANDS:
        hand_over(bootstrap, writer, COMMANDS)
    for client in COMMANDS:
        with cell(f"two members of {client} share a topic"):
            share(client, bootstrap)


def with_go(client, bootstrap):
    """Tries Sarama or kafka-go. Both write without idempotence, as they do by default."""
    hand_over(bootstrap, client, [client, "confluent"])
    hand_over(bootstrap, "confluent", [client])
    with cell(f"two members of {client} share a topic"):
        share(client, bootstrap)
    with cell(f"{client} reads back each change of a topic"):
        run(*program(client), "manage", bootstrap, unique("managed"))
