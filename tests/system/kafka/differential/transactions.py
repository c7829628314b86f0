"""The last step of a sequence: random transactions of one id, in a topic of their own.

Routers leave aborted batches out of a fetch, and Kafka lists them. So this compares the offsets
that a consumer would deliver, and not the answers to its fetches.
"""

import re

from kafka.record.default_records import DefaultRecordBatchBuilder

from .answers import batches, plain
from .sequence import brief
from .server import LATEST, TIMEOUT_MS, soon

PARTITIONS = (0, 1)
# These errors of a coordinator only say that the client must ask again.
PASSING = re.compile(r"error_code': (14|15|16|51|88)\b")
TRANSACTIONAL, CONTROL = 1 << 4, 1 << 5
# A range knows no times and no epochs of coordinators. The rest are ids and clocks.
UNCOMPARED = {"last_timestamp", "coordinator_epoch", "transaction_start_time_ms", "leader_epoch"}


def without_uncompared(item):
    if isinstance(item, list):
        return sorted(item)
    if not isinstance(item, dict):
        return item
    return {key: without_uncompared(it) for key, it in item.items() if key not in UNCOMPARED}


def delivered(server, topic, index, isolation):
    """Reads a partition as a consumer does, and returns the base offsets of what it delivers."""
    found, offset, aborted = [], 0, set()
    while True:
        asked = dict(topic=topic, partitions=[
            dict(partition=index, fetch_offset=offset, partition_max_bytes=1 << 20)])
        answer = server.ask("Fetch", 11, server.leader(topic, index), topics=[asked], min_bytes=1,
                            max_wait_ms=50, isolation_level=isolation)
        part = answer["responses"][0]["partitions"][0]
        assert not part["error_code"], part
        listed = {(it["producer_id"], it["first_offset"])
                  for it in part["aborted_transactions"] or []}
        for it in batches(part["records"], int).values():
            offset = it["offset"] + it["last_delta"] + 1
            if (it["producer"], it["offset"]) in listed:
                aborted.add(it["producer"])
            if it["attributes"] & CONTROL:
                aborted.discard(it["producer"])
            elif not (it["attributes"] & TRANSACTIONAL and it["producer"] in aborted):
                found.append(it["offset"])
        if offset == part["last_stable_offset" if isolation else "high_watermark"]:
            return found


class Writer:
    """Plays the same transactional producer on both servers."""

    def __init__(self, run):
        self.run, self.name = run, run.prefix + "txn"
        self.ids, self.epoch, self.sequences, self.is_open = {}, -1, {}, False

    def coordinator(self, server, key_type=1):
        found = server.ask("FindCoordinator", 2, key=self.name, key_type=key_type)
        return not found["error_code"] and f"{found['host']}:{found['port']}"

    def leader(self, index):
        return lambda server: server.leader(self.name, index)

    def both(self, api, where=None, version=None, until=lambda answer: True, **fields):
        """Asks each server until its answer is final, compares the two, and returns Kafka's."""
        run, version = self.run, self.run.version(api) if version is None else version
        run.note(f"{api} v{version} {brief(fields)}")

        def ask(server):
            address = soon("a coordinator", lambda: (where or self.coordinator)(server))
            run.last[server] = server.ask(api, version, address, **fields)
            return not PASSING.search(str(run.last[server])) and until(run.last[server])

        for server in run.servers:
            soon(f"an answer to {api}", lambda it=server: ask(it))
        answers = [without_uncompared(plain(run.last[it], it, run.clock)) for it in run.servers]
        run.compare(api, fields, *answers)
        return answers[1]

    def own(self, is_stale=False):
        return dict(transactional_id=self.name, producer_id=self.ids.get,
                    producer_epoch=self.epoch - is_stale)

    def init(self):
        answer = self.both("InitProducerId", transactional_id=self.name,
                           transaction_timeout_ms=600_000)
        self.ids = {server: self.run.last[server]["producer_id"] for server in self.run.servers}
        self.epoch, self.sequences, self.is_open = answer["producer_epoch"], {}, False

    def add(self, indexes, is_stale=False):
        fields = self.own(is_stale) | dict(topics=[dict(name=self.name, partitions=indexes)])
        self.both("AddPartitionsToTxn", **{f"v3_and_below_{k}": it for k, it in fields.items()})

    def write(self):
        index, count = self.run.pick(*PARTITIONS), self.run.pick(1, 3)
        self.add([index])
        sequence, self.is_open = self.sequences.get(index, 0), True
        self.sequences[index] = sequence + count
        self.produce(index, sequence, count)

    def produce(self, index, sequence, count):
        def records(server):
            builder = DefaultRecordBatchBuilder(
                2, 0, True, self.ids[server], self.epoch, sequence, 1 << 20)
            for delta in range(count):
                builder.append(delta, self.run.starts_ms[0], b"key", b"value", [])
            return bytes(builder.build())

        data = [dict(name=self.name, partition_data=[dict(index=index, records=records)])]
        self.both("Produce", self.leader(index), 9, transactional_id=self.name, acks=-1,
                  timeout_ms=TIMEOUT_MS, topic_data=data)

    def commit_offset(self):
        self.both("AddOffsetsToTxn", group_id=self.name, **self.own())
        self.is_open = True
        self.send_offset()

    def send_offset(self):
        place = dict(committed_offset=self.run.pick(*range(20)))
        self.both("TxnOffsetCommit", lambda it: it.coordinator(self.name), group_id=self.name,
                  topics=[dict(name=self.name, partitions=[place])], **self.own())

    def end(self):
        self.both("EndTxn", committed=self.run.pick(True, False), **self.own())
        self.is_open = False

    def err(self):
        """Sends what must be refused, and must change nothing."""
        self.add([0, 99])
        if not self.is_open:
            # Kafka takes a write while the markers of the last transaction are on their way.
            self.both("DescribeTransactions", transactional_ids=[self.name],
                      until=lambda answer: "Prepare" not in str(answer))
            self.produce(0, self.sequences.get(0, 0), 1)
            self.send_offset()
        if self.epoch > 0:
            self.add([0], is_stale=True)
            self.both("EndTxn", committed=True, **self.own(is_stale=True))

    def look(self):
        run, name = self.run, self.name
        self.both("DescribeTransactions", transactional_ids=[name],
                  until=lambda answer: "Prepare" not in str(answer))
        self.both("ListTransactions", producer_id_filters=lambda server: [self.ids[server]])
        self.both("OffsetFetch", lambda it: it.coordinator(name), 7, group_id=name,
                  topics=[dict(name=name, partition_indexes=[0])], require_stable=not self.is_open)
        index, isolation = run.pick(*PARTITIONS), run.pick(0, 1)
        self.both("DescribeProducers", self.leader(index),
                  topics=[dict(name=name, partition_indexes=[index])])
        asked = [dict(name=name, partitions=[dict(partition_index=index, timestamp=LATEST)])]
        self.both("ListOffsets", self.leader(index), 5, replica_id=-1, topics=asked,
                  isolation_level=isolation)
        ours, theirs = (delivered(it, name, index, isolation) for it in run.servers)
        if ours != theirs:
            run.fail("a consumer", f"Seamlog delivers {ours}, Kafka {theirs}")


def transact(run):
    writer = Writer(run)
    topic = dict(name=writer.name, num_partitions=len(PARTITIONS), replication_factor=3)
    for server in run.servers:
        server.ask("CreateTopics", 5, timeout_ms=TIMEOUT_MS, topics=[topic])
    run.settle()
    writer.init()
    for _ in range(30):
        run.pick(writer.write, writer.write, writer.write, writer.commit_offset, writer.end,
                 writer.end, writer.init, writer.err, writer.look, writer.look,
                 lambda: run.seam(f"roll {writer.name}"))()
    writer.look()
