"""Turns the results of a section into its plot."""

from . import scaling
from .sections import REDIS, RINGFORT
from .svg import Axis, choose_ticks, draw

NAMES = {RINGFORT: "Ringfort, 3 replicas", REDIS: "redis-server, 1 node"}
TITLES = {
    "latency": "Latency against throughput: 50% GET, 50% fsynced SET",
    "keys": "CPU time against the number of keys",
    "values": "CPU time against the value size",
    "nodes": "SETs per core against the number of nodes",
}
VARIABLES = {"keys": "Keys", "values": "Bytes per value"}
SMALLEST = 0.001  # A round in which every request failed has figures of zero, which have no logarithm.


def file_name(name):
    return f"bench-{name}.svg"


def plot_nodes(run):
    def relative(system, *case):
        return 1 / scaling.multiple(run, *case) if system == RINGFORT else run.median(system, *case, "relative")

    titles = {RINGFORT: "Measured: new cluster", scaling.MODEL: "Model: new cluster", scaling.MODEL_GROWN: "Model: grown by joins"}
    panels = {title: {label: [(3, 1)] + [(x, relative(system, f"SET, {clients}", x)) for x in scaling.sizes(run, system)]
                      for clients, label in zip(scaling.CLIENTS, ("Cluster-mode clients", "Ordinary clients"))}
              for system, title in titles.items()}
    axis = Axis("Relative to three nodes")
    ys = [y for series in panels.values() for line in series.values() for _, y in line]
    return draw(TITLES["nodes"], panels, Axis("Nodes", logarithmic=True, ticks=[3, *run.distinct("x")]),
                axis._replace(ticks=choose_ticks(axis, ys, 7)))


def plot(name, run):
    """Return the SVG document of a section that is listed in TITLES."""
    def median(*case):
        return max(run.median(*case), SMALLEST)

    if name == "nodes":
        return plot_nodes(run)
    xs = run.distinct("x")
    if name == "latency":
        panels = {figure: {label: [(median(system, "mix", x, "rate"), median(system, "mix", x, figure)) for x in xs]
                           for system, label in NAMES.items()} for figure in ("p50", "p99", "p99.9")}
        axis = Axis("Milliseconds", logarithmic=True)
        latencies = [y for series in panels.values() for line in series.values() for _, y in line]
        return draw(TITLES[name], panels, Axis("Requests per second"), axis._replace(ticks=choose_ticks(axis, latencies)))
    panels = {workload: {label: [(x, median(system, workload, x)) for x in xs] for system, label in NAMES.items()}
              for workload in run.distinct("workload")}
    return draw(TITLES[name], panels, Axis(VARIABLES[name], logarithmic=True, ticks=xs),
                Axis("CPU µs per operation", logarithmic=name == "values"))


def all_plots(runs):
    """Return {file name: SVG document} for the sections that have a plot."""
    return {file_name(name): plot(name, run) for name, run in runs.items() if name in TITLES}
