"""Plays hundreds of Kafka clients in one thread.

A thousand consumers of a client library would outweigh the router, so these speak the protocol
themselves.
"""

import resource
import selectors
import socket
import struct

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
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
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


def consumer(topic, partitions, end, counts):
    """Fetches committed records up to `end`, and then adds each partition's number to `counts`."""
    offsets, got = dict.fromkeys(partitions, 0), dict.fromkeys(partitions, 0)
    while wanted := [(it, offset) for it, offset in offsets.items() if offset < end]:
        asked = struct.pack(">iiiibi", -1, 500, 1, 1 << 20, 1, 1) + text(topic)
        asked += struct.pack(">i", len(wanted))
        asked += b"".join(struct.pack(">iqi", *it, 1 << 20) for it in wanted)
        answer, at = (yield frame(FETCH, 4, asked)), 14 + len(topic)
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
