"""Rewires the namespaces of `seam dev up --netns` into zones, which the relay connects.

Each zone gets a bridge in the hub, and each pair of bridges a link. A service's id is its zone.
The client keeps the hub's own bridge, which is also that of zone 1 unless the client is far away.
"""

import contextlib
import itertools
import json
import sys
import tomllib
from dataclasses import dataclass
from pathlib import Path

from ..processes import Background, run

MTU = 1500
CLIENT_BRIDGE = "bridge"


@dataclass
class Link:
    round_trip_ms: float = 0
    # The share of the packets that each direction loses.
    loss: float = 0


def topology():
    """Returns the running cluster's hub, and its services that have a namespace."""
    found = tomllib.loads(Path(".seam/cluster.toml").read_text())
    return f"{found['netns']}-hub", [it for it in found["node"] if "netns" in it]


def ip(namespace, line):
    return run("ip", "-n", namespace, *line.split())


@contextlib.contextmanager
def wired(hub, services, zones=None, client=None):
    """Sets the MTU, and lays the given links. Yields the relay, or None without `zones`.

    `services` are the entries of cluster.toml.
    """
    ports = {f"{it['role']}-{it['id']}": it for it in services}
    # The bridge has borrowed the address of a port, and that port may move to another bridge.
    ip(hub, f"link set dev {CLIENT_BRIDGE} mtu {MTU} address 02:00:00:00:00:01")
    for port, service in ports.items():
        ip(service["netns"], f"link set eth0 mtu {MTU}")
        ip(service["netns"], "neighbour flush dev eth0")
        ip(hub, f"link set {port} mtu {MTU}")
    if not zones:
        yield None
        return

    moved = {port: f"zone{it['id']}" for port, it in ports.items() if client or it["id"] > 1}
    bridges = sorted(set(moved.values()))
    for bridge in bridges:
        ip(hub, f"link add {bridge} type bridge")
        # Otherwise this bridge answers for the client's address, and packets bypass the relay.
        ip(hub, f"link set {bridge} arp off up")
    bridges.append(CLIENT_BRIDGE)
    command = ["ip", "netns", "exec", hub, sys.executable, Path(__file__).with_name("relay.py")]
    for one, other in itertools.combinations(bridges, 2):
        link = client if client and other == CLIENT_BRIDGE else zones
        command.append(f"{one}-{other},{other}-{one},{link.round_trip_ms},{link.loss}")
    with Background("relay", *command) as relay:
        relay.until_ready()
        for own, other in itertools.permutations(bridges, 2):
            ip(hub, f"link set {own}-{other} master {own} txqueuelen 10000")
            # A bridge passes nothing between isolated ports, so no frame goes in a loop.
            ip(hub, f"link set {own}-{other} type bridge_slave isolated on")
            ip(hub, f"link set {own}-{other} up")
        print(file=relay.process.stdin, flush=True)
        for port, bridge in moved.items():
            ip(hub, f"link set {port} master {bridge}")
        yield relay
        assert relay.runs(), relay.log.read_text()


def overflows(hub):
    """Counts the frames that the kernel has dropped because the relay did not read them in time."""
    devices = json.loads(ip(hub, "-j -s link show type tun"))
    return sum(it["stats64"]["tx"]["dropped"] for it in devices if it)
