#!/usr/bin/env python3
"""Model of large values, which are stored as chunks apart from the versions that reference them.

The coordinator writes the chunks, lets the other replicas fetch them, and then replicates a small version like any
other write. A replica that learns of a version fetches the missing chunks before it applies the version. Each
replica deletes unreferenced chunks independently, and a later fetch resumes from the chunks that remain. Versions
are ordered by number here; partition_model.py covers the real ordering. A replica may crash at any time and keeps a
prefix of its batches.

Rules, with the mutants that break them:
  - A version is applied only when all its chunks are present (blob_not_waited_for).
  - Chunks and versions become durable together and in order (blobs_apart).
  - Chunks are deleted exactly when no stored version references them (blob_kept_in_use, deleted_while_named).
  - Deletion starts at the last chunk, so the remaining chunks form a prefix (deleted_from_front).

Checked after each step: a durable version has all its chunks durable. Checked at the end: no acknowledged write is
lost, all replicas hold the newest value, and no unreferenced chunk remains.

Usage: blob_model.py [RUNS [SEED [MUTANT,...]]], or --mutants to check that every mutant is caught.
"""
import random
import sys

CHUNKS, W = 3, 2
MUTANTS = set()
ALL_MUTANTS = ["blob_not_waited_for", "blobs_apart", "blob_kept_in_use", "deleted_while_named", "deleted_from_front"]


class Replica:
    def __init__(self):
        self.top, self.chunks, self.have = 0, {}, {}   # newest version; value -> chunks; value -> prefix length
        self.pending = set()                              # versions whose chunks are still to be fetched
        self.sync()

    def sync(self, chunks=True):
        if chunks:
            self.disk_chunks = {v: set(p) for v, p in self.chunks.items()}
        self.disk_top = self.top

    def crash(self):
        self.top, self.pending = self.disk_top, set()
        self.chunks = {v: set(p) for v, p in self.disk_chunks.items()}
        self.have = {v: CHUNKS if v == self.top else 0 for v in self.chunks}

    def put(self, value):
        self.chunks.setdefault(value, set()).add(self.have.get(value, 0))
        self.have[value] = self.have.get(value, 0) + 1

    def is_complete(self, value):
        """Return whether this replica believes that it has every chunk."""
        return self.have.get(value, 0) == CHUNKS

    def apply(self, value):
        if value > self.top and (self.is_complete(value) or "blob_not_waited_for" in MUTANTS):
            self.top = value
        if value <= self.top:
            self.pending.discard(value)

    def delete_some(self, used):
        """Delete one unreferenced chunk. `used` holds the values that are being written or read."""
        for value in sorted(self.chunks):
            referenced = value == self.top and "deleted_while_named" not in MUTANTS
            if referenced or value in used or value in self.pending or "blob_kept_in_use" in MUTANTS:
                continue
            gone = (min if "deleted_from_front" in MUTANTS else max)(self.chunks[value])
            self.chunks[value].discard(gone)
            if "deleted_from_front" not in MUTANTS:
                self.have[value] = min(self.have.get(value, 0), gone)
            if not self.chunks[value]:
                del self.chunks[value]
                self.have.pop(value, None)
            return True
        return False


class Run:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        self.replicas = [Replica() for _ in range(3)]
        self.writing, self.acked, self.next, self.failure = {}, set(), 0, None   # value -> its coordinator

    def fetch(self, to, value):
        """Fetch the next chunk from any replica that has the whole value."""
        have = to.have.get(value, 0)
        if have < CHUNKS and any(o is not to and o.is_complete(value) and have in o.chunks.get(value, ())
                                 for o in self.replicas):
            to.put(value)

    def step(self):
        rnd, o = self.rnd, self.rnd.choice(self.replicas)
        act = rnd.random()
        if act < 0.10 and len(self.writing) < 3:
            self.next += 1
            self.writing[self.next] = o
        elif act < 0.45 and self.writing:
            value = rnd.choice(sorted(self.writing))
            coordinator = self.writing[value]
            if coordinator.have.get(value, 0) < CHUNKS:
                coordinator.put(value)
            elif coordinator.is_complete(value):
                coordinator.apply(value)
                for other in self.replicas:                # offer the value, then replicate the version
                    if other is not coordinator and rnd.random() < 0.7:
                        other.pending.add(value)
        elif act < 0.70 and o.pending:
            value = rnd.choice(sorted(o.pending))
            self.fetch(o, value)
            o.apply(value)
        elif act < 0.85:
            o.sync(chunks=not (rnd.random() < 0.3 and "blobs_apart" in MUTANTS))
        elif act < 0.95:
            if o.pending and rnd.random() < 0.3:
                o.pending.discard(rnd.choice(sorted(o.pending)))   # timed out; anti-entropy will retry
            o.delete_some({v for v, coordinator in self.writing.items() if coordinator is o})
        else:
            o.crash()
            self.writing = {v: coordinator for v, coordinator in self.writing.items() if coordinator is not o}
        for value in sorted(self.writing):
            if sum(x.disk_top >= value for x in self.replicas) >= W and self.writing[value].top >= value:
                self.acked.add(value)
                del self.writing[value]
        self.check()

    def check(self):
        for i, o in enumerate(self.replicas):
            if o.disk_top and len(o.disk_chunks.get(o.disk_top, ())) < CHUNKS:
                self.failure = self.failure or "replica %d stores %d without all its chunks" % (i, o.disk_top)

    def converge(self):
        """Stop writes and crashes, and let anti-entropy spread the newest version."""
        self.writing = {}
        for _ in range(40):
            newest = max(o.top for o in self.replicas)
            for o in self.replicas:
                o.pending = {newest} if o.top < newest else set()
                for value in set(o.pending):
                    self.fetch(o, value)
                    o.apply(value)
                o.sync()
                o.delete_some(set())
                self.check()
        newest = max(o.top for o in self.replicas)
        for i, o in enumerate(self.replicas):
            if self.acked and o.top < max(self.acked):
                self.failure = self.failure or "an acknowledged write is lost at replica %d" % i
            if o.top != newest or set(o.chunks) - {newest}:
                self.failure = self.failure or "replica %d has %r of %d at the end" % (i, o.chunks, newest)


def run(seed):
    r = Run(seed)
    for _ in range(r.rnd.randint(20, 150)):
        r.step()
    r.converge()
    return r


def main():
    if sys.argv[1:] == ["--mutants"]:
        for mutant in ALL_MUTANTS:
            MUTANTS.clear()
            MUTANTS.add(mutant)
            found = next((s for s in range(3000) if run(s).failure), None)
            print("%s: %s" % (mutant, "NOT CAUGHT" if found is None else "seed %d: %s" % (found, run(found).failure)))
            if found is None:
                sys.exit(1)
        return
    runs = int(sys.argv[1]) if len(sys.argv) > 1 else 2000
    first = int(sys.argv[2]) if len(sys.argv) > 2 else 1
    MUTANTS.update(sys.argv[3].split(",") if len(sys.argv) > 3 else [])
    acked = 0
    for seed in range(first, first + runs):
        r = run(seed)
        acked += len(r.acked)
        if r.failure:
            print("seed %d: %s" % (seed, r.failure))
            sys.exit(1)
    print("%d runs, %d acknowledged writes, all invariants hold" % (runs, acked))
    if not acked:
        sys.exit(1)


main()
