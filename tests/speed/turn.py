"""Puts the loads of the comparison on one system, once. Each load gives one or more rows."""

import contextlib
import os
import time
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from benchmarks import RECORD_BYTES
from rig import java, run, unique

FEW_PARTITIONS = 3
STEADY_PER_S = 1000
STEADY = {"settings": "linger.ms=0", "per_s": STEADY_PER_S}
ROUND_ROBIN = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner"
# A steady producer connects during this time, which is not measured.
SETTLE_S = 2
# The rate of a shorter load says more about the client's start than about the servers.
SHORT_S = 2


@dataclass
class System:
    name: str
    client_flags: str
    folder: Path
    topic_flags: str

    def topics(self, flags):
        run(*java("org.apache.kafka.tools.TopicCommand", *f"{self.client_flags} {flags}".split()))

    def new_topic(self, partitions):
        """Returns the flags with which a client reaches the topic."""
        topic = f"--topic {unique('compare')}"
        self.topics(f"--create {topic} --partitions {partitions} --replication-factor 3 "
                    f"{self.topic_flags}")
        return f"{self.client_flags} {topic}"

    def delete_topics(self):
        self.topics("--delete --if-exists --topic compare-.*")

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


def rate(row, amount, duration_s):
    """Returns a row and its figure. Warns if the load was too short."""
    if duration_s < SHORT_S:
        print(f"  The load for `{row}` lasted only {duration_s:.1f} s: raise --mib.")
    return row, amount / duration_s


class Turn:
    """Each method in `ROWS` yields the names and figures of its rows."""

    def __init__(self, system, writer, reader, mib, partitions):
        self.system, self.writer, self.reader = system, writer, reader
        self.mib, self.count, self.partitions = mib, (mib << 20) // RECORD_BYTES, partitions

    def run(self, words):
        for word in words:
            yield from ROWS[word](self)
        self.system.delete_topics()

    def write_s(self, topic, count, settings=""):
        """Writes as fast as the system allows, and returns the seconds for that."""
        settle()
        per_s, _, _ = self.writer.write(topic, count, settings)
        return count / per_s

    @cached_property
    def live(self):
        return self.system.new_topic(FEW_PARTITIONS)

    @cached_property
    def filled(self):
        """Returns the topic of the old records, and the seconds for writing them."""
        topic = self.system.new_topic(FEW_PARTITIONS)
        return topic, self.write_s(topic, self.count, "batch.size=262144")

    def bulk(self):
        _, write_s = self.filled
        yield rate("appends in batches of 256 KiB, records/s", self.count, write_s)

    def defaults(self):
        count = self.count // 8
        write_s = self.write_s(self.live, count)
        yield rate("appends with the client's defaults, records/s", count, write_s)

    def latency(self):
        live, single = self.live, self.system.new_topic(1)
        settle()
        _, mean_ms, p99_ms = self.writer.write(live, (SETTLE_S + 10) * STEADY_PER_S, **STEADY,
                                               unmeasured=SETTLE_S * STEADY_PER_S)
        yield f"ack at {STEADY_PER_S:,} appends a second, mean ms", mean_ms
        yield f"ack at {STEADY_PER_S:,} appends a second, p99 ms", p99_ms
        settle()
        mean_ms, p99_ms = self.reader.end_to_end_ms(single, 3000)
        yield "from send to delivery, one in flight, mean ms", mean_ms
        yield "from send to delivery, one in flight, p99 ms", p99_ms

    def transactions(self):
        topic, count = self.system.new_topic(FEW_PARTITIONS), 20_000
        settle()
        yield ("transactions of three records, one in flight, commits/s",
               self.writer.commits_per_s(topic, 10))
        settle()
        yield ("appends in transactions of 1 ms, records/s",
               self.writer.write_in_transactions(topic, count))

    @cached_property
    def read_alone_s(self):
        topic, _ = self.filled
        self.system.evict()
        return self.reader.read(topic, self.count)

    def old(self):
        yield rate("old records alone, MiB/s", self.mib, self.read_alone_s)

    def mixed(self):
        (old, _), live, read_s = self.filled, self.live, self.read_alone_s
        # The producer takes a count and cannot be stopped. A read counts only if it ends first.
        write_s, overlapped = SETTLE_S + 3, False
        while not overlapped:
            write_s += round(3 * read_s) + 1
            self.system.evict()
            self.writer.start_writing(live, write_s * STEADY_PER_S, **STEADY)
            time.sleep(SETTLE_S)
            read_s = self.reader.read(old, self.count)
            overlapped, mean_ms = not self.writer.is_done(), self.writer.recent_ack_ms(read_s)
            self.writer.written(write_s * STEADY_PER_S)
        yield rate(f"old records beside {STEADY_PER_S:,} appends a second, MiB/s", self.mib, read_s)
        yield "ack of those appends, mean ms", mean_ms

    def many_partitions(self):
        """Deletes the topics of the other loads to make room, so it must come last."""
        self.system.delete_topics()
        topic = self.system.new_topic(self.partitions)
        # Kafka still creates the logs after its answer. A record for each partition waits for that.
        self.writer.write(topic, self.partitions, ROUND_ROBIN)
        write_s = self.write_s(topic, self.count, ROUND_ROBIN)
        yield rate(f"{self.partitions:,} partitions, appends, records/s", self.count, write_s)
        count = self.partitions + self.count
        read_s = self.reader.read(topic, count)
        yield rate(f"{self.partitions:,} partitions, read, records/s", count, read_s)


# The word for each load in --rows, in the order of a turn.
ROWS = {"bulk": Turn.bulk, "defaults": Turn.defaults, "latency": Turn.latency,
        "commits": Turn.transactions, "old": Turn.old, "mixed": Turn.mixed,
        "partitions": Turn.many_partitions}
