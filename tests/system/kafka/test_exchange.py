"""Lets clients read what each of them wrote with each compression, and share work in groups."""

import json
from collections import Counter

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions

from ..support.kafka.clients import admin_client, new_topic, unique
from ..support.processes import Background, run, until
from .variants import needing, under_faults
from .verbs import COMMANDS, GO_CLIENTS, codecs, program, write

COUNT = 10_000
PARTITIONS = 4
# Either the key or the value may be null. aiokafka refuses to send a record without both.
RECORDS = [{
    "k": None if n % 7 == 0 else f"key-{n % 997}",
    "v": None if n % 7 == 1 else f"value-{n}-" + "x" * (n % 300),
    "h": [["source", "smoke"], ["empty", ""]],
} for n in range(COUNT)]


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
        write("confluent", bootstrap, topic, "none", RECORDS)
        until("all records", lambda: len(one.lines() + two.lines()) >= COUNT)
        assert one.finish() and two.lines(), "one member was idle"
        until("the other member to take over", lambda: shares() == [PARTITIONS])
        assert_all_once(one.lines() + two.finish())
    places = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)])
    committed = sum(it.offset for it in places[group].result(60).topic_partitions)
    assert committed == COUNT, f"the group committed {committed} of {COUNT} records"


def hand_over(bootstrap, writer, readers):
    for codec in codecs(writer):
        topic = new_topic(bootstrap, f"{writer}-{codec}", PARTITIONS)
        write(writer, bootstrap, topic, codec, RECORDS)
        for reader in [it for it in readers if codec in codecs(it)]:
            print(f"{reader} reads what {writer} wrote with {codec}.")
            assert_all_once(run(*program(reader), "read", bootstrap, topic, COUNT).splitlines())


@pytest.mark.needs("kcat", "kafkajs")
@pytest.mark.parametrize("writer", list(COMMANDS))
@under_faults(short="rolling")
def test_all_clients_read_what_one_wrote_with_each_codec(bootstrap, writer):
    hand_over(bootstrap, writer, COMMANDS)


@pytest.mark.needs("kcat", "kafkajs")
@pytest.mark.parametrize("client", list(COMMANDS))
@under_faults(short="rolling")
def test_two_members_share_a_topic(bootstrap, client):
    share(client, bootstrap)


@pytest.mark.parametrize("client", [needing(it, "go", it) for it in GO_CLIENTS])
@under_faults()
def test_a_go_client_exchanges_records_and_shares_and_manages_topics(bootstrap, client):
    """Both clients write without idempotence, as they do by default."""
    hand_over(bootstrap, client, [client, "confluent"])
    hand_over(bootstrap, "confluent", [client])
    share(client, bootstrap)
    run(*program(client), "manage", bootstrap, unique("managed"))
