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
  5. The votes are lost if a reply is taken from a receipt. Its publication is then held until the earlier ones have arrived
     (receipt_follows_nothing).

Checked: publications are delivered in the order of their commits, and none is held for ever. The code holds none for more than
a second, so the order is lost if a message takes longer.

Usage: message_order_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys

import states

MUTANTS = ("every_voter_remembers", "silent_attempt_forgets", "one_vote_counts", "batch_not_chained", "nothing_held",
           "receipt_follows_nothing")
ATTEMPTS, VOTERS = 4, range(3)
QUORUMS = [quorum for size in (2, 3) for quorum in itertools.permutations(VOTERS, size)]

# Publications are numbered from 1 in the order of their commits. last: by voter. late: (voter, publication) that it may yet learn.
# sent: (publication, those that it follows).
State = collections.namedtuple("State", "attempts published last late sent delivered")


def remember(last, voters, publication):
    return tuple(publication if voter in voters else last[voter] for voter in VOTERS)


def commits(s, mutant):
    for quorum, count, is_lost in itertools.product(QUORUMS, range(3), (False, True)) if s.attempts < ATTEMPTS else ():
        named = frozenset(s.last[voter] for voter in quorum[:1 if mutant == "one_vote_counts" else None]) - {0}
        if is_lost:
            named = frozenset([] if mutant == "receipt_follows_nothing" else [s.published]) - {0}
        first, end = s.published + 1, s.published + count
        sent = {(p, named if p == first or mutant == "batch_not_chained" else frozenset([p - 1])) for p in range(first, end + 1)}
        last = remember(s.last, quorum, end if count else 0) if count or mutant == "silent_attempt_forgets" else s.last
        late = {(voter, end) for voter in VOTERS if voter not in quorum and count and mutant == "every_voter_remembers"}
        yield State(s.attempts + 1, end, last, s.late | late, s.sent | sent, s.delivered)
    for voter, publication in s.late:
        yield s._replace(last=remember(s.last, [voter], publication), late=s.late - {(voter, publication)})


def run(mutant=None):
    queue = collections.deque([State(0, 0, (0, 0, 0), frozenset(), frozenset(), 0)])
    seen = set(queue)
    while queue:
        s = queue.popleft()
        ready = [(p, follows) for p, follows in s.sent if max(follows, default=0) <= s.delivered or mutant == "nothing_held"]
        if any(p != s.delivered + 1 for p, _ in ready):
            return len(seen), "a publication can overtake that of an earlier commit"
        if s.sent and not ready:
            return len(seen), "a publication is held for ever"
        for after in [*commits(s, mutant), *[s._replace(sent=s.sent - {one}, delivered=one[0]) for one in ready]]:
            if after not in seen:
                seen.add(after)
                queue.append(after)
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "publications are delivered in the order of their commits"))
