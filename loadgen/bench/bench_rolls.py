"""Measures whether clients feel a roll."""

import os
from concurrent.futures import ThreadPoolExecutor

from loadgen.bench.harness import Figure, Option, benchmark
from loadgen.bench.report_figures import claim_figures, pause_figures
from tests.system.support.cluster import Cluster
from tests.system.support.processes import until
from tests.system.support.reports import verified_report


@benchmark(minutes=20, runs=1,
           rtt_ms=Option(("0", "20", "60"), "the round trips to metad"),
           count=Option(100, "how many rolls of each kind it measures at each round trip"),
           no_anticipation=Option(False, "makes all rolls reactive, so that you see it fail"))
def rolls(rtt_ms, count, no_anticipation):
    """300 rolls against placebo windows, with metad near and far.

    It runs `loadgen roll` on the demo's cluster, and shows each claim as 1 if it holds. It fails
    for a wrong record, and if the run refutes a claim that rolls are like placebo windows. A claim
    that a busy machine leaves inconclusive is a miss. The page roll.html has the pictures."""
    with Cluster("--metad 3 --segd 5 --router 2") as cluster:
        os.sync()
        line = f"roll --rtt-ms {','.join(rtt_ms)} --rolls {count} --html roll.html"
        measuring = ThreadPoolExecutor().submit(verified_report, "roll", line)
        if no_anticipation:
            switch_anticipation_off(cluster)
        report = measuring.result()
    late = report["environment"]["generator_late_share"]
    yield Figure("records that the generator sent late", 100 * late, "%", at_most=1)
    for run in report["runs"]:
        place = f"metad at {run['metad_rtt_ms']} ms"
        claims = [it for it in report["claims"] if it["metad_rtt_ms"] == run["metad_rtt_ms"]]
        yield from pause_figures(place, run)
        yield from claim_figures(place, run, claims)


def switch_anticipation_off(cluster):
    def names():
        return [it["name"] for it in cluster.json("topic list") if "anticipatory" in it["name"]]

    until("the anticipatory topic", names)
    cluster.seam("topic alter --anticipation off", *names())
