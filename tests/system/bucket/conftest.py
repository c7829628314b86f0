"""The fixtures of the bucket's tests."""

import pytest

from ..support.bucket.store import DELAY_MS, Store
from ..support.bucket.tiered import Tiered


@pytest.fixture
def store(start):
    return start(Store())


@pytest.fixture
def distant_store(start):
    """A store behind a proxy that delays each request. It needs Go."""
    return start(Store(DELAY_MS))


@pytest.fixture
def cluster(start, store):
    """A small cluster whose nodes have the bucket of `store`."""
    return start(Tiered())
