"""Carries Ethernet frames between pairs of new TAP devices, late and with loss. Needs no netem.

Each argument is a link: DEVICE,DEVICE,ROUND_TRIP_MS,LOSS. LOSS is the share of frames that each
direction drops. A link keeps the order of its frames, and does not limit their rate.
"""

import contextlib
import fcntl
import os
import random
import select
import struct
import sys
import time
from collections import deque

# From linux/if_tun.h.
TUNSETIFF, TUNSETOFFLOAD = 0x400454CA, 0x400454D0
IFF_TAP, IFF_NO_PI, IFF_VNET_HDR = 0x2, 0x1000, 0x4000
TUN_F_CSUM, TUN_F_TSO4, TUN_F_USO4, TUN_F_USO6 = 0x1, 0x2, 0x20, 0x40
FRAME_BYTES_MAX = 66_000
# After this many frames from one device, the others have their turn.
BURST = 32


def tap(name, batches):
    """Creates a device. With `batches`, a frame holds all packets of one send, which is cheaper."""
    device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
    flags = IFF_TAP | IFF_NO_PI | IFF_VNET_HDR
    fcntl.ioctl(device, TUNSETIFF, struct.pack("16sH22x", name.encode(), flags))
    offloads = TUN_F_TSO4 | TUN_F_USO4 | TUN_F_USO6 if batches else 0
    fcntl.ioctl(device, TUNSETOFFLOAD, TUN_F_CSUM | offloads)
    return device


class Direction:
    def __init__(self, source, sink, delay_s, loss):
        self.source, self.sink, self.delay_s, self.loss = source, sink, delay_s, loss
        # Pairs of a due time and a frame.
        self.frames = deque()

    def take(self):
        with contextlib.suppress(BlockingIOError):
            for _ in range(BURST):
                frame = os.read(self.source, FRAME_BYTES_MAX)
                if random.random() >= self.loss:
                    self.frames.append((time.monotonic() + self.delay_s, frame))

    def deliver(self):
        while self.frames and self.frames[0][0] <= time.monotonic():
            os.write(self.sink, self.frames.popleft()[1])


def main(links):
    directions = {}
    for link in links:
        *names, round_trip_ms, loss = link.split(",")
        # A lossy link must drop single packets.
        ends = [tap(name, batches=float(loss) == 0) for name in names]
        for source, sink in [ends, ends[::-1]]:
            directions[source] = Direction(source, sink, float(round_trip_ms) / 2000, float(loss))
    # A cable does not wait for a CPU.
    os.nice(-20)
    print("ready", flush=True)
    # A device refuses frames while it is down. The caller sends a line when all are up.
    input()
    sources, wait_s = list(directions), None
    while True:
        # Python's `poll` and `epoll` would round the wait up to whole milliseconds.
        for source in select.select(sources, [], [], wait_s)[0]:
            directions[source].take()
        for direction in directions.values():
            direction.deliver()
        due = [it.frames[0][0] for it in directions.values() if it.frames]
        wait_s = max(0, min(due) - time.monotonic()) if due else None


if __name__ == "__main__":
    main(sys.argv[1:])
