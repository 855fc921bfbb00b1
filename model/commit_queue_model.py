#!/usr/bin/env python3
"""Exhaustive model of the commits of one node, which other threads write and sync (node/env/commit_queue.h).

A commit is *closed* when the event loop has queued it, *written* when the operating system has it, and *synced* when the
device has it. Killing the process loses the commits that are not written. A power failure also loses any number of the
newest ones that are not synced, and the page of shared memory.
  1. Commits are written in the order of their numbers, and a sync covers only what was written when it began
     (mutant sync_covers_closed).
  2. A commit is reported to the core only once it is written, in every mode of `sync` (reports_unwritten). If it or an
     earlier one must be synced, the report waits for that too (reports_unsynced).
  3. A scan begins once every commit that was closed before it is written (scan_overtakes_write).
  4. A snapshot is taken in its place among the commits (snapshot_out_of_order).
  5. Shared memory records a commit as closed before its messages leave. A restarted node keeps its actor only if its
     store ends with that commit (actor_follows_written).
  6. Shared memory records a commit as written before it is reported (reports_before_note). A restarted node that had
     reported unsynced commits rebuilds unless its store has that commit, and only then (rebuild_follows_closed).
  7. While a sync is running, a write is put off unless a report, a scan or a snapshot needs it (scan_wants_no_write).
     None of these waits for the end of that sync.

Checked: after a crash, the store has every reported commit, or the node rebuilds. A kill never causes a rebuild, and with
`sync = always` neither does a power failure. No dot is issued twice. Scans and snapshots see what they must. When the
threads have nothing left to do, nothing waits for them.

Usage: commit_queue_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "sync_covers_closed",
    "reports_unwritten",
    "reports_unsynced",
    "scan_overtakes_write",
    "snapshot_out_of_order",
    "actor_follows_written",
    "reports_before_note",
    "rebuild_follows_closed",
    "scan_wants_no_write",
)
COMMITS = 3

# `kinds` has "sync", "plain" or "deferred" for each closed commit, and the other numbers count commits. `stored` are those
# that the operating system has, `noted` those that shared memory calls written, and `written` those of which the queue
# knows it. `writing` and `syncing` are the targets of the running operations. `on_device` is what a sync has really
# covered. `scan` and `snapshot` are the number of closed commits at their request, while they wait.
State = collections.namedtuple(
    "State", "is_always kinds stored noted written writing syncing on_device synced reported scan snapshot wanted"
)


def last(state, *kinds):
    return max((i + 1 for i, kind in enumerate(state.kinds) if kind in kinds), default=0)


def next_kinds(state):
    """The first commit must be synced, and so must one that follows a deferred commit."""
    must_sync = state.is_always or state.kinds[-1:] in ((), ("deferred",))
    return ("sync", "deferred") if must_sync else ("sync", "deferred", "plain")


def reportable(state, mutant):
    awaited = last(state, "sync", "plain")
    if state.synced < last(state, "sync") and mutant != "reports_unsynced":
        return state.synced
    written = {"reports_unwritten": awaited, "reports_before_note": state.stored}.get(mutant, state.written)
    return max(min(awaited, written), state.synced)


def requests(state, mutant):
    """Yield the states after each thing that the core may ask for."""
    closed = len(state.kinds)
    for kind in next_kinds(state) if closed < COMMITS else ():
        yield state._replace(kinds=state.kinds + (kind,), wanted=closed + 1 if kind == "plain" else state.wanted)
    if state.scan is None:
        yield state._replace(scan=closed, wanted=state.wanted if mutant == "scan_wants_no_write" else closed)
    if state.snapshot is None:
        yield state._replace(snapshot=closed, wanted=closed)


def may_scan(state, mutant):
    return state.scan is not None and (state.written >= state.scan or mutant == "scan_overtakes_write")


def may_take_snapshot(state):
    return state.snapshot is not None and state.writing is None and state.written >= state.snapshot


def writes(state, mutant):
    if state.writing is None:
        end = len(state.kinds) if state.snapshot is None or mutant == "snapshot_out_of_order" else state.snapshot
        if state.wanted > state.written or state.syncing is None:
            yield from (state._replace(writing=target) for target in range(state.written + 1, end + 1))
    elif state.stored < state.writing:
        yield state._replace(stored=state.writing)
    elif state.noted < state.writing:
        yield state._replace(noted=state.writing)
    else:
        yield state._replace(written=state.writing, writing=None)


def work(state, mutant):
    """Yield the states after each step of the threads, and of the loop when they wake it."""
    yield from writes(state, mutant)
    if state.syncing is not None:
        claimed, covered = state.syncing
        yield state._replace(syncing=None, synced=claimed, on_device=covered)
    elif "sync" in state.kinds[state.synced : state.written]:
        claimed = len(state.kinds) if mutant == "sync_covers_closed" else state.written
        yield state._replace(syncing=(claimed, state.stored))
    if reportable(state, mutant) > state.reported:
        yield state._replace(reported=reportable(state, mutant))
    if may_scan(state, mutant):
        yield state._replace(scan=None)
    if may_take_snapshot(state):
        yield state._replace(snapshot=None)


def violation_at_restart(state, mutant, store, has_page):
    """The node starts again with `store` commits. `has_page` is false after a power failure."""
    closed = len(state.kinds)
    keeps_actor = has_page and store == (state.noted if mutant == "actor_follows_written" else closed)
    has_all = has_page and store >= (closed if mutant == "rebuild_follows_closed" else state.noted)
    rebuilds = not state.is_always and not has_all
    if keeps_actor and store < closed:
        return "a dot that a peer may have seen is issued again"
    if store < state.reported and not rebuilds:
        return "a reported commit is lost without a rebuild"
    if any(kind != "plain" for kind in state.kinds[store : state.reported]):
        return "a reported commit that had to be synced is lost"
    if rebuilds and has_page and store == state.stored:
        return "a killed node rebuilds although it has lost no reported commit"
    return None


def violation_in(state, mutant):
    # With the page, a store that lacks written commits is an older copy of the directory.
    restarts = [(store, False) for store in range(state.on_device, state.stored + 1)]
    restarts += [(store, True) for store in range(state.on_device, state.stored + 1)]
    for store, has_page in reversed(restarts):
        if violation := violation_at_restart(state, mutant, store, has_page):
            return violation
    if may_scan(state, mutant) and state.stored < state.scan:
        return "a scan misses an earlier commit"
    if may_take_snapshot(state) and state.stored != state.snapshot:
        return "a snapshot does not hold exactly the earlier commits"
    if (
        state.scan is not None
        and not may_scan(state, mutant)
        and state.snapshot is None
        and not any(writes(state, mutant))
    ):
        return "a scan waits for a sync"
    is_waiting = state.reported < last(state, "sync", "plain") or (state.scan, state.snapshot) != (None, None)
    if is_waiting and not any(work(state, mutant)):
        return "something waits although the threads are idle"
    return None


def run(mutant=None):
    """Visit all states. Return their number, and the violation or None."""
    todo = [State(is_always, (), 0, 0, 0, None, None, 0, 0, 0, None, None, 0) for is_always in (True, False)]
    seen = set(todo)
    while todo:
        state = todo.pop()
        if violation := violation_in(state, mutant):
            return len(seen), violation
        fresh = {*requests(state, mutant), *work(state, mutant)} - seen
        seen |= fresh
        todo += fresh
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no crash loses a reported commit unnoticed, and nothing waits in vain"))
