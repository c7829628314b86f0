"""When deploy/bench reports a miss, and when it fails."""

import json
import math
import os
import random
import sys
from pathlib import Path

import pytest

from loadgen.bench.harness import HIGHER, LOWER, Figure
from loadgen.bench.harness.arguments import parse
from loadgen.bench.harness.definition import discover
from loadgen.bench.harness.figures import Series
from loadgen.bench.harness.pairing import EARLIER, THIS, collect
from loadgen.bench.harness.prices import price

from ..support.needs import NEEDS
from ..support.paths import ROOT
from ..support.processes import attempt

pytestmark = [pytest.mark.short, pytest.mark.reads("loadgen/bench", "tests/system/harness")]

COMMAND = f"""import sys, {__package__}.sample_benchmark
from loadgen.bench.harness import __main__, definition
sys.exit(__main__.main(definition.REGISTRY, sys.argv[1:]))"""


@pytest.mark.parametrize(("rate", "flags", "code", "says"), [
    ("200", "", 0, "2 met, 0 missed"),
    ("99", "", 0, "MISS"),
    ("200", "--fault record", 1, "a record is missing"),
    ("200", "--fault roll", 1, "ROLL FELT"),
    ("200", "--against 300", 1, "REGRESSION"),
    ("600", "--against 300", 0, "earlier build"),
])
def test_the_command(folder, fake_build, rate, flags, code, says):
    fake_build("300")
    os.environ.update(CARGO_TARGET_DIR=str(folder), CALLER=str(folder),
                      PROGRAMS=str(fake_build(rate)))
    done = attempt(sys.executable, "-c", COMMAND, "sample", *flags.split(), cwd=ROOT)
    assert says in done.stdout + done.stderr
    assert done.returncode == code
    report = json.loads(Path("bench/sample/report.json").read_text())
    assert report["failed"] == bool(code)
    assert report["figures"][0]["this"]["median"] == int(rate)


def test_all_benchmarks_load_and_accept_their_defaults():
    chosen = parse(discover(), ["all"]).chosen
    assert {"compare", "rolls"} <= {it.name for it, _ in chosen}
    for benchmark, options in chosen:
        assert set(benchmark.needs) <= NEEDS
        assert benchmark.summary
        benchmark.measure(**options).close()


@pytest.mark.parametrize(("words", "says"), [
    ("--lst", "unrecognized arguments: --lst"),
    ("--list nope", "no benchmark has the name nope"),
    ("rolls --set nonsense", "write it like"),
    ("rolls --count 0", "give a whole number above 0"),
])
def test_a_mistake_is_named_before_any_build(capsys, words, says):
    with pytest.raises(SystemExit, match="2"):
        parse(discover(), words.split())
    assert says in capsys.readouterr().err


def test_one_sample_misses_a_goal_unless_the_goal_is_for_the_median():
    assert Series(Figure("", 0, at_most=2), [1, 1, 3]).missed
    assert not Series(Figure("", 0, at_most=2, by_median=True), [1, 1, 3]).missed


@pytest.mark.parametrize(("better", "samples", "allowed", "regressed"), [
    (HIGHER, [79, 80, 81], 0, True),
    (HIGHER, [79, 80, 81], 0.2, False),
    (HIGHER, [59, 60, 61], 0.2, True),
    (HIGHER, [91, 92, 93], 0, False),
    (HIGHER, [60, 80, 100], 0, False),
    (HIGHER, [10, 10], 0, False),
    (LOWER, [79, 80, 81], 0, False),
    (LOWER, [119, 120, 121], 0, True),
    (LOWER, [300, 400, 2000], 0, True),
    (LOWER, [math.inf] * 3, 0, True),
    (None, [1, 1, 1], 0, False),
])
def test_a_regression_exceeds_the_spread_and_the_price(better, samples, allowed, regressed):
    series = Series(Figure("", 0, better=better), samples, [95, 100, 105], allowed)
    assert series.regressed == regressed


@pytest.mark.parametrize(("mean", "least", "most"), [(100, 0, 2), (70, 950, 1000)])
def test_noise_of_a_twentieth_neither_causes_nor_hides_a_regression(mean, least, most):
    noise = random.Random(1)

    def measure(build, _):
        yield Figure("rate", noise.gauss({THIS: mean, EARLIER: 100}[build], 5), better=HIGHER)

    tables = [{} for _ in range(1000)]
    for table in tables:
        collect(table, measure, 1, True, lambda _: 0)
    assert least <= sum(it["rate"].regressed for it in tables) <= most


def test_a_price_counts_only_for_its_release_benchmark_and_figures():
    adrs = ["**Price.** In the benchmark `compare`, `*commits`\nmay be 20 % worse than in 0.3.0."]
    assert price(adrs, "0.3.0", "compare", "small commits") == 0.2
    assert price(adrs, "0.4.0", "compare", "small commits") == 0
    assert price(adrs, "0.3.0", "crowd", "small commits") == 0
    assert price(adrs, "0.3.0", "compare", "reads") == 0
