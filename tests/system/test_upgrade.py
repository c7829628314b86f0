"""Upgrades a cluster under load from the last release, takes it back, and upgrades it again."""

import pytest

from .cluster_tests import cluster_tests
from .support.needs import last_release
from .support.paths import PROGRAMS


@pytest.mark.needs("last-release")
@pytest.mark.reads("RELEASES")
@pytest.mark.parametrize("test", cluster_tests("upgrade"))
def test_upgrade(test):
    test.run(SEAM_EARLIER=last_release(), SEAM_PROGRAMS=PROGRAMS)
