"""Draws line charts side by side as SVG. Equal input gives equal bytes, so a test can compare them."""

import collections
import math
from xml.sax.saxutils import escape

# An axis is logarithmic, or linear from zero. `ticks` replaces the ticks that the data would give.
Axis = collections.namedtuple("Axis", "title logarithmic ticks", defaults=(False, None))

WIDTH, HEIGHT = 840, 330
LEFT, RIGHT, TOP, BOTTOM = 58, 22, 66, 50  # The margins of a panel.
COLOURS = ["#0b62c4", "#c4460b"]


def short(value):
    """Format a tick, as in 0.5, 20k or 10M."""
    unit, suffix = (1e6, "M") if value >= 1e6 else (1e3, "k") if value >= 1e3 else (1, "")
    return f"{value / unit:g}{suffix}"


def choose_ticks(axis, values):
    """Return round values that span `values`."""
    if axis.ticks:
        return axis.ticks
    if axis.logarithmic:
        low = math.floor(math.log10(min(values)))
        return [10.0**power for power in range(low, max(low + 1, math.ceil(math.log10(max(values)))) + 1)]
    magnitude = 10.0**math.floor(math.log10(max(values) / 5))
    step = next(factor * magnitude for factor in (1, 2, 5, 10) if 5 * factor * magnitude >= max(values))
    return [step * index for index in range(math.ceil(max(values) / step) + 1)]


def scale(axis, ticks, begin, end):
    """Return a function from values to pixels that maps the outer ticks to `begin` and `end`."""
    transform = math.log if axis.logarithmic else float
    low, span = transform(ticks[0]), transform(ticks[-1]) - transform(ticks[0]) or 1
    return lambda value: round(begin + (transform(value) - low) / span * (end - begin), 1)


def text(x, y, content, anchor="middle", more=""):
    return f'<text x="{x:g}" y="{y:g}" text-anchor="{anchor}"{more}>{escape(content)}</text>'


def draw_panel(title, series, axes, edges):
    """Yield the elements of one chart between the two x coordinates in `edges`."""
    (x_axis, y_axis), (left, right), bottom = axes, edges, HEIGHT - BOTTOM
    points = [point for line in series.values() for point in line]
    x_ticks, y_ticks = (choose_ticks(axis, values) for axis, values in zip(axes, zip(*points)))
    to_x, to_y = scale(x_axis, x_ticks, left, right), scale(y_axis, y_ticks, bottom, TOP)
    yield text((left + right) / 2, TOP - 12, title, more=' font-weight="bold"')
    for tick in x_ticks:
        yield f'<path d="M{to_x(tick)} {TOP}V{bottom}" stroke="#e3e3e3"/>'
        yield text(to_x(tick), bottom + 18, short(tick))
    for tick in y_ticks:
        yield f'<path d="M{left:g} {to_y(tick)}H{right:g}" stroke="#e3e3e3"/>'
        yield text(left - 7, to_y(tick) + 4, short(tick), "end")
    yield text((left + right) / 2, bottom + 38, x_axis.title)
    yield text(-(TOP + bottom) / 2, left - 42, y_axis.title, more=' transform="rotate(-90)"')
    for colour, line in zip(COLOURS, series.values()):
        path = " ".join(f"{to_x(x)},{to_y(y)}" for x, y in line)
        yield f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="2"/>'
        yield from (f'<circle cx="{to_x(x)}" cy="{to_y(y)}" r="3.5" fill="{colour}"/>' for x, y in line)


def draw(title, panels, x_axis, y_axis):
    """Return an SVG document. `panels` is {title: {series name: [(x, y)]}}, with positive values.

    All panels have the same series, of which there are at most two."""
    elements = [f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" '
                f'viewBox="0 0 {WIDTH} {HEIGHT}" font-family="sans-serif" font-size="12" fill="#222">',
                f"<title>{escape(title)}</title>", '<rect width="100%" height="100%" fill="#fff"/>',
                text(12, 24, title, "start", ' font-size="14" font-weight="bold"')]
    for index, name in enumerate(next(iter(panels.values()))):
        x = WIDTH - 310 + 155 * index
        elements += [f'<circle cx="{x}" cy="20" r="5" fill="{COLOURS[index]}"/>', text(x + 10, 24, name, "start")]
    width = WIDTH / len(panels)
    for index, (name, series) in enumerate(panels.items()):
        elements += draw_panel(name, series, (x_axis, y_axis), (index * width + LEFT, (index + 1) * width - RIGHT))
    return "\n".join([*elements, "</svg>\n"])
