"""Measures the bucket with MinIO, behind a proxy that adds 50 ms to each request."""

NEEDS = ["minio", "go", "kcat"]
# The set-up is costly, so one run takes this many samples of a figure.
SAMPLES = 3
