#!/usr/bin/env python3
"""Model of the cluster snapshot that a backup reads. Read txn_model.py first.

Claim: a snapshot is a state of a strictly serializable history. It holds every request that was acknowledged before its
barriers ended, and each other request completely or not at all. That history can differ from the cluster's after the barriers:
an attempt that commits in the snapshot by rule 3c or 3d can still abort in the cluster.

A *snapshot quorum* of a partition is N - W + 1 replicas of each replica set, so that it meets every write quorum.

1. Members copy their stores, with the entries, at different times. From its copy until all copies are made, a member holds a
   *barrier*: it treats nothing more as durable. The copies are thus a state that a simultaneous power failure could leave.
2. The copies include a snapshot quorum of every partition. A copy *counts* if it is in the partition's latest epoch and is not
   being rebuilt. Other members may be down, or may continue without a barrier.
3. The reader decides each attempt once, from all copies. The first of these cases applies:
   (a) it has committed if a copy knows that;
   (b) it has aborted if a copy knows that, or is a successor (rule 13 of txn_model.py);
   (c) the accepted proposal with the highest ballot is the outcome;
   (d) it has committed if it is not two-round, and every copy that counts and is one of its voters has said yes.
4. Each copy that still has the locks of a committed attempt applies it, by rule 10 of txn_model.py.
5. The reader merges the copies of a key as a quorum read does. Each key may be read from another snapshot quorum.

Expiry is left out: a backup keeps each expiry time, and the restored cluster applies it.

    snapshot_model.py [RUNS [FIRST-SEED]] | --mutants
"""

import copy
import sys

import seeds
from txn_history import Command, Violation, check_history
from txn_scene import Scene
from txn_store import ABORT, COMMIT, MUTANTS, NEVER, PARTITIONS, Disk, H, Records, partition, unless
from txn_world import World, copy_of


class Backup(Command):
    """A read of all keys."""

    def __init__(self, values, time):
        super().__init__("get", "x", "x", "backup")
        self.reads, self.reply = list(values), ("backup", *values.values())
        self.begin = self.sent = self.end = time


class Snapshot:
    def __init__(self, world):
        self.world, self.copies = world, []

    def add(self, node):
        """Copy a store behind a barrier (rule 1). A copy is a node that sends nothing."""
        node.sync()
        node.has_barrier = unless("no_barrier")
        self.copies.append(copy.copy(node))
        vars(self.copies[-1]).update(disk=copy_of(node.durable), stored=node.stored.copy(), tell=lambda *message: None)

    def counting(self, p):
        """Return the copies that count toward a snapshot quorum (rule 2)."""
        epoch = max(c.disk.epoch[p] for c in self.copies)
        return [
            c
            for c in self.copies
            if c.disk.epoch[p] == epoch
            and c.name in c.replicas(p)
            and (p not in c.disk.rebuilding or not unless("rebuilding_copy_counts"))
        ]

    def choose_quorum(self, p):
        """Return the copies of a random snapshot quorum, or None."""
        copies = self.counting(p)
        self.world.random.shuffle(copies)
        for count in range(1, len(copies) + 1):
            names, sets = {c.name for c in copies[:count]}, copies[0].sets(p)[0 if unless("old_set_ignored") else -1 :]
            if all(len(s.names & names) >= len(s.names) - s.W + unless("too_few_replicas") for s in sets):
                return copies[:count]
        return None

    def outcome(self, h):
        """Decide an attempt from all copies (rule 3)."""
        entries = [c.entry(h) for c in self.copies]
        if any(e.outcome == COMMIT for e in entries) and unless("known_commit_ignored"):
            return COMMIT
        if any(e.outcome == ABORT for e in entries) or (
            any(c.is_successor(h) for c in self.copies) and unless("successor_ignored")
        ):
            return ABORT
        accepted = [e.accepted for e in entries if e.accepted and unless("proposal_ignored")]
        if accepted:
            return max(accepted)[1]
        votes = [c.entry(h).vote for p in h.epochs for c in self.counting(p) if c.is_voter(h, p)]
        is_unanimous = (all(votes) if unless("one_yes_commits") else any(votes)) and unless("votes_ignored")
        return COMMIT if is_unanimous and (not h.is_two_round or not unless("two_round_by_votes")) else ABORT

    def apply_commits(self):
        """Apply the committed attempts that are still locked (rule 4)."""
        locks = [(c, e) for c in self.copies for e in c.disk.entries.values() if e.is_locked]
        for c, e in [(c, e) for c, e in locks if self.outcome(e.header) == COMMIT]:
            e.header.job.command.committed = e.header.job.command.committed or e.header.reply
            for p in e.header.epochs:
                c.issue(e, p)

    def value(self, key):
        """Merge the copies of a key (rule 5)."""
        p, merged = partition(key), Records(Disk())
        for c in self.choose_quorum(p) * 2:
            merged.merge(p, *c.copy_of(p), 0)
        return merged.held(key).value

    def check(self):
        if self.copies and all(
            self.choose_quorum(p) for p in PARTITIONS
        ):  # Otherwise the reader takes another snapshot.
            self.apply_commits()
            backup = Backup({key: self.value(key) for key in self.world.style.keys}, self.world.now + 1)
            check_history(self.world.history + [backup], NEVER)


def play_random(seed):
    """The run ends with the barriers. A member that stops loses its copy."""
    world = World(seed)
    vars(world.style).update(volatile=0, syncs_rarely=False, may_lose_data=False, length=world.style.length / 3)
    world.run_with_faults()
    snapshot = Snapshot(world)
    for node in world.random.sample(world.nodes, len(world.nodes) - world.random.randint(0, 1)):
        if node.is_up:
            snapshot.add(node)
        for _ in range(world.random.choice([0, 5, 40])):
            world.step()
    snapshot.copies = [c for c in snapshot.copies if c.boot == world.nodes[c.name].boot]
    snapshot.check()


# -- A schedule for each mutant. It returns the members that make their copies at its end.


def no_barrier(s, snapshot):
    snapshot.add(s["A"][0]), snapshot.add(s["B"][0]), s.do("A", "put x"), s.do("D", "put z")
    return "DEF"


def too_few_replicas(s, snapshot):
    s.do("A", "put x", skips="C")
    return "CDEF"


def old_set_ignored(s, snapshot):
    s.do("A", "put x"), s.begin("DEF", told="DEF")
    return "DEF"


def rebuilding_copy_counts(s, snapshot):
    s.do("A", "put x", skips="C"), s.wipe("B")
    return "BCDEF"


def known_commit_ignored(s, snapshot):
    s.hold("learn", to="DEF"), s.do("G", "mset x z"), s.hold("hand_over", to="A"), s.replace("BCG", told="BCG")
    return "BCDEFG"


def successor_ignored(s, snapshot):
    s.advance_hlc("ABC", 2 * H), s.hold("learn"), s.do("G", "mset x z"), s.replace("DEF", told="DEF")
    return "DEF"


def proposal_ignored(s, snapshot):
    s.hold("learn"), s.do("G", "mset x z", skips="C")
    return "ABDE"


def one_yes_commits(s, snapshot):
    s.hold("prepare", to="DEF"), s.do("G", "mset x z", timeout=500)
    return "ABDE"


def votes_ignored(s, snapshot):
    s.hold("learn"), s.do("G", "mset x z")
    return "ABDE"


def two_round_by_votes(s, snapshot):
    s.hold("upload"), s.do("G", "mset x z", is_large=True, timeout=500)
    return "ABDE"


SCHEDULES = {
    f.__name__: f
    for f in (
        no_barrier,
        too_few_replicas,
        old_set_ignored,
        rebuilding_copy_counts,
        known_commit_ignored,
        successor_ignored,
        proposal_ignored,
        one_yes_commits,
        votes_ignored,
        two_round_by_votes,
    )
}


def play_schedule(name):
    scene = Scene(second="DEF")
    snapshot = Snapshot(scene)
    for node in scene[SCHEDULES[name](scene, snapshot)]:
        snapshot.add(node)
    snapshot.check()


def run(seed):
    """The negative seeds are the schedules."""
    try:
        return play_random(seed) if seed >= 0 else play_schedule(list(SCHEDULES)[-1 - seed])
    except Violation as violation:
        return str(violation)


if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, {name: -1 - index for index, name in enumerate(SCHEDULES)}))
