"""Makes a crowd: many ranges that get their first record together, and then roll by age."""

import json
import time

from ..counters import total

TOPIC_RANGES = 1000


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


def count_rolls(nodes):
    return total(nodes, "segd_switched_total")
