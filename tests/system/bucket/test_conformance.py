"""Runs the Rust tests of segd's S3 client against MinIO."""

import pytest

from ..support.bucket.store import URL
from ..support.cargo import rust_tests


@pytest.mark.short
@pytest.mark.needs("minio")
@pytest.mark.parametrize("test", [it.param(id=it.name) for it in rust_tests("dev", "s3")])
def test_conformance(store, test):
    test.run(SEAM_TEST_BUCKET=URL)
