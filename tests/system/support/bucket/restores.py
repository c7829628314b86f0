"""Fills a cluster with many segments and groups, and restores it as an operator does."""

import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition

from ..kafka.clients import numbers
from ..paths import PROGRAMS
from ..processes import Background, run
from .store import URL

# The backups of `tiered.QUICK` come too often for a large state.
SETTINGS = ["metad.bucket.backup_ms=5000"]


def metad(number, *flags):
    return [PROGRAMS / "metad", "--config", f".seam/conf/metad-{number}.toml", *flags]


def restore(cluster):
    backup = Path("backup")
    backup.touch(0o644)
    run(PROGRAMS / "segd", "--fetch-backup", backup, "--bucket", URL)
    assert backup.stat().st_mode & 0o77 == 0, "others than its owner may read the backup"
    run(*metad(1, "--force-new-cluster", "--from-file", backup))
    assert not backup.exists(), "the new cluster has left the backup's file behind"
    cluster.start_again()


class Contents:
    """Writes segments and groups to a cluster's bucket, and later checks that they are there."""

    def __init__(self, cluster, segments, groups):
        self.cluster = cluster
        self.groups = [f"group-{n}" for n in range(groups)]
        cluster.seam("topic create few --bucket on")
        cluster.seam("produce few", stdin=numbers(1000))
        for count, group in enumerate(self.groups, 1):
            cluster.seam(f"consume few --group {group} --count {count}")
        self.acks = write_segments(cluster, segments)
        cluster.flush()
        self.committed = [self.commits(it) for it in self.groups]

    def commits(self, group):
        topics = self.cluster.json(f"group describe {group}")["topics"]
        return [it["committed"] for topic in topics for it in topic["ranges"]]

    def check_groups_and_partitions(self):
        """Each group must have its commits, and each partition the record in its middle."""
        middles = {partition: offset // 2 for partition, offset in self.acks}
        with ThreadPoolExecutor(8) as pool:
            restored = pool.map(self.commits, self.groups)
            read_one_of_each(self.cluster.bootstrap, middles)
            assert list(restored) == self.committed, "a group has other commits than before"

    def check_records(self):
        text = self.cluster.shell(f"kcat -C -b {self.cluster.bootstrap} -t many -eq -f '%p %o\\n'")
        read = sorted(tuple(map(int, it.split())) for it in text.splitlines())
        assert read == self.acks, f"the {len(read)} records are not the {len(self.acks)} acked ones"


def write_segments(cluster, count):
    """Seals at least this many segments. Returns the sorted partitions and offsets of the acks."""
    def sealed():
        total = cluster.bucket()["total"]
        return total["uploaded"]["segments"] + total["pending"]["segments"]

    ranges = min(200, max(1, count // 50))
    cluster.seam(f"topic create many --ranges {ranges} --segment-records 1 --bucket on")
    deadline = time.monotonic() + 7200
    load = f"write many --window 1 --record-bytes 64 --rate {ranges * 2}".split()
    with Background("load", PROGRAMS / "loadgen", *load) as writer:
        while sealed() < count:
            assert writer.runs(), writer.log.read_text()
            assert time.monotonic() < deadline, "the segments do not come"
            time.sleep(1)
        acks = [it.split() for it in writer.finish() if it.startswith("many ")]
    return sorted((int(it[1]), int(it[3])) for it in acks)


def read_one_of_each(bootstrap, offsets):
    """Returns when each partition has given the record at its offset."""
    settings = {"bootstrap.servers": bootstrap, "group.id": "unused", "log_level": 2,
                "enable.auto.commit": False, "max.partition.fetch.bytes": 1}
    awaited = set(offsets.items())
    deadline = time.monotonic() + 600
    with closing(Consumer(settings)) as consumer:
        consumer.assign([TopicPartition("many", *it) for it in offsets.items()])
        while awaited:
            assert time.monotonic() < deadline, f"{len(awaited)} partitions give no record"
            if (record := consumer.poll(1)) and not record.error():
                awaited.discard((record.partition(), record.offset()))
                consumer.pause([TopicPartition("many", record.partition())])
