#!/usr/bin/env python3
"""Exhaustive model of rebuild locking: at most one corrupt replica of a partition rebuilds at a time.

A rebuilding replica discards its version vector and merges the others' states (partition_model.py). Two at once
would wait for each other forever and lose the data that only they held. Wall clocks are too unreliable for leases,
so a corrupt replica asks all others for permission and rebuilds once all have granted this request. A replica that
receives a request:
  - refuses if it is rebuilding, or is itself asking and has the lower number (mutant grants_while_rebuilding);
  - otherwise grants it, and withdraws its own request, to retry later (keeps_own_request).

Replies to a withdrawn request are ignored (old_answers_count). Grants need not be remembered, because any later
requester must ask the grantee too. Proof: if A and B both had all grants, each would have begun asking after
granting the other's request, and so each after the other.

The model has three replicas. Messages between two members stay in order but may be delayed. A restart loses the
member's messages and its request, and may or may not abandon its rebuild.

Checked: no two replicas rebuild at once, and from every state all replicas can still be rebuilt.

Usage: rebuild_lock_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = ("grants_while_rebuilding", "keeps_own_request", "old_answers_count")
REPLICAS = range(3)
LINKS = [(a, b) for a in REPLICAS for b in REPLICAS if a != b]
IN_FLIGHT_MAX = 2  # messages per link

# A state holds (phase, grants received) per replica, and per link the messages in flight: (kind, request is open).
START = (tuple(("corrupt", frozenset()) for _ in REPLICAS), tuple(() for _ in LINKS))


def change(state, replica, phase, grants=frozenset()):
    replicas = list(state[0])
    replicas[replica] = (phase, grants)
    return tuple(replicas), state[1]


def send(state, a, b, message):
    links = list(state[1])
    links[LINKS.index((a, b))] += (message,)
    return state[0], tuple(links)


def withdraw(state, replica, mutant=None):
    """Close the replica's request, so that outstanding replies are ignored."""
    links = [
        tuple((kind, is_open and replica != (a if kind == "ask" else b)) for kind, is_open in link)
        for (a, b), link in zip(LINKS, state[1])
    ]
    return state[0], tuple(
        tuple(m for m in link if m[1] or m[0] == "ask" or mutant == "old_answers_count") for link in links
    )


def receive(state, a, b, mutant):
    """Deliver the oldest message from `a` to `b`."""
    at = LINKS.index((a, b))
    links = list(state[1])
    (kind, is_open), links[at] = links[at][0], links[at][1:]
    state = (state[0], tuple(links))
    phase, grants = state[0][b]
    if kind == "ask":
        no = phase == "rebuilding" and mutant != "grants_while_rebuilding" or phase == "asking" and b < a
        if not no and phase == "asking" and mutant != "keeps_own_request":
            state = withdraw(change(state, b, "corrupt"), b, mutant)
        silent = not is_open and mutant != "old_answers_count"
        return state if silent else send(state, b, a, ("no" if no else "yes", is_open))
    if phase != "asking" or not is_open and mutant != "old_answers_count":
        return state
    if kind == "no":
        return withdraw(change(state, b, "corrupt"), b, mutant)
    grants = grants | {a}
    return (
        change(state, b, "asking", grants)
        if len(grants) < len(REPLICAS) - 1
        else withdraw(change(state, b, "rebuilding"), b, mutant)
    )


def after(state, mutant):
    for o in REPLICAS:
        phase, _ = state[0][o]
        if phase == "corrupt" and all(len(link) < IN_FLIGHT_MAX for (a, _), link in zip(LINKS, state[1]) if a == o):
            asked = change(state, o, "asking")
            for b in REPLICAS:
                asked = asked if b == o else send(asked, o, b, ("ask", True))
            yield asked
        if phase == "rebuilding":
            yield change(state, o, "intact")
        if phase in ("asking", "rebuilding"):
            links = tuple(() if o in link else sent for link, sent in zip(LINKS, state[1]))
            yield withdraw((change(state, o, "corrupt")[0], links), o, mutant)
            yield withdraw((state[0] if phase == "rebuilding" else change(state, o, "corrupt")[0], links), o, mutant)
    for at, (a, b) in enumerate(LINKS):
        if state[1][at]:
            yield receive(state, a, b, mutant)


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    before, todo = {START: []}, collections.deque([START])
    while todo:
        state = todo.popleft()
        if sum(phase == "rebuilding" for phase, _ in state[0]) > 1:
            return len(before), "two replicas rebuild at once"
        for to in after(state, mutant):
            if to not in before:
                before[to] = []
                todo.append(to)
            before[to].append(state)
    ends = [s for s in before if all(phase == "intact" for phase, _ in s[0])]
    can_end = set(ends)
    while ends:
        for state in before[ends.pop()]:
            if state not in can_end:
                can_end.add(state)
                ends.append(state)
    return len(before), None if len(can_end) == len(before) else "a replica can never be rebuilt"


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "rebuilds are exclusive and can always finish"))
