"""Starts and stops the systems that `./dev bench` compares."""

import os
import re
import shlex
import shutil
import sys
import tempfile
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

from cluster import (Cluster, Connection, cpu_seconds, reserve_ports, run, spawn, start_redis, stop,  # noqa: E402
                     wait_until)

REDIS_OPTIONS = ["--save", "", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0"]
QUIET_WINDOW_S = 0.5
QUIET_PART = 0.03   # Fraction of one core below which a system counts as idle.
QUIET_S_MAX = 20


def wait_quiet(system):
    """Wait until the system's processes have been idle long enough for its counters to settle."""
    pids = system.pids()
    deadline = time.monotonic() + QUIET_S_MAX
    quiet_windows = 0
    while quiet_windows < system.quiet_windows and time.monotonic() < deadline:
        before = cpu_seconds(pids)
        time.sleep(QUIET_WINDOW_S)  # This sleep is the measurement window.
        used = cpu_seconds(pids) - before
        quiet_windows = quiet_windows + 1 if used <= QUIET_PART * QUIET_WINDOW_S * len(pids) else 0


class Ringfort:
    """Three nodes; clients talk to the first."""

    quiet_windows = 3  # INFO updates its process counters once per second.

    def __init__(self, name, binary, options, workloads):
        self.name = name
        self.workloads = workloads
        self.cluster = Cluster(binary, options=options)
        self.cluster.start()
        self.cluster.wait_all_live()
        self.port = self.cluster[0].port
        self.command = shlex.join(["ringfort"] + self.cluster.command()[1:])
        with self.cluster[0].connect() as connection:
            self.command += f" (cache-bytes {connection.call('CONFIG', 'GET', 'cache-bytes')[1].decode()} per node)"
        self.version = run([binary, "--version"]).split()[1]

    def pids(self):
        return [node.pid for node in self.cluster]

    def counters(self):
        """Growing counters of INFO, summed over the nodes."""
        total = {}
        for node in self.cluster:
            with node.connect() as connection:
                for name, text in connection.info().items():
                    if re.fullmatch(r"\d+", text):
                        total[name] = total.get(name, 0) + int(text)
        return total

    def close(self):
        try:
            self.cluster.stop()
        finally:
            self.cluster.clean_up()


class Redis:
    """One redis-server with an append-only file."""

    quiet_windows = 1

    def __init__(self, fsync, workloads):
        self.name = f"redis {fsync}"
        self.workloads = workloads
        self.directory = tempfile.mkdtemp(prefix="ringfort-bench-")
        options = REDIS_OPTIONS + ["--appendfsync", fsync]
        self.command = shlex.join(["redis-server"] + options)
        self.process, self.port = start_redis(self.directory, *options)
        self.version = re.search(r"v=(\S+)", run(["redis-server", "--version"]))[1]

    def pids(self):
        return [self.process.pid]

    def counters(self):
        return {}

    def close(self):
        try:
            stop(self.process)
        finally:
            shutil.rmtree(self.directory, ignore_errors=True)


class Kvrocks:
    """A master and two asynchronous replicas. The master replies after syncing its own disk."""

    quiet_windows = 1
    counters = staticmethod(dict)

    def __init__(self, workloads):
        self.name = "kvrocks"
        self.workloads = workloads
        self.directory = tempfile.mkdtemp(prefix="ringfort-bench-")
        self.processes = []
        self.port, *replicas = ports = [reserve_ports() for _ in range(3)]
        self.command = "kvrocks, rocksdb.write_options.sync yes, and two replicas"
        self.version = re.search(r"([0-9]+[.][0-9.]+)", run(["kvrocks", "--version"]))[1]
        for port in ports:
            self.start(port, f"slaveof 127.0.0.1 {self.port}\n" if port in replicas else "")
        wait_until(lambda: self.linked() == len(replicas), "its replicas follow")

    def start(self, port, more):
        home = os.path.join(self.directory, str(port))
        os.mkdir(home)
        with open(os.path.join(home, "conf"), "w", encoding="utf-8") as file:
            file.write(f"bind 127.0.0.1\nport {port}\ndir {home}\nrocksdb.write_options.sync yes\n{more}")
        self.processes.append(spawn(["kvrocks", "-c", os.path.join(home, "conf")], os.path.join(home, "log")))

    def linked(self):
        try:
            with Connection(self.port) as connection:
                return int(connection.info("replication").get("connected_slaves", 0))
        except OSError:
            return 0

    def pids(self):
        return [process.pid for process in self.processes]

    def close(self):
        try:
            for process in self.processes:
                stop(process)
        finally:
            shutil.rmtree(self.directory, ignore_errors=True)
