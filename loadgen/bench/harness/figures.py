"""Holds what benchmarks measure, and decides what is a miss and what is a regression. No I/O."""

from dataclasses import dataclass, field
from statistics import median

HIGHER, LOWER = "higher", "lower"
# Fewer samples say too little about the spread.
MIN_SAMPLES = 3
# Counts of bytes have next to no spread, so a change of less than this share is no regression.
MIN_CHANGE = 0.02


@dataclass(frozen=True)
class Figure:
    """One sample. The samples of a benchmark with the same name form a `Series`."""

    name: str
    value: float
    unit: str = ""
    # The goal. Each sample must meet it, unless `by_median` says that only their median must.
    at_most: float | None = None
    at_least: float | None = None
    by_median: bool = False
    # HIGHER or LOWER, for a figure without a goal. A figure with neither is context, such as
    # Kafka's rate, and cannot regress.
    better: str | None = None
    # A miss fails the command. Only the goals which say that nobody feels a roll are required.
    required: bool = False

    @property
    def direction(self):
        if self.at_most is not None:
            return LOWER
        return HIGHER if self.at_least is not None else self.better

    @property
    def goal(self):
        bounds = {"at least": self.at_least, "at most": self.at_most}
        return ", ".join(f"{word} {number(it)}" for word, it in bounds.items() if it is not None)

    def accepts(self, value):
        return ((self.at_most is None or value <= self.at_most)
                and (self.at_least is None or value >= self.at_least))


@dataclass
class Series:
    """All samples of one figure, of this build and of the earlier one."""

    figure: Figure
    samples: list = field(default_factory=list)
    earlier: list = field(default_factory=list)
    # The share by which an ADR allows this build to be worse than the earlier one.
    price: float = 0

    @property
    def missed(self):
        values = [median(self.samples)] if self.figure.by_median and self.samples else self.samples
        return not all(map(self.figure.accepts, values))

    @property
    def comparable(self):
        return min(len(self.samples), len(self.earlier)) >= MIN_SAMPLES

    @property
    def regressed(self):
        """Says whether this build is worse beyond the spread, after the price is paid.

        Each of its samples must be worse than all earlier ones, and the medians must differ by more
        than the earlier build's spread. A wide spread of this build thus hides no regression."""
        if not (self.figure.direction and self.comparable):
            return False
        sign = 1 if self.figure.direction == LOWER else -1
        before = [sign * it for it in self.earlier]
        scale = abs(median(before))
        now = [sign * it - self.price * scale for it in self.samples]
        noise = max(max(before) - min(before), MIN_CHANGE * scale)
        return min(now) > max(before) and median(now) - median(before) > noise

    @property
    def fails(self):
        return self.regressed or (self.figure.required and (self.missed or not self.samples))


def number(value):
    """Formats a number with three significant digits."""
    return f"{float(f'{value:.3g}'):,.12g}"


def spread(values):
    """Formats the median, with the lowest and the highest value."""
    middle = number(median(values))
    if len(values) == 1:
        return middle
    return f"{middle} ({number(min(values))} to {number(max(values))})"
