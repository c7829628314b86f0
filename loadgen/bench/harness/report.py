"""Shows a benchmark's figures as a Markdown table and as JSON. No I/O."""

import dataclasses
import math
from statistics import median

from .figures import number, spread


def result(series):
    """Returns the words that say how the figure compares with its goal and the earlier build."""
    if not series.samples:
        return ["not measured"]
    words = []
    if series.missed:
        words.append("ROLL FELT" if series.figure.required else "MISS")
    elif series.figure.goal:
        words.append("met")
    if series.regressed:
        words.append("REGRESSION")
    elif series.earlier and series.figure.direction and not series.comparable:
        words.append("too few samples to compare")
    if series.price:
        words.append(f"an ADR allows {series.price:.0%}")
    return words


def ratio(series):
    if series.samples and series.earlier and median(series.earlier):
        return median(series.samples) / median(series.earlier)


def markdown(table):
    rows = [["figure", "median (lowest to highest)", "earlier build", "ratio", "goal", "result"]]
    for it in table:
        figure = it.figure
        rows.append([
            ", ".join(filter(None, [figure.name, figure.unit])),
            *(spread(values) if values else "" for values in [it.samples, it.earlier]),
            "" if ratio(it) is None else number(ratio(it)),
            f"median {figure.goal}" if figure.goal and figure.by_median else figure.goal,
            ", ".join(result(it))])
    columns = [[title, "---", *cells] for title, *cells in zip(*rows) if any(cells)]
    padded = [[cell.ljust(max(map(len, it))) for cell in it] for it in columns]
    return "".join(f"| {' | '.join(row)} |\n" for row in zip(*padded))


def as_json(series):
    fields = dataclasses.asdict(series.figure)
    del fields["value"]
    return fields | {"better": series.figure.direction, "this": summary(series.samples),
                     "earlier": summary(series.earlier), "price": series.price,
                     "missed": series.missed, "regressed": series.regressed}


def summary(values):
    if values:
        return {"median": finite(median(values)), "lowest": finite(min(values)),
                "highest": finite(max(values)), "samples": list(map(finite, values))}


def finite(value):
    """JSON has no infinity, which a benchmark yields for an event that never came."""
    return value if math.isfinite(value) else None
