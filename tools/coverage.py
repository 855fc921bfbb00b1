"""Run the deterministic tests on a build of the preset `coverage`, and report what never ran.

The tests are the unit tests of the measured folders, all transcripts, and fixed seeds of the simulator. gcovr adds up
their counters. The output has the line coverage of each folder and the functions that never ran, and the HTML report
shows each line.

The exit status is 1 if a test fails, if a function of the CHECKED_FOLDERS never ran and has no reason in
tools/coverage_reasons.txt, or if that file has a reason that is no longer needed.
"""

import argparse
import collections
import concurrent.futures
import dataclasses
import json
import os
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[1]
REASONS = "tools/coverage_reasons.txt"
CHECKED_FOLDERS = ("quorum", "txn", "keyspace", "ring", "gossip")
# The simulator runs the first seeds of its default mix, and the first seed of each of these fault profiles.
DEFAULT_SEEDS = 20
PROFILES = (
    "caches changes clone collections convergent copysets count evictions forget heal hot large members outdated "
    "overload racks regions retire rot scans siblings sloppy transactions transfers undo unsynced vanish"
).split()
FAILURE_LINES_MAX = 20


@dataclasses.dataclass(frozen=True, order=True)
class Function:
    path: str
    line: int
    name: str

    def is_checked(self):
        return top_folder(self.path) in CHECKED_FOLDERS


def top_folder(path):
    return path.split("/")[0]


# -- Running the tests.


def list_tests(build):
    """Return {name: command}. The long tests come first, so that all cores stay busy until the end."""
    tests = {}
    simulator = build / "ringfort-sim"
    for profile in PROFILES:
        tests[f"simulator --aim {profile}"] = [simulator, "--seed", "1", "--aim", profile]
    for seed in range(1, DEFAULT_SEEDS + 1):
        tests[f"simulator --seed {seed}"] = [simulator, "--seed", str(seed)]
    for path in sorted(ROOT.glob("tests/transcripts/*/*.txt")):
        tests.setdefault(f"transcripts {path.parent.name}/", [build / "tests/transcripts/transcripts"]).append(path)
    for name in (build / "coverage_units.txt").read_text().split():
        tests[name] = [build / name]
    return tests


def run_test(command):
    return subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")


def run_tests(tests, jobs):
    """Run the tests, and print a line as each one ends. Return a problem for each test that has failed."""
    problems = []
    pool = concurrent.futures.ThreadPoolExecutor(jobs)
    try:
        names = {pool.submit(run_test, command): name for name, command in tests.items()}
        for number, future in enumerate(concurrent.futures.as_completed(names), 1):
            print(f"[{number}/{len(tests)}] {names[future]}", flush=True)
            result = future.result()
            if result.returncode != 0:
                lines = result.stdout.splitlines()[-FAILURE_LINES_MAX:]
                problems.append("\n  ".join([f"{names[future]} has ended with status {result.returncode}", *lines]))
    finally:
        pool.shutdown(cancel_futures=True)  # After Ctrl-C, no further test starts.
    return problems


# -- Reading the counters.


def delete_counters(build):
    """Delete the counters of earlier runs, and the notes about source files that have been moved or deleted since."""
    for path in build.rglob("*.gcda"):
        path.unlink()
    for path in build.glob("CMakeFiles/*.dir/**/*.gcno"):
        source = pathlib.Path(*path.relative_to(build).parts[2:]).with_suffix("")
        if not (ROOT / source).exists():
            path.unlink()


def run_gcovr(build):
    """Write the HTML report, and return the list of files of gcovr's JSON report."""
    report = build / "report"
    report.mkdir(exist_ok=True)
    outputs = ["--json", report / "coverage.json", "--html-details", report / "index.html"]
    # Syntax highlighting would take most of the time. Without markers, no comment can hide a line.
    options = ["--no-html-details-syntax-highlighting", "--no-markers", "--html-title", "Ringfort"]
    # Debian's gcovr does not know how gcov marks a fall-through branch that never ran, and warns at length. Only lines and
    # functions are judged here.
    options.append("--gcov-ignore-parse-errors")
    with open(report / "gcovr.log", "w", encoding="utf-8") as log:
        command = ["gcovr", "--root", ROOT, *options, *outputs, build / "CMakeFiles"]
        if subprocess.call(command, cwd=ROOT, stderr=log) != 0:
            sys.exit(f"gcovr has failed: see {log.name}")
    return json.loads((report / "coverage.json").read_text())["files"]


def count_lines(files):
    """Return two counters by top folder: the lines that ran, and all lines that have code."""
    ran, total = collections.Counter(), collections.Counter()
    for file in files:
        for line in file["lines"]:
            if line.get("gcovr/noncode"):
                continue
            total[top_folder(file["file"])] += 1
            if line["count"] > 0:
                ran[top_folder(file["file"])] += 1
    return ran, total


def find_never_run(files):
    return sorted(
        Function(file["file"], function["lineno"], function["name"])
        for file in files
        for function in file["functions"]
        if function["execution_count"] == 0
    )


# -- Judging.


def parse_reasons(text):
    """Return {function name: reason}. Raise ValueError for a line without a reason, and for a repeated name."""
    reasons = {}
    for number, line in enumerate(text.splitlines(), 1):
        if not line.strip() or line.startswith("#"):
            continue
        name, _, reason = line.partition(":")
        if not name.isidentifier() or not reason.strip():
            raise ValueError(f"{REASONS}:{number}: a line must have the form `function: reason`")
        if name in reasons:
            raise ValueError(f"{REASONS}:{number}: {name} already has a reason")
        reasons[name] = reason.strip()
    return reasons


def judge(never_run, reasons):
    """Return a problem for each checked function without a reason of its own, and for each needless reason."""
    problems = []
    checked = [function for function in never_run if function.is_checked()]
    names = collections.Counter(function.name for function in checked)
    for function in checked:
        place = f"{function.name} ({function.path}:{function.line})"
        if function.name not in reasons:
            problems.append(f"{place} never ran. Test it, delete it, or give a reason in {REASONS}.")
        elif names[function.name] > 1:
            problems.append(f"{place} shares its name and its reason with another function. Test or rename it.")
    for name in reasons:
        if name not in names:
            problems.append(f"{name} has run or no longer exists. Delete its reason from {REASONS}.")
    return problems


def print_report(files, reasons):
    never_run = find_never_run(files)
    print("\nThese functions never ran:")
    for function in never_run:
        print(f"  {function.path}:{function.line} {function.name}")
        if function.is_checked() and function.name in reasons:
            print(f"      {reasons[function.name]}")
    ran, total = count_lines(files)
    functions = collections.Counter(top_folder(function.path) for function in never_run)
    print(f"\n{'Folder':<8} {'Lines':>7} {'Ran':>8}   Functions that never ran")
    for folder in sorted(total):
        print(f"{folder:<8} {total[folder]:>7,} {ran[folder] / total[folder]:>8.1%}   {functions[folder]}")
    checked_count = sum(functions[folder] for folder in CHECKED_FOLDERS)
    print(
        f"\n{ran.total() / total.total():.1%} of {total.total():,} lines ran; {len(never_run)} functions never ran, "
        f"{checked_count} of them in the folders that need a reason"
    )


def main():
    parser = argparse.ArgumentParser(prog="./dev coverage", description=__doc__.splitlines()[0])
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="tests at a time (default: all cores)")
    parser.add_argument(
        "--add",
        nargs="+",
        metavar="WORD",
        help="keep the counters of the last run, and run only the tests whose names contain one of these words",
    )
    given = parser.parse_args()
    build = ROOT / "build/coverage"
    try:
        reasons = parse_reasons((ROOT / REASONS).read_text())
    except ValueError as error:
        sys.exit(f"FAILED {error}")
    tests = list_tests(build)
    if given.add:
        tests = {name: command for name, command in tests.items() if any(word in name for word in given.add)}
        if not tests:
            parser.error("no test has such a name. Examples are test_store and tracking/")
    else:
        delete_counters(build)
    problems = run_tests(tests, given.jobs)
    print("gcovr is reading the counters.", flush=True)
    files = run_gcovr(build)
    print_report(files, reasons)
    print("The report of each line is build/coverage/report/index.html")
    problems += judge(find_never_run(files), reasons)
    for problem in problems:
        print(f"FAILED {problem}")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(main())
