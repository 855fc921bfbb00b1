"""Formats the section moves, which has the cost of moves and of the other routine operations.

The workload of a row is a scenario of ../moves.py, with or without the suffix WITH_CLIENTS. Its round has the `gb` that were
done, `mb_per_s`, the CPU seconds per GB of all processes (`cpu_s`) and of the event loops (`loop_s`), the bytes `written`
per byte, and `is_complete`. With clients, it also has their `p99`, their `usual_p99` and the requests that `failed`.
"""

from tests.bench.suite import tables
from tests.bench.suite.sections import RINGFORT
from tests.bench.suite.tables import number

WITH_CLIENTS = " with clients"
COPY = "cp"  # The system of the plain copy.
MOVES = ("join", "rebuild", "leave")
# The name of each other operation, and what its GB counts.
OTHERS = {
    "scrub": ("Scrub", "Read by one replica"),
    "backup": ("Full backup, with `ringfort backup` itself", "Saved once"),
    "restore": ("Restore, with `ringfort restore` itself", "Loaded once"),
    "flush": ("Deletion after a flush, which keeps the keys for an undo", "Deleted by one replica"),
}
# What the documents need.
REQUIRED = [(COPY, "copy")] + [(RINGFORT, name) for name in (*MOVES, *(move + WITH_CLIENTS for move in MOVES), *OTHERS)]


def figures(run, system, workload):
    return run.row(system, workload)["rounds"][0]


def has(run, system, workload):
    return any((row["system"], row["workload"]) == (system, workload) for row in run.rows)


def duration(seconds):
    return f"{number(seconds / 3600)} hours" if seconds < 48 * 3600 else f"{number(seconds / 86400)} days"


def move_row(run, move):
    alone, beside = figures(run, RINGFORT, move), figures(run, RINGFORT, move + WITH_CLIENTS)
    return [
        f"**{move.capitalize()}**",
        number(alone["mb_per_s"]),
        number(beside["mb_per_s"]),
        *(number(alone[name]) for name in ("cpu_s", "loop_s", "written")),
        f"{number(beside['p99'])} ({number(beside['usual_p99'])})"
        + (f", **{beside['failed']:,} failed**" if beside["failed"] else ""),
    ]


def moves(run):
    """Return the measured costs of the moves, and the times that follow for large nodes."""
    copy, join = figures(run, COPY, "copy"), figures(run, RINGFORT, "join" + WITH_CLIENTS)
    rates = [figures(run, RINGFORT, move + WITH_CLIENTS)["mb_per_s"] for move in MOVES]
    rows = [["`cp` of the files", number(copy["mb_per_s"]), "", number(copy["cpu_s"]), "", "1.0", ""]]
    rows += [move_row(run, move) for move in MOVES]
    header = [
        "Operation",
        "MB/s",
        "MB/s with clients",
        "CPU seconds per GB",
        "Of those, on event loops",
        "Bytes written per byte",
        "The clients' p99 in ms, and their usual one",
    ]
    return "\n\n".join(
        [
            f"Each node holds {run.row(RINGFORT, 'join')['node_gb']:g} GB, and the clients send "
            f"{run.row(RINGFORT, 'join' + WITH_CLIENTS)['rate']:,} requests per second. "
            "The CPU time is that of all nodes together, for each GB that moves.",
            tables.table(header, rows),
            "The CPU time and the bytes written are those without clients. "
            f"With clients, the join took {number(join['cpu_s'])} CPU seconds per GB, "
            f"and wrote {number(join['written'])} bytes per byte. "
            f"Each figure is from one run. {tables.origin([run])}",
            "The following times are calculated from the rates with clients, and were not measured at these sizes.",
            tables.table(
                ["Data that moves", *map(str.capitalize, MOVES)],
                [[f"{size} TB", *(duration(size * 1e6 / rate) for rate in rates)] for size in (1, 10)],
            ),
        ]
    )


def others(run):
    """Return the costs of the operations other than moves."""
    rows = []
    for name, (title, unit) in OTHERS.items():
        found = figures(run, RINGFORT, name)
        hours = [number(found["cpu_s"] * size_gb / 3600) for size_gb in (1000, 10000)]
        rows.append([title, unit, *(number(found[name]) for name in ("gb", "mb_per_s", "cpu_s")), *hours])
    return tables.table(
        ["Operation", "Each GB is", "GB measured", "MB/s", "CPU seconds per GB", "Core hours for 1 TB", "For 10 TB"],
        rows,
    )
