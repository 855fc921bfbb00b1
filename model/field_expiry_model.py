#!/usr/bin/env python3
"""Model of transactions on a hash whose fields expire: no field returns, and no transaction starves.

txn_model.py specifies the commit protocol. Here a key has one committed value and its locks, and every step on it exchanges
times with a majority of its replicas, as in expiry_model.py. A transaction reads the hash `h` and another key `x`. It removes
the TTLs in `h` that end next, or creates or deletes `x`, or writes nothing.
  1. An attempt has a time T, and finds the fields that expire after T. The first of these expiry times is `stale`.
  2. In every attempt, the vote on `h` is no if a replica has reached `stale`. So is the second round of an attempt that writes
     nothing. The lock on `h` is exclusive even if `h` is only read.
  3. If fields keep expiring, rule 2 fails every attempt whose T is the present. After two such failures, T has a lead
     over the clock, which doubles with each further failure.
  4. An attempt that writes nothing has a second round if `x` is absent or a field has expired. The expiry may take effect
     only with the vote on `h`, when `x` has changed since its own vote. With a lead, that round precedes the wait.
  5. An attempt with a lead waits until T. If it writes, it then commits, and the message that ends its locks tells T.
     Otherwise a last round tells T, and validates its reads without rule 2.

The same rules apply to keys with TTLs, each of which is like a hash with one field. For example, an MGET of a thousand
cached keys would never end without a lead, if one of them expired during each attempt.

The checker requires an order of the committed transactions that agrees with real time and with the versions read, and
in which no transaction finds a field that an earlier one has found expired.

Mutants: retry_unchecked (rule 2 only in the first attempt), shared_lock, no_lead, no_recheck, lead_not_awaited,
time_not_told, expired_field_not_rechecked.

Usage: field_expiry_model.py [RUNS [SEED]], or --mutants to check that every mutant is caught.
"""
import itertools
import random

import seeds

MUTANTS = set()
CAUGHT_BY = {
    "retry_unchecked": 9,
    "shared_lock": 6,
    "no_lead": 83,
    "no_recheck": 1322,
    "lead_not_awaited": 2,
    "time_not_told": 5,
    "expired_field_not_rechecked": 952076309,
}
NEVER, NODES, ATTEMPTS_MAX = 10**9, 3, 12


class Conflict(Exception):
    pass


class Key:
    def __init__(self, value):
        self.value, self.version = value, 0
        self.locks = {}  # Whether each lock is exclusive, by the step at which its transaction began.


class Sim:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        self.t, self.step, self.done, self.failure = 0, 0, [], None
        self.offsets = [self.rnd.choice([0, 0, 5, 20]) for _ in range(NODES + 2)]  # The last two nodes are no replicas.
        self.keys = {
            "h": Key({field: field for field in range(0, 1200, self.rnd.choice([3, 10, 30, 30]))}),
            "x": Key(None),
        }

    def time(self, node):
        return self.t + self.offsets[node]

    def exchange(self, node):
        """Bring a majority of the replicas up to the time of `node`, and then `node` up to theirs."""
        sent = self.offsets[node]
        for replica in self.rnd.sample(range(NODES), NODES // 2 + 1):
            self.offsets[replica] = max(self.offsets[replica], sent)
            self.offsets[node] = max(self.offsets[node], self.offsets[replica])

    def delay(self):
        for _ in range(self.rnd.choice([1, 1, 1, 1, 1, 25])):
            yield

    def check(self, node, name, read, stale, is_exclusive=False, is_vote=False):
        """One round on one key. For a vote, any absence is as good as another."""
        yield from self.delay()
        key = self.keys[name]
        if name == "h":
            self.exchange(node)
        if is_vote and key.value is None and read["is_absent"]:
            read[name] = key.version
        if any(is_exclusive or other for other in key.locks.values()) or key.version != read[name]:
            raise Conflict
        if name == "h" and stale <= self.time(node):
            raise Conflict

    def vote(self, txn, node, target, read, stale):
        for name in self.rnd.sample("hx", 2):
            is_exclusive = name == target or bool(target and name == "h" and "shared_lock" not in MUTANTS)
            yield from self.check(node, name, read, stale, is_exclusive, is_vote=True)
            if target:
                self.keys[name].locks[txn["begun"]] = is_exclusive

    def wait_until(self, node, time):
        while self.time(node) < time and "lead_not_awaited" not in MUTANTS:
            if self.rnd.random() < 0.05:
                self.offsets[node] += time - self.time(node)  # A leap of this clock ends the wait.
            yield

    def attempt(self, txn, node, target, lead, is_retry):
        time, fields = self.time(node) + lead, self.keys["h"].value
        read = {"is_absent": self.keys["x"].value is None, **{name: key.version for name, key in self.keys.items()}}
        found = {field for field, expiry in fields.items() if expiry > time}
        txn["stale"] = stale = min((fields[field] for field in found), default=NEVER)
        if is_retry and "retry_unchecked" in MUTANTS:
            stale = NEVER
        yield from self.vote(txn, node, target, read, stale)
        has_expired = len(found) < len(fields) and "expired_field_not_rechecked" not in MUTANTS
        for name in (
            "hx" if not target and (read["is_absent"] or has_expired) and not (lead and "no_recheck" in MUTANTS) else ""
        ):
            yield from self.check(node, name, read, stale)
        yield from self.wait_until(node, time)
        for name in ("x" if "time_not_told" in MUTANTS else "hx") if lead and not target else "":
            yield from self.check(node, name, read, NEVER)
        yield
        if target:
            key = self.keys[target]
            extended = {field: NEVER if time < expiry < time + 10 else expiry for field, expiry in fields.items()}
            key.value, key.version = (
                extended if target == "h" else "value" if read["is_absent"] else None,
                key.version + 1,
            )
        txn.update(read=read, target=target, found=found, expired=set(fields) - found)

    def learn(self, node, target):
        """The locks end after the reply."""
        if target and "time_not_told" not in MUTANTS:
            yield from self.delay()
            self.exchange(node)

    def transaction(self, node, target):
        txn, lead, expiries = {"begun": self.step}, 0, 0
        for attempts in itertools.count():
            began = self.t
            try:
                yield from self.attempt(txn, node, target, lead, attempts > 0)
                self.done.append(dict(txn, ended=self.step))
                return (yield from self.learn(node, target))
            except Conflict:
                expiries += txn["stale"] <= self.time(node)
                if expiries >= 2 and txn["stale"] <= self.time(node) and "no_lead" not in MUTANTS:
                    lead = 2 + 2 * (self.t - began)
            finally:
                for key in self.keys.values():
                    key.locks.pop(txn["begun"], None)
            if expiries > ATTEMPTS_MAX and self.is_alone:
                self.failure = "a transaction without rivals has met %d expiries" % expiries
            for _ in range(self.rnd.randrange(10)):
                yield

    def precedes(self, a, b):
        wrote_first = a["target"] and a["read"][a["target"]] < b["read"][a["target"]]
        read_first = b["target"] and a["read"][b["target"]] <= b["read"][b["target"]]
        return a["ended"] < b["begun"] or wrote_first or read_first or a["found"] & b["expired"]

    def run(self):
        self.is_alone = self.rnd.random() < 0.2
        running, left = [], 8
        while (running or left) and not self.failure:
            self.step += 1
            self.t += self.rnd.random() < 0.5
            if not self.is_alone and self.rnd.random() < 0.03:
                self.offsets[self.rnd.randrange(NODES + 2)] += 20  # A clock leaps ahead.
            if left and (not running or (not self.is_alone and self.rnd.random() < 0.05)):
                running.append(self.transaction(self.rnd.randrange(NODES + 2), self.rnd.choice([None, None, "h", "x"])))
                left -= 1
            txn = self.rnd.choice(running)
            if next(txn, "ended") == "ended":
                running.remove(txn)
        rest = self.done
        while rest and not self.failure:
            later = [b for b in rest if any(a is not b and self.precedes(a, b) for a in rest)]
            if len(later) == len(rest):
                self.failure = "the transactions have no serial order in which expired fields stay expired"
            rest = later
        return self.failure


if __name__ == "__main__":
    raise SystemExit(seeds.main(lambda seed: Sim(seed).run(), MUTANTS, CAUGHT_BY))
