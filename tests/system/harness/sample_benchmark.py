"""The benchmark that test_bench.py runs."""

from loadgen.bench.harness import Figure, Option, benchmark

from ..support.paths import PROGRAMS


@benchmark(minutes=0, runs=1, fault=Option("", "what goes wrong"))
def sample(fault):
    """Takes the name of the programs' folder as their rate."""
    yield Figure("rate", int(PROGRAMS.name), "records/s", at_least=100)
    yield Figure("pause at a roll", 9 if fault == "roll" else 1, "ms", at_most=2, required=True)
    assert fault != "record", "a record is missing"
