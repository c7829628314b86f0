"""Keeps the figures of all turns, and shows their medians and spreads as a table and a picture."""

import argparse
import json
import os
import signal
import sys
from pathlib import Path
from statistics import median

from rig import run

COLOURS = ["#0969da", "#bc4c00", "#8c959f"]


def positive(text):
    """Parses the value of a flag."""
    if not text.isdecimal() or int(text) == 0:
        raise argparse.ArgumentTypeError("give a whole number above 0")
    return int(text)


def enter_folder(suffix=""):
    """Enters the folder of the results, and lets signals end the run through its clean-ups."""
    folder = Path(os.environ["RESULTS"] + suffix)
    folder.mkdir(parents=True, exist_ok=True)
    os.chdir(folder)
    if run("stat", "-f", "-c", "%T", ".").strip() in ("tmpfs", "ramfs"):
        sys.exit(f"{folder} is in memory, where a sync is free: set CARGO_TARGET_DIR to a disk")
    if Path(".seam").exists():
        sys.exit(f"Another run has a cluster here. If that run has ended, type\n"
                 f"seam dev down --wipe --dir {folder}/.seam")
    for name in ["table.md", "turns.json", "compare.svg", "scale.svg"]:
        Path(name).unlink(missing_ok=True)
    for ending in [signal.SIGTERM, signal.SIGHUP]:
        signal.signal(ending, signal.default_int_handler)
    print(f"The results and logs go to {folder}.")


def number(value):
    """Formats a figure with three significant digits."""
    return f"{float(f'{value:.3g}'):,.10g}"


def spread(values):
    if len(values) == 1:
        return number(values[0])
    return f"{number(median(values))} ({number(min(values))} to {number(max(values))})"


class Results:
    """`rows[row][column]` lists the figure of each turn. A row's name ends with its unit."""

    def __init__(self, columns):
        self.columns, self.rows = list(columns), {}

    def add(self, column, figures):
        """Takes one turn's pairs of row and figure. Saves each at once, in case the next fails."""
        for row, value in figures:
            print(f"  {row}: {number(value)}")
            self.rows.setdefault(row, {}).setdefault(column, []).append(value)
            Path("turns.json").write_text(json.dumps(self.rows, indent=1) + "\n")

    def show(self):
        """Prints the table in Markdown, and saves it."""
        lines = [["median (lowest to highest)", *self.columns], ["---"] * (1 + len(self.columns))]
        for row, cells in self.rows.items():
            lines.append([row, *(spread(cells[it]) if it in cells else "" for it in self.columns)])
        table = "".join(f"| {' | '.join(line)} |\n" for line in lines)
        Path("table.md").write_text(table)
        print(f"\n{table}")

    def picture(self):
        """Returns an SVG file with a panel for each row. It has colours for three columns."""
        height = 112 * ((len(self.rows) + 1) // 2) + 44
        parts = [f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 1000 {height}"',
                 ' font-family="system-ui, sans-serif" font-size="13" fill="#1f2328">',
                 f'<rect width="1000" height="{height}" fill="#fff"/>']
        for index, (row, cells) in enumerate(self.rows.items()):
            parts += [f'<g transform="translate({20 + index % 2 * 490} {30 + index // 2 * 112})">',
                      *panel(row, cells), "</g>"]
        parts += [f'<text x="20" y="{height - 16}">',
                  "A bar shows the median, and its line the lowest and the highest turn.",
                  "A longer bar is better for a rate, and worse for a time.</text>", "</svg>\n"]
        return "\n".join(parts)


def panel(title, cells):
    left, scale = 130, 270 / (max(map(max, cells.values())) or 1)
    yield f'<text font-weight="600">{title}</text>'
    for index, (column, values) in enumerate(cells.items()):
        top = 12 + 22 * index
        low, middle, high = (round(scale * pick(values)) for pick in (min, median, max))
        yield f'<text y="{top + 13}">{column}</text>'
        yield f'<rect x="{left}" y="{top}" width="{middle}" height="16" fill="{COLOURS[index]}"/>'
        yield f'<path d="M{left + low} {top + 8}H{left + high}" stroke="#1f2328"/>'
        yield f'<text x="{left + high + 8}" y="{top + 13}">{number(median(values))}</text>'
