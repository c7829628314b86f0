"""Tries passwords, refusals and revocations with real clients, and Kafka's tool for ACLs.

A visit logs in, writes a record, reads one in a group, and commits. It uses idempotence if the
client has that. It returns `OK`, or a text with Kafka's name for the first error.
"""

import os
from functools import partial
from pathlib import Path

import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient

from ..support.kafka.clients import CLIENTS, go_client, java, unique
from ..support.kafka.logins import CA, member, name_of, new_user, next_outcome, tenant
from ..support.needs import installed
from ..support.processes import attempt, run, until
from .variants import needing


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


@pytest.mark.parametrize("client", [
    pytest.param("librdkafka", marks=pytest.mark.short),
    needing("java", "kafka"),
    *[needing(it, "go", it) for it in ["franz-go", "sarama", "kafka-go"]],
])
def test_a_login_needs_its_password_and_reaches_only_what_acls_allow(start, client):
    def visit(login, topic="own", group="own"):
        return VISITS[client](login, topic, unique(group))

    _, ann = start(tenant())
    for mechanism in ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN"]:
        login = ann._replace(mechanism=mechanism)
        assert visit(login) == "OK", mechanism
        assert "SASL_AUTHENTICATION_FAILED" in visit(login._replace(password="guess")), mechanism
    assert "SASL_AUTHENTICATION_FAILED" in visit(ann._replace(user="bob"))
    for topic in ["other", "missing"]:
        assert "TOPIC_AUTHORIZATION_FAILED" in visit(ann, topic)
    assert "GROUP_AUTHORIZATION_FAILED" in visit(ann, group="other")


@pytest.mark.short
def test_a_revocation_stops_a_consumer_and_hides_its_group(start):
    def groups():
        return [it.group_id for it in admin.list_consumer_groups().result(60).valid]

    def commits():
        asked = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions("own-1")])
        return asked["own-1"].result(60).topic_partitions

    cluster, ann = start(tenant())
    revoke, admin = "acl remove --principal User:ann", AdminClient(ann.for_librdkafka())
    cluster.seam("produce own", stdin="hello\n")
    with member(ann, "own", "own-1") as consumer:
        assert next_outcome(consumer) == "OK"
        consumer.commit(asynchronous=False)
        assert groups() == ["own-1"] and commits()
        cluster.seam(f"{revoke} --operation read --topic own")
        assert next_outcome(consumer) == "TOPIC_AUTHORIZATION_FAILED"
        cluster.seam(f"{revoke} --operation write --topic own")
        assert not commits(), "the user sees a commit in a hidden topic"
        cluster.seam(f"{revoke} --operation read --group own-*")
        assert not groups(), "the list has a forbidden group"
        with pytest.raises(KafkaException) as refusal:
            consumer.commit(offsets=[TopicPartition("own", 0, 0)], asynchronous=False)
        assert name_of(refusal.value.args[0]) == "GROUP_AUTHORIZATION_FAILED"
    log = cluster.seam("dev logs all -n 5000")
    assert "User:ann" in log and ann.password not in log


@pytest.mark.needs("kafka")
def test_kafka_acls_and_seam_acl_edit_one_list(start):
    def command(login, line):
        return java("org.apache.kafka.tools.AclCommand", "--bootstrap-server", login.bootstrap,
                    "--command-config", login.file_for_java(), *line.split())

    def assert_refused(login, line, reason):
        done = attempt(*command(login, line))
        assert done.returncode != 0 and reason in done.stdout + done.stderr, done

    cluster, ann = start(tenant())
    ops, bob = new_user(cluster, "ops"), new_user(cluster, "bob")
    cluster.seam("acl add --principal User:ops --operation alter --cluster")
    listed = run(*command(ops, "--list --group own-1 --resource-pattern-type match"))
    assert "User:ann" in listed
    rules = "--allow-principal User:bob --producer --consumer --topic other --group bobs"
    for line in ["--list", f"--add {rules}", "--remove --force --topic own"]:
        assert_refused(ann, line, "ClusterAuthorizationException")
    assert_refused(ops, f"--add {rules} --allow-host 10.0.0.1", "the host *")
    subject = "--deny-principal User:CN=bob,O=Shop --operation read --topic other"
    assert_refused(ops, f"--add {subject}", "only the certificate's common name")
    run(*command(ops, f"--add {rules}"))
    assert "User:bob" in cluster.seam("acl list")
    assert visit_by_librdkafka(bob, "other", "bobs") == "OK"
    run(*command(ops, f"--remove --force {rules}"))
    listed = cluster.seam("acl list")
    assert "User:bob" not in listed and "User:ann" in listed


@pytest.mark.needs("kafka")
def test_kafka_configs_manages_a_user_and_its_quota(start):
    def configs(line):
        return run(*java("org.apache.kafka.tools.ConfigCommand", "--bootstrap-server",
                         ops.bootstrap, "--command-config", ops.file_for_java(), "--user", "ann",
                         *line.split()))

    def visit(mechanism, password):
        login = ann._replace(mechanism=mechanism, password=password)
        return visit_by_librdkafka(login, "own", unique("own"))

    cluster, ann = start(tenant())
    ops = new_user(cluster, "ops")
    cluster.seam("acl add --principal User:ops --operation alter --cluster")
    configs("--alter --add-config SCRAM-SHA-512=[iterations=8192,password=chosen]")
    configs("--alter --add-config producer_byte_rate=5000000")
    shown = configs("--describe")
    assert "SCRAM-SHA-512=iterations=8192" in shown and "byte_rate=5000000" in shown
    assert visit("SCRAM-SHA-512", "chosen") == "OK"
    assert visit("PLAIN", "chosen") == "OK"
    assert "FAILED" in visit("SCRAM-SHA-256", ann.password)
    configs("--alter --delete-config SCRAM-SHA-512")
    assert "ann" not in cluster.seam("user list")
