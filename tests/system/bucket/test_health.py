"""The status and `seam bucket verify` tell the truth about a folder that stands for the bucket."""

import json
import shutil
from pathlib import Path

import pytest

from ..support.cluster import Cluster
from ..support.kafka.clients import CLIENTS, java, kcat_read, kcat_write, new_topic, numbers
from ..support.paths import PROGRAMS
from ..support.processes import Background, attempt, run, until

SMALL = "--metad 1 --segd 3 --router 1 --bucket vault"


def objects_with(text):
    files = Path("vault/segments").rglob("*")
    return [it for it in files if it.is_file() and text.encode() in it.read_bytes()]


def codes(cluster):
    return [it["code"] for it in cluster.json("status")["findings"]]


def refusal(line):
    done = attempt(PROGRAMS / "seam", *line.split())
    assert done.returncode, f"`seam {line}` has succeeded: {done.stdout}"
    return done.stderr


def write_parts(cluster, *parts):
    for part in parts:
        cluster.seam("produce orders", stdin=f"{part}-order\n")
        cluster.seam("bucket flush")


def restore(cluster):
    """Loses all disks, and restores the cluster. Returns what the bootstrap has printed."""
    cluster.seam("dev down")
    shutil.rmtree(".seam/data")
    run(PROGRAMS / "segd", "--config", ".seam/conf/segd-1.toml", "--fetch-backup", "backup")
    said = run(PROGRAMS / "metad", "--config", ".seam/conf/metad-1.toml", "--force-new-cluster",
               "--from-file", "backup")
    cluster.seam("dev up")
    return said


@pytest.fixture
def cluster(start, request):
    cluster = start(Cluster(SMALL, settings=getattr(request, "param", [])))
    cluster.seam("topic create orders")
    return cluster


@pytest.mark.short
def test_a_drill_notices_a_missing_object_and_a_reading_finds_a_corrupt_one(cluster):
    write_parts(cluster, "missing", "corrupt", "sound")
    cluster.seam("bucket verify --read")
    objects_with("missing-order")[0].unlink()
    (corrupt,) = objects_with("corrupt-order")
    corrupt.write_bytes(corrupt.read_bytes().replace(b"corrupt-order", b"changed-order"))
    restore(cluster)
    until("the drill's listing", lambda: "objects-damaged" in json.dumps(cluster.json("status")))
    assert not cluster.json("status")["healthy"]
    assert "lost or corrupted 1 object," in refusal("bucket verify")
    assert "lost or corrupted 2 objects," in refusal("bucket verify --read")


@pytest.mark.parametrize("cluster", [["metad.bucket.backup_ms=20000"]], indirect=True)
def test_only_force_takes_a_running_clusters_bucket_and_that_is_then_not_healthy(cluster):
    """Regression: the drill went by its own period of backups, which is shorter here."""
    write_parts(cluster, "first")
    try:
        cluster.seam(f"dev up --dir drill --any-kafka-port {SMALL} --restore")
        assert "may still run" in refusal("--config drill/client.toml bucket adopt")
        cluster.seam("status --check")
        cluster.seam("--config drill/client.toml bucket adopt --force")
        until("the old cluster to notice", lambda: "bucket-superseded" in codes(cluster))
        refusal("status --check")
    finally:
        attempt(PROGRAMS / "seam", "dev", "down", "--dir", "drill", "--wipe")


@pytest.mark.parametrize("cluster", [["metad.bucket.backup_ms=15000"]], indirect=True)
def test_an_adoption_waits_until_the_old_clusters_backup_is_overdue(cluster):
    """Regression: the command gave up after a few seconds."""
    write_parts(cluster, "first")
    restore(cluster)
    cluster.seam("bucket adopt")
    assert "bucket-read-only" not in codes(cluster)


@pytest.mark.parametrize("cluster", [["metad.bucket.keep_ms=5000"]], indirect=True)
@pytest.mark.parametrize("line", ["topic delete orders --yes", "bucket delete-orphans --yes"])
def test_objects_from_after_the_backup_are_named_and_go_on_request(cluster, line):
    """Regression: the garbage collector deleted the object of the head in the backup."""
    write_parts(cluster, "early")
    cluster.seam("dev pause segd")
    shutil.copytree("vault/backups", "early-backups")
    cluster.seam("dev resume segd")
    write_parts(cluster, "late")
    cluster.seam("dev down")
    shutil.rmtree("vault/backups")
    shutil.move("early-backups", "vault/backups")
    restore(cluster)
    cluster.seam("bucket adopt")
    until("the finding", lambda: "objects-orphaned" in codes(cluster))
    assert len(objects_with("late-order")) == 1
    cluster.seam(line)
    until("garbage collection", lambda: not objects_with("late-order"))
    assert "topic" in line or objects_with("early-order")
    assert "objects-orphaned" not in codes(cluster)


def test_a_restore_names_only_the_groups_with_commits_after_a_topics_last_upload(cluster):
    cluster.seam("topic create busy")
    cluster.seam("produce busy", stdin=numbers(10))
    cluster.seam("consume busy --group earlier --count 1")
    cluster.seam("bucket flush")
    cluster.seam("bucket flush")
    cluster.seam("consume busy --group later --count 1")
    log = "seam.group.later"
    until("its bucket", lambda: cluster.json(f"topic describe {log}")["config"].get("bucket"))
    cluster.seam(f"roll {log}")
    until("the upload", lambda: not cluster.json("bucket status")["total"]["pending"]["segments"])
    since_ms = cluster.json("bucket status")["now_ms"] + 3_000
    until("a later backup",
          lambda: cluster.json("bucket status")["backups"][-1]["name"]["unix_ms"] > since_ms)
    assert "newer than a topic's records: later.\n" in restore(cluster)


@pytest.mark.slow
@pytest.mark.needs("kafka", "kcat")
def test_streams_counts_on_after_a_flush_and_a_restore(cluster):
    bootstrap = cluster.bootstrap
    words, counts = new_topic(bootstrap, "words", 1), new_topic(bootstrap, "counts", 1)

    def count(text, state, total):
        def has_counted():
            found = kcat_read(bootstrap, counts).split()
            return found and int(found[-1]) >= total

        kcat_write(bootstrap, words, text)
        with Background(state, *java(CLIENTS / "Count.java", bootstrap, words, counts, state,
                                     "exactly_once_v2")) as application:
            application.until(f"the count {total}", has_counted)
            application.finish()

    count("word\n" * 1000, "old-state", 1000)
    cluster.seam("bucket flush")
    restore(cluster)
    cluster.seam("bucket adopt")
    count("word\n", "new-state", 1001)
    assert kcat_read(bootstrap, counts).split()[-1] == "1001"
