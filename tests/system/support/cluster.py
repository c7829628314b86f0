"""Runs a local cluster for one test, and disturbs it in the background."""

import contextlib
import json
import os
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from .paths import PROGRAMS
from .processes import attempt, run, until

TRANSACTION_LOG = "seam.txn"


class Cluster:
    """Lives in ./.seam. The end of `with` saves its logs in cluster.log, and deletes it."""

    # `deploy/bench --set` gives these settings to each cluster.
    overrides = ()

    def __init__(self, flags="", programs=PROGRAMS, settings=()):
        self.flags, self.first_programs = [*flags.split(), "--any-kafka-port"], programs
        # Two routers show all that three do, and a benchmark's earlier build starts as many.
        self.flags += [] if "--router" in flags else ["--router", "2"]
        self.flags += [f"--set={it}" for it in [*settings, *self.overrides]]

    def __enter__(self):
        folder = Path(".seam").resolve()
        os.environ.update(SEAM_DEV_DIR=str(folder), SEAM_CONFIG=str(folder / "client.toml"))
        try:
            run(self.first_programs / "seam", "dev", "up", *self.flags)
            self.bootstrap = self.listeners()
        except BaseException:
            self.remove()
            raise
        return self

    def __exit__(self, error, *_):
        try:
            dead = [it["name"] for it in self.processes() if it["state"] != "running"]
            assert error or not dead, f"these services do not run at the end: {dead}"
        finally:
            self.remove()

    def remove(self):
        logs = attempt(PROGRAMS / "seam", "dev", "logs", "all", "-n", 5000)
        Path("cluster.log").write_text(logs.stdout + logs.stderr)
        # `seam dev up` leaves no cluster if it refuses a setting, and its error must come last.
        if Path(os.environ["SEAM_DEV_DIR"], "cluster.toml").exists():
            self.seam("dev down --wipe")

    def seam(self, line, *more, **options):
        return run(PROGRAMS / "seam", *line.split(), *more, **options)

    def json(self, line):
        return json.loads(self.seam(line, "--json"))

    def processes(self, role=""):
        return [it for it in self.json("dev status")["processes"] if it["name"].startswith(role)]

    def listeners(self):
        return ",".join(it["kafka"] for it in self.processes() if it["kafka"])

    def restart(self, name, programs=PROGRAMS):
        self.seam(f"dev restart {name} --programs", programs)
        self.seam("status --wait 2m")

    def primary(self, topic):
        return primary(self.json(f"topic describe {topic}"))


def primary(topic):
    """Returns the node that writes the first range of a described topic, or None."""
    heads = [it for it in topic["ranges"][0]["segments"] if it["state"] == "open"]
    return f"segd-{heads[0]['replicas'][0]}" if heads else None


def in_use(cluster):
    """Returns the newest topics and logs of groups, and the log of transactions.

    The tests leave old topics and groups behind."""
    topics = sorted(cluster.json("topic list --all"), key=lambda it: -it["id"])
    logs = [it for it in topics if it["name"].startswith("seam.")]
    return ([it for it in topics if it not in logs][:5]
            + [it for it in logs if not has_transactions([it])][:2]
            + [it for it in logs if has_transactions([it])])


def has_transactions(topics):
    """Routers create their log for the first transactional producer."""
    return any(it["name"] == TRANSACTION_LOG for it in topics)


@contextlib.contextmanager
def meanwhile(disturb):
    """Runs `disturb(stop, enough)` beside the block. Yields a function: does it need more time?"""
    stop, enough = threading.Event(), threading.Event()
    with ThreadPoolExecutor() as pool:
        disturbed = pool.submit(disturb, stop, enough)
        try:
            yield lambda: not (enough.is_set() or disturbed.done())
        finally:
            stop.set()
        print(f"Meanwhile the test {disturbed.result()}.")
    assert enough.is_set(), "too little has happened"


def rolling(cluster, kills, begun=bool):
    """Rolls the topics in use each second.

    With `kills`, it also kills a primary once, five rounds after `begun(topics)` holds."""
    def disturb(stop, enough):
        rolls, rounds, killed = 0, 0, None
        while not stop.wait(1 - time.monotonic() % 1):
            topics = in_use(cluster)
            for topic in topics:
                # This fails if the test has just deleted the topic.
                asked = attempt(PROGRAMS / "seam", "roll", "--no-wait", "--", topic["name"])
                rolls += asked.returncode == 0
            rounds += begun(topics)
            if kills and not killed and topics and rounds > 5 and (killed := primary(topics[0])):
                cluster.seam(f"dev kill {killed}")
                time.sleep(1)
                # The node must return, because some tests make topics with one replica.
                cluster.seam(f"dev restart {killed}")
            if rolls and bool(killed) == kills:
                enough.set()
        return f"asked for {rolls} rolls, and killed {killed or 'nothing'}"

    return meanwhile(disturb)


@contextlib.contextmanager
def killing_routers(cluster, begun):
    """Kills and restarts the routers in turn, once `begun(topics)` holds."""
    def disturb(stop, enough):
        routers, kills = [it["name"] for it in cluster.processes("router")], 0
        while not begun(in_use(cluster)) and not stop.wait(0.5):
            pass
        while not stop.is_set():
            router = routers[kills % len(routers)]
            cluster.seam(f"dev kill {router}")
            kills += 1
            if kills >= len(routers):
                enough.set()
            cluster.restart(router)
            # As in Kafka, a new coordinator gives each member a whole session. Without a rest of
            # more than that, a killed member would block its group for ever.
            stop.wait(3 if kills % 4 else 15)
        return f"killed a router {kills} times"

    with meanwhile(disturb) as needs_more:
        yield needs_more
    until("the end of all transactions", lambda: not cluster.json("txn list"))
