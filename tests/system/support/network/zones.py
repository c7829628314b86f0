"""Counts the bytes between zones with nftables.

Each zone has a node, a router and a member of metad. Clients have one address, so each step runs
once for each zone, and counts the client as part of that zone.
"""

import itertools
import json
import os

from ..cluster import Cluster
from ..processes import Background, run
from .wiring import topology

CLIENT = "10.83.0.1"
ZONES = ["rack-1", "rack-2", "rack-3"]
PARTITIONS, RECORD_BYTES = 24, 16 << 10
# The ways in which a client can name its zone.
CLIENTS = {"no zone": None, "client.id": "client.id=app,zone={}", "client.rack": "client.rack={}"}


class Counters:
    """Counts each packet of at least `min_bytes` in the namespace of one of its ends."""

    def __init__(self, services, min_bytes):
        self.services = {it["listen"].split(":")[0]: it for it in services}
        count = f"meta length >= {min_bytes} counter"
        for service in services:
            counts = "".join(f"ip saddr {it} {count}\n" for it in [CLIENT, *self.services])
            run("ip", "netns", "exec", service["netns"], "nft", "-f", "-", stdin=f"""
                table ip zones {{
                    chain incoming {{ type filter hook input priority 0\n{counts} }}
                    chain outgoing {{ type filter hook output priority 0
                                      ip daddr {CLIENT} {count}\n}}
                }}\n""")

    def between_zones(self, client_zone):
        """Returns the bytes so far, as if the client had always been in this zone."""
        zones = {ip: it.get("zone", ZONES[it["id"] - 1]) for ip, it in self.services.items()}
        zones[CLIENT], total = client_zone, 0
        for ip, service in self.services.items():
            listed = run("ip", "netns", "exec", service["netns"], "nft", "-j", "list table zones")
            for rule in (it["rule"] for it in json.loads(listed)["nftables"] if "rule" in it):
                match, _, counter = rule["expr"]
                if zones[match["match"]["right"]] != zones[ip]:
                    total += counter["counter"]["bytes"]
        return total


class Traffic:
    def __init__(self, cluster, mib, min_packet_bytes):
        self.cluster = cluster
        self.hub, services = topology()
        self.counters = Counters(services, min_packet_bytes)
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


def bytes_between_zones(mib, min_packet_bytes=0):
    """Returns the bytes that cross for each byte of records, by step and by client."""
    found = {}
    with Cluster("--netns --metad 3 --segd 3 --router 3 --zones 3") as cluster:
        traffic = Traffic(cluster, mib, min_packet_bytes)
        sealed, busy = traffic.new_topic(), traffic.new_topic()
        traffic.write(sealed, "no zone", None)
        cluster.seam(f"roll {sealed}")
        for client in ["no zone", "client.id"]:
            found["written", client] = traffic.measure(traffic.write, busy, client)
        for client in CLIENTS:
            both = traffic.measure(traffic.follow, busy, client)
            found["read at the head", client] = both - found["written", "client.id"]
            found["read later", client] = traffic.measure(traffic.read, sealed, client)
    return found
