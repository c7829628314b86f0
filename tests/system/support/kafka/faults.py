"""Runs a scenario of Kafka clients on a new cluster, while a fault recurs in the background."""

import contextlib
import os
import time

from ..cluster import Cluster, has_transactions, killing_routers, rolling

FAULTS = ("calm", "rolling", "primary-killed")
TRANSACTION_FAULTS = (*FAULTS, "routers-killed")
# A member of KIP-848 whose leave was lost must time out between two kills of its coordinator.
SHORT_SESSIONS = "router.kafka.session_timeout_ms=10000"


def disturbance(cluster, fault, transactional):
    if fault == "calm":
        return contextlib.nullcontext(lambda: False)
    begun = has_transactions if transactional else bool
    if fault == "routers-killed":
        return killing_routers(cluster, begun)
    return rolling(cluster, fault == "primary-killed", begun)


def run_under(fault, scenario, transactional=False):
    """Repeats `scenario(bootstrap)` until the fault has happened, and returns all its results.

    With `transactional`, nothing dies before the first transactional producer has come."""
    if fault == "calm" and os.environ.get("BOOTSTRAP"):
        return [scenario(os.environ["BOOTSTRAP"])]
    settings = [SHORT_SESSIONS] if fault == "routers-killed" else []
    with (Cluster(settings=settings) as cluster,
          disturbance(cluster, fault, transactional) as needs_more):
        deadline = time.monotonic() + 300
        results = [scenario(cluster.bootstrap)]
        while needs_more() and time.monotonic() < deadline:
            results.append(scenario(cluster.bootstrap))
    return results
