"""Compares Seamlog with Apache Kafka, for docs/reference/performance.md."""
