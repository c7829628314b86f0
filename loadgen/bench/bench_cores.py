"""Times code without I/O. A Rust test prints each figure, so only this tree can be measured."""

import os
import re

from loadgen.bench.harness import Figure, benchmark
from tests.system.support.paths import ROOT
from tests.system.support.processes import run

BUILD_TIMEOUT_S = 3600


def printed(pattern, test):
    """Runs the long variant of a test with optimizations, and returns a number from its output."""
    output = run("cargo", "test", "--locked", "--release", *test.split(), "--", "--nocapture",
                 cwd=ROOT, env={**os.environ, "SEAM_FULL": "1"}, timeout_s=BUILD_TIMEOUT_S)
    found = re.search(pattern, output)
    assert found, f"the test did not print its figure: {output}"
    return int(found[1])


@benchmark(minutes=8, runs=1, pairs=False)
def planner():
    """The planner's longest step while 750 nodes become 1,000.

    The cluster is simulated, and has 100,000 ranges. The figure is CPU time."""
    took_us = printed(r"the longest step took (\d+) us", "-p metad-core --test it a_large_cluster")
    yield Figure("longest step", took_us / 1000, "ms", at_most=50)


@benchmark(minutes=3, pairs=False)
def acl_decision():
    """One access decision among the most ACLs that are allowed."""
    took_ns = printed(r"the decision took (\d+) ns",
                      "-p seamlog-wire --lib a_decision_among_the_most")
    yield Figure("fastest of 200 decisions", took_ns / 1000, "µs", at_most=10)
