"""Turns the record of a qualification into docs/internals/qualification.md."""

import collections
import itertools

from tools.qualify.record import State

SLOWEST_TESTS = 20


def duration(seconds):
    return f"{seconds / 60:.0f} min" if seconds >= 90 else f"{seconds:.0f} s"


def amount(runs):
    counts = collections.Counter()
    for run in runs:
        counts.update(run.counts)
    return ", ".join(f"{value:,} {unit}" for unit, value in counts.items()) or runs[-1].summary


def result(runs):
    numbers = [f"[{failure.number}](#failure-{failure.number})" for run in runs for failure in run.failures]
    return f"**Failed:** {', '.join(numbers)}" if numbers else "Passed"


def step_rows(step, runs, state):
    """Return a row for each commit on which the step has run, so that no figure mixes two commits."""
    rows = []
    for commit, group in itertools.groupby(runs, key=lambda run: run.commit):
        group = list(group)
        seconds = sum(run.seconds for run in group)
        rows.append([step.name, step.subject, commit[:12], duration(seconds), amount(group), result(group)])
    if state in (State.NOT_RUN, State.OUTDATED):
        rows.append([step.name, step.subject, "", "", "", "**To be repeated**" if runs else "**Not run**"])
    for row in rows[1:]:
        row[1] = "Again"
    return rows


def table(record, steps, states):
    lines = ["| Step | Subject | Commit | Time | Amount | Result |", "| --- | --- | --- | ---: | --- | --- |"]
    for step in steps:
        lines += [f"| {' | '.join(row)} |" for row in step_rows(step, record.runs_of(step), states[step.name])]
    return lines


def verdict(record, states):
    """Return the sentences on the state of the qualification, and whether it has passed."""
    problems = []
    for state, words in (
        (State.NOT_RUN, "have not run"),
        (State.FAILED, "have failed"),
        (State.OUTDATED, "must be repeated"),
    ):
        if names := [name for name in states if states[name] == state]:
            problems.append(f"these steps {words}: {', '.join(names)}")
    if problems:
        return f"The commit is not qualified, because {', and '.join(problems)}.", False
    earlier = states.keys() - {run.step for run in record.runs if run.commit == record.commit}
    if earlier:
        return (
            f"The last run of every step has passed. Of the {len(states)} steps, {len(earlier)} ran only on earlier commits."
        ), True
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
    """Return the report. `states` has the State of each step, by its name."""
    lines = [
        "# Qualification",
        "",
        "Before a release, all test campaigns run one after another, and some are repeated after a fix. `./dev qualify` has written",
        "this page from their results. [Making a release](releasing.md#qualification) describes the procedure.",
        "The [excuses](excuses.md) are the cases that the checkers let pass.",
        "",
        f"* **Commit:** {record.commit[:12]}",
        f"* **Machine:** {record.machine}",
        f"* **Date:** {record.date}",
        f"* **Time:** {duration(record.seconds())}",
        "",
        verdict(record, states)[0],
        "",
        *table(record, steps, states),
    ]
    if record.failures():
        lines += ["", "## Failures"]
    for run, failure in record.failures():
        lines += [
            "",
            f"### Failure {failure.number}",
            "",
            f"In the step {run.step}, on commit {run.commit[:12]}:",
            "",
            "```text",
            f"$ {run.command}",
            failure.text.replace("```", "'''"),
            "```",
        ]
    return "\n".join([*lines, *slowest_tests(record), *excerpts(record)]) + "\n"
