"""Runs many consumers of the Java client that have nothing to read."""

import contextlib

from ..processes import Background
from .clients import CLIENTS, java

PARTITIONS = 10


@contextlib.contextmanager
def idle_consumers(cluster, topic, count):
    """Before and after the block, each consumer must get a record from each of `PARTITIONS`."""
    def reach_all(word):
        for n in range(PARTITIONS):
            cluster.seam(f"produce {topic} --range {n}", stdin=word + "\n")
        program.until(f"`{word}` from all consumers",
                      lambda: program.lines().count(word) == PARTITIONS * count, timeout_s=600)

    command = java(CLIENTS / "Idle.java", cluster.bootstrap, topic, PARTITIONS, count, heap="2g")
    with Background("consumers", *command) as program:
        reach_all("before")
        yield
        reach_all("after")
