"""The part of test_services.py for librdkafka. It does what Renew.java does, and takes JSON."""

import json
import select
import sys

from confluent_kafka import Consumer, KafkaException, Producer

errors = []
settings = json.loads(sys.argv[1]) | {"error_cb": errors.append}
idempotent = settings | {"enable.idempotence": True}
busy, idle = Producer(idempotent), Producer(idempotent)
atomic = Producer(settings | {"transactional.id": "librdkafka"})
consumer = Consumer(settings | {"group.id": "librdkafka", "auto.offset.reset": "earliest"})
assignments, written, read = [], 0, 0


def write(producer, kind, number):
    producer.produce(f"librdkafka-{kind}", str(number), on_delivery=lambda it, _: errors.append(it))
    producer.flush()


def poll(timeout_s):
    messages = consumer.consume(1000, timeout_s)
    errors.extend(it.error() for it in messages)
    return len(messages)


atomic.init_transactions()
write(idle, "idle", 0)
consumer.subscribe(["librdkafka-busy"], on_assign=lambda _, it: assignments.append(it))
print("ready", flush=True)
while not select.select([sys.stdin], [], [], 0.1)[0]:
    write(busy, "busy", written)
    atomic.begin_transaction()
    write(atomic, "atomic", written)
    atomic.commit_transaction()
    written += 1
    read += poll(0)
write(idle, "idle", 1)
while read < written:
    read += poll(1)
consumer.close()
for error in filter(None, errors):
    raise KafkaException(error)
print(written, read, len(assignments))
