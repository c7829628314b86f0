"""Takes transactions to their limits on a router of 256 MiB, and checks the records."""

import contextlib
import os
import time
from concurrent.futures import ThreadPoolExecutor

from confluent_kafka import Producer

from ..cluster import Cluster
from ..counters import peak_mib, total
from ..kafka.clients import kcat_read
from .swarm import consumer, converse, starter

TOPIC = "huge"
PARTITIONS = 10
LIMIT_MIB = 256
VALUE = os.urandom(16 << 10)


@contextlib.contextmanager
def small_router():
    """Yields a cluster, and a producer with an open transaction. Then checks the router."""
    settings = [f"router.limits.memory_bytes={LIMIT_MIB}MiB"]
    with Cluster("--metad 1 --segd 3 --router 1", settings=settings) as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges {PARTITIONS}")
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "writer",
                             "transaction.timeout.ms": 900_000, "batch.size": 256 << 10,
                             "queue.buffering.max.kbytes": 64 << 10, "log_level": 2})
        producer.init_transactions(60)
        producer.begin_transaction()
        yield cluster, producer
        routers = cluster.processes("router")
        assert peak_mib(routers) <= LIMIT_MIB, f"the router has used {peak_mib(routers)} MiB"
        assert total(routers, "router_evictions_total") == 0, "the router has evicted clients"


def huge_transaction(cluster, producer, ending, mib, readers):
    """Lets readers wait behind a transaction, whose `ending` is "commit" or "abort".

    Returns the seconds of the writing, and those from then until all have read."""
    each = (mib << 20) // len(VALUE) // PARTITIONS
    counts = []
    # One principal may have about 780 Kafka connections to this router, so two readers share one.
    partitions = [it % PARTITIONS for it in range(readers)]
    clients = [consumer(TOPIC, partitions[it:it + 2], each + 1, counts)
               for it in range(0, readers, 2)]
    # After a failure the readers end only with the cluster, so nothing may wait for the pool.
    reading = ThreadPoolExecutor().submit(converse, cluster.bootstrap, clients, 2 << 20)
    began = time.monotonic()
    for number in range(each * PARTITIONS):
        while len(producer) > 2048:
            if reading.done():
                reading.result()
            producer.poll(0.01)
        producer.produce(TOPIC, VALUE, partition=number % PARTITIONS)
    producer.flush()
    written = time.monotonic()
    (producer.commit_transaction if ending == "commit" else producer.abort_transaction)(60)
    reading.result()
    due = each if ending == "commit" else 0
    assert counts == [due] * readers, f"the readers got {set(counts)} records, and not {due}"
    return written - began, time.monotonic() - written


def flood_of_ids(cluster, producer, count):
    """Uses ever new transactional ids beside the open transaction. Returns the ids a second."""
    producer.produce(TOPIC, "kept", partition=0)
    producer.flush()
    names = (f"flood-{it}" for it in range(count))
    began = time.monotonic()
    converse(cluster.bootstrap, [starter(names) for _ in range(500)], 64)
    per_s = count / (time.monotonic() - began)
    producer.commit_transaction(60)
    read = kcat_read(cluster.bootstrap, TOPIC, "-Xisolation.level=read_uncommitted")
    assert read == "kept\n", f"the open transaction has left {read!r}"
    return per_s
