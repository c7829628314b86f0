"""Divides the Rust tests of real clusters, which are in tests/cluster, among the suites."""

import pytest

from .support.cargo import BIN, rust_tests
from .support.paths import PROGRAM_NAMES, ROOT

# A test gets the marker if its name contains one of these texts.
SHORT = ("bad_input::", "bucket::a_", "recoveries::", "restarts::", "strangers::", "traces::",
         "transactions::", "::killed_replicas", "::a_primary_that_is_cut_off", "::lost_power")
SLOW = ("disk_space::", "greedy_tenants::", "many_ranges::", "old_reads::", "replay::",
        "slow_group::", "soft_mark::", "stalled_readers::", "::a_coordinator_dies",
        "::a_full_disk_is_left", "::disks_nodes_and_members", "::killed_successors",
        "::lost_packets", "::records_come_back_in_order", "::transactions_stay_atomic",
        "failed_disks::")

READS_PROGRAMS = pytest.mark.reads(*(BIN / name for name in [*PROGRAM_NAMES, "baddisk"]))


def cluster_tests(suite):
    """Returns the suite's tests as parameters."""
    lines = (ROOT / "tests/cluster/suites.txt").read_text().splitlines()
    suites = {module: name for name, *modules in map(str.split, lines) if name != "#"
              for module in modules}
    tests = rust_tests("dev", "cluster")
    unused = [part for part in SHORT + SLOW if not any(part in it.name for it in tests)]
    assert not unused, f"no test of tests/cluster has these texts in its name: {unused}"
    return [test.param(*markers(test), id=test.name) for test in tests
            if suites.get(test.name.split("::")[0], "cluster") == suite]


def markers(test):
    yield READS_PROGRAMS
    for marker, parts in [(pytest.mark.short, SHORT), (pytest.mark.slow, SLOW)]:
        if any(part in test.name for part in parts):
            yield marker
