"""Checks how running clients move to a router that is new or has returned."""

import contextlib
import itertools
import json
import re
import sys
import time
import urllib.request
from collections import defaultdict
from pathlib import Path

from confluent_kafka import ElectionType, Producer
from confluent_kafka.admin import NewTopic

import brokers
from cluster import Cluster
from faults import loaded
from proxy import first_behind
from rig import (CLIENTS, Background, admin_client, check, java, kcat_read, kcat_write, new_topic,
                 numbers, run, until)

SPREAD_S = 15
BEHIND_S = 0.05
PARTITIONS = 24


def metric(router, name):
    with urllib.request.urlopen(f"http://{router['metrics']}/metrics", timeout=30) as page:
        found = re.findall(rf"(?m)^router_{name}\S* (\d+)$", page.read().decode())
    return sum(map(int, found))


def leaders(bootstrap, topic):
    admin = admin_client(bootstrap)
    partitions = admin.list_topics(topic, timeout=30).topics[topic].partitions
    return [partitions[n].leader for n in sorted(partitions)]


def routers_join(client):
    with Cluster("--router 1") as cluster, loaded(cluster, client, PARTITIONS) as load:
        cluster.seam("dev scale router=3")
        began, routers = time.monotonic(), cluster.processes("router")

        def has_spread():
            """Each router must write and read about the share of the partitions that it leads."""
            names = ["append_bytes", "tail_bytes"]
            before = [[metric(it, name) for it in routers] for name in names]
            time.sleep(1)
            after = [[metric(it, name) for it in routers] for name in names]
            shares = sorted(map(load.leaders().count, [1, 2, 3]))
            rates = [sorted(b - a for a, b in zip(*pair)) for pair in zip(before, after)]
            return all(rate > 0.8 * sum(side) * share / PARTITIONS > 0
                       for side in rates for rate, share in zip(side, shares))

        until("the load to spread", has_spread, 60)
        took_s = time.monotonic() - began
        check(f"writes and reads spread within {SPREAD_S} s", took_s < SPREAD_S, f"{took_s:.1f} s")
        refusals = sum(metric(it, "kafka_steered") for it in routers)
        check("each of the two clients is refused once or twice", 2 <= refusals <= 4, refusals)
    check("the client counts no errors", load.report["errors"] == 0, load.report["errors"])
    load.check_waits(5)


def topics_spread():
    """librdkafka asks only for the leaders of a refused topic, so each topic needs its refusal."""
    with Cluster("--router 1") as cluster:
        topics = [new_topic(cluster.bootstrap, "spread", 12) for _ in range(4)]
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})

        def write_all():
            for topic, partition in itertools.product(topics, range(12)):
                producer.produce(topic, "x", partition=partition)
            assert producer.flush(60) == 0

        write_all()
        cluster.seam("dev scale router=2")
        new = cluster.processes("router")[1]
        until("the new leaders", lambda: 2 in leaders(cluster.bootstrap, topics[0]))
        led = sum(leaders(cluster.bootstrap, it).count(2) for it in topics)
        with contextlib.suppress(AssertionError):
            until("the move", lambda: write_all() or metric(new, "produce_streams") == led,
                  SPREAD_S)
        moved = metric(new, "produce_streams")
        check("the partitions of all topics move", moved == led, f"{moved} of {led}")


def kcat_outlives_restarts():
    """Without -E, kcat exits as soon as all brokers that it has dialed are down."""
    with Cluster("--router 2") as cluster, contextlib.ExitStack() as stack:
        topics = [new_topic(cluster.bootstrap, "kept", count) for count in (1, 1, 1, 2, 4, 8)]
        readers = [stack.enter_context(Background(
            topic, "kcat", "-C", "-u", "-b", cluster.bootstrap, "-t", topic, "-o", "beginning"))
            for topic in topics]

        def exchange(first):
            for topic, reader in zip(topics, readers):
                kcat_write(cluster.bootstrap, topic, numbers(first, first + 100))
                until("records", lambda: not reader.runs() or len(reader.lines()) >= first + 100)

        exchange(0)
        for first, pause_s in [(100, 0), (200, 5)]:
            for router in cluster.processes("router"):
                cluster.restart(router["name"])
                time.sleep(pause_s)
            exchange(first)
            whole = [it.runs() and sorted(map(int, it.lines())) == list(range(first + 100))
                     for it in readers]
            check(f"kcat reads on after restarts {pause_s} s apart", all(whole),
                  f"{sum(whole)} of {len(whole)}")


def count_inversions(bootstrap, topic, move):
    """Calls `move` while both clients write without idempotence, and the first broker is behind.

    Returns for each client how many records follow a later one in their partition.
    """
    with first_behind(bootstrap, BEHIND_S) as proxy, contextlib.ExitStack() as stack:
        commands = {"librdkafka": [sys.executable, CLIENTS / "plain.py"],
                    "java": java(CLIENTS / "Plain.java")}
        producers = {name: stack.enter_context(Background(name, *it, proxy, topic, PARTITIONS))
                     for name, it in commands.items()}
        for producer in producers.values():
            producer.until_ready()
        move()
        # Each client asks for the leaders every 2 s.
        time.sleep(6)
        sent = {name: int(it.finish()[-1]) for name, it in producers.items()}
    found, inversions = defaultdict(list), {}
    for line in kcat_read(bootstrap, topic, "-f", "%p %s\n").splitlines():
        partition, name, number = line.split()
        found[name, partition].append(int(number))
    for name, count in sent.items():
        logs = [it for (client, _), it in found.items() if client == name]
        assert set(itertools.chain(*logs)) == set(range(count)), f"{name} has lost records"
        inversions[name] = sum(a > b for log in logs for a, b in itertools.pairwise(log))
    return inversions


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


def inversions():
    with Cluster("--router 2") as cluster:
        topic = new_topic(cluster.bootstrap, "plain", PARTITIONS)
        cluster.seam("dev kill router-2")
        first = cluster.bootstrap.split(",")[0]
        until("one leader", lambda: len(set(leaders(first, topic))) == 1)
        [old] = set(leaders(first, topic))
        ours = count_inversions(cluster.bootstrap, topic, lambda: cluster.restart("router-2"))
        moved = PARTITIONS - leaders(first, topic).count(old)
        routers = cluster.processes("router")
        has_moved = moved > 0 and metric(routers[1], "append_bytes") > 0
        check("producers have moved by themselves", has_moved, f"{moved} partitions")
        refusals = sum(metric(it, 'kafka_steered_total{action="refused"}') for it in routers)
        check("no router has refused them", refusals == 0, refusals)
    for name, theirs in at_kafkas_change(moved).items():
        check(f"{name} has no more inversions than with Kafka", ours[name] <= theirs,
              f"{ours[name]} here, {theirs} with Kafka")
