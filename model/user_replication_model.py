#!/usr/bin/env python3
"""Exhaustive model of the replication of users (node/cluster/user_replication.h, redis/command/admin/users.c).

A catalog is the sequence of changes that it contains. Clients send two changes through any members, and repeat them.
Members restart at any time, and one member at a time can lose its disk. Any member may be unreachable for any time.
The model takes transactions as atomic, and reads the reports of several members in one step.

The rules, with the mutant that removes each:
  1. A transaction applies a change to the newer of the record and the member's copy (record_ignored).
  2. A member adopts only a newer catalog (older_adopted).
  3. The client gets a definite reply when a majority (half_acknowledges) has the catalog on disk (unsynced_counts).
  4. Rule 3 also holds for the error that says that a repeated change is already applied (error_not_shared).
     The code skips this wait if the member's own copy has the change, because the member is already sending that copy.
  5. A starting member serves when it is connected to half of the members (starts_in_minority), none of which is ahead
     (ahead_ignored).
  6. A member that has lost its disk does not count toward that half until it is rebuilt (rebuilding_counts). The model
     assumes that a rebuild connects the member to half of the members.
  7. With counts per region, members have weights, none more than half of the total. Rules 3 and 5 use the same weights
     (start_unweighted).

Checked: a member that may begin to serve has every change that got a definite reply. A region that is cut off and has
regional databases gives up rule 5, and so this property, in order to stay available.

Usage: user_replication_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "record_ignored",
    "older_adopted",
    "half_acknowledges",
    "unsynced_counts",
    "error_not_shared",
    "starts_in_minority",
    "ahead_ignored",
    "rebuilding_counts",
    "start_unweighted",
)
CHANGES = "ab"
WEIGHTS = ((1, 1), (1, 1, 1), (1, 1, 1, 1), (1, 1, 1, 3))

# waiting: "" or the change whose reply waits for a majority. shared: the catalog that this majority must store.
Member = collections.namedtuple("Member", "weight disk memory rebuilding waiting shared")
State = collections.namedtuple("State", "record answered members")  # The members are sorted, as they are symmetric.
EMPTY = Member(1, "", "", False, "", "")


def version(catalog):
    return len(catalog), catalog


def may_serve(s, member, mutant):
    """Return whether some set of connections lets `member` begin to serve."""
    weights = [1 if mutant == "start_unweighted" else m.weight for m in s.members]
    count = sum(
        weight
        for weight, m in zip(weights, s.members)
        if (version(m.disk) <= version(member.memory) or mutant == "ahead_ignored")
        and (not m.rebuilding or mutant == "rebuilding_counts")
    )
    return 2 * count + (mutant == "starts_in_minority") >= sum(weights)


def has_majority(s, catalog, mutant):
    count = sum(
        m.weight for m in s.members if version(m.memory if mutant == "unsynced_counts" else m.disk) >= version(catalog)
    )
    return 2 * count + (mutant == "half_acknowledges") > sum(m.weight for m in s.members)


def steps(s, m, mutant):
    """Yield (state, new value of the member m) for each step of m."""
    yield s, m._replace(disk=m.memory)
    yield s, m._replace(memory=m.disk, waiting="", shared="")
    if not any(other.rebuilding for other in s.members):
        yield s, EMPTY._replace(weight=m.weight, rebuilding=True)
    if m.rebuilding and m.disk == m.memory and may_serve(s, m, None):
        yield s, m._replace(rebuilding=False)
    for other in s.members:
        if version(other.memory) > version(m.memory) or mutant == "older_adopted":
            yield s, m._replace(memory=other.memory)
    if m.waiting and has_majority(s, m.shared, mutant):
        yield s._replace(answered=s.answered | {m.waiting}), m._replace(waiting="", shared="")
    if m.waiting or m.rebuilding:
        return
    for change in set(CHANGES) - s.answered - {other.waiting for other in s.members}:
        base = m.memory if mutant == "record_ignored" else max(s.record, m.memory, key=version)
        if change in base and mutant == "error_not_shared":
            yield s._replace(answered=s.answered | {change}), m
        catalog = base if change in base else base + change
        yield s._replace(record=catalog), m  # The reply is -UNCERTAIN.
        yield s._replace(record=catalog), m._replace(memory=catalog, waiting=change, shared=catalog)


def successors(s, mutant):
    for i, member in enumerate(s.members):
        if member not in s.members[:i]:
            for after, new in steps(s, member, mutant):
                yield after._replace(members=tuple(sorted(s.members[:i] + (new,) + s.members[i + 1 :])))


def run(mutant=None):
    queue = collections.deque(
        State("", frozenset(), tuple(EMPTY._replace(weight=w) for w in weights)) for weights in WEIGHTS
    )
    seen = set(queue)
    while queue:
        for s in successors(queue.popleft(), mutant):
            if s in seen:
                continue
            if any(not s.answered <= set(m.memory) and may_serve(s, m, mutant) for m in s.members):
                return len(seen), "a member serves without a change that was answered"
            seen.add(s)
            queue.append(s)
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "a member serves only with every answered change"))
