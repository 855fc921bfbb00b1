"""Reads and writes the result file, which maps the name of each section to its latest run.

A run has the conditions (date, commit, machine, rounds, seconds) and one row per case. A row has
the figures of every round: requests, rate, failed, p50, p99 and p99.9 in milliseconds, and per request cpu_us,
lookups (in Ringfort's RocksDB), file_bytes (returned by read calls) and disk_bytes (read from the disk).
Per replica, it has the bytes `written` to the disk per request, and those `stored` in data files at its end.
A round of writes on Ringfort also has the flushes and compactions of the node that had the fewest.
Its `load` has the keys_per_s of loading the data, and the bytes written per key and replica.
A round of the section interference has only requests, failed, the percentiles, and the `seconds` that it lasted.
A round of the section zones has requests, p50, p99, cpu_us, and the `zone_share` of the CPU time that the first zone used.
Valkey's rows there name the command with which its writes `wait` for a replica.
The section moves comes from moves.py. Each of its rows has one round, whose figures routine.py describes.
"""

import datetime
import json
import os
import pathlib
import platform
import re
import statistics
import subprocess

ROOT = pathlib.Path(__file__).resolve().parents[3]


class Run:
    """One section of the result file."""

    def __init__(self, entry):
        self.conditions = entry
        self.rows = entry["rows"]

    def distinct(self, field):
        """Return the values of a field of the rows, in their order, without repetitions or None."""
        return list(dict.fromkeys(row[field] for row in self.rows if row[field] is not None))

    def without(self, system):
        """Return the same run without the rows of one system."""
        return Run({**self.conditions, "rows": [row for row in self.rows if row["system"] != system]})

    def row(self, system, workload=None, x=None):
        """Return the first row that matches. Without `workload`, any row of `system` matches."""
        return next(
            row
            for row in self.rows
            if row["system"] == system and (workload is None or (row["workload"], row["x"]) == (workload, x))
        )

    def values(self, system, workload, x=None, figure="cpu_us"):
        """Return a figure of every round."""
        return [figures[figure] for figures in self.row(system, workload, x)["rounds"]]

    def median(self, system, workload, x=None, figure="cpu_us"):
        return statistics.median(self.values(system, workload, x, figure))

    def mean(self, system, workload, x=None, figure="cpu_us"):
        """For rounds that contain different numbers of compactions, all of which must count."""
        return statistics.mean(self.values(system, workload, x, figure))


def conditions(given):
    """Describe the machine, the source and the settings of a run that starts now."""
    return {**origin(given.ringfort), "rounds": given.rounds, "seconds": given.seconds}


def origin(program):
    """Return the date, the machine, and the commit from which `program` was built."""
    model = re.search(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    memory_gb = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    commit = subprocess.run(
        "git rev-parse --short HEAD", shell=True, cwd=ROOT, text=True, capture_output=True, check=False
    ).stdout.strip()
    changes = subprocess.run(
        "git status --porcelain -- . ':!docs' ':!*.md'",
        shell=True,
        cwd=ROOT,
        text=True,
        capture_output=True,
        check=False,
    ).stdout
    if not program.startswith(f"{ROOT}/build/"):
        commit = ""  # The program may have been built from any.
    return {
        "date": datetime.date.today().isoformat(),
        "commit": commit + "-dirty" * bool(changes) if commit else "unknown",
        "machine": f"{os.cpu_count()} cores of {model[1] if model else platform.machine()}, {memory_gb:.0f} GB",
    }


def read(path):
    """Return {section: Run}, which is empty if the file does not exist."""
    return {name: Run(entry) for name, entry in json.loads(path.read_text()).items()} if path.exists() else {}


def write(path, runs):
    """Replace the file atomically. The figures of a round share one line."""
    text = json.dumps({name: run.conditions for name, run in runs.items()}, indent=1)
    text = re.sub(r"\{[^{}\[]*\}", lambda found: json.dumps(json.loads(found[0])), text)
    path.with_suffix(".tmp").write_text(text + "\n")
    path.with_suffix(".tmp").replace(path)
