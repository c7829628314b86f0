"""Measures transactions at their limits, on a router of 256 MiB."""

from loadgen.bench.harness import HIGHER, LOWER, Figure, Option, benchmark
from tests.system.support.counters import peak_mib
from tests.system.support.limits.small_router import (
    LIMIT_MIB,
    flood_of_ids,
    huge_transaction,
    small_router,
)

ENDINGS = ("abort", "commit")


@benchmark(minutes=6, runs=1,
           endings=Option(ENDINGS, "how the transaction ends", ENDINGS),
           mib=Option(1024, "how much the transaction writes"),
           readers=Option(1000, "how many readers wait, each for one of ten partitions"))
def transaction_size(endings, mib, readers):
    """1,000 readers behind a transaction of 1 GiB.

    The router has 256 MiB. The benchmark needs 2 GiB of memory and 4 GiB of disk."""
    for ending in endings:
        with small_router() as (cluster, producer):
            write_s, read_s = huge_transaction(cluster, producer, ending, mib, readers)
            yield Figure(f"{ending}: writing", write_s, "s", better=LOWER)
            yield Figure(f"{ending}: then until all have read", read_s, "s", better=LOWER)
            yield memory(f"{ending}: the router's peak", cluster)


@benchmark(minutes=3, runs=1, needs=["kcat"], ids=Option(1_000_000, "how many ids it uses"))
def transaction_ids(ids):
    """A million transactional ids on a router of 256 MiB."""
    with small_router() as (cluster, producer):
        yield Figure("new ids a second", flood_of_ids(cluster, producer, ids), better=HIGHER)
        yield Figure("ids that stay", len(cluster.json("txn list --all")))
        yield memory("the router's peak", cluster)


def memory(name, cluster):
    return Figure(name, peak_mib(cluster.processes("router")), "MiB", at_most=LIMIT_MIB)
