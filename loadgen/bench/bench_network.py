"""Measures a cluster on networks with small packets, delays and loss."""

import os
import subprocess
import time

from loadgen.bench.harness import HIGHER, LOWER, Figure, Option, benchmark
from loadgen.bench.report_figures import ack_ms, claim_figures, pause_figures
from tests.system.support.network.probe import MIB
from tests.system.support.network.profiles import NETWORKS, client_path, cluster_on, reconnect
from tests.system.support.network.wiring import overflows, topology
from tests.system.support.paths import PROGRAMS
from tests.system.support.processes import run
from tests.system.support.reports import verified_report

NEEDS = ["root", "ip", "nft"]
CHOICE = Option(tuple(NETWORKS), "the networks to measure", tuple(NETWORKS))
BASELINES = {"ethernet": "loopback", "zones": "relay", "far": "zones"}
# These claims of `loadgen roll` are about the measurement itself, which the relay disturbs.
SIDE_CLAIMS = ("generator_on_time", "reactive_stall_explained")


@benchmark(minutes=10, needs=NEEDS, networks=CHOICE,
           duration_s=Option(5, "how long each load lasts"))
def network(networks, duration_s):
    """Rates and ack latency on networks with delays and loss.

    loopback   a usual local cluster, with its large datagrams
    ethernet   a namespace for each service, MTU 1500, and the shipped size of datagrams
    relay      that, with the relay between three zones but no delay: it shows the relay's cost
    zones      that, with a round trip of 2 ms between the zones
    far        that, with the client a round trip of 30 ms away, and 0.1 % loss each way

    It first measures the path from the client to the second zone without Seamlog. No rate should
    fall below half of that on the network before, unless that of one TCP connection does too.

    `seam consume` reads the old records. Its time includes its start, and the records come from
    the page cache, so its rate differs from that of `loadgen reads`. The relay needs Linux 6.2."""
    rates = {}
    for name in (it for it in NETWORKS if it in networks):
        with cluster_on(name) as cluster:
            if name != "loopback":
                tcp = yield from path_figures(name, duration_s)
                reconnect(cluster)
            rates[name] = yield from with_drops(name, cluster_figures(cluster, name, duration_s))
        for load, baseline in rates.get(BASELINES.get(name), {}).items():
            yield Figure(f"{name}: {load} / the slower of {BASELINES[name]} and TCP",
                         rates[name][load] / min(baseline, tcp), at_least=0.5, by_median=True)


@benchmark(minutes=7, runs=1, needs=NEEDS, networks=CHOICE,
           count=Option(30, "how many rolls of each kind it measures on each network"))
def network_rolls(networks, count):
    """Rolls against placebo windows with delays and loss.

    It measures like the benchmark `rolls`, on the networks of the benchmark `network`."""
    for name in networks:
        with cluster_on(name):
            yield from with_drops(name, roll_figures(name, count))


def with_drops(name, figures):
    """Passes on a generator's figures and result, and adds what the relay has dropped meanwhile."""
    if not NETWORKS[name]:
        return (yield from figures)
    hub, _ = topology()
    before = overflows(hub)
    result = yield from figures
    yield Figure(f"{name}: frames that overflowed the relay", overflows(hub) - before, at_most=0)
    return result


def path_figures(name, duration_s):
    """Measures the path without Seamlog, and returns the rate of TCP."""
    probe, link = client_path(name)
    place = f"{name}, the path alone"
    yield Figure(f"{place}: round trip", probe.round_trip_ms(), "ms",
                 at_least=link.round_trip_ms, at_most=link.round_trip_ms + 1)
    yield Figure(f"{place}: loss", 100 * probe.loss(), "%",
                 at_least=100 * link.loss / 3, at_most=100 * link.loss * 2)
    yield Figure(f"{place}: ceiling for UDP", probe.udp_mib_per_s(1), "MiB/s")
    tcp = probe.tcp_mib_per_s(duration_s)
    yield Figure(f"{place}: one TCP connection", tcp, "MiB/s")
    return tcp


def cluster_figures(cluster, name, duration_s):
    """Measures the cluster, and returns its rates by load."""
    line = f"bench --window 4096 --rate 500 --duration-s {duration_s} --keep-topics"
    report = verified_report(name, line)
    for rank, ms in ack_ms(report).items():
        yield Figure(f"{name}: ack at 500 appends a second, {rank}", ms, "ms", better=LOWER)
    rates = {"appends beside one tail": report["throughput"]["mib_per_s"],
             "old records": read_mib_per_s(cluster, report)}
    for load, rate in rates.items():
        yield Figure(f"{name}: {load}", rate, "MiB/s", better=HIGHER)
    return rates


def read_mib_per_s(cluster, report):
    [topic] = cluster.json("topic list")
    consume = [PROGRAMS / "seam", "consume", topic["name"]]
    records = report["bench"]["records_acked"]
    size = records * report["config"]["record_bytes"]
    os.sync()
    # The nodes slow old reads until they notice that the appends have ended.
    time.sleep(2)
    began = time.monotonic()
    subprocess.run(consume, stdout=subprocess.DEVNULL, check=True, timeout=1800)
    took_s = time.monotonic() - began
    # A pipe would slow the timed read, so a second one counts. A newline follows each record.
    read = int(run("sh", "-c", '"$@" | wc -c', "sh", *consume, timeout_s=1800))
    assert read == size + records, f"the reader got {read} of {size + records} bytes"
    return size / MIB / took_s


def roll_figures(name, count):
    report = verified_report(name, f"roll --rtt-ms as-is --rolls {count} --no-rolls-s 2")
    claims = [it for it in report["claims"] if it["name"] not in SIDE_CLAIMS]
    yield from pause_figures(name, report["runs"][0])
    yield from claim_figures(name, report["runs"][0], claims)
