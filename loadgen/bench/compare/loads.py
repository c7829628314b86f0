"""Puts the loads on one system, once. It reads every topic back before it deletes it."""

import os
import time
from dataclasses import dataclass
from functools import cached_property

from loadgen.bench.harness import HIGHER, LOWER
from tests.system.support.kafka.clients import unique

from .client import RECORD_BYTES

FEW_PARTITIONS = 3
STEADY_PER_S = 1000
STEADY = {"settings": "linger.ms=0", "per_s": STEADY_PER_S}
ROUND_ROBIN = "partitioner.class=org.apache.kafka.clients.producer.RoundRobinPartitioner"
# A steady producer connects during this time, which is not measured.
SETTLE_S = 2
# The rate of a shorter load says more about the client's start than about the servers.
SHORT_S = 2


@dataclass(frozen=True)
class Row:
    name: str
    unit: str
    # Seamlog's median should reach this multiple of the median of Kafka as it ships.
    goal: float | None = None
    # Kafka sends plain reads straight from the page cache, so their goals hold only with TLS.
    goal_needs_tls: bool = False

    def __str__(self):
        return f"{self.name}, {self.unit}"

    @property
    def better(self):
        return HIGHER if self.unit.endswith("/s") else LOWER


READ_ALONE = Row("old records alone", "MiB/s", goal=1, goal_needs_tls=True)
READ_BESIDE = Row(f"old records beside {STEADY_PER_S:,} appends a second", "MiB/s")


def rate(row, amount, duration_s):
    """Returns a row and its figure. Warns if the load was too short."""
    if duration_s < SHORT_S:
        print(f"The load for `{row}` lasted only {duration_s:.1f} s: raise --mib.")
    return row, amount / duration_s


def cost(what, count, cpu_s):
    return Row(f"servers' CPU for {what}", "s/GiB"), cpu_s / (count * RECORD_BYTES / 2**30)


class Loads:
    """Each method in `LOADS` yields pairs of a `Row` and its figure."""

    def __init__(self, system, writer, reader, mib, seconds, partitions):
        self.system = system
        self.writer = writer
        self.reader = reader
        self.mib = mib
        self.count = (mib << 20) // RECORD_BYTES
        self.seconds = seconds
        self.partitions = partitions
        # These count each topic's records: those with an ack, and those that a consumer has got.
        self.acked = {}
        self.delivered = {}

    def run(self):
        for word, load in LOADS.items():
            if word in self.system.loads:
                yield from load(self)
        self.verify_and_delete()

    def new_topic(self, partitions=FEW_PARTITIONS):
        """Returns the flags with which a client reaches the topic."""
        topic = f"{self.system.client_flags} --topic {unique('compare')}"
        self.writer.call(f"Create {topic} --partitions {partitions} {self.system.topic_flags}")
        self.acked[topic] = 0
        # Kafka still creates the logs after its answer. A record for each partition waits for that.
        self.write(topic, partitions, ROUND_ROBIN)
        return topic

    def verify_and_delete(self):
        for topic, count in self.acked.items():
            if self.delivered.get(topic) != count:
                self.reader.verify(topic, count)
            self.writer.call(f"Delete {topic}")
        self.acked.clear()
        # Both systems delete the files a little later, and the next load must not pay for that.
        time.sleep(2)
        os.sync()

    def write(self, topic, count, settings="", **pace):
        self.acked[topic] += count
        return self.writer.write(topic, count, settings, **pace)

    def fill(self, topic, count, settings=""):
        """Writes as fast as the system allows. Returns the seconds, and the servers' CPU time."""
        before_s = self.system.cpu_s()
        per_s, _, _ = self.write(topic, count, settings)
        os.sync()
        return count / per_s, self.system.cpu_s() - before_s

    def read(self, topic):
        """Reads the whole topic. Returns the seconds, and the servers' CPU time."""
        before_s = self.system.cpu_s()
        read_s = self.reader.read(topic, self.acked[topic])
        self.delivered[topic] = self.acked[topic]
        return read_s, self.system.cpu_s() - before_s

    @cached_property
    def live(self):
        return self.new_topic()

    @cached_property
    def filled(self):
        """Returns the topic of the old records, and the times for writing them."""
        topic = self.new_topic()
        return topic, self.fill(topic, self.count, "batch.size=262144")

    @cached_property
    def read_alone(self):
        topic, _ = self.filled
        self.system.evict()
        return self.read(topic)

    def bulk(self):
        _, (write_s, cpu_s) = self.filled
        yield rate(Row("appends in batches of 256 KiB", "records/s", goal=1), self.count, write_s)
        yield cost("batches of 256 KiB", self.count, cpu_s)

    def defaults(self):
        count = self.count // 8
        write_s, cpu_s = self.fill(self.live, count)
        yield rate(Row("appends with the client's defaults", "records/s", goal=2.2), count, write_s)
        yield cost("the client's defaults", count, cpu_s)

    def latency(self):
        _, mean_ms, p99_ms = self.write(self.live, (SETTLE_S + self.seconds) * STEADY_PER_S,
                                        **STEADY, unmeasured=SETTLE_S * STEADY_PER_S)
        yield Row(f"ack at {STEADY_PER_S:,} appends a second, mean", "ms"), mean_ms
        yield Row(f"ack at {STEADY_PER_S:,} appends a second, p99", "ms"), p99_ms
        topic = self.new_topic(1)
        count = 500 * self.seconds
        mean_ms, p99_ms = self.reader.end_to_end_ms(topic, count)
        self.acked[topic] += count
        yield Row("from send to delivery, one in flight, mean", "ms"), mean_ms
        yield Row("from send to delivery, one in flight, p99", "ms"), p99_ms

    def old(self):
        read_s, cpu_s = self.read_alone
        yield rate(READ_ALONE, self.mib, read_s)
        yield cost("old records", self.count, cpu_s)

    def mixed(self):
        old, _ = self.filled
        read_s, _ = self.read_alone
        # The producer takes a count and cannot be stopped. A read counts only if it ends first.
        write_s = SETTLE_S
        overlapped = False
        while not overlapped:
            write_s += round(2 * read_s) + 2
            count = write_s * STEADY_PER_S
            self.system.evict()
            self.writer.start_writing(self.live, count, **STEADY)
            time.sleep(SETTLE_S)
            read_s, _ = self.read(old)
            overlapped = not self.writer.is_done()
            mean_ms = self.writer.recent_ack_ms(read_s)
            self.writer.written(count)
            self.acked[self.live] += count
        yield rate(READ_BESIDE, self.mib, read_s)
        yield Row("ack of those appends, mean", "ms"), mean_ms

    def many_partitions(self):
        """Deletes the earlier topics to make room, so no later load can use them."""
        self.verify_and_delete()
        topic = self.new_topic(self.partitions)
        name = f"{self.partitions:,} partitions"
        write_s, _ = self.fill(topic, self.count, ROUND_ROBIN)
        yield rate(Row(f"{name}, appends", "records/s", goal=1), self.count, write_s)
        read_s, _ = self.read(topic)
        row = Row(f"{name}, read", "records/s", goal=1, goal_needs_tls=True)
        yield rate(row, self.acked[topic], read_s)

    def transactions(self):
        topic = self.new_topic()
        for producers, who in [(1, "one producer"), (32, "32 producers")]:
            per_s, count = self.writer.commit(topic, producers, self.seconds)
            self.acked[topic] += count
            yield Row(f"transactions of three records, {who}", "commits/s"), per_s
        # The producer takes a count, so a short run first finds the one that fills the time.
        probe = 1000
        count = round(self.seconds * self.writer.write_in_transactions(topic, probe))
        per_s = self.writer.write_in_transactions(topic, count)
        self.acked[topic] += probe + count
        yield Row("appends in transactions of 1 ms", "records/s"), per_s


# The word for each load in --loads, in the order in which they run.
LOADS = {"bulk": Loads.bulk, "defaults": Loads.defaults, "latency": Loads.latency,
         "old": Loads.old, "mixed": Loads.mixed, "partitions": Loads.many_partitions,
         "commits": Loads.transactions}
