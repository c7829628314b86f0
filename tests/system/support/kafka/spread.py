"""Lets running Kafka clients move to a router that is new or has returned."""

import contextlib
import itertools
import re
import sys
import time
import urllib.request
from collections import Counter, defaultdict

from confluent_kafka import Producer

from ..processes import Background, until
from .clients import CLIENTS, java, kcat_read, leaders, new_topic
from .proxy import proxied

BEHIND_S = 0.05
PARTITIONS = 24


def metric(router, name):
    with urllib.request.urlopen(f"http://{router['metrics']}/metrics", timeout=30) as page:
        found = re.findall(rf"(?m)^router_{name}\S* (\d+)$", page.read().decode())
    return sum(map(int, found))


def spread_load(cluster, topic):
    """Adds two routers to one. Returns the seconds until the topic's load has spread over all."""
    cluster.seam("dev scale router=3")
    began = time.monotonic()
    routers = cluster.processes("router")

    def has_spread():
        """Each router must write and read about the share of the partitions that it leads."""
        names = ["append_bytes", "tail_bytes"]
        before = [[metric(it, name) for it in routers] for name in names]
        time.sleep(1)
        after = [[metric(it, name) for it in routers] for name in names]
        shares = sorted(map(leaders(cluster.bootstrap, topic).count, [1, 2, 3]))
        rates = [sorted(b - a for a, b in zip(*pair)) for pair in zip(before, after)]
        return all(rate > 0.8 * sum(side) * share / PARTITIONS > 0
                   for side in rates for rate, share in zip(side, shares))

    until("the load to spread", has_spread)
    return time.monotonic() - began


def spread_topics(cluster):
    """Adds a router to one. Returns the seconds until a producer has moved all its four topics."""
    topics = [new_topic(cluster.bootstrap, "spread", 12) for _ in range(4)]
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "enable.idempotence": True})
    written = Counter()

    def write_all():
        for topic, partition in itertools.product(topics, range(12)):
            producer.produce(topic, "x", partition=partition)
            written[topic] += 1
        assert producer.flush(60) == 0

    write_all()
    cluster.seam("dev scale router=2")
    new = cluster.processes("router")[1]
    until("the new leaders", lambda: 2 in leaders(cluster.bootstrap, topics[0]))
    led = sum(leaders(cluster.bootstrap, it).count(2) for it in topics)
    began = time.monotonic()
    # The deadline is well below the 300 s after which the producer would move by itself.
    until("the move of all topics", lambda: write_all() or metric(new, "produce_streams") == led)
    took_s = time.monotonic() - began
    stored = {it: len(cluster.seam("consume", it).splitlines()) for it in topics}
    assert stored == written, f"the topics hold {stored} of {written}"
    return took_s


def count_inversions(bootstrap, topic, move):
    """Calls `move` while both clients write without idempotence, and the first broker is behind.

    Returns for each client how many records follow a later one in their partition.
    """
    with proxied(bootstrap, BEHIND_S) as [proxy, *_], contextlib.ExitStack() as stack:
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


def return_router(cluster):
    """Brings back one of two routers. Returns the inversions, and how many leaders moved."""
    topic = new_topic(cluster.bootstrap, "plain", PARTITIONS)
    cluster.seam("dev kill router-2")
    first = cluster.bootstrap.split(",")[0]
    until("one leader", lambda: len(set(leaders(first, topic))) == 1)
    [old] = set(leaders(first, topic))

    def bring_back():
        cluster.restart("router-2")
        router = cluster.processes("router")[1]
        until("a write to the returned router", lambda: metric(router, "append_bytes") > 0)

    inversions = count_inversions(cluster.bootstrap, topic, bring_back)
    moved = PARTITIONS - leaders(first, topic).count(old)
    assert moved > 0, "the returned router leads nothing"
    return inversions, moved
