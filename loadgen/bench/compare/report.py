"""Shows the systems side by side. `results[row][system]` lists the samples. No I/O."""

from statistics import median

from loadgen.bench.harness import number, spread

LINE = 22


def table(results, systems):
    """Returns a table in Markdown."""
    lines = [["median (lowest to highest)", *(it.name for it in systems)],
             ["---"] * (1 + len(systems))]
    for row, cells in results.items():
        lines.append([str(row), *(spread(cells[it]) if it in cells else "" for it in systems)])
    return "".join(f"| {' | '.join(line)} |\n" for line in lines)


def picture(results):
    """Returns an SVG file with a panel for each row, in two columns."""
    rows = list(results)
    parts = []
    top = 30
    for first in range(0, len(rows), 2):
        pair = rows[first:first + 2]
        for left, row in zip([20, 510], pair):
            parts += [f'<g transform="translate({left} {top})">', *panel(row, results[row]), "</g>"]
        top += LINE * (2 + max(len(results[it]) for it in pair))
    return "\n".join([
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 1000 {top + 16}"',
        ' font-family="system-ui, sans-serif" font-size="13" fill="#1f2328">',
        f'<rect width="1000" height="{top + 16}" fill="#fff"/>',
        *parts,
        f'<text x="20" y="{top}">',
        "A bar shows the median, and its line the lowest and the highest sample.",
        "A longer bar is better for a rate, and worse for a time.</text>",
        "</svg>\n"])


def panel(title, cells):
    left = 130
    scale = 270 / (max(map(max, cells.values())) or 1)
    yield f'<text font-weight="600">{title}</text>'
    for index, (system, values) in enumerate(cells.items()):
        top = 12 + LINE * index
        low, middle, high = (round(scale * pick(values)) for pick in (min, median, max))
        yield f'<text y="{top + 13}">{system.name}</text>'
        yield f'<rect x="{left}" y="{top}" width="{middle}" height="16" fill="{system.colour}"/>'
        yield f'<path d="M{left + low} {top + 8}H{left + high}" stroke="#1f2328"/>'
        yield f'<text x="{left + high + 8}" y="{top + 13}">{number(median(values))}</text>'
