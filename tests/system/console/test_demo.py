"""Tests the pages under the demo's load, and takes the screenshots of the docs."""

import os
import re
import time
from contextlib import closing

import pytest
from confluent_kafka import Consumer

from ..support.cluster import Cluster
from ..support.paths import PROGRAMS, ROOT
from ..support.processes import Background

pytestmark = [pytest.mark.needs("chromium", "optimized"), pytest.mark.reads("deploy/light-load")]

BOTH = "topic?topic=anticipatory&beside=reactive"
LEFT = ".pair > :first-child"


@pytest.fixture
def cluster(start):
    # Rolls get trace ids only if the services have a collector's address. It need not answer.
    os.environ["OTEL_EXPORTER_OTLP_ENDPOINT"] = "http://127.0.0.1:1"
    cluster = start(Cluster("--metad-rtt 60ms"))
    del os.environ["OTEL_EXPORTER_OTLP_ENDPOINT"]
    path = {"PATH": f"{PROGRAMS}:{os.environ['PATH']}"}
    load = start(Background("load", ROOT / "deploy/light-load", env=os.environ | path))
    load.until("its topics", lambda: "reactive" in cluster.seam("topic list --wait 2m"))
    return cluster


def milliseconds(text):
    figure, unit = text.split()
    return float(figure) * {"µs": 0.001, "ms": 1, "s": 1000}[unit]


@pytest.mark.slow
def test_the_head_fills_and_moves_and_the_latency_shows_reactive_rolls(tab):
    def until_filled(condition):
        tab.until(f"a head that is {condition} % full", lambda: any(
            tab.each(f"{LEFT} .open .leads i", f"parseFloat(it.style.width) {condition}")))

    tab.open(BOTH)
    until_filled("> 50")
    successor = tab.page.locator(f"{LEFT} .segment.ready").first.get_attribute("data-id")
    tab.sees(f'{LEFT} .segment.open[data-id="{successor}"] .limit.soft')
    until_filled("< 50")

    # The producers' first acks waited for the first segments, so they must leave the chart.
    time.sleep(60)
    tab.sees(f"{LEFT} .marks a:nth-child(3)")
    _, reactive = tab.texts(".figures > :first-child dd")
    assert milliseconds(reactive) > 120, "a reactive roll takes several round trips to metad"

    until_filled("< 50")
    tab.sees(f"{LEFT} .segment.ready")
    time.sleep(0.25)  # The successor fades in.
    tab.shoot_for_docs("topic")


def test_a_mark_leads_to_its_roll_as_seam_roll_explain_tells_it(tab, cluster, other_console):
    console = other_console("--trace-url https://traces.example/{trace_id}")
    tab.open("topic?topic=anticipatory", console.url)
    # Once there is a second roll, the first has all its phases.
    tab.sees(".marks a:nth-child(2)")
    tab.each(".marks a:first-child", "it.click()")
    tab.sees(".waterfall", "first delivery")
    segment = int(re.search(r"segment=(\d+)", tab.page.url)[1])
    rolls = cluster.json("roll explain anticipatory --last 0")
    [roll] = [it for it in rolls if it["segment"] == segment]
    tab.sees(".facts", roll["why"][1:])
    tab.sees(f'a[href="https://traces.example/{roll["trace_id"]}"]')
    assert len(tab.texts(".waterfall li")) == len(roll["phases"])
    tab.shoot_for_docs("roll")
    tab.open("roll?topic=anticipatory&range=9")
    tab.sees(".empty", "There is no range 9")


def test_the_latest_records_fill_the_page(tab):
    tab.open("records?topic=anticipatory")
    tab.sees(".records > a:nth-child(20)")
    tab.shoot_for_docs("records")


def test_groups_of_both_protocols_show_their_members_and_lag(tab, cluster, start):
    member = start(closing(Consumer({
        "bootstrap.servers": cluster.bootstrap, "group.id": "audit", "client.id": "auditor",
        "auto.offset.reset": "earliest", "auto.commit.interval.ms": 200})))

    def lag():
        return int(tab.page.locator(".figures dd").first.inner_text().replace(",", ""))

    member.subscribe(["anticipatory"])
    tab.until("the member's first records", lambda: member.consume(10_000, 0.2))
    tab.open("groups")
    tab.sees("tr", "Native")
    tab.sees("tr", "Kafka (consumer)")
    tab.press("audit")
    tab.sees("td", "auditor@")
    tab.until("the lag to grow", lambda: lag() > 900)
    tab.until("the lag to shrink", lambda: member.consume(10_000, 0.2) and lag() < 200)
    tab.shoot_for_docs("group")


def test_each_page_fits_a_narrow_dark_window(tab):
    tab.narrow()
    tab.page.emulate_media(color_scheme="dark")
    pages = {"cluster": ".node", "topics": "td", BOTH: "canvas", "roll?topic=reactive": ".bar",
             "records?topic=reactive": "samp", "groups": "td", "group?group=billing": "canvas"}
    # The charts must fit with their marks.
    tab.open("topic?topic=reactive")
    tab.sees(".marks a")
    for place, part in pages.items():
        tab.open(place)
        tab.sees(f"[data-theme=dark] {part}")
        assert tab.fits(), place
    tab.page.click(".theme")
    tab.sees("[data-theme=light]")


@pytest.mark.slow
def test_the_cluster_page_follows_a_dead_node_and_its_repair(tab, cluster, start):
    tab.open("cluster")
    tab.sees("h1", "Healthy")
    assert len(tab.texts(".zone")) == 3
    tab.shoot_for_docs("cluster")

    # The repair must last for several surveys.
    cluster.seam("topic create bulk --replicas 5 --segment-bytes 1MiB")
    cluster.seam("produce bulk", stdin=f"{'x' * 999}\n" * 20_000)
    cluster.seam("roll bulk")
    cluster.seam("dev set segd.limits.repair_bytes_per_s=1MiB")
    cluster.seam("dev kill segd-2")
    tab.sees(".findings > li:first-child", "seam nodes remove segd-2")
    replacement = start(Background("replace", PROGRAMS / "seam", "dev", "replace-disk", "segd-2"))
    tab.sees(".process:has(.meter.good)", "segd-2")
    tab.shoot("repair")
    cluster.seam("status --wait 5m", timeout_s=400)
    replacement.finish()
    tab.sees("h1", "Healthy")
