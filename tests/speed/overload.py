"""The trial in which writers offer slow nodes twice what they can take."""

from limited import LimitedCluster
from rig import check
from writers import steady_rate

SHARE_OF_CORE = 1 / 20
# The best rate is the highest that a closed loop reaches with one of these amounts in flight.
GENTLE_MIB = [0.75, 1.5, 3]
OVERLOAD_MIB, OVERLOAD_S = 9, 30


def run(name, client, options, results):
    print(f"\n-- {name}, {client}")
    with LimitedCluster(f"{name}-{client}", "segd", SHARE_OF_CORE, 3, 1, options.set) as cluster:
        topics = cluster.new_topics(1, ranges=24)
        rates = [steady_rate(cluster, client, topics, mib, duration_s=8) for mib in GENTLE_MIB]
        print("  MiB/s by MiB in flight:", {a: round(b, 1) for a, b in zip(GENTLE_MIB, rates)})
        best = max(rates)
        kept = steady_rate(cluster, client, topics, OVERLOAD_MIB, 2 * best, OVERLOAD_S)
        recoveries = sum(cluster.metric("segd", "segd_recovery_started_total"))
        causes = [it["switched_by"] or "recovery" for it in cluster.rolls(topics)]
    print("  rolls:", {it: causes.count(it) for it in sorted(set(causes))})
    results.add(client, [(f"{name}: best, MiB/s", best), (f"{name}: overloaded, MiB/s", kept),
                         (f"{name}: recoveries", recoveries)])
    check(f"{name}, {client}: the cluster keeps 90 % of its best rate", kept >= 0.9 * best,
          f"{kept / best:.0%}")
    check(f"{name}, {client}: no recovery starts", recoveries == 0, int(recoveries))
