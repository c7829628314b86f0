"""Runs those tests of Kafka's clients that count on quick answers, with their time bounds on."""

import contextlib
from functools import partial
from pathlib import Path

from loadgen.bench.harness import Figure, Option, benchmark
from tests.system.support.kafka import client_suites
from tests.system.support.kafka.faults import FAULTS, TRANSACTION_FAULTS, run_under

librdkafka = partial(client_suites.librdkafka, timed=True,
                     tests="0102 0001 0019 0033 0084 0086 0125 0127".split())
# Each suite has the faults under which it runs.
SUITES = {
    "librdkafka": (FAULTS, librdkafka),
    "librdkafka-idempotent": (FAULTS, partial(librdkafka, flags=["-P"])),
    "librdkafka-transactions": (FAULTS, partial(
        client_suites.librdkafka_transactions, tests=["0098", "0103", "0137"], timed=True)),
    "kafka-python": (FAULTS, partial(
        client_suites.kafka_python, expression=" or ".join(client_suites.KAFKA_PYTHON_TIMED))),
    "franz-go-transactions": (["routers-killed"], partial(
        client_suites.franz_go, patterns=["TestTxnEtl"])),
}


@benchmark(minutes=25, runs=1,
           needs=["librdkafka", "librdkafka-json", "kafka", "kafka-python", "franz-go"],
           suites=Option(tuple(SUITES), "whose tests it runs", tuple(SUITES)),
           faults=Option(TRANSACTION_FAULTS, "what happens meanwhile", TRANSACTION_FAULTS))
def kafka_client_deadlines(suites, faults):
    """The time bounds in the Kafka clients' own tests.

    It counts the tests that fail, and prints why. A failed test of librdkafka runs again without
    its bounds, and a second failure fails the benchmark. The other clients have no such switch;
    `deploy/verify kafka` checks their records and answers.

    With idempotence, librdkafka's 0001 sometimes fails on a quiet machine, also with Apache Kafka:
    the client waits twice for its own timer of 500 ms, and the test allows 999 ms."""
    for name in suites:
        own_faults, suite = SUITES[name]
        for fault in [it for it in own_faults if it in faults]:
            failures = failures_of(suite, fault, name, Path(f"{name}-{fault}"))
            for test, why in failures.items():
                print(f"{name}, {fault}: {test} has failed: {why}")
            yield Figure(f"{name}, {fault}: failed tests", len(failures), at_most=0)
            if failures and suite.keywords.get("timed"):
                untimed = partial(suite, tests=list(failures), timed=False)
                wrong = failures_of(untimed, fault, name, Path(f"{name}-{fault}-untimed"))
                assert not wrong, f"these also fail without their time bounds: {wrong}"


def failures_of(suite, fault, name, folder):
    folder.mkdir()
    with contextlib.chdir(folder):
        results = run_under(fault, suite, transactional=name.endswith("transactions"))
    return {test: why for it in results for test, why in it.items()}
