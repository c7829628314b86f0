"""The cluster's defaults reach Kafka's topics, and a default cluster looks like a sound Kafka."""

import struct

import pytest
from confluent_kafka.admin import ConfigResource

from ..support.cluster import Cluster
from ..support.kafka.clients import admin_client, leaders, new_topic
from ..support.kafka.stall import call
from ..support.processes import until

INCREMENTAL_ALTER_CONFIGS, BROKER, INVALID_CONFIG = 44, 4, 40
WEEK_MS = str(7 * 24 * 3_600_000)
pytestmark = pytest.mark.short


def set_default(bootstrap, key, value):
    """Returns the error code. librdkafka cannot name the broker without a name."""
    def text(it):
        return struct.pack(">h", len(it)) + it.encode()

    resource = struct.pack(">b", BROKER) + text("") + struct.pack(">i", 1)
    body = struct.pack(">i", 1) + resource + text(key) + b"\0" + text(value) + b"\0"
    return struct.unpack_from(">h", call(bootstrap, INCREMENTAL_ALTER_CONFIGS, 0, body), 8)[0]


def retention(bootstrap, topic):
    admin = admin_client(bootstrap)
    (found,) = admin.describe_configs([ConfigResource("topic", topic)]).values()
    return found.result(60)["retention.ms"].value


def test_both_kinds_of_tools_set_and_read_the_defaults_for_new_topics(start):
    cluster = start(Cluster("--metad 1 --segd 3 --router 1"))
    bootstrap, older = cluster.bootstrap, new_topic(cluster.bootstrap, "older", 1)
    assert set_default(bootstrap, "log.retention.ms", WEEK_MS) == 0
    assert set_default(bootstrap, "log.retention.hours", "1") == INVALID_CONFIG
    assert cluster.json("topic defaults") == {"bucket": "on", "retention_ms": int(WEEK_MS)}
    own = new_topic(bootstrap, "own", 1, {"retention.ms": "-1"})
    cluster.seam("topic create native")
    topics = [older, own, new_topic(bootstrap, "newer", 1), "native"]
    assert [retention(bootstrap, it) for it in topics] == ["-1", "-1", WEEK_MS, WEEK_MS]

    cluster.seam("topic defaults --ranges 7 --reset retention-age")
    topic = until("the new default",
                  lambda: len(leaders(bootstrap, it := new_topic(bootstrap, "t", -1))) == 7 and it)
    assert retention(bootstrap, topic) == "-1"


def test_three_routers_are_all_the_replicas_and_lead_equal_shares(start):
    bootstrap = start(Cluster("--metad 1 --segd 3 --router 3")).bootstrap
    for address in bootstrap.split(","):
        admin = admin_client(address)
        until("all routers", lambda admin=admin: len(admin.list_topics(timeout=60).brokers) == 3)
    for topic in [new_topic(bootstrap, "probe", 3) for _ in range(12)]:
        partitions = admin.list_topics(topic, timeout=60).topics[topic].partitions.values()
        assert sorted(it.leader for it in partitions) == [1, 2, 3]
        assert all(sorted(it.replicas) == [1, 2, 3] for it in partitions)
