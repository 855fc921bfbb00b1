#!/usr/bin/env python3
"""Model of MSET with one timestamp for all keys, so that one of two concurrent MSETs wins every key.

Each key is a linearizable register, as in quorum_model.py. MSET has three steps:
  1. Query: a replica of each key contacts a read quorum. Messages carry the sender's hybrid logical clock (HLC), so
     the client's node ends up with an HLC above every completed write of these keys. (The implementation asks each
     member once for its HLC, and reads a key only if that does not cover a read quorum.)
  2. Stamp: the node takes one timestamp above its HLC. The low digits are its node number, so stamps are unique. A
     key whose quorum did not respond is not written.
  3. Write: each key is a separate SET with its own query phase, but uses the stamp. A version at or above the stamp
     is concurrent and wins: nothing is written, and the winner is written back to a write quorum, as in a GET.

The difficult case is a tombstone above the stamp that was collected before the write, which would let the value
reappear. A tombstone is collected only after every replica has applied it, so each replica either still holds it or
has dropped it. Each replica therefore keeps a GC watermark: the highest timestamp that it has dropped. A stamp at or
below the watermark is written only after all replicas have responded. If one does not respond, another replica
tries; if none can, the key is not written. An MSET that wrote no key restarts with a new stamp.

With `quorum` consistency, writes are blind: they skip the query phase. A replica may write blindly under the stamp
if it holds only values without a TTL above the stamp, since those win everywhere. If it holds a tombstone above the
stamp, or the stamp is at or below its watermark, it runs the query phase.

Checked over random interleavings with lost and late messages: every key is linearizable (with blind writes: no MSET
loses to a write that completed before it began); replicas converge and collect all tombstones; each MSET uses one
timestamp; two complete MSETs leave no mixture.

Mutants: own_stamps (one timestamp per key), early_stamp (before all keys are queried), no_query, same_stamps (stamps
are not unique), raised (a write that finds a higher version raises its timestamp), no_floor (no watermark),
drops_stamp (a key gets its own timestamp if a replica is silent), partial_retry (restarts although a key was
written), blind_below (a blind write below a tombstone).

Usage: NRW=3,2,2 mset_model.py [RUNS [SEED [MUTANT,...]]], or --mutants to check that every mutant is caught.
"""
import random
import subprocess
import sys

CHECK_MUTANTS = "--mutants" in sys.argv
if CHECK_MUTANTS:
    sys.argv.remove("--mutants")
import quorum_model as quorum              # noqa: E402  (reads the same arguments)

FIRST_SEEDS = {"own_stamps": 2, "early_stamp": 1, "no_query": 4, "same_stamps": 100, "raised": 2, "no_floor": 600, "drops_stamp": 6,
        "partial_retry": 45, "blind_below": 600}  # mutant -> first seed to try
NODES = 4                                  # a stamp is a multiple of NODES plus the node number


def raises_watermark(step):
    """Wrap a step that can drop a key's highest version, so that it raises the watermark."""
    def run(self, *args, **more):
        top = max([0] + [v[1] for v in self.store.values()])
        getattr(super(Replica, self), step)(*args, **more)
        if top > max([0] + [v[1] for v in self.store.values()]):
            self.watermark = max(self.watermark, top)
    return run


class Replica(quorum.Rep):
    """A replica with a GC watermark."""
    watermark = 0
    join, repair, forget = raises_watermark("join"), raises_watermark("repair"), raises_watermark("forget")


class Key(quorum.Sim):
    """One of several keys that share the time, the network and the schedule of a World."""

    def __init__(self, world):
        self.world, self.rnd, self.hist = world, world.rnd, []
        self.reps = [Replica(i, self.rnd.randint(0, 40)) for i in range(quorum.N)]

    t = property(lambda self: self.world.t, lambda self, t: setattr(self.world, "t", t))
    net = property(lambda self: self.world.net)
    loss = property(lambda self: self.world.loss)

    def query(self, done):
        """Step 1, at a random replica. `done` receives that replica's HLC."""
        replica, responses = self.rnd.choice(self.reps), []

        def on_reply(hlc):
            replica.hlc = max(replica.hlc, hlc)
            responses.append(hlc)
            if len(responses) == quorum.R - 1:
                self.send(lambda: done(replica.hlc))

        if quorum.R == 1:
            self.send(lambda: done(replica.hlc))
        for r in self.reps:
            if r is not replica:
                self.send(lambda r=r: self.send(lambda hlc=r.hlc: on_reply(hlc)))

    def put(self, o, stamp):
        """Step 3: send the write to a random replica."""
        o["stamp"], o["refused"] = stamp, set()
        self.read(o, self.rnd.choice(self.reps))

    def read(self, o, c):
        if self.world.blind and o["kind"] in ("set", "del") and not o.get("asks"):
            return self.write_blind(o, c)
        return super().read(o, c)

    def write_blind(self, o, c):
        stamp = o.get("stamp") or float("inf")
        above = {d: v for d, v in c.store.items() if v[1] >= stamp}
        lasting = all(v[0] is not None for v in above.values()) or "blind_below" in quorum.MUTANTS
        if stamp == float("inf"):
            super().write(o, c, dict(c.store), set(c.store))
        elif lasting and (c.store or stamp > c.watermark):
            self.write_under(o, c, set(c.store) - set(above))
        else:
            o["asks"] = True
            self.read(o, c)

    def decide(self, o, c, mine, replies):
        o["tops"] = [v[1] for theirs, _ in replies.values() for v in theirs.values()]
        super().decide(o, c, mine, replies)

    def write(self, o, c, merged, held):
        stamp = o.get("stamp")
        above = stamp and max([0, *o["tops"], *(v[1] for v in c.store.values())]) >= stamp
        if not stamp or (above and "raised" in quorum.MUTANTS):
            super().write(o, c, merged, held)
            return self.world.note(o, c.hlc)
        if above:
            merged = merged or dict(c.store)
            return self.write_back(o, c, merged, held - set(merged))
        sure = c.store or stamp > c.watermark or o.get("asked") == (c.i, c.watermark)
        if not sure and "no_floor" not in quorum.MUTANTS:
            return self.ask_all(o, c)
        return self.write_under(o, c, held)

    def write_under(self, o, c, held):
        c.n += 1
        self.world.note(o, o["stamp"])
        dot, ver, replaced = (c.i, c.n), (o["val"], o["stamp"], None, 0, None), frozenset(held)
        c.apply(dot, ver, replaced)
        self.write_phase(o, c, lambda r: r.apply(dot, ver, replaced), "ok")

    def ask_all(self, o, c):
        """Query every replica, because a higher version may have been collected here but not everywhere."""
        o["asked"], replies, state = (c.i, c.watermark), {}, dict(over=False)

        def on_reply(i, theirs, covered):
            replies[i] = (theirs, covered)
            if len(replies) == len(self.reps) - 1 and not state["over"]:
                state["over"] = True
                self.decide(o, c, dict(c.store), replies)

        def refuse():
            """Time out because a replica did not respond."""
            if not state["over"]:
                state["over"] = True
                self.refuse(o, c)

        self.ask(c, on_reply)
        self.net.append(refuse)

    def refuse(self, o, c):
        """Give up without writing, and let another replica try."""
        if "drops_stamp" in quorum.MUTANTS:
            o["stamp"] = None
            return super().read(o, c)
        o["asked"] = None
        o["refused"].add(c)
        others = [r for r in self.reps if r not in o["refused"]]
        if others:
            return self.read(o, self.rnd.choice(others))
        o["kind"] = "none"
        return self.world.refused(o["mset"])

    def done(self, o, res):
        super().done(o, "ok" if o["kind"] == "set" else res)

    def join(self):
        a, b = self.rnd.sample(self.reps, 2)
        a.join(set(b.clock), dict(b.store), set(b.res), b.hlc)

    def report(self):
        for a in self.rnd.sample(self.reps, self.rnd.choice([1, len(self.reps)])):
            for b in self.reps if self.world.eager else [self.rnd.choice(self.reps)]:
                a.seen[b.i] = set(b.clock)
            a.forget(self.reps)

    def start(self):
        """Restart a replica. Its HLC jumps to the reserved bound, and the watermark is reset to that bound."""
        a = self.rnd.choice(self.reps)
        a.hlc += self.rnd.randint(1, 40)
        a.watermark = a.hlc

    def check(self):
        self.hist = [o for o in self.hist if o["kind"] != "none"]
        return self.converge() or self.lost_to_earlier_write() if self.world.blind else self.settle()

    def lost_to_earlier_write(self):
        """Report an MSET that lost to a write that had completed before the MSET began."""
        last = quorum.best(self.reps[0].store)
        writes = [o for o in self.hist if o["kind"] in ("set", "del")]
        for o in writes:
            if o.get("mset") and o["ret"] is not None:
                later = [p for p in writes if p is o or p["ret"] is None or p["ret"] > o["inv"]]
                if (last and last[0]) not in [p["val"] for p in later]:
                    return "%s lost to the earlier write %s" % (o["val"], last)
        return None


class World:
    def __init__(self, seed):
        self.rnd, self.net, self.t, self.msets = random.Random(seed), [], 0, []
        self.loss = self.rnd.choice([0, 0, 0.1, 0.3])
        self.eager, self.starts, self.failure = self.rnd.random() < 0.5, self.rnd.choice([0, 0.05]), None
        self.blind = self.rnd.random() < 0.3
        self.clocks = [self.rnd.randint(0, 40) for _ in range(NODES)]
        self.keys = [Key(self) for _ in range(2)]

    def stamp(self, node, heights):
        step = 1 if "same_stamps" in quorum.MUTANTS else NODES
        self.clocks[node] = (max(self.clocks[node], *heights) // step + 1) * step
        return self.clocks[node] + (0 if step == 1 else node)

    def mset(self, name):
        mset = dict(name=name, node=self.rnd.randrange(NODES))
        mset["ops"] = [dict(kind="set", val=name, inv=self.t, ret=None, res=None, mset=mset) for _ in self.keys]
        self.t += 1
        self.msets.append(mset)
        for key, o in zip(self.keys, mset["ops"]):
            key.hist.append(o)
        self.begin(mset)

    def begin(self, mset):
        node, heights, state = mset["node"], {}, dict(stamped=False)

        def write():
            if state["stamped"]:
                return
            state["stamped"] = True
            stamp = self.stamp(node, [0, *heights.values()])
            for key, o in zip(self.keys, mset["ops"]):
                if key not in heights and not quorum.MUTANTS & {"no_query", "early_stamp"}:
                    o["kind"] = "none"     # its partition did not respond; the reply says so
                else:
                    own = heights[key] * NODES + node if "own_stamps" in quorum.MUTANTS else stamp
                    key.send(lambda key=key, o=o, own=own: key.put(o, own))

        def on_seen(key, height):
            heights.setdefault(key, height)
            if len(heights) == len(self.keys) or "early_stamp" in quorum.MUTANTS:
                write()

        if "no_query" in quorum.MUTANTS:
            return write()
        for key in self.keys:
            key.query(lambda height, key=key: on_seen(key, height))
        if self.rnd.random() < 0.2:
            self.net.append(write)         # the query step may time out

    def note(self, o, stamp):
        """Record that a key of an MSET was written, and check that the timestamp matches the other keys."""
        if "mset" in o and o["mset"].setdefault("stamp", stamp) != stamp:
            self.failure = "%s has the timestamps %d and %d" % (o["val"], o["mset"]["stamp"], stamp)

    def refused(self, mset):
        """Handle a key that was not written. If no key was, the stamp is unused and the MSET restarts."""
        over = all(o["kind"] == "none" for o in mset["ops"]) or "partial_retry" in quorum.MUTANTS
        if over and not mset.get("again"):
            mset["again"] = True
            for o in mset["ops"]:
                o["kind"] = "set"
                o.pop("asks", None)
            self.begin(mset)

    def run(self):
        todo, msets = self.rnd.randint(2, 7), self.rnd.randint(1, 3)
        while todo or msets or self.net:
            x, key = self.rnd.random(), self.rnd.choice(self.keys)
            if (todo or msets) and (x < 0.2 or not self.net):
                if self.rnd.randrange(todo + msets) < msets:
                    msets -= 1
                    self.mset("m%d" % msets)
                else:
                    todo -= 1
                    kind = self.rnd.choice(["set", "get", "get", "del", "exp"] + ["del"] * 3 * self.eager)
                    key.op(kind, "%s%d" % (kind[0], todo) if kind in ("set", "exp") else None)
            elif x < 0.27:
                key.join()
            elif x < 0.4:
                key.report()
            elif x < 0.4 + self.starts:
                key.start()
            elif self.net:
                self.net.pop(self.rnd.randrange(len(self.net)))()
        for key in self.keys:
            failure = key.check()
            if failure:
                return failure
        return self.mixture()

    def mixture(self):
        """Report two complete MSETs that each won some of the keys."""
        last = [quorum.best(key.reps[0].store) for key in self.keys if not any(o["kind"] == "del" for o in key.hist)]
        whole = {mset["name"] for mset in self.msets if all(o["ret"] is not None for o in mset["ops"])}
        left = {value[0] for value in last if value and value[0] in whole}
        return "a mixture: %s" % last if len(left) > 1 else self.failure


def check_mutants():
    for mutant, seed in FIRST_SEEDS.items():
        run = subprocess.run([sys.executable, "-B", __file__, "500", str(seed), mutant], capture_output=True, text=True)
        print("%s: %s" % (mutant, run.stdout.splitlines()[0] if run.returncode else "NOT CAUGHT"), flush=True)
        if run.returncode == 0:
            return 1
    return 0


if __name__ == "__main__":
    sys.exit(check_mutants() if CHECK_MUTANTS else quorum.main(World))
