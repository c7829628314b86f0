"""Measures the SDK beside librdkafka, on the same cluster."""

import re
import time

from loadgen.bench.harness import HIGHER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.needs import installed
from tests.system.support.processes import run

from . import drivers

RANGES = 4
COMMITS = 1000
# The number of transactions, by the number of ranges in each.
TRANSACTIONS = {1: 300, 64: 50}


def rdkafka_s(cluster, topic, count, verb, *flags):
    """Times librdkafka's own benchmark, which is written in C."""
    began = time.monotonic()
    text = run(installed("librdkafka") / "src/examples/rdkafka_performance", "-t", topic,
               "-b", cluster.bootstrap, "-c", count, *flags)
    took_s = time.monotonic() - began
    assert int(re.findall(verb, text)[-1]) == count, text
    return took_s


@benchmark(minutes=3, needs=["librdkafka"], pairs=False,
           records=Option(500_000, "how many records of 1 KiB each client writes and reads"))
def sdk_speed(records):
    """The SDK's writes, reads, commits and transactions beside librdkafka's.

    Both have their defaults, so only the SDK encrypts and is idempotent. librdkafka's reader gets a
    backoff of 10 ms, without which it is far slower. It commits from Python."""
    with (Cluster("--metad 3 --segd 3 --router 3") as cluster, drivers.sdk() as sdk,
          drivers.librdkafka(cluster.bootstrap) as rdkafka):
        for topic, ranges in [("sdk", RANGES), ("rdkafka", RANGES), ("wide", max(TRANSACTIONS))]:
            cluster.seam(f"topic create {topic} --ranges {ranges}")
        partitions = [f"-p{n}" for n in range(RANGES)]
        # The count of the work, and the seconds of the SDK and of librdkafka.
        taken = {
            "writes": (records, sdk.call(f"write sdk {records}"),
                       rdkafka_s(cluster, "rdkafka", records, r"(\d+) delivered", "-P",
                                 "-s", 1024)),
            "reads": (records, sdk.call(f"read rdkafka {records}"),
                      rdkafka_s(cluster, "rdkafka", records, r"(\d+) messages .* consumed", "-C",
                                "-o", "beginning", "-X", "fetch.queue.backoff.ms=10", *partitions)),
            "commits": (COMMITS, sdk.call(f"commit sdk a {COMMITS}"),
                        rdkafka.call(f"commit sdk b {COMMITS}")),
        }
        for ranges, count in TRANSACTIONS.items():
            line = f"transact wide {ranges} {count}"
            taken[f"transactions over {ranges}"] = (count, sdk.call(line), rdkafka.call(line))
    for what, (count, sdk_s, librdkafka_s) in taken.items():
        yield Figure(f"{what}: SDK", count / sdk_s, "/s", better=HIGHER)
        yield Figure(f"{what}: librdkafka", count / librdkafka_s, "/s")
        yield Figure(f"{what}: SDK / librdkafka", librdkafka_s / sdk_s, at_least=1, by_median=True)
