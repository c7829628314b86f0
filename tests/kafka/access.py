"""Tries passwords, refusals and revocations with real clients, and Kafka's tool for ACLs.

A visit logs in, writes a record, reads one in a group, and commits. It uses idempotence if the
client has that. It returns `OK`, or a text with Kafka's name for the first error.
"""

import contextlib
import os
import time
from functools import partial
from pathlib import Path
from typing import NamedTuple

from confluent_kafka import (Consumer, ConsumerGroupTopicPartitions, KafkaException, Producer,
                             TopicPartition)
from confluent_kafka.admin import AdminClient

from cluster import Cluster
from rig import CLIENTS, attempt, check, go_client, installed, java, run, unique, until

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


def visit_by_java(login, topic, group):
    return run(*java(CLIENTS / "Login.java", login.file_for_java(), topic, group)).strip()


def visit_by_franz_go(login, topic, group):
    program = Path("login").resolve()
    if not program.exists():
        run("go", "build", "-o", program, CLIENTS / "login.go", timeout_s=900,
            cwd=installed("franz-go") / "src")
    return run(program, *login, topic, group, env=os.environ | {"SSL_CERT_FILE": CA}).strip()


def visit_by_go_client(name, login, topic, group):
    return run(go_client(name), "visit", login.bootstrap, topic, group, *login[1:],
               env=os.environ | {"SSL_CERT_FILE": CA}).strip()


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


def visit_by_librdkafka(login, topic, group):
    errors = []
    producer = Producer(login.for_librdkafka() | {"enable.idempotence": True,
                                                  "error_cb": errors.append})
    producer.produce(topic, b"hello", on_delivery=lambda error, _: errors.append(error))
    until("an ack or an error", lambda: (producer.poll(0), errors)[1])
    if errors[0]:
        return name_of(errors[0])
    with member(login, topic, group) as consumer:
        if (outcome := next_outcome(consumer)) == "OK":
            consumer.commit(asynchronous=False)
        return outcome


VISITS = {"java": visit_by_java, "librdkafka": visit_by_librdkafka, "franz-go": visit_by_franz_go}
VISITS |= {name: partial(visit_by_go_client, name) for name in ["sarama", "kafka-go"]}


def logins(visit):
    def expect(claim, outcome, login, topic="own", group="own"):
        said = visit(login, topic, unique(group))
        check(claim, outcome in said, said)

    with tenant() as (_, ann):
        for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]:
            login = ann._replace(mechanism=mechanism)
            expect(f"{mechanism} lets a user in", "OK", login)
            expect(f"{mechanism} refuses a wrong password", "SASL_AUTHENTICATION_FAILED",
                   login._replace(password="guess"))
        expect("an unknown user stays out", "SASL_AUTHENTICATION_FAILED", ann._replace(user="bob"))
        for topic in ["other", "missing"]:
            expect(f"the topic `{topic}` is forbidden", "TOPIC_AUTHORIZATION_FAILED", ann, topic)
        expect("another group is forbidden", "GROUP_AUTHORIZATION_FAILED", ann, group="other")


def revocation():
    def groups():
        return [it.group_id for it in admin.list_consumer_groups().result(60).valid]

    def commits():
        asked = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("own-1")])
        return asked["own-1"].result(60).topic_partitions

    with tenant() as (cluster, ann):
        revoke, admin = "acl remove --principal User:ann", AdminClient(ann.for_librdkafka())
        cluster.seam("produce own", stdin="hello\n")
        with member(ann, "own", "own-1") as consumer:
            assert next_outcome(consumer) == "OK"
            consumer.commit(asynchronous=False)
            check("a user sees its group and its commit", groups() == ["own-1"] and commits())
            cluster.seam(f"{revoke} --operation read --topic own")
            began, said = time.monotonic(), next_outcome(consumer)
            check("a consumer stops within a second of its rule",
                  said == "TOPIC_AUTHORIZATION_FAILED" and time.monotonic() - began < 1, said)
            cluster.seam(f"{revoke} --operation write --topic own")
            check("the commit in a hidden topic is hidden", not commits())
            cluster.seam(f"{revoke} --operation read --group own-*")
            check("the list omits a forbidden group", not groups())
            try:
                said = consumer.commit(offsets=[TopicPartition("own", 0, 0)], asynchronous=False)
            except KafkaException as refusal:
                said = name_of(refusal.args[0])
            check("a member commits no more", said == "GROUP_AUTHORIZATION_FAILED", said)
        log = cluster.seam("dev logs all -n 5000")
        check("the logs name the user, and not its password",
              "User:ann" in log and ann.password not in log)


def acls():
    def command(login, line):
        return java("org.apache.kafka.tools.AclCommand", "--bootstrap-server", login.bootstrap,
                    "--command-config", login.file_for_java(), *line.split())

    def refused(claim, login, line, reason):
        done = attempt(*command(login, line))
        check(claim, done.returncode != 0 and reason in done.stdout + done.stderr)

    with tenant() as (cluster, ann):
        ops, bob = new_user(cluster, "ops"), new_user(cluster, "bob")
        cluster.seam("acl add --principal User:ops --operation alter --cluster")
        listed = run(*command(ops, "--list --group own-1 --resource-pattern-type match"))
        check("kafka-acls lists a rule from seam acl", "User:ann" in listed, listed.strip())
        rules = "--allow-principal User:bob --producer --consumer --topic other --group bobs"
        for line in ["--list", f"--add {rules}", "--remove --force --topic own"]:
            refused(f"a tenant may not {line}", ann, line, "ClusterAuthorizationException")
        refused("a rule has no host", ops, f"--add {rules} --allow-host 10.0.0.1", "the host *")
        run(*command(ops, f"--add {rules}"))
        check("seam acl lists the rules from kafka-acls", "User:bob" in cluster.seam("acl list"))
        check("they work at once", visit_by_librdkafka(bob, "other", "bobs") == "OK")
        run(*command(ops, f"--remove --force {rules}"))
        listed = cluster.seam("acl list")
        check("kafka-acls removes only them", "User:bob" not in listed and "User:ann" in listed)


def users():
    def configs(line):
        return run(*java("org.apache.kafka.tools.ConfigCommand", "--bootstrap-server",
                         ops.bootstrap, "--command-config", ops.file_for_java(), "--user", "ann",
                         *line.split()))

    def visit(mechanism, password):
        login = ann._replace(mechanism=mechanism, password=password)
        return visit_by_librdkafka(login, "own", unique("own"))

    with tenant() as (cluster, ann):
        ops = new_user(cluster, "ops")
        cluster.seam("acl add --principal User:ops --operation alter --cluster")
        configs("--alter --add-config SCRAM-SHA-512=[iterations=8192,password=chosen]")
        configs("--alter --add-config producer_byte_rate=5000000")
        shown = configs("--describe")
        check("kafka-configs reads a user and its quota back",
              "SCRAM-SHA-512=iterations=8192" in shown and "byte_rate=5000000" in shown, shown)
        check("the new password works", visit("SCRAM-SHA-512", "chosen") == "OK")
        check("it works by PLAIN too", visit("PLAIN", "chosen") == "OK")
        check("the old one has ended", "FAILED" in visit("SCRAM-SHA-256", ann.password))
        configs("--alter --delete-config SCRAM-SHA-512")
        check("kafka-configs deletes the user", "ann" not in cluster.seam("user list"))
