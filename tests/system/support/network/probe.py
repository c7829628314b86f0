"""Measures the path between two namespaces without Seamlog: its delay, its loss and its ceiling."""

import contextlib
import ctypes
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from statistics import median

# From linux/udp.h, linux/sched.h and asm/socket.h.
UDP_SEGMENT, UDP_GRO, CLONE_NEWNET, SO_RCVBUFFORCE = 103, 104, 0x40000000, 33
# The default of quic.max_mtu.
DATAGRAM_BYTES = 1452
# The probe sends ten datagrams with one call, as quinn does.
BATCH = bytes(10 * DATAGRAM_BYTES)
MIB = 1 << 20


def socket_in(namespace, kind):
    def create():
        with open(f"/run/netns/{namespace}") as file:
            entered = ctypes.CDLL(None).setns(file.fileno(), CLONE_NEWNET) == 0
        assert entered, f"cannot enter the namespace {namespace}"
        return socket.socket(type=kind)

    # Only the pool's thread changes its namespace.
    with ThreadPoolExecutor() as pool:
        return pool.submit(create).result()


def received(receiver, send):
    """Runs `send`. Returns the bytes that arrive before an end or a timeout, and their MiB/s."""
    buffer, total, began = bytearray(MIB), 0, time.monotonic()
    with ThreadPoolExecutor() as pool:
        sent = pool.submit(send)
        with contextlib.suppress(TimeoutError):
            while count := receiver.recv_into(buffer):
                total, ended = total + count, time.monotonic()
        sent.result()
    assert total > 0, "nothing has crossed the link"
    return total, total / MIB / (ended - began)


def flood(sender, data, duration_s):
    deadline = time.monotonic() + duration_s
    while time.monotonic() < deadline:
        sender.sendall(data)


class Probe:
    """Sends from the namespace `source` to that of a service, which is an entry of cluster.toml."""

    def __init__(self, source, service):
        self.namespaces, self.host = (source, service["netns"]), service["listen"].split(":")[0]

    @contextlib.contextmanager
    def sockets(self, kind):
        sender, receiver = (socket_in(it, kind) for it in self.namespaces)
        with sender, receiver:
            receiver.bind((self.host, 0))
            yield sender, receiver

    @contextlib.contextmanager
    def udp(self):
        with self.sockets(socket.SOCK_DGRAM) as (sender, receiver):
            sender.connect(receiver.getsockname())
            receiver.connect(sender.getsockname())
            sender.setsockopt(socket.SOL_UDP, UDP_SEGMENT, DATAGRAM_BYTES)
            receiver.setsockopt(socket.SOL_UDP, UDP_GRO, 1)
            receiver.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 32 * MIB)
            sender.settimeout(0.5)
            receiver.settimeout(0.5)
            yield sender, receiver

    def round_trip_ms(self):
        times = []
        for _ in range(21):
            with self.udp() as (sender, receiver), contextlib.suppress(TimeoutError):
                began = time.monotonic()
                sender.send(b"?")
                receiver.send(receiver.recv(1))
                sender.recv(1)
                times.append(time.monotonic() - began)
        assert times, f"{self.host} does not answer"
        return 1000 * median(times)

    def loss(self, batches=4000):
        """Returns the share of datagrams that the path loses well below its ceiling."""
        with self.udp() as (sender, receiver):
            def send():
                for _ in range(batches):
                    sender.send(BATCH)
                    time.sleep(0.0005)

            return 1 - received(receiver, send)[0] / (batches * len(BATCH))

    def udp_mib_per_s(self, duration_s):
        """Returns what arrives of a flood: the ceiling of the path and of this probe."""
        with self.udp() as (sender, receiver):
            return received(receiver, lambda: flood(sender, BATCH, duration_s))[1]

    def tcp_mib_per_s(self, duration_s):
        """Returns what one connection gets with CUBIC, the usual congestion control of Linux."""
        with self.sockets(socket.SOCK_STREAM) as (sender, listener):
            def send():
                with sender:
                    flood(sender, bytes(MIB // 4), duration_s)

            listener.listen()
            sender.setsockopt(socket.SOL_TCP, socket.TCP_CONGESTION, b"cubic")
            sender.settimeout(30)
            sender.connect(listener.getsockname())
            with listener.accept()[0] as receiver:
                receiver.settimeout(30)
                return received(receiver, send)[1]
