#!/usr/bin/env python3
"""Exhaustive model of a record with siblings that a disk silently loses while further siblings are written.

silent_loss_model.py distinguishes deletion from loss by what the key still holds. That fails for siblings, because
any sibling may have replaced any other. Once a replica that lost a record accepts a new sibling, it appears to have
replaced the old one, and the other replicas would drop it too. The loss must be detected earlier:
  - A causal write lists the coordinator's other siblings (mutant no_beside). A replica that holds nothing but covers
    one of them has lost it. After a collected delete, the replica would already have this write.
  - A coordinator that holds nothing queries another replica before it writes (never_asks). Without a response it
    still writes, but is distrusted until it has rescanned its disk (silence_is_enough).
  - Anti-entropy and read repair detect the loss in the same way (state_not_looked_at, repair_not_looked_at).
  - Until it is rebuilt, a replica that detected a loss counts in no quorum, and its lack of a version is no evidence
    of a deletion (believed_meanwhile).
  - An empty key state removes no sibling (nothing_explains). The implementation removes one once all other replicas
    report an empty state; otherwise a replica that missed a replacement and its deletion would keep the sibling
    forever.

The model has one key on three replicas with R = W = 2, all starting with sibling 0. Replica 0 loses its record at
any time when the others hold its contents and no message is in flight. Writes are blind, or replace or delete what a
read returned. Messages are late or lost. There are 767 states with one further write, and 130,804 with two
(WRITES=2; 20 s with pypy3).

Checked: an acknowledged sibling that no write has replaced is kept by the intact replicas and returned by every
read.

A suspected replica counts in no quorum, so a false suspicion costs availability. The implementation also suspects a record
that is not empty, if it lacks a listed sibling and the coordinator knew all of its versions. A second search has no loss,
three further writes and any order of delivery. It checks that this never happens, provided that a coordinator whose record
names a write that it has not applied casts no such suspicion (missed_write_suspected).

Usage: sibling_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import os
import sys

import states

MUTANTS = (
    "no_beside",
    "never_asks",
    "silence_is_enough",
    "state_not_looked_at",
    "repair_not_looked_at",
    "believed_meanwhile",
    "nothing_explains",
    "missed_write_suspected",
)
REPLICAS = range(3)
WRITES = int(os.environ.get("WRITES", 1))  # in addition to the first

# Dot sets are bit masks. A write lists the dots that it replaces, the coordinator's other siblings, and whether it
# is a delete.
Write = collections.namedtuple("Write", "replaced beside deletes")
ReplicaState = collections.namedtuple("ReplicaState", "clock held gone distrusted")
# todo: (write, replica) pairs in flight. repairs: (replica, shown, gone) read repairs in flight.
State = collections.namedtuple("State", "replicas writes todo acked repairs vanished")

START = State(
    tuple(ReplicaState(1, 1, 0, False) for _ in REPLICAS), (Write(0, 0, False),), frozenset(), 1, frozenset(), False
)


def put(state, o, **changes):
    replicas = list(state.replicas)
    replicas[o] = replicas[o]._replace(**changes)
    return state._replace(replicas=tuple(replicas))


def distrust(state, o):
    """Distrust a replica until it has rescanned its disk. Only the replica that lost data stays distrusted."""
    return put(state, o, distrusted=True) if state.vanished and o == 0 else state


def insert(state, o, shown, gone, clock):
    """Merge versions (`shown`), replaced dots (`gone`) and applied dots (`clock`) into replica o."""
    own = state.replicas[o]
    held = (own.held | shown & ~(own.clock | own.gone)) & ~gone
    clock |= own.clock
    return put(state, o, held=held, clock=clock, gone=(own.gone | gone) & ~clock)


def lacks(state, o, shown):
    """Return whether replica o once applied one of `shown` but holds nothing that could have replaced it."""
    own = state.replicas[o]
    return own.held == 0 and not own.distrusted and shown & own.clock & ~own.gone != 0


def apply(state, w, o, mutant):
    """Apply replicated write w at replica o."""
    write, dot = state.writes[w], 1 << w
    if state.replicas[o].clock & dot:
        return state
    if mutant != "no_beside" and lacks(state, o, write.beside):
        state = distrust(state, o)
    return insert(state, o, dot, write.replaced, dot)


def write(state, o, replaced, deletes, mutant):
    """Coordinate a write without a query phase."""
    w = len(state.writes)
    new = Write(replaced, state.replicas[o].held & ~replaced, deletes)
    state = state._replace(writes=state.writes + (new,), todo=state.todo | {(w, q) for q in REPLICAS if q != o})
    return insert(state, o, 1 << w, replaced, 1 << w)


def begin(state, o, replaced, deletes, mutant):
    """Yield every outcome of starting a causal write."""
    if state.replicas[o].held or state.replicas[o].distrusted or mutant == "never_asks":
        yield write(state, o, replaced, deletes, mutant)
        return
    for q in REPLICAS:
        other = state.replicas[q]
        if q == o or other.distrusted:
            continue
        yield write(distrust(state, o) if lacks(state, o, other.held) else state, o, replaced, deletes, mutant)
    yield write(state if mutant == "silence_is_enough" else distrust(state, o), o, replaced, deletes, mutant)


def exchange(state, a, b, mutant):
    """Run anti-entropy: if a lacks a dot of b, a merges b's state of the key."""
    mine, theirs = state.replicas[a], state.replicas[b]
    if theirs.clock & ~mine.clock == 0:
        return state
    if mutant != "state_not_looked_at" and lacks(state, a, theirs.held):
        state = distrust(state, a)
    if theirs.distrusted and mutant != "believed_meanwhile":  # take its versions, but not its absences
        return insert(state, a, theirs.held, theirs.gone, 0)
    deletes = sum(1 << w for w, write in enumerate(state.writes) if write.deletes)
    gone = theirs.gone  # an empty state removes no sibling
    if theirs.held or mutant == "nothing_explains":
        gone |= mine.held & theirs.clock & ~theirs.held
    informative = theirs.held | theirs.gone | mine.held & deletes or mutant == "nothing_explains"
    return insert(state, a, theirs.held, gone, theirs.clock if informative else 0)


def merge_responses(state, who):
    """Merge the responses of `who`. Return (shown, gone), or None if an absence is unexplained."""
    replicas = [state.replicas[o] for o in who]
    every = 0
    for own in replicas:
        every |= own.held
    gone = 0
    for dot in (1 << w for w in range(len(state.writes))):
        deniers = [own for own in replicas if every & dot & ~own.held and (own.clock | own.gone) & dot]
        for own in deniers:
            if own.held or not own.clock & dot or len(deniers) > 1:
                gone |= dot
            elif not any(q.held & dot and own.clock & ~q.clock == 0 for q in replicas):
                return None
    return every & ~gone, gone


def read(state, c, mutant):
    """Yield (result, next state) for each read that c can coordinate. A distrusted replica is replaced by the third."""
    for o in REPLICAS:
        third = 3 - c - o
        if o == c:
            continue
        who = [q for q in (c, o) if not state.replicas[q].distrusted or mutant == "believed_meanwhile"]
        if len(who) < 2 and not state.replicas[third].distrusted:
            who.append(third)
        found = merge_responses(state, who) if c in who and len(who) > 1 else None
        if found is None:
            continue  # forwarded, or retried with all three replicas
        shown, gone = found
        after = state
        if any(state.replicas[q].held != shown for q in who):
            for q in who:
                after = repair(after, q, shown, gone, mutant)
            if len(after.repairs) < 1:
                after = after._replace(repairs=after.repairs | {(q, shown, gone) for q in REPLICAS if q not in who})
        yield shown, after


def repair(state, o, shown, gone, mutant):
    """Apply read repair, which never removes a tombstone."""
    own = state.replicas[o]
    deletes = sum(1 << w for w, write in enumerate(state.writes) if write.deletes)
    if mutant != "repair_not_looked_at" and lacks(state, o, shown) and shown & ~own.clock:
        state = distrust(state, o)
    return insert(state, o, shown, gone & ~(own.held & deletes), 0)


def rebuild(state, o):
    """Rebuild replica o: send what only it holds, reset its state, and merge the others' states."""
    for q in REPLICAS:
        if q != o:
            state = insert(state, q, state.replicas[o].held, state.replicas[o].gone, 0)
    state = put(state, o, clock=0, held=0, gone=0, distrusted=False)
    for q in REPLICAS:
        if q != o:
            state = exchange(state, o, q, None)
    return state._replace(vanished=None)


def collect(state, o):
    """Collect the tombstones that every replica has, once replica o has every dot that the others reported."""
    own = state.replicas[o]
    for w, one in enumerate(state.writes):
        if one.deletes and all(q.clock >> w & 1 and q.clock & ~own.clock == 0 for q in state.replicas):
            own = own._replace(held=own.held & ~(1 << w))
    return put(state, o, held=own.held)


def after(state, mutant):
    for w, o in state.todo:
        yield apply(state, w, o, mutant)
    if state.vanished is False:  # messages in flight are lost
        yield state._replace(todo=frozenset(), repairs=frozenset())
    for one in state.repairs:
        yield repair(state, *one, mutant)._replace(repairs=state.repairs - {one})
    for o in REPLICAS:
        own = state.replicas[o]
        if len(state.writes) <= WRITES:
            yield from begin(state, o, 0, False, mutant)
            for shown, to in read(state, o, mutant):
                if shown:
                    yield from begin(to, o, shown, False, mutant)
                    yield from begin(to, o, shown, True, mutant)
        for _, to in read(state, o, mutant):
            yield to
        for q in REPLICAS:
            if q != o:
                yield exchange(state, o, q, mutant)
        yield collect(state, o)
        if own.distrusted and not any(state.replicas[q].distrusted for q in REPLICAS if q != o):
            yield rebuild(state, o)
    mine = state.replicas[0]
    if (
        state.vanished is False
        and not (state.todo or state.repairs)
        and mine.held
        and all(mine.held & ~state.replicas[o].held == 0 for o in (1, 2))
    ):
        yield put(state, 0, held=0, gone=0)._replace(vanished=True)


def counts(state):
    """Return the dots that are acknowledged and not replaced."""
    alive = state.acked
    for one in state.writes:
        alive &= ~one.replaced
    return alive & ~sum(1 << w for w, write in enumerate(state.writes) if write.deletes)


def violation(state, mutant):
    alive = counts(state)
    for o in REPLICAS:
        own = state.replicas[o]
        if (o > 0 or not state.vanished) and alive & own.clock & ~own.held:
            return "replica %d has dropped a live sibling" % o
        for shown, _ in read(state, o, mutant):
            if alive & ~shown:
                return "a read by replica %d misses a live sibling" % o
    return None


def tidy(state):
    """Canonicalise the state: update acknowledgements, drop redundant messages, and order replicas 1 and 2."""
    acked, first, second = state.acked, *state.replicas[1:]
    for w in range(len(state.writes)):
        acked |= (sum(own.clock >> w & 1 for own in state.replicas) > 1) << w
    todo = frozenset((w, o) for w, o in state.todo if not state.replicas[o].clock >> w & 1)
    state = state._replace(todo=todo, acked=acked)
    if second > first:
        other = (0, 2, 1)
        state = state._replace(
            replicas=(state.replicas[0], second, first),
            todo=frozenset((w, other[o]) for w, o in todo),
            repairs=frozenset((other[o], shown, gone) for o, shown, gone in state.repairs),
        )
    return state


def false_suspicion(mutant):
    """Return a state without loss in which a write makes a replica suspect its record, or None."""
    seen, todo = set(), [START]
    while todo:
        state = todo.pop()
        following = [apply(state, w, o, None)._replace(todo=state.todo - {(w, o)}) for w, o in state.todo]
        for o, own in enumerate(state.replicas):
            has_unapplied = (own.held | own.gone) & ~own.clock and mutant != "missed_write_suspected"
            if not has_unapplied and any(
                own.held & q.clock & ~q.held and not q.held & ~own.clock for q in state.replicas
            ):
                return "the next write of replica %d casts a false suspicion: %s" % (o, state)
            if len(state.writes) < 3:  # the client has read at any replica
                following += [
                    write(state, o, replaced, False, None) for replaced in {0, *(q.held for q in state.replicas)}
                ]
        todo += set(following) - seen
        seen.update(following)
    return None


def run(mutant=None):
    """Search breadth first. Return the number of states, and the path to the first violation or None."""
    failure = false_suspicion(mutant)
    if failure:
        return 0, failure
    before, todo = {START: None}, collections.deque([START])
    while todo:
        state = todo.popleft()
        failure = violation(state, mutant)
        if failure:
            path = [failure]
            while state is not None:
                path.insert(0, str(state))
                state = before[state]
            return len(before), "\n".join(path)
        for to in map(tidy, after(state, mutant)):
            if to not in before:
                before[to] = state
                todo.append(to)
    return len(before), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no sibling is lost"))
