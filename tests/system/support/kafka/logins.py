"""Runs a cluster with passwords and ACLs, and lets Kafka clients log in to it."""

import contextlib
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import Consumer

from ..cluster import Cluster

CA = ".seam/pki/ca.crt"


class Login(NamedTuple):
    bootstrap: str
    mechanism: str
    user: str
    password: str

    def common(self):
        return {"bootstrap.servers": self.bootstrap, "security.protocol": "SASL_SSL",
                "sasl.mechanism": self.mechanism}

    def for_librdkafka(self):
        return self.common() | {"ssl.ca.location": CA, "sasl.username": self.user,
                                "sasl.password": self.password}

    def file_for_java(self):
        module = "plain.Plain" if self.mechanism == "PLAIN" else "scram.Scram"
        settings = self.common() | {
            "ssl.truststore.type": "PEM", "ssl.truststore.location": CA,
            # On a busy machine, a cold JVM may need several attempts to log in.
            "socket.connection.setup.timeout.ms": 60_000, "default.api.timeout.ms": 150_000,
            "sasl.jaas.config": f"org.apache.kafka.common.security.{module}LoginModule required "
                                f'username="{self.user}" password="{self.password}";'}
        path = Path(f"{self.user}.properties")
        path.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        return path


def new_user(cluster, name):
    password = cluster.json(f"user create {name}")["password"]
    return Login(cluster.bootstrap, "SCRAM-SHA-512", name, password)


@contextlib.contextmanager
def tenant():
    """Yields a cluster, and a user who may use the topic `own` and the groups `own-*`."""
    with Cluster("--set router.kafka.auth=sasl") as cluster:
        for topic in ["own", "other"]:
            cluster.seam("topic create", topic)
        for rule in ["write --topic own", "read --topic own", "read --group own-*"]:
            cluster.seam(f"acl add --principal User:ann --operation {rule}")
        yield cluster, new_user(cluster, "ann")


def member(login, topic, group):
    settings = {"group.id": group, "auto.offset.reset": "earliest", "enable.auto.commit": False}
    consumer = Consumer(login.for_librdkafka() | settings)
    consumer.subscribe([topic])
    return contextlib.closing(consumer)


def name_of(error):
    # librdkafka has a name of its own for a failed login.
    return "SASL_AUTHENTICATION_FAILED" if error.name() == "_AUTHENTICATION" else error.name()


def next_outcome(consumer):
    message = consumer.poll(60)
    assert message is not None, "the consumer has neither a record nor an error"
    return name_of(message.error()) if message.error() else "OK"
