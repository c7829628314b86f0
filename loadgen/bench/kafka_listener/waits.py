"""Holds the option and the figures that the benchmarks with a steady load share."""

from loadgen.bench.harness import Figure, Option
from tests.system.support.kafka.load import LOAD_CLIENTS, SIDES

CLIENTS = Option(LOAD_CLIENTS, "the clients that write and read", LOAD_CLIENTS)


def longest_waits(case, load, goal_s):
    for side, event in SIDES.items():
        longest_s = max(load.waits_s(side))
        yield Figure(f"{case}: longest wait for {event}", longest_s, "s", at_most=goal_s)
