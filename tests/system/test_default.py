"""The tests that `deploy/verify` alone runs with cargo. Here each can be listed and resumed."""

import pytest

from .cluster_tests import cluster_tests
from .support.cargo import rust_tests

pytestmark = pytest.mark.short


# Some of these compare the pages and the shipped files with the code.
@pytest.mark.reads(".")
@pytest.mark.parametrize("test", [it.param() for it in rust_tests("dev")])
def test_crate(test):
    test.run()


@pytest.mark.parametrize("test", cluster_tests("default"))
def test_cluster(test):
    test.run()
