"""The result of one check of a run."""

import textwrap

SHOWN_MAX = 5  # Violations of one check in the terminal.
ALLOWED_SHOWN_MAX = 1
BAR_WIDTH = 24
# The subjects of checks: what the tool's keys hold, whether its requests are served, and the state of the replicas.
DATA, SERVICE, REPLICAS = "data", "service", "replicas"


class Problem(str):
    """The description of a violation. `times` identifies the requests that contradict each other (see Load.journal)."""

    def __new__(cls, message, *times):
        problem = super().__new__(cls, message)
        problem.times = tuple(time for time in times if time is not None)
        return problem

    def about(self, subject, *times):
        """Return a problem of the same kind that begins with `subject` and also names the requests at `times`."""
        return type(self)(f"{subject} {self}", *self.times, *times)

    def operations(self, journal):
        """Return the requests that contradict each other, in the order in which they were sent."""
        return sorted({journal[time] for time in self.times if time in journal})


class Stale(Problem):
    """A reply that misses an earlier write, but is otherwise possible. Only `linearizable` consistency forbids it."""


def printable(text):
    """Replace the characters that a terminal would obey, other than line feeds, by their escape sequences."""
    return "".join(letter if letter.isprintable() or letter == "\n" else repr(letter)[1:-1] for letter in text)


def timeline_lines(operations, began):
    """Yield one line per request: its start in seconds after `began`, its duration, its node, a bar and its text."""
    first = min(operation.invoked for operation in operations)
    span = max(operation.answered for operation in operations) - first + 1
    for operation in operations:
        left = (operation.invoked - first) * BAR_WIDTH // span
        right = (operation.answered - first) * BAR_WIDTH // span
        bar = ("." * left + "#" * (right - left + 1)).ljust(BAR_WIDTH, ".")
        yield (
            f"{(operation.invoked - began) / 1e9:8.4f} s {(operation.answered - operation.invoked) / 1e6:+7.1f} ms  "
            f"{operation.node:3} {bar}  {operation.command} -> {operation.reply}"
        )


class Finding:
    """The result of one check: its description, the number of items checked, the violations, and the anomalies that
    the configured consistency allows."""

    def __init__(self, message, subject=DATA):
        self.message = message
        self.subject = subject
        self.spoiled_by = None  # The reason why this check does not count (interference.py).
        self.looked = 0
        self.objections = []
        self.allowed = []

    def object(self, message, *times):
        """Record a violation. `times` identifies its requests, unless `message` is a Problem and has its own."""
        self.objections.append(message if isinstance(message, Problem) else Problem(message, *times))

    def judge(self, problem, allows_stale):
        """Record `problem`, unless it is None. It is a violation, except for a stale read with `allows_stale`."""
        if isinstance(problem, Stale) and allows_stale:
            self.allowed.append(problem)
        elif problem is not None:
            self.object(problem)

    def is_passed(self):
        """A check passes only if it examined at least one item."""
        return self.looked > 0 and not self.objections

    def is_broken(self):
        return not self.is_passed() and not self.spoiled_by

    def lines(self, journal=None, began=0):
        """Yield the result for a terminal. With `journal` (see Load.journal), a violation also shows its requests."""
        if self.spoiled_by:
            yield f"{'?':6} {self.message}: could not be checked"
            return
        verdict = "ok" if self.is_passed() else "FAILED" if self.looked else "FAILED: nothing was checked"
        allowed = f", {len(self.allowed)} allowed" if self.allowed else ""
        yield f"{verdict:6} {self.message}: {self.looked} checked, {len(self.objections)} violations{allowed}"
        shown = [("", problem) for problem in self.objections[:SHOWN_MAX]]
        shown += [("allowed, for example: ", problem) for problem in self.allowed[:ALLOWED_SHOWN_MAX]]
        for label, problem in shown:
            yield textwrap.indent(printable(label + problem), " " * 7)
            if operations := problem.operations(journal or {}):
                yield from (" " * 9 + printable(line) for line in timeline_lines(operations, began))
