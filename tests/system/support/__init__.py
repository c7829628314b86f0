"""What the system tests and the benchmarks share: programs, clusters, clients and stores."""
