#!/usr/bin/env python3
"""Exhaustive model of uploads: a value may take long, but the step that makes it visible keeps its deadline.

A node that is no replica receives one large SET. It uploads the value to three replicas, and forwards the write to one
that holds the value. That replica gives the write its rank, which is the current time, and sends WRITEs that name the upload.
  1. An upload has no deadline while it advances (mutant upload_has_deadline).
  2. A replica keeps an upload where no request sees it (upload_is_visible).
  3. The write gets its rank after the upload (rank_before_upload). A replica of a busy key refuses an old rank.
  4. A forwarded write is not begun after its timeout, however long its upload has taken (upload_extends_start).
  5. A replica that lacks the upload does not acknowledge the write (acks_without_value).

An upload takes any number of ticks, and a small message arrives within its tick. The faults are a small message that is
late for any time, a replica that forgets its upload, and the death of the client's node.

Checked: without a fault, the write succeeds. A write that has succeeded is stored on W replicas. A write that has not
been forwarded is stored nowhere. No write outranks one that began more than a timeout after its reply, or after the
death of its node (guarantee 16).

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
)
REPLICAS = frozenset(range(3))
W = 2
TIMEOUT, HORIZON, LAST_TICK = 1, 2, 5

# `uploading`, `held`, `writes`, `stored` and `acks` are sets of replicas. `writes` have a WRITE in flight to them, and
# `coordinator` has the FORWARD in flight. `forwarded` and `ended` are times. A field is None until it has a value.
State = collections.namedtuple(
    "State", "now uploading held forwarded coordinator rank writes stored acks reply ended has_fault"
)


def end(state, reply):
    return state._replace(reply=reply, ended=state.now)


def client_steps(state, mutant):
    """The steps of the client's node, which has not replied yet."""
    yield end(state, "none")._replace(has_fault=True)
    if state.forwarded is not None:
        if len(state.acks) >= W:
            yield end(state, "ok")
        elif state.now > state.forwarded + TIMEOUT:
            yield end(state, "uncertain")
    elif mutant == "upload_has_deadline" and state.now > TIMEOUT:
        yield end(state, "failed")
    elif len(state.held) >= W or not state.uploading:
        for replica in state.held:
            yield state._replace(forwarded=state.now, coordinator=replica)


def on_forward(state, mutant):
    start_by = state.forwarded + TIMEOUT
    if mutant == "upload_extends_start":
        start_by += state.forwarded
    if state.now > start_by or state.coordinator not in state.held:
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
    if state.reply == "ok" and len(state.stored) < W:
        return "a write has succeeded without W copies"
    if state.stored and state.forwarded is None:
        return "a value is visible before its write has begun"
    if state.rank is not None and state.ended is not None and state.rank > state.ended + TIMEOUT:
        return "a write outranks one that began more than a timeout after its end"
    return None


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    nobody = frozenset()
    todo = [State(0, REPLICAS, nobody, None, None, None, nobody, nobody, nobody, None, None, False)]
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
    sys.exit(states.main(run, MUTANTS, "a slow upload fails no write, and lets none take effect late"))
