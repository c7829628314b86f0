"""Tests what a working store must do: keep records, and give up nothing but garbage."""

import re
import shutil
from pathlib import Path

import pytest

from ..support.bucket.searches import check_searches, write_shuffled
from ..support.bucket.tiered import MIB, MODES, OFFLOADED, Tiered
from ..support.kafka.clients import numbers
from ..support.processes import until

pytestmark = pytest.mark.needs("minio")


@pytest.mark.short
@pytest.mark.needs("kcat")
def test_a_file_goes_up_in_parts_and_comes_back(store, cluster):
    # The store's own program is a large file with all kinds of bytes.
    with open(shutil.which("minio"), "rb") as program:
        Path("file").write_bytes(program.read(30 * MIB) + program.readline())
    cluster.seam("topic create file --bucket on --local-age 0 --segment-bytes 20MiB")
    cluster.shell("seam produce file <file")
    cluster.seam("roll file")
    cluster.retire("file")
    tags = store.objects("segments/").values()
    assert any(re.search("-[2-9]", it) for it in tags), f"no ETag counts several parts: {tags}"
    kcat = f"kcat -C -b {cluster.bootstrap} -t file -o beginning -eq -X check.crcs=true"
    for reader in ["seam consume file", kcat]:
        assert cluster.shell(f"{reader} | cmp - file") == ""
    Path("file").unlink()


@pytest.mark.short
@pytest.mark.needs("openssl")
def test_the_nodes_use_a_store_that_has_only_tls12(start, store):
    start(store.behind_tls12())
    cluster = start(Tiered())
    cluster.seam(f"topic create events {OFFLOADED}")
    cluster.seam("produce events", stdin=numbers(1000))
    cluster.offload("events")
    assert cluster.seam("consume events") == numbers(1000)


@pytest.mark.needs("go", "kcat", "optimized")
def test_a_cold_consumer_gets_all_of_100_partitions(start, distant_store):
    cluster = start(Tiered())
    cluster.seam(f"topic create wide --ranges 100 {MODES['on']}")
    written = sum(cluster.fill(f"wide --range {it}", mib=1) for it in range(100))
    cluster.retire("wide")
    cluster.restart("segd")
    assert cluster.count("wide") == written


@pytest.mark.needs("go", "optimized")
def test_searches_by_time_give_the_exact_offset(start, distant_store):
    cluster = start(Tiered())
    check_searches(cluster, write_shuffled(cluster, 250_000), 1000)


@pytest.mark.needs("kcat")
@pytest.mark.parametrize("bucket", MODES)
def test_a_new_disk_gets_old_records_only_without_a_bucket(cluster, bucket):
    written = cluster.write_history("old", bucket, mib=16)
    cluster.replace_disk("segd-3")
    copied_mib = cluster.stored_mib("segd-3")
    assert copied_mib < 1 if bucket == "on" else copied_mib >= 16
    assert cluster.count("old") == written


def test_only_the_objects_of_a_deleted_topic_go(start, store):
    with Tiered() as other:
        other.seam("topic create events --bucket on")
        other.seam("produce events", stdin=numbers(100))
        other.flush()
    theirs = store.objects()
    assert theirs
    cluster = start(Tiered())

    def upload(topic):
        cluster.seam(f"topic create {topic} {MODES['on']}")
        for first in [0, 100, 200]:
            cluster.seam(f"produce {topic}", stdin=numbers(first, first + 100))
            cluster.flush()
        ids = {str(it["id"]) for it in cluster.segments(topic)}
        ours = store.objects("segments/").keys() - theirs.keys()
        objects = {name for name in ours if name.split("-")[-3] in ids}
        assert len(objects) >= 3
        return objects

    kept = upload("kept")
    deleted = upload("deleted")
    own = min(deleted).split("/")[1]
    foreign = {"notes", f"{min(deleted)}.copy", f"segments/{own}/notes", f"backups/{own}/notes",
               f"garbage/{own}/notes", f"segments/{own}/odd name/ä"}
    for name in foreign:
        store.call("PUT", name, body=b"not ours")
    cluster.seam("topic delete deleted --yes")
    until("the deleted topic's objects to go", lambda: not deleted & store.objects().keys())
    left = store.objects()
    assert foreign <= left.keys()
    assert theirs.items() <= left.items()
    assert kept <= left.keys()
    assert cluster.seam("consume kept") == numbers(300)
