"""Cgroups make one tier the bottleneck. No send may fail, which `writing` checks with the acks."""

import time

import pytest

from ..support.counters import total
from ..support.limits.limited import LimitedCluster, crowded, for_load
from ..support.processes import until
from ..support.writers import CLIENTS, MIB, writing

pytestmark = [pytest.mark.slow, pytest.mark.needs("root", "kcat", "optimized"),
              pytest.mark.parametrize("client", CLIENTS)]


def until_a_head_moves(cluster, topics):
    until("a move for load", lambda: for_load(cluster.rolls(topics)), timeout_s=300)


def shrink(cluster, client, topics, count):
    # With their limits, the nodes would take many minutes to hand their copies over.
    cluster.lift_limits()
    with writing(cluster, client, topics, in_flight_mib=3, mib_per_s=2):
        time.sleep(2)
        cluster.scale(count)
        time.sleep(5)


def test_heads_move_to_new_nodes_and_back_without_a_loss(start, client):
    cluster = start(LimitedCluster("cluster", "segd", share=1 / 10, count=3))
    topics = cluster.new_topics(1, ranges=24)
    with writing(cluster, client, topics, in_flight_mib=3):
        cluster.scale(9)
        until_a_head_moves(cluster, topics)
        time.sleep(5)
    shrink(cluster, client, topics, 3)
    cluster.read_back(topics)


def test_busy_heads_leave_a_shared_primary_without_a_loss(start, client):
    cluster = start(LimitedCluster("cluster", "segd", share=1 / 10, count=9))
    busy = crowded(cluster, cluster.new_topics(36, ranges=1))
    with writing(cluster, client, busy, in_flight_mib=3):
        until_a_head_moves(cluster, busy)
        time.sleep(5)
    cluster.read_back(busy)


def test_routers_come_and_go_without_a_loss(start, client):
    cluster = start(LimitedCluster("cluster", "router", share=1 / 20, count=1))
    topics = cluster.new_topics(1, ranges=24)
    with writing(cluster, client, topics, in_flight_mib=3):
        cluster.scale(3)
        new = cluster.processes("router")[1:]
        until("appends at a new router", lambda: total(new, "router_append_bytes_total") > 4 * MIB,
              timeout_s=300)
    shrink(cluster, client, topics, 1)
    cluster.read_back(topics)


def test_overload_starts_no_recovery(start, client):
    cluster = start(LimitedCluster("cluster", "segd", share=1 / 20, count=3))
    topics = cluster.new_topics(1, ranges=24)
    with writing(cluster, client, topics, in_flight_mib=9):
        time.sleep(30)
    assert total(cluster.processes("segd"), "segd_recovery_started_total") == 0
    cluster.read_back(topics)
