"""Turns the results of a section into its plot."""

from .sections import REDIS, RINGFORT
from .svg import Axis, choose_ticks, draw

NAMES = {RINGFORT: "Ringfort, 3 replicas", REDIS: "redis-server, 1 node"}
TITLES = {
    "latency": "Latency against throughput: 50% GET, 50% fsynced SET",
    "keys": "CPU time against the number of keys",
    "values": "CPU time against the value size",
    "nodes": "CPU time against the number of nodes",
}
VARIABLES = {"keys": "Keys", "values": "Bytes per value", "nodes": "Ringfort nodes"}
SMALLEST = 0.001  # A round in which every request failed has figures of zero, which have no logarithm.


def file_name(name):
    return f"bench-{name}.svg"


def plot(name, run):
    """Return the SVG document of a section that is listed in TITLES."""
    def median(*case):
        return max(run.median(*case), SMALLEST)

    xs = run.distinct("x")
    if name == "latency":
        panels = {figure: {label: [(median(system, "mix", x, "rate"), median(system, "mix", x, figure)) for x in xs]
                           for system, label in NAMES.items()} for figure in ("p50", "p99", "p99.9")}
        axis = Axis("Milliseconds", logarithmic=True)
        latencies = [y for series in panels.values() for line in series.values() for _, y in line]
        return draw(TITLES[name], panels, Axis("Requests per second"), axis._replace(ticks=choose_ticks(axis, latencies)))
    panels = {workload: {label: [(x, median(system, workload, x)) for x in xs] for system, label in NAMES.items()}
              for workload in run.distinct("workload")}
    return draw(TITLES[name], panels, Axis(VARIABLES[name], logarithmic=name != "nodes", ticks=xs),
                Axis("CPU µs per operation", logarithmic=name == "values"))


def all_plots(runs):
    """Return {file name: SVG document} for the sections that have a plot."""
    return {file_name(name): plot(name, run) for name, run in runs.items() if name in TITLES}
