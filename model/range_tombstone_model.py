#!/usr/bin/env python3
"""Model of FLUSHALL as one range tombstone per partition, instead of one delete per key. Read partition_model.py
first.

A range tombstone ("clear" in the code) deletes every key under a single dot f. It is a version of the special key
"*", with a tag (hlc, f) and a dot set C: the union of the version vectors of a read quorum. Replication, the dot
log, anti-entropy and partition transfer therefore carry it like any other write. While a replica holds it, it
applies to every key:
  - A version whose dot is in C is deleted, even if the version has not arrived yet.
  - Every key has an implied tombstone with the range tombstone's dot and tag, which dominates plain versions of
    lower tag that no quorum had seen. The implied tombstone is not stored, but responses include it, and a replica
    without the range tombstone stores it as an ordinary one.

Only f enters a version vector, never C. Each replica collects a range tombstone independently, under the usual
tombstone rule and after rewriting every key. Read repair, anti-entropy and partition transfer therefore must not
remove it because another replica lacks it. An implied tombstone is never adopted as an orphan, because its dot covers
other keys too.

Random schedules mix quorum reads and writes, causal writes, flushes, lost, duplicate and late messages, crashes that
lose unsynced writes, anti-entropy and partition transfer. The checks are those of partition_model.py, plus:
  - A quorum read never returns data older than an acknowledged write, an acknowledged flush or an earlier read.
  - A flush removes every causal write acknowledged before it, and keeps those that it did not see.
  - A replica that has applied a flush never exposes the flushed data again.
  - No merge lowers a replica's highest range tombstone. Only its own collection may, because that waits for the locks
    of the keys that it covers (rule 10 of txn_model.py).

Mutants: flush_into_clock (C enters the version vector), clear_own_clock (C is only the coordinator's vector),
clear_dots_only (no implied tombstone), clear_rank_only (no C), clear_hides_only (late versions in C are accepted),
clear_forgotten_unswept (collected before keys are rewritten), clear_low_tag, clear_swallows (a later flush drops an
earlier one's C), repair_drops_clear, range_tombstone_dropped (removed because another replica lacks it),
transfer_drops_clear (the same in a partition transfer), chunk_without_clear (a chunk shows the effect of a range
tombstone that it does not carry), digests_without_clear (equal keys are skipped without the sender's range tombstones).

Usage: range_tombstone_model.py [RUNS [SEED [MUTANT,...]]], or --mutants to check that every mutant is caught.
"""
import copy
import random
import sys

import partition_model
import seeds
from partition_model import Replica, tag

MUTANTS = partition_model.MUTANTS
ALL = "*"
IMPLIED = 2  # a true value for `plain` that marks an implied tombstone


class Clearable(Replica):
    def clears(self):
        return {f: (v[1], v[0]) for f, v in self.store.get(ALL, {}).items()}

    def highest_clear(self):
        return max((hlc for hlc, _ in self.clears().values()), default=0)

    def gone(self):
        """Return the dots deleted by the range tombstones held here."""
        return set().union(*[gone for _, gone in self.clears().values()])

    def load(self, key):
        """Apply the range tombstones to the key."""
        for f, (hlc, gone) in self.clears().items() if key != ALL else []:
            for d in [d for d in self.store.get(key, {}) if d in gone and "clear_rank_only" not in MUTANTS]:
                self.drop(key, d)
            if "clear_dots_only" not in MUTANTS:
                self.store.setdefault(key, {})[f] = (None, hlc, IMPLIED)
        self.rank(key)
        self.tidy(key)

    def save(self, key):
        for f in self.clears() if key != ALL else []:
            self.store.get(key, {}).pop(f, None)
        self.tidy(key)

    def seen_as(self, key):
        self.load(key)
        versions = dict(self.store.get(key, {}))
        self.save(key)
        return versions

    def covers(self, key, dot):
        cleared = key != ALL and any(dot in gone for _, gone in self.clears().values())
        return cleared and not MUTANTS & {"clear_hides_only", "clear_rank_only"} or super().covers(key, dot)

    def apply(self, delta):
        key, dot, version, _ = delta
        self.load(key)
        super().apply(delta)
        self.save(key)
        if key == ALL and "flush_into_clock" in MUTANTS:
            self.clock |= version[0]

    def repair(self, key, versions, obsolete):
        self.load(key)
        super().repair(key, versions, obsolete if key != ALL or "repair_drops_clear" in MUTANTS else ())
        self.save(key)

    def adopt(self, key=None):
        pass  # needed only after data loss, which this model omits

    def state(self, keys, log):
        full = log is None  # a transfer scans the store, so it omits implied tombstones
        for k in keys if full else []:
            self.load(k), self.save(k)
        clock, log, hlc, _ = super().state((), log)
        return (
            clock,
            log,
            hlc,
            {
                k: (dict(self.store.get(k, {})) if full else self.seen_as(k), set(self.residual.get(k, ())))
                for k in keys
            },
        )

    def join(self, answer):
        todo = set(answer[3]) | (set(self.store) | set(self.residual) if answer[1] is None else set())
        for k in todo:
            self.load(k)
        held = dict(self.store.get(ALL, {}))
        super().join(answer)
        if held and ("transfer_drops_clear" if answer[1] is None else "range_tombstone_dropped") not in MUTANTS:
            res = answer[3].get(ALL, ({}, set()))[1]
            self.store.setdefault(ALL, {}).update({f: v for f, v in held.items() if f not in res or f in self.clock})
            self.tidy(ALL)
        for k in todo:
            self.save(k)

    def collect(self, replicas):
        super().collect(replicas)
        others = [o for o in replicas if o != self.node]
        clocks = [self.seen[o] for o in others if o in self.seen]
        if len(clocks) < len(others) or not set().union(*clocks) <= self.clock:
            return
        for k in list(self.store) if "clear_forgotten_unswept" not in MUTANTS else []:
            self.load(k), self.save(k)
        for f in self.clears():
            if all(f in c for c in clocks):
                del self.store[ALL][f]
        self.tidy(ALL)


class Run:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        self.replicas = ["a", "b", "c"]
        self.reps = {n: Clearable(n, self.rnd.randint(0, 50)) for n in self.replicas}
        self.net, self.events, self.begun = [], {}, []
        self.keys = ["p0", "c0", "p1", "c1", "p2"]  # keys that start with c get causal writes
        self.lower_bound = {
            k: ((0, ()), True) for k in self.keys
        }  # per key: (lowest tag a read may return, is a delete)
        self.acked, self.dead = set(), set()
        self.full = self.rnd.choice([0, 0.3])  # probability that the dot log is truncated
        self.failure = None

    def fail(self, failure):
        self.failure = self.failure or failure

    def quorum(self):
        """Pick a coordinator and a second replica. Their responses are durable and carry the HLC."""
        r, q = (self.reps[n] for n in self.rnd.sample(self.replicas, 2))
        r.sync(), q.sync()
        if "clear_low_tag" not in MUTANTS:
            r.hlc = max(r.hlc, q.hlc)
        return r, q

    def send(self, r, q, delta):
        """Replicate a write. Return whether it is acknowledged, which needs two durable copies."""
        key, dot, version, _ = delta
        self.events[dot] = delta
        there = self.rnd.random() < 0.8
        if there:
            q.apply(delta)
        for n in self.replicas:
            if n != r.node and not (there and n == q.node):
                self.net += [(n, delta)] * self.rnd.choice([0, 1, 1, 2])
        if not there:
            return False
        r.sync(), q.sync()
        for k in self.keys if key == ALL else [key]:
            if version[2] or key == ALL:
                self.lower_bound[k] = max(self.lower_bound[k], (tag(dot, version), version[0] is None or key == ALL))
        return True

    def set(self, key, value):
        r, q = self.quorum()
        held = {**r.seen_as(key), **q.seen_as(key)}
        r.load(key)
        self.send(r, q, r.write(key, value, True, {d: v[1] for d, v in held.items()}))

    def set_causal(self, key, value):
        r, q = self.quorum()
        context = {d: v[1] for d, v in q.seen_as(key).items()} if self.rnd.random() < 0.6 else {}
        delta = r.write(key, value, False, context)
        if self.send(r, q, delta):
            self.acked.add(delta[1])

    def clear(self):
        """Run the query phase of a flush. Another flush may start before the write phase."""
        r, q = self.quorum()
        earlier = {**r.clears(), **q.clears()}
        gone = set() if "clear_own_clock" in MUTANTS else set(q.clock)
        for _, more in earlier.values() if "clear_swallows" not in MUTANTS else []:
            gone |= more
        self.begun.append((r, r.actor, earlier, gone, set(self.acked)))
        if self.rnd.random() < 0.7:
            self.finish_clear()

    def finish_clear(self):
        r, actor, earlier, gone, before = self.begun.pop()
        if r.actor != actor:
            return  # the coordinator has restarted
        q = self.reps[self.rnd.choice([n for n in self.replicas if n != r.node])]
        gone |= r.clock
        delta = r.write(ALL, frozenset(gone), False, {f: hlc for f, (hlc, _) in earlier.items()})
        if self.send(r, q, delta):
            self.dead |= before

    def clear_nothing(self):
        """Model a FLUSHALL that finds nothing to delete, which acts as a read of the range tombstones."""
        r, q = self.quorum()
        a, b = r.clears(), q.clears()
        gone = {f for f in a if f not in b and f in q.clock} | {f for f in b if f not in a and f in r.clock}
        merged = {f: m.store[ALL][f] for m in (r, q) for f in m.clears() if f not in gone}
        for m in (r, q):
            cleared = m.gone()
            m.repair(ALL, merged, gone)
            m.sync()
            self.check_not_resurrected(m, cleared)

    def read(self, key):
        r, q = self.quorum()
        a, b = r.seen_as(key), q.seen_as(key)
        gone = {d for d in a if d not in b and q.covers(key, d)} | {d for d in b if d not in a and r.covers(key, d)}
        merged = {d: v for d, v in {**a, **b}.items() if d not in gone}
        for m in (r, q):
            m.repair(key, merged, gone)
            m.sync()
        if self.dead & {d for d, v in merged.items() if v[0] is not None}:
            self.fail("%s returns flushed data: %r" % (key, merged))
        if key[0] == "p":
            tops = [(tag(d, v), v[0] is None) for d, v in merged.items()]
            if not tops:  # collected: find the delete or flush responsible
                tops = [
                    (tag(d, v), True)
                    for k, d, v, _ in self.events.values()
                    if (k == ALL or k == key and v[0] is None) and tag(d, v) >= self.lower_bound[key][0]
                ]
                tops = [min(tops)] if tops else [self.lower_bound[key]] if self.lower_bound[key][1] else []
            nothing = self.lower_bound[key][1] and all(deleted for _, deleted in tops)
            if not tops or max(tops) < self.lower_bound[key] and not nothing:
                self.fail("%s reads %r after %r" % (key, tops, self.lower_bound[key]))
            self.lower_bound[key] = max(tops + [self.lower_bound[key]])

    def exchange(self, n):
        r, q = self.reps[n], self.reps[self.rnd.choice([m for m in self.replicas if m != n])]
        q.sync()
        self.skip_equal(r, q)
        answer = q.answer(r.clock) if self.rnd.random() >= self.full else None
        if not answer:
            self.join_chunk(r, q, self.keys[0])
        self.join(r, answer or q.full())
        self.report(q, r)

    def skip_equal(self, r, q):
        """Check that a transfer from q may skip the keys whose digests are equal. A digest describes the stored
        versions, including flushed ones. Once r has stored q's range tombstones, a merge must not change such a key."""
        equal = [k for k in self.keys if k in q.store and q.digest(k, sent=True) == r.digest(k)]
        if not equal or not (r.clears() or q.clears()):
            return
        r, q = copy.deepcopy((r, q))
        if "digests_without_clear" not in MUTANTS:
            r.repair(ALL, q.store.get(ALL, {}), ())
        for key in equal:
            skipped = r.seen_as(key), set(r.residual.get(key, ()))
            clock, _, hlc, records = q.state([key], None)
            merged = copy.deepcopy(r)
            merged.join((clock, {}, hlc, records))
            if (merged.seen_as(key), merged.residual.get(key, set())) != (skipped[0], skipped[1] - merged.clock):
                self.fail("%s skips %s, which a merge would change" % (r.node, key))

    def join_chunk(self, r, q, key):
        """Merge one chunk of a transfer that passed the key ALL before q's range tombstones were written. The
        replica serves requests in this state, and only the end of the transfer changes its version vector."""

        def top():
            return max((tag(d, v) for d, v in r.seen_as(key).items()), default=None)

        r, before = copy.deepcopy(r), top()
        shown = any(v[0] is not None for v in r.seen_as(key).values())
        keys = [key] if "chunk_without_clear" in MUTANTS else [ALL, key]
        clock, _, hlc, records = q.state(keys, None)
        r.join((clock, {}, hlc, records))
        if shown and (not top() or top() < before):
            self.fail("%s drops %s without the range tombstone that deleted it" % (r.node, key))

    def join(self, r, answer):
        gone, highest = r.gone(), r.highest_clear()
        r.join(answer)
        if r.highest_clear() < highest:
            self.fail("%s drops a range tombstone that it has not collected" % r.node)
        self.check_not_resurrected(r, gone)

    def check_not_resurrected(self, r, gone):
        """Check that a replica does not expose data that its range tombstones had deleted."""
        for k in self.keys:
            if (gone - r.gone()) & {d for d, v in r.store.get(k, {}).items() if v[0] is not None}:
                self.fail("%s exposes flushed key %s again" % (r.node, k))

    def report(self, q, r):
        """Report r's version vector to q. After a restart r uses a new connection, which discards the messages on
        the old one, so a write that r has lost cannot arrive after its tombstone was collected."""
        q.seen[r.node] = set(r.durable[0])
        self.net = [(m, e) for m, e in self.net if m != q.node or e[1][0][0] != r.node or e[1][0] == r.actor]

    def step(self, step):
        rnd = self.rnd
        n = rnd.choice(self.replicas)
        r, act = self.reps[n], rnd.random()
        r.hlc += rnd.randint(0, 3)
        # Most keys are written only at the start, and later flushed.
        key = rnd.choice(self.keys if rnd.randint(0, 30) > step or rnd.random() < 0.03 else self.keys[:2])
        if act < 0.35 and key[0] == "p":
            self.set(key, None if rnd.random() < 0.3 else "v%d" % step)
        elif act < 0.35:
            self.set_causal(key, None if rnd.random() < 0.2 else "v%d" % step)
        elif act < 0.38:
            self.clear()
        elif act < 0.55 and self.net:
            m, delta = self.net.pop(rnd.randrange(len(self.net)))
            self.reps[m].apply(delta)
        elif act < 0.75:
            self.read(key)
        elif act < 0.85:
            self.exchange(n)
        elif act < 0.93:
            for m in self.replicas:  # vectors are reported far more often than repairs run
                if m != n and rnd.random() < 0.8:
                    self.report(r, self.reps[m])
            r.collect(self.replicas)
        elif act < 0.96:
            r.crash()
        elif act < 0.97:
            self.converge()
        elif act < 0.98:
            self.clear_nothing()
        elif self.begun:
            self.finish_clear()

    def converge(self):
        """Let the replicas converge and collect tombstones. Delayed writes stay in flight."""
        reps = [self.reps[n] for n in self.replicas]
        for p, q in [(p, q) for _ in range(4) for p in reps for q in reps if p is not q]:
            self.join(p, q.answer(p.clock) or q.full())
        for p in reps:
            p.sync()
        for p, q in [(p, q) for p in reps for q in reps if p is not q]:
            self.report(p, q)
        for p in reps:
            p.collect(self.replicas)


def run(seed):
    r = Run(seed)
    for step in range(r.rnd.randint(20, 150)):
        r.step(step)
        if r.failure:
            return r.failure
    r.converge()
    if r.failure:
        return r.failure
    first = r.reps["a"]
    state = [({k: set(v) for k, v in r.reps[m].store.items()}, r.reps[m].clock) for m in r.replicas]
    if any(s != state[0] for s in state):
        return "replicas differ: %r" % state
    alive = {d: e for d, e in r.events.items() if d in first.clock}
    clears = {d: e for d, e in alive.items() if e[0] == ALL}
    for k in r.keys:
        mine = {d: e for d, e in alive.items() if e[0] == k}
        replaced = {x for e in mine.values() for x in e[3]} | {x for e in clears.values() for x in e[2][0]}
        top = max((tag(d, e[2]) for d, e in {**mine, **clears}.items()), default=None)
        want = {
            d
            for d, e in mine.items()
            if e[2][0] is not None and d not in replaced and (not e[2][2] or tag(d, e[2]) == top)
        }
        if set(first.store.get(k, {})) != want:
            return "%s holds %r, history says %r" % (k, set(first.store.get(k, {})), want)
    if first.store.get(ALL) or any(d in first.clock for res in first.residual.values() for d in res):
        return "left behind: %r %r" % (first.store.get(ALL), first.residual)
    return None


CAUGHT_BY = dict(
    flush_into_clock=50,
    clear_own_clock=14,
    clear_dots_only=1,
    clear_rank_only=1,
    clear_hides_only=39,
    clear_forgotten_unswept=1,
    clear_low_tag=55,
    clear_swallows=356,
    repair_drops_clear=46,
    range_tombstone_dropped=1419,
    transfer_drops_clear=153,
    chunk_without_clear=48,
    digests_without_clear=1,
)


if __name__ == "__main__":
    sys.exit(seeds.main(run, MUTANTS, CAUGHT_BY))
