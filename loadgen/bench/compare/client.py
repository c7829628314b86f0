"""Calls Kafka's three benchmarks, and reads their output. A missing record fails the run.

`topic` always stands for the flags that name the servers, the topic and any settings for TLS.
"""

import re
from pathlib import Path

from tests.system.support.kafka.brokers import fast_java
from tests.system.support.kafka.clients import unique
from tests.system.support.processes import Background, until

RECORD_BYTES = 1024
# The producer reports its progress this often.
REPORT_S = 0.25


def figures(pattern, text):
    found = re.search(pattern, text, re.MULTILINE)
    assert found, f"a tool printed nothing like {pattern!r}; see its log too:\n{text[-2000:]}"
    return [float(it) for it in found.groups()]


class Client(Background):
    """One JVM that runs one benchmark at a time."""

    def __init__(self, name):
        super().__init__(name, *fast_java(Path(__file__).with_name("Benchmarks.java")))
        self.position = 0

    def start(self, line):
        self.position = self.out.stat().st_size
        print(line, file=self.process.stdin, flush=True)

    def output(self):
        """Returns what the latest benchmark has printed so far."""
        with self.out.open() as file:
            file.seek(self.position)
            return file.read()

    def is_done(self):
        assert self.runs(), f"a tool failed: {self.output()[-500:]}{self.log.read_text()[-2000:]}"
        return self.output().endswith("done\n")

    def result(self):
        until(f"the tool that writes {self.out}", self.is_done, timeout_s=3600)
        return self.output()

    def call(self, line):
        self.start(line)
        return self.result()

    def start_writing(self, topic, count, settings="", per_s=-1, unmeasured=0):
        self.start(f"ProducerPerformance {topic} --num-records {count} --throughput {per_s} "
                   f"--record-size {RECORD_BYTES} --warmup-records {unmeasured} "
                   f"--reporting-interval {REPORT_S * 1000:.0f} "
                   f"--command-property acks=all {settings}")

    def written(self, count):
        """Waits for the producer. Returns its records a second, and its acks' mean and p99 in ms.

        They come from its last summary, which leaves out the unmeasured records.
        """
        text = self.result()
        figures(rf"^{count} records sent, .* 99th", text)
        return figures(r"([\d.]+) records/sec .* ([\d.]+) ms avg .* (\d+) ms 99th.*\ndone$", text)

    def write(self, topic, count, settings="", **pace):
        self.start_writing(topic, count, settings, **pace)
        return self.written(count)

    def commit(self, topic, producers, seconds):
        """Commits small transactions. Returns the commits a second, and the count of records."""
        text = self.call(f"Commits {topic} --record-size {RECORD_BYTES} --seconds {seconds} "
                         f"--producers {producers}")
        per_s, count = figures(r"^([\d.]+) commits/sec, (\d+) records$", text)
        return per_s, int(count)

    def write_in_transactions(self, topic, count):
        """Commits each millisecond, and returns the records a second."""
        self.start(f"ProducerPerformance {topic} --num-records {count} --throughput -1 "
                   f"--record-size {RECORD_BYTES} --transaction-duration-ms 1 "
                   f"--transactional-id {unique('compare')}")
        return self.written(count)[0]

    def recent_ack_ms(self, duration_s):
        """Returns the mean ack of the running producer, over its reports of about that time."""
        pattern = r"(\d+) records sent, ([\d.]+) records/sec .* ([\d.]+) ms avg .* max latency\."
        acks = total_ms = 0
        for report in reversed(re.findall(pattern, self.output())):
            count, per_s, mean_ms = map(float, report)
            acks, total_ms = acks + count, total_ms + count * mean_ms
            duration_s -= count / max(per_s, 0.1)
            if duration_s <= 0:
                break
        return total_ms / acks

    def read(self, topic, count):
        """Returns the seconds for reading all records, without those for joining the group."""
        self.start(f"ConsumerPerformance {topic} --num-records {count} --timeout 60000 "
                   f"--group {unique('compare')} --hide-header")
        read, fetch_ms = figures(r", (\d+), [\d.]+, \d+, (\d+), [\d.]+, [\d.]+$", self.result())
        assert read == count, f"the consumer read {read:.0f} of {count} records"
        return fetch_ms / 1000

    def verify(self, topic, count):
        """Fails unless the topic has exactly so many committed records."""
        [read] = figures(r"^(\d+) records$", self.call(f"Count {topic} --num-records {count}"))
        assert read == count, f"the consumer read {read:.0f} of {count} records"

    def end_to_end_ms(self, topic, count):
        """Returns the mean and the p99 from a send to its delivery, with one record in flight."""
        self.start(f"EndToEndLatency {topic} --num-records {count} --producer-acks all "
                   f"--record-size {RECORD_BYTES}")
        return figures(r"^Avg latency: ([\d.]+) ms\n.* 99th = (\d+),", self.result())
