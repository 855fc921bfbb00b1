#!/usr/bin/env python3
"""Model of the cluster snapshot that a backup reads. Read txn_model.py first.

Claim: a snapshot is a state of a strictly serializable history. It holds every request that was acknowledged before it
began, and each other request completely or not at all.

A *snapshot quorum* of a partition is N - W + 1 replicas, so that it meets every write quorum.

1. Members copy their stores at different times. From its copy until all copies are made, a member holds a *barrier*: it
   reveals no later write. It still sends replicated writes, because those never wait for the disk. The copies are thus
   a state that a simultaneous power failure could leave.
2. The copies include a snapshot quorum of every partition, and of both replica sets during a change. Only copies made in
   the partition's latest epoch count. Other members may be down, or may continue without a barrier.
3. The reader merges the copies of a key as a quorum read does. Each key may be read from another snapshot quorum.
4. An intent that survives the merge is committed if the highest proposal of its decision names it.
5. The reader reads each decision once, because a proposal that was never chosen is visible to only some quorums.

    [NRW=3,2,2] snapshot_model.py [RUNS [FIRST-SEED]] | --mutants
"""

import sys
from types import SimpleNamespace

import seeds
from txn_model import INFINITE, MUTANTS, N, W, Replica
from txn_world import Op, World, is_serializable

CAUGHT_BY = {"no_barrier": 28, "too_few_replicas": 11, "old_set_ignored": 26015, "intents_aborted": 74,
             "intents_committed": 4, "decision_read_again": 6869}


class SnapshotWorld(World):
    def __init__(self, seed):
        super().__init__(seed)
        self.copies = {}  # replica -> (epoch, {key: response})
        self.barriers = set()  # Node indexes.
        self.decisions = {}

    # -- Rule 1.

    def schedule(self, step, sender, receiver, action, is_delayed=False):
        """The run ends with the barriers, so a message that they hold back is never sent."""
        if sender.index not in self.barriers or not step.endswith((" ack", " pause", " result", "join")):
            super().schedule(step, sender, receiver, action, is_delayed)

    def sleep(self, resume):
        """A partition transfer reads its sources directly, so it must stop at the first barrier."""
        super().sleep(lambda: self.barriers or resume())

    def copy(self, node):
        for r in node.replicas.values():
            self.copies[r] = r.peers.epoch, {key: r.response(key) for key in list(r.store)}
        if "no_barrier" not in MUTANTS:
            self.barriers.add(node.index)

    # -- Rules 2 to 5.

    def choose_quorum(self, partition):
        """Return the copies of a random snapshot quorum, or None."""
        peers, chosen = self.partitions[partition], []
        needed = N - W + ("too_few_replicas" not in MUTANTS)
        usable = [r for r in peers if r in self.copies and self.copies[r][0] == peers.epoch]
        for r in self.random.sample(usable, len(usable)):
            chosen.append(r)
            if peers.has_quorum(chosen, needed) or ("old_set_ignored" in MUTANTS and len(set(chosen) - {peers.leaving}) >= needed):
                return [self.copies[r][1] for r in chosen]
        return None

    def merged(self, partition, key):
        """Return a scratch replica with the merged record. It has no intent that any copy knows to be resolved."""
        scratch = Replica(SimpleNamespace(hlc=0, time=0), None)
        responses = [copy.get(key, ({}, frozenset())) for copy in self.choose_quorum(partition)]
        scratch.merge(key, responses * 2)
        return scratch

    def is_committed(self, key, dot, decision):
        partition, slot, sequence = decision
        if (partition, slot) not in self.decisions or "decision_read_again" in MUTANTS:
            self.decisions[partition, slot] = self.merged(partition, ("accept", slot)).highest(("accept", slot))
        proposal = self.decisions[partition, slot]
        is_named = proposal.rank[0] == sequence and (key, dot) in (proposal.value or ())
        return (is_named and "intents_aborted" not in MUTANTS) or "intents_committed" in MUTANTS

    def value(self, key):
        record = self.merged(self.partition_of[key], key)
        intents = [record.store[key][dot] for dot in record.intents(key)
                   if self.is_committed(key, dot, record.store[key][dot].decision)]
        return max([record.highest(key)] + intents, key=lambda v: v.rank).value

    # -- Running and checking.

    def play(self, actions, turns):
        for action in self.random.choices(actions, k=turns):
            self.turn(action)
            self.advance(self.random.choice([0, 0.0003, 0.001, 1, 1]))

    def run(self):
        """Expiry is left out: a backup keeps each expiry time, and the restored cluster applies it."""
        actions = [action for action in self.actions if action != "tick"]
        self.play(actions, self.random.randint(2, 12))
        began = self.unique()
        members = self.random.sample(self.nodes, len(self.nodes) - self.random.randint(0, 1))
        for node in members:
            self.copy(node)
            self.play([action for action in actions if action not in ("exchange", "report", "wipe", "move")],
                      self.random.choice([0, 0, 1, 2]))
        if not all(self.choose_quorum(partition) for partition in range(len(self.partitions))):
            return None  # The reader sees this too, and takes another snapshot.
        keys = sorted(self.partition_of)
        for op in self.history:
            op.end = op.end if (op.end or INFINITE) < began else None
        backup = Op("get", keys, [], "backup", self.unique(), self.unique(), tuple(map(self.value, keys)))
        if not is_serializable(self.history + [backup], keys):
            return "the snapshot %s fits no serial order of: %s" % (backup.result, " ".join(
                f"{op.kind}({''.join(op.keys)}/{''.join(op.written)},{op.text})[{op.start},{op.end}]" for op in self.history))
        return None


if __name__ == "__main__":
    sys.exit(seeds.main(lambda seed: SnapshotWorld(seed).run(), MUTANTS, CAUGHT_BY))
