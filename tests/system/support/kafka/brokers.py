"""Runs three brokers of Apache Kafka. Each is also a controller."""

import base64
import contextlib
import os
import shutil
from dataclasses import dataclass
from pathlib import Path

from ..needs import installed
from ..processes import Background, free_port, run
from .clients import java

FOLDER = Path("kafka")
NODES = (1, 2, 3)
SETTINGS = """\
process.roles=broker,controller
controller.listener.names=CONTROLLER
min.insync.replicas=2
# These only shorten the waits between the measurements.
group.initial.rebalance.delay.ms=500
log.segment.delete.delay.ms=1000
log.initial.task.delay.ms=1000
"""


def fast_java(*arguments, level="warn"):
    """Returns a command with a broker's usual heap and collector. Unlike `java`, it optimizes."""
    return ["java", "-Xms1g", "-Xmx1g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20",
            "-XX:InitiatingHeapOccupancyPercent=35", "-XX:+ExitOnOutOfMemoryError",
            "-Duser.language=en", "-Duser.country=US",
            f"-Dorg.slf4j.simpleLogger.defaultLogLevel={level}",
            "-cp", installed("kafka") / "lib/*", *arguments]


@dataclass(frozen=True)
class Brokers:
    bootstrap: str
    # These are all addresses on which they listen, also as controllers.
    listeners: list
    pids: list


@contextlib.contextmanager
def started(launcher=fast_java, settings="", protocol="PLAINTEXT", folder=FOLDER):
    """Yields `Brokers`. The end of `with` kills them, and deletes their data in `folder`.

    All listeners speak `protocol`. The brokers replicate through the clients' listener.
    """
    free = set()
    while len(free) < 6:
        free.add(f"127.0.0.1:{free_port()}")
    clients, controllers = ({n: free.pop() for n in NODES} for _ in range(2))
    voters = ",".join(f"{n}@{address}" for n, address in controllers.items())
    cluster_id = base64.urlsafe_b64encode(b"\0" + os.urandom(15)).decode().rstrip("=")
    files = {n: Path(f"{folder}-broker-{n}.properties") for n in NODES}
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, folder.resolve())
        for n, file in files.items():
            file.write_text(
                f"node.id={n}\ncontroller.quorum.voters={voters}\nlog.dirs={folder}/{n}\n"
                f"listeners={protocol}://{clients[n]},CONTROLLER://{controllers[n]}\n"
                f"listener.security.protocol.map={protocol}:{protocol},CONTROLLER:{protocol}\n"
                + SETTINGS + settings)
            run(*java("kafka.tools.StorageTool", "format", "-t", cluster_id, "-c", file))
        brokers = []
        for file in files.values():
            command = launcher("kafka.Kafka", file, level="info")
            brokers.append(stack.enter_context(Background(file.stem, *command)))
        for it in brokers:
            it.until("a broker's start", lambda it=it: "Kafka Server started" in it.log.read_text(),
                     timeout_s=600)
        yield Brokers(",".join(clients.values()), [*clients.values(), *controllers.values()],
                      [it.process.pid for it in brokers])
        # Two brokers would go on without the third, and write one copy less.
        for it in brokers:
            assert it.runs(), f"a broker has ended, so the results are void: see {it.log}"


@contextlib.contextmanager
def running(launcher=fast_java, settings="", protocol="PLAINTEXT"):
    """Does what `started` does, and yields only the addresses for clients."""
    with started(launcher, settings, protocol) as brokers:
        yield brokers.bootstrap
