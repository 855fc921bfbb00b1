#!/usr/bin/env python3
"""Exhaustive model of a join that begins with a fill, beside one write.

A partition moves from n1, n2 and n3 to n2, n3 and n4, with W = 2. n4 first copies the snapshot of one source as files, and
stores no write meanwhile. It still counts toward the quorum of the new replicas, so that the move costs no availability.
  1. n4 loads files only after it has durably recorded the fill (mutant loads_unrecorded). A start that finds the record
     drops them (start_keeps_files).
  2. The fill ends with one commit that adds the source's dots, if the loaded records have the source's checksum
     (trusts_disk).
  3. The join then reads two old replicas as usual. The source of the fill is no exception (fill_counts_as_source). A source
     counts once n4 has pulled the dots that it has listed (listed_dots_ignored).
  4. During the fill, n4 refuses a plain write. The coordinator asks again once the old replicas have their quorum, and
     counts a second refusal. It does not count the first (first_refusal_counts), and it does not give up (never_asks_again).
  5. During the fill, n4 votes for a transaction without looking at its record, and takes the lock. The join reads no source
     while such a lock is held (join_ignores_locks). The transaction here only changes a TTL, so a replica that lacks the
     value cannot store it.

Messages take any time. n4 can lose power during its fill, and the disk of its source can lose the write unnoticed.

Checked: n4 never serves with files that its dots do not describe. Once the write has succeeded and n4 has joined, two of
the new replicas have the write, or a lock from which they will get it. The write can succeed during the fill without n3.

Usage: fill_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "loads_unrecorded",
    "start_keeps_files",
    "trusts_disk",
    "fill_counts_as_source",
    "listed_dots_ignored",
    "first_refusal_counts",
    "never_asks_again",
    "join_ignores_locks",
)
OLD, NEW, JOINER, W = frozenset({1, 2, 3}), frozenset({2, 3, 4}), 4, 2
NOBODY = frozenset()

# `sent` has the messages in flight, as pairs of a replica and a kind. `stored`, `locks` and `counted` are sets of replicas.
# `refused` is true while the coordinator has yet to ask n4 again.
Write = collections.namedtuple("Write", "is_transaction sent stored locks counted refused has_succeeded")
# `snapshot` is None, or the source, whether its dots have the write, and whether its records do. `files` is None, or whether
# the loaded records have the write. `listed` is None, or a source and whether the dots that it has listed have the write.
Joiner = collections.namedtuple(
    "Joiner", "is_filling is_recorded snapshot files has_dot has_value is_unchecked listed merged"
)
EMPTY = Joiner(True, False, None, None, False, False, False, None, NOBODY)


def has_quorum(counted, replicas):
    return len(counted & replicas) >= W


def store(write, joiner, replica):
    if replica == JOINER:
        joiner = joiner._replace(has_dot=True)
    return write._replace(stored=write.stored | {replica}), joiner


def count(write, replica):
    return write._replace(counted=write.counted | {replica})


def deliver(write, joiner, replica, kind, mutant):
    """Return the state after a replica has handled a message, and the coordinator its response."""
    is_filling = replica == JOINER and joiner.is_filling
    lacks_value = replica == JOINER and not joiner.has_value
    if kind == "prepare":
        if lacks_value and not is_filling:
            return write, joiner
        return count(write._replace(locks=write.locks | {replica}), replica), joiner._replace(
            is_unchecked=joiner.is_unchecked or is_filling
        )
    if kind == "apply":
        write = write._replace(locks=write.locks - {replica})
        return (write, joiner) if lacks_value else store(write, joiner, replica)
    if not is_filling:
        return store(count(write, replica), joiner, replica)
    if kind == "again" or mutant == "first_refusal_counts":
        return count(write, replica), joiner
    return write._replace(refused=True), joiner


def write_steps(write, joiner, mutant):
    for message in write.sent:
        yield deliver(write._replace(sent=write.sent - {message}), joiner, *message, mutant)
    if write.has_succeeded or not has_quorum(write.counted, OLD):
        return
    if has_quorum(write.counted, NEW):
        applies = frozenset((replica, "apply") for replica in write.locks)
        yield write._replace(has_succeeded=True, sent=applies), joiner
    elif write.refused and mutant != "never_asks_again":
        yield write._replace(refused=False, sent=write.sent | {(JOINER, "again")}), joiner


def fill_steps(write, joiner, mutant):
    if not joiner.is_recorded:
        yield write, joiner._replace(is_recorded=True)
    if joiner.snapshot is None:
        for source in OLD:
            has_write = source in write.stored
            yield write, joiner._replace(snapshot=(source, has_write, has_write))
            yield write, joiner._replace(snapshot=(source, has_write, False))
        return
    source, has_dot, has_record = joiner.snapshot
    if joiner.files is None and (joiner.is_recorded or mutant == "loads_unrecorded"):
        yield write, joiner._replace(files=has_record)
    if joiner.files is not None and (joiner.files == has_dot or mutant == "trusts_disk"):
        merged = frozenset({source}) if mutant == "fill_counts_as_source" else NOBODY
        filled = write._replace(stored=write.stored | {JOINER}) if joiner.files else write
        yield filled, joiner._replace(is_filling=False, snapshot=None, files=None, has_dot=has_dot, merged=merged)
    # After a power failure or a doubt, the vnode begins again, or goes over to the merge.
    keeps_files = not joiner.is_recorded or mutant == "start_keeps_files"
    dropped = EMPTY._replace(files=joiner.files if keeps_files else None, is_unchecked=joiner.is_unchecked)
    yield write, dropped
    yield write, dropped._replace(is_filling=False)


def join_steps(write, joiner, mutant):
    if joiner.listed is not None:
        source, has_dot = joiner.listed
        if has_dot and not joiner.has_dot:
            yield store(write, joiner, JOINER)  # A pull, or the merge.
        if joiner.has_dot or not has_dot or mutant == "listed_dots_ignored":
            yield write, joiner._replace(listed=None, merged=joiner.merged | {source}, has_value=True)
    elif not (joiner.is_unchecked and JOINER in write.locks) or mutant == "join_ignores_locks":
        for source in OLD - joiner.merged - write.locks:  # A source waits for its own locks.
            yield write, joiner._replace(listed=(source, source in write.stored))


def after(state, mutant):
    write, joiner = state
    yield from write_steps(write, joiner, mutant)
    if joiner.is_filling:
        yield from fill_steps(write, joiner, mutant)
    elif len(joiner.merged) < len(OLD) - W + 1:
        yield from join_steps(write, joiner, mutant)


def violation_in(state):
    write, joiner = state
    if not joiner.is_filling and joiner.files is not None:
        return "a vnode serves with the files of an unfinished fill"
    if joiner.has_dot and JOINER not in write.stored:
        return "a vnode has the dot of a write that it lacks"
    has_joined = len(joiner.merged) > len(OLD) - W
    if write.has_succeeded and has_joined and not has_quorum(write.stored | write.locks, NEW):
        return "a write has succeeded, and a quorum of the new replicas can miss it"
    return None


def explore(is_transaction, mutant):
    """Return all states, and the first violation or None."""
    sent = frozenset((replica, "prepare" if is_transaction else "write") for replica in OLD | NEW)
    todo = [(Write(is_transaction, sent, NOBODY, NOBODY, NOBODY, False, False), EMPTY)]
    seen = set(todo)
    while todo:
        state = todo.pop()
        if violation := violation_in(state):
            return seen, violation
        fresh = set(after(state, mutant)) - seen
        seen |= fresh
        todo += fresh
    if not any(write.has_succeeded and joiner.is_filling and 3 not in write.counted for write, joiner in seen):
        return seen, "a write cannot succeed during the fill while one replica is down"
    return seen, None


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    total = 0
    for is_transaction in (False, True):
        seen, violation = explore(is_transaction, mutant)
        total += len(seen)
        if violation:
            return total, violation
    return total, None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "a fill loses no write, and needs no further replica"))
