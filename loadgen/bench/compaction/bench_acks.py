"""Measures what the writers of another topic feel of compaction."""

import os
from concurrent.futures import ThreadPoolExecutor
from statistics import median

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from loadgen.bench.report_figures import RANKS, gentle_ack_ms
from tests.system.support.limits import updates
from tests.system.support.limits.updates import RECORDS_PER_MIB, TOPIC, Writer
from tests.system.support.processes import until
from tests.system.support.writers import MIB

BLOCK_S = 5
# A node counts only whole files as wiped, and a slow disk may finish none in a usual block.
WIPES_BLOCK_S = 15


@benchmark(minutes=10, runs=1, needs=["kcat"],
           mib=Option(4096, "the size of the compacted topic"),
           blocks=Option(3, "how many blocks it measures of each kind"))
def compaction_acks(mib, blocks):
    """Ack latency during compaction, repair and journal wipes.

    Another topic takes 1,000 appends a second. No two records of the compacted topic have the same
    key, so compaction writes as many bytes as a repair. The benchmark needs 30 GiB of disk."""
    acks = Acks()
    with updates.cluster_with_short_spares() as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact --segment-bytes 256MiB")
        writer = Writer(cluster.bootstrap)
        writer.write(range(mib * RECORDS_PER_MIB))
        writer.flush()
        updates.compact(cluster)
        for key in range(blocks):
            until_inputs_are_deleted(mib)
            os.sync()
            yield from acks.block("calm")
            writer.write([key])
            writer.flush()
            yield from during_compaction(cluster, acks)
            until_inputs_are_deleted(mib)
            yield from during_repair(cluster, acks, mib)
        cluster.seam("dev set segd.limits.journal_wipe_ms=1000")
        cluster.seam("status --wait 10m", timeout_s=700)
        for _ in range(blocks):
            yield from during_wipes(cluster, acks)
        writer.check_kept()
    for work in ["compaction", "wipes"]:
        for rank in RANKS:
            # A quarter is within the noise between two blocks.
            yield Figure(f"{work} / repair, {rank}",
                         acks.median(work, rank) / acks.median("repair", rank), at_most=1.25)


class Acks:
    """Keeps the latencies of all blocks, by the work that ran in the background."""

    def __init__(self):
        self.blocks = {}

    def block(self, work, goes_on=None, duration_s=BLOCK_S):
        blocks = self.blocks.setdefault(work, [])
        blocks.append(gentle_ack_ms(f"{work}-{len(blocks) + 1}", duration_s))
        if goes_on:
            yield Figure(f"{work}: lasts for the whole block", int(goes_on()), at_least=1)
        for rank, ms in blocks[-1].items():
            yield Figure(f"{work}: ack, {rank}", ms, "ms", better=LOWER)

    def median(self, work, rank):
        return median(it[rank] for it in self.blocks[work])


def until_inputs_are_deleted(mib):
    until("the inputs' deletion", lambda: updates.segment_bytes() < 1.125 * mib * MIB)


def during_compaction(cluster, acks):
    with ThreadPoolExecutor() as pool:
        compaction = pool.submit(updates.compact, cluster)
        until("the compaction's start", lambda: compaction.done()
              or "a compaction is at" in cluster.seam(f"topic describe {TOPIC}"))
        yield from acks.block("compaction", compaction.running)
        compaction.result()


def during_repair(cluster, acks, mib):
    cluster.seam("dev replace-disk segd-3")
    folder = ".seam/data/segd-3/segments"
    yield from acks.block("repair", lambda: updates.file_bytes(folder) < mib * MIB)
    cluster.seam("status --wait 10m", timeout_s=700)


def during_wipes(cluster, acks):
    before = updates.wiped_files(cluster)
    yield from acks.block("wipes", lambda: updates.wiped_files(cluster) > before, WIPES_BLOCK_S)
