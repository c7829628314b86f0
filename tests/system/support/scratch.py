"""Gives a test or a benchmark an empty folder, and removes what a killed one has left running."""

import contextlib
import fcntl
import os
import shutil
import signal
from pathlib import Path
from unittest import mock

from .paths import PROGRAMS
from .processes import attempt

# Each child inherits this variable, which tells our processes from all others on the machine.
OWNER = "SEAM_TEST_FOLDER"


class InUse(RuntimeError):
    """A running test or benchmark has the folder."""


@contextlib.contextmanager
def scratch(folder):
    """Runs the block in the emptied folder. The logs stay, and the environment is restored."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    with locked(folder):
        clean_up(folder)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        try:
            with contextlib.chdir(folder), mock.patch.dict(os.environ, {OWNER: str(folder)}):
                yield folder
        finally:
            clean_up(folder)


@contextlib.contextmanager
def locked(folder):
    with folder.with_name(f".{folder.name}.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise InUse(f"another run uses {folder}: wait until it ends") from None
        yield


def clean_up_after_killed_runs(root):
    """Cleans up each folder below `root` whose processes have outlived their test."""
    for folder in {it for _, it in owned_processes() if it.is_relative_to(root)}:
        with contextlib.suppress(InUse, FileNotFoundError), locked(folder):
            clean_up(folder)


def owned_processes():
    """Yields the id and the folder of each process that a test or a benchmark has started."""
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            for variable in (process / "environ").read_bytes().split(b"\0"):
                name, _, value = os.fsdecode(variable).partition("=")
                if name == OWNER:
                    yield int(process.name), Path(value)


def clean_up(folder):
    """Removes the folder's clusters with their namespaces and mounts, and kills its processes."""
    if not folder.exists():
        return
    for topology in [*folder.glob(".seam/cluster.toml"), *folder.glob("*/.seam/cluster.toml")]:
        # The suites of Rust tests do not build these programs.
        with contextlib.suppress(FileNotFoundError):
            attempt(PROGRAMS / "seam", "dev", "down", "--wipe", "--dir", topology.parent)
    for pid, owner in owned_processes():
        if owner == folder:
            with contextlib.suppress(OSError):
                os.kill(pid, signal.SIGKILL)
