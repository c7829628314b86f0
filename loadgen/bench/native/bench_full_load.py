"""Measures whether a node stalls while it reuses its journal and closes files."""

from itertools import pairwise

from loadgen.bench.harness import HIGHER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster

from .loads import appending

TOPICS = ["a", "b"]
RECORDS_PER_MIB = 32
# Each part has its own deadline.
PART_MIB = 500
# `loadgen write` has a producer for each range, and 512 exceed the usual share of one principal.
ROOMY_ROUTER = "router.limits.memory_bytes=8GiB"


@benchmark(minutes=5, mib=Option(6000, "how much it writes"))
def full_load(mib):
    """The longest time without an ack, with 512 busy ranges."""
    with Cluster("--metad 1 --segd 1 --router 1", settings=[ROOMY_ROUTER]) as cluster:
        for topic in TOPICS:
            cluster.seam(f"topic create {topic} --ranges 256 --replicas 1")
        with appending(TOPICS, (1 << 20) // RECORDS_PER_MIB, "--window 4") as (load, progress):
            for written in range(0, mib, PART_MIB):
                progress(min(PART_MIB, mib - written) * RECORDS_PER_MIB)
    longest_s = max(later - earlier for earlier, later in pairwise(load.times))
    yield Figure("longest time without an ack", longest_s, "s", at_most=1)
    took_s = load.times[-1] - load.times[0]
    yield Figure("write rate", len(load.times) / RECORDS_PER_MIB / took_s, "MiB/s", better=HIGHER)
