"""Tries what a working store must do: keep records, and give up nothing but garbage."""

import os
import re
import shutil
from pathlib import Path

from rig import HERE, attempt, check, numbers, until
from store import URL, Store, variables
from tiered import MIB, OFFLOADED, Tiered


def conformance():
    with Store(), variables(SEAM_TEST_BUCKET=URL):
        done = attempt(*"cargo test --locked --test s3".split(), cwd=HERE.parent.parent,
                       timeout_s=3600)
    Path("cargo.log").write_text(done.stdout + done.stderr)
    results = re.findall(r"(?m)^test (\S+) \.\.\. (\S+)$", done.stdout)
    for name, verdict in results:
        check(name.replace("_", " "), verdict == "ok")
    assert results and done.returncode == 0, done.stderr[-2000:]


def file():
    """The store's own program is a large file with all kinds of bytes."""
    with open(shutil.which("minio"), "rb") as program:
        Path("file").write_bytes(program.read(30 * MIB) + program.readline())
    with Store() as store, Tiered() as cluster:
        cluster.seam("topic create file --bucket on --local-age 0 --segment-bytes 20MiB")
        cluster.shell("seam produce file <file")
        cluster.seam("roll file")
        cluster.seam("topic alter file --max-age 5s")
        cluster.offload("file")
        tags = store.objects("segments/").values()
        check("a segment goes up in several parts", any(re.search("-[2-9]", it) for it in tags))
        kcat = f"kcat -C -b {cluster.bootstrap} -t file -o beginning -eq -X check.crcs=true"
        for reader in ["seam consume file", kcat]:
            differs = cluster.shell(f"{reader} | {{ cmp - file 2>&1 || true; }}")
            check(f"{reader.split()[0]} gets the file from the bucket", not differs, differs)
    os.remove("file")


def tls12():
    with Store() as store, store.behind_tls12(), Tiered() as cluster:
        cluster.seam(f"topic create events {OFFLOADED}")
        cluster.seam("produce events", stdin=numbers(1000))
        cluster.offload("events")
        check("the nodes use a store that has only TLS 1.2",
              cluster.seam("consume events") == numbers(1000))


def sweeps():
    with Store() as store:
        with Tiered() as other:
            other.seam("topic create events --bucket on")
            other.seam("produce events", stdin=numbers(100))
            other.flush()
        theirs = store.objects()
        with Tiered() as cluster:
            objects = {}
            for topic in ["kept", "deleted"]:
                cluster.seam(f"topic create {topic} --bucket on --local-age 0")
                for part in range(3):
                    cluster.seam(f"produce {topic}", stdin=numbers(part * 100, part * 100 + 100))
                    cluster.flush()
                ids = {str(it["id"]) for it in cluster.segments(topic)}
                objects[topic] = {name for name in store.objects("segments/").keys() - theirs.keys()
                                  if name.split("-")[-3] in ids}
            doomed = min(objects["deleted"])
            own = doomed.split("/")[1]
            foreign = {"notes", f"{doomed}.copy", f"segments/{own}/notes", f"backups/{own}/notes",
                       f"garbage/{own}/notes", f"segments/{own}/odd name/ä"}
            for name in foreign:
                store.call("PUT", name, body=b"not ours")
            cluster.seam("topic delete deleted --yes")
            until("the sweep", lambda: not objects["deleted"] & store.objects().keys())
            left = store.objects()
            check("a deleted topic's objects go", len(objects["deleted"]) >= 3)
            check("foreign objects stay", foreign <= left.keys())
            check("another cluster's objects stay", theirs and theirs.items() <= left.items())
            check("another topic's objects stay", objects["kept"] <= left.keys()
                  and len(objects["kept"]) >= 3 and cluster.seam("consume kept") == numbers(300))
