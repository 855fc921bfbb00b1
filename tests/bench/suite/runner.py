"""Starts and loads the systems, measures the cases, and reports the progress.

A system starts when the first case needs it and stops after the last one. Each data set is loaded
once. The CPU time of a round is that of all server processes until they are idle again, so it
includes the flushes and compactions that the round has triggered. With a fixed number of writes,
work that a system puts off counts toward the next round, and the last round waits for it.
"""

import base64
import collections
import contextlib
import json
import os
import random
import signal
import statistics
import subprocess
import sys
import time

from chaos.support.checks import check, check_equal
from chaos.support.processes import END_WITH_PARENT, stop
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.apps.apps import measure_rate
from tests.apps.programs import HERE as APPS_HOME, Installation
from tests.bench.suite.sections import ABSENT, BASELINE, KVROCKS, RINGFORT, SORTED_SET
from tests.bench.systems import (
    Kvrocks,
    Redis,
    Ringfort,
    cold_files,
    cpu_seconds,
    io_bytes,
    stored_bytes,
    wait_quiet,
)

SETTLE_FACTOR = 10  # A system may take this many times the length of a round to become idle.
BACKLOG_POLLS, BACKLOG_PERIOD_S = 120, 0.5  # Each poll costs the servers CPU time.
LOAD_KEYS_PER_S = 50000  # The assumed rate, until a program has loaded that many keys.
MSET_KEYS, MSET_BYTES, ZADD_MEMBERS = 1000, 1 << 20, 50000  # The limits of one command of a load.
SAMPLE_S = 0.25  # The period of StoreWatch.
CYCLE_S_MAX = 20000  # The deadline of a round by work. It only detects a hang.
CYCLE_S, OVERHEAD_S = 60, 0.2  # For the first estimate of the remaining time.


class Progress:
    """Estimates the remaining time from the rounds and the keys that are left."""

    def __init__(self, cases, given):
        self.rounds_count = given.rounds * len(cases)
        self.rounds_left = {case: given.rounds for case in cases}
        # The duration of a round. The guess is replaced when the case has had its first one.
        self.round_s = {
            case: CYCLE_S if case.is_by_work else given.seconds * case.length + OVERHEAD_S for case in cases
        }
        sizes = collections.Counter()
        for case in cases:
            key = case.instance, case.dataset.prefix
            sizes[key] = max(sizes[key], 0 if case.dataset.is_absent else case.dataset.keys)
        self.keys_left = collections.Counter()
        for (instance, _), count in sizes.items():
            self.keys_left[instance.program] += count
        self.keys_per_s = collections.defaultdict(lambda: LOAD_KEYS_PER_S)

    def report(self, text):
        left = sum(count * self.round_s[case] for case, count in self.rounds_left.items()) + sum(
            count / self.keys_per_s[name] for name, count in self.keys_left.items()
        )
        eta = f"{max(left, 0):.0f} s" if left < 100 else f"{left / 60:.1f} min"
        done = self.rounds_count - sum(self.rounds_left.values())
        print(f"[{done}/{self.rounds_count}, about {eta} left] {text}", file=sys.stderr, flush=True)

    def add_round(self, case, taken_s):
        self.rounds_left[case] -= 1
        self.round_s[case] = taken_s

    def add_keys(self, program, count, taken_s):
        self.keys_left[program] -= count
        if count >= LOAD_KEYS_PER_S:
            self.keys_per_s[program] = count / taken_s


class StoreWatch:
    """Counts the flushes and compactions of each Ringfort node from the number of its level-0 files.

    A node updates that number once a second, so the flushes just before a compaction are missed."""

    def __init__(self, system):
        self.system = system
        self.files = system.figure("storage_level0_files")
        self.flushes, self.compactions = [0] * len(self.files), [0] * len(self.files)

    def sample(self):
        before, self.files = self.files, self.system.figure("storage_level0_files")
        for node, (old, new) in enumerate(zip(before, self.files)):
            self.flushes[node] += max(new - old, 0)
            self.compactions[node] += new < old

    def has_cycle(self):
        return min(self.compactions) > 0 and min(self.flushes) > 0


def load_with_mset(system, dataset, first):
    """Load strings in large commands. Kvrocks syncs each command, even those of a pipeline.

    The order is random, as that of Ringfort's hashed keys is. Ascending keys would spare Kvrocks its compactions."""
    numbers = list(range(first, dataset.keys))
    random.Random(first).shuffle(numbers)
    step = max(1, min(MSET_KEYS, MSET_BYTES // dataset.value_size))
    with Connection(system.ports[0], 120) as connection:
        for begin in range(0, len(numbers), step):
            words = [
                word
                for number in numbers[begin : begin + step]
                for word in (
                    f"{dataset.prefix}{number:012}",
                    base64.b64encode(os.urandom(dataset.value_size))[: dataset.value_size],
                )
            ]
            check_equal(connection.call("MSET", *words), "OK", "reply to MSET")


def load_sorted_set(system, dataset, first):
    """Add members with random scores, which are the same for every system."""
    score = random.Random(first).randrange
    with Connection(system.ports[0], 120) as connection:
        for begin in range(first, dataset.keys, ZADD_MEMBERS):
            numbers = range(begin, min(begin + ZADD_MEMBERS, dataset.keys))
            words = [word for number in numbers for word in (score(dataset.keys), f"{number:012}")]
            wait_until(
                lambda words=words: isinstance(connection.call("ZADD", SORTED_SET, *words), int), "ZADD succeeds", 120
            )
        check_equal(connection.call("ZCARD", SORTED_SET), dataset.keys, "members")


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
        self.unfinished = {}  # The CPU time and I/O at the end of a round that has left a backlog, by instance.
        self.capacity = {}  # Closed-loop requests per second, by instance and workload.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.systems:
            try:
                self.systems.popitem()[1].close()
            finally:
                self.__exit__()

    def bench_command(self, case, *arguments):
        """Return the command line of `ringfort bench` on the data set of a case."""
        dataset = case.dataset
        command = [
            self.given.ringfort,
            "bench",
            "-p",
            self.systems[case.instance].ports[0],
            "--timeout",
            120,
            "--connections",
            dataset.connections,
            "--prefix",
            dataset.prefix,
            "--keys",
            dataset.keys,
            "--value-size",
            dataset.value_size,
            *arguments,
        ]
        return END_WITH_PARENT + [str(word) for word in command]

    def start(self, case):
        """Start the system of a case, unless it runs. Its first case sets the size of its cache."""
        instance = case.instance
        if instance in self.systems:
            return
        if instance.program in (RINGFORT, BASELINE):
            options = {"cache-bytes": case.cache_bytes} if case.cache_bytes else {}
            binary = self.given.ringfort if instance.program == RINGFORT else self.given.baseline
            self.systems[instance] = Ringfort(binary, options, instance.nodes)
        elif instance.program == KVROCKS:
            self.systems[instance] = Kvrocks(instance.nodes, case.cache_bytes)
        else:
            self.systems[instance] = Redis(instance.program, instance.nodes)

    def wait_for_backlog(self, system):
        for _ in range(BACKLOG_POLLS):
            if not system.has_backlog():
                return
            time.sleep(BACKLOG_PERIOD_S)
        self.progress.report("warning: the system has not finished its work, so its figures are too low")

    def load(self, case):
        """Create the keys of a case's data set that its system lacks."""
        instance, dataset = case.instance, case.dataset
        system, first = self.systems[instance], self.loaded[instance, dataset.prefix]
        if first >= dataset.keys or dataset.is_absent:
            return
        count, begin, io_before = dataset.keys - first, time.monotonic(), io_bytes(system)
        self.progress.report(f"loading {count:,} keys with the prefix {dataset.prefix} into {instance.program}")
        if isinstance(system, Kvrocks):
            load_with_mset(system, dataset, first)
        else:
            command = self.bench_command(
                case,
                "--preload-from",
                first,
                "--requests",
                0,
                *(["--quiet"] if count < 10 * LOAD_KEYS_PER_S else []),
            )
            check_equal(
                subprocess.run(command, stdout=subprocess.DEVNULL, check=False).returncode,
                0,
                "exit status of the preload",
            )
        taken_s = time.monotonic() - begin
        if isinstance(system, Kvrocks):
            self.wait_for_backlog(system)
        wait_quiet(system, SETTLE_FACTOR * taken_s)
        written = (io_bytes(system) - io_before)["write_bytes"]
        self.loads[instance, dataset.prefix] = {
            "keys_per_s": round(count / taken_s),
            "written": round(written / count / len(system.pids())),
        }
        self.loaded[instance, dataset.prefix] = dataset.keys
        self.progress.add_keys(instance.program, count, time.monotonic() - begin)

    def run_bench(self, case, arguments, watch):
        """Run `ringfort bench` for one round. Return the number of requests, and the client's figures."""
        seconds = CYCLE_S_MAX if case.is_by_work else self.given.seconds * case.length
        end = ("--requests", case.requests) if case.requests else ("--duration", f"{seconds:.3f}")
        command = self.bench_command(case, "--json", "--quiet", *end, *arguments)
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
            try:
                while watch and client.poll() is None and not (case.is_by_work and watch.has_cycle()):
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        client.wait(SAMPLE_S)
                    watch.sample()
                if case.is_by_work:
                    check(watch.has_cycle(), f"{case.workload} ended before each node had finished a compaction")
                    client.send_signal(signal.SIGINT)
                output = client.communicate()[0]
            finally:
                stop(client)
        check(output, "ringfort bench printed no results")
        result = json.loads(output)
        check_equal(
            result["misses"],
            result["requests"] if case.workload.startswith(ABSENT) else 0,
            f"keys that {case.instance.program} lacks",
        )
        if result["failed"]:
            self.progress.report(f"errors: {result['errors']}")
        return result["requests"], {
            "rate": result["requests_per_second"],
            "failed": result["failed"],
            **{name: result["latency_ms"]["all"][name] for name in ("p50", "p99", "p99.9")},
        }

    def run_application(self, case):
        """Run the jobs of one round. Return the same as run_bench."""
        (script, jobs, queue), installation = case.arguments, Installation(self.given.apps)
        command = ["env", f"QUEUE={queue}", *installation.command(APPS_HOME / "cases" / script)]
        rate = measure_rate(command, installation.new_log(script), self.systems[case.instance].ports, jobs)
        return jobs, {"rate": rate, "failed": 0}

    def run_client(self, case, watch):
        if case.client != "bench":
            return self.run_application(case)
        rate = ["--rate", max(1, round(case.load * self.capacity[case.instance, case.workload]))] if case.load else []
        return self.run_bench(case, [*case.arguments, *rate], watch)

    def measure(self, case):
        """Run one round of a case and return its figures."""
        system = self.systems[case.instance]
        is_ringfort = isinstance(system, Ringfort)
        watch = StoreWatch(system) if is_ringfort and case.writes else None

        def records_read():
            return sum(system.figure("records_read")) if is_ringfort else 0

        records_before, begin = records_read(), time.monotonic()
        cpu_before, io_before = self.unfinished.pop(case.instance, None) or (cpu_seconds(system), io_bytes(system))
        with cold_files(system) if case.cold else contextlib.nullcontext():
            requests, figures = self.run_client(case, watch)
        if case.requests and self.progress.rounds_left[case] == 1:
            self.wait_for_backlog(system)
        wait_quiet(system, SETTLE_FACTOR * (time.monotonic() - begin))
        cpu_us, io, divisor = (cpu_seconds(system) - cpu_before) * 1e6, io_bytes(system) - io_before, max(1, requests)
        if case.requests and system.has_backlog():
            self.unfinished[case.instance] = cpu_seconds(system), io_bytes(system)
        figures = {
            "cpu_us": round(cpu_us / divisor, 2),
            "lookups": round((records_read() - records_before) / divisor, 2),
            "file_bytes": round(io["rchar"] / divisor),
            "disk_bytes": round(io["read_bytes"] / divisor),
            "written": round(io["write_bytes"] / divisor / len(system.pids())),
            "stored": stored_bytes(system) // len(system.pids()),
            "requests": requests,
            **figures,
            **({"flushes": min(watch.flushes), "compactions": min(watch.compactions)} if watch else {}),
        }
        self.progress.add_round(case, time.monotonic() - begin)
        self.progress.report(
            f"{case.instance.program} {case.workload}{'' if case.x is None else f' at {case.x}'}: "
            f"{figures['cpu_us']:,.1f} us, {figures['rate']:,.1f}/s"
            + (", {flushes} flushes, {compactions} compactions".format(**figures) if watch else "")
        )
        return figures

    def align(self, batch):
        """Write until the systems of a batch have just finished a compaction, where a round by work begins."""
        for case in {case.instance: case for case in reversed(batch) if case.is_by_work}.values():
            system = self.systems[case.instance]
            self.progress.report("writing until the next compaction")
            self.run_bench(
                case,
                case.arguments,
                StoreWatch(system),
            )
            wait_quiet(system)

    def run_batch(self, batch):
        """Measure every case of a batch in each round. Return one row of the results per case."""
        for case in batch:
            self.start(case)
            self.load(case)
        self.align(batch)
        rounds = {case: [] for case in batch}
        for _ in range(self.given.rounds):
            for case in batch:
                rounds[case].append(self.measure(case))
        rows = []
        for case in batch:
            system = self.systems[case.instance]
            rows.append(
                {
                    "system": case.instance.program,
                    "version": system.version,
                    "workload": case.workload,
                    "x": case.x,
                    "keys": case.dataset.keys,
                    "rounds": rounds[case],
                    "load": self.loads.get((case.instance, case.dataset.prefix)),
                    **({"cache_bytes": system.cache_bytes()} if isinstance(system, Ringfort) else {}),
                }
            )
            if not case.load:
                self.capacity[case.instance, case.workload] = statistics.median(
                    figures["rate"] for figures in rounds[case]
                )
            self.uses_left[case.instance] -= 1
            if self.uses_left[case.instance] == 0:
                self.systems.pop(case.instance).close()
        return rows
