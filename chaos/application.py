"""Runs the user's application (--run) during a script, and its check (--check) after the cluster has healed.

Both are shell commands. They inherit the network namespace of the tool's own clients, and so suffer the same faults.
"""

import contextlib
import os
import signal
import subprocess
import sys
import time
import urllib.parse

from chaos import keeper
from chaos.nodes import CLUSTER_PORT, SENTINEL_PORT
from chaos.support.checks import Failed
from chaos.support.processes import END_WITH_PARENT, read_text
from chaos.support.waiting import wait_until

GRACE_S = 30  # The default time for the application to end by itself after the script.
STOP_S = 10  # From SIGTERM to SIGKILL.
CHECK_S = 600
OUTPUT_S = 120  # The time limit of `wait for`.
TAIL_LINES = 40
TAIL_BYTES = 8000


def environment_of(cluster):
    """Return the variables that tell a command where the current members are."""
    members = cluster.members()
    password = cluster.password
    # redis-cli would send an empty user name as it is.
    login = f"default:{urllib.parse.quote(password, safe='')}@" if password else ""
    urls = {node.index: f"redis://{login}{node.host}:{node.port}" for node in cluster.nodes}
    variables = {
        "REDIS_URL": urls[members[0].index],
        "REDIS_URLS": ",".join(urls[node.index] for node in members),
        "REDIS_HOST": members[0].host,
        "REDIS_PORT": str(members[0].port),
        "CHAOS_NODES": ",".join(f"{node.host}:{node.port}" for node in members),
        **{f"REDIS_URL_N{index + 1}": url for index, url in urls.items()},
    }
    if password:
        variables.update(REDIS_PASSWORD=password, REDISCLI_AUTH=password)
    if not cluster.is_users:
        variables["REDIS_CLUSTER_NODES"] = ",".join(f"{node.host}:{CLUSTER_PORT}" for node in members)
        variables["REDIS_SENTINELS"] = ",".join(f"{node.host}:{SENTINEL_PORT}" for node in members)
    return variables


class Command:
    """A running shell command, with all the processes that it starts."""

    def __init__(self, role, text, cluster):
        self.role, self.text = role, text
        self.log = os.path.join(cluster.directory, f"{role}.log")
        self.result_path = os.path.join(cluster.directory, f"{role}.result")
        self.note = ""
        with open(self.log, "wb") as log:
            self.keeper = subprocess.Popen(
                [*END_WITH_PARENT, sys.executable, "-IB", keeper.__file__, self.result_path, text],
                env={**os.environ, **environment_of(cluster)},
                stdin=subprocess.PIPE,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

    def is_gone(self):
        """Return whether all processes of the command have ended."""
        return self.keeper.poll() is not None

    def stop(self, seconds=STOP_S):
        """Send SIGTERM to all processes, and SIGKILL to those that are left after `seconds`. Return whether SIGTERM
        was enough."""
        if self.is_gone():
            return True
        try:
            keeper.signal_descendants(self.keeper.pid, signal.SIGTERM)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.keeper.wait(seconds)
            return self.is_gone()
        finally:
            self.keeper.terminate()
            wait_until(self.is_gone, "the command is killed")

    def wait(self, seconds):
        """Close the command's input and wait for the end of its shell. Return whether that came within `seconds`."""
        self.keeper.stdin.close()
        with contextlib.suppress(Failed):
            wait_until(self.has_ended, "the command ends", seconds)
        return self.has_ended()

    def has_ended(self):
        return os.path.exists(self.result_path) or self.is_gone()

    def outcome(self):
        """Return the shell's exit status, and the monotonic time in ns at which it ended. Call after stop()."""
        if not os.path.exists(self.result_path):  # The keeper itself has been killed.
            return 128 + signal.SIGKILL, time.monotonic_ns()
        return tuple(map(int, read_text(self.result_path).split()))

    def result(self, status):
        with open(self.log, "rb") as file:
            file.seek(max(0, os.path.getsize(self.log) - TAIL_BYTES))
            lines = file.read().decode(errors="replace").splitlines()[-TAIL_LINES:]
        lines += [self.note] if self.note else []
        return {"role": self.role, "command": self.text, "status": status, "output_tail": "\n".join(lines)}


class Application:
    """A context manager for the commands of one run, either of which may be None. It leaves no process behind."""

    def __init__(self, cluster, run_text=None, check_text=None, grace_s=GRACE_S):
        self.cluster = cluster
        self.run_text, self.check_text = run_text, check_text
        self.grace_s = grace_s
        self.command = None  # The one that is running.
        self.missed = None  # The word of a `wait for` that the application has not printed.
        self.results = []  # A dictionary for each command that has ended; see Command.result.

    def is_present(self):
        return bool(self.run_text or self.check_text)

    def __enter__(self):
        if self.run_text:
            self.command = Command("run", self.run_text, self.cluster)
        return self

    def __exit__(self, *_):
        if self.command is not None:
            self.command.stop(seconds=2)

    def output_size(self):
        return os.path.getsize(self.command.log) if self.command else 0

    def wait_for(self, word, offset, sleep):
        """Call sleep(seconds) until the application's output has `word` after the byte `offset`.

        If the application ends first, or OUTPUT_S pass, it has failed, and later calls return at once."""
        deadline = time.monotonic() + OUTPUT_S
        while self.missed is None:
            is_over = self.command.is_gone() or time.monotonic() > deadline
            with open(self.command.log, "rb") as file:
                file.seek(offset)
                if word.encode() in file.read():
                    return
            if is_over:
                self.missed = word
            sleep(0.1)

    def finish(self, first_fault=0):
        """End the application. One that runs until it is stopped, such as a server, may die of SIGTERM.

        `first_fault` is the monotonic time in ns at which the script's first fault began."""
        command = self.command
        if command is None:
            return
        has_ended = command.wait(self.grace_s)
        has_daemon = has_ended and bool(keeper.descendants(command.keeper.pid))
        has_obeyed = command.stop()
        status, ended = command.outcome()
        if ended < first_fault and not has_daemon:
            command.note = "(It ended before the first fault. To test it, keep it running or repeat it in a loop.)"
        if not has_ended:
            signals = "SIGTERM" if has_obeyed else f"SIGTERM, and {STOP_S} s later SIGKILL"
            command.note = f"(It still ran {self.grace_s:g} s after the script, and got {signals}. See --grace.)"
            if status == 128 + signal.SIGTERM:
                status = 0
        if self.missed is not None:
            command.note = f"(The script waited in vain for it to print '{self.missed}'. Is its output buffered?)"
            status = status or 1
        self.results.append(command.result(status))
        self.command = None

    def check(self):
        if not self.check_text:
            return
        self.command = command = Command("check", self.check_text, self.cluster)
        has_ended = command.wait(CHECK_S)
        command.stop()
        status, _ = command.outcome()
        if not has_ended:
            command.note = f"(It did not end within {CHECK_S} s, and got SIGTERM.)"
            status = 128 + signal.SIGTERM
        self.results.append(command.result(status))
        self.command = None
