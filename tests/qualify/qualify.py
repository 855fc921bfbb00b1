#!/usr/bin/python3 -B
"""Runs every campaign on one commit, and writes docs/qualification.md.

The same command resumes after an interruption, and a larger --minutes continues a finished run. After a fix has been
committed, --only repeats the steps that it could affect, and the report lists them under that commit. The exit status
is 0 if every step has run and every failure has an explanation.
"""

import argparse
import datetime
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import time

import campaigns
import report
from record import Record

PAGE = "docs/qualification.md"
SLICE_MIN_S, SLICE_MAX_S = 60, 300  # An interruption loses at most one slice.
PROGRESS_S = 30
HANG_FACTOR, HANG_MARGIN_S = 4, 600  # A command that takes so much longer than expected has failed.
STOP_S = 20


class Refusal(Exception):
    pass


def git(root, *words):
    return subprocess.run(["git", "-C", root, *words], stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def machine():
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    system = re.search(r'^PRETTY_NAME="(.*)"', pathlib.Path("/etc/os-release").read_text(), re.MULTILINE)
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return (f"{os.cpu_count()} cores of {model[1] if model else os.uname().machine}, {memory:.0f} GB, "
            f"{system[1] if system else os.uname().sysname}, Linux {os.uname().release}")


def stop(process):
    """End a command and all that it has started."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        try:
            os.killpg(process.pid, number)
            process.wait(STOP_S)
        except (ProcessLookupError, subprocess.TimeoutExpired):
            pass


class Qualification:
    def __init__(self, root, steps):
        self.root, self.steps = root, steps
        self.directory = root / "build/qualify"
        self.path = self.directory / "record.json"
        self.record = Record.load(self.path) if self.path.exists() else None

    # -- The commit.

    def check_tree(self):
        changed = git(self.root, "status", "--porcelain", "--", ".", f":!{PAGE}")
        if changed:
            raise Refusal(f"the working tree differs from its commit; commit or remove these changes first:\n{changed}")

    def adopt_commit(self, is_partial):
        """Return the commit to which new runs belong. Commits that change only the report do not count."""
        self.check_tree()
        head = git(self.root, "log", "-1", "--format=%H %s").split(" ", 1)
        if self.record is None:
            self.directory.mkdir(parents=True, exist_ok=True)
            self.record = Record([head], machine(), datetime.date.today().isoformat())
        last = self.record.commits[-1][0]
        if git(self.root, "diff", "--name-only", last, head[0], "--", ".", f":!{PAGE}"):
            fixes = git(self.root, "log", "--reverse", "--ancestry-path", "--format=%H %s", f"{last}..{head[0]}").splitlines()
            if not fixes or not is_partial:
                raise Refusal(f"the record is of commit {last[:12]}, and the code has changed since. Use --restart" +
                              (", or name the steps that the changes could affect with --only." if fixes else "."))
            self.record.commits += [line.split(" ", 1) for line in fixes]
        return self.record.commits[-1][0]

    # -- The schedule.

    def spent(self, steps, commit):
        return sum(run.seconds for step in steps for run in self.record.runs_of(step, commit))

    def next_run(self, steps, commit, budget_s):
        """Return the next step and its expected seconds, or None if the work is done or the time is up."""
        left_s = budget_s - self.spent(steps, commit)
        fresh = [step for step in steps if not self.record.runs_of(step, commit)]
        timed = [step for step in steps if step.is_timed()]
        if left_s <= 0:
            return None
        for step in fresh:
            if not step.is_timed():
                return step, 60 * step.minutes
        if not timed or (not fresh and left_s < SLICE_MIN_S):
            return None
        step = min(timed, key=lambda step: (step not in fresh, self.spent([step], commit) / step.share))
        due_s = (left_s + self.spent(timed, commit)) * step.share / sum(step.share for step in timed)
        return step, min(max(due_s - self.spent([step], commit), SLICE_MIN_S), SLICE_MAX_S, left_s)

    def remaining(self, steps, commit, budget_s):
        left_s = max(budget_s - self.spent(steps, commit), 0)
        if any(step.is_timed() for step in steps):
            return left_s
        return min(left_s, sum(60 * step.minutes for step in steps if not self.record.runs_of(step, commit)))

    # -- Running.

    def execute(self, command, log, expected_s, left_s):
        """Run a command with its output in `log`. Return how it has failed, or an empty string."""
        began = time.monotonic()
        with log.open("w") as output:
            process = subprocess.Popen(command, shell=True, cwd=self.root, stdin=subprocess.DEVNULL, stdout=output,
                                       stderr=subprocess.STDOUT, start_new_session=True)
        try:
            while True:
                try:
                    return f"The command has ended with status {process.returncode}." if process.wait(PROGRESS_S) else ""
                except subprocess.TimeoutExpired:
                    took = time.monotonic() - began
                if took > HANG_FACTOR * expected_s + HANG_MARGIN_S:
                    return f"The command was stopped after {report.duration(took)}."
                with log.open("rb") as output:
                    output.seek(max(log.stat().st_size - 1000, 0))
                    last = "".join(output.read().decode(errors="replace").strip().splitlines()[-1:])
                print(f"   {report.duration(took)}, and {report.duration(left_s - min(took, expected_s))} left in all: {last[:90]}",
                      flush=True)
        finally:
            stop(process)

    def run(self, steps, commit, budget_s):
        while (planned := self.next_run(steps, commit, budget_s)) is not None:
            step, seconds = planned
            command = step.command_for(seconds, random.randrange(1 << 30))
            log = self.directory / f"{len(self.record.runs) + 1:03}-{step.name.replace('/', '-')}.log"
            left_s = self.remaining(steps, commit, budget_s)
            print(f"{step.name}, for about {report.duration(seconds)} of the remaining {report.duration(left_s)}: {command}",
                  flush=True)
            began = time.monotonic()
            problem = self.execute(command, log, seconds, left_s)
            took = time.monotonic() - began
            self.check_tree()
            if git(self.root, "diff", "--name-only", commit, "HEAD", "--", ".", f":!{PAGE}"):
                raise Refusal(f"the code has changed during the step {step.name}, whose result is discarded")
            output = log.read_text(errors="replace").replace(f"{self.root}/", "")
            # A timed step that fails at once is charged its whole slice, or it would repeat until the time is up.
            run = self.record.add(step, commit, command, max(took, seconds) if problem and step.is_timed() else took,
                                  problem, output)
            self.save()
            numbers = ", ".join(str(failure.number) for failure in run.failures)
            print(f"   {f'FAILED ({numbers}); see {log.relative_to(self.root)}' if numbers else 'passed'} "
                  f"after {report.duration(took)}. {report.amount([run])}", flush=True)

    def explain(self, number, text):
        found = [failure for _, failure in (self.record.failures() if self.record else []) if str(failure.number) == number]
        if not found:
            raise Refusal(f"there is no failure {number}; {PAGE} lists the failures")
        found[0].explanation = text

    def save(self):
        self.record.save(self.path)
        (self.root / PAGE).write_text(report.page(self.record, self.steps))


def selected(steps, names):
    unknown = set(names) - {name for step in steps for name in (step.name, step.name.split("/")[0])}
    if unknown:
        raise Refusal(f"unknown steps: {', '.join(sorted(unknown))}; --list shows the steps")
    return [step for step in steps if step.name in names or step.name.split("/")[0] in names]


def arguments(words):
    parser = argparse.ArgumentParser(prog="./dev qualify", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--minutes", type=float, default=180,
                        help="the time for the chosen steps on this commit, including what they have used (default: %(default)s)")
    parser.add_argument("--only", nargs="+", metavar="STEP", help="run only these steps or campaigns")
    parser.add_argument("--restart", action="store_true", help="discard the record, and begin again on this commit")
    parser.add_argument("--explain", nargs=2, metavar=("FAILURE", "TEXT"), help="add the cause of a failure to the report")
    parser.add_argument("--list", action="store_true", help="show the steps")
    return parser.parse_args(words)


def main(words, root=campaigns.ROOT, steps=tuple(campaigns.STEPS)):
    given = arguments(words)
    if given.list:
        for step in steps:
            length = f"{step.share / sum(step.share for step in steps):.0%} of the rest" if step.is_timed() else f"{step.minutes:g} min"
            print(f"{step.name:24} {length:16} {step.subject}")
        print(f"The steps of fixed length take about {sum(step.minutes for step in steps):g} minutes on two cores.")
        return 0
    try:
        chosen = selected(steps, given.only) if given.only else steps
        qualification = Qualification(root, steps)
        if given.restart:
            qualification.check_tree()
            shutil.rmtree(qualification.directory, ignore_errors=True)
            qualification.record = None
        if given.explain:
            qualification.explain(*given.explain)
        else:
            qualification.run(chosen, qualification.adopt_commit(given.only is not None), 60 * given.minutes)
    except Refusal as refusal:
        print(f"qualify: {refusal}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("\nInterrupted. The same command resumes with this step.", file=sys.stderr)
        return 130
    qualification.save()
    sentence, is_complete = report.verdict(qualification.record, steps)
    print(f"{sentence} See {PAGE}.")
    return 0 if is_complete else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
