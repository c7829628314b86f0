"""A router of 256 MiB stays within its memory and evicts nobody, which `small_router` checks."""

import pytest

from ..support.limits.small_router import flood_of_ids, huge_transaction, small_router

pytestmark = [pytest.mark.slow, pytest.mark.needs("optimized"), pytest.mark.timeout(3600)]


@pytest.mark.parametrize("ending", ["abort", "commit"])
def test_a_thousand_readers_get_all_or_nothing_of_a_huge_transaction(ending):
    with small_router() as (cluster, producer):
        huge_transaction(cluster, producer, ending, mib=1024, readers=1000)


@pytest.mark.needs("kcat")
def test_an_open_transaction_outlives_a_million_new_ids():
    with small_router() as (cluster, producer):
        flood_of_ids(cluster, producer, 1_000_000)
        assert cluster.json("txn list --all")
