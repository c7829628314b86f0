"""Checks how running clients move to a router that is new or has returned."""

import time

import pytest

from ..support.cluster import Cluster
from ..support.kafka.clients import kcat_write, new_topic, numbers
from ..support.kafka.load import loaded
from ..support.kafka.spread import PARTITIONS, metric, return_router, spread_load, spread_topics
from ..support.processes import Background
from .variants import each_load_client


def total(cluster, name):
    return sum(metric(it, name) for it in cluster.processes("router"))


@each_load_client
def test_writes_and_reads_spread_over_new_routers(start, client):
    cluster = start(Cluster("--router 1"))
    with loaded(cluster, client, PARTITIONS) as load:
        spread_load(cluster, load.topic)
        refusals = total(cluster, "kafka_steered")
    assert 2 <= refusals <= 4, "the producer and the consumer must each be refused once or twice"
    assert load.report["errors"] == 0


def test_all_topics_of_a_producer_move_to_a_new_router(start):
    """librdkafka asks only for the leaders of a refused topic, so each topic needs its refusal."""
    spread_topics(start(Cluster("--router 1")))


@pytest.mark.needs("kafka", "kcat")
def test_producers_without_idempotence_move_without_a_refusal_or_a_loss(start):
    cluster = start(Cluster("--router 2"))
    return_router(cluster)
    assert total(cluster, 'kafka_steered_total{action="refused"}') == 0


@pytest.mark.needs("kcat")
def test_kcat_reads_on_while_both_routers_restart(start):
    """Without -E, kcat exits as soon as all brokers that it has dialed are down."""
    cluster = start(Cluster("--router 2"))
    topics = [new_topic(cluster.bootstrap, "kept", count) for count in (1, 1, 1, 2, 4, 8)]
    command = ["kcat", "-C", "-u", "-m", 60, "-b", cluster.bootstrap, "-o", "beginning"]
    readers = {it: start(Background(it, *command, "-t", it)) for it in topics}

    def exchange(end):
        for topic, reader in readers.items():
            kcat_write(cluster.bootstrap, topic, numbers(end - 100, end))
            reader.until("the records", lambda it=reader: len(it.lines()) >= end)
        for reader in readers.values():
            assert reader.runs() and sorted(map(int, reader.lines())) == list(range(end))

    exchange(100)
    for end, pause_s in [(200, 0), (300, 5)]:
        for router in cluster.processes("router"):
            cluster.restart(router["name"])
            time.sleep(pause_s)
        exchange(end)
