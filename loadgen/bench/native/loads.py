"""Runs loadgen's commands on the current cluster, and checks their records."""

import contextlib
import json
from pathlib import Path

from tests.system.support.paths import PROGRAMS
from tests.system.support.processes import Background, run
from tests.system.support.writers import Load

TIMEOUT_S = 3600


def report_of(line, required):
    """Runs a command and returns its report. Only the `required` claims must hold."""
    run(PROGRAMS / "loadgen", *line.split(), "--no-fail", "--json", "report.json",
        timeout_s=TIMEOUT_S)
    report = json.loads(Path("report.json").read_text())
    claims = {it["name"]: it for it in report["claims"]}
    for name in required:
        assert claims[name]["holds"], claims[name]
    return report


@contextlib.contextmanager
def appending(topics, record_bytes, flags):
    """Writes to empty topics during the block, and then reads them back.

    It yields the `Load`, and a function that waits for so many more acks."""
    load = Load()
    with Background("load", PROGRAMS / "loadgen", "write", *topics,
                    "--record-bytes", record_bytes, *flags.split()) as program:
        def progress(acks):
            goal = len(program.lines()) + acks
            program.until(f"{acks} acks", lambda: len(program.lines()) >= goal)

        program.until_ready()
        yield load, progress
        load.take(program.finish())
    ends = {place: len(acks) for place, acks in load.ranges.items()}
    load.check_acks(dict.fromkeys(ends, 0), ends)
    # `seam consume` adds a newline to each record.
    read = sum(map(consumed_bytes, topics)) / (record_bytes + 1)
    assert read == len(load.times), f"{len(load.times)} records were acked, and {read} were read"


def consumed_bytes(topic, flags="--from earliest"):
    script = f'"$0" consume "$1" {flags} --wait 5m | wc -c'
    return int(run("bash", "-o", "pipefail", "-c", script, PROGRAMS / "seam", topic,
                   timeout_s=TIMEOUT_S))
