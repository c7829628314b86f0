"""Runs groups with `group.protocol=consumer` (KIP-848): Java's client and tools, and librdkafka."""

import contextlib
import json
import re
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer

from ..support.kafka.clients import admin_client, java, kcat_write, new_topic, numbers, unique
from ..support.kafka.faults import FAULTS
from ..support.paths import PROGRAMS
from ..support.processes import Background, run, until
from .variants import under_faults

PARTITIONS = 6


class Verifiable(Background):
    """Kafka's verifiable consumer. It commits after each poll, and prints all that it does."""

    def __init__(self, bootstrap, topic, group, *flags):
        super().__init__(unique("consumer"), *java(
            "org.apache.kafka.tools.VerifiableConsumer", "--bootstrap-server", bootstrap,
            "--topic", topic, "--group-id", group, "--group-protocol", "consumer", "--verbose",
            *flags, heap="128m"))

    def events(self, *names):
        found = [json.loads(line) for line in self.lines() if line.startswith("{")]
        return [it for it in found if it["name"] in names]

    def changes(self):
        """Returns each move of a partition: its time, whether it is a gain, and the index."""
        return [(event["timestamp"], event["name"] == "partitions_assigned", it["partition"])
                for event in self.events("partitions_assigned", "partitions_revoked")
                for it in event["partitions"]]

    def share(self):
        last = {partition: is_gain for _, is_gain, partition in self.changes()}
        return sum(last.values())

    def stop(self):
        self.process.terminate()
        until("the consumer's end", lambda: not self.runs())


@contextlib.contextmanager
def writing(bootstrap, topic):
    """Writes to all partitions during the block. Yields the partition and offset of each ack."""
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True,
                         "log_level": 0})
    stop, acked = threading.Event(), []

    def note(error, record):
        assert not error
        acked.append((record.partition(), record.offset()))

    def write():
        while not stop.wait(0.1):
            for partition in range(PARTITIONS):
                producer.produce(topic, b"x", partition=partition, on_delivery=note)
            producer.poll(0)
        assert producer.flush(120) == 0

    with ThreadPoolExecutor() as pool:
        written = pool.submit(write)
        try:
            yield acked
        finally:
            stop.set()
        written.result()


def assert_one_owner_at_a_time(changes):
    owned = set()
    for at_ms, is_gain, partition in sorted(changes):
        assert is_gain != (partition in owned), f"partition {partition} has two owners at {at_ms}"
        owned ^= {partition}


def test_the_checker_finds_two_owners():
    assert_one_owner_at_a_time([(1, True, 0), (2, True, 0), (2, False, 0)])
    with pytest.raises(AssertionError):
        assert_one_owner_at_a_time([(1, True, 0), (2, True, 0), (3, False, 0)])


def until_shares(members, *shares):
    members[-1].until(f"the shares {shares}", lambda: tuple(it.share() for it in members) == shares)


@pytest.mark.slow
@pytest.mark.needs("kafka")
@under_faults(*FAULTS, "routers-killed")
def test_java_members_hand_over_only_what_must_move(bootstrap):
    topic, group = new_topic(bootstrap, "moves", PARTITIONS), unique("group")
    with contextlib.ExitStack() as stack:
        members = []
        with writing(bootstrap, topic) as acked:
            for shares in [6], [3, 3], [2, 2, 2]:
                members.append(stack.enter_context(Verifiable(bootstrap, topic, group)))
                until_shares(members, *shares)
            members[0].stop()
            until_shares(members, 0, 3, 3)

        def read():
            return sorted((it["partition"], it["offset"])
                          for member in members for it in member.events("record_data"))

        members[-1].until("all records", lambda: set(read()) >= set(acked))
        assert read() == sorted(acked)
        changes = [it for member in members for it in member.changes()]
        assert_one_owner_at_a_time(changes)
        assert sum(is_gain for _, is_gain, _ in changes) == 6 + 3 + 2 + 2
        commits = [it for member in members for it in member.events("offsets_committed")]
        assert commits and all(it["success"] for it in commits)


@pytest.mark.slow
@pytest.mark.needs("kafka", "kcat")
@under_faults()
def test_the_tools_show_static_members_and_a_restart_moves_nothing(bootstrap):
    topic, group = new_topic(bootstrap, "static", PARTITIONS), unique("group")

    def tool(line):
        return run(*java("org.apache.kafka.tools.consumer.group.ConsumerGroupCommand",
                         "--bootstrap-server", bootstrap, *line.split()))

    def assert_shows(line, pattern, times=1):
        text = tool(line)
        assert len(re.findall(pattern, text, re.MULTILINE)) == times, text

    def member(name):
        return Verifiable(bootstrap, topic, group, "--group-instance-id", name,
                          "--group-remote-assignor", "range")

    for partition in range(PARTITIONS):
        kcat_write(bootstrap, topic, numbers(10), "-p", partition)
    describe = f"--describe --group {group}"
    with member("a") as first, member("b") as second:
        until_shares([first, second], 3, 3)
        before = first.changes()
        second.stop()
        with member("b") as third:
            until_shares([first, third], 3, 3)
            assert first.changes() == before
            assert_shows("--list --type consumer --state stable", rf"^{group} +Consumer +Stable")
            assert_shows("--list --type classic", group, 0)
            assert_shows(f"{describe} --state", rf"^{group} .* range +Stable +2 *$")
            assert_shows(f"{describe} --members --verbose",
                         rf"^{group} +\S+ +b +/127.* {topic}:3,4,5 +\d+ +{topic}:3,4,5")
            assert_shows(describe, rf"^{group} +{topic} +\d +10 +10 +0 +\S+ +/127", PARTITIONS)
            assert_shows(f"--delete --group {group}", "GroupNotEmptyException")


def consumer(bootstrap, protocol, **settings):
    return contextlib.closing(Consumer({
        "bootstrap.servers": bootstrap, "group.id": "g", "group.protocol": protocol,
        "auto.offset.reset": "earliest", "log_level": 0, **settings}))


def next_of(member):
    return until("a record or an error", lambda: member.consume(1, 1))[0]


@pytest.mark.short
@pytest.mark.needs("kcat")
def test_only_an_empty_group_changes_its_protocol_and_it_keeps_its_offsets(cluster):
    topic = new_topic(cluster.bootstrap, "kinds", 1)
    refusals = {"consumer": "group id does not exist", "classic": "Inconsistent group protocol"}
    for n, protocol in enumerate(["classic", "consumer", "classic"]):
        kcat_write(cluster.bootstrap, topic, f"{n}\n")
        other, = set(refusals) - {protocol}
        with consumer(cluster.bootstrap, protocol) as member:
            member.subscribe([topic])
            assert next_of(member).value() == str(n).encode()
            with consumer(cluster.bootstrap, other) as refused:
                refused.subscribe([topic])
                assert refusals[other] in next_of(refused).error().str()
            admin = admin_client(cluster.bootstrap)
            described = admin.describe_consumer_groups(["g"])["g"].result(60)
            assert (described.type.name.lower(), len(described.members)) == (protocol, 1)


def test_librdkafka_subscribes_again_after_it_has_left_during_a_revocation(cluster, capfd):
    topic = new_topic(cluster.bootstrap, "left", 4)
    with (consumer(cluster.bootstrap, "consumer", debug="cgrp", log_level=7) as member,
          consumer(cluster.bootstrap, "consumer") as other):
        def has_share(count):
            assert [member.poll(0.1), other.poll(0.1)] == [None, None]
            return len(member.assignment()) == count

        def subscribe():
            # With a callback, a revocation waits for the member's next poll.
            member.subscribe([topic], on_assign=Consumer.incremental_assign,
                             on_revoke=Consumer.incremental_unassign)

        subscribe()
        until("all partitions", lambda: has_share(4))
        other.subscribe([topic])
        until("a revocation", lambda: "delegating incremental revoke" in capfd.readouterr().err)
        member.unsubscribe()
        until("the leave", lambda: has_share(0) and len(other.assignment()) == 4)
        subscribe()
        until("half of the partitions", lambda: has_share(2))


@pytest.mark.short
def test_a_pattern_finds_a_new_topic_and_the_sdk_takes_its_share(cluster):
    with consumer(cluster.bootstrap, "consumer") as member:
        def until_share(count):
            until(f"{count} partitions",
                  lambda: member.poll(0.1) is None and len(member.assignment()) == count)

        cluster.seam("topic create old-orders --ranges 1")
        member.subscribe(["^orders-.*"])
        cluster.seam("topic create orders-eu --ranges 4")
        until_share(4)
        consume = "consume orders-eu --group g --follow".split()
        with Background("sdk", PROGRAMS / "seam", *consume) as sdk:
            until_share(2)
            described = cluster.json("group describe g")
            assert [it["topics"] for it in described["members"]] == [["orders-eu"]] * 2
            patterns = {it["id"]: it["pattern"] for it in described["members"] if "pattern" in it}
            assert patterns == {member.memberid(): "(^orders-.*)"}
            text = cluster.seam("group describe g")
            assert "assignor uniform" in text and "orders-eu /(^orders-.*)/" in text
            ranges = described["topics"][0]["ranges"]
            kept = [it["range"] for it in ranges
                    if (it["owner"], it["moving_to"]) == (member.memberid(), None)]
            assert kept == [it.partition for it in member.assignment()]
            sdk.process.terminate()
            until_share(4)
