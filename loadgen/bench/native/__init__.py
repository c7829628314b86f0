"""Measures a local cluster with loadgen, which speaks the native protocol."""
