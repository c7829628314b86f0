"""The model checker and the fast simulator. `deploy/verify --full sim` adds their campaigns."""

import pytest

from .support.cargo import FULL, check, rust_tests
from .support.paths import TARGET

pytestmark = pytest.mark.reads(TARGET / "sim/sim")

SHORT_MODELS = ("rolls::planned", "rolls::limit", "rolls::crash")
CAMPAIGNS = ["model --max-states 5000000", "model --config commits --all", "run --seeds 10000",
             "traps"]


def markers(test):
    if "rolls::" not in test.name or test.name.startswith(SHORT_MODELS):
        yield pytest.mark.short


@pytest.mark.parametrize("test", [it.param(*markers(it)) for it in rust_tests("sim")])
def test_simulation(test):
    test.run()


if FULL:
    @pytest.mark.parametrize("arguments", CAMPAIGNS)
    def test_campaign(arguments):
        check(TARGET / "sim/sim", *arguments.split())
