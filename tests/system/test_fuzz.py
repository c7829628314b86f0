"""The parsers of clients' bytes, under libFuzzer.

SEAM_FUZZ_S sets the seconds for each target. target/fuzz/TARGET keeps the corpus, and any input
that failed. To replay such an input, give its path to the target's program.
"""

import fcntl
import os
import re
import shutil
import tomllib
from pathlib import Path

import pytest

from .support.paths import ROOT, TARGET
from .support.processes import Background, run

CRATE = ROOT / "tests/fuzz"
OUT = TARGET / "fuzz"
TARGETS = [program["name"] for program in tomllib.loads((CRATE / "Cargo.toml").read_text())["bin"]]
SECONDS = int(os.environ.get("SEAM_FUZZ_S") or 240)
COVERAGE = ["level=4", "inline-8bit-counters", "pc-table", "trace-compares"]
RUSTFLAGS = ["--cfg fuzzing", "-Cpasses=sancov-module",
             *(f"-Cllvm-args=-sanitizer-coverage-{option}" for option in COVERAGE)]
# A decoder that reserves what its input claims must fail, even if it never touches the memory.
ADDRESS_SPACE_BYTES = 512 << 20

pytestmark = pytest.mark.reads(CRATE, "proto", "router/kafka-core", "router/token", "Cargo.lock")


def cargo(line, **environment):
    """Runs cargo in the fuzzer's crate, while no other worker does."""
    OUT.mkdir(parents=True, exist_ok=True)
    with (OUT / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        # The fuzzer must get the versions that the programs ship.
        shutil.copy(ROOT / "Cargo.lock", CRATE)
        run("cargo", *line.split(), "--target-dir", OUT, cwd=CRATE, env=os.environ | environment,
            timeout_s=7200)


@pytest.fixture(scope="session")
def fuzzers():
    """The folder with the program of each target."""
    host = run("rustc", "--print", "host-tuple").strip()
    cargo(f"build --release --target {host}", RUSTFLAGS=" ".join(RUSTFLAGS))
    return OUT / host / "release"


@pytest.fixture
def golden(folder):
    """A folder of seeds: each recorded value of a format that clients send."""
    text = "".join(path.read_text() for path in ROOT.glob("proto/*/tests/golden/*.hex"))
    values = re.findall(r"^(?:ToRouter|Hello|AdminRequest|GroupEntry) .*\n((?: .*\n)+)", text, re.M)
    assert values, "the golden files have moved, or have another form"
    seeds = Path("golden")
    seeds.mkdir()
    for number, value in enumerate(values):
        (seeds / str(number)).write_bytes(bytes.fromhex(value))
    return seeds


@pytest.mark.short
def test_the_targets_compile():
    """They lie outside the workspace, so no other build notices when an API changes under them."""
    cargo("check --no-default-features")


@pytest.mark.slow
@pytest.mark.needs("cargo", "c++")
@pytest.mark.timeout(SECONDS + 600)
@pytest.mark.parametrize("target", TARGETS)
def test_no_input_breaks_the_parser(fuzzers, golden, target):
    corpus = OUT / target / "corpus"
    corpus.mkdir(parents=True, exist_ok=True)
    with Background(target, "prlimit", f"--as={ADDRESS_SPACE_BYTES}", fuzzers / target,
                    f"-max_total_time={SECONDS}", "-timeout=60",
                    f"-artifact_prefix={OUT / target}/", corpus, CRATE / "seeds", golden) as fuzzer:
        assert fuzzer.process.wait() == 0, fuzzer.log.read_text(errors="replace")[-4000:]
