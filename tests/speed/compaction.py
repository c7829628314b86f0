"""Measures compaction. The script `compaction` starts this file, and describes its trials."""

import argparse
import os
import random
import re
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from statistics import median
from urllib.request import urlopen

from confluent_kafka import Producer
from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

import brokers
from cluster import Cluster
from network import loadgen
from results import Results, enter_folder, number, positive
from rig import PROGRAMS, admin_client, check, kcat_read, run, tally, until

MIB, GIB = 1 << 20, 1 << 30
KEYS, VALUE = 100_000, os.urandom(1024)
LIVE_BYTES = KEYS * len(VALUE)
TOPIC, SERVICES = "state", "--metad 1 --segd 3 --router 1"
STEADY_GIB, BLOCK_S = 6, 5
# A node counts only whole files as wiped, and a slow disk may finish none in a usual block.
WIPES_BLOCK_S = 15
# Ten minutes of these loads would fill the disk, so nodes keep replaced segments for less.
SHORT_KEEPING = ["metad.repair.spare_ms=10000"]
BULK_TIME = "bulk: until all three copies are compacted, s"
BULK_SIZE = "bulk: a copy's size over that of the live values"
P50, P99 = "ack at 1,000 appends a second, p50 ms", "ack at 1,000 appends a second, p99 ms"


class Writer:
    """Writes to the topic's one partition, and remembers the last offset of each key."""

    def __init__(self, bootstrap):
        self.bootstrap, self.count, self.last, self.errors = bootstrap, 0, {}, []
        self.producer = Producer({
            "bootstrap.servers": bootstrap, "enable.idempotence": True, "batch.size": 256 << 10,
            "delivery.report.only.error": True, "on_delivery": lambda *it: self.errors.append(it),
            # The producer outlives its servers, and would report each attempt to connect.
            "log_level": 2})

    def write(self, keys):
        for key in keys:
            while True:
                try:
                    self.producer.produce(TOPIC, VALUE, b"%d" % key)
                    break
                except BufferError:
                    self.producer.poll(0.02)
            self.last[key], self.count = self.count, self.count + 1

    def flush(self):
        assert self.producer.flush(600) == 0 and not self.errors, self.errors[:1]

    def check_kept(self, claim):
        kept = kcat_read(self.bootstrap, TOPIC, "-f", "%o %k\n").splitlines()
        due = sorted((offset, key) for key, offset in self.last.items())
        check(claim, kept == [f"{offset} {key}" for offset, key in due], f"{len(kept):,} records")


def some_keys(count, source=random.Random(1)):
    return (int(source.random() * KEYS) for _ in range(count))


def file_bytes(folder, pattern="*"):
    # `du` warns of the files that go away meanwhile, and still prints its sum.
    return int(run("sh", "-c", f"du -cb {folder}/{pattern} 2>/dev/null | tail -1").split()[0])


def segment_bytes():
    return max(file_bytes(f".seam/data/segd-{n}/segments") for n in (1, 2, 3))


def compact(cluster):
    """Returns the seconds that the command takes."""
    began = time.monotonic()
    cluster.seam(f"topic compact {TOPIC}", timeout_s=3600)
    return time.monotonic() - began


def metric(cluster, role, name):
    pages = (urlopen(f"http://{it['metrics']}/metrics").read().decode()
             for it in cluster.processes(role))
    return sum(float(re.search(rf"(?m)^{name} (\S+)", it)[1]) for it in pages)


def filled(bootstrap, gib):
    writer = Writer(bootstrap)
    writer.write(some_keys(gib * GIB // len(VALUE)))
    writer.flush()
    os.sync()
    return writer


def bulk_seamlog(options):
    with Cluster(SERVICES, settings=SHORT_KEEPING + options.set) as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges 1")
        writer = filled(cluster.bootstrap, options.gib)
        cluster.seam(f"topic alter {TOPIC} --cleanup compact --yes")
        yield BULK_TIME, compact(cluster)
        writer.check_kept("Seamlog keeps the last record of each key")
        began = time.monotonic()
        until("the disks to hold about the live data", lambda: segment_bytes() < 1.5 * LIVE_BYTES)
        yield "bulk: then until the disks are free, s", time.monotonic() - began
        yield BULK_SIZE, segment_bytes() / LIVE_BYTES


def bulk_kafka(options):
    def is_clean(node):
        marks = brokers.FOLDER / f"{node}/cleaner-offset-checkpoint"
        return f"{TOPIC} 0 {writer.count - 1}\n" in marks.read_text()

    with brokers.running(settings="log.cleaner.backoff.ms=200\n") as bootstrap:
        admin = admin_client(bootstrap)
        admin.create_topics([NewTopic(TOPIC, 1, 3)])[TOPIC].result(60)
        writer = filled(bootstrap, options.gib)

        def alter(key, value):
            entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
            resource = ConfigResource("topic", TOPIC, incremental_configs=[entry])
            admin.incremental_alter_configs([resource])[resource].result(60)

        # Kafka cleans no active segment, so one more record makes it roll.
        alter("segment.ms", "1000")
        time.sleep(2)
        writer.write([KEYS])
        writer.flush()
        began = time.monotonic()
        alter("cleanup.policy", "compact")
        until("Kafka's cleaners", lambda: all(map(is_clean, brokers.NODES)), timeout_s=3600)
        yield BULK_TIME, time.monotonic() - began
        writer.check_kept("Kafka keeps the last record of each key")
        size = file_bytes(brokers.FOLDER / f"1/{TOPIC}-0", "*.log")
        yield BULK_SIZE, size / LIVE_BYTES


def bulk(options, results):
    results.add("Seamlog", bulk_seamlog(options))
    results.add("Kafka", bulk_kafka(options))
    ours, theirs = map(median, results.rows[BULK_TIME].values())
    check("compaction takes at most twice as long as Kafka's", ours <= 2 * theirs,
          f"{number(ours)} against {number(theirs)} s")


def full_speed(cluster):
    """Returns the records a second in the best of three bursts to a topic without compaction."""
    cluster.seam(f"topic create {TOPIC} --ranges 1")
    writer, count, rates = Writer(cluster.bootstrap), GIB // 2 // len(VALUE), []
    for _ in range(3):
        os.sync()
        began = time.monotonic()
        writer.write(some_keys(count))
        writer.flush()
        rates.append(count / (time.monotonic() - began))
    cluster.seam(f"topic delete {TOPIC} --yes")
    return max(rates)


def steady(options, results):
    with Cluster(SERVICES, settings=SHORT_KEEPING + options.set) as cluster:
        per_s = int(full_speed(cluster) / 4)
        cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact")
        writer, began, sizes = Writer(cluster.bootstrap), time.monotonic(), []
        for tenth in range(10 * STEADY_GIB * GIB // len(VALUE) // per_s):
            time.sleep(max(0, began + tenth / 10 - time.monotonic()))
            writer.write(some_keys(per_s // 10))
            if tenth % 10 == 9:
                sizes.append(segment_bytes() / GIB)
        writer.flush()
        rate = writer.count / (time.monotonic() - began)
        print("  GiB on a disk, every 5 s:", *(f"{it:.1f}" for it in sizes[4::5]))
        third = len(sizes) // 3
        middle, last = max(sizes[third:-third]), max(sizes[-third:])
        results.add("Seamlog", [("steady: updates, MiB/s", rate * len(VALUE) / MIB),
                                ("steady: written, GiB", writer.count * len(VALUE) / GIB),
                                ("steady: most on a disk in the second third, GiB", middle),
                                ("steady: most on a disk in the last third, GiB", last)])
        check("the writer keeps a quarter of the full speed", rate >= 0.95 * per_s)
        check("the disks' use levels off", last <= 1.2 * middle)
        compact(cluster)
        writer.check_kept("the last record of each key is left")


def many_keys(options, results):
    count, limit_mib = 10_000_000, 256
    settings = [f"segd.limits.memory_bytes={limit_mib}MiB", *options.set]
    with Cluster(SERVICES, settings=settings) as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact")
        lines = f"{{ seq {count} | sed s/$/=old/; seq 1 10 {count} | sed s/$/=new/; }}"
        run("sh", "-c", f"{lines} | {PROGRAMS}/seam produce {TOPIC} --key-separator =",
            timeout_s=3600)
        took_s = compact(cluster)
        states = (Path(f"/proc/{it['pid']}/status").read_text() for it in cluster.processes("segd"))
        peak_mib = max(int(re.search(r"VmHWM:\s*(\d+)", it)[1]) for it in states) / 1024
        results.add("Seamlog", [
            ("keys: until all are compacted, s", took_s), ("keys: a node's peak, MiB", peak_mib),
            ("keys: passes", metric(cluster, "metad", "seam_metad_compaction_passes_total"))])
        check("the nodes stay within their memory", peak_mib <= limit_mib)
        due = f"{{ seq {count} | sed '/1$/d; s/$/=old/'; seq 1 10 {count} | sed s/$/=new/; }}"
        read = f"kcat -C -b {cluster.bootstrap} -t {TOPIC} -o beginning -eq -K ="
        sums = [run("sh", "-c", f"{it} | cksum", timeout_s=3600) for it in (due, read)]
        check("the last record of each key is left", sums[0] == sums[1])


def block(name, goes_on=lambda: True, duration_s=BLOCK_S):
    flags = f"--window 0 --rate 1000 --duration-s {duration_s}"
    acks = loadgen(name, f"bench {flags}")["bench"]["append"]
    check(f"{name}: the background work lasts for the whole block", goes_on())
    return [(P50, acks["p50_us"] / 1000), (P99, acks["p99_us"] / 1000)]


def writers(options, results):
    """No two records have the same key, so a pass writes as many bytes as a repair."""
    settings = SHORT_KEEPING + options.set
    with Cluster(SERVICES, settings=settings) as cluster, ThreadPoolExecutor() as pool:
        cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact --segment-bytes 256MiB")
        writer = Writer(cluster.bootstrap)
        writer.write(range(4 * GIB // len(VALUE)))
        writer.flush()
        compact(cluster)
        for turn in range(options.turns):
            until("the inputs' deletion", lambda: segment_bytes() < 4.5 * GIB)
            os.sync()
            results.add("calm", block(f"calm-{turn}"))

            writer.write([turn])
            writer.flush()
            compaction = pool.submit(compact, cluster)
            until("a pass", lambda: "a pass is at" in cluster.seam(f"topic describe {TOPIC}"))
            results.add("a pass", block(f"pass-{turn}", compaction.running))
            compaction.result()

            until("the inputs' deletion", lambda: segment_bytes() < 4.5 * GIB)
            cluster.seam("dev replace-disk segd-3")
            lacks_copies = lambda: file_bytes(".seam/data/segd-3/segments") < 4 * GIB
            results.add("a repair", block(f"repair-{turn}", lacks_copies))
            cluster.seam("status --wait 10m", timeout_s=700)

        wiped = partial(metric, cluster, "segd", "segd_journal_files_wiped_total")
        cluster.seam("dev set segd.limits.journal_wipe_ms=1000")
        cluster.seam("status --wait 10m", timeout_s=700)
        for turn in range(options.turns):
            before = wiped()
            results.add("wipes", block(f"wipes-{turn}", lambda: wiped() > before, WIPES_BLOCK_S))
    for row in [P50, P99]:
        cells = {column: median(it) for column, it in results.rows[row].items()}
        for work in ["a pass", "wipes"]:
            # A quarter is within the noise between two blocks.
            check(f"{row}: writers feel {work} no more than a repair",
                  cells[work] <= 1.25 * cells["a repair"],
                  f"{number(cells[work])} against {number(cells['a repair'])}")


TRIALS = {"bulk": bulk, "steady": steady, "keys": many_keys, "writers": writers}


def main():
    parser = argparse.ArgumentParser("tests/speed/compaction", allow_abbrev=False)
    parser.add_argument("trials", nargs="*", metavar="TRIAL")
    parser.add_argument("--gib", type=positive, default=10)
    parser.add_argument("--turns", type=positive, default=3)
    parser.add_argument("--set", action="append", default=[])
    options = parser.parse_args()
    if unknown := set(options.trials) - set(TRIALS):
        return f"{', '.join(unknown)}: no such trial; see --help"
    enter_folder()
    results, acks = Results(["Seamlog", "Kafka"]), Results(["calm", "a pass", "a repair", "wipes"])
    for name in options.trials or TRIALS:
        print(f"\n-- {name}")
        TRIALS[name](options, acks if name == "writers" else results)
    tables = []
    for table in [results, acks]:
        if table.rows:
            table.show()
            tables.append(Path("table.md").read_text())
    Path("table.md").write_text("\n".join(tables))
    print(f"{tally[True]} passed, {tally[False]} failed")
    return int(tally[False] > 0)


if __name__ == "__main__":
    sys.exit(main())
