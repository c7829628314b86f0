"""Writes many updates of keys to one partition, compacts it, and checks what is left."""

import os
import random
import shlex
import time
from glob import glob

from confluent_kafka import Producer

from ..cluster import Cluster
from ..counters import peak_mib, total
from ..kafka.clients import kcat_read
from ..paths import PROGRAMS
from ..processes import run, until

TOPIC = "state"
SERVICES = "--metad 1 --segd 3 --router 1"
KEYS = 100_000
VALUE = os.urandom(1024)
RECORDS_PER_MIB = (1 << 20) // len(VALUE)
LIVE_BYTES = KEYS * len(VALUE)
SMALL_NODE_MIB = 256


def cluster_with_short_spares():
    """Its nodes keep replaced segments for 10 s. The usual ten minutes would fill the disk."""
    return Cluster(SERVICES, settings=["metad.repair.spare_ms=10000"])


class Writer:
    """Writes to the topic's one partition, and remembers the last offset of each key."""

    def __init__(self, bootstrap):
        self.bootstrap, self.count, self.last, self.errors = bootstrap, 0, {}, []
        self.random = random.Random(1)
        self.producer = Producer({
            "bootstrap.servers": bootstrap, "enable.idempotence": True, "batch.size": 256 << 10,
            "delivery.report.only.error": True, "on_delivery": lambda *it: self.errors.append(it),
            # The producer outlives its servers, and would report each attempt to connect.
            "log_level": 2})

    def write(self, keys):
        for key in keys:
            while True:
                try:
                    self.producer.produce(TOPIC, VALUE, b"%d" % key)
                    break
                except BufferError:
                    self.producer.poll(0.02)
            self.last[key], self.count = self.count, self.count + 1

    def update(self, count):
        self.write(int(self.random.random() * KEYS) for _ in range(count))

    def flush(self):
        assert self.producer.flush(600) == 0 and not self.errors, self.errors[:1]

    def check_kept(self):
        kept = kcat_read(self.bootstrap, TOPIC, "-f", "%o %k\n").splitlines()
        due = sorted((offset, key) for key, offset in self.last.items())
        same = kept == [f"{offset} {key}" for offset, key in due]
        assert same, f"the {len(kept):,} records are not the last ones of the {len(due):,} keys"


def file_bytes(folder, pattern="*"):
    # `du` warns of the files that go away meanwhile, and still prints its sum.
    return int(run("sh", "-c", f"du -cb {folder}/{pattern} 2>/dev/null | tail -1").split()[0])


def segment_bytes():
    return max(file_bytes(f".seam/data/segd-{n}/segments") for n in (1, 2, 3))


def compact(cluster):
    """Returns the seconds that the command takes."""
    began = time.monotonic()
    cluster.seam(f"topic compact {TOPIC}", timeout_s=3600)
    return time.monotonic() - began


def until_disks_are_free(timeout_s=120):
    def are_free():
        return segment_bytes() < 1.5 * LIVE_BYTES and not glob(".seam/data/*/segments/*.trash")

    until("the disks to hold about the live data", are_free, timeout_s)


def compactions(cluster):
    # A benchmark may measure 0.3.0, which has only the second name.
    return total(cluster.processes("metad"), "seam_metad_(?:compactions|compaction_passes)_total")


def wiped_files(cluster):
    return total(cluster.processes("segd"), "segd_journal_files_wiped_total")


def compact_on_small_nodes(keys):
    """Updates each tenth key, and compacts. Returns the seconds, compactions and peak MiB."""
    updates = f"seq 1 10 {keys} | sed s/$/=new/"
    written = f"{{ seq {keys} | sed s/$/=old/; {updates}; }}"
    due = f"{{ seq {keys} | sed '/1$/d; s/$/=old/'; {updates}; }}"
    seam = shlex.quote(str(PROGRAMS / "seam"))
    with Cluster(SERVICES, settings=[f"segd.limits.memory_bytes={SMALL_NODE_MIB}MiB"]) as cluster:
        cluster.seam(f"topic create {TOPIC} --ranges 1 --cleanup compact")
        run("sh", "-c", f"{written} | {seam} produce {TOPIC} --key-separator =", timeout_s=3600)
        took_s = compact(cluster)
        peak = peak_mib(cluster.processes("segd"))
        assert peak <= SMALL_NODE_MIB, f"a node has used {peak} MiB"
        read = f"kcat -C -b {cluster.bootstrap} -t {TOPIC} -o beginning -eq -K ="
        sums = [run("sh", "-c", f"{it} | cksum", timeout_s=3600) for it in (due, read)]
        assert sums[0] == sums[1], f"the records are not the last ones of each key: {sums}"
        return took_s, compactions(cluster), peak
