"""The fixtures of the console's tests. A file may replace `cluster` with its own."""

import re

import pytest

from ..support.cluster import Cluster
from ..support.console.browser import console_tab
from ..support.paths import PROGRAMS
from ..support.processes import Background


@pytest.fixture
def cluster(start):
    return start(Cluster("--metad 1 --segd 3 --router 2"))


@pytest.fixture
def events(cluster):
    """The topic `events`, with two records."""
    cluster.seam("topic create events")
    cluster.seam("produce events", stdin="first\nsecond\n")


@pytest.fixture
def tab(cluster):
    # With a wider scope, Playwright's event loop would keep other tests from using asyncio.
    with console_tab(cluster) as tab:
        yield tab


@pytest.fixture
def other_console(start, cluster):
    """Starts a second console with some flags. Returns its `Background`, which has its `url`."""
    def launch(flags):
        command = f"console --listen 127.0.0.1:0 {flags}".split()
        console = start(Background("console", PROGRAMS / "seam", *command))
        address = re.compile(r"(http\S+)\n")
        console.until("its address", lambda: address.search(console.out.read_text()))
        console.url = address.search(console.out.read_text())[1]
        return console

    return launch
