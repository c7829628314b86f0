"""Upgrades a cluster from the last release, and mixes that release's clients with Kafka's."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka.admin import NewPartitions

from ..support.cluster import Cluster
from ..support.kafka.clients import admin_client, kcat_read, kcat_write, numbers
from ..support.needs import last_release
from ..support.paths import PROGRAMS
from ..support.processes import Background, run, until


def upgrade_under_load(cluster, earlier):
    """Upgrades, goes back, upgrades and finishes. Returns the lines that it wrote meanwhile."""
    stop = threading.Event()

    def feed(pipe):
        count = 0
        while not stop.wait(0.005):
            pipe.write(f"{count}\n")
            count += 1
        return numbers(count)

    run(earlier / "seam", "topic", "create", "old", "--segment-bytes", "64KiB")
    with Background("producer", earlier / "seam", "produce", "old", "--lz4") as producer:
        with ThreadPoolExecutor() as pool:
            fed = pool.submit(feed, producer.process.stdin)
            try:
                until("old records", lambda: len(run(earlier / "seam", "consume", "old")) > 4000)
                for programs in [PROGRAMS, earlier, PROGRAMS]:
                    for role in ["metad", "segd", "router"]:
                        for process in cluster.processes(role):
                            cluster.restart(process["name"], programs)
                cluster.seam("cluster finish-upgrade --yes")
            finally:
                stop.set()
        producer.finish()
    return fed.result()


@contextlib.contextmanager
def old_consumer(cluster, earlier, topic, flags):
    """Follows a new topic with the earlier client. The block must write the lines that it gets."""
    cluster.seam(f"topic create {topic}")
    cluster.seam(f"produce {topic}", stdin="ready\n")
    # librdkafka compresses only what gets smaller.
    lines = numbers(1000).replace("\n", "x" * 500 + "\n")
    with Background(topic, earlier / "seam", "consume", topic, "--follow", *flags) as consumer:
        consumer.until_ready()
        yield lines
        until("all records or an error",
              lambda: not consumer.runs() or consumer.lines()[1:] == lines.splitlines())
        assert consumer.runs(), consumer.log.read_text()


@pytest.mark.slow
@pytest.mark.needs("kcat", "last-release")
@pytest.mark.reads("RELEASES")
def test_old_clients_and_kafka_clients_read_each_other_after_an_upgrade():
    earlier = last_release()
    with Cluster("--segd 3", earlier) as cluster:
        written = upgrade_under_load(cluster, earlier)
        bootstrap = cluster.listeners()
        assert kcat_read(bootstrap, "old") == written
        admin = admin_client(bootstrap)
        for kind in ["alone", "member"]:
            zstd, grown = f"zstd-{kind}", f"grown-{kind}"
            flags = {it: ["--group", it] if kind == "member" else [] for it in (zstd, grown)}
            with old_consumer(cluster, earlier, zstd, flags[zstd]) as lines:
                kcat_write(bootstrap, zstd, lines, "-z", "zstd")
            with old_consumer(cluster, earlier, grown, flags[grown]) as lines:
                admin.create_partitions([NewPartitions(grown, 2)])[grown].result(60)
                kcat_write(bootstrap, grown, lines, "-p", 1)
