"""Holds one seed's sequence: it sends each request to both servers, and notes what differs.

A step draws only on the seed and on Kafka's answers, so a seed takes the same steps each time.
"""

import bisect
import random
import time
from collections import Counter
from functools import reduce

from .answers import Step, merged, mismatches, plain
from .differences import DIFFERENCES
from .server import now_ms

# Both servers offer older versions of Produce, and take none of them.
OLDEST = {"Produce": 3}
READS = ("Fetch", "List", "Describe", "Metadata", "OffsetFetch")


class Diverged(Exception):
    """One server has made a change that the other has refused."""


def brief(value):
    if isinstance(value, dict):
        return "{" + " ".join(f"{k}={brief(it)}" for k, it in value.items()) + "}"
    if isinstance(value, list):
        return "[" + " ".join(map(brief, value)) + "]"
    return "OWN" if callable(value) else f"{value!r:.160}"


# A route takes a server and a request, and returns the request for each address.

def to_all(server, fields):
    return {it: fields for it in server.addresses}


def to_coordinator(group):
    return lambda server, fields: {server.coordinator(group): fields}


def to_leaders(topics="topics", name="name", partitions="partitions", index="partition_index"):
    """Takes the names that the request has for these fields."""
    def route(server, fields):
        parts = {}
        for topic in fields[topics]:
            led = {}
            for it in topic[partitions]:
                led.setdefault(server.leader(topic[name], it[index]), []).append(it)
            for address, some in led.items():
                parts.setdefault(address, []).append(topic | {partitions: some})
        return {address: fields | {topics: part} for address, part in parts.items()}
    return route


class Sequence:
    def __init__(self, seed, cluster, ours, kafka):
        self.seed, self.random, self.prefix = seed, random.Random(seed), f"s{seed}-"
        self.cluster, self.ours, self.kafka, self.servers = cluster, ours, kafka, [ours, kafka]
        self.lines, self.faults, self.counts, self.starts_ms = [], {}, Counter(), []
        # Each server's last answer as it came, and the answers to each group's last join.
        self.last, self.members = {}, {}
        # The producer ids in use, and the batches that each partition has taken from each.
        self.producers, self.sent = [], {}
        self.timestamps, self.added_partitions = [0], set()

    def take(self, step):
        # No two steps share a millisecond, so a time that a server has stamped names its step.
        time.sleep(0.002)
        self.starts_ms.append(now_ms())
        self.lines.append(f"step {len(self.starts_ms)}: {step.__name__}")
        step(self)

    def clock(self, time_ms):
        if self.starts_ms[0] <= time_ms <= now_ms():
            return Step(bisect.bisect(self.starts_ms, time_ms))
        return time_ms

    def note(self, text):
        self.lines.append(f"    {text}")

    def fail(self, kind, text):
        self.note(f"DIFFERS: {text}")
        self.faults.setdefault(kind, (len(self.lines), f"step {len(self.starts_ms)}: {text}"))

    def report(self):
        """Returns the steps up to the first fault, and the first fault of each kind."""
        if not self.faults:
            return ""
        places, texts = zip(*self.faults.values())
        return "\n    ".join([
            "", *self.lines[:places[0]], f"The faults, of which seed-{self.seed}.log has all:",
            *texts, f"Repeat it with: SEEDS={self.seed} deploy/verify kafka -k random_requests"])

    def seam(self, line):
        """Does something to Seamlog alone, which must change no answer."""
        self.note(f"seam {line}")
        self.cluster.seam(line)

    def settle(self):
        for server in self.servers:
            server.settle()

    # -- choices

    def pick(self, *choices):
        return self.random.choice(choices)

    def one_in(self, count):
        return self.random.randrange(count) == 0

    def name(self, kind):
        return f"{self.prefix}{kind}{self.random.randrange(3)}"

    def topics(self):
        return sorted(it for it in self.kafka.topics if it.startswith(self.prefix))

    def topic(self):
        """Returns a topic, which now and then does not exist."""
        return self.name("t") if self.one_in(10) else self.pick(*self.topics())

    def partition(self):
        """Returns the topic and the index of a partition that exists."""
        topic = self.pick(*self.topics())
        return topic, self.pick(0, self.random.randrange(len(self.kafka.topics[topic])))

    def partitions(self):
        """Returns a few indexes by topic. Now and then a partition does not exist."""
        found = {}
        for _ in range(self.pick(1, 1, 2, 4)):
            wild = self.name("t"), self.pick(0, 1, 99)
            topic, index = wild if self.one_in(12) else self.partition()
            found[topic] = sorted({index, *found.get(topic, [])})
        return found

    def version(self, api, since=0):
        offered = self.ours.versions.get(api, self.kafka.versions[api])
        since = max(since, OLDEST.get(api, 0))
        shared = [it for it in self.kafka.versions[api] if it in offered and it >= since]
        return self.pick(shared[-1], self.pick(*shared))

    # -- requests

    def to_any(self, server, fields):
        return {server.addresses[len(self.starts_ms) % len(server.addresses)]: fields}

    def both(self, api, route=None, version=None, view=lambda it: it, **fields):
        """Asks both servers, and compares `view` of their answers. Returns ours and Kafka's."""
        version = self.version(api) if version is None else version
        self.note(f"{api} v{version} {brief(fields)}")
        if api not in self.ours.versions:
            return self.fail(api, f"routers do not offer {api}")
        answers = []
        for server in self.servers:
            parts = []
            for address, part in (route or self.to_any)(server, fields).items():
                self.last[server] = server.ask(api, version, address, **part)
                parts.append(plain(self.last[server], server, self.clock))
            answers.append(view(reduce(merged, parts)))
        self.compare(api, fields, *answers)
        return answers

    def only_own(self, field):
        """Returns a view without what other seeds have left in the list `field`."""
        return lambda answer: answer | {field: {
            key: it for key, it in (answer[field] or {}).items() if self.prefix in key}}

    def compare(self, api, fields, ours, theirs):
        self.counts[api] += 1
        changes = not api.startswith(READS) and not fields.get("validate_only")
        for it in mismatches(api, fields, ours, theirs):
            if names := [name for name, explains in DIFFERENCES.items() if explains(it, self)]:
                self.counts[names[0]] += 1
                continue
            self.fail((api, it.path[::2]), it)
            if changes and it.field == "error_code" and None in (it.ours, it.theirs):
                raise Diverged
