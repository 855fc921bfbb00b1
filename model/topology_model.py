#!/usr/bin/env python3
"""Model of how the cluster agrees on its configuration (ring/membership/paxos.h).

The voters of configuration e choose configuration e + 1 by Paxos. Rules, with the mutants that break them:
  - A promise or acceptance is durable before it is sent (unsynced_vote).
  - A proposer adopts the value with the highest accepted ballot among its promises (own_value).
  - A ballot belongs to one run of one proposer, so a restart never reuses it (ballot_reused).
  - A node that knows e + 1 no longer votes on it, and replies with e + 1 instead (decided_votes).
  - A voter is a name and a store epoch. A node that lost its disk does not vote until the others choose a
    configuration with its new store epoch (amnesiac_votes). One of two voters does vote, or its cluster would be stuck
    (pair_waits). That is safe only while the other has kept its disk, and so is part of every decision (pair_both_vote).
  - A node that has lost only unsynced commits also has a new store epoch, but has kept its votes. It votes if the
    voters with recorded store epochs are no majority (reboot_ends_votes).
  - A decision needs more than half of the voters of e (half_is_enough).
  - A departing node exits only after a majority of the new configuration's voters hold it durably (exit_early).
  - If a majority is lost, an operator forces a reconfiguration. Its number starts a new series above any number that
    the lost nodes could still choose (era_kept). The number is random, because two operators may act on separate
    sides of a network partition (era_undrawn). When nodes meet, the highest number wins.

Random schedules mix proposals, lost, duplicate and reordered messages, crashes, lost disks and exits. Checked:
  - All nodes learn the same configuration for each number.
  - After the faults end, another configuration can be chosen if a majority of the voters, or one of two, kept their disks.

Usage: topology_model.py [RUNS [SEED [MUTANT,...]]], or --mutants to check that every mutant is caught.
"""
import random
import sys

import seeds

MUTANTS = set()
SERIES = 1 << 32  # the high half of a number counts forced reconfigurations


def majority(count):
    return count // 2 + (0 if "half_is_enough" in MUTANTS and count % 2 == 0 else 1)


class Node:
    """A node. `conf` is its newest configuration, (number, {voter: store epoch}); it votes on the successor."""

    def __init__(self, name, conf, epoch=0):
        self.name, self.epoch, self.run_id = name, epoch, 0
        self.first_epoch = epoch  # the store epoch in which this disk began
        self.conf, self.promised, self.accepted = conf, (0, ""), None
        self.gone, self.proposal, self.round = False, None, 0
        self.sync()

    def sync(self):
        self.durable = (self.conf, self.promised, self.accepted)

    def crash(self):
        self.conf, self.promised, self.accepted = self.durable
        self.run_id += 1
        self.proposal, self.round = None, 0

    def learn(self, conf):
        if conf[0] > self.conf[0]:
            self.conf, self.promised, self.accepted = conf, (0, ""), None
            self.proposal = None
            self.sync()


class Run:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        self.stays_pair = seed % 8 == 0
        self.is_unsynced = seed % 10 == 5  # every crash raises the store epoch
        names = "abc" if seed % 2 else "ab" if self.stays_pair else "abcde"[: self.rnd.randint(2, 5)]
        first = (1, tuple((n, 0) for n in names))
        self.nodes = {n: Node(n, first) for n in names}
        self.net, self.learned, self.failure, self.next = [], {1: first}, None, 0
        # Each run draws its own rates of proposals, deliveries, gossip, crashes, disk losses and exits.
        self.weights = [self.rnd.choice(w) for w in ((3, 8, 20), (70,), (0, 1, 6), (1, 6, 20), (0, 1, 3, 8), (0, 5))]
        self.partition_rnd = random.Random(seed ^ 0x4C4F5354)
        self.cut_at = self.partition_rnd.randint(5, 150) if seed % 7 == 3 and len(names) > 2 else None
        self.apart, self.forced_count = {}, 0  # node -> its side of a network partition
        if seed % 2:  # competing proposers for one number
            self.weights = [self.rnd.choice((5, 10)), 70, 0, self.rnd.choice((2, 8)), self.rnd.choice((0, 2)), 0]
        elif self.stays_pair:  # its disks fail often
            self.weights = [6, 70, 8, 0, 6, 0]

    def fail(self, failure):
        self.failure = self.failure or failure

    def newest(self):
        return self.learned[max(self.learned)]

    def alive(self):
        return [n for n in sorted(self.nodes) if not self.nodes[n].gone]

    def send(self, to, message):
        if to in self.nodes:
            self.net.append((to, message))

    # -- The proposer.

    def change(self, node):
        """Return a successor in which a node may join or leave, and store epochs are up to date."""
        number, voters = node.conf
        voters = dict(voters)
        for n in voters:
            if n in self.nodes and not self.nodes[n].gone:
                voters[n] = self.nodes[n].epoch
        act = self.rnd.random()
        if self.stays_pair:
            pass
        elif act < 0.4 and len(voters) < 5:
            self.next += 1
            voters["n%d" % self.next] = 0
        elif act < 0.8 and len(voters) > 1:
            del voters[self.rnd.choice(sorted(voters))]
        return (number + 1, tuple(sorted(voters.items())))

    def propose(self, node, value=None):
        node.round += 1
        proposer = node.name if "ballot_reused" in MUTANTS else "%s.%d.%d" % (node.name, node.epoch, node.run_id)
        ballot = (node.round, proposer)
        node.proposal = dict(ballot=ballot, value=value or self.change(node), promises={}, votes=set(), asked=False)
        for n, _ in node.conf[1]:
            self.send(n, ("prepare", node.name, node.conf[0] + 1, ballot))

    def counts(self, node, voters):
        known = dict(node.conf[1])
        return len({name for name, _ in voters if name in known}) >= majority(len(known))

    def on_promise(self, node, voter, ballot, accepted):
        p = node.proposal
        if p is None or p["ballot"] != ballot or p["asked"]:
            return
        p["promises"][voter] = accepted
        if self.counts(node, p["promises"]):
            best = max((a for a in p["promises"].values() if a is not None), default=None)
            if best is not None and "own_value" not in MUTANTS:
                p["value"] = best[1]
            p["asked"] = True
            for voter, _ in sorted(p["promises"]):
                self.send(voter, ("accept", node.name, p["value"][0], ballot, p["value"]))

    def on_vote(self, node, voter, ballot):
        p = node.proposal
        if p is None or p["ballot"] != ballot:
            return
        p["votes"].add(voter)
        if self.counts(node, p["votes"]):
            self.learn(node, p["value"])

    def learn(self, node, conf):
        if self.learned.setdefault(conf[0], conf) != conf:
            self.fail("two configurations %d: %r and %r" % (conf[0], self.learned[conf[0]][1], conf[1]))
        for n, _ in conf[1]:
            if n not in self.nodes:
                self.nodes[n] = Node(n, (0, ()))  # a joining node has no configuration yet
        node.learn(conf)

    # -- The voter.

    def kept(self, conf):
        """Return the voters of `conf` that run and have kept their disks."""
        return [n for n, e in conf[1] if n in self.nodes and not self.nodes[n].gone and self.nodes[n].first_epoch <= e]

    def may_vote(self, node):
        voters = dict(node.conf[1])
        if voters.get(node.name) == node.epoch or "amnesiac_votes" in MUTANTS:
            return True
        recorded = [n for n, e in node.conf[1] if self.nodes[n].epoch == e]
        if (
            node.name in self.kept(node.conf)
            and len(recorded) < majority(len(voters))
            and "reboot_ends_votes" not in MUTANTS
        ):
            return True
        is_in_pair = len(voters) == 2 and node.name in voters and "pair_waits" not in MUTANTS
        return is_in_pair and (self.kept(node.conf) or "pair_both_vote" in MUTANTS)

    def on_message(self, node, message):
        kind, sender, number = message[:3]
        if kind == "learn":
            self.learn(node, message[3])
        elif kind == "promise":
            self.on_promise(node, *message[3:])
        elif kind == "vote":
            self.on_vote(node, *message[3:])
        elif number <= node.conf[0] and "decided_votes" not in MUTANTS:
            self.send(sender, ("learn", node.name, node.conf[0], node.conf))
        elif number <= node.conf[0] + 1 and self.may_vote(node):
            ballot, voter = message[3], (node.name, node.epoch)
            if ballot < node.promised:
                return
            node.promised = ballot
            if kind == "accept":
                node.accepted = (ballot, message[4])
                answer = ("vote", node.name, number, voter, ballot)
            else:
                answer = ("promise", node.name, number, voter, ballot, node.accepted)
            if "unsynced_vote" not in MUTANTS:
                node.sync()
            self.send(sender, answer)

    # -- Forced reconfiguration.

    def split(self):
        """Cut off a minority of the voters, in up to two groups. The majority keeps running, unseen by the operator."""
        voters = [n for n, e in self.newest()[1] if n in self.nodes and not self.nodes[n].gone]
        left = self.partition_rnd.sample(voters, (len(voters) - 1) // 2)
        self.apart = {n: 1 + self.partition_rnd.randrange(2) for n in left}

    def recover(self, part):
        """Force a reconfiguration with the nodes of group `part`."""
        there = sorted(n for n, p in self.apart.items() if p == part and self.nodes[n].conf[0] > 0)
        if not there:
            return
        node = max((self.nodes[n] for n in there), key=lambda n: n.conf[0])
        self.forced_count += 1
        series = 0 if "era_kept" in MUTANTS else node.conf[0] // SERIES + 1
        number = (
            series * SERIES + (1 if "era_undrawn" in MUTANTS else self.forced_count * 1000)
            if series
            else node.conf[0] + 1
        )
        conf = (number, tuple((n, self.nodes[n].epoch) for n in there))
        for n in there:
            self.learn(self.nodes[n], conf)

    def partition_step(self, steps):
        if self.cut_at is None:
            return
        if steps == self.cut_at:
            self.split()
        elif steps == self.cut_at + 20:
            self.recover(1)
            self.recover(2)
        elif steps == self.cut_at + 60:
            self.apart = {}  # the network heals

    # -- The schedule.

    def holders(self, conf):
        return [
            n
            for n, e in conf[1]
            if n in self.nodes
            and not self.nodes[n].gone
            and self.nodes[n].epoch == e
            and self.nodes[n].durable[0][0] >= conf[0]
        ]

    def may_exit(self, node):
        """Return whether the node knows a configuration that excludes it and that a majority of its voters hold."""
        if node.name in dict(node.conf[1]) or node.conf[0] == 0:
            return False
        return "exit_early" in MUTANTS or len(self.holders(node.conf)) >= majority(len(node.conf[1]))

    def may_lose(self, node):
        """Return whether every configuration in use, but a pair, keeps a majority of intact voters without this node's disk."""
        for conf in {n.conf for n in self.nodes.values() if not n.gone and n.conf[0] > 0} | {self.newest()}:
            rest = [n for n in self.kept(conf) if n != node.name]
            if len(rest) < majority(len(conf[1])) and len(conf[1]) != 2:
                return False
        return True

    def lose_disk(self, node):
        source = self.newest()
        has_copy = any(n is not node and n.conf[0] > 0 for n in self.nodes.values())
        if has_copy and self.may_lose(node) and node.name in dict(source[1]):
            fresh = Node(node.name, (0, ()), node.epoch + 1)
            fresh.run_id = node.run_id + 1
            self.nodes[node.name] = fresh

    def step(self):
        rnd = self.rnd
        node = self.nodes[rnd.choice(self.alive())]
        act = rnd.choices(range(6), self.weights)[0]
        if act == 0 and node.name in dict(node.conf[1]):
            self.propose(node)
        elif act == 1 and self.net:
            i = rnd.randrange(len(self.net))
            to, message = self.net[i]
            if rnd.random() < 0.9:
                del self.net[i]
            meet = self.apart.get(to, 0) == self.apart.get(message[1], 0)
            if not self.nodes[to].gone and rnd.random() < 0.9 and meet:
                self.on_message(self.nodes[to], message)
        elif act == 2:
            other = self.nodes[rnd.choice(self.alive())]
            if node.conf[0] > other.conf[0] and self.apart.get(node.name, 0) == self.apart.get(other.name, 0):
                self.send(other.name, ("learn", node.name, node.conf[0], node.conf))
        elif act == 3:
            node.crash()
            node.epoch += self.is_unsynced
        elif act == 4:
            self.lose_disk(node)
        elif act == 5 and self.may_exit(node):
            node.gone = True

    def heal(self):
        """End all faults and check that another configuration can be chosen."""
        self.net = []
        voters = self.newest()[1]
        is_pair = len(voters) == 2 and not any(self.nodes[n].gone for n, _ in voters)
        lost_pair = any(
            len(node.conf[1]) == 2 and all(self.nodes[n].epoch != e for n, e in node.conf[1])
            for node in self.nodes.values()
        )
        # A sole voter has admitted a second one, and has lost its disk before any other node learned of that.
        earlier = self.learned.get(self.newest()[0] - 1, (0, ()))[1]
        lost_sole = (
            len(earlier) == 1
            and all(self.nodes[n].epoch != e for n, e in earlier)
            and all(self.nodes[n].conf != self.newest() for n in self.alive())
        )
        # Excuse: No progress is expected once the intact voters lack a majority, or both of two have lost their disks.
        # The same holds if a sole voter loses its disk before anyone has learned that it has admitted a second one.
        if lost_pair or lost_sole or len(self.kept(self.newest())) < (1 if is_pair else majority(len(voters))):
            return  # too many disks are lost, so an operator must intervene
        for _ in range(12):
            before = max(n.conf[0] for n in self.nodes.values() if not n.gone)
            for n in self.alive():
                for m in self.alive():
                    self.learn(self.nodes[m], self.nodes[n].conf) if self.nodes[n].conf[0] else None
            for n in self.alive():
                node = self.nodes[n]
                node.round = max([node.round] + [m.promised[0] for m in self.nodes.values()])
                if node.conf[0] and node.name in dict(node.conf[1]):
                    self.propose(node)
                while self.net and not self.failure:
                    to, message = self.net.pop(0)
                    if not self.nodes[to].gone:
                        self.on_message(self.nodes[to], message)
                if self.failure or max(m.conf[0] for m in self.nodes.values() if not m.gone) > before:
                    return
        self.fail("no configuration can be chosen after %r" % (self.newest(),))


def run(seed):
    r = Run(seed)
    for steps in range(r.rnd.randint(30, 300)):
        r.partition_step(steps)
        r.step()
        if r.failure:
            return r.failure
    r.heal()
    return r.failure


CAUGHT_BY = dict(
    unsynced_vote=169,
    own_value=53,
    ballot_reused=9059,
    decided_votes=11,
    amnesiac_votes=1651,
    half_is_enough=155,
    exit_early=606,
    era_kept=52,
    era_undrawn=654,
    pair_waits=2,
    pair_both_vote=424,
    reboot_ends_votes=25,
)


if __name__ == "__main__":
    if sys.argv[1:] != ["--mutants"]:
        MUTANTS.update(sys.argv[3].split(",") if len(sys.argv) > 3 else [])
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
