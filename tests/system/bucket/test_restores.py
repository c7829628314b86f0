"""Restores a cluster from the store alone, as containers do it and as an operator does."""

import os
from pathlib import Path

import pytest

from ..support.bucket.restores import SETTINGS, Contents, metad, restore
from ..support.bucket.store import URL, variables
from ..support.bucket.tiered import Tiered
from ..support.kafka.clients import kcat_read, numbers
from ..support.paths import PROGRAMS
from ..support.processes import Background, attempt, run

pytestmark = pytest.mark.needs("minio", "kcat")

MISSING = "s3://missing"


def step(number, url=URL):
    """Returns the command that Compose and the chart run before a member starts."""
    return metad(number, "--restore-if-blank", "--", f"--bucket={url}")


@pytest.mark.short
def test_containers_restore_only_when_all_members_are_blank(start, store):
    cluster = start(Tiered(members=3))
    start(variables(PATH=f"{PROGRAMS}:{os.environ['PATH']}"))
    cluster.seam("topic create events --bucket on")
    cluster.seam("produce events", stdin=numbers(1000))
    cluster.seam("consume events --group billing --count 400")
    cluster.flush()
    cluster.lose_all_disks()

    assert "lowest id" in run(*step(2, MISSING))
    with Background("metad-2", *metad(2)), Background("step", *step(1, MISSING)) as first:
        first.until("its wait", lambda: "waits for metad-3" in "".join(first.lines()))
        with Background("metad-3", *metad(3)):
            assert first.process.wait(180) != 0
            assert "NoSuchBucket" in first.log.read_text()
            assert "from the bucket: events" in run(*step(1))
            assert "has a log" in run(*step(1, MISSING)), "a second run must need no bucket"
            assert not list(Path(".seam/data").glob("*/fetched*"))

    before = store.objects()
    cluster.start_again()
    assert cluster.seam("consume events") == numbers(1000)
    assert kcat_read(cluster.bootstrap, "events") == numbers(1000)
    assert cluster.seam("consume events --group billing --count 1") == "400\n"

    cluster.seam("produce events", stdin=numbers(1000, 1100))
    cluster.await_finding("bucket-read-only")
    assert store.objects() == before, "the bucket has changed before its adoption"
    cluster.seam("bucket adopt")
    cluster.flush()
    assert store.objects("segments/").keys() - before.keys()
    assert cluster.seam("consume events") == numbers(1100)

    cluster.seam("dev kill metad-1")
    run("find", ".seam/data/metad-1", "-mindepth", 1, "-delete")
    assert "metad-2 has a log" in attempt(*step(1)).stdout
    cluster.restart("metad-1")


@pytest.mark.slow
@pytest.mark.needs("go", "optimized")
def test_an_operator_restores_many_segments_and_groups(start, distant_store):
    cluster = start(Tiered(members=3, settings=SETTINGS))
    contents = Contents(cluster, segments=5000, groups=100)
    cluster.lose_all_disks()
    restore(cluster)
    contents.check_groups_and_partitions()
    contents.check_records()
