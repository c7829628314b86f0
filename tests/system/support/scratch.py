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


@contextlib.contextmanager
def scratch(folder):
    """Runs the block in the emptied folder. The logs stay, and the environment is restored."""
    folder.parent.mkdir(parents=True, exist_ok=True)
    with folder.with_name(f".{folder.name}.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise RuntimeError(f"another run uses {folder}: wait until it ends") from None
        clean_up(folder)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        try:
            with contextlib.chdir(folder), mock.patch.dict(os.environ, {OWNER: str(folder)}):
                yield folder
        finally:
            clean_up(folder)


def clean_up(folder):
    """Removes the folder's clusters with their namespaces and mounts, and kills its processes."""
    if not folder.exists():
        return
    for topology in [*folder.glob(".seam/cluster.toml"), *folder.glob("*/.seam/cluster.toml")]:
        # The suites of Rust tests do not build these programs.
        with contextlib.suppress(FileNotFoundError):
            attempt(PROGRAMS / "seam", "dev", "down", "--wipe", "--dir", topology.parent)
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if f"{OWNER}={folder}".encode() in (process / "environ").read_bytes().split(b"\0"):
                os.kill(int(process.name), signal.SIGKILL)
