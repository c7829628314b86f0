"""Follows a topic into the bucket, and the bucket through an outage."""

import os
import re

import pytest

from ..support.cluster import Cluster

pytestmark = pytest.mark.needs("chromium")


@pytest.fixture
def cluster(start):
    cluster = start(Cluster("--metad 1 --segd 3 --router 1 --bucket"))
    cluster.seam("topic create plain --bucket off")
    cluster.seam("topic create kept --bucket on")
    # The newest segment with records stays on the nodes, so the topic needs two.
    for line in ["old\n", "new\n"]:
        cluster.seam("produce kept", stdin=line)
        cluster.seam("bucket flush")
    return cluster


def test_a_topic_shows_which_segments_are_in_the_bucket(tab, cluster):
    def places():
        return {" ".join(re.split("[-:]", line)[0] for line in title.split("\n")[3:])
                for title in tab.each(".segment.sealed", "it.title")}

    tab.open("topic?topic=kept")
    tab.sees(".names", "bucket")
    assert places() == {"segd segd segd bucket"}
    cluster.seam("topic alter kept --local-age 0")
    tab.until("a segment that only the bucket has", lambda: "bucket" in places())
    tab.sees(".bucket .figures", "Only in the bucket")
    tab.shoot("bucket-topic")
    tab.open("topic?topic=plain")
    tab.until("a plain chain", lambda: any("bucket" not in it for it in tab.texts(".names")))
    assert tab.texts(".bucket") == []


def test_the_cluster_page_says_what_a_restore_would_lose_and_why_uploads_stop(tab):
    tab.open("cluster")
    tab.sees(".card .aside", "/.seam/bucket")
    tab.sees(".bucket", "would lose at most the last")
    tab.sees(".bucket", "1 topic without a bucket would return empty")
    os.rename(".seam/bucket", "away")
    tab.sees(".findings", "bucket-failing")
    tab.shoot("bucket-failing")
    tab.narrow()
    assert tab.fits()
    os.rename("away", ".seam/bucket")
    tab.sees_no(".findings", "bucket-failing")
