"""Puts a local cluster on networks with delays and loss, and observes their packets."""
