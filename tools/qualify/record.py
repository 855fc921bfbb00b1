"""What a qualification has run so far. The record is a JSON file, which is replaced after each run."""

import dataclasses
import enum
import json
import os
import re

from tools.qualify.campaigns import Step

FAILURE_LINES_MAX = 12
LINE_MAX = 200
REPLAY = r"(?m)^ *replay: \S+ (--seed [\w ,-]+?)(?: --trace)?$"


class State(enum.Enum):
    """What the runs of a step say about the latest commit of the record."""

    NOT_RUN = enum.auto()
    PASSED = enum.auto()  # On that commit, or on an earlier one if no change since calls for a repetition.
    FAILED = enum.auto()
    OUTDATED = enum.auto()  # The step must be repeated.
    INCOMPLETE = enum.auto()  # The step needs more seeds.
    KNOWN = enum.auto()  # The step has reached its limit of seeds, and has failed only with known problems.


@dataclasses.dataclass
class Failure:
    text: str

    def replays(self) -> list[str]:
        """Return the arguments with which the simulator repeats the seed that has failed, if there is one."""
        return re.findall(REPLAY, self.text)


@dataclasses.dataclass
class Run:
    """One execution of a step's command."""

    step: str
    commit: str
    command: str
    seconds: float
    counts: dict
    summary: str
    excerpts: list
    failures: list
    seed: int = 0  # The value of {seed}, if the command has one.
    test_seconds: dict = dataclasses.field(default_factory=dict)  # The duration of each test, by its name.

    def replays(self) -> list[str]:
        """Return the arguments with which the simulator repeats each seed that has failed."""
        return [arguments for failure in self.failures for arguments in failure.replays()]


@dataclasses.dataclass
class Record:
    commit: str  # The latest commit, on which further steps run.
    machine: str  # Every machine on which a step has run, separated by semicolons.
    date: str
    runs: list = dataclasses.field(default_factory=list)

    @staticmethod
    def load(path):
        record = Record(**json.loads(path.read_text()))
        record.runs = [
            Run(**{**run, "failures": [Failure(failure["text"]) for failure in run["failures"]]}) for run in record.runs
        ]
        return record

    def save(self, path):
        draft = path.with_suffix(".new")
        draft.write_text(json.dumps(dataclasses.asdict(self), indent=1) + "\n")
        os.replace(draft, path)

    def runs_of(self, step):
        return [run for run in self.runs if run.step == step.name]

    def seconds(self):
        return sum(run.seconds for run in self.runs)

    def merge(self, other: "Record") -> None:
        """Add the runs of another clone that this record lacks."""
        self.runs += [run for run in other.runs if run not in self.runs]
        self.add_machines(other.machine)

    def add_machines(self, machines: str) -> None:
        self.machine = "; ".join(dict.fromkeys(f"{self.machine}; {machines}".split("; ")))

    def add_interrupted(self, step: Step, start: dict, seconds: float, output: str) -> None:
        """Record the seeds and the failures of an unfinished run. `start` has its step, commit, command and seed."""
        counts = {unit: total(pattern, output) for unit, pattern in step.counts.items()}
        failures = [Failure(shortened(match[0])) for match in re.finditer(step.failure, output, re.MULTILINE)]
        if failures or any(counts.values()):
            self.runs.append(
                Run(**start, seconds=round(seconds, 1), counts=counts, summary="", excerpts=[], failures=failures)
            )

    def add(self, step, command, seconds, problem, output, seed=0):
        """Record a run with this output. `problem` says how the command has failed, or is empty. Return the run."""
        counts = {unit: total(pattern, output) for unit, pattern in step.counts.items()}
        summaries = [match[0] for match in re.finditer(step.summary, output, re.MULTILINE)] if step.summary else []
        excerpts = [match[0] for pattern in step.excerpts if (match := re.search(pattern, output, re.MULTILINE))]
        texts = [match[0] for match in re.finditer(step.failure, output, re.MULTILINE)] if problem else []
        if problem and not texts:
            texts = ["\n".join([problem, *output.splitlines()[1 - FAILURE_LINES_MAX :]])]
        elif problem and step.seeds_min and not problem.endswith(" status 1."):
            texts.append(problem)  # Failed seeds may be accepted, and must not hide a hang or a crash.
        if not problem and (not all(counts.values()) or step.summary and not summaries):
            texts = ["The command has succeeded, but reports that it did nothing, or only a part."]
        elif not problem and len(excerpts) < len(step.excerpts):
            texts = ["The command has succeeded, but its output lacks a part that the report quotes."]
        failures = [Failure(shortened(text)) for text in dict.fromkeys(texts)]
        times = re.findall(step.test_time, output, re.MULTILINE) if step.test_time else []
        self.runs.append(
            Run(
                step=step.name,
                commit=self.commit,
                command=command,
                seconds=round(seconds, 1),
                counts=counts,
                summary="".join(summaries[-1:]),
                excerpts=excerpts,
                failures=failures,
                seed=seed,
                test_seconds={name: float(time) for name, time in sorted(times)},
            )
        )
        return self.runs[-1]


def total(pattern, output):
    return sum(int(match[1]) if match.groups() else 1 for match in re.finditer(pattern, output, re.MULTILINE))


def shortened(text):
    return "\n".join(line[:LINE_MAX].rstrip() for line in text.splitlines()[:FAILURE_LINES_MAX])
