"""Measures what uploads cost the writers."""

import os
from collections import namedtuple

from loadgen.bench.harness import HIGHER, LOWER, Figure, Option, benchmark
from tests.system.support.bucket.store import DELAY_MS, Store
from tests.system.support.bucket.tiered import MIB, MODES, Tiered
from tests.system.support.processes import until
from tests.system.support.writers import sleep_until, steady_rate, writing

from . import NEEDS, SAMPLES

Block = namedtuple("Block", "p99_ms acked_share uploaded_share")


@benchmark(minutes=8, runs=1, needs=NEEDS, seconds=Option(12, "how long each block measures"))
def bucket_uploads(seconds):
    """Whether uploads keep up, and what they cost the writers.

    The writers have half of their full speed. Blocks with and without a bucket alternate. On two
    cores that leaves no room, so `background` has the goal for the latency."""
    with Store(DELAY_MS), Tiered() as cluster:
        cluster.seam("topic create full --ranges 2 --bucket off")
        full = steady_rate(cluster, "sdk", ["full"], 32, duration_s=seconds / 2, warm_s=1)
        discard(cluster, "full")
        yield Figure("full speed without a bucket", full, "MiB/s", better=HIGHER)
        for sample in range(SAMPLES):
            blocks = {mode: paced_block(cluster, mode, full / 2, seconds)
                      for mode in sorted(MODES, reverse=sample % 2)}
            on, off = blocks["on"], blocks["off"]
            yield Figure("acked / offered bytes", on.acked_share, at_least=0.95, by_median=True)
            # The uploads that are under way at the two ends of a block make up to a tenth.
            yield Figure("uploaded / sealed bytes", on.uploaded_share, at_least=0.9, by_median=True)
            yield Figure("p99 with a bucket", on.p99_ms, "ms", better=LOWER)
            yield Figure("p99 without a bucket", off.p99_ms, "ms", better=LOWER)
            yield Figure("p99 with / without a bucket", on.p99_ms / off.p99_ms, better=LOWER)


def paced_block(cluster, mode, mib_per_s, seconds):
    # The share of the uploads means something only if a block has many segments.
    size = min(64 * MIB, max(64 << 10, int(mib_per_s * seconds * MIB / 40)))
    cluster.seam(f"topic create paced --ranges 2 --segment-bytes {size} {MODES[mode]}")
    totals = []
    with writing(cluster, "sdk", ["paced"], 64, mib_per_s) as load:
        start = load.began + seconds / 3
        for moment in [start, start + seconds]:
            sleep_until(moment)
            total = cluster.bucket()["total"]
            totals.append((total["uploaded"]["bytes"], total["pending"]["bytes"]))
    read = cluster.count("paced")
    assert read == len(load.times), f"kcat has read {read} of {len(load.times)} records"
    discard(cluster, "paced")
    uploaded, backlog = (after - before for before, after in zip(*totals))
    latencies = sorted(it.acked - it.sent for it in load.acks() if it.sent >= start)
    return Block(p99_ms=1000 * latencies[len(latencies) * 99 // 100],
                 acked_share=load.rate(start, start + seconds) / mib_per_s,
                 uploaded_share=uploaded / max(1, uploaded + backlog))


def discard(cluster, topic):
    """Deletes a topic, and waits until the disks rest."""
    cluster.seam(f"topic delete {topic} --yes")
    du = "{ du -cm .seam/data/*/segments store/data/seam || true; } 2>/dev/null | tail -1"
    until("the topic's files and objects to go", lambda: int(cluster.shell(du).split()[0]) < 64)
    os.sync()
