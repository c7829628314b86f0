"""Takes BOOTSTRAP, and uses librdkafka with KIP-848 as its input's lines tell it to.

After each line it prints `done` and the seconds that the command took, without its set-up.
`sdk-driver` does the same with the SDK, and also has `write` and `read`.

    join TOPIC COUNT             adds members to the group TOPIC. For each record they print their
                                 number, its range and offset, and the times of sending and delivery
    leave                        closes the newest member
    commit TOPIC GROUP COUNT     commits after each record, and waits for that
    transact TOPIC RANGES COUNT  commits transactions that have a record in each range
    pace TOPIC RANGES PER_S      writes this many records a second to each range, for ever
"""

import itertools
import os
import sys
import threading
import time

from confluent_kafka import Consumer, Producer

SERVERS = {"bootstrap.servers": sys.argv[1]}
VALUE = b"x" * 1024
members = []


def say(line):
    os.write(1, f"{line}\n".encode())


def subscribed(topic, group, **settings):
    consumer = Consumer(SERVERS | {"group.id": group, "group.protocol": "consumer",
                                   "auto.offset.reset": "earliest"} | settings)
    consumer.subscribe([topic])
    return consumer


def read(consumer, number, stop):
    while not stop.is_set():
        if (it := consumer.poll(0.5)) is not None:
            assert not it.error(), it.error()
            say(f"{number} {it.partition()} {it.offset()} {it.timestamp()[1] / 1000} {time.time()}")
    consumer.close()


def join(topic, count):
    for _ in range(int(count)):
        stop = threading.Event()
        arguments = (subscribed(topic, topic), len(members), stop)
        members.append((stop, threading.Thread(target=read, args=arguments, daemon=True)))
        members[-1][1].start()


def leave():
    stop, member = members.pop()
    stop.set()
    member.join()


def commit(topic, group, count):
    consumer = subscribed(topic, group, **{"enable.auto.commit": False})
    assert not consumer.poll(60).error()
    began = time.monotonic()
    for _ in range(int(count)):
        [result] = consumer.commit(consumer.poll(60), asynchronous=False)
        assert not result.error, result.error
    took_s = time.monotonic() - began
    consumer.close()
    return took_s


def transact(topic, ranges, count):
    producer = Producer(SERVERS | {"transactional.id": "librdkafka"})
    producer.init_transactions(60)
    times = []
    for _ in range(int(count) + 1):
        producer.begin_transaction()
        for partition in range(int(ranges)):
            producer.produce(topic, VALUE, partition=partition)
        producer.commit_transaction(60)
        times.append(time.monotonic())
    return times[-1] - times[0]


def pace(topic, ranges, per_s):
    # Kafka serves a connection's requests one by one, so it falls behind if each waits for the
    # followers. Readers get a record only after its replication in either case.
    producer = Producer(SERVERS | {"linger.ms": 0, "acks": 1})
    began = time.monotonic()
    for n in itertools.count():
        time.sleep(max(0, began + n / int(ranges) / float(per_s) - time.monotonic()))
        producer.produce(topic, b"x", partition=n % int(ranges))
        producer.poll(0)


for line in sys.stdin:
    command, *words = line.split()
    say(f"done {globals()[command](*words) or 0}")
