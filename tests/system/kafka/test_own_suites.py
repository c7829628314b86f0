"""Runs the tests that librdkafka, kafka-python and franz-go bring along.

Their tight time bounds are off here. The benchmark kafka-client-deadlines keeps them as goals.
"""

import os
import re
from itertools import islice
from pathlib import Path

import pytest
from kafka import KafkaAdminClient, KafkaConsumer, TopicPartition

from ..support.kafka import client_suites
from ..support.kafka.clients import kcat_write, new_topic, numbers
from ..support.kafka.faults import FAULTS
from ..support.kafka.proxy import proxied
from .variants import under_faults

pytestmark = [pytest.mark.slow, pytest.mark.needs("optimized"), pytest.mark.timeout(3700)]

ONLY = os.environ.get("ONLY", "").split()

# These cover metadata, produce, fetch, offsets, groups and idempotence. The last three add
# partitions. None needs ACLs or Kafka's scripts. 0113 goes first, because it sleeps for over seven
# minutes.
LIBRDKAFKA_TESTS = """
    0113
    0001 0002 0003 0005 0007 0008 0011 0012 0013 0014 0015 0017 0018 0019 0020 0021 0022 0026 0029
    0030 0031 0033 0034 0035 0036 0039 0040 0041 0042 0045 0048 0050 0051 0054 0056 0057 0059 0060
    0063 0064 0065 0067 0070 0073 0082 0083 0084 0085 0086 0089 0090 0091 0093 0099 0102 0114
    0118 0122 0123 0125 0127 0130 0132 0140 0044 0069 0112""".split()
# With KIP-848, 0084 and 0132 skip themselves. One part of 0045 demands that a pattern's topics come
# in a later assignment than the named ones, and routers assign both at once. 0081 manages groups.
LIBRDKAFKA_CONSUMER_PROTOCOL_TESTS = [
    *(it for it in LIBRDKAFKA_TESTS if it not in ("0045", "0084", "0132")),
    "0045-do_test_regex", "0045-many_updates",
    "0081-ListConsumerGroups", "0081-DeleteGroups", "0081-ConsumerGroupOffsets"]
# The other two parts of 0137 seek and pause, and assume that a new member has its offsets within a
# second. 0015 and 0026 seek and pause too.
LIBRDKAFKA_TRANSACTION_TESTS = """
    0098 0103 0061 0129
    0137-store_offset 0137-same_batch 0137-control_msgs 0137-eof_position""".split()

# kafka-python's tests with these words need requests that routers do not offer.
NOT_OFFERED = """replica_log_dirs elect_leaders metadata_quorum
    describe_topic_partitions list_config_resources""".split()


def assert_none(failures):
    assert not failures, "\n".join(f"{test}: {why}" for test, why in failures.items())


@pytest.mark.needs("librdkafka")
@pytest.mark.parametrize("flags", [[], ["-P"]], ids=["plain", "idempotent"])
@under_faults()
def test_librdkafka_passes_its_suite(bootstrap, flags):
    assert_none(client_suites.librdkafka(bootstrap, ONLY or LIBRDKAFKA_TESTS, flags))


@pytest.mark.needs("librdkafka")
@under_faults()
def test_librdkafka_passes_its_suite_with_the_consumer_protocol(bootstrap):
    tests = ONLY or LIBRDKAFKA_CONSUMER_PROTOCOL_TESTS
    assert_none(client_suites.librdkafka(bootstrap, tests, variables=client_suites.KIP_848))


@pytest.mark.needs("librdkafka", "kafka")
@under_faults()
def test_librdkafka_passes_its_test_of_compaction(bootstrap):
    assert_none(client_suites.librdkafka_compaction(bootstrap))


@pytest.mark.needs("librdkafka", "librdkafka-json", "kafka")
@under_faults(*FAULTS, transactional=True)
def test_librdkafka_passes_its_tests_of_transactions(bootstrap):
    """They count each lost connection as a failure, whatever the server does."""
    tests = ONLY or LIBRDKAFKA_TRANSACTION_TESTS
    assert_none(client_suites.librdkafka_transactions(bootstrap, tests))


@pytest.mark.needs("librdkafka", "librdkafka-json", "kafka")
@under_faults(*FAULTS, transactional=True)
def test_librdkafka_commits_offsets_in_transactions_with_the_consumer_protocol(bootstrap):
    variables = client_suites.KIP_848
    assert_none(client_suites.librdkafka_transactions(bootstrap, ["0103"], variables=variables))


@pytest.mark.needs("kafka-python")
@under_faults()
def test_kafka_python_passes_its_suite(bootstrap):
    left_out = " or ".join(NOT_OFFERED + client_suites.KAFKA_PYTHON_TIMED)
    assert_none(client_suites.kafka_python(bootstrap, " or ".join(ONLY) or f"not ({left_out})"))


@pytest.mark.needs("kcat")
@under_faults()
def test_kafka_python_deletes_records_and_seeks_to_the_end(bootstrap):
    """Checks what `KAFKA_PYTHON_TIMED` checks, without its time bounds."""
    topics = [new_topic(bootstrap, "trimmed", 3) for _ in range(2)]
    partitions = [TopicPartition(topic, n) for topic in topics for n in range(3)]
    starts = dict(zip(partitions, [100, 50, 0, 40, 0, 30]))
    for it in partitions:
        kcat_write(bootstrap, it.topic, numbers(100), "-p", it.partition)
    with KafkaAdminClient(bootstrap_servers=bootstrap) as admin:
        # The offset -1 stands for the end.
        asked = {it: -1 if start == 100 else start for it, start in starts.items() if start}
        assert admin.delete_records(asked, timeout_ms=60_000) == {
            it: {"low_watermark": starts[it], "error_code": 0, "partition_index": it.partition}
            for it in asked}
    with KafkaConsumer(bootstrap_servers=bootstrap, auto_offset_reset="earliest",
                       consumer_timeout_ms=60_000) as consumer:
        consumer.assign(partitions)
        due = [(*it, offset) for it, start in starts.items() for offset in range(start, 100)]
        read = [(it.topic, it.partition, it.offset) for it in islice(consumer, len(due))]
        assert sorted(read, key=lambda it: it[:2]) == sorted(due)
        assert not consumer.poll(timeout_ms=1000)
        consumer.seek(partitions[2], 0)
        consumer.seek_to_end(partitions[2])
        assert consumer.position(partitions[2], timeout_ms=60_000) == 100


@pytest.mark.needs("kafka-python")
@under_faults(*FAULTS, transactional=True)
def test_kafka_python_passes_its_tests_of_transactions(bootstrap):
    assert_none(client_suites.kafka_python(bootstrap, "transactional"))


@pytest.mark.needs("kafka-python")
@under_faults("routers-killed", transactional=True)
def test_kafka_python_passes_its_tests_of_transactions_over_broken_connections(bootstrap):
    """Its admin client gives up at a refused connection, so a proxy lets connections wait."""
    with proxied(bootstrap, patience_s=120) as proxies:
        assert_none(client_suites.kafka_python(",".join(proxies), "transactional"))


@pytest.mark.needs("franz-go")
@under_faults()
def test_franz_go_passes_its_suite(bootstrap):
    assert_none(client_suites.franz_go(bootstrap, ONLY))


@pytest.mark.needs("franz-go")
@under_faults(*FAULTS, transactional=True)
def test_franz_go_passes_its_test_of_transactions(bootstrap):
    assert_none(client_suites.franz_go(bootstrap, ["TestTxnEtl"]))


@pytest.mark.needs("franz-go")
@under_faults("routers-killed", transactional=True)
def test_franz_go_passes_its_test_of_transactions_over_broken_connections(bootstrap):
    """It fails if a router refuses connections for a second, so a proxy lets them wait."""
    with proxied(bootstrap, patience_s=120) as proxies:
        for _ in range(10):
            failures = client_suites.franz_go(",".join(proxies), ["TestTxnEtl"])
            if not failures or not only_lost_a_rebalance(Path("kgo.log").read_text()):
                break
            print("A coordinator died during a rebalance, so the test starts again.")
        assert_none(failures)


def only_lost_a_rebalance(log):
    """Returns whether TestTxnEtl has broken off before its checks, and for no other reason.

    A coordinator stores a generation with its assignments, as Kafka's does. If it dies before that,
    its successor refuses the members' syncs. If it dies at a connection's first request, franz-go
    suspects a missing login. The members join again, but the test ends at any error."""
    closed = "broker closed (?:the|a new) connection immediately"
    causes = f"ILLEGAL_GENERATION|UNKNOWN_MEMBER_ID|{closed}"
    lost = rf"poll got .* unable to join group session: (?:{causes})"
    others = rf"(?:sendErr \S+|txn_test.go:\d+:) (?!{lost}|FAILED TESTING)"
    ended = len(re.findall(rf"helpers_test.go:\d+: {lost}", log))
    return 0 < ended == log.count("--- FAIL: TestTxnEtl/") and not re.search(others, log)


@pytest.mark.parametrize("cause", ["ILLEGAL_GENERATION", "UNKNOWN_MEMBER_ID",
                                   "broker closed a new connection immediately",
                                   "broker closed the connection immediately after a request"])
def test_only_a_lost_rebalance_starts_the_test_of_franz_go_again(cause):
    error = f"poll got unexpected errs: [{{ 0 unable to join group session: {cause}}}]"
    log = f"""testConsumer sendErr group=1a: {error}
        helpers_test.go:983: {error}
        txn_test.go:21: FAILED TESTING -- NOT DELETING TOPIC 8b
        --- FAIL: TestTxnEtl/cooperative-sticky/static (13.57s)
        """
    assert only_lost_a_rebalance(log)
    for more in ["--- FAIL: TestTxnEtl/range", "testConsumer sendErr group=1a: saw double offset",
                 "txn_test.go:99: partition 1 produced offsets out of order"]:
        assert not only_lost_a_rebalance(log + more)
