"""Measures the Kafka path beside the native one, and the cost of consumers that only wait."""

import json
import os
import re
import time
from pathlib import Path
from statistics import median

from loadgen.bench.harness import HIGHER, LOWER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.kafka.clients import new_topic
from tests.system.support.kafka.idle import PARTITIONS, idle_consumers
from tests.system.support.kafka.load import loaded
from tests.system.support.needs import installed
from tests.system.support.paths import PROGRAMS
from tests.system.support.processes import Background, run

SMALL = "--metad 1 --segd 3 --router 1"
# Both paths keep this many records of 1 KiB in flight for about this long, beside one consumer.
WINDOW, RUN_S = 4096, 3


def native(linger_ms):
    run(PROGRAMS / "loadgen", "bench", "--window", WINDOW, "--duration-s", RUN_S, "--rate", 1000,
        "--linger-ms", linger_ms, "--no-fail", "--json", "bench.json")
    report = json.loads(Path("bench.json").read_text())
    [verified] = [it for it in report["claims"] if it["name"] == "verified"]
    assert verified["holds"], verified["evidence"]
    return report


def kafka_per_s(cluster, linger_ms, partitions, count, idempotence):
    cluster.seam(f"topic create speed --segment-bytes 64MiB --ranges {partitions}")
    tool = [installed("librdkafka") / "src/examples/rdkafka_performance", "-t", "speed",
            "-b", cluster.bootstrap, "-c", count]
    with Background("consumer", *tool, "-C", "-o", "beginning", "-X", "fetch.queue.backoff.ms=10",
                    *[f"-p{n}" for n in range(partitions)]) as consumer:
        text = run(*tool, "-P", "-s", 1024, "-i", 250, "-X", f"linger.ms={linger_ms}",
                   "-X", "acks=all", "-X", f"enable.idempotence={idempotence}",
                   "-X", f"queue.buffering.max.messages={WINDOW}")
        read = re.findall(r"(\d+) messages .* consumed", "\n".join(consumer.finish()))
    assert int(read[-1]) == count, f"the consumer has read {read[-1]} of {count} records"
    marks = [(int(n), int(ms)) for n, ms in re.findall(r"(\d+) delivered .* in (\d+)ms", text)]
    # The time until the first acks does not count, as in loadgen.
    (first, first_ms), *_, (last, last_ms) = [it for it in marks if it[0] > 0]
    assert last == count, text
    return 1000 * (last - first) // (last_ms - first_ms)


@benchmark(minutes=5, needs=["librdkafka"])
def kafka_speed():
    """librdkafka's write rate beside the native client's.

    Both keep 4,096 records of 1 KiB in flight, beside one consumer. Each rate gets a new cluster,
    because nodes would still be freeing the files of the run before it."""
    for linger_ms in [5, 0]:
        with Cluster(SMALL):
            report = native(linger_ms)
        rates = {"native": round(report["throughput"]["records_per_s"])}
        count = rates["native"] * (RUN_S + 1)
        # With idempotence, librdkafka spins on a core while it waits for acks.
        for name, partitions, idempotence in [("librdkafka", 1, "false"),
                                              ("librdkafka, 50 partitions", 50, "false"),
                                              ("librdkafka, idempotent", 1, "true")]:
            with Cluster(SMALL) as cluster:
                rates[name] = kafka_per_s(cluster, linger_ms, partitions, count, idempotence)
        for name, per_s in rates.items():
            yield Figure(f"linger {linger_ms} ms: {name}", per_s, "records/s", better=HIGHER)
        yield Figure(f"linger {linger_ms} ms: librdkafka / native",
                     rates["librdkafka"] / rates["native"], at_least=0.8, by_median=True)
    with Cluster(SMALL) as cluster, loaded(cluster, "librdkafka", 1, rate=1000) as load:
        time.sleep(10)
    latencies_us = {"native": report["bench"]["append"]["p50_us"],
                    "librdkafka from Python": median(load.waits_s("acked")) * 1e6}
    for name, latency_us in latencies_us.items():
        yield Figure(f"median ack at 1,000 records/s: {name}", latency_us, "us", better=LOWER)


def share_of_a_core(cluster, duration_s):
    """Measures the CPU time of all services together."""
    files = [Path(f"/proc/{it['pid']}/stat") for it in cluster.processes()]

    def ticks():
        return sum(int(n) for it in files for n in it.read_text().split(")")[-1].split()[11:13])

    before = ticks()
    time.sleep(duration_s)
    return (ticks() - before) / os.sysconf("SC_CLK_TCK") / duration_s


@benchmark(minutes=4, needs=["kafka"], consumers=Option(1000, "how many consumers wait"))
def kafka_idle(consumers):
    """The CPU time that 1,000 idle Kafka consumers cost.

    Each follows 10 partitions, and fetches twice a second. The kernel takes about half of the time
    (ADR 60)."""
    with Cluster(SMALL) as cluster:
        topic = new_topic(cluster.bootstrap, "idle", PARTITIONS)
        without = share_of_a_core(cluster, 10)
        with idle_consumers(cluster, topic, consumers):
            time.sleep(5)
            share = share_of_a_core(cluster, 20)
    yield Figure("CPU without consumers", 100 * without, "% of a core")
    yield Figure("CPU that the consumers add", 100 * (share - without), "% of a core", at_most=15)
