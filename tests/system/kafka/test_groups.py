"""Counts the rebalances of librdkafka's groups while their coordinators die and return."""

import contextlib
import threading
import time

import pytest
from confluent_kafka import Consumer, KafkaException, TopicPartition

from ..support.cluster import Cluster
from ..support.kafka.clients import admin_client, kcat_write, new_topic, numbers
from ..support.processes import until

PARTITIONS, RECORDS_A_STEP, SESSION_S = 4, 20, 10
CLASSIC = {"session.timeout.ms": SESSION_S * 1000, "heartbeat.interval.ms": 1000}
# The settings of each group's members. A group whose name begins with "static" has static ones.
STRATEGIES = {
    "eager": CLASSIC | {"partition.assignment.strategy": "range"},
    "cooperative": CLASSIC | {"partition.assignment.strategy": "cooperative-sticky"},
    "static": CLASSIC | {"partition.assignment.strategy": "range"},
    "uniform": {"group.protocol": "consumer"},
    "static-range": {"group.protocol": "consumer", "group.remote.assignor": "range"},
}


class Member(threading.Thread):
    """Reads during a `with` block, and commits each record with its number as the metadata.

    Others may call `consumer` only after `stop`, because its polls would starve them.
    """

    def __init__(self, bootstrap, topic, group, name):
        super().__init__()
        self.read, self.errors, self.rebalances, self.stops = [], [], 0, False
        self.share = 0
        self.consumer = Consumer({
            "bootstrap.servers": bootstrap, "group.id": group, "log_level": 0,
            "group.instance.id": name if group.startswith("static") else None,
            **STRATEGIES[group],
            # By default a member dials a returned router only after 10 s, a whole short session.
            "reconnect.backoff.max.ms": 1000,
            "enable.auto.commit": False, "auto.offset.reset": "earliest"})
        self.consumer.subscribe([topic], on_assign=self.count, on_revoke=self.count)

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()
        self.consumer.close()

    def stop(self):
        self.stops = True
        self.join()

    def count(self, *_):
        self.rebalances += 1

    def run(self):
        while not self.stops:
            self.share = len(self.consumer.assignment())
            if (record := self.consumer.poll(0.1)) is None:
                continue
            if record.error():
                self.errors.append(record.error())
                continue
            self.commit(TopicPartition(record.topic(), record.partition(), record.offset() + 1,
                                       record.value().decode()))
            self.read.append(int(record.value()))

    def commit(self, place):
        """Repeats the commit, because it may fail while the coordinator moves."""
        while not self.stops:
            with contextlib.suppress(KafkaException):
                return self.consumer.commit(offsets=[place], asynchronous=False)
            time.sleep(0.1)


class Groups:
    """One group of two members for each strategy. All read one topic."""

    def __init__(self, cluster, start):
        self.cluster, self.written, self.last = cluster, 0, {}
        self.topic = new_topic(cluster.bootstrap, "shared", PARTITIONS)
        self.members = {
            group: [start(Member(cluster.bootstrap, self.topic, group, name))
                    for name in "ab"] for group in STRATEGIES}
        self.coordinators = {group: set() for group in STRATEGIES}
        everybody = sum(self.members.values(), [])
        until("even shares", lambda: all(it.share == 2 for it in everybody))
        self.work()
        for member in everybody:
            member.rebalances = 0

    def read_by(self, group):
        return sorted(n for member in self.members[group] for n in member.read)

    def work(self):
        """Writes to each partition, and waits until all groups have committed that."""
        for partition in range(PARTITIONS):
            text = numbers(self.written, self.written + RECORDS_A_STEP)
            kcat_write(self.cluster.bootstrap, self.topic, text, "-p", partition)
            self.written += RECORDS_A_STEP
            self.last[partition] = str(self.written - 1)
        until("commits", lambda: all(len(self.read_by(it)) >= self.written for it in STRATEGIES))

    def outlast_a_session(self):
        self.work()
        time.sleep(SESSION_S + 2)
        admin = admin_client(self.cluster.bootstrap)
        for group, answer in admin.describe_consumer_groups(list(STRATEGIES)).items():
            self.coordinators[group].add(answer.result(60).coordinator.id)

    def assert_undisturbed(self, group):
        members = self.members[group]
        for member in members:
            member.stop()
        assert len(self.coordinators[group]) > 1, f"the coordinator of {group} has never moved"
        felt = [(it.rebalances, it.errors) for it in members]
        assert felt == [(0, [])] * 2, group
        assert self.read_by(group) == [*range(self.written)], group
        asked = [TopicPartition(self.topic, n) for n in self.last]
        commits = [(it.offset, it.metadata, it.leader_epoch)
                   for it in members[0].consumer.committed(asked, 30)]
        assert commits == [(self.written // PARTITIONS, it, None) for it in self.last.values()]
        shown = {"group": group, "topic": self.topic, "members": 2, "lag": 0}
        assert shown in self.cluster.json("top --interval 0 --count 1")["groups"]
        described = self.cluster.json(f"group describe {group}")
        owners = {it["owner"] for it in described["topics"][0]["ranges"]}
        assert owners == {it.consumer.memberid() for it in members}, group


@pytest.mark.slow
@pytest.mark.needs("kcat")
def test_groups_keep_members_and_commits_while_coordinators_die(start):
    cluster = start(Cluster("--metad 1 --segd 3 --router 2",
                            settings=[f"router.kafka.session_timeout_ms={SESSION_S * 1000}"]))
    groups = Groups(cluster, start)
    for router in cluster.processes("router"):
        cluster.seam(f"dev kill {router['name']}")
        groups.outlast_a_session()
        # The first restart brings the router back, and the second stops it cleanly.
        for _ in range(2):
            cluster.restart(router["name"])
            groups.outlast_a_session()
    for group in STRATEGIES:
        groups.assert_undisturbed(group)
