"""The one list of the ways in which Seamlog's answers may differ from Kafka's.

Each function tells whether it explains a mismatch. Its docstring is its row in
docs/reference/kafka.md. A difference that loses, doubles, skips or deletes data is a defect, and
has no place here.
"""

from functools import partial

from .answers import ABSENT, Step
from .server import EARLIEST, LARGEST, now_ms

DIFFERENCES = {}
# Kafka's numbers for a source and a type of settings.
SET_ON_TOPIC, LONG = 1, 5


def named(explains):
    DIFFERENCES[explains.__name__.replace("_", "-")] = explains
    return explains


def item_of(it, *lists):
    """Tells whether the mismatch is a whole item of one of these lists."""
    return len(it.path) > 1 and it.path[-2] in lists


def with_earlier_batches(it, run):
    """Returns the batch of a Produce, and those that its partition has taken from its producer."""
    batch = it.request["topic_data"][0]["partition_data"][0]["records"]
    by_producer = run.sent.get((run.kafka.topic_id(it.path[1]), it.path[3]), {})
    return batch, [records for *_, records in by_producer.get(batch.stamp[0], [])]


@named
def leader_epochs(it, _):
    """The leader epoch of every partition and batch is -1."""
    return it.field == "leader_epoch" and it.ours == -1


@named
def numbered_batches(it, _):
    """A batch without idempotence is stored with a producer id of its router."""
    return it.field in ("producer", "epoch", "sequence") and it.their_item["producer"] == -1


@named
def repeated_batches(it, run):
    """The ack of a repeated batch names no time with `CreateTime`. With `LogAppendTime` it may name
    the time of the repetition."""
    if it.field != "log_append_time_ms":
        return False
    batch, earlier = with_earlier_batches(it, run)
    return batch in earlier and it.ours in (-1, Step(len(run.starts_ms)))


@named
def new_epochs(it, run):
    """A producer's new epoch that does not begin at sequence 0 gets `NOT_ENOUGH_REPLICAS` or
    `UNKNOWN_PRODUCER_ID`, not `OUT_OF_ORDER_SEQUENCE_NUMBER`."""
    if it.theirs != "OUT_OF_ORDER_SEQUENCE_NUMBER":
        return False
    batch, earlier = with_earlier_batches(it, run)
    is_new_epoch = earlier and batch.stamp[1] > earlier[-1].stamp[1]
    return is_new_epoch and it.ours in ("NOT_ENOUGH_REPLICAS", "UNKNOWN_PRODUCER_ID")


@named
def shorter_fetches(it, _):
    """A fetch may bring fewer batches than fit. The next one brings the rest."""
    return item_of(it, "records") and it.ours == ABSENT


@named
def late_partitions(it, run):
    """If a partition's node has not answered in time, the partition has the watermark -1 or
    `KAFKA_STORAGE_ERROR`. Under a quota it is left out. `OFFSET_OUT_OF_RANGE` may come only in a
    later fetch."""
    if it.api != "Fetch":
        return False
    if item_of(it, "responses"):
        return it.ours == ABSENT and run.last[run.ours]["throttle_time_ms"] > 0
    ours = it.our_item
    return (ours.get("records") == {} and ours["error_code"] in (None, "KAFKA_STORAGE_ERROR")
            and (ours["high_watermark"] == -1 or it.theirs == "OFFSET_OUT_OF_RANGE"))


@named
def largest_timestamp(it, run):
    """The search for the largest timestamp finds no deleted record. Kafka's can."""
    if it.api != "ListOffsets" or it.field not in ("offset", "timestamp"):
        return False
    search, largest = partial(run.kafka.offset, it.path[1], it.path[3]), it.our_item["timestamp"]
    asked = it.request["topics"][0]["partitions"][0]["timestamp"]
    if asked != LARGEST or it.their_item["offset"] >= search(EARLIEST):
        return False
    # Kafka's other searches must confirm our answer.
    if isinstance(largest, Step):
        ends_ms = [*run.starts_ms, now_ms()][largest.number]
        return search(ends_ms) == -1 and it.our_item["offset"] >= search(EARLIEST)
    return search(largest + 1) == -1 and search(max(largest, 0)) == it.our_item["offset"]


@named
def added_partitions(it, run):
    """When a topic gains a partition, each group that reads the topic gets a commit at its start.
    So `auto.offset.reset=latest` skips none of its records."""
    if it.api != "OffsetFetch":
        return False
    if it.theirs == ABSENT:
        extra = it.ours["partitions"].values() if item_of(it, "topics") else [it.ours]
    elif it.field == "committed_offset" and it.theirs == -1:
        extra = [it.our_item]
    else:
        return False
    topic = it.path[it.path.index("topics") + 1]
    return extra and all(
        (run.kafka.topic_id(topic), one["partition_index"]) in run.added_partitions
        and one["committed_offset"] <= run.kafka.offset(topic, one["partition_index"], EARLIEST)
        for one in extra)


@named
def groups_in_transactions(it, _):
    """`DescribeTransactions` names no partition of `__consumer_offsets` for a group."""
    is_described = it.api == "DescribeTransactions" and it.field == "__consumer_offsets"
    return is_described and it.ours == ABSENT


@named
def unknown_groups(it, _):
    """A member's commit to a group that does not exist gets `UNKNOWN_MEMBER_ID`, not
    `ILLEGAL_GENERATION` or, in version 9, `GROUP_ID_NOT_FOUND`."""
    return (it.api == "OffsetCommit" and it.request["member_id"] == "stranger"
            and it.ours == "UNKNOWN_MEMBER_ID"
            and it.theirs in ("ILLEGAL_GENERATION", "GROUP_ID_NOT_FOUND"))


@named
def invalid_names(it, _):
    """`DescribeConfigs` calls a topic with an invalid name unknown."""
    return (it.api, it.ours, it.theirs) == (
        "DescribeConfigs", "UNKNOWN_TOPIC_OR_PARTITION", "INVALID_TOPIC")


@named
def limits(it, _):
    """A topic has at most 1,024 partitions. Its name must not begin with `.`, `-` or `seam.`.
    `segment.bytes` may exceed 2 GiB, so its type is `LONG`."""
    if it.path[-2:] == ("segment.bytes", "config_type"):
        return it.ours == LONG
    if it.api != "CreateTopics":
        return False
    topic = it.request["topics"][0]
    return (it.ours == "INVALID_PARTITIONS" and topic["num_partitions"] > 1024
            or it.ours == "INVALID_TOPIC" and topic["name"].startswith((".", "-", "seam.")))


@named
def defaults(it, _):
    """A topic lists most keys only once they are set. `max.message.bytes`, `min.insync.replicas`,
    `max.compaction.lag.ms`, `local.retention.ms`, `retention.ms`, `segment.bytes` and `segment.ms`
    have other defaults."""
    if item_of(it, "configs"):
        return it.ours == ABSENT and it.theirs["config_source"] != SET_ON_TOPIC
    return (it.field in ("value", "config_source") and f"`{it.path[-2]}`" in defaults.__doc__
            and SET_ON_TOPIC not in (it.our_item["config_source"], it.their_item["config_source"]))
