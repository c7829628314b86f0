"""Measures what readers cost. docs/guides/measure.md explains the figures."""

from loadgen.bench.harness import Figure, Option, benchmark
from tests.system.support.cluster import Cluster

from .loads import report_of


@benchmark(minutes=5, runs=1, flags=Option("", "more flags for `loadgen reads`"))
def reads(flags):
    """What many tails and readers of old records cost."""
    with Cluster("--router 1"):
        report = report_of(f"reads {flags}", required=["tails", "verified", "old_records_kept"])
    for ratio in report["ratios"]:
        for tested, baseline in ratio["pairs"]:
            yield Figure(ratio["name"], tested / baseline, by_median=True, **ratio["bound"])
