"""What users and operators do to a cluster of real processes."""

import pytest

from .cluster_tests import cluster_tests
from .support.paths import PROGRAMS


@pytest.mark.parametrize("test", cluster_tests("cluster"))
def test_cluster(test):
    test.run(SEAM_PROGRAMS=PROGRAMS)
