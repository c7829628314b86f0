"""Compares the pauses between a range's acks at its moves with placebo windows.

A window lies around the send of one record, as in `loadgen roll`: at a move, that of the new
segment's first record. A placebo takes a random record of the same range from before all moves.
Later ones would not compare like with like, because three times as many nodes then share the load.
The six new nodes run from the start, drained, so that their start is no part of any window.
"""

import random
import time
from collections import namedtuple
from statistics import median

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from loadgen.bench.native.loads import longest_ms
from loadgen.bench.native.sync_loop import sync_loop
from tests.system.support.limits.limited import for_load
from tests.system.support.placebo import chance_of_longer, pause_ms
from tests.system.support.writers import steady_rate, writing

from .cases import CASES, CLIENT_CHOICE, IN_FLIGHT_MIB, NEEDS

BEFORE_S, AFTER_S = 0.05, 0.2
# The load runs this long before the new nodes come into service.
CALM_S = 8
PLACEBOS_PER_MOVE = 3
FEWEST_MOVES_PER_CLUSTER = 6
UNLIMITED = Option(False, "give the nodes all cores once the rate is chosen")

# `staying` is the median pause of the ranges that do not move in the same window. `handover` lasts
# from the switch until the seal is durable and the new primary has confirmed its start.
Pauses = namedtuple("Pauses", "own placebos staying handover")


@benchmark(minutes=5, runs=1, needs=NEEDS, clients=CLIENT_CHOICE, unlimited=UNLIMITED,
           clusters=Option(3, "how many clusters grow; each has about a dozen moves"))
def moves(clients, unlimited, clusters):
    """The pause when a head moves, against placebo windows.

    3 nodes become 9, at half the rate that the three can take. A move is a roll, so the benchmark
    fails if its pause is significantly longer than the placebo's, and by more than 1 ms."""
    for client in clients:
        found = [it for n in range(clusters)
                 for it in pauses_of_growth(f"{client}-{n}", client, unlimited)]
        yield Figure(f"{client}: moves", len(found))
        assert len(found) >= FEWEST_MOVES_PER_CLUSTER * clusters, "too few heads have moved"
        ours = [it.own for it in found]
        placebo = [ms for it in found for ms in it.placebos]
        chance = chance_of_longer(ours, placebo)
        excess_ms = median(ours) - median(placebo) if chance <= 0.05 else 0
        yield Figure(f"{client}: pause at a move", median(ours), "ms", better=LOWER)
        yield Figure(f"{client}: pause in a placebo window", median(placebo), "ms")
        yield Figure(f"{client}: pause of the ranges that stay",
                     median(it.staying for it in found), "ms")
        yield Figure(f"{client}: hand-over", median(it.handover for it in found), "ms")
        yield Figure(f"{client}: p-value", chance)
        yield Figure(f"{client}: significant excess", excess_ms, "ms", at_most=1, required=True)


def pauses(load, rolls, undrained):
    """Yields the `Pauses` of each move, in milliseconds."""
    draw = random.Random(1)
    moved = {(it["topic"], it["range"]) for it in rolls}
    staying = [[it.acked for it in acks]
               for place, acks in load.ranges.items() if place not in moved]
    for move in for_load(rolls):
        place = move["topic"], move["range"]
        acks, first = load.ranges[place], load.first_after(move)
        times = [it.acked for it in acks]
        inner = [it.sent for it in acks if times[0] + 1 < it.sent < times[-1] - 1]
        if not first or first.sent not in inner:
            continue
        chosen = []
        for sent in draw.sample(inner, len(inner)):
            apart = all(abs(sent - it) > 2 * (BEFORE_S + AFTER_S) for it in chosen)
            if apart and sent + AFTER_S < undrained and len(chosen) < PLACEBOS_PER_MOVE:
                chosen.append(sent)
        ours, *placebos = (pause_ms(times, it - BEFORE_S, it + AFTER_S)
                           for it in [first.sent, *chosen])
        beside = median(pause_ms(it, first.sent - BEFORE_S, first.sent + AFTER_S) for it in staying)
        ends_us = {it["phase"]: it["end_us"] for it in move["phases"]}
        handover_us = max(ends_us["seal"], ends_us["begun"]) - ends_us["switch"]
        yield Pauses(ours, placebos, beside, handover_us / 1000)


def pauses_of_growth(name, client, unlimited):
    grow = CASES["grow"]
    spare = [f"segd-{n + 1}" for n in range(grow.few, grow.many)]
    with grow.cluster(name, grow.many) as cluster:
        for node in spare:
            cluster.seam(f"nodes drain {node}")
        topics = cluster.new_topics(1, ranges=24)
        most = steady_rate(cluster, client, topics, IN_FLIGHT_MIB, duration_s=5)
        if unlimited:
            cluster.lift_limits()
        with writing(cluster, client, topics, IN_FLIGHT_MIB, most / 2) as load:
            time.sleep(CALM_S)
            undrained = time.time()
            for node in spare:
                cluster.seam(f"nodes undrain {node}")
            time.sleep(grow.goal_s)
        found = list(pauses(load, cluster.rolls(topics), undrained))
        cluster.read_back(topics)
    print(f"{len(found)} heads have moved at {most / 2:.1f} MiB/s.")
    return found


@benchmark(minutes=4, needs=NEEDS, clients=CLIENT_CHOICE, unlimited=UNLIMITED)
def starts(clients, unlimited):
    """The longest ack while six nodes start beside three, and while heads move to them.

    The load is that of `moves`. All nodes share one disk: a stall that the bare sync loop shows too
    is the disk's."""
    grow = CASES["grow"]
    for client in clients:
        with grow.cluster(client, grow.few) as cluster:
            topics = cluster.new_topics(1, ranges=24)
            most = steady_rate(cluster, client, topics, IN_FLIGHT_MIB, duration_s=5)
            if unlimited:
                cluster.lift_limits()
            with (sync_loop() as syncs,
                  writing(cluster, client, topics, IN_FLIGHT_MIB, most / 2) as load):
                time.sleep(CALM_S)
                began = time.time()
                cluster.scale(grow.many)
                ready = time.time()
                time.sleep(CALM_S)
            cluster.read_back(topics)
        acks = [(it.sent, it.acked) for it in load.acks()]
        yield Figure(f"{client}: until the nodes are ready", ready - began, "s")
        for phase, *window in [("before", began - CALM_S / 2, began), ("starting", began, ready),
                               ("afterwards", ready, ready + CALM_S - 1)]:
            yield Figure(f"{client}: longest ack, {phase}", longest_ms(acks, *window), "ms",
                         better=LOWER)
            yield Figure(f"{client}: longest bare sync, {phase}", longest_ms(syncs, *window), "ms")
