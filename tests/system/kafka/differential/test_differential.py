"""Runs the sequences, and compares the list of differences with the reference."""

import os
import re
import traceback
from collections import Counter
from functools import partial
from pathlib import Path

import pytest

from ...support.cluster import Cluster
from ...support.kafka import brokers
from ...support.kafka.clients import java
from ...support.paths import ROOT
from . import admin, commits, compaction, records, transactions
from .differences import DIFFERENCES
from .sequence import Diverged, Sequence
from .server import Server

REFERENCE = "docs/reference/kafka.md"
STEPS_OF_A_SEED = 200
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


CHOSEN_SEEDS = list(seeds(os.environ.get("SEEDS", "")))
SEEDS = CHOSEN_SEEDS or range(1, 21)


def run_seed(seed, cluster, ours, kafka):
    """Runs one sequence, prints its faults, and returns it."""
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
    if run.faults:
        print(f"Seed {seed} differs from Kafka:{run.report()}")
    admin.clean_up(run)
    return run


@pytest.mark.slow
@pytest.mark.needs("kafka")
@pytest.mark.timeout(600 + 180 * len(SEEDS))
def test_random_requests_get_kafkas_answers():
    # Topics have more replicas than there are routers, which tools must not notice.
    with (brokers.running(partial(java, heap="384m"), KAFKA_SETTINGS) as address,
          Cluster("--metad 1 --segd 3 --router 2") as cluster):
        cluster.seam("acl add --principal User:ANONYMOUS --operation all --cluster")
        ours, kafka = Server(cluster.bootstrap), Server(address)
        counts = Counter()
        failed_seeds = []
        for seed in SEEDS:
            run = run_seed(seed, cluster, ours, kafka)
            counts += run.counts
            if run.faults:
                failed_seeds.append(seed)
    print(f"The test has compared {sum(counts[it] for it in ours.versions)} answers, and "
          f"{counts['kept records']} records of compacted topics.")
    assert not failed_seeds
    if not CHOSEN_SEEDS:
        missed = set(ours.versions) - set(counts) - NOT_COMPARED
        assert not missed, "routers offer requests that no seed sends"
        gone = [it for it in DIFFERENCES if not counts[it]]
        assert not gone, "these differences no longer occur"


@pytest.mark.short
@pytest.mark.reads(REFERENCE)
def test_the_reference_lists_exactly_the_allowed_differences():
    text = (ROOT / REFERENCE).read_text()
    section = text.partition("\n## Answers that differ\n")[2].partition("\n## ")[0]
    rows = dict(re.findall(r"(?m)^\| `(.+?)` \| (.*) \|$", section))
    for name, explains in DIFFERENCES.items():
        words = " ".join(explains.__doc__.split())
        assert rows.pop(name, None) == words, f"the row must be\n| `{name}` | {words} |"
    assert not rows, "the table has rows that the list lacks"
