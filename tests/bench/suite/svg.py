"""Draws line charts as SVG. Equal input gives equal bytes, so a test can compare them."""

import collections
import itertools
import math
from xml.sax.saxutils import escape

# An axis is logarithmic, or linear from zero. `ticks` replaces the ticks that the data would give.
Axis = collections.namedtuple("Axis", "title logarithmic ticks", defaults=(False, None))

WIDTH, HEIGHT = 840, 330
LEFT, RIGHT, TOP, BOTTOM = 58, 22, 66, 50  # The margins of a panel.
COLOURS = ["#0b62c4", "#c4460b", "#1c8a4a", "#8a3fc4"]
TIMELINE_TOP, TIMELINE_PANEL, TIMELINE_GAP = 110, 120, 56  # Heights in a timeline.


def short(value):
    """Format a tick, as in 0.5, 20k or 10M."""
    unit, suffix = (1e6, "M") if value >= 1e6 else (1e3, "k") if value >= 1e3 else (1, "")
    return f"{value / unit:g}{suffix}"


def choose_ticks(axis, values, steps=5):
    """Return round values that span `values`, in at most `steps` steps on a linear axis."""
    if axis.ticks:
        return axis.ticks
    if axis.logarithmic:
        low = math.floor(math.log10(min(values)))
        return [10.0**power for power in range(low, max(low + 1, math.ceil(math.log10(max(values)))) + 1)]
    magnitude = 10.0 ** math.floor(math.log10(max(values) / steps))
    step = next(factor * magnitude for factor in (1, 2, 5, 10) if steps * factor * magnitude >= max(values))
    return [step * index for index in range(math.ceil(max(values) / step) + 1)]


def scale(axis, ticks, begin, end):
    """Return a function from values to pixels that maps the outer ticks to `begin` and `end`."""
    transform = math.log if axis.logarithmic else float
    low, span = transform(ticks[0]), transform(ticks[-1]) - transform(ticks[0]) or 1
    return lambda value: round(begin + (transform(value) - low) / span * (end - begin), 1)


def text(x, y, content, anchor="middle", more=""):
    return f'<text x="{x:g}" y="{y:g}" text-anchor="{anchor}"{more}>{escape(content)}</text>'


def draw_grid(axes, values, box):
    """Return the elements of the grid and the ticks in `box` (left, top, right, bottom), and the scales of x and y."""
    (x_axis, y_axis), (left, top, right, bottom), elements = axes, box, []
    x_ticks, y_ticks = (choose_ticks(axis, numbers) for axis, numbers in zip(axes, values))
    to_x, to_y = scale(x_axis, x_ticks, left, right), scale(y_axis, y_ticks, bottom, top)
    for tick in x_ticks:
        elements += [
            f'<path d="M{to_x(tick)} {top}V{bottom}" stroke="#e3e3e3"/>',
            text(to_x(tick), bottom + 18, short(tick)),
        ]
    for tick in y_ticks:
        elements += [
            f'<path d="M{left:g} {to_y(tick)}H{right:g}" stroke="#e3e3e3"/>',
            text(left - 7, to_y(tick) + 4, short(tick), "end"),
        ]
    return elements, to_x, to_y


def y_title(axis, left, middle):
    return text(-middle, left - 42, axis.title, more=' transform="rotate(-90)"')


def polyline(points, colour, width):
    path = " ".join(f"{x},{y}" for x, y in points)
    return f'<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="{width}"/>'


def legend(names, left, step, y):
    for index, (colour, name) in enumerate(zip(COLOURS, names)):
        x = left + step * index
        yield from (f'<circle cx="{x}" cy="{y - 4}" r="5" fill="{colour}"/>', text(x + 10, y, name, "start"))


def document(title, height, elements):
    return "\n".join(
        [
            f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{height}" '
            f'viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="12" fill="#222">',
            f"<title>{escape(title)}</title>",
            '<rect width="100%" height="100%" fill="#fff"/>',
            text(12, 24, title, "start", ' font-size="14" font-weight="bold"'),
            *elements,
            "</svg>\n",
        ]
    )


def draw_panel(title, series, axes, edges):
    """Yield the elements of one chart between the two x coordinates in `edges`."""
    (left, right), bottom = edges, HEIGHT - BOTTOM
    grid, to_x, to_y = draw_grid(
        axes, zip(*(point for line in series.values() for point in line)), (left, TOP, right, bottom)
    )
    yield text((left + right) / 2, TOP - 12, title, more=' font-weight="bold"')
    yield from grid
    yield text((left + right) / 2, bottom + 38, axes[0].title)
    yield y_title(axes[1], left, (TOP + bottom) / 2)
    for colour, line in zip(COLOURS, series.values()):
        yield polyline([(to_x(x), to_y(y)) for x, y in line], colour, 2)
        yield from (f'<circle cx="{to_x(x)}" cy="{to_y(y)}" r="3.5" fill="{colour}"/>' for x, y in line)


def draw(title, panels, x_axis, *y_axes):
    """Return an SVG document of charts side by side. `panels` is {title: {series name: [(x, y)]}}, with positive values.

    All panels have the same series, of which there are at most three. They share one y axis, or have one each."""
    names = next(iter(panels.values()))
    elements, width = list(legend(names, WIDTH - 155 * len(names), 155, 24)), WIDTH / len(panels)
    for index, ((name, series), y_axis) in enumerate(zip(panels.items(), itertools.cycle(y_axes))):
        elements += draw_panel(name, series, (x_axis, y_axis), (index * width + LEFT, (index + 1) * width - RIGHT))
    return document(title, HEIGHT, elements)


def draw_timeline(title, panels, x_axis, events):
    """Return an SVG document of charts above each other, with a vertical line for each (x, name) of `events`.

    `panels` is [(title, y axis, {series name: [(x, y)]})], with at most four series each. A y of None leaves a gap."""
    elements, right = [], WIDTH - RIGHT
    xs = [x for _, _, series in panels for line in series.values() for x, _ in line]
    x_axis = x_axis._replace(ticks=choose_ticks(x_axis, xs, 16))
    for index, (name, y_axis, series) in enumerate(panels):
        top = TIMELINE_TOP + index * (TIMELINE_PANEL + TIMELINE_GAP)
        bottom = top + TIMELINE_PANEL
        ys = [y for line in series.values() for _, y in line if y] or [1]
        grid, to_x, to_y = draw_grid((x_axis, y_axis), (xs, ys), (LEFT, top, right, bottom))
        elements += [
            *grid,
            text(LEFT, top - 10, name, "start", ' font-weight="bold"'),
            y_title(y_axis, LEFT, (top + bottom) / 2),
            *legend(series, right - 64 * len(series), 64, top - 10),
        ]
        elements += [f'<path d="M{to_x(x)} {top}V{bottom}" stroke="#888" stroke-dasharray="3 3"/>' for x, _ in events]
        for colour, line in zip(COLOURS, series.values()):
            runs = (run for is_gap, run in itertools.groupby(line, lambda point: point[1] is None) if not is_gap)
            elements += [polyline([(to_x(x), to_y(y)) for x, y in run], colour, 1.2) for run in runs]
    for index, (x, name) in enumerate(events):  # Three rows keep close labels apart.
        y = 46 + 15 * (index % 3)
        elements += [
            f'<path d="M{to_x(x)} {y - 10}V{TIMELINE_TOP - 26}" stroke="#888"/>',
            text(to_x(x) + 4, y, name, "start"),
        ]
    return document(title, bottom + BOTTOM, [*elements, text((LEFT + right) / 2, bottom + 38, x_axis.title)])
