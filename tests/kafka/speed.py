"""Measures the Kafka path beside the native one, and the cost of consumers that only wait."""

import json
import os
import re
import time
from pathlib import Path
from statistics import median

from cluster import Cluster
from faults import loaded
from rig import CLIENTS, PROGRAMS, Background, check, installed, java, new_topic, run

SMALL = "--metad 1 --segd 3 --router 1"
# Both paths keep this many records of 1 KiB in flight for about this long, beside one consumer.
WINDOW, RUN_S = 4096, 3


def native(linger_ms):
    run(PROGRAMS / "loadgen", "bench", "--window", WINDOW, "--duration-s", RUN_S, "--rate", 1000,
        "--linger-ms", linger_ms, "--no-fail", "--json", "bench.json")
    return json.loads(Path("bench.json").read_text())


def kafka_per_s(cluster, linger_ms, partitions, count, idempotence="false"):
    cluster.seam(f"topic create speed --segment-bytes 64MiB --ranges {partitions}")
    tool = [installed("librdkafka") / "src/examples/rdkafka_performance", "-t", "speed",
            "-b", cluster.bootstrap, "-c", count]
    with Background("consumer", *tool, "-C", "-o", "beginning", "-X", "fetch.queue.backoff.ms=10",
                    *[f"-p{n}" for n in range(partitions)]) as consumer:
        text = run(*tool, "-P", "-s", 1024, "-i", 250, "-X", f"linger.ms={linger_ms}",
                   "-X", "acks=all", "-X", f"enable.idempotence={idempotence}",
                   "-X", f"queue.buffering.max.messages={WINDOW}")
        consumer.finish()
    cluster.seam("topic delete speed --yes")
    marks = [(int(n), int(ms)) for n, ms in re.findall(r"(\d+) delivered .* in (\d+)ms", text)]
    # The time until the first acks does not count, as in loadgen.
    (first, first_ms), *_, (last, last_ms) = [it for it in marks if it[0] > 0]
    assert last == count, text
    return 1000 * (last - first) // (last_ms - first_ms)


def throughput():
    installed("librdkafka")
    with Cluster(SMALL) as cluster:
        for linger_ms in [5, 0]:
            shares = []
            for _ in range(3):
                report = native(linger_ms)
                native_per_s = round(report["throughput"]["records_per_s"])
                count = native_per_s * (RUN_S + 1)
                per_s = kafka_per_s(cluster, linger_ms, 1, count)
                print(f"linger {linger_ms} ms: native {native_per_s}/s, librdkafka {per_s}/s")
                shares.append(per_s / native_per_s)
            check("librdkafka writes 80 % of the native path's records", median(shares) >= 0.8,
                  f"{median(shares):.0%}")
            print(f"With 50 partitions it writes {kafka_per_s(cluster, linger_ms, 50, count)}/s.")
            # With idempotence, librdkafka spins on a core while it waits for acks.
            per_s = kafka_per_s(cluster, linger_ms, 1, count, "true")
            print(f"With idempotence it writes {per_s}/s.")
        with loaded(cluster, "librdkafka", 1, rate=1000) as load:
            time.sleep(10)
    print(f"At 1000/s the median ack takes {report['bench']['append']['p50_us']} us natively, and",
          f"{median(load.waits_s('acked')) * 1e6:.0f} us from Python, beside a consumer.")


def share_of_a_core(cluster, duration_s):
    """Measures the processor time of all services together."""
    files = [Path(f"/proc/{it['pid']}/stat") for it in cluster.processes()]

    def ticks():
        return sum(int(n) for it in files for n in it.read_text().split(")")[-1].split()[11:13])

    before = ticks()
    time.sleep(duration_s)
    return (ticks() - before) / os.sysconf("SC_CLK_TCK") / duration_s


def idle():
    partitions, consumers = 10, 1000
    with Cluster(SMALL) as cluster:
        topic = new_topic(cluster.bootstrap, "idle", partitions)
        command = java(CLIENTS / "Idle.java", cluster.bootstrap, topic, partitions, consumers,
                       heap="2g")
        without = share_of_a_core(cluster, 10)
        with Background("consumers", *command) as program:
            def reach_all(word):
                for n in range(partitions):
                    cluster.seam(f"produce {topic} --range {n}", stdin=word + "\n")
                program.until(f"`{word}` from all consumers",
                              lambda: program.lines().count(word) == partitions * consumers)

            reach_all("before")
            time.sleep(5)
            share = share_of_a_core(cluster, 20)
            reach_all("after")
    # Each consumer fetches twice a second, and the kernel takes about half of this time (ADR 60).
    check("1,000 idle consumers of 10 partitions take under 15 % of a core", share - without < 0.15,
          f"the cluster takes {share:.1%} with them, and {without:.1%} without")
