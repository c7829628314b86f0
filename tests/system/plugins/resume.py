"""Records each test that passes under `--resume`, and omits it until one of its inputs changes.

The inputs are the programs, the Python files that the test imports, the other files of its suite
and of `support`, what its markers `reads` name, and the variables that change what tests do."""

import ast
import contextlib
import functools
import hashlib
import os
import sys
from importlib.util import resolve_name
from pathlib import Path

import pytest

from ..support.paths import PROGRAM_NAMES, PROGRAMS, ROOT, SUPPORT, TARGET
from ..support.processes import run
from .selection import LEFT_OUT, keep

PASSED = TARGET / "verify/passed"
VARIABLES = ("SEAM_", "PROPTEST_", "BOOTSTRAP", "DIST", "ONLY", "SEEDS")
# These name folders with programs or packages.
FOLDER_VARIABLES = ("DIST", "SEAM_EARLIER_DIR", "SEAM_PROGRAMS")
PASSED_EARLIER = "passed earlier with the same programs and files"
RECORD = pytest.StashKey[Path]()
# For each hashed file or folder, this has the modification times of its files at that moment.
HASHED = {}


def pytest_addoption(parser):
    parser.addoption("--resume", action="store_true",
                     help="omit the tests that have passed with the same programs and files")


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config, items):
    yield
    if config.option.resume:
        PASSED.mkdir(parents=True, exist_ok=True)
        for item in items:
            item.stash[RECORD] = PASSED / key(item)
        keep(config, items, lambda it: not it.stash[RECORD].exists(), PASSED_EARLIER)


def pytest_sessionfinish(session, exitstatus):
    """Lets a run succeed if no test is left because all have passed."""
    if (exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED
            and session.config.stash[LEFT_OUT][PASSED_EARLIER]):
        session.exitstatus = pytest.ExitCode.OK


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    report = yield
    if report.failed:
        forget(item)
    if RECORD in item.stash and not item.config.option.setuponly:
        if not report.passed:
            del item.stash[RECORD]
        elif report.when == "teardown" and not any(map(has_changed, input_paths(item))):
            item.stash[RECORD].write_text(f"{item.nodeid}\n")
    return report


def forget(item):
    for record in PASSED.glob("*"):
        with contextlib.suppress(FileNotFoundError):
            if record.read_text() == f"{item.nodeid}\n":
                record.unlink()


@functools.cache
def input_paths(item):
    paths = {ROOT / path for marker in item.iter_markers("reads") for path in marker.args}
    assert all(map(Path.exists, paths)), f"{item.name} reads a file that is missing: {paths}"
    paths |= {PROGRAMS / name for name in PROGRAM_NAMES}
    paths |= sources(item.module)
    for folder in filter(None, map(os.environ.get, FOLDER_VARIABLES)):
        paths |= set(filter(Path.is_file, (ROOT / folder).iterdir()))
    return paths


def key(item):
    files = sorted((it.name, digest(it)) for it in input_paths(item))
    variables = sorted(it for it in os.environ.items() if it[0].startswith(VARIABLES))
    # Some tests check more as root.
    inputs = [item.module.__name__, item.name, os.geteuid(), variables, files]
    return hashlib.sha256(repr(inputs).encode()).hexdigest()


@functools.cache
def sources(module):
    """Returns the files that a module of tests consists of."""
    files = {SUPPORT.parent / "requirements.txt", ROOT / "pyproject.toml"}
    for folder in {SUPPORT, Path(module.__file__).parent} - {SUPPORT.parent}:
        files |= {it for it in tracked(folder) if it.suffix != ".py"}
    names = [module.__name__, f"{module.__package__}.conftest", "tests.system.conftest"]
    while names:
        module = sys.modules.get(names.pop())
        path = Path(getattr(module, "__file__", None) or "")
        if path.is_relative_to(ROOT / "tests") and path not in files:
            files.add(path)
            names += imports(path, module.__package__)
    return files


def imports(path, package):
    for node in ast.walk(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            yield from (it.name for it in node.names)
        elif isinstance(node, ast.ImportFrom):
            base = resolve_name("." * node.level + (node.module or ""), package)
            yield from [base, *(f"{base}.{it.name}" for it in node.names)]


def tracked(folder):
    names = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=folder)
    return sorted(it for name in names.split("\0") if (it := folder / name).is_file())


def modified_ns(file):
    with contextlib.suppress(FileNotFoundError):
        return os.stat(file).st_mtime_ns


def has_changed(path):
    """Returns whether somebody has edited or rebuilt an input since this run hashed it."""
    return any(modified_ns(file) != then for file, then in HASHED[path].items())


@functools.cache
def digest(path):
    HASHED[path] = {it: modified_ns(it) for it in (tracked(path) if path.is_dir() else [path])}
    if path.is_dir():
        files = [(it.relative_to(path), digest(it)) for it in HASHED[path]]
        return hashlib.sha256(repr(files).encode()).hexdigest()
    if not path.exists():
        return "missing"
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()
