#!/usr/bin/env python3
"""Model of the removal of expired keys while the cluster's clock is wrong and nodes restart.

Safety: a clock that is ahead for less than GRACE removes no key before its TTL has really passed.
Liveness: a key is removed by GRACE after its TTL, the last jump and the node's start. If the key was written after that
jump and that start, it is removed on time.

Each node removes keys by its confirmed time.
  1. The confirmed time advances with the monotonic clock. A start resumes it from the disk, or from zero.
  2. It follows the cluster's time backward at once, and forward once that has not jumped for GRACE.
  3. It rises to the confirmed time of any peer.
  4. A key that was written after the last jump and the start is removed by the cluster's time.

The nodes agree on the cluster's time here. node/peer/clock_skew.h deals with a minority of wrong clocks.

Mutants: start_trusts_clock, empty_node_trusts_clock, stores_clock (instead of the confirmed time), reports_clock,
grace_from_first_jump, old_keys_by_clock (rule 4 ignores when the key was written), new_keys_wait (no rule 4).

Usage: clock_jump_model.py [RUNS [SEED]], or --mutants to check that every mutant is caught.
"""
import random

import seeds

MUTANTS = set()
CAUGHT_BY = {
    "start_trusts_clock": 1,
    "empty_node_trusts_clock": 1,
    "stores_clock": 1,
    "reports_clock": 1,
    "grace_from_first_jump": 2,
    "old_keys_by_clock": 1,
    "new_keys_wait": 2,
}
GRACE, START, STEPS = 20, 1000, 150


class Node:
    def __init__(self, sim):
        self.sim, self.up, self.removed = sim, True, set()
        self.stored = self.confirmed = self.seen = self.jumped_to = START
        self.steady_since = self.grace_since = START

    def start(self):
        clock = self.sim.clock()
        trusts = "start_trusts_clock" in MUTANTS or (self.stored == 0 and "empty_node_trusts_clock" in MUTANTS)
        self.up, self.confirmed = True, min(clock, clock if trusts else self.stored)
        self.seen = self.jumped_to = clock
        self.steady_since = self.grace_since = self.sim.t

    def tick(self):
        clock, t = self.sim.clock(), self.sim.t
        self.confirmed += 1
        if clock != self.seen + 1:
            self.steady_since, self.jumped_to = t, clock
            if self.confirmed == self.seen + 1 or "grace_from_first_jump" not in MUTANTS:
                self.grace_since = t
        self.seen = clock
        if clock < self.confirmed or t - self.grace_since >= GRACE:
            self.confirmed = clock

    def removes(self, written, expiry):
        recent = (written >= self.steady_since or "old_keys_by_clock" in MUTANTS) and expiry > self.jumped_to
        return expiry <= (self.seen if recent and "new_keys_wait" not in MUTANTS else self.confirmed)


class Sim:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        self.t, self.error, self.wrong_since, self.keys = START, 0, 0, []
        self.nodes = [Node(self) for _ in range(self.rnd.choice([1, 2, 3]))]

    def clock(self):
        return self.t + self.error

    def act(self):
        x, node = self.rnd.random(), self.rnd.choice(self.nodes)
        if x < 0.3:
            ttl = self.rnd.randint(1, 60)
            self.keys.append((self.t, self.clock() + ttl, self.t + ttl))
        elif x < 0.5:
            node.stored = node.stored if not node.up else self.clock() if "stores_clock" in MUTANTS else node.confirmed
        elif x < 0.55:
            for stopped in self.rnd.choice([[node], self.nodes]):
                stopped.up = False
        elif x < 0.7 and not node.up:
            if self.rnd.random() < 0.2:
                node.stored, node.removed = 0, set()
            node.start()
        elif x >= 0.7 and node.up:
            peer = self.rnd.choice(self.nodes)
            if peer.up:
                node.confirmed = max(node.confirmed, peer.seen if "reports_clock" in MUTANTS else peer.confirmed)

    def check(self, node):
        for key in self.keys:
            written, expiry, due = key
            if key not in node.removed and node.removes(written, expiry):
                node.removed.add(key)
                if self.t < due:
                    return "a key was removed %d ticks early" % (due - self.t)
            is_prompt = written >= node.steady_since or self.t >= node.steady_since + GRACE
            if key not in node.removed and expiry <= self.clock() and is_prompt:
                return "an expired key was not removed"
        return None

    def run(self):
        for _ in range(STEPS):
            self.t += 1
            if self.rnd.random() < 0.08 or (self.error and self.t - self.wrong_since >= GRACE - 1):
                error = self.rnd.choice([0, 30, 50]) if self.t - self.wrong_since < GRACE - 1 or not self.error else 0
                self.wrong_since = self.wrong_since if error == self.error else self.t
                self.error = error
            for node in self.nodes:
                if node.up:
                    node.tick()
            self.act()
            for node in self.nodes:
                failure = node.up and self.check(node)
                if failure:
                    return failure
        return None


if __name__ == "__main__":
    raise SystemExit(seeds.main(lambda seed: Sim(seed).run(), MUTANTS, CAUGHT_BY))
