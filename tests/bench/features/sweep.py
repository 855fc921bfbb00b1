"""Starts the systems, and measures the rows. The systems take turns in each row."""

import collections
import concurrent.futures
import contextlib
import dataclasses
import itertools
import shutil
import statistics
import sys
import time

from chaos.support.checks import Failed
from tests.bench.features import interfaces, rows
from tests.bench.features.clients import Clients, Target
from tests.bench.features.meter import Meter, measure_idle
from tests.bench.features.operations import SMALL_VALUE
from tests.bench.suite.sections import BASELINE, KVROCKS, REDIS, RINGFORT
from tests.bench.systems import Kvrocks, Redis, Ringfort, cold_files, cpu_seconds, wait_quiet
from tests.bench.usage import children_seconds

SCRUB_RATE = "4kb"  # The lowest. The reads of scrubbing would count as those of the requests.
COLLECTION_S = 5  # Ringfort begins to collect a tombstone within this time.
BACKLOG_S_MAX, BACKLOG_PERIOD_S = 60, 1  # Each poll of the page collector costs the nodes CPU time.
REDIS_SHARE = 0.3  # redis-server is fast, and needs less of --seconds.
DEARER = 1.1
# A row is dearer once it has been so in this many further pairs of runs, and is cleared once it has not in that many.
PAIRS_TO_ACCUSE, PAIRS_TO_CLEAR = 4, 2


@dataclasses.dataclass
class Sample:
    """One run of a row on one system."""

    operations: int
    elapsed_s: float
    foreground_s: float
    idle_s: float  # What has been subtracted from the foreground.
    logged_bytes: int
    entered: object = None  # The readings of the meter before the run was prepared,
    left: object = None  # and after its clients had gone.

    def cpu_us(self, compaction_s_per_byte):
        return 1e6 * max(1e-6, self.foreground_s + self.logged_bytes * compaction_s_per_byte) / self.operations


def is_confirmed(is_dearer_again):
    """Call is_dearer_again() until the answers accuse a row or clear it. Return whether they accuse it."""
    answers = collections.Counter()
    while answers[True] < PAIRS_TO_ACCUSE and answers[False] < PAIRS_TO_CLEAR:
        answers[is_dearer_again()] += 1
    return answers[True] == PAIRS_TO_ACCUSE


class Sweep:
    """`given` has the options of run.py. With `seconds` of 0, each client runs one operation, and nothing is waited for."""

    def __init__(self, selected, given):
        self.selected, self.given = selected, given
        self.targets, self.meters = {}, {}  # Of the running systems, by name.
        self.samples = collections.defaultdict(list)  # By row and name.
        self.dearer = set()  # The rows that cost more than in the baseline.
        self.results = []
        self.failed = {}  # The reason, by row.
        self.families, self.commands = {}, set()  # Those that Ringfort has, and those that it has got.
        self.began, self.done = time.monotonic(), 0

    def report(self, text):
        elapsed_s = time.monotonic() - self.began
        print(f"[{self.done}/{len(self.selected)}, {elapsed_s:.0f} s] {text}", file=sys.stderr, flush=True)

    # --- The systems.

    def start(self, stack, stage):
        cache = f"{max(1, self.given.elements * SMALL_VALUE // 10 >> 20)}mb" if stage is rows.UNCACHED else ""
        options = {
            "scrub-bytes-per-second": SCRUB_RATE,
            "request-timeout-ms": 60000,
            f"db.{interfaces.QUORUM_DATABASE}.consistency": "quorum",
            **({"cache-bytes": cache} if cache else {}),
        }
        starters = {RINGFORT: lambda: Ringfort(self.given.ringfort, options)}
        if self.given.baseline:
            starters[BASELINE] = lambda: Ringfort(self.given.baseline, options)
        if KVROCKS in self.given.peers and shutil.which(KVROCKS):
            starters[KVROCKS] = lambda: Kvrocks(cache_bytes=cache)
        if REDIS in self.given.peers:
            starters[REDIS] = lambda: Redis(REDIS)
        self.report(f"starting {', '.join(starters)}")
        self.targets, self.meters = {}, {}
        for name, starter in starters.items():
            system = stack.enter_context(contextlib.closing(starter()))
            self.targets[name] = Target(name, system, system.cluster[0] if isinstance(system, Ringfort) else None)
            self.meters[name] = Meter(system)
        self.families = rows.command_families(self.targets[RINGFORT].system.ports[0])

    def builds(self):
        return [target for target in self.targets.values() if target.is_ringfort]

    def enter(self, stage):
        if stage is rows.ROUTED:
            self.report("adding a node that stores nothing")
            for target in self.builds():
                target.enter_at(target.system.cluster.add_router())
        if stage is rows.UNCACHED:
            self.report("loading ten times the cache")
            for target in self.targets.values():
                target.load("string", SMALL_VALUE, self.given.elements)
            self.compact()
        if self.given.seconds:
            self.finish_compactions()
            measure_idle(list(self.meters.values()))

    def compact(self):
        """Move all data out of the write buffers, and do the compactions that the stores have put off."""
        self.report("compacting")
        for target in self.targets.values():
            target.system.compact()

    def finish_compactions(self):
        """Return the cost of compaction on each system, in seconds per logged byte."""
        for target in self.targets.values() if self.given.seconds else ():
            wait_quiet(target.system)
        return {name: meter.compaction_s_per_byte() for name, meter in self.meters.items()}

    # --- One run.

    def timed(self, target, action):
        """Return the Sample of a function that returns its number of operations."""
        meter = self.meters[target.name]
        reading = meter.settle if self.given.seconds else meter.reading
        logged_before = meter.logged_bytes()
        before, children_s = reading(), children_seconds()
        operations = action()
        elapsed_s = time.monotonic() - before.time_s
        after = reading()
        used_s = meter.used_s(before, after) + children_seconds() - children_s
        return Sample(operations, elapsed_s, used_s, meter.idle_s(before, after), meter.logged_bytes() - logged_before)

    def run_workload(self, target, row):
        workload = row.workload
        operation = workload.operation if target.is_ringfort else workload.on_peers or workload.operation

        def spent_s():
            return cpu_seconds(target.system) + time.thread_time()

        def repeat():
            """The limit is CPU time, so a busy machine does not shorten the run."""
            end_s = spent_s() + self.given.seconds * (REDIS_SHARE if target.name == REDIS else 1)
            operations = clients.run(operation, row.depth)
            while spent_s() < end_s:
                operations += clients.run(operation, row.depth)
            return operations

        with Clients(target, row.input, row.clients) as clients:
            clients.run(workload.prepare or (lambda _: []), names=set())
            clients.warm_up(operation)
            with cold_files(target.system) if row.stage is rows.UNCACHED else contextlib.nullcontext():
                sample = self.timed(target, repeat)
            clients.run(workload.finish or (lambda _: []), names=set())
        return sample

    def run_tool(self, target, row):
        """With several clients, one operation is the tool together with a request for every tenth key."""

        def beside_clients():
            with concurrent.futures.ThreadPoolExecutor(1) as pool:
                tool = pool.submit(action)
                for _ in range(0, row.input.keys // 10 if row.clients > 1 else 0, row.clients):
                    clients.run(row.workload.traffic)
                tool.result()
            return 1

        target.load("string", row.input.size, row.input.keys)
        with Clients(target, row.input, row.clients) as clients:
            clients.warm_up(row.workload.traffic)
            with row.workload.context(target, row.input) as action:
                return self.timed(target, beside_clients)

    def run_row(self, target, row):
        entered = self.meters[target.name].reading()
        try:
            sample = (self.run_tool if row.family == rows.TOOLS else self.run_workload)(target, row)
        except Failed as problem:
            raise Failed(f"{row.name}: {problem}") from problem
        return dataclasses.replace(sample, entered=entered, left=self.meters[target.name].reading())

    # --- Several runs.

    def run_batch(self, batch, targets):
        """Run the rows of one workload on some systems. Return {(row, name): Sample}."""
        samples = {(row, target.name): self.run_row(target, row) for row in batch for target in targets}
        if batch[0].workload.deletes and self.given.seconds:
            time.sleep(COLLECTION_S)  # No figure tells whether tombstones are waiting.
            for target in self.builds():
                self.add_collection(target, [samples[row, target.name] for row in batch])
        return samples

    def add_collection(self, target, samples):
        """Divide the work that Ringfort has done between and after some runs among them, by the bytes that they logged."""
        meter = self.meters[target.name]
        while target.system.has_backlog() and time.monotonic() - samples[-1].left.time_s < BACKLOG_S_MAX:
            time.sleep(BACKLOG_PERIOD_S)
        ends = [sample.entered for sample in samples[1:]] + [meter.settle()]
        later_s = max(0, sum(meter.used_s(sample.left, end) for sample, end in zip(samples, ends)))
        logged_bytes = max(1, sum(sample.logged_bytes for sample in samples))
        for sample in samples:
            sample.foreground_s += later_s * sample.logged_bytes / logged_bytes

    def measure(self, batch):
        for _ in range(self.given.rounds):
            for key, sample in self.run_batch(batch, self.targets.values()).items():
                self.samples[key].append(sample)
        for row in batch:
            self.done += 1
            costs = ", ".join(f"{name} {self.cpu_us(row, name, 0):,.0f}" for name in self.targets)
            self.report(f"{row.name}: {costs} µs without compaction")

    def cpu_us(self, row, name, compaction_s_per_byte):
        return statistics.median(sample.cpu_us(compaction_s_per_byte) for sample in self.samples[row, name])

    def compare_with_baseline(self, row, prices):
        """If a row seems dearer than in the baseline, replace its runs by further ones, in alternating order."""
        orders = itertools.cycle((self.builds()[::-1], self.builds()))

        def is_dearer_again():
            for key, sample in self.run_batch([row], next(orders)).items():
                self.samples[key].append(sample)
            own, other = (self.samples[row, name][-1].cpu_us(prices[name]) for name in (RINGFORT, BASELINE))
            return own > DEARER * other

        if self.cpu_us(row, RINGFORT, prices[RINGFORT]) > DEARER * self.cpu_us(row, BASELINE, prices[BASELINE]):
            self.report(f"measuring again: {row.name}")
            del self.samples[row, RINGFORT], self.samples[row, BASELINE]
            if is_confirmed(is_dearer_again):
                self.dearer.add(row)

    def attempt(self, action, batch):
        """A wrong reply removes the rows of its workload from the results, and the sweep continues."""
        try:
            action(batch)
        except Failed as problem:
            self.report(f"FAILED: {problem}")
            self.failed |= dict.fromkeys(batch, str(problem))

    def run_stage(self, stage, selected):
        self.enter(stage)
        for _, batch in itertools.groupby(selected, lambda row: (row.family, row.workload.name)):
            self.attempt(self.measure, list(batch))
        if self.given.baseline:
            prices = self.finish_compactions()
            for row in selected:
                if row not in self.failed:
                    self.attempt(lambda batch: self.compare_with_baseline(*batch, prices), [row])

    def result(self, row, name, price):
        samples = self.samples[row, name]
        operations = sum(sample.operations for sample in samples)
        logged_bytes = sum(sample.logged_bytes for sample in samples) / operations
        return {
            "workload": row.name,
            "system": name,
            "version": self.targets[name].system.version,
            "group": row.group,
            "cpu_us": round(self.cpu_us(row, name, price), 3),
            "compaction_us": round(1e6 * logged_bytes * price, 1),
            "idle_us": round(1e6 * sum(sample.idle_s for sample in samples) / operations, 1),
            "logged_bytes": round(logged_bytes),
            "rate": round(operations / sum(sample.elapsed_s for sample in samples), 1),
            "operations": operations,
            **({"note": row.note} if name == RINGFORT and row.note else {}),
            **({"is_dearer": True} if name == RINGFORT and row in self.dearer else {}),
        }

    def run(self):
        """Measure the rows. Yield the results so far whenever a set of systems has finished."""
        stages = [stage for stage in rows.STAGES if any(row.stage is stage for row in self.selected)]
        for _, sharing in itertools.groupby(stages, lambda stage: stage.systems):
            sharing = list(sharing)
            with contextlib.ExitStack() as stack:
                self.start(stack, sharing[0])
                for stage in sharing:
                    self.run_stage(stage, [row for row in self.selected if row.stage is stage])
                if self.given.seconds:
                    self.compact()
                prices = self.finish_compactions()
                self.commands |= self.targets[RINGFORT].commands
                self.results += [
                    self.result(row, name, price)
                    for row in self.selected
                    if row.stage in sharing and row not in self.failed
                    for name, price in prices.items()
                ]
            yield self.results
