"""Lets clients read compacted topics: from the start, from inside a hole, and from a time.

Each must get the last record of each key at its old offset, as the SDK does. The clients have the
verbs of exchange.py.
"""

import json
import time

from exchange import CODECS, cell, codecs, program, write
from rig import new_topic, run, seam

COUNT, KEYS, PARTS = 6000, 600, 3


def update(n):
    """Half of the keys stop changing, one after another, so last records lie all over the log."""
    retired = n * KEYS // COUNT // 2
    return {"k": f"key-{retired + n * 7 % (KEYS - retired)}",
            "v": None if n % 11 == 0 else f"value-{n}-" + "x" * (n % 300),
            "h": [["source", "smoke"], ["empty", ""]]}


UPDATES = [update(n) for n in range(COUNT)]
LAST_OFFSETS = sorted({it["k"]: offset for offset, it in enumerate(UPDATES)}.values())
LAST = [UPDATES[offset] | {"p": 0, "o": offset} for offset in LAST_OFFSETS]
# This offset has no record, and neither have its neighbours.
IN_A_HOLE = next(one + 2 for one, other in zip(LAST_OFFSETS[50:], LAST_OFFSETS[51:])
                 if other - one > 3)


def compacted_topic(bootstrap, writer, codec):
    """Returns the topic, and a time in ms that lies just before its last part was written."""
    topic = new_topic(bootstrap, f"compacted-{codec}", 1, {"cleanup.policy": "compact"})
    for first in range(0, COUNT, COUNT // PARTS):
        time_ms = time.time_ns() // 10**6
        write(writer, bootstrap, topic, codec, UPDATES[first:first + COUNT // PARTS])
    seam("topic", "compact", topic)
    read = map(json.loads, seam("consume", topic, "--json").splitlines())
    assert ([(it["offset"], it["key"], it["value"]) for it in read]
            == [(it["o"], it["k"], it["v"]) for it in LAST]), "the SDK gets other records"
    return topic, time_ms


def judge(clients, bootstrap):
    for index, codec in enumerate(CODECS):
        able = [it for it in clients if codec in codecs(it)]
        writer, starts = able[index % len(able)], []
        with cell(f"a pass keeps the last values that {writer} wrote with {codec}"):
            topic, time_ms = compacted_topic(bootstrap, writer, codec)
            starts = [("the start", 0, 0), ("inside a hole", IN_A_HOLE, IN_A_HOLE),
                      ("a time", f"@{time_ms}", COUNT - COUNT // PARTS)]
        for reader in able:
            for name, at, offset in starts:
                with cell(f"{reader} reads them from {name}"):
                    due = [it for it in LAST if it["o"] >= offset]
                    text = run(*program(reader), "seek", bootstrap, topic, len(due), at,
                               timeout_s=90)
                    read = list(map(json.loads, text.splitlines()))
                    assert read == due, f"it got {len(read)} of {len(due)}, first {read[:1]}"
