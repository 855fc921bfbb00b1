"""The interface of the optional workloads, and three of them: a job queue, a cache and hot keys.

A script selects them with `workload`, by their names in workload.py.
"""

import collections
import hashlib
import math
from typing import Any

from chaos.client import OK, UNCERTAIN
from chaos.collection_load import BLOCK_S, CollectionClient
from chaos.finding import Finding, Problem
from chaos.records import Counter, Sequence


class Workload:
    """A set of clients with their checks."""

    clients: list[Any] | tuple[()] = ()
    finding = None  # The Finding about the workload's data.
    recovery = None  # The Finding that gets the aftereffects() which do not end.
    needs_transactions = True  # In the database of the tool's other keys.
    may_get_errors = False  # Even at a node without a fault.
    options = {}  # Those that the nodes need.
    database_numbers: tuple[int, ...] = ()  # The further databases that have its keys.

    def prepare(self, write):
        """Pass the first data to write(commands), which may repeat them. The clients have not started."""

    def on_healed(self, chaos):
        """Examine the cluster, which has just become healthy after a `heal`. The clients are running."""

    def aftereffects(self, members, since):
        """Describe what is still wrong at the nodes `members`, which have had no fault from the time `since` on."""
        return ()

    def audit_run(self, chaos, is_timed):
        """Return further findings about the nodes, after the clients have stopped. See Audit for `is_timed`."""
        return []

    def certain_keys(self):
        """Return the keys whose replicas must converge before audit() reads them."""
        return []

    def audit(self, call):
        """Check the data of the healed cluster. call(commands) sends a list of commands, and returns their replies.

        Delete the workload's large collections, so that no page may remain."""


# --- a job queue

ADD_JOB = """
redis.call('HSET', KEYS[1], ARGV[1], ARGV[2])
return redis.call('LPUSH', KEYS[2], ARGV[1])
"""
FINISH_JOB = """
if redis.call('LREM', KEYS[2], 1, ARGV[1]) == 0 then return false end
local payload = redis.call('HGET', KEYS[1], ARGV[1])
redis.call('HDEL', KEYS[1], ARGV[1])
redis.call('RPUSH', KEYS[3], ARGV[1])
return payload
"""
PAYLOAD_BYTES = 300


def content(name, size):
    """Return `size` bytes that depend only on `name`, and that cannot be compressed."""
    return hashlib.shake_128(name.encode()).digest(size)


class JobProducer(CollectionClient):
    def step(self):
        jobs, job = self.records, next(self.elements)
        payload = content(job, PAYLOAD_BYTES)
        jobs.added[job], _, _ = self.send(("EVAL", ADD_JOB, 2, jobs.payloads, jobs.waiting, job, payload))


class JobWorker(CollectionClient):
    """Takes a job and finishes it. After an error, the job may stay in the list of active jobs."""

    def step(self):
        jobs = self.records
        outcome, (job,), taken = self.send(("BLMOVE", jobs.waiting, jobs.active, "RIGHT", "LEFT", BLOCK_S))
        if outcome != OK or job is None:
            return
        job = job.decode()
        outcome, (payload,), invoked = self.send(("EVAL", FINISH_JOB, 3, jobs.payloads, jobs.active, jobs.done, job))
        if outcome == OK:
            jobs.finished.append(job)
            if payload != content(job, PAYLOAD_BYTES):
                jobs.finding.object(f"job {job} was taken, but is not active with its payload", taken, invoked)


def check_jobs(added, finished, unfinished, done, finding):
    """Each job must be in exactly one list, and a finished one in `done`. `added` is {job: outcome of its addition}."""
    finding.looked += len(finished)
    stored = collections.Counter(unfinished + done)
    for job in added.keys() | stored.keys():
        allowed = {OK: (1,), UNCERTAIN: (0, 1)}.get(added.get(job), (0,))
        if stored[job] not in allowed:
            finding.object(f"job {job} is stored {stored[job]} times, and its addition was {added.get(job)}")
    for job in collections.Counter(finished) - collections.Counter(done):
        finding.object(f"job {job} was finished more often than the list of finished jobs says")


class Jobs(Workload):
    """Scripts and blocking moves take each job through three lists, as the usual job queues for Redis do."""

    def __init__(self, load, numbers):
        self.keys = [f"{load.prefix}jobs:{name}" for name in ("payloads", "waiting", "active", "done")]
        self.payloads, self.waiting, self.active, self.done = self.keys
        self.added = {}
        self.finished = []
        self.finding = Finding("no job was lost or finished twice")
        self.clients = [role(load, self, next(numbers)) for role in (JobProducer, JobWorker, JobWorker, JobWorker)]

    def audit(self, call):
        lists = call([("LRANGE", key, 0, -1) for key in (self.waiting, self.active, self.done)])
        waiting, active, done = ([job.decode() for job in jobs] for jobs in lists)
        check_jobs(self.added, self.finished, waiting + active, done, self.finding)
        call([("DEL", *self.keys)])


# --- a cache

COLD_KEYS = 10_000  # They are written once, so only replication keeps them alive.
COLD_BYTES = 500
ENTRY_SIZES = [2 << 20, 256 << 10, 64 << 10] + [2000] * 47  # The entries of one client.
ENTRY_TTL_S = 30 * 365 * 86400  # No `clock` step can make an entry expire.
SHORT_TTL_MS = 2000


class Entry(Sequence):
    """A key with one writer. Its value begins with an increasing number, which determines the rest."""

    def __init__(self, prefix, name, size):
        super().__init__(prefix, name)
        self.size = size

    def value(self, number):
        return b"%d " % number + content(f"{self.key} {number}", self.size)

    def problem_with(self, value, newest=math.inf):
        """Return a Problem if the writer must not read `value`, which is None for a missing key.

        `newest` is the number of the last write that was sent before the read."""
        number = 0
        if value is not None:
            digits = value[:20].partition(b" ")[0]
            if not digits.isdigit() or value != self.value(int(digits)):
                return Problem(f"holds {len(value)} bytes that were never written to it")
            number = int(digits)
        if number > newest:
            return Problem(f"shows {number}, which was sent after the read", self.sent_at(number))
        return self.problem(number, self.acknowledged, "an acknowledged write is not read")


class CacheClient(CollectionClient):
    def __init__(self, load, records, number):
        super().__init__(load, records, number)
        self.entries = [Entry(records.prefix, f"{number}:{index}", size) for index, size in enumerate(ENTRY_SIZES)]

    def step(self):
        cache, dice = self.records, self.random.random()
        entry = self.random.choice(self.entries)
        if dice < 0.25:
            number = entry.begin()
            outcome, _, _ = self.send(("SET", entry.key, entry.value(number), "EX", ENTRY_TTL_S))
            entry.end(number, outcome, self.session.span())
        elif dice < 0.35:  # These keys keep the expiry of keys busy.
            self.send(("SET", f"{cache.prefix}short:{next(self.elements)}", 1, "PX", SHORT_TTL_MS))
        else:
            entry = entry if dice < 0.65 else self.random.choice(cache.cold)
            outcome, (value,), invoked = self.send(("GET", entry.key))
            if outcome == OK:
                judge(cache.finding, entry.key, entry.problem_with(value), invoked)


def judge(finding, key, problem, invoked=None):
    finding.looked += 1
    if problem is not None:
        finding.object(problem.about(key, invoked))


class Cache(Workload):
    """Values of up to 2 MB with TTLs are overwritten and read, beside many that are only read."""

    def __init__(self, load, numbers):
        self.prefix = f"{load.prefix}cache:"
        self.cold = [Entry(self.prefix, f"cold:{index}", COLD_BYTES) for index in range(COLD_KEYS)]
        self.finding = Finding("the cache returned every byte of its latest values")
        self.clients = [CacheClient(load, self, next(numbers)) for _ in range(2)]

    def prepare(self, write):
        write([("SET", entry.key, entry.value(entry.begin())) for entry in self.cold])
        for entry in self.cold:
            entry.end(entry.sent, OK, (None, None))

    def audit(self, call):
        written = [entry for client in self.clients for entry in client.entries]
        entries = self.cold + written
        for entry, value in zip(entries, call([("GET", entry.key) for entry in entries])):
            judge(self.finding, entry.key, entry.problem_with(value))
        call([("DEL", entry.key) for entry in written])


# --- hot keys


class HotClient(CollectionClient):
    """Uses the hot counter or reads the hot value, without a pause."""

    pace_s = 0

    def step(self):
        if self.random.random() < 0.5:
            self.read_value()
        else:
            self.use_counter(amount=self.random.randrange(2))

    def read_value(self):
        hot = self.records
        floor = hot.value.acknowledged
        outcome, (reply,), invoked = self.send(("GET", hot.value.key))
        if outcome == OK:
            hot.judge_value(reply, floor, invoked)

    def use_counter(self, amount):
        counter = self.records.counter
        least = counter.begin(amount) + amount
        outcome, (reply,), invoked = self.send(("INCR" if amount else "GET", counter.key))
        if outcome == OK:
            judge(self.records.finding, counter.key, counter.problem(int(reply or 0), least), invoked)
        counter.end(amount, outcome, self.session.span())


class HotWriter(CollectionClient):
    """Overwrites the hot value without a pause, so that its replicas rarely agree."""

    pace_s = 0

    def step(self):
        value = self.records.value
        number = value.begin()
        outcome, _, _ = self.send(("SET", value.key, number))
        value.end(number, outcome, self.session.span())


class HotKeys(Workload):
    """One counter and one value, each of which nearly always has a write in flight."""

    def __init__(self, load, numbers):
        self.counter = Counter(f"{load.prefix}hot:counter")
        self.value = Sequence(f"{load.prefix}hot:", "value")
        self.finding = Finding("the hot keys showed every acknowledged write")
        self.clients = [role(load, self, next(numbers)) for role in [HotWriter] + [HotClient] * 6]

    def judge_value(self, reply, floor, invoked=None):
        problem = self.value.problem(int(reply or 0), floor, "an acknowledged write is not read")
        judge(self.finding, self.value.key, problem, invoked)

    def audit(self, call):
        total, value = call([("GET", self.counter.key), ("GET", self.value.key)])
        judge(self.finding, self.counter.key, self.counter.problem(int(total or 0), self.counter.acknowledged))
        self.judge_value(value, self.value.acknowledged)
