"""Measures how long a running consumer keeps a right that it has lost."""

import time

from loadgen.bench.harness import Figure, benchmark
from tests.system.support.kafka.logins import member, next_outcome, tenant


@benchmark(minutes=1)
def kafka_revocation():
    """The time until a Kafka consumer stops without its ACL."""
    with tenant() as (cluster, ann), member(ann, "own", "own-1") as consumer:
        cluster.seam("produce own", stdin="hello\n")
        record = consumer.poll(60)
        assert record and record.value() == b"hello", "the consumer has not got its record"
        # The consumer may stop before the command returns.
        began = time.monotonic()
        cluster.seam("acl remove --principal User:ann --operation read --topic own")
        outcome = next_outcome(consumer)
        assert outcome == "TOPIC_AUTHORIZATION_FAILED", outcome
        yield Figure("the consumer stops", time.monotonic() - began, "s", at_most=1)
