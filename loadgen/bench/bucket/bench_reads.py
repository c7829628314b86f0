"""Measures reads and searches of records that only the bucket has."""

import os
import subprocess
import time
from contextlib import suppress
from pathlib import Path
from statistics import median

from loadgen.bench.harness import HIGHER, LOWER, Figure, Option, benchmark
from tests.system.support.bucket.searches import check_searches, write_shuffled
from tests.system.support.bucket.store import DELAY_MS, Store
from tests.system.support.bucket.tiered import LINE_BYTES, MIB, MODES, Tiered

from . import NEEDS, SAMPLES


@benchmark(minutes=8, runs=1, needs=NEEDS, mib=Option(1024, "the size of each topic"))
def bucket_cold_reads(mib):
    """A Kafka consumer of the bucket, against one of the disks.

    MinIO takes a core to serve these reads, which a distant store would not. It therefore serves
    only the first read, which has no goal. Then the proxy repeats its answers after the same delay.
    """
    for partitions, name in [(1, "1 partition"), (100, "100 partitions")]:
        with Store(DELAY_MS, caches=True), Tiered() as cluster:
            for mode, flags in MODES.items():
                cluster.seam(f"topic create {mode} --ranges {partitions} --segment-bytes 256MiB",
                             *flags.split())
                count = sum(cluster.fill(f"{mode} --range {it}", mib / partitions)
                            for it in range(partitions))
            cluster.retire("on")
            yield from compare_reads(cluster, name, count)
            for mode in MODES:
                read = cluster.count(mode)
                assert read == count, f"kcat has read {read} of {count} records"


def compare_reads(cluster, name, count):
    forget_caches(cluster)
    minio_ms, minio_rate = consume(cluster, "on", count)
    yield Figure(f"{name}: first record from MinIO itself", minio_ms, "ms")
    yield Figure(f"{name}: rate from MinIO itself", minio_rate, "MiB/s")
    for _ in range(SAMPLES):
        forget_caches(cluster)
        disk_ms, disk_rate = consume(cluster, "off", count)
        cold_ms, cold_rate = consume(cluster, "on", count)
        yield Figure(f"{name}: first record from disk", disk_ms, "ms", better=LOWER)
        yield Figure(f"{name}: first record from the bucket", cold_ms, "ms", at_most=300,
                     by_median=True)
        yield Figure(f"{name}: rate from disk", disk_rate, "MiB/s", better=HIGHER)
        yield Figure(f"{name}: rate from the bucket", cold_rate, "MiB/s", better=HIGHER)
        yield Figure(f"{name}: rate from the bucket / from disk", 100 * cold_rate / disk_rate, "%",
                     at_least=80, by_median=True)


def forget_caches(cluster):
    """Empties the nodes' memory, and the kernel's cache of their files and of the store's."""
    cluster.restart("segd")
    os.sync()
    for folder in [".seam/data", "store/data/seam/segments"]:
        for parent, _, names in os.walk(folder):
            for name in names:
                # A garbage collection may delete an object meanwhile.
                with suppress(FileNotFoundError), open(Path(parent, name), "rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def consume(cluster, topic, count):
    """Returns the ms from the start of kcat to its first record, and its MiB/s from then on."""
    began = time.monotonic()
    line = (f"timeout 600 kcat -C -b {cluster.bootstrap} -t {topic} -o beginning -c {count} -qu"
            " -f . -X queued.max.messages.kbytes=1048576")
    with subprocess.Popen(line.split(), stdout=subprocess.PIPE) as kcat:
        marks = kcat.stdout.read(1)
        first = time.monotonic()
        marks += kcat.stdout.read(count - 1)
        took_s = time.monotonic() - first
    assert len(marks) == count, f"kcat has read {len(marks)} of {count} records"
    return 1000 * (first - began), count * LINE_BYTES / MIB / took_s


@benchmark(minutes=3, needs=NEEDS, records=Option(250_000, "how many records of 1 KiB it writes"),
           searches=Option(1000, "how often it searches"))
def bucket_searches(records, searches):
    """Searches by time among shuffled timestamps in the bucket."""
    with Store(DELAY_MS), Tiered() as cluster:
        latencies_ms = check_searches(cluster, write_shuffled(cluster, records), searches)
        read = cluster.count("times")
        assert read == records, f"kcat has read {read} of {records} records"
    yield Figure("median search", median(latencies_ms), "ms", better=LOWER)
    yield Figure("slowest search", max(latencies_ms), "ms", at_most=500)
