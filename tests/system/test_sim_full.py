"""The simulator that also runs QUIC, TLS and Raft."""

import pytest

from .support.cargo import rust_tests
from .support.paths import TARGET


@pytest.mark.slow
@pytest.mark.reads(TARGET / "sim/sim-full")
@pytest.mark.parametrize("test", [it.param() for it in rust_tests("sim-full")])
def test_simulation(test):
    test.run()
