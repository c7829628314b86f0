"""Writes and follows a topic with librdkafka, as kafka_load.py describes."""

import json
import sys
import threading
import time

from confluent_kafka import Consumer, Producer, TopicPartition

bootstrap, topic = sys.argv[1:3]
partitions, rate = map(int, sys.argv[3:])
sent, acked, read, failed, errors, statistics = [], [], [], [], [], []
closed, done = threading.Event(), threading.Event()
common = {"bootstrap.servers": bootstrap, "error_cb": errors.append}
producer = Producer(common | {"enable.idempotence": True, "linger.ms": 0,
                              "statistics.interval.ms": 1000, "stats_cb": statistics.append})


def on_ack(error, record):
    if error:
        failed.append(error)
    else:
        acked.append((int(record.value()), time.time()))


def take_acks():
    while not done.is_set():
        producer.poll(0.1)


def follow():
    consumer = Consumer(common | {"group.id": "unused", "enable.auto.commit": False,
                                  "auto.offset.reset": "error"})
    consumer.assign([TopicPartition(topic, n, 0) for n in range(partitions)])
    # Routers close a new connection without a request, and the client then asks for the leaders.
    consumer.committed(consumer.assignment(), timeout=60)
    while not done.is_set():
        if (record := consumer.poll(0.1)) is None:
            continue
        if record.error():
            errors.append(record.error())
            continue
        read.append((int(record.value()), time.time()))
        if len(read) == 3 * rate:
            print("ready", flush=True)
    consumer.close()


def answer_input():
    for _ in sys.stdin:
        first = len(sent)
        for events in (acked, read):
            while len({n % partitions for n, _ in events if n >= first}) < partitions:
                time.sleep(0.05)
        print("served", flush=True)
    closed.set()


threads = [threading.Thread(target=it, daemon=True) for it in (take_acks, follow, answer_input)]
for thread in threads:
    thread.start()
began = time.monotonic()
while not closed.wait(max(0, began + len(sent) / rate - time.monotonic())):
    n = len(sent)
    sent.append(time.time())
    producer.produce(topic, str(n).ljust(1024), partition=n % partitions, on_delivery=on_ack)
# `flush` would call `on_ack` in this thread too, and so record the last acks out of order.
deadline = time.monotonic() + 60
while len(acked) + len(failed) < len(sent) and time.monotonic() < deadline:
    time.sleep(0.01)
deadline, reports = time.monotonic() + 90, len(statistics)
while (len(read) < len(sent) or len(statistics) < reports + 2) and time.monotonic() < deadline:
    time.sleep(0.1)
done.set()
for thread in threads:
    thread.join()

# `txretries` counts only requests that are repeated whole. `txmsgs` counts a resent record again.
last = json.loads(statistics[-1])
retries = last["txmsgs"] - len(sent) + sum(it["txretries"] for it in last["brokers"].values())
print(*failed, *errors, sep="\n", file=sys.stderr)
print(json.dumps({"sent": sent, "acked": acked, "read": read, "retries": retries,
                  "errors": len(failed + errors)}))
