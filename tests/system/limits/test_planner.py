"""The real planner among modelled nodes, at a size that needs optimized code."""

import pytest

from ..support.cargo import cargo


@pytest.mark.slow
@pytest.mark.reads("metad/core", "proto/wire")
def test_the_moves_end_when_750_nodes_with_100000_ranges_become_1000():
    output = cargo("test --release -p metad-core --test it a_large_cluster_settles", SEAM_FULL=1)
    assert "ok. 1 passed" in output
