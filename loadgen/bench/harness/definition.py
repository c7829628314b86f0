"""Defines a benchmark: a generator that measures one build once, and yields `Figure`s."""

import importlib
import pkgutil
from collections.abc import Callable
from dataclasses import dataclass

from loadgen import bench


@dataclass(frozen=True)
class Option:
    """A flag of deploy/bench, which has the type of its default. A tuple takes words and commas."""

    default: bool | int | float | str | tuple
    help: str
    choices: tuple = ()
    # Whether a whole number may be 0.
    zero: bool = False


@dataclass(frozen=True)
class Benchmark:
    name: str
    measure: Callable
    minutes: int
    runs: int
    needs: tuple
    pairs: bool
    options: dict

    @property
    def summary(self):
        return self.measure.__doc__.splitlines()[0]


REGISTRY = {}


def benchmark(*, minutes, runs=3, needs=(), pairs=True, **options):
    """Registers a generator under its name. Its docstring is its help.

    Each run is a new process in an empty folder, in which `paths.PROGRAMS` names the build to
    measure. The generator gets each `Option` as an argument, and raises for a wrong record.

    `minutes` is the time of all default runs with one build. With a costly set-up, choose `runs=1`
    and yield each figure several times. `pairs=False` says that it cannot measure another build."""
    def register(measure):
        name = measure.__name__.replace("_", "-")
        assert name not in REGISTRY, f"two benchmarks have the name {name}"
        REGISTRY[name] = Benchmark(name, measure, minutes, runs, tuple(needs), pairs, options)
        return measure

    return register


def discover():
    """Returns all benchmarks by name. Each file `bench_*.py` in loadgen/bench defines some."""
    for module in pkgutil.walk_packages(bench.__path__, f"{bench.__name__}."):
        if module.name.rpartition(".")[2].startswith("bench_"):
            importlib.import_module(module.name)
    return dict(sorted(REGISTRY.items()))
