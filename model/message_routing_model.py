#!/usr/bin/env python3
"""Exhaustive model of the messages that a node need not send to a member (node/peer/pubsub_bus.h).

One node publishes, and a client of the other subscribes. Their connection keeps the order of its frames, but a frame can take any
time. SUBSCRIBE waits only for a limited time, so the publisher cannot take silence for the absence of subscribers.

The rules, with the mutant that removes each:
  1. The publisher discards a message only if it was published before the end of a lease, and otherwise keeps it (lease_endless).
  2. A PONG grants the lease, which counts from the time at which the PING was sent (lease_from_arrival).
  3. A PONG grants none unless all subscriptions have been sent before it (grant_overtakes).
  4. SUBSCRIBE replies when a barrier has been answered, or when the leases have ended that were granted before it (lease_not_awaited).
  5. The answer counts only if the subscription was sent before the barrier (barrier_overtakes).
  6. A message that has an id is never omitted, because a later one may follow it (ordered_omitted).
  7. The kept messages are sent when a subscription arrives (kept_not_sent).
  8. They are also sent before any later message (kept_overtaken).
  9. They carry their age, and reach only the subscriptions that were confirmed at least so long ago (age_ignored).

Checked: the messages published after SUBSCRIBE has replied arrive, and in order. An earlier one arrives only if it would have with a
broadcast and the same delay. No message with an id is omitted, and SUBSCRIBE can reply after the duration of one lease. A new
connection begins without a lease, like the first state. message_order_model.py covers the order between nodes.

Usage: message_routing_model.py [MUTANT], or --mutants to check that every mutant is caught.
"""
import collections
import sys

import states

MUTANTS = (
    "lease_endless",
    "lease_from_arrival",
    "grant_overtakes",
    "lease_not_awaited",
    "barrier_overtakes",
    "ordered_omitted",
    "kept_not_sent",
    "kept_overtaken",
    "age_ignored",
)
LEASE, END, PINGS, MESSAGES = 1, 2, 1, 2
NONE, UNSENT, SENT, KNOWN = range(4)

# down: the frames to the subscriber's node. up: those to the publisher. held, granted: when the lease ends for each of them.
# awaited: `granted` when SUBSCRIBE began. replied: when it replied, or None. due: the numbers that the client must still receive.
State = collections.namedtuple(
    "State", "now pings down up held granted subscription began awaited has_barrier replied count kept due fault"
)
# sent: when a message that was kept has left, otherwise None.
Message = collections.namedtuple("Message", "number published sent")


def send_kept(s):
    return s._replace(kept=(), down=s.down + tuple(("message", m._replace(sent=s.now)) for m in s.kept))


def publish(s, has_id, mutant):
    """A message with an id also stands for one on a channel whose subscriber is known, and for one that there is no room to keep."""
    message = Message(s.count, s.now, None)
    s = s._replace(count=s.count + 1, due=s.due + (s.count,) * (s.replied is not None))
    if s.subscription == KNOWN or (has_id and mutant != "ordered_omitted"):
        s = s if mutant == "kept_overtaken" else send_kept(s)
        return s._replace(down=s.down + (("message", message),))
    if has_id:
        return s._replace(fault="a message can wait for one that was omitted")
    return s if s.now < s.held or (mutant == "lease_endless" and s.held > 0) else s._replace(kept=s.kept + (message,))


def publisher_steps(s, mutant):
    if s.pings < PINGS:
        yield s._replace(pings=s.pings + 1, down=s.down + (("ping", s.now),))
    if s.count < MESSAGES:
        yield from (publish(s, has_id, mutant) for has_id in (False, True))
    if s.up:
        (kind, sent), s = s.up[0], s._replace(up=s.up[1:])
        if kind == "pong":
            held = (s.now if mutant == "lease_from_arrival" else sent) + LEASE
            yield s._replace(held=held, kept=tuple(m for m in s.kept if m.published >= held))
        elif kind == "subscription":
            yield (s if mutant == "kept_not_sent" else send_kept(s))._replace(subscription=KNOWN)
        else:
            yield s._replace(down=s.down + (("answer", 0),))


def reply(s):
    return s._replace(replied=s.now) if s.replied is None else s


def receive(s, message, mutant):
    if message.sent is not None:
        age = 0 if mutant == "age_ignored" else message.sent - message.published
        if s.replied is None or s.replied > s.now - age:
            return s
        if message.published + (s.now - message.sent) < s.began:
            return s._replace(fault="a message from before the subscription arrives")
    if message.number in s.due[1:]:
        return s._replace(fault="a message arrives without its predecessor")
    return s._replace(due=tuple(number for number in s.due if number != message.number))


def subscriber_steps(s, mutant):
    if s.subscription == NONE:
        yield s._replace(subscription=UNSENT, began=s.now, awaited=s.granted)
    else:
        if s.subscription == UNSENT:
            yield s._replace(subscription=SENT, up=s.up + (("subscription", 0),))
        if not s.has_barrier and (s.subscription != UNSENT or mutant == "barrier_overtakes"):
            yield s._replace(has_barrier=True, up=s.up + (("barrier", 0),))
        if s.now >= s.awaited or mutant == "lease_not_awaited":
            yield reply(s)
    if s.down:
        (kind, body), s = s.down[0], s._replace(down=s.down[1:])
        yield receive(s, body, mutant) if kind == "message" else reply(
            s
        ) if kind == "answer" else s  # A lease can always be refused.
        if kind == "ping" and (s.subscription != UNSENT or mutant == "grant_overtakes"):
            yield s._replace(granted=s.now + LEASE, up=s.up + (("pong", body),))


def run(mutant=None):
    queue = collections.deque([State(0, 0, (), (), 0, 0, NONE, 0, 0, False, None, 0, (), (), None)])
    seen = set(queue)
    while queue:
        s = queue.popleft()
        if s.fault:
            return len(seen), s.fault
        if s.due and s.subscription == KNOWN and not s.down:
            return len(seen), "a message is lost after SUBSCRIBE has replied"
        if s.awaited > s.began + LEASE:
            return len(seen), "SUBSCRIBE waits for more than one lease"
        for after in [s._replace(now=min(s.now + 1, END)), *publisher_steps(s, mutant), *subscriber_steps(s, mutant)]:
            if after not in seen:
                seen.add(after)
                queue.append(after)
    return len(seen), None


if __name__ == "__main__":
    sys.exit(states.main(run, MUTANTS, "a subscriber misses no message"))
