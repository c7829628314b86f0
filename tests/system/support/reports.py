"""Runs `loadgen bench` or `loadgen roll`, and checks what its report says about the records."""

import json
from pathlib import Path

from .paths import PROGRAMS
from .processes import run


def is_about_records(claim):
    return claim["name"].startswith("verified")


def verified_report(name, line):
    """Returns a command's report, and keeps it in NAME.json and NAME.txt.

    A wrong record or a client's error raises. The claims about time are left to the caller."""
    text = run(PROGRAMS / "loadgen", *line.split(), "--no-fail", "--json", f"{name}.json",
               timeout_s=7200)
    Path(f"{name}.txt").write_text(text)
    report = json.loads(Path(f"{name}.json").read_text())
    claims = list(filter(is_about_records, report["claims"]))
    assert claims, f"{name}.json says nothing about the records"
    for claim in claims:
        assert claim["holds"], f"{name}: {claim['name']}: {claim['evidence']}"
    return report
