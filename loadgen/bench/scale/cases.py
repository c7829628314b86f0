"""Defines the ways in which a cluster grows, and what the benchmarks of this folder share."""

import os
from dataclasses import dataclass

from loadgen.bench.harness import Option
from tests.system.support.limits.limited import LimitedCluster
from tests.system.support.writers import CLIENTS

NEEDS = ["root", "kcat"]
CLIENT_CHOICE = Option(tuple(CLIENTS), "one idempotent librdkafka producer, or twelve SDK clients",
                       tuple(CLIENTS))
IN_FLIGHT_MIB = 3


@dataclass
class Case:
    """The processes of `role` have a `share` of a core each. They grow from `few` to `many`."""

    role: str
    share: float
    few: int
    many: int
    goal_s: int
    skewed: bool = False

    def cluster(self, name, count):
        # This cluster shall not wait for the writes of the one before it.
        os.sync()
        return LimitedCluster(name, self.role, self.share, count)


CASES = {
    "grow": Case("segd", 1 / 10, 3, 9, goal_s=15),
    "skew": Case("segd", 1 / 10, 3, 9, goal_s=15, skewed=True),
    "routers": Case("router", 1 / 20, 1, 3, goal_s=30),
}
