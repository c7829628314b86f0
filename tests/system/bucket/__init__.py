"""Tests the bucket against MinIO. Each test gets a store and a cluster of its own."""
