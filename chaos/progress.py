"""Prints each step of a run when it begins, and its counts while it lasts."""

import contextlib
import time

from chaos.client import OK
from chaos.finding import printable
from chaos.traffic import summary_of

INTERVAL_NS = 1_700_000_000  # It divides no usual wait, whose end has its own line.
LONG_PHASE_PARTS = 10  # In a long phase, the interval grows to this part of the time so far.


class Progress:
    """Chaos calls the methods on_X. The counts on each line are those since the phase began."""

    def __init__(self, chaos):
        self.chaos = chaos
        self.printed = chaos.began

    def print(self, text):
        self.printed = time.monotonic_ns()
        with contextlib.suppress(OSError):  # Without a terminal, the faults must still be removed.
            print(printable(f"{(self.printed - self.chaos.began) / 1e9:8.1f} s  {text}"), flush=True)

    def on_phase(self, description, steps):
        """Call before the phase is appended."""
        self.print_counts()
        self.print(f"{len(self.chaos.phases) + 1}. {', '.join([description, *(step.text for step in steps)])}")

    def on_wait(self):
        if self.chaos.phases:
            now = time.monotonic_ns()
            if now - self.printed > max(INTERVAL_NS, (now - self.chaos.phases[-1].begin) // LONG_PHASE_PARTS):
                self.print_counts()

    def on_end(self):
        self.print_counts()
        self.print(
            "The script is over. The checks follow"
            + " when the application has ended" * bool(self.chaos.application.command)
            + "."
        )

    def print_counts(self):
        chaos = self.chaos
        if not chaos.phases:
            return
        begin = chaos.phases[-1].begin
        rows = chaos.load.rows(begin)
        parts = []
        for index in chaos.everyone:
            successes = [row[4] == OK for row in rows if row[2] == index]
            failed = successes.count(False)
            parts.append(f"{chaos.name(index)} {successes.count(True)} ok" + f", {failed} failed" * bool(failed))
        if chaos.gateway.is_counting:
            parts.append(f"application {summary_of(chaos.gateway.collect().between(begin))}")
        self.print(f"     {' | '.join(parts)}")
