"""Measures how long compaction takes."""

import os
import time

from confluent_kafka.admin import AlterConfigOpType, ConfigEntry, ConfigResource, NewTopic

from loadgen.bench.harness import LOWER, Figure, Option, benchmark
from tests.system.support.kafka import brokers
from tests.system.support.kafka.clients import admin_client
from tests.system.support.limits import updates
from tests.system.support.limits.updates import KEYS, LIVE_BYTES, RECORDS_PER_MIB, TOPIC, Writer
from tests.system.support.processes import until


@benchmark(minutes=6, runs=1, needs=["kcat"], keys=Option(10_000_000, "how many keys it writes"))
def compaction_keys(keys):
    """Nodes of 256 MiB compact ten million keys."""
    took_s, compactions, peak_mib = updates.compact_on_small_nodes(keys)
    yield Figure("until all keys are compacted", took_s, "s", better=LOWER)
    yield Figure("compactions", compactions)
    yield Figure("a node's peak", peak_mib, "MiB", at_most=updates.SMALL_NODE_MIB)


@benchmark(minutes=10, runs=1, needs=["kcat", "kafka"], mib=Option(10_240, "how much it writes"))
def compaction_bulk(mib):
    """Seamlog and Kafka each compact 10 GiB of updates.

    The updates have 100,000 keys. The nodes keep replaced segments for 10 s, and not for the usual
    ten minutes. The benchmark needs 40 GiB of disk."""
    ours_s = yield from seamlog(mib)
    theirs_s = yield from kafka(mib)
    yield Figure("Seamlog's time / Kafka's", ours_s / theirs_s, at_most=2)


def filled(bootstrap, mib):
    writer = Writer(bootstrap)
    writer.update(mib * RECORDS_PER_MIB)
    writer.flush()
    os.sync()
    return writer


def seamlog(mib):
    with updates.cluster_with_short_spares() as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges 1")
        writer = filled(cluster.bootstrap, mib)
        cluster.seam(f"topic alter {TOPIC} --cleanup compact --yes")
        took_s = updates.compact(cluster)
        yield Figure("Seamlog: until three copies are compacted", took_s, "s", better=LOWER)
        writer.check_kept()
        began = time.monotonic()
        updates.until_disks_are_free(timeout_s=3600)
        yield Figure("Seamlog: then until the disks are free", time.monotonic() - began, "s")
        size = updates.segment_bytes()
        yield Figure("Seamlog: a copy's size / the live values", size / LIVE_BYTES, better=LOWER)
    return took_s


def kafka(mib):
    def is_clean(node):
        marks = brokers.FOLDER / f"{node}/cleaner-offset-checkpoint"
        return f"{TOPIC} 0 {writer.count - 1}\n" in marks.read_text()

    with brokers.running(settings="log.cleaner.backoff.ms=200\n") as bootstrap:
        admin = admin_client(bootstrap)
        admin.create_topics([NewTopic(TOPIC, 1, 3)])[TOPIC].result(60)
        writer = filled(bootstrap, mib)

        def alter(key, value):
            entry = ConfigEntry(key, value, incremental_operation=AlterConfigOpType.SET)
            resource = ConfigResource("topic", TOPIC, incremental_configs=[entry])
            admin.incremental_alter_configs([resource])[resource].result(60)

        # Kafka cleans no active segment, so one more record makes it roll.
        alter("segment.ms", "1000")
        time.sleep(2)
        writer.write([KEYS])
        writer.flush()
        began = time.monotonic()
        alter("cleanup.policy", "compact")
        until("Kafka's cleaners", lambda: all(map(is_clean, brokers.NODES)), timeout_s=3600)
        took_s = time.monotonic() - began
        yield Figure("Kafka: until three copies are compacted", took_s, "s")
        writer.check_kept()
        size = updates.file_bytes(brokers.FOLDER / f"1/{TOPIC}-0", "*.log")
        yield Figure("Kafka: a copy's size / the live values", size / LIVE_BYTES)
    return took_s
