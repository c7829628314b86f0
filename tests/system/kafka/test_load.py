"""Keeps clients running over rolls, restarts and deaths.

`loaded` asserts that each record is acked, delivered and stored once and in order. The benchmarks
kafka-rolls, kafka-stalls and kafka-idle measure the same scenarios.
"""

import time

import pytest

from ..support.cluster import Cluster
from ..support.kafka.clients import new_topic
from ..support.kafka.idle import PARTITIONS, idle_consumers
from ..support.kafka.load import loaded, nodes_restart, primary_dies, router_dies, routers_restart
from .variants import each_load_client


@each_load_client
def test_rolls_cause_no_retry_error_or_new_leader(cluster, client):
    with loaded(cluster, client, 1) as load:
        load.note_leaders()
        for _ in range(100):
            assert cluster.json(f"roll {load.topic}")["rolled"]
            load.until_served()
            load.note_leaders()
    load.assert_unnoticed()


@each_load_client
def test_restarts_of_nodes_cause_no_retry_error_or_new_leader(client):
    nodes_restart(client).assert_unnoticed()


@each_load_client
@pytest.mark.parametrize("scenario", [primary_dies, routers_restart, router_dies])
def test_clients_go_on_with_each_record_once(scenario, client):
    scenario(client)


@pytest.mark.slow
@pytest.mark.needs("kafka", "optimized")
def test_a_record_wakes_each_of_1000_idle_consumers(start):
    cluster = start(Cluster("--metad 1 --segd 3 --router 1"))
    with idle_consumers(cluster, new_topic(cluster.bootstrap, "idle", PARTITIONS), 1000):
        # Many fetches of each consumer end empty meanwhile.
        time.sleep(25)
