"""Runs loadgen's commands on the current cluster, and checks their records and their cost."""

import contextlib
import json
import re
import time
from pathlib import Path
from statistics import median

from loadgen.bench.compare.systems import cpu_s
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


@contextlib.contextmanager
def usage(processes):
    """Yields a dict, which then has the block's time, and the processes' CPU time and reads."""
    def totals():
        folders = [Path(f"/proc/{it['pid']}") for it in processes]
        reads = (re.search(r"\nread_bytes: (\d+)", (it / "io").read_text()) for it in folders)
        return {"s": time.monotonic(), "cpu_s": sum(map(cpu_s, folders)),
                "disk_bytes": sum(int(it[1]) for it in reads)}

    used = totals()
    yield used
    used.update({name: now - used[name] for name, now in totals().items()})


def percentiles_ms(spans):
    waits = sorted(1000 * (done - began) for began, done in spans)
    return median(waits), waits[len(waits) * 99 // 100]


def longest_ms(spans, begin, end):
    """Returns the longest of the (begin, end) `spans` that begin between two times."""
    return 1000 * max(done - began for began, done in spans if begin <= began < end)
