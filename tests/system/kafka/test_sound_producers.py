"""Transactional producers that do nothing wrong get through restarts and new connections."""

import sys

import pytest

from ..support.cluster import Cluster
from ..support.kafka.clients import CLIENTS, kcat_read, new_topic
from ..support.processes import Background, run, until

PRODUCERS = 8


@pytest.mark.slow
@pytest.mark.parametrize("change", ["restart", "removal"])
def test_a_change_of_the_routers_hangs_no_producer_that_sends_offsets(start, change):
    """Regression: librdkafka waited without end for a coordinator that had left Metadata."""
    cluster = start(Cluster("--metad 1 --segd 3 --router 2"))
    topic = new_topic(cluster.bootstrap, "offsets", 4)
    producers = start(Background("producers", sys.executable, CLIENTS / "commit_offsets.py",
                                 cluster.bootstrap, topic, PRODUCERS))

    def all_commit_twice_more():
        def commits():
            ids = producers.out.read_text().split()
            return [ids.count(str(it)) for it in range(PRODUCERS)]

        before = commits()
        until("all producers", lambda: all(new >= old + 2 for new, old in zip(commits(), before)))

    all_commit_twice_more()
    for line in ["dev restart router"] * 3 if change == "restart" else ["dev scale router=1"]:
        cluster.seam(line)
        all_commit_twice_more()


@pytest.mark.needs("kafkajs", "kcat")
def test_kafkajs_commits_on_new_connections(start):
    bootstrap = start(Cluster("--metad 1 --segd 3 --router 1")).bootstrap
    topic = new_topic(bootstrap, "kafkajs", 1)
    run("node", CLIENTS / "kafkajs-reconnects.js", bootstrap, topic)
    expected = ["first", "offsets", "commit", "commit", "last"]
    until("all commits", lambda: kcat_read(bootstrap, topic).split() == expected)
