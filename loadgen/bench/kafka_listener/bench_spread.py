"""Measures how running Kafka clients move to a router that is new or has returned."""

import json
from pathlib import Path

from confluent_kafka import ElectionType
from confluent_kafka.admin import NewTopic

from loadgen.bench.harness import Figure, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.kafka import brokers
from tests.system.support.kafka.clients import admin_client, java, leaders
from tests.system.support.kafka.load import loaded
from tests.system.support.kafka.spread import (
    PARTITIONS,
    count_inversions,
    return_router,
    spread_load,
    spread_topics,
)
from tests.system.support.processes import run, until

from .waits import CLIENTS, longest_waits

SPREAD_S = 15


@benchmark(minutes=4, needs=["kafka"], clients=CLIENTS)
def kafka_spread(clients):
    """The time until running Kafka clients use new routers."""
    for client in clients:
        with Cluster("--router 1") as cluster, loaded(cluster, client, PARTITIONS) as load:
            took_s = spread_load(cluster, load.topic)
        yield Figure(f"{client}: writes and reads spread", took_s, "s", at_most=SPREAD_S)
        yield from longest_waits(client, load, 5)
    with Cluster("--router 1") as cluster:
        yield Figure("all topics of a producer move", spread_topics(cluster), "s", at_most=SPREAD_S)


def at_kafkas_change(moved):
    with brokers.running(java, "auto.leader.rebalance.enable=false\n") as bootstrap:
        admin, topic = admin_client(bootstrap), "plain"
        new = NewTopic(topic, PARTITIONS, replica_assignment=[[1, 2, 3]] * PARTITIONS)
        admin.create_topics([new])[topic].result(60)
        plan = [{"topic": topic, "partition": n, "replicas": [2, 1, 3]} for n in range(moved)]
        Path("plan.json").write_text(json.dumps({"version": 1, "partitions": plan}))
        run(*java("org.apache.kafka.tools.reassign.ReassignPartitionsCommand", "--execute",
                  "--bootstrap-server", bootstrap, "--reassignment-json-file", "plan.json"))
        assert set(leaders(bootstrap, topic)) == {1}

        def elect():
            admin.elect_leaders(ElectionType.PREFERRED).result(60)
            until("the new leaders", lambda: leaders(bootstrap, topic).count(2) == moved)

        return count_inversions(bootstrap, topic, elect)


@benchmark(minutes=5, needs=["kafka", "kcat"])
def kafka_inversions():
    """Reordered records at a change of leader, beside Kafka's.

    Producers without idempotence move to another broker while their old one is 50 ms behind. An
    inversion is a record that follows a later one in its partition."""
    with Cluster("--router 2") as cluster:
        ours, moved = return_router(cluster)
    for client, theirs in at_kafkas_change(moved).items():
        yield Figure(f"{client}: inversions", ours[client])
        yield Figure(f"{client}: inversions with Kafka", theirs)
        yield Figure(f"{client}: inversions beyond Kafka's", ours[client] - theirs, at_most=0)
