"""Says where the sources, the builds and the programs under test are."""

import os
from pathlib import Path

SUPPORT = Path(__file__).resolve().parent
ROOT = SUPPORT.parents[2]
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
PROGRAMS = Path(os.environ.get("PROGRAMS") or TARGET / "release").resolve()
IS_OPTIMIZED = PROGRAMS.name != "debug"
PROGRAM_NAMES = ("seam", "metad", "segd", "router", "loadgen")
