"""Starts and loads the systems, measures cases with `ringfort bench`, and reports the progress.

A system starts when the first case needs it and stops after the last one. Each data set is loaded
once. The CPU time of a round is that of all server processes until they are idle again, so it
includes the flushes and compactions that the round has triggered.
"""

import base64
import collections
import contextlib
import json
import os
import statistics
import subprocess
import sys
import time

from cluster import END_WITH_PARENT, Connection, check, check_equal
from systems import Kvrocks, Redis, Ringfort, cold_files, cpu_seconds, io_bytes, wait_quiet

from .sections import CONNECTIONS, KVROCKS, RINGFORT

SETTLE_FACTOR = 10  # A system may take this many times the length of a round to become idle.
LOAD_KEYS_PER_S = 50000  # The assumed rate, until a program has loaded that many keys.
MSET_KEYS = 1000


class Progress:
    """Estimates the remaining time from the rounds and the keys that are left."""

    def __init__(self, cases, given):
        self.rounds_count = given.rounds * len(cases)
        self.rounds_done = 0
        self.seconds_left = given.rounds * given.seconds * sum(case.length for case in cases)
        self.overhead_s = 0  # The time that the finished rounds took beyond their planned length.
        sizes = collections.Counter()
        for case in cases:
            key = case.instance, case.dataset.prefix
            sizes[key] = max(sizes[key], case.dataset.keys)
        self.keys_left = collections.Counter()
        for (instance, _), count in sizes.items():
            self.keys_left[instance.program] += count
        self.keys_per_s = collections.defaultdict(lambda: LOAD_KEYS_PER_S)

    def report(self, text):
        left = (self.seconds_left + sum(count / self.keys_per_s[name] for name, count in self.keys_left.items()) +
                (self.rounds_count - self.rounds_done) * self.overhead_s / max(1, self.rounds_done))
        eta = f"{max(left, 0):.0f} s" if left < 100 else f"{left / 60:.0f} min"
        print(f"[{self.rounds_done}/{self.rounds_count}, about {eta} left] {text}", file=sys.stderr, flush=True)

    def add_round(self, planned_s, taken_s):
        self.rounds_done += 1
        self.seconds_left -= planned_s
        self.overhead_s += taken_s - planned_s

    def add_keys(self, program, count, taken_s):
        self.keys_left[program] -= count
        if count >= LOAD_KEYS_PER_S:
            self.keys_per_s[program] = count / taken_s


def load_with_mset(system, dataset, first):
    """Load strings in large commands. Kvrocks syncs each command, even those of a pipeline."""
    with Connection(system.ports[0], 120) as connection:
        for begin in range(first, dataset.keys, MSET_KEYS):
            words = [word for number in range(begin, min(begin + MSET_KEYS, dataset.keys)) for word in
                     (f"{dataset.prefix}{number:012}", base64.b64encode(os.urandom(dataset.value_size))[:dataset.value_size])]
            check_equal(connection.call("MSET", *words), "OK", "reply to MSET")


class Runner:
    """Runs the batches in `batches`, in that order. A context manager that stops all systems."""

    def __init__(self, batches, given):
        self.given = given
        cases = [case for batch in batches for case in batch]
        self.progress = Progress(cases, given)
        self.uses_left = collections.Counter(case.instance for case in cases)
        self.systems = {}  # By instance.
        self.loaded = collections.Counter()  # The number of keys, by instance and prefix.
        self.loads = {}  # The figures of the last load, by instance and prefix.
        self.capacity = {}  # Closed-loop requests per second, by instance and workload.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.systems:
            try:
                self.systems.popitem()[1].close()
            finally:
                self.__exit__()

    def bench(self, case, *arguments):
        """Run `ringfort bench` on the data set of a case, and return the finished process."""
        dataset = case.dataset
        command = [self.given.ringfort, "bench", "-p", self.systems[case.instance].ports[0], "--timeout", 120,
                   "--connections", CONNECTIONS, "--prefix", dataset.prefix, "--keys", dataset.keys,
                   "--value-size", dataset.value_size, *arguments]
        return subprocess.run(END_WITH_PARENT + [str(word) for word in command], stdout=subprocess.PIPE,
                              text=True, check=False)

    def start(self, case):
        """Start the system of a case, unless it runs. Its first case sets the size of its cache."""
        instance = case.instance
        options = {"cache-bytes": case.cache_bytes} if case.cache_bytes else {}
        if instance.program != RINGFORT:
            if instance not in self.systems:
                self.systems[instance] = (Kvrocks(instance.nodes, case.cache_bytes) if instance.program == KVROCKS
                                          else Redis(instance.program))
        elif instance not in self.systems:
            self.systems[instance] = Ringfort(self.given.ringfort, options, instance.nodes)

    def load(self, case):
        """Create the keys of a case's data set that its system lacks."""
        instance, dataset = case.instance, case.dataset
        system, first = self.systems[instance], self.loaded[instance, dataset.prefix]
        if first >= dataset.keys:
            return
        count, begin, io_before = dataset.keys - first, time.monotonic(), io_bytes(system)
        self.progress.report(f"loading {count:,} keys with the prefix {dataset.prefix} into {instance.program}")
        if isinstance(system, Kvrocks):
            load_with_mset(system, dataset, first)
        else:
            loader = self.bench(case, "--preload-from", first, "--requests", 0,
                                *(["--command", dataset.command] if dataset.command else []),
                                *(["--quiet"] if count < 10 * LOAD_KEYS_PER_S else []))
            check_equal(loader.returncode, 0, "exit status of the preload")
        taken_s = time.monotonic() - begin
        wait_quiet(system, SETTLE_FACTOR * taken_s)
        written = (io_bytes(system) - io_before)["write_bytes"]
        self.loads[instance, dataset.prefix] = {"keys_per_s": round(count / taken_s),
                                                "written": round(written / count / min(len(system.pids()), 3))}
        self.loaded[instance, dataset.prefix] = dataset.keys
        self.progress.add_keys(instance.program, count, time.monotonic() - begin)

    def measure(self, case):
        """Run one round of a case and return its figures."""
        system, seconds = self.systems[case.instance], self.given.seconds * case.length
        rate = ["--rate", max(1, round(case.load * self.capacity[case.instance, case.workload]))] if case.load else []
        records_read = system.records_read if isinstance(system, Ringfort) else lambda: 0
        records_before, io_before = records_read(), io_bytes(system)
        begin, cpu_before = time.monotonic(), cpu_seconds(system)
        with cold_files(system) if case.cold else contextlib.nullcontext():
            output = self.bench(case, "--json", "--quiet", "--duration", f"{seconds:.3f}", *case.arguments, *rate).stdout
        check(output, "ringfort bench printed no results")
        wait_quiet(system, SETTLE_FACTOR * seconds)
        result = json.loads(output)
        check_equal(result["misses"], 0, f"keys that {case.instance.program} lacks")
        requests, io = max(1, result["requests"]), io_bytes(system) - io_before
        figures = {"cpu_us": round((cpu_seconds(system) - cpu_before) * 1e6 / requests, 2),
                   "lookups": round((records_read() - records_before) / requests, 2),
                   "file_bytes": round(io["rchar"] / requests), "disk_bytes": round(io["read_bytes"] / requests),
                   "rate": result["requests_per_second"], "failed": result["failed"],
                   **{name: result["latency_ms"]["all"][name] for name in ("p50", "p99", "p99.9")}}
        self.progress.add_round(seconds, time.monotonic() - begin)
        self.progress.report(f"{case.instance.program} {case.workload}{'' if case.x is None else f' at {case.x}'}: "
                             f"{figures['cpu_us']:.1f} us, {figures['rate']:,.0f}/s, p99 {figures['p99']:.2f} ms"
                             + (f", errors: {result['errors']}" if result["failed"] else ""))
        return figures

    def run_batch(self, batch):
        """Measure every case of a batch in each round. Return one row of the results per case."""
        for case in batch:
            self.start(case)
            self.load(case)
        rounds = {case: [] for case in batch}
        for _ in range(self.given.rounds):
            for case in batch:
                rounds[case].append(self.measure(case))
        rows = []
        for case in batch:
            system = self.systems[case.instance]
            rows.append({"system": case.instance.program, "version": system.version, "workload": case.workload,
                         "x": case.x, "keys": case.dataset.keys, "rounds": rounds[case],
                         "load": self.loads[case.instance, case.dataset.prefix],
                         **({"cache_bytes": system.cache_bytes()} if isinstance(system, Ringfort) else {})})
            if not case.load:
                self.capacity[case.instance, case.workload] = statistics.median(
                    figures["rate"] for figures in rounds[case])
            self.uses_left[case.instance] -= 1
            if self.uses_left[case.instance] == 0:
                self.systems.pop(case.instance).close()
        return rows
