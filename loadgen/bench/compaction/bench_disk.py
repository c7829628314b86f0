"""Measures whether compaction keeps up with steady updates."""

import os
import time

from loadgen.bench.harness import HIGHER, Figure, Option, benchmark
from tests.system.support.limits import updates
from tests.system.support.limits.updates import RECORDS_PER_MIB, TOPIC, Writer
from tests.system.support.writers import MIB


@benchmark(minutes=10, runs=1, needs=["kcat"], mib=Option(6144, "how much it writes"))
def compaction_disk(mib):
    """The disks' use under updates at a quarter of full speed.

    The use should level off. The nodes keep replaced segments for 10 s, and not for the usual ten
    minutes."""
    records = mib * RECORDS_PER_MIB
    with updates.cluster_with_short_spares() as cluster:
        per_s = int(full_speed(cluster, records // 12) / 4)
        cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact")
        writer = Writer(cluster.bootstrap)
        began = time.monotonic()
        sizes = []
        for tenth in range(10 * records // per_s):
            time.sleep(max(0, began + tenth / 10 - time.monotonic()))
            writer.update(per_s // 10)
            if tenth % 10 == 9:
                sizes.append(updates.segment_bytes() / MIB)
        writer.flush()
        rate = writer.count / (time.monotonic() - began)
        updates.compact(cluster)
        writer.check_kept()
    print("MiB on a disk, every 5 s:", *map(round, sizes[4::5]))
    third = len(sizes) // 3
    assert third, "the run was too short: raise --mib"
    middle = max(sizes[third:-third])
    last = max(sizes[-third:])
    yield Figure("updates", rate / RECORDS_PER_MIB, "MiB/s", better=HIGHER)
    yield Figure("updates / a quarter of the full speed", rate / per_s, at_least=0.95)
    yield Figure("most on a disk in the second third", middle, "MiB")
    yield Figure("most on a disk in the last third", last, "MiB")
    yield Figure("last third / second third", last / middle, at_most=1.2)


def full_speed(cluster, count):
    """Returns the records a second in the best of three bursts to a topic without compaction."""
    cluster.seam(f"topic create {TOPIC} --ranges 1")
    writer = Writer(cluster.bootstrap)
    rates = []
    for _ in range(3):
        os.sync()
        began = time.monotonic()
        writer.update(count)
        writer.flush()
        rates.append(count / (time.monotonic() - began))
    cluster.seam(f"topic delete {TOPIC} --yes")
    return max(rates)
