"""Measures what librdkafka and the Java client feel of rolls, restarts and deaths.

A load is a program in clients/ that takes BOOTSTRAP TOPIC PARTITIONS RATE. It writes numbered
records of 1 KiB to the partitions in turn, with idempotence, and follows them. It prints `ready`
when it is warm. When its input closes, it prints one line of JSON. All times are Unix seconds.

    sent              the time of each record
    acked, read       pairs of a record's number and a time, in the order of the events
    retries, errors   the client's own counts
"""

import bisect
import contextlib
import json
import sys
import time
from statistics import NormalDist, median

from cluster import Cluster
from rig import CLIENTS, Background, admin_client, check, java, new_topic, until

SIDES = {"acked": "an ack", "read": "a delivery"}
# A process stays dead for longer than any limit, so clients must go on without it.
FAULT_S = 7


class Load:
    def __init__(self, cluster, partitions):
        self.topic = new_topic(cluster.bootstrap, "load", partitions)
        self.bootstrap = cluster.bootstrap
        self.report = self.warm_at = None

    def leaders(self):
        admin = admin_client(self.bootstrap)
        partitions = admin.list_topics(self.topic, timeout=30).topics[self.topic].partitions
        return tuple(partitions[n].leader for n in sorted(partitions))

    def waits_s(self, side):
        sent = self.report["sent"]
        return [at - sent[n] for n, at in self.report[side] if sent[n] >= self.warm_at]

    def check_waits(self, limit_s):
        for side, event in SIDES.items():
            longest_s = max(self.waits_s(side))
            check(f"{event} takes under {limit_s} s", longest_s < limit_s, f"{longest_s:.3f} s")

    def check_unnoticed(self, leaders):
        for count in ["retries", "errors"]:
            check(f"the client counts no {count}", self.report[count] == 0, self.report[count])
        check("no leader changes", len(leaders) == 1, leaders)


@contextlib.contextmanager
def loaded(cluster, client, partitions, rate=500):
    """Runs a load during the block. Then it checks that no record failed, is lost or is doubled."""
    load = Load(cluster, partitions)
    command = [sys.executable, CLIENTS / "load.py"]
    if client == "java":
        command = java(CLIENTS / "Load.java")
    with Background("load", *command, cluster.bootstrap, load.topic, partitions, rate) as program:
        program.until_ready()
        load.warm_at = time.time()
        yield load
        load.report = json.loads(program.finish()[-1])
    count = len(load.report["sent"])
    found = {side: [n for n, _ in load.report[side]] for side in SIDES}
    found["stored"] = [int(line) for line in cluster.seam("consume", load.topic).splitlines()]
    expected = [n for first in range(partitions) for n in range(first, count, partitions)]
    for side, records in found.items():
        holds = sorted(records, key=lambda n: n % partitions) == expected
        check(f"each record is {side} once and in order", holds, f"{len(records)} of {count}")


def pause_ms(times, start, end):
    """Returns the longest time between two events that overlaps the window."""
    near = times[bisect.bisect(times, start) - 1:bisect.bisect(times, end) + 1]
    return 1000 * max(later - earlier for earlier, later in zip(near, near[1:]))


def chance_of_longer(ours, placebo):
    """Returns the one-sided p-value of a Mann-Whitney test."""
    wins, pairs = sum(a > b for a in ours for b in placebo), len(ours) * len(placebo)
    spread = (pairs * (len(ours) + len(placebo) + 1) / 12) ** 0.5
    return 1 - NormalDist(pairs / 2, spread).cdf(wins)


def rolls(client):
    windows = {"roll": [], "placebo": []}
    with Cluster() as cluster, loaded(cluster, client, 1) as load:
        leaders = {load.leaders()}
        for _ in range(100):
            start = time.time()
            assert cluster.json(f"roll {load.topic}")["rolled"], "the topic did not roll"
            time.sleep(0.2)
            middle = time.time()
            end = middle + (middle - start)
            # The placebo starts a command too, because that takes a core for a moment.
            cluster.json(f"topic describe {load.topic}")
            time.sleep(max(0, end - time.time()))
            windows["roll"].append((start, middle))
            windows["placebo"].append((middle, end))
            leaders.add(load.leaders())
            time.sleep(0.05)
    load.check_unnoticed(leaders)
    for side, event in SIDES.items():
        times = sorted(at for _, at in load.report[side])
        ours, placebo = ([pause_ms(times, *it) for it in kind] for kind in windows.values())
        chance = chance_of_longer(ours, placebo)
        check(f"the pause before {event} is the placebo's",
              chance > 0.01 or median(ours) - median(placebo) < 1,
              f"{median(ours):.2f} ms at rolls, {median(placebo):.2f} ms without, p = {chance:.3f}")


def nodes_restart(client):
    with Cluster() as cluster, loaded(cluster, client, 4) as load:
        leaders, drained = {load.leaders()}, cluster.primary(load.topic)
        cluster.seam(f"nodes drain {drained}")
        until("another primary", lambda: cluster.primary(load.topic) != drained)
        leaders.add(load.leaders())
        cluster.seam(f"nodes undrain {drained}")
        for node in cluster.processes("segd"):
            cluster.restart(node["name"])
            time.sleep(1)
            leaders.add(load.leaders())
    load.check_unnoticed(leaders)
    load.check_waits(1)


def primary_dies(client):
    with Cluster() as cluster, loaded(cluster, client, 4) as load:
        for _ in range(3):
            kill_for_a_while(cluster, cluster.primary(load.topic))
    load.check_waits(1)


def kill_for_a_while(cluster, name):
    cluster.seam(f"dev kill {name}")
    time.sleep(FAULT_S)
    cluster.restart(name)


def each_router(client, fault):
    with Cluster() as cluster, loaded(cluster, client, 8) as load:
        for router in cluster.processes("router"):
            fault(cluster, router["name"])
            time.sleep(FAULT_S)
    load.check_waits(5)
    print(f"The client counts {load.report['retries']} retries.")


TESTS = {
    "rolls": rolls,
    "nodes-restart": nodes_restart,
    "primary-dies": primary_dies,
    "routers-restart": lambda client: each_router(client, Cluster.restart),
    "router-dies": lambda client: each_router(client, kill_for_a_while),
}
