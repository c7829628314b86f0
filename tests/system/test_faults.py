"""Kills, cut links and failing disks under load."""

import pytest

from .cluster_tests import cluster_tests


@pytest.mark.needs("root", "ip", "nft")
@pytest.mark.parametrize("test", cluster_tests("faults"))
def test_fault(test):
    test.run()
