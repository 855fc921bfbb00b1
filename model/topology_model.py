#!/usr/bin/env python3
"""Executable model of the agreed configuration (see docs/internals/membership.md).

Configuration e+1 is chosen by Paxos among the voters of configuration e.  The rules under test:
  - a promise or an acceptance is durable before it is told (bug unsynced_vote);
  - a proposer takes over the value accepted under the highest ballot that its promises name (bug own_value);
  - a ballot belongs to one life of one proposer (bug ballot_reused: to its name, and a restart uses it again);
  - who knows e+1 votes in its instance no more and answers with e+1 (bug decided_votes: as if nothing had been);
  - a voter is a name with a store epoch.  One that lost its disk does not vote until a configuration chosen by the
    others names its new store epoch (bug amnesiac_votes);
  - more than half of the voters of e are needed (bug half_is_enough);
  - a configuration takes effect, and who is no member of it exits, only once more than half of its own voters hold it
    durably (bug exit_early: as soon as it is chosen).
  - when more than half of the voters are lost, an operator has those who are left go on without them, in a new era:
    its number is above all that the lost ones, who may be alive together, can still choose (bug era_kept), and it is
    drawn, since two operators may do so apart (bug era_undrawn).  The highest number counts for all who meet.
Random schedules of proposals, lost, repeated and reordered messages, crashes, lost disks and exits.  Checked:
  1. one configuration per number, whoever learns it
  2. after healing a further configuration is chosen, as long as more than half of the voters kept their disks
Run: python3 topology_model.py [runs] [seed] [bug,...]; with --alarm each bug is shown to be caught.
"""
import random
import sys

import seeds

BUGS = set()
ERA = 1 << 32                              # The upper half of a number is its era; the lower one counts.


def majority(count):
    return count // 2 + (0 if "half_is_enough" in BUGS and count % 2 == 0 else 1)


class Node:
    """`conf` is the newest configuration known: (number, {voter: store epoch}); its successor is what is voted on."""

    def __init__(self, name, conf, epoch=0):
        self.name, self.epoch, self.life = name, epoch, 0
        self.conf, self.promised, self.accepted = conf, (0, ""), None
        self.gone, self.proposal, self.round = False, None, 0
        self.sync()

    def sync(self):
        self.durable = (self.conf, self.promised, self.accepted)

    def crash(self):
        self.conf, self.promised, self.accepted = self.durable
        self.life += 1
        self.proposal, self.round = None, 0

    def learn(self, conf):
        if conf[0] > self.conf[0]:
            self.conf, self.promised, self.accepted = conf, (0, ""), None
            self.proposal = None
            self.sync()

    def may_vote(self):
        return dict(self.conf[1]).get(self.name) == self.epoch or "amnesiac_votes" in BUGS


class Run:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        names = "abc" if seed % 2 else "abcde"[:self.rnd.randint(2, 5)]
        first = (1, tuple((n, 0) for n in names))
        self.nodes = {n: Node(n, first) for n in names}
        self.net, self.learned, self.why, self.next = [], {1: first}, None, 0
        # Each run has its own weather: how often somebody proposes, tells others, crashes, forgets, exits.
        self.weights = [self.rnd.choice(w) for w in ((3, 8, 20), (70,), (0, 1, 6), (1, 6, 20), (0, 1, 3, 8), (0, 5))]
        self.fate = random.Random(seed ^ 0x4c4f5354)
        self.cut_at = self.fate.randint(5, 150) if seed % 7 == 3 and len(names) > 2 else None
        self.apart, self.eras = {}, 0      # Who is in which part of a split network.
        if seed % 2:                       # A duel for one number.
            self.weights = [self.rnd.choice((5, 10)), 70, 0, self.rnd.choice((2, 8)), self.rnd.choice((0, 2)), 0]

    def fail(self, why):
        self.why = self.why or why

    def newest(self):
        return self.learned[max(self.learned)]

    def alive(self):
        return [n for n in sorted(self.nodes) if not self.nodes[n].gone]

    def send(self, to, message):
        if to in self.nodes:
            self.net.append((to, message))

    # -- The proposer.

    def change(self, node):
        """Some next configuration: one joins, one leaves, or who lost its disk is named anew."""
        number, voters = node.conf
        voters = dict(voters)
        for n in voters:
            if n in self.nodes and not self.nodes[n].gone:
                voters[n] = self.nodes[n].epoch
        act = self.rnd.random()
        if act < 0.4 and len(voters) < 5:
            self.next += 1
            voters["n%d" % self.next] = 0
        elif act < 0.8 and len(voters) > 1:
            del voters[self.rnd.choice(sorted(voters))]
        return (number + 1, tuple(sorted(voters.items())))

    def propose(self, node, value=None):
        node.round += 1
        owner = node.name if "ballot_reused" in BUGS else "%s.%d.%d" % (node.name, node.epoch, node.life)
        ballot = (node.round, owner)
        node.proposal = dict(ballot=ballot, value=value or self.change(node), promises={}, votes=set(), asked=False)
        for n, _ in node.conf[1]:
            self.send(n, ("prepare", node.name, node.conf[0] + 1, ballot))

    def counts(self, node, voters):
        known = dict(node.conf[1])
        return len([v for v in voters if v[0] in known]) >= majority(len(known))

    def on_promise(self, node, voter, ballot, accepted):
        p = node.proposal
        if p is None or p["ballot"] != ballot or p["asked"]:
            return
        p["promises"][voter] = accepted
        if self.counts(node, p["promises"]):
            best = max((a for a in p["promises"].values() if a is not None), default=None)
            if best is not None and "own_value" not in BUGS:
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
                self.nodes[n] = Node(n, (0, ()))   # a newcomer knows nothing yet
        node.learn(conf)

    # -- The voter.

    def on_message(self, node, message):
        kind, sender, number = message[:3]
        if kind == "learn":
            self.learn(node, message[3])
        elif kind == "promise":
            self.on_promise(node, *message[3:])
        elif kind == "vote":
            self.on_vote(node, *message[3:])
        elif number <= node.conf[0] and "decided_votes" not in BUGS:
            self.send(sender, ("learn", node.name, node.conf[0], node.conf))
        elif number <= node.conf[0] + 1 and node.may_vote():
            ballot, voter = message[3], (node.name, node.epoch)
            if ballot < node.promised:
                return
            node.promised = ballot
            if kind == "accept":
                node.accepted = (ballot, message[4])
                answer = ("vote", node.name, number, voter, ballot)
            else:
                answer = ("promise", node.name, number, voter, ballot, node.accepted)
            if "unsynced_vote" not in BUGS:
                node.sync()
            self.send(sender, answer)

    # -- Voters that are lost, as far as an operator can tell.

    def split(self):
        """Less than half of the voters are left, maybe in two places; the lost ones go on together."""
        voters = [n for n, e in self.newest()[1] if n in self.nodes and not self.nodes[n].gone]
        left = self.fate.sample(voters, (len(voters) - 1) // 2)
        self.apart = {n: 1 + self.fate.randrange(2) for n in left}

    def recover(self, part):
        """One of them is told to go on with those that it reaches."""
        there = sorted(n for n, p in self.apart.items() if p == part and self.nodes[n].conf[0] > 0)
        if not there:
            return
        node = max((self.nodes[n] for n in there), key=lambda n: n.conf[0])
        self.eras += 1
        era = 0 if "era_kept" in BUGS else node.conf[0] // ERA + 1
        number = era * ERA + (1 if "era_undrawn" in BUGS else self.eras * 1000) if era else node.conf[0] + 1
        conf = (number, tuple((n, self.nodes[n].epoch) for n in there))
        for n in there:
            self.learn(self.nodes[n], conf)

    def fate_step(self, steps):
        if self.cut_at is None:
            return
        if steps == self.cut_at:
            self.split()
        elif steps == self.cut_at + 20:
            self.recover(1)
            self.recover(2)
        elif steps == self.cut_at + 60:
            self.apart = {}                # All meet again.

    # -- The world.

    def holders(self, conf):
        return [n for n, e in conf[1] if n in self.nodes and not self.nodes[n].gone
                and self.nodes[n].epoch == e and self.nodes[n].durable[0][0] >= conf[0]]

    def may_exit(self, node):
        """It knows a configuration without itself, and that more than half of its voters hold it."""
        if node.name in dict(node.conf[1]) or node.conf[0] == 0:
            return False
        return "exit_early" in BUGS or len(self.holders(node.conf)) >= majority(len(node.conf[1]))

    def may_lose(self, node):
        """One disk may go at a time: more than half of the voters of each configuration in use keep theirs."""
        for conf in {n.conf for n in self.nodes.values() if not n.gone and n.conf[0] > 0} | {self.newest()}:
            rest = [n for n, e in conf[1] if n in self.nodes and n != node.name and not self.nodes[n].gone
                    and self.nodes[n].epoch == e]
            if len(rest) < majority(len(conf[1])):
                return False
        return True

    def lose_disk(self, node):
        source = self.newest()
        if self.may_lose(node) and node.name in dict(source[1]):
            fresh = Node(node.name, (0, ()), node.epoch + 1)
            fresh.life = node.life + 1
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
        elif act == 4:
            self.lose_disk(node)
        elif act == 5 and self.may_exit(node):
            node.gone = True

    def heal(self):
        """Everybody who is there talks to everybody; somebody gets a further configuration chosen."""
        self.net = []
        number, voters = self.newest()
        kept = [n for n, e in voters if n in self.nodes and not self.nodes[n].gone and self.nodes[n].epoch == e]
        if len(kept) < majority(len(voters)):
            return                         # beyond what can be healed: an operator has to say what is true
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
                while self.net and not self.why:
                    to, message = self.net.pop(0)
                    if not self.nodes[to].gone:
                        self.on_message(self.nodes[to], message)
                if self.why or max(m.conf[0] for m in self.nodes.values() if not m.gone) > before:
                    return
        self.fail("nothing can be chosen any more after %r" % (self.newest(),))


def run(seed):
    r = Run(seed)
    for steps in range(r.rnd.randint(30, 300)):
        r.fate_step(steps)
        r.step()
        if r.why:
            return r.why
    r.heal()
    return r.why


CAUGHT_BY = dict(unsynced_vote=169, own_value=53, ballot_reused=9059, decided_votes=11, amnesiac_votes=1651,
                 half_is_enough=155, exit_early=474, era_kept=52, era_undrawn=654)


if __name__ == "__main__":
    if sys.argv[1:] != ["--alarm"]:
        BUGS.update(sys.argv[3].split(",") if len(sys.argv) > 3 else [])
    sys.exit(seeds.main(run, BUGS, CAUGHT_BY))
