"""Measures the console at 10,000 ranges."""

import os
import time
from pathlib import Path

from loadgen.bench.harness import Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.console.browser import TIMEOUT_MS, console_tab
from tests.system.support.console.scale import PAGES, RANGES, populate

# This gives the milliseconds from the start of the navigation to the first frame with an element.
SHOWN_AFTER_MS = """async ([selector, timeoutMs]) => {
  while (!document.querySelector(selector)) {
    if (performance.now() > timeoutMs) throw new Error(`the page shows no ${selector}`);
    await new Promise(requestAnimationFrame);
  }
  return performance.now();
}"""


@benchmark(minutes=8, runs=1, needs=["chromium"],
           topics=Option(40, f"how many topics of {RANGES} ranges it creates"),
           seconds=Option(30, "how long each measurement of the CPU takes"))
def console(topics, seconds):
    """How soon a page is there, and what it costs the services.

    A page's cost is the CPU use of metad, segd and the routers while it is open, less the mean of
    that before and after. A comparison with an earlier build needs --runs 3."""
    with Cluster("--segd 3") as cluster:
        populate(cluster, topics)
        # The nodes still write the files of the new segments.
        time.sleep(seconds)
        with console_tab(cluster) as tab:
            yield from costs(cluster, tab, seconds)
        with console_tab(cluster) as tab:
            yield from first_pages(cluster, tab)


def costs(cluster, tab, seconds):
    before = cpu_percent(cluster, seconds)
    for place, part in PAGES.items():
        tab.open(place)
        tab.sees(part)
        during = cpu_percent(cluster, seconds)
        notices = tab.texts(".notice")
        assert not notices, f"the page {place} says {notices}"
        tab.leave()
        after = cpu_percent(cluster, seconds)
        yield Figure(f"CPU for an open page: {place.partition('?')[0]}",
                     during - (before + after) / 2, "% of a core", at_most=5)
        before = after


def first_pages(cluster, tab):
    for place, part in list(PAGES.items())[:3]:
        tab.leave()
        tab.open(place, cluster.json("dev restart console")["console"])
        yield Figure(f"first page of a new console: {place.partition('?')[0]}",
                     tab.page.evaluate(SHOWN_AFTER_MS, [part, TIMEOUT_MS]), "ms", at_most=1000)


def cpu_percent(cluster, seconds):
    """Returns how much of one core the services use during the next seconds."""
    stats = [Path(f"/proc/{it['pid']}/stat") for it in cluster.processes() if it["addr"]]

    def used_s():
        ticks = sum(int(field) for it in stats for field in it.read_text().split()[13:15])
        return ticks / os.sysconf("SC_CLK_TCK")

    before = used_s()
    time.sleep(seconds)
    return 100 * (used_s() - before) / seconds
