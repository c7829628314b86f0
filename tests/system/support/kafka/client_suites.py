"""Runs the test suites of three Kafka clients, unchanged.

Each function returns the reason for each test that has failed, by the test's name.
"""

import os
import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

from ..needs import installed
from ..processes import attempt
from .clients import compile_java, java

# These multiply librdkafka's timeouts. 0127 allows a fetch only 30 ms times its multiplier.
MULTIPLIER = 5
MULTIPLIERS = {"0127": 300}
KIP_848 = {"TEST_CONSUMER_GROUP_PROTOCOL": "consumer"}
# These tests of kafka-python allow a request one second, and have no switch for that. The first
# also wants the records of six partitions from a single poll.
KAFKA_PYTHON_TIMED = ["(test_delete_records and not with_errors)", "position_after_seek_to_end"]


def logged(name, limit_s, folder, variables, *command):
    """Runs a suite, and returns its exit code and its output. NAME.log gets the output too."""
    # librdkafka's tests read CI, so only the caller may set it.
    inherited = {key: value for key, value in os.environ.items() if key != "CI"}
    done = attempt("timeout", "--foreground", "-k", 5, limit_s, *command, cwd=folder,
                   timeout_s=None, env=inherited | variables)
    text = re.sub(r"\x1b\[[0-9;]*m", "", done.stdout + done.stderr)
    Path(f"{name}.log").write_text(text)
    return done.returncode, text


def librdkafka(bootstrap, tests, flags=(), timed=False, variables=None, folder=None):
    """Runs tests by their numbers. NUMBER-WORD runs only the parts with that word in their names.

    Without `timed`, timeouts are longer, and a step that takes too long is only a warning."""
    source = installed("librdkafka") / "src"

    def failure(test):
        number, _, part = test.partition("-")
        path = Path(f"{test}.conf").resolve()
        settings = f"bootstrap.servers={bootstrap}\n"
        own = {"TESTS": number, "SUBTESTS": part, "RDKAFKA_TEST_CONF": str(path),
               "LD_LIBRARY_PATH": f"{source}/src:{source}/src-cpp",
               # Without this, the tests leave out what came after Kafka 2.4.
               "TEST_KAFKA_VERSION": "4.2.0", **(variables or {})}
        if not timed:
            own["CI"] = "true"
            settings += f"test.timeout.multiplier={MULTIPLIERS.get(number, MULTIPLIER)}\n"
        path.write_text(settings)
        return librdkafka_failure(number, *logged(test, 1800, folder or source / "tests", own,
                                                  "./test-runner", "-p1", "-L", *flags))

    with ThreadPoolExecutor(2) as pool:
        return {test: why for test, why in zip(tests, pool.map(failure, tests)) if why}


def librdkafka_failure(test, code, text):
    if code != 0:
        failure = re.search(r"TEST FAILURE.*\n.*\n(.{1,200})", text)
        return failure[1] if failure else f"its exit code is {code}"
    # CI also forgives a step that ends too early. In 0102 the server has then cut a session short.
    # The other lower bounds measure the client's own timers, with a clock that may start late.
    for warning in re.finditer(r"expected duration (\d+) <= (\d+) <= \d+ ms", text):
        if test == "0102" and int(warning[2]) < int(warning[1]):
            return warning[0]
    # A test that returns at once also prints PASSED.
    times_s = re.findall(rf"(?m)^\|.* {test}_.*PASSED.* ([0-9.]+)s", text)
    return None if any(float(it) >= 0.005 for it in times_s) else "it did nothing"


def as_kafka(bootstrap, script_name, *command):
    """Writes one of Kafka's scripts, and returns the variables that lead the tests to it."""
    script = Path("bin", script_name)
    script.parent.mkdir(exist_ok=True)
    script.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
    script.chmod(0o755)
    return {"BROKERS": bootstrap, "KAFKA_PATH": str(Path.cwd())}


def librdkafka_compaction(bootstrap):
    """Runs the test 0077, which creates its topics with Kafka's script."""
    variables = as_kafka(bootstrap, "kafka-topics.sh", *java("org.apache.kafka.tools.TopicCommand"))
    return librdkafka(bootstrap, ["0077"], variables=variables)


def librdkafka_transactions(bootstrap, tests, timed=False, variables=None):
    """Runs tests with transactions. 0098 starts a Java producer with Kafka's script."""
    folder = installed("librdkafka-json")
    compile_java(folder / "java/TransactionProducerCli.java")
    variables = as_kafka(bootstrap, "kafka-run-class.sh", *java()) | (variables or {})
    failures = librdkafka(bootstrap, tests, timed=timed, variables=variables, folder=folder)
    # The flag -L leaves out the tests that need no broker.
    skips = [it for it in tests
             if re.search("SKIP: |SKIPPING TEST: (?!Filtered)", Path(f"{it}.log").read_text())]
    return dict.fromkeys(skips, "it skips a part of itself") | failures


def kafka_python(bootstrap, expression):
    """Runs the tests that pytest selects with `-k expression`."""
    folder, report = installed("kafka-python"), Path("report.xml").resolve()
    variables = {"KAFKA_URI": "kafka://" + bootstrap.split(",")[0], "KAFKA_VERSION": "4.0",
                 "KAFKA_ROOT": str(folder / "no-broker")}
    parts = ["admin", "consumer", "producer"]
    code, _ = logged(
        "pytest", 3600, folder, variables, folder / "venv/bin/python", "-m", "pytest",
        *[f"test/integration/test_{part}_integration.py" for part in parts],
        "--timeout=300", "--tb=short", "-p", "no:cacheprovider", f"--junitxml={report}",
        "-k", expression)
    assert code in (0, 1), f"pytest did not run all tests, and its exit code is {code}"
    tests = list(ElementTree.parse(report).iter("testcase"))
    skips = [it.get("name") for it in tests if it.find("skipped") is not None]
    report_skips(skips, len(tests))
    return {test.get("name"): it.get("message", "")[:200]
            for test in tests for it in test if it.tag in ("failure", "error")}


def franz_go(bootstrap, patterns):
    folder = installed("franz-go")
    # The tests fail if they abort while a partition's only replica is dead. Another server may have
    # just one broker.
    replicas = "1" if os.environ.get("BOOTSTRAP") else "3"
    variables = {"KGO_SEEDS": bootstrap, "KGO_TEST_RF": replicas, "KGO_TEST_RECORDS": "10000"}
    code, text = logged("kgo", 1000, folder / "src/pkg/kgo", variables, folder / "kgo.test",
                        "-test.v", "-test.timeout=900s", "-test.run=" + "|".join(patterns))
    results = re.findall(r"(?m)^ *--- (PASS|FAIL|SKIP): (\S+)", text)
    failures = {test: "see kgo.log" for result, test in results if result == "FAIL"}
    assert code == bool(failures), "the suite broke off: see kgo.log"
    skips = [test for result, test in results if result == "SKIP"]
    report_skips(skips, len(results))
    if "skipping validation" in text:
        failures["KIP-1251"] = "a stale commit has made a test omit its checks: see kgo.log"
    return {it: "it skips itself" for it in skips if "848" in it} | failures


def report_skips(skips, count):
    print(f"{len(skips)} of {count} tests skip themselves.", *skips)
    assert len(skips) < count, "no test has run"
