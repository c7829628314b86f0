"""Runs programs, and waits for conditions. All relative paths are in the test's folder."""

import contextlib
import os
import signal
import socket
import subprocess
import time
from pathlib import Path

from .paths import PROGRAMS


def attempt(*command, stdin="", timeout_s=180, **options):
    # Linux may share the CPUs among sessions first, and each service has one. In a common session,
    # the clients of all tests together would get only the share of one service.
    return subprocess.run(list(map(str, command)), input=stdin, timeout=timeout_s,
                          capture_output=True, encoding="utf-8", errors="replace",
                          start_new_session=True, **options)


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

    def until(self, what, condition, timeout_s=600):
        """On a busy machine, Flink and Connect take over two minutes to start."""
        until(what, lambda: not self.runs() or condition(), timeout_s)
        assert self.runs(), f"the program ended before {what}: {self.log.read_text()[-2000:]}"

    def until_ready(self):
        self.until("the line `ready`", lambda: "ready" in self.lines())

    def finish(self):
        """Closes its input, and returns its lines. It must then end with success."""
        self.process.stdin.close()
        assert self.process.wait(180) == 0, self.log.read_text()[-2000:]
        return self.lines()


def until(what, condition, timeout_s=120):
    """Waits until the condition returns something true, and returns that."""
    deadline = time.monotonic() + timeout_s
    while not (found := condition()):
        assert time.monotonic() < deadline, f"waited {timeout_s} s for {what}"
        time.sleep(0.2)
    return found


def seam(*arguments):
    """Runs `seam` on the cluster of the running test."""
    return run(PROGRAMS / "seam", *arguments)


def free_port():
    with contextlib.closing(socket.create_server(("127.0.0.1", 0))) as server:
        return server.getsockname()[1]
