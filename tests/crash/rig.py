"""Runs one node under the shim, generates load, and audits the node's data.

The shim watches the parent of data-dir, so the node's creation of that directory is also tested.
Acknowledgements are timed by journal position: a reply received when the journal had P bytes cannot
depend on later operations, so it must hold after a power failure at any position P' >= P.
"""

import contextlib
import ctypes
import errno
import mmap
import os
import random
import re
import shutil
import time

from chaos.support.checks import Failed, check, shown
from chaos.support.node import LOG_ALARMS, Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, tail
from chaos.support.resp import Connection, Error, encode
from chaos.support.shim import Control
from tests.crash import powercut

CLASSES = ("write", "sync", "name")
FAULTS = ("error", "short", "full", "stays", "cut")
PATIENCE_S = 150  # Detects hangs only. This test does not check speed.
CONNECTIONS = 4
DELETE_SHARE = 0.1
PIPELINES = (1, 1, 2, 8, 24)  # The numbers of commands that a connection sends at once.
LARGE = 10**9  # Value numbers from here on can be large values, stored as pages.
BLOBS = 2 * LARGE  # Value numbers from here on can be large enough for blob files.
# Makes 4 KB values large.
LARGE_OPTIONS = {"large-value-bytes": "4kb"}
# Small limits speed up startup, which mostly allocates request tables and WAL blocks.
SOON_READY = {"requests-max": 2000, "write-buffer-bytes": "2mb"}
ERRORS = {errno.EIO: "Input/output error", errno.ENOSPC: "No space left on device"}


class Broken(Failed):
    """A durability guarantee was violated. Mutants must cause this error."""


class Write:
    """One write of a key: value number (None: deleted), when it was sent and acknowledged."""

    __slots__ = ("number", "sent", "acknowledged")

    def __init__(self, number, sent):
        self.number = number
        self.sent = sent
        self.acknowledged = None


class Truth:
    """The values that each key may hold. Each key has one sequential writer."""

    def __init__(self, number=0):
        self.keys = {}
        self.number = number

    def problem(self, key, value, position):
        """Return a message if the key must not hold `value` after a power failure at `position`."""
        writes = self.keys[key]
        last = -1
        for index, write in enumerate(writes):
            if write.acknowledged is not None and write.acknowledged <= position:
                last = index
        allowed = [write.number for write in writes[max(last, 0) :] if write.sent <= position]
        if last < 0:
            allowed.append(None)
        number = None if value is None else number_of(value)
        if number in allowed and value == value_of(number):
            return None
        return (
            f"{key} is {shown(value, 60)}; the last acknowledged write is "
            f"{shown(value_of(writes[last].number), 60) if last >= 0 else 'none'}, "
            f"{len(allowed)} values are allowed"
        )

    def due(self, position):
        """How many writes are acknowledged at a position."""
        return sum(
            write.acknowledged is not None and write.acknowledged <= position
            for writes in self.keys.values()
            for write in writes
        )


def value_of(number):
    """The value with this number: its size is drawn from the number too."""
    if number is None:
        return None
    sizes = (10, 100, 900, 4095, 4096, 9000, 17000) if number >= LARGE else (10, 40, 100, 300, 900, 3000)
    size = random.Random(number).choice((10, 100, 900, 33000) if number >= BLOBS else sizes)
    return (b"%d:" % number).ljust(size, b"abcdefghijklmnop"[number % 16 :][:1])


def number_of(value):
    found = re.match(rb"(\d+):", value)
    return int(found.group(1)) if found else -1


class Machine(Node):
    """A node and the directory that stands for its disk."""

    def __init__(self, rig, name, options=None):
        self.rig = rig
        self.port = rig.port
        self.home = os.path.join(rig.directory, name)
        self.root = os.path.join(self.home, "disk")
        self.data = os.path.join(self.root, "made", "data")
        super().__init__(name, os.path.join(self.home, "log"))
        self.journal_path = os.path.join(self.home, "journal")
        self.options = options or {}
        os.makedirs(self.home)
        control_path = os.path.join(self.home, "control")
        with open(control_path, "wb") as file:
            file.truncate(ctypes.sizeof(Control))
        with open(control_path, "r+b") as file:
            self.memory = mmap.mmap(file.fileno(), ctypes.sizeof(Control))
        self.control = Control.from_buffer(self.memory)
        self.environment = dict(
            os.environ,
            CRASH_CONTROL=control_path,
            CRASH_ROOT=self.root,
            CRASH_JOURNAL=self.journal_path,
            LD_PRELOAD=rig.shim,
            ASAN_OPTIONS=os.environ.get("ASAN_OPTIONS", "") + ":verify_asan_link_order=0",
        )
        if rig.mutant is not None:
            self.environment["RINGFORT_MUTANT"] = rig.mutant

    def fill(self, left=None, of=None):
        """Create the disk from a power failure result, as a copy of another machine's, or empty."""
        if left is not None:
            powercut.materialise(left, self.root)
        elif of is not None:
            shutil.copytree(of.root, self.root)
        else:
            os.makedirs(self.root)
        self.disk = powercut.Disk(self.root)
        return self

    def spawn(self, is_watched=True):
        # Without a reserve, a full disk stops the process instead of restarting it
        # (node/io/ballast.h).
        options = {
            "data-dir": self.data,
            "client-listen": f"127.0.0.1:{self.port}",
            "peer-listen": "off",
            "partitions": 16,
            "disk-reserve": 0,
            "request-timeout-ms": 60000,
            **SOON_READY,
            **self.options,
        }
        program = self.rig.mutants if is_watched and self.rig.mutant else self.rig.ringfort
        command = [program, "server"]
        for key, value in options.items():
            command += [f"--{key}", str(value)]
        with open(self.log, "wb"):
            pass
        self.launch(command, env=self.environment if is_watched else None)

    def wait_serving(self):
        """Wait until the node serves (True) or exits (False)."""
        deadline = time.monotonic() + PATIENCE_S
        while self.is_running():
            try:
                with Connection(self.port, 5) as connection:
                    if connection.info().get("serving") == "1":
                        return True
            except (OSError, AttributeError):
                pass
            if "data loss detected: " in read_text(self.log):
                raise Broken(f"the disk has lost what was synced:\n{tail(self.log)}")
            check(time.monotonic() < deadline, f"neither serves nor exits in {PATIENCE_S} s:\n{tail(self.log)}")
            time.sleep(0.003)
        return False

    def start(self, is_watched=True):
        self.spawn(is_watched)
        check(self.wait_serving(), f"the node does not start (status {self.process.returncode}):\n{tail(self.log)}")

    def compact(self):
        """Compact the store, which also collects the garbage of blob files. Return when that has ended, or the node has."""
        deadline = time.monotonic() + PATIENCE_S
        with contextlib.suppress(OSError), Connection(self.port, PATIENCE_S) as connection:
            connection.call("RF.COMPACT", "START")
            while b"running" in list(connection.call("RF.COMPACT", "STATUS")):
                check(time.monotonic() < deadline, f"the compaction does not end:\n{tail(self.log)}")
                time.sleep(0.05)

    def kill(self):
        """Kill the node between two disk operations."""
        if self.process is not None:
            self.control.is_held = 1
            while self.is_running() and self.control.is_inside:
                time.sleep(0.0001)
            super().kill()
            self.control.is_held = 0

    def stop(self):
        self.terminate(PATIENCE_S)

    def remove(self):
        self.kill()
        remove_data(self.data)
        shutil.rmtree(self.home)
        self.rig.machines.remove(self)

    def journal(self):
        with open(self.journal_path, "rb") as file:
            return file.read(self.control.journal_size)

    def log_lines(self, *levels):
        return [line for line in read_text(self.log).splitlines() if any(f" {level} " in line for level in levels)]

    def check_calm(self, what):
        """Check that the log has no unexpected warnings or errors."""
        text = read_text(self.log)
        # A power failure may tear the last MANIFEST record or lose the MANIFEST's name.
        left = [line for line in self.log_lines("warning") if "probably because of a power failure" in line]
        self.rig.count("manifests_mended", len(left))
        # Compaction can fall behind briefly on a busy machine.
        behind = [line for line in self.log_lines("warning") if "write stall: compaction" in line]
        self.rig.count("compactions_behind", len(behind))
        relaxed = [line for line in self.log_lines("warning") if "sync" in self.options and "while sync was" in line]
        # Excuse: The log may warn of a manifest that a power failure has torn, of a compaction that is behind, and of a
        # power failure under a weaker setting of `sync`.
        complaints = [line for line in self.log_lines("error", "warning") if line not in left + behind + relaxed]
        if complaints or LOG_ALARMS.search(text):
            raise Broken(f"{what}: the log complains:\n{tail(self.log)}")

    def check_replay(self):
        """Check that replaying the journal reproduces the directory. The node must have exited."""
        self.disk.advance(self.journal(), self.control.journal_size)
        expected = self.disk.now()
        found = powercut.Disk(self.root).now()
        # The shim does not see LOG, which is written through stdio and never read.
        for names in (expected, found):
            for name in [name for name in names if os.path.basename(name).startswith("LOG")]:
                del names[name]
        names = sorted(found.keys() ^ expected.keys())
        check(not names, f"the journal does not agree with the directory about {names}")
        others = [name for name, content in found.items() if content != expected[name]]
        check(not others, f"{others} differ from the journal")


class Rig:
    """Holds the machines, runs one node at a time (fills.py: two), and collects statistics."""

    def __init__(self, ringfort, shim, mutants, directory):
        self.ringfort, self.shim, self.mutants, self.directory = ringfort, shim, mutants, directory
        self.port = reserve_ports()
        self.number = 0
        self.counts = {}
        self.outcomes = {}  # (call, fault, outcome) -> replay arguments of its first occurrence.
        self.machines = []
        self.mutant = None
        self.set_command = "SET"  # GETSET makes every write a transaction.
        self.delete_share = DELETE_SHARE
        self.pipelines = PIPELINES

    def machine(self, options=None):
        self.number += 1
        self.machines.append(Machine(self, f"m{self.number}", options))
        return self.machines[-1]

    def end_all(self):
        """Stop all running nodes after a failure, and keep their directories."""
        for machine in self.machines:
            machine.kill()
        self.machines = []

    def count(self, name, number=1):
        self.counts[name] = self.counts.get(name, 0) + number

    def audit(self, machine, truth, position, what):
        """Start the node without the shim, read every key, and stop it gracefully."""
        machine.spawn(is_watched=False)
        try:
            is_there = machine.wait_serving()
        except Broken as broken:
            raise Broken(f"{what}: {broken}") from None
        if not is_there:
            raise Broken(f"{what}: the node does not start (status {machine.process.returncode}):\n{tail(machine.log)}")
        read_all(machine, truth, position, what)
        machine.stop()
        machine.check_calm(what)
        self.count("writes_audited", truth.due(position))


def read_all(machine, truth, position, what):
    keys = list(truth.keys)
    with Connection(machine.port, PATIENCE_S) as connection:
        for index in range(0, len(keys), 500):
            part = keys[index : index + 500]
            for key, value in zip(part, connection.pipeline([("GET", key) for key in part])):
                if isinstance(value, Error) and value.word() == "TRYAGAIN":  # The machine stalled.
                    value = connection.call("GET", key)
                check(not isinstance(value, Error), f"{what}: GET {key}: {value}")
                problem = truth.problem(key, value, position)
                if problem is not None:
                    raise Broken(f"{what}: {problem}")


class Load:
    """Writes from several connections. Each waits for its replies before sending more."""

    def __init__(self, machine, truth, seed):
        self.machine, self.truth = machine, truth
        self.rng = random.Random(seed)
        self.acknowledged = 0
        self.acknowledged_late = 0  # Acknowledged writes that were sent after an injected failure.
        self.refused = 0
        self.refusal = None
        self.connections = []

    def batch(self, connection_number):
        """Return one connection's next commands, on distinct keys that only it writes."""
        size = self.rng.choice(self.machine.rig.pipelines)
        keys = [f"key:{connection_number}:{i}" for i in self.rng.sample(range(150), size)]
        commands = []
        for key in keys:
            self.truth.number += 1
            number = None if self.rng.random() < self.machine.rig.delete_share else self.truth.number
            write = Write(number, self.machine.control.journal_size)
            self.truth.keys.setdefault(key, []).append(write)
            command = ("DEL", key) if number is None else (self.machine.rig.set_command, key, value_of(number))
            commands.append((command, write))
        return commands

    def round(self):
        injected = self.machine.control.injected
        batches = [self.batch(number) for number in range(len(self.connections))]
        for connection, batch in zip(self.connections, batches):
            connection.send(b"".join(encode(*command) for command, _ in batch))
        for connection, batch in zip(self.connections, batches):
            for command, write in batch:
                reply = connection.read()
                if isinstance(reply, Error) and reply.word() == "BUSY":
                    self.machine.rig.count("writes_busy")  # Nothing was applied.
                    continue
                if isinstance(reply, Error):
                    self.refused += 1
                    self.refusal = reply
                    continue
                check(reply == "OK" or command[0] != "SET", f"{command[:2]} answers {reply}")
                write.acknowledged = self.machine.control.journal_size
                self.acknowledged += 1
                # Excuse: A DEL of an absent key may be answered after a sync has failed, because it writes nothing. The
                # audit still checks that the key stays absent.
                self.acknowledged_late += injected != 0 and reply != 0

    def run(self, rounds, until=lambda: False):
        """Return True when all rounds were done, False when the node has gone."""
        try:
            self.connections = [Connection(self.machine.port, PATIENCE_S) for _ in range(CONNECTIONS)]
            for _ in range(rounds):
                if until():
                    break
                self.round()
            return True
        except (ConnectionError, BrokenPipeError):
            return False
        finally:
            for connection in self.connections:
                connection.close()
