"""Tests the pages of a large cluster. `deploy/bench console` measures them."""

import pytest

from ..support.console.scale import PAGES, populate


@pytest.mark.slow
@pytest.mark.needs("chromium", "optimized")
def test_each_page_shows_its_figures_at_10000_ranges(tab, cluster):
    populate(cluster, topics=40)
    for place, part in PAGES.items():
        tab.open(place)
        tab.sees(part)
        tab.sees_no(".notice")
