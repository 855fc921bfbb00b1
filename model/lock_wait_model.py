#!/usr/bin/env python3
"""Exhaustive model of a plain write that waits for the locks of a slow commit.

The commit takes one step in each tick, unless it is stuck. Some steps happen at the voter whose lock the write meets, and
others elsewhere. The write has a timeout of a few ticks, and the whole commit takes several times as long.
  1. A replica reports each step of a commit to the requests that wait for its locks, and each report begins their
     timeout again (mutant no_reports). Nothing is reported without a step (reports_while_stuck).
  2. The coordinator of the commit passes a step of one voter on to the others (steps_not_relayed).
  3. The steps of a recovery count too, so the wait outlives that coordinator (wait_ends_with_coordinator).
  4. A write that has its rank keeps it, and is never started again (write_starts_again).
  5. A write waits for the locks of its own coordinator before it gets a rank. A stuck commit then fails it for certain
     (ranks_before_waiting).
  6. An acknowledgement is withdrawn when its replica reports a rebuild (ack_outlives_rebuild), or becomes unreachable,
     because such a report could then be missed (ack_outlives_link).

There are five replicas, and W = 3. The write's coordinator C has the lock, or gets it just after it has ranked the write.
A has no lock, and acknowledges at once. The message to B is slow, and those to the other two are lost. A can be rebuilt
from B and those two, and then holds the write only if B did. A rebuild takes longer than C needs to get a report or to
notice a cut link.

Checked: without a fault, the write succeeds however long the commit takes, and also if its coordinator dies. It ends within
one timeout after the commit has become stuck, and for certain if it met the lock on arrival. It has one rank. When it
succeeds, W replicas hold it.

Usage: lock_wait_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "no_reports",
    "reports_while_stuck",
    "steps_not_relayed",
    "wait_ends_with_coordinator",
    "write_starts_again",
    "ranks_before_waiting",
    "ack_outlives_rebuild",
    "ack_outlives_link",
)
W = 3
TIMEOUT = 2
COMMIT = ("vote", "elsewhere", "elsewhere", "elsewhere", "vote", "accept", "apply", "apply", "apply")
RECOVERY = ("ask", "inquire", "accept")

# `steps` are those that the commit has yet to take, and its locks last until there are none. `left` counts the ticks to
# the write's deadline, and `stuck_for` those since the last step. `sent`, `stored` and `acks` are sets of replicas.
# `rebuild` is the state of A, and `unnoticed` is true while C has yet to learn of a rebuild or of a cut link.
State = collections.namedtuple(
    "State",
    "steps has_coordinator stuck_for met_lock left ranks sent stored acks reply rebuild is_cut unnoticed has_fault",
)


def rank(state):
    return state._replace(ranks=state.ranks + 1, sent=frozenset("AB"), stored=state.stored | {"C"}, acks=frozenset())


def is_reported(state, mutant):
    """Return whether the write learns of progress in this tick."""
    if mutant == "no_reports" or (mutant == "wait_ends_with_coordinator" and not state.has_coordinator):
        return False
    if state.stuck_for is not None:
        return mutant == "reports_while_stuck"
    return state.steps[0] != "elsewhere" or mutant != "steps_not_relayed"


def tick(state, mutant):
    left = state.left - 1
    if state.steps and mutant != "write_starts_again" and is_reported(state, mutant):
        left = TIMEOUT
    if state.stuck_for is None:
        state = state._replace(steps=state.steps[1:])
    else:
        state = state._replace(stuck_for=state.stuck_for + 1)
    if left > 0:
        return state._replace(left=left)
    if mutant == "write_starts_again" and state.stuck_for is None:
        state = state._replace(left=TIMEOUT)
        return rank(state) if state.ranks > 0 else state
    return state._replace(reply="uncertain" if state.ranks > 0 else "failed")


def write_steps(state):
    """The steps of the write, which take no time."""
    if state.ranks == 0 and not state.steps:
        yield rank(state)
    if state.ranks > 0 and not state.steps and "C" not in state.acks:
        yield state._replace(acks=state.acks | {"C"})
    for replica in state.sent:
        arrived = state._replace(sent=state.sent - {replica})
        if replica == "A" and (state.is_cut or state.rebuild == "running"):
            yield arrived
        else:
            yield arrived._replace(stored=state.stored | {replica}, acks=state.acks | {replica})
    if len(state.acks) >= W:
        yield state._replace(reply="ok")


def fault_steps(state, mutant):
    if state.steps and state.stuck_for is None:
        yield state._replace(stuck_for=0, has_fault=True)
        if state.has_coordinator:
            applies = tuple(step for step in state.steps if step == "apply")
            is_decided = applies == state.steps
            yield state._replace(has_coordinator=False, steps=applies if is_decided else RECOVERY + applies)
    if not state.is_cut:
        yield state._replace(is_cut=True, unnoticed=True, has_fault=True)
    if state.rebuild == "none":
        yield state._replace(rebuild="running", unnoticed=True, has_fault=True)
    if state.unnoticed:
        keeps = mutant == ("ack_outlives_link" if state.is_cut else "ack_outlives_rebuild")
        yield state._replace(unnoticed=False, acks=state.acks if keeps else state.acks - {"A"})
    elif state.rebuild == "running":
        yield state._replace(rebuild="done", stored=state.stored if "B" in state.stored else state.stored - {"A"})


def after(state, mutant):
    if state.reply is not None:
        return
    steps = list(write_steps(state))
    yield from steps
    yield from fault_steps(state, mutant)
    # Once the locks are gone, only a fault keeps the write from ending within the tick.
    yield tick(state._replace(has_fault=state.has_fault or (not state.steps and bool(steps))), mutant)


def violation_in(state):
    if state.reply in ("failed", "uncertain") and not state.has_fault:
        return "a write has failed beside a commit that made progress"
    if state.stuck_for is not None and state.stuck_for > TIMEOUT:
        return "a write has outlasted its timeout beside a stuck commit"
    if state.reply == "uncertain" and state.met_lock and state.stuck_for is not None:
        return "a write that met the lock on arrival has an unknown outcome"
    if state.ranks > 1:
        return "a write has two ranks"
    if state.reply == "ok" and len(state.stored) < W:
        return "a write has succeeded without W copies"
    return None


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    nobody = frozenset()
    waiting = State(COMMIT, True, None, True, TIMEOUT, 0, nobody, nobody, nobody, None, "none", False, False, False)
    todo = [rank(waiting) if mutant == "ranks_before_waiting" else waiting, rank(waiting._replace(met_lock=False))]
    seen = set(todo)
    while todo:
        state = todo.pop()
        if violation := violation_in(state):
            return len(seen), violation
        fresh = set(after(state, mutant)) - seen
        seen |= fresh
        todo += fresh
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "a write waits for a commit that makes progress, and only for that"))
