"""Takes BOOTSTRAP TOPIC COUNT. Runs that many producers of librdkafka with default settings.

Each commits records and offsets once a second, and then prints its number."""

import os
import sys
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, topic, count = sys.argv[1:]


def repeat(call, *arguments):
    while True:
        try:
            return call(*arguments, 20)
        except KafkaException as error:
            if not error.args[0].retriable():
                raise


def produce(number):
    name = f"{topic}-{number}"
    producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name})
    group = Consumer({"group.id": name, "log_level": 0}).consumer_group_metadata()
    repeat(producer.init_transactions)
    for offset in range(10_000):
        producer.begin_transaction()
        try:
            producer.produce(topic, "x", partition=number % 4)
            time.sleep(1)
            repeat(producer.send_offsets_to_transaction, [TopicPartition(topic, 0, offset)], group)
            repeat(producer.commit_transaction)
            os.write(1, b"%d\n" % number)
        except KafkaException as error:
            if not error.args[0].txn_requires_abort():
                raise
            repeat(producer.abort_transaction)


for number in range(int(count)):
    threading.Thread(target=produce, args=[number]).start()
