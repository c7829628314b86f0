"""Measures segments of the default size under a heavy load: their rolls, and their readers."""

import contextlib
import time

from loadgen.bench.compare.systems import ETHERNET
from loadgen.bench.harness import HIGHER, LOWER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.paths import PROGRAMS
from tests.system.support.processes import Background, until
from tests.system.support.writers import MIB, RECORD_BYTES, Load

from .loads import consumed_bytes, longest_ms, percentiles_ms, usage
from .sync_loop import sync_loop

TOPIC = "large"
SIZES = "--metad 1 --segd 4 --router 1"
SEGMENT_MIB = 1024
# Retention keeps this many segments, so each later roll causes a deletion.
KEPT_SEGMENTS = 2
# The window of a roll has the switch, the closing, the deletion and the upload. It lasts for this
# share of the time between two rolls, and its placebo ends just before it.
WINDOW_SHARE = 0.45
LEAD_S = 0.25
RATE = Option(25, "how many MiB it writes each second")


@benchmark(minutes=20, runs=1, mib_per_s=RATE,
           count=Option(10, "how many rolls with a deletion it measures"),
           bucket=Option(("off", "on"), "whether it uploads to a folder on the same disk",
                         choices=("off", "on")))
def large_rolls(mib_per_s, count, bucket):
    """Rolls of 1 GiB, with their deletions and uploads, against placebo windows.

    It needs 30 GiB of disk. A bare sync loop runs beside the cluster: a stall that it shows too is
    the disk's. The benchmark fails if the median roll has an ack of over twice its placebo's."""
    window_s = WINDOW_SHARE * SEGMENT_MIB / mib_per_s
    for mode in bucket:
        load, starts, syncs = write_rolls(mib_per_s, count, mode, window_s)
        acks = [(it.sent, it.acked) for it in load.acks()]
        ratios = []
        for start in starts:
            begin = acks[start][0] - LEAD_S
            longest = {}
            for window, at in [("at a roll", begin), ("in a placebo window", begin - window_s)]:
                longest[window] = longest_ms(acks, at, at + window_s)
                yield Figure(f"bucket {mode}: longest ack {window}", longest[window], "ms",
                             better=LOWER)
                yield Figure(f"bucket {mode}: longest bare sync {window}",
                             longest_ms(syncs, at, at + window_s), "ms")
            ratios.append(longest["at a roll"] / longest["in a placebo window"])
        for ratio in ratios:
            yield Figure(f"bucket {mode}: longest ack, roll / placebo", ratio, at_most=2,
                         by_median=True, required=True)
        p50_ms, p99_ms = percentiles_ms(acks)
        yield Figure(f"bucket {mode}: median ack", p50_ms, "ms", better=LOWER)
        yield Figure(f"bucket {mode}: p99 of the acks", p99_ms, "ms", better=LOWER)
        yield Figure(f"bucket {mode}: p99 of the bare syncs", percentiles_ms(syncs)[1], "ms")
        yield Figure(f"bucket {mode}: p99 / median", p99_ms / p50_ms, at_most=10)
        yield Figure(f"bucket {mode}: acked / offered bytes",
                     load.rate(load.times[0], load.times[-1]) / mib_per_s, at_least=0.99)


def write_rolls(mib_per_s, count, bucket, window_s):
    """Returns the load, the first offset after each roll with a deletion, and the bare syncs."""
    flags = f"{SIZES} --bucket" if bucket == "on" else SIZES
    with Cluster(flags, settings=ETHERNET) as cluster:
        cluster.seam(f"topic create {TOPIC} --retention-bytes {KEPT_SEGMENTS * SEGMENT_MIB}MiB"
                     f" --bucket {bucket}")
        starts = {0}
        with sync_loop() as syncs, steady_load(mib_per_s) as load:
            deadline = time.monotonic() + 2 * (KEPT_SEGMENTS + count) * SEGMENT_MIB / mib_per_s
            while len(starts) <= KEPT_SEGMENTS + count:
                assert time.monotonic() < deadline, f"only {len(starts) - 1} rolls have happened"
                time.sleep(5)
                starts.update(segment_starts(cluster))
            time.sleep(window_s)
        first = min(segment_starts(cluster))
        starts = sorted(starts)
        assert first >= starts[count], "retention has deleted too little"
        if bucket == "on":
            assert cluster.json("bucket status")["total"]["uploaded"]["segments"], "no upload"
        read = consumed_bytes(TOPIC) / (RECORD_BYTES + 1)
        assert first + read == len(load.times), f"{read} records were read from offset {first} on"
    return load, starts[-count:], syncs


@benchmark(minutes=7, mib_per_s=RATE)
def lagging_reader(mib_per_s):
    """What a reader pays that is a second or a minute behind a busy writer.

    The reader takes the records up to the end that it found at its start. The servers' CPU time
    excludes what the writer alone costs in as long a time. The scrub is off, because its reads
    would count as the reader's."""
    with Cluster(SIZES, settings=[*ETHERNET, "segd.limits.scrub_period_ms=0"]) as cluster:
        cluster.seam(f"topic create {TOPIC}")
        servers = cluster.processes("segd") + cluster.processes("router")
        with steady_load(mib_per_s):
            time.sleep(30)
            with usage(servers) as writer:
                time.sleep(32)
            for name, lag_s in [("a second behind", 1), ("a minute behind", 60)]:
                records = lag_s * mib_per_s * MIB // RECORD_BYTES
                # With `--from -N`, the consumer would read the records twice: first to count them.
                first = cluster.json(f"consume {TOPIC} --from -1 --count 1")["offset"] - records
                with usage(servers) as used:
                    read = consumed_bytes(TOPIC, f"--from {first} --count {records}")
                assert read == records * (RECORD_BYTES + 1), f"{name}: it got {read} bytes"
                yield Figure(f"{name}: share from the disk", 100 * used["disk_bytes"] / read, "%",
                             at_most=1 if lag_s == 1 else 110)
                if lag_s > 1:
                    own_cpu_s = used["cpu_s"] - writer["cpu_s"] * used["s"] / writer["s"]
                    yield Figure(f"{name}: rate", read / MIB / used["s"], "MiB/s", better=HIGHER)
                    yield Figure(f"{name}: servers' CPU", own_cpu_s / (read / 2**30), "s/GiB",
                                 better=LOWER)


@contextlib.contextmanager
def steady_load(mib_per_s):
    """Writes to the topic during the block, and then checks the acks."""
    load = Load()
    with Background("load", PROGRAMS / "loadgen", "write", TOPIC, "--window", 2048,
                    "--rate", mib_per_s * MIB // RECORD_BYTES) as program:
        until("the load's first line", lambda: program.out.stat().st_size or not program.runs())
        yield load
        load.take(program.finish())
    load.check_acks({(TOPIC, 0): 0}, {(TOPIC, 0): len(load.times)})


def segment_starts(cluster):
    segments = cluster.json(f"topic describe {TOPIC}")["ranges"][0]["segments"]
    return [it["start"] for it in segments if it["state"] in ("open", "sealed")]
