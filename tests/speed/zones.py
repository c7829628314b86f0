"""Counts the bytes between zones with nftables. The script `zones` starts this.

Each zone has a node, a router and a member of metad. Clients have one address, so each step runs
once for each zone, and counts the client as part of that zone.
"""

import argparse
import itertools
import json
import os
import sys
import tomllib
from pathlib import Path

from cluster import Cluster
from results import enter_folder, positive
from rig import Background, check, run, tally

CLIENT = "10.83.0.1"
ZONES = ["rack-1", "rack-2", "rack-3"]
PARTITIONS, RECORD_BYTES = 24, 16 << 10
# With its defaults, Kafka has the leader in another zone two times in three, and two followers.
KAFKA = {"written": 2 + 2 / 3, "read at the head": 2 / 3, "read later": 2 / 3}
# Those figures count only records. Ours include IP, QUIC, TLS, acks and all heartbeats.
FRAMING = 0.05
# The ways in which a client can name its zone.
CLIENTS = {"no zone": None, "client.id": "client.id=app,zone={}", "client.rack": "client.rack={}"}


class Counters:
    """Counts each packet in the namespace of one of its ends."""

    def __init__(self, services):
        self.services = {it["listen"].split(":")[0]: it for it in services}
        for service in services:
            counts = "".join(f"ip saddr {it} counter\n" for it in [CLIENT, *self.services])
            run("ip", "netns", "exec", service["netns"], "nft", "-f", "-", stdin=f"""
                table ip zones {{
                    chain incoming {{ type filter hook input priority 0\n{counts} }}
                    chain outgoing {{ type filter hook output priority 0
                                      ip daddr {CLIENT} counter\n}}
                }}\n""")

    def between_zones(self, client_zone):
        """Returns the bytes so far, as if the client had always been in this zone."""
        zones = {ip: it.get("zone", ZONES[it["id"] - 1]) for ip, it in self.services.items()}
        zones[CLIENT], total = client_zone, 0
        for ip, service in self.services.items():
            listed = run("ip", "netns", "exec", service["netns"], "nft", "-j", "list table zones")
            for rule in (it["rule"] for it in json.loads(listed)["nftables"] if "rule" in it):
                match, counter = rule["expr"]
                if zones[match["match"]["right"]] != zones[ip]:
                    total += counter["counter"]["bytes"]
        return total


class Bench:
    def __init__(self, cluster, mib):
        topology = tomllib.loads(Path(".seam/cluster.toml").read_text())
        self.cluster, self.hub = cluster, f"{topology['netns']}-hub"
        self.counters = Counters([it for it in topology["node"] if "netns" in it])
        self.records = (mib << 20) // RECORD_BYTES
        # The keys give each zone's client the same share of each partition.
        self.text = "".join(f"{n}:{os.urandom(RECORD_BYTES // 2).hex()}\n"
                            for n in range(self.records))
        self.topics = (f"topic-{n}" for n in itertools.count())

    def new_topic(self):
        self.cluster.seam(f"topic create {(topic := next(self.topics))} --ranges {PARTITIONS}")
        return topic

    def kcat(self, topic, client, zone, *flags):
        setting = ["-X", CLIENTS[client].format(zone)] if CLIENTS[client] else []
        return ["ip", "netns", "exec", self.hub, "kcat", "-b", self.cluster.bootstrap, "-t", topic,
                *setting, *flags]

    def write(self, topic, client, zone):
        run(*self.kcat(topic, client, zone, "-P", "-K:", "-X", "enable.idempotence=true"),
            stdin=self.text)

    def follow(self, topic, client, zone):
        flags = ["-C", "-u", "-o", "end", "-f", "%S\n", "-c", self.records]
        with Background("follow", *self.kcat(topic, client, zone, *flags)) as consumer:
            consumer.until("the end of each partition",
                           lambda: consumer.log.read_text().count("Reached end") >= PARTITIONS)
            self.write(topic, "client.id", zone)
            assert consumer.finish() == [str(RECORD_BYTES)] * self.records

    def read(self, topic, client, zone):
        sizes = run(*self.kcat(topic, client, zone, "-C", "-o", "beginning", "-eq", "-f", "%S\n"))
        assert sizes.split() == [str(RECORD_BYTES)] * self.records

    def measure(self, step, topic, client):
        """Returns the bytes between zones for each byte of the step, as the mean of all zones."""
        total = 0
        for zone in ZONES:
            total -= self.counters.between_zones(zone)
            step(topic, client, zone)
            total += self.counters.between_zones(zone)
        return total / (len(ZONES) * self.records * RECORD_BYTES)


def main():
    parser = argparse.ArgumentParser("tests/speed/zones")
    parser.add_argument("--mib", type=positive, default=16)
    options = parser.parse_args()
    enter_folder()
    found = {}
    with Cluster("--netns --metad 3 --segd 3 --router 3 --zones 3") as cluster:
        bench = Bench(cluster, options.mib)
        sealed, busy = bench.new_topic(), bench.new_topic()
        bench.write(sealed, "no zone", None)
        cluster.seam(f"roll {sealed}")
        for client in ["no zone", "client.id"]:
            found["written", client] = bench.measure(bench.write, busy, client)
        for client in CLIENTS:
            both = bench.measure(bench.follow, busy, client)
            found["read at the head", client] = both - found["written", "client.id"]
            found["read later", client] = bench.measure(bench.read, sealed, client)
    for (step, client), ours in sorted(found.items()):
        if client == "no zone":
            check(f"{step}, {client}: the counters see the way to a far router",
                  ours > found[step, "client.id"] + 0.5, f"{ours:.2f}")
            continue
        limit = KAFKA[step] * (1 + FRAMING)
        check(f"{step}, {client}: at most Kafka's {KAFKA[step]:.2f} and framing, {limit:.2f}",
              ours <= limit, f"{ours:.2f}")
        if step == "read later":
            check(f"{step}, {client}: the records stay in the zone", ours <= FRAMING, f"{ours:.3f}")
    print(f"{tally[True]} passed, {tally[False]} failed")
    return 1 if tally[False] else 0


sys.exit(main())
