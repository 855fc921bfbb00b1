#!/usr/bin/env python3
"""Exhaustive model of the change stream: a consumer that has caught up has the state of the cluster.

One partition has one key and three replicas. A write, which is a SET or a flush, begins at one replica, and reaches the
others later, with or without its log entry. Any log entry can be lost. A consumer gets a batch and applies it, and
its acknowledgement arrives at any later time, or never. The rules, with the mutant that removes each:
  1. If a replica's log lacks a dot that the cursor lacks, the partition is sent whole (gap_ignored).
  2. A key is read with a majority that includes the replica whose log names it (read_elsewhere), and the read writes
     the state back (no_write_back).
  3. A listing uses one replica's records, and the cursor gives up the dots that this replica lacks (listed_anywhere).
  4. A listing waits until a majority has the replica's flushes (lone_flush_listed).
  5. A flush in the log resets the database (flush_ignored).
  6. A reset is stored before it is sent (reset_not_stored), and is sent without keys (reset_with_keys).
  7. The dot set for a listing is stored before any key is sent (vector_with_keys, shrinks_with_keys).
  8. Of two stored cursors, the one with the higher sequence counts (last_cursor_wins). A cursor that begins a reset
     has a higher sequence than any other that follows the same one (reset_ties).

Checked: whenever a majority has nothing that the cursor lacks, the consumer's copy is at least as new as the writes that
all of them have. The copy is never a state that only a minority has reached.

Usage: changes_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys

import states

MUTANTS = (
    "gap_ignored",
    "read_elsewhere",
    "no_write_back",
    "listed_anywhere",
    "lone_flush_listed",
    "flush_ignored",
    "reset_not_stored",
    "reset_with_keys",
    "vector_with_keys",
    "last_cursor_wins",
    "reset_ties",
    "shrinks_with_keys",
)
NONE = frozenset()

# Write i has the dot i and outranks the earlier ones. newest: the write that the record shows, or 0.
Replica = collections.namedtuple("Replica", "vector log newest")
Cursor = collections.namedtuple("Cursor", "sequence phase dots")
# `copy` is the SET that the consumer has received, or 0. `late` holds the cursors whose writes are still in flight.
State = collections.namedtuple("State", "script written replicas cursor copy late")
SCRIPTS = (("set", "set"), ("set", "flush"), ("flush", "set"))
LATE_MAX = 1


def value(s, write):
    return write if write and s.script[write - 1] == "set" else 0


def with_replica(s, i, replica):
    return s._replace(replicas=s.replicas[:i] + (replica,) + s.replicas[i + 1 :])


def cluster_steps(s):
    for i, replica in enumerate(s.replicas):
        for dot in range(1, min(s.written + 1, len(s.script)) + 1):
            if dot not in replica.vector:
                applied = Replica(replica.vector | {dot}, replica.log | {dot}, max(replica.newest, dot))
                yield with_replica(s, i, applied)._replace(written=max(s.written, dot))
        if replica.log:
            yield with_replica(s, i, replica._replace(log=NONE))


def reads(s, i, mutant):
    """Yield the states after a read of the key for replica i, with the result as the consumer's copy."""
    for pair in itertools.combinations(range(3), 2):
        if i in pair or mutant == "read_elsewhere":
            newest, after = max(s.replicas[j].newest for j in pair), s
            for j in pair if mutant != "no_write_back" else ():
                after = with_replica(after, j, after.replicas[j]._replace(newest=newest))
            yield after._replace(copy=value(s, newest))


def send(s, phase, dots, mutant):
    """Yield the states in which the next cursor is stored now, later or never."""
    skips = s.cursor.phase == "following" and phase != "following" and mutant != "reset_ties"
    cursor = Cursor(s.cursor.sequence + (2 if skips else 1), phase, dots)
    yield s
    yield s._replace(cursor=cursor)
    if len(s.late) < LATE_MAX:
        yield s._replace(late=s.late | {cursor})


def follow(s, i, mutant):
    replica, dots = s.replicas[i], s.cursor.dots
    entries = replica.log - dots
    if not replica.vector <= dots | entries and mutant != "gap_ignored":
        yield from send(s._replace(copy=0) if mutant == "reset_not_stored" else s, "starting", NONE, mutant)
    elif not replica.vector <= dots:
        flushes = any(not value(s, dot) for dot in entries) and mutant != "flush_ignored"
        for after in reads(s, i, mutant) if any(value(s, dot) for dot in entries) else [s]:
            yield from send(after, "resetting" if flushes else "following", dots | replica.vector, mutant)


def listing(s, i, mutant):
    replica = s.replicas[i]
    flushes = {dot for dot in replica.vector if not value(s, dot)}
    if mutant != "lone_flush_listed" and any(sum(dot in r.vector for r in s.replicas) < 2 for dot in flushes):
        return
    dots = replica.vector if mutant == "vector_with_keys" else s.cursor.dots
    if not dots <= replica.vector and mutant not in ("listed_anywhere", "shrinks_with_keys"):
        yield from send(s, "listing", dots & replica.vector, mutant)
        return
    dots = dots & replica.vector if mutant == "shrinks_with_keys" else dots
    # A flush has removed the older records. The listing leaves out a key that the read finds absent.
    for after in reads(s, i, mutant) if replica.newest > max(flushes, default=0) else [s]:
        yield from send(after._replace(copy=after.copy or s.copy), "following", dots, mutant)


def consumer_steps(s, mutant):
    for cursor in s.late:
        wins = cursor.sequence >= s.cursor.sequence or mutant == "last_cursor_wins"
        yield s._replace(cursor=cursor if wins else s.cursor, late=s.late - {cursor})
    if s.cursor.phase == "resetting" and mutant != "reset_with_keys":
        yield from send(s._replace(copy=0), "listing", s.cursor.dots, mutant)
        return
    for i in range(3):
        if s.cursor.phase == "following":
            yield from follow(s, i, mutant)
        elif s.cursor.phase == "starting":
            yield from send(s, "resetting", s.replicas[i].vector, mutant)
        else:
            yield from listing(s._replace(copy=0) if s.cursor.phase == "resetting" else s, i, mutant)


def violation(s):
    if s.copy and sum(replica.newest >= s.copy for replica in s.replicas) < 2:
        return "the consumer has a value that a later read may miss"
    if s.cursor.phase != "following":
        return None
    for pair in itertools.combinations(s.replicas, 2):
        if all(replica.vector <= s.cursor.dots for replica in pair):
            oldest = min(max(replica.vector, default=0) for replica in pair)
            newest = sorted(replica.newest for replica in s.replicas)[1]
            if s.copy not in {value(s, write) for write in range(oldest, newest + 1)}:
                return "the consumer has caught up, and its copy is wrong"
    return None


def run(mutant=None):
    """Return the number of states, and the violation or None."""
    todo = [
        State(script, 0, (Replica(NONE, NONE, 0),) * 3, Cursor(0, "following", NONE), 0, NONE) for script in SCRIPTS
    ]
    seen = set(todo)
    while todo:
        state = todo.pop()
        if violation(state):
            return len(seen), "%s: %s" % (violation(state), state)
        for to in itertools.chain(cluster_steps(state), consumer_steps(state, mutant)):
            to = normalize(to, mutant)
            if to not in seen:
                seen.add(to)
                todo.append(to)
    return len(seen), None


def normalize(s, mutant):
    """The replicas are alike, and only the order of sequences matters."""
    replicas = tuple(sorted(s.replicas, key=lambda r: (sorted(r.vector), sorted(r.log), r.newest)))
    late = frozenset(
        cursor._replace(sequence=max(cursor.sequence - s.cursor.sequence, -1))
        for cursor in s.late
        if cursor.sequence >= s.cursor.sequence or mutant == "last_cursor_wins"
    )
    return s._replace(replicas=replicas, cursor=s.cursor._replace(sequence=0), late=late)


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no change is missed"))
