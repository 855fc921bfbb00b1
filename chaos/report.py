"""Formats a run for the terminal: the faults, the client results per phase, a timeline and the checks.

The timeline has one row per node and one character per time bucket:

    time  0s        1s        2s
    phase |1        |2
    n1    ######:::!!!

A denser character means more successful requests, `!` only failed requests, and a blank no replies.
"""

import textwrap

from chaos.client import OK, OUTCOMES, REFUSED, UNCERTAIN, UNREACHED, answered_between
from chaos.facts import Facts, longest_stall_ms, verdict_of
from chaos.finding import printable
from chaos.traffic import summary_of

BUCKETS_MAX = 100
BUCKET_MS_MIN = 100
SHADES = ".:-=+*#"
WIDTH = 110
REPAIR_COLUMNS = {
    "stale_reads": "stale reads",
    "hints_stored": "hints stored",
    "hints_merged": "merged",
    "hints_delivered": "delivered",
    "read_repairs": "read repairs",
    "anti_entropy_keys": "anti-entropy keys",
    "reads_with_siblings": "reads with siblings",
    "fills": "fills",
    "keys_dropped": "keys dropped",
}


def phase_table(chaos, rows):
    """Yield the request counts by outcome and the longest stall, per phase and node."""
    yield f"{'':5}{'phase, node':34}{'ok':>8}{'refused':>9}{'uncertain':>11}{'not sent':>11}{'longest stall':>15}"
    for number, phase in enumerate(chaos.phases, 1):
        yield (
            f"{number:3}. {phase.description} ({(phase.begin - chaos.began) / 1e9:.2f} s to "
            f"{(phase.end - chaos.began) / 1e9:.2f} s)"
        )
        inside = answered_between(rows, phase.begin, phase.end)
        for index in range(len(chaos.nodes)):
            mine = [row for row in inside if row[2] == index]
            counts = {outcome: sum(row[4] == outcome for row in mine) for outcome in OUTCOMES}
            yield (
                f"{'':9}{chaos.name(index):30}{counts[OK]:8}{counts[REFUSED]:9}{counts[UNCERTAIN]:11}"
                f"{counts[UNREACHED]:11}{longest_stall_ms(mine, phase.begin, phase.end):12.0f} ms"
            )


def repair_table(phases):
    """Yield the stale reads, hints, repairs, siblings and moves of each of `phases` (see Facts.phases)."""
    yield "  phase" + "".join(f"  {title}" for title in REPAIR_COLUMNS.values())
    for number, phase in enumerate(phases, 1):
        cells = "".join(f"{phase['total'][name]:{len(title) + 2}}" for name, title in REPAIR_COLUMNS.items())
        silent = [name for name, node in phase["nodes"].items() if node["silent"]]
        yield f"{number:6}.{cells}" + f"  ({', '.join(silent)} did not answer)" * bool(silent)


def application_table(phases, traffic):
    """Yield the application's requests in each of `phases` (see Facts.phases), and an example of each kind of error."""
    yield f"  phase{'requests':>10}{'median':>12}{'p99':>12}  outcomes"
    for number, counts in enumerate((phase["application"] for phase in phases), 1):
        cells = "".join(
            f"{'-' if counts[name] is None else f'{counts[name]:.1f} ms':>12}" for name in ("p50_ms", "p99_ms")
        )
        yield printable(f"{number:6}.{counts['requests']:10}{cells}  {summary_of(counts)}")
    for kind, example in traffic.examples.items():
        yield printable(f"  {kind}, for example: {example}")


def timeline(chaos, rows):
    """Yield a chart of successful requests per node over time, with the phase numbers above it."""
    begin, end = chaos.began, chaos.phases[-1].end
    bucket = max(BUCKET_MS_MIN * 1_000_000, (end - begin) // BUCKETS_MAX + 1)
    size = (end - begin) // bucket + 1
    done = {index: [0] * size for index in range(len(chaos.nodes))}
    failed = {index: [0] * size for index in range(len(chaos.nodes))}
    for row in rows:
        place = (row[1] - begin) // bucket
        if 0 <= place < size:
            (done if row[4] == OK else failed)[row[2]][place] += 1
    most = max(1, max(max(counts) for counts in done.values()))
    scale, marks = [" "] * (size + 8), [" "] * (size + 4)
    for second in range(0, int((end - begin) / 1e9) + 1, max(1, round(bucket * 10 / 1e9))):
        place = int(second * 1e9) // bucket
        text = f"{second}s"
        scale[place : place + len(text)] = text
    for number, phase in enumerate(chaos.phases, 1):
        place = (phase.begin - begin) // bucket
        text = f"|{number}"
        marks[place : place + len(text)] = text
    yield f"  {'time':6}{''.join(scale).rstrip()}"
    yield f"  {'phase':6}{''.join(marks).rstrip()}"
    for index in range(len(chaos.nodes)):
        cells = []
        for good, bad in zip(done[index], failed[index]):
            shade = SHADES[min(len(SHADES) - 1, good * len(SHADES) // (most + 1))]
            cells.append(shade if good else "!" if bad else " ")
        yield f"  {chaos.name(index):6}{''.join(cells)}"
    yield (
        f"  {bucket / 1e6:.0f} ms per column: `{SHADES[-1]}` up to {most} successful requests, `{SHADES[0]}` few, "
        "`!` only failed requests, blank: no replies"
    )


def totals(rows):
    return {outcome: sum(row[4] == outcome for row in rows) for outcome in OUTCOMES}


def report(script, run, again):
    """Yield the lines of the report for a runner.Run. `again` is the command that replays the run."""
    chaos, audit = run.chaos, run.audit
    facts = Facts(run)
    rows = facts.rows
    counts = totals(rows)
    yield printable(f"== {script.name}: {script.description}")
    yield f"{run.how}; replay: {again}"
    yield f"Judged as {chaos.consistency}. {chaos.consistency.rule()}"
    yield ""
    yield "Events"
    for when, message in chaos.events:
        yield from textwrap.wrap(f"{(when - chaos.began) / 1e9:8.2f} s  {message}", WIDTH, subsequent_indent=" " * 12)
    yield ""
    yield "Client requests"
    yield from phase_table(chaos, rows)
    yield ""
    if run.load.regional:
        yield "Regional requests"
        yield from phase_table(chaos, run.load.regional.rows())
        yield ""
    phases = list(facts.phases())
    if run.traffic:
        yield "Requests of your application"
        yield from application_table(phases, run.traffic)
        yield ""
    yield "Hints, repairs and siblings"
    yield from repair_table(phases)
    yield ""
    yield "Throughput per node"
    yield from timeline(chaos, rows)
    yield ""
    yield (
        f"{len(rows)} requests: {counts[OK]} succeeded, {counts[REFUSED]} refused, "
        f"{counts[UNCERTAIN]} uncertain, {counts[UNREACHED]} not sent; healthy at most "
        f"{chaos.healed_s:.1f} s after healing began, converged {audit.converged_s:.1f} s after the last phase"
    )
    yield ""
    yield "Checks"
    for finding in audit.findings:
        yield from finding.lines(facts.journal, chaos.began)
    verdict, summary = verdict_of(run)
    yield printable(f"{script.name}: {verdict.upper()}. {summary}")
