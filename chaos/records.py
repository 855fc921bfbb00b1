"""Records the replies that clients received, and decides which later results are consistent with
them.

Each `problem` method returns a Problem, or None. It is a Stale if the reply has only missed a write. The classes use no
clock and no socket, so alarms.py can test them with injected violations. A `span` is the pair of times at which a
request was sent and answered.

Registers have many writers, and their histories go to check_history, the simulator's
linearizability checker. Each set member, increment and sequence has a single writer, whose replies
determine its state.
"""

import bisect
import itertools
import threading

from chaos.client import OK, REFUSED, UNCERTAIN, UNREACHED
from chaos.finding import Problem, Stale

DONE, REFUSED_STATUS, UNKNOWN = "done", "refused", "unknown"


class Registers:
    """Keys that all clients SET, GET and DEL. Each value is a unique number.

    Clients move to a new key when a history becomes too long, or has too many uncertain writes, to
    be checked quickly. The histories of all keys are checked."""

    OPERATIONS_MAX = 2000
    UNKNOWN_MAX = 16

    def __init__(self, prefix, width):
        self.prefix = prefix
        self.lock = threading.Lock()
        self.numbers = itertools.count(1)
        self.names = itertools.count(1)
        self.histories = {}
        self.unknown = {}
        self.active = [self._fresh() for _ in range(width)]

    def _fresh(self):
        key = f"{self.prefix}register:{next(self.names)}"
        self.histories[key] = []
        self.unknown[key] = 0
        return key

    def choose(self, random):
        """Return a key for the next operation."""
        place = random.randrange(len(self.active))
        with self.lock:
            key = self.active[place]
            if len(self.histories[key]) >= self.OPERATIONS_MAX or self.unknown[key] >= self.UNKNOWN_MAX:
                key = self.active[place] = self._fresh()
        return key

    def begin(self, key, kind, value, client, now):
        """Record an operation before it is sent, and return it for end()."""
        operation = [kind, value, "-", now, 0, UNKNOWN, client]
        self.histories[key].append(operation)
        return operation

    def end(self, key, operation, outcome, result, span):
        """Record the outcome. `result` is the value that GET read (0 for nil) or the count from
        DEL."""
        operation[3] = span[0]
        if outcome == OK:
            operation[2] = result
            operation[4] = span[1]
            operation[5] = DONE
        elif outcome in (REFUSED, UNREACHED):
            operation[5] = REFUSED_STATUS
        elif operation[0] != "get":
            with self.lock:
                self.unknown[key] += 1

    def certain_keys(self):
        return [key for key, unknown in self.unknown.items() if unknown == 0]


def history_text(histories):
    """Format the histories as input for check_history."""
    lines = ["ringfort-history 1"]
    total = 0
    for key, operations in sorted(histories.items()):
        lines.append(f"key {key}")
        for operation in sorted(operations, key=lambda operation: operation[3]):
            lines.append(" ".join(map(str, operation)))
        total += len(operations)
    lines.append(f"end {len(histories)} {total}")
    return "\n".join(lines) + "\n"


class Members:
    """A set stored as one key per member. Each member is added once and deleted at most once.

    `states` maps each key to (state, reason). The state is MAYBE after an uncertain write."""

    PRESENT, ABSENT, MAYBE = "present", "absent", "maybe"

    def __init__(self, prefix, client):
        self.prefix = f"{prefix}member:{client}:"
        self.states = {}
        self.present = []  # Keys in state PRESENT.
        self.added, self.removed = {}, {}  # The span of each key's SET, and of its acknowledged DEL.

    def add_begin(self):
        key = f"{self.prefix}{len(self.states) + 1}"
        self.states[key] = (self.MAYBE, "its SET was not answered")
        return key

    def add_end(self, key, outcome, span):
        self.added[key] = span
        if outcome == OK:
            self.states[key] = (self.PRESENT, "its SET was acknowledged")
            self.present.append(key)
        elif outcome in (REFUSED, UNREACHED):
            self.states[key] = (self.ABSENT, "its SET was refused")

    def remove_begin(self, key):
        self.states[key] = (self.MAYBE, "its DEL was not answered")
        self.present.remove(key)

    def remove_end(self, key, outcome, removed, span):
        """Record the outcome of a DEL. Return a message if the reply is impossible."""
        if outcome == OK:
            self.states[key] = (self.ABSENT, "its DEL was acknowledged")
            self.removed[key] = span
            if removed != 1:
                kind = Stale if removed == 0 else Problem
                return kind(f"was counted {removed} times by its DEL, not once", self.added[key][0])
        elif outcome in (REFUSED, UNREACHED):
            self.states[key] = (self.PRESENT, "its SET was acknowledged and its DEL refused")
            self.present.append(key)
        return None

    def problem(self, key, value):
        """Return a message if `key` must not hold `value` (None for a missing key)."""
        state, why = self.states[key]
        if value is not None and value != key:
            return Problem(f"holds {value!r}, which was never written to it", self.added[key][0])
        if state == self.PRESENT and value is None:
            return Stale(f"is missing, although {why}", self.added[key][0])
        if state == self.ABSENT and value is not None:
            if key in self.removed:
                return Stale(f"exists, although {why}", self.added[key][0], self.removed[key][0])
            return Problem(f"exists, although {why}", self.added[key][0])
        return None

    def may_outrank(self, key, slack_ns):
        """Return whether the DEL of `key` followed its SET so closely that the SET may have the higher timestamp."""
        return key in self.removed and self.added[key][1] + slack_ns >= self.removed[key][0]


class Causal:
    """Grow-only sets updated by read, merge and write with a context (RF.GET, RF.SET CONTEXT).

    Each client adds unique elements. No concurrent write may be lost."""

    ELEMENTS_MAX = 120

    def __init__(self, prefix):
        self.prefix = prefix
        self.lock = threading.Lock()
        self.names = itertools.count(1)
        self.acknowledged, self.unknown, self.refused = {}, {}, {}
        self.sent = {}  # When the write of each element was sent.
        self.key = None
        self._fresh()

    def _fresh(self):
        self.key = f"{self.prefix}causal:{next(self.names)}"
        for sets in (self.acknowledged, self.unknown, self.refused):
            sets[self.key] = set()

    def choose(self):
        """Return the current key and its acknowledged elements."""
        with self.lock:
            if len(self.acknowledged[self.key]) + len(self.unknown[self.key]) >= self.ELEMENTS_MAX:
                self._fresh()
            return self.key, set(self.acknowledged[self.key])

    def begin(self, key, element):
        with self.lock:
            self.unknown[key].add(element)

    def end(self, key, element, outcome, span):
        self.sent[element] = span[0]
        if outcome == UNCERTAIN:
            return
        with self.lock:
            self.unknown[key].discard(element)
            (self.acknowledged if outcome == OK else self.refused)[key].add(element)

    def problem(self, key, elements, acknowledged_before):
        """Return a message if a read must not return `elements`, given those acknowledged before
        it."""
        with self.lock:
            unexpected = elements - self.acknowledged[key] - self.unknown[key]
            refused = unexpected & self.refused[key]
        if refused:
            return Problem(f"shows {', '.join(sorted(refused)[:5])}, which was refused", self.sent[min(refused)])
        if unexpected:
            return Problem(f"shows {', '.join(sorted(unexpected)[:5])}, which was never written")
        lost = sorted(acknowledged_before - elements)
        if lost:
            more = f" and {len(lost) - 1} more" if len(lost) > 1 else ""
            return Stale(f"lacks the acknowledged element {lost[0]}{more}", self.sent[lost[0]])
        return None


class Counter:
    """A key that all clients increment. An acknowledged increment counts exactly once, and an
    uncertain one at most once."""

    def __init__(self, key):
        self.key = key
        self.lock = threading.Lock()
        self.acknowledged = 0
        self.unknown = 0
        self.totals = [(0, None)]  # The acknowledged total after each increment, and when that increment was sent.

    def begin(self, amount):
        """Record an increment (0 for a read) before it is sent. Return the acknowledged total."""
        with self.lock:
            self.unknown += amount
            return self.acknowledged

    def end(self, amount, outcome, span):
        if outcome != UNCERTAIN:
            with self.lock:
                self.unknown -= amount
                if outcome == OK and amount > 0:
                    self.acknowledged += amount
                    self.totals.append((self.acknowledged, span[0]))

    def problem(self, number, least):
        """Return a message if `number` is below `least` or above the possible total. Call before
        end()."""
        with self.lock:
            most = self.acknowledged + self.unknown
        if number < least:
            _, sent = self.totals[bisect.bisect_right(self.totals, least, key=lambda total: total[0]) - 1]
            return Stale(f"shows {number}, but the acknowledged increments total {least}", sent)
        if number > most:
            return Problem(f"shows {number}, but the increments total at most {most}")
        return None


class Sequence:
    """A key with one writer that writes increasing numbers, to check read-your-writes and monotonic
    reads.

    An uncertain write may take effect at any later time, so reading its number is never a
    violation."""

    def __init__(self, prefix, client):
        self.key = f"{prefix}sequence:{client}"
        self.sent = 0
        self.acknowledged = 0
        self.unknown = set()
        self.refused = set()
        self.seen = set()
        self.spans = {}  # The span of the write of each number.

    def begin(self):
        self.sent += 1
        self.unknown.add(self.sent)
        return self.sent

    def end(self, number, outcome, span):
        self.spans[number] = span
        if outcome == UNCERTAIN:
            return
        self.unknown.discard(number)
        if outcome == OK:
            self.acknowledged = number
        else:
            self.refused.add(number)

    def problem(self, number, floor, promise, floor_read=None):
        """Return a message if a read must not return `number` (0 for nil).

        `floor` is the highest number read or acknowledged earlier. `promise` describes the
        violation if `number` is lower. `floor_read` is the time of the read that returned `floor`, if a read did."""
        self.seen.add(number)
        if number in self.refused:
            return Problem(f"shows {number}, which was refused", self.sent_at(number))
        if number > self.sent:
            return Problem(f"shows {number}, but only {self.sent} was written")
        if number < floor and number not in self.unknown:
            return Stale(
                f"shows {number} after {floor}: {promise}", self.sent_at(number), self.sent_at(floor), floor_read
            )
        return None

    def sent_at(self, number):
        return self.spans[number][0] if number in self.spans else None

    def may_outrank(self, number, slack_ns):
        """Return whether the last acknowledged write followed that of `number` so closely that it may have the lower
        timestamp."""
        return 0 < number < self.acknowledged and self.spans[number][1] + slack_ns >= self.sent_at(self.acknowledged)

    def late_problem(self):
        """Return a message if a number was read and its write was refused afterwards."""
        wrong = self.seen & self.refused
        if wrong:
            return Problem(f"showed {sorted(wrong)[:5]}, which were refused afterwards", self.sent_at(min(wrong)))
        return None
