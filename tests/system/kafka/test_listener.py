"""Tries what a new user does first: a file both ways, the README's example, TLS, and mistakes."""

import re
import socket
import sys

import pytest
from confluent_kafka import Producer

from ..support.cluster import Cluster
from ..support.kafka.clients import kcat_read, kcat_write, numbers
from ..support.paths import ROOT
from ..support.processes import attempt, run, until

pytestmark = pytest.mark.short


@pytest.mark.needs("kcat")
@pytest.mark.reads("Cargo.lock")
def test_kcat_and_seam_read_each_others_file_over_rolls(cluster):
    # kcat skips empty lines.
    lines = [it + "\n" for it in (ROOT / "Cargo.lock").read_text().splitlines() if it]
    step = len(lines) // 20
    address, topics = cluster.json("dev status")["kafka"], ["by-kcat", "by-seam"]
    for topic in topics:
        cluster.seam("topic create", topic)
    for start in range(0, len(lines), step):
        part = "".join(lines[start:start + step])
        kcat_write(address, "by-kcat", part)
        cluster.seam("produce by-seam", stdin=part)
        for topic in topics:
            cluster.seam("roll", topic)
    assert cluster.seam("consume by-kcat").splitlines(keepends=True) == lines
    assert kcat_read(address, "by-seam").splitlines(keepends=True) == lines


@pytest.mark.reads("README.md")
def test_the_python_example_of_the_readme_works(cluster):
    address = cluster.json("dev status")["kafka"]
    example = re.search(r"(?s)```python\n(.*?)```", (ROOT / "README.md").read_text())[1]
    printed = run(sys.executable, "-c", example.replace("127.0.0.1:9092", address))
    assert printed == "b'world'\n"


def tls_flags(holder):
    settings = ["security.protocol=ssl", "ssl.ca.location=.seam/pki/ca.crt"]
    # Older releases of librdkafka cannot compare a certificate with an IP address.
    settings += ["ssl.endpoint.identification.algorithm=none"]
    if holder:
        settings += [f"ssl.certificate.location={holder}.crt", f"ssl.key.location={holder}.key"]
    return [f"-X{it}" for it in settings]


@pytest.mark.needs("kcat")
def test_mutual_tls_admits_only_a_client_with_its_certificate(start):
    cluster = start(Cluster("--set router.kafka.auth=mtls"))
    flags = tls_flags(".seam/pki/client")
    cluster.seam("topic create secret")
    kcat_write(cluster.bootstrap, "secret", numbers(100_000), *flags)
    cluster.seam("cluster init a b c --dir other")
    for who, wrong in {
        "without TLS": [],
        "without a certificate": tls_flags(None),
        "with a node's certificate": tls_flags(".seam/pki/segd-1"),
        "with another cluster's certificate": tls_flags("other/tls/client-1"),
    }.items():
        said = attempt("kcat", "-L", "-b", cluster.bootstrap, *wrong).stderr
        assert "Failed to acquire metadata" in said, f"a client {who} got in"
    assert kcat_read(cluster.bootstrap, "secret", *flags) == numbers(100_000)


def test_a_router_logs_each_common_mistake_once(start):
    cluster = start(Cluster("--router 1 --set router.kafka.advertise=nowhere.invalid"))
    port = int(cluster.bootstrap.rpartition(":")[2])
    for source, start in 3 * [("127.0.0.1", b"\x16\3\1\2"), ("127.0.0.2", b"\x7f\0\0\0")]:
        with socket.create_connection(("127.0.0.1", port), 10, (source, 0)) as tcp:
            tcp.sendall(start)
            assert tcp.recv(1) == b"", "the router must close the connection"
    warnings = ["cannot resolve kafka.advertise", "TLS at a plain port", "claims 2130706432 bytes"]

    def counts():
        log = cluster.seam("dev logs router-1 -n 1000")
        return {it: log.count(it) for it in warnings}

    until("all warnings", lambda: all(counts().values()))
    assert counts() == dict.fromkeys(warnings, 1)


def test_a_producer_hears_that_a_quota_forbids_its_new_topic(start):
    cluster = start(Cluster("--router 1"))
    cluster.seam("quota set User:ANONYMOUS --ranges 1")
    errors, producer = [], Producer({"bootstrap.servers": cluster.bootstrap})
    producer.produce("one-too-many", b"", on_delivery=lambda error, _: errors.append(error))
    producer.flush(60)
    assert [it and it.name() for it in errors] == ["TOPIC_AUTHORIZATION_FAILED"]
