"""A commit of librdkafka has exactly its own records, although a connection stalled before it."""

import json
import re

import pytest
from confluent_kafka import KafkaException, Producer
from kafka.record.default_records import DefaultRecordBatchBuilder

from ..support.cluster import Cluster
from ..support.kafka.clients import kcat_read, new_topic
from ..support.kafka.stall import ADD_PARTITIONS_TO_TXN, END_TXN, PRODUCE, StallingProxy
from ..support.processes import seam, until
from .differential.server import Server

pytestmark = pytest.mark.needs("kcat")
WAIT_S = 120
INVALID_TXN_STATE = 48
# These errors say that another router is in charge, or that the client must ask again.
PASSING_ERRORS = {3, 6, 14, 15, 16, 19, 51}
TRANSFER = {0: "debit", 1: "credit"}


class Writer:
    """A transactional producer behind the proxy, with a topic of two partitions."""

    def __init__(self, bootstrap, proxy, settings):
        self.bootstrap, self.stall_at = bootstrap, proxy.stall_at
        self.topic = new_topic(bootstrap, "late", 2, settings)
        self.producer = Producer({"bootstrap.servers": proxy.address, "batch.num.messages": 1,
                                  "transactional.id": self.topic, "socket.timeout.ms": 5000})
        self.producer.init_transactions(WAIT_S)
        self.producer.begin_transaction()

    def write(self, values):
        for partition, value in values.items():
            self.producer.produce(self.topic, value, partition=partition)

    def flush(self):
        assert self.producer.flush(WAIT_S) == 0

    def abort(self):
        """Begins the next transaction. librdkafka gives its batches up when a call times out."""
        def has_aborted():
            try:
                self.producer.abort_transaction(2)
            except KafkaException as error:
                assert error.args[0].retriable(), error
                return False
            return True

        until("the abort", has_aborted, timeout_s=WAIT_S)
        self.producer.begin_transaction()

    def commit(self, values):
        """Commits the open transaction. If that must abort, writes its `values` once more."""
        try:
            self.producer.commit_transaction(WAIT_S)
        except KafkaException as error:
            assert error.args[0].txn_requires_abort(), error
            self.abort()
            self.write(values)
            self.producer.commit_transaction(WAIT_S)

    def assert_readers_get(self, values):
        """Commits one more record in each partition, so that readers get all before it."""
        self.producer.begin_transaction()
        self.write({0: "end", 1: "end"})
        self.commit({0: "end", 1: "end"})
        until("both ends", lambda: self.read().count("end") == 2)
        assert sorted(self.read()) == sorted([*values.values(), "end", "end"])

    def read(self):
        return kcat_read(self.bootstrap, self.topic).split()


@pytest.fixture
def writer(start, request):
    bootstrap = start(Cluster("--metad 1 --segd 3 --router 1")).bootstrap
    return Writer(bootstrap, start(StallingProxy(bootstrap)), getattr(request, "param", None))


def stall_batches(writer, count):
    stall = writer.stall_at(PRODUCE)
    for _ in range(count):
        writer.write({0: "aborted"})
    stall.until_it_holds(PRODUCE, count)
    return stall


@pytest.mark.short
def test_a_batch_is_no_retry_of_one_that_was_stored_and_aborted(writer):
    stall_batches(writer, 1).deliver()
    writer.abort()
    writer.write(TRANSFER)
    writer.commit(TRANSFER)
    writer.assert_readers_get(TRANSFER)


@pytest.mark.short
def test_writes_without_their_add_are_refused_and_join_no_commit(start):
    bootstrap = start(Cluster("--metad 1 --segd 3")).bootstrap
    topic, server = new_topic(bootstrap, "unadded", 2), Server(bootstrap)

    def error(api, version, **fields):
        """Returns the error of the router that leads or coordinates, once that is final."""
        def final():
            answers = (str(server.ask(api, version, it, **fields)) for it in server.addresses)
            codes = {max(map(int, re.findall(r"error_code': (\d+)", it))) for it in answers}
            return codes - PASSING_ERRORS

        [code] = until(f"an answer to {api}", final)
        return code

    def init():
        answers = (server.ask("InitProducerId", 1, it, transactional_id=topic,
                              transaction_timeout_ms=600_000) for it in server.addresses)
        return next((it for it in answers if not it["error_code"]), None)

    found = until("a producer id", init)
    own = dict(transactional_id=topic, producer_id=found["producer_id"],
               producer_epoch=found["producer_epoch"])

    def produce(partition, value):
        batch = DefaultRecordBatchBuilder(
            2, 0, True, found["producer_id"], found["producer_epoch"], 0, 1 << 20)
        batch.append(0, None, None, value, [])
        data = [dict(index=partition, records=bytes(batch.build()))]
        return error("Produce", 8, transactional_id=topic, acks=-1, timeout_ms=60_000,
                     topic_data=[dict(name=topic, partition_data=data)])

    def send_offset(partition):
        place = dict(partition_index=partition, committed_offset=1)
        return error("TxnOffsetCommit", 2, group_id=topic, **own,
                     topics=[dict(name=topic, partitions=[place])])

    added = own | dict(topics=[dict(name=topic, partitions=[0])])
    assert produce(0, b"early") == send_offset(1) == INVALID_TXN_STATE
    assert not error("AddPartitionsToTxn", 1, **{f"v3_and_below_{k}": v for k, v in added.items()})
    assert produce(1, b"unadded") == send_offset(1) == INVALID_TXN_STATE
    assert not error("AddOffsetsToTxn", 1, group_id=topic, **own)
    assert produce(0, b"added") == send_offset(0) == 0
    assert not error("EndTxn", 1, committed=True, **own)
    until("the commit", lambda: not seam("txn", "list", "--json").strip("[]\n "))
    assert kcat_read(bootstrap, topic, "-Xisolation.level=read_uncommitted") == "added\n"
    ranges = json.loads(seam("group", "describe", topic, "--json"))["topics"][0]["ranges"]
    assert [it["committed"] for it in ranges] == [1, None]


def test_a_late_batch_does_not_take_the_place_of_a_new_one(writer):
    stall = stall_batches(writer, 1)
    writer.abort()
    # This record waits for the abort's markers.
    writer.write({1: "credit"})
    writer.flush()
    stall.deliver()
    writer.write({0: "debit"})
    writer.commit(TRANSFER)
    writer.assert_readers_get(TRANSFER)


def test_the_second_of_two_late_batches_does_not_follow_a_new_one(writer):
    stall = stall_batches(writer, 2)
    writer.abort()
    writer.write(TRANSFER)
    writer.flush()
    stall.deliver()
    writer.commit(TRANSFER)
    writer.assert_readers_get(TRANSFER)


def test_a_late_abort_behind_a_late_add_tears_no_transaction(writer):
    writer.write({0: "aborted"})
    writer.flush()
    stall = writer.stall_at(ADD_PARTITIONS_TO_TXN)
    writer.write({1: "aborted"})
    stall.until_it_holds(ADD_PARTITIONS_TO_TXN)
    writer.abort()
    stall.until_it_holds(END_TXN)
    writer.write({0: "debit"})
    writer.flush()
    stall.deliver()
    writer.write({1: "credit"})
    writer.commit(TRANSFER)
    writer.assert_readers_get(TRANSFER)


@pytest.mark.parametrize("writer", [{"message.timestamp.type": "CreateTime"},
                                    {"message.timestamp.type": "LogAppendTime"}],
                         ids=["create-time", "append-time"], indirect=True)
def test_a_true_retry_after_an_abort_costs_no_transaction(writer):
    writer.write({0: "aborted"})
    writer.flush()
    writer.abort()
    stall = writer.stall_at(PRODUCE)
    writer.write({0: "debit"})
    stall.until_it_holds(PRODUCE)
    stall.deliver()
    writer.producer.commit_transaction(WAIT_S)
    writer.assert_readers_get({0: "debit"})
