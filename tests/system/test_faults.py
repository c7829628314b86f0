"""Kills, cut links and failing disks under load."""

import pytest

from .cluster_tests import cluster_tests
from .support.paths import PROGRAMS


@pytest.mark.needs("root", "ip", "nft")
@pytest.mark.reads(PROGRAMS / "baddisk")
@pytest.mark.parametrize("test", cluster_tests("faults"))
def test_fault(test):
    test.run(SEAM_PROGRAMS=PROGRAMS)
