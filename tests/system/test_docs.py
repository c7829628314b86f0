"""Runs the commands that the pages show, and the SDK's examples."""

import os
import re
import warnings

import pytest

from .cluster_tests import READS_PROGRAMS, cluster_tests
from .support.cargo import BIN, PROFILE, cargo, check
from .support.paths import ROOT

pytestmark = READS_PROGRAMS

MARKS_TEST, PAGES_TEST = cluster_tests("docs")
RUNNABLE_BLOCK = re.compile(r"```(?:sh|bash|shell)\n(?! *# Not run by the docs test: )")


def pages():
    yield pytest.param("README.md", marks=[pytest.mark.reads("README.md"), pytest.mark.short])
    for page in sorted(ROOT.glob("docs/**/*.md")):
        if RUNNABLE_BLOCK.search(page.read_text()):
            yield pytest.param(str(page.relative_to(ROOT)), marks=pytest.mark.reads(page))


# The pages start programs on their default ports, so they run one at a time.
@pytest.mark.xdist_group("pages")
@pytest.mark.needs(*["ip", "nft"] if os.geteuid() == 0 else [])
@pytest.mark.reads(PAGES_TEST.values[0].executable)
@pytest.mark.parametrize("page", list(pages()))
def test_the_commands_work(page):
    if os.geteuid() != 0 and "# Needs root" in (ROOT / page).read_text():
        warnings.warn(f"only root runs the blocks of {page} that say '# Needs root'", stacklevel=1)
    PAGES_TEST.values[0].run(SEAM_PAGE=page)


@pytest.mark.short
@pytest.mark.parametrize("test", [MARKS_TEST])
def test_the_runner_of_commands(test):
    test.run()


@pytest.mark.short
@pytest.mark.reads("client-sdk", "README.md", "docs/guides")
def test_the_examples_of_the_sdk_work(folder, request):
    os.environ.update(SEAM_DEV_DIR=f"{folder}/.seam", SEAM_CONFIG=f"{folder}/.seam/client.toml")
    request.addfinalizer(lambda: check(BIN / "seam", "dev", "down", "--wipe"))
    check(BIN / "seam", *"dev up --metad 1 --segd 4 --router 1 --any-kafka-port".split())
    for example in ["produce", "consume", "group", "exactly_once"]:
        check(BIN / "examples" / example)
    # The examples in the documentation run one at a time, because some change the cluster's nodes.
    output = cargo(f"test --no-fail-fast --profile {PROFILE} --doc",
                   SEAM_EXAMPLES=os.environ["SEAM_CONFIG"], RUST_TEST_THREADS=1)
    assert re.search(r"ok\. [1-9]\d* passed", output), "no example ran"
    assert not re.search(r" [1-9]\d* ignored", output), "an example is ignored"
