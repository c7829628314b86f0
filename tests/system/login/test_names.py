"""Logs `seam` in by a password, and names certificates by their whole subject."""

import json
import os
from pathlib import Path

import pytest

from ..support.cluster import Cluster
from ..support.kafka.clients import CLIENTS, numbers
from ..support.login.company import certify, client_file, company_ca
from ..support.paths import PROGRAMS
from ..support.processes import Background, attempt, run, seam, until

pytestmark = pytest.mark.needs("openssl")


def refusal(*arguments):
    done = attempt(PROGRAMS / "seam", "--wait", "1m", *arguments)
    assert done.returncode != 0, done
    return done.stderr


@pytest.mark.needs("kafka")
def test_a_subject_is_written_as_kafka_writes_it():
    subjects = ["/O=Shop/OU=guests/CN=reports", "/DC=com/DC=corp/CN=Users/CN=svc",
                "/C=DE/ST=NRW/L=Köln/street=Ring 1/UID=7/CN=a", "/CN=a/emailAddress=a@shop.example",
                "/serialNumber=12/title=Dr/CN=b", '/O=Shop, Inc./CN= a=b;<c>#"\\\\ ', "/CN=#a\\+b",
                "/O=Shop/CN=a+UID=7+OU=x"]
    files = [certify(f"holder-{n}", it, "-multivalue-rdn")[0] for n, it in enumerate(subjects)]
    theirs = run("java", "-Dstdout.encoding=UTF-8", CLIENTS / "Subject.java", *files).splitlines()
    ours = [json.loads(seam("access", "whoami", "--json", "--certificate", it)) for it in files]
    assert [it["subject"] for it in ours] == theirs


@pytest.mark.short
def test_the_switch_to_subjects_moves_the_acls_and_loses_no_denial(start):
    def holder(name, subject):
        cert, key = certify(name, subject)
        return client_file(name, tls={"cert": cert, "key": key, "client_ca": company_ca()})

    cluster = start(Cluster(f"--metad 1 --segd 3 --set router.tls.client_ca={company_ca()}"))
    guest, staff = (holder(it, f"/O=Shop/OU={it}/CN=reports") for it in ["guests", "staff"])
    robot = holder("robot", "/DC=corp/CN=Users/CN=robot")
    for topic in ["pay", "news"]:
        cluster.seam(f"topic create {topic} --ranges 1")
    cluster.seam("acl add --principal User:* --operation read,write --topic *")
    cluster.seam("acl add --principal User:CN=reports --deny --operation all --topic pay")
    cluster.seam("quota set User:CN=reports --ranges 7")
    assert "common name" in refusal("--config", robot, "access", "whoami")
    writer = start(Background("writer", PROGRAMS / "seam", "--config", staff, "produce", "news"))
    writer.process.stdin.write("0\n")
    until("the first record", lambda: cluster.seam("consume news"))

    switch = "access certificate-names subject --yes".split()
    assert "deny User:CN=reports all topic:pay" in refusal(*switch)
    assert cluster.json("access status")["certificate_names"] == "common-name"
    Path("acls").write_text("allow User:CN=robot,CN=Users,DC=corp create topic:robots\n")
    done = attempt(PROGRAMS / "seam", *switch, "--certificate", "guests.crt", "--acls", "acls")
    assert done.returncode == 0 and "will hold only for User:CN=reports,OU=guests" in done.stderr
    reversed_acl = "acl add --principal User:O=Shop,CN=x --deny --operation read --topic pay"
    assert "openssl's order" in attempt(PROGRAMS / "seam", *reversed_acl.split()).stderr
    assert "CN=reports,OU=guests,O=Shop may not" in refusal("--config", guest, "consume", "pay")
    assert "User:CN=reports,OU=guests,O=Shop" in cluster.seam("quota list")
    cluster.seam("produce pay --config", staff, stdin="salary\n")
    cluster.seam("topic create robots --config", robot)
    assert "User:CN=reports,OU=staff,O=Shop may not" in refusal(
        "--config", staff, "topic", "create", "robots")
    writer.process.stdin.write("1\n")
    writer.finish()
    assert cluster.seam("consume news") == numbers(2)

    cluster.seam("access certificate-names common-name --yes")
    assert "User:CN=reports may not" in refusal("--config", staff, "consume", "pay")


@pytest.mark.short
def test_a_password_logs_in_at_a_router_and_makes_no_admin(start):
    cluster = start(Cluster("--metad 1 --segd 4",
                            settings=['router.logins=["certificate","password"]']))
    # The admin's certificate has this common name.
    [name] = cluster.json("access status")["admins"]
    Path("password").write_text(cluster.json(f"user create {name}")["password"] + "\n")
    cluster.seam("acl add --operation all --topic own --group own --cluster --principal",
                 f"User:{name}")
    user = client_file("user", login={"user": name, "password_file": "password"})
    cluster.seam("topic create own --config", user)
    cluster.seam("produce own --config", user, stdin="hello\n")
    assert cluster.seam("consume own --group own --count 1 --config", user) == "hello\n"
    for deed in ["access warn --yes", "nodes drain segd-1"]:
        assert "through a router" in refusal("--config", user, *deed.split())
    password = Path("password").read_text().strip()
    refusal("--config", client_file("swapped", login={"user": password, "password": name}),
            "topic", "list")
    logs = cluster.seam("dev logs all -n 1000")
    assert "the password is wrong" in logs and password not in logs
    cluster.seam(f"user reset {name}")
    assert "the password is wrong" in refusal("--config", user, "topic", "list")

    Path("password").unlink()
    lost = attempt(PROGRAMS / "seam", "--wait", "10s", "--config", user, "topic", "list").stderr
    assert "seam: the client has nothing to log in with" in lost
    ignored = attempt(PROGRAMS / "seam", "--config", user, "topic", "list",
                      env=os.environ | {"SEAM_LOGIN_USER": name})
    assert "would ignore SEAM_LOGIN_USER" in ignored.stderr
