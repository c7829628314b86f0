"""Measures each network by itself, and then a cluster on it. The script `network` starts this."""

import argparse
import json
import os
import re
import subprocess
import sys
import time
import tomllib
from pathlib import Path
from statistics import median

from cluster import Cluster
from probe import DATAGRAM_BYTES, MIB, Probe
from results import Results, enter_folder, number, positive, spread
from rig import PROGRAMS, check, run, tally
from wiring import Link, overflows, wired

# Each network adds one thing to the one before it.
NETWORKS = {
    "loopback": None,
    "ethernet": {},
    "relay": {"zones": Link()},
    "zones": {"zones": Link(2)},
    "far": {"zones": Link(2), "client": Link(30, loss=0.001)},
}
WRITES, READS = "appends beside one tail, MiB/s", "old records, MiB/s"
TCP = "the path alone: one TCP connection, MiB/s"
# These claims of `loadgen roll` judge the measurement itself, so a miss does not fail the suite.
SIDE_CLAIMS = ("generator_on_time", "reactive_stall_explained")


def loadgen(name, line):
    """Returns the report of a command, which it also keeps in NAME.json and NAME.txt."""
    text = run(PROGRAMS / "loadgen", *line.split(), "--allow-late", "--no-fail",
               "--json", f"{name}.json", timeout_s=3600)
    Path(f"{name}.txt").write_text(text)
    report = json.loads(Path(f"{name}.json").read_text())
    for claim in report["claims"]:
        if claim["name"] not in SIDE_CLAIMS:
            doubt = " is inconclusive" if claim["inconclusive"] else ""
            check(f"{name}: {claim['name']}{doubt}", claim["holds"], claim["evidence"])
    return report


def path_figures(probe, link, duration_s):
    took_ms, loss = probe.round_trip_ms(), probe.loss()
    check(f"the path has a round trip of {link.round_trip_ms} ms",
          0 <= took_ms - link.round_trip_ms < 1, f"{number(took_ms)} ms")
    check(f"the path loses {link.loss:.1%}", link.loss / 3 <= loss <= link.loss * 2, f"{loss:.3%}")
    yield "the path alone: round trip, ms", took_ms
    yield "the path alone: ceiling for UDP, MiB/s", probe.udp_mib_per_s(min(1, duration_s))
    yield TCP, probe.tcp_mib_per_s(duration_s)


def cluster_figures(cluster, name, duration_s, rolls):
    report = loadgen(f"{name}-bench",
                     f"bench --window 4096 --rate 500 --duration-s {duration_s} --keep-topics")
    yield WRITES, report["throughput"]["mib_per_s"]
    for rank in ["p50", "p99"]:
        took_us = report["bench"]["append"][f"{rank}_us"]
        yield f"ack at 500 appends a second, {rank} ms", took_us / 1000

    [topic] = cluster.json("topic list")
    size = report["bench"]["records_acked"] * report["config"]["record_bytes"]
    os.sync()
    # The nodes slow old reads until they notice that the appends have ended.
    time.sleep(2)
    began = time.monotonic()
    subprocess.run([PROGRAMS / "seam", "consume", topic["name"]], stdout=subprocess.DEVNULL,
                   check=True, timeout=1800)
    yield READS, size / MIB / (time.monotonic() - began)

    if rolls > 0:
        report = loadgen(f"{name}-roll", f"roll --rtt-ms as-is --rolls {rolls} --no-rolls-s 2")
        silence = report["runs"][0]["modes"]["anticipatory"]["silence"]["append"]
        yield "longest pause of the acks at a roll, ms", silence["boundary"]["p50_us"] / 1000
        yield "the same in a placebo window, ms", silence["placebo"]["p50_us"] / 1000


def measure(name, results, options, rolls):
    """Takes one turn on a new cluster."""
    links, flags = NETWORKS[name], "--metad 3 --segd 3 --router 1"
    if links is not None:
        flags += " --netns" + "".join(f" --set {role}.quic.max_mtu={DATAGRAM_BYTES}"
                                      for role in ["segd", "router"])
    with Cluster(flags + "".join(f" --set {it}" for it in options.set)) as cluster:
        figures = cluster_figures(cluster, name, options.duration_s, rolls)
        if links is None:
            return results.add(name, figures)
        topology = tomllib.loads(Path(".seam/cluster.toml").read_text())
        hub, services = f"{topology['netns']}-hub", topology["node"]
        with wired(hub, services, **links):
            probe = Probe(hub, next(it for it in services if it["id"] == 2))
            link = links.get("client") or links.get("zones") or Link()
            results.add(name, path_figures(probe, link, options.duration_s))
            # The old connections remember the earlier round trip and the probe's flood.
            cluster.restart("all")
            settings = Path(".seam/client.toml")
            settings.write_text(re.sub(r"(?m)^max_mtu = \d+\n", "", settings.read_text()))
            before = overflows(hub)
            results.add(name, figures)
            if links:
                dropped = overflows(hub) - before
                check("the relay has kept up with the cluster", dropped == 0, dropped)


def judge(results):
    """Claims that no rate falls below half of that on the network before, unless TCP's does too."""
    for before, name in [("loopback", "ethernet"), ("relay", "zones"), ("zones", "far")]:
        if not {before, name} <= set(results.columns):
            continue
        for row in [WRITES, READS]:
            turns = zip(results.rows[row][name], results.rows[row][before], results.rows[TCP][name])
            shares = [rate / min(earlier, tcp) for rate, earlier, tcp in turns]
            check(f"{name} keeps half of the slower of {before} and TCP ({row})",
                  median(shares) >= 0.5, spread(shares))


def main():
    parser = argparse.ArgumentParser("tests/speed/network")
    parser.add_argument("networks", nargs="*")
    parser.add_argument("--turns", type=positive, default=3)
    parser.add_argument("--duration-s", type=positive, default=5)
    parser.add_argument("--rolls", type=int, default=30)
    parser.add_argument("--set", action="append", default=[])
    options = parser.parse_args()
    if unknown := set(options.networks) - set(NETWORKS):
        return f"{', '.join(unknown)}: no such network; choose from {', '.join(NETWORKS)}"
    enter_folder()
    results = Results(it for it in NETWORKS if it in (options.networks or NETWORKS))
    for turn in range(1, options.turns + 1):
        for name in results.columns:
            print(f"\n-- {name}, turn {turn} of {options.turns}")
            measure(name, results, options, options.rolls if turn == options.turns else 0)
    results.show()
    judge(results)
    print(f"{tally[True]} passed, {tally[False]} failed")
    return 1 if tally[False] else 0


if __name__ == "__main__":
    sys.exit(main())
