"""Runs the commands that the pages show, and the SDK's examples."""

import os
import re
import urllib.error
import urllib.request
import warnings

import pytest

from .cluster_tests import READS_PROGRAMS, cluster_tests
from .support.cargo import BIN, PROFILE, cargo, check
from .support.paths import ROOT
from .support.processes import Background, run, until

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


@pytest.fixture
def example_cluster(folder, request):
    os.environ.update(SEAM_DEV_DIR=f"{folder}/.seam", SEAM_CONFIG=f"{folder}/.seam/client.toml")
    request.addfinalizer(lambda: check(BIN / "seam", "dev", "down", "--wipe"))
    check(BIN / "seam", *"dev up --metad 1 --segd 4 --router 1 --any-kafka-port".split())
    check(BIN / "examples" / "produce")


def values_in(topic):
    return run(BIN / "seam", "consume", topic).splitlines()


def add_orders(numbers):
    run(BIN / "seam", "produce", "example-orders", stdin="".join(f"{it}\n" for it in numbers))


def stop(program):
    program.process.terminate()
    return program.finish()


@pytest.mark.reads("client-sdk")
@pytest.mark.usefixtures("example_cluster")
def test_the_web_service_stores_an_order_before_it_answers():
    with Background("web", BIN / "examples" / "web_service", "127.0.0.1:0") as service:
        service.until("its address", service.lines)
        url = f"http://{service.lines()[0].split()[-1]}/orders/customer-1"
        post = urllib.request.build_opener(urllib.request.ProxyHandler({})).open
        assert post(url, b"two apples").status == 201
        assert "two apples" in values_in("example-orders")
        with pytest.raises(urllib.error.HTTPError, match="413"):
            post(url, bytes(1_500_000))
        stop(service)


@pytest.mark.reads("client-sdk")
@pytest.mark.usefixtures("example_cluster")
def test_a_worker_that_gets_sigterm_repeats_and_skips_nothing():
    add_orders(range(300))
    orders = sorted(f"shipped {it}" for it in values_in("example-orders"))
    with Background("first", BIN / "examples" / "worker") as first:
        first.until("some orders", lambda: len(first.lines()) >= 5)
        shipped = stop(first)
    with Background("second", BIN / "examples" / "worker") as second:
        second.until("the other orders", lambda: len(shipped + second.lines()) >= len(orders))
        assert sorted(shipped + stop(second)) == orders


@pytest.mark.reads("client-sdk")
@pytest.mark.usefixtures("example_cluster")
def test_exactly_once_reads_on_behind_deleted_records():
    check(BIN / "examples" / "exactly_once")
    for index in "01":
        run(BIN / "seam", "produce", "example-orders", "--range", index, stdin="gone\n" * 20)
        run(BIN / "seam", *"topic delete-records example-orders --before 20 --yes".split(),
            "--range", index)
    add_orders(["last"])
    check(BIN / "examples" / "exactly_once")
    until("its copy", lambda: "LAST" in values_in("example-capitals"))


@pytest.mark.reads("client-sdk")
@pytest.mark.usefixtures("example_cluster")
def test_a_transactional_worker_copies_each_order():
    """The suite `cluster` runs three of them under faults."""
    run(BIN / "seam", "topic", "create", "example-shouts")
    shouts = sorted(it.upper() for it in values_in("example-orders"))
    with Background("worker", BIN / "examples" / "exactly_once_group", "only") as worker:
        worker.until("all copies", lambda: sorted(values_in("example-shouts")) == shouts)


@pytest.mark.short
@pytest.mark.reads("client-sdk", "README.md", "docs/guides")
@pytest.mark.usefixtures("example_cluster")
def test_the_examples_of_the_sdk_work():
    for example in ["consume", "group", "exactly_once"]:
        check(BIN / "examples" / example)
    # The examples in the documentation run one at a time, because some change the cluster's nodes.
    output = cargo(f"test --no-fail-fast --profile {PROFILE} --doc",
                   SEAM_EXAMPLES=os.environ["SEAM_CONFIG"], RUST_TEST_THREADS=1)
    assert re.search(r"ok\. [1-9]\d* passed", output), "no example ran"
    assert not re.search(r" [1-9]\d* ignored", output), "an example is ignored"
