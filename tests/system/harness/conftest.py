"""Stands in for a build."""

import pytest

from ..support.paths import PROGRAM_NAMES


@pytest.fixture
def fake_build(folder):
    """Makes a folder with programs that print their version, and returns it."""
    def make(name):
        (folder / name).mkdir()
        for program in PROGRAM_NAMES:
            (folder / name / program).write_text(f"#!/bin/sh\necho {program} 0.3.0\n")
            (folder / name / program).chmod(0o755)
        return folder / name

    return make
