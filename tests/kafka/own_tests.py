"""Runs the test suites of three Kafka clients, unchanged. Each test is one check."""

import os
import re
import shlex
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from xml.etree import ElementTree

from rig import attempt, check, compile_java, installed, java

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
LIBRDKAFKA_TRANSACTION_TESTS = "0098 0103 0061 0129 0137".split()

# kafka-python's tests with these words need requests that routers do not offer.
NOT_OFFERED = """replica_log_dirs elect_leaders metadata_quorum
    describe_topic_partitions list_config_resources""".split()


def logged(name, limit_s, folder, variables, *command):
    """Runs a suite, and returns its exit code and its output. NAME.log gets the output too."""
    done = attempt("timeout", "--foreground", "-k", 5, limit_s, *command, cwd=folder,
                   timeout_s=None, env=os.environ | variables)
    text = re.sub(r"\x1b\[[0-9;]*m", "", done.stdout + done.stderr)
    Path(f"{name}.log").write_text(text)
    return done.returncode, text


def librdkafka(bootstrap, flags=(), tests=ONLY or LIBRDKAFKA_TESTS, variables=None, folder=None):
    settings = Path("test.conf").resolve()
    settings.write_text(f"bootstrap.servers={bootstrap}\n")
    source = installed("librdkafka") / "src"
    folder = folder or source / "tests"
    variables = {"RDKAFKA_TEST_CONF": str(settings),
                 "LD_LIBRARY_PATH": f"{source}/src:{source}/src-cpp", **(variables or {})}

    def fault(test):
        code, text = logged(test, 900, folder, variables | {"TESTS": test},
                            "./test-runner", "-p1", "-L", *flags)
        if code != 0:
            failure = re.search(r"TEST FAILURE.*\n.*\n(.{1,200})", text)
            return failure[1] if failure else f"its exit code is {code}"
        # A test that returns at once also prints PASSED.
        times_s = re.findall(rf"(?m)^\|.* {test}_.*PASSED.* ([0-9.]+)s", text)
        return None if any(float(it) >= 0.005 for it in times_s) else "it did nothing"

    with ThreadPoolExecutor(2) as pool:
        for test, why in zip(tests, pool.map(fault, tests)):
            check(test, why is None, why)


def as_kafka(bootstrap, script_name, *command):
    """Writes one of Kafka's scripts, and returns the variables that lead the tests to it."""
    script = Path("bin", script_name)
    script.parent.mkdir(exist_ok=True)
    script.write_text(f'#!/bin/sh\nexec {shlex.join(map(str, command))} "$@"\n')
    script.chmod(0o755)
    return {"TEST_KAFKA_VERSION": "4.2.0", "BROKERS": bootstrap, "KAFKA_PATH": str(Path.cwd())}


def librdkafka_compaction(bootstrap):
    """Runs the test 0077, which creates its topics with Kafka's script."""
    variables = as_kafka(bootstrap, "kafka-topics.sh", *java("org.apache.kafka.tools.TopicCommand"))
    librdkafka(bootstrap, tests=["0077"], variables=variables)


def librdkafka_transactions(bootstrap):
    """Runs the tests with transactions. 0098 starts a Java producer with Kafka's script."""
    folder, tests = installed("librdkafka-json"), ONLY or LIBRDKAFKA_TRANSACTION_TESTS
    compile_java(folder / "java/TransactionProducerCli.java")
    variables = as_kafka(bootstrap, "kafka-run-class.sh", *java())
    librdkafka(bootstrap, tests=tests, variables=variables, folder=folder)
    # The flag -L leaves out the tests that need no broker.
    skips = [it for it in tests
             if re.search("SKIP: |SKIPPING TEST: (?!Filtered)", Path(f"{it}.log").read_text())]
    check("no test skips a part of itself", not skips, " ".join(skips))


def kafka_python(bootstrap, words=ONLY):
    folder, report = installed("kafka-python"), Path("report.xml").resolve()
    variables = {"KAFKA_URI": "kafka://" + bootstrap.split(",")[0], "KAFKA_VERSION": "4.0",
                 "KAFKA_ROOT": str(folder / "no-broker")}
    parts = ["admin", "consumer", "producer"]
    code, _ = logged(
        "pytest", 3600, folder, variables, folder / "venv/bin/python", "-m", "pytest",
        *[f"test/integration/test_{part}_integration.py" for part in parts],
        "--timeout=90", "--tb=short", "-p", "no:cacheprovider", f"--junitxml={report}",
        "-k", " or ".join(words) or f"not ({' or '.join(NOT_OFFERED)})")
    for test in ElementTree.parse(report).iter("testcase"):
        faults = [it.get("message", "")[:200] for it in test if it.tag in ("failure", "error")]
        if faults or test.find("skipped") is None:
            check(test.get("name"), not faults, " ".join(faults))
        else:
            print(f"{test.get('name')} skips itself")
    assert code in (0, 1), f"pytest did not run all tests, and its exit code is {code}"


def franz_go(bootstrap, patterns=ONLY):
    folder = installed("franz-go")
    # The tests fail if they abort while a partition's only replica is dead. Another server may have
    # just one broker.
    replicas = "1" if os.environ.get("BOOTSTRAP") else "3"
    variables = {"KGO_SEEDS": bootstrap, "KGO_TEST_RF": replicas, "KGO_TEST_RECORDS": "10000"}
    code, text = logged("kgo", 1000, folder / "src/pkg/kgo", variables, folder / "kgo.test",
                        "-test.v", "-test.timeout=900s", "-test.run=" + "|".join(patterns))
    results = re.findall(r"(?m)^--- (PASS|FAIL|SKIP): (\S+)", text)
    for verdict, test in results:
        if verdict == "SKIP":
            print(f"{test} skips itself")
        else:
            check(test, verdict == "PASS")
    assert code == any(verdict == "FAIL" for verdict, _ in results), "it broke off: see kgo.log"
