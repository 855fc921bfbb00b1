"""The process of one node, and its data directory. Each kind of test derives its nodes from Node."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import time

from chaos.support.checks import Failed, check_equal
from chaos.support.processes import END_WITH_PARENT, STOP_S, read_text, spawn, tail
from chaos.support.waiting import START_S, wait_until

# Patterns that must never appear in a node's log.
LOG_ALARMS = re.compile(
    r"AddressSanitizer|LeakSanitizer|UndefinedBehavior|runtime error:"
    r"|ThreadSanitizer|assertion|ASSERT|broken invariant",
    re.IGNORECASE,
)


def note_of(data_directory):
    """Return the path of the node's shared-memory commit marker (node/io/commit_shm.c)."""
    status = os.stat(data_directory)
    return f"/dev/shm/ringfort-{status.st_dev:x}-{status.st_ino:x}"


def remove_data(data_directory):
    """Remove a data directory and the commit marker that a killed node leaves behind."""
    try:
        os.unlink(note_of(data_directory))
    except FileNotFoundError:
        pass
    shutil.rmtree(data_directory, ignore_errors=True)


class Node:
    """The process of one node, whether this program or another one has started it."""

    def __init__(self, name, log, pid=None):
        self.name = name
        self.log = log
        self.pid = pid
        self.process = None  # Set once this program has started the node.
        self.should_run = pid is not None

    def launch(self, command, prefix=END_WITH_PARENT, **more):
        """Start the process; see spawn."""
        self.process = spawn(command, self.log, prefix, **more)
        self.pid = self.process.pid
        self.should_run = True

    def is_running(self):
        if self.process is not None:
            return self.process.poll() is None
        return self.pid is not None and os.path.exists(f"/proc/{self.pid}")

    def has_ended(self):
        """Return whether the process is gone, so that the node can be started again."""
        return not self.is_running()

    def wait_end(self, seconds=START_S, status=0):
        """Wait until the process is gone. Check its exit status, if that is known and `status` is not None."""
        if self.process is not None:
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.process.wait(seconds)
            seconds = 0
        wait_until(self.has_ended, lambda: f"{self.name} (pid {self.pid}) exits; its log:\n{tail(self.log)}", seconds)
        self.should_run = False
        if self.process is not None and status is not None:
            check_equal(self.process.returncode, status, f"{tail(self.log)}\nthe exit status of {self.name}")

    def signal(self, number):
        if self.process is not None:
            self.process.send_signal(number)
        else:
            os.kill(self.pid, number)

    def kill(self):
        """kill -9, and wait until the process is gone."""
        self.signal(signal.SIGKILL)
        self.wait_end(status=None)

    def terminate(self, seconds=STOP_S):
        """Shut the node down gracefully and wait until the process is gone."""
        self.signal(signal.SIGTERM)
        self.wait_end(seconds)

    def pause(self):
        self.signal(signal.SIGSTOP)

    def resume(self):
        """Return once the node has run. After a long pause, it closes the connections that have input by then."""
        waits = self.count_waits()
        self.signal(signal.SIGCONT)
        until = time.monotonic() + 1  # A very busy node may never wait.
        while waits and self.count_waits() == waits and time.monotonic() < until:
            time.sleep(0.002)

    def count_waits(self) -> int:
        """Return how often the main thread has blocked, or 0 if the process is gone."""
        with contextlib.suppress(OSError), open(f"/proc/{self.pid}/status") as status:
            return int(re.search(r"^voluntary_ctxt_switches:\s*(\d+)", status.read(), re.MULTILINE)[1])
        return 0

    def check_alive(self):
        if self.should_run and not self.is_running():
            status = f" with status {self.process.returncode}" if self.process is not None else ""
            raise Failed(f"{self.name} (pid {self.pid}) exited unexpectedly{status}; its log:\n{tail(self.log)}")

    def check_log(self):
        """Check that the log does not match LOG_ALARMS."""
        text = read_text(self.log)
        found = LOG_ALARMS.search(text)
        if found:
            raise Failed(f"{self.name}'s log:\n{text[max(0, found.start() - 200):][:4000]}")
