"""Kafka's clients and brokers, and the loads that use them."""
