"""The fixtures of all suites."""

import contextlib
import re

import pytest

from .support.cluster import Cluster
from .support.needs import provide
from .support.paths import TARGET
from .support.scratch import clean_up_after_killed_runs, scratch


def pytest_collection_finish():
    """Ends the clusters of a killed run, which would take the cores until their tests run again."""
    clean_up_after_killed_runs(TARGET / "verify")


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item):
    for marker in item.iter_markers("needs"):
        for name in marker.args:
            provide(name)


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Saves a failure at once, because pytest shows it only when the whole run has ended."""
    report = yield
    if report.failed:
        logs_of(item).mkdir(parents=True, exist_ok=True)
        (logs_of(item) / f"failed-{report.when}.txt").write_text(
            f"{report.longreprtext}\n{report.capstdout}{report.capstderr}")
    return report


def logs_of(item):
    file = item.path.relative_to(item.config.rootpath / "tests/system").with_suffix("")
    return TARGET / "verify" / file / re.sub(r"[^\w.-]+", "-", item.name).strip("-")


@pytest.fixture(autouse=True)
def folder(request):
    """The test's working directory, which keeps its logs: target/verify/FILE/TEST."""
    with scratch(logs_of(request.node)) as path:
        print(f"The logs are in {path}")
        yield path


@pytest.fixture
def start(folder):
    """Enters a context manager, such as a `Cluster`, until the end of the test."""
    with contextlib.ExitStack() as stack:
        yield stack.enter_context


@pytest.fixture
def cluster(start):
    """A local cluster with the default settings."""
    return start(Cluster())
