"""Gives a test or a benchmark an empty folder, and removes what a killed one has left running."""

import contextlib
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
    clean_up(folder)
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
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
