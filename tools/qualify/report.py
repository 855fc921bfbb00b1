"""Turns the record of a qualification into docs/internals/qualification.md."""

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


def table(record, steps):
    lines = ["| Step | Subject | Time | Amount | Result |", "| --- | --- | ---: | --- | --- |"]
    for step in steps:
        runs = record.runs_of(step)
        cells = (
            [duration(sum(run.seconds for run in runs)), amount(runs), result(runs)]
            if runs
            else ["", "", "**Not run**"]
        )
        lines.append(f"| {step.name} | {step.subject} | {' | '.join(cells)} |")
    return lines


def missing_steps(record, steps):
    return [step.name for step in steps if not record.runs_of(step)]


def verdict(record, steps):
    """Return a sentence on the state of the qualification, and whether it has passed."""
    missing, failed = missing_steps(record, steps), dict.fromkeys(run.step for run, _ in record.failures())
    problems = [f"these steps have not run: {', '.join(missing)}"] if missing else []
    problems += [f"these steps have failed: {', '.join(failed)}"] if failed else []
    if problems:
        return f"The commit is not qualified, because {', and '.join(problems)}.", False
    return "All steps have run, and none has failed.", True


def excerpts(record):
    """Return a section for each run whose output the report quotes, such as the coverage."""
    lines = []
    for run in record.runs:
        if run.excerpts:
            lines += ["", f"## {run.step.capitalize()}", "", f"`{run.command}` has printed these results."]
        for excerpt in run.excerpts:
            lines += ["", "```text", excerpt, "```"]
    return lines


def page(record, steps):
    lines = [
        "# Qualification",
        "",
        "Before a release, all test campaigns run on one commit, one after another. `./dev qualify` has written this page",
        "from their results. [Making a release](releasing.md#qualification) describes the procedure.",
        "The [excuses](excuses.md) are the cases that the checkers let pass.",
        "",
        f"* **Commit:** {record.commit[:12]}",
        f"* **Machine:** {record.machine}",
        f"* **Date:** {record.date}",
        f"* **Time:** {duration(record.seconds())}",
        "",
        verdict(record, steps)[0],
        "",
        *table(record, steps),
    ]
    if record.failures():
        lines += ["", "## Failures"]
    for run, failure in record.failures():
        lines += [
            "",
            f"### Failure {failure.number}",
            "",
            f"In the step {run.step}:",
            "",
            "```text",
            f"$ {run.command}",
            failure.text.replace("```", "'''"),
            "```",
        ]
    return "\n".join([*lines, *excerpts(record)]) + "\n"
