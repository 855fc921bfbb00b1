"""Turns the record of a qualification into docs/qualification.md."""

import collections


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


def latest_runs(record, step):
    """Return the runs of a step on the last commit on which it has run, or an empty list."""
    return next((runs for commit, _ in reversed(record.commits) if (runs := record.runs_of(step, commit))), [])


def table(rows):
    """Return the lines of a table. Each row is a step and its runs on one commit, of which there may be none."""
    lines = ["| Step | Subject | Commit | Time | Amount | Result |", "| --- | --- | --- | ---: | --- | --- |"]
    for step, runs in rows:
        cells = ["", "", "", "**Not run**"]
        if runs:
            cells = [runs[0].commit[:8], duration(sum(run.seconds for run in runs)), amount(runs), result(runs)]
        lines.append(f"| {step.name} | {step.subject} | {' | '.join(cells)} |")
    return lines


def missing_steps(record, steps):
    return [step.name for step in steps if not record.runs_of(step)]


def unexplained(record):
    return [failure.number for _, failure in record.failures() if not failure.explanation]


def verdict(record, steps):
    """Return a sentence on the state of the qualification, and whether that is complete."""
    missing, open_numbers, count = missing_steps(record, steps), unexplained(record), len(record.failures())
    problems = [f"these steps have not run: {', '.join(missing)}"] if missing else []
    problems += [f"these failures have no explanation: {', '.join(map(str, open_numbers))}"] if open_numbers else []
    if problems:
        return f"The qualification is incomplete, because {', and '.join(problems)}.", False
    return "All steps have run, and " + ("each failure is explained." if count else "none has failed."), True


def page(record, steps):
    last, subject = record.commits[-1]
    lines = ["# Qualification", "",
             "Before a release, all test campaigns run on it. This page shows their results, and `./dev qualify` has written it.",
             "[Testing](internals/testing.md#qualifying-a-release) describes the procedure.", "",
             f"* **Commit:** {last[:12]} ({subject})", f"* **Machine:** {record.machine}", f"* **Date:** {record.date}",
             f"* **Time:** {duration(sum(run.seconds for run in record.runs))}", "",
             f"{verdict(record, steps)[0]} The table shows the last commit on which each step has run.", "",
             *table((step, latest_runs(record, step)) for step in steps)]
    if record.failures():
        lines += ["", "## Failures", "", "This list includes the failures of steps that have passed on a later commit."]
    for run, failure in record.failures():
        lines += ["", f"### Failure {failure.number}", "", f"The step {run.step}, on commit {run.commit[:8]}:", "",
                  "```text", f"$ {run.command}", failure.text.replace("```", "'''"), "```", "",
                  failure.explanation or "**Not explained.**"]
    return "\n".join(lines) + "\n"
