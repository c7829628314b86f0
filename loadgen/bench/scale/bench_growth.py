"""Measures how soon a running load catches up with the same load on a fresh cluster."""

import itertools
import time

from loadgen.bench.harness import HIGHER, Figure, Option, benchmark
from tests.system.support.limits.limited import crowded, for_load
from tests.system.support.writers import sleep_until, steady_rate, writing

from .cases import CASES, CLIENT_CHOICE, IN_FLIGHT_MIB, NEEDS
from .timeline import AHEAD_S, BEFORE_S, SHARE_OF_FRESH, WARM_S, Timeline


@benchmark(minutes=45, needs=NEEDS, clients=CLIENT_CHOICE,
           cases=Option(tuple(CASES), "what happens to the cluster", tuple(CASES)),
           quiet_s=Option(60, "how long nothing should move afterwards; 0 leaves that out",
                          zero=True))
def scale(cases, clients, quiet_s):
    """How soon new nodes and routers carry load.

    grow      24 ranges keep 3 MiB in flight, and 3 nodes become 9
    skew      three of 36 topics on 9 nodes become busy, and they share a primary
    routers   under the load of `grow`, 1 router becomes 3

    Each node has a tenth of a core, or each router a twentieth. The fresh rate is that of the same
    load on a new cluster of the final size. A load has caught up when its last 3 s and its next
    10 s both reach 80 % of that rate. The time counts from the start of `seam dev scale`. A load
    that never catches up shows the whole observed time, which is 12 s above the goal.

    With `--set metad.balance=false`, `grow` must miss its goals. The benchmark needs 15 GiB of
    disk."""
    for name, client in itertools.product(cases, clients):
        case = CASES[name]
        label = f"{name}-{client}"
        timeline = yield from running(case, label, client, quiet_s)
        yield from figures(case, label, timeline, fresh_rate(case, label, client))
        seconds = (timeline.start + n for n in range(round(timeline.end - timeline.start)))
        print("MiB in each second:", *(round(timeline.load.rate(it, it + 1)) for it in seconds))
        print("Seconds of the moves:", *(f"{it:.1f}" for it in timeline.move_times()))


def running(case, label, client, quiet_s):
    """Lets the case happen under load, and returns its timeline."""
    with case.cluster(label, case.many if case.skewed else case.few) as cluster:
        if case.skewed:
            topics = cluster.new_topics(36, ranges=1)
            busy = crowded(cluster, topics)
            # The heads and metad's leader shall be as old as in the other cases.
            time.sleep(WARM_S + BEFORE_S)
        else:
            busy = topics = cluster.new_topics(1, ranges=24)
        with writing(cluster, client, busy, IN_FLIGHT_MIB) as load:
            start = load.began
            if not case.skewed:
                start += WARM_S + BEFORE_S
                sleep_until(start)
                cluster.scale(case.many)
                print(f"The new processes are ready after {time.time() - start:.1f} s.")
            end = start + case.goal_s + AHEAD_S + 2
            sleep_until(end)
            earlier = len(for_load(cluster.rolls(topics)))
            time.sleep(quiet_s)
            heads = len(for_load(cluster.rolls(topics))) - earlier
        timeline = Timeline(load, start, end, cluster.rolls(topics))
        cluster.read_back(busy)
    if quiet_s:
        clients = sum(it > end for it in load.router_moves)
        yield Figure(f"{label}: late moves of heads and clients", heads + clients, at_most=0)
    return timeline


def fresh_rate(case, label, client):
    with case.cluster(f"{label}-fresh", case.many) as cluster:
        topics = cluster.new_topics(3, 1) if case.skewed else cluster.new_topics(1, 24)
        # SDK clients start at random routers, and take a while to even out.
        warm_s = 15 if (case.role, client) == ("router", "sdk") else WARM_S
        rate = steady_rate(cluster, client, topics, IN_FLIGHT_MIB, warm_s=warm_s)
        cluster.read_back(topics)
    return rate


def figures(case, label, timeline, fresh):
    if not case.skewed:
        yield Figure(f"{label}: before", timeline.before(), "MiB/s", better=HIGHER)
        # Above this share, the small cluster would not be the bottleneck.
        yield Figure(f"{label}: before / fresh", timeline.before() / fresh,
                     at_most=SHARE_OF_FRESH, by_median=True)
    yield Figure(f"{label}: after", timeline.after(), "MiB/s", better=HIGHER)
    yield Figure(f"{label}: fresh", fresh, "MiB/s", better=HIGHER)
    yield Figure(f"{label}: until it has caught up", timeline.caught_up_s(fresh), "s",
                 at_most=case.goal_s, by_median=True)
    yield Figure(f"{label}: moves for load", len(for_load(timeline.rolls)))
    if case.role == "segd":
        yield Figure(f"{label}: any head moves", int(bool(timeline.move_times())), at_least=1)
    else:
        yield Figure(f"{label}: moves of SDK clients", len(timeline.load.router_moves))
    yield Figure(f"{label}: recoveries", sum(it["by_recovery"] for it in timeline.rolls))
