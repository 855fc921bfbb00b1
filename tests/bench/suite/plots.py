"""Turns the results of a section into its plot."""

from tests.bench.suite import scaling, stored
from tests.bench.suite.sections import COLD, REDIS, RINGFORT
from tests.bench.suite.svg import Axis, choose_ticks, draw

NAMES = {RINGFORT: "Ringfort, 3 replicas", REDIS: "redis-server, 1 node"}
TITLES = {
    "cache": "Data larger than the cache",
    "latency": "Latency against throughput: 50% GET, 50% fsynced SET",
    "keys": "CPU time against the number of keys",
    "nodes": "SETs per core against the number of nodes",
}
SMALLEST = 0.001  # A round in which every request failed has figures of zero, which have no logarithm.


def file_name(name):
    return f"bench-{name}.svg"


def plot_nodes(run):
    def relative(system, *case):
        return 1 / scaling.multiple(run, *case) if system == RINGFORT else run.median(system, *case, "relative")

    titles = {
        RINGFORT: "Measured: new cluster",
        scaling.MODEL: "Model: new cluster",
        scaling.MODEL_GROWN: "Model: grown by joins",
    }
    panels = {
        title: {
            label: [(3, 1)] + [(x, relative(system, f"SET, {clients}", x)) for x in scaling.sizes(run, system)]
            for clients, label in zip(scaling.CLIENTS, ("Cluster-mode clients", "Ordinary clients"))
        }
        for system, title in titles.items()
    }
    axis = Axis("Relative to three nodes")
    ys = [y for series in panels.values() for line in series.values() for _, y in line]
    return draw(
        TITLES["nodes"],
        panels,
        Axis("Nodes", logarithmic=True, ticks=[3, *run.distinct("x")]),
        axis._replace(ticks=choose_ticks(axis, ys, 7)),
    )


def plot_cache(run):
    figures = {
        "Cold SET": lambda system, size: run.mean(system, "SET" + COLD, size),
        "Cold GET": lambda system, size: run.mean(system, "GET" + COLD, size),
        "Disk writes of an overwrite": lambda system, size: stored.overwritten(run, system, size),
    }
    panels = {
        title: {
            label: [(size, max(figure(system, size), SMALLEST)) for size in run.distinct("x")]
            for system, label in stored.system_names(run).items()
        }
        for title, figure in figures.items()
    }
    cpu = Axis("CPU µs per operation", logarithmic=True)
    return draw(
        TITLES["cache"],
        panels,
        Axis("Bytes per value", logarithmic=True, ticks=[10**power for power in range(2, 7)]),
        cpu,
        cpu,
        Axis("Bytes per byte and replica"),
    )


def plot(name, run):
    """Return the SVG document of a section that is listed in TITLES."""

    def median(*case):
        return max(run.median(*case), SMALLEST)

    if name == "nodes":
        return plot_nodes(run)
    if name == "cache":
        return plot_cache(run)
    xs = run.distinct("x")
    if name == "latency":
        panels = {
            figure: {
                label: [(median(system, "mix", x, "rate"), median(system, "mix", x, figure)) for x in xs]
                for system, label in NAMES.items()
            }
            for figure in ("p50", "p99", "p99.9")
        }
        axis = Axis("Milliseconds", logarithmic=True)
        latencies = [y for series in panels.values() for line in series.values() for _, y in line]
        return draw(
            TITLES[name], panels, Axis("Requests per second"), axis._replace(ticks=choose_ticks(axis, latencies))
        )
    panels = {
        workload: {label: [(x, median(system, workload, x)) for x in xs] for system, label in NAMES.items()}
        for workload in run.distinct("workload")
    }
    return draw(TITLES[name], panels, Axis("Keys", logarithmic=True, ticks=xs), Axis("CPU µs per operation"))


def all_plots(runs):
    """Return {file name: SVG document} for the sections that have a plot."""
    return {file_name(name): plot(name, run) for name, run in runs.items() if name in TITLES}
