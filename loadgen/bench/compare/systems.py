"""Starts the systems that are compared. Each is a column of the table."""

import contextlib
import os
from dataclasses import dataclass, replace
from pathlib import Path

from tests.system.support.cluster import Cluster
from tests.system.support.kafka import brokers

from . import tls

SYSTEMS = ("seamlog", "kafka", "kafka-tuned", "kafka-synced")
# Installations have these packets. `seam dev up` alone would choose larger and cheaper ones.
ETHERNET = [f"{role}.quic.max_mtu=1452" for role in ["segd", "router"]]
# A broker sleeps this long whenever the producer's last transaction is still completing.
TUNING = "add.partitions.to.txn.retry.backoff.ms=1\n"
TUNED_LOADS = ("commits",)


@dataclass(frozen=True, eq=False)
class System:
    name: str
    colour: str
    client_flags: str
    folder: Path
    pids: list
    loads: list
    topic_flags: str = ""

    def cpu_s(self):
        """Returns the servers' CPU time so far, in user mode and in the kernel."""
        return sum(cpu_s(Path(f"/proc/{it}")) for it in self.pids)

    def jit_s(self):
        """Returns the part of that time which the JVM's just-in-time compilers have taken."""
        total_s = 0
        for pid in self.pids:
            for thread in Path(f"/proc/{pid}/task").iterdir():
                with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                    if "Compiler" in (thread / "comm").read_text():
                        total_s += cpu_s(thread)
        return total_s

    def evict(self):
        """Drops the system's files from the page cache, where old records would not be."""
        os.sync()
        for folder, _, names in os.walk(self.folder):
            for path in filter(Path.is_file, (Path(folder, name) for name in names)):
                with contextlib.suppress(FileNotFoundError), path.open("rb") as file:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def cpu_s(task):
    user, kernel = (task / "stat").read_text().rpartition(")")[2].split()[11:13]
    return (int(user) + int(kernel)) / os.sysconf("SC_CLK_TCK")


def start(stack, words, loads, encrypted):
    """Starts the chosen `SYSTEMS`, and returns them by their words. They end with the stack."""
    def client_flags(bootstrap):
        config = f" --command-config {tls.CLIENT_FILE}" if encrypted else ""
        return f"--bootstrap-server {bootstrap}{config}"

    def seamlog():
        settings = ETHERNET + (tls.router_settings() if encrypted else [])
        cluster = stack.enter_context(Cluster("--metad 3 --segd 3 --router 3", settings=settings))
        tls.check_listeners("Seamlog", cluster.bootstrap.split(","), encrypted)
        return System("Seamlog, synced", "#0969da", client_flags(cluster.bootstrap), Path(".seam"),
                      [it["pid"] for it in cluster.processes()], loads)

    def kafka(name, colour, folder, loads, settings=""):
        servers = stack.enter_context(brokers.started(
            settings=settings + (tls.BROKER_SETTINGS if encrypted else ""),
            protocol="SSL" if encrypted else "PLAINTEXT", folder=folder))
        tls.check_listeners("Kafka", servers.listeners, encrypted)
        return System(name, colour, client_flags(servers.bootstrap), folder, servers.pids, loads)

    if encrypted:
        tls.write_files()
    systems = {}
    if "kafka" in words or "kafka-synced" in words:
        systems["kafka"] = kafka("Kafka as it ships", "#bc4c00", brokers.FOLDER, loads)
        systems["kafka-synced"] = replace(systems["kafka"], name="Kafka, synced", colour="#8c959f",
                                          topic_flags="--config flush.messages=1")
    if "kafka-tuned" in words and (tuned := [it for it in loads if it in TUNED_LOADS]):
        systems["kafka-tuned"] = kafka("Kafka, tuned", "#d4a72c", Path("tuned"), tuned, TUNING)
    if "seamlog" in words:
        systems["seamlog"] = seamlog()
    return {it: systems[it] for it in SYSTEMS if it in words and it in systems}
