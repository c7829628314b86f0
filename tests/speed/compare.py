"""Puts the same loads on Seamlog and on Kafka, in turns. deploy/compare starts this file."""

import argparse
import contextlib
import os
import shutil
import sys
from pathlib import Path

import brokers
import tls
from benchmarks import Client
from cluster import Cluster
from results import Results, enter_folder, positive
from rig import installed, tally
from turn import ROWS, System, Turn

# The word for each system in --systems, its column, and the flags of its topics.
SYSTEMS = {"seamlog": ("Seamlog, synced", ""),
           "kafka-synced": ("Kafka, synced", "--config flush.messages=1"),
           "kafka": ("Kafka as it ships", "")}


def start_systems(stack, options):
    """Starts the servers of the chosen systems, and returns those systems."""
    def system(word, bootstrap, folder):
        name, topic_flags = SYSTEMS[word]
        return System(name, f"--bootstrap-server {bootstrap} {client_flags}", folder, topic_flags)

    systems, client_flags, for_routers, for_brokers = [], "", [], {}
    if options.tls:
        tls.write_files()
        client_flags, for_routers = f"--command-config {tls.CLIENT_FILE}", tls.router_settings()
        for_brokers = {"protocol": "SSL", "settings": tls.BROKER_SETTINGS}
    if kafkas := [it for it in options.systems if it != "seamlog"]:
        bootstrap = stack.enter_context(brokers.running(**for_brokers))
        tls.check_listeners("Kafka", brokers.listeners(), options.tls)
        systems += [system(it, bootstrap, brokers.FOLDER) for it in kafkas]
    if "seamlog" in options.systems:
        cluster = Cluster("--metad 3 --segd 3 --router 3", settings=for_routers)
        bootstrap = stack.enter_context(cluster).bootstrap
        tls.check_listeners("Seamlog", bootstrap.split(","), options.tls)
        systems.insert(0, system("seamlog", bootstrap, Path(".seam")))
    return systems


def measure(systems, writer, reader, options):
    def turn(system):
        return Turn(system, writer, reader, options.mib, options.partitions).run(options.rows)

    def warm(system):
        print(f"{system.name}: a turn that does not count")
        before_s = writer.busy_s
        list(turn(system))
        return writer.busy_s - before_s

    kafkas = [it for it in systems if it.folder == brokers.FOLDER]
    # Seamlog needs no warm-up. The clients do, and Kafka's turns give it to them.
    if options.warm_s > 0 and not kafkas:
        warm(systems[0])
    warmed_s = 0
    while kafkas and warmed_s < options.warm_s:
        warmed_s += sum(map(warm, kafkas))
    results = Results(it.name for it in systems)
    for index in range(options.turns):
        first = index % len(systems)
        for system in systems[first:] + systems[:first]:
            print(f"{system.name}: turn {index + 1} of {options.turns}")
            results.add(system.name, turn(system))
    return results


def some_of(known):
    """Returns the parser of a flag that lists some of these words. It keeps their order here."""
    def parse(text):
        words = text.split(",")
        if not set(words) <= set(known):
            raise argparse.ArgumentTypeError(f"give one or more of {','.join(known)}")
        return [it for it in known if it in words]

    return parse


def main():
    parser = argparse.ArgumentParser("deploy/compare", allow_abbrev=False)
    parser.add_argument("--turns", type=positive, default=5)
    parser.add_argument("--warm-s", type=int, default=120)
    parser.add_argument("--mib", type=positive, default=2048)
    parser.add_argument("--partitions", type=positive, default=101)
    parser.add_argument("--tls", action="store_true")
    parser.add_argument("--rows", type=some_of(ROWS), default=list(ROWS))
    parser.add_argument("--systems", type=some_of(SYSTEMS), default=list(SYSTEMS))
    options = parser.parse_args()
    enter_folder("-tls" if options.tls else "")
    needed_mib = 12 * options.mib + 8192
    if shutil.disk_usage(".").free < needed_mib << 20:
        return f"The run needs {needed_mib} MiB on this disk: free them, or lower --mib."
    print(f"The run uses {installed('kafka').name}, and {len(os.sched_getaffinity(0))} cores.")
    with contextlib.ExitStack() as stack:
        systems = start_systems(stack, options)
        writer, reader = (stack.enter_context(Client(it)) for it in ["writer", "reader"])
        results = measure(systems, writer, reader, options)
    if tally[False]:
        return "A service of Seamlog has ended, so the figures are void: see cluster.log."
    results.show()
    Path("compare.svg").write_text(results.picture())


if __name__ == "__main__":
    sys.exit(main())
