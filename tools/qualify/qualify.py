"""Runs every campaign, and writes docs/internals/qualification.md.

The same command resumes after an interruption, also in another clone if the report and its record were committed. A
larger --minutes continues a finished run.
After a fix, it repeats the steps that have failed, those that --list shows for that kind of change, and those whose
own files have changed, such as `chart` after a change of the Helm chart. The step `sim` continues until enough new
seeds have run on the current code, even if some of them fail.
The exit status is 0 if every step has passed or has failed only with known problems, and none is left to repeat.
"""

import argparse
import contextlib
import dataclasses
import datetime
import json
import os
import pathlib
import random
import re
import shutil
import signal
import subprocess
import sys
import time

from tools.qualify import campaigns, changes, cleanup, excuses, report
from tools.qualify.changes import Change, git
from tools.qualify.record import Failure, Record, Run, State

PAGE = "docs/internals/qualification.md"
CHANGELOG = "CHANGELOG.md"
EXCUSES = "docs/internals/excuses.md"
RECORD = PAGE.removesuffix(".md") + ".json"
# A run takes consecutive seeds from the start of a block, which is larger than any run. The blocks lie above the seeds
# that the simulator draws for itself, and are so many that two clones do not draw the same.
BLOCK_SEEDS, BLOCKS = 10**7, range(10**6, 9 * 10**8)
FAILED_SEEDS_MAX = 20  # So many show the rate, and end the search.
RUN_MIN_S = 60
IDLE_WINDOW_S, IDLE_CORES = 5, 0.25
PROGRESS_S = 30
HANG_FACTOR, HANG_MARGIN_S = 4, 600  # A command that takes so much longer than expected has failed.


class Refusal(Exception):
    pass


def machine():
    model = re.search(r"^model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text(), re.MULTILINE)
    system = re.search(r'^PRETTY_NAME="(.*)"', pathlib.Path("/etc/os-release").read_text(), re.MULTILINE)
    memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30
    return (
        f"{os.cpu_count()} cores of {model[1] if model else os.uname().machine}, {memory:.0f} GB, "
        f"{system[1] if system else os.uname().sysname}, Linux {os.uname().release}"
    )


def busy_seconds():
    """Return the CPU time that all processes of the machine have used."""
    user, nice, system = map(int, pathlib.Path("/proc/stat").read_text().split()[1:4])
    return (user + nice + system) / os.sysconf("SC_CLK_TCK")


def wait_until_idle():
    while True:
        before = busy_seconds()
        time.sleep(IDLE_WINDOW_S)  # This sleep is the measurement window.
        cores = (busy_seconds() - before) / IDLE_WINDOW_S
        if cores <= IDLE_CORES:
            return
        print(f"   This step waits for an idle machine, and other processes use {cores:.1f} cores.", flush=True)


def new_seeds(runs: list[Run]) -> int:
    return sum(run.counts.get(campaigns.NEW_SEEDS, 0) for run in runs)


def stop(process):
    """End a command and its process group."""
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError, subprocess.TimeoutExpired):
            os.killpg(process.pid, number)
            process.wait(cleanup.STOP_S)


class Qualification:
    def __init__(self, root, steps, chosen):
        self.root, self.steps = root, steps
        self.chosen = chosen  # The steps that may run now. The report covers all steps.
        self.directory = root / "build/qualify"
        self.path = root / RECORD
        self.running = self.directory / "running.json"  # Describes a run of new seeds until that is in the record.
        self.mark = f"{self.directory}/{os.getpid()}/"
        self.record = None
        self.changes = {}  # For each earlier commit of the record, the kinds of change since.
        self.paths = {}  # For the same commits, the files that have changed.
        try:
            self.excuses = excuses.page(root)
        except (OSError, ValueError) as problem:
            raise Refusal(f"cannot list the excuses of the checkers: {problem}") from problem

    # -- The commits.

    def require_tree_of(self, commit):
        """Refuse to go on unless the working tree is that of `commit`, so that a run is recorded for the code that it ran."""
        if paths := changes.changed_paths(self.root, commit):
            raise Refusal(
                f"the working tree differs from commit {commit[:12]} in {', '.join(paths[:10])}. "
                "Commit or undo that, and run the command again."
            )

    def begin(self):
        """Start a new record of the current commit."""
        head = git(self.root, "rev-parse", "HEAD")
        self.require_tree_of(head)
        shutil.rmtree(self.directory, ignore_errors=True)
        Record(head, machine(), datetime.date.today().isoformat()).save(self.path)

    def load(self, others=()):
        """Continue the record on the current commit, with the runs of the records at the paths `others`."""
        head = git(self.root, "rev-parse", "HEAD")
        self.require_tree_of(head)
        try:
            self.record = Record.load(self.path)
            self.record_interrupted_run()
            for path in others:
                self.record.merge(Record.load(path))
            commits = {self.record.commit, *(run.commit for run in self.record.runs)}
            depths = {commit: int(git(self.root, "rev-list", "--count", commit)) for commit in commits}
            self.record.runs.sort(key=lambda run: depths[run.commit])  # Merged runs can be older than ours.
            self.changes = {commit: changes.since(self.root, commit) for commit in commits}
            self.paths = {commit: changes.changed_paths(self.root, commit) for commit in commits}
        except (OSError, KeyError, TypeError, ValueError, subprocess.CalledProcessError) as problem:
            raise Refusal(f"cannot read the record or its commits ({problem}); --restart begins a new one") from problem
        if any(Change.VERSION in kinds for kinds in self.changes.values()):
            raise Refusal("the record is that of another version; --restart begins a new one")
        if self.changes[self.record.commit]:  # A commit that only adds the report is not another candidate.
            self.record.commit = head

    def changes_since(self, run):
        return set() if run.commit == self.record.commit else self.changes[run.commit]

    def own_files_have_changed(self, step, run):
        return run.commit != self.record.commit and any(map(step.owns, self.paths[run.commit]))

    def may_be_fixed(self, step, run):
        """Return whether a change since a failed run can affect the step. A rare failure could otherwise vanish
        with the correction of a page, because the repetition happens to pass."""
        if run.replays():  # Nothing but its own files can change the result of a seed.
            return self.own_files_have_changed(step, run)
        kinds = self.changes_since(run)
        return (
            Change.CODE in kinds
            or (Change.MANUAL in kinds and step.reads_manual)
            or self.own_files_have_changed(step, run)
        )

    def stands(self, step: campaigns.Step, run: Run) -> bool:
        """Return whether the run has a failure that no change since can have fixed."""
        return bool(run.failures) and not self.may_be_fixed(step, run)

    def latest_runs(self, step: campaigns.Step) -> list[Run]:
        """Return the runs that make up the state of a step, and that the report shows."""
        runs = self.record.runs_of(step)
        if step.seeds_min:
            current = [run for run in runs if not self.own_files_have_changed(step, run)]
            return [run for run in current if not run.failures or self.stands(step, run)]
        return [run for run in runs if run.commit == runs[-1].commit or self.stands(step, run)]

    def standing_failures(self, step: campaigns.Step) -> list[Failure]:
        return [failure for run in self.record.runs_of(step) if self.stands(step, run) for failure in run.failures]

    def is_known_problem(self, failure: Failure) -> bool:
        """Return whether a seed shows only a refusal or a delay, and the newest section of the changelog lists it."""
        if not any(f"FAILED {check}: " in failure.text for check in campaigns.REFUSAL_CHECKS):
            return False
        newest = re.split(r"(?m)^## ", (self.root / CHANGELOG).read_text())[1]
        problems = newest.partition("\n### Known problems\n")[2].partition("\n### ")[0]
        return any(f"`./dev sim {arguments}`" in problems for arguments in failure.replays())

    def needs_seeds(self, step: campaigns.Step) -> bool:
        """A few failed seeds do not end the search, because they show the rate. Any other failure would only repeat."""
        failures = self.standing_failures(step)
        may_go_on = len(failures) < FAILED_SEEDS_MAX and all(failure.replays() for failure in failures)
        aims_at_limit = bool(failures) and all(map(self.is_known_problem, failures))
        return may_go_on and (
            new_seeds(self.latest_runs(step)) < step.seeds_min
            or (aims_at_limit and new_seeds(self.record.runs_of(step)) < step.seeds_limit)
        )

    def state(self, step):
        """Return what the runs of a step say about the current commit."""
        runs = self.record.runs_of(step)
        if not runs:
            return State.NOT_RUN
        failures = self.standing_failures(step)
        if failures and not (0 < step.seeds_limit <= new_seeds(runs) and all(map(self.is_known_problem, failures))):
            return State.FAILED
        if new_seeds(self.latest_runs(step)) < step.seeds_min:
            return State.INCOMPLETE if self.needs_seeds(step) else State.FAILED
        if step.seeds_min:
            return State.KNOWN if failures else State.PASSED
        last = runs[-1]
        if last.failures or step.repeats_after in self.changes_since(last) or self.own_files_have_changed(step, last):
            return State.OUTDATED
        return State.PASSED

    def states(self):
        return {step.name: self.state(step) for step in self.steps}

    # -- The schedule.

    def due_steps(self):
        due = (State.NOT_RUN, State.OUTDATED)
        return [step for step in self.chosen if self.state(step) in due or self.needs_seeds(step)]

    def next_run(self, total_s):
        """Return the next step and its expected seconds, or None if the work is done."""
        due = self.due_steps()
        postponed = [step for step in due if step.repeats_last and self.record.runs_of(step)]
        for step in due:
            if step not in postponed:
                return step, 60 * step.minutes
        left_s = total_s - self.record.seconds()
        # A step that fails at once would otherwise repeat until the time is up.
        timed = [step for step in self.chosen if step.is_timed() and self.state(step) == State.PASSED]
        if left_s > 0 and timed:
            step = min(timed, key=lambda step: len(self.record.runs_of(step)))
            return step, min(60 * step.minutes, max(left_s, RUN_MIN_S))
        if postponed and State.FAILED not in self.states().values():  # Otherwise another fix is still to come.
            return postponed[0], 60 * postponed[0].minutes
        return None

    def seed_for(self, step):
        """Return a new seed, or that of the last run if it has failed. A new seed could pass without any fix.
        A step that counts its seeds always gets new ones, and has replays instead."""
        runs = self.record.runs_of(step)
        if step.seeds_min:
            while (seed := random.choice(BLOCKS) * BLOCK_SEEDS) in {run.seed for run in runs}:
                pass
            return seed
        return runs[-1].seed if runs and runs[-1].failures else random.randrange(1 << 30)

    def replays(self, step: campaigns.Step) -> list[str]:
        """Return a command for each seed that has failed on other code, and is not known to fail on this code.
        It discards the totals, so that the seed does not count."""
        standing = {arguments for failure in self.standing_failures(step) for arguments in failure.replays()}
        runs = self.record.runs_of(step)
        failed = dict.fromkeys(arguments for run in runs for arguments in run.replays() if arguments not in standing)
        return [f"{step.replay.format(arguments=arguments)} >/dev/null" for arguments in failed if step.replay]

    def remaining(self, total_s):
        return max(total_s - self.record.seconds(), sum(60 * step.minutes for step in self.due_steps()))

    # -- Running.

    def kill_leftovers(self):
        """Kill the processes of earlier steps that have left their process group, or have outlived an interruption."""
        cleanup.kill_marked(f"{self.directory}/")

    def output_of(self, log: pathlib.Path) -> str:
        return log.read_text(errors="replace").replace(f"{self.root}/", "")

    def record_interrupted_run(self) -> None:
        """Record what an unfinished run of new seeds has found. After a SIGKILL, the next start does this."""
        if not self.running.exists():
            return
        start = json.loads(self.running.read_text())
        step, log = next(step for step in self.steps if step.name == start["step"]), self.directory / start.pop("log")
        if log.exists() and start["seed"] not in {run.seed for run in self.record.runs_of(step)}:
            if any(map(step.owns, changes.changed_paths(self.root, start["commit"]))):
                step = dataclasses.replace(step, counts={})  # It is unknown on which code the seeds have passed.
            seconds = log.stat().st_mtime - self.running.stat().st_mtime
            self.record.add_interrupted(step, start, seconds, self.output_of(log))
            self.record.save(self.path)
        self.running.unlink()

    def execute(self, command, log, expected_s, left_s):
        """Run a command with its output in `log`. Return how it has failed, or an empty string."""
        began = time.monotonic()
        with log.open("w") as output:
            process = subprocess.Popen(
                [*cleanup.isolation(), "sh", "-c", command],
                cwd=self.root,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                start_new_session=True,
                env={**os.environ, cleanup.MARK: self.mark},
            )
        try:
            while True:
                try:
                    return (
                        f"The command has ended with status {process.returncode}." if process.wait(PROGRESS_S) else ""
                    )
                except subprocess.TimeoutExpired:
                    took = time.monotonic() - began
                if took > HANG_FACTOR * expected_s + HANG_MARGIN_S:
                    return f"The command was stopped after {report.duration(took)}."
                with log.open("rb") as output:
                    output.seek(max(log.stat().st_size - 1000, 0))
                    last = "".join(output.read().decode(errors="replace").strip().splitlines()[-1:])
                print(
                    f"   {report.duration(took)}, and {report.duration(left_s - min(took, expected_s))} left in all: {last[:90]}",
                    flush=True,
                )
        finally:
            stop(process)
            self.kill_leftovers()

    def run(self, total_s):
        self.directory.mkdir(parents=True, exist_ok=True)
        self.kill_leftovers()
        with cleanup.guarded(self.mark):
            try:
                self.run_steps(total_s)
            finally:
                self.record_interrupted_run()
                self.save()

    def run_steps(self, total_s: float) -> None:
        while (planned := self.next_run(total_s)) is not None:
            step, seconds = planned
            if missing := [program for program in step.programs if not shutil.which(program)]:
                raise Refusal(f"the step {step.name} needs {', '.join(missing)}; add that to the PATH, and resume")
            seed = self.seed_for(step)
            command = " && ".join([*self.replays(step), step.command_for(seconds, seed)])
            log = self.directory / f"{len(self.record.runs) + 1:03}-{step.name.replace('/', '-')}.log"
            left_s = self.remaining(total_s)
            print(
                f"{step.name}, for about {report.duration(seconds)} of the remaining {report.duration(left_s)}: {command}",
                flush=True,
            )
            if step.is_alone:
                wait_until_idle()
            if step.seeds_min:
                log.unlink(missing_ok=True)
                start = {"step": step.name, "commit": self.record.commit, "command": command, "seed": seed}
                self.running.write_text(json.dumps({**start, "log": log.name}))
            began = time.monotonic()
            problem = self.execute(command, log, seconds, left_s)
            took = time.monotonic() - began
            self.require_tree_of(self.record.commit)
            run = self.record.add(step, command, took, problem, self.output_of(log), seed)
            self.record.add_machines(machine())
            self.save()
            self.running.unlink(missing_ok=True)
            print(
                f"   {f'FAILED; see {log.relative_to(self.root)}' if run.failures else 'passed'} "
                f"after {report.duration(took)}. {report.amount([run])}",
                flush=True,
            )

    def save(self):
        self.record.save(self.path)
        latest = dataclasses.replace(self.record, runs=[run for step in self.steps for run in self.latest_runs(step)])
        (self.root / PAGE).write_text(report.page(latest, self.steps, self.states()))
        (self.root / EXCUSES).write_text(self.excuses)


def arguments(words, steps):
    parser = argparse.ArgumentParser(
        prog="./dev qualify", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "--minutes",
        type=float,
        default=120,
        help="repeat the timed steps until all steps together have taken this long (default: %(default)s)",
    )
    parser.add_argument(
        "--only",
        nargs="+",
        choices=[step.name for step in steps],
        metavar="STEP",
        help="run only these steps, in this order, and leave the others for later",
    )
    action = parser.add_mutually_exclusive_group()
    action.add_argument(
        "--restart", action="store_true", help="discard the record, and begin again on the current commit"
    )
    action.add_argument(
        "--merge",
        nargs="+",
        type=pathlib.Path,
        default=[],
        metavar="RECORD",
        help=f"add the runs of other clones, from their files {RECORD}, and run nothing",
    )
    action.add_argument(
        "--list", action="store_true", help="show the steps, the change after which each repeats, and their commands"
    )
    return parser.parse_args(words)


def main(words, root=campaigns.ROOT, steps=tuple(campaigns.STEPS)):
    given = arguments(words, steps)
    if given.list:
        for step in steps:
            change = step.repeats_after.name.lower() if step.repeats_after else ""
            print(f"{step.name:24} {step.minutes:2g} min  {change:6}  {step.command_for(60 * step.minutes, 'SEED')}")
        print(
            f"The steps take about {sum(step.minutes for step in steps):g} minutes on two cores, "
            f"of which {sum(step.minutes for step in steps if step.is_timed()):g} are for the timed ones."
        )
        return 0
    try:
        by_name = {step.name: step for step in steps}
        chosen = [] if given.merge else [by_name[name] for name in given.only or by_name]
        qualification = Qualification(root, steps, chosen)
        if given.restart or not qualification.path.exists():
            qualification.begin()
        qualification.load(given.merge)
        qualification.run(60 * given.minutes)
    except Refusal as refusal:
        print(f"qualify: {refusal}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        print("\nInterrupted. The same command resumes with this step.", file=sys.stderr)
        return 130
    sentence, has_passed = report.verdict(qualification.record, qualification.states())
    print(f"{sentence} See {PAGE}.")
    return 0 if has_passed else 1


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    sys.exit(main(sys.argv[1:]))
