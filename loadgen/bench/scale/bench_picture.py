"""Draws the README's picture with one run of `loadgen bench`."""

import json
import time
from pathlib import Path

from loadgen.bench.harness import HIGHER, Figure, benchmark
from tests.system.support.paths import PROGRAMS
from tests.system.support.processes import Background
from tests.system.support.writers import MIB, RECORD_BYTES

from .cases import CASES, IN_FLIGHT_MIB

TITLE = "3 nodes become 9, each with a tenth of a core"
BEFORE_S, LENGTH_S = 12, 45
# The picture's captions compare the first fifth of the run with the last.
FIFTH_S = LENGTH_S // 5


@benchmark(minutes=4, needs=["root"], pairs=False)
def scale_picture():
    """The picture of 3 nodes that become 9.

    It runs the case `grow` of the benchmark `scale`, with `loadgen bench` as the load. Each run
    writes scale.svg, and docs/scale.svg is a copy from the median run."""
    case = CASES["grow"]
    flags = (f"--ranges 24 --producers 12 --consumers 0 --record-bytes {RECORD_BYTES} "
             f"--window {IN_FLIGHT_MIB * MIB // RECORD_BYTES} --rate 0 --segment-bytes 1GiB "
             f"--warm-up 0 --duration {LENGTH_S}s --svg scale.svg --json scale.json")
    with (case.cluster("picture", case.few) as cluster,
          Background("load", PROGRAMS / "loadgen", "bench", "--name", TITLE,
                     *flags.split()) as load):
        load.until("the load", lambda: "closed loop" in load.log.read_text())
        time.sleep(BEFORE_S)
        cluster.scale(case.many)
        load.until("the end of the load", lambda: "reading all" in load.log.read_text())
        cluster.lift_limits()
        load.finish()
    bench = json.loads(Path("scale.json").read_text())["bench"]
    rates = [it["acked_bytes"] / MIB for it in bench["timeline"]["points"]]
    yield Figure("before", sum(rates[:FIFTH_S]) / FIFTH_S, "MiB/s", better=HIGHER)
    yield Figure("after", sum(rates[-FIFTH_S:]) / FIFTH_S, "MiB/s", better=HIGHER)
    yield Figure("marked new nodes", len(bench["marks"]["new_nodes"]),
                 at_least=case.many - case.few)
    yield Figure("marked moves", sum(it["reason"] == "load" for it in bench["marks"]["rolls"]),
                 at_least=1)
