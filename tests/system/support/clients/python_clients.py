"""Gives confluent-kafka, aiokafka and kafka-python the verbs that verbs.py describes."""

import asyncio
import json
import signal
import sys
import threading
import time

SILENCE_S = 60


def pack(text):
    return None if text is None else text.encode()


def text(data):
    return None if data is None else bytes(data).decode()


def show(partition, offset, key, value, headers):
    headers = [[name, text(content) or ""] for name, content in headers or []]
    line = json.dumps({"p": partition, "o": offset, "k": text(key), "v": text(value), "h": headers})
    sys.stdout.write(line + "\n")


def given():
    for line in sys.stdin:
        record = json.loads(line)
        headers = [(name, content.encode()) for name, content in record["h"]]
        yield pack(record["k"]), pack(record["v"]), headers


def has_read(count):
    return lambda seen, silence: seen >= int(count) or silence > SILENCE_S


def told_to_stop():
    """Returns an event that is set when the input closes."""
    stop = threading.Event()
    threading.Thread(target=lambda: (sys.stdin.read(), stop.set()), daemon=True).start()
    return stop


class Confluent:
    def write(self, bootstrap, topic, codec):
        from confluent_kafka import Producer

        producer = Producer({"bootstrap.servers": bootstrap, "compression.type": codec,
                             "enable.idempotence": True, "linger.ms": 5})
        faults = []

        def report(error, _):
            if error:
                faults.append(error)

        for key, value, headers in given():
            producer.produce(topic, value, key, headers=headers, on_delivery=report)
            producer.poll(0)
        left = producer.flush(60)
        if left or faults:
            sys.exit(f"{left} not answered, {len(faults)} failed: {faults[:1]}")

    def read(self, bootstrap, topic, count):
        from confluent_kafka import OFFSET_BEGINNING, Consumer, TopicPartition

        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused",
                             "enable.auto.commit": False})
        partitions = consumer.list_topics(topic, timeout=60).topics[topic].partitions
        consumer.assign([TopicPartition(topic, n, OFFSET_BEGINNING) for n in partitions])
        self.print_until(consumer, has_read(count))
        consumer.close()

    def seek(self, bootstrap, topic, count, at):
        from confluent_kafka import Consumer, TopicPartition

        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "unused",
                             "enable.auto.commit": False})
        places = [TopicPartition(topic, 0, int(at.lstrip("@")))]
        consumer.assign(consumer.offsets_for_times(places, 60) if "@" in at else places)
        self.print_until(consumer, has_read(count))
        consumer.close()

    def member(self, bootstrap, topic, group):
        from confluent_kafka import Consumer

        consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": group,
                             "auto.offset.reset": "earliest"})
        consumer.subscribe([topic])
        stop = told_to_stop()
        self.print_until(consumer, lambda seen, silence: stop.is_set())
        consumer.close()

    def print_until(self, consumer, over):
        seen, last = 0, time.monotonic()
        while not over(seen, time.monotonic() - last):
            for record in consumer.consume(1000, 0.2):
                if record.error():
                    sys.exit(str(record.error()))
                show(record.partition(), record.offset(), record.key(), record.value(),
                     record.headers())
                seen, last = seen + 1, time.monotonic()
            sys.stdout.flush()


class KafkaPython:
    def write(self, bootstrap, topic, codec):
        from kafka import KafkaProducer

        codec = None if codec == "none" else codec
        producer = KafkaProducer(bootstrap_servers=bootstrap, compression_type=codec, linger_ms=5)
        sent = [producer.send(topic, value, key, headers=headers)
                for key, value, headers in given()]
        producer.flush(60)
        for future in sent:
            future.get(1)
        producer.close()

    def read(self, bootstrap, topic, count):
        from kafka import KafkaConsumer, TopicPartition

        consumer = KafkaConsumer(bootstrap_servers=bootstrap, enable_auto_commit=False,
                                 auto_offset_reset="earliest")
        consumer.assign([TopicPartition(topic, n) for n in consumer.partitions_for_topic(topic)])
        consumer.seek_to_beginning()
        self.print_until(consumer, has_read(count))
        consumer.close()

    def seek(self, bootstrap, topic, count, at):
        from kafka import KafkaConsumer, TopicPartition

        consumer = KafkaConsumer(bootstrap_servers=bootstrap, enable_auto_commit=False)
        place, number = TopicPartition(topic, 0), int(at.lstrip("@"))
        consumer.assign([place])
        if "@" in at:
            number = consumer.offsets_for_times({place: number})[place].offset
        consumer.seek(place, number)
        self.print_until(consumer, has_read(count))
        consumer.close()

    def member(self, bootstrap, topic, group):
        from kafka import KafkaConsumer

        consumer = KafkaConsumer(topic, bootstrap_servers=bootstrap, group_id=group,
                                 auto_offset_reset="earliest")
        stop = told_to_stop()
        self.print_until(consumer, lambda seen, silence: stop.is_set())
        consumer.close()

    def print_until(self, consumer, over):
        seen, last = 0, time.monotonic()
        while not over(seen, time.monotonic() - last):
            for records in consumer.poll(200).values():
                for record in records:
                    show(record.partition, record.offset, record.key, record.value, record.headers)
                seen, last = seen + len(records), time.monotonic()
            sys.stdout.flush()


class AioKafka:
    def write(self, *args):
        asyncio.run(self.write_all(*args))

    def read(self, *args):
        asyncio.run(self.read_all(*args))

    def seek(self, *args):
        asyncio.run(self.read_from(*args))

    def member(self, *args):
        asyncio.run(self.live(*args))

    async def write_all(self, bootstrap, topic, codec):
        from aiokafka import AIOKafkaProducer

        codec = None if codec == "none" else codec
        settings = {"compression_type": codec, "enable_idempotence": True, "linger_ms": 5}
        async with AIOKafkaProducer(bootstrap_servers=bootstrap, **settings) as producer:
            sent = [await producer.send(topic, value, key, headers=headers)
                    for key, value, headers in given()]
            await asyncio.wait_for(asyncio.gather(*sent), 60)

    async def read_all(self, bootstrap, topic, count):
        from aiokafka import AIOKafkaConsumer, TopicPartition

        settings = {"enable_auto_commit": False, "auto_offset_reset": "earliest"}
        async with AIOKafkaConsumer(bootstrap_servers=bootstrap, **settings) as consumer:
            await consumer._client.force_metadata_update()
            partitions = await consumer._client._wait_on_metadata(topic)
            consumer.assign([TopicPartition(topic, n) for n in partitions])
            await consumer.seek_to_beginning()
            await self.print_until(consumer, has_read(count))

    async def read_from(self, bootstrap, topic, count, at):
        from aiokafka import AIOKafkaConsumer, TopicPartition

        place, number = TopicPartition(topic, 0), int(at.lstrip("@"))
        async with AIOKafkaConsumer(bootstrap_servers=bootstrap) as consumer:
            consumer.assign([place])
            if "@" in at:
                number = (await consumer.offsets_for_times({place: number}))[place].offset
            consumer.seek(place, number)
            await self.print_until(consumer, has_read(count))

    async def live(self, bootstrap, topic, group):
        from aiokafka import AIOKafkaConsumer

        stop = told_to_stop()
        settings = {"group_id": group, "auto_offset_reset": "earliest"}
        async with AIOKafkaConsumer(topic, bootstrap_servers=bootstrap, **settings) as consumer:
            await self.print_until(consumer, lambda seen, silence: stop.is_set())

    async def print_until(self, consumer, over):
        seen, last = 0, time.monotonic()
        while not over(seen, time.monotonic() - last):
            for records in (await consumer.getmany(timeout_ms=200)).values():
                for record in records:
                    show(record.partition, record.offset, record.key, record.value, record.headers)
                seen, last = seen + len(records), time.monotonic()
            sys.stdout.flush()


signal.signal(signal.SIGPIPE, signal.SIG_DFL)
client, verb, *rest = sys.argv[1:]
classes = {"confluent": Confluent, "kafka-python": KafkaPython, "aiokafka": AioKafka}
getattr(classes[client](), verb)(*rest)
