"""Tries what a new user does first: a file both ways, the README's example, and TLS."""

import re
import socket
import sys
import time

from confluent_kafka import Producer

from cluster import Cluster
from rig import HERE, attempt, check, kcat_read, kcat_write, numbers, run

ROOT = HERE.parent.parent


def file():
    # kcat skips empty lines.
    lines = [it + "\n" for it in (ROOT / "Cargo.lock").read_text().splitlines() if it]
    step = len(lines) // 20
    with Cluster() as cluster:
        address, topics = cluster.json("dev status")["kafka"], ["by-kcat", "by-seam"]
        for topic in topics:
            cluster.seam("topic create", topic)
        for start in range(0, len(lines), step):
            part = "".join(lines[start:start + step])
            kcat_write(address, "by-kcat", part)
            cluster.seam("produce by-seam", stdin=part)
            for topic in topics:
                cluster.seam("roll", topic)
        check("seam reads what kcat wrote", cluster.seam("consume by-kcat") == "".join(lines))
        check("kcat reads what seam wrote", kcat_read(address, "by-seam") == "".join(lines))

        example = re.search(r"(?s)```python\n(.*?)```", (ROOT / "README.md").read_text())[1]
        printed = run(sys.executable, "-c", example.replace("127.0.0.1:9092", address))
        check("the README's example works", printed == "b'world'\n", printed.strip())


def tls_flags(holder):
    settings = ["security.protocol=ssl", "ssl.ca.location=.seam/pki/ca.crt"]
    # Older releases of librdkafka cannot compare a certificate with an IP address.
    settings += ["ssl.endpoint.identification.algorithm=none"]
    if holder:
        settings += [f"ssl.certificate.location={holder}.crt", f"ssl.key.location={holder}.key"]
    return [f"-X{it}" for it in settings]


def tls():
    with Cluster("--set router.kafka.auth=mtls") as cluster:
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
            check(f"a client {who} stays out", "Failed to acquire metadata" in said)
        check("a client with its certificate writes and reads",
              kcat_read(cluster.bootstrap, "secret", *flags) == numbers(100_000))


def mistakes():
    with Cluster("--router 1 --set router.kafka.advertise=nowhere.invalid") as cluster:
        port = int(cluster.bootstrap.rpartition(":")[2])
        for source, start in 3 * [("127.0.0.1", b"\x16\3\1\2"), ("127.0.0.2", b"\x7f\0\0\0")]:
            with socket.create_connection(("127.0.0.1", port), 10, (source, 0)) as tcp:
                tcp.sendall(start)
                assert tcp.recv(1) == b"", "the router must close the connection"
        unresolved, by = "cannot resolve kafka.advertise", time.monotonic() + 60
        while unresolved not in (log := cluster.seam("dev logs router-1 -n 1000")):
            assert time.monotonic() < by, "the router must warn of its address"
            time.sleep(0.2)
        for line in [unresolved, "TLS at a plain port", "claims 2130706432 bytes"]:
            check(f"the router logs once: {line}", log.count(line) == 1)
    with Cluster("--router 1") as cluster:
        cluster.seam("quota set User:ANONYMOUS --ranges 1")
        errors, producer = [], Producer({"bootstrap.servers": cluster.bootstrap})
        producer.produce("one-too-many", b"", on_delivery=lambda error, _: errors.append(error))
        producer.flush(60)
        check("a producer hears that a quota forbids its new topic",
              [it and it.name() for it in errors] == ["TOPIC_AUTHORIZATION_FAILED"])
