"""Formats the results of each section as Markdown, and compares them with the targets."""

import statistics

from tests.bench.suite import emulation, interference, scaling, stored, zones
from tests.bench.suite.sections import (
    ABSENT,
    APPLICATIONS,
    BASELINE,
    COLD,
    CONNECTIONS,
    KEY_SIZE,
    KVROCKS,
    LARGE_CONNECTIONS,
    LARGE_SIZE,
    REDIS,
    RINGFORT,
    VALKEY,
    VALUE_SIZE,
)

# The figure of the sections that are not about CPU time.
FIGURES = {"apps": "rate", "interference": "p99", "zones": "p50"}
# The limit of a section's figure for Ringfort, as a multiple of redis-server's in the same run. It is a lower limit
# for a rate, and otherwise an upper one.
TARGETS = {"apps": dict.fromkeys(APPLICATIONS, 0.4)}
TAIL_RATIO_MAX = 10  # p99.9 / p50 at half of capacity.

CPU_TIME = "Each figure is the CPU time of one request in µs, summed over all server processes. Less is better."

PEER_NAMES = {RINGFORT: "Ringfort", KVROCKS: "Kvrocks", VALKEY: "Valkey"}
ZONED_LABELS = {RINGFORT: "**Ringfort**", zones.ETCD: "etcd {version}", zones.VALKEY: "Valkey {version} with `{wait}`"}


def number(value):
    """Format a figure with the two or three digits that a benchmark can support."""
    return f"{value:,.0f}" if value >= 9.95 else f"{value:.1f}" if value >= 0.995 else f"{value:.2f}"


def table(header, rows):
    lines = [header, ["---"] + ["---:"] * (len(header) - 1), *rows]
    return "\n".join("| " + " | ".join(line) + " |" for line in lines)


def multiple(run, system, workload, x=None, figure="cpu_us"):
    return run.median(system, workload, x, figure) / max(run.median(REDIS, workload, x, figure), 1e-3)


def amounts(values, figure):
    """Format a value of a figure, or the two ends of a range, with the unit."""
    scale, unit = (1, "/s") if figure == "rate" else (1000, " ms") if min(values) >= 10000 else (1, " µs")
    return " to ".join(number(value / scale) for value in values) + unit


def ratio_text(ratio):
    return f"{ratio:.1f}" if ratio >= 0.5 else f"{ratio:.2f}"


def with_multiples(meaning, title, columns, rows):
    """Return a sentence and a table of medians, and a second table with their multiples of redis-server's.

    `rows` maps the label of each row to its cases, one for each column. A case is (run, system, workload, x, figure).
    """

    def ratio(case):
        return f"{ratio_text(multiple(*case))}×"

    medians = [[label, *[number(run.median(*case)) for run, *case in cases]] for label, cases in rows.items()]
    ratios = [[label, *map(ratio, cases)] for label, cases in rows.items() if cases[0][1] != REDIS]
    return "\n\n".join(
        [
            meaning,
            table([title, *columns], medians),
            "The next table divides each figure by that of redis-server.",
            table([title, *columns], ratios),
        ]
    )


def build(run):
    return f"version {run.row(RINGFORT)['version']}, commit {run.conditions['commit']}"


def origin(runs):
    """State which build and machine the figures of some runs come from, with a warning if they differ."""
    origins = list(dict.fromkeys(f"{build(run)}, on {run.conditions['machine']}" for run in runs))
    if len(origins) == 1:
        return f"The figures are those of {origins[0]}."
    return f"**The figures come from different builds or machines:** {'; '.join(origins)}."


def conditions(run):
    return "{rounds} rounds with `--seconds {seconds:g}` on {machine} ({date}, {build})".format(
        build=build(run), **run.conditions
    )


def common_conditions(runs):
    """Return a sentence with the conditions of the runs, or nothing if these differ."""
    found = set(map(conditions, runs))
    return f"Unless a section states otherwise, its figures are medians of {found.pop()}." if len(found) == 1 else ""


def caption(name, run, has_conditions=True):
    """State the conditions of a run, and its failed requests if there were any."""
    failed = sum(figures.get("failed", 0) for row in run.rows for figures in row["rounds"])
    return (f"{'Means' if name == 'cache' else 'Medians'} of {conditions(run)}." if has_conditions else "") + (
        f" **{failed:,} requests failed.**" if failed else ""
    )


def spread(name, run):
    """Return a table of the lowest and highest rounds, and of the work that Ringfort's rounds contained."""
    figure = FIGURES.get(name, "cpu_us")

    def costs(system, row):
        if system not in run.distinct("system"):
            return ""
        values = run.values(system, row["workload"], row["x"], figure)
        return amounts([min(values), max(values)], figure)

    def counts(row, count):
        values = [figures[count] for figures in row["rounds"] if count in figures]
        return " to ".join(f"{value:,}" for value in sorted({min(values), max(values)})) if values else ""

    rows = [row for row in run.rows if row["system"] == RINGFORT]
    work = [count for count in ("requests", "flushes", "compactions") if any(counts(row, count) for row in rows)]
    return table(
        ["Lowest and highest round", "Ringfort", REDIS, *[f"{count.capitalize()} per round" for count in work]],
        [
            [
                f"`{row['workload']}`" + ("" if row["x"] is None else f" ({row['x']})"),
                costs(RINGFORT, row),
                costs(REDIS, row),
                *[counts(row, count) for count in work],
            ]
            for row in rows
        ],
    )


def compared(run, case, figure, words):
    """Return a cell with one figure for each of PEER_NAMES. `words` formats a median.

    A cell is bold only if each of its rounds is better than each round of the other systems. Two systems whose rounds
    overlap differ by no more than their variation, so both get the mark ≈."""
    systems = [system for system in PEER_NAMES if system != VALKEY or case[1] is None]
    rounds = {system: run.values(system, *case, figure) for system in systems}
    sign = 1 if figure == "rate" else -1

    def beats(system, other):
        return all(sign * (own - theirs) > 0 for own in rounds[system] for theirs in rounds[other])

    def cell(system):
        others = [other for other in systems if other != system]
        text = words(statistics.median(rounds[system]))
        if all(beats(system, other) for other in others):
            return f"**{text}**"
        return text if all(beats(system, other) or beats(other, system) for other in others) else f"≈{text}"

    return [cell(system) if system in systems else "–" for system in PEER_NAMES]


def summary(runs):
    """Return the README's part on speed: throughput and latency beside the peers, with cached and with uncached data."""
    run = runs["cache"]
    cases = {
        "`GET`, cached": ("GET -P 1", None),
        "`SET`, cached": ("SET -P 1", None),
        "`GET`, from disk": ("GET" + COLD, VALUE_SIZE),
        "`SET`, from disk": ("SET" + COLD, VALUE_SIZE),
    }
    rows = [
        [label, *compared(run, case, "rate", lambda rate: number(round(rate, -2))), *compared(run, case, "p99", number)]
        for label, case in cases.items()
    ]
    first, *peers = PEER_NAMES.values()
    return "\n\n".join(
        [
            f"Three nodes of each system share {run.conditions['machine'].split(' of ')[0]}, and serve {CONNECTIONS} clients "
            f"with values of {VALUE_SIZE} bytes. Ringfort waits for two disks, and the others for one.",
            table(["Request", f"{first}, per second", *peers, f"{first}, p99 in ms", *peers], rows),
            "Bold leads in every round, and ≈ marks systems whose rounds overlap. Valkey needs all data in memory. "
            "Ringfort has default settings, except for a smaller cache in the rows from disk. "
            "[Benchmarks](docs/benchmarks.md#get-and-set) has the method.",
        ]
    )


def beside_redis(run, meaning, figure):
    """Return tables with a column for each workload, and a row for each system and number of keys."""
    workloads = run.distinct("workload")
    rows = {
        ("Ringfort" if system == RINGFORT else system)
        + (f", {x:,} keys" if x else ""): [(run, system, workload, x, figure) for workload in workloads]
        for x in run.distinct("x") or [None]
        for system in (RINGFORT, REDIS)
    }
    return with_multiples(meaning, "System", [f"`{workload}`" for workload in workloads], rows)


def by_variable(run, title):
    """Return tables with one row per value of the section's variable."""
    workloads = run.distinct("workload")
    return with_multiples(
        CPU_TIME,
        title,
        workloads,
        {f"{x:,}": [(run, RINGFORT, workload, x, "cpu_us") for workload in workloads] for x in run.distinct("x")},
    )


def cached(run):
    """Return a table of the CPU time of cached GETs and SETs."""
    return table(
        ["Cached", "`GET`", "`SET`"],
        [
            [
                f"{PEER_NAMES.get(system, 'Ringfort')} {run.row(system)['version']}",
                *[number(run.mean(system, f"{command} -P 1")) for command in ("GET", "SET")],
            ]
            for system in run.distinct("system")
        ],
    )


def cache(run):
    names, sizes = stored.system_names(run), run.distinct("x")

    def by_size(columns, figures):
        return table(
            ["Values", *columns],
            [
                [
                    f"**{stored.size_name(size)}**: {name}" if system == RINGFORT else name,
                    *map(number, figures(system, size)),
                ]
                for size in sizes
                for system, name in names.items()
            ],
        )

    def written(system, size):
        return [figure(run, system, size) for figure in (stored.loaded, stored.overwritten, stored.space)]

    def absent(system):
        return f"{number(run.mean(system, ABSENT + COLD, VALUE_SIZE))} µs with {names[system]}"

    data_mb = [run.row(RINGFORT, "SET" + COLD, size)["keys"] * (KEY_SIZE + size) / 2**20 for size in sizes]
    return "\n\n".join(
        [
            CPU_TIME,
            cached(run),
            by_size(
                ["`GET`, cold", "`SET`, cold"],
                lambda system, size: [run.mean(system, name + COLD, size) for name in ("GET", "SET")],
            ),
            *[f"A cold `GET` of an absent key takes {', and '.join(map(absent, names))}."] * (VALUE_SIZE in sizes),
            "The next table shows how many KB one cold request reads from the disks.",
            by_size(
                ["`SET`", "`GET`"],
                lambda system, size: [
                    run.mean(system, name + COLD, size, "disk_bytes") / 1024 for name in ("SET", "GET")
                ],
            ),
            "The last table shows how many bytes one replica writes to its disk, or occupies there, for each byte of data.",
            by_size(["Written by a load", "Written by an overwrite", "Space"], written),
            f"The cached data has {run.row(RINGFORT)['keys']:,} keys. The other data has {number(min(data_mb))} to "
            f"{number(max(data_mb))} MB. From {stored.size_name(LARGE_SIZE)}, there are {LARGE_CONNECTIONS} connections.",
        ]
    )


def latency(run):
    return table(
        ["System", "Load", "Requests/s", "p50 ms", "p99 ms", "p99.9 ms"],
        [
            [
                system,
                f"{load:.0%}",
                *[number(run.median(system, "mix", load, figure)) for figure in ("rate", "p50", "p99", "p99.9")],
            ]
            for system in run.distinct("system")
            for load in run.distinct("x")
        ],
    )


def nodes(run):
    counts = scaling.sizes(run, RINGFORT)

    def multiples(*figure):
        return table(
            ["Request", *(f"{count} nodes" for count in counts)],
            [
                [workload, *(f"{scaling.multiple(run, workload, count, *figure):.2f}×" for count in counts)]
                for workload in run.distinct("workload")
            ],
        )

    return "\n\n".join(
        [
            "Each figure is the CPU time of a request in one cluster, divided by that in clusters of three. 1× means that size costs nothing.",
            multiples(),
            "The next table compares the number of write calls in the same way.",
            multiples("write_calls"),
        ]
    )


def beside_large_work(run):
    systems = run.distinct("system")
    columns = [(system, figure) for system in systems for figure in ("p99", "p99.9")]

    def of(system):
        return "" if system == RINGFORT else f" in {run.row(system)['version']}"

    def duration(workload):
        ours, *others = (
            f"{number(run.median(system, workload, figure='seconds'))} s{of(system)}" for system in systems
        )
        return ours + "".join(f" ({other})" for other in others)

    *_, expiry, join = run.distinct("workload")
    return (
        "Each figure is a latency in ms, within which 99% or 99.9% of the small requests were answered.\n\n"
        + table(
            ["Meanwhile", *(figure + of(system) for system, figure in columns)],
            [
                [workload, *(number(run.median(system, workload, figure=figure)) for system, figure in columns)]
                for workload in run.distinct("workload")
            ],
        )
        + f"\n\nThe expiry took {duration(expiry)}, and the join {duration(join)}."
    )


def zone_figure(run, system, case, count, figure):
    """Format a figure of the section zones, without its unit."""
    value = run.median(system, case, count, figure)
    if figure == "p50":
        return f"{value:.2f}"
    if figure == "zone_share":
        return f"{value:.0%}"
    return number(value)


def zone_layouts(run, figure):
    """Return a table of one of Ringfort's figures for each layout of clients, and one of its multiples of the baseline's."""
    titles = {
        zones.ONE_CLIENT: "One client",
        zones.SPREAD: f"{zones.CLIENTS} clients in all zones",
        zones.ONE_ZONE: f"{zones.CLIENTS} clients in one zone",
    }

    def by_layout(cell):
        return table(
            ["Request", *titles.values()],
            [
                [f"`{command}`, {count} nodes", *[cell(zones.workload(command, layout), count) for layout in titles]]
                for count in run.distinct("x")
                for command in zones.COMMANDS
            ],
        )

    parts = [by_layout(lambda case, count: zone_figure(run, RINGFORT, case, count, figure))]
    if BASELINE in run.distinct("system"):
        parts += [
            f"The next table divides each figure by that of version {run.row(BASELINE)['version']}.",
            by_layout(lambda case, count: f"{zones.multiple(run, BASELINE, case, count, figure):.2f}×"),
        ]
    return parts


def zone_shares(run):
    """Return a sentence and a table that show how much of the work stays in the zone of the clients."""
    cases = [zones.workload(command, zones.ONE_ZONE) for command in zones.COMMANDS]
    return [
        "With all clients in one zone, the nodes of that zone used these shares of the CPU time. An even share is 33%.",
        table(
            ["Cluster", *[f"`{command}`" for command in zones.COMMANDS]],
            [
                [f"{count} nodes", *[zone_figure(run, RINGFORT, case, count, "zone_share") for case in cases]]
                for count in run.distinct("x")
            ],
        ),
    ]


def zoned_systems(run):
    return [system for system in ZONED_LABELS if system in run.distinct("system")]


def by_peer(run, title, systems, figure):
    """Return a table of a figure of one client, with a row for each of some systems of three nodes."""
    cases = [zones.workload(command, zones.ONE_CLIENT) for command in zones.PEER_COMMANDS]
    return table(
        [title, *[f"`{command}`" for command in zones.PEER_COMMANDS]],
        [
            [
                ZONED_LABELS[system].format(**run.row(system)),
                *[zone_figure(run, system, case, emulation.ZONES, figure) for case in cases],
            ]
            for system in systems
        ],
    )


def zone_peers(run):
    """Return the sentences and tables that compare three nodes with Valkey and etcd, or nothing if neither has run."""
    systems = zoned_systems(run)
    if systems == [RINGFORT]:
        return []
    return [
        "The next table compares the median latency of one client with that of other systems of three nodes, in ms.",
        by_peer(run, "System", systems, "p50"),
        "The last table has the CPU time of those requests, in µs.",
        by_peer(run, "System", systems, "cpu_us"),
    ]


def in_zones(run):
    first = run.rows[0]
    syncs = "Syncs were real" if first["has_real_syncs"] else f"An emulated sync took {emulation.SYNC_US / 1000:g} ms"
    return "\n\n".join(
        [
            f"{syncs}, and an emulated round trip between zones took {emulation.ROUND_TRIP_US / 1000:g} ms. "
            f"There were {first['keys']:,} keys, `MGET` read {zones.MGET_KEYS} of them, "
            f"and the sorted set had {first['members']:,} members.",
            "Each figure is the median latency of a request in ms. Less is better.",
            *zone_layouts(run, "p50"),
            CPU_TIME,
            *zone_layouts(run, "cpu_us"),
            *zone_shares(run),
            *zone_peers(run),
        ]
    )


TABLES = {
    "apps": lambda run: beside_redis(run, "Each figure is a number of jobs per second. More is better.", "rate"),
    "cache": cache,
    "latency": latency,
    "interference": beside_large_work,
    "nodes": nodes,
    "zones": in_zones,
    "keys": lambda run: by_variable(run, "Keys"),
}


def verdicts(name, run):
    """Return (description, measured ratio, limit, whether it is met) for each target of a section."""
    figure = FIGURES.get(name, "cpu_us")
    if name == "latency":
        p50, tail = (run.median(RINGFORT, "mix", 0.5, percentile) for percentile in ("p50", "p99.9"))
        found = [("p99.9 / p50 at half of capacity", tail / max(p50, 1e-4), TAIL_RATIO_MAX)]
    elif name == "cache":
        found = stored.targets(run)
    elif name == "interference":
        found = interference.targets(run)
    elif name == "zones":
        found = zones.targets(run)
    else:
        found = [
            (f"`{workload}`, multiple of redis-server", multiple(run, RINGFORT, workload, figure=figure), limit)
            for workload, limit in TARGETS.get(name, {}).items()
            if workload in run.distinct("workload")
        ]
    return [
        (text, ratio, limit, ratio >= limit if figure == "rate" else ratio <= limit) for text, ratio, limit in found
    ]


def variation(name, run):
    """State how far Ringfort's rounds were from their medians, at most."""
    cases = [
        (RINGFORT, row["workload"], row["x"], FIGURES.get(name, "cpu_us"))
        for row in run.rows
        if row["system"] == RINGFORT
    ]
    largest = max(abs(value / max(run.median(*case), 1e-3) - 1) for case in cases for value in run.values(*case))
    return f"Ringfort's rounds deviated by up to {largest:.0%}."


def for_manual(name, run, has_conditions):
    """Return the tables of a section and its caption, without the details that only a developer needs."""
    notes = caption(name, run, has_conditions)
    if name == "latency":  # The plot has all its figures.
        return notes.strip()
    return f"{TABLES[name](run)}\n\n" + f"{notes} {variation(name, run)}".strip()


def section(name, run):
    """Return the tables of a section, the spread of its rounds, its targets and its caption."""
    targets = [
        [text, f"{ratio:.2f}", f"{limit:g}", "met" if is_met else "**missed**"]
        for text, ratio, limit, is_met in verdicts(name, run)
    ]
    parts = [
        TABLES[name](run),
        "" if name in ("latency", "interference", "nodes", "zones") else spread(name, run),
        table(["Target", "Measured", "Limit", ""], targets) if targets else "",
        caption(name, run),
    ]
    return "\n\n".join(filter(None, parts))
