"""The trial that compares the pauses between a range's acks at its moves with placebo windows.

A window lies around the send of one record, as in `loadgen roll`: at a move, that of the new
segment's first record. A placebo takes a random record of the same range from before all moves.
Later ones would not compare like with like, because three times as many nodes then share the load.
The six new nodes run from the start, drained, so that their start is no part of any window.
"""

import random
import time
from statistics import median

from catch_up import IN_FLIGHT_MIB, TRIALS
from faults import chance_of_longer, pause_ms
from limited import for_load
from rig import check
from writers import steady_rate, writing

BEFORE_S, AFTER_S = 0.05, 0.2
# The load runs this long before the new nodes come into service.
CALM_S = 8
PLACEBOS_PER_MOVE = 3
FEWEST_MOVES_PER_TURN = 6


def pauses(load, rolls, undrained):
    """Yields for each move its pause in milliseconds, and those of its placebos."""
    draw = random.Random(1)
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
        yield ours, placebos


def turn(name, client, options):
    grow = TRIALS["grow"]
    spare = [f"segd-{n + 1}" for n in range(grow.few, grow.many)]
    with grow.cluster(name, grow.many, options) as cluster:
        for node in spare:
            cluster.seam(f"nodes drain {node}")
        topics = cluster.new_topics(1, ranges=24)
        most = steady_rate(cluster, client, topics, IN_FLIGHT_MIB, duration_s=5)
        with writing(cluster, client, topics, IN_FLIGHT_MIB, most / 2) as load:
            time.sleep(CALM_S)
            undrained = time.time()
            for node in spare:
                cluster.seam(f"nodes undrain {node}")
            time.sleep(grow.goal_s)
        found = list(pauses(load, cluster.rolls(topics), undrained))
    print(f"  {len(found)} moves at {most / 2:.1f} MiB/s")
    return found


def run(name, client, options, results):
    """Judges the moves of all turns together, because one turn has only about a dozen."""
    found = []
    for count in range(1, options.turns + 1):
        print(f"\n-- {name}, {client}, turn {count} of {options.turns}")
        found += turn(f"{name}-{client}-{count}", client, options)
    enough = len(found) >= FEWEST_MOVES_PER_TURN * options.turns
    check(f"{name}, {client}: enough heads move to judge", enough, f"{len(found)} moves")
    if not enough:
        return
    ours, placebo = [it for it, _ in found], [it for _, some in found for it in some]
    results.add(client, [(f"{name}: at a move, ms", median(ours)),
                         (f"{name}: in a placebo window, ms", median(placebo))])
    chance = chance_of_longer(ours, placebo)
    check(f"{name}, {client}: the pause at a move is the placebo's",
          chance > 0.05 or median(ours) - median(placebo) < 1,
          f"{median(ours):.1f} ms at moves (at most {max(ours):.1f}), {median(placebo):.1f} ms "
          f"without (at most {max(placebo):.1f}), p = {chance:.3f}")
