#!/usr/bin/env python3
"""Executable model of sloppy quorum with hinted handoff (see docs/concepts/consistency.md).

A coordinator, always an owner since only owners issue dots, writes in one round.  For each owner that is down a node
that is no owner (a fallback) keeps a hint: the delta, and who lacks it.  The rules under test:
  - a hint leaves the coordinator only once the coordinator's own copy is durable: then the hint's dot is in the
    clock of an owner whose reports hold back the forgetting of tombstones, and a hint can never bring a value back
    behind a tombstone that is gone already (bug hint_after_forget: it leaves at once);
  - the fallback acknowledges when the hint is durable (bug hint_acked_unsynced: at once);
  - a hint is delivered as a delta, so dots decide (bugs hint_overwrites: it replaces what the target holds;
    hint_blind: its version is inserted although the target's clock covers it);
  - it is dropped when the target has it durably, not before (bug hint_dropped_early: when it is sent), and survives a
    restart of the fallback (bug hint_lost_on_restart);
  - a later hint for the same target that replaces an earlier one's dot takes it over: the two deltas are joined, the
    earlier dot goes along as one that the later write stands for (bug hint_superseded_drops_dot: it is forgotten);
  - a delete leaves a hint as a write does (bug delete_leaves_no_hint: it is counted all the same).
Random schedules as in partition_model.py, with at most one owner whose disk is lost (it starts anew as another
replica and joins the full states of the others; no deletes in such a run: what only a hint knows may then come back
after a delete that never saw it).  Checked: what partition_model.py checks, and
  5. hint conservation: whatever is dropped, its target has it durably, or a later hint carries its dot
  6. an acknowledged write is on W disks when it is acknowledged, and survives as long as one of them does
Run: python3 hint_model.py [runs] [seed] [bug,...]; with --alarm each bug is shown to be caught.
"""
import random
import sys

import partition_model
import seeds
from partition_model import Replica, tag

BUGS = partition_model.BUGS
W = 2


class Fallback:
    def __init__(self):
        self.hints, self.next = {}, 0      # sequence -> (target, delta, also: dots the delta stands for)
        self.lost = None
        self.sync()

    def sync(self):
        self.durable = (dict(self.hints), self.next)

    def crash(self):
        self.hints, self.next = dict(self.durable[0]), self.durable[1]
        if "hint_lost_on_restart" in BUGS:
            self.hints = {}

    def store(self, target, delta):
        also, replaced = frozenset(), delta[3]
        for seq, (t, old, more) in list(self.hints.items()):
            if t == target and old[0] == delta[0] and old[1] == delta[1]:
                return seq
            if t == target and old[0] == delta[0] and old[1] in delta[3]:
                del self.hints[seq]
                if "hint_superseded_drops_dot" not in BUGS:
                    also |= more | {old[1]}
                    replaced |= old[3]
                if not more | {old[1]} <= also:
                    self.lost = old[1]
        self.next += 1
        self.hints[self.next] = (target, delta[:3] + (frozenset(replaced - also),), also)
        return self.next


def deliver(r, delta, also):
    """A delta, joined with those it took over: its version, what it replaced, and all their dots."""
    key, dot, v, replaced = delta
    if "hint_overwrites" in BUGS:
        for d in set(r.store.get(key, {})) - {dot}:
            r.drop(key, d)
    if "hint_blind" in BUGS:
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
        self.owners = ["a", "b", "c"]
        self.reps = {n: Replica(n, self.rnd.randint(0, 50)) for n in self.owners}
        self.falls = {"x": Fallback(), "y": Fallback()}
        self.net = []                      # deltas to owners
        self.held = []                     # (coordinator, its epoch, target, delta): hints not yet durable at home
        self.events, self.acked, self.issued = {}, set(), set()
        self.lossy = self.rnd.random() < 0.2
        self.reset = self.lossy            # one disk may go
        self.keys = ["k%d" % i for i in range(self.rnd.randint(1, 2))]
        self.why = None

    def fail(self, why):
        self.why = self.why or why

    def disks(self, dot):
        """Which disks hold the write now."""
        at = {n for n in self.owners if dot in self.reps[n].durable[0]}
        return at | {f for f, x in self.falls.items()
                     if any(dot == d[1] or dot in also for _, d, also in x.durable[0].values())}

    def write(self, n, step):
        rnd, r = self.rnd, self.reps[n]
        k, ctx, plain, val = rnd.choice(self.keys), None, True, "v%d" % step
        if rnd.random() < 0.35 and not self.lossy:
            val = None
        if rnd.random() < 0.25:
            plain = False
            src = self.reps[rnd.choice(self.owners)]
            src.sync()
            ctx = {d: v[1] for d, v in src.store.get(k, {}).items()} if rnd.random() < 0.8 else {}
        delta = r.write(k, val, plain, ctx)
        if delta[1] in self.issued:
            self.fail("dot issued twice: %r" % (delta[1],))
        self.issued.add(delta[1])
        self.events[delta[1]] = delta
        for m in self.owners:
            if m == n:
                continue
            if rnd.random() < 0.4:
                self.net.append((m, delta, r.epoch, n))
            elif rnd.random() < 0.8 and not (val is None and "delete_leaves_no_hint" in BUGS):
                self.held.append((n, r.epoch, m, delta))
            elif val is None and "delete_leaves_no_hint" in BUGS and dot_counted(self, n, delta):
                return

    def release(self):
        """A hint leaves for a fallback, once the write is durable at home."""
        i = self.rnd.randrange(len(self.held))
        n, epoch, target, delta = self.held[i]
        r = self.reps.get(n)
        if n not in self.owners or r.epoch != epoch:
            del self.held[i]               # the coordinator is another process now
            return
        if delta[1] not in r.durable[0] and "hint_after_forget" not in BUGS:
            return
        del self.held[i]
        f = self.falls[self.rnd.choice(sorted(self.falls))]
        f.store(target, delta)
        if f.lost:
            self.fail("hint dropped, and no other carries its dot: %r" % (f.lost,))
        if "hint_acked_unsynced" not in BUGS and self.rnd.random() < 0.8:
            f.sync()
        self.ack(n, delta, f)

    def ack(self, n, delta, f):
        """The client hears OK: the coordinator and one fallback have it, as far as they say."""
        said = delta[1] in {d for _, e, also in f.hints.values() for d in also | {e[1]}}
        if "hint_acked_unsynced" not in BUGS:
            said = said and delta[1] in {d for _, e, also in f.durable[0].values() for d in also | {e[1]}}
        if said and delta[1] in self.reps[n].durable[0]:
            self.acked.add(delta[1])
            if len(self.disks(delta[1])) < W:
                self.fail("acknowledged on too few disks: %r" % (delta[1],))

    def hand_over(self, f):
        """Deliver one hint; drop it once its target has it durably."""
        if not f.hints:
            return
        seq = self.rnd.choice(sorted(f.hints))
        target, delta, also = f.hints[seq]
        owners = [target] if target in self.owners else self.owners  # no owner any more: by its key
        m = self.reps[self.rnd.choice(owners)]
        lost = self.rnd.random() < 0.3
        if not lost:
            for _ in range(self.rnd.choice([1, 1, 2])):
                deliver(m, delta, also)
        if self.rnd.random() < 0.5:
            m.sync()
        if also | {delta[1]} <= m.durable[0] or "hint_dropped_early" in BUGS:
            del f.hints[seq]
            if not also | {delta[1]} <= m.durable[0]:
                self.fail("hint dropped before its target had it: %r" % (delta[1],))

    def lose_disk(self, out):
        """An owner starts anew with an empty disk and another actor; it joins the full states of the others."""
        rest = [m for m in self.owners if m != out]
        new = Replica(out + "2", self.rnd.randint(0, 50))
        for m in rest:
            self.reps[m].sync()
            new.join(self.reps[m].full())
        new.sync()
        self.owners = [new.node if m == out else m for m in self.owners]
        self.reps[new.node] = new
        for m in self.owners:
            self.reps[m].seen = {}
        self.net = [e for e in self.net if e[0] != out and e[3] != out]
        self.reset = False

    def step(self, step):
        rnd, owners, reps = self.rnd, self.owners, self.reps
        n = rnd.choice(owners)
        r = reps[n]
        r.hlc += rnd.randint(0, 3)
        f = self.falls[rnd.choice(sorted(self.falls))]
        act = rnd.random()
        if act < 0.25:
            self.write(n, step)
        elif act < 0.35 and self.net:      # a stream ends with its sender: nothing of an older process arrives
            m, delta, epoch, sender = self.net.pop(rnd.randrange(len(self.net)))
            if m in owners and sender in owners and reps[sender].epoch == epoch:
                reps[m].apply(delta)
        elif act < 0.47 and self.held:
            self.release()
        elif act < 0.60:
            self.hand_over(f)
        elif act < 0.72:
            m = rnd.choice([x for x in owners if x != n])
            reps[m].sync()
            r.join(reps[m].answer(r.clock) or reps[m].full())
            reps[m].seen[n] = set(r.durable[0])
        elif act < 0.80:
            r.collect(owners)
        elif act < 0.90:
            r.sync()
        elif act < 0.93:
            r.crash()
        elif act < 0.96:
            f.sync()
        elif act < 0.985:
            f.crash()
        elif act < 0.99:
            self.settle()                  # the owners agree, and forget what they may; hints stay where they are
        elif self.reset:
            self.lose_disk(n)

    def quiet(self):
        for p in self.owners:
            for q in self.owners:
                if p != q:
                    self.reps[p].join(self.reps[q].answer(self.reps[p].clock) or self.reps[q].full())

    def settle(self):
        for _ in range(4):
            self.quiet()
        for p in self.owners:
            self.reps[p].sync()
        for p in self.owners:
            self.reps[p].seen = {q: set(self.reps[q].durable[0]) for q in self.owners if q != p}
        for p in self.owners:
            self.reps[p].collect(self.owners)

    def heal(self):
        for f in self.falls.values():
            for seq in sorted(f.hints):
                target, delta, also = f.hints[seq]
                for m in [target] if target in self.owners else self.owners:
                    deliver(self.reps[m], delta, also)
            f.hints = {}
            f.sync()
        self.settle()


def dot_counted(run, n, delta):
    """Bug delete_leaves_no_hint: the fallback is counted, and has nothing."""
    run.reps[n].sync()
    run.acked.add(delta[1])
    if len(run.disks(delta[1])) < W:
        run.fail("acknowledged on too few disks: %r" % (delta[1],))
    return True


def run(seed):
    r = Run(seed)
    for step in range(r.rnd.randint(20, 200)):
        r.step(step)
        if r.why:
            return r.why
    alive_disks = {d for d in r.acked if r.disks(d)}
    r.heal()
    first = r.reps[r.owners[0]]
    state = [({k: set(v) for k, v in r.reps[m].store.items()}, r.reps[m].clock) for m in r.owners]
    if any(s != state[0] for s in state):
        return "replicas differ: %r" % state
    if alive_disks - first.clock:
        return "acknowledged and lost: %r" % sorted(alive_disks - first.clock)
    alive = {d: e for d, e in r.events.items() if d in first.clock}
    replaced = {(e[0], x) for e in alive.values() for x in e[3]}
    for k in r.keys:
        mine = {d: e for d, e in alive.items() if e[0] == k}
        top = max((tag(d, e[2]) for d, e in mine.items()), default=None)
        want = {d for d, e in mine.items() if e[2][0] is not None and (k, d) not in replaced
                and (not e[2][2] or tag(d, e[2]) == top)}
        if set(first.store.get(k, {})) != want:
            return "%s holds %r, history says %r" % (k, set(first.store.get(k, {})), want)
    for k, res in first.residual.items():
        if any(d in first.clock for d in res):
            return "left behind: %s %r" % (k, res)
    return None


CAUGHT_BY = dict(hint_after_forget=753, hint_acked_unsynced=5, hint_overwrites=5, hint_blind=25, hint_dropped_early=5,
                 hint_lost_on_restart=1059, hint_superseded_drops_dot=28, delete_leaves_no_hint=7)


if __name__ == "__main__":
    sys.exit(seeds.main(run, BUGS, CAUGHT_BY))
