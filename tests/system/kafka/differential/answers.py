"""Brings answers into a form in which two clusters of Kafka would agree, and compares them.

What differs by chance goes: ids, addresses, clocks, the order of lists and the wording of errors.
"""

import struct
import zlib
from typing import NamedTuple

from kafka.errors import for_code
from kafka.record.util import calc_crc32c

BY_CHANCE = {"throttle_time_ms", "error_message", "batch_index_error_message", "documentation",
             "brokers", "cluster_id", "controller_id", "client_host", "log_dir", "total_bytes",
             "usable_bytes", "topic_id"}
# The test compares only whether these have a value.
IDS = {"leader_id", "producer_id", "member_id", "leader"}
BROKER_LISTS = {"replica_nodes", "isr_nodes", "offline_replicas"}
# The first of these that an item of a list has is its key.
KEYS = ["name", "topic", "resource_name", "group_id", "user", "partition_index", "index", "key",
        "mechanism", "entity_type", "entity", "batch_index"]
BATCH = struct.Struct(">qiibIhiqqqhii")
BATCH_FIELDS = """offset length leader_epoch magic crc attributes last_delta first_timestamp
    timestamp producer epoch sequence count""".split()
CRC_COVERS_FROM = 21
# Python is too slow for the checksum of larger batches. Their bytes are compared all the same.
CRC_LIMIT_BYTES = 100_000
ABSENT = "absent"


class Step(NamedTuple):
    """Stands for a time that a server has stamped during this step."""
    number: int


def batches(data, clock):
    """Describes each whole batch. Kafka may cut the last one off at the byte limit."""
    found, data = {}, memoryview(data or b"")
    while len(data) >= BATCH.size:
        it = dict(zip(BATCH_FIELDS, BATCH.unpack_from(data)))
        size = 12 + it["length"]
        if size > len(data):
            break
        crc = it.pop("crc")
        assert size > CRC_LIMIT_BYTES or crc == calc_crc32c(bytes(data[CRC_COVERS_FROM:size]))
        it |= {"timestamp": clock(it["timestamp"]), "body": zlib.crc32(data[BATCH.size:size])}
        found[len(found)], data = it, data[size:]
    return found


def plain(item, server, clock):
    """Returns a copy of an answer or of an item in it. Its lists become dictionaries."""
    found = {}
    for field, value in item.items():
        if field in BY_CHANCE:
            continue
        if field == "error_code":
            value = for_code(value).message if value else None
        elif field == "records":
            value = batches(value, clock)
        elif field in IDS:
            value = value not in (None, -1, "")
        elif field in BROKER_LISTS:
            value = len(set(value))
        elif field in ("timestamp", "log_append_time_ms"):
            value = clock(value)
        elif isinstance(value, dict):
            value = plain(value, server, clock)
        elif value is None and field == "aborted_transactions":
            value = {}
        elif isinstance(value, list) and all(isinstance(it, dict) for it in value):
            items, value = value, {}
            for it in items:
                value = merged(value, {key_of(it, server): plain(it, server, clock)})
        found[field] = value
    return found


def key_of(item, server):
    by_id = (name for name, known in server.ids.items() if known == item.get("topic_id"))
    named = [item[it] for it in KEYS if item.get(it) not in (None, "")]
    key = named[0] if named else next(by_id, "")
    return str(key) if isinstance(key, list) else key


def merged(one, other):
    """Joins the answers of several brokers. Where they contradict each other, it keeps both."""
    if isinstance(one, dict) and isinstance(other, dict):
        return one | {key: merged(one[key], it) if key in one else it for key, it in other.items()}
    return one if one == other else [one, other]


class Mismatch(NamedTuple):
    api: str
    request: dict
    path: tuple
    # The two items that differ in the field at the end of the path.
    our_item: dict
    their_item: dict

    field = property(lambda self: self.path[-1])
    ours = property(lambda self: self.our_item.get(self.field, ABSENT))
    theirs = property(lambda self: self.their_item.get(self.field, ABSENT))

    def __str__(self):
        place = "/".join(map(str, self.path))
        return f"{self.api} {place}: Seamlog {self.ours!r:.300}, Kafka {self.theirs!r:.300}"


def mismatches(api, request, ours, theirs, path=()):
    """Yields each field that differs. Clients read no other field of an item with an error."""
    failed = ours.get("error_code") or theirs.get("error_code")
    for field in ["error_code"] if failed else theirs | ours:
        it = Mismatch(api, request, (*path, field), ours, theirs)
        is_empty_fetch = field == "records" and not it.ours
        if isinstance(it.ours, dict) and isinstance(it.theirs, dict) and not is_empty_fetch:
            yield from mismatches(api, request, it.ours, it.theirs, it.path)
        elif it.ours != it.theirs:
            yield it
