"""Types the page that moves a company from Apache Kafka, and checks what it promises."""

import json
from functools import partial
from pathlib import Path
from urllib.parse import quote

import pytest
from confluent_kafka.admin import AclBindingFilter, AdminClient, ConfigResource

from ..support.cluster import Cluster
from ..support.kafka.page import Page
from ..support.paths import ROOT
from ..support.processes import Background, free_port, until
from . import company
from .company import TOPICS, commit, http, read, wait, write, write_orders

PAGE = ROOT / "docs/guides/move-from-kafka.md"
DENIED = "TOPIC_AUTHORIZATION_FAILED"
# Each partition of `orders` ends at this offset in Kafka.
END = 200
COMMITS = {"billing": [END] * 3, "audit": [170, 60, 199]}
MOVER = f"""\
security.protocol=SASL_PLAINTEXT
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \
username="mover" password="{company.password("mover")}";
socket.connection.setup.timeout.ms=60000
"""


def login(user):
    """Returns the settings that the page has written for a user."""
    folder = Path(user if user == "mirror" else f"users/{user}")
    lines = (folder / "librdkafka.properties").read_text().splitlines()
    return dict(it.split("=", 1) for it in lines)


def old_login(bootstrap, user):
    return {"bootstrap.servers": bootstrap, "security.protocol": "SASL_PLAINTEXT",
            "sasl.mechanism": "SCRAM-SHA-512", "sasl.username": user,
            "sasl.password": company.password(user)}


def contents(records):
    return [(it.key(), it.value(), it.headers(), it.timestamp()) for it in records]


def last_of_each_key(records):
    return {it[0]: it for it in contents(records)}


def schema(field):
    fields = [{"name": field, "type": "int"}]
    return {"schema": json.dumps({"type": "record", "name": "Row", "fields": fields})}


def register(url, field):
    return http(f"{url}/subjects/{field}-value/versions", schema(field))["id"]


def copy_the_defaults(page):
    shown = page.type("--describe --all").split()
    assert {"log.retention.hours=72", "num.partitions=6", "message.max.bytes=2097152"} < set(shown)
    page.type("seam topic defaults")


def copy_the_users_and_acls(page):
    page.type("--entity-type users")
    page.type("SHOP_PASSWORD", SHOP_PASSWORD=company.password("shop"))
    left = page.type("kafka-acls.sh")
    assert len(left.splitlines()) == 2 and "host=192.0.2.1" in left and "Group:guests" in left, left
    admin = AdminClient(login("mirror"))
    copied = admin.describe_acls(AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY"))
    assert {it for it in copied.result(120) if it.principal[5:] in company.USERS} == {
        it for line in company.ACLS.splitlines() for it in company.bindings(line)}


def copy_the_records_and_groups(page, cluster, kafka):
    def lags(group):
        is_known = group in cluster.json("group list")
        topics = cluster.json(f"group describe {group}")["topics"] if is_known else []
        return [it["lag"] for topic in topics for it in topic["ranges"]]

    Path("mirror.properties").write_text(page.block("clusters=kafka,seamlog"))
    with page.start("mirror", "connect-mirror-maker.sh") as mirror:
        mirror.until("the first copies", lambda: "orders" in cluster.seam("topic list"))
        write_orders(kafka, range(300, 3 * END))
        for it in COMMITS.items():
            commit(kafka, *it)
        mirror.until("all copies", lambda: page.type("copied.txt") == "payments:0 1\n")
        # MirrorMaker translates only the end and the last record of a partition exactly.
        mirror.until("the commits", lambda: lags("billing") == [0] * 3 and 1 in lags("audit"))
        page.type("seam group describe")


def check_the_records(kafka):
    seamlog = login("mirror")
    for topic in TOPICS:
        old, new = read(kafka, topic), read(seamlog, topic)
        for n in old:
            if topic == "prices":
                # Both clusters compact this topic, each at its own time.
                assert last_of_each_key(new[n]) == last_of_each_key(old[n])
            else:
                assert contents(new[n]) == contents(old[n])
                assert [it.offset() for it in new[n]] == list(range(len(new[n])))
        assert old[0][-1].offset() > new[0][-1].offset(), f"{topic} has kept its offsets"
        keys = ["retention.ms", "cleanup.policy", "max.message.bytes"]
        admins = [AdminClient(it) for it in (kafka, seamlog)]
        old, new = (wait(it.describe_configs([ConfigResource("topic", topic)]))[0] for it in admins)
        assert [new[it].value for it in keys] == [old[it].value for it in keys], topic


def check_the_applications(shop):
    def numbers(group):
        found = read(login("billing"), "orders", group)
        return [[int(it.value()) for it in records] for records in found.values()]

    end = 3 * END + 30
    write_orders(shop, range(3 * END, end))
    assert numbers("billing") == [list(range(3 * END + n, end, 3)) for n in range(3)]
    for n, got in enumerate(numbers("audit")):
        assert got == list(range(got[0], end, 3))
        assert got[0] // 3 <= COMMITS["audit"][n], f"the group skips records of partition {n}"


def check_the_refusals(login):
    assert read(login("intern"), "orders")[1][0].value() == b"1"
    assert read(login("intern"), "payments") == DENIED
    assert write(login("billing") | {"enable.idempotence": False}, "orders", [{}]) == [DENIED]


def check_the_registry(page, ids):
    settings = page.block("apicurio").replace("PASSWORD", login("registry")["sasl.password"])
    with company.registry("new-registry", settings) as url:
        for field, number in ids.items():
            # The registry answers before it has read its topic.
            found = until("an old schema", partial(http, f"{url}/schemas/ids/{number}"))
            assert json.loads(found["schema"]) == json.loads(schema(field)["schema"])
        assert register(url, "third") > max(ids.values())


def check_the_lag(page, start):
    page.type("seam access issue lag")
    Path("collector.yaml").write_text(page.block("kafka_metrics"))
    Path("prometheus.yml").write_text(page.block("scrape_configs"))
    address, query = f"127.0.0.1:{free_port()}", quote(page.block("max by"))
    collector = start(page.start("collector", "otelcol-contrib"))
    start(Background("prometheus", "prometheus", "--config.file=prometheus.yml",
                     "--storage.tsdb.path=samples", f"--web.listen-address={address}"))

    def lags():
        answer = http(f"http://{address}/api/v1/query?query={query}")
        series = answer["data"]["result"] if answer else []
        return {it["metric"]["partition"]: int(it["value"][1]) for it in series
                if (it["metric"]["group"], it["metric"]["topic"]) == ("billing", "orders")}

    collector.until("the lag", lambda: lags() == {"0": 10, "1": 10, "2": 10}, 180)
    ends = [len(it) for it in read(login("billing"), "orders").values()]
    commit(login("billing"), "billing", [end - lag for end, lag in zip(ends, [7, 0, 3])])
    collector.until("the new lag", lambda: lags() == {"0": 7, "1": 0, "2": 3}, 180)


@pytest.mark.slow
@pytest.mark.reads(PAGE)
@pytest.mark.needs("kafka", "mirror-maker", "apicurio", "collector", "prometheus", "jq")
def test_a_company_moves_from_kafka_as_the_page_says(start):
    cluster = start(Cluster("--metad 1 --segd 3 --router 2 --set router.kafka.auth=sasl"))
    (admin,) = cluster.json("access status")["admins"]
    with company.broker() as (plain, scram):
        page = Page(PAGE, {"kafka-1:9092": scram, "m1:9092": cluster.bootstrap.split(",")[0],
                           "m1:9308": f"127.0.0.1:{free_port()}", "CN=admin": f"CN={admin}",
                           "interval: 15s": "interval: 1s"})
        # Unlike the client of a local cluster, a real admin has no ACLs.
        cluster.seam(f"acl remove --principal User:CN={admin} --all")
        kafka = company.fill(plain)
        old_settings = "apicurio.storage.kind=kafkasql\napicurio.kafkasql.bootstrap.servers="
        with company.registry("old-registry", old_settings + plain) as url:
            ids = {it: register(url, it) for it in ["first", "second"]}
        for group in COMMITS:
            commit(kafka, group, [50] * 3)
        check_the_refusals(lambda user: old_login(scram, user))
        Path("kafka.properties").write_text(MOVER)

        page.type("seam access issue mirror")
        copy_the_defaults(page)
        copy_the_users_and_acls(page)
        copy_the_records_and_groups(page, cluster, kafka)
        check_the_records(kafka)

    page.type("seam user delete mirror")
    assert ".internal" not in cluster.seam("topic list")
    check_the_registry(page, ids)
    check_the_applications(login("shop") | {"sasl.password": company.password("shop")})
    check_the_refusals(login)
    assert read(login("billing"), "payments", "billing") == DENIED, "one host's ACL holds for all"
    check_the_lag(page, start)
    assert not page.unused, "the test leaves out these blocks of the page"
