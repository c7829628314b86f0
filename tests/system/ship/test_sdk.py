"""Checks that the SDK, and the crates that it needs, compile where there is no Unix."""

import pytest

from ..support.cargo import cargo


@pytest.mark.needs("mingw")
@pytest.mark.reads("client-sdk", "proto")
def test_the_sdk_compiles_for_windows():
    output = cargo("check -p seamlog --features otlp --target x86_64-pc-windows-gnu")
    assert "warning: `seamlog" not in output, output
