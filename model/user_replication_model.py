#!/usr/bin/env python3
"""Exhaustive model of the replication of users (node/cluster/user_replication.h, redis/command/admin/users.c).

The model has three parts, which would be too large together. Each reads the reports of several members in one step.

ORDER. A catalog is a ballot and the set of changes that it contains. Two members each make one change. Any member may
be unreachable for any time, and one member can lose its disk. The rules, with the mutant that removes each:
  1. A member that makes a change first stores a ballot above all that it knows. Every member promises the highest ballot
     that it hears of.
  2. The change is made when a majority has promised that ballot (minority_reserves), to a catalog that is as new as theirs
     (base_outdated). A member that has lost its disk does not count until it is rebuilt (forgetful_promises).
  3. The client gets a definite reply when a majority has stored the catalog, each before it has promised a higher ballot
     (late_store_counts).
Checked: the newest catalog has every change that got a definite reply.

START. A catalog is the sequence of changes that it contains, and changes are made in one step, as ORDER allows. Below
feature level 4, a transaction on a record does that. Clients send two changes through any members, and repeat them.
Members restart at any time, and one member at a time can lose its disk.
  4. A change is applied to the newer of the latest catalog and the member's copy (record_ignored).
  5. A member adopts only a newer catalog (older_adopted).
  6. The client gets a definite reply when a majority (half_acknowledges) has the catalog on disk (unsynced_counts).
  7. Rule 6 also holds for the error that says that a repeated change is already applied (error_not_shared).
     The code skips this wait if the member's own copy has the change, because the member is already sending that copy.
  8. A starting member serves when it is connected to half of the members (starts_in_minority), none of which is ahead
     (ahead_ignored).
  9. A member that has lost its disk does not count toward that half until it is rebuilt (rebuilding_counts). The model
     assumes that a rebuild connects the member to half of the members.
 10. With counts per region, members have weights, none more than half of the total. Rules 6 and 8 use the same weights
     (start_unweighted).
Checked: a member that may begin to serve has every change that got a definite reply. A region that is cut off gives up
rule 8 for its quorum databases, in order to stay available.

BOUND. One revocation spreads among running members. Time passes, and any answer to a PING can be late or lost.
 11. A member confirms its users as of the time at which it sent the PINGs (answer_renews) that half of the members
     (minority_renews) have answered, if none of them is ahead (ahead_renews).
 12. It serves a linearizable database only within the bound after that time (no_bound), and a quorum database always.
 13. With a quorum database, the reply names each member that has not reported the revocation (silent_not_named).
Checked: once the bound has passed since the reply, only the members that it has named accept the user, and only in
quorum databases. After a reply that names nobody, no quorum database accepts the user.

Usage: user_replication_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys
from typing import Callable, Iterable, Iterator, Optional

import states

ORDER_MUTANTS = ("minority_reserves", "base_outdated", "forgetful_promises", "late_store_counts")
START_MUTANTS = (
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
BOUND_MUTANTS = ("answer_renews", "minority_renews", "ahead_renews", "no_bound", "silent_not_named")
MUTANTS = ORDER_MUTANTS + START_MUTANTS + BOUND_MUTANTS


def replaced(items: tuple, index: int, item: object) -> tuple:
    return items[:index] + (item,) + items[index + 1 :]


# ---- ORDER ----

NO_BALLOT, BALLOT_MAX = (0, 0), 3
# Everything but `ballot` and `confirmed` is on disk. confirmed: None until the member has made its change.
Voter = collections.namedtuple("Voter", "promised version changes rebuilding ballot confirmed")
Order = collections.namedtuple("Order", "voters answered has_lost_disk")
NEW_VOTER = Voter(NO_BALLOT, NO_BALLOT, frozenset(), False, None, None)


def proposer_steps(s: Order, i: int, mutant: Optional[str]) -> Iterator[Voter]:
    m = s.voters[i]
    count = max(m.promised, m.version)[0] + 1
    if m.confirmed is None and count <= BALLOT_MAX:
        yield m._replace(promised=(count, i), ballot=(count, i))
    promisers = [
        v
        for v in s.voters
        if v.promised == m.ballot
        and (v.version <= m.version or mutant == "base_outdated")
        and (not v.rebuilding or mutant == "forgetful_promises")
    ]
    if m.confirmed is None and m.promised == m.ballot and len(promisers) >= (1 if mutant == "minority_reserves" else 2):
        yield m._replace(version=m.ballot, changes=m.changes | {i}, confirmed=frozenset())
    for j, v in enumerate(s.voters):
        if m.confirmed is not None and v.version == m.ballot and (not v.rebuilding or mutant == "forgetful_promises"):
            if v.promised == m.ballot or mutant == "late_store_counts":
                yield m._replace(confirmed=m.confirmed | {j})


def order_successors(s: Order, mutant: Optional[str]) -> Iterator[Order]:
    for i, m in enumerate(s.voters):
        others = s.voters[:i] + s.voters[i + 1 :]
        after = [m._replace(promised=max(m.promised, v.promised)) for v in others]
        after += [m._replace(version=v.version, changes=v.changes) for v in others if v.version > m.version]
        if m.rebuilding and all(v.version <= m.version and v.promised <= m.promised for v in others):
            after.append(m._replace(rebuilding=False))
        if i < 2 and not m.rebuilding and i not in s.answered:
            after += proposer_steps(s, i, mutant)
            if len(m.confirmed or ()) >= 2:
                yield s._replace(answered=s.answered | {i})
        yield from (s._replace(voters=replaced(s.voters, i, new)) for new in after)
        if not s.has_lost_disk:
            yield s._replace(voters=replaced(s.voters, i, NEW_VOTER._replace(rebuilding=True)), has_lost_disk=True)


def order_violation(s: Order, mutant: Optional[str]) -> Optional[str]:
    newest = max(s.voters, key=lambda v: v.version)
    return None if s.answered <= newest.changes else "a change that was answered is lost"


# ---- START ----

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


def start_violation(s: State, mutant: Optional[str]) -> Optional[str]:
    if any(not s.answered <= set(m.memory) and may_serve(s, m, mutant) for m in s.members):
        return "a member serves without a change that was answered"
    return None


# ---- BOUND ----

BOUND, MEMBERS_COUNT = 2, 3
# Member 0 makes the revocation, and member 2 is observed. Ages stop at BOUND + 1. knows: the members that have stored it.
# answers: None, or the age of a round of PINGs, the number of members that answer it, and whether one of them is ahead.
Timeline = collections.namedtuple("Timeline", "has_quorum_database knows reply_age is_named confirmed_age answers")


def older(age: Optional[int]) -> Optional[int]:
    return None if age is None else min(age + 1, BOUND + 1)


def bound_successors(s: Timeline, mutant: Optional[str]) -> Iterator[Timeline]:
    answers = s.answers and (older(s.answers[0]),) + s.answers[1:]
    yield s._replace(reply_age=older(s.reply_age), confirmed_age=older(s.confirmed_age), answers=answers)
    yield from (s._replace(knows=s.knows | {i}) for i in range(MEMBERS_COUNT) if s.knows or i == 0)
    if s.reply_age is None and 2 * len(s.knows) > MEMBERS_COUNT:
        yield s._replace(reply_age=0, is_named=2 not in s.knows and mutant != "silent_not_named")
    for size in range(MEMBERS_COUNT):
        for reached in itertools.combinations((0, 1), size):
            yield s._replace(answers=(0, 1 + size, 2 not in s.knows and bool(s.knows & set(reached))))
    if s.answers is not None:
        age, count, is_ahead = s.answers
        if (2 * count >= MEMBERS_COUNT or mutant == "minority_renews") and (not is_ahead or mutant == "ahead_renews"):
            yield s._replace(confirmed_age=0 if mutant == "answer_renews" else min(age, s.confirmed_age))


def bound_violation(s: Timeline, mutant: Optional[str]) -> Optional[str]:
    if s.reply_age is None or 2 in s.knows:
        return None
    if s.reply_age > BOUND and (s.confirmed_age <= BOUND or mutant == "no_bound"):
        return "a linearizable database accepts a revoked user after the bound"
    return "a member that was not named accepts a revoked user" if s.has_quorum_database and not s.is_named else None


# ---- The search ----


def search(first: Iterable, following: Callable, violation: Callable, mutant: Optional[str]) -> tuple:
    queue = collections.deque(first)
    seen = set(queue)
    while queue:
        for s in following(queue.popleft(), mutant):
            if s not in seen:
                if violation(s, mutant):
                    return len(seen), violation(s, mutant)
                seen.add(s)
                queue.append(s)
    return len(seen), None


def run(mutant: Optional[str] = None) -> tuple:
    orders = [Order((NEW_VOTER,) * 3, frozenset(), False)]
    starts = [State("", frozenset(), tuple(EMPTY._replace(weight=w) for w in weights)) for weights in WEIGHTS]
    timelines = [Timeline(has_quorum, frozenset(), None, False, 0, None) for has_quorum in (False, True)]
    total = 0
    for mutants, first, following, violation in (
        (ORDER_MUTANTS, orders, order_successors, order_violation),
        (START_MUTANTS, starts, successors, start_violation),
        (BOUND_MUTANTS, timelines, bound_successors, bound_violation),
    ):
        if mutant is None or mutant in mutants:
            count, found = search(first, following, violation, mutant)
            total += count
            if found:
                return total, found
    return total, None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no answered change is lost, and members serve only with current users"))
