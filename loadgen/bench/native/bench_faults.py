"""Measures how long a fault stops appends."""

from loadgen.bench.harness import Figure, Option, benchmark
from tests.system.support.cluster import Cluster

from .loads import report_of

LASTING_FAULTS = ("pause-primary", "pause-host", "cut-primary", "mute-primary", "deaf-primary",
                  "cut-primary-from-metad", "cut-primary-from-followers", "cut-metad-leader",
                  "lose-packets", "loss-and-zombie", "slow-disk", "full-disk", "failing-disk")


def outages_s(fault, flags):
    """Yields the time from each injection of a fault to the ack of a new record."""
    report = report_of(f"verify --fault {fault} --duration-s 4 {flags}",
                       required=["history_is_correct", "enough_happened", "no_errors"])
    for row in report["verify"]["faults"]:
        # loadgen ends such a fault after 15 s, so the figure shows a miss.
        assert all("no node took over" in it for it in row["failures"]), row
        yield row["next_ack_us"] / 1e6


@benchmark(minutes=2, runs=1, kills=Option(30, "how many primaries it kills"))
def failover(kills):
    """The time from the kill of a primary to the next ack.

    metad declares a node dead after 3 s of silence. Its broken session must reveal it sooner."""
    with Cluster():
        for took_s in outages_s("kill-primary", f"--rate 200 --rounds {kills}"):
            yield Figure("from a kill to the next ack", took_s, "s", at_most=3, by_median=True)


@benchmark(minutes=12, needs=["root", "ip", "nft"],
           faults=Option(LASTING_FAULTS, "the faults to inject", LASTING_FAULTS))
def takeover(faults):
    """How long a pause, a cut link or a bad disk stops appends."""
    with Cluster("--netns --disks"):
        for fault in faults:
            flags = "--rate 300 --pause-s 5"
            if fault.endswith("-disk"):
                flags = "--rate 400 --record-bytes 16KiB --segment-bytes 16MiB --pause-s 15"
            for took_s in outages_s(fault, flags):
                yield Figure(f"from {fault} to the next ack", took_s, "s", at_most=15)
