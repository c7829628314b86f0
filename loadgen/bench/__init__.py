"""The benchmarks of deploy/bench. Each file `bench_*.py` defines some, and `harness` runs them."""
