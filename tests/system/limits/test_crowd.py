"""Many ranges roll by age at about the same time."""

import pytest

from ..support.cluster import Cluster
from ..support.limits.crowd import count_rolls, make_crowd
from ..support.processes import until
from ..support.writers import read_back, writing

RANGES = 1000


@pytest.mark.slow
@pytest.mark.needs("kcat", "optimized")
def test_a_crowd_rolls_by_age_and_a_busy_topic_beside_it_loses_nothing(start):
    cluster = start(Cluster("--metad 3 --segd 3 --router 1"))
    cluster.seam("topic create busy --ranges 1")
    nodes = cluster.processes("segd")
    make_crowd(cluster, RANGES, age_s=40)

    def all_have_rolled():
        ranges = cluster.json("topic describe crowd-0")["ranges"]
        return all(it["segments"][0]["state"] != "open" for it in ranges)

    with writing(cluster, "sdk", ["busy"], in_flight_mib=1, mib_per_s=1):
        until("the first roll", lambda: count_rolls(nodes), timeout_s=600)
        until("a roll of each range", all_have_rolled, timeout_s=600)
    read_back(cluster, ["busy"])
