"""Measures background work: how fast it is, what it costs the servers, and what writers feel."""

import contextlib
import os
import time
from pathlib import Path

from loadgen.bench.compare.systems import ETHERNET
from loadgen.bench.harness import HIGHER, LOWER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.limits import updates
from tests.system.support.limits.updates import RECORDS_PER_MIB, TOPIC, VALUE
from tests.system.support.paths import PROGRAMS
from tests.system.support.processes import Background, run, until
from tests.system.support.writers import MIB

from .loads import appending, percentiles_ms, usage
from .sync_loop import sync_loop

KINDS = ("kafka-read", "sdk-read", "repair", "repair-on-full-cores", "compaction", "upload")
CALM_S = 5
TIMEOUT_S = 3600
# The scrub would be a second kind of work. The usual ten minutes for spares would fill the disk.
SETTINGS = [*ETHERNET, "segd.limits.scrub_period_ms=0", "segd.limits.folder_check_ms=500",
            "metad.repair.spare_ms=2000"]


@benchmark(minutes=12, needs=["kcat"], mib=Option(1024, "the size of the old records"),
           kinds=Option(KINDS, "the kinds of work", choices=KINDS))
def background(mib, kinds):
    """Catch-up reads, repairs, compaction and uploads beside 1,000 appends a second.

    The ratios of the acks need cores with room. With `--against 0.3.0`, no rate should be lower,
    and a read should cost the servers at most 0.6 of the CPU time. That time excludes what the
    writer alone costs in as long a time. Nodes slow the uploads of the last minute's segments, so
    `upload` measures a backlog only after the other kinds."""
    with Cluster(f"{updates.SERVICES} --bucket", settings=SETTINGS) as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges 1 --segment-bytes 64MiB --bucket off")
        writer = updates.Writer(cluster.bootstrap)
        writer.write(range(mib * RECORDS_PER_MIB))
        writer.flush()
        cluster.seam(f"roll {TOPIC}")
        for kind in filter(kinds.__contains__, KINDS):
            cluster.seam("status --wait 10m", timeout_s=700)
            until("the end of earlier deletions", lambda: updates.segment_bytes() < 1.1 * mib * MIB)
            os.sync()
            yield from measure(cluster, kind, mib)
        writer.check_kept()


def measure(cluster, kind, mib):
    servers = cluster.processes("segd") + cluster.processes("router")
    cluster.seam(f"topic create {kind} --bucket off")
    with sync_loop() as syncs, appending([kind], 100, "--rate 1000") as (load, progress):
        progress(1000)
        with usage(servers) as calm:
            calm_from = time.time()
            time.sleep(CALM_S)
        with WORK[kind](cluster, mib) as work, usage(servers) as used:
            began = time.time()
            work()
    yield Figure(f"{kind}: rate", mib / used["s"], "MiB/s", better=HIGHER)
    if kind == "repair-on-full-cores":
        return
    own_cpu_s = used["cpu_s"] - calm["cpu_s"] * used["s"] / calm["s"]
    yield Figure(f"{kind}: servers' CPU", own_cpu_s / (mib / 1024), "s/GiB", better=LOWER)

    def before_and_during(spans):
        return zip(*(percentiles_ms([it for it in spans if start <= it[0] < start + length_s])
                     for start, length_s in [(calm_from, CALM_S), (began, used["s"])]))

    acks = before_and_during([(it.sent, it.acked) for it in load.acks()])
    for rank, goal, ack, sync in zip(["median", "p99"], [1.5, 2.5], acks, before_and_during(syncs)):
        yield Figure(f"{kind}: {rank} ack", ack[1], "ms", better=LOWER)
        yield Figure(f"{kind}: {rank} ack / calm", ack[1] / ack[0], at_most=goal, by_median=True)
        yield Figure(f"{kind}: {rank} bare sync / calm", sync[1] / sync[0])


# Each of these prepares one kind of work, and yields a function that returns when it is done.

@contextlib.contextmanager
def kafka_read(cluster, mib):
    yield lambda: read(f"kcat -C -b {cluster.bootstrap} -t {TOPIC} -o beginning -eq -f .", mib, 1)


@contextlib.contextmanager
def sdk_read(_, mib):
    yield lambda: read(f"{PROGRAMS / 'seam'} consume {TOPIC}", mib, len(VALUE) + 1)


def read(command, mib, bytes_per_record):
    """The reader has the lowest priority, because its CPU would be that of another machine."""
    script = f"echo 19 >/proc/self/autogroup; nice -n 19 {command} | wc -c"
    printed = int(run("bash", "-o", "pipefail", "-c", script, timeout_s=TIMEOUT_S))
    assert printed == mib * RECORDS_PER_MIB * bytes_per_record, f"{command} printed {printed} bytes"


@contextlib.contextmanager
def repair(cluster, _):
    """Moves one node's copies away. A deletion would make the disk free them meanwhile."""
    folder = Path(".seam/data/segd-3/segments")
    segments = cluster.json(f"topic describe {TOPIC}")["ranges"][0]["segments"]
    files = [folder / f"{it['id']}.log" for it in segments if it["state"] == "sealed"]
    lost = [it.rename(f".seam/lost-{it.name}") for it in files]
    until("the repair's start", lambda: any(folder.glob("*.part")) or any(map(Path.exists, files)))
    yield lambda: until("the repair", lambda: all(map(Path.exists, files)), TIMEOUT_S)
    for file in lost:
        file.unlink()


@contextlib.contextmanager
def repair_on_full_cores(cluster, mib):
    """Writers fill the cores. Another program would not compete with the nodes' own threads."""
    cluster.seam("topic create flood --segment-bytes 64MiB --retention-bytes 128MiB --bucket off")
    with Background("flood", PROGRAMS / "loadgen", "write", "flood", "--window", 512) as flood:
        flood.until_ready()
        with repair(cluster, mib) as work:
            yield work
    cluster.seam("topic delete flood --yes")


@contextlib.contextmanager
def compaction(cluster, _):
    def work():
        cluster.seam(f"topic alter {TOPIC} --cleanup compact --yes")
        updates.compact(cluster)

    yield work


@contextlib.contextmanager
def upload(cluster, mib):
    def work():
        cluster.seam(f"topic alter {TOPIC} --bucket on")
        until("the uploads",
              lambda: cluster.json("bucket status")["total"]["uploaded"]["bytes"] >= mib << 20,
              TIMEOUT_S)

    yield work


WORK = dict(zip(KINDS, [kafka_read, sdk_read, repair, repair_on_full_cores, compaction, upload]))
