"""Measures Ringfort beside redis-server, and beside Valkey, Kvrocks and etcd if they are on PATH.

Each finished section is merged into OUT/results.json, printed as tables and plotted as SVG in OUT.
docs/benchmarks.md explains the method, and suite/__init__.py lists the modules.
"""

import argparse
import os
import pathlib
import shutil

from chaos.support.checks import check
from chaos.support.processes import run
from tests.bench.suite import interference, plots, publish, results, scaling, tables, zones
from tests.bench.suite.runner import Runner
from tests.bench.suite.sections import SECTIONS, STORED_SIZES
from tests.support.cases import main

# The sections that start their own clusters, and the functions that return their rows.
OWN_CLUSTERS = {"interference": interference.rows, "nodes": scaling.rows, "zones": zones.rows}


def parse_arguments():
    sections = "\n".join(f"  {name:12} {section.__doc__}" for name, section in SECTIONS.items())
    parser = argparse.ArgumentParser(
        prog="./dev bench --sections",
        description=__doc__.split("\n", 1)[0],
        epilog=f"sections:\n{sections}",
        formatter_class=argparse.RawTextHelpFormatter,
    )
    parser.add_argument(
        "--only",
        nargs="+",
        choices=SECTIONS,
        default=SECTIONS,
        metavar="SECTION",
        help="run, draw or publish only these sections",
    )
    parser.add_argument("--seconds", type=float, default=2, help="length of a round that is not measured by work (2)")
    parser.add_argument("--rounds", type=int, default=3, help="rounds, of which the median counts (3)")
    parser.add_argument(
        "--keys", type=int, default=1000000, help="keys of the main data set; most sections use a tenth (1000000)"
    )
    parser.add_argument("--max-keys", type=int, help="largest size in the section keys (ten times --keys)")
    parser.add_argument(
        "--nodes",
        nargs="+",
        type=int,
        default=[6, 12, 24],
        choices=range(6, 64, 3),
        metavar="N",
        help="cluster sizes in the section nodes, in multiples of three (6 12 24)",
    )
    parser.add_argument(
        "--value-sizes",
        nargs="+",
        type=int,
        default=STORED_SIZES,
        choices=STORED_SIZES,
        metavar="BYTES",
        help=f"some of the value sizes of the section cache ({' '.join(map(str, STORED_SIZES))})",
    )
    parser.add_argument(
        "--baseline",
        type=os.path.abspath,
        metavar="PROGRAM",
        help="another ringfort for the sections cache, interference and zones, built in the same way;\n"
        "the targets of zones assume 2.1.0",
    )
    parser.add_argument(
        "--volumes",
        nargs=3,
        type=os.path.abspath,
        metavar="DIRECTORY",
        help="in the section zones, run three nodes with real syncs, each in one of these directories",
    )
    parser.add_argument("--no-peers", action="store_true", help="skip Valkey, Kvrocks and etcd")
    parser.add_argument("--check", action="store_true", help="exit with status 1 if a target is missed")
    parser.add_argument(
        "--out",
        type=pathlib.Path,
        default=results.ROOT / "build/bench",
        help="directory of the results and plots (build/bench)",
    )
    parser.add_argument(
        "--ringfort",
        type=os.path.abspath,
        default=str(results.ROOT / "build/release/ringfort"),
        help="the program (build/release/ringfort)",
    )
    parser.add_argument(
        "--apps",
        type=pathlib.Path,
        default=results.ROOT / "build/apps",
        help="directory of the applications' libraries and logs (build/apps)",
    )
    parser.add_argument("--update", action="store_true", help="publish each section as soon as it is measured")
    instead = parser.add_argument_group("instead of measuring").add_mutually_exclusive_group()
    instead.add_argument("--redraw", action="store_true", help="print and plot OUT/results.json again")
    instead.add_argument(
        "--publish",
        action="store_true",
        help="merge OUT/results.json into docs/benchmarks.json, and regenerate the documents",
    )
    instead.add_argument("--verify", action="store_true", help="check that the documents match docs/benchmarks.json")
    given = parser.parse_args()
    given.max_keys = given.max_keys or 10 * given.keys
    given.nodes, given.value_sizes = sorted(set(given.nodes)), sorted(set(given.value_sizes))
    if given.baseline and not shutil.which(given.baseline):
        parser.error(f"--baseline: {given.baseline} is not a program")
    if given.seconds < 0.001 or given.rounds < 1 or not 1 <= given.keys <= given.max_keys:
        parser.error("--seconds, --rounds and --keys must be positive, and --keys must not exceed --max-keys")
    if given.update and given.rounds < publish.ROUNDS_MIN:
        parser.error(f"--update needs at least {publish.ROUNDS_MIN} rounds")
    return given


def show(runs, directory):
    for name, section in runs.items():
        print(f"\n## {name}\n\n{tables.section(name, section)}\n", flush=True)
    for name, text in plots.all_plots(runs).items():
        (directory / name).write_text(text)
        print(f"Plot: {directory / name}", flush=True)


def measure(given, path):
    """Run the selected sections, and save each as it ends. Return their runs."""
    check(shutil.which("redis-server"), "redis-server is missing: run ./dev deps")
    check("Valkey" not in run(["redis-server", "--version"]), "the redis-server on PATH is Valkey: put Valkey last")
    check(os.access(given.ringfort, os.X_OK), f"{given.ringfort} is missing: run ./dev build")
    given.out.mkdir(parents=True, exist_ok=True)
    plan = {name: section(given) for name, section in SECTIONS.items() if name in given.only}
    for name in [name for name, batches in plan.items() if not any(batches) and name not in OWN_CLUSTERS]:
        print(f"Skipping the section {name}, whose programs are not installed")
        del plan[name]
    runs = {}
    with Runner([batch for batches in plan.values() for batch in batches], given) as runner:
        for name, batches in plan.items():
            conditions = results.conditions(given)
            if name in OWN_CLUSTERS:
                rows = OWN_CLUSTERS[name](given)
            else:
                rows = [row for batch in batches for row in runner.run_batch(batch)]
            runs[name] = results.Run({**conditions, "rows": rows})
            results.write(path, {**results.read(path), name: runs[name]})
            show({name: runs[name]}, given.out)
            if given.update:
                publish.publish({name: runs[name]})
    print(f"Results: {path}")
    return runs


def body():
    given = parse_arguments()
    path = given.out / "results.json"
    saved = {name: section for name, section in results.read(path).items() if name in given.only}
    if given.verify:
        publish.verify()
    elif given.publish:
        publish.publish(saved)
    elif given.redraw:
        check(path.exists(), f"{path} does not exist")
        show(saved, given.out)
    else:
        missed = [
            text
            for name, section in measure(given, path).items()
            for text, _, _, is_met in tables.verdicts(name, section)
            if not is_met
        ]
        check(not (given.check and missed), f"missed targets: {'; '.join(missed)}")


if __name__ == "__main__":
    main(body)
