"""Tests the pages, the actions and the keyboard on a quiet cluster."""

import re
import time

import pytest
from confluent_kafka import Producer

pytestmark = pytest.mark.needs("chromium")

VALUES = ".records > a > :nth-child(5)"


def numbered(count):
    return "".join(f"n{it}.\n" for it in range(count))


def test_an_empty_cluster_teaches_the_next_step(tab):
    tab.open("topics")
    tab.sees(".empty", "seam topic create")
    tab.press("Groups", ".top")
    tab.sees(".empty", "--group")
    tab.open("topic?topic=absent")
    tab.sees(".notice", "absent")
    assert tab.texts(".action") == []


def test_each_router_shows_its_zone_and_load(tab, events):
    tab.open("cluster")
    tab.sees(".router-load", "Zone rack-2 · writes")


def test_records_come_from_an_offset_a_time_and_the_live_end(tab, cluster):
    cluster.seam("topic create numbers")
    cluster.seam("produce numbers", stdin=numbered(250))
    tab.open("records?topic=numbers&from=offset&at=120")
    tab.sees(".records", "n219.")
    assert tab.texts(VALUES)[0] == "n120."
    tab.press("Read on")
    tab.sees("h2", "30 records")
    tab.open("records?topic=numbers&from=earliest&filter=n249&view=hex")
    tab.sees(".records", "6e 32 34 39 2e")
    assert len(tab.texts(VALUES)) == 1

    tab.open("records?topic=numbers")
    tab.sees(".records", "n249.")
    time.sleep(4)  # A search by time is exact only to about a second.
    then_ms = int(1000 * time.time())
    cluster.seam("produce numbers", stdin="late\n")
    tab.sees(".records", "late")
    tab.open(f"records?topic=numbers&from=time&at={then_ms}")
    tab.sees(".records", "late")
    assert tab.texts(VALUES) == ["late"]


def test_ranges_that_end_before_an_offset_do_not_spoil_its_search(tab, cluster):
    cluster.seam("topic create uneven --ranges 2")
    cluster.seam("produce uneven --range 0", stdin=numbered(520))
    cluster.seam("produce uneven --range 1", stdin=numbered(10))
    tab.open("records?topic=uneven&from=offset&at=500")
    tab.sees("h2", "20 records")
    tab.sees(".notice", "leaves out 1 of 2 ranges")


def test_a_compacted_topic_shows_its_clean_offset_and_the_records_that_are_left(tab, cluster):
    cluster.seam("topic create state --ranges 1 --cleanup compact")
    cluster.seam("produce state --key-separator =", stdin="a=1\nb=2\na=3\na=4\n")
    cluster.seam("topic compact state")
    tab.open("topic?topic=state")
    tab.sees(".range header", "compacted below offset 4")
    tab.shoot("compacted")
    tab.open("records?topic=state&from=offset&at=0")
    tab.sees("h2", "2 records")
    assert tab.texts(VALUES) == ["2", "4"]


def test_a_topic_shows_its_retention(tab, cluster):
    cluster.seam("topic create week --retention-age 7d")
    tab.open("topic?topic=week")
    tab.sees("main", "retention 7 d")
    cluster.seam("topic create all")
    tab.open("topic?topic=all")
    tab.sees("main", "unlimited retention")


def test_a_group_has_no_lag_in_a_deleted_topic(tab, cluster, events):
    cluster.seam("consume events --group orphans --count 1")
    cluster.seam("topic delete events --yes")
    tab.open("group?group=orphans")
    tab.sees(".notice", "events is deleted")
    assert tab.texts(".figures dd")[0] == "–"
    tab.shoot("deleted-topic")


def test_a_group_names_the_transaction_that_its_readers_wait_for(tab, cluster):
    cluster.seam("topic create bills")
    producer = Producer({"bootstrap.servers": cluster.bootstrap, "transactional.id": "biller",
                         "transaction.timeout.ms": 600_000})
    producer.init_transactions(120)

    def begin():
        producer.begin_transaction()
        producer.produce("bills", "bill")
        assert producer.flush(120) == 0

    begin()
    producer.commit_transaction(120)
    cluster.seam("consume bills --group payers --count 1")
    begin()
    tab.open("group?group=payers")
    tab.sees(".notice", "open transactions of biller")
    tab.shoot("blocked-group")
    for place in ["records?topic=bills&from=earliest", "records?topic=bills"]:
        tab.open(place)
        tab.sees(".notice", "goes on behind an open transaction")
    tab.open("group?group=payers")
    tab.sees(".notice", "biller")
    producer.abort_transaction(120)
    tab.sees_no(".notice")


def test_each_action_changes_the_cluster(tab, cluster):
    tab.open("topics")
    tab.act("Create a topic", topic="made", segment_bytes="1KiB")
    tab.sees("dialog .notice", "16KiB")
    tab.open("topics")
    tab.act("Create a topic", topic="made", segment_bytes="4MiB")
    tab.sees(".range", "of 4 MiB")
    tab.act("Write a record", value="hello", key="k", headers="lang=en")
    tab.sees(".toast", "offset 0")
    tab.sees(".figures", "Idle or stalled")
    tab.act("Roll")
    tab.sees(".segment.sealed")
    # This parses only while the topic has one record, so the console has written no probe.
    record = cluster.json("consume made")
    assert (record["key"], record["value"]) == ("k", "hello")
    assert record["headers"] == [{"name": "lang", "value": "en"}]

    cluster.seam("consume made --group once --count 1")
    tab.open("group?group=once")
    tab.act("Reset", confirm="once")
    tab.sees(".toast", "Reset")
    assert cluster.json("group describe once")["topics"][0]["ranges"][0]["committed"] == 0
    tab.act("Delete", confirm="once")
    tab.sees("h1", "Groups")
    tab.open("topic?topic=made")
    tab.act("Delete", confirm="made")
    tab.sees("h1", "Topics")
    assert not re.search("made|once", cluster.seam("topic list") + cluster.seam("group list"))


def test_the_keyboard_filters_opens_and_closes(tab, cluster, events):
    keyboard = tab.page.keyboard
    cluster.seam("topic create orders")
    tab.open("topics")
    tab.sees("td", "events")
    keyboard.type("/ord")
    tab.until("one row", lambda: len(tab.texts("tbody tr")) == 1)
    keyboard.press("Tab")
    keyboard.press("Enter")
    tab.sees("dialog[open]")
    keyboard.press("Escape")
    tab.sees_no("dialog")
    keyboard.press("Tab")
    keyboard.press("Enter")
    tab.sees("h1", "orders")

    tab.open("topics?filter=ord")
    tab.until("the link's filter", lambda: tab.each("[type=search]", "it.value") == ["ord"])
    tab.press("Topics", ".top")
    tab.until("an empty filter", lambda: tab.each("[type=search]", "it.value") == [""])
