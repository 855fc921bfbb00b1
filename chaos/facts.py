"""Collects the facts of a run, which report.json holds and report.html shows.

docs/reference/chaos.md describes the fields. Times are seconds since the run began.
"""

import datetime
import math

from chaos.client import OK, OUTCOMES, answered_between
from chaos.counters import FIELDS, counts_between

FORMAT = 1
INTERVALS_MAX = 100
INTERVAL_NS_MIN = 100_000_000
VIOLATIONS_MAX = 20  # Examples per check. The counts are complete.
ALLOWED_MAX = 3
SUMMARY_MAX = 200
KEPT = "The cluster kept its guarantees."
SUBJECTS = {"run": "The application", "check": "The application's check", "step": "The command of a `run` step"}


def percentile_ms(ordered_ns, fraction):
    """Return a percentile of sorted durations by the nearest rank, or None if there are none."""
    return round(ordered_ns[math.ceil(fraction * len(ordered_ns)) - 1] / 1e6, 3) if ordered_ns else None


def requests_of(rows):
    """Return the number of requests by outcome, and the latency of the successful ones."""
    durations = sorted(row[1] - row[0] for row in rows if row[4] == OK)
    counts = {outcome: sum(row[4] == outcome for row in rows) for outcome in OUTCOMES}
    return counts | {"p50_ms": percentile_ms(durations, 0.5), "p99_ms": percentile_ms(durations, 0.99)}


def longest_stall_ms(rows, begin, end):
    """Return the longest interval within [begin, end] without a successful request."""
    marks = [begin] + sorted(row[1] for row in rows if row[4] == OK and begin <= row[1] <= end) + [end]
    return max((b - a for a, b in zip(marks, marks[1:])), default=0) / 1e6


def phase_kind(phase):
    if phase.is_calm:
        return "calm"
    return "healing" if phase.description.startswith(("heal", "settle")) else "fault"


def first_line(text):
    line = text.partition("\n")[0]
    return line if len(line) <= SUMMARY_MAX else line[:SUMMARY_MAX] + "..."


def verdict_of(run):
    """Return the result of a run as one word, and one sentence that explains it."""
    findings = run.audit.findings
    failed = [finding for finding in findings if finding.is_broken()]
    if failed:
        first = failed[0].objections[0] if failed[0].objections else f"nothing was checked for “{failed[0].message}”"
        return "failed", f"{len(failed)} of {len(findings)} checks failed. The first violation: {first_line(first)}"
    if run.is_interrupted:
        return "interrupted", "The run was ended early, so only some checks were made. They found no violation."
    if run.failure is not None:
        return "failed", f"The run was aborted: {first_line(run.failure)}"
    reasons = [finding.spoiled_by for finding in findings if finding.spoiled_by]
    gap = (
        f"{len(reasons)} of {len(findings)} checks could not be made, because {', and '.join(dict.fromkeys(reasons))}."
    )
    for command in run.application:
        if command["status"]:
            problem = command.get("problem") or f"ended with status {command['status']}"
            return "failed", f"{SUBJECTS[command['role']]} {problem}. {gap if reasons else KEPT}"
    if not run.is_passed():
        return "failed", "The run was not checked."
    if reasons:
        return "incomplete", gap + " The others passed." * (len(reasons) < len(findings))
    stale = len(run.audit.stale_reads())
    allowed = {0: "", 1: " One stale read was allowed."}.get(stale, f" {stale:,} stale reads were allowed.")
    return "passed", f"All {len(findings)} checks passed.{allowed}"


class Facts:
    """Derives the facts from a runner.Run."""

    def __init__(self, run):
        self.run = run
        self.began = run.chaos.began
        self.names = [node.name for node in run.chaos.nodes]
        self.rows = run.load.rows()
        self.journal = run.load.journal()
        # The stale read is the request of its problem that was sent last.
        examples = (problem.operations(self.journal) for problem in run.audit.stale_reads())
        self.stale = [operations[-1] for operations in examples if operations]
        # The last phase of an aborted run has no end, and the clients run a little longer than any last phase.
        last = [phase.end for phase in run.chaos.phases[-1:]] + [row[1] for row in self.rows[-1:]]
        self.end = max([self.began + 1, *last])

    def seconds(self, time_ns):
        return round((time_ns - self.began) / 1e9, 6)

    def operation(self, operation):
        return {
            "begin_s": self.seconds(operation.invoked),
            "end_s": self.seconds(operation.answered),
            "node": operation.node,
            "command": operation.command,
            "reply": operation.reply,
            "outcome": operation.outcome,
        }

    def problem(self, problem):
        return {"message": str(problem), "operations": list(map(self.operation, problem.operations(self.journal)))}

    def check(self, finding):
        objections, allowed = ([], []) if finding.spoiled_by else (finding.objections, finding.allowed)
        return {
            "name": finding.message,
            "passed": None if finding.spoiled_by else finding.is_passed(),
            "not_checked_because": finding.spoiled_by,
            "checked": 0 if finding.spoiled_by else finding.looked,
            "violations_count": len(objections),
            "violations": list(map(self.problem, objections[:VIOLATIONS_MAX])),
            "allowed_count": len(allowed),
            "allowed": list(map(self.problem, allowed[:ALLOWED_MAX])),
        }

    def node_in_phase(self, index, begin, end, counted_until):
        rows = [row for row in answered_between(self.rows, begin, end) if row[2] == index]
        siblings = [count for when, node, count in self.run.load.siblings if node == index and begin < when <= end]
        return {
            **requests_of(rows),
            "longest_stall_ms": round(longest_stall_ms(rows, begin, end)),
            "stale_reads": sum(read.node == self.names[index] and begin < read.answered <= end for read in self.stale),
            "reads_with_siblings": sum(count > 1 for count in siblings),
            "siblings_max": max(siblings, default=0),
            **counts_between(self.run.counters.samples[index], begin, counted_until),
        }

    def phases(self):
        """Yield each phase. The last one also gets the repairs that the nodes made while the audit waited for them."""
        phases = self.run.chaos.phases
        for phase, following, (lines, is_whole) in zip(phases, [*phases[1:], None], self.run.outputs):
            end = following.begin if following else self.end
            counted_until = end if following else self.run.audit.converged or self.run.ended
            nodes = {
                name: self.node_in_phase(index, phase.begin, end, counted_until)
                for index, name in enumerate(self.names)
            }
            total = requests_of(answered_between(self.rows, phase.begin, end))
            for name in (*FIELDS, "stale_reads", "reads_with_siblings"):
                total[name] = sum(node[name] for node in nodes.values())
            total["siblings_max"] = max(node["siblings_max"] for node in nodes.values())
            yield {
                "name": phase.description,
                "kind": phase_kind(phase),
                "begin_s": self.seconds(phase.begin),
                "end_s": self.seconds(end),
                "total": total,
                "nodes": nodes,
                "application": self.traffic(phase.begin, end if following else math.inf),
                "output": lines,
                "is_output_whole": is_whole,
            }

    def traffic(self, begin, end):
        return self.run.traffic and self.run.traffic.between(begin, end)

    def series(self):
        """Return the requests of each node in equal intervals, by the time of their replies."""
        interval = math.ceil((self.end - self.began) / INTERVALS_MAX / INTERVAL_NS_MIN) * INTERVAL_NS_MIN
        size = (self.end - self.began) // interval + 1
        groups = {name: [[] for _ in range(size)] for name in self.names}
        for row in self.rows:
            groups[self.names[row[2]]][(row[1] - self.began) // interval].append(row)
        nodes = {name: [requests_of(rows) | {"stale_reads": 0} for rows in groups[name]] for name in self.names}
        for read in self.stale:
            if read.answered <= self.end:
                nodes[read.node][(read.answered - self.began) // interval]["stale_reads"] += 1
        begins = range(self.began, self.began + size * interval, interval)
        application = self.run.traffic and [self.traffic(begin, begin + interval) for begin in begins]
        return {"interval_s": interval / 1e9, "nodes": nodes, "application": application}

    def all(self):
        run, consistency = self.run, self.run.chaos.consistency
        verdict, summary = verdict_of(run)
        return {
            "format": FORMAT,
            "verdict": verdict,
            "summary": summary,
            "failure": run.failure,
            "script": run.script.name,
            "description": run.script.description,
            "cluster": run.how,
            "seed": run.seed,
            "replay": run.again,
            "started": datetime.datetime.fromtimestamp(run.started, datetime.timezone.utc).isoformat("T", "seconds"),
            "duration_s": self.seconds(self.end),
            "consistency": consistency._asdict() | {"text": str(consistency), "rule": consistency.rule()},
            "nodes": self.names,
            "total": requests_of(self.rows) | {"stale_reads": len(run.audit.stale_reads())},
            "healed_s": round(run.chaos.healed_s, 3),
            "converged_s": round(run.audit.converged_s, 3),
            "checks": list(map(self.check, run.audit.findings)),
            "application": list(run.application),
            "application_total": run.traffic and run.traffic.between() | {"examples": run.traffic.examples},
            "phases": list(self.phases()),
            "events": [{"time_s": self.seconds(when), "text": text} for when, text in run.chaos.events],
            "series": self.series(),
        }
