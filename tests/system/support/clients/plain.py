"""Writes 500 numbered records a second with librdkafka, without idempotence.

It takes BOOTSTRAP TOPIC PARTITIONS, prints `ready` when it is warm, and prints the number of its
records when its input closes. It asks for the leaders every 2 s.
"""

import select
import sys
import time

from confluent_kafka import Producer

bootstrap, topic, partitions = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "topic.metadata.refresh.interval.ms": 2000,
                     "metadata.max.age.ms": 60000})
began, sent = time.monotonic(), 0
while not select.select([sys.stdin], [], [], max(0, began + sent / 500 - time.monotonic()))[0]:
    producer.produce(topic, f"librdkafka {sent}", partition=sent % int(partitions))
    producer.poll(0)
    sent += 1
    if sent == 1500:
        print("ready", flush=True)
producer.flush(60)
print(sent)
