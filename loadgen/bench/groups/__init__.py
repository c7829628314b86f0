"""The benchmarks of consumer groups, and of the SDK beside librdkafka."""
