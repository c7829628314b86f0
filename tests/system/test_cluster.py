"""What users and operators do to a cluster of real processes."""

import pytest

from .cluster_tests import cluster_tests


@pytest.mark.parametrize("test", cluster_tests("cluster"))
def test_cluster(test):
    test.run()
