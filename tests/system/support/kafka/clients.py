"""Starts Kafka's clients. The folder `clients` has the programs that use their libraries."""

import uuid
from pathlib import Path

from confluent_kafka.admin import AdminClient, NewTopic

from ..needs import installed
from ..paths import SUPPORT
from ..processes import run

CLIENTS = SUPPORT / "clients"


def java(*arguments, heap="512m", jars="kafka", level="warn"):
    """Returns the command for a class of the jars or of `compile_java`, or for a source file."""
    return ["java", f"-Xmx{heap}", "-XX:+ExitOnOutOfMemoryError", "-XX:TieredStopAtLevel=1",
            f"-Dorg.slf4j.simpleLogger.defaultLogLevel={level}",
            "-cp", f"{installed(jars)}/lib/*:{Path('classes').resolve()}", *arguments]


def compile_java(source, jars="kafka"):
    run("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", installed(jars) / "lib/*",
        "-d", "classes", source)


def go_client(name):
    """Builds the program for Sarama or kafka-go, and returns its path."""
    program = Path(f"{name}-client").resolve()
    if not program.exists():
        run("go", "build", "-o", program, CLIENTS / "verbs.go", CLIENTS / f"{name}.go",
            cwd=installed(name), timeout_s=900)
    return program


def kcat(bootstrap, topic, *flags, stdin=""):
    # Without -E, kcat ends if it loses its last router before it has dialed another one again.
    return run("kcat", "-E", "-b", bootstrap, "-t", topic, *flags, stdin=stdin)


def kcat_write(bootstrap, topic, text, *flags):
    kcat(bootstrap, topic, "-P", "-X", "enable.idempotence=true", *flags, stdin=text)


def kcat_read(bootstrap, topic, *flags):
    return kcat(bootstrap, topic, "-C", "-o", "beginning", "-eq", "-m60", *flags)


def numbers(*bounds):
    return "".join(f"{n}\n" for n in range(*bounds))


def unique(name):
    return f"{name}-{uuid.uuid4().hex[:8]}"


def admin_client(bootstrap):
    return AdminClient({"bootstrap.servers": bootstrap})


def leaders(bootstrap, topic):
    """Returns the id of each partition's leader."""
    admin = admin_client(bootstrap)
    partitions = admin.list_topics(topic, timeout=60).topics[topic].partitions
    return tuple(partitions[n].leader for n in sorted(partitions))


def new_topic(bootstrap, name, partitions, settings=None):
    """Creates a topic through the Kafka protocol, and returns its full name."""
    admin, topic = admin_client(bootstrap), unique(name)
    admin.create_topics([NewTopic(topic, partitions, -1, config=settings or {})])[topic].result(60)
    return topic
