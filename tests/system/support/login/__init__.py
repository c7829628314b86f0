"""A company around a cluster: its CA and its identity provider."""
