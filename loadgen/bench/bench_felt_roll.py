"""Measures whether an operator finds the one topic whose rolls are felt."""

import os
from statistics import median

from loadgen.bench.harness import Figure, Option, benchmark
from tests.system.support.cluster import Cluster
from tests.system.support.kafka.clients import kcat_read, kcat_write, numbers
from tests.system.support.processes import Background, until
from tests.system.support.reports import verified_report
from tests.system.support.viewers import jaeger, prometheus

REACTIVE = "topic-42"
METAD_RTT_MS = 60
# Each topic gets 20 KiB a second, and so rolls about every 13 seconds.
SEGMENT = "--segment-bytes 256KiB"
RECORDS_PER_TOPIC_S = 20


@benchmark(minutes=2, runs=1, pairs=False, needs=["jaeger", "prometheus", "kcat"],
           topics=Option(100, "how many topics take the load"),
           duration_s=Option(45, "how long the load lasts"))
def felt_roll(topics, duration_s):
    """Finds the topic with reactive rolls in Prometheus, in `seam` and in Jaeger.

    metad is 60 ms away, and a reactive roll holds appends until it has answered. The pause that the
    routers measure should agree with the longest ack that `loadgen bench` sees at that roll."""
    names = [REACTIVE, *(f"topic-{n}" for n in range(43, 42 + topics))]
    with jaeger() as (collector, search):
        os.environ.update(OTEL_EXPORTER_OTLP_ENDPOINT=collector, OTEL_BSP_SCHEDULE_DELAY="500")
        with Cluster("--metad 1 --segd 3") as cluster:
            for name in names:
                flags = "--anticipation off" if name == REACTIVE else ""
                cluster.seam(f"topic create {name} {SEGMENT} {flags}")
            cluster.seam(f"dev rtt {METAD_RTT_MS}ms")
            with prometheus(cluster.processes("router")) as panel:
                report = verified_report(
                    "load", f"bench --topic {','.join(names)} --write-to-existing --poisson"
                            f" --rate {RECORDS_PER_TOPIC_S * topics} --duration {duration_s}s")
                means = panel("Pauses of rolls")
            highest = max(means, key=lambda it: float(it["value"][1]))
            assert highest["metric"]["topic"] == REACTIVE, f"the panel shows {means}"
            worst = cluster.json("roll worst")[0]
            assert worst["topic"] == REACTIVE, f"`seam roll worst` begins with {worst}"
            check_searches(search, worst)
            check_kafka_clients(cluster, search)

    rolls = [it for it in report["bench"]["marks"]["rolls"]
             if it["pause_us"] and it["longest_ack_us"]]
    others = [it["pause_us"] / 1000 for it in rolls if it["topic"] != REACTIVE]
    yield Figure("anticipatory rolls", len(others))
    yield Figure("their median pause", median(others), "ms")
    yield Figure("their longest pause", max(others), "ms")
    for roll in (it for it in rolls if it["topic"] == REACTIVE):
        yield Figure("pause of a reactive roll", roll["pause_us"] / 1000, "ms")
        yield Figure("that pause / loadgen's longest ack at the roll",
                     roll["pause_us"] / roll["longest_ack_us"], at_least=0.8, at_most=1.2)


def check_searches(search, worst):
    """The attributes find the worst roll, and so does a search for the longest pause."""
    long = {"operation": "roll.pause", "minDuration": f"{worst['pause_us'] // 2}us"}
    attributes = {"messaging.destination.name": REACTIVE, "seamlog.roll.reason": "bytes",
                  "messaging.destination.partition.id": "0"}
    until("the trace of the worst roll", lambda: worst["trace_id"] in (
        it["traceID"].zfill(32) for it in search(attributes, **long)))
    pauses = [span for trace in search(**long) for span in trace["spans"]
              if span["operationName"] == "roll.pause"]
    longest = tags(max(pauses, key=lambda it: it["duration"]))
    assert longest["messaging.destination.name"] == REACTIVE, f"Jaeger's longest is {longest}"
    assert longest["seamlog.roll.pause_ms"] == worst["pause_us"] / 1000, (longest, worst)


def check_kafka_clients(cluster, search):
    """The trace of a roll reaches a Kafka writer and a Kafka reader at their router."""
    cluster.seam("topic create kafka")
    kcat_write(cluster.bootstrap, "kafka", numbers(1))
    with Background("reader", "kcat", "-Cu", "-b", cluster.bootstrap, "-t", "kafka") as reader:
        reader.until("the first record", reader.lines)
        cluster.seam("roll kafka")
        kcat_write(cluster.bootstrap, "kafka", numbers(1, 2))
        until("the spans of Kafka's clients", lambda: {
            span["operationName"] for trace in search({"messaging.destination.name": "kafka"})
            for span in trace["spans"]} >= {"router.first_ack", "router.first_delivery"}, 30)
    assert kcat_read(cluster.bootstrap, "kafka") == numbers(2)


def tags(span):
    return {it["key"]: it["value"] for it in span["tags"]}
