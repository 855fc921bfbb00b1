#!/usr/bin/env python3
"""Exhaustive model of actor GC: removing retired actors from version vectors (ring/membership/generation.h).

A node that cannot prove that it remembers all its dots continues under a new actor, and the old actor stays in the
version vector of every partition that it wrote to. The model follows one write d of such an actor x at three
replicas (R = W = 2), the first of which is x's node. That node may have lost d, while others may have it or still
receive it. Two rules could remove x's entry:
  - Drop the entry once all replicas have all of x's dots. This is wrong: a restored disk resurrects deleted data
    (mutant forget).
  - Close x, so that every dot of x counts as seen. Nothing is resurrected, but a write still in flight is lost, even
    if it was acknowledged or read.

The protocol closes x safely. First x's node switches to a new actor (still_writes). Each replica then promises to
accept no unknown dot of x (no_fence), once:
  - every other replica has reported all the dots of x that this replica has (one_away);
  - a later comparison found equal contents, and no stored dot of x is outside the version vector, as read repair can
    leave it (no_scan);
  - no fallback holds a hint from x, however long it has been down (no_hints).

Reports may be stale, but version vectors only grow, and stop growing for x after the promise. When all have
promised, each replica closes x, except one that is rebuilding, which would discard incoming data as already seen
(close_empty). A rebuilding node takes its actor generation from its peers, because its own disk may hold an older
one (early_order).

Checked in every state: deleted data never reappears; a write that was read is returned by every later read; an
acknowledged write is stored somewhere; a new write is never treated as already seen.

Usage: actor_gc_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys

import states

MUTANTS = ("forget", "one_away", "no_scan", "no_fence", "no_hints", "still_writes", "early_order", "close_empty")
PAIRS = list(itertools.permutations(range(3), 2))

# clock: the version vector has d. holds: stores d's version. gone: has applied the write that replaced d. closed:
# has closed x. had: an older copy of the disk holds d. ready: counts in quorums. promised: SENT if the disk may have
# lost the promise since, or KEPT.
ReplicaState = collections.namedtuple("ReplicaState", "clock holds gone closed had ready promised", defaults=(0,))
SENT, KEPT = 1, 2
# early: the first replica still writes as x, or as another actor of x's generation. deltas, repairs: replicas with a
# write or read repair in flight to them. hints: replicas for which a fallback holds a hint.
State = collections.namedtuple("State", "replicas early deltas repairs hints acknowledged shown deleted damages")

NEW = ReplicaState(False, False, False, False, False, True)
WROTE = ReplicaState(True, True, False, False, True, True)
NONE = frozenset()
STARTS = (
    State((NEW,) * 3, False, frozenset({1, 2}), NONE, NONE, False, False, False, 0),  # x has lost d.
    # Sloppy quorum: two hints.
    State((NEW,) * 3, False, NONE, NONE, frozenset({1, 2}), True, False, False, 0),
    # X is still active.
    State((WROTE,) * 3, True, NONE, NONE, NONE, True, False, False, 0),
)


def covers(o):
    return o.clock or o.gone or o.closed


def put(state, i, **what):
    o = state.replicas[i]._replace(**what)
    if o.holds and not o.had:
        o = o._replace(had=True)
    return State(state.replicas[:i] + (o,) + state.replicas[i + 1 :], *state[1:])


def refuses(state, i, mutant):
    o = state.replicas[i]
    return o.promised == KEPT and not covers(o) and mutant != "no_fence"


def take(state, i, mutant):
    """Apply d at replica i, from replication or from the dot log."""
    o = state.replicas[i]
    if refuses(state, i, mutant):
        return state
    return put(state, i, clock=True, holds=o.holds or not covers(o))


def seen(a, b):
    """Return whether a read of a and b finds d. A replica that covers d without holding it overrides the other."""
    return (a.holds or b.holds) and not any(covers(o) and not o.holds for o in (a, b))


def join(state, i, mutant):
    """Rebuild replica i from both others. The first replica also switches to a new actor."""
    others = [o for k, o in enumerate(state.replicas) if k != i]
    holds = any(o.holds for o in (*others, state.replicas[i])) and not any(covers(o) and not o.holds for o in others)
    known = {name: any(getattr(o, name) for o in others) for name in ("clock", "gone", "closed")}
    if state.replicas[i].closed and not state.replicas[i].holds:
        holds = False  # d is discarded as already seen
    return put(state, i, holds=holds, ready=True, **known)._replace(early=state.early if i else mutant == "early_order")


def may_promise(state, i, mutant):
    o, others = state.replicas[i], [
        p for k, p in enumerate(state.replicas) if k != i and (k < 2 or mutant != "one_away")
    ]
    return (
        o.ready
        and not o.promised
        and (mutant == "still_writes" or not state.early)
        and all(p.ready and p.clock >= o.clock for p in others)
        and (mutant == "no_scan" or all(p.holds == o.holds for p in others) and (o.clock or not o.holds))
        and (mutant == "no_hints" or not state.hints)
    )


def closing(state, mutant):
    """Yield the promise and close steps that are enabled."""
    decided = all(o.promised for o in state.replicas[: 2 if mutant == "one_away" else 3])
    for i, o in enumerate(state.replicas):
        if may_promise(state, i, mutant):
            yield put(state, i, promised=KEPT)
        if decided and not o.closed and (o.ready and o.promised == KEPT or mutant == "close_empty" and not o.ready):
            yield put(state, i, closed=True)._replace(repairs=state.repairs - {i})  # fenced: older epoch


def reads(state):
    for i, j in PAIRS:
        a, b = state.replicas[i], state.replicas[j]
        if not (a.ready and b.ready):
            continue
        if seen(a, b):
            yield state._replace(shown=True) if a.holds and b.holds else state._replace(
                repairs=state.repairs | {i if b.holds else j}
            )
            both = put(put(state, i, holds=False, gone=True), j, holds=False, gone=True)
            yield both._replace(deleted=True)
        elif a.holds or b.holds:
            yield put(put(state, i, holds=False, gone=True), j, holds=False, gone=True)


def after(state, mutant):
    replicas = state.replicas
    for i in state.deltas:
        left = state._replace(deltas=state.deltas - {i})
        yield left
        yield take(left, i, mutant) if replicas[i].ready else left
    for i in state.hints:
        if replicas[i].ready:
            yield take(state._replace(hints=state.hints - {i}), i, mutant)
    for i in state.repairs:  # the read replies after the repair is acknowledged
        left = state._replace(repairs=state.repairs - {i})
        yield left
        if (
            replicas[i].ready
            and any(o.holds for k, o in enumerate(replicas) if k != i)
            and not refuses(state, i, mutant)
        ):
            yield put(left, i, holds=replicas[i].holds or not covers(replicas[i]))._replace(shown=True)
    yield from reads(state)
    for i, j in PAIRS:  # anti-entropy from i to j
        a, b = replicas[i], replicas[j]
        if (
            a.ready
            and b.ready
            and (a.clock > b.clock or a.gone > b.gone or a.closed > b.closed)
            and not refuses(state, j, mutant)
        ):
            stays = b.holds and (a.holds or not covers(a)) or a.holds and not covers(b)
            yield put(
                state, j, clock=a.clock or b.clock, gone=a.gone or b.gone, closed=a.closed or b.closed, holds=stays
            )
    if all(o.ready for o in replicas) and any(o.holds for o in replicas) and not any(o.clock for o in replicas):
        stays = not any(covers(o) and not o.holds for o in replicas)  # orphan resolution
        for i in range(3):
            state = put(state, i, holds=stays, clock=stays)
        yield state
    state = state._replace(replicas=replicas)
    if state.early and replicas[0].ready:  # switch to a new actor
        yield state._replace(early=False)
    for i in range(3):
        if not replicas[i].ready:
            yield join(state, i, mutant)
        elif state.damages == 0 and all(o.ready for o in replicas):  # disk lost or restored
            for holds in {False, replicas[i].had}:
                yield put(
                    state,
                    i,
                    clock=False,
                    gone=False,
                    closed=False,
                    holds=holds,
                    ready=False,
                    promised=min(replicas[i].promised, SENT),
                )._replace(damages=1)
    if mutant == "forget" and all(o.ready and o.clock for o in replicas):
        yield state._replace(replicas=tuple(o._replace(clock=False, gone=False) for o in replicas))
    elif mutant != "forget":
        yield from closing(state, mutant)


def violation(state):
    for i, j in PAIRS:
        a, b = state.replicas[i], state.replicas[j]
        if a.ready and b.ready and state.deleted and seen(a, b):
            return "a deleted write reappeared"
        if a.ready and b.ready and state.shown and not state.deleted and not seen(a, b):
            return "a write that was read is lost"
    if state.early and any(o.closed for o in state.replicas):
        return "a new write would be treated as already seen"
    there = state.hints or any(o.holds for o in state.replicas)
    return "an acknowledged write is lost" if state.acknowledged and not state.deleted and not there else None


OTHER = (0, 2, 1)


def canonical(state):
    """Canonicalise the state: the second and third replicas are symmetric."""
    if state.replicas[1] <= state.replicas[2]:
        return state
    moved = {name: frozenset(OTHER[i] for i in getattr(state, name)) for name in ("deltas", "repairs", "hints")}
    return state._replace(replicas=tuple(state.replicas[i] for i in OTHER), **moved)


def run(mutant=None):
    """Search breadth first. Return the number of states, and the path to the first violation or None."""
    before, todo = dict.fromkeys(STARTS), collections.deque(STARTS)
    while todo:
        state = todo.popleft()
        if violation(state):
            message, path = violation(state), []
            while state is not None:
                path.append(str(state))
                state = before[state]
            return len(before), "\n".join(["%s, after" % message] + path[::-1])
        for to in map(canonical, after(state, mutant)):
            if to not in before:
                before[to] = state
                todo.append(to)
    return len(before), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no write is resurrected or lost"))
