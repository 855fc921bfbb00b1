#!/usr/bin/env python3
"""Exhaustive model of uploads: a value may take long, but the step that makes it visible keeps its deadline.

A node that is no replica receives one large SET. It uploads the value to three replicas, and forwards the write to one
that holds the value. That replica gives the write its rank, which is the current time, and sends WRITEs that name the upload.
  1. An upload has no deadline while it advances (mutant upload_has_deadline).
  2. A replica keeps an upload where no request sees it (upload_is_visible).
  3. The write gets its rank after the upload (rank_before_upload). A replica of a busy key refuses an old rank.
  4. A forwarded write is not begun after its timeout, however long its upload has taken (upload_extends_start).
  5. A replica that lacks the upload does not acknowledge the write (acks_without_value).
  6. A client that leaves has a cut-off, GRACE later. Its node forwards no write after that, and answers it as not
     applied (leaving_ignored).
  7. A forwarded write has a term, which ends at the cut-off if there is one (term_ignores_cutoff). The replica does not
     learn of a later close, so the term is never longer than GRACE (term_is_unlimited).
  8. The cut-off counts from the close, even if the node notices that later (cutoff_from_notice). Until the cut-off,
     the write goes on, because the client may have closed only its sending side (leaving_cancels).

An upload takes any number of ticks, and a small message arrives within its tick. The faults are a small message that is
late for any time, a replica that forgets its upload, and the death of the client's node. The client can leave at any
time, and a node that is paused notices that late. The write has either the node's timeout or a much longer one of its own.

Checked: without a fault, the write succeeds unless its upload outlasts the cut-off. A write that has succeeded is stored on W replicas.
A write that has not been forwarded is stored nowhere. No write outranks one that began more than GRACE after its
reply, after the death of its node, or after its client has left (guarantee 16).

Usage: upload_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "upload_has_deadline",
    "upload_is_visible",
    "rank_before_upload",
    "upload_extends_start",
    "acks_without_value",
    "leaving_ignored",
    "term_ignores_cutoff",
    "term_is_unlimited",
    "cutoff_from_notice",
    "leaving_cancels",
)
REPLICAS = frozenset(range(3))
W = 2
TIMEOUT, LONG_TIMEOUT, GRACE, HORIZON, LAST_TICK = 1, 4, 2, 2, 5

# `uploading`, `held`, `writes`, `stored` and `acks` are sets of replicas. `writes` have a WRITE in flight to them, and
# `coordinator` has the FORWARD in flight. `forwarded`, `term`, `ended`, `left` and `cutoff` are times. A field is None
# until it has a value.
State = collections.namedtuple(
    "State",
    "now timeout uploading held forwarded term coordinator rank writes stored acks reply ended left cutoff has_fault",
)


def end(state, reply):
    return state._replace(reply=reply, ended=state.now)


def term_of(state, mutant):
    term = state.now + (state.timeout if mutant == "term_is_unlimited" else min(state.timeout, GRACE))
    if mutant == "upload_extends_start":
        term += state.now
    if state.cutoff is not None and mutant != "term_ignores_cutoff":
        term = min(term, state.cutoff)
    return term


def has_unnoticed_close(state, mutant):
    return state.left is not None and state.cutoff is None and state.forwarded is None and mutant != "leaving_ignored"


def client_steps(state, mutant):
    """The steps of the client's node, which has not replied yet."""
    yield end(state, "none")._replace(has_fault=True)
    if state.left is None and state.rank is None:
        yield state._replace(left=state.now)
    if has_unnoticed_close(state, mutant):
        yield state._replace(cutoff=(state.now if mutant == "cutoff_from_notice" else state.left) + GRACE)
    if state.forwarded is not None:
        if len(state.acks) >= W:
            yield end(state, "ok")
        elif state.now > state.forwarded + state.timeout:
            yield end(state, "uncertain")
    elif mutant == "upload_has_deadline" and state.now > TIMEOUT:
        yield end(state, "failed")
    elif state.cutoff is not None and (state.now > state.cutoff or mutant == "leaving_cancels"):
        yield end(state, "cut off")
    elif has_unnoticed_close(state, mutant) and state.now > state.left:
        return  # The node looks for closes before it does any other work of a later tick.
    elif len(state.held) >= W or not state.uploading:
        for replica in state.held:
            yield state._replace(forwarded=state.now, term=term_of(state, mutant), coordinator=replica)


def on_forward(state, mutant):
    if state.now > state.term or state.coordinator not in state.held:
        return state._replace(coordinator=None)
    return state._replace(coordinator=None, rank=0 if mutant == "rank_before_upload" else state.now, writes=REPLICAS)


def on_write(state, replica, mutant):
    state = state._replace(writes=state.writes - {replica})
    if replica in state.held:
        state = state._replace(stored=state.stored | {replica})
    elif mutant != "acks_without_value":
        return state
    if state.rank < state.now - HORIZON:
        return state
    return state._replace(acks=state.acks | {replica})


def after(state, mutant):
    if state.reply is None:
        yield from client_steps(state, mutant)
    for replica in state.uploading:
        arrived = state._replace(uploading=state.uploading - {replica}, held=state.held | {replica})
        yield arrived._replace(stored=state.stored | {replica}) if mutant == "upload_is_visible" else arrived
    for replica in state.held:
        yield state._replace(held=state.held - {replica}, has_fault=True)
    if state.coordinator is not None:
        yield on_forward(state, mutant)
    for replica in state.writes:
        yield on_write(state, replica, mutant)
    if state.now < LAST_TICK:
        delays_message = state.coordinator is not None or bool(state.writes)
        yield state._replace(now=state.now + 1, has_fault=state.has_fault or delays_message)


def violation_in(state):
    if state.reply in ("failed", "uncertain") and not state.has_fault:
        return "a write has failed although only its value was slow"
    if state.reply == "cut off" and state.ended <= state.left + GRACE:
        return "the write of a client that has half-closed has failed before the cut-off"
    if state.reply == "ok" and len(state.stored) < W:
        return "a write has succeeded without W copies"
    if state.stored and state.forwarded is None:
        return "a value is visible before its write has begun"
    if state.rank is not None and state.ended is not None and state.rank > state.ended + GRACE:
        return "a write outranks one that began long after its end"
    if state.rank is not None and state.left is not None and state.rank > state.left + GRACE:
        return "a write outranks one that began long after its client had left"
    return None


def renumbered(state):
    """The replicas are interchangeable, so one numbering of them stands for all."""
    sets = {name: getattr(state, name) for name in ("uploading", "held", "writes", "stored", "acks")}
    order = sorted(REPLICAS, key=lambda replica: [replica == state.coordinator, *(replica in s for s in sets.values())])
    return state._replace(
        coordinator=None if state.coordinator is None else order.index(state.coordinator),
        **{name: frozenset(map(order.index, replicas)) for name, replicas in sets.items()},
    )


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    nobody = frozenset()
    empty = State(*[None] * len(State._fields))
    first = empty._replace(
        now=0, uploading=REPLICAS, held=nobody, writes=nobody, stored=nobody, acks=nobody, has_fault=False
    )
    todo = [first._replace(timeout=timeout) for timeout in (TIMEOUT, LONG_TIMEOUT)]
    seen = set(todo)
    while todo:
        state = todo.pop()
        if violation := violation_in(state):
            return len(seen), violation
        fresh = set(map(renumbered, set(after(state, mutant)) - seen)) - seen
        seen |= fresh
        todo += fresh
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "a slow upload fails no write, and lets none take effect late"))
