#!/usr/bin/env python3
"""Exhaustive model of the order in which a node delivers the messages of transactions (node/peer/delivery.h).

Attempts write one key, and commit in the order of their numbers, each with a yes from any quorum of three voters. A voter that
has said yes applies the attempt before it votes on the next. Any other voter may learn of it at any later time. The messages of
one program are a *publication*. The node of each program's client sends it, so publications arrive in any order.

The rules, with the mutant that removes each:
  1. A voter that has locked a key remembers the last publication of the attempt when it applies it (every_voter_remembers).
     An attempt without publications changes nothing (silent_attempt_forgets).
  2. A yes names what the voter remembers. The attempt's first publication follows all that the quorum names (one_vote_counts).
  3. Every further publication of an attempt follows the one before it (batch_not_chained).
  4. A node holds a publication until it has delivered those that it follows (nothing_held).
  5. The votes are lost if a reply is taken from a receipt, or if the voters have committed by themselves. The publication is
     then held until the earlier ones have arrived (receipt_follows_nothing).

A reply can take any time, and a publication is lost if the node of its client fails first. A second search adds this to a key
that has one voter:
  6. A node gives up a missing publication only when every live node has reported the end of the transactions that it had begun
     when the successor arrived (gives_up_by_time). A report does not overtake the messages of its node (report_overtakes).
  7. It gives up the earliest missing publication first (gives_up_in_any_order).
  8. A voter forgets a publication only when it has been delivered or lost (forgets_by_time). The code concludes that from the
     same reports, and allows two seconds for the network.

Checked: publications are delivered in the order of their commits, and none is held for ever. The order is lost if a node is
taken for down although it publishes later, or if a voter restarts.

Usage: message_order_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys

import states

MUTANTS = (
    "every_voter_remembers",
    "silent_attempt_forgets",
    "one_vote_counts",
    "batch_not_chained",
    "nothing_held",
    "receipt_follows_nothing",
    "gives_up_by_time",
    "report_overtakes",
    "gives_up_in_any_order",
    "forgets_by_time",
)
ATTEMPTS, VOTERS = 4, range(3)
QUORUMS = [quorum for size in (2, 3) for quorum in itertools.permutations(VOTERS, size)]

# Publications are numbered from 1 in the order of their commits. last: by voter. late: (voter, publication) that it may yet learn.
# sent: (publication, those that it follows).
State = collections.namedtuple("State", "attempts published last late sent delivered")


def remember(last, voters, publication):
    return tuple(publication if voter in voters else last[voter] for voter in VOTERS)


def commits(s, mutant):
    for quorum, count, is_lost in itertools.product(QUORUMS, range(3), (False, True)) if s.attempts < ATTEMPTS else ():
        named = frozenset(s.last[voter] for voter in quorum[: 1 if mutant == "one_vote_counts" else None]) - {0}
        if is_lost:
            named = frozenset([] if mutant == "receipt_follows_nothing" else [s.published]) - {0}
        first, end = s.published + 1, s.published + count
        sent = {
            (p, named if p == first or mutant == "batch_not_chained" else frozenset([p - 1]))
            for p in range(first, end + 1)
        }
        last = remember(s.last, quorum, end if count else 0) if count or mutant == "silent_attempt_forgets" else s.last
        late = {(voter, end) for voter in VOTERS if voter not in quorum and count and mutant == "every_voter_remembers"}
        yield State(s.attempts + 1, end, last, s.late | late, s.sent | sent, s.delivered)
    for voter, publication in s.late:
        yield s._replace(last=remember(s.last, [voter], publication), late=s.late - {(voter, publication)})


def run_votes(mutant):
    queue = collections.deque([State(0, 0, (0, 0, 0), frozenset(), frozenset(), 0)])
    seen = set(queue)
    while queue:
        s = queue.popleft()
        ready = [
            (p, follows) for p, follows in s.sent if max(follows, default=0) <= s.delivered or mutant == "nothing_held"
        ]
        if any(p != s.delivered + 1 for p, _ in ready):
            return len(seen), "a publication can overtake that of an earlier commit"
        if s.sent and not ready:
            return len(seen), "a publication is held for ever"
        for after in [*commits(s, mutant), *[s._replace(sent=s.sent - {one}, delivered=one[0]) for one in ready]]:
            if after not in seen:
                seen.add(after)
                queue.append(after)
    return len(seen), None


# Publication p has node p to itself. stages: by publication. reported: (node, held publication) for each report that has arrived.
Late = collections.namedtuple("Late", "stages follows remembered reported")
LATE_PUBLICATIONS = 4
COMMITTED, SENT, HELD, DELIVERED, LOST, GIVEN_UP = range(6)


def late_steps(s, mutant):
    """Yield the next states. None stands for a delivery out of order."""

    def move(p, stage):
        return s._replace(stages=s.stages[:p] + (stage,) + s.stages[p + 1 :])

    nodes = range(len(s.stages))
    if len(s.stages) < LATE_PUBLICATIONS:
        yield Late(s.stages + (COMMITTED,), s.follows + (s.remembered,), len(s.stages), s.reported)
    if s.remembered is not None and (mutant == "forgets_by_time" or all(stage >= DELIVERED for stage in s.stages)):
        yield s._replace(remembered=None)
    for p, stage in enumerate(s.stages):
        if stage in (COMMITTED, SENT):
            yield from (move(p, stage + 1), move(p, LOST))
        if stage != HELD:
            continue
        before = s.follows[p]
        if before is None or s.stages[before] in (DELIVERED, GIVEN_UP):
            yield None if DELIVERED in s.stages[p:] else move(p, DELIVERED)
            continue
        for node in nodes:
            if (node, p) not in s.reported and s.stages[node] >= (SENT if mutant == "report_overtakes" else HELD):
                yield s._replace(reported=s.reported | {(node, p)})
        if mutant == "gives_up_by_time" or all((node, p) in s.reported for node in nodes):
            first = p if mutant == "gives_up_in_any_order" else s.stages.index(HELD)
            missing = s.follows[first]
            if missing is not None and s.stages[missing] in (COMMITTED, SENT, LOST):
                yield move(missing, GIVEN_UP) if s.stages[missing] == LOST else None


def run_late(mutant):
    queue = collections.deque([Late((), (), None, frozenset())])
    seen = set(queue)
    while queue:
        s = queue.popleft()
        steps = list(late_steps(s, mutant))
        if None in steps:
            return len(seen), "a late publication is overtaken"
        if HELD in s.stages and not steps:
            return len(seen), "a publication is held for ever"
        for after in steps:
            after = after._replace(reported=frozenset(one for one in after.reported if after.stages[one[1]] == HELD))
            if after not in seen:
                seen.add(after)
                queue.append(after)
    return len(seen), None


def run(mutant=None):
    count, violation = run_late(mutant)
    more, violation = (0, violation) if violation else run_votes(mutant)
    return count + more, violation


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "publications are delivered in the order of their commits"))
