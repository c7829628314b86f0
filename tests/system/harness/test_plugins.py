"""Runs pytest on sample_suite.py, to try `--resume`, `--short` and `--sample`."""

import contextlib
import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from ..plugins.resume import sources
from ..support.paths import ROOT, SUPPORT
from ..support.processes import attempt
from ..support.scratch import OWNER, scratch

SUITE = Path(__file__).with_name("sample_suite.py")
ALL = {"short", "page", "plain", "slow"}
pytestmark = [pytest.mark.short, pytest.mark.reads(SUITE)]


@pytest.fixture
def ran(folder, fake_build):
    """Runs the suite, expects an exit code, and returns the names of the tests that have begun."""
    os.environ.update(CARGO_TARGET_DIR=str(folder), PROGRAMS=str(fake_build("programs")))
    Path("page").touch()

    def run(flags, code=0, **variables):
        Path("ran").write_text("")
        done = attempt(sys.executable, "-m", "pytest", "-pno:cacheprovider", SUITE, *flags.split(),
                       cwd=ROOT, env=os.environ | variables)
        assert done.returncode == code, done.stdout + done.stderr
        return set(Path("ran").read_text().split())

    return run


def test_a_killed_run_repeats_only_the_test_that_it_was_running(ran):
    assert ran("--resume", code=-9, KILL="plain") == {"short", "page", "plain"}
    assert ran("--resume -n 2") == {"plain", "slow"}
    assert ran("--resume -n 2") == set()
    assert ran("") == ALL


def test_a_failed_test_runs_again(ran):
    assert ran("--resume", code=1, FAIL="", FAIL_TEARDOWN="slow") == ALL
    assert ran("--resume") == {"short", "slow"}


def test_a_failure_revokes_an_earlier_pass(ran):
    assert ran("--resume") == ALL
    assert ran("-k short", code=1, FAIL="") == {"short"}
    assert ran("--resume") == {"short"}


def test_a_pass_does_not_count_if_an_input_changed_during_the_run(ran):
    assert ran("--resume", EDIT="") == ALL
    Path("page").write_text("")
    assert ran("--resume") == {"page"}


def test_a_result_counts_only_for_the_same_inputs(ran):
    assert ran("--resume", ONLY="a part") == ALL
    assert ran("--resume") == ALL
    Path("page").write_text("changed")
    assert ran("--resume") == {"page"}
    Path("programs/segd").write_text("changed")
    assert ran("--resume") == ALL


def test_a_result_counts_only_for_the_same_packages(ran, fake_build):
    dist = fake_build("dist")
    assert ran("--resume", DIST=str(dist)) == ALL
    (dist / "seam").write_text("changed")
    assert ran("--resume", DIST=str(dist)) == ALL


def test_the_inputs_include_indirect_imports_and_fixtures():
    files = sources(sys.modules[__name__])
    assert {SUITE.with_name("conftest.py"), SUPPORT / "needs.py", SUPPORT / "install"} <= files
    assert SUPPORT / "bucket/store.py" not in files


def test_a_run_that_matches_no_test_fails(ran):
    ran("--resume -k nothing", code=pytest.ExitCode.NO_TESTS_COLLECTED)


def test_the_sample_takes_quick_tests_that_short_omits(ran):
    assert ran("--short") == {"short"}
    assert ran("--sample 9") == {"page", "plain"}
    sample = ran("--sample 1")
    assert len(sample) == 1
    assert ran("--short --sample 1 -n 2") == {"short", *sample}


@pytest.mark.parametrize("name", [
    "tests/system/harness/test_plugins.py::test_a_failed_test_runs_again",
    "harness::test_plugins.py/test_a_failed_test_runs_again",
], ids=["as-listed", "with-colons-for-slashes"])
def test_a_printed_name_chooses_its_test(name):
    """Regression: `-k` found no test by a line of `--list`, or by the path that cargo prints."""
    listed = attempt(sys.executable, "-m", "pytest", "-pno:cacheprovider", "--collect-only", "-q",
                     __file__, "-k", name, cwd=ROOT).stdout
    assert re.findall("::(.*)", listed) == ["test_a_failed_test_runs_again"]


def test_a_second_run_leaves_the_folder_of_a_running_one_alone(folder):
    Path("log").touch()
    with pytest.raises(RuntimeError, match="another run uses"), scratch(folder):
        pass
    assert Path("log").exists()


def test_a_test_ends_only_the_processes_of_its_killed_predecessor(folder):
    (folder / "test").mkdir()
    own, other = (subprocess.Popen(["sleep", "600"], env=os.environ | {OWNER: str(folder / it)})
                  for it in ["test", "test-2"])
    try:
        with scratch(folder / "test"):
            assert own.wait(60) == -9
        assert other.poll() is None
    finally:
        for process in [own, other]:
            process.kill()
            process.wait()


def test_a_run_ends_what_a_killed_run_has_left_of_other_tests(folder, ran):
    """Regression: the clusters of killed tests ran on until these tests started again."""
    def sleeper(owner):
        owner.mkdir(parents=True, exist_ok=True)
        return subprocess.Popen(["sleep", "600"], env=os.environ | {OWNER: str(owner)})

    with scratch(folder / "verify/running") as running:
        left, *others = map(sleeper, [folder / "verify/killed", running, folder / "elsewhere"])
        try:
            with contextlib.chdir(folder):
                ran("--short")
            assert left.wait(60) == -9
            assert [it.poll() for it in others] == [None, None]
        finally:
            for process in [left, *others]:
                process.kill()
                process.wait()


@pytest.mark.reads("deploy/verify", ".github", "tests/system")
def test_the_release_and_the_workflows_have_every_suite():
    files = (it.relative_to(SUPPORT.parent) for it in SUPPORT.parent.glob("**/test_*.py"))
    suites = {it.parts[0].removeprefix("test_").removesuffix(".py").replace("_", "-")
              for it in files}
    listing = attempt(ROOT / "deploy/verify", "--list").stdout
    assert set(re.findall(r"(?m)^([a-z-]+) +\d", listing)) == suites
    jobs = yaml.safe_load((ROOT / ".github/workflows/scheduled.yml").read_text())["jobs"]
    scheduled = " ".join(jobs["suites"]["strategy"]["matrix"]["suites"]).split()
    assert suites - set(scheduled) == {"default", "lint", "harness", "etcd"}
