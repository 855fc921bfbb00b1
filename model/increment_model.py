#!/usr/bin/env python3
"""Model of the incremental backup of one partition. Read partition_model.py and snapshot_model.py first.

Claim: a full backup plus its increments shows the same values as a whole read of the last snapshot. They show no sibling that a
write on two replicas has replaced.

Each snapshot leaves a *cursor*. The next one reads only the keys that may have changed since, or else the *whole* partition. It
needs no promise that a log is complete, so logs may be lost at any time. *V* is the union of the version vectors of its copies.

1. The partition is read whole unless the cursor is exact and V covers its vector. The backup may have a write that is lost, and
   no log tells what a lost write has replaced.
2. The key of each dot that V has and the cursor lacks is read. Any replica's log may supply it. If none does, the partition is
   read whole.
3. A write can be visible although no vector has its dot. So these keys are read too: those of the cursor, those of the locked
   writes that have committed, and those of the orphans that a copy lists. The list can be incomplete, so the partition is read
   whole if a copy has stored a dot that is not in V, not listed, and not among the stored dots of the cursor.
4. A flush names no keys. Its database, which is the only one here, is read whole.
5. The new cursor has the vectors and the stored dots of the copies that were read to the end. It is exact if these cover V.
   Its keys are those that show a version outside V, or a sibling that a copy denies. Two holders outvote such a copy, because its
   disk may have lost the sibling. If they have only missed the write that has replaced it, they drop it later without a new dot in V.

A tombstone that was collected between two snapshots needs no rule: its log entry names the key, which is then found absent.
Nor does expiry, which has no dot: the backup has the expiry time. Actor GC and a rebuild leave dots without log entries (rule 2).
Siblings need no further rule, because a copy with a write denies what that write has replaced (rule 5 of catch_up_model.py).

    increment_model.py [RUNS [FIRST-SEED]] | --mutants
"""

import random
import sys
from collections import namedtuple

import seeds

KEYS, FLUSH, NEVER = "wxyz", "*", float("inf")
CAUSAL = "s"  # The key with siblings. Its database is never flushed.
MUTANTS = set()

# A dot is a number, which is also the rank. The value of a delete is None.
Write = namedtuple("Write", "dot key value expiry replaced", defaults=[frozenset()])
Cursor = namedtuple("Cursor", "is_exact vector stored keys")


def unless(mutant):
    return mutant not in MUTANTS


class Replica:
    def __init__(self):
        self.records, self.vector, self.log = {}, set(), {}
        self.stored, self.orphans = set(), {}  # The dots that were stored outside the vector, and the keys of some.
        self.locked = set()
        self.siblings, self.residual = set(), set()  # Of CAUSAL.

    def denies(self, write):
        return write not in self.siblings and write.dot in self.vector | self.residual

    def insert(self, write):
        if write.key == CAUSAL:
            is_new = write not in self.siblings and not self.denies(write)
            self.siblings |= {write} if is_new else set()
            return is_new
        if write.dot not in self.vector and write.dot > self.records.get(write.key, Write(0, *[None] * 3)).dot:
            self.records[write.key] = write
            return True
        return False

    def apply(self, write):
        self.insert(write)
        self.siblings = {w for w in self.siblings if w.dot not in write.replaced}
        self.residual |= write.replaced
        self.vector.add(write.dot)
        self.log[write.dot] = write.key


def read(copies, key):
    """The version of a key in a snapshot, or the siblings of CAUSAL."""
    if key == CAUSAL:
        held = [w for c in copies for w in c.siblings]
        return {w for w in held if held.count(w) > 1 or not any(c.denies(w) for c in copies)}
    versions = [c.records[k] for c in copies for k in (key, FLUSH) if k in c.records]
    return max(versions + [w for c in copies for w in c.locked if w.key == key], default=None)


def shown(version, now):
    if isinstance(version, set):
        return frozenset(w.value for w in version if w.value) or None
    return version.value if version and version.expiry > now else None


class Backup:
    def __init__(self):
        self.records, self.cursor = {}, Cursor(False, set(), set(), set())

    def changed_keys(self, copies, vector):
        cursor = self.cursor
        if not cursor.is_exact or (not cursor.vector <= vector and unless("lost_write_kept")):
            return KEYS + CAUSAL  # The cursor is unusable (rule 1).
        entries = {dot: key for c in copies for dot, key in c.log.items() if dot in vector - cursor.vector}
        if not vector <= cursor.vector | set(entries) and unless("log_trusted"):
            return KEYS + CAUSAL  # A new dot is in no log (rule 2).
        orphans = {dot: key for c in copies for dot, key in c.orphans.items() if dot not in c.vector}
        if not all(c.stored <= vector | set(orphans) | cursor.stored for c in copies) and unless("orphan_list_trusted"):
            return KEYS + CAUSAL  # An orphan is not listed (rule 3).
        keys = set(entries.values())
        keys |= cursor.keys if unless("cursor_keys_ignored") else set()
        keys |= {w.key for c in copies for w in c.locked if unless("locks_ignored")}
        keys |= set(orphans.values()) if unless("orphans_ignored") else set()
        # The database of a flush is read whole (rule 4).
        return (keys | set(KEYS) if FLUSH in keys and unless("flush_ignored") else keys) - {FLUSH}

    def add(self, copies, survivors, choose):
        """The copies that are no survivors fail at some point."""
        vector = set().union(*(c.vector for c in copies))
        keys, again = sorted(self.changed_keys(copies, vector)), set()
        failure = choose.randint(0, len(keys))
        for index, key in enumerate(keys):
            version = self.records[key] = read(copies if index < failure else survivors, key)
            for w in version if key == CAUSAL else filter(None, [version]):
                is_denied = (
                    key == CAUSAL and any(c.denies(w) for c in copies) and unless("denied_sibling_not_read_again")
                )
                again |= {key} if w.dot not in vector or is_denied else set()
        read_vector = set().union(*(c.vector for c in survivors))
        stored = set().union(*(c.stored for c in survivors))
        self.cursor = Cursor(
            read_vector >= vector or not unless("failed_copy_counts"), read_vector, stored, again
        )  # The new cursor (rule 5).


class World:
    def __init__(self, seed):
        self.random, self.replicas = random.Random(seed), [Replica() for _ in range(3)]
        self.writes, self.now, self.backup = [], 0, Backup()

    def new_write(self, keys):
        self.now += 1
        key = self.random.choice(keys)
        value = None if key == FLUSH or self.random.random() < 0.3 else self.now
        return Write(self.now, key, value, self.random.choice([NEVER, NEVER, self.now + 3]))

    def write(self, replica):
        self.writes.append(self.new_write(KEYS * 3 + FLUSH))
        replica.apply(self.writes[-1])

    def write_sibling(self, replica):
        """The client has read the context from any replica."""
        context = self.random.choice(self.replicas).siblings if self.random.random() < 0.7 else ()
        self.writes.append(self.new_write(CAUSAL)._replace(expiry=NEVER, replaced=frozenset(w.dot for w in context)))
        replica.apply(self.writes[-1])

    def replicate(self, replica):
        for write in self.writes:
            if any(write.dot in r.vector for r in self.replicas) and self.random.random() < 0.8:
                replica.apply(write)

    def repair(self, replica):
        """Read repair spreads a version without its dot. The list of orphans may be full."""
        source, key = self.random.choice(self.replicas), self.random.choice(KEYS + CAUSAL)
        write = max(source.siblings, default=None) if key == CAUSAL else source.records.get(key)
        if write and replica.insert(write):
            replica.stored.add(write.dot)
            if self.random.random() < 0.7:
                replica.orphans[write.dot] = write.key

    def lock(self, replica):
        """A snapshot takes the attempt for committed."""
        replica.locked.add(self.new_write(KEYS))

    def decide(self, _):
        for replica in self.replicas:
            for write in sorted(replica.locked):
                if self.random.random() < 0.5:
                    self.writes.append(write)
                    replica.apply(write)
            replica.locked = set()

    def collect(self, _):
        """Collect the tombstones and expired values that all replicas have."""
        for key in KEYS:
            versions = {r.records.get(key) for r in self.replicas}
            version = versions.pop()
            is_settled = not any(r.locked for r in self.replicas) and all(
                w.dot in r.vector for w in self.writes for r in self.replicas if w.key == key
            )
            if version and not versions and is_settled and shown(version, self.now) is None:
                for replica in self.replicas:
                    del replica.records[key]

    def lose_log(self, replica):
        replica.log = {}

    def rebuild(self, replica):
        """The writes that only this replica had are lost, and a transfer adds no log entries."""
        others = [r for r in self.replicas if r is not replica]
        replica.__init__()
        for write in sorted(w for other in others for w in other.records.values()):
            replica.insert(write)
        replica.siblings = {w for r in others for w in r.siblings if not any(o.denies(w) for o in others)}
        replica.residual = set().union(*(r.residual for r in others if unless("transfer_omits_residual")))
        replica.vector = set().union(*(r.vector for r in others))
        replica.stored = {w.dot for w in [*replica.records.values(), *replica.siblings]} - replica.vector

    def lacks_only_replaced(self, siblings, copies):
        """A whole read can show a replaced sibling that an earlier one has left out, if it has since got a second holder."""
        replaced = {dot for w in self.writes if any(w.dot in c.vector for c in copies) for dot in w.replaced}
        stored = self.backup.records.get(CAUSAL, set())
        # Excuse: An incremental backup may lack a sibling that a full one has, if some replica has replaced that
        # sibling.
        return stored <= siblings and all(w.dot in replaced for w in siblings - stored)

    def snapshot(self, _):
        copies = self.random.sample(self.replicas, self.random.randint(2, 3))
        survivors = copies[:2] if self.random.random() < 0.3 else copies
        self.backup.add(copies, survivors, self.random)
        replaced = {dot for w in self.writes if sum(w.dot in r.vector for r in self.replicas) > 1 for dot in w.replaced}
        if any(w.dot in replaced for w in self.backup.records.get(CAUSAL, ())):
            return "the backup has a replaced sibling"
        for key in KEYS + CAUSAL:
            have = shown(self.backup.records.get(key), self.now)
            allowed = {shown(read(quorum, key), self.now) for quorum in (copies, survivors)}
            if key == CAUSAL and any(
                self.lacks_only_replaced(read(quorum, key), copies) for quorum in (copies, survivors)
            ):
                continue
            if have not in allowed:
                return "the backup has %s = %s, and the snapshot %s" % (key, have, sorted(allowed, key=str))
        return None


def run(seed):
    world = World(seed)
    steps = [world.write, world.write_sibling, world.replicate, world.repair, world.snapshot] * 3
    steps += [world.lock, world.decide, world.collect, world.lose_log, world.rebuild]
    for _ in range(60):
        failure = world.random.choice(steps)(world.random.choice(world.replicas))
        if failure:
            return failure
    return None


CAUGHT_BY = {
    "lost_write_kept": 1,
    "log_trusted": 1,
    "orphan_list_trusted": 112,
    "cursor_keys_ignored": 0,
    "locks_ignored": 1,
    "orphans_ignored": 161,
    "flush_ignored": 12,
    "failed_copy_counts": 43,
    "denied_sibling_not_read_again": 3,
    "transfer_omits_residual": 133,
}

if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
