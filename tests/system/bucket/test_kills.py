"""Kills nodes and members of metad while they upload segments and collect garbage."""

import random
import time
from concurrent.futures import ThreadPoolExecutor
from threading import Event

import pytest

from ..support.bucket.tiered import OFFLOADED, Tiered
from ..support.paths import PROGRAMS
from ..support.processes import Background


def lines(*bounds):
    return "".join(f"{number:01000}\n" for number in range(*bounds))


def producer(topic):
    return Background(topic, PROGRAMS / "seam", "produce", topic, "--wait=forever")


def feed(producers, stop):
    """Gives each producer about 500 numbered lines a second. Returns how many each has got."""
    count = 0
    while not stop.wait(0.1):
        for it in producers:
            it.process.stdin.write(lines(count, count + 50))
        count += 50
    return count


def write_during_kills(cluster, kills):
    """Returns the number of lines that each topic has acked."""
    dice = random.Random(1)
    stop = Event()
    with ThreadPoolExecutor() as pool, producer("kept") as kept, producer("cut") as cut:
        fed = pool.submit(feed, [kept, cut], stop)
        try:
            for _ in range(kills):
                victim = f"{dice.choice(['segd', 'segd', 'metad'])}-{dice.randint(1, 3)}"
                time.sleep(dice.random())
                cluster.seam(f"dev kill {victim}")
                cluster.seam(f"dev restart {victim}")
        finally:
            stop.set()
        count = fed.result()
        kept.finish()
        cut.finish()
    return count


def differences(cluster, store):
    """Returns the objects that the bucket lacks, and those that it should not have."""
    segments = cluster.segments("kept") + cluster.segments("cut")
    named = {(it["id"], it["object"]["tag"]) for it in segments if "object" in it}
    parts = [name.split("-") for name in store.objects("segments/")]
    stored = {(int(it[-3]), int(it[-1], 16)) for it in parts}
    kept_backups = len(cluster.bucket()["backups"])
    return [*(stored ^ named), *store.objects("garbage/"),
            *list(store.objects("backups/"))[kept_backups:]]


@pytest.mark.slow
@pytest.mark.needs("minio", "go", "optimized")
def test_100_kills_lose_no_record_and_leave_no_garbage(start, distant_store):
    cluster = start(Tiered(members=3, routers=2))
    cluster.seam(f"topic create kept --segment-bytes 128KiB {OFFLOADED}")
    # Retention makes garbage in this topic all the time, so the kills also hit its collection.
    cluster.seam(f"topic create cut --segment-bytes 128KiB --retention-bytes 1MiB {OFFLOADED}")
    count = write_during_kills(cluster, 100)
    cluster.offload("kept")
    read = cluster.seam("consume kept", timeout_s=1200)
    # pytest would take too long to show how two such texts differ.
    is_same = read == lines(count)
    assert is_same, f"the {len(read.splitlines())} records are not the {count} written ones"

    deadline = time.monotonic() + 120
    while left := differences(cluster, distant_store):
        assert time.monotonic() < deadline, f"the bucket and metad differ in {left}"
        time.sleep(1)
    assert not cluster.bucket()["total"]["bad"]["segments"]
