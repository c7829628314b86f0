"""Tests the tools that run the other tests and the benchmarks. They start no cluster."""
