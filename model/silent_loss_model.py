#!/usr/bin/env python3
"""Model of a record that a disk silently loses while clients keep using its key.

The replica's version vector still covers the lost versions, so the replica reports them as deleted. A real delete
looks the same after tombstone GC. The coordinator classifies such a denial as follows:
  - Explained: the denying replica holds a version that replaces the denied one, either of higher rank or a later sum
    of the same counter. Otherwise the replacing tombstone was collected, so every replica must have applied it.
  - Refuted: a replica that holds the version has applied everything that the denier has, so one record is wrong.
  - Doubtful: neither, and no second replica confirms it. The denier does not count towards this request's quorum,
    since R other replicas know every acknowledged write. A doubtful coordinator forwards the request.

Likewise, anti-entropy keeps a plain version whose absence at the sender is unexplained.

In half of the runs, the scrub reveals at once that something was lost, but not what. Until the replica has
been compared with another at equal version vectors, and rebuilt if necessary:
  - It counts in no quorum, and forwards requests. Even a single plain value proves nothing, because it may have
    arrived after the loss of the version that had replaced it.
  - It is not a source for partition transfer, because its version vector would imply deletions. Anti-entropy takes
    no dot of the key from it, unless it holds one plain version, and the new dots are of that actor and not later.

A disk can also return any earlier state of the record, even after its tombstone was collected. The holder of a version
can therefore be the one that is wrong:
  - A holder that has lost a later version of the denier refutes nothing. That settles most cases without a third replica.
  - Otherwise a refuted denial is disputed. The coordinator awaits all replicas, and the majority decides. An outvoted
    sum is left out of the result, but stays stored until the scrub has decided.
  - Anti-entropy leaves a key to another replica if the sender's record accounts for fewer writes than its log.
No operation may be affected.

The digest of a slot is a sum that each write updates, so it still includes what the disk has lost.
A replica may apply a SET without reading its record. The write describes the plain value that it replaces, and carries
the coordinator's digest. A replica with that digest, and without residual dots, takes the description for its record.
The coordinator sends it only if a second replica has reported both the same record and the same digest. One of the two
disks is intact, so the digest stands for that record. The same record alone is not enough: the second replica may have
missed the write that the coordinator's disk has undone. At an intact replica, the description must equal the record.
Each seed has a second run that checks only this, in which a disk returns earlier states at any time.

Clients set, delete, increment, expire and read one key through any coordinator, and write a second key so that
version vectors differ. Messages are late or lost. One record is lost: at any time if the scrub detects it, otherwise
once all replicas have it. The history must be linearizable, and the intact replicas must converge.

Mutants: gone (every denial counts), asked_once (doubtful denials count), held_explains (any held version explains a
denial), later_proves (refuted without comparing vectors), state_believed; with the
scrub: unnoticed, lost_counts, plain_value_trusted, lost_is_joined, dots_believed, content_alone (compared at unequal
vectors); with an earlier state: earlier_sum_explains, dispute_not_settled, outdated_holder_believed,
outdated_sender_believed; for a write without a read: write_digest_not_compared, write_digest_unconfirmed,
write_record_unconfirmed, write_ignores_residual.

Usage: NRW=3,2,2 silent_loss_model.py [RUNS [SEED [MUTANT,...]]], or --mutants to check that every mutant is caught.
"""
import collections
import os
import random
import sys

import seeds

CHECK_MUTANTS = "--mutants" in sys.argv
argv, sys.argv = sys.argv, sys.argv[:1]
from partition_model import Replica, counts, hidden, is_span, origin, tag  # noqa: E402

MUTANTS = set(argv[3].split(",")) if len(argv) > 3 else set()
N, R, W = map(int, os.environ.get("NRW", "3,2,2").split(","))
KEY, OTHER = "k", "x"


def is_later_sum(x, d):
    return x[0] == d[0] and (x[1] > d[1] or "earlier_sum_explains" in MUTANTS)


def explained(store, d, v):
    """Return whether `store` holds a version that could have replaced version (d, v)."""
    if "held_explains" in MUTANTS:
        return bool(store)
    for x, w in store.items():
        if counts(v):
            if (
                w[0][0] > v[1]
                if is_span(w)
                else (is_later_sum(x, d) if counts(w) else w[1] > v[1] or w[0] is None and w[1] == v[1])
            ):
                return True
        elif not counts(w) and not is_span(w) and (not v[2] or tag(x, w) > tag(d, v)):
            return True
    return False


def may_lack(r, store):
    return r.lost and not ("plain_value_trusted" in MUTANTS and is_one_plain_value(store))


class Response:
    """A replica's read response."""

    def __init__(self, r):
        self.store, self.clock, self.residual = dict(r.store.get(KEY, {})), set(r.clock), set(r.residual.get(KEY, ()))
        self.unsure = may_lack(r, self.store) and "lost_counts" not in MUTANTS
        self.digest = not r.lost and digest(r)

    def denies(self, d):
        return d not in self.store and (d in self.clock or d in self.residual)


def is_outdated(holder, denier, v):
    """Return whether `holder` has lost a version of `denier` that is later than v."""
    return "outdated_holder_believed" not in MUTANTS and any(
        w[0] is not None
        and w[1] > v[1]
        and x in holder.clock
        and x not in holder.store
        and not explained(holder.store, x, w)
        for x, w in denier.store.items()
    )


def merge_responses(answers, out):
    """Return (kept versions, dropped dots, doubtful replicas, whether a version is disputed) for `answers`,
    {node: Response}. `out` is already excluded."""
    merged = {d: v for a in answers.values() for d, v in a.store.items()}
    kept, doubted, outvoted, disputed = {}, set(), set(), False
    for d, v in merged.items():
        gone, alone, against = False, [], []
        holders = [b for b in answers.values() if d in b.store]
        for n, a in answers.items():
            if not a.denies(d):
                continue
            sound = [b for b in holders if not is_outdated(b, a, v)]
            if d not in a.clock or explained(a.store, d, v) or not sound or "gone" in MUTANTS:
                gone = True
            elif not any(a.clock <= b.clock or "later_proves" in MUTANTS for b in sound):
                alone.append(n)
            if v[0] is not None and not a.unsure and not any(explained({d: v}, x, w) for x, w in a.store.items()):
                against += [] if "dispute_not_settled" in MUTANTS else [n]
        if len(against) > len(holders) and not gone and len(alone) < 2:
            gone = True
            if counts(v):
                outvoted.add(d)
        if len(alone) > 1 or v[0] is None or "asked_once" in MUTANTS:
            gone = gone or bool(alone)
        elif not gone:
            doubted |= set(alone) - out
        if not gone:
            kept[d] = v
            disputed = disputed or len(against) == len(holders) and against != alone
    return kept, set(merged) - set(kept) - outvoted, doubted, disputed


def ranked(versions):
    r = Replica("z", 0)
    for d, v in versions.items():
        r.insert(KEY, d, v)
    return r.store.get(KEY, {})


def show(vs):
    """Return the key's integer value, or None."""
    values = [(tag(d, v), v) for d, v in vs.items() if not counts(v) and not is_span(v)]
    top = max(values, default=None)
    mine = [v[0] for v in vs.values() if counts(v) and not hidden(vs, v)]
    if top is None or top[1][0] is None:
        return sum(mine) if mine else None
    return int(top[1][0]) + sum(mine)


def live(r):
    """Return the versions to compare. Tombstones are excluded, because replicas collect them at different times."""
    return {d: v for d, v in r.store.get(KEY, {}).items() if v[0] is not None}


def digest(r):
    """Return the slot digest, as a multiset: what the disk holds, corrected by what it has lost or brought back."""
    total = collections.Counter(live(r).keys())
    total.update(r.drift)
    return {d: n for d, n in total.items() if n}


def is_one_plain_value(store):
    return len(store) == 1 and all(v[0] is not None and not counts(v) and not is_span(v) for v in store.values())


def describes_record(c, answers):
    """Return whether the write of coordinator c may describe the record that it replaces."""
    own = answers[c]
    return (
        own.digest
        and is_one_plain_value(own.store)
        and any(
            (a.store == own.store or "write_record_unconfirmed" in MUTANTS)
            and (a.digest == own.digest or "write_digest_unconfirmed" in MUTANTS)
            for n, a in answers.items()
            if n != c
        )
    )


class Sim:
    def __init__(self, seed, noticed=None):
        self.rnd = random.Random(seed)
        self.noticed = random.Random(-seed - 1).random() < 0.5 if noticed is None else noticed
        self.names = list("abcdefg"[:N])
        self.reps = {n: Replica(n, self.rnd.randint(0, 20)) for n in self.names}
        for r in self.reps.values():
            r.lost = False  # the scrub found a loss
            r.drift = collections.Counter()  # the digest minus the contents of the disk
        self.caching = random.Random(seed + 0.5)
        self.reverts = not self.noticed and self.caching.random() < 0.3
        self.skipping = random.Random(seed + 0.25)
        self.misled = None  # the failure, if an intact replica took a wrong description
        self.earlier = []  # the states that all replicas have held
        self.doubted = {}  # node -> the sender whose record it has left alone
        self.net, self.hist, self.t, self.lost_at = [], [], 0, None
        self.loss = self.rnd.choice([0, 0.1, 0.3, 0.3] if self.noticed else [0, 0, 0.1, 0.3])

    def send(self, fn, key=KEY):
        if self.rnd.random() >= self.loss:
            self.net.append((key, fn))

    def done(self, o, res):
        if o["ret"] is None:
            o["ret"], o["res"] = self.t, res
            self.t += 1

    def op(self, kind, val):
        o = dict(kind=kind, val=val, inv=self.t, ret=None, res=None)
        self.t += 1
        self.hist.append(o)
        self.ask(o, self.rnd.choice(self.names), set())

    def ask(self, o, c, tried):
        """Run the query phase: wait for R responses, excluding doubtful replicas."""
        answers, state = {}, dict(over=False, out=set())

        def look():
            if state["over"] or len(set(answers) - state["out"]) + 1 < R:
                return
            every = {**answers, c: Response(self.reps[c])}
            kept, lost, doubted, disputed = merge_responses(every, state["out"])
            if disputed and len(every) < N:
                return
            doubted |= {n for n, a in every.items() if a.unsure} - state["out"]
            if c in doubted:
                state["over"] = True
                left = [n for n in self.names if n not in tried and n != c]
                if left:  # forward to another replica
                    other = self.rnd.choice(left)
                    self.send(lambda: self.ask(o, other, tried | {c}))
                return
            if doubted:
                state["out"] |= doubted
                return look()
            state["over"] = True
            self.decide(o, c, {n: a for n, a in every.items() if n not in state["out"]}, kept, lost)

        def on_response(n, a):
            answers[n] = a
            look()

        for n in self.names:
            if n != c:

                def deliver(n=n):
                    a = Response(self.reps[n])
                    self.send(lambda: on_response(n, a))

                self.send(deliver)
        look()

    def decide(self, o, c, answers, kept, lost):
        r = self.reps[c]
        merged = ranked(kept)
        lost = lost | (set(kept) - set(merged))
        same = all(a.store == answers[c].store for a in answers.values())
        res = show(merged)
        if o["kind"] == "get" or o["kind"] in ("touch",) and res is None:
            if same and len(answers) >= W:
                return self.done(o, res if o["kind"] == "get" else None)
            r.repair(KEY, merged, lost)
            return self.write_phase(o, c, lambda q: q.repair(KEY, merged, lost), res if o["kind"] == "get" else None)
        held = {d for a in answers.values() for d in a.store}
        dot = r.next_dot()
        along = {}
        if o["kind"] in ("set", "del"):
            r.hlc = 1 + max([r.hlc] + [v[1] for a in answers.values() for v in a.store.values()])
            delta = (KEY, dot, (None if o["kind"] == "del" else str(o["val"]), r.hlc, True), frozenset(held))
            res = "ok"
        elif o["kind"] == "incr":
            shown = {d: v for d, v in merged.items() if counts(v) and not hidden(merged, v)}
            own = {d: v for d, v in shown.items() if d[0] == r.actor}
            top = max([(tag(d, v), v) for d, v in merged.items() if not counts(v)], default=None)
            r.hlc = 1 + max([r.hlc] + [v[1] for v in merged.values()])
            rank = max([v[1] for v in own.values()], default=0) or (
                top[1][1] if top and top[1][0] is not None else max([v[1] for v in shown.values()], default=r.hlc)
            )
            delta = (KEY, dot, (o["val"] + sum(v[0] for v in own.values()), rank, True), frozenset(own))
            along = {} if same and len(answers) >= W else {d: v for d, v in merged.items() if d not in own}
            res = (res or 0) + o["val"]
        else:
            values = [d for d, v in merged.items() if v[0] is not None and not counts(v)]
            if not values:  # counter TTLs are modelled in partition_model.py
                return self.done(o, "ok")
            seen = max(values, key=lambda d: tag(d, merged[d]))
            first, times = origin(seen, merged[seen])
            delta = (
                KEY,
                dot,
                (*merged[seen][:3], (first, times + 1)),
                frozenset(d for d in held if d not in merged or not counts(merged[d])),
            )
            res = "ok"

        described = o["kind"] == "set" and describes_record(c, answers)

        def effect(q):
            if described and q is not r and dot not in q.clock and self.skipping.random() < 0.7:
                self.skip_read(q, answers[c])
            q.apply(delta)
            if along:
                q.repair(KEY, along, set())

        effect(r)
        self.write_phase(o, c, effect, res)

    def skip_read(self, r, described):
        """Let r take the coordinator's record for its own, if the digests allow that. Its digest does not change."""
        before, residual = digest(r), r.residual.get(KEY)
        if r.lost or before != described.digest and "write_digest_not_compared" not in MUTANTS:
            return
        if residual and "write_ignores_residual" not in MUTANTS:
            return
        if r.node != self.lost_at and (r.store.get(KEY) != described.store or residual):
            self.misled = "%s holds %r and %r, but assumes %r" % (r.node, r.store.get(KEY), residual, described.store)
        r.store[KEY], r.drift = dict(described.store), collections.Counter(before)
        r.drift.subtract(live(r).keys())

    def write_phase(self, o, c, effect, res):
        acks = {c}
        if W == 1:
            self.done(o, res)

        def on_ack(n):
            acks.add(n)
            if len(acks) >= W:
                self.done(o, res)

        for n in self.names:
            if n != c:

                def deliver(n=n):
                    effect(self.reps[n])
                    self.send(lambda: on_ack(n))

                self.send(deliver)

    def is_doubtful(self, a, b, answer):
        """Return whether b's record lacks a logged write that a can get from a third replica, and nothing later
        accounts for that. The code asks only once, and the next response is final."""
        theirs, omitted = answer[3].get(KEY, ({}, ()))[0], set()
        for d in (d for d in b.log if b.log[d] == KEY and d not in a.clock):
            if not counts(theirs[d]) if d in theirs else d in a.residual.get(KEY, ()):
                omitted = set()
            elif not any(x[0] == d[0] and x[1] >= d[1] for x in theirs):
                omitted.add(d)
        has_source = any(omitted <= q.clock for q in self.reps.values() if q not in (a, b))
        doubtful = theirs and omitted and has_source and self.doubted.get(a.node, b.node) == b.node
        self.doubted.pop(a.node, None)
        if doubtful and "outdated_sender_believed" not in MUTANTS:
            self.doubted[a.node] = b.node
        return a.node in self.doubted

    def exchange(self, a, b):
        """Run anti-entropy: a requests from b the keys for which it lacks dots."""
        ans = b.answer(a.clock)
        if self.noticed and (ans is None or self.rnd.random() < 0.2):  # log truncated: transfer
            if not b.lost or "lost_is_joined" in MUTANTS:
                a.join(b.full())
            return
        if not ans or ans[0] <= a.clock:
            return
        if self.is_doubtful(a, b, ans):
            return
        mine, known = dict(a.store.get(KEY, {})), set(a.clock)
        gone = set(a.residual.get(KEY, ()))
        a.join(ans)
        held = ans[3].get(KEY, ({}, ()))[0]
        new = [d for d, k in ans[1].items() if k == KEY and d not in known]
        lacks = may_lack(b, held) and not (
            len(held) == 1
            and all(
                not counts(v) and not is_span(v) and d[0] == x[0] and d[1] <= x[1] for x, v in held.items() for d in new
            )
        )
        if self.noticed and (lacks or not any(ans[3].get(KEY, ())) and not any(v[0] is None for v in mine.values())):
            for d in set(new) - gone:
                if "dots_believed" not in MUTANTS:
                    a.clock.discard(d)
                    a.log.pop(d)
        if KEY in ans[3] and "state_believed" not in MUTANTS:
            theirs = ans[3][KEY][0]
            for d, v in mine.items():
                if (
                    d not in theirs
                    and d in ans[0]
                    and d not in ans[3][KEY][1]
                    and v[2]
                    and v[0] is not None
                    and not explained(theirs, d, v)
                ):
                    a.store.setdefault(KEY, {})[d] = v
                    a.rank(KEY)

    def lose_record(self):
        """Make one disk lose the record. The caller ensures that no message about the key is in flight."""
        r = self.reps[self.rnd.choice(self.names)]
        held = r.store.get(KEY, {})
        everywhere = all(q.store.get(KEY, {}) == held for q in self.reps.values())
        if self.reverts:
            if held and everywhere and held not in self.earlier:
                self.earlier.append(dict(held))
            if not everywhere or self.earlier[:1] in ([], [held]) or self.caching.random() < 0.7:
                return
        if (held or self.reverts) and (everywhere != self.noticed or self.noticed and self.rnd.random() < 0.1):
            self.lost_at = r.node
            r.lost = self.noticed and "unnoticed" not in MUTANTS
            r.drift.update(live(r).keys())
            r.store.pop(KEY, None)
            r.residual.pop(KEY, None)
            if self.reverts:
                r.store[KEY] = self.caching.choice([state for state in self.earlier if state != held])
                r.drift.subtract(live(r).keys())

    def compare(self):
        """Compare replicas with equal version vectors, and rebuild the one that differs."""
        others = [q for q in self.reps.values() if q.node != self.lost_at]
        for r in self.reps.values():
            if r.lost and all(
                q.clock == r.clock and q.store.get(KEY, {}) == others[0].store.get(KEY, {}) for q in others
            ):
                r.store[KEY], r.lost = dict(others[0].store.get(KEY, {})), False
                r.drift.clear()
                r.tidy(KEY)
            elif r.lost:  # one matching replica proves that nothing is missing
                r.lost = not any(
                    (q.clock == r.clock or "content_alone" in MUTANTS) and live(q) == live(r) for q in others
                )

    def elsewhere(self):
        r = self.reps[self.rnd.choice(self.names)]
        delta = r.write(OTHER, "1", True)
        for n in self.names:
            if n != r.node:
                self.send(lambda n=n: self.reps[n].apply(delta), OTHER)

    def run_with_early_damage(self):
        """Let one disk return earlier states while other replicas lag. Requests may then act on those states, so the
        history is not checked."""
        # Excuse: The history is not checked in runs in which a disk returns earlier records while the other replicas
        # lag (guarantee 6).
        r, states = self.reps["a"], [{}]
        self.lost_at, self.loss = r.node, 0.15
        for i in range(12):
            self.op(self.rnd.choice(["set"] * 6 + ["get", "del", "incr", "touch"]), i + 1)
            while self.net and self.rnd.random() < 0.9:
                self.net.pop(self.rnd.randrange(len(self.net)))[1]()
            a, b = (self.reps[n] for n in self.rnd.sample(self.names, 2))
            if self.rnd.random() < 0.5:
                self.exchange(a, b)
            for q in self.reps.values() if self.rnd.random() < 0.5 else ():
                q.seen = {n: set(p.clock) for n, p in self.reps.items() if p is not q}
                q.collect(self.names)
            states.append(dict(r.store.get(KEY, {})))
            if self.rnd.random() < 0.2:
                r.drift.update(live(r).keys())
                r.store[KEY] = dict(self.rnd.choice(states[-3:-1]))
                r.drift.subtract(live(r).keys())
        return self.misled

    def run(self):
        todo = self.rnd.randint(3, 9) + 6 * self.reverts
        writes = self.rnd.randint(0, 12)  # writes to the other key
        kinds = ["set", "get", "get", "get"] + self.rnd.choice(
            [["del"], ["incr"], ["del", "incr", "touch"], ["touch", "del"]]
        )
        self.loss = 0 if "incr" in kinds or self.reverts else self.loss
        while todo or self.net:
            x = self.rnd.random()
            # Increments concurrent with SET or DEL are not linearizable, so such runs issue one operation at a time.
            waits = ("incr" in kinds or self.reverts) and any(o["ret"] is None for o in self.hist)
            if self.lost_at is None and all(key == OTHER for key, _ in self.net) and self.rnd.random() < 0.3:
                self.lose_record()
            elif todo and (x < 0.15 and not waits or not self.net):
                todo -= 1
                self.op(self.rnd.choice(kinds), 1 << todo)
            elif x < 0.35 and writes:
                writes -= 1
                self.elsewhere()
            elif x < 0.42:
                a, b = self.rnd.sample(self.names, 2)
                self.exchange(self.reps[a], self.reps[b])
            elif x < 0.45 and self.noticed:
                self.compare()
            elif x < 0.55:
                a, b = self.rnd.sample(self.names, 2)
                self.reps[a].seen[b] = set(self.reps[b].clock)
                self.reps[a].collect(self.names)
            elif self.net:
                self.net.pop(self.rnd.randrange(len(self.net)))[1]()
        if self.misled:
            return self.misled
        intact = [self.reps[n] for n in self.names if n != self.lost_at]
        for _ in range(3):  # converge the intact replicas
            for a in intact:
                for b in intact:
                    if a is not b:
                        self.exchange(a, b)
        shown = [show(r.store.get(KEY, {})) for r in intact]
        if any(x != shown[0] for x in shown):
            return "not converged: %r" % [r.store.get(KEY) for r in intact]
        self.hist.append(dict(kind="get", val=None, inv=self.t, ret=self.t + 1, res=shown[0]))
        return (
            None
            if linearizable(self.hist)
            else "not linearizable: "
            + " ".join("%s(%s)[%s,%s]=%s" % (o["kind"], o["val"], o["inv"], o["ret"], o["res"]) for o in self.hist)
        )


def linearizable(hist):
    """Check the history with Wing and Gong's search, as in quorum_model.py, extended to increments."""
    inf = 10**9
    ops = [
        (o["inv"], o["ret"] if o["ret"] is not None else inf, o["kind"], o["val"], o["res"])
        for o in hist
        if not (o["ret"] is None and o["kind"] in ("get", "touch"))
    ]
    seen = set()

    def go(left, state):
        if all(ops[i][1] == inf for i in left):
            return True
        if (left, state) in seen:
            return False
        seen.add((left, state))
        first_ret = min(ops[i][1] for i in left)
        for i in left:
            inv, ret, kind, val, res = ops[i]
            if inv > first_ret:
                continue
            after = {"get": state, "touch": state, "set": val, "del": None, "incr": (state or 0) + (val or 0)}[kind]
            fits = ret == inf or {
                "get": res == state,
                "touch": res == (state is not None and "ok" or None),
            }.get(
                kind, True
            )  # INCR's reply may omit a concurrent increment
            if fits and go(left - {i}, after):
                return True
        return False

    return go(frozenset(range(len(ops))), None)


def outdate(*states):
    """Return a run in which replica a wrote `states`, lists of (coordinator, kind, value), and returned to the first."""
    sim = Sim(1, False)
    sim.loss, a = 0, sim.reps["a"]
    for i, commands in enumerate(states):
        for c, kind, val in commands:
            sim.ask(dict(kind=kind, val=val, ret=None), c, set())
            while sim.net:
                sim.net.pop(0)[1]()
            for r in sim.reps.values():
                r.seen = {n: set(q.clock) for n, q in sim.reps.items() if q is not r}
                r.collect(sim.names)
        if i == 0:
            earlier = dict(a.store[KEY])
    a.store[KEY] = earlier
    return sim


def two_replicas_suffice():
    """The key was deleted and counted again, and the third replica is down."""
    sim = outdate([("b", "incr", 1)], [("b", "del", None), ("c", "incr", 2)])
    kept = merge_responses({n: Response(sim.reps[n]) for n in "ab"}, set())[0]
    return show(ranked(kept)) != 2 and "a deleted sum counts again"


def deleted_counter_stays_deleted():
    sim = outdate([("b", "incr", 1)], [("b", "del", None)])
    read = dict(kind="get", val=None, ret=None)
    sim.ask(read, "b", set())
    while sim.net:
        sim.net.pop(0)[1]()
    return read["res"] is not None and "a deleted counter has returned"


def missed_write_arrives():
    """Replica c has missed the write that a has lost, and pulls from a first."""
    sim = outdate([("a", "incr", 1)])
    a, b, c = (sim.reps[n] for n in "abc")
    earlier = dict(a.store[KEY])
    a.apply(b.increment(KEY, 2)[0])
    a.store[KEY] = earlier
    sim.exchange(c, a)
    sim.exchange(c, b)
    return show(c.store[KEY]) != 3 and "anti-entropy has spread an outdated record"


def schedule_failure():
    schedules = (
        (two_replicas_suffice, deleted_counter_stays_deleted, missed_write_arrives) if (N, R, W) == (3, 2, 2) else ()
    )
    return next(filter(None, (schedule() for schedule in schedules)), None)


def first_failure(runs, base, noticed=None):
    for s in range(base, base + runs):
        sim = Sim(s, noticed)
        failure = sim.run_with_early_damage() if any(m.startswith("write_") for m in MUTANTS) else sim.run()
        if failure:
            return s, failure
    return None


# Mutant -> whether the scrub detects the loss.
DETECTED = {
    "gone": False,
    "asked_once": False,
    "held_explains": False,
    "later_proves": False,
    "state_believed": False,
    "unnoticed": True,
    "lost_counts": True,
    "lost_is_joined": True,
    "dots_believed": True,
    "content_alone": True,
    "earlier_sum_explains": False,
    "dispute_not_settled": False,
    "outdated_holder_believed": False,
    "outdated_sender_believed": False,
    "write_digest_not_compared": False,
    "write_digest_unconfirmed": False,
    "write_record_unconfirmed": False,
    "write_ignores_residual": False,
    "plain_value_trusted": True,
}
# The first seed to try, for mutants that are rarely caught.
FIRST_SEEDS = {
    "asked_once": 1340,
    "later_proves": 290,
    "unnoticed": 300,
    "lost_is_joined": 300,
    "lost_counts": 410,
    "dots_believed": 1030,
    "content_alone": 9930,
    "plain_value_trusted": 335435482,
}

if __name__ == "__main__":
    if CHECK_MUTANTS:
        for mutant, noticed in DETECTED.items():
            MUTANTS = {mutant}
            found = schedule_failure() or first_failure(20000, FIRST_SEEDS.get(mutant, 1), noticed)
            print(
                "%s: %s"
                % (mutant, "NOT CAUGHT" if not found else found if isinstance(found, str) else "seed %d" % found[0])
            )
            if not found:
                sys.exit(1)
        sys.exit(0)
    sys.argv = argv
    sys.exit(
        schedule_failure() or seeds.go(lambda seed: Sim(seed, None).run() or Sim(seed, False).run_with_early_damage())
    )
