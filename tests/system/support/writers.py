"""Runs a load of Kafka or SDK clients, checks its acks, and computes rates from them."""

import bisect
import contextlib
import sys
import time
from collections import namedtuple

from confluent_kafka import TopicPartition
from confluent_kafka.admin import OffsetSpec

from .kafka.clients import admin_client, kcat_read
from .paths import PROGRAMS, SUPPORT
from .processes import Background

MIB = 1 << 20
CLIENTS = ["kafka", "sdk"]
RECORD_BYTES = 16 << 10
# All producers of an SDK client share one router, so only several clients can spread.
SDK_CLIENTS = 12

Ack = namedtuple("Ack", "number offset sent acked")


class Load:
    """Has the time of its start. Once it has ended, it has the acks of each topic and range."""

    def __init__(self):
        self.began = time.time()
        self.ranges, self.failures, self.times = {}, [], []
        # The times at which SDK clients changed their routers.
        self.router_moves = []

    def take(self, lines):
        for line in lines:
            if line.startswith("failed "):
                self.failures.append(line)
            elif line.startswith("moved "):
                self.router_moves.append(float(line.split()[1]))
            elif line != "ready":
                topic, index, number, offset, sent, acked = line.split()
                ack = Ack(int(number), int(offset), float(sent), float(acked))
                self.ranges.setdefault((topic, int(index)), []).append(ack)
        self.times = sorted(it.acked for it in self.acks())

    def acks(self):
        return (ack for acks in self.ranges.values() for ack in acks)

    def rate(self, start, end):
        """Returns the MiB a second that were acked between two times."""
        count = bisect.bisect(self.times, end) - bisect.bisect(self.times, start)
        return count * RECORD_BYTES / MIB / (end - start)

    def first_after(self, roll):
        """Returns the ack of the first record in a roll's new segment, or None."""
        acks = self.ranges.get((roll["topic"], roll["range"]), [])
        return next((it for it in acks if it.offset == roll["end"]), None)

    def check_acks(self, starts, ends):
        """Each range has one writer, so its records must fill the offsets in the order of sends."""
        assert not self.failures, f"{len(self.failures)} sends failed, first {self.failures[0]}"
        assert self.times, "no record was acked"
        wrong = [place for place, start in starts.items()
                 if [(it.number, it.offset) for it in self.ranges.get(place, [])]
                 != list(enumerate(range(start, ends[place])))]
        assert not wrong, f"these ranges do not have each record once and in order: {wrong}"


def end_offsets(cluster, topics):
    admin = admin_client(cluster.listeners())
    known = admin.list_topics(timeout=60).topics
    asked = {TopicPartition(topic, index): OffsetSpec.latest()
             for topic in topics for index in known[topic].partitions}
    return {(place.topic, place.partition): answer.result().offset
            for place, answer in admin.list_offsets(asked, request_timeout=60).items()}


def read_back(cluster, topics):
    """Checks with kcat that each offset of the topics holds a record of the load's size."""
    ends = end_offsets(cluster, topics)
    counts = dict.fromkeys(ends, 0)
    for topic in topics:
        for line in kcat_read(cluster.listeners(), topic, "-f", "%p %o %S\n").splitlines():
            index, offset, size = map(int, line.split())
            assert (offset, size) == (counts[topic, index], RECORD_BYTES), f"{topic}: {line}"
            counts[topic, index] += 1
    assert counts == ends, f"the ranges end at {ends}, but the reader got {counts}"


@contextlib.contextmanager
def writing(cluster, client, topics, in_flight_mib, mib_per_s=None):
    """Writes to all ranges of the topics during the block, and then checks the acks."""
    starts = end_offsets(cluster, topics)
    flags = ["--record-bytes", RECORD_BYTES,
             "--window", int(in_flight_mib * MIB) // RECORD_BYTES // len(starts)]
    if mib_per_s:
        flags += ["--rate", round(mib_per_s * MIB / RECORD_BYTES)]
    if client == "sdk":
        command = [PROGRAMS / "loadgen", "write", "--clients", SDK_CLIENTS]
    else:
        command = [sys.executable, SUPPORT / "clients/write.py", "--bootstrap", cluster.listeners()]
    with Background("load", *command, *flags, *topics) as program:
        program.until_ready()
        load = Load()
        yield load
        load.take(program.finish())
    load.check_acks(starts, end_offsets(cluster, topics))


def steady_rate(cluster, client, topics, in_flight_mib, mib_per_s=None, duration_s=10, warm_s=3):
    """Runs a load, and returns its rate in MiB/s after its first `warm_s`."""
    with writing(cluster, client, topics, in_flight_mib, mib_per_s) as load:
        start = load.began + warm_s
        sleep_until(start + duration_s)
    return load.rate(start, start + duration_s)


def sleep_until(moment):
    time.sleep(max(0, moment - time.time()))
