"""Times every feature of Ringfort beside Kvrocks, if that is on PATH, and redis-server. The worst ratio is printed first.

The figure is the CPU time of all servers for one operation, with compaction. docs/benchmarks.md explains the method.
`./dev help bench` lists the other benchmarks.
"""

import argparse
import os
import pathlib
import shutil

from chaos.support.checks import check
from tests.bench.features import report, rows
from tests.bench.features.sweep import Sweep
from tests.bench.suite import publish, results
from tests.bench.suite.sections import KVROCKS, REDIS
from tests.support.cases import main

ELEMENTS_MIN, ELEMENTS_MAX = 2000, 1000000


def parse_arguments(words=None):
    parser = argparse.ArgumentParser(
        prog="./dev bench", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--only", nargs="+", default=[""], metavar="TEXT", help="only the rows whose names contain one of these texts")
    add("--baseline", type=os.path.abspath, metavar="PROGRAM", help="another ringfort, built in the same way")
    add(
        "--peers",
        nargs="*",
        choices=(KVROCKS, REDIS),
        default=[KVROCKS, REDIS],
        help="the systems to compare with (both)",
    )
    add("--seconds", type=float, default=0.2, help="CPU time of one run of a row on a system, with its clients (0.2)")
    add("--rounds", type=int, default=1, help="runs of each row, of which the median counts (1)")
    add("--elements", type=int, default=100000, help="size of a large collection, which scales all data (100000)")
    add(
        "--out",
        type=pathlib.Path,
        default=results.ROOT / "build/bench/features.json",
        help="the result file (build/bench/features.json)",
    )
    add(
        "--ringfort",
        type=os.path.abspath,
        default=str(results.ROOT / "build/release/ringfort"),
        help="the program (build/release/ringfort)",
    )
    instead = parser.add_argument_group("instead of measuring").add_mutually_exclusive_group().add_argument
    instead("--list", action="store_true", help="print the names of the rows")
    instead("--redraw", action="store_true", help="print the result file again")
    instead("--publish", action="store_true", help="copy the result file of a whole sweep into docs/benchmarks.md")
    given = parser.parse_args(words)
    if given.seconds < 0 or given.rounds < 1 or not ELEMENTS_MIN <= given.elements <= ELEMENTS_MAX:
        parser.error(
            f"--seconds must not be negative, --rounds must be positive, and --elements {ELEMENTS_MIN} to {ELEMENTS_MAX}"
        )
    if given.baseline and not shutil.which(given.baseline):
        parser.error(f"--baseline: {given.baseline} is not a program")
    return given


def measure(given, selected):
    """Run a sweep, and save its results as they arrive. Return the Sweep."""
    check(shutil.which(given.ringfort), f"{given.ringfort} is missing: run ./dev build")
    check(REDIS not in given.peers or shutil.which(REDIS), "redis-server is missing: run ./dev deps")
    if KVROCKS in given.peers and not shutil.which(KVROCKS):
        print("kvrocks is not on PATH, and is left out", flush=True)
    given.out.parent.mkdir(parents=True, exist_ok=True)
    conditions, sweep = {**results.conditions(given), "elements": given.elements}, Sweep(selected, given)
    for found in sweep.run():
        results.write(given.out, {report.FEATURES: results.Run({**conditions, "rows": found})})
    return sweep


def check_replies(sweep):
    check(not sweep.failed, "\n".join(dict.fromkeys(sweep.failed.values())))


def check_families(sweep):
    missing = rows.families_without_workload(sweep.families, sweep.commands)
    check(not missing, f"no workload in tests/bench/features sends a command of these families: {', '.join(missing)}")


def saved(given):
    check(report.FEATURES in results.read(given.out), f"{given.out} has no sweep: run ./dev bench first")
    return results.read(given.out)[report.FEATURES]


def publish_sweep(run):
    names = {row.name for row in rows.all_rows(run.conditions["elements"])}
    check(set(run.distinct("workload")) == names, "only a whole sweep can be published")
    check({KVROCKS, REDIS} <= set(run.distinct("system")), "the manual needs Kvrocks and redis-server in the sweep")
    check(run.conditions["seconds"] > 0, "a sweep with --seconds 0 has measured nothing")
    publish.publish({report.FEATURES: run})


def body():
    given = parse_arguments()
    every = rows.all_rows(given.elements)
    selected = [row for row in every if any(text in row.name for text in given.only)]
    check(selected, "no row matches --only: ./dev bench --list prints their names")
    if given.list:
        print(*(row.name for row in selected), sep="\n")
    elif given.publish:
        publish_sweep(saved(given))
    elif given.redraw:
        print(report.everything(saved(given)))
    else:
        sweep = measure(given, selected)
        if sweep.results:
            print(f"{report.everything(saved(given))}\n\nResults: {given.out}")
        check_replies(sweep)
        if selected == every:
            check_families(sweep)


if __name__ == "__main__":
    main(body)
