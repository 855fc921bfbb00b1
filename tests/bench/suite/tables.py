"""Formats the results of each section as Markdown, and compares them with the targets."""

from .sections import BEYOND, CACHED, COLD, KVROCKS, REDIS, RINGFORT

# The largest acceptable CPU time of Ringfort, as a multiple of redis-server's in the same run.
TARGETS = {
    "default": {"GET -P 16": 3.5, "GET -P 1": 2.2, "SET -P 16": 7, "SET -P 1": 4.5},
}
# With data ten times the cache: multiples of Kvrocks's GET, of a cached SET, and of the bytes that Kvrocks writes.
GET_RATIO_MAX, SET_RATIO_MAX, WRITTEN_RATIO_MAX = 1.5, 2, 1.3
LOOKUPS_MAX = 1.1  # Per GET, over all replicas.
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


def multiple(run, system, workload, x=None):
    return run.median(system, workload, x) / run.median(REDIS, workload, x)


def cost(run, system, workload, x=None):
    """Format the CPU time of a case, and its multiple of redis-server's."""
    text = f"{number(run.median(system, workload, x))} µs"
    return text if system == REDIS else f"{text} ({multiple(run, system, workload, x):.1f}×)"


def caption(run):
    """State the conditions of a run, and its failed requests if there were any."""
    failed = sum(figures["failed"] for row in run.rows for figures in row["rounds"])
    return ("Medians of {rounds} rounds of {seconds:g} s on {machine} ({date}, commit {commit}).".format(**run.conditions)
            + (f" **{failed:,} requests failed.**" if failed else ""))


def systems_table(run, cell):
    workloads = run.distinct("workload")
    return table(["", *workloads], [
        [LABELS[system].format(**run.row(system)), *[cell(system, workload) for workload in workloads]]
        for system in run.distinct("system")])


def summary(run):
    """Return the table of default settings with a short caption, for the README."""
    return (f"CPU time per operation over all server processes, with **default settings** and "
            f"{run.rows[0]['keys']:,} keys of 100 bytes. `-P` is the pipeline depth. "
            "[Benchmarks](docs/benchmarks.md) has more results, and `ringfort bench` measures your own cluster.\n\n"
            + systems_table(run, lambda system, workload: cost(run, system, workload)))


def default(run):
    def rate(system, workload):
        return f"{number(run.median(system, workload, figure='rate'))}/s"

    def spread(system, workload):
        costs = [figures["cpu_us"] for figures in run.row(system, workload)["rounds"]]
        return f"{number(min(costs))} to {number(max(costs))} µs"
    return "\n\n".join([
        f"{run.rows[0]['keys']:,} keys. The default `cache-bytes` was {run.row(RINGFORT)['cache_bytes']} per node.",
        systems_table(run, lambda system, workload: cost(run, system, workload)),
        "The lowest and the highest round:", systems_table(run, spread),
        "Throughput, with the servers and the load generator on the same cores:", systems_table(run, rate)])


def by_variable(run, title):
    """Return a table with one row per value of the section's variable."""
    workloads = run.distinct("workload")
    return table([title, *workloads], [[f"{x:,}", *[cost(run, RINGFORT, workload, x) for workload in workloads]]
                                       for x in run.distinct("x")])


def cache(run):
    def figures(row):
        case = row["system"], row["workload"], row["x"]
        cpu_us, lookups, *sizes = (run.median(*case, name) for name in ("cpu_us", "lookups", "file_bytes", "disk_bytes"))
        return [*case, f"{number(cpu_us)} µs", f"{lookups:.2f}" if row["system"] == RINGFORT else "",
                *[f"{size:,.0f}" for size in sizes]]

    rows = sorted(run.rows, key=lambda row: (row["workload"], row["system"] != RINGFORT))
    loads = {system: run.row(system, "GET -P 1", BEYOND)["load"] for system in run.distinct("system")}
    return "\n\n".join([
        f"{run.rows[0]['keys']:,} keys, and a cache of {run.row(RINGFORT, 'GET -P 1', BEYOND)['cache_bytes']} per node. "
        "Per request:",
        table(["System", "Request", "Data", "CPU time", "Lookups in RocksDB", "Bytes from files", "Bytes from the disk"],
              [figures(row) for row in rows]),
        table(["Loading", "Keys/s", "Bytes written per key and replica"],
              [[system, f"{load['keys_per_s']:,}", f"{load['written']:,}"] for system, load in loads.items()])])


def cache_verdicts(run):
    found = [("Lookups per GET", run.median(RINGFORT, "GET -P 1", BEYOND, "lookups"), LOOKUPS_MAX)]
    found += [(f"{workload}, multiple of a cached one",
               run.median(RINGFORT, workload, BEYOND) / run.median(RINGFORT, workload, CACHED), SET_RATIO_MAX)
              for workload in ("SET -P 1", "SET -P 16")]
    if KVROCKS in run.distinct("system"):
        found += [(f"{workload} {x}, multiple of Kvrocks",
                   run.median(RINGFORT, workload, x) / run.median(KVROCKS, workload, x), GET_RATIO_MAX)
                  for workload, x in (("GET -P 1", BEYOND), ("GET -P 16", BEYOND), ("GET -P 1", COLD))]
        ours, theirs = (run.row(system, "GET -P 1", BEYOND)["load"]["written"] for system in (RINGFORT, KVROCKS))
        found.append(("Bytes written, multiple of Kvrocks", ours / max(theirs, 1), WRITTEN_RATIO_MAX))
    return found


def latency(run):
    return table(["System", "Load", "Requests/s", "p50 ms", "p99 ms", "p99.9 ms"], [
        [system, f"{load:.0%}", *[number(run.median(system, "mix", load, figure))
                                  for figure in ("rate", "p50", "p99", "p99.9")]]
        for system in run.distinct("system") for load in run.distinct("x")])


def types(run):
    return table(["Request", "Ringfort", "redis-server", "Multiple of Ringfort's SET", "Ringfort, requests/s"], [
        [name, cost(run, RINGFORT, name), cost(run, REDIS, name),
         f"{run.median(RINGFORT, name) / run.median(RINGFORT, 'SET'):.1f}×",
         number(run.median(RINGFORT, name, figure="rate"))] for name in run.distinct("workload")])


TABLES = {
    "default": default,
    "cache": cache,
    "latency": latency,
    "types": types,
    "values": lambda run: by_variable(run, "Bytes per value"),
    "nodes": lambda run: by_variable(run, "Nodes"),
    "keys": lambda run: by_variable(run, "Keys"),
}


def verdicts(name, run):
    """Return (description, measured ratio, limit) for each target of a section."""
    if name == "latency":
        p50, tail = (run.median(RINGFORT, "mix", 0.5, figure) for figure in ("p50", "p99.9"))
        return [("p99.9 / p50 at half of capacity", tail / max(p50, 1e-4), TAIL_RATIO_MAX)]
    if name == "cache":
        return cache_verdicts(run)
    return [(f"{workload}, multiple of redis-server", multiple(run, RINGFORT, workload), limit)
            for workload, limit in TARGETS.get(name, {}).items()]


def section(name, run):
    """Return the tables of a section, its targets and its caption."""
    targets = [[text, f"{ratio:.1f}", f"{limit:g}", "met" if ratio <= limit else "**missed**"]
               for text, ratio, limit in verdicts(name, run)]
    parts = [TABLES[name](run), table(["Target", "Measured", "Limit", ""], targets) if targets else "", caption(run)]
    return "\n\n".join(filter(None, parts))
