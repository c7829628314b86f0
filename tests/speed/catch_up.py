"""The trials in which a running load must catch up with the same load on a fresh cluster."""

import itertools
import math
import time
from dataclasses import dataclass
from statistics import median

from limited import LimitedCluster, for_load
from results import number, spread
from rig import check
from writers import Load, sleep_until, steady_rate, writing

IN_FLIGHT_MIB = 3
SHARE_OF_FRESH = 0.8
# A load has caught up when the seconds behind it and those ahead of it both reach that share.
BEHIND_S, AHEAD_S = 3, 10
# The load runs this long before the cluster grows. Its first seconds are not measured.
WARM_S, BEFORE_S = 3, 8
QUIET_S = 60


@dataclass
class Trial:
    """The processes of `role` have a `share` of a core each. They grow from `few` to `many`."""

    role: str
    share: float
    few: int
    many: int
    goal_s: int
    skewed: bool = False

    def cluster(self, name, count, options):
        nodes, routers = (count, 1) if self.role == "segd" else (3, count)
        return LimitedCluster(name, self.role, self.share, nodes, routers, options.set)


TRIALS = {
    "grow": Trial("segd", 1 / 10, 3, 9, goal_s=15),
    "skew": Trial("segd", 1 / 10, 3, 9, goal_s=15, skewed=True),
    "routers": Trial("router", 1 / 20, 1, 3, goal_s=30),
}


@dataclass
class Turn:
    """At `start` the cluster began to grow, or the skewed load began. Rates are in MiB/s."""

    load: Load
    start: float
    end: float
    rolls: list
    fresh: float = math.nan

    def caught_up_s(self):
        """Returns the seconds from the start until the load had caught up, or infinity."""
        for tenths in range(int(10 * (self.end - AHEAD_S - self.start)) + 1):
            now = self.start + tenths / 10
            rates = self.load.rate(now - BEHIND_S, now), self.load.rate(now, now + AHEAD_S)
            if min(rates) >= SHARE_OF_FRESH * self.fresh:
                return tenths / 10
        return math.inf

    def before(self):
        return self.load.rate(self.start - BEFORE_S, self.start)

    def move_times(self):
        """Returns the seconds from the start at which heads moved for load."""
        firsts = map(self.load.first_after, for_load(self.rolls))
        return sorted(it.acked - self.start for it in firsts if it)


def crowded(cluster, topics):
    """Returns three topics with the same primary, and as few nodes as possible in all."""
    nodes = {it: cluster.json(f"topic describe {it}")["ranges"][0]["segments"][-1]["replicas"]
             for it in topics}
    triples = (triple for triple in itertools.combinations(topics, 3)
               if len({nodes[it][0] for it in triple}) == 1)
    busy = min(triples, key=lambda triple: len({node for it in triple for node in nodes[it]}))
    print("  the busy topics and their nodes:", {it: nodes[it] for it in busy})
    return busy


def running(trial, name, client, options, whole):
    with trial.cluster(name, trial.many if trial.skewed else trial.few, options) as cluster:
        if trial.skewed:
            topics = cluster.new_topics(36, ranges=1)
            busy = crowded(cluster, topics)
            # The heads and metad's leader shall be as old as in the other trials.
            time.sleep(WARM_S + BEFORE_S)
        else:
            busy = topics = cluster.new_topics(1, ranges=24)
        with writing(cluster, client, busy, IN_FLIGHT_MIB) as load:
            start = load.began
            if not trial.skewed:
                start += WARM_S + BEFORE_S
                sleep_until(start)
                cluster.scale(trial.many)
                print(f"  the new processes are ready after {time.time() - start:.1f} s")
            end = start + trial.goal_s + AHEAD_S + 2
            sleep_until(end)
            if whole:
                earlier = len(for_load(cluster.rolls(topics)))
                time.sleep(QUIET_S)
                heads = len(for_load(cluster.rolls(topics))) - earlier
        if whole:
            clients = sum(it > end for it in load.router_moves)
            check("then a minute passes without a move", heads + clients == 0,
                  f"{heads} of heads, {clients} of SDK clients")
        return Turn(load, start, end, cluster.rolls(topics))


def fresh_rate(trial, name, client, options, whole):
    with trial.cluster(f"{name}-fresh", trial.many, options) as cluster:
        topics = cluster.new_topics(3, 1) if trial.skewed else cluster.new_topics(1, 24)
        # SDK clients start at random routers, and take a while to even out.
        warm_s = 15 if (trial.role, client) == ("router", "sdk") else WARM_S
        rate = steady_rate(cluster, client, topics, IN_FLIGHT_MIB, warm_s=warm_s)
        if whole:
            # With their limits, the nodes would take many minutes to hand their copies over.
            cluster.lift_limits()
            print(f"  scaling back to {trial.role}={trial.few}")
            with writing(cluster, client, topics, IN_FLIGHT_MIB, rate * trial.few / trial.many):
                time.sleep(2)
                cluster.scale(trial.few)
                time.sleep(5)
    return rate


def figures(trial, turn):
    if not trial.skewed:
        yield "before, MiB/s", turn.before()
    yield "after, MiB/s", turn.load.rate(turn.end - AHEAD_S, turn.end)
    yield "fresh, MiB/s", turn.fresh
    yield f"until {SHARE_OF_FRESH:.0%} of fresh, s", turn.caught_up_s()
    yield "moves for load", len(for_load(turn.rolls))
    if trial.role == "router" and turn.load.router_moves:
        yield "moves of SDK clients", len(turn.load.router_moves)
    yield "recoveries", sum(it["by_recovery"] for it in turn.rolls)


def run(name, client, options, results):
    """Takes all turns of a trial with one client, and judges them. Returns the median turn."""
    trial, turns = TRIALS[name], []
    for count in range(1, options.turns + 1):
        print(f"\n-- {name}, {client}, turn {count} of {options.turns}")
        whole = count == options.turns and not options.brief
        arguments = trial, f"{name}-{client}-{count}", client, options, whole
        turn = running(*arguments)
        turn.fresh = fresh_rate(*arguments)
        turns.append(turn)
        seconds = (turn.start + n for n in range(round(turn.end - turn.start)))
        print("  MiB in each second:", *(round(turn.load.rate(it, it + 1)) for it in seconds))
        print("  moves at, s:", *(f"{it:.1f}" for it in turn.move_times()))
        results.add(client, ((f"{name}: {row}", it) for row, it in figures(trial, turn)))

    if trial.role == "segd":
        check(f"{name}, {client}: heads move for load", all(it.move_times() for it in turns))
    if not trial.skewed:
        share = median(it.before() / it.fresh for it in turns)
        check(f"{name}, {client}: the small cluster is the bottleneck", share < SHARE_OF_FRESH,
              f"it has {number(100 * share)} % of the fresh rate")
    took_s = [it.caught_up_s() for it in turns]
    check(f"{name}, {client}: the load catches up within {trial.goal_s} s",
          median(took_s) <= trial.goal_s, spread(took_s))
    return sorted(turns, key=Turn.caught_up_s)[len(turns) // 2]
