"""Builds the workspace, and turns its Rust tests into parameters for pytest.

`python -m tests.system.support.cargo BUILD...` builds ahead of the tests, with cargo's progress."""

import functools
import json
import os
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

import pytest

from .paths import ROOT, TARGET

FULL = "SEAM_FULL" in os.environ
PROFILE = "release" if FULL else "dev"
# The Rust tests start the programs in this folder.
BIN = TARGET / ("release" if FULL else "debug")
# Each simulator is built alone: its traps and its simulated I/O must not reach the services.
SIM = "-p sim -p model --features sim/simulated,model/traps"
SIM_FULL = "-p sim-full --features simulated"
# These test programs need a cluster or a server, so cargo builds them only by name.
NAMED_TESTS = "--test cluster --test etcd --test s3"
BUILDS = {
    "dev": [f"--profile {PROFILE} --all-targets", f"--profile {PROFILE} {NAMED_TESTS}"],
    "release": ["--release"],
    "sim": [f"--profile sim {SIM} --tests"],
    "sim-full": [f"--profile sim {SIM_FULL} --tests"],
}


@dataclass(frozen=True)
class RustTest:
    name: str
    # The crate's folder, and the name of the test program in it.
    crate: Path
    target: str
    executable: Path

    def param(self, *marks, id=None):
        """Returns this test as a parameter, whose id is by default CRATE/TARGET/MODULE/TEST."""
        id = id or f"{self.crate.relative_to(ROOT)}/{self.target}/{self.name}"
        reads = pytest.mark.reads(self.crate, self.executable)
        return pytest.param(self, id=id.replace("::", "/"), marks=[reads, *marks])

    def run(self, **environment):
        """Runs the test in a process of its own, as `cargo test` would.

        Linux may share the cores among sessions first, and each service of a cluster has one. The
        clients of parallel tests would starve if they shared the session of pytest."""
        output = check(self.executable, "--exact", self.name, "--nocapture", cwd=self.crate,
                       new_session=self.target == "cluster", **environment)
        assert "test result: ok. 1 passed" in output, "the test did not run"


def check(*command, cwd=ROOT, new_session=False, **environment):
    """Runs a command, which must succeed. Returns its output, and keeps it in output.log."""
    environment = os.environ | {key: str(value) for key, value in environment.items()}
    with open("output.log", "a+", errors="replace") as log:
        start = log.tell()
        code = subprocess.call(command, cwd=cwd, env=environment, stdout=log, stderr=log,
                               start_new_session=new_session)
        log.seek(start)
        output = log.read()
    if code:
        pytest.fail(f"{output[-20000:]}\n{' '.join(map(str, command))} exited with {code}",
                    pytrace=False)
    return output


def cargo(line, **environment):
    """Like `check`, for the arguments of cargo."""
    return check("cargo", "--locked", *line.split(), **environment)


@functools.cache
def build(name):
    """Brings one of `BUILDS` up to date, and returns cargo's messages about its test programs."""
    messages = []
    for flags in BUILDS[name]:
        command = f"cargo build --locked --message-format json-render-diagnostics {flags}"
        messages += map(json.loads, subprocess.check_output(command.split(), cwd=ROOT).splitlines())
    tests = {it["executable"]: it for it in messages if it.get("profile", {}).get("test")}
    return [tests[path] for path in sorted(tests)]


def rust_tests(build_name, target=None):
    """Lists the tests of one test program, or those that `cargo test` runs by default."""
    tests = []
    for program in build(build_name):
        name = program["target"]["name"]
        if name == target if target else program["target"]["test"]:
            executable = Path(program["executable"])
            crate = Path(program["manifest_path"]).parent
            listing = subprocess.check_output([executable, "--list", "--format=terse"], text=True)
            tests += [RustTest(line.removesuffix(": test"), crate, name, executable)
                      for line in listing.splitlines()]
    return tests


if __name__ == "__main__":
    for name in dict.fromkeys(sys.argv[1:]):
        print(f"== building: cargo build {BUILDS[name][0]}", flush=True)
        try:
            build(name)
        except subprocess.CalledProcessError as error:
            sys.exit(error.returncode)
