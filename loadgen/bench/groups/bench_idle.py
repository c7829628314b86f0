"""Measures what the members of a group cost while no record comes."""

import time
from pathlib import Path

from loadgen.bench.compare.systems import cpu_s
from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster

from . import drivers

SIZES = (100, 300, 1000)


@benchmark(minutes=3, runs=1, pairs=False, seconds=Option(30, "how long it measures each size"))
def idle_members(seconds):
    """The CPU time of 100 to 1,000 idle members of the SDK in one group.

    It counts the services and the members' process, less what they take with one member. Each
    member owns a range."""
    with Cluster("--metad 3 --segd 3 --router 3") as cluster, drivers.sdk() as driver:
        cluster.seam(f"topic create idle --ranges {SIZES[-1]}")
        pids = [driver.process.pid, *(it["pid"] for it in cluster.processes())]

        def cores():
            before = sum(cpu_s(Path(f"/proc/{it}")) for it in pids)
            time.sleep(seconds)
            return (sum(cpu_s(Path(f"/proc/{it}")) for it in pids) - before) / seconds

        def owners():
            [topic] = cluster.json("group describe idle")["topics"]
            return {it["owner"] for it in topic["ranges"] if not it["moving_to"]} - {None}

        def grow(old, new):
            driver.call(f"join idle {new - old}")
            driver.until("an even assignment", lambda: len(owners()) == new)
            time.sleep(5)
            before = owners()
            taken = cores()
            assert owners() == before, "an idle member was evicted"
            return taken

        # One member reads all ranges, so the tails cost the same at each size.
        alone = grow(0, 1)
        each_us = {}
        for old, new in zip((1, *SIZES), SIZES):
            each_us[new] = (grow(old, new) - alone) / (new - 1) * 1e6
            yield Figure(f"{new:,} members: CPU time of each", each_us[new], "us/s", better=LOWER)
        yield Figure("1,000 members / 100 members", each_us[1000] / each_us[100], at_most=1.2)
