"""Starts and stops the systems that the benchmarks compare.

Every system has `ports`, `version`, `directory`, pids(), has_backlog(), compact() and close(). By default they sync a write before they reply.
"""

import collections
import contextlib
import os
import pathlib
import re
import shutil
import tempfile
import threading
import time

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.ports import reserve_ports
from chaos.support.processes import run, spawn, stop
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until

QUIET_WINDOW_S = 0.1
QUIET_FRACTION = 0.05  # The share of one core below which a process counts as idle.
COLD_PERIOD_S = 0.02
COMPACT_S = 3600  # The deadline only detects a hang.


def cpu_seconds(system):
    """Return the user and system time of all processes of a system, to the nanosecond."""
    # This is the clock id that clock_getcpuclockid(3) returns on Linux.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in system.pids())


def io_bytes(system):
    """Return the fields of /proc/PID/io, summed over all processes of a system."""
    total = collections.Counter()
    for pid in system.pids():
        for line in pathlib.Path(f"/proc/{pid}/io").read_text(encoding="ascii").splitlines():
            name, value = line.split(":")
            total[name] += int(value)
    return total


def data_files(system):
    """Return the paths of a system's table files and blob files. Compaction may delete them at any time."""
    return [
        os.path.join(folder, name)
        for folder, _, names in os.walk(system.directory)
        for name in names
        if name.endswith((".sst", ".blob"))
    ]


def stored_bytes(system):
    total = 0
    for path in data_files(system):
        with contextlib.suppress(FileNotFoundError):
            total += os.path.getsize(path)
    return total


def drop_from_page_cache(paths):
    for path in paths:
        with contextlib.suppress(FileNotFoundError), open(path, "rb", buffering=0) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def cold_files(system):
    """Keep dropping a system's data files from the page cache, so that their reads reach the disk."""

    def repeat():
        while not ended.wait(COLD_PERIOD_S):
            drop_from_page_cache(data_files(system))

    drop_from_page_cache(data_files(system))
    ended = threading.Event()
    thread = threading.Thread(target=repeat)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def is_compacting(system):
    """Return whether a background thread of RocksDB runs, or waits for a core or the disk."""
    for pid in system.pids():
        for thread in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):
                if re.search(rb"\(rocksdb:.*\) [RD]", pathlib.Path(f"/proc/{pid}/task/{thread}/stat").read_bytes()):
                    return True
    return False


def wait_quiet(system, seconds_max=20):
    """Wait until a system has finished its background work, such as compaction."""
    deadline = time.monotonic() + seconds_max
    while time.monotonic() < deadline:
        before = cpu_seconds(system)
        time.sleep(QUIET_WINDOW_S)  # This sleep is the measurement window.
        if cpu_seconds(system) - before <= QUIET_FRACTION * QUIET_WINDOW_S * len(system.pids()) and not is_compacting(
            system
        ):
            return


def ask(port, *command):
    """Return a server's reply, or None if the server does not listen yet."""
    try:
        with Connection(port) as connection:
            return connection.call(*command)
    except OSError:
        return None


class Ringfort:
    """A `ringfort demo`, which has default settings apart from `options`."""

    def __init__(self, binary, options=None, nodes=3, flags=()):
        self.flags = flags  # For connecting to the nodes.
        self.cluster = Cluster(binary, nodes, options)
        self.directory = self.cluster.directory
        self.version = run([binary, "--version"]).split()[1]
        try:
            self.start()
        except BaseException:
            self.cluster.clean_up()
            raise
        self.ports = [node.port for node in self.cluster]

    def start(self):
        self.cluster.start()
        for node in self.cluster:
            run([self.cluster.binary, "status", "-p", str(node.port), "--wait", "120", *self.flags], seconds=150)

    def figure(self, name):
        """Return a number of `INFO ringfort` for each node."""
        return [int(re.search(rb"\n%s:(\d+)" % name.encode(), ask(port, "INFO", "ringfort"))[1]) for port in self.ports]

    def has_backlog(self):
        """Return whether the page collector has work, as it has for ten seconds or more after a write of pages."""
        return any(self.figure("page_gc_pending"))

    def compact(self):
        for port in self.ports:
            run([self.cluster.binary, "compact", "-p", str(port), *self.flags], seconds=COMPACT_S)

    def cache_bytes(self):
        return ask(self.ports[0], "CONFIG", "GET", "cache-bytes")[1].decode()

    def pids(self):
        return [node.pid for node in self.cluster]

    def close(self):
        try:
            self.cluster.stop()
        finally:
            self.cluster.clean_up()


class Servers:
    """Processes of one program, each with its own port, directory and configuration file."""

    def __init__(self, program):
        self.program = program
        self.version = re.search(r"\d+\.\d+\.\d+", run([program, "--version"]))[0]
        self.directory = tempfile.mkdtemp(prefix="ringfort-bench-")
        self.processes, self.ports = [], []

    def start(self, flags, settings):
        """Start one more server. `flags` precede the path of its configuration file."""
        port = reserve_ports()
        home = os.path.join(self.directory, str(port))
        os.mkdir(home)
        with open(os.path.join(home, "conf"), "w", encoding="utf-8") as file:
            file.write("\n".join(["bind 127.0.0.1", f"port {port}", f"dir {home}", *settings, ""]))
        self.processes.append(spawn([self.program, *flags, file.name], os.path.join(home, "log")))
        self.ports.append(port)
        wait_until(lambda: ask(port, "PING") == "PONG", f"{self.program} answers; see {home}/log")

    def has_backlog(self):
        """Return whether a replica is behind the first server."""
        return len({re.search(rb"_repl_offset:(\d+)", ask(port, "INFO", "replication"))[1] for port in self.ports}) > 1

    def wait_for_replicas(self):
        def are_online():
            text = ask(self.ports[0], "INFO", "replication")
            return b"connected_slaves:%d" % (len(self.ports) - 1) in text and not re.search(rb"state=(?!online)", text)

        wait_until(are_online, f"the replicas of {self.program} are connected")

    def pids(self):
        return [process.pid for process in self.processes]

    def close(self):
        try:
            for process in self.processes:
                stop(process)
        finally:
            shutil.rmtree(self.directory, ignore_errors=True)


class Redis(Servers):
    """A redis-server or valkey-server and its asynchronous replicas. Their append-only files are never rewritten."""

    def __init__(self, program, nodes=1):
        super().__init__(program)
        settings = ['save ""', "appendonly yes", "appendfsync always", "auto-aof-rewrite-percentage 0"]
        self.start([], settings)
        for _ in range(nodes - 1):
            self.start([], [*settings, f"replicaof 127.0.0.1 {self.ports[0]}"])
        self.wait_for_replicas()

    def compact(self):
        """The data is in memory."""


class Kvrocks(Servers):
    """A master and its asynchronous replicas. With `syncs`, the master replies after syncing its own disk."""

    def __init__(self, nodes=3, cache_bytes="", syncs=True):
        super().__init__("kvrocks")
        settings = [f"rocksdb.write_options.sync {'yes' if syncs else 'no'}"]
        settings += [f"rocksdb.block_cache_size {cache_bytes.removesuffix('mb')}"] if cache_bytes else []
        self.start(["-c"], settings)
        for _ in range(nodes - 1):
            self.start(["-c"], [*settings, f"slaveof 127.0.0.1 {self.ports[0]}"])
        self.wait_for_replicas()

    def compact(self):
        wait_until(lambda: not self.has_backlog(), "the replicas of Kvrocks have caught up", COMPACT_S)
        for port in self.ports:
            check_equal(ask(port, "COMPACT"), "OK", "COMPACT")
            wait_until(lambda port=port: b"is_compacting:no" in ask(port, "INFO"), "Kvrocks has compacted", COMPACT_S)
