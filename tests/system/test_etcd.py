"""metad with its log in etcd, and the builds that lack the features `etcd` and `cloud`."""

import pytest

from .cluster_tests import READS_PROGRAMS, cluster_tests
from .support.cargo import PROFILE, cargo, rust_tests

pytestmark = [pytest.mark.short, pytest.mark.needs("etcd")]


@pytest.mark.parametrize("test", [it.param(id=it.name) for it in rust_tests("dev", "etcd")])
def test_log(test):
    test.run()


@pytest.mark.parametrize("test", cluster_tests("etcd"))
def test_cluster(test):
    test.run()


@READS_PROGRAMS
@pytest.mark.reads("metad/src", "segd/bucket/src")
@pytest.mark.parametrize("feature", ["etcd", "cloud"])
def test_a_build_names_the_feature_that_it_lacks(feature):
    flags = f"--profile {PROFILE} --no-default-features --lib"
    assert "ok. 1 passed" in cargo(f"test {flags} a_build_without_{feature}")
