"""The real planner among modelled nodes, at a size that needs optimized code."""

import pytest

from ..support.cargo import cargo

TESTS = "test --release -p metad-core --test it"


@pytest.fixture
def built():
    """Compiles outside the test's time limit, most of which that would take on a busy machine."""
    cargo(f"{TESTS} --no-run")


@pytest.mark.slow
@pytest.mark.reads("metad/core", "proto/wire")
def test_the_moves_end_when_750_nodes_with_100000_ranges_become_1000(built):
    output = cargo(f"{TESTS} a_large_cluster_settles", SEAM_FULL=1)
    assert "ok. 1 passed" in output
