#!/usr/bin/env python3
"""Model of sloppy quorums with hinted handoff (Dynamo, section 4.6).

The coordinator is always a replica, because only replicas issue dots. For each replica that is down, a fallback node
stores a hint: the write and its target. Rules, with the mutants that break them:
  - A hint is sent only after the coordinator's own copy is durable. Its dot is then in a version vector that holds
    back tombstone GC, so a hint cannot resurrect a deleted value (hint_after_forget).
  - The fallback acknowledges only a durable hint (hint_acked_unsynced).
  - A hint is delivered as an ordinary replicated write, so dots decide the outcome (hint_overwrites, hint_blind).
  - A hint is dropped only when its target has it durably (hint_dropped_early), and survives a restart of the
    fallback (hint_lost_on_restart).
  - A hint that supersedes an earlier one for the same target also carries the earlier dot
    (hint_superseded_drops_dot).
  - A delete leaves a hint like any other write (delete_leaves_no_hint).
  - A replica that is new or has lost its disk waits for hints, because the dot of a hint may then be in no version
    vector (no_hint_wait). The wait survives a restart (hint_wait_not_stored).
  - No replica collects tombstones while its last report from another one names a wait (hint_wait_not_reported).
  - The wait ends when every fallback has answered that it stores no hint (hint_answer_omits_hints), including those
    that are away (hint_wait_skips_absent).
  - A fallback refuses the hints of a former replica, which may still be in flight when it answers
    (hint_of_former_replica).

Schedules are random, as in partition_model.py. At most one replica is replaced by an empty one, which rebuilds from
the others. The checks are those of partition_model.py, by which no deleted value may return, plus:
  - A dropped hint is durable at its target, or a later hint carries its dot.
  - An acknowledged write is on W disks when it is acknowledged, and survives as long as one of them does.

Usage: hint_model.py [RUNS [SEED [MUTANT,...]]], or --mutants to check that every mutant is caught.
"""
import itertools
import random
import sys

import partition_model
import seeds
from partition_model import Replica, tag

MUTANTS = partition_model.MUTANTS
W = 2


class Fallback:
    def __init__(self):
        self.hints, self.next = {}, 0  # sequence -> (target, delta, dots of superseded hints)
        self.lost = None
        self.is_away = False  # it then neither delivers nor answers
        self.sync()

    def sync(self):
        self.durable = (dict(self.hints), self.next)

    def crash(self):
        self.hints, self.next = dict(self.durable[0]), self.durable[1]
        if "hint_lost_on_restart" in MUTANTS:
            self.hints = {}

    def store(self, target, delta):
        also, replaced = frozenset(), delta[3]
        for seq, (t, old, more) in list(self.hints.items()):
            if t == target and old[0] == delta[0] and old[1] == delta[1]:
                return seq
            if t == target and old[0] == delta[0] and old[1] in delta[3]:
                del self.hints[seq]
                if "hint_superseded_drops_dot" not in MUTANTS:
                    also |= more | {old[1]}
                    replaced |= old[3]
                if not more | {old[1]} <= also:
                    self.lost = old[1]
        self.next += 1
        self.hints[self.next] = (target, delta[:3] + (frozenset(replaced - also),), also)
        return self.next


def deliver(r, delta, also):
    """Apply a hint: its version, the dots that it replaced, and the dots of the hints that it superseded."""
    key, dot, v, replaced = delta
    if "hint_overwrites" in MUTANTS:
        for d in set(r.store.get(key, {})) - {dot}:
            r.drop(key, d)
    if "hint_blind" in MUTANTS:
        r.store.setdefault(key, {})[dot] = v
    r.insert(key, dot, v)
    for d in replaced | also:
        r.drop(key, d)
    for d in also | {dot}:
        r.clock.add(d)
        r.log[d] = key
    r.tidy(key)


class Run:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        self.replicas = ["a", "b", "c"]
        self.reps = {n: Replica(n, self.rnd.randint(0, 50)) for n in self.replicas}
        self.fallbacks = {"x": Fallback(), "y": Fallback()}
        self.net = []  # replicated writes in flight
        self.held = []  # unsent hints: (coordinator, its epoch, target, delta)
        self.events, self.acked, self.issued = {}, set(), set()
        self.reset = self.rnd.random() < 0.5  # one disk may be lost
        self.waits = {}  # replica that waits for hints -> the fallbacks that have answered
        self.reported_waits = set()  # (receiver, sender) of the reports that name a wait
        self.strays = []  # hints of the replaced replica that are still in flight: (target, delta)
        self.is_isolated = self.reset and self.rnd.random() < 0.7  # until the loss, the replicas exchange nothing
        self.loses_early = self.rnd.random() < 0.25  # the disk is lost before a hint has arrived
        self.keys = ["k%d" % i for i in range(self.rnd.randint(1, 2))]
        self.failure = None

    def fail(self, failure):
        self.failure = self.failure or failure

    def disks(self, dot):
        """Return the nodes that hold the write durably."""
        at = {n for n in self.replicas if dot in self.reps[n].durable[0]}
        return at | {
            f
            for f, x in self.fallbacks.items()
            if any(dot == d[1] or dot in also for _, d, also in x.durable[0].values())
        }

    def write(self, n, step):
        rnd, r = self.rnd, self.reps[n]
        k, ctx, plain, val = rnd.choice(self.keys), None, True, "v%d" % step
        if rnd.random() < 0.35:
            val = None
        if rnd.random() < 0.25:
            plain = False
            src = self.reps[rnd.choice(self.replicas)]
            src.sync()
            ctx = {d: v[1] for d, v in src.store.get(k, {}).items()} if rnd.random() < 0.8 else {}
        delta = r.write(k, val, plain, ctx)
        if delta[1] in self.issued:
            self.fail("dot issued twice: %r" % (delta[1],))
        self.issued.add(delta[1])
        self.events[delta[1]] = delta
        for m in self.replicas:
            if m == n:
                continue
            if rnd.random() < 0.4 and not self.is_isolated:
                self.net.append((m, delta, r.epoch, n))
            elif rnd.random() < 0.8 and not (val is None and "delete_leaves_no_hint" in MUTANTS):
                self.held.append((n, r.epoch, m, delta))
            elif val is None and "delete_leaves_no_hint" in MUTANTS and dot_counted(self, n, delta):
                return

    def release(self):
        """Send a hint to a fallback, if the write is durable at the coordinator."""
        i = self.rnd.randrange(len(self.held))
        n, epoch, target, delta = self.held[i]
        r = self.reps.get(n)
        if n not in self.replicas or r.epoch != epoch:
            del self.held[i]  # the coordinator has restarted
            return
        if delta[1] not in r.durable[0] and "hint_after_forget" not in MUTANTS:
            return
        del self.held[i]
        f = self.fallbacks[self.rnd.choice(sorted(self.fallbacks))]
        f.store(target, delta)
        if f.lost:
            self.fail("hint dropped, and no other carries its dot: %r" % (f.lost,))
        if "hint_acked_unsynced" not in MUTANTS and self.rnd.random() < 0.8:
            f.sync()
        self.ack(n, delta, f)

    def ack(self, n, delta, f):
        """Acknowledge to the client if the coordinator and the fallback both report the write."""
        reported = delta[1] in {d for _, e, also in f.hints.values() for d in also | {e[1]}}
        if "hint_acked_unsynced" not in MUTANTS:
            reported = reported and delta[1] in {d for _, e, also in f.durable[0].values() for d in also | {e[1]}}
        if reported and delta[1] in self.reps[n].durable[0]:
            self.acked.add(delta[1])
            if len(self.disks(delta[1])) < W:
                self.fail("acknowledged on too few disks: %r" % (delta[1],))

    def hand_over(self, f):
        """Deliver one hint; drop it once its target has it durably."""
        if not f.hints or f.is_away:
            return
        seq = self.rnd.choice(sorted(f.hints))
        target, delta, also = f.hints[seq]
        replicas = [target] if target in self.replicas else self.replicas  # a former replica's hint is routed by key
        m = self.reps[self.rnd.choice(replicas)]
        lost = self.rnd.random() < 0.3
        if not lost:
            for _ in range(self.rnd.choice([1, 1, 2])):
                deliver(m, delta, also)
        if self.rnd.random() < 0.5:
            m.sync()
        if also | {delta[1]} <= m.durable[0] or "hint_dropped_early" in MUTANTS:
            del f.hints[seq]
            if not also | {delta[1]} <= m.durable[0]:
                self.fail("hint dropped before its target had it: %r" % (delta[1],))

    def lose_disk(self, out):
        """Replace a replica with an empty one that has a new actor and rebuilds from the others."""
        rest = [m for m in self.replicas if m != out]
        new = Replica(out + "2", self.rnd.randint(0, 50))
        for m in rest:
            self.reps[m].sync()
            new.join(self.reps[m].full())
        new.sync()
        self.replicas = [new.node if m == out else m for m in self.replicas]
        self.reps[new.node] = new
        for m in self.replicas:
            self.reps[m].seen = {}
        self.net = [e for e in self.net if e[0] != out and e[3] != out]
        self.strays = [(t, delta) for n, _, t, delta in self.held if n == out and delta[1] in self.reps[out].durable[0]]
        self.reset = self.is_isolated = False
        if "no_hint_wait" not in MUTANTS:
            self.waits[new.node] = set()

    def has_lone_write(self, n: str) -> bool:
        """Return whether a hint has a write that no replica but `n` has applied."""
        dots = {delta[1] for f in self.fallbacks.values() for _, delta, _ in f.durable[0].values()}
        if self.loses_early:
            dots = {delta[1] for _, _, _, delta in self.held}
        return bool((dots & self.reps[n].durable[0]).difference(*(self.reps[m].clock for m in self.replicas if m != n)))

    def report(self, sender: str, receiver: str) -> None:
        """Send a replica's durable version vector, and whether it waits for hints."""
        self.reps[receiver].seen[sender] = set(self.reps[sender].durable[0])
        self.reported_waits.discard((receiver, sender))
        if sender in self.waits and "hint_wait_not_reported" not in MUTANTS:
            self.reported_waits.add((receiver, sender))

    def ask_for_hints(self, n: str) -> None:
        """Let a waiting replica ask the fallbacks, and end its wait if all have answered."""
        if n not in self.waits:
            return
        for name, f in self.fallbacks.items():
            if f.is_away:
                has_none = "hint_wait_skips_absent" in MUTANTS
            else:
                has_none = not f.hints or "hint_answer_omits_hints" in MUTANTS
            if has_none:
                self.waits[n].add(name)
        if self.waits[n] == set(self.fallbacks):
            del self.waits[n]

    def receive_stray(self, f: Fallback) -> None:
        target, delta = self.strays.pop()
        if "hint_of_former_replica" in MUTANTS:
            f.store(target, delta)

    def collect(self, n: str) -> None:
        if n not in self.waits and all(receiver != n for receiver, _ in self.reported_waits):
            self.reps[n].collect(self.replicas)

    def crash(self, n: str) -> None:
        self.reps[n].crash()
        if n in self.waits:
            self.waits[n] = set()  # the answers are only in memory
            if "hint_wait_not_stored" in MUTANTS:
                del self.waits[n]

    def step(self, step):
        rnd, replicas, reps = self.rnd, self.replicas, self.reps
        n = rnd.choice(replicas)
        r = reps[n]
        r.hlc += rnd.randint(0, 3)
        f = self.fallbacks[rnd.choice(sorted(self.fallbacks))]
        act = rnd.random()
        if self.reset and self.has_lone_write(n) and rnd.random() < 0.7:
            self.lose_disk(n)
            for f in self.fallbacks.values():
                f.is_away = rnd.random() < 0.7
        elif act < 0.25:
            self.write(n, step)
        elif act < 0.35 and self.net:  # messages from an earlier run of the sender are lost
            m, delta, epoch, sender = self.net.pop(rnd.randrange(len(self.net)))
            if m in replicas and sender in replicas and reps[sender].epoch == epoch:
                reps[m].apply(delta)
        elif act < 0.47 and self.held:
            self.release()
        elif self.is_isolated:
            r.sync()
        elif act < 0.60:
            self.hand_over(f)
        elif act < 0.72:
            m = rnd.choice([x for x in replicas if x != n])
            reps[m].sync()
            r.join(reps[m].answer(r.clock) or reps[m].full())
            self.report(n, m)
        elif act < 0.76:
            self.collect(n)
        elif act < 0.79:
            self.ask_for_hints(n)
        elif act < 0.80 and self.strays:
            self.receive_stray(f)
        elif act < 0.88:
            r.sync()
        elif act < 0.89:
            f.is_away = not f.is_away
        elif act < 0.92:
            self.crash(n)
        elif act < 0.935:
            f.sync()
        elif act < 0.955:
            f.crash()
        elif act < 0.99:
            self.converge()  # converge and collect tombstones; hints stay queued
        elif self.reset and rnd.random() < 0.3:
            self.lose_disk(n)

    def anti_entropy(self):
        for p in self.replicas:
            for q in self.replicas:
                if p != q:
                    self.reps[p].join(self.reps[q].answer(self.reps[p].clock) or self.reps[q].full())

    def converge(self):
        for _ in range(4):
            self.anti_entropy()
        for p in self.replicas:
            self.reps[p].sync()
        for p in self.replicas:
            self.ask_for_hints(p)
        for p, q in itertools.permutations(self.replicas, 2):
            self.report(p, q)
        for p in self.replicas:
            self.collect(p)

    def heal(self):
        self.converge()
        while self.strays:
            self.receive_stray(self.fallbacks["x"])
        for f in self.fallbacks.values():
            for seq in sorted(f.hints):
                target, delta, also = f.hints[seq]
                for m in [target] if target in self.replicas else self.replicas:
                    deliver(self.reps[m], delta, also)
            f.hints, f.is_away = {}, False
            f.sync()
        self.converge()


def dot_counted(run, n, delta):
    """Mutant delete_leaves_no_hint: the fallback counts towards W without storing a hint."""
    run.reps[n].sync()
    run.acked.add(delta[1])
    if len(run.disks(delta[1])) < W:
        run.fail("acknowledged on too few disks: %r" % (delta[1],))
    return True


def run(seed):
    r = Run(seed)
    for step in range(r.rnd.randint(20, 200)):
        r.step(step)
        if r.failure:
            return r.failure
    alive_disks = {d for d in r.acked if r.disks(d)}
    r.heal()
    first = r.reps[r.replicas[0]]
    state = [({k: set(v) for k, v in r.reps[m].store.items()}, r.reps[m].clock) for m in r.replicas]
    if any(s != state[0] for s in state):
        return "replicas differ: %r" % state
    if alive_disks - first.clock:
        return "acknowledged and lost: %r" % sorted(alive_disks - first.clock)
    alive = {d: e for d, e in r.events.items() if d in first.clock}
    replaced = {(e[0], x) for e in alive.values() for x in e[3]}
    for k in r.keys:
        mine = {d: e for d, e in alive.items() if e[0] == k}
        top = max((tag(d, e[2]) for d, e in mine.items()), default=None)
        want = {
            d
            for d, e in mine.items()
            if e[2][0] is not None and (k, d) not in replaced and (not e[2][2] or tag(d, e[2]) == top)
        }
        if set(first.store.get(k, {})) != want:
            return "%s holds %r, history says %r" % (k, set(first.store.get(k, {})), want)
    for k, res in first.residual.items():
        if any(d in first.clock for d in res):
            return "left behind: %s %r" % (k, res)
    return None


CAUGHT_BY = dict(
    hint_of_former_replica=217,
    no_hint_wait=5,
    hint_wait_not_reported=5,
    hint_wait_not_stored=90,
    hint_answer_omits_hints=5,
    hint_wait_skips_absent=5,
    hint_acked_unsynced=0,
    hint_overwrites=0,
    hint_blind=0,
    hint_dropped_early=0,
    hint_lost_on_restart=5,
    hint_superseded_drops_dot=3,
    delete_leaves_no_hint=0,
    hint_after_forget=608,
)


if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
