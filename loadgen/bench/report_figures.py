"""Turns the reports of `loadgen bench` and `loadgen roll` into figures."""

from loadgen.bench.harness import LOWER, Figure
from tests.system.support.reports import is_about_records, verified_report

RANKS = ("p50", "p99")
# These claims of loadgen/src/report/roll_claims.rs compare rolls with placebo windows.
PLACEBO_CLAIMS = ("append_roll_not_felt", "tail_roll_not_felt",
                  "anticipatory_boundary_does_not_grow")


def ack_ms(report):
    return {rank: report["bench"]["append"][f"{rank}_us"] / 1000 for rank in RANKS}


def gentle_ack_ms(name, duration_s, flags=""):
    """Returns the ack latencies of a new topic at 1,000 appends a second, by rank."""
    line = f"bench --window 0 --rate 1000 --duration-s {duration_s} {flags}"
    return ack_ms(verified_report(name, line))


def pause_figures(place, run):
    """Yields the medians of the longest pauses for one entry of a report's `runs`."""
    for side, events in [("append", "acks"), ("tail", "deliveries")]:
        ours = run["modes"]["anticipatory"]["silence"][side]
        reactive = run["modes"]["reactive"]["silence"][side]
        name = f"{place}: pause of {events}"
        yield Figure(f"{name} at a roll", ours["boundary"]["p50_us"] / 1000, "ms", better=LOWER)
        yield Figure(f"{name} in a placebo window", ours["placebo"]["p50_us"] / 1000, "ms")
        yield Figure(f"{name} at a reactive roll", reactive["boundary"]["p50_us"] / 1000, "ms")


def claim_figures(place, run, claims):
    """Yields 1 for each claim about time that holds, and 0 for each that does not.

    An inconclusive claim is a miss. Only a refuted placebo claim shows that a roll is felt."""
    for claim in claims:
        if not claim["holds"]:
            outcome = "is inconclusive" if claim["inconclusive"] else "is refuted"
            print(f"{place}: {claim['name']} {outcome}: {claim['evidence']}")
        if not is_about_records(claim):
            yield Figure(f"{place}: {claim['name']}", int(claim["holds"]), at_least=1)
    placebo = [it for it in claims if it["name"] in PLACEBO_CLAIMS]
    assert placebo, "the report compares no rolls with placebo windows"
    # If most rolls stall, too few placebo windows fit between them. That excuses nothing.
    ours = run["modes"]["anticipatory"]
    stalls = ours["appends_waited_for_roll"] > 0 and ours["rolls_not_ready"] > ours["rolls"] / 2
    refuted = sum(stalls or not it["inconclusive"] for it in placebo if not it["holds"])
    yield Figure(f"{place}: refuted placebo claims", refuted, at_most=0, required=True)
