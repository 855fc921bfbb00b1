#!/usr/bin/env python3
"""Model of undoing a flush from what each replica has set aside. Read range_tombstone_model.py first.

A flush reaches the replicas at different times and in different states. One may have missed a DEL, another an earlier
flush, and a third sees the effect of the flush, through anti-entropy or read repair, before its range tombstone. No single
disk therefore has the state before the flush, whether it is a checkpoint, an unswept store or records that were moved
aside. The rules have the numbers of keyspace/undo/kept_flushes.h and keyspace/undo/flush_reader.h:
  1. When the range tombstone or the first implied tombstone arrives, a replica saves its version vector and the range
     tombstones that it holds. From then on, it copies each record that the flush changes. The copy is overtaken if a
     later version was stored before the range tombstone.
  2. A replica keeps no flush that arrives after a later one, or whose range tombstone does.
  6. The copies suffice if their vectors together include the flush's dot set, or if they meet every write quorum.
  7. A version does not count if another copy covers its dot and lacks it, unless the remaining copies suffice.
  8. The earlier range tombstones of all copies apply, and versions that are later than the flush do not count.
  9. The result is certain if the copies suffice without the overtaken ones.
Rules 3 to 5 are about transactions and pages, and are tested in tests/transcripts/flush and tests/e2e/data/undo_flush.py.

Random schedules mix plain and causal writes, deletes, flushes, late messages, read repair, anti-entropy key by key,
sweeps and tombstone GC. Clients run one at a time, so the state before each flush is known. For each flush and each set of
replicas that rule 6 accepts, the undo must give exactly that state. A key that was written again may be missing,
unless the result is certain.

Mutants: any_copy (one replica's checkpoint or unswept store is used), no_vectors (rule 7 is omitted), late_vector (only
the range tombstone begins a copy), keeps_overtaken (rule 2), no_earlier and later_versions (rule 8), and
never_overtaken (rule 9).

Usage: flush_undo_model.py [RUNS [SEED]], or --mutants to check that every mutant is caught.
"""
import collections
import itertools
import random
import sys

import seeds

MUTANTS = set()
KEYS = ["p0", "p1", "c0", "c1"]  # keys that start with c get causal writes
FLUSH = "*"
# Clients run one at a time, so a dot is also a timestamp.
Version = collections.namedtuple("Version", "value causal implied")
IMPLIED = Version(None, False, True)


def ranked(record):
    top = max(record, default=0)
    return {d: v for d, v in record.items() if d == top or v.causal and v.value is not None}


def flushed(record, flushes):
    """Apply range tombstones, given as {dot: deleted dots}."""
    for f, gone in flushes.items():
        record = ranked({**{d: v for d, v in record.items() if d not in gone}, f: IMPLIED})
    return record


def values(record):
    return {v.value for v in record.values() if v.value is not None}


class Kept:
    def __init__(self, replica):
        self.vector, self.earlier = set(replica.clock), dict(replica.flushes)
        self.covered = replica.clock | replica.residual  # the code has the residual dots in the entries
        self.gone, self.complete, self.entries = None, False, collections.defaultdict(dict)


class Replica:
    def __init__(self):
        self.clock, self.flushes, self.kept = set(), {}, {}
        self.store = {k: {} for k in KEYS}
        self.residual, self.written = set(), 0

    def load(self, key):
        return flushed(self.store[key], self.flushes)

    def covers(self, dot):
        return dot in self.clock or dot in self.residual or any(dot in gone for gone in self.flushes.values())

    def notice(self, f):
        newest = max([*self.kept, *self.flushes], default=0)
        if f > newest or "keeps_overtaken" in MUTANTS and f not in self.kept and f not in self.flushes:
            self.kept[f] = Kept(self)

    def save(self, key, record, dots=()):
        stored = self.store[key]
        record = {d: v for d, v in flushed(ranked(record), self.flushes).items() if d not in self.flushes}
        implied = [d for d, v in record.items() if v.implied]
        for f in implied if "late_vector" not in MUTANTS else []:
            self.notice(f)
        for f, kept in self.kept.items():
            if kept.gone is None:
                changed = max([d for d, v in stored.items() if v.implied], default=0) < f <= max(implied, default=0)
            else:
                before = flushed(stored, kept.earlier)
                after = flushed(before, {f: kept.gone})
                changed = not kept.complete and any(d not in after and not v.implied for d, v in before.items())
            if changed:
                kept.entries[key].update(stored)
        self.clock.update(dots)
        self.store[key], self.written = record, max([self.written, *record])

    def apply(self, dot, key, version, replaced):
        if dot in self.clock:
            return
        if key == FLUSH:
            self.notice(dot)
            if dot < max(self.flushes, default=0) and "keeps_overtaken" not in MUTANTS:
                self.kept.pop(dot, None)
            if dot in self.kept:
                self.kept[dot].gone = version
                self.kept[dot].overtaken = self.written > dot and "never_overtaken" not in MUTANTS
            self.flushes[dot] = version
            self.clock.add(dot)
            return
        record = {d: v for d, v in self.load(key).items() if d not in replaced}
        if not self.covers(dot):
            record[dot] = version
        self.residual |= replaced
        self.save(key, record, [dot])

    def merge(self, key, other, dots=()):
        """Take another replica's state of a key, as read repair does, or with `dots` anti-entropy."""
        mine, theirs = self.load(key), other.load(key)
        record = {d: v for d, v in mine.items() if d in theirs or v.value is None or not other.covers(d)}
        self.residual |= {d for d, v in mine.items() if d not in record}
        record.update({d: v for d, v in theirs.items() if v.implied or not self.covers(d)})
        self.save(key, record, dots)

    def sweep(self):
        for key in KEYS:
            self.save(key, self.load(key))
        for kept in self.kept.values():
            kept.complete = kept.gone is not None


def suffice(copies, gone):
    return len(copies) >= 2 or gone <= set().union(*[c.vector for c in copies])


def certain(copies, gone):
    timely = [c for c in copies if not c.overtaken]
    return timely and suffice(timely, gone)


def undo(copies, f, gone):
    """Return {key: values}, or None if the copies do not suffice."""
    if not suffice(copies, gone) and "any_copy" not in MUTANTS:
        return None
    result = {}
    for key in KEYS:
        record = {
            d: v
            for c in copies
            for d, v in c.entries[key].items()
            if d < f or "later_versions" in MUTANTS
            if v.value is None
            or "no_vectors" in MUTANTS
            or suffice([other for other in copies if d not in other.covered or d in other.entries[key]], gone)
        }
        for c in copies if "no_earlier" not in MUTANTS else []:
            record = flushed(record, c.earlier)
        result[key] = values(ranked(record))
    return result


def run(seed):
    rnd = random.Random(seed)
    replicas = [Replica() for _ in range(3)]
    writes, net, before = {}, [], {}
    state = {k: {} for k in KEYS}  # the live values by dot
    for dot in range(1, rnd.randint(10, 60)):
        a, b, c = rnd.sample(replicas, 3)
        act, key = rnd.random(), rnd.choice(KEYS)
        if act < 0.5:
            if act < 0.08:
                key, version, replaced = FLUSH, frozenset(a.clock | b.clock), set()
                before[dot], state = state, {k: {} for k in KEYS}
            else:
                a.merge(key, b), b.merge(key, a)
                version = Version(None if rnd.random() < 0.3 else dot, key[0] == "c", False)
                replaced = {
                    d for d, v in a.load(key).items() if not v.implied and (key[0] == "p" or rnd.random() < 0.7)
                }
                state[key] = {d: v for d, v in {**state[key], dot: version}.items() if d not in replaced}
            writes[dot] = (dot, key, version, replaced)
            a.apply(*writes[dot]), b.apply(*writes[dot])
            net += [(c, dot)] * (rnd.random() < 0.5)
        elif act < 0.6 and net:
            replica, late = net.pop(rnd.randrange(len(net)))
            replica.apply(*writes[late])
        elif act < 0.7:
            a.merge(key, b)
        elif act < 0.9:
            for d in sorted(b.clock - a.clock)[: rnd.randint(1, 4)]:
                if writes[d][1] == FLUSH:
                    a.apply(*writes[d])
                else:
                    a.merge(writes[d][1], b, [d])
        elif act < 0.95:
            a.sweep()
        elif (b.clock | c.clock) <= a.clock:
            stable = b.clock & c.clock
            a.save(key, {d: v for d, v in a.store[key].items() if v.value is not None or d not in stable or v.implied})
    for replica in replicas:
        for f in rnd.sample(sorted(before), len(before)):
            replica.apply(*writes[f])
        replica.sweep()
    for f, expected in before.items():
        rewritten = {key for d, key, _, _ in writes.values() if d > f}
        kept = [r.kept[f] for r in replicas if f in r.kept]
        if len(kept) < 2:
            return "fewer than W replicas have kept flush %d" % f
        for copies in [c for n in (1, 2, 3) for c in itertools.combinations(kept, n)]:
            for key, found in (undo(copies, f, writes[f][2]) or {}).items():
                wanted = values(expected[key])
                exact = key not in rewritten or len(copies) == len(kept) or certain(copies, writes[f][2])
                if not found <= wanted or found != wanted and exact:
                    return "the undo of flush %d gives %s %r instead of %r" % (f, key, found, wanted)
    return None


CAUGHT_BY = dict(
    any_copy=3, no_vectors=4, late_vector=6, keeps_overtaken=9, no_earlier=1, later_versions=24, never_overtaken=19
)


if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
