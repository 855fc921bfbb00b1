#!/usr/bin/env python3
"""Randomized model of one key on which causal writes, plain writes and changes of the TTL meet.

A plain write is a SET, a DEL, a flush, or either side of a RENAME. The rules (quorum/record/sibling.h):
  1. A plain version removes every version of lower rank (mutant plain_spares_causal).
  2. A causal write removes the dots that it names, and the versions at or below its floor. It leaves
     any other plain value (causal_removes_plain).
  3. The floor is the highest plain rank in the context, or the highest floor there (floor_not_inherited).
  4. A causal tombstone yields only to a version whose floor is at least its own (tombstone_yields).
  5. The TTL of a causal value is changed by a mark, and the value keeps its dot (ttl_copies_value).
     A replica drops the marks of a value that it has covered and does not hold (mark_outlives_value).
  6. The TTL of a plain value is changed by a copy that remembers the first rank of the value. A floor at
     or above that rank turns the copy into a tombstone (copy_escapes_floor), which stays (ended_copy_dropped).
  7. Only a request that has asked all replicas deletes an expired causal value (expires_alone).
  8. A causal write that needs a majority first learns the clocks of one (trusts_clock).
  9. RENAME fails if its source has several values (rename_takes_newest).
 10. A transaction's copy skips the ranks below its own, if a second replica shows the same value. A replica
     does not acknowledge a causal write that it no longer holds (late_write_counts).

Three replicas have arbitrary clocks. Writes arrive in any order, repeatedly, and through anti-entropy.

Checked: the replicas agree whatever the order was, so the merge is commutative, associative and idempotent. No
value is lost or revived, by a second definition that uses only what each client has seen. A causal write with a
majority outranks every plain write that a majority had before it began. RENAME drops no value.
No copy that has two votes removes a causal write that two replicas acknowledge.

Left out: the collection of tombstones, lost disks and hints (hint_model.py), the expiry of plain values
(expiry_model.py), the locks of transactions (txn_model.py), and versions from before feature level 4.

Usage: mixed_write_model.py [RUNS [FIRST-SEED]], or --mutants to check that every mutant is caught.
"""
import random
import sys
from typing import NamedTuple, Optional

import seeds

Rank = tuple[int, int, int]  # The timestamp, the origin and the revision.
BOTTOM: Rank = (0, 0, 0)
NEVER = 10**9
MUTANTS: set[str] = set()


class Version(NamedTuple):
    dot: int
    rank: Rank
    is_causal: bool
    value: Optional[int]  # The dot of the write that set it, or None for a tombstone or a mark.
    base: Rank  # The floor of a causal version, or the first rank of a plain one.
    expiry: int = NEVER
    marked: Optional[int] = None  # For a mark, the dot of its value.
    names: frozenset[int] = frozenset()


def order(version: Version) -> tuple[Rank, int]:
    return version.rank, version.dot


def floor_of(version: Version) -> Rank:
    if not version.is_causal:
        return version.rank
    return BOTTOM if "floor_not_inherited" in MUTANTS else version.base


def removes(held: Version, version: Version) -> bool:
    if order(held) <= order(version):
        return False
    if held.marked or version.marked:
        return held.marked == version.marked
    if not held.is_causal:
        return not (version.is_causal and "plain_spares_causal" in MUTANTS)
    if version.is_causal and version.value is None:
        return version.base <= held.base or "tombstone_yields" in MUTANTS
    return version.rank <= held.base or (not version.is_causal and "causal_removes_plain" in MUTANTS)


def ends(held: Version, version: Version) -> bool:
    is_covered = held.is_causal and not version.is_causal and version.base <= held.base
    return is_covered and order(held) > order(version) and "copy_escapes_floor" not in MUTANTS


class Replica:
    def __init__(self, clock: int) -> None:
        self.clock = clock
        self.held: dict[int, Version] = {}
        self.applied: set[int] = set()
        self.covered: set[int] = set()  # The applied dots and the residual ones.

    def rank(self) -> None:
        everything = list(self.held.values())
        for version in everything:
            is_ended = any(ends(other, version) for other in everything)
            if any(removes(other, version) for other in everything) or (is_ended and "ended_copy_dropped" in MUTANTS):
                del self.held[version.dot]
            elif is_ended:
                self.held[version.dot] = version._replace(value=None)
        for dot, version in list(self.held.items()):
            if version.marked in self.covered - set(self.held) and "mark_outlives_value" not in MUTANTS:
                del self.held[dot]

    def apply(self, write: Version) -> None:
        self.clock = max(self.clock, write.rank[0])
        if write.dot not in self.covered:
            self.held[write.dot] = write
        for dot in write.names:
            self.held.pop(dot, None)
        self.applied.add(write.dot)
        self.covered |= write.names | {write.dot}
        self.rank()

    def pull(self, other: "Replica") -> None:
        """Anti-entropy sends a key only if a dot is missing, so it does not hide a merge that depends on the order."""
        self.clock = max(self.clock, other.clock)
        if other.applied - self.applied:
            kept = {dot: v for dot, v in self.held.items() if dot in other.held or dot not in other.covered}
            self.held = {dot: v for dot, v in other.held.items() if dot not in self.covered} | kept
            self.applied |= other.applied
            self.covered |= other.covered
            self.rank()

    def live(self, now: int) -> list[Version]:
        return [v for v in self.held.values() if v.value is not None and latest_ttl(v, self.held).expiry > now]


def latest_ttl(value: Version, versions: dict[int, Version]) -> Version:
    return max([v for v in versions.values() if v.marked == value.dot] + [value], key=order)


class Context(NamedTuple):
    versions: list[Version]
    values: frozenset[int]  # What the client has seen. Only the checks use it.


class Run:
    def __init__(self, seed: int) -> None:
        self.random = random.Random(seed)
        self.replicas = [Replica(self.random.randint(0, 30)) for _ in range(3)]
        self.now = 0
        self.writes: dict[int, Version] = {}
        self.contexts = [Context([], frozenset())]
        self.replaced: set[int] = set()  # The values that a causal write has seen.
        self.acknowledged: dict[int, set[Replica]] = {}  # By the dot of a write.
        self.skipped: list[tuple[Rank, Rank]] = []  # Of a value, and of its copy that had two votes.
        self.failure: Optional[str] = None

    def issue(self, replica: Replica, write: Version) -> None:
        self.writes[write.dot] = write
        self.deliver(replica, write)

    def deliver(self, replica: Replica, write: Version) -> None:
        replica.apply(write)
        if write.dot in replica.held or "late_write_counts" in MUTANTS:
            self.acknowledged.setdefault(write.dot, set()).add(replica)

    def next_rank(self, replica: Replica) -> Rank:
        replica.clock += 1
        return replica.clock, len(self.writes) + 1, 0

    def read(self, replica: Replica) -> None:
        versions = [v for v in replica.held.values() if not v.marked]
        self.contexts.append(Context(versions, frozenset(v.value for v in versions if v.value)))

    def write_plain(self, replica: Replica, is_delete: bool) -> None:
        rank = self.next_rank(replica)
        names = frozenset(replica.held)
        self.issue(replica, Version(rank[1], rank, False, None if is_delete else rank[1], rank, names=names))

    def write_causal(self, replica: Replica) -> None:
        context = self.random.choice(self.contexts[-4:])
        second = self.random.choice(self.replicas)  # Another replica makes a majority.
        if "trusts_clock" not in MUTANTS:
            replica.clock = max(replica.clock, second.clock)
        replica.clock = max([replica.clock] + [v.rank[0] for v in context.versions])
        rank = self.next_rank(replica)
        for plain in self.writes.values():
            has_majority = sum(plain.dot in r.applied for r in self.replicas) >= 2
            if second is not replica and has_majority and not plain.is_causal and plain.rank > rank:
                self.failure = "an acknowledged plain write outranks a later causal write"
        value = rank[1] if self.random.random() < 0.7 else None
        floor = max(map(floor_of, context.versions), default=BOTTOM)
        expiry = self.random.choice([NEVER, self.now + 8])
        write = Version(rank[1], rank, True, value, floor, expiry, names=frozenset(v.dot for v in context.versions))
        self.replaced |= context.values
        self.issue(replica, write)
        self.contexts.append(Context([write], frozenset([value] if value else [])))  # As with RETURNCONTEXT.

    def change_ttl(self, replica: Replica) -> None:
        live = replica.live(self.now)
        if len(live) != 1:
            return
        value, dot = live[0], len(self.writes) + 1
        timestamp, origin, revision = latest_ttl(value, replica.held).rank
        rank = timestamp, origin, revision + 1
        if value.is_causal and "ttl_copies_value" not in MUTANTS:
            self.issue(replica, Version(dot, rank, True, None, BOTTOM, marked=value.dot))
            return
        if not value.is_causal and self.random.random() < 0.5:  # A transaction writes at its horizon.
            rank = self.next_rank(replica)[:2] + (1,)
        self.issue(replica, value._replace(dot=dot, rank=rank, expiry=NEVER, names=frozenset([value.dot])))
        voter = self.replicas[self.replicas.index(replica) - 1]
        if not value.is_causal and voter.live(self.now) == live:
            voter.apply(self.writes[dot])
            self.skipped.append((value.rank, rank))

    def rename(self, replica: Replica) -> None:
        count = len(replica.live(self.now))
        if count == 1 or (count > 1 and "rename_takes_newest" in MUTANTS):
            self.write_plain(replica, True)
            if count > 1:
                self.failure = "RENAME has dropped a sibling"

    def expire(self, replica: Replica) -> None:
        if "expires_alone" not in MUTANTS:
            for other in self.replicas:
                replica.pull(other)
        live = replica.live(self.now)
        dead = [v for v in replica.held.values() if v.value is not None and v not in live]
        if dead:
            timestamp, origin, revision = max(v.rank for v in dead)
            rank, floor = (timestamp, origin, revision + 1), max(map(floor_of, dead))
            names = frozenset(v.dot for v in dead)
            self.issue(replica, Version(len(self.writes) + 1, rank, True, None, floor, names=names))

    def step(self) -> None:
        replica, choice = self.random.choice(self.replicas), self.random.randrange(100)
        self.now += 1
        if choice < 15:
            self.read(replica)
        elif choice < 35:
            self.write_causal(replica)
        elif choice < 43:
            self.write_plain(replica, choice < 37)
        elif choice < 58:
            self.change_ttl(replica)
        elif choice < 60:
            self.rename(replica)
        elif choice < 63:
            self.expire(replica)
        elif choice < 68:
            replica.pull(self.random.choice(self.replicas))
        elif self.writes:
            self.deliver(replica, self.random.choice(list(self.writes.values())))

    def has_skipped_acknowledged(self) -> bool:
        lasting = [v for v in self.writes.values() if v.is_causal and v.value and v.expiry == NEVER]
        kept = [v for v in lasting if len(self.acknowledged.get(v.dot, ())) >= 2 and v.value not in self.replaced]
        return any(low < v.rank < high for v in kept for low, high in self.skipped)

    def bounds(self) -> tuple[set[Optional[int]], set[Optional[int]]]:
        """Return the values that must exist, and those that may. A copy is a plain write for what ranks below it."""
        writes = self.writes.values()
        plain = max((v for v in writes if not v.is_causal), key=order, default=None)
        newest = [v for v in writes if v.value is not None and (plain is None or order(v) >= order(plain))]
        newest = [v for v in newest if latest_ttl(v, self.writes).expiry > self.now]
        required = {v.value for v in newest if v.value not in self.replaced}
        if plain is None or plain.rank[:2] == plain.base[:2]:
            return required, required
        # Excuse: A transaction's copy may outlive a causal write that had read the value, if it ranks above that write.
        later = [v for v in writes if v.is_causal and not v.marked and order(v) > order(plain)]
        if any(v.base >= plain.base for v in later):
            return required - {plain.value}, required
        return required, required | {plain.value}

    def check(self) -> Optional[str]:
        for replica in self.replicas:
            for write in self.random.sample(list(self.writes.values()), len(self.writes)):
                self.deliver(replica, write)
        shown = [{v.value for v in replica.live(self.now)} for replica in self.replicas]
        required, allowed = self.bounds()
        stored = [{v.dot for v in replica.held.values() if v.value or v.marked} for replica in self.replicas]
        if shown.count(shown[0]) < len(shown) or stored.count(stored[0]) < len(stored):
            return f"the replicas differ: {stored}"
        if self.has_skipped_acknowledged():
            return "a change of the TTL has removed an acknowledged causal write"
        if required - shown[0]:
            return f"lost {required - shown[0]}"
        return f"revived {shown[0] - allowed}" if shown[0] - allowed else self.failure


def run(seed: int) -> Optional[str]:
    state = Run(seed)
    for _ in range(state.random.randint(8, 45)):
        state.step()
    return state.check()


CAUGHT_BY = {
    "causal_removes_plain": 5,
    "copy_escapes_floor": 82,
    "ended_copy_dropped": 298,
    "expires_alone": 3,
    "floor_not_inherited": 215,
    "late_write_counts": 243,
    "mark_outlives_value": 18,
    "plain_spares_causal": 9,
    "rename_takes_newest": 10,
    "tombstone_yields": 283,
    "trusts_clock": 60,
    "ttl_copies_value": 2,
}

if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
