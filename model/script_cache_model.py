#!/usr/bin/env python3
"""Exhaustive model of a node's copy of a stored script or of the catalog of functions (redis/script/cache.h).

A transaction changes the record: it locks it on a quorum and commits, and the replicas apply that at any later time.
A quorum read is one step at any time between its start and its result. Clocks advance at the same rate.

The rules, with the mutant that removes each:
  1. A call uses the node's copy only during its lease (lease_endless), and otherwise reads a quorum.
  2. A lease counts from the start of the read (lease_from_result).
  3. A read that meets a lock waits for the change (lock_ignored).
  4. A change is acknowledged one lease after its commit (change_not_delayed).
  5. Leases grow with the cluster. A node takes a longer one only if all members know of the growth (growth_unconfirmed),
     and it had heard so before the read started (growth_during_read).

Checked: a call sees every change that was acknowledged before the call began. A node that reaches no quorum of the
record gives up this property, in order to stay available.

Usage: script_cache_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "lease_endless",
    "lease_from_result",
    "lock_ignored",
    "change_not_delayed",
    "growth_unconfirmed",
    "growth_during_read",
)
LEASE, END, CHANGES = 2, 6, 2
LONG_LEASE = 3

# Versions count the changes. copy: (version, end of the lease). call: None or (start, acknowledged then, read, lease then).
# delay is the lease as the changing node knows it, and lease is the one that the calling node takes.
State = collections.namedtuple("State", "now prepared committed applied acknowledged due copy call delay lease")


def changes(s, mutant):
    if s.prepared == s.applied == s.acknowledged < CHANGES:
        yield s._replace(prepared=s.prepared + 1)
    if s.committed < s.prepared:
        yield s._replace(committed=s.prepared, due=s.now + s.delay)
    yield s._replace(applied=s.committed)
    yield s._replace(delay=LONG_LEASE)
    yield s._replace(lease=LONG_LEASE if mutant == "growth_unconfirmed" else s.delay)
    if s.now >= s.due or mutant == "change_not_delayed":
        yield s._replace(acknowledged=s.committed)


def calls(s, mutant):
    """Yield (state, whether a call has ended with an outdated version)."""
    if s.call is None:
        version, until = s.copy
        if s.now < until or mutant == "lease_endless":
            yield s, version < s.acknowledged
        else:
            yield s._replace(call=(s.now, s.acknowledged, None, s.lease)), False
        return
    start, needed, read, lease = s.call
    if read is not None:
        until = (s.now if mutant == "lease_from_result" else start) + (
            s.lease if mutant == "growth_during_read" else lease
        )
        yield s._replace(call=None, copy=(read, until)), read < needed
    elif s.applied == s.prepared or mutant == "lock_ignored":
        yield s._replace(call=(start, needed, s.applied, lease)), False


def run(mutant=None):
    queue = collections.deque([State(0, 0, 0, 0, 0, 0, (0, 0), None, LEASE, LEASE)])
    seen = set(queue)
    while queue:
        s = queue.popleft()
        steps = [(after, False) for after in changes(s, mutant)] + list(calls(s, mutant))
        for after, is_outdated in steps + [(s._replace(now=min(s.now + 1, END)), False)]:
            if is_outdated:
                return len(seen), "a call misses an acknowledged change"
            if after not in seen:
                seen.add(after)
                queue.append(after)
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "every call sees the acknowledged changes"))
