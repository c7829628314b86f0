"""Counts checks, and runs programs. All relative paths are in the test's folder."""

import contextlib
import functools
import os
import shutil
import signal
import socket
import subprocess
import time
import traceback
import uuid
from collections import Counter
from pathlib import Path

HERE = Path(__file__).resolve().parent
CLIENTS = HERE / "clients"
PROGRAMS = Path(os.environ["PROGRAMS"])
tally = Counter()


def check(claim, holds, evidence=""):
    """Counts and prints one result. The test goes on after a failure."""
    tally[bool(holds)] += 1
    print(f"{'ok' if holds else 'FAILED':7}{claim}" + (f": {evidence}" if evidence else ""))


def run_test(name, test):
    folder = Path(os.environ["LOGS"], name)
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    os.chdir(folder)
    print(f"\n-- {name}, with logs in {folder}")
    began, before = time.monotonic(), tally.copy()
    try:
        test()
        assert tally != before, "it has checked nothing"
    except Exception:
        check("the test runs to its end", False, traceback.format_exc())
    own = tally - before
    return f"{name:42} {time.monotonic() - began:5.0f} s  {own[True]} ok, {own[False]} not"


def run_tests(tests, names):
    """Runs the named tests, or all, each in an empty folder. Returns what `sys.exit` takes."""
    if names == ["--list"]:
        return print("\n".join(tests))
    if unknown := set(names) - set(tests):
        return f"{', '.join(unknown)}: no such test; see --list"
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    print("", *[run_test(name, tests[name]) for name in names or tests], sep="\n")
    print(f"{tally[True]} passed, {tally[False]} failed")
    return 1 if tally[False] else 0


def attempt(*command, stdin="", timeout_s=180, **options):
    return subprocess.run(list(map(str, command)), input=stdin, timeout=timeout_s,
                          capture_output=True, encoding="utf-8", errors="replace", **options)


def run(*command, **options):
    """Runs a program, which must succeed, and returns its standard output."""
    done = attempt(*command, **options)
    assert done.returncode == 0, f"{done.args} failed: {done.stdout[-500:]}{done.stderr[-2000:]}"
    return done.stdout


class Background:
    """A program that writes to NAME.out and NAME.log. The end of `with` kills it."""

    def __init__(self, name, *command, **options):
        self.out, self.log = Path(f"{name}.out"), Path(f"{name}.log")
        with self.out.open("w") as out, self.log.open("w") as log:
            self.process = subprocess.Popen(
                list(map(str, command)), stdin=subprocess.PIPE, stdout=out, stderr=log,
                text=True, bufsize=1, start_new_session=True, **options)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.runs():
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def runs(self):
        return self.process.poll() is None

    def lines(self):
        """Returns the complete lines of its output so far."""
        return self.out.read_text(errors="replace").split("\n")[:-1]

    def until(self, what, condition):
        until(what, lambda: not self.runs() or condition())
        assert self.runs(), f"the program ended before {what}: {self.log.read_text()[-2000:]}"

    def until_ready(self):
        self.until("the line `ready`", lambda: "ready" in self.lines())

    def finish(self):
        """Closes its input, and returns its lines. It must then end with success."""
        self.process.stdin.close()
        assert self.process.wait(180) == 0, self.log.read_text()[-2000:]
        return self.lines()


def until(what, condition, timeout_s=120):
    deadline = time.monotonic() + timeout_s
    while not condition():
        assert time.monotonic() < deadline, f"waited {timeout_s} s for {what}"
        time.sleep(0.2)


@functools.cache
def installed(name):
    return Path(subprocess.check_output([HERE / "install", name], text=True).strip())


def java(*arguments, heap="512m", jars="kafka", level="warn"):
    """Returns the command for a class of the jars or of `compile_java`, or for a source file."""
    return ["java", f"-Xmx{heap}", "-XX:+ExitOnOutOfMemoryError", "-XX:TieredStopAtLevel=1",
            f"-Dorg.slf4j.simpleLogger.defaultLogLevel={level}",
            "-cp", f"{installed(jars)}/lib/*:{Path('classes').resolve()}", *arguments]


def compile_java(source, jars="kafka"):
    run("javac", "-J-XX:TieredStopAtLevel=1", "-proc:none", "-cp", installed(jars) / "lib/*",
        "-d", "classes", source)


@functools.cache
def go_client(name):
    """Builds the program for Sarama or kafka-go, and returns its path."""
    program = Path(os.environ["LOGS"], f"{name}-client")
    run("go", "build", "-o", program, CLIENTS / "verbs.go", CLIENTS / f"{name}.go",
        cwd=installed(name), timeout_s=900)
    return program


def seam(*arguments):
    """Runs `seam` on the cluster of the running test."""
    return run(PROGRAMS / "seam", *arguments)


def kcat_write(bootstrap, topic, text, *flags):
    run("kcat", "-P", "-b", bootstrap, "-t", topic, "-X", "enable.idempotence=true", *flags,
        stdin=text)


def kcat_read(bootstrap, topic, *flags):
    return run("kcat", "-C", "-b", bootstrap, "-t", topic, "-o", "beginning", "-eq", *flags)


def numbers(*bounds):
    return "".join(f"{n}\n" for n in range(*bounds))


def unique(name):
    return f"{name}-{uuid.uuid4().hex[:8]}"


def admin_client(bootstrap):
    # tests/speed uses the rest of this file without that package.
    from confluent_kafka.admin import AdminClient
    return AdminClient({"bootstrap.servers": bootstrap})


def new_topic(bootstrap, name, partitions, settings=None):
    """Creates a topic through the Kafka protocol, and returns its full name."""
    from confluent_kafka.admin import NewTopic
    admin, topic = admin_client(bootstrap), unique(name)
    admin.create_topics([NewTopic(topic, partitions, -1, config=settings or {})])[topic].result(60)
    return topic


def free_port():
    with contextlib.closing(socket.create_server(("127.0.0.1", 0))) as server:
        return server.getsockname()[1]
