"""Runs a steady load with librdkafka or the Java client, and disturbs the cluster beneath it.

A load is a program in clients/ that takes BOOTSTRAP TOPIC PARTITIONS RATE. It writes numbered
records of 1 KiB to the partitions in turn, with idempotence, and follows them. It prints `ready`
when it is warm. It answers a line of input with `served`, as soon as each partition has acked and
delivered a later record. When its input closes, it prints one line of JSON, with Unix seconds:

    sent              the time of each record
    acked, read       pairs of a record's number and a time, in the order of the events
    retries, errors   the client's own counts
"""

import contextlib
import json
import sys
import time

from ..cluster import Cluster
from ..processes import Background, until
from .clients import CLIENTS, java, leaders, new_topic

LOAD_CLIENTS = ("librdkafka", "java")
SIDES = {"acked": "an ack", "read": "a delivery"}
# A process stays dead for longer than any goal allows a client to wait.
FAULT_S = 7


class Load:
    def __init__(self, cluster, topic, program):
        self.cluster = cluster
        self.topic = topic
        self.program = program
        self.warm_at = time.time()
        self.seen_leaders = set()
        self.report = None

    def note_leaders(self):
        self.seen_leaders.add(leaders(self.cluster.bootstrap, self.topic))

    def until_served(self):
        before = len(self.program.lines())
        self.program.process.stdin.write("\n")
        self.program.until("all partitions", lambda: "served" in self.program.lines()[before:])

    def waits_s(self, side):
        sent = self.report["sent"]
        return [at - sent[n] for n, at in self.report[side] if sent[n] >= self.warm_at]

    def assert_unnoticed(self):
        for count in ["retries", "errors"]:
            assert self.report[count] == 0, f"the client counts {self.report[count]} {count}"
        assert len(self.seen_leaders) == 1, f"the leaders have changed: {self.seen_leaders}"


@contextlib.contextmanager
def loaded(cluster, client, partitions, rate=500):
    """Runs a load during the block. Then it checks that no record failed, is lost or is doubled."""
    topic = new_topic(cluster.bootstrap, "load", partitions)
    command = [sys.executable, CLIENTS / "load.py"]
    if client == "java":
        command = java(CLIENTS / "Load.java")
    with Background("load", *command, cluster.bootstrap, topic, partitions, rate) as program:
        program.until_ready()
        load = Load(cluster, topic, program)
        yield load
        load.report = json.loads(program.finish()[-1])
    count = len(load.report["sent"])
    found = {side: [n for n, _ in load.report[side]] for side in SIDES}
    if client == "java":
        # Its callbacks can overtake those of a batch whose ack a dead router has lost. So this
        # client checks the offset in each ack, which proves the order.
        found["acked"].sort()
    found["stored"] = [int(line) for line in cluster.seam("consume", topic).splitlines()]
    expected = [n for first in range(partitions) for n in range(first, count, partitions)]
    for side, records in found.items():
        holds = sorted(records, key=lambda n: n % partitions) == expected
        assert holds, f"not each record is {side} once and in order: {len(records)} of {count}"


def kill_for_a_while(load, name):
    load.cluster.seam(f"dev kill {name}")
    time.sleep(FAULT_S)
    load.until_served()
    load.cluster.restart(name)


# Each of these scenarios runs its own cluster, and returns the finished `Load`.

def nodes_restart(client):
    with Cluster() as cluster, loaded(cluster, client, 4) as load:
        load.note_leaders()
        drained = until("a primary", lambda: cluster.primary(load.topic))
        cluster.seam(f"nodes drain {drained}")
        until("another primary", lambda: cluster.primary(load.topic) != drained)
        load.note_leaders()
        cluster.seam(f"nodes undrain {drained}")
        for node in cluster.processes("segd"):
            cluster.restart(node["name"])
            time.sleep(1)
            load.note_leaders()
    return load


def primary_dies(client):
    with Cluster() as cluster, loaded(cluster, client, 4) as load:
        for _ in range(3):
            kill_for_a_while(load, until("a primary", lambda: cluster.primary(load.topic)))
    return load


def routers_restart(client):
    return at_each_router(client, lambda load, name: load.cluster.restart(name))


def router_dies(client):
    return at_each_router(client, kill_for_a_while)


def at_each_router(client, fault):
    with Cluster() as cluster, loaded(cluster, client, 8) as load:
        for router in cluster.processes("router"):
            fault(load, router["name"])
            # The clients move back to the router meanwhile.
            time.sleep(FAULT_S)
    return load
