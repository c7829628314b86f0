"""Measures slow nodes to which writers offer more than they can take."""

import os

from loadgen.bench.harness import HIGHER, Figure, benchmark
from tests.system.support.counters import total
from tests.system.support.limits.limited import LimitedCluster
from tests.system.support.writers import steady_rate

from .cases import CLIENT_CHOICE, NEEDS

SHARE_OF_CORE = 1 / 20
# The best rate is the highest that a closed loop reaches with one of these amounts in flight.
GENTLE_MIB = [0.75, 1.5, 3]
OVERLOAD_MIB, OVERLOAD_S = 9, 30


@benchmark(minutes=3, runs=1, needs=NEEDS, clients=CLIENT_CHOICE)
def overload(clients):
    """The rate of nodes that are offered twice their best.

    Three nodes have a twentieth of a core each, and the writers keep up to 9 MiB in flight."""
    for client in clients:
        os.sync()
        with LimitedCluster(client, "segd", SHARE_OF_CORE, 3) as cluster:
            topics = cluster.new_topics(1, ranges=24)
            best = max(steady_rate(cluster, client, topics, it, duration_s=8) for it in GENTLE_MIB)
            kept = steady_rate(cluster, client, topics, OVERLOAD_MIB, 2 * best, OVERLOAD_S)
            recoveries = total(cluster.processes("segd"), "segd_recovery_started_total")
            cluster.read_back(topics)
        yield Figure(f"{client}: best", best, "MiB/s", better=HIGHER)
        yield Figure(f"{client}: overloaded", kept, "MiB/s", better=HIGHER)
        yield Figure(f"{client}: overloaded / best", kept / best, at_least=0.9)
        yield Figure(f"{client}: recoveries", recoveries, at_most=0)
