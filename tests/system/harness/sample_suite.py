"""The suite that test_plugins.py runs. Each test notes its name, and fails or dies on request."""

import os
import signal
from pathlib import Path

import pytest

FOLDER = Path(os.environ["CARGO_TARGET_DIR"])


@pytest.fixture(autouse=True)
def noted(request):
    name = request.node.name.removeprefix("test_")
    with (FOLDER / "ran").open("a") as ran:
        print(name, file=ran)
    if name == os.environ.get("KILL"):
        os.kill(os.getpid(), signal.SIGKILL)
    yield
    assert name != os.environ.get("FAIL_TEARDOWN")


@pytest.mark.short
def test_short():
    assert "FAIL" not in os.environ


@pytest.mark.reads(FOLDER / "page")
def test_page():
    if "EDIT" in os.environ:
        (FOLDER / "page").write_text("edited")


def test_plain():
    pass


@pytest.mark.slow
def test_slow():
    pass
