"""Stands between a client and its only broker, and stalls one connection at a chosen request."""

import contextlib
import socket
import struct
import threading

from ..processes import until
from .proxy import HOST, in_background

PRODUCE, ADD_PARTITIONS_TO_TXN, END_TXN = 0, 24, 26


def frames(source):
    with contextlib.suppress(ConnectionError):
        while len(size := source.recv(4, socket.MSG_WAITALL)) == 4:
            yield size + source.recv(int.from_bytes(size), socket.MSG_WAITALL)


def call(address, key, version, body):
    """Sends one request without tagged fields, and returns the body of its answer."""
    host, port = address.split(",")[0].rsplit(":", 1)
    request = struct.pack(">hhih", key, version, 0, -1) + body
    with socket.create_connection((host, int(port))) as broker:
        broker.sendall(len(request).to_bytes(4) + request)
        return next(frames(broker))[8:]


class Stall:
    """The requests of one connection, from the first with the API key `key` on.

    They reach the broker only at `deliver`, and their answers never reach the client."""

    def __init__(self, key):
        self.key, self.requests, self.answers, self.broker = key, [], 0, None
        self.is_abandoned = False

    def until_it_holds(self, key, count=1):
        """On a busy machine the client may time out first, and send the rest elsewhere."""
        def keys():
            return [int.from_bytes(it[4:6]) for it in self.requests]

        until(f"{count} requests with the key {key}",
              lambda: keys().count(key) >= count or self.is_abandoned)
        print(f"The stalled connection holds requests with the keys {keys()}.")

    def deliver(self):
        """Returns once the broker has answered them all."""
        requests = list(self.requests)
        self.broker.sendall(b"".join(requests))
        until("the answers to the late requests", lambda: self.answers >= len(requests))


class StallingProxy:
    def __init__(self, bootstrap):
        self.port = int(bootstrap.split(":")[1])
        self.server = socket.create_server((HOST, 0))
        self.address = f"{HOST}:{self.server.getsockname()[1]}"
        self.stall, self.lock = Stall(None), threading.Lock()

    def __enter__(self):
        in_background(self.serve)
        return self

    def __exit__(self, *_):
        self.server.shutdown(socket.SHUT_RDWR)
        self.server.close()

    def stall_at(self, key):
        self.stall = Stall(key)
        return self.stall

    def serve(self):
        while True:
            client, broker = self.server.accept()[0], socket.create_connection((HOST, self.port))
            stalls = []
            in_background(self.pass_requests, client, broker, stalls)
            in_background(self.pass_answers, broker, client, stalls)

    def pass_requests(self, client, broker, stalls):
        for request in frames(client):
            with self.lock:
                if not self.stall.broker and int.from_bytes(request[4:6]) == self.stall.key:
                    self.stall.broker = broker
                    stalls.append(self.stall)
            if stalls:
                stalls[0].requests.append(request)
            else:
                broker.sendall(request)
        if stalls:
            stalls[0].is_abandoned = True
        else:
            broker.shutdown(socket.SHUT_RDWR)

    def pass_answers(self, broker, client, stalls):
        ports = self.port, self.server.getsockname()[1]
        real, own = (HOST.encode() + it.to_bytes(4) for it in ports)
        for answer in frames(broker):
            # A request and its answer have the same correlation id.
            if stalls and any(it[8:12] == answer[4:8] for it in stalls[0].requests):
                stalls[0].answers += 1
            else:
                # The late requests still need their answers when the client has left.
                with contextlib.suppress(ConnectionError):
                    client.sendall(answer.replace(real, own))
        client.shutdown(socket.SHUT_RDWR)
