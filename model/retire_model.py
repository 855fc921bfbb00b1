#!/usr/bin/env python3
"""Executable model of how the clock entries of actors that issue no more end (ring/generation.h, quorum/retire.c).

A node that cannot prove that it remembers each of its dots goes on under a new actor, and the old one stays in the clocks of
all partitions that it wrote to.  This is one write d of such an actor x, at three owners of its key (R = W = 2); the first is
x's node.  It may have lost d with the end of its log; others may have got it, or still get it.  Two rules could end the entry:
  - *forget*: it is dropped where all owners have all of it.  Wrong: what has been deleted comes back with a restored disk.
  - *close*: from then on every dot of x counts as known, also those that nobody has seen.  Nothing comes back, but what is
    still out there when that is decided is lost, though it was acknowledged, or shown to somebody.
So x's node begins a new actor first (still_writes).  Then each owner *promises* to take in no dot of x that it does not know, once
  * all others have said that they have those dots of x that it has itself                              (one_away: all but one)
  * contents were alike since, and it stores no dot of x that is in no clock, as read repair leaves it  (no_scan)
  * no fallback keeps a hint of x, however long it has been away                                        (no_hints)
What others have said may be old; but their clocks only grow, and those of who has promised do not.  A promise that is not kept is a
bug, too (no_fence).  When all have promised x is closed: each owner does that when it learns of it, but not one that is being filled
(close_empty): it would take what it is sent for known.  Who has forgotten asks those whom it joins for the generation of actors
in which it begins: its own disk may name an earlier one (early_order).

All states are visited.  Checked: what was deleted is never seen again; what was shown is seen by every read; what was
acknowledged is somewhere; what is written next is not taken for known.
Run: python3 retire_model.py [bug]; with --alarm each bug is shown to be caught.
Bugs: forget, one_away, no_scan, no_fence, no_hints, still_writes, early_order, close_empty.
"""
import collections
import itertools
import sys

import states

BUGS = ("forget", "one_away", "no_scan", "no_fence", "no_hints", "still_writes", "early_order", "close_empty")
PAIRS = list(itertools.permutations(range(3), 2))

# clock: has d.  holds: stores its version.  gone: knows by the write that replaced it.  closed: knows all of x.  had: an
# older copy of this disk holds it.  ready: counts in quorums.
# promised: TOLD, and its disk may have forgotten that since; or KEPT.
Owner = collections.namedtuple("Owner", "clock holds gone closed had ready promised", defaults=(0,))
TOLD, KEPT = 1, 2
# early: the first owner writes as x, or as another actor of x's configuration.
# deltas, repairs: owners to whom one is on its way.  hints: owners for whom a fallback keeps one.
State = collections.namedtuple("State", "owners early deltas repairs hints acknowledged shown deleted damages")

NEW = Owner(False, False, False, False, False, True)
WROTE = Owner(True, True, False, False, True, True)
NONE = frozenset()
STARTS = (State((NEW,) * 3, False, frozenset({1, 2}), NONE, NONE, False, False, False, 0),           # x has lost d.
          State((NEW,) * 3, False, NONE, NONE, frozenset({1, 2}), True, False, False, 0),            # Sloppy: two hints were enough.
          State((WROTE,) * 3, True, NONE, NONE, NONE, True, False, False, 0))                        # x is at work.


def covers(o):
    return o.clock or o.gone or o.closed


def put(state, i, **what):
    o = state.owners[i]._replace(**what)
    if o.holds and not o.had:
        o = o._replace(had=True)
    return State(state.owners[:i] + (o,) + state.owners[i + 1:], *state[1:])


def refuses(state, i, bug):
    o = state.owners[i]
    return o.promised == KEPT and not covers(o) and bug != "no_fence"


def take(state, i, bug):
    """Its delta is applied: at once, or from a log."""
    o = state.owners[i]
    if refuses(state, i, bug):
        return state
    return put(state, i, clock=True, holds=o.holds or not covers(o))


def seen(a, b):
    """What a read of these two shows: who covers it and does not hold it is believed."""
    return (a.holds or b.holds) and not any(covers(o) and not o.holds for o in (a, b))


def join(state, i, bug):
    """Who is not ready joins both others.  The first owner begins a new actor then."""
    others = [o for k, o in enumerate(state.owners) if k != i]
    holds = any(o.holds for o in (*others, state.owners[i])) and not any(covers(o) and not o.holds for o in others)
    known = {name: any(getattr(o, name) for o in others) for name in ("clock", "gone", "closed")}
    if state.owners[i].closed and not state.owners[i].holds:
        holds = False                                        # It takes it for known.
    return put(state, i, holds=holds, ready=True, **known)._replace(early=state.early if i else bug == "early_order")


def may_promise(state, i, bug):
    o, others = state.owners[i], [p for k, p in enumerate(state.owners) if k != i and (k < 2 or bug != "one_away")]
    return (o.ready and not o.promised and (bug == "still_writes" or not state.early)
            and all(p.ready and p.clock >= o.clock for p in others)
            and (bug == "no_scan" or all(p.holds == o.holds for p in others) and (o.clock or not o.holds))
            and (bug == "no_hints" or not state.hints))


def closing(state, bug):
    """The steps in their order."""
    decided = all(o.promised for o in state.owners[:2 if bug == "one_away" else 3])
    for i, o in enumerate(state.owners):
        if may_promise(state, i, bug):
            yield put(state, i, promised=KEPT)
        if decided and not o.closed and (o.ready and o.promised == KEPT or bug == "close_empty" and not o.ready):
            yield put(state, i, closed=True)._replace(repairs=state.repairs - {i})           # of an older epoch


def reads(state):
    for i, j in PAIRS:
        a, b = state.owners[i], state.owners[j]
        if not (a.ready and b.ready):
            continue
        if seen(a, b):
            yield state._replace(shown=True) if a.holds and b.holds else state._replace(repairs=state.repairs | {i if b.holds else j})
            both = put(put(state, i, holds=False, gone=True), j, holds=False, gone=True)
            yield both._replace(deleted=True)
        elif a.holds or b.holds:
            yield put(put(state, i, holds=False, gone=True), j, holds=False, gone=True)


def after(state, bug):
    owners = state.owners
    for i in state.deltas:
        left = state._replace(deltas=state.deltas - {i})
        yield left
        yield take(left, i, bug) if owners[i].ready else left
    for i in state.hints:
        if owners[i].ready:
            yield take(state._replace(hints=state.hints - {i}), i, bug)
    for i in state.repairs:                                  # the read answers once it is acknowledged
        left = state._replace(repairs=state.repairs - {i})
        yield left
        if owners[i].ready and any(o.holds for k, o in enumerate(owners) if k != i) and not refuses(state, i, bug):
            yield put(left, i, holds=owners[i].holds or not covers(owners[i]))._replace(shown=True)
    yield from reads(state)
    for i, j in PAIRS:                                       # i tells j what it knows
        a, b = owners[i], owners[j]
        if a.ready and b.ready and (a.clock > b.clock or a.gone > b.gone or a.closed > b.closed) and not refuses(state, j, bug):
            stays = b.holds and (a.holds or not covers(a)) or a.holds and not covers(b)
            yield put(state, j, clock=a.clock or b.clock, gone=a.gone or b.gone, closed=a.closed or b.closed, holds=stays)
    if all(o.ready for o in owners) and any(o.holds for o in owners) and not any(o.clock for o in owners):
        stays = not any(covers(o) and not o.holds for o in owners)                           # settle (partition_model.py)
        for i in range(3):
            state = put(state, i, holds=stays, clock=stays)
        yield state
    state = state._replace(owners=owners)
    if state.early and owners[0].ready:                      # it begins a new actor
        yield state._replace(early=False)
    for i in range(3):
        if not owners[i].ready:
            yield join(state, i, bug)
        elif state.damages == 0 and all(o.ready for o in owners):                            # its disk is lost, or an older one
            for holds in {False, owners[i].had}:
                yield put(state, i, clock=False, gone=False, closed=False, holds=holds, ready=False,
                          promised=min(owners[i].promised, TOLD))._replace(damages=1)
    if bug == "forget" and all(o.ready and o.clock for o in owners):
        yield state._replace(owners=tuple(o._replace(clock=False, gone=False) for o in owners))
    elif bug != "forget":
        yield from closing(state, bug)


def wrong(state):
    for i, j in PAIRS:
        a, b = state.owners[i], state.owners[j]
        if a.ready and b.ready and state.deleted and seen(a, b):
            return "what was deleted is back"
        if a.ready and b.ready and state.shown and not state.deleted and not seen(a, b):
            return "what was shown is lost"
    if state.early and any(o.closed for o in state.owners):
        return "what is written next is taken for known"
    there = state.hints or any(o.holds for o in state.owners)
    return "what was acknowledged is lost" if state.acknowledged and not state.deleted and not there else None


OTHER = (0, 2, 1)


def same(state):
    """The second and the third owner are alike: one state stands for both."""
    if state.owners[1] <= state.owners[2]:
        return state
    moved = {name: frozenset(OTHER[i] for i in getattr(state, name)) for name in ("deltas", "repairs", "hints")}
    return state._replace(owners=tuple(state.owners[i] for i in OTHER), **moved)


def run(bug=None):
    """Visit all states.  Return how many, and the way to the first that is wrong."""
    before, todo = dict.fromkeys(STARTS), collections.deque(STARTS)
    while todo:
        state = todo.popleft()
        if wrong(state):
            words, way = wrong(state), []
            while state is not None:
                way.append(str(state))
                state = before[state]
            return len(before), "\n".join(["%s, after" % words] + way[::-1])
        for to in map(same, after(state, bug)):
            if to not in before:
                before[to] = state
                todo.append(to)
    return len(before), None


if __name__ == "__main__":
    sys.exit(states.main(run, BUGS, "nothing comes back, and nothing is lost"))
