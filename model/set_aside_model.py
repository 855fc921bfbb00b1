#!/usr/bin/env python3
"""Exhaustive model of corrupt files: setting a store aside, and rebuilding from sources that have unreadable ranges.

One partition has three replicas and two slots, each with one write that at least two replicas have acknowledged. A
replica lacks a write, can read it, or has applied it and cannot read it (an unreadable range). Any copies can have
unreadable ranges, and one disk can be lost. rebuild_lock_model.py shows that the decisions of different nodes exclude
each other, so each is one step here.

A store with an unreadable range is set aside only if:
  - no other replica is being rebuilt (mutant beside_rebuild);
  - for each of its slots, some other replica has all its dots (ignores_dots) and no unreadable range in that slot
    (trusts_peers).

A rebuild merges what each source can read, and gains the dots of a source only if it has met no unreadable range. It
does not read a slot whose digest is equal (reads_equal_slots). A source with an unreadable range counts only if the
rebuild has all its dots (unreadable_range_ignored). The rebuild ends when both sources count.

Checked:
  - No write loses its last readable copy because a store is set aside.
  - No rebuild ends without an acknowledged write.
  - While every write has a readable copy, the cluster can reach three intact ones.

Usage: set_aside_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import itertools
import sys

import states

MUTANTS = ("beside_rebuild", "ignores_dots", "trusts_peers", "reads_equal_slots", "unreadable_range_ignored")
REPLICAS, SLOTS = range(3), range(2)
LACKS, READS, UNREADABLE = "-", "r", "x"

# A replica is (its copy of each slot, its dots, the sources that count or None if it is not being rebuilt).
EMPTY = ((LACKS,) * len(SLOTS), frozenset(), frozenset())
INTACT = ((READS,) * len(SLOTS), frozenset(SLOTS), None)


def replace(items, index, item):
    return items[:index] + (item,) + items[index + 1 :]


def starts():
    columns = [
        column
        for column in itertools.product((LACKS, READS, UNREADABLE), repeat=len(REPLICAS))
        if column.count(LACKS) <= 1
    ]
    for chosen in itertools.product(columns, repeat=len(SLOTS)):
        state = tuple((copy, frozenset(s for s in SLOTS if copy[s] != LACKS), None) for copy in zip(*chosen))
        yield state
        yield replace(state, 0, EMPTY)


def may_set_aside(replica, others, mutant):
    copy, dots, _ = replica
    if UNREADABLE not in copy or (any(counted is not None for _, _, counted in others) and mutant != "beside_rebuild"):
        return False
    return all(
        any(
            (dots <= their_dots or mutant == "ignores_dots") and (theirs[s] != UNREADABLE or mutant == "trusts_peers")
            for theirs, their_dots, _ in others
        )
        for s in SLOTS
        if copy[s] != LACKS
    )


def copy_from(replica, source, index, mutant):
    """Return the rebuilding replica after one copy from `source`, whose number is `index`."""
    (copy, dots, counted), (theirs, their_dots, _) = replica, source
    has_unreadable = any(theirs[s] == UNREADABLE and (copy[s] == LACKS or mutant == "reads_equal_slots") for s in SLOTS)
    copy = tuple(READS if theirs[s] == READS else copy[s] for s in SLOTS)
    if not has_unreadable:
        dots |= their_dots
    if their_dots <= dots or mutant == "unreadable_range_ignored":
        counted |= {index}
    return copy, dots, None if len(counted) == len(REPLICAS) - 1 else counted


def after(state, mutant):
    for r, (copy, dots, counted) in enumerate(state):
        if may_set_aside(state[r], state[:r] + state[r + 1 :], mutant):
            yield replace(state, r, EMPTY)
        for o, other in enumerate(state):
            if o == r or other[2] is not None:
                continue
            if counted is not None:
                yield replace(state, r, copy_from(state[r], other, o, mutant))
                continue
            for s in SLOTS:  # Anti-entropy.
                if copy[s] == LACKS and other[0][s] == READS:
                    yield replace(state, r, (replace(copy, s, READS), dots | {s}, None))


def readable(state, slot):
    return sum(copy[slot] == READS for copy, _, _ in state)


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    before = {state: [] for state in starts()}
    todo = list(before)
    while todo:
        state = todo.pop()
        for to in after(state, mutant):
            if any(readable(state, s) > 0 and readable(to, s) == 0 for s in SLOTS):
                return len(before), "the last readable copy of a write is set aside"
            if any(old[2] is not None and new[2] is None and LACKS in new[0] for old, new in zip(state, to)):
                return len(before), "a rebuild ends without an acknowledged write"
            if to not in before:
                before[to] = []
                todo.append(to)
            before[to].append(state)
    todo = [(INTACT,) * len(REPLICAS)]
    can_heal = set(todo)
    while todo:
        found = set(before[todo.pop()]) - can_heal
        can_heal |= found
        todo += found
    is_stuck = any(state not in can_heal and all(readable(state, s) >= 1 for s in SLOTS) for state in before)
    return len(before), "the cluster cannot heal" if is_stuck else None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "nothing readable is given up, and the cluster can heal"))
