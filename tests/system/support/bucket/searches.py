"""Searches by time among shuffled timestamps that only the bucket has."""

import bisect
import itertools
import os
import random
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from confluent_kafka import Consumer, Producer, TopicPartition

from .tiered import MODES

RECORD_BYTES = 1024
CLIENTS = 4


def write_shuffled(cluster, count):
    """Offloads this many records of the topic `times`, and returns their timestamps.

    Each timestamp lies up to a twentieth of the topic from its place. After a full shuffle, all
    answers would be among the first records."""
    dice = random.Random(1)
    base = int(time.time() - 86_400) * 1000
    stamps = [base + 10 * n + dice.randint(-count // 2, count // 2) for n in range(count)]
    cluster.seam(f"topic create times --segment-bytes {count * RECORD_BYTES // 16} {MODES['on']}")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "log_level": 2,
                         "enable.idempotence": True, "batch.size": 64 << 10})
    value = os.urandom(RECORD_BYTES)
    for stamp in stamps:
        while len(producer) > 10_000:
            producer.poll(0.01)
        producer.produce("times", value, partition=0, timestamp=stamp)
    assert producer.flush(600) == 0
    cluster.retire("times")
    return stamps


def check_searches(cluster, stamps, count):
    """Searches this often, after a restart has emptied the caches. Returns each latency in ms."""
    dice = random.Random(2)
    highest = list(itertools.accumulate(stamps, max))
    targets = [dice.choice(stamps) + dice.randint(-1, 1) for _ in range(count - 3)]
    targets += [min(stamps), highest[-1], highest[-1] + 1]

    def search(consumer, target):
        due = bisect.bisect_left(highest, target) if target <= highest[-1] else -1
        began = time.monotonic()
        [found] = consumer.offsets_for_times([TopicPartition("times", 0, target)], 60)
        assert found.offset == due, f"the search for {target} gives {found}, not the offset {due}"
        return 1000 * (time.monotonic() - began)

    def client(number):
        settings = {"bootstrap.servers": cluster.bootstrap, "log_level": 2, "group.id": "unused"}
        with closing(Consumer(settings)) as consumer:
            consumer.get_watermark_offsets(TopicPartition("times", 0), timeout=60)
            return [search(consumer, it) for it in targets[number::CLIENTS]]

    cluster.restart("segd")
    with ThreadPoolExecutor(CLIENTS) as pool:
        return [ms for latencies in pool.map(client, range(CLIENTS)) for ms in latencies]
