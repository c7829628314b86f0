"""Runs benchmarks, and compares their figures with goals and with an earlier build."""

from .definition import Option, benchmark
from .figures import HIGHER, LOWER, Figure, number, spread

__all__ = ["HIGHER", "LOWER", "Figure", "Option", "benchmark", "number", "spread"]
