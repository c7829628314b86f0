"""Runs three brokers of Apache Kafka in ./kafka. Each is also a controller."""

import base64
import contextlib
import os
import re
import shutil
from pathlib import Path

from rig import Background, free_port, installed, java, run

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


def listeners():
    """Returns all addresses on which the running brokers listen, also as controllers."""
    settings = "".join(Path(f"broker-{n}.properties").read_text() for n in NODES)
    return re.findall(r"://([\d.:]+)", settings)


@contextlib.contextmanager
def running(launcher=fast_java, settings="", protocol="PLAINTEXT"):
    """Yields the brokers' addresses. The end of `with` kills them, and deletes their data.

    All listeners speak `protocol`. The brokers replicate through the clients' listener.
    """
    free = set()
    while len(free) < 6:
        free.add(f"127.0.0.1:{free_port()}")
    clients, controllers = ({n: free.pop() for n in NODES} for _ in range(2))
    voters = ",".join(f"{n}@{address}" for n, address in controllers.items())
    cluster_id = base64.urlsafe_b64encode(b"\0" + os.urandom(15)).decode().rstrip("=")
    shutil.rmtree(FOLDER, ignore_errors=True)
    FOLDER.mkdir()
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, FOLDER)
        for n in clients:
            Path(f"broker-{n}.properties").write_text(
                f"node.id={n}\ncontroller.quorum.voters={voters}\nlog.dirs={FOLDER}/{n}\n"
                f"listeners={protocol}://{clients[n]},CONTROLLER://{controllers[n]}\n"
                f"listener.security.protocol.map={protocol}:{protocol},CONTROLLER:{protocol}\n"
                + SETTINGS + settings)
            run(*java("kafka.tools.StorageTool", "format", "-t", cluster_id,
                      "-c", f"broker-{n}.properties"))
        brokers = []
        for n in clients:
            command = launcher("kafka.Kafka", f"broker-{n}.properties", level="info")
            brokers.append(stack.enter_context(Background(f"broker-{n}", *command)))
        for it in brokers:
            it.until("a broker's start", lambda: "Kafka Server started" in it.log.read_text())
        yield ",".join(clients.values())
        # Two brokers would go on without the third, and write one copy less.
        for it in brokers:
            assert it.runs(), f"a broker has ended, so the results are void: see {it.log}"
