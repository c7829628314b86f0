"""Calls the bash functions in tests/ship. Its lib.sh says what a script defines and gets."""

import csv
import fcntl
import functools
import os
import re
import shutil
import subprocess
from pathlib import Path

from .paths import PROGRAMS, ROOT, TARGET
from .processes import run
from .scratch import OWNER, clean_up

SCRIPTS = ROOT / "tests/ship"
FOLDER = TARGET / "ship"
WORK = FOLDER / "work"
WITHOUT_RELEASE = ("harness", "watch")


def bodies(script):
    """Returns the source of each test of a script, by its name without `test_`."""
    pattern = r"^test_(\w+)\(\) \{( [^\n]*|.*?^\})"
    return dict(re.findall(pattern, (SCRIPTS / script).read_text(), re.M | re.S))


class Ship:
    """Owns the one test bed and the scripts' folder. Logs go to the current directory.

    `dist` may name a ready output of deploy/release. With `keep`, the test bed stays at the end."""

    def __init__(self, dist=None, keep=False):
        self.dist = dist
        self.keep = keep

    def __enter__(self):
        FOLDER.mkdir(parents=True, exist_ok=True)
        self.lock = (FOLDER / "lock").open("w")
        fcntl.flock(self.lock, fcntl.LOCK_EX)
        tear_down()
        return self

    def __exit__(self, *_):
        with self.lock:
            if not self.keep:
                tear_down()

    @functools.cached_property
    def release(self):
        """The variables that lead a script to the release, and to the programs of its tarball."""
        programs = emptied(FOLDER / "programs")
        if self.dist:
            dist = ROOT / self.dist
        else:
            dist = emptied(FOLDER / "dist")
            run(ROOT / "deploy/release", "--programs", PROGRAMS, "--out", dist, timeout_s=1800)
        checked = run("sha256sum", "--check", "SHA256SUMS", cwd=dist)
        (tarball,) = re.findall(r"\S+\.tar\.gz", checked)
        run("tar", "-xf", dist / tarball, "-C", programs, "--strip-components", 1)
        return {"DIST": dist, "PROGRAMS": programs}

    def prepare(self, script):
        """Makes the script the current one. Its `setup` serves its tests until one fails."""
        self.script = SCRIPTS / script
        self.ready = WORK / f"{script}.ready"
        # What a test starts may outlive it, such as a machine that it has booted again.
        self.variables = {OWNER: WORK, "WORK": WORK, "PROGRAMS": PROGRAMS}
        if script not in WITHOUT_RELEASE:
            self.variables |= self.release
        if not self.ready.exists():
            tear_down()
            if "\nsetup() {" in self.script.read_text():
                self.call("setup")
                self.ready.touch()

    def run(self, test):
        """Runs a test of the current script, and returns the arguments of each `report`."""
        times = WORK / "times.csv"
        times.write_text("")
        try:
            self.call("run_test", test)
        except BaseException:
            self.ready.unlink(missing_ok=True)
            raise
        return list(csv.reader(times.read_text().splitlines()))

    def call(self, *function):
        log = Path(f"{self.script.name}-{function[-1]}.log").resolve()
        with log.open("a") as output:
            bash = functools.partial(subprocess.call, env=os.environ | self.variables,
                                     stdin=subprocess.DEVNULL, stdout=output, stderr=output)
            if bash([self.script, *function]) != 0:
                last_lines = log.read_text(errors="replace").splitlines()[-20:]
                bash(["timeout", "120", self.script, "explain"])
                raise AssertionError("\n".join([*last_lines, f"The log is {log}"]))


def tear_down():
    """Ends all that the scripts have started, also in a run that was killed."""
    clean_up(WORK)
    if (WORK / "bed").exists():
        run(SCRIPTS / "testbed", "down", cwd=ROOT)
    emptied(WORK)


def emptied(folder):
    if folder.exists():
        shutil.rmtree(folder)
    folder.mkdir()
    return folder
