"""Measures acks beside a crowd of rolls. The script `crowd` starts this file.

No range rolls in the first quarter of its age. The placebo is the end of that time, so it has the
same ranges, records and beats as the time with rolls.
"""

import argparse
import json
import re
import sys
import time
from statistics import median
from urllib.request import urlopen

from cluster import Cluster
from network import loadgen
from results import Results, enter_folder, number, positive
from rig import check, tally

TOPIC_RANGES = 1000
BLOCK_S = 8
# A block also creates its topic, settles, and reads its records back.
BLOCK_TOTAL_S = BLOCK_S + 2
# The first rolls are announced just after this share of the age, and switch at a quarter.
PLACEBO_END = 0.22
ROLLS, P99 = "rolls a second", "ack at 1,000 appends a second, p99 ms"


def rolls(nodes):
    pages = (urlopen(f"http://{it['metrics']}/metrics").read().decode() for it in nodes)
    return sum(int(re.search(r"^segd_switched_total (\d+)", it, re.MULTILINE)[1]) for it in pages)


def block(nodes, name):
    before, began = rolls(nodes), time.monotonic()
    flags = f"--window 0 --rate 1000 --duration-s {BLOCK_S} --segment-bytes 1GiB"
    acks = loadgen(name, f"bench {flags}")["bench"]["append"]
    yield ROLLS, (rolls(nodes) - before) / (time.monotonic() - began)
    yield "ack at 1,000 appends a second, p50 ms", acks["p50_us"] / 1000
    yield P99, acks["p99_us"] / 1000


def make_crowd(cluster, ranges, age_s):
    """Gives each range its record, and returns the times before the first and after the last."""
    topics = {f"crowd-{first}": min(TOPIC_RANGES, ranges - first)
              for first in range(0, ranges, TOPIC_RANGES)}
    for topic, count in topics.items():
        cluster.seam(f"topic create {topic} --ranges {count} --max-age {age_s}s")
    cluster.seam("status --wait 2m")
    began = time.monotonic()
    for topic, count in topics.items():
        lines = (json.dumps({"range": it, "value": "x"}) + "\n" for it in range(count))
        cluster.seam(f"produce {topic} --input json", stdin="".join(lines))
    return began, time.monotonic()


def main():
    parser = argparse.ArgumentParser("tests/speed/crowd", allow_abbrev=False)
    parser.add_argument("--ranges", type=positive, default=10_000)
    parser.add_argument("--age-s", type=positive, default=3600)
    parser.add_argument("--turns", type=positive, default=5)
    parser.add_argument("--set", action="append", default=[])
    options = parser.parse_args()
    placebo_s = options.turns * BLOCK_TOTAL_S
    if PLACEBO_END * options.age_s < placebo_s + 10:
        return "The placebo does not fit before the first rolls: raise --age-s, or lower --turns."
    enter_folder()
    results = Results(["placebo", "with rolls"])
    with Cluster("--metad 3 --segd 3 --router 1", settings=options.set) as cluster:
        first, last = make_crowd(cluster, options.ranges, options.age_s)
        starts = [first + PLACEBO_END * options.age_s - placebo_s, last + options.age_s / 4]
        nodes = cluster.processes("segd")
        for column, start in zip(results.columns, starts):
            wait_s = max(0, start - time.monotonic())
            print(f"The turns of the column `{column}` start in {wait_s:.0f} s.")
            time.sleep(wait_s)
            for turn in range(options.turns):
                results.add(column, block(nodes, f"{column.split()[-1]}-{turn + 1}"))
    results.show()
    (calm, crowded), (usual_ms, found_ms) = (
        map(median, results.rows[it].values()) for it in [ROLLS, P99])
    check("the ranges rolled after the placebo, at no less than their mean rate",
          calm == 0 and crowded >= 0.8 * options.ranges / options.age_s,
          f"{number(calm)} and then {number(crowded)} a second")
    check("the rolls at most double the p99", found_ms <= 2 * usual_ms,
          f"{number(found_ms)} against {number(usual_ms)} ms")
    print(f"{tally[True]} passed, {tally[False]} failed")
    return int(tally[False] > 0)


if __name__ == "__main__":
    sys.exit(main())
