"""Measures growth and overload on one machine, where cgroups make one tier the bottleneck."""
