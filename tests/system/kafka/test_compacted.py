"""Lets clients read compacted topics: from the start, from inside a hole, and from a time.

Each must get the last record of each key at its old offset, as the SDK does.
"""

import json
import time

import pytest

from ..support.kafka.clients import new_topic
from ..support.processes import run, seam
from .variants import under_faults
from .verbs import CODECS, COMMANDS, GO_CLIENTS, codecs, program, write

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


def assert_all_read_last_values(bootstrap, clients):
    for index, codec in enumerate(CODECS):
        able = [it for it in clients if codec in codecs(it)]
        writer = able[index % len(able)]
        topic, time_ms = compacted_topic(bootstrap, writer, codec)
        starts = {0: 0, IN_A_HOLE: IN_A_HOLE, f"@{time_ms}": COUNT - COUNT // PARTS}
        for reader in able:
            for at, offset in starts.items():
                due = [it for it in LAST if it["o"] >= offset]
                text = run(*program(reader), "seek", bootstrap, topic, len(due), at)
                read = list(map(json.loads, text.splitlines()))
                assert read == due, f"{reader} read {codec} of {writer} from {at}"


@pytest.mark.slow
@pytest.mark.needs("kcat", "kafkajs")
@under_faults(short="calm")
def test_clients_read_the_last_value_of_each_key(bootstrap):
    assert_all_read_last_values(bootstrap, COMMANDS)


@pytest.mark.needs("go", *GO_CLIENTS)
@under_faults()
def test_go_clients_read_the_last_value_of_each_key(bootstrap):
    assert_all_read_last_values(bootstrap, GO_CLIENTS)
