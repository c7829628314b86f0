"""Puts the same loads on Seamlog and on Kafka, alternately, with and without TLS."""

import contextlib
import shutil
import time
from pathlib import Path
from statistics import median

from loadgen.bench.harness import Figure, Option, benchmark

from . import report
from .client import Client
from .loads import LOADS, READ_ALONE, READ_BESIDE, Loads
from .systems import SYSTEMS, start

OPTIONS = {
    "samples": Option(3, "how often it measures each system"),
    "warm_s": Option(300, "the least time for which each Kafka runs under load first"),
    "mib": Option(1024, "how much the large loads write and read"),
    "seconds": Option(10, "how long it measures latencies and commits"),
    "partitions": Option(101, "how many partitions the load `partitions` has"),
    "loads": Option(tuple(LOADS), "the loads to run", choices=tuple(LOADS)),
    "systems": Option(("seamlog", "kafka", "kafka-tuned"), "the columns", choices=SYSTEMS),
}
# The JVM compiles the code that runs often, so many small rounds warm it better than a large one.
WARM_MIB = 256


@benchmark(minutes=25, runs=1, needs=["kafka", "optimized"], **OPTIONS)
def compare(**options):
    """Drives Seamlog and Kafka with Kafka's own benchmarks.

    It writes table.md and compare.svg, which docs/reference/performance.md shows and explains.
    `kafka-tuned` runs only the loads that its settings change, and `kafka-synced` syncs each
    append. The machine needs 12 GiB of memory plus three times --mib. If the JIT compilers take
    over a tenth of Kafka's CPU time, its brokers are still cold: raise --warm-s."""
    yield from measure(encrypted=False, **options)


@benchmark(minutes=25, runs=1, needs=["kafka", "openssl", "optimized"], **OPTIONS)
def compare_tls(**options):
    """Runs `compare` with TLS on all connections.

    It first checks that each listener of the routers, brokers and controllers refuses plaintext."""
    yield from measure(encrypted=True, **options)


def measure(encrypted, samples, warm_s, loads, systems, **sizes):
    assert min(samples, *sizes.values()) > 0, "each count and size must be above 0"
    needed_mib = 12 * sizes["mib"] + 8192
    assert shutil.disk_usage(".").free >= needed_mib << 20, (
        f"the run needs {needed_mib} MiB on this disk: free them, or lower --mib")
    results = {}
    with contextlib.ExitStack() as stack:
        started = start(stack, systems, loads, encrypted)
        seamlog = started.get("seamlog")
        clients = [stack.enter_context(Client(it)) for it in ["writer", "reader"]]
        warm_up(started, clients, sizes, warm_s)
        for system in rotated(list(started.values()), samples):
            cpu_s = system.cpu_s()
            jit_s = system.jit_s()
            for row, value in Loads(system, *clients, **sizes).run():
                results.setdefault(row, {}).setdefault(system, []).append(value)
                yield Figure(f"{system.name}: {row.name}", value, row.unit,
                             better=row.better if system is seamlog else None)
            if system is not seamlog:
                share = (system.jit_s() - jit_s) / (system.cpu_s() - cpu_s)
                yield Figure(f"{system.name}: JIT compilers' share of CPU", 100 * share, "%")
    Path("table.md").write_text(report.table(results, started.values()))
    Path("compare.svg").write_text(report.picture(results))
    print(f"The files table.md and compare.svg are in {Path.cwd()}.")
    if seamlog:
        yield from goals(results, seamlog, started.get("kafka"), encrypted)


def warm_up(systems, clients, sizes, warm_s):
    """Seamlog has no code to compile, so it gets only one round."""
    small = sizes | {"mib": min(sizes["mib"], WARM_MIB)}
    for word, system in systems.items():
        deadline = time.monotonic() + warm_s
        while time.monotonic() < deadline:
            print(f"{system.name}: a round that does not count")
            list(Loads(system, *clients, **small).run())
            if word == "seamlog":
                break


def rotated(systems, samples):
    """Yields each system once for each sample. Each sample begins with another one."""
    for sample in range(samples):
        for index in range(len(systems)):
            yield systems[(sample + index) % len(systems)]


def goals(results, seamlog, kafka, encrypted):
    for row, cells in results.items():
        if row.goal and kafka and (encrypted or not row.goal_needs_tls):
            ratio = median(cells[seamlog]) / median(cells[kafka])
            yield Figure(f"Seamlog / Kafka: {row.name}", ratio, at_least=row.goal)
    if READ_ALONE in results and READ_BESIDE in results:
        for alone, beside in zip(results[READ_ALONE][seamlog], results[READ_BESIDE][seamlog]):
            yield Figure("Seamlog: old records beside appends / alone", beside / alone,
                         at_least=0.5, by_median=True)
