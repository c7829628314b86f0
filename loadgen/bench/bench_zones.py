"""Compares the traffic between zones with that of Kafka."""

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from tests.system.support.network.zones import bytes_between_zones

# With its defaults, Kafka has the leader in another zone two times in three, and two followers.
KAFKA = {"written": 2 + 2 / 3, "read at the head": 2 / 3, "read later": 2 / 3}
# Those figures count only records. Ours include IP, QUIC, TLS, acks and all heartbeats.
FRAMING = 0.05


@benchmark(minutes=3, needs=["root", "ip", "nft", "kcat"],
           mib=Option(16, "what a client writes or reads in each zone and step"))
def zones(mib):
    """The bytes between three zones for each byte of records.

    kcat writes, reads at the head, and reads later. A client that names its zone may cause what
    Kafka's defaults send, and 5 % more for framing. Its later reads should stay in its zone. A
    client that names none should cause more, or the counters are blind."""
    found = bytes_between_zones(mib)
    for (step, client), ours in sorted(found.items()):
        if client == "no zone":
            yield Figure(f"{step}, {client}", ours, better=LOWER)
            yield Figure(f"{step}, saved by client.id", ours - found[step, "client.id"],
                         at_least=0.5)
        else:
            goal = FRAMING if step == "read later" else KAFKA[step] * (1 + FRAMING)
            yield Figure(f"{step}, {client}", ours, at_most=goal)
