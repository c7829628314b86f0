"""Tries transactions at their limits. The script `transactions` starts this file.

A thousand consumers of a client library would outweigh the router, so these speak the protocol
themselves.
"""

import argparse
import os
import re
import selectors
import socket
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path

from confluent_kafka import Producer

from cluster import Cluster
from compaction import metric
from results import Results, enter_folder, positive
from rig import check, kcat_read, tally

TOPIC, PARTITIONS, LIMIT_MIB, VALUE = "huge", 10, 256, os.urandom(16 << 10)
FETCH, INIT_PRODUCER_ID, CONTROL_BATCH = 1, 22, 1 << 5
# A coordinator gives these errors to a client that must ask again.
PASSING = {14, 15, 16, 51}
# A fetch of this version gets this error while a node is slow. Clients ask again.
NODE_IS_LATE = 6
SILENCE_S = 120


def text(value):
    return struct.pack(">h", len(value)) + value.encode()


def frame(api, version, body):
    body = struct.pack(">hhih", api, version, 0, -1) + body
    return struct.pack(">i", len(body)) + body


def converse(bootstrap, clients, buffer_bytes):
    """Runs generators that yield requests and are sent the answers, each on its own connection."""
    selector = selectors.DefaultSelector()
    for client in clients:
        tcp = socket.create_connection(tuple(bootstrap.split(":")))
        tcp.sendall(next(client))
        buffer = memoryview(bytearray(buffer_bytes))
        selector.register(tcp, selectors.EVENT_READ, [client, buffer, 0])
    while selector.get_map():
        ready = selector.select(SILENCE_S)
        assert ready, "the router answers nobody"
        for key, _ in ready:
            client, buffer, filled = key.data
            got = key.fileobj.recv_into(buffer[filled:])
            assert got, "the router has closed a connection"
            key.data[2] = filled = filled + got
            if filled < 4 + int.from_bytes(buffer[:4]):
                continue
            key.data[2] = 0
            try:
                key.fileobj.sendall(client.send(buffer[8:filled]))
            except StopIteration:
                selector.unregister(key.fileobj)
                key.fileobj.close()


def consumer(partitions, end, counts):
    """Fetches committed records up to `end`, and then adds each partition's number to `counts`."""
    offsets, got = dict.fromkeys(partitions, 0), dict.fromkeys(partitions, 0)
    while wanted := [(it, offset) for it, offset in offsets.items() if offset < end]:
        asked = struct.pack(">iiiibi", -1, 500, 1, 1 << 20, 1, 1) + text(TOPIC)
        asked += struct.pack(">i", len(wanted))
        asked += b"".join(struct.pack(">iqi", *it, 1 << 20) for it in wanted)
        answer, at = (yield frame(FETCH, 4, asked)), 14 + len(TOPIC)
        while at < len(answer):
            index, error, _, _, aborted, size = struct.unpack_from(">ihqqii", answer, at)
            assert error in (0, NODE_IS_LATE) and aborted <= 0, (error, aborted)
            at, records_end = at + 30, at + 30 + max(size, 0)
            while at < records_end:
                base, length, attributes, delta = struct.unpack_from(">qi9xhi", answer, at)
                got[index] += 0 if attributes & CONTROL_BATCH else delta + 1
                offsets[index], at = base + delta + 1, at + 12 + length
    counts += got.values()


def starter(names):
    """Starts a producer for each of the names."""
    for name in names:
        request = frame(INIT_PRODUCER_ID, 0, text(name) + struct.pack(">i", 60_000))
        while error := int.from_bytes((yield request)[4:6]):
            assert error in PASSING, f"{name} gets the error {error}"


@contextmanager
def small_router(name, results):
    """Yields a cluster and a producer with an open transaction. Then checks the router."""
    settings = [f"router.limits.memory_bytes={LIMIT_MIB}MiB"]
    with Cluster("--metad 1 --segd 3 --router 1", settings=settings) as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges {PARTITIONS}")
        producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "writer",
                             "transaction.timeout.ms": 900_000, "batch.size": 256 << 10,
                             "queue.buffering.max.kbytes": 64 << 10, "log_level": 2})
        producer.init_transactions(60)
        producer.begin_transaction()
        yield cluster, producer
        state = Path(f"/proc/{cluster.processes('router')[0]['pid']}/status").read_text()
        peak_mib = int(re.search(r"VmHWM:\s*(\d+)", state)[1]) / 1024
        results.add("Seamlog", [(f"{name}: the router's peak, MiB", peak_mib)])
        check("the router stays within its memory", peak_mib <= LIMIT_MIB)
        check("it evicts nobody", metric(cluster, "router", "router_evictions_total") == 0)


def huge(name, options, results):
    each, counts = (options.mib << 20) // len(VALUE) // PARTITIONS, []
    # One principal may have about 780 Kafka connections to this router, so two readers share one.
    partitions = [it % PARTITIONS for it in range(options.readers)]
    readers = [consumer(partitions[it:it + 2], each + 1, counts)
               for it in range(0, options.readers, 2)]
    with small_router(name, results) as (cluster, producer), ThreadPoolExecutor() as pool:
        reading = pool.submit(converse, cluster.bootstrap, readers, 2 << 20)
        began = time.monotonic()
        for number in range(each * PARTITIONS):
            while len(producer) > 2048:
                if reading.done():
                    reading.result()
                producer.poll(0.01)
            producer.produce(TOPIC, VALUE, partition=number % PARTITIONS)
        producer.flush()
        written = time.monotonic()
        (producer.commit_transaction if name == "commit" else producer.abort_transaction)(60)
        reading.result()
        read_s = time.monotonic() - written
        results.add("Seamlog", [(f"{name}: writing, s", written - began),
                                (f"{name}: then until all have read, s", read_s)])
        due = each if name == "commit" else 0
        check(f"each reader gets {due:,} records", counts == [due] * options.readers)


def many_ids(options, results):
    with small_router("ids", results) as (cluster, producer):
        producer.produce(TOPIC, "kept", partition=0)
        producer.flush()
        names, began = (f"flood-{it}" for it in range(options.ids)), time.monotonic()
        converse(cluster.bootstrap, [starter(names) for _ in range(500)], 64)
        per_s = options.ids / (time.monotonic() - began)
        kept = len(cluster.json("txn list --all"))
        results.add("Seamlog", [("ids: new ids a second", per_s), ("ids: ids that stay", kept)])
        producer.commit_transaction(60)
        read = kcat_read(cluster.bootstrap, TOPIC, "-Xisolation.level=read_uncommitted")
        check("the open transaction commits after the flood", read == "kept\n")


TRIALS = {"abort": partial(huge, "abort"), "commit": partial(huge, "commit"), "ids": many_ids}


def main():
    parser = argparse.ArgumentParser("tests/speed/transactions", allow_abbrev=False)
    parser.add_argument("trials", nargs="*", metavar="TRIAL")
    parser.add_argument("--mib", type=positive, default=1024)
    parser.add_argument("--readers", type=positive, default=1000)
    parser.add_argument("--ids", type=positive, default=1_000_000)
    options = parser.parse_args()
    if unknown := set(options.trials) - set(TRIALS):
        return f"{', '.join(unknown)}: no such trial; see --help"
    enter_folder()
    results = Results(["Seamlog"])
    for name in options.trials or TRIALS:
        print(f"\n-- {name}")
        TRIALS[name](options, results)
    results.show()
    print(f"{tally[True]} passed, {tally[False]} failed")
    return int(tally[False] > 0)


if __name__ == "__main__":
    sys.exit(main())
