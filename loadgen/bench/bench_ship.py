"""Measures how long clients stall while an operator works with the shipped files."""

import re

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from tests.system.support.ship import Ship, bodies

PLATFORMS = ("compose", "machines", "kube")


@benchmark(minutes=30, runs=1, needs=["root", "testbed"],
           platforms=Option(PLATFORMS, "where the cluster runs", choices=PLATFORMS),
           only=Option("", "runs only the scenarios with this text in their names"))
def ship(platforms, only):
    """Clients' stalls under Compose, systemd and Kubernetes.

    It runs each scenario of tests/ship that has the probe, which writes 100 records a second and
    checks each. A stall lasts from the time when a record is due until a live reader has it. The
    goal is 1 s for a planned operation, and 5 s for a kill or a freeze.

    Use a spare Debian 12 machine: this installs containerd and podman. It packages the programs
    with this tree's files, so an earlier build must have the same version."""
    scenarios = [(platform, name) for platform in platforms
                 for name, body in bodies(platform).items()
                 if only in name and re.search("probe_stop|planned_stop", body)]
    assert scenarios, f"no scenario with the probe has '{only}' in its name"
    with Ship() as scripts:
        for platform, name in scenarios:
            scripts.prepare(platform)
            for what, seconds, goal in scripts.run(name):
                yield Figure(f"{platform}, {name}: {what}", float(seconds), "s", better=LOWER,
                             at_most=float(goal) if goal else None)
