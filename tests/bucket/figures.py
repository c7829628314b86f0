"""Measures what the bucket costs writers and readers, and what it saves a repair."""

import bisect
import itertools
import os
import random
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from statistics import median

from confluent_kafka import Consumer, Producer, TopicPartition

from results import spread
from rig import check, until
from store import Store
from tiered import DELAY_MS, LINE_BYTES, MIB, Tiered, scaled
from writers import sleep_until, steady_rate, writing

TURNS = 3
MODES = {"off": "--bucket off", "on": "--bucket on --local-age 0"}


def offloaded(cluster, topic):
    """A maximal age lets the last segment go too. It would cut segments during the writes."""
    cluster.flush()
    cluster.seam(f"topic alter {topic} --max-age 5s")
    cluster.offload(topic)


def discard(cluster, topic):
    """Deletes a topic, and waits until the disks rest."""
    cluster.seam(f"topic delete {topic} --yes")
    size = lambda: int(cluster.shell("{ du -cm .seam/data/*/segments store/data/seam || true; }"
                                     " 2>/dev/null | tail -1").split()[0])
    until("the topic's files and objects to go", lambda: size() < 64)
    os.sync()


def paced_block(cluster, mode, mib_per_s, block_s):
    """Returns the writers' p99 in ms, and the shares of their rate that are acked and uploaded."""
    # The share of the uploads means something only if a block has many segments.
    size = min(64 * MIB, int(mib_per_s * block_s * MIB / 40))
    cluster.seam(f"topic create paced --ranges 2 --segment-bytes {size} {MODES[mode]}")
    totals = []
    with writing(cluster, "sdk", ["paced"], 64, mib_per_s) as load:
        start = load.began + block_s / 3
        for moment in [start, start + block_s]:
            sleep_until(moment)
            total = cluster.bucket()["total"]
            totals.append((total["uploaded"]["bytes"], total["pending"]["bytes"]))
    uploaded, backlog = (after - before for before, after in zip(*totals))
    took = sorted(it.acked - it.sent for it in load.acks() if it.sent >= start)
    discard(cluster, "paced")
    return (1000 * took[len(took) * 99 // 100], load.rate(start, start + block_s) / mib_per_s,
            uploaded / max(1, uploaded + backlog))


def uploads():
    block_s = scaled(12, least=3)
    with Store(DELAY_MS), Tiered() as cluster:
        cluster.seam("topic create full --ranges 2")
        full = steady_rate(cluster, "sdk", ["full"], 32, duration_s=block_s / 2, warm_s=1)
        discard(cluster, "full")
        print(f"Full speed without a bucket is {full:.0f} MiB/s.")
        blocks = {"off": [], "on": []}
        for turn in range(TURNS):
            for mode in sorted(MODES, reverse=turn % 2):
                blocks[mode].append(paced_block(cluster, mode, full / 2, block_s))
        (without, _, _), (p99, acked, uploaded) = (zip(*blocks[it]) for it in ["off", "on"])
        check(f"writers keep half of it for {block_s} s (goal: 0.95 of that)",
              median(acked) >= 0.95, spread(acked))
        # The uploads that are under way at the two ends of a block make up to a tenth.
        check("uploads keep up (goal: 0.9 of the sealed bytes)", median(uploaded) >= 0.9,
              spread(uploaded))
        ratios = [on / off for on, off in zip(p99, without)]
        check("the writers' p99 is at most 1.5 times that without a bucket", median(ratios) <= 1.5,
              f"{spread(ratios)} times: {spread(p99)} against {spread(without)} ms")


def forget_caches(cluster):
    """Empties the nodes' memory, and the kernel's cache of their files and of the store's."""
    cluster.restart("segd")
    os.sync()
    for folder in [".seam/data", "store/data/seam/segments"]:
        for parent, _, names in os.walk(folder):
            for name in names:
                # A sweep may delete an object meanwhile.
                with suppress(FileNotFoundError), open(Path(parent, name), "rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def consume(cluster, topic, count):
    """Returns the ms from the start of kcat to its first record, and its MiB/s from then on."""
    began = time.monotonic()
    line = (f"timeout 600 kcat -C -b {cluster.bootstrap} -t {topic} -o beginning -c {count} -qu"
            " -f . -X queued.max.messages.kbytes=1048576")
    with subprocess.Popen(line.split(), stdout=subprocess.PIPE) as kcat:
        marks, first = kcat.stdout.read(1), time.monotonic()
        marks += kcat.stdout.read(count - 1)
        took_s = time.monotonic() - first
    assert len(marks) == count, f"kcat has read {len(marks)} of {count} records"
    return 1000 * (first - began), count * LINE_BYTES / MIB / took_s


def cold_reads():
    """MinIO takes a core to serve these reads. It therefore serves only the first turn, which is
    printed. In the judged turns the proxy repeats its answers, each after the same delay."""
    mib = scaled(1024, least=16)
    for partitions in [1, 100]:
        with Store(DELAY_MS, caches=True), Tiered() as cluster:
            for mode, flags in MODES.items():
                cluster.seam(f"topic create {mode} --ranges {partitions} --segment-bytes 256MiB",
                             *flags.split())
                counts = [cluster.fill(f"{mode} --range {it}", mib / partitions)
                          for it in range(partitions)]
            offloaded(cluster, "on")
            turns = {"off": [], "on": []}
            forget_caches(cluster)
            print("With MinIO on the same cores, the first record takes %.0f ms, and then"
                  " %.0f MiB/s come." % consume(cluster, "on", sum(counts)))
            for _ in range(TURNS):
                forget_caches(cluster)
                for mode in MODES:
                    turns[mode].append(consume(cluster, mode, sum(counts)))
            (disk_ms, disk_rate), (cold_ms, cold_rate) = (zip(*turns[it]) for it in ["off", "on"])
            name = f"{mib} MiB in {partitions} partitions"
            check(f"{name}: the first record comes within 300 ms", median(cold_ms) <= 300,
                  f"{spread(cold_ms)} ms, and from disk {spread(disk_ms)}")
            shares = [100 * cold / disk for cold, disk in zip(cold_rate, disk_rate)]
            check(f"{name}: the rate is at least 80 % of that from disk", median(shares) >= 80,
                  f"{spread(shares)} %: {spread(cold_rate)} against {spread(disk_rate)} MiB/s")


def searches():
    """Each timestamp lies up to a twentieth of the topic from its place. After a full shuffle, all
    answers would be among the first records."""
    count, dice, value = scaled(250_000, least=5000), random.Random(1), os.urandom(1024)
    base = int(time.time() - 86_400) * 1000
    stamps = [base + 10 * n + dice.randint(-count // 2, count // 2) for n in range(count)]
    highest = list(itertools.accumulate(stamps, max))
    targets = [dice.choice(stamps) + dice.randint(-1, 1) for _ in range(scaled(1000, least=20) - 3)]
    targets += [min(stamps), highest[-1], highest[-1] + 1]
    with Store(DELAY_MS), Tiered() as cluster, ThreadPoolExecutor() as pool:
        cluster.seam(f"topic create times --segment-bytes {count * 1024 // 16} {MODES['on']}")
        client = {"bootstrap.servers": cluster.bootstrap, "log_level": 2}
        producer = Producer(client | {"enable.idempotence": True, "batch.size": 64 << 10})
        for stamp in stamps:
            while len(producer) > 10_000:
                producer.poll(0.01)
            producer.produce("times", value, partition=0, timestamp=stamp)
        assert producer.flush(600) == 0
        offloaded(cluster, "times")
        cluster.restart("segd")

        def search(share):
            consumer, results = Consumer(client | {"group.id": "unused"}), []
            consumer.get_watermark_offsets(TopicPartition("times", 0), timeout=60)
            for target in share:
                began = time.monotonic()
                [found] = consumer.offsets_for_times([TopicPartition("times", 0, target)], 60)
                due = bisect.bisect_left(highest, target)
                results.append((1000 * (time.monotonic() - began),
                                found.offset == (due if due < count else -1)))
            consumer.close()
            return results

        shares = pool.map(search, [targets[it::4] for it in range(4)])
        took_ms, right = zip(*itertools.chain(*shares))
        check(f"{len(right)} searches (goal: 1000) give the exact offset", all(right),
              f"{right.count(False)} are wrong")
        check("each takes at most 500 ms", max(took_ms) <= 500, f"{spread(took_ms)} ms")


def replacement():
    mib, took_s = scaled(2048, least=16), {"off": [], "on": []}
    for mode, flags in MODES.items():
        with Store(DELAY_MS), Tiered() as cluster:
            cluster.seam(f"topic create old --segment-bytes {mib // 16}MiB {flags}")
            cluster.fill("old", mib)
            offloaded(cluster, "old") if mode == "on" else cluster.seam("roll old")
            for _ in range(TURNS):
                os.sync()
                began = time.monotonic()
                cluster.seam("dev replace-disk segd-3", timeout_s=3600)
                cluster.seam("status --wait 50m", timeout_s=3600)
                took_s[mode].append(time.monotonic() - began)
            files = Path(".seam/data/segd-3/segments").iterdir()
            copied = sum(it.stat().st_size for it in files) / MIB
            check(f"bucket {mode}: the new node gets {'no' if mode == 'on' else 'all'} old records",
                  copied < 1 if mode == "on" else copied >= mib, f"{copied:.0f} of {mib} MiB")
    check("a node is replaced sooner with a bucket", median(took_s["on"]) < median(took_s["off"]),
          f"{spread(took_s['on'])} against {spread(took_s['off'])} s")
