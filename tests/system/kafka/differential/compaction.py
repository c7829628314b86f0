"""The step that has both servers compact the same records, and compares what they keep.

The servers divide the kept records into other batches, so this step compares records.
"""

from kafka.record.default_records import DefaultRecordBatchBuilder
from kafka.record.memory_records import MemoryRecords

from .records import MIB, MINUTE_MS, NO_PRODUCER, ZSTD, Batch, list_offsets, wanted, write
from .server import EARLIEST, LARGEST, LATEST, TIMEOUT_MS, soon

SETTINGS = {"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0", "segment.ms": "30000"}
# The newest version of Fetch that names its topics.
FETCH_VERSION = 12


def updates(run, keys, minutes):
    """Returns a batch with one record at each of these minutes. Some are tombstones."""
    codec = run.pick(0, 1, 2, 3, ZSTD)
    builder = DefaultRecordBatchBuilder(2, codec, False, *NO_PRODUCER, MIB)
    for delta, minute in enumerate(minutes):
        value = run.pick(None, b"", *[run.random.randbytes(4) * 20] * 4)
        builder.append(delta, run.starts_ms[0] + minute * MINUTE_MS, run.pick(*keys), value,
                       run.pick([], [("a", b"1"), ("b", None)]))
    made = Batch(builder.build())
    made.codec, made.stamp, made.minutes = codec, NO_PRODUCER, minutes
    return made


def read(server, topic, offset):
    """Returns the records from `offset` on, as a consumer gets them."""
    found, end = [], server.offset(topic, 0, LATEST)

    def reaches_end():
        nonlocal offset
        answer = server.ask("Fetch", FETCH_VERSION, server.leader(topic, 0), replica_id=-1,
                            max_wait_ms=100, min_bytes=1, max_bytes=MIB,
                            topics=[wanted(topic, {0: offset}, 2000)])
        batches = MemoryRecords(bytes(answer["responses"][0]["partitions"][0]["records"] or b""))
        while batch := batches.next_batch():
            assert batch.validate_crc()
            found.extend((it.offset, it.timestamp, it.key, it.value, it.headers)
                         for it in batch if it.offset >= offset)
            offset = batch.next_offset
        return offset == end

    soon("the end of the partition", reaches_end)
    return found


def compact(run):
    """Writes and compacts in a few rounds, in a topic that no other step knows."""
    topic, keys = f"compacted-{run.seed}", [b"", *(b"%d" % it for it in range(run.pick(3, 300)))]
    configs = [dict(name=name, value=value) for name, value in SETTINGS.items()]
    run.both("CreateTopics", timeout_ms=TIMEOUT_MS, topics=[
        dict(name=topic, num_partitions=1, replication_factor=run.pick(1, 3), configs=configs)])
    run.settle()
    for turn in range(run.pick(1, 2)):
        for _ in range(run.pick(2, 20)):
            minutes = [run.random.randrange(-3000, 0) for _ in range(run.pick(1, 5, 40))]
            write(run, topic, 0, updates(run, keys, minutes))
        # This late record makes Kafka roll. It stays in the active segment, so its key is new.
        write(run, topic, 0, updates(run, [b"end-%d" % turn], [turn + 1]))
        run.seam(f"topic compact {topic}")
        soon("Kafka's cleaner", lambda: len(kept := read(run.kafka, topic, 0))
             == len({it[2] for it in kept}))
        end = run.kafka.offset(topic, 0, LATEST)
        for offset in [0, run.random.randrange(end), run.random.randrange(end)]:
            ours, theirs = (read(it, topic, offset) for it in run.servers)
            run.counts["kept records"] += len(theirs)
            if ours != theirs:
                run.fail("compaction", f"at {offset}: Seamlog {ours!r:.600}, Kafka {theirs!r:.600}")
        some_time = run.starts_ms[0] - run.random.randrange(3000) * MINUTE_MS
        for timestamp in [EARLIEST, LATEST, LARGEST, some_time]:
            list_offsets(run, {topic: [0]}, timestamp)
    run.both("DeleteTopics", version=5, topic_names=[topic], timeout_ms=TIMEOUT_MS)
