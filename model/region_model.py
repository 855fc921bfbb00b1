#!/usr/bin/env python3
"""Three small models of a cluster that spans regions.

Regional quorums. One partition takes regional and global requests while replicas are replaced, fall behind, lose their
disks or are lost for good, and while regions are added and removed. A replica is the set of writes that it holds. A
request is one step, because move_model.py covers the fencing of epochs. A scan is a read of each partition.
 1. A regional request needs a majority of its region's replicas. It never falls back to the global quorum.
 2. During a move, that applies to each replica set. A set with no replica in the region needs its global quorum.
 3. A new or rebuilding replica merges enough old replicas to meet every global quorum. Among them must be enough of
    its own region to meet every regional majority, and likewise of each region that the move leaves without a replica.
    Replicas that stay do the same if the move changes the count of any region.
 4. A flush is global, and needs so many replicas that they include a majority of its client's region.
 6. A replica that is only behind counts toward quorums (catch_up_model.py). One that may have lost data does not.
 7. After a forced reconfiguration, a read needs all survivors of its scope until each has merged the others.
 Checks: a read sees every acknowledged write and flush of its own region, and a global read sees every global write,
 unless all copies were lost. A flush covers the writes of its region. A request succeeds, and uses no other region, if
 a majority of its region's replicas is intact in each set.

Expiry. A counter has a TTL, which regional writes extend while the regions are split. The deletion of an expired
counter cannot be undone by a TTL that arrives later.
 5. The deletion queries all replicas.
 Check: the counter is not deleted before the expiry time that was last acknowledged.

Failover. Transactions on two partitions are voted on, decided, applied and forgotten, as in txn_model.py.
At a random moment one region is lost, and the survivors recover.
 8. Every quorum of a transaction has more replicas than any one region has.
 9. Recovery asks all surviving replicas. It commits if one of them knows of the commit or has accepted it, or if all have
    said yes. Each survivor that has said yes then applies the transaction, and the survivors merge their records.
 Check: no transaction is recovered in part, and no acknowledged one is lost.

Usage: see seeds.py.
"""
import itertools
import random
import sys

import seeds

MUTANTS = set()
REGIONS = (0, 1, 2)


def majority(members):
    return len(members) // 2 + 1


def in_region(members, region):
    return [m for m in members if m[0] == region]


def layout(counts):
    """Return the members of a replica set. A member is (region, number)."""
    return [(region, i) for region, count in enumerate(counts) for i in range(count)]


# ---- Regional quorums.


class Partition:
    def __init__(self, rnd):
        self.rnd, self.numbers = rnd, itertools.count(9)
        self.old, self.new = None, layout(rnd.choice(((3,), (3, 3), (3, 3, 1), (2, 2, 1), (3, 3, 3), (5, 4))))
        self.data = {m: set() for m in self.new}
        self.merging = {}  # A new, rebuilding or surviving member -> the sources that it has merged.
        self.rebuilding, self.behind, self.recovering = None, set(), False

    def sets(self):
        return [members for members in (self.old, self.new) if members]

    def counts(self, member):
        if member in self.behind and "catch_up_is_excluded" in MUTANTS:
            return False
        return member != self.rebuilding or "suspect_counts" in MUTANTS

    def quorum(self, region, kind):
        """Return random replicas that suffice for a request of `region`, which is None for a global one."""
        chosen = set()
        for members in self.sets():
            local = in_region(members, region)
            if (
                "new_region_counts_late" in MUTANTS
                and not in_region(self.sets()[0], region)
                or "fall_back_to_global" in MUTANTS
                and self.rnd.random() < 0.1
            ):
                local = []
            scope = members if kind == "flush" else local or members
            needed = majority(scope)
            if kind == "flush" and local and "flush_any_quorum" not in MUTANTS:
                needed = max(needed, len(members) - (len(local) - 1) // 2)
            if self.recovering and kind != "write" and not (local and "recover_by_majority" in MUTANTS):
                needed = len(scope)
            ready = [m for m in scope if self.counts(m)]
            if len(ready) < needed:
                return None
            chosen.update(self.rnd.sample(ready, needed))
        return chosen

    def is_healthy(self, region):
        groups = [in_region(members, region) for members in self.sets()]
        return all(len([m for m in local if m != self.rebuilding]) >= majority(local) for local in groups)

    def recover(self, survivors):
        self.old = self.new = survivors
        self.merging, self.recovering = {m: {m} for m in survivors}, True

    def begin_move(self):
        """Replace replicas, or change the counts of up to two regions, which may be added or removed."""
        new = list(self.new)
        for region in self.rnd.sample(REGIONS, self.rnd.choice((1, 2))):
            local = in_region(new, region)
            wanted = self.rnd.choice((len(local), len(local), 0, 1, 2, 3))
            kept = self.rnd.sample(local, max(0, min(len(local), wanted) - (self.rnd.random() < 0.5)))
            new = [m for m in new if m[0] != region] + kept
            new += [(region, next(self.numbers)) for _ in range(wanted - len(kept))]
        alike = (
            len(new) == len(self.new)
            if "only_n_compared" in MUTANTS
            else sorted(m[0] for m in new) == sorted(m[0] for m in self.new)
        )
        self.merging = {m: {m} & set(self.new) for m in new if m not in self.new or not alike}
        if self.merging:
            self.old, self.new = self.new, new
            self.data.update({m: set() for m in self.new if m not in self.old})

    def has_enough_sources(self, member):
        members, merged = self.old or self.new, self.merging[member]
        if self.recovering:
            return merged >= set(members)
        regions = {m[0] for m in members} - {m[0] for m in self.new}
        if "removed_region_ignored" in MUTANTS:
            regions = set()
        if ("rebuild_from_any_region" if member == self.rebuilding else "join_from_any_region") not in MUTANTS:
            regions.add(member[0])

        def meets(group):
            others = [m for m in group if m != self.rebuilding]
            return len(merged.intersection(group)) >= min(len(others), len(group) - majority(group) + 1)

        return meets(members) and all(meets(in_region(members, region)) for region in regions)

    def merge_one(self):
        member = self.rnd.choice(sorted(self.merging))
        source = self.rnd.choice([m for m in self.old or self.new if m != self.rebuilding])
        self.data[member] |= self.data[source]
        self.merging[member].add(source)
        if self.has_enough_sources(member):
            del self.merging[member]
        if not self.merging:
            self.old, self.rebuilding, self.recovering = None, None, False


def request(partition, region, kind, name, written):
    """Run one request. `written` has the acknowledged writes and flushes of each region."""
    chosen = partition.quorum(region, kind)
    if kind != "flush" and partition.is_healthy(region) and (not chosen or any(m[0] != region for m in chosen)):
        return "region %s is healthy, but cannot serve a request by itself" % region
    if not chosen:
        return None
    if kind != "write" and not written[region] <= set().union(*(partition.data[m] for m in chosen)):
        return "a %s in region %s misses a write" % (kind, region)
    if kind != "read":
        written[region].add(name)
        for member in chosen:
            partition.data[member].add(name)
    return None


def run_quorums(rnd):
    partition, written = Partition(rnd), {region: set() for region in (None,) + REGIONS}
    for step in range(120):
        action, region = rnd.random(), rnd.choice((None,) + REGIONS)
        if action < 0.5:
            kind = "flush" if action < 0.03 else "write" if action < 0.2 else "read"
            failure = request(partition, region, kind, step, written)
            if failure:
                return failure
        elif action < 0.53:  # A split has outlasted the dot logs, or the catch-up has ended.
            partition.behind = set() if partition.behind else set(partition.new)
        elif partition.merging:
            partition.merge_one()
        elif action < 0.6:
            partition.begin_move()
        elif action < 0.65:
            member = rnd.choice(partition.new)
            if len(in_region(partition.new, member[0])) > 1:  # One copy in a region protects nothing.
                partition.data[member], partition.merging[member], partition.rebuilding = set(), set(), member
        elif action < 0.67:
            partition.recover(rnd.sample(partition.new, majority(partition.new) - 1 or 1))
            for region, writes in written.items():
                writes &= set().union(*(partition.data[m] for m in in_region(partition.new, region) or partition.new))
    return None


# ---- Expiry. A replica is the latest expiry time that it knows.


def run_expiry(rnd):
    members = layout(rnd.choice(((3, 3), (3, 3, 1), (1, 1, 1), (3, 3, 3))))
    expiry, acknowledged = dict.fromkeys(members, 5), 5
    for now in range(40):
        action = rnd.random()
        if action < 0.4:
            local = in_region(members, rnd.choice(members)[0])
            chosen = rnd.sample(local, majority(local))
            if max(expiry[m] for m in chosen) > now:
                acknowledged = now + 5
                expiry.update(dict.fromkeys(chosen, acknowledged))
        elif action < 0.6:
            receiver, sender = rnd.sample(members, 2)
            expiry[receiver] = max(expiry[receiver], expiry[sender])
        else:
            asked = rnd.sample(members, majority(members)) if "expiry_by_quorum" in MUTANTS else members
            if max(expiry[m] for m in asked) <= now:
                return "a counter is deleted before its expiry time" if acknowledged > now else None
    return None


# ---- Failover. Each key is in its own partition, and has one replica on every member.


def transaction(name, send, is_stored, acknowledged):
    """Yield whenever the transaction waits for replicas. is_stored(fact) tells whether a quorum has it, or all replicas."""

    def wait_for(fact, keys, needs_all=False):
        for key in keys:
            send((key, fact, name))
        while not all(is_stored((key, fact, name), needs_all) for key in keys):
            yield

    yield from wait_for("yes", "xy")
    if not all(is_stored((key, "yes", name), True) for key in "xy"):
        yield from wait_for("accepted", "x")
    acknowledged.add(name)
    yield from wait_for("applied", "xy", needs_all=True)


def recover(name, survivors):
    """Return whether each key has the transaction's value. `survivors` has the facts of each asked replica, by key."""

    def count(key, *facts):
        return sum(any((key, fact, name) in stored for fact in facts) for stored in survivors[key])

    is_unanimous = all(count(key, "yes") == len(survivors[key]) for key in "xy")
    is_committed = is_unanimous or any(count(key, "accepted", "applied") for key in "xy")
    return [is_committed and count(key, "yes", "applied") > 0 for key in "xy"]


def run_failover(rnd):
    counts = rnd.choice(((3, 3), (2, 2), (3, 3, 1), (2, 2, 1), (1, 1, 1)))
    members = layout(counts)
    stored, mail, acknowledged = {m: set() for m in members}, [], set()
    voters = in_region(members, 0) if "home_region_commits" in MUTANTS else members
    running = [
        transaction(
            name,
            lambda fact: mail.extend((m, fact) for m in members),
            lambda fact, needs_all: all(fact in stored[m] for m in members)
            if needs_all
            else sum(fact in stored[m] for m in voters) >= majority(voters),
            acknowledged,
        )
        for name in range(3)
    ]
    for _ in range(rnd.randrange(20 * len(members))):
        for one in running:
            next(one, None)
        if mail:  # Messages within region 0 are faster.
            weights = [8 if member[0] == 0 else 1 for member, _ in mail]
            member, fact = mail.pop(rnd.choices(range(len(mail)), weights)[0])
            stored[member].add(fact)
    lost = rnd.randrange(len(counts))
    survivors = [m for m in members if m[0] != lost]
    size = majority(survivors) if "survivors_read_majority" in MUTANTS else len(survivors)
    asked = {key: [stored[m] for m in rnd.sample(survivors, size)] for key in "xy"}
    applied = {name: recover(name, asked) for name in range(3)}
    if any(x != y for x, y in applied.values()):
        return "half of a transaction is visible"
    return None if all(applied[name][0] for name in acknowledged) else "an acknowledged transaction is lost"


def run(seed):
    return run_quorums(random.Random(seed)) or run_expiry(random.Random(seed)) or run_failover(random.Random(seed))


CAUGHT_BY = {
    "join_from_any_region": 1,
    "rebuild_from_any_region": 15,
    "fall_back_to_global": 1,
    "new_region_counts_late": 51,
    "removed_region_ignored": 44,
    "only_n_compared": 1066,
    "flush_any_quorum": 3,
    "expiry_by_quorum": 11,
    "catch_up_is_excluded": 1,
    "suspect_counts": 5,
    "recover_by_majority": 881,
    "home_region_commits": 4,
    "survivors_read_majority": 43,
}

if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
