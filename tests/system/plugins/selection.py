"""Chooses the tests of a printed name, `--short` and `--sample`, and counts those left out."""

import hashlib
from collections import Counter

import pytest

from ..support.needs import NEEDS
from ..support.processes import run

# CI has these anyway, so a test that needs only them can be in its sample.
CHEAP_NEEDS = {"etcd", "ip", "kafkajs", "kcat", "minio", "nft", "openssl", "root"}
LEFT_OUT = pytest.StashKey[Counter]()


def pytest_addoption(parser):
    parser.addoption("--short", action="store_true", help="run the tests that CI always runs")
    parser.addoption("--sample", type=int, default=0, metavar="COUNT",
                     help="run this many of the tests that --short omits; the commit chooses them")


def pytest_configure(config):
    config.stash[LEFT_OUT] = Counter()
    if config.option.sample < 0:
        raise pytest.UsageError("--sample takes the number of tests to run")
    for name in NEEDS:
        config.addinivalue_line("markers", f"{name}: each test with needs({name!r}) has this")


def needs(item):
    return [name for marker in item.iter_markers("needs") for name in marker.args]


def pytest_itemcollected(item):
    """Lets `-m 'not root'` select by a need, and refuses a need that does not exist."""
    for name in needs(item):
        item.add_marker(name)


@pytest.hookimpl(tryfirst=True, specname="pytest_collection_modifyitems")
def pytest_choose_by_printed_name(config, items):
    """Lets `-k` take a line of `--list`, or a name that cargo prints. Neither is an expression."""
    if "::" in config.option.keyword:
        wanted = config.option.keyword.replace("::", "/")
        config.option.keyword = ""
        keep(config, items, lambda it: wanted in it.nodeid.replace("::", "/"))


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config, items):
    if not (config.option.short or config.option.sample):
        return
    chosen = {it for it in items if config.option.short and it.get_closest_marker("short")}
    if config.option.sample:
        commit = run("git", "rev-parse", "HEAD", cwd=config.rootpath)
        candidates = [it for it in items if set(needs(it)) <= CHEAP_NEEDS
                      and not any(map(it.get_closest_marker, ["short", "slow"]))]
        candidates.sort(key=lambda it: hashlib.sha256((commit + it.name).encode()).digest())
        chosen.update(candidates[:config.option.sample])
    for suite in sorted(set(map(suite_of, items)) - set(map(suite_of, chosen))):
        keep(config, items, lambda it, suite=suite: suite_of(it) != suite,
             f"are the whole suite {suite}, from which this run takes none")
    keep(config, items, chosen.__contains__, "run only without --short and --sample")


def suite_of(item):
    return item.module.__name__.split(".")[2].removeprefix("test_").replace("_", "-")


def keep(config, items, is_wanted, reason=None):
    """Deselects the other items. With `reason`, a sentence that ends in it counts them."""
    dropped = [it for it in items if not is_wanted(it)]
    items[:] = filter(is_wanted, items)
    config.hook.pytest_deselected(items=dropped)
    if reason:
        config.stash[LEFT_OUT][reason] = len(dropped)
    # With several workers, only they collect tests, and only their controller prints.
    if hasattr(config, "workeroutput"):
        config.workeroutput["left_out"] = dict(config.stash[LEFT_OUT])


def pytest_testnodedown(node):
    node.config.stash[LEFT_OUT] |= Counter(getattr(node, "workeroutput", {}).get("left_out", {}))


def pytest_terminal_summary(config, terminalreporter, exitstatus):
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and not +config.stash[LEFT_OUT]:
        terminalreporter.line("No test matches. `deploy/verify --list SUITE` lists their names.")
    for reason, count in (+config.stash[LEFT_OUT]).items():
        terminalreporter.line(f"{count} tests {reason}.")
