"""Formats the results of the sweep.

They are the section FEATURES of a result file (../suite/results.py), with one entry for each `workload` and `system`. An
entry has the `group` of the summary and, per operation, the `cpu_us`, the `compaction_us` among those, the `idle_us` that
were subtracted, and the `logged_bytes` of one replica. Ringfort's entry can also have a `note` on what the peers ran, and `is_dearer`.
"""

import collections
import statistics

from tests.bench.features.rows import BULK, CLIENTS, CONCURRENT, SCANS, SMALL, TOOLS
from tests.bench.suite import tables
from tests.bench.suite.sections import BASELINE, KVROCKS, REDIS, RINGFORT
from tests.bench.suite.svg import Axis, choose_ticks, draw
from tests.bench.suite.tables import number

FEATURES = "features"
TITLE = "CPU time of every feature"
GROUPS = {
    CONCURRENT: f"{CLIENTS} clients",
    BULK: "One client, many keys or elements",
    SMALL: "One client, a small request",
    SCANS: "Scans",
    TOOLS: "Import, export, backup and restore",
}
NAMES = {KVROCKS: "Kvrocks", REDIS: "redis-server", BASELINE: "the baseline"}


def others(run):
    return [system for system in NAMES if system in run.distinct("system")]


def by_workload(run):
    """Return {system: entry} for each workload."""
    workloads = collections.defaultdict(dict)
    for entry in run.rows:
        workloads[entry["workload"]][entry["system"]] = entry
    return list(workloads.values())


def ratio(entries, system):
    return entries[RINGFORT]["cpu_us"] / max(entries[system]["cpu_us"], 0.001)


def is_uncertain(entries):
    """On a busy machine, a run lasts so long that the idle work of a system outweighs that of the row."""
    return any(entry["idle_us"] > entry["cpu_us"] for entry in entries.values())


def ratios(run, group, system):
    """Return Ringfort's multiples of a system in one group, in ascending order."""
    found = [ratio(entries, system) for entries in by_workload(run) if entries[RINGFORT]["group"] == group]
    return sorted(max(value, 0.001) for value in found)


def table(run, workloads, system):
    """Return a table of some workloads, in which the worst multiple of `system` is first."""
    header = ["Operation", *(f"Multiple of {NAMES[other]}" for other in others(run)), "Ringfort, µs"]
    header += [f"{NAMES[other].capitalize()}, µs" for other in others(run)]
    lines = []
    for entries in sorted(workloads, key=lambda entries: -ratio(entries, system)):
        own = entries[RINGFORT]
        lines.append(
            [
                own["workload"] + " (?)" * is_uncertain(entries) + (f" [{own['note']}]" if "note" in own else ""),
                *(f"{number(ratio(entries, other))}×" for other in others(run)),
                *(number(entries[name]["cpu_us"]) for name in (RINGFORT, *others(run))),
            ]
        )
    return tables.table(header, lines)


def summary(run):
    header = ["Ringfort's CPU time, as a multiple", "Rows"]
    header += [text for system in others(run) for text in (f"Of {NAMES[system]}: geometric mean", "Worst")]
    lines = []
    for group, title in GROUPS.items():
        found = [ratios(run, group, system) for system in others(run)]
        if found and found[0]:
            figures = [figure for values in found for figure in (statistics.geometric_mean(values), values[-1])]
            lines.append([title, str(len(found[0])), *(f"{number(figure)}×" for figure in figures)])
    return tables.table(header, lines)


def dearer(run):
    workloads = [entries for entries in by_workload(run) if entries[RINGFORT].get("is_dearer")]
    if not workloads:
        return "No row is more than a tenth dearer than in the baseline."
    return "These rows were more than a tenth dearer than in the baseline, also when measured again.\n\n" + table(
        run, workloads, BASELINE
    )


def caption(run):
    peers = [f"{NAMES[system]} {run.row(system)['version']}" for system in others(run) if system != BASELINE]
    uncertain = sum(map(is_uncertain, by_workload(run)))
    warning = f" **In {uncertain} rows, marked (?), a system spent more time on idle work than on the row.**"
    return (
        f"Measured with `--elements {run.conditions['elements']} --seconds {run.conditions['seconds']:g} "
        f"--rounds {run.conditions['rounds']}`{' beside ' * bool(peers)}{' and '.join(peers)}. {tables.origin([run])}"
    ) + warning * bool(uncertain)


def everything(run):
    """Return all rows with the worst first, the summary, and the rows that have become dearer."""
    parts = [table(run, by_workload(run), [*others(run), RINGFORT][0]), summary(run)]
    return "\n\n".join([*parts, *([dearer(run)] if BASELINE in others(run) else []), caption(run)])


def for_manual(run, picture):
    return f"![{TITLE}]({picture})\n\n{summary(run)}\n\n{caption(run)}"


def plot(run):
    """Return the SVG document that shows the sorted ratios of each of the first three groups."""

    def line(group, system):
        values = ratios(run, group, system)
        return [(100 * (index + 1) / len(values), value) for index, value in enumerate(values)]

    panels = {
        GROUPS[group]: {NAMES[system]: line(group, system) for system in others(run)}
        for group in (CONCURRENT, BULK, SMALL)
    }
    axis = Axis("Ringfort's multiple of the peer's time", logarithmic=True)
    values = [y for series in panels.values() for points in series.values() for _, y in points]
    return draw(TITLE, panels, Axis("Percent of the rows"), axis._replace(ticks=choose_ticks(axis, values)))
