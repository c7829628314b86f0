"""Draws the rate and the ack latency of one run of `grow` over time, as an SVG file."""

import math
from statistics import median

from loadgen.bench.harness import number

from .timeline import AHEAD_S, BEFORE_S

HEAD = """\
<svg viewBox="0 0 1080 400" role="img" xmlns="http://www.w3.org/2000/svg"
 aria-label="The write rate and the ack latency while 3 nodes become 9">
<style>
text { font: 15px system-ui, Helvetica, Arial, sans-serif; fill: #57606a; }
path { fill: none; }
.card { fill: #fff; stroke: #d0d7de; }
.title { font-size: 21px; font-weight: 600; fill: #1d2229; }
.name { font-size: 19px; font-weight: 600; fill: currentColor; }
.rate { color: #1769b5; }
.latency { color: #c2480f; }
.trace { stroke: currentColor; stroke-width: 2.5; stroke-linejoin: round; }
.thin { stroke-width: 1; }
.grid { stroke: #e8eaed; }
.axis { stroke: #8c959f; }
.move { stroke: #1d2229; }
.join { stroke: #8c959f; stroke-dasharray: 3 5; }
.end { text-anchor: end; }
.middle { text-anchor: middle; }
</style>
<rect class="card" x="0.5" y="0.5" width="1079" height="399"/>
<text class="title" x="24" y="38">3 nodes become 9, each with a tenth of a core</text>
<text class="end" x="1052" y="38">The new nodes start at 0 s. Each black mark is a move.</text>"""
TOP, BOTTOM, WIDTH = 118, 362, 430


class Panel:
    """Maps seconds from the run's start, and values up to `highest`, to a place in the picture."""

    def __init__(self, left, run, highest):
        self.left, self.run, self.last_s = left, run, round(run.end - run.start)
        power = 10 ** math.floor(math.log10(highest / 5))
        self.step = next(it * power for it in (1, 2, 5, 10) if highest / (it * power) <= 6)
        self.steps = math.ceil(highest / self.step)

    def x(self, second):
        return round(self.left + WIDTH * (second + BEFORE_S) / (self.last_s + BEFORE_S), 1)

    def y(self, value):
        return round(BOTTOM - (BOTTOM - TOP) * value / (self.step * self.steps), 1)

    def frame(self, kind, name, caption, unit):
        yield f'<text class="name {kind}" x="{self.left}" y="80">{name}</text>'
        yield f'<text x="{self.left}" y="103">{caption}</text>'
        for value in (n * self.step for n in range(self.steps + 1)):
            y = self.y(value)
            yield f'<path class="{"grid" if value else "axis"}" d="M{self.left},{y}h{WIDTH}"/>'
            yield f'<text class="end" x="{self.left - 8}" y="{y + 4}">{value:g} {unit}</text>'
        for second in range(-(BEFORE_S // 5) * 5, self.last_s + 1, 5):
            yield f'<path class="axis" d="M{self.x(second)},{BOTTOM}v4"/>'
            yield f'<text class="middle" x="{self.x(second)}" y="{BOTTOM + 19}">{second} s</text>'
        yield f'<path class="join" d="M{self.x(0)},{TOP}V{BOTTOM}"/>'
        for second in self.run.move_times():
            if -BEFORE_S <= second <= self.last_s:
                yield f'<path class="move" d="M{self.x(second)},{BOTTOM}v-10"/>'

    def trace(self, kinds, values):
        """Draws the value of each second in its middle."""
        points = [f"{self.x(second + 0.5)},{self.y(value)}" for second, value in values.items()]
        yield f'<path class="trace {kinds}" d="M'
        yield from (" ".join(points[n:n + 7]) for n in range(0, len(points), 7))
        yield '"/>'


def draw(run):
    seconds = range(-BEFORE_S, round(run.end - run.start))
    rates = {it: run.load.rate(run.start + it, run.start + it + 1) for it in seconds}
    waits = {}
    for ack in run.load.acks():
        took_ms = 1000 * (ack.acked - ack.sent)
        waits.setdefault(math.floor(ack.acked - run.start), []).append(took_ms)
    waits = {it: sorted(waits[it]) for it in seconds if it in waits}
    p50, p99 = ({second: ms[int(rank * len(ms))] for second, ms in waits.items()}
                for rank in (0.5, 0.99))

    after = run.after()
    early, late = (median(ms for it in part for ms in waits.get(it, []))
                   for part in (seconds[:BEFORE_S], seconds[-AHEAD_S:]))
    left, right = Panel(100, run, max(rates.values())), Panel(622, run, max(p99.values()))
    return "\n".join([
        HEAD,
        *left.frame("rate", "write rate",
                    f"It goes from {number(run.before())} to {number(after)} MiB/s.", "MiB/s"),
        *left.trace("rate", rates),
        *right.frame("latency", "ack latency, with 3 MiB in flight",
                     f"The median goes from {early:.0f} to {late:.0f} ms. The thin line is p99.",
                     "ms"),
        *right.trace("latency thin", p99),
        *right.trace("latency", p50),
        "</svg>\n"])
