"""The steps that write, read, search and delete records, and those that disturb Seamlog."""

import time

from kafka.record.default_records import DefaultRecordBatchBuilder

from .answers import plain
from .sequence import brief, to_leaders
from .server import EARLIEST, EARLIEST_LOCAL, LARGEST, LATEST, LATEST_REMOTE, TIMEOUT_MS, soon

SEARCH_SINCE_VERSION = {LARGEST: 7, EARLIEST_LOCAL: 8, LATEST_REMOTE: 9}
# Older versions of these requests may not carry zstd.
ZSTD, ZSTD_IN_PRODUCE, ZSTD_IN_FETCH = 4, 7, 10
NO_PRODUCER = (-1, -1, -1)
MINUTE_MS, MIB = 60_000, 1 << 20
TO_WRITERS = to_leaders("topic_data", "name", "partition_data", "index")
TO_READERS = to_leaders(name="topic", index="partition")


class Batch(bytes):
    def __repr__(self):
        return f"<{len(self)} bytes, codec {self.codec}, producer {self.stamp}, at {self.minutes}>"


def batch(run, codec=0, stamp=NO_PRODUCER, count=None, size=None):
    """Returns random records. With a `size`, each has a key and a value of that many bytes."""
    builder = DefaultRecordBatchBuilder(2, codec, False, *stamp, 8 * MIB)
    count, all_keys = count or run.pick(1, 1, 2, 5, 30), size or not run.one_in(4)
    # Timestamps repeat and have no order. Kafka takes them up to an hour ahead of its clock.
    around = 50 if run.one_in(20) else -run.random.randrange(10, 3000)
    minutes = [around + run.random.randrange(-5, 5) for _ in range(count)]
    for delta, minute in enumerate(minutes):
        run.timestamps.append(run.starts_ms[0] + minute * MINUTE_MS)
        key = run.pick(b"", b"key", b"other" if all_keys else None)
        text = run.random.randbytes(4) * (size // 4 if size else run.pick(1, 10, 200))
        headers = run.pick([], [], [("a", b"1"), ("a", b""), ("b", None)])
        value = text if size else run.pick(text, text, b"", None)
        builder.append(delta, run.timestamps[-1], key, value, headers)
    made = Batch(builder.build())
    made.count, made.codec, made.stamp, made.minutes = count, codec, stamp, minutes
    return made


def request(topic, index, records, acks=-1):
    data = [dict(name=topic, partition_data=[dict(index=index, records=records)])]
    return dict(acks=acks, timeout_ms=TIMEOUT_MS, topic_data=data)


def write(run, topic, index, records, acks=-1):
    """Writes one batch, and tells whether Kafka has taken it."""
    # With LogAppendTime, two batches must not share a millisecond on only one server.
    time.sleep(0.001)
    is_zstd = isinstance(records, Batch) and records.codec == ZSTD
    version = run.version("Produce", ZSTD_IN_PRODUCE if is_zstd else 0)
    _, answer = run.both("Produce", TO_WRITERS, version, **request(topic, index, records, acks))
    return not answer["responses"][topic]["partition_responses"][index]["error_code"]


def bounds(run, topic, index):
    if index not in run.kafka.topics.get(topic, {}):
        return 0, 0
    return run.kafka.offset(topic, index, EARLIEST), run.kafka.offset(topic, index, LATEST)


def some_offset(run, topic, index):
    start, end = bounds(run, topic, index)
    if run.one_in(3):
        return run.pick(start, end, max(start - 1, 0), end + 1)
    return run.random.randint(start, end)


def produce(run):
    codec = run.pick(0, 0, 1, 2, 3, ZSTD)
    data = [dict(name=topic,
                 partition_data=[dict(index=it, records=batch(run, codec)) for it in indexes])
            for topic, indexes in run.partitions().items()]
    version = run.version("Produce", ZSTD_IN_PRODUCE if codec == ZSTD else 0)
    run.both("Produce", TO_WRITERS, version, acks=-1, timeout_ms=TIMEOUT_MS, topic_data=data)


def produce_with_fewer_acks(run):
    place, records = run.partition(), batch(run, count=2, size=8)
    end = bounds(run, *place)[1] + records.count
    if run.one_in(2):
        write(run, *place, records, acks=1)
    else:
        version, fields = run.version("Produce"), request(*place, records, acks=0)
        run.note(f"Produce v{version} {brief(fields)}")
        for server in run.servers:
            server.send("Produce", version, server.leader(*place), fields)
    for server in run.servers:
        soon("the batch's commit", lambda it=server: it.offset(*place, LATEST) == end)


def produce_wrongly(run):
    good = batch(run, count=2, size=8)
    flipped = good[:-1] + bytes([good[-1] ^ 1])
    write(run, *run.partition(), *run.pick([flipped], [good[:-3]], [good + good], [b""], [good, 2]))


def produce_with_idempotence(run):
    """Sends a producer's next batches. Some repeat one, leave a hole, or have another epoch."""
    if len(run.producers) < 2:
        run.both("InitProducerId", transactional_id=None)
        # Kafka takes any id.
        run.producers.append(run.last[run.ours]["producer_id"])
    producer, (topic, index) = run.pick(*run.producers), run.partition()
    sent = run.sent.setdefault((run.kafka.topic_id(topic), index), {}).setdefault(producer, [])
    for _ in range(run.pick(1, 3, 6)):
        epoch, due, _ = sent[-1] if sent else (0, 0, None)
        if sent and run.one_in(4):
            write(run, topic, index, run.pick(*sent[-5:])[2])
            continue
        if sent and run.one_in(3):
            epoch, due = run.pick((epoch, due + 1), (epoch + 1, 0), (epoch + 1, due),
                                  (max(epoch - 1, 0), due))
        records = batch(run, stamp=(producer, epoch, due))
        if write(run, topic, index, records):
            sent.append((epoch, due + records.count, records))


def pipeline(run, place, batches, meanwhile=lambda: None):
    """Sends all batches before it reads the first answer."""
    version, requests = run.version("Produce"), [request(*place, it) for it in batches]
    run.note(f"Produce v{version} {len(batches)} times, first {brief(requests[0])}")
    for fields in requests:
        for server in run.servers:
            server.send("Produce", version, server.leader(*place), fields)
    meanwhile()
    for fields in requests:
        run.compare("Produce", fields, *[
            plain(it.receive("Produce", version, it.leader(*place)), it, run.clock)
            for it in run.servers])
    # Several of these may share the largest timestamp, so one more follows.
    write(run, *place, batch(run, count=1, size=8))


def burst(run):
    """Writes ahead of a consumer that has reached the end."""
    place = run.partition()
    end = bounds(run, *place)[1]
    fetch_to_end(run, *place, end)
    pipeline(run, place, run.pick(1, 1, 10) * [batch(run, count=2, size=run.pick(8, 50_000))] * 4)
    fetch_to_end(run, *place, end)


def burst_while_a_primary_stalls(run):
    place = run.partition()[0], 0
    end = bounds(run, *place)[1]
    write(run, *place, batch(run, count=1, size=8))
    primary = soon("a primary", lambda: run.cluster.primary(place[0]))

    def resume():
        time.sleep(1.2)
        run.seam(f"dev resume {primary}")

    run.seam(f"dev pause {primary}")
    pipeline(run, place, [batch(run) for _ in range(12)], resume)
    run.seam("status --wait 2m")
    run.settle()
    fetch_to_end(run, *place, end)


def outlive_many_producers(run):
    """A producer is quiet while more others write than a partition remembers."""
    def new_id():
        return run.ours.ask("InitProducerId", 0, transactional_id=None)["producer_id"]

    def one(producer, sequence):
        return batch(run, stamp=(producer, 0, sequence), count=1, size=8)

    place, quiet = run.partition(), new_id()
    write(run, *place, one(quiet, 0))
    with run.ours.other_connections():
        for _ in range(11):
            pipeline(run, place, [one(new_id(), 0) for _ in range(100)])
    write(run, *place, one(quiet, 1))
    run.producers.clear()


def back_fill(run):
    """Imports 24 MB from three sources, each with its own times. Then it searches them."""
    place, known = run.partition(), len(run.timestamps)
    for _ in range(3):
        records = batch(run, count=4, size=100_000)
        for _ in range(20):
            write(run, *place, records)
    for timestamp in [LARGEST, *run.timestamps[known:]]:
        list_offsets(run, {place[0]: [place[1]]}, timestamp)


def wanted(topic, offsets, limit):
    return dict(topic=topic, topic_id=lambda server: server.topic_id(topic), partitions=[
        dict(partition=index, fetch_offset=offset, partition_max_bytes=limit)
        for index, offset in offsets.items()])


def fetch_options(run):
    return dict(version=run.version("Fetch", ZSTD_IN_FETCH), isolation_level=run.pick(0, 1),
                min_bytes=run.pick(0, 1), max_wait_ms=run.pick(0, 20))


def fetch_in_time(run, topics, options):
    """Returns Seamlog's answer, unless a partition is late."""
    before = run.counts["late-partitions"]
    answer, _ = run.both("Fetch", TO_READERS, topics=topics, **options)
    return run.counts["late-partitions"] == before and answer


def fetch_one(run, topic, index, offset, limit, options):
    """Asks again while the partition is late, and returns Seamlog's batches."""
    for _ in range(10):
        if answer := fetch_in_time(run, [wanted(topic, {index: offset}, limit)], options):
            return list(answer["responses"][topic]["partitions"][index]["records"].values())
        time.sleep(0.2)
    raise AssertionError("the partition stays late")


def fetch(run):
    offsets = {topic: {it: some_offset(run, topic, it) for it in indexes}
               for topic, indexes in run.partitions().items()}
    options = fetch_options(run) | dict(version=run.version("Fetch"))
    if not fetch_in_time(run, [wanted(*it, MIB) for it in offsets.items()], options):
        for topic in offsets:
            for index, offset in offsets[topic].items():
                fetch_one(run, topic, index, offset, MIB, options)


def fetch_to_end(run, topic, index, offset, limits=(MIB, 8 * MIB), most=10_000):
    """Goes on where Seamlog's last answer has ended, as a consumer does."""
    options = fetch_options(run) | dict(max_bytes=limits[1])
    for _ in range(most):
        if not (batches := fetch_one(run, topic, index, offset, limits[0], options)):
            return
        offset = batches[-1]["offset"] + batches[-1]["count"]


def read(run):
    place, limits = run.partition(), [run.pick(1, 300, 5000, MIB, MIB) for _ in range(2)]
    fetch_to_end(run, *place, some_offset(run, *place), limits, most=8)


def read_under_a_quota(run):
    place, records = run.partition(), batch(run, count=2, size=60_000)
    end = bounds(run, *place)[1]
    for _ in range(4):
        write(run, *place, records)
    run.seam("quota set User:ANONYMOUS --consumer-byte-rate 250KiB")
    try:
        run.ours.settle()
        fetch_to_end(run, *place, end, limits=(1, MIB))
    finally:
        run.seam("quota remove User:ANONYMOUS")
        run.ours.settle()


def read_everything(run):
    for topic in run.topics():
        for index in sorted(run.kafka.topics[topic]):
            fetch_to_end(run, topic, index, bounds(run, topic, index)[0])


def list_offsets(run, partitions, timestamp):
    topics = [dict(name=topic,
                   partitions=[dict(partition_index=it, timestamp=timestamp) for it in indexes])
              for topic, indexes in partitions.items()]
    version = run.version("ListOffsets", SEARCH_SINCE_VERSION.get(timestamp, 0))
    run.both("ListOffsets", to_leaders(), version, replica_id=-1, topics=topics,
             isolation_level=run.pick(0, 1), timeout_ms=TIMEOUT_MS)


def search(run):
    near = max(run.pick(*run.timestamps) + run.pick(-1, 0, 1), 0)
    special = run.pick(LATEST, EARLIEST, EARLIEST_LOCAL, LATEST_REMOTE)
    timestamp = run.pick(near, near, run.pick(*run.starts_ms), LARGEST, special)
    list_offsets(run, run.partitions(), timestamp)


def delete_records(run):
    def asked(topic, index):
        # Kafka may forget a producer together with its records.
        run.producers.clear()
        offset = run.pick(LATEST, -2) if run.one_in(6) else some_offset(run, topic, index)
        return dict(partition_index=index, offset=offset)

    run.both("DeleteRecords", to_leaders(), timeout_ms=TIMEOUT_MS, topics=[
        dict(name=topic, partitions=[asked(topic, it) for it in indexes])
        for topic, indexes in run.partitions().items()])


def roll(run):
    run.seam(f"roll {run.partition()[0]}")


# Each step has a weight.
STEPS = {produce: 25, produce_with_fewer_acks: 3, produce_wrongly: 2, produce_with_idempotence: 8,
         burst: 2, burst_while_a_primary_stalls: 0.3, back_fill: 0.3, fetch: 12, read: 8,
         read_under_a_quota: 0.3, outlive_many_producers: 0.1, search: 20, delete_records: 2,
         roll: 3}
