"""Tests a store that hangs, refuses or shows too much."""

import json
import time

import pytest

from ..support.bucket.store import BUCKET, DELAY_MS, KEY, URL, Store, variables
from ..support.bucket.tiered import OFFLOADED, QUICK, Tiered
from ..support.kafka.clients import numbers
from ..support.processes import until
from ..support.writers import writing

pytestmark = pytest.mark.needs("minio")


@pytest.mark.needs("kcat")
@pytest.mark.parametrize(("least_s", "delay_ms", "settings"), [
    pytest.param(0, 0, ["segd.bucket.timeout_ms=2000"], id="briefly"),
    pytest.param(600, DELAY_MS, [], id="ten-minutes",
                 marks=[pytest.mark.slow, pytest.mark.needs("go", "optimized")]),
])
def test_appends_and_restarts_go_on_while_the_store_is_frozen(start, least_s, delay_ms, settings):
    store = start(Store(delay_ms))
    cluster = start(Tiered(members=3, routers=2, settings=[*QUICK, *settings]))
    cluster.seam(f"topic create events --ranges 2 --segment-bytes 1MiB {OFFLOADED}")
    with writing(cluster, "sdk", ["events"], in_flight_mib=8, mib_per_s=0.5) as load:
        until("an upload", lambda: cluster.bucket()["total"]["uploaded"]["segments"])
        with store.frozen():
            thaw = time.monotonic() + least_s
            assert URL in cluster.await_finding("bucket-failing")
            for service in cluster.services():
                cluster.restart(service["name"])
            time.sleep(max(0, thaw - time.monotonic()))
            assert cluster.bucket()["total"]["pending"]["segments"]
    cluster.offload("events")
    until("health to forget the store", lambda: not cluster.finding("bucket-failing"))
    assert cluster.count("events") == len(load.times)


@pytest.mark.short
def test_health_names_wrong_credentials_and_a_misnamed_bucket(start, store):
    start(variables(SEAM_LOG="debug"))
    cluster = start(Tiered())
    cluster.seam(f"topic create events {OFFLOADED}")
    with variables(AWS_SECRET_ACCESS_KEY=f"wrong-{KEY}"):
        cluster.restart("segd")
    said = cluster.await_finding("bucket-failing", "SignatureDoesNotMatch")
    assert "AWS_SECRET_ACCESS_KEY" in said
    cluster.check_secrecy()

    cluster.seam("dev set segd.bucket.url=s3://misnamed")
    assert "s3://misnamed" in cluster.await_finding("bucket-failing", "NoSuchBucket")
    cluster.seam("produce events", stdin=numbers(1000))

    cluster.seam(f"dev set segd.bucket.url={URL}")
    until("health to forget the mistakes", lambda: not cluster.finding("bucket-failing"))
    cluster.offload("events")
    assert cluster.seam("consume events") == numbers(1000)


def test_health_warns_while_the_bucket_is_public(store, cluster):
    rule = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"],
            "Resource": [f"arn:aws:s3:::{BUCKET}/*"]}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [rule]}).encode()
    cluster.seam("topic create events --bucket on")
    cluster.flush()
    assert not cluster.finding("bucket-public")
    store.call("PUT", query={"policy": ""}, body=policy)
    assert URL in cluster.await_finding("bucket-public")
    store.call("DELETE", query={"policy": ""})
    until("the warning to end", lambda: not cluster.finding("bucket-public"))
