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


def table(record, steps, commit):
    lines = ["| Step | Subject | Time | Amount | Result |", "| --- | --- | ---: | --- | --- |"]
    for step in steps:
        runs = record.runs_of(step, commit)
        cells = [duration(sum(run.seconds for run in runs)), amount(runs), result(runs)] if runs else ["", "", "**Not run**"]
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
    (base, subject), fixes = record.commits[0], record.commits[1:]
    lines = ["# Qualification", "",
             "`./dev qualify` has written this page. [Testing](internals/testing.md#qualifying-a-release) describes the procedure.", "",
             f"* **Commit:** {base[:12]} ({subject})", f"* **Machine:** {record.machine}", f"* **Date:** {record.date}",
             f"* **Time:** {duration(sum(run.seconds for run in record.runs))}", "", verdict(record, steps)[0], "",
             *table(record, steps, base)]
    changes = []  # The commits since the last one on which a step has run.
    for commit, subject in fixes:
        repeated = [step for step in steps if record.runs_of(step, commit)]
        changes.append(f"* {subject}")
        if repeated or commit == fixes[-1][0]:
            lines += ["", f"## After commit {commit[:12]}", "", *changes, ""]
            lines += table(record, repeated, commit) if repeated else ["No step ran on this commit."]
            changes = []
    lines += ["", "## Failures"] if record.failures() else []
    for run, failure in record.failures():
        lines += ["", f"### Failure {failure.number}", "", f"The step {run.step}, on commit {run.commit[:12]}:", "",
                  "```text", f"$ {run.command}", failure.text.replace("```", "'''"), "```", "",
                  failure.explanation or "**Not explained.**"]
    return "\n".join(lines) + "\n"
