"""Stands between a client and its brokers, and delays requests or new connections."""

import contextlib
import queue
import socket
import threading
import time

HOST = "127.0.0.1"


def in_background(work, *arguments):
    def quietly():
        with contextlib.suppress(OSError):
            work(*arguments)
    threading.Thread(target=quietly, daemon=True).start()


def pipe(source, target, delay_s, rewrite):
    chunks = queue.Queue()

    def deliver():
        while (chunk := chunks.get())[1]:
            time.sleep(max(0, chunk[0] - time.monotonic()))
            target.sendall(rewrite(chunk[1]))
        target.shutdown(socket.SHUT_RDWR)

    target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    in_background(deliver)
    try:
        while data := source.recv(1 << 20):
            chunks.put((time.monotonic() + delay_s, data))
    finally:
        chunks.put((0, b""))


def dial(port, patience_s):
    deadline = time.monotonic() + patience_s
    while time.monotonic() < deadline:
        with contextlib.suppress(ConnectionError):
            return socket.create_connection((HOST, port))
        time.sleep(0.05)
    return socket.create_connection((HOST, port))


@contextlib.contextmanager
def proxied(bootstrap, first_behind_s=0, patience_s=0):
    """Yields the address of a proxy for each broker. Their answers name the proxies too.

    Requests to the first broker arrive `first_behind_s` late. A new connection to a dead broker
    waits up to `patience_s` for its return."""
    ports = [int(it.split(":")[1]) for it in bootstrap.split(",")]
    servers = {port: socket.create_server((HOST, 0), backlog=1024) for port in ports}
    proxies = {port: it.getsockname()[1] for port, it in servers.items()}

    def rename(answer):
        # An answer has a broker's port right behind its host, and is small enough for one read.
        for pair in proxies.items():
            answer = answer.replace(*(HOST.encode() + it.to_bytes(4, "big") for it in pair))
        return answer

    def serve(port):
        while True:
            client, _ = servers[port].accept()
            try:
                broker = dial(port, patience_s)
            except OSError:
                client.close()
                continue
            in_background(pipe, client, broker, first_behind_s if port == ports[0] else 0, bytes)
            in_background(pipe, broker, client, 0, rename)

    for port in ports:
        in_background(serve, port)
    try:
        yield [f"{HOST}:{it}" for it in proxies.values()]
    finally:
        for server in servers.values():
            server.shutdown(socket.SHUT_RDWR)
            server.close()
