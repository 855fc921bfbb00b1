#!/usr/bin/python3 -B
"""Recomputes the worked example of docs/operating/sizing.md from the published benchmarks, and compares it with the page."""

import math
import pathlib
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/bench"))
from suite import results  # noqa: E402

# The assumptions that the page states.
DATA_GB, GETS, SETS, REPLICAS, NODES_PER_MACHINE = 200, 10000, 2000, 3, 2
LOAD_MAX, STORED_PER_BYTE, DISK_USE_MAX, CACHE_PER_BYTE, MEMORY_PER_CACHE = 0.75, 1.3, 0.7, 0.007, 8


def expected_phrases():
    runs = results.read(ROOT / "docs/benchmarks.json")

    def cost(section, command, x):
        return round(runs[section].median("ringfort", f"{command} -P 1", x))

    def added(section, low, high):
        return [cost(section, command, high) - cost(section, command, low) for command in ("GET", "SET")]

    read_us = cost("cache", "GET", "beyond the page cache") - cost("cache", "GET", "beyond the cache")
    rows = [[cost("cache", command, "beyond the cache") for command in ("GET", "SET")], [read_us, REPLICAS * read_us],
            added("values", 100, 1000), added("nodes", 3, 9)]
    get_us, set_us = map(sum, zip(*rows))
    cores = (GETS * get_us + SETS * set_us) / 1e6
    nodes = math.ceil(cores / LOAD_MAX)
    machines = math.ceil(nodes / NODES_PER_MACHINE)
    stored_gb = DATA_GB * STORED_PER_BYTE * REPLICAS
    each_gb = stored_gb / machines
    return [*(f"| {first:,} | {second:,} |" for first, second in [*rows, (get_us, set_us)]),
            f"{GETS:,} × {get_us:,} µs + {SETS:,} × {set_us:,} µs per second, which is {cores:.1f} cores",
            f"{cores:.1f} / {LOAD_MAX}, or {nodes} nodes", f"That makes {machines} machines", f"**{machines + 1} machines",
            f"{DATA_GB} GB × {STORED_PER_BYTE} × {REPLICAS} = {stored_gb:.0f} GB, or {each_gb:.0f} GB",
            f"Each disk needs {math.ceil(each_gb / DISK_USE_MAX)} GB", f"{(GETS + REPLICAS * SETS) / machines:,.0f} random reads",
            f"a machine needs {math.ceil(each_gb * CACHE_PER_BYTE * MEMORY_PER_CACHE)} GB"]


def main():
    page = " ".join((ROOT / "docs/operating/sizing.md").read_text().split())
    missing = [phrase for phrase in expected_phrases() if phrase not in page]
    for phrase in missing:
        print(f"docs/operating/sizing.md should say: {phrase}")
    return 1 if missing else 0


if __name__ == "__main__":
    sys.exit(main())
