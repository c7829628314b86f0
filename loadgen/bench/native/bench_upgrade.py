"""Measures what clients feel of an upgrade."""

import time

from loadgen.bench.harness import Figure, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.needs import last_release
from tests.system.support.paths import PROGRAMS

from .loads import appending

RATE = 200


@benchmark(minutes=6, needs=["last-release"], pairs=False)
def upgrade():
    """The longest ack in an upgrade, against a rolling restart.

    A cluster of the last release restarts process by process. It is then upgraded, goes back, is
    upgraded again, and finishes the upgrade. The longest ack depends on which process leads or
    writes when it restarts, so a step may take twice that of the restart, and 500 ms more."""
    old = last_release()
    steps = {"restart": old, "upgrade": PROGRAMS, "way back": old, "second upgrade": PROGRAMS,
             "finish": None}
    periods = {}
    with Cluster("--segd 3", programs=old) as cluster:
        cluster.seam(f"topic create events --ranges 1 --segment-bytes {2 * RATE}KiB")
        with appending(["events"], 1024, f"--rate {RATE} --window {60 * RATE}") as (load, progress):
            progress(RATE)
            for step, programs in steps.items():
                began = time.time()
                if programs:
                    restart_all(cluster, programs, progress)
                else:
                    cluster.seam("cluster finish-upgrade --yes")
                progress(2 * RATE)
                periods[step] = (began, time.time())
    restart_ms = longest_ack_ms(load, *periods.pop("restart"))
    yield Figure("restart: longest ack", restart_ms, "ms")
    for step, period in periods.items():
        excess_ms = longest_ack_ms(load, *period) - 2 * restart_ms
        yield Figure(f"{step}: longest ack minus twice the restart's", excess_ms, "ms", at_most=500)


def restart_all(cluster, programs, progress):
    for process in cluster.processes(("metad", "segd", "router")):
        cluster.restart(process["name"], programs)
        progress(RATE)


def longest_ack_ms(load, start, end):
    return 1000 * max(it.acked - it.sent for it in load.acks() if start <= it.acked < end)
