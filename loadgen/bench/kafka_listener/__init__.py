"""Measures what Kafka's clients get from the Kafka listener."""
