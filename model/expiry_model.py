#!/usr/bin/env python3
"""Model of key expiry under clock skew: after one read reports a key as expired, no later read finds it.

Time acts as a register that only grows. Each replica uses the later of its own wall clock and the latest time that
it has received.
  1. The coordinator notes the time and sends it with the read requests, so R replicas know that time when it
     decides.
  2. Each response carries the replica's time.
  3. The coordinator decides by the noted time. If the key expires after that time but before the coordinator's
     current time, another read may already have reported the expiry, so the coordinator retries with the later time.
  4. It retries at most once. The first responses have told it the time of every read that ended before this one began.
     Without this bound, a writer that keeps setting short TTLs would make a read retry for ever.

A read that reports an expiry thus leaves R replicas that know of it, and every later read contacts one of them if 2R
> N. With a smaller R, reads of keys close to expiry contact a majority.

A received time advances only from the replica's next clock reading, because it may have arrived after the previous
one. No replica is therefore ever ahead of the fastest clock. Times more than DRIFT away are rejected; all clocks in
this model are closer. A replica deletes its copy once the key has expired on every possible clock, and such a
deletion does not count as a difference between replicas.

A second key stands for that writer: some version of it expires at every instant.

Mutants: retries_without_bound, own_clock_only, request_without_time, decides_late (by the time at the end), no_retry, single_replica (R = 1
suffices), advances_early (from the previous clock reading).

Usage: expiry_model.py [RUNS [SEED]], or --mutants to check that every mutant is caught.
"""
import random

import seeds

MUTANTS = set()
CAUGHT_BY = {
    "own_clock_only": 7,
    "request_without_time": 6146,
    "decides_late": 179,
    "no_retry": 1111,
    "single_replica": 6,
    "advances_early": 1,
    "retries_without_bound": 4,
}
DRIFT, END = 20, 100


class Replica:
    def __init__(self, sim, offset):
        self.sim, self.offset, self.received, self.holds = sim, offset, 0, True
        self.looked = self.since = sim.t

    def look(self):
        self.looked = self.sim.t
        self.since = self.looked if self.since is None else self.since

    def time(self):
        return max(self.looked + self.offset, self.received + (0 if self.since is None else self.looked - self.since))

    def receive(self, time):
        if time > self.time() and "own_clock_only" not in MUTANTS:
            self.received, self.since = time, self.looked if "advances_early" in MUTANTS else None


class Sim:
    def __init__(self, seed):
        self.rnd = random.Random(seed)
        self.n = self.rnd.choice([2, 3, 3, 4, 5])
        self.r = self.rnd.randint(1, self.n)
        self.t, self.step, self.net, self.gone_at, self.failure = END - 2 * DRIFT, 0, [], None, None
        self.replicas = [Replica(self, self.rnd.randint(-DRIFT // 2, DRIFT // 2)) for _ in range(self.n)]

    def read(self, by, begun, is_busy, retries=0):
        if retries > 1:
            self.failure = "a read has retried %d times" % retries
        noted, answers = by.time(), [by.holds]
        asked = max(self.r, 1 if "single_replica" in MUTANTS else self.n // 2 + 1)

        def decide():
            has_expired = noted < by.time() if is_busy else noted < END <= by.time()
            may_retry = retries == 0 or "retries_without_bound" in MUTANTS
            if has_expired and may_retry and not MUTANTS & {"no_retry", "decides_late"}:
                return self.read(by, begun, is_busy, retries + 1)
            if is_busy:
                return
            time = by.time() if "decides_late" in MUTANTS else noted
            if time >= END or not any(answers):
                self.gone_at = self.gone_at or self.step
            elif self.gone_at is not None and self.gone_at < begun:
                self.failure = "a read begun at step %d found a key reported expired at step %d" % (begun, self.gone_at)

        def answer(held, time):
            by.receive(time)
            answers.append(held)
            if len(answers) == asked:
                decide()

        def ask(other):
            if "request_without_time" not in MUTANTS:
                other.receive(noted)
            self.net.append(lambda held=other.holds, time=other.time(): answer(held, time))

        if asked == 1:
            return decide()
        for other in self.replicas:
            if other is not by:
                self.net.append(lambda other=other: ask(other))

    def run(self):
        while self.t < END + 3 * DRIFT and not self.failure:
            x, self.step = self.rnd.random(), self.step + 1
            if x < 0.3:
                self.t += 1
                for replica in self.replicas:
                    if self.rnd.random() < 0.5:
                        replica.look()
                    replica.holds = replica.holds and self.t + replica.offset < END + DRIFT
                if max(replica.time() for replica in self.replicas) > self.t + max(
                    replica.offset for replica in self.replicas
                ):
                    self.failure = "a replica is ahead of every wall clock"
            elif x < 0.45:
                self.read(self.rnd.choice(self.replicas), self.step, is_busy=self.step % 8 == 0)
            elif self.net and self.rnd.random() < 0.95:
                self.net.pop(self.rnd.randrange(len(self.net)))()
            elif self.net:
                self.net.pop(self.rnd.randrange(len(self.net)))  # the message is lost
        return self.failure


if __name__ == "__main__":
    raise SystemExit(seeds.main(lambda seed: Sim(seed).run(), MUTANTS, CAUGHT_BY))
