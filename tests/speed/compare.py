"""Puts the same loads on Seamlog and on Kafka, in turns. deploy/compare starts this file."""

import argparse
import contextlib
import os
import shutil
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import brokers
from benchmarks import RECORD_BYTES, Client
from cluster import Cluster
from results import Results, enter_folder, positive
from rig import installed, java, run, tally, unique

PARTITIONS = 3
STEADY_PER_S = 1000
# A steady producer connects during this time, which is not measured.
SETTLE_S = 2


@dataclass
class System:
    name: str
    bootstrap: str
    folder: Path
    topic_flags: str = ""

    def topics(self, flags):
        run(*java("org.apache.kafka.tools.TopicCommand", "--bootstrap-server", self.bootstrap,
                  *flags.split()))

    def new_topic(self, partitions):
        """Returns the flags that name the servers and the topic."""
        topic = f"--topic {unique('compare')}"
        self.topics(f"--create {topic} --partitions {partitions} --replication-factor 3 "
                    f"{self.topic_flags}")
        return f"--bootstrap-server {self.bootstrap} {topic}"

    def evict(self):
        """Drops the system's files from the page cache, where old records would not be."""
        settle()
        for folder, _, names in os.walk(self.folder):
            for path in filter(Path.is_file, (Path(folder, name) for name in names)):
                with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def settle():
    """Lets late writes and deletions end, so that the next load does not pay for them."""
    time.sleep(2)
    os.sync()


def turn(system, writer, reader, mib):
    """Yields each row's name and figure."""
    count = (mib << 20) // RECORD_BYTES
    single, live, old = map(system.new_topic, [1, PARTITIONS, PARTITIONS])
    steady = {"settings": "linger.ms=0", "per_s": STEADY_PER_S}

    settle()
    per_s, _, _ = writer.write(old, count, "batch.size=262144")
    yield "appends in batches of 256 KiB, records/s", per_s
    settle()
    per_s, _, _ = writer.write(live, count // 4)
    yield "appends with the client's defaults, records/s", per_s

    settle()
    _, mean_ms, p99_ms = writer.write(live, (SETTLE_S + 10) * STEADY_PER_S, **steady,
                                      unmeasured=SETTLE_S * STEADY_PER_S)
    yield f"ack at {STEADY_PER_S:,} appends a second, mean ms", mean_ms
    yield f"ack at {STEADY_PER_S:,} appends a second, p99 ms", p99_ms
    settle()
    mean_ms, p99_ms = reader.end_to_end_ms(single, 3000)
    yield "from send to delivery, one in flight, mean ms", mean_ms
    yield "from send to delivery, one in flight, p99 ms", p99_ms

    system.evict()
    read_s = reader.read(old, count)
    yield "old records alone, MiB/s", mib / read_s
    # The producer takes a count and cannot be stopped. A read counts only if it ends first.
    write_s, overlapped = SETTLE_S + 3, False
    while not overlapped:
        write_s += round(3 * read_s) + 1
        system.evict()
        writer.start_writing(live, write_s * STEADY_PER_S, **steady)
        time.sleep(SETTLE_S)
        read_s = reader.read(old, count)
        overlapped, mean_ms = not writer.is_done(), writer.recent_ack_ms(read_s)
        writer.written(write_s * STEADY_PER_S)
    yield f"old records beside {STEADY_PER_S:,} appends a second, MiB/s", mib / read_s
    yield "ack of those appends, mean ms", mean_ms
    system.topics("--delete --topic compare-.*")


def measure(systems, writer, reader, options):
    def warm(system):
        print(f"{system.name}: a turn that does not count")
        before_s = writer.busy_s
        list(turn(system, writer, reader, options.mib))
        return writer.busy_s - before_s

    ours, *kafkas = systems
    if options.warm_s > 0:
        warm(ours)
    warmed_s = 0
    while warmed_s < options.warm_s:
        warmed_s += sum(map(warm, kafkas))
    results = Results(it.name for it in systems)
    for index in range(options.turns):
        first = index % len(systems)
        for system in systems[first:] + systems[:first]:
            print(f"{system.name}: turn {index + 1} of {options.turns}")
            results.add(system.name, turn(system, writer, reader, options.mib))
    return results


def main():
    parser = argparse.ArgumentParser("deploy/compare")
    parser.add_argument("--turns", type=positive, default=5)
    parser.add_argument("--warm-s", type=int, default=120)
    parser.add_argument("--mib", type=positive, default=1024)
    options = parser.parse_args()
    enter_folder()
    needed_mib = 12 * options.mib + 8192
    if shutil.disk_usage(".").free < needed_mib << 20:
        return f"The run needs {needed_mib} MiB on this disk: free them, or lower --mib."
    version = installed("kafka").name
    print(f"Starting Seamlog and {version}, on {len(os.sched_getaffinity(0))} cores.")
    with (brokers.running() as kafka, Cluster("--metad 3 --segd 3 --router 3") as cluster,
          Client("writer") as writer, Client("reader") as reader):
        systems = [System("Seamlog, synced", cluster.bootstrap, Path(".seam")),
                   System("Kafka, synced", kafka, brokers.FOLDER, "--config flush.messages=1"),
                   System("Kafka as it ships", kafka, brokers.FOLDER)]
        results = measure(systems, writer, reader, options)
    if tally[False]:
        return "A service of Seamlog has ended, so the figures are void: see cluster.log."
    results.show()
    Path("compare.svg").write_text(results.picture())


if __name__ == "__main__":
    sys.exit(main())
