"""Tries a store that hangs, refuses or shows too much, and a cluster that is killed."""

import json
import random
import time
from concurrent.futures import ThreadPoolExecutor
from threading import Event

from rig import PROGRAMS, Background, check, numbers, until
from store import BUCKET, KEY, URL, Store, variables
from tiered import DELAY_MS, OFFLOADED, QUICK, Tiered, scaled
from writers import writing


def freeze(least_s=0, delay_ms=0, settings=("segd.bucket.timeout_ms=2000",)):
    """The store stays frozen until health has named it and all services have restarted."""
    with Store(delay_ms) as store, Tiered(3, 2, [*QUICK, *settings]) as cluster:
        cluster.seam(f"topic create events --ranges 2 --segment-bytes 1MiB {OFFLOADED}")
        with writing(cluster, "sdk", ["events"], in_flight_mib=8, mib_per_s=0.5) as load:
            until("an upload", lambda: cluster.bucket()["total"]["uploaded"]["segments"])
            with store.frozen():
                began = time.monotonic()
                said = cluster.await_finding("bucket-failing")
                check("health names the frozen store", URL in said,
                      f"after {time.monotonic() - began:.0f} s: {said}")
                for service in cluster.services():
                    cluster.restart(service["name"])
                time.sleep(max(0, began + least_s - time.monotonic()))
                pending = cluster.bucket()["total"]["pending"]["segments"]
                frozen_s, thawed = time.monotonic() - began, time.monotonic()
                check("all services restart one by one, while uploads wait", pending,
                      f"{pending} segments wait after {frozen_s:.0f} s")
        print(f"The longest ack took {max(it.acked - it.sent for it in load.acks()):.2f} s.")
        cluster.offload("events")
        until("health to forget the store", lambda: not cluster.finding("bucket-failing"))
        count = int(cluster.shell(f"kcat -C -b {cluster.bootstrap} -t events -eq -f '\\n' | wc -l"))
        check("the uploads catch up, and the bucket has each record", count == len(load.times),
              f"{count} records, {time.monotonic() - thawed:.0f} s after the thaw")


def long_freeze():
    print(f"The goal is 600 s without a failed append or restart. This run has {scaled(600)} s.")
    freeze(scaled(600), DELAY_MS, settings=())


def mistakes():
    with Store(), variables(SEAM_LOG="debug"), Tiered() as cluster:
        cluster.seam(f"topic create events {OFFLOADED}")
        with variables(AWS_SECRET_ACCESS_KEY=f"wrong-{KEY}"):
            cluster.restart("segd")
        said = cluster.await_finding("bucket-failing", "SignatureDoesNotMatch")
        check("health names wrong credentials", "AWS_SECRET_ACCESS_KEY" in said, said)
        cluster.check_secrecy()
        cluster.seam("dev set segd.bucket.url=s3://misnamed")
        said = cluster.await_finding("bucket-failing", "NoSuchBucket")
        check("health names a misnamed bucket", "s3://misnamed" in said, said)
        cluster.seam("produce events", stdin=numbers(1000))
        cluster.seam(f"dev set segd.bucket.url={URL}")
        until("health to forget the mistakes", lambda: not cluster.finding("bucket-failing"))
        cluster.offload("events")
        check("the right settings mend both", cluster.seam("consume events") == numbers(1000))


def public():
    rule = {"Effect": "Allow", "Principal": {"AWS": ["*"]}, "Action": ["s3:GetObject"],
            "Resource": [f"arn:aws:s3:::{BUCKET}/*"]}
    policy = json.dumps({"Version": "2012-10-17", "Statement": [rule]}).encode()
    with Store() as store, Tiered() as cluster:
        cluster.seam("topic create events --bucket on")
        cluster.flush()
        check("a private bucket gets no warning", not cluster.finding("bucket-public"))
        store.call("PUT", query={"policy": ""}, body=policy)
        said = cluster.await_finding("bucket-public")
        check("health warns of a public bucket", URL in said, said)
        store.call("DELETE", query={"policy": ""})
        until("the warning to end", lambda: not cluster.finding("bucket-public"))


def line(number):
    return f"{number:01000}\n"


def feed(producers, stop):
    """Gives each producer about 500 numbered lines a second. Returns how many each has got."""
    count = 0
    while not stop.wait(0.1):
        for it in producers:
            it.process.stdin.write("".join(map(line, range(count, count + 50))))
        count += 50
    return count


def kills():
    """Retention makes garbage in one topic all the time, so the kills also hit sweeps."""
    count, dice, stop = scaled(100), random.Random(1), Event()
    produce = lambda topic: Background(topic, PROGRAMS / "seam", "produce", topic, "--wait=forever")
    with Store(DELAY_MS) as store, Tiered(3, 2) as cluster, ThreadPoolExecutor() as pool:
        cluster.seam(f"topic create kept --segment-bytes 128KiB {OFFLOADED}")
        cluster.seam(f"topic create cut --segment-bytes 128KiB --retention-bytes 1MiB {OFFLOADED}")
        with produce("kept") as kept, produce("cut") as cut:
            fed = pool.submit(feed, [kept, cut], stop)
            try:
                for _ in range(count):
                    victim = f"{dice.choice(['segd', 'segd', 'metad'])}-{dice.randint(1, 3)}"
                    time.sleep(dice.random())
                    cluster.seam(f"dev kill {victim}")
                    cluster.seam(f"dev restart {victim}")
            finally:
                stop.set()
            lines = fed.result()
            kept.finish(), cut.finish()
        cluster.offload("kept")
        check(f"no record is lost after {count} kills (goal: 100)",
              cluster.seam("consume kept", timeout_s=3600) == "".join(map(line, range(lines))),
              f"{lines} records")

        def garbage():
            segments = cluster.segments("kept") + cluster.segments("cut")
            named = {(it["id"], it["object"]["tag"]) for it in segments if "object" in it}
            parts = [name.split("-") for name in store.objects("segments/")]
            stored = {(int(it[-3]), int(it[-1], 16)) for it in parts}
            kept_backups = len(cluster.bucket()["backups"])
            return (len(stored ^ named) + len(store.objects("garbage/"))
                    + max(0, len(store.objects("backups/")) - kept_backups))

        deadline = time.monotonic() + 120
        while (left := garbage()) and time.monotonic() < deadline:
            time.sleep(1)
        check("the bucket has what metad names, and no garbage", not left, f"{left} objects differ")
        check("no object is bad", not cluster.bucket()["total"]["bad"]["segments"])
