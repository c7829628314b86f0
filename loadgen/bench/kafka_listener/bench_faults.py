"""Measures what librdkafka and the Java client feel of rolls, restarts and deaths."""

import time
from statistics import median

from loadgen.bench.harness import Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.kafka import load as kafka_load
from tests.system.support.placebo import chance_of_longer, pause_ms

from .waits import CLIENTS, longest_waits

# Each scenario has the seconds that a record may wait.
STALLS = {
    "nodes-restart": (kafka_load.nodes_restart, 1),
    "primary-dies": (kafka_load.primary_dies, 1),
    "routers-restart": (kafka_load.routers_restart, 5),
    "router-dies": (kafka_load.router_dies, 5),
}


def roll_and_placebo(cluster, load):
    """Returns a window with a roll, and one of the same length without."""
    start = time.time()
    assert cluster.json(f"roll {load.topic}")["rolled"], "the topic did not roll"
    time.sleep(0.2)
    middle = time.time()
    end = middle + (middle - start)
    # The placebo starts a command too, because that takes a core for a moment.
    cluster.json(f"topic describe {load.topic}")
    time.sleep(max(0, end - time.time()))
    load.note_leaders()
    time.sleep(0.05)
    return (start, middle), (middle, end)


@benchmark(minutes=7, needs=["kafka"], clients=CLIENTS, rolls=Option(100, "how often it rolls"))
def kafka_rolls(clients, rolls):
    """Kafka clients' pauses at rolls, against a placebo.

    A client writes and reads 500 records a second. It feels the rolls if their median pause is
    1 ms above the placebo's, and a Mann-Whitney test gives p <= 0.01."""
    for client in clients:
        with Cluster() as cluster, kafka_load.loaded(cluster, client, 1) as load:
            load.note_leaders()
            windows = [roll_and_placebo(cluster, load) for _ in range(rolls)]
        load.assert_unnoticed()
        for side, event in kafka_load.SIDES.items():
            times = sorted(at for _, at in load.report[side])
            ours, placebo = ([pause_ms(times, *it) for it in kind] for kind in zip(*windows))
            chance = chance_of_longer(ours, placebo)
            excess_ms = median(ours) - median(placebo) if chance <= 0.01 else 0
            name = f"{client}, pause before {event}"
            yield Figure(f"{name}: at rolls", median(ours), "ms")
            yield Figure(f"{name}: placebo", median(placebo), "ms")
            yield Figure(f"{name}: p-value", chance)
            yield Figure(f"{name}: significant excess", excess_ms, "ms", at_most=1, required=True)


@benchmark(minutes=14, needs=["kafka"], clients=CLIENTS,
           faults=Option(tuple(STALLS), "what happens to the cluster", tuple(STALLS)))
def kafka_stalls(clients, faults):
    """Kafka clients' longest waits at restarts and deaths.

    A client writes and reads 500 records a second. A killed process stays dead for 7 s."""
    for fault in faults:
        scenario, goal_s = STALLS[fault]
        for client in clients:
            load = scenario(client)
            yield from longest_waits(f"{fault}, {client}", load, goal_s)
            yield Figure(f"{fault}, {client}: retries", load.report["retries"])
