"""Finds the lost and the revived values in the history of a key that has had both causal and ordinary commands.

The rules are those of docs/concepts/causal-writes.md:

* A causal write removes exactly the values that its context has seen.
* A plain write, which is a SET, a DEL, a flush or a RENAME to the key, removes everything older.
* A RENAME takes one value away from its source. It must not drop a sibling.
* A change of the TTL removes nothing and brings back nothing.

A value is *lost* if it was acknowledged, a later read misses it, and no write can have removed it. It is *revived* if a
read shows it although an acknowledged write must have removed it. Between the two, either result is correct.
"""

import dataclasses
import math
from collections.abc import Iterator

from chaos.client import OK, UNCERTAIN
from chaos.finding import Problem, Stale

CAUSAL, PLAIN, MOVE, TOUCH = "causal", "plain", "move", "touch"
ANY = "?"  # The value that an uncertain RENAME may have written.
EXPIRY_SLACK_NS = 2_000_000_000  # Guarantee 5 allows a restarted node to show an expired key for a second.


@dataclasses.dataclass(frozen=True)
class Write:
    """A command that may have changed one key. The times are monotonic nanoseconds."""

    kind: str
    invoked: int
    answered: int
    outcome: str = OK
    value: str | None = None  # The value that it stores. For a MOVE, the one that it takes away.
    seen: frozenset[str] = frozenset()  # The values that the context of a causal write covers.
    ttl_ns: float = math.inf  # Of a value that expires during the run.
    is_copy: bool = False  # A RENAME has brought the value, whose TTL may have been extended before.

    @property
    def ended(self) -> float:
        """The time by which it has taken effect. An uncertain write can do so at any later time."""
        return self.answered if self.outcome == OK else math.inf

    def stores(self, value: str) -> bool:
        return self.kind in (CAUSAL, PLAIN) and self.value in (value, ANY)


@dataclasses.dataclass(frozen=True)
class Read:
    invoked: int
    answered: int
    values: frozenset[str]
    is_fresh: bool = True  # Its quorum must reflect every write that was acknowledged before it.
    is_whole: bool = True  # It shows all siblings.


class History:
    """The writes and reads of one key. Two writes within `slack_ns` may have timestamps in the opposite order.

    It is 0 if every write has a majority of the replicas."""

    def __init__(self, writes: list[Write], reads: list[Read], slack_ns: float = 0, clocks_ns: float = 0) -> None:
        self.writes = [write for write in writes if write.outcome in (OK, UNCERTAIN)]
        self.reads = sorted(reads, key=lambda read: read.invoked)
        self.slack_ns = slack_ns + clocks_ns
        self.has_majorities = slack_ns == 0
        self.clocks_ns = clocks_ns  # The largest difference between two wall clocks.

    def revived(self) -> Iterator[Problem]:
        """Yield a Problem for the first read of each value that cannot be there."""
        reported: set[str] = set()
        for read in self.reads:
            for value in sorted(read.values - reported):
                if problem := self.objection_to(value, read):
                    reported.add(value)
                    yield problem

    def objection_to(self, value: str, read: Read) -> Problem | None:
        sources = [write for write in self.writes if write.stores(value) and write.invoked < read.answered]
        if not sources:
            return Problem(f"shows {value}, which was refused or had not been written", read.invoked)
        if not read.is_fresh:
            return None
        # RENAME can bring a value to a key again. A context or a read then does not tell which of them it has seen.
        ends = [self.end_of(source, read, is_only=len(sources) == 1) for source in sources]
        return ends[-1].about(f"shows {value} again,", read.invoked) if all(ends) and ends[-1] else None

    def end_of(self, source: Write, read: Read, is_only: bool) -> Stale | None:
        """Describe what must have removed the value of `source` before `read`, or return None."""
        stored = source.ended
        if is_only:
            stored = min([stored, *(one.answered for one in self.reads if source.value in one.values)])
        for write in self.writes:
            if write is source or write.ended >= read.invoked:
                continue
            if write.kind == PLAIN and stored + self.slack_ns < write.invoked:
                return Stale("although a later plain write was acknowledged", source.invoked, write.invoked)
            if is_only and write.kind == CAUSAL and source.value in write.seen:
                return Stale("although a causal write has replaced it", source.invoked, write.invoked)
            if is_only and write.kind == MOVE and write.value == source.value:
                return Stale("although RENAME has taken it away", source.invoked, write.invoked)
        expired = stored + source.ttl_ns + self.clocks_ns + EXPIRY_SLACK_NS
        is_extended = any(
            write.kind == TOUCH and source.invoked < write.ended and write.invoked < expired for write in self.writes
        )
        if expired < read.invoked and not is_extended and not source.is_copy:
            return Stale("although it has expired", source.invoked)
        return None

    def lost(self) -> Iterator[Problem]:
        """Yield a Problem for each acknowledged value that a read has missed while nothing can have removed it."""
        reads = [read for read in self.reads if read.is_fresh and read.is_whole]
        for source in self.acknowledged():
            missing = [read for read in reads if source.answered < read.invoked and source.value not in read.values]
            if read := next((read for read in missing if not self.may_be_gone(source, read)), None):
                between = [one.invoked for one in self.writes if source.invoked < one.invoked < read.answered]
                yield Stale(
                    f"has lost {source.value}, which no write has replaced", source.invoked, *between[:6], read.invoked
                )

    def acknowledged(self) -> list[Write]:
        """Return the acknowledged writes that have stored a known value."""
        return [one for one in self.writes if one.outcome == OK and one.value and one.stores(one.value)]

    def may_be_gone(self, source: Write, read: Read) -> bool:
        # Excuse: The workload `mixed` does not look for the loss of a value that was written with a short TTL.
        if source.ttl_ns < math.inf:
            return True
        return any(
            self.may_remove(write, source)
            for write in self.writes
            if write is not source and write.invoked < read.answered
        )

    def may_remove(self, write: Write, source: Write) -> bool:
        if write.kind == CAUSAL:
            return source.value in write.seen
        if write.kind == MOVE and write.value not in (source.value, ANY) and source.answered < write.invoked:
            return False  # It has found the value as a sibling, and had to refuse.
        # With majorities, a causal write outranks the writes that were acknowledged before it, whatever the clocks say.
        slack_ns = 0 if source.kind == CAUSAL and self.has_majorities else self.slack_ns
        return write.kind != TOUCH and source.invoked <= write.ended + slack_ns
