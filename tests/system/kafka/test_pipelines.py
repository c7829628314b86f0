"""Kills Flink and Debezium within a transaction. Each must still deliver each record once."""

import contextlib
import json
import os
import signal
from pathlib import Path

import pytest

from ..support.kafka.clients import (
    CLIENTS,
    compile_java,
    java,
    kcat_read,
    kcat_write,
    new_topic,
    numbers,
    unique,
)
from ..support.needs import installed
from ..support.processes import Background, attempt, free_port, run, until
from .applications import connect_worker, put_connector
from .variants import under_faults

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


@pytest.mark.slow
@pytest.mark.needs("flink", "kcat")
@under_faults(transactional=True)
def test_flink_copies_each_record_once_despite_a_crash(bootstrap):
    source, target = new_topic(bootstrap, "source", 4), new_topic(bootstrap, "target", 4)
    feed = Feed(lambda *bounds: kcat_write(bootstrap, source, numbers(*bounds)))
    folder = Path(unique("checkpoints")).resolve()
    compile_java(CLIENTS / "Copy.java", jars="flink")

    def job(instance, *checkpoint):
        return Background(f"flink-{instance}", *java(
            "Copy", bootstrap, source, target, (folder / str(instance)).as_uri(), *checkpoint,
            jars="flink"))

    with job(1) as killed:
        feed.until(killed, "the stall", killed.lines)
        number, before, stalled = map(int, killed.lines()[0].split())
        checkpoint = folder / f"1/chk-{number}"
        killed.until("the checkpoint", (checkpoint / "_metadata").exists)
    until("the earlier commits", lambda: len(keys(bootstrap, target)) >= before)
    committed, written = keys(bootstrap, target), keys(bootstrap, target, "uncommitted")
    assert len(committed) == before < stalled == len(written), "the kill left no open transaction"

    with job(2, checkpoint.as_uri()) as restored:
        for _ in range(10):
            feed.step()
            restored.until("the copy", lambda: len(keys(bootstrap, target)) >= feed.count)
        restored.finish()
    copy = keys(bootstrap, target)
    assert written.items() <= copy.items(), "the restored job has not committed that transaction"
    assert sorted(map(int, copy.values())) == list(range(feed.count))


@contextlib.contextmanager
def postgres():
    """Runs a new database. Yields its port, and a function that runs a statement."""
    programs, folder, port = installed("debezium") / "conda/bin", unique("database"), free_port()
    # PostgreSQL refuses to run as root. A user namespace gives root another id and the same files.
    user = ["unshare", "--map-user=1", "--map-group=1"] if os.geteuid() == 0 else []
    run(*user, programs / "initdb", "--no-sync", "--auth=trust", "--username=test", folder)
    client = [programs / "psql", f"postgresql://test@127.0.0.1:{port}/postgres", "-Xc"]
    with Background("postgres", *user, programs / "postgres", "-D", folder, "-h", "127.0.0.1",
                    "-p", port, "-k", "", "-c", "wal_level=logical") as server:
        try:
            server.until("the database", lambda: attempt(*client, "select").returncode == 0)
            yield port, lambda statement: run(*client, statement)
        finally:
            # After SIGKILL its shared memory would stay.
            server.process.send_signal(signal.SIGQUIT)
            server.process.wait(60)


@pytest.mark.slow
@pytest.mark.needs("debezium", "connect", "kcat")
@under_faults(transactional=True)
def test_debezium_delivers_each_row_once_despite_a_crash(bootstrap):
    topic, name = new_topic(bootstrap, "db.public.rows", 4), unique("debezium")
    table = topic.removeprefix("db.public.")
    port, command = connect_worker(bootstrap, name, "json.JsonConverter", {
        "exactly.once.source.support": "enabled", "key.converter.schemas.enable": "false",
        "value.converter.schemas.enable": "false", "plugin.path": installed("debezium") / "plugins",
        # The second worker takes over the tasks of the first at once.
        "scheduled.rebalance.max.delay.ms": 0})

    def count(isolation="committed"):
        return len(keys(bootstrap, topic, isolation))

    def has_last_row():
        return f'{{"id":{feed.count - 1}}}' in keys(bootstrap, topic).values()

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
            "database.user": "test", "database.dbname": "postgres", "plugin.name": "pgoutput",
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
                worker.until("the last row", has_last_row)
            worker.until("all rows", lambda: count() >= feed.count)
    rows = sorted(json.loads(it)["id"] for it in keys(bootstrap, topic).values())
    assert rows == list(range(feed.count))
    assert count("uncommitted") > len(rows), "the topic holds no aborted row"
