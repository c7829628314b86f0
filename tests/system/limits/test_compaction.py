"""Compaction of much data keeps the last record of each key, within bounded memory and disk."""

import pytest

from ..support.limits import updates
from ..support.limits.updates import KEYS, TOPIC, Writer
from ..support.processes import until
from ..support.writers import read_back, writing

pytestmark = [pytest.mark.slow, pytest.mark.needs("kcat", "optimized")]


@pytest.fixture
def cluster(start):
    return start(updates.cluster_with_short_spares())


@pytest.mark.timeout(3600)
def test_nodes_of_256_mib_compact_ten_million_keys():
    updates.compact_on_small_nodes(10_000_000)


def test_a_backlog_of_updates_shrinks_to_the_live_data(cluster):
    cluster.seam(f"topic create {TOPIC} --ranges 1 --segment-bytes 32MiB")
    writer = Writer(cluster.bootstrap)
    writer.update(4 * KEYS)
    writer.flush()
    cluster.seam(f"topic alter {TOPIC} --cleanup compact --yes")
    updates.compact(cluster)
    writer.check_kept()
    updates.until_disks_are_free()


def test_compaction_runs_by_itself_beside_updates_and_loses_none(cluster):
    cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact --segment-bytes 8MiB")
    writer = Writer(cluster.bootstrap)

    def update_and_count_compactions():
        writer.update(1000)
        writer.flush()
        return updates.compactions(cluster)

    until("three compactions", lambda: update_and_count_compactions() >= 3, timeout_s=600)
    updates.compact(cluster)
    writer.check_kept()


def test_another_topic_loses_nothing_to_compaction_repair_and_wipes(cluster):
    cluster.seam("dev set segd.limits.journal_wipe_ms=1000")
    cluster.seam("status --wait 2m")
    cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact")
    cluster.seam("topic create other --ranges 1")
    writer = Writer(cluster.bootstrap)
    writer.update(KEYS)
    writer.flush()
    with writing(cluster, "sdk", ["other"], in_flight_mib=1, mib_per_s=1):
        updates.compact(cluster)
        cluster.seam("dev replace-disk segd-3")
        cluster.seam("status --wait 10m", timeout_s=700)
        before = updates.wiped_files(cluster)
        until("a wipe", lambda: updates.wiped_files(cluster) > before, timeout_s=600)
    read_back(cluster, ["other"])
    writer.check_kept()
