"""Takes BOOTSTRAP INPUT OUTPUT GROUP NAME GROUP_PROTOCOL. Reads, processes and writes with
librdkafka until it is killed. `test_read_process_write` describes its records and its lines."""

import contextlib
import itertools
import random
import sys
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, source, target, group, name, protocol = sys.argv[1:]
attempts = (f"{name}-{it}" for it in itertools.count())
PARTITIONS = 4
CALL_TIMEOUT_S = 2


def repeat(call, *arguments):
    while True:
        try:
            return call(*arguments, CALL_TIMEOUT_S)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def commits(producer, consumer, inputs, attempt):
    for it in inputs:
        for partition in it.offset(), it.offset() + 1:
            producer.produce(target, f"{it.partition()} {it.offset()} {attempt}",
                             partition=partition % PARTITIONS)
    if random.random() < 0.15:
        # The batches are then on their way, or still wait for their AddPartitionsToTxn.
        time.sleep(random.random() / 100)
        return False
    if producer.flush(CALL_TIMEOUT_S):
        return False
    ends = {it.partition(): it.offset() + 1 for it in inputs}
    repeat(producer.send_offsets_to_transaction,
           [TopicPartition(source, *it) for it in ends.items()], consumer.consumer_group_metadata())
    repeat(producer.commit_transaction)
    return True


def run_instance(consumer):
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name,
                         "transaction.timeout.ms": 20_000, "socket.timeout.ms": 3000,
                         "linger.ms": 0, "batch.num.messages": 2})
    repeat(producer.init_transactions)
    inputs = []

    def drop(_, revoked):
        gone = {it.partition for it in revoked}
        inputs[:] = [it for it in inputs if it.partition() not in gone]

    consumer.subscribe([source], on_revoke=drop)
    for attempt in attempts:
        count = random.randint(1, 5)
        while len(inputs) < count:
            if (found := consumer.poll(1)) is not None and not found.error():
                inputs.append(found)
        producer.begin_transaction()
        try:
            has_committed = commits(producer, consumer, inputs, attempt)
        except KafkaException as error:
            if error.args[0].fatal():
                raise
            print(error, file=sys.stderr)
            has_committed = False
        print("committed" if has_committed else "aborted", attempt, flush=True)
        if not has_committed:
            repeat(producer.abort_transaction)
            for partition in {it.partition() for it in inputs}:
                first = min(it.offset() for it in inputs if it.partition() == partition)
                consumer.seek(TopicPartition(source, partition, first))
        inputs.clear()
        time.sleep(0.01)


while True:
    settings = {"bootstrap.servers": bootstrap, "group.id": group, "enable.auto.commit": False,
                "auto.offset.reset": "earliest", "group.protocol": protocol,
                "socket.timeout.ms": 5000, "max.partition.fetch.bytes": 1000,
                "queued.min.messages": 1000, "fetch.queue.backoff.ms": 10}
    if protocol == "classic":
        settings["session.timeout.ms"] = 10_000
    with contextlib.closing(Consumer(settings)) as instance:
        try:
            run_instance(instance)
        except KafkaException as failure:
            print("restarted", failure, flush=True)
