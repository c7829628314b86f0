"""Each input has its outputs exactly once, while two faults overlap again and again.

A copier reads a few records in each transaction. For the one at OFFSET in PARTITION it writes
`PARTITION OFFSET ATTEMPT` to the partitions OFFSET and OFFSET + 1, modulo 4. It has short timeouts,
and aborts at random. It prints `committed ATTEMPT`, `aborted ATTEMPT` or `restarted ERROR`.
"""

import collections
import contextlib
import random
import sys
import time

import pytest

from ..support.cargo import FULL
from ..support.cluster import Cluster
from ..support.kafka.clients import CLIENTS, compile_java, java, numbers
from ..support.paths import PROGRAMS
from ..support.processes import Background, attempt, run, until
from .variants import needing

PARTITIONS = 4
DURATION_S = 600 if FULL else 60
FAULTS = ("kill {}", "pause {}", "cut {}", "cut {} --from client --way in",
          "cut {} --from client --way out", "cut {} --from segd", "cut {} --from metad")
INSIDE = [PROGRAMS / "seam", "dev", "exec", "--"]


def copiers(client, bootstrap):
    """Returns their commands. Kafka's share a group, and the SDK commits only without members."""
    if client == "sdk":
        return [[PROGRAMS / "sdk-copier", "input", "output", "copiers", "a"]]
    client, _, protocol = client.partition("-")
    if client == "java":
        compile_java(CLIENTS / "Copier.java")
    program = java("Copier") if client == "java" else [sys.executable, CLIENTS / "copier.py"]
    return [[*program, bootstrap, "input", "output", "copiers", name, protocol or "classic"]
            for name in "ab"]


def overlap_two_faults(cluster):
    # Routers come twice, because they hold the clients' late requests.
    names = [it["name"] for it in cluster.processes() + cluster.processes("router")]
    first = random.choice(names)
    faults = {it: random.choice(FAULTS)
              for it in [first, random.choice([it for it in names if it != first])]}
    for name, fault in faults.items():
        print(time.strftime("%T"), fault.format(name))
        cluster.seam(f"dev {fault.format(name)}")
        time.sleep(random.uniform(0.5, 4))
    cluster.seam("dev heal")
    for name, fault in faults.items():
        if remedy := {"kill {}": "restart", "pause {}": "resume"}.get(fault):
            cluster.seam(f"dev {remedy} {name}")


def check(lines, fates, committed):
    """Takes the lines of a reader, each attempt's fate, and the offsets that the group has."""
    places, last = collections.defaultdict(list), {}
    for line in lines:
        target, source, offset, name = line.split()
        target, source, offset = int(target), int(source), int(offset)
        assert fates.get(name) != "aborted", f"a reader has an aborted record: {line}"
        assert last.get((source, target), -1) < offset, f"doubled or out of order: {line}"
        last[source, target] = offset
        places[source, offset].append((target, name))
    for (source, offset), found in places.items():
        due = [(it % PARTITIONS, found[0][1]) for it in [offset, offset + 1]]
        assert sorted(found) == sorted(due), f"the input {source}:{offset} has {found}"
    due = {(source, it) for source, end in enumerate(committed) for it in range(end or 0)}
    assert set(places) == due, f"the offsets {committed} differ at {sorted(due ^ set(places))[:9]}"
    seen = {found[0][1] for found in places.values()}
    lost = [name for name, fate in fates.items() if fate == "committed" and name not in seen]
    assert not lost, f"these commits have no records: {lost[:9]}"


@pytest.mark.parametrize("lines", [
    ["0 0 0 a"], ["0 0 0 a", "1 0 0 b"], ["0 0 0 x", "1 0 0 x"], ["0 0 0 b", "1 0 0 b"],
    ["0 0 0 a", "1 0 0 a", "1 0 0 a"], ["0 0 0 a", "1 0 0 a", "1 0 1 b", "2 0 1 b"], [],
], ids=["torn", "mixed", "aborted", "lost", "doubled", "beyond-the-offset", "skipped"])
def test_the_checker_finds(lines):
    fates = {"a": "committed", "x": "aborted"}
    check(["0 0 0 a", "1 0 0 a"], fates, [1])
    with pytest.raises(AssertionError):
        check(lines, fates, [1])


@pytest.mark.slow
@pytest.mark.needs("root", "ip", "nft", "kcat", "optimized")
@pytest.mark.reads(PROGRAMS / "sdk-copier")
@pytest.mark.parametrize("client", ["librdkafka", "librdkafka-consumer", needing("java", "kafka"),
                                    needing("java-consumer", "kafka"), "sdk"])
def test_each_input_has_its_outputs_once(start, client):
    cluster = start(Cluster("--netns --metad 3 --segd 4 --router 3",
                            settings=["router.kafka.session_timeout_ms=10000"]))
    kcat = [*INSIDE, "kcat", "-b", cluster.bootstrap]
    reader = [*kcat, "-C", "-t", "output", "-o", "beginning", "-q", "-m60", "-f", "%p %s\n"]
    for topic in "input", "output":
        cluster.seam(f"topic create {topic} --ranges {PARTITIONS}")
    for partition in range(PARTITIONS):
        run(*kcat, "-P", "-t", "input", "-p", partition, "-Xbatch.num.messages=20",
            stdin=numbers(150 * DURATION_S))
    follower = start(Background("follower", *reader, "-uE"))

    with contextlib.ExitStack() as stack:
        running = [stack.enter_context(Background(f"copier-{n}", *INSIDE, *command))
                   for n, command in enumerate(copiers(client, cluster.bootstrap))]

        def commits():
            return sum(line.startswith("committed") for it in running for line in it.lines())

        def until_more_commits():
            before = commits()
            running[0].until("more commits", lambda: commits() > before + 20, timeout_s=180)

        until_more_commits()
        ends_at, rounds = time.monotonic() + DURATION_S, 0
        while time.monotonic() < ends_at:
            overlap_two_faults(cluster)
            rounds += 1
            attempt(PROGRAMS / "seam", "roll", "--no-wait", random.choice(["output", "seam.txn"]))
            until_more_commits()
        assert all(it.runs() for it in running)

    until("the end of all transactions", lambda: not cluster.json("txn list"))
    said = [line.split(maxsplit=1) for it in running for line in it.lines()]
    ranges = cluster.json("group describe copiers")["topics"][0]["ranges"]
    committed = [it["committed"] for it in ranges]
    # A late batch holds the readers back until a router has aborted it.
    with contextlib.suppress(AssertionError):
        until("the follower", lambda: len(follower.lines()) >= 2 * sum(filter(None, committed)))
    counts = collections.Counter(fate for fate, _ in said)
    print(f"{rounds} pairs of faults; {dict(counts)}; the offsets are {committed}")
    assert counts["aborted"]
    for lines in follower.lines(), run(*reader, "-e").splitlines():
        check(lines, {name: fate for fate, name in said}, committed)
