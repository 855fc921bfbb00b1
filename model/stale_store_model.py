#!/usr/bin/env python3
"""Model of the rebuild of a stale store: one that returns after its node has gone on with another disk.

A tombstone is collected once its holder has every write that the other replicas have reported. A disk that was put aside reports
nothing, so a write that only it holds can outlast the tombstone of its key. An ordinary rebuild would spread that write.

Rules:
 1. A store is stale if its node has had a store epoch in which this store was not complete, before the current one.
 2. While the rebuild of a stale store merges its last source, it deletes each record with a version that no source has applied.
    Until then, the store may be needed for a write whose other replica is lost too.
 3. It then empties its version vector and merges the sources again, because a deleted version may have outranked one of theirs.

The model has one key, N = 3 and W = 2. Writes are numbered in the order of their ranks, and the last one deletes the key.
Replica 0 changes its disk once, and may get the old one back before or after the new one is rebuilt.

Checked after the old disk is rebuilt: it has no value below an acknowledged delete, and holds or outranks each acknowledged write.
The latter is also checked if the second source is gone for good, and the new disk was never rebuilt.

Usage: stale_store_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import itertools
import sys

import states

MUTANTS = ("stale_store_merged", "deletes_at_first_source", "stale_store_one_pass")
DELETE = 3
EMPTY = (0, frozenset())  # A replica: the write that it holds or 0, and its version vector.
SUBSETS = [set(each) for size in range(4) for each in itertools.combinations(range(3), size)]


def merge(own, source):
    kept = [a[0] for a, b in ((own, source), (source, own)) if a[0] == b[0] or a[0] not in b[1]]
    return max(kept, default=0), own[1] | source[1]


def rebuild(store, sources, deletes_at=None):
    store = (store[0], frozenset())
    for index, source in enumerate(sources):
        store = merge(store, source)
        if index == deletes_at and store[0] not in store[1]:
            store = (0, store[1])
    return store


def rebuild_stale(store, sources, mutant):
    store = rebuild(store, sources, {"stale_store_merged": None, "deletes_at_first_source": 0}.get(mutant, 1))
    return store if len(sources) < 2 or mutant == "stale_store_one_pass" else rebuild(store, sources)


def play(receivers, changes_before, is_rebuilt, collectors, order, mutant):
    """Return the violation of one schedule, or None."""
    replicas, acknowledged = [EMPTY] * 3, 0
    for write, reached in enumerate(receivers, 1):
        if write == changes_before:
            old, replicas[0] = replicas[0], rebuild(EMPTY, replicas[1:])
        if write >= changes_before and not is_rebuilt:
            reached = reached - {0}
        for index in reached:
            replicas[index] = merge(replicas[index], (write, frozenset([write])))
        acknowledged = write if len(reached) >= 2 else acknowledged
    if all(DELETE in vector for _, vector in replicas):
        for index in collectors:
            replicas[index] = (0, frozenset().union(*(vector for _, vector in replicas)))
    held, vector = rebuild_stale(old, [replicas[index] for index in order], mutant)
    if len(order) < 2 and is_rebuilt:
        return None
    if acknowledged == DELETE:
        return None if held in (0, DELETE) else "a deleted key has returned"
    return None if held >= acknowledged or DELETE in vector else "an acknowledged write is lost"


def run(mutant=None):
    """Play all schedules. Return their number, and the violation or None."""
    schedules = list(
        itertools.product(
            itertools.product(SUBSETS, repeat=DELETE),
            range(1, DELETE + 1),
            (False, True),
            SUBSETS,
            ((1, 2), (2, 1), (1,)),
        )
    )
    return len(schedules), next(filter(None, (play(*schedule, mutant) for schedule in schedules)), None)


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "a stale store revives nothing, and its rebuild loses nothing"))
