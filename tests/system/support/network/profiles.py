"""Names five networks, and starts a cluster on one of them.

Each of three zones has a node and a member of metad. The router is in the first zone.
"""

import contextlib
import re
from pathlib import Path

from ..cluster import Cluster
from .probe import DATAGRAM_BYTES, Probe
from .wiring import Link, topology, wired

SERVICES = "--metad 3 --segd 3 --router 1"
# Each network adds one thing to the one before it.
NETWORKS = {
    "loopback": None,
    "ethernet": {},
    "relay": {"zones": Link()},
    "zones": {"zones": Link(2)},
    "far": {"zones": Link(2), "client": Link(30, loss=0.001)},
}


@contextlib.contextmanager
def cluster_on(network):
    links = NETWORKS[network]
    if links is None:
        with Cluster(SERVICES) as cluster:
            yield cluster
        return
    settings = [f"{role}.quic.max_mtu={DATAGRAM_BYTES}" for role in ["segd", "router"]]
    with Cluster(f"{SERVICES} --netns", settings=settings) as cluster, wired(*topology(), **links):
        reconnect(cluster)
        yield cluster


def reconnect(cluster):
    """Replaces all connections, which remember the earlier round trips and losses."""
    cluster.restart("all")
    settings = Path(".seam/client.toml")
    settings.write_text(re.sub(r"(?m)^max_mtu = \d+\n", "", settings.read_text()))


def client_path(network):
    """Returns a probe from the client to the second zone, and the link that it should find."""
    hub, services = topology()
    links = NETWORKS[network]
    return (Probe(hub, next(it for it in services if it["id"] == 2)),
            links.get("client") or links.get("zones") or Link())
