"""Measures the SDK beside librdkafka, on the same cluster."""

import re

from loadgen.bench.compare import tls
from loadgen.bench.harness import HIGHER, Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.needs import installed
from tests.system.support.processes import run

from . import drivers

CLUSTER = "--metad 3 --segd 3 --router 3"
RANGES = 4
COMMITS = 1000
# The number of transactions, by the number of ranges in each.
TRANSACTIONS = {1: 300, 64: 50}


def rdkafka_s(cluster, topic, count, verb, *flags):
    """Runs librdkafka's own benchmark, in C. Returns its time, which leaves out start and exit."""
    text = run(installed("librdkafka") / "src/examples/rdkafka_performance", "-t", topic,
               "-b", cluster.bootstrap, "-c", count, *flags)
    done, took_ms = re.findall(verb + r".* in (\d+)ms", text)[-1]
    assert int(done) == count, text
    return int(took_ms) / 1000


def rdkafka_read_s(cluster, records, *flags):
    return rdkafka_s(cluster, "rdkafka", records, r"(\d+) messages .* consumed", "-C",
                     "-o", "beginning", "-X", "fetch.queue.backoff.ms=10",
                     *[f"-p{n}" for n in range(RANGES)], *flags)


def encrypted_reads(records):
    """Returns the seconds of both readers on a cluster whose Kafka listeners have TLS."""
    tls.write_files()
    with Cluster(CLUSTER, settings=tls.router_settings()) as cluster, drivers.sdk() as sdk:
        cluster.seam(f"topic create rdkafka --ranges {RANGES}")
        for verb in ["write", "read"]:
            sdk.call(f"{verb} rdkafka {records}")
        return (sdk.call(f"read rdkafka {records}"),
                rdkafka_read_s(cluster, records, "-X", "security.protocol=ssl",
                               "-X", f"ssl.ca.location={tls.CERT}"))


@benchmark(minutes=3, needs=["librdkafka"], pairs=False,
           records=Option(500_000, "how many records of 1 KiB each client writes and reads"))
def sdk_speed(records):
    """The SDK's writes, reads, commits and transactions beside librdkafka's.

    Both have their defaults, so only the SDK encrypts, checks what it reads, and is idempotent.
    librdkafka's reader gets a backoff of 10 ms, without which it is far slower, and also runs once
    with TLS. It commits from Python."""
    # The count of the work, and the seconds of the SDK and of librdkafka.
    taken = {}
    with (Cluster(CLUSTER) as cluster, drivers.sdk() as sdk,
          drivers.librdkafka(cluster.bootstrap) as rdkafka):
        for topic, ranges in [("sdk", RANGES), ("rdkafka", RANGES), ("wide", max(TRANSACTIONS))]:
            cluster.seam(f"topic create {topic} --ranges {ranges}")
        taken["writes"] = (records, sdk.call(f"write sdk {records}"), rdkafka_s(
            cluster, "rdkafka", records, r"(\d+) delivered", "-P", "-s", 1024))
        # The first reader would fill the page cache for the second.
        sdk.call(f"read rdkafka {records}")
        taken["reads"] = (records, sdk.call(f"read rdkafka {records}"),
                          rdkafka_read_s(cluster, records))
        taken["commits"] = (COMMITS, sdk.call(f"commit sdk a {COMMITS}"),
                            rdkafka.call(f"commit sdk b {COMMITS}"))
        for ranges, count in TRANSACTIONS.items():
            line = f"transact wide {ranges} {count}"
            taken[f"transactions over {ranges}"] = (count, sdk.call(line), rdkafka.call(line))
    taken["reads, both encrypted"] = (records, *encrypted_reads(records))
    for what, (count, sdk_s, librdkafka_s) in taken.items():
        yield Figure(f"{what}: SDK", count / sdk_s, "/s", better=HIGHER)
        yield Figure(f"{what}: librdkafka", count / librdkafka_s, "/s")
        yield Figure(f"{what}: SDK / librdkafka", librdkafka_s / sdk_s, at_least=1, by_median=True)
