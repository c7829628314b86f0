"""The command deploy/bench: builds the programs, runs the benchmarks, and saves their reports."""

import json
import os
import signal
import subprocess
import sys
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from tests.system.support.cargo import build
from tests.system.support.needs import provide
from tests.system.support.paths import PROGRAM_NAMES, PROGRAMS, ROOT, TARGET
from tests.system.support.processes import run

from . import report
from .arguments import parse
from .definition import discover
from .pairing import EARLIER, THIS, collect
from .prices import price
from .worker import run_once

RESULTS = TARGET / "bench"


def main(benchmarks, words):
    """Returns the exit code."""
    arguments = parse(benchmarks, words)
    RESULTS.mkdir(parents=True, exist_ok=True)
    if run("stat", "-f", "-c", "%T", RESULTS).strip() in ("tmpfs", "ramfs"):
        sys.exit(f"{RESULTS} is in memory, where a sync is free: set CARGO_TARGET_DIR to a disk")
    for benchmark, _ in arguments.chosen:
        for need in benchmark.needs:
            provide(need)
    builds = find_builds(arguments.against)
    outcomes = [run_benchmark(*it, builds, arguments) for it in arguments.chosen]
    print(*(line for line, _ in outcomes), sep="\n")
    return int(any(has_failed for _, has_failed in outcomes))


def find_builds(against):
    """Returns the folders of this build and of any earlier one. Builds what is missing."""
    builds = {THIS: PROGRAMS}
    if against:
        folder = Path(os.environ.get("CALLER", ""), against).resolve()
        if against.startswith(("/", ".")) and not folder.is_dir():
            sys.exit(f"{folder} is no folder: name that of a release build, a release or a commit")
        builds[EARLIER] = folder if folder.is_dir() else Path(subprocess.check_output(
            [ROOT / "tests/scripts/build-commit", against], text=True).strip())
    if not os.environ.get("PROGRAMS"):
        build("release")
    for folder in builds.values():
        if missing := [it for it in PROGRAM_NAMES if not (folder / it).is_file()]:
            sys.exit(f"{folder} lacks {', '.join(missing)}: name the folder of a release build")
    return builds


def run_benchmark(benchmark, options, builds, arguments):
    """Runs one benchmark, and saves its report. Returns a summary, and whether it has failed."""
    folder = RESULTS / benchmark.name
    releases = {name: run(it / "seam", "--version").split()[1] for name, it in builds.items()}
    digests = {name: run("sha256sum", *(it / one for one in PROGRAM_NAMES)).splitlines()
               for name, it in builds.items()}
    adrs = [it.read_text() for it in ROOT.glob("docs/internals/adr/*.md")]
    for stale in folder.glob("report.*"):
        stale.rename(stale.with_stem("previous"))

    def measure(name, index):
        logs = folder / f"{name}-{index}"
        print(f"\n== {benchmark.name}: run {index} of {builds[name]}, with logs in {logs}")
        settings = arguments.set if name == THIS else []
        return run_once(benchmark, options, builds[name], settings, logs)

    table = {}
    is_complete = True
    try:
        collect(table, measure, arguments.runs or benchmark.runs,
                EARLIER in builds and benchmark.pairs,
                partial(price, adrs, releases.get(EARLIER), benchmark.name))
    except subprocess.CalledProcessError:
        is_complete = False
    table = list(table.values())
    has_failed = not is_complete or any(it.fails for it in table)
    is_default = all(it.default == options[name] for name, it in benchmark.options.items())
    remarks = {
        "A run ended with the error that it printed.": not is_complete,
        "Clients felt a roll.": any(it.missed and it.figure.required for it in table),
        "A figure has regressed.": any(it.regressed for it in table),
        "The goals assume the default flags.": arguments.set or not is_default,
        "It cannot measure an earlier build.": EARLIER in builds and not benchmark.pairs,
    }
    goals = [it for it in table if it.figure.goal and it.samples]
    missed = sum(it.missed for it in goals)
    line = " ".join([f"{benchmark.name}: {'FAILED' if has_failed else 'ok'}.",
                     f"Goals: {len(goals) - missed} met, {missed} missed.",
                     *filter(remarks.get, remarks)])
    folder.mkdir(exist_ok=True)
    (folder / "report.md").write_text(f"{report.markdown(table)}\n{line}\n")
    (folder / "report.json").write_text(json.dumps({
        "benchmark": benchmark.name, "options": options, "settings": arguments.set,
        "ended": datetime.now(UTC).isoformat(timespec="seconds"), "programs": digests,
        "releases": releases, "complete": is_complete, "failed": has_failed,
        "figures": list(map(report.as_json, table))}, indent=1) + "\n")
    print(f"\n{report.markdown(table)}\nThe report is {folder}/report.md, and report.json.\n")
    return line, has_failed


if __name__ == "__main__":
    for ending in [signal.SIGINT, signal.SIGTERM, signal.SIGHUP]:
        signal.signal(ending, lambda number, _: sys.exit(128 + number))
    try:
        sys.exit(main(discover(), sys.argv[1:]))
    except (RuntimeError, subprocess.CalledProcessError) as error:
        sys.exit(f"deploy/bench: {error}")
