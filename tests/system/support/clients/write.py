"""Does with one idempotent producer of librdkafka what `loadgen write` does with the SDK."""

import argparse
import os
import sys
import threading
import time

from confluent_kafka import Producer

parser = argparse.ArgumentParser()
parser.add_argument("topics", nargs="+")
parser.add_argument("--bootstrap", required=True)
parser.add_argument("--window", type=int, required=True)
parser.add_argument("--record-bytes", type=int, required=True)
parser.add_argument("--rate", type=int)
options = parser.parse_args()
producer = Producer({"bootstrap.servers": options.bootstrap, "enable.idempotence": True})
value = os.urandom(options.record_bytes)


class Partition:
    def __init__(self, topic, index, due):
        self.topic, self.index, self.due = topic, index, due
        self.next = self.waiting = 0

    def has_room(self):
        return self.waiting < options.window

    def send(self):
        name, sent = f"{self.topic} {self.index} {self.next}", time.time()

        def on_ack(error, record):
            self.waiting -= 1
            print(f"failed {name}: {error}" if error else
                  f"{name} {record.offset()} {sent:.6f} {time.time():.6f}")

        producer.produce(self.topic, value, partition=self.index, on_delivery=on_ack)
        self.next, self.waiting = self.next + 1, self.waiting + 1


places = [(topic, index) for topic in options.topics
          for index in sorted(producer.list_topics(topic, timeout=30).topics[topic].partitions)]
step_s, start = 1 / options.rate if options.rate else 0, time.monotonic()
partitions = [Partition(*place, start + n * step_s) for n, place in enumerate(places)]
reader = threading.Thread(target=sys.stdin.read, daemon=True)
reader.start()
print("ready", flush=True)
while reader.is_alive():
    now = time.monotonic()
    for partition in partitions:
        while partition.has_room() and partition.due <= now:
            partition.send()
            partition.due += step_s * len(partitions)
    wake = min([now + 0.1] + [it.due for it in partitions if it.has_room()])
    # librdkafka counts whole milliseconds, and would spin through a shorter wait.
    producer.poll(max(0.001, wake - time.monotonic()))
if unanswered := producer.flush(60):
    print(f"failed {unanswered} records: no answer within a minute")
