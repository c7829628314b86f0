"""Restores a cluster from the store alone, as containers do it and as an operator does."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from confluent_kafka import Consumer, TopicPartition

from rig import PROGRAMS, Background, attempt, check, kcat_read, numbers, run
from store import URL, Store, variables
from tiered import DELAY_MS, Tiered, scaled


def metad(number, *flags):
    return [PROGRAMS / "metad", "--config", f".seam/conf/metad-{number}.toml", *flags]


def step(number, url=URL):
    """Returns the command that Compose and the chart run before a member starts."""
    return metad(number, "--restore-if-blank", "--", f"--bucket={url}")


def restore():
    missing = "s3://missing"
    with (Store() as store, Tiered(members=3) as cluster,
          variables(PATH=f"{PROGRAMS}:{os.environ['PATH']}")):
        cluster.seam("topic create events --bucket on")
        cluster.seam("produce events", stdin=numbers(1000))
        cluster.seam("consume events --group billing --count 400")
        cluster.flush()
        cluster.lose_all_disks()

        check("the step passes over the other members", "lowest id" in run(*step(2, missing)))
        with Background("metad-2", *metad(2)), Background("step", *step(1, missing)) as first:
            first.until("its wait", lambda: "waits for metad-3" in "".join(first.lines()))
            with Background("metad-3", *metad(3)):
                check("the step waits for all members, and fails without a backup",
                      first.process.wait(180) and "NoSuchBucket" in first.log.read_text())
                said = run(*step(1))
                check("it restores beside blank members", "from the bucket: events" in said)
                check("a second run needs no bucket", "has a log" in run(*step(1, missing)))
                check("no backup stays behind", not list(Path(".seam/data").glob("*/fetched*")))
        before = store.objects()
        cluster.start_again()
        check("seam reads all records", cluster.seam("consume events") == numbers(1000))
        check("kcat reads them", kcat_read(cluster.bootstrap, "events") == numbers(1000))
        check("a group goes on at its commit",
              cluster.seam("consume events --group billing --count 1") == "400\n")
        cluster.seam("produce events", stdin=numbers(1000, 1100))
        cluster.await_finding("bucket-read-only")
        check("the bucket stays as it is until the adoption", store.objects() == before)
        cluster.seam("bucket adopt")
        cluster.flush()
        check("then new records go there", store.objects("segments/").keys() - before.keys()
              and cluster.seam("consume events") == numbers(1100))

        cluster.seam("dev kill metad-1")
        run("find", ".seam/data/metad-1", "-mindepth", 1, "-delete")
        said = attempt(*step(1)).stdout
        check("one lost disk starts no restore", "metad-2 has a log" in said)
        cluster.restart("metad-1")


def commits(cluster, group):
    topics = cluster.json(f"group describe {group}")["topics"]
    return [it["committed"] for topic in topics for it in topic["ranges"]]


def read_one_of_each(bootstrap, offsets):
    """Returns when each partition has given the record at its offset."""
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused", "log_level": 2,
                         "enable.auto.commit": False, "max.partition.fetch.bytes": 1})
    consumer.assign([TopicPartition("many", *it) for it in offsets.items()])
    awaited, deadline = set(offsets.items()), time.monotonic() + 600
    while awaited:
        assert time.monotonic() < deadline, f"{len(awaited)} partitions give no record"
        if (record := consumer.poll(1)) and not record.error():
            awaited.discard((record.partition(), record.offset()))
            consumer.pause([TopicPartition("many", record.partition())])
    consumer.close()


def large_restore():
    wanted, ranges = scaled(100_000), min(200, scaled(2000))
    groups = [f"group-{n}" for n in range(scaled(100, least=2))]
    with (Store(DELAY_MS), Tiered(3, settings=["metad.bucket.backup_ms=5000"]) as cluster,
          ThreadPoolExecutor(8) as pool):
        cluster.seam("topic create few --bucket on")
        cluster.seam("produce few", stdin=numbers(1000))
        for count, group in enumerate(groups, 1):
            cluster.seam(f"consume few --group {group} --count {count}")
        cluster.seam(f"topic create many --ranges {ranges} --segment-records 1 --bucket on")
        began = time.monotonic()
        load = f"write many --window 1 --record-bytes 64 --rate {ranges * 2}".split()
        with Background("load", PROGRAMS / "loadgen", *load) as writer:
            sealed = lambda total: total["uploaded"]["segments"] + total["pending"]["segments"]
            while sealed(cluster.bucket()["total"]) < wanted:
                assert writer.runs(), writer.log.read_text()
                assert time.monotonic() < began + 7200, "the segments do not come"
                time.sleep(1)
            acks = [it.split() for it in writer.finish() if it.startswith("many ")]
        cluster.flush()
        segments = cluster.bucket()["total"]["uploaded"]["segments"]
        print(f"It took {time.monotonic() - began:.0f} s to write and upload {segments} segments.")
        committed = [commits(cluster, it) for it in groups]
        cluster.lose_all_disks()

        began = time.monotonic()
        Path("backup").touch(0o644)
        run(PROGRAMS / "segd", "--fetch-backup", "backup", "--bucket", URL)
        check("only its owner may read the backup", Path("backup").stat().st_mode & 0o77 == 0)
        run(*metad(1, "--force-new-cluster", "--from-file", "backup"))
        check("the founding deletes the backup's file", not Path("backup").exists())
        cluster.start_again()
        started_s = time.monotonic() - began
        restored = pool.map(lambda it: commits(cluster, it), groups)
        read_one_of_each(cluster.bootstrap, {int(it[1]): int(it[3]) // 2 for it in acks})
        check(f"all {len(groups)} groups have their commits", list(restored) == committed)
        took_s = time.monotonic() - began
        check(f"{segments} segments (goal: 100000) and all groups are readable within 60 s",
              took_s <= 60, f"{took_s:.1f} s, of which {started_s:.1f} s to restore and start")
        began = time.monotonic()
        read = cluster.shell(f"kcat -C -b {cluster.bootstrap} -t many -eq -f '%p %o\\n'")
        check("each acked record comes back",
              sorted(read.splitlines()) == sorted(f"{it[1]} {it[3]}" for it in acks),
              f"{len(acks)} records in {time.monotonic() - began:.0f} s")
