"""Sends the same random requests to Seamlog and to Apache Kafka, and compares each answer.

A seed decides a sequence of steps, which come from records.py, commits.py and admin.py. The last
is that of compaction.py. Every field of every answer must agree, except where differences.py names
the difference.
"""

import os
import re
import traceback
from collections import Counter
from functools import partial
from pathlib import Path

import brokers
from cluster import Cluster
from rig import HERE, check, java

from . import admin, commits, compaction, records, transactions
from .differences import DIFFERENCES
from .sequence import Diverged, Sequence
from .server import Server

SEEDS, STEPS_OF_A_SEED = "1-20", 200
STEPS = records.STEPS | commits.STEPS | admin.STEPS
# Kafka's retention and balancing act at times that no seed decides, so they stay off.
KAFKA_SETTINGS = """\
log.retention.check.interval.ms=86400000
log.cleaner.backoff.ms=200
log.cleaner.dedupe.buffer.size=16777216
offsets.retention.check.interval.ms=86400000
auto.leader.rebalance.enable=false
num.partitions=4
default.replication.factor=3
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
group.initial.rebalance.delay.ms=0
replica.fetch.wait.max.ms=200
replica.fetch.backoff.ms=200
"""
# The sequences leave these requests to the tests with real clients.
NOT_COMPARED = {"ApiVersions", "FindCoordinator", "DescribeCluster", "SaslHandshake",
                "SaslAuthenticate", "CreateAcls", "DescribeAcls", "DeleteAcls"}


def seeds(text):
    for word in text.split():
        first, _, last = word.partition("-")
        yield from range(int(first), int(last or first) + 1)


def run_seed(seed, cluster, ours, kafka):
    """Runs and judges one sequence. Returns the counts of its requests and named differences."""
    run = Sequence(seed, cluster, ours, kafka)
    try:
        for step in run.random.choices(list(STEPS), STEPS.values(), k=STEPS_OF_A_SEED):
            run.take(step if run.topics() else admin.create_topics)
        run.take(records.read_everything)
        run.take(compaction.compact)
        run.take(transactions.transact)
    except Diverged:
        run.note("The two servers now hold different things, so the sequence ends.")
    except Exception:
        run.fail("the step", traceback.format_exc())
    Path(f"seed-{seed}.log").write_text("\n".join(run.lines) + "\n")
    check(f"seed {seed} gets Kafka's answers", not run.faults, run.report())
    admin.clean_up(run)
    return run.counts


def sequences():
    chosen = os.environ.get("SEEDS")
    # Topics have more replicas than there are routers, which tools must not notice.
    with (brokers.running(partial(java, heap="384m"), KAFKA_SETTINGS) as address,
          Cluster("--metad 1 --segd 3 --router 2") as cluster):
        cluster.seam("acl add --principal User:ANONYMOUS --operation all --cluster")
        ours, kafka, counts = Server(cluster.bootstrap), Server(address), Counter()
        for seed in seeds(chosen or SEEDS):
            counts += run_seed(seed, cluster, ours, kafka)
    print(f"The test has compared {sum(counts[it] for it in ours.versions)} answers, and "
          f"{counts['kept records']} records of compacted topics.")
    if not chosen:
        missed = set(ours.versions) - set(counts) - NOT_COMPARED
        check("the seeds send each request that routers offer", not missed, missed)
        for name in DIFFERENCES:
            check(f"the difference `{name}` still exists", counts[name], f"{counts[name]} times")


def page():
    text = (HERE.parent.parent / "docs/reference/kafka.md").read_text()
    section = text.partition("\n## Answers that differ\n")[2].partition("\n## ")[0]
    rows = dict(re.findall(r"(?m)^\| `(.+?)` \| (.*) \|$", section))
    for name, explains in DIFFERENCES.items():
        words = " ".join(explains.__doc__.split())
        agrees = rows.pop(name, None) == words
        check(f"the page describes `{name}` as the list does", agrees,
              "" if agrees else f"its row must be\n| `{name}` | {words} |")
    check("the page's table has no other row", not rows, ", ".join(rows))
