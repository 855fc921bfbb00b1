"""Publishes the qualification's soak test as docs/internals/soak-report.md, with its plots.

    python3 -m tools.qualify.soak DIRECTORY

DIRECTORY is the --out of the last run of the step `soak`, which is build/soak in the clone where it has run.
"""

import argparse
import json
import pathlib
import shutil
import statistics
from collections.abc import Iterator
from typing import Any

from tests.soak.monitor import GB, MB
from tools.qualify.campaigns import ROOT
from tools.qualify.qualify import RECORD
from tools.qualify.record import Record, Run
from tools.qualify.report import duration

PAGE = ROOT / "docs/internals/soak-report.md"
PICTURE = ROOT / "docs/images" / "soak.svg"


def served_rate(samples: list[dict[str, Any]], began_s: float, seconds: float) -> float:
    """Return the requests per second from the last sample before a period to the first one after it."""
    first = max(index for index, sample in enumerate(samples) if sample["s"] <= began_s)
    last = min(index for index, sample in enumerate(samples) if sample["s"] >= began_s + seconds)
    count = sum(kind["count"] for sample in samples[first + 1 : last + 1] for kind in sample["latency"].values())
    return count / (samples[last]["s"] - samples[first]["s"])


def step_lines(results: dict[str, Any]) -> Iterator[str]:
    yield "| Step | Seconds until it had ended, or all replicas had caught up | Requests served per second |"
    yield "| --- | ---: | ---: |"
    for began_s, name in results["events"]:
        figures = results["figures"].get(name, {})
        if name in results["latency_ms"] and (seconds := figures.get("seconds", figures.get("caught_up_s"))):
            yield f"| {name} | {seconds:.0f} | {served_rate(results['samples'], began_s, seconds):,.0f} |"


def latency_lines(results: dict[str, Any]) -> Iterator[str]:
    yield "| Phase | Requests | Median in ms | p99 in ms | Slowest in ms |"
    yield "| --- | ---: | ---: | ---: | ---: |"
    for phase, row in results["latency_ms"].items():
        yield f"| {phase} | {row['count']:,} | {row['p50']:,.1f} | {row['p99']:,.0f} | {row['max']:,.0f} |"


def page_lines(record: Record, run: Run, results: dict[str, Any]) -> Iterator[str]:
    figures, samples = results["figures"], results["samples"]
    cores = statistics.median(
        sum(node.get("cpu_s", 0) for node in sample["nodes"].values()) for sample in samples if sample["latency"]
    )
    disk = max(node.get("disk", 0) for sample in samples for node in sample["nodes"].values())
    yield "# Report of the soak test\n"
    yield "This page is generated from a run of the [soak test](testing.md#the-soak-test), which has passed."
    yield "That test checks replies, data and resources. **It sets no limit on latency,** so read the tables below too.\n"
    yield f"* **Size:** {results['title']}"
    yield f"* **Command:** `{run.command}`"
    yield f"* **Commit:** {run.commit[:12]}"
    yield f"* **Machine:** {record.machine.split(';')[0]}"
    yield f"* **Time:** {duration(run.seconds)}\n"
    yield (
        f"The import took {figures['import']['seconds']:.0f} s, and the replicas had caught up "
        f"{figures['import']['caught_up_after_s']:.0f} s later. At the end, {figures['keys_checked']:,} keys had their expected values."
    )
    yield (
        f"No node had more than {max(results['resident_peak'].values()) / MB:.0f} MB of resident memory or {disk / GB:.1f} GB on disk. "
        f"The check for leaks covered {figures['processes_checked_for_growth']} processes.\n"
    )
    yield "## Restarts and moves\n"
    yield f"All nodes and clients share one disk and the machine's cores, of which the nodes alone used a median of {cores:.1f}."
    yield "Where fewer requests were served than were due, the machine could not carry both the clients and the step.\n"
    yield from step_lines(results)
    yield "\n## Latency\n"
    yield "A request's latency counts from the time when it was due, and each client has one request in flight."
    yield "While fewer requests are served than are due, the latency therefore grows with the clients' backlog, which carries over into the later phases."
    yield "`steady` covers all the time between the steps.\n"
    yield from latency_lines(results)
    yield "\n## Plots\n"
    yield f"![The latency, memory, open files, disk use and CPU time of each node during the run](../images/{PICTURE.name})"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("directory", type=pathlib.Path)
    directory = parser.parse_args().directory
    record = Record.load(ROOT / RECORD)
    runs = [run for run in record.runs if run.step == "soak"]
    if not runs or runs[-1].failures:
        parser.error(f"the last soak test in {RECORD} must have passed")
    try:
        results = json.loads((directory / "results.json").read_text())
    except (OSError, ValueError) as problem:
        parser.error(f"{directory} must be the --out of a soak test: {problem}")
    if results["figures"].get("keys_checked") != runs[-1].counts["keys checked"]:
        parser.error(f"{directory} has the results of another run than the last one in {RECORD}")
    shutil.copy(directory / "soak.svg", PICTURE)
    PAGE.write_text("\n".join(page_lines(record, runs[-1], results)) + "\n")
    print(f"The report is {PAGE.relative_to(ROOT)}.")


if __name__ == "__main__":
    main()
