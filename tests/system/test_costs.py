"""Counts instructions and allocations. Unlike times, these are the same on a busy machine."""

import pytest

from .support.cargo import check
from .support.paths import PROGRAMS


@pytest.mark.needs("valgrind", "optimized")
@pytest.mark.reads(PROGRAMS / "costs")
def test_an_append_costs_no_more_than_recorded():
    check(PROGRAMS / "costs")
