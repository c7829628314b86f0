"""Compares the pauses at rolls with those in placebo windows, in which nothing rolls."""

import bisect
from statistics import NormalDist


def pause_ms(times, start, end):
    """Returns the longest time between two events that overlaps the window."""
    near = times[bisect.bisect(times, start) - 1:bisect.bisect(times, end) + 1]
    return 1000 * max(later - earlier for earlier, later in zip(near, near[1:]))


def chance_of_longer(ours, placebo):
    """Returns the one-sided p-value of a Mann-Whitney test."""
    wins, pairs = sum(a > b for a in ours for b in placebo), len(ours) * len(placebo)
    spread = (pairs * (len(ours) + len(placebo) + 1) / 12) ** 0.5
    return 1 - NormalDist(pairs / 2, spread).cdf(wins)
