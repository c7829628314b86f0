"""Measures acks beside a crowd of rolls."""

import time
from statistics import median

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from loadgen.bench.report_figures import gentle_ack_ms
from tests.system.support.cluster import Cluster
from tests.system.support.limits.crowd import count_rolls, make_crowd

BLOCK_S = 8
# A block also creates its topic, settles, and reads its records back.
BLOCK_TOTAL_S = BLOCK_S + 2
# The first rolls are announced just after this share of the age, and switch at a quarter.
PLACEBO_END = 0.22


@benchmark(minutes=18, runs=1,
           ranges=Option(10_000, "how many ranges get one record each, at the same moment"),
           age_s=Option(3600, "their max-age; a run lasts a quarter of it, and two minutes more"),
           blocks=Option(5, "how many blocks of 8 s it measures before the rolls, and during them"))
def crowd(ranges, age_s, blocks):
    """Ack latency beside 10,000 ranges that roll by age.

    One topic takes 1,000 appends a second. No range rolls in the first quarter of its age. The
    placebo is the end of that time, so it has the same ranges, records and heartbeats."""
    placebo_start_s = PLACEBO_END * age_s - blocks * BLOCK_TOTAL_S
    assert placebo_start_s >= 10, "the placebo does not fit: raise --age-s, or lower --blocks"
    with Cluster("--metad 3 --segd 3 --router 1") as cluster:
        first, last = make_crowd(cluster, ranges, age_s)
        nodes = cluster.processes("segd")
        calm_ms = yield from phase("placebo", first + placebo_start_s, nodes, blocks, at_most=0)
        crowded_ms = yield from phase("rolling", last + age_s / 4, nodes, blocks,
                                      at_least=0.8 * ranges / age_s)
    yield Figure("p99, rolling / placebo", crowded_ms / calm_ms, at_most=2)


def phase(name, start, nodes, blocks, **goal_for_rolls):
    """Measures blocks from the time `start` on, and returns their median p99."""
    wait_s = max(0, start - time.monotonic())
    print(f"The phase `{name}` starts in {wait_s:.0f} s.")
    time.sleep(wait_s)
    p99s = []
    for block in range(blocks):
        before = count_rolls(nodes)
        began = time.monotonic()
        acks = gentle_ack_ms(f"{name}-{block + 1}", BLOCK_S, "--segment-bytes 1GiB")
        per_s = (count_rolls(nodes) - before) / (time.monotonic() - began)
        yield Figure(f"{name}: rolls a second", per_s, by_median=True, **goal_for_rolls)
        for rank, ms in acks.items():
            yield Figure(f"{name}: ack, {rank}", ms, "ms", better=LOWER)
        p99s.append(acks["p99"])
    return median(p99s)
