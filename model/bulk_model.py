#!/usr/bin/env python3
"""Exhaustive model of bulk writes: a write without a query phase that is still ordered like a SET.

The keys of a batch are independent, so the model has one key. A replica scans its record, and later applies the
bulk write to what it has scanned:
  1. It scans again if the key has changed meanwhile (mutant overwrites_live_write).
  2. It acknowledges only if no version outranks the bulk write (acks_outranked).
  3. The write succeeds with max(R, W) acknowledgements (needs_only_w).

There are three replicas, one bulk write, and one SET (quorum_model.py), which queries R replicas and is then stored
on W. Each write may begin at any time, reaches the replicas in any order, and may never reach some of them. The
clocks are arbitrary: either write has the higher timestamp, unless the SET's query has seen the bulk write.

Checked: a replica holds the highest write of its version vector, and a write that has succeeded outranks every write
that had succeeded before it began.

Usage: bulk_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys

import states

MUTANTS = ("overwrites_live_write", "acks_outranked", "needs_only_w")
REPLICAS = range(3)
QUORUMS = ((2, 2), (3, 1), (1, 3))  # (R, W)
BULK = 2  # The timestamp of the bulk write. That of the SET is 1 or 3.

# `scanned` is None without a valid scan. `first` is the write that had succeeded when the other began, or None.
Replica = collections.namedtuple("Replica", "record vector scanned")
State = collections.namedtuple("State", "r w replicas has_begun acks set_timestamp first")


def with_replica(state, index, replica):
    return state._replace(replicas=state.replicas[:index] + (replica,) + state.replicas[index + 1 :])


def bulk_has_succeeded(state, mutant):
    return state.acks >= (state.w if mutant == "needs_only_w" else max(state.r, state.w))


def set_has_succeeded(state):
    return sum(state.set_timestamp in replica.vector for replica in state.replicas) >= state.w


def after(state, mutant):
    if not state.has_begun:
        yield state._replace(has_begun=True, first="set" if set_has_succeeded(state) else state.first)
    if state.set_timestamp is None:
        for queried in itertools.combinations(state.replicas, state.r):
            for timestamp in (3,) if any(replica.record == BULK for replica in queried) else (1, 3):
                yield state._replace(
                    set_timestamp=timestamp, first="bulk" if bulk_has_succeeded(state, mutant) else None
                )
    for index, replica in enumerate(state.replicas):
        if state.set_timestamp is not None and state.set_timestamp not in replica.vector:
            scanned = replica.scanned if mutant == "overwrites_live_write" else None
            yield with_replica(
                state,
                index,
                Replica(max(replica.record, state.set_timestamp), replica.vector | {state.set_timestamp}, scanned),
            )
        if state.has_begun and BULK not in replica.vector and replica.scanned is None:
            yield with_replica(state, index, replica._replace(scanned=replica.record))
        elif state.has_begun and BULK not in replica.vector:
            record = max(replica.scanned, BULK)
            yield with_replica(state, index, Replica(record, replica.vector | {BULK}, None))._replace(
                acks=state.acks + (record == BULK or mutant == "acks_outranked")
            )


def violation_in(state, mutant):
    if any(replica.record != max(replica.vector, default=0) for replica in state.replicas):
        return "a replica has lost a write that its version vector claims"
    if state.first == "set" and bulk_has_succeeded(state, mutant) and state.set_timestamp > BULK:
        return "an earlier SET outranks a bulk write that has succeeded"
    if state.first == "bulk" and state.set_timestamp < BULK:
        return "an earlier bulk write outranks a SET"
    return None


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    empty = tuple(Replica(0, frozenset(), None) for _ in REPLICAS)
    todo = [State(r, w, empty, False, 0, None, None) for r, w in QUORUMS]
    seen = set(todo)
    while todo:
        state = todo.pop()
        if violation := violation_in(state, mutant):
            return len(seen), violation
        fresh = set(after(state, mutant)) - seen
        seen |= fresh
        todo += fresh
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "bulk writes are ordered with other writes, and lose none"))
