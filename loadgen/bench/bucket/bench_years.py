"""Starts real processes from states that metad's planner has reached on simulated time."""

import os
import re
import shutil
import time
from pathlib import Path

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.counters import answers, peak_mib, resident_mib, total
from tests.system.support.paths import PROGRAMS, ROOT
from tests.system.support.processes import run, until

TIERS = ("metad", "segd", "router")
# The lowest default of limits.memory_bytes in any shipped install: 80 % of the chart's limit.
SHIPPED_MIB = {"metad": 1638, "segd": 2048, "router": 1638}
TIMEOUT_S = 4 * 3600
START_S = 900


def simulate(test, days, ranges):
    """Returns the file of a backup with 1,000 ranges, and what the simulation has printed."""
    backup = Path(f"backup-{days}").resolve()
    settings = {"SEAM_DAYS": str(days), "SEAM_RANGES": str(ranges), "SEAM_BACKUP": str(backup)}
    output = run("cargo", "test", "--locked", "--release", "-p", "metad-core", "--lib", test, "--",
                 "--nocapture", cwd=ROOT, env={**os.environ, **settings}, timeout_s=TIMEOUT_S)
    return backup, output


def printed(pattern, output):
    return float(re.search(pattern, output)[1])


def restore(cluster, backup):
    """Bootstraps the cluster from a backup, and waits until each range has a new head.

    The nodes have no bucket, so nobody misses the objects."""
    cluster.seam("dev down")
    for folder in Path(".seam/data").iterdir():
        shutil.rmtree(folder)
        folder.mkdir()
    run(PROGRAMS / "metad", "--config", ".seam/conf/metad-1.toml", "--force-new-cluster",
        "--from-file", backup, timeout_s=START_S)
    cluster.seam(f"dev up --timeout {START_S}s", timeout_s=START_S + 60)
    metad = cluster.processes("metad")

    def is_recovered():
        candidates = total(metad, r'seam_metad_candidates\{state="open"\}')
        return not candidates and total(metad, "seam_metad_copies_healthy")

    until("the recovery of all heads", is_recovered, timeout_s=START_S)


def await_backups():
    """The leader's memory includes a backup, and a node's includes its transfer."""
    def have_backups():
        return all((it / "metad-backup").exists() for it in Path(".seam/data").glob("segd-*"))

    until("a backup on each node", have_backups, timeout_s=START_S)


def small_cluster():
    return Cluster("--metad 1 --segd 3 --router 1")


@benchmark(minutes=25, runs=1, pairs=False, days=Option(1825, "for how long the ranges write"),
           ranges=Option(20, "how many ranges it simulates; copies of them make 1,000"))
def years(days, ranges):
    """Memory and start times after 1,000 ranges have written 1 MiB an hour for five years."""
    backup, output = simulate("merges_keep_few_segments_for_years", days, ranges)
    yield Figure("segments", printed(r"has (\d+) segments in", output), better=LOWER)
    yield Figure("copies of each byte", printed(r"each byte (\S+) times", output), at_most=3)
    yield Figure("a backup", printed(r"in (\d+) bytes", output) / 2**20, "MiB", at_most=512)
    yield from start_from(backup)


def start_from(backup):
    with small_cluster() as cluster:
        restore(cluster, backup)
        await_backups()
        peaks = {tier: peak_mib(cluster.processes(tier)) for tier in TIERS}
        for tier in reversed(TIERS):
            began = time.monotonic()
            cluster.seam(f"dev restart {tier}-1", timeout_s=START_S)
            until(f"{tier}-1 to be ready", lambda tier=tier: is_ready(cluster, tier),
                  timeout_s=START_S)
            yield Figure(f"{tier}: a restart", time.monotonic() - began, "s", better=LOWER)
        for tier in TIERS:
            peak = max(peaks[tier], peak_mib(cluster.processes(tier)))
            yield Figure(f"{tier}: peak memory", peak, "MiB", at_most=SHIPPED_MIB[tier] / 2)


def is_ready(cluster, tier):
    return answers(cluster.processes(f"{tier}-1")[0], "readyz")


@benchmark(minutes=8, runs=1, days=Option(6, "for how long 1,000 ranges roll each hour"))
def segment_cost(days):
    """What offloaded segments cost each tier and a backup, in a cluster that merges none."""
    backup, output = simulate("nothing_merges_before_the_upgrade_is_finished", days, 20)
    yield Figure("segments", printed(r"has (\d+) segments in", output))
    for name, mib in memory_with(backup).items():
        yield Figure(name, mib, "MiB", better=LOWER)


def memory_with(backup):
    """Returns the MiB of each tier and of a backup, after a start at the newest format level."""
    found = {}
    with small_cluster() as cluster:
        restore(cluster, backup)
        cluster.seam("cluster finish-upgrade --yes")
        cluster.seam("dev down")
        for old in Path(".seam/data").glob("segd-*/metad-backup"):
            old.unlink()
        cluster.seam(f"dev up --timeout {START_S}s", timeout_s=START_S + 60)
        await_backups()
        found["a backup"] = Path(".seam/data/segd-1/metad-backup").stat().st_size / 2**20
        for tier in TIERS:
            found[f"{tier}: at rest"] = resident_mib(cluster.processes(tier))
            found[f"{tier}: at its peak"] = peak_mib(cluster.processes(tier))
    return found
