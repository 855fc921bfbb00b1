#!/usr/bin/env python3
"""Exhaustive model of client-side caching: no client keeps a stale value.

This extends the notifications of notify_model.py to keys that clients have read. A node has one feed at each replica.
After a read it adds the key to the feeds, and the replicas report its changes. In BCAST mode they report all changes.
The rules, with the mutant that removes each:
  1. A replica remembers its last change with its hybrid clock. When a key is added, it reports that change if the clock
     is not below the one at the start of the read (forgets_recent). Only a report of a newer version invalidates the key.
  2. The messages of a feed are numbered. A gap, which a ping or a renewal reveals at the latest, breaks the feed (gap_ignored).
  3. When a feed breaks, the clients drop everything (loss_ignored).
  4. A value is cached only if the feeds include a replica of every read quorum (uncovered_cached).
  5. When the partition gets other replicas, the clients drop everything (move_ignored).
  6. BCAST announces a write when every read quorum sees it. A write with fewer reports is announced after a time, and
     a later report counts as a new write (announces_early).
  7. An invalidation follows the reply of a read that is in flight (overtakes_reply).
  8. A feed needs no pings while it has no key or prefix. They resume with the first key (stays_idle).
  9. A replica repeats its answer to a ping unasked. Such a renewal extends the lease only if the replica had received all
     requests, and otherwise the node pings (renews_blindly).

There is one key on three replicas, and a read asks two of them. Versions are numbers, and a write reaches each replica at
any time. The hybrid clock is reduced to what rule 1 needs: whether a replica has heard of the current read.

Checked: once all writes have reached all replicas and all messages have arrived, the cache is empty or current.

Usage: tracking_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import sys

import states

MUTANTS = (
    "forgets_recent",
    "gap_ignored",
    "loss_ignored",
    "uncovered_cached",
    "move_ignored",
    "announces_early",
    "overtakes_reply",
    "stays_idle",
    "renews_blindly",
)
QUORUM = 2
ADD, LOST_ADD, LOST_REPORT = -1, -2, -3  # The other messages are versions.

# feed: the node's view. has_key: the replica's. heard: its clock has reached the start of the read. late: it has changed
# since. queue: the messages of the feed, in either direction.
Replica = collections.namedtuple("Replica", "version feed has_key heard late queue")
# read: None, or (replicas yet to answer, highest version). held: an invalidation waits for the reply. reports: the
# number of reports of each version, or None once it is announced.
State = collections.namedtuple("State", "bcast replicas read held cached reports written writes reads faults")
FRESH = Replica(0, True, False, False, False, ())
STARTS = [
    State(bcast, (FRESH,) * 3, None, False, None, (0, 0, 0), 0, *budget)
    for bcast in (False, True)
    for budget in ((2, 1, 0), (1, 2, 0), (1, 1, 2))
]  # writes, reads, faults


def change(s, i, **fields):
    return s._replace(replicas=s.replicas[:i] + (s.replicas[i]._replace(**fields),) + s.replicas[i + 1 :])


def send(s, i, message):
    return change(s, i, queue=s.replicas[i].queue + (message,)) if s.replicas[i].feed else s


def invalidate(s, mutant):
    """Without BCAST, the key leaves the table, so later reports are ignored until it is read again."""
    return s._replace(cached=None, held=s.read is not None and s.bcast and mutant != "overtakes_reply")


def is_covered(s):
    return sum(r.feed for r in s.replicas) > len(s.replicas) - QUORUM


def break_feed(s, i, mutant):
    s = change(s, i, feed=False, has_key=False, queue=())
    return s if mutant == "loss_ignored" else invalidate(s, mutant)


def count_report(s, version, mutant):
    if s.reports[version] is None:
        return s
    count = s.reports[version] + 1
    is_visible = count > len(s.replicas) - QUORUM or mutant == "announces_early"
    s = s._replace(reports=s.reports[:version] + (None if is_visible else count,) + s.reports[version + 1 :])
    return invalidate(s, mutant) if is_visible else s


def receive(s, i, mutant):
    replica = s.replicas[i]
    message, s = replica.queue[0], change(s, i, queue=replica.queue[1:])
    if message in (LOST_ADD, LOST_REPORT):
        return s if mutant == "gap_ignored" else break_feed(s, i, mutant)
    if message == ADD:
        s = change(s, i, has_key=True)
        return send(s, i, replica.version) if replica.late and mutant != "forgets_recent" else s
    if s.bcast:
        return count_report(s, message, mutant)
    return invalidate(s, mutant) if s.cached is not None and message > s.cached else s


def end_read(s, mutant):
    """With BCAST, a node with too few feeds repeats its invalidation, which has the same effect as rule 4."""
    usable = not s.held and (is_covered(s) or mutant == "uncovered_cached")
    s = s._replace(cached=s.read[1] if usable else None, read=None, held=False)
    for i in range(len(s.replicas) if usable and not s.bcast else 0):
        s = send(s, i, ADD)
    return s


def is_noticed(s, queue, mutant):
    """Return whether the first message of a feed arrives, or its loss is revealed. If only lost messages remain, the
    number of a renewal reveals a lost report, but a lost request needs a ping."""
    is_renewed = s.bcast or (s.cached is not None and mutant != "stays_idle")
    return max(queue) >= ADD or (is_renewed and (LOST_REPORT in queue or mutant != "renews_blindly"))


def progress(s, mutant):
    """The steps that happen eventually."""
    for i, replica in enumerate(s.replicas):
        for version in range(replica.version + 1, s.written + 1):
            applied = change(s, i, version=version, late=replica.heard and not s.bcast)
            yield send(applied, i, version) if replica.has_key or s.bcast else applied
        if replica.queue and is_noticed(s, replica.queue, mutant):
            yield receive(s, i, mutant)
        if s.read and i in s.read[0]:
            answered = s._replace(read=(s.read[0] - {i}, max(s.read[1], replica.version)))
            yield change(answered, i, heard=not s.bcast)
    if s.read and not s.read[0]:
        yield end_read(s, mutant)
    for version, count in enumerate(s.reports):
        if count:
            yield invalidate(s._replace(reports=s.reports[:version] + (0,) + s.reports[version + 1 :]), mutant)


def disturbances(s, mutant):
    """The steps that may never happen."""
    if s.writes:
        yield s._replace(writes=s.writes - 1, written=s.written + 1)
    if s.reads and s.read is None and s.cached is None:
        new = s._replace(reads=s.reads - 1, replicas=tuple(r._replace(heard=False, late=False) for r in s.replicas))
        for asked in itertools.combinations(range(len(s.replicas)), QUORUM):
            yield new._replace(read=(frozenset(asked), 0))
    if not s.faults:
        return
    s = s._replace(faults=s.faults - 1)
    for i, replica in enumerate(s.replicas):
        if replica.feed:
            yield break_feed(s, i, mutant)
        if replica.queue and replica.queue[0] >= ADD:
            yield change(s, i, queue=(LOST_ADD if replica.queue[0] == ADD else LOST_REPORT,) + replica.queue[1:])
    if not s.bcast and s.read is None:  # A read that spans a move is not cached.
        moved = s._replace(replicas=tuple(FRESH._replace(version=r.version, feed=r.feed) for r in s.replicas))
        yield moved if mutant == "move_ignored" else invalidate(moved, mutant)


def run(mutant=None):
    """Return the number of states, and the violation or None."""
    seen, todo = set(STARTS), list(STARTS)
    while todo:
        state = todo.pop()
        steps = list(progress(state, mutant))
        if not steps and state.cached not in (None, state.written):
            return len(seen), "a client keeps version %d of %d" % (state.cached, state.written)
        for to in steps + list(disturbances(state, mutant)):
            if to not in seen:
                seen.add(to)
                todo.append(to)
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no stale value stays in a cache"))
