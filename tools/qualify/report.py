"""Turns the record of a qualification into docs/internals/qualification.md."""

import collections

from tools.qualify.record import State

SLOWEST_TESTS = 20


def duration(seconds):
    return f"{seconds / 60:.0f} min" if seconds >= 90 else f"{seconds:.0f} s"


def amount(runs):
    counts = collections.Counter()
    for run in runs:
        counts.update(run.counts)
    return ", ".join(f"{value:,} {unit}" for unit, value in counts.items()) or runs[-1].summary


def row(step, record, state):
    """Return the cells of a step. Its figures are those of its last commit, or of all seeds that count."""
    runs = record.runs_of(step)
    numbers = [number for number, run, _ in numbered_failures(record) if run.step == step.name]
    results = [f"**Failed:** {', '.join(f'[{number}](#failure-{number})' for number in numbers)}"] if numbers else []
    results += {
        State.NOT_RUN: ["**Not run**"],
        State.OUTDATED: ["**To be repeated**"],
        State.KNOWN: ["These are known problems in the [changelog](../../CHANGELOG.md)"],
        State.INCOMPLETE: [f"**To be continued** up to {step.seeds_min:,}"],
    }.get(state, [])
    runs = [run for run in runs if step.seeds_min or run.commit == runs[-1].commit]
    figures = [runs[-1].commit[:12], duration(sum(run.seconds for run in runs)), amount(runs)] if runs else [""] * 3
    return [step.name, step.subject, *figures, ". ".join(results) or "Passed"]


def numbered_failures(record):
    failures = [(run, failure) for run in record.runs for failure in run.failures]
    return [(number, run, failure) for number, (run, failure) in enumerate(failures, 1)]


def table(record, steps, states):
    lines = ["| Step | Subject | Commit | Time | Amount | Result |", "| --- | --- | --- | ---: | --- | --- |"]
    return lines + [f"| {' | '.join(row(step, record, states[step.name]))} |" for step in steps]


def verdict(record, states):
    """Return the sentences on the state of the qualification, and whether it has passed."""
    problems = []
    for state, words in (
        (State.NOT_RUN, "have not run"),
        (State.FAILED, "have failed"),
        (State.OUTDATED, "must be repeated"),
        (State.INCOMPLETE, "need more seeds"),
    ):
        if names := [name for name in states if states[name] == state]:
            problems.append(f"these steps {words}: {', '.join(names)}")
    if problems:
        return f"The commit is not qualified, because {', and '.join(problems)}.", False
    if known := [name for name in states if states[name] == State.KNOWN]:
        return f"The step {', '.join(known)} has failed with known problems. All other steps have passed.", True
    earlier = states.keys() - {run.step for run in record.runs if run.commit == record.commit}
    if earlier:
        return f"All {len(states)} steps have passed, {len(earlier)} of them on an earlier commit.", True
    return "All steps have passed on this commit.", True


def slowest_tests(record):
    """Return the section on the last run that has the times of its tests."""
    runs = [run for run in record.runs if run.test_seconds]
    if not runs:
        return []
    run = runs[-1]
    slowest = collections.Counter(run.test_seconds).most_common(SLOWEST_TESTS)
    return [
        "",
        "## The slowest tests",
        "",
        f"On commit {run.commit[:12]}, the {len(run.test_seconds)} tests of `{run.command}` took "
        f"{duration(sum(run.test_seconds.values()))} in sum. Several run at once.",
        "The record beside this page has the time of every test.",
        "",
        "| Test | Time |",
        "| --- | ---: |",
        *(f"| {name} | {seconds:.0f} s |" for name, seconds in slowest),
    ]


def excerpts(record):
    """Return a section for each step whose output the report quotes, such as the coverage."""
    lines = []
    for run in {run.step: run for run in record.runs if run.excerpts}.values():
        lines += ["", f"## {run.step.capitalize()}", ""]
        lines += [f"`{run.command}` has printed these results on commit {run.commit[:12]}."]
        for excerpt in run.excerpts:
            lines += ["", "```text", excerpt, "```"]
    return lines


def page(record, steps, states):
    """Return the report of all runs in `record`. `states` has the State of each step, by its name."""
    lines = [
        "# Qualification",
        "",
        "Before a release, `./dev qualify` runs all test campaigns, and writes this page. It shows the latest state of each step.",
        "[Making a release](releasing.md#qualification) describes the procedure, and the changes after which a step is repeated.",
        "The [excuses](excuses.md) are the cases that the checkers let pass.",
        "",
        f"* **Commit:** {record.commit[:12]}",
        f"* **Machines:** {record.machine}",
        f"* **Begun:** {record.date}",
        f"* **Time:** {duration(record.seconds())}",
        "",
        verdict(record, states)[0],
        "",
        *table(record, steps, states),
    ]
    if numbered_failures(record):
        lines += ["", "## Failures"]
    for number, run, failure in numbered_failures(record):
        lines += [
            "",
            f"### Failure {number}",
            "",
            f"In the step {run.step}, on commit {run.commit[:12]}:",
            "",
            "```text",
            f"$ {run.command}",
            failure.text.replace("```", "'''"),
            "```",
        ]
    return "\n".join([*lines, *slowest_tests(record), *excerpts(record)]) + "\n"
