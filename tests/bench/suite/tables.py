"""Formats the results of each section as Markdown, and compares them with the targets."""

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
    SCANS,
    SCRUB_RATE,
    VALUE_SIZE,
)

# The figure of the sections that are not about CPU time.
FIGURES = {"sequential": "time_us", "scans": "time_us", "apps": "rate", "interference": "p99", "zones": "p50"}
# The limit of a section's figure for Ringfort, as a multiple of redis-server's in the same run. It is a lower limit
# for a rate, and otherwise an upper one. In a section with a variable, it applies at the largest value.
TARGETS = {
    "default": {"GET -P 16": 3.5, "GET -P 1": 2.2, "SET -P 16": 6, "SET -P 1": 4.5},
    "sequential": dict.fromkeys(("INCR", "LPUSH", "HSET"), 4),
    "commands": dict.fromkeys(("INCR", "LPUSH", "HSET"), 7),
    "scans": dict.fromkeys(SCANS, 8),
    "apps": dict.fromkeys(APPLICATIONS, 0.4),
}
TAIL_RATIO_MAX = 10  # p99.9 / p50 at half of capacity.

LABELS = {
    RINGFORT: "**Ringfort**: three fsynced replicas, linearizable",
    REDIS: "redis-server {version}: one node, `appendfsync always`",
    "valkey-server": "Valkey {version}: one node, `appendfsync always`",
    KVROCKS: "Kvrocks {version}: synced, two asynchronous replicas",
}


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


def cost(run, system, workload, x=None, figure="cpu_us"):
    """Format the median of a case, and its multiple of redis-server's."""
    text = amounts([run.median(system, workload, x, figure)], figure)
    return text if system == REDIS else f"{text} ({ratio_text(multiple(run, system, workload, x, figure))}×)"


def write_buffers(run):
    """Name the values of write-buffer-bytes that differ from the default, or return an empty string."""
    sizes = sorted({row["write_buffer"] for row in run.rows if "write_buffer" in row})
    return ", ".join(f"{size / 2**20:g} MB" for size in sizes)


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
    return f"The figures are medians of {found.pop()}." if len(found) == 1 else ""


def caption(name, run, has_conditions=True):
    """State the conditions of a run, and its failed requests if there were any."""
    failed = sum(figures.get("failed", 0) for row in run.rows for figures in row["rounds"])
    return (
        (f"{'Means' if name == 'cache' else 'Medians'} of {conditions(run)}." if has_conditions else "")
        + (f" `write-buffer-bytes` was {write_buffers(run)}." if write_buffers(run) else "")
        + (f" **{failed:,} requests failed.**" if failed else "")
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


def growth_with_nodes(run):
    count = scaling.sizes(run, RINGFORT)[-1]
    direct, forwarded = (scaling.multiple(run, f"SET, {clients}", count) for clients in scaling.CLIENTS)
    return (
        f"**[With more nodes](docs/benchmarks.md#cost-against-the-number-of-nodes):** from 3 to {count} nodes on one machine, the CPU "
        f"time of a `SET` changes by a factor of {direct:.1f} with cluster-mode clients, and of {forwarded:.1f} with ordinary clients, "
        "whose requests are forwarded."
    )


def growth_beyond_memory(run):
    def cold(command, size):
        ours = run.mean(RINGFORT, command + COLD, size)
        peer = (
            f" ({ratio_text(ours / run.mean(KVROCKS, command + COLD, size))}× Kvrocks)"
            if KVROCKS in run.distinct("system")
            else ""
        )
        return amounts([ours], "cpu_us") + peer

    largest = run.distinct("x")[-1]
    return (
        "**[Beyond memory](docs/benchmarks.md#data-larger-than-the-cache):** in a small store with ten times the data of its cache, "
        f"and with the page cache dropped, `GET` takes {cold('GET', VALUE_SIZE)} of CPU time and `SET` {cold('SET', VALUE_SIZE)}. "
        f"For values of {stored.size_name(largest)}, they take {cold('GET', largest)} and {cold('SET', largest)}."
    )


def summary(runs):
    """Return the README's table, in which every figure is a time, a paragraph on the method, and one on growth."""
    run = runs["default"]
    # A column has a title, a section and a workload.
    columns = [(workload, "default", workload) for workload in run.distinct("workload")]
    more = [
        column
        for column in (("INCR, one client", "sequential", "INCR"), ("BullMQ job", "apps", "BullMQ"))
        if column[1] in runs and column[2] in runs[column[1]].distinct("workload")
    ]

    def cell(system, _, name, workload):
        figure = FIGURES.get(name, "cpu_us")
        if system not in runs[name].distinct("system"):
            return ""
        if figure != "rate":
            return cost(runs[name], system, workload, figure=figure)
        time_ms, redis_ms = (1000 / runs[name].median(one, workload, figure=figure) for one in (system, REDIS))
        return f"{number(time_ms)} ms" + ("" if system == REDIS else f" ({ratio_text(time_ms / redis_ms)}×)")

    settings = (
        f"Settings are the defaults, except that `write-buffer-bytes` is {write_buffers(run)} in the `GET` and `SET` "
        "columns, so that writes include flushes and a compaction. "
        if write_buffers(run)
        else "All settings are the defaults. "
    )
    growth = {
        name: text(runs[name])
        for name, text in (("nodes", growth_with_nodes), ("cache", growth_beyond_memory))
        if name in runs
    }
    return (
        table(
            ["Time per operation (multiple of redis-server)", *[title for title, _, _ in columns + more]],
            [
                [LABELS[system].format(**run.row(system)), *[cell(system, *column) for column in columns + more]]
                for system in run.distinct("system")
            ],
        )
        + f"\n\n`GET` and `SET` show the CPU time of all server processes, with {CONNECTIONS} clients and "
        f"{run.rows[0]['keys']:,} keys of 100 bytes. `-P` is the pipeline depth. "
        + ("`INCR` shows the wait for each reply. " if "sequential" in runs else "")
        + ("BullMQ shows the elapsed time divided by the number of jobs. " if "apps" in runs else "")
        + f"{settings}{origin(runs[name] for name in [name for _, name, _ in columns + more] + list(growth))} "
        f"[Benchmarks](docs/benchmarks.md) has more results.\n\n{' '.join(growth.values())}"
    ).strip()


def default(run):
    def cell(*case):
        return f"{cost(run, *case)}, {amounts([run.median(*case, figure='rate')], 'rate')}"

    workloads = run.distinct("workload")
    return (
        f"{run.rows[0]['keys']:,} keys. The default `cache-bytes` was {run.row(RINGFORT)['cache_bytes']} per node.\n\n"
        + table(
            ["CPU time, throughput", *workloads],
            [
                [LABELS[system].format(**run.row(system)), *[cell(system, workload) for workload in workloads]]
                for system in run.distinct("system")
            ],
        )
    )


def beside_redis(run, title, figure):
    """Return a table with one row per workload, and two columns for each number of keys if that varies."""
    columns = [(system, x) for x in run.distinct("x") or [None] for system in (RINGFORT, REDIS)]
    return table(
        [title, *[REDIS if system == REDIS else f"Ringfort, {x:,} keys" if x else "Ringfort" for system, x in columns]],
        [
            [f"`{workload}`", *[cost(run, system, workload, x, figure) for system, x in columns]]
            for workload in run.distinct("workload")
        ],
    )


def by_variable(run, title):
    """Return a table with one row per value of the section's variable."""
    workloads = run.distinct("workload")
    return table(
        [title, *workloads],
        [[f"{x:,}", *[cost(run, RINGFORT, workload, x) for workload in workloads]] for x in run.distinct("x")],
    )


def cache(run):
    names, sizes = stored.system_names(run), run.distinct("x")

    def times(system, workload, size):
        return f"{number(run.mean(system, workload, size))} ({number(run.mean(system, workload + COLD, size))})"

    def figures(system, size):
        return [
            f"**{stored.size_name(size)}**: {names[system]}" if system == RINGFORT else names[system],
            times(system, "SET", size),
            times(system, "GET", size),
            "/".join(number(run.mean(system, name + COLD, size, "disk_bytes") / 1024) for name in ("SET", "GET")),
            "/".join(number(figure(run, system, size)) for figure in (stored.loaded, stored.overwritten)),
            number(stored.space(run, system, size)),
        ]

    others = {"Absent key, µs": lambda system: times(system, ABSENT, VALUE_SIZE)} if VALUE_SIZE in sizes else {}
    others |= {
        "Cached `SET`/`GET`, µs": lambda system: "/".join(
            number(run.mean(system, f"{name} -P 1")) for name in ("SET", "GET")
        ),
        "`ZINCRBY`, µs": lambda system: number(run.mean(system, "ZINCRBY")),
        "`ZINCRBY`, KB written": lambda system: number(run.mean(system, "ZINCRBY", figure="written") / 1024),
    }
    data_mb = [run.row(RINGFORT, "SET", size)["keys"] * (KEY_SIZE + size) / 2**20 for size in sizes]
    return "\n\n".join(
        [
            table(
                [
                    "Values",
                    "`SET`, µs",
                    "`GET`, µs",
                    "Cold disk reads, KB: `SET`/`GET`",
                    "Written: load/overwrite",
                    "Space",
                ],
                [figures(system, size) for size in sizes for system in names],
            ),
            table(
                ["", *others], [[name, *[cell(system) for cell in others.values()]] for system, name in names.items()]
            ),
            f"Cached requests and `ZINCRBY`, among {run.row(RINGFORT, 'ZINCRBY')['keys']:,} members, have default sizes. Otherwise, "
            f"`cache-bytes` is a tenth of the {number(min(data_mb))} to {number(max(data_mb))} MB of data, and "
            f"`scrub-bytes-per-second` is {SCRUB_RATE}. From {stored.size_name(LARGE_SIZE)}, there are {LARGE_CONNECTIONS} connections."
            + (
                f" Kvrocks {run.row(KVROCKS)['version']} has two asynchronous replicas, synced writes and an equal block cache, and is loaded with "
                "`MSET`. Its buffers, files and levels shrink by the same factor as Ringfort's."
                if KVROCKS in names
                else ""
            ),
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


def types(run):
    return table(
        ["Request", "Ringfort", "redis-server", "Ringfort, requests/s"],
        [
            [name, cost(run, RINGFORT, name), cost(run, REDIS, name), number(run.median(RINGFORT, name, figure="rate"))]
            for name in run.distinct("workload")
        ],
    )


def nodes(run):
    counts = scaling.sizes(run, RINGFORT)
    return table(
        ["CPU time (write calls)", *(f"{count} nodes" for count in counts)],
        [
            [
                workload,
                *(
                    f"{scaling.multiple(run, workload, count):.2f}× ({scaling.multiple(run, workload, count, 'write_calls'):.2f}×)"
                    for count in counts
                ),
            ]
            for workload in run.distinct("workload")
        ],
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
        table(
            ["Meanwhile", *(figure + of(system) for system, figure in columns)],
            [
                [workload, *(f"{number(run.median(system, workload, figure=figure))} ms" for system, figure in columns)]
                for workload in run.distinct("workload")
            ],
        )
        + f"\n\nThe expiry took {duration(expiry)}, and the join {duration(join)}."
    )


def in_zones(run):
    counts, first = run.distinct("x"), run.rows[0]
    has_baseline = BASELINE in run.distinct("system")

    def figure(system, case, count, name):
        """Format a figure. That of Ringfort is followed by its multiple of the baseline's, and that of a peer by Ringfort's multiple of it."""
        value = run.median(system, case, count, name)
        text = f"{value:.2f} ms" if name == "p50" else f"{number(value)} µs"
        other = BASELINE if system == RINGFORT else system
        return text + (
            f" ({zones.multiple(run, other, case, count, name):.2f}×)" if other in run.distinct("system") else ""
        )

    def costs(system, command, layout, count):
        return [figure(system, zones.workload(command, layout), count, name) for name in ("p50", "cpu_us")]

    def share(command, count):
        return f"{run.median(RINGFORT, zones.workload(command, zones.ONE_ZONE), count, 'zone_share'):.0%}"

    cases = [(command, count) for count in counts for command in zones.COMMANDS]
    peers = {
        zones.VALKEY: "Valkey {version}: two synced replicas, `WAIT 1 0`",
        zones.ETCD: "etcd {version}: three members",
    }
    peer_rows = [
        [
            label.format(**run.row(system)),
            *[
                cell
                for command in zones.PEER_COMMANDS
                for cell in costs(system, command, zones.ONE_CLIENT, emulation.ZONES)
            ],
        ]
        for system, label in peers.items()
        if system in run.distinct("system")
    ]
    syncs = "Syncs were real" if first["has_real_syncs"] else f"An emulated sync took {emulation.SYNC_US / 1000:g} ms"
    return "\n\n".join(
        filter(
            None,
            [
                f"{syncs}, and an emulated round trip between zones {emulation.ROUND_TRIP_US / 1000:g} ms. There were {first['keys']:,} keys, "
                f"`MGET` read {zones.MGET_KEYS} of them, and the sorted set had {first['members']:,} members."
                + (f" Multiples refer to version {run.row(BASELINE)['version']}." if has_baseline else ""),
                table(
                    ["One client", "Median latency", "CPU time"],
                    [
                        [f"`{command}`, {count} nodes", *costs(RINGFORT, command, zones.ONE_CLIENT, count)]
                        for command, count in cases
                    ],
                ),
                table(
                    [
                        f"{zones.CLIENTS} clients",
                        "In all zones: median latency",
                        "CPU time",
                        "In one zone: median latency",
                        "CPU time",
                        "That zone's share",
                    ],
                    [
                        [
                            f"`{command}`, {count} nodes",
                            *costs(RINGFORT, command, zones.SPREAD, count),
                            *costs(RINGFORT, command, zones.ONE_ZONE, count),
                            share(command, count),
                        ]
                        for command, count in cases
                    ],
                ),
                peer_rows
                and table(
                    [
                        "One client (three Ringfort nodes as a multiple)",
                        *[
                            title
                            for command in zones.PEER_COMMANDS
                            for title in (f"`{command}`: median latency", "CPU time")
                        ],
                    ],
                    peer_rows,
                ),
            ],
        )
    )


TABLES = {
    "default": default,
    "sequential": lambda run: beside_redis(run, "Time per request", "time_us"),
    "commands": types,
    "scans": lambda run: beside_redis(run, "Time for all keys", "time_us"),
    "apps": lambda run: beside_redis(run, "Jobs", "rate"),
    "cache": cache,
    "latency": latency,
    "interference": beside_large_work,
    "types": types,
    "nodes": nodes,
    "zones": in_zones,
    "keys": lambda run: by_variable(run, "Keys"),
}


def verdicts(name, run):
    """Return (description, measured ratio, limit, whether it is met) for each target of a section."""
    figure, x = FIGURES.get(name, "cpu_us"), max(run.distinct("x"), default=None)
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
            (f"`{workload}`, multiple of redis-server", multiple(run, RINGFORT, workload, x, figure), limit)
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
