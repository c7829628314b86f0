"""Runs the Rust tests of segd's S3 client against MinIO."""

import pytest

from tests.system.support.cargo import rust_tests
from tests.system.support.store import URL


@pytest.mark.short
@pytest.mark.needs("minio")
@pytest.mark.parametrize("test", [it.param(id=it.name) for it in rust_tests("dev", "s3")])
def test_conformance(store, test):
    test.run(SEAM_TEST_BUCKET=URL)
