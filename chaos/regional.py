"""The clients of a regional database with convergent collections, and their checks.

Each node has one client. It adds unique elements to a set, a hash and a sorted set, removes elements that any client
has added, and increments one field. A reply must reflect every command that was acknowledged earlier in its own region.
The final reads must reflect those of all regions, except a region that was lost for good.
"""

import collections
import itertools
import math
import random
import threading

from chaos.client import OK, UNCERTAIN, UNREACHED
from chaos.support.checks import Failed

DATABASE = 1
OPTIONS = {f"db.{DATABASE}.consistency": "quorum", f"db.{DATABASE}.scope": "region"}
PACE_S = 0.02
SIZE_MAX = 30  # A client that reads a larger collection removes from it.
# The commands that add, remove and read. * stands for the element.
TYPES = {
    "set": (("SADD", "*"), "SREM", ("SMEMBERS",)),
    "hash": (("HSET", "*", 1), "HDEL", ("HKEYS",)),
    "zset": (("ZADD", 1, "*"), "ZREM", ("ZRANGE", 0, -1)),
}

# `answered` is infinite if the outcome is unknown. The region of a final read is None.
Request = collections.namedtuple("Request", "region invoked answered reply")


def must_see(read, write, lost):
    # Excuse: In a chaos test, the regional writes of a region that was lost for good may be missing.
    return write.answered < read.invoked and (
        read.region == write.region or read.region is None and write.region not in lost
    )


def check_elements(adds, removals, reads, lost, finding):
    """Check the reads of one collection. `adds` maps an element to its request, and `removals` to a list."""
    for read in reads:
        finding.looked += 1
        where = f"in {read.region}" if read.region else "at the end"
        for element in read.reply:
            if element not in adds:
                finding.object(f"{element} is shown {where}, but no add of it was accepted", read.invoked)
            elif seen := [one for one in removals.get(element, ()) if one.reply == 1 and must_see(read, one, lost)]:
                finding.object(f"{element} has returned {where} after its removal", seen[0].invoked, read.invoked)
        for element, add in adds.items():
            if (
                element not in read.reply
                and must_see(read, add, lost)
                and not any(one.invoked < read.answered for one in removals.get(element, ()))
            ):
                finding.object(
                    f"{element}, added in {add.region} and never removed, is missing {where}", add.invoked, read.invoked
                )


def check_total(increments, reads, lost, finding):
    """Check the values of a field to which each of `increments` has added 1."""
    for read in reads:
        finding.looked += 1
        least = sum(must_see(read, one, lost) for one in increments)
        most = sum(one.invoked < read.answered for one in increments)
        if not least <= read.reply <= most:
            finding.object(
                f"the total is {read.reply} in {read.region or 'the end'}, not from {least} to {most}", read.invoked
            )


class RegionalClient(threading.Thread):
    """Sends regional requests to one node."""

    def __init__(self, load, records, node):
        super().__init__(daemon=True)
        self.load, self.records, self.node = load, records, node
        self.number = f"regional-{node.name}"
        self.random = random.Random(f"{load.seed}-{self.number}")
        self.session = load.new_session()
        self.elements = (f"{node.name}-{index}" for index in itertools.count())
        self.failure = None

    def run(self):
        try:
            while not self.load.stopping.wait(PACE_S):
                self.step()
        except Failed as failure:
            self.failure = failure
        finally:
            self.session.close()

    def send(self, is_write, *command):
        """Return the request, or None if it has surely had no effect."""
        outcome, reply, invoked = self.session.request_all(self.node.index, is_write, [("SELECT", DATABASE), command])
        if outcome == UNREACHED:
            self.load.stopping.wait(5 * PACE_S)
        if outcome == OK:
            return Request(self.node.region, invoked, self.session.answered, reply)
        return Request(self.node.region, invoked, math.inf, None) if outcome == UNCERTAIN and is_write else None

    def step(self):
        records, kind = self.records, self.random.choice([*TYPES, "total"])
        key = records.prefix + kind
        if kind == "total":
            if increment := self.send(True, "HINCRBY", key, "n", 1):
                records.increments.append(increment)
            return
        (add, *words), remove, (read, *more) = TYPES[kind]
        if not (shown := self.send(False, read, key, *more)):
            return
        present = sorted(name.decode() for name in shown.reply)
        records.reads[kind].append(shown._replace(reply=set(present)))
        if self.random.randrange(SIZE_MAX) < len(present):
            element = self.random.choice(present)
            if removal := self.send(True, remove, key, element):
                records.removals[kind].setdefault(element, []).append(removal)
        else:
            element = next(self.elements)
            if added := self.send(True, add, key, *(element if word == "*" else word for word in words)):
                records.adds[kind][element] = added


class Regional:
    """The regional clients of a run, and what they have recorded."""

    def __init__(self, load):
        self.prefix = f"{load.prefix}regional:"
        self.adds = {kind: {} for kind in TYPES}
        self.removals = {kind: {} for kind in TYPES}
        self.reads = {kind: [] for kind in TYPES}
        self.increments = []
        self.lost = set()  # The regions that were lost for good.
        self.clients = [RegionalClient(load, self, node) for node in load.nodes]

    def rows(self):
        """Return the requests of these clients (see Session.rows)."""
        return [row for client in self.clients for row in client.session.rows]

    def final_commands(self):
        """Return the commands that read each collection, and then the total."""
        reads = [(read, self.prefix + kind, *more) for kind, (_, _, (read, *more)) in TYPES.items()]
        return [("SELECT", DATABASE), *reads, ("HGET", self.prefix + "total", "n")]

    def values_of(self, replies):
        """Convert the replies to final_commands() into sets of elements, and the total."""
        return [frozenset(name.decode() for name in reply) for reply in replies[1:-1]] + [int(replies[-1] or 0)]

    def check(self, values, now, elements, total):
        """Check all replies, and the final `values` that were read at `now`, for two findings."""
        for kind, value in zip(TYPES, values):
            check_elements(
                self.adds[kind],
                self.removals[kind],
                [*self.reads[kind], Request(None, now, now, value)],
                self.lost,
                elements,
            )
        replies = [one for one in self.increments if one.reply is not None]
        check_total(self.increments, [*replies, Request(None, now, now, values[-1])], self.lost, total)
