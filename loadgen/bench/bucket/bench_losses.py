"""Measures how soon a cluster with a bucket is back after it has lost one disk, or all."""

import os
import time
from statistics import median

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from tests.system.support.bucket.restores import SETTINGS, Contents, restore
from tests.system.support.bucket.store import DELAY_MS, Store
from tests.system.support.bucket.tiered import MODES, Tiered

from . import NEEDS, SAMPLES


@benchmark(minutes=6, runs=1, needs=NEEDS, mib=Option(2048, "how much the node has"))
def bucket_replacement(mib):
    """The time to replace a node, with and without a bucket."""
    took_s = {mode: [] for mode in MODES}
    for mode in MODES:
        with Store(DELAY_MS), Tiered() as cluster:
            written = cluster.write_history("old", mode, mib)
            for _ in range(SAMPLES):
                os.sync()
                began = time.monotonic()
                cluster.replace_disk("segd-3")
                took_s[mode].append(time.monotonic() - began)
                yield Figure(f"time with the bucket {mode}", took_s[mode][-1], "s", better=LOWER)
            copied = cluster.stored_mib("segd-3")
            assert copied < 1 if mode == "on" else copied >= mib, f"the node has {copied} MiB"
            read = cluster.count("old")
            assert read == written, f"kcat has read {read} of {written} records"
    yield Figure("median time, on / off", median(took_s["on"]) / median(took_s["off"]), at_most=1)


@benchmark(minutes=15, runs=1, needs=NEEDS, segments=Option(100_000, "how many segments it writes"),
           groups=Option(100, "how many groups commit"))
def bucket_restore(segments, groups):
    """The time to restore many segments and groups.

    A restored cluster changes nothing in a bucket that it has not adopted, so all samples restore
    the same backup."""
    with Store(DELAY_MS), Tiered(members=3, settings=SETTINGS) as cluster:
        contents = Contents(cluster, segments, groups)
        for _ in range(SAMPLES):
            cluster.lose_all_disks()
            began = time.monotonic()
            restore(cluster)
            started_s = time.monotonic() - began
            contents.check_groups_and_partitions()
            readable_s = time.monotonic() - began
            yield Figure("until the cluster runs", started_s, "s", better=LOWER)
            yield Figure("until all partitions and groups answer", readable_s, "s", at_most=60)
        contents.check_records()
