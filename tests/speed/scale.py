"""Runs the trials of the suite `scale` with each client. The script `scale` starts this."""

import argparse
import os
import sys
from pathlib import Path

import catch_up
import growth_picture
import overload
import pause
from results import Results, enter_folder, positive
from rig import tally
from writers import CLIENTS

TRIALS = dict.fromkeys(catch_up.TRIALS, catch_up.run) | {"overload": overload.run,
                                                         "pause": pause.run}
IN_DOCS = Path(__file__).resolve().parents[2] / "docs/scale.svg"


def save_picture(turn):
    picture = growth_picture.draw(turn)
    Path("scale.svg").write_text(picture)
    if os.environ.get("SEAM_RECORD") == "1":
        IN_DOCS.write_text(picture)


def main():
    parser = argparse.ArgumentParser("tests/speed/scale")
    parser.add_argument("trials", nargs="*")
    parser.add_argument("--clients", type=lambda text: text.split(","), default=CLIENTS)
    parser.add_argument("--turns", type=positive, default=3)
    parser.add_argument("--brief", action="store_true")
    parser.add_argument("--set", action="append", default=[])
    options = parser.parse_intermixed_args()
    for kind, chosen, known in [("trial", options.trials, TRIALS),
                                ("client", options.clients, CLIENTS)]:
        if unknown := set(chosen) - set(known):
            return f"{', '.join(unknown)}: no such {kind}; choose from {', '.join(known)}"
    enter_folder()
    results = Results(options.clients)
    for name in options.trials or TRIALS:
        for client in options.clients:
            median_turn = TRIALS[name](name, client, options, results)
            if name == "grow":
                save_picture(median_turn)
    results.show()
    print(f"{tally[True]} passed, {tally[False]} failed")
    return 1 if tally[False] else 0


if __name__ == "__main__":
    sys.exit(main())
