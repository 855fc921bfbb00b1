#!/usr/bin/env python3
"""Model of a replica that counts toward quorums during a partition transfer. Read partition_model.py first.

Claim: between any two steps of a transfer, a replica that has kept its data is as good a member of a quorum as one
that has only missed some writes. Quorum intersection, which the other models rely on, therefore still holds.

 1. A replica that is only behind acknowledges writes, answers reads and coordinates while it merges chunks. A replica
    that may have lost data does none of this until it has merged the others.
 2. Every chunk carries the range tombstones that its sender holds. The receiver stores them before it merges a key.
    Otherwise it would drop a flushed version and hold nothing that outranks the older versions of other replicas.
 3. A chunk removes no range tombstone. The receiver needs it until its own sweep has rewritten all keys.
 4. For the keys up to the cursor, the dots of the chunks count as applied. That holds for replicated writes, and also
    for the read repair of the replica's own requests. The version vector gains these dots only after the last chunk,
    and a version that arrived in between would outlive the write that replaced it.
 5. A replica that has applied a write covers every version that the write has replaced: by its version vector, or by a residual
    dot in the record. A transfer yields the vector that the sender had at the first key, so each later chunk must still name the
    residual dots of that moment. The sender *pins* them until all replicas have applied them. Another sender has no such pins,
    and neither has one that has lost its data, so the transfer then begins again at the first key.
 6. A corrupt replica gives a rebuild no dots, but it may be the only one that knows what a write has replaced. The receiver drops
    a sibling that this sender has applied and lacks, if the sender holds a later one. The sibling may come from the other source,
    so the corrupt copy is merged again after that one.

No replica has a dot log here, so only replicated writes, read repair and transfers spread data. Checks:
  (1) a replica that counts holds every write that it has acknowledged, or something that supersedes that write;
  (2) a replica that counts never shows a version again that a flush has deleted there;
  (3) replicas with equal version vectors show the same versions, apart from those that only read repair has spread;
  (4) the first sentence of rule 5.

Usage: see seeds.py.
"""
import random
import sys
from collections import namedtuple

import seeds

MUTANTS = set()
KEYS = ("a", "b", "c")  # In the order of a transfer.
CAUSAL = "b"  # This key has causal writes, and the others have plain ones.
END = "z"

# A dot is a number, which is also the timestamp of its write. A flush has no key, and `replaced` holds what it deletes.
Write = namedtuple("Write", "dot key replaced")
Chunk = namedtuple("Chunk", "clock withheld flushes last keys")


class Replica:
    def __init__(self):
        self.clock = set()
        self.store = {key: set() for key in KEYS}
        self.residual = {key: set() for key in KEYS}
        self.pinned, self.is_corrupt = set(), False
        self.flushes = {}  # The range tombstones: dot -> the deleted dots.
        self.cursor, self.common, self.chunk = "", set(), None
        self.sender, self.sources = None, set()  # `sources` must still be merged after a data loss.
        self.acknowledged, self.flushed = set(), set()  # For the checks.

    def counts(self):
        return not self.sources or "lost_replica_counts" in MUTANTS

    def is_flushed(self, key, dot):
        return any(dot in gone or key != CAUSAL and dot < flush for flush, gone in self.flushes.items())

    def shown(self, key):
        live = {dot for dot in self.store[key] if not self.is_flushed(key, dot)}
        return live if key == CAUSAL or not live else {max(live)}

    def covers(self, key, dot, by_cursor=True):
        return dot in self.clock or dot in self.residual[key] or by_cursor and key <= self.cursor and dot in self.common

    def drop(self, key, dots):
        self.store[key] -= dots
        self.residual[key] |= dots

    def prune(self):
        for key in KEYS:
            self.residual[key] -= self.clock - self.pinned

    def rewind(self, sender):
        self.cursor, self.common, self.chunk, self.sender = "", set(), None, sender

    def apply(self, write):
        if write.key is None:
            if write.dot not in self.clock:
                self.flushes[write.dot] = write.replaced
        elif write.key <= self.cursor and write.dot in self.common:
            return
        else:
            if not self.covers(write.key, write.dot):
                self.store[write.key].add(write.dot)
            self.drop(write.key, write.replaced)
        self.clock.add(write.dot)

    def repair(self, key, other):
        """Merge another replica's response to a read that this replica coordinates."""
        self.store[key] |= {
            dot for dot in other.shown(key) if not self.covers(key, dot, "repair_ignores_cursor" not in MUTANTS)
        }

    def sweep(self, key):
        self.drop(key, self.store[key] - self.shown(key))

    def read_chunk(self, after, last):
        keys = {
            key: (self.shown(key), self.residual[key] | self.store[key] - self.shown(key))
            for key in KEYS
            if after < key <= last
        }
        if after == "" and "residual_not_pinned" not in MUTANTS:
            self.pinned |= set().union(*self.residual.values()) - self.clock
        clock, withheld = (set(), set(self.clock)) if self.is_corrupt else (set(self.clock), set())
        return Chunk(clock, withheld, dict(self.flushes), last, keys)

    def merge_chunk(self):
        chunk, self.chunk = self.chunk, None
        if self.cursor == "" or "chunk_omits_range_tombstones" not in MUTANTS:
            self.flushes.update({dot: gone for dot, gone in chunk.flushes.items() if dot not in self.clock})
        if self.cursor == "" and "chunk_drops_range_tombstone" in MUTANTS:
            self.flushes = {
                dot: gone for dot, gone in self.flushes.items() if dot in chunk.flushes or dot not in chunk.clock
            }
        for key, (versions, residual) in chunk.keys.items():
            self.drop(key, (self.store[key] & chunk.clock) - versions | residual)
            if "corrupt_sender_ignored" not in MUTANTS:
                self.drop(
                    key,
                    {dot for dot in (self.store[key] & chunk.withheld) - versions if dot < max(versions, default=0)},
                )
            self.store[key] |= {dot for dot in versions if not self.covers(key, dot)}
        self.common = chunk.clock if self.cursor == "" else self.common & chunk.clock
        self.cursor = chunk.last
        if chunk.last == END:
            self.clock |= self.common
            self.sources.discard(self.sender)
            self.rewind(None)


def change_sender(r, sender):
    r.sender = sender
    if "new_sender_resumes" not in MUTANTS or r.sources:
        r.rewind(sender)


def wipe(r, others):
    acknowledged = r.acknowledged & r.clock
    r.__init__()
    r.acknowledged, r.sources = acknowledged, set(others)
    for other in others:
        other.chunk = None
        if other.sender is r and "sender_reset_ignored" not in MUTANTS:
            other.rewind(None)


def overtaken_write(event):
    """The sender has only the second of two writes at the first key, and both at the key that they have written."""
    old, new = Write(0, CAUSAL, frozenset()), Write(1, CAUSAL, frozenset({0}))
    receiver, sender, third = (Replica() for _ in range(3))
    third.apply(old), third.apply(new), third.prune()
    sender.apply(new)
    receiver.sender, receiver.chunk = sender, sender.read_chunk("", "a")
    receiver.merge_chunk()
    if event == "change":
        change_sender(receiver, third)
    elif event == "wipe":
        wipe(sender, [receiver, third])
        sender.chunk = third.read_chunk("", END)
        sender.merge_chunk()
    sender.apply(old), sender.prune()
    receiver.chunk = (receiver.sender or sender).read_chunk(receiver.cursor, END)
    receiver.merge_chunk(), receiver.apply(old)
    return "a replaced sibling has returned" if receiver.shown(CAUSAL) != {new.dot} else None


def two_rebuilds():
    """Both replicas of a write are corrupt, and the third holds the sibling that the write has replaced."""
    old, new = Write(0, CAUSAL, frozenset()), Write(1, CAUSAL, frozenset({0}))
    a, b, stale = replicas = [Replica() for _ in range(3)]
    for r in replicas:
        r.apply(old)
    for r in a, b:
        r.apply(new), r.prune()
        r.is_corrupt = True
    for r, other in (a, b), (b, a):
        r.clock, r.is_corrupt = set(), False
        for source in [other, stale] + [other] * (other.is_corrupt and "corrupt_copy_merged_once" not in MUTANTS):
            r.chunk = source.read_chunk("", END)
            r.merge_chunk(), r.prune()
    return next(("a replaced sibling has returned" for r in (a, b) if r.shown(CAUSAL) != {new.dot}), None)


def run(seed):
    """The negative seeds are the schedules."""
    if seed < 0:
        return two_rebuilds() if seed == -1 else overtaken_write({-2: "none", -3: "change", -4: "wipe"}[seed])
    rnd = random.Random(seed)
    replicas = [Replica() for _ in range(3)]
    writes, network, collected = [], [], set()
    loss_rate = rnd.choice([0.3, 0.6, 0.9])

    def supersedes(later, earlier):
        """Return whether `later` makes `earlier` obsolete, by itself or through the writes between them."""
        if later.dot <= earlier.dot or later.key not in (None, earlier.key):
            return False
        return earlier.key != CAUSAL or any(
            d == earlier.dot or writes[d].key == CAUSAL and supersedes(writes[d], earlier) for d in later.replaced
        )

    def issue(r, key):
        seen = r.shown(key) if key else r.clock | rnd.choice(replicas).clock
        write = Write(len(writes), key, frozenset(seen))
        writes.append(write)
        r.apply(write)
        r.acknowledged.add(write.dot)
        network.extend((other, write) for other in replicas if other is not r and rnd.random() > loss_rate)

    def collect(r):
        for dot in [dot for dot in r.flushes if all(dot in o.clock and o.clock <= r.clock for o in replicas)]:
            for key in KEYS:
                r.sweep(key)
            del r.flushes[dot]
            collected.add(dot)

    def transfer_step(r, other):
        if r.chunk:
            r.merge_chunk()
        elif r.sender is None or rnd.random() < 0.1 and other is not r.sender:
            change_sender(r, other)
        elif not r.sender.sources:
            r.chunk = r.sender.read_chunk(r.cursor, next((key for key in KEYS[:-1] if key > r.cursor), END))

    def check(r):
        held = set(r.flushes) | collected | {dot for key in KEYS for dot in r.shown(key)}
        for dot in r.acknowledged - held:
            if writes[dot].key and not any(supersedes(writes[later], writes[dot]) for later in held):
                return "a replica has acknowledged %r, and holds only %r" % (writes[dot], sorted(held))
        for write in (writes[dot] for dot in r.clock if writes[dot].key == CAUSAL):
            if any(not r.covers(CAUSAL, dot) or dot in r.shown(CAUSAL) for dot in write.replaced):
                return "a replica has applied %r, and accepts a sibling that it has replaced" % (write,)
        if held & r.flushed:
            return "the flushed versions %r are back" % sorted(held & r.flushed)
        r.flushed |= {dot for key in KEYS for dot in r.store[key] if r.is_flushed(key, dot)}
        for other in replicas:
            if (
                other.clock == r.clock
                and not any(x.cursor or x.sources for x in (r, other))
                and set(other.flushes) == set(r.flushes)
            ):
                known = [
                    {dot for dot in x.store[CAUSAL] & x.clock if not x.is_flushed(CAUSAL, dot)} for x in (r, other)
                ]
                if known[0] != known[1] and all(x.store[CAUSAL] | x.residual[CAUSAL] <= x.clock for x in (r, other)):
                    return "equal version vectors, but the siblings %r and %r" % tuple(known)
        return None

    for _ in range(rnd.randint(50, 250)):
        r, other = rnd.sample(replicas, 2)
        action = rnd.random()
        if action < 0.14 and r.counts():
            issue(r, None if action < 0.02 else rnd.choice(KEYS))
        elif action < 0.22 and network:
            receiver, write = network.pop(rnd.randrange(len(network)))
            receiver.apply(write)
            if receiver.counts():
                receiver.acknowledged.add(write.dot)
        elif action < 0.34 and r.counts() and other.counts():
            r.repair(rnd.choice(KEYS), other)
        elif action < 0.37:
            r.sweep(rnd.choice(KEYS))
        elif action < 0.42:
            collect(r)
            r.pinned -= set.intersection(*(o.clock for o in replicas))
        elif action < 0.44 and not any(o.sources for o in replicas):
            rest = [o for o in replicas if o is not r]
            # The rebuild can restore everything.
            if r.clock <= rest[0].clock | rest[1].clock and all(set(o.flushes) == set(r.flushes) for o in rest):
                wipe(r, rest)
        else:
            transfer_step(r, other)
        for replica in replicas:
            replica.prune()
        failure = r.counts() and check(r)
        if failure:
            return failure
    return None


CAUGHT_BY = {
    "lost_replica_counts": 2,
    "chunk_omits_range_tombstones": 0,
    "chunk_drops_range_tombstone": 497,
    "repair_ignores_cursor": 54,
    "corrupt_sender_ignored": -1,
    "corrupt_copy_merged_once": -1,
    "residual_not_pinned": -2,
    "new_sender_resumes": -3,
    "sender_reset_ignored": -4,
}

if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
