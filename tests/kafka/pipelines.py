"""Kills Flink and Debezium within a transaction. Each must still deliver each record once."""

import contextlib
import json
import os
import signal
from pathlib import Path

from apache import connect_worker, put_connector
from rig import (CLIENTS, Background, attempt, check, compile_java, free_port, installed, java,
                 kcat_read, kcat_write, new_topic, numbers, run, unique, until)

STEP = 1000


def keys(bootstrap, topic, isolation="committed"):
    """Returns the key of each record by its partition and offset."""
    text = kcat_read(bootstrap, topic, "-f", "%p:%o %k\n", f"-Xisolation.level=read_{isolation}")
    return dict(line.split() for line in text.splitlines())


class Feed:
    """Hands the next numbers to `write`, as a first one and an end."""

    def __init__(self, write):
        self.write, self.count = write, 0

    def step(self):
        self.write(self.count, self.count + STEP)
        self.count += STEP

    def until(self, program, what, condition):
        program.until(what, lambda: condition() or self.step())


def flink(bootstrap):
    source, target = new_topic(bootstrap, "source", 4), new_topic(bootstrap, "target", 4)
    feed = Feed(lambda *bounds: kcat_write(bootstrap, source, numbers(*bounds)))
    folder = Path(unique("checkpoints")).resolve()
    compile_java(CLIENTS / "Copy.java", jars="flink")

    def job(turn, *checkpoint):
        return Background(f"flink-{turn}", *java(
            "Copy", bootstrap, source, target, (folder / str(turn)).as_uri(), *checkpoint,
            jars="flink"))

    with job(1) as killed:
        feed.until(killed, "the stall", killed.lines)
        number, before, stalled = map(int, killed.lines()[0].split())
        checkpoint = folder / f"1/chk-{number}"
        killed.until("the checkpoint", (checkpoint / "_metadata").exists)
    until("the earlier commits", lambda: len(keys(bootstrap, target)) >= before)
    committed, written = keys(bootstrap, target), keys(bootstrap, target, "uncommitted")
    check("the last checkpoint's transaction is open after the kill",
          len(committed) == before < stalled == len(written),
          f"{len(committed)} of {len(written)} records are committed")

    with job(2, checkpoint.as_uri()) as restored:
        for _ in range(10):
            feed.step()
            restored.until("the copy", lambda: len(keys(bootstrap, target)) >= feed.count)
        restored.finish()
    copy = keys(bootstrap, target)
    check("the restored job commits that transaction", written.items() <= copy.items())
    check("Flink copies each record once",
          sorted(map(int, copy.values())) == list(range(feed.count)), len(copy))


@contextlib.contextmanager
def postgres():
    """Runs a new database. Yields its port, and a function that runs a statement."""
    programs, folder, port = installed("debezium") / "conda/bin", unique("database"), free_port()
    # PostgreSQL refuses to run as root. A user namespace gives root another id and the same files.
    user = ["unshare", "--map-user=1", "--map-group=1"] if os.geteuid() == 0 else []
    run(*user, programs / "initdb", "--no-sync", "--auth=trust", "--username=judge", folder)
    client = [programs / "psql", f"postgresql://judge@127.0.0.1:{port}/postgres", "-Xc"]
    with Background("postgres", *user, programs / "postgres", "-D", folder, "-h", "127.0.0.1",
                    "-p", port, "-k", "", "-c", "wal_level=logical") as server:
        try:
            server.until("the database", lambda: attempt(*client, "select").returncode == 0)
            yield port, lambda statement: run(*client, statement)
        finally:
            # After SIGKILL its shared memory would stay.
            server.process.send_signal(signal.SIGQUIT)
            server.process.wait(60)


def debezium(bootstrap):
    topic, name = new_topic(bootstrap, "db.public.rows", 4), unique("debezium")
    table = topic.removeprefix("db.public.")
    port, command = connect_worker(bootstrap, name, "json.JsonConverter", {
        "exactly.once.source.support": "enabled", "key.converter.schemas.enable": "false",
        "value.converter.schemas.enable": "false", "plugin.path": installed("debezium") / "plugins",
        # The second worker takes over the tasks of the first at once.
        "scheduled.rebalance.max.delay.ms": 0})

    def count(isolation="committed"):
        return len(keys(bootstrap, topic, isolation))

    def frozen_in_a_transaction(worker):
        worker.process.send_signal(signal.SIGSTOP)
        if count("uncommitted") > count():
            return True
        worker.process.send_signal(signal.SIGCONT)
        return False

    with postgres() as (database_port, sql):
        sql(f'create table "{table}" (id int primary key)')
        feed = Feed(lambda first, end: sql(
            f'insert into "{table}" select generate_series({first}, {end - 1})'))
        feed.step()
        connector = {
            "connector.class": "io.debezium.connector.postgresql.PostgresConnector",
            "database.hostname": "127.0.0.1", "database.port": database_port,
            "database.user": "judge", "database.dbname": "postgres", "plugin.name": "pgoutput",
            "topic.prefix": "db", "exactly.once.support": "required",
            "transaction.boundary": "interval", "transaction.boundary.interval.ms": 2000}
        with Background("worker-1", *command) as killed:
            killed.until("a connector", lambda: put_connector(port, name, connector))
            # Debezium repeats a snapshot that it has not finished, so the kill comes later.
            killed.until("the snapshot", lambda: count("uncommitted") >= STEP)
            feed.until(killed, "some commits", lambda: count() > 5 * STEP)
            feed.until(killed, "an open transaction", lambda: frozen_in_a_transaction(killed))
        with Background("worker-2", *command) as worker:
            for _ in range(3):
                feed.step()
                last = f'{{"id":{feed.count - 1}}}'
                worker.until("the last row", lambda: last in keys(bootstrap, topic).values())
            worker.until("all rows", lambda: count() >= feed.count)
    rows = sorted(json.loads(it)["id"] for it in keys(bootstrap, topic).values())
    check("Debezium delivers each row once", rows == list(range(feed.count)), len(rows))
    aborted = count("uncommitted") - len(rows)
    check("the topic also holds the killed worker's aborted rows", aborted > 0, aborted)
