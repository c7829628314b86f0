"""Measures what the members of a large group feel when another one joins."""

import contextlib
import random
import time
from collections import defaultdict, namedtuple
from statistics import median

from loadgen.bench.harness import Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.kafka import brokers
from tests.system.support.kafka.clients import new_topic
from tests.system.support.placebo import chance_of_longer

from . import drivers

SYSTEMS = ("sdk", "librdkafka", "kafka")
PER_S = 5
HEARTBEAT_S = 5
# A window lasts this long after the newcomer's first record.
AFTER_S = 1
Delivery = namedtuple("Delivery", "member offset sent at")


class Deliveries:
    """Follows what a driver's members have read, and fails if they skip or repeat a record."""

    def __init__(self, driver):
        self.driver, self.position, self.by_range = driver, 0, defaultdict(list)

    def read(self):
        with self.driver.out.open("rb") as file:
            file.seek(self.position)
            text = file.read().rpartition(b"\n")[0]
        self.position += len(text) + bool(text)
        for words in map(bytes.split, text.splitlines()):
            if words[0] != b"done":
                member, index, offset = map(int, words[:3])
                earlier = self.by_range[index]
                assert offset == len(earlier), f"range {index}: {offset} after {earlier[-1:]}"
                earlier.append(Delivery(member, offset, *map(float, words[3:])))
        return self.by_range

    def until_read_by(self, members, ranges):
        """Waits until just these members read, and each range has been on time for a while."""
        def is_steady():
            latest = [it[-2 * PER_S:] for it in self.read().values()]
            return (len(latest) == ranges and {it[-1].member for it in latest} == set(members)
                    and all(len({it.member for it in some}) == 1 for some in latest)
                    and all(some[-1].sent > time.time() - 2 for some in latest))

        self.driver.until("a steady group", is_steady)

    def longest_delay_ms(self, ranges, start, end):
        return 1000 * max(it.at - it.sent for index in ranges for it in self.by_range[index]
                          if start <= it.sent < end)


def one_join(driver, seen, topic, members, ranges):
    """Returns the delay of the ranges that stay, its placebo, and the pause of one that moves."""
    def moves():
        return {index: later.at - earlier.at for index, all in seen.read().items()
                for earlier, later in zip(all[known[index] - 1:], all[known[index]:])
                if earlier.member != later.member}

    # Otherwise each join would follow the heartbeat at which a member got its range back.
    time.sleep(random.uniform(0, HEARTBEAT_S))
    seen.until_read_by(range(members), ranges)
    known = {index: len(it) for index, it in seen.by_range.items()}
    start = time.time()
    driver.start(f"join {topic} 1")
    driver.until("the newcomer's first record", moves)
    end = time.time() + AFTER_S
    time.sleep(AFTER_S + end - start)
    seen.until_read_by(range(members + 1), ranges)
    moved = moves()
    assert len(moved) == ranges // (members + 1), f"too many ranges have moved: {moved}"
    stay = set(range(ranges)) - set(moved)
    driver.call("leave")
    return (seen.longest_delay_ms(stay, start, end),
            seen.longest_delay_ms(stay, end, 2 * end - start), 1000 * max(moved.values()))


@benchmark(minutes=10, runs=1, needs=["kafka"], pairs=False,
           members=Option(100, "how many members the group has before a join"),
           joins=Option(10, "how many joins it measures"),
           systems=Option(SYSTEMS, "the SDK, librdkafka here, or librdkafka on Kafka", SYSTEMS))
def group_joins(members, joins, systems):
    """The pauses when a member joins a large group, beside Kafka's.

    The topic has a fifth more ranges than the group has members, and each range gets five records a
    second. librdkafka uses KIP-848. For the ranges that stay, a sample is the longest delay of any
    record during a join, and its placebo is that of an equal time afterwards. For a range that
    moves, it is the time between two owners' deliveries, which is 200 ms without any pause."""
    ranges = members * 6 // 5
    for system in systems:
        with contextlib.ExitStack() as stack:
            if system == "kafka":
                kafka = brokers.running(settings="default.replication.factor=3\n")
                bootstrap = stack.enter_context(kafka)
            else:
                bootstrap = stack.enter_context(Cluster("--metad 3 --segd 3 --router 3")).bootstrap
            topic = new_topic(bootstrap, "joins", ranges)
            reader = drivers.sdk() if system == "sdk" else drivers.librdkafka(bootstrap, system)
            driver = stack.enter_context(reader)
            writer = stack.enter_context(drivers.librdkafka(bootstrap, f"{system}-writer"))
            driver.call(f"join {topic} {members}")
            writer.start(f"pace {topic} {ranges} {PER_S}")
            seen = Deliveries(driver)
            samples = [one_join(driver, seen, topic, members, ranges) for _ in range(joins)]
        stay, placebo, moved = zip(*samples)
        is_ours = system != "kafka"
        yield Figure(f"{system}: ranges that stay, longest delay", median(stay), "ms")
        yield Figure(f"{system}: the same in placebo windows", median(placebo), "ms")
        yield Figure(f"{system}: p-value that a join is felt", chance_of_longer(stay, placebo),
                     at_least=0.01 if is_ours else None)
        for pause_ms in moved:
            yield Figure(f"{system}: a range that moves, between two records", pause_ms, "ms",
                         at_most=1000 if is_ours else None)
