"""Reads what the ADRs allow a figure to lose. An ADR records a price in a sentence of this form:

    In the benchmark `compare`, `*commits*` may be 20 % worse than in 0.3.0.

The second name is a figure's, with `*` for any text. The price counts only against that release."""

import re
from fnmatch import fnmatchcase

SENTENCE = re.compile(
    r"In the benchmark `(.+?)`, `(.+?)` may be (\d+) % worse than in (\d+\.\d+\.\d+)")


def price(texts, release, benchmark, figure):
    """Returns the sum of the figure's prices in these texts, as a share."""
    sentences = SENTENCE.findall(" ".join(" ".join(texts).split()))
    return sum(int(percent) / 100 for name, pattern, percent, version in sentences
               if (name, version) == (benchmark, release) and fnmatchcase(figure, pattern))
