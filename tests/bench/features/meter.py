"""Counts the CPU time of a system.

A row is too short to contain its own compactions, and it would be charged with those of others. So the threads of RocksDB
are counted apart, as the *background*. All their time is divided among the loads and rows by the bytes that each has put
into the write-ahead log. Of the *foreground*, which is all other threads, what the idle system uses is subtracted.
"""

import collections
import contextlib
import os
import statistics
import time

from chaos.support.resp import Connection
from tests.bench.features.clients import TIMEOUT_S
from tests.bench.systems import Kvrocks, Ringfort, cpu_seconds

IDLE_WINDOWS, IDLE_WINDOW_S = 5, 0.3
QUIET_WINDOW_S, QUIET_FRACTION = 0.01, 0.15  # The share of one core below which the foreground is quiet.
QUIET_S_MAX = 2

Reading = collections.namedtuple("Reading", "time_s foreground_s")


def read(path):
    with open(path, "rb", buffering=0) as file:
        return file.read(4096)


class Meter:
    def __init__(self, system):
        self.system = system
        self.is_foreground = {}  # By the directory of a thread.
        self.threads_s = {}  # The last known time of each foreground thread, which may have ended.
        self.idle_rate = 0  # CPU seconds per second.

    def foreground_threads(self, pids):
        for pid in pids:
            for thread in os.listdir(f"/proc/{pid}/task"):
                path = f"/proc/{pid}/task/{thread}"
                if path not in self.is_foreground:
                    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                        self.is_foreground[path] = not read(f"{path}/comm").startswith(b"rocksdb:")
                if self.is_foreground.get(path):
                    yield path

    def thread_files(self, name, pids):
        """Yield (thread, contents) for one file of each foreground thread."""
        for path in self.foreground_threads(pids):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                yield path, read(f"{path}/{name}")

    def reading(self):
        for path, text in self.thread_files("schedstat", self.system.pids()):
            self.threads_s[path] = int(text.split()[0]) / 1e9
        return Reading(time.monotonic(), sum(self.threads_s.values()))

    def idle_s(self, before, after):
        return self.idle_rate * (after.time_s - before.time_s)

    def used_s(self, before, after):
        """Return the foreground's time between two readings, beyond that of the idle system."""
        return after.foreground_s - before.foreground_s - self.idle_s(before, after)

    def settle(self):
        """Wait until the foreground has finished its work, as a replica that lags must. Return a reading."""
        last = first = self.reading()
        while True:
            time.sleep(QUIET_WINDOW_S)  # This sleep is the measurement window.
            before, last = last, self.reading()
            is_quiet = self.used_s(before, last) < QUIET_FRACTION * QUIET_WINDOW_S
            if (is_quiet and not self.is_waiting()) or last.time_s - first.time_s > QUIET_S_MAX:
                return last

    def is_waiting(self):
        """Return whether a foreground thread waits for a core or for the disk."""
        return any(text.rpartition(b") ")[2][:1] in b"RD" for _, text in self.thread_files("stat", self.system.pids()))

    def logged_bytes(self):
        """Return the bytes that one replica has written to its write-ahead log. redis-server does not compact."""
        if isinstance(self.system, Ringfort):
            with Connection(self.system.ports[0], TIMEOUT_S) as connection:
                return int(connection.info()["storage_commit_bytes"])
        if isinstance(self.system, Kvrocks):  # A replica has no clients, so it writes nothing else.
            return sum(int(text.split()[3]) for _, text in self.thread_files("io", self.system.pids()[1:2]))
        return 0

    def compaction_s_per_byte(self):
        """Return the background's time since the start of the system, for each byte that has been logged."""
        logged = self.logged_bytes()
        foreground_s = self.reading().foreground_s
        return max(0, cpu_seconds(self.system) - foreground_s) / logged if logged else 0


def measure_idle(meters):
    """Find out what each system uses without clients."""
    rates = [[] for _ in meters]
    for _ in range(IDLE_WINDOWS):
        readings = [meter.reading() for meter in meters]
        time.sleep(IDLE_WINDOW_S)  # This sleep is the measurement window.
        for meter, before, found in zip(meters, readings, rates):
            after = meter.reading()
            found.append((after.foreground_s - before.foreground_s) / (after.time_s - before.time_s))
    for meter, found in zip(meters, rates):
        meter.idle_rate = statistics.median(found)
