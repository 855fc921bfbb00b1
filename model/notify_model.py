#!/usr/bin/env python3
"""Exhaustive model of key notifications: a blocked client is never left waiting beside an element.

A node with blocked clients subscribes to their key at its replicas, and tries their command again after each wake-up.
The rules, with the mutant that removes each:
  1. The subscriber repeats SUBSCRIBE until the replica has sent a NOTIFY (subscribe_once).
  2. A new subscription counts as a change, which covers the writes since the failed attempt (new_is_unchanged).
  3. The replica repeats NOTIFY until a SUBSCRIBE acknowledges its current count of changes (notify_once,
     any_ack_counts).
  4. A NOTIFY counts only if it has the id of the current subscription (old_id_counts).
  5. The subscriber subscribes again, with a new id, when the connection is new (no_resubscribe) or the partition has
     another replica (replicas_ignored).
  6. A wake-up during an attempt causes another attempt (wake_lost_in_attempt).

One replica at a time is enough to model, because the subscriptions at different replicas are independent. A push
commits first and reaches the replica later. An attempt sees every committed push. Messages stay in order, but can be
dropped. A broken connection loses its messages and the replica's subscription.

Checked: from every state in which a client waits beside an element, the client can be served without a further fault,
push or client.

Usage: notify_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "subscribe_once",
    "new_is_unchanged",
    "notify_once",
    "any_ack_counts",
    "old_id_counts",
    "no_resubscribe",
    "replicas_ignored",
    "wake_lost_in_attempt",
)
IN_FLIGHT_MAX = 2  # messages per direction

# client: none, reading or failed (in an attempt), or waiting. id: 0 without a subscription. seen: 0 until confirmed.
# entry: the replica's (id, changes, acknowledged), or None. unapplied: pushes that have not reached the replica.
State = collections.namedtuple(
    "State", "client woken id last_id seen entry up down elements unapplied " "pushes clients drops breaks"
)
STARTS = [
    State("none", False, 0, 0, 0, None, (), (), 0, 0, *budget) for budget in ((1, 1, 1, 1), (1, 2, 2, 0), (2, 2, 1, 0))
]  # pushes, clients, drops, breaks


def up(s, message):
    return s._replace(up=s.up + (message,))


def notify(s):
    return s._replace(down=s.down + (s.entry[:2],))


def subscribe(s):
    return up(s._replace(id=s.last_id + 1, last_id=s.last_id + 1, seen=0), (s.last_id + 1, 0))


def leave(s):
    return (up(s, None) if s.id else s)._replace(client="none", id=0, seen=0, woken=False)


def at_replica(s, message, mutant):
    """Handle SUBSCRIBE (id, seen), or UNSUBSCRIBE (None)."""
    if message is None:
        return s._replace(entry=None)
    if s.entry is None or s.entry[0] != message[0]:
        return notify(s._replace(entry=(message[0], 1, False)))
    if message[1] == s.entry[1] or message[1] and mutant == "any_ack_counts":
        return s._replace(entry=s.entry[:2] + (True,))
    return s._replace(entry=s.entry[:2] + (False,))


def at_subscriber(s, message, mutant):
    """Handle NOTIFY (id, changes)."""
    if not s.id:
        return up(s, None)
    if message[0] != s.id and mutant != "old_id_counts":
        return s
    wakes = message[1] != s.seen and (message[1] > 1 or mutant != "new_is_unchanged")
    return up(s._replace(seen=message[1], woken=s.woken or wakes), (s.id, message[1]))


def progress(s, mutant):
    """The steps that happen eventually."""
    if s.client == "waiting" and s.woken:
        yield s._replace(client="reading", woken=False)
    if s.client == "reading":
        yield leave(s._replace(elements=s.elements - 1)) if s.elements else s._replace(client="failed")
    if s.client == "failed":
        waiting = s._replace(client="waiting", woken=s.woken and mutant != "wake_lost_in_attempt")
        yield waiting if s.id else subscribe(waiting)
    if s.unapplied:
        applied = s._replace(unapplied=s.unapplied - 1)
        changed = applied._replace(entry=s.entry and (s.entry[0], s.entry[1] + 1, False))
        yield notify(changed) if s.entry and mutant == "notify_once" else changed
    if s.id and not s.seen and not s.up and mutant != "subscribe_once":
        yield up(s, (s.id, 0))
    if s.entry and not s.entry[2] and not s.down and mutant != "notify_once":
        yield notify(s)
    if s.up:
        yield at_replica(s._replace(up=s.up[1:]), s.up[0], mutant)
    if s.down:
        yield at_subscriber(s._replace(down=s.down[1:]), s.down[0], mutant)


def disturbances(s, mutant):
    """The steps that may never happen."""
    if s.pushes:
        yield s._replace(pushes=s.pushes - 1, elements=s.elements + 1, unapplied=s.unapplied + 1)
    if s.client == "none" and s.clients:
        yield s._replace(client="reading", clients=s.clients - 1)
    if s.client == "waiting":
        yield leave(s)
    if s.drops and s.up:
        yield s._replace(drops=s.drops - 1, up=s.up[1:])
    if s.drops and s.down:
        yield s._replace(drops=s.drops - 1, down=s.down[1:])
    if s.breaks:
        broken = s._replace(breaks=s.breaks - 1, entry=None, up=(), down=())
        for ignored in ("no_resubscribe", "replicas_ignored"):  # Another replica looks like a new connection.
            yield subscribe(broken) if s.id and mutant != ignored else broken


def explore(start, mutant):
    """Visit all states. Return their number, and whether the client can be served from each."""
    before, todo = {start: []}, [start]
    while todo:
        state = todo.pop()
        crowded = max(len(state.up), len(state.down)) > IN_FLIGHT_MAX
        steps = [(to, True) for to in progress(state, mutant)]
        steps += [] if crowded else [(to, False) for to in disturbances(state, mutant)]
        for to, is_progress in steps:
            to = to._replace(up=to.up[: IN_FLIGHT_MAX + 1], down=to.down[: IN_FLIGHT_MAX + 1])  # A full link drops.
            if to not in before:
                before[to] = []
                todo.append(to)
            if is_progress:
                before[to].append(state)
    ends = [s for s in before if s.client == "none" or not s.elements]
    can_end = set(ends)
    while ends:
        for state in before[ends.pop()]:
            if state not in can_end:
                can_end.add(state)
                ends.append(state)
    return len(before), len(can_end) == len(before)


def run(mutant=None):
    """Return the number of states, and the violation or None."""
    total = 0
    for start in STARTS:
        count, is_live = explore(start, mutant)
        total += count
        if not is_live:
            return total, "a client waits for ever beside an element"
    return total, None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "no wake-up is lost"))
