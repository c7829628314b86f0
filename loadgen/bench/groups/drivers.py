"""Starts the programs that use the SDK and librdkafka in the same way."""

import sys
from pathlib import Path

from tests.system.support.paths import PROGRAMS
from tests.system.support.processes import Background


class Driver(Background):
    def start(self, line):
        print(line, file=self.process.stdin, flush=True)

    def results(self):
        return [float(it.split()[1]) for it in self.lines() if it.startswith("done ")]

    def call(self, line):
        """Runs a command of rdkafka_driver.py, and returns its seconds."""
        before = len(self.results())
        self.start(line)
        self.until(f"the end of `{line}`", lambda: len(self.results()) > before)
        return self.results()[-1]


def sdk():
    return Driver("sdk", PROGRAMS / "sdk-driver")


def librdkafka(bootstrap, name="librdkafka"):
    return Driver(name, sys.executable, Path(__file__).with_name("rdkafka_driver.py"), bootstrap)
