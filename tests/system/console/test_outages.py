"""Tests that a page says what it cannot know while a service is dead or frozen."""

import signal
from contextlib import closing

import pytest
from confluent_kafka import Consumer, TopicPartition

from ..support.paths import PROGRAMS
from ..support.processes import attempt

pytestmark = [pytest.mark.needs("chromium"), pytest.mark.usefixtures("events")]

STATE = ".card .state"


def test_the_latency_names_a_dead_router(tab, cluster):
    tab.open("topic?topic=events")
    cluster.seam("dev kill router-2")
    tab.sees(".notice", "The acks of router-2 are missing")
    cluster.seam("dev restart router-2")


def test_without_metad_stale_figures_say_so_and_records_still_come(tab, cluster):
    tab.open("topic?topic=events")
    tab.sees(".segment.open")
    tab.sees(".top", "Healthy")
    cluster.seam("dev kill metad")
    tab.sees(".notice", "Stale")
    tab.sees(".stale .segment.open")
    tab.shoot("stale")
    tab.press("Records")
    cluster.seam("produce events", stdin="without metad\n")
    tab.sees(".records", "without metad")
    tab.press("Cluster", ".top")
    tab.sees(".findings", "no leader of metad answers")
    tab.sees(".stale .node", "segd-1")
    cluster.seam("dev restart metad")
    tab.sees("h1", "Healthy")


def test_records_are_not_live_while_the_console_is_frozen(tab, other_console):
    console = other_console("--read-only")
    tab.open("records?topic=events", console.url)
    tab.sees(STATE, "live")
    console.process.send_signal(signal.SIGSTOP)
    tab.sees(STATE, "stale")
    console.process.send_signal(signal.SIGCONT)
    tab.sees(STATE, "live")


def test_without_nodes_records_are_not_live_and_no_group_vanishes(tab, cluster, other_console):
    settings = {"bootstrap.servers": cluster.bootstrap, "group.id": "odd name"}
    with closing(Consumer(settings)) as consumer:
        consumer.commit(offsets=[TopicPartition("events", 0, 1)], asynchronous=False)
    assert "odd name" in cluster.seam("group list")
    # This client may not ask for the cluster's health.
    cluster.seam("access issue reader --consume events")
    tab.open("records?topic=events", other_console("--config reader/client.toml").url)
    tab.sees(".records > a")
    tab.sees(STATE, "live")

    cluster.seam("dev pause segd")
    tab.sees(".notice", "the node that writes range 0 does not answer")
    tab.sees(STATE, "stale")
    tab.shoot("silent")
    tab.open("groups")
    tab.sees(".notice", "The list lacks 1 group")
    listed = attempt(PROGRAMS / "seam", "group", "list")
    assert listed.returncode and "the list lacks 1 group" in listed.stderr
    cluster.seam("dev resume segd")
    tab.sees("td", "odd name")


def test_records_are_not_live_while_their_range_is_stuck(tab, cluster):
    tab.open("records?topic=events")
    for node in ["segd-1", "segd-2"]:
        cluster.seam(f"dev kill {node}")
    tab.sees(".notice", "is stuck")
    cluster.seam("dev restart segd")
    tab.sees(STATE, "live")


def test_the_console_stops_with_its_cluster_and_an_open_page_outlives_that(tab, cluster):
    tab.open("topics")
    tab.sees("td", "events")
    cluster.seam("dev down")
    assert cluster.json("dev status")["console"] is None
    tab.sees(".notice", "the console does not answer")
    assert cluster.json("dev up")["console"] == tab.url
    tab.sees_no(".notice")
