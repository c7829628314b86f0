"""Runs a benchmark once, in a process of its own, so that no run leaves state to the next."""

import ast
import dataclasses
import importlib
import json
import os
import signal
import subprocess
import sys
from pathlib import Path

from tests.system.support.cluster import Cluster
from tests.system.support.paths import ROOT
from tests.system.support.scratch import scratch

from .figures import Figure, number

SAMPLES = "samples.jsonl"


def run_once(benchmark, options, programs, settings, folder):
    """Yields the run's figures. Then raises CalledProcessError if the benchmark has failed."""
    order = [benchmark.measure.__module__, benchmark.measure.__name__, options, settings,
             str(folder)]
    command = [sys.executable, "-u", "-m", __name__, repr(order)]
    (folder / SAMPLES).unlink(missing_ok=True)
    worker = subprocess.Popen(command, cwd=ROOT, env=os.environ | {"PROGRAMS": str(programs)},
                              start_new_session=True)
    try:
        worker.wait()
    finally:
        worker.terminate()
        worker.wait()
    if (folder / SAMPLES).exists():
        yield from (Figure(**json.loads(it)) for it in (folder / SAMPLES).read_text().splitlines())
    if worker.returncode:
        raise subprocess.CalledProcessError(worker.returncode, benchmark.name)


def measure(module, function, options, settings, folder):
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    Cluster.overrides = settings
    generator = getattr(importlib.import_module(module), function)
    with scratch(Path(folder)), open(SAMPLES, "w", buffering=1) as samples:
        # The kernel would otherwise write earlier files to the disk during the measurement.
        os.sync()
        for figure in generator(**options):
            print(f"  {figure.name}: {number(figure.value)} {figure.unit}")
            print(json.dumps(dataclasses.asdict(figure)), file=samples)
        assert samples.tell(), "the benchmark has measured nothing"


if __name__ == "__main__":
    measure(*ast.literal_eval(sys.argv[1]))
