"""Runs the user's application (--run) and the `run` steps during a script, and its check (--check) after the audit.

All are shell commands. They reach the nodes through the gateway, and so suffer the faults of `clients`. The application
and the steps write to one log.
"""

import contextlib
import itertools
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

KEEPER = [sys.executable, "-IB", keeper.__file__]
TLS_VARIABLES = ("RINGFORT_TLS", "RINGFORT_CACERT", "RINGFORT_CERT", "RINGFORT_KEY")
GRACE_S = 30  # The default time for the application to end by itself after the script.
STOP_S = 10  # From SIGTERM to SIGKILL.
CHECK_S = 600
OUTPUT_S = 120  # The time limit of `wait for` and `run`.
TAIL_LINES = 40
TAIL_BYTES = 8000
REPORT_LINES = 2000  # The report has this many lines of output, of which each phase gets an equal share.
LINE_BYTES = 200  # The bytes that it reads for each of those lines.
# The exit statuses of a shell whose program a `run` step has ended, and the time for that end to be noticed.
KILLED = {128 + number for number in (signal.SIGKILL, signal.SIGTERM, signal.SIGINT, signal.SIGHUP)}
KILLED_WITHIN_NS = 2_000_000_000


def environment_of(cluster, gateway):
    """Return the variables that tell a command where the current members are."""
    members = cluster.members()
    password = cluster.password
    addresses = gateway.addresses if gateway else {node.index: (node.host, node.port) for node in cluster.nodes}
    # redis-cli would send an empty user name as it is.
    login = f"default:{urllib.parse.quote(password, safe='')}@" if password else ""
    urls = {index: f"redis://{login}{host}:{port}" for index, (host, port) in addresses.items()}
    variables = {
        "REDIS_URL": urls[members[0].index],
        "REDIS_URLS": ",".join(urls[node.index] for node in members),
        "REDIS_HOST": addresses[members[0].index][0],
        "REDIS_PORT": str(addresses[members[0].index][1]),
        "CHAOS_NODES": ",".join("%s:%d" % addresses[node.index] for node in members),
        **{f"REDIS_URL_N{index + 1}": url for index, url in urls.items()},
    }
    if password:
        variables.update(REDIS_PASSWORD=password, REDISCLI_AUTH=password)
    if not cluster.is_users:
        variables["REDIS_CLUSTER_NODES"] = ",".join(f"{node.host}:{CLUSTER_PORT}" for node in members)
        variables["REDIS_SENTINELS"] = ",".join(f"{node.host}:{SENTINEL_PORT}" for node in members)
    return variables


def without_password(output, password):
    """Return the bytes of `output` with the password hidden. Many applications print their REDIS_URL."""
    for form in (urllib.parse.quote(password, safe=""), password) if password else ():
        output = output.replace(os.fsencode(form), b"***")
    return output


def last_lines(path, begin, end, lines_max, bytes_max, password):
    """Return the last lines between two offsets of a file, without the password, and whether they are all."""
    with open(path, "rb") as file:
        file.seek(first := max(begin, end - bytes_max))
        lines = without_password(file.read(end - first), password).decode(errors="replace").splitlines()
    return lines[-lines_max:], first == begin and len(lines) <= lines_max


class Command:
    """A running shell command, with all the processes that it starts."""

    def __init__(self, role, text, application):
        self.role, self.text = role, text
        cluster, gateway = application.cluster, application.gateway
        self.log = os.path.join(cluster.directory, "check.log") if role == "check" else application.log
        self.result_path = os.path.join(cluster.directory, f"{next(application.numbers)}.result")
        self.password = cluster.password
        self.note = ""
        # The gateway speaks no TLS to the commands.
        inherited = {name: value for name, value in os.environ.items() if name not in TLS_VARIABLES}
        with open(self.log, "ab") as log:
            self.offset = log.tell()
            self.keeper = subprocess.Popen(
                [*(gateway.prefix() if gateway else []), *END_WITH_PARENT, *KEEPER, self.result_path],
                env={**inherited, **environment_of(cluster, gateway), keeper.VARIABLE: text},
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

    def result(self, status, problem=None):
        """`problem` says how the command has failed, in words that follow its subject, if its status does not."""
        lines, _ = last_lines(self.log, self.offset, os.path.getsize(self.log), TAIL_LINES, TAIL_BYTES, self.password)
        lines += [self.note] if self.note else []
        return {
            "role": self.role,
            "command": self.text,
            "status": status,
            "problem": problem,
            "note": self.note,
            "output_tail": "\n".join(lines),
        }


class Application:
    """A context manager for the commands of one run, either of which may be None. It leaves no process behind."""

    def __init__(self, cluster, run_text=None, check_text=None, grace_s=GRACE_S):
        self.cluster = cluster
        self.run_text, self.check_text = run_text, check_text
        self.grace_s = grace_s
        self.gateway = None  # Without one, the commands connect directly.
        self.log = os.path.join(cluster.directory, "run.log")
        self.numbers = itertools.count()
        self.command = None  # That of --run or --check, while it is running.
        self.steps = []  # The commands of `run` steps that still have processes.
        self.step_times = []  # When each `run` step began and ended, in monotonic ns.
        self.missed = None  # The word of a `wait for` that the application has not printed.
        # A dictionary for --run and --check once they have ended, and for each step that has failed; see Command.result.
        self.results = []

    def __enter__(self):
        if self.run_text:
            self.command = Command("run", self.run_text, self)
        return self

    def __exit__(self, *_):
        """A command that is still running has not failed, but the report needs its output."""
        self.stop_steps(seconds=2)
        if self.command is not None:
            self.command.stop(seconds=2)
            self.command.note = "(It was stopped, because the run has ended early.)"
            self.results.append(self.command.result(None))

    def stop_steps(self, seconds=STOP_S):
        while self.steps:
            self.steps[-1].stop(seconds)
            self.steps.pop()

    def output_size(self):
        return os.path.getsize(self.log) if os.path.exists(self.log) else 0

    def output_between(self, offsets):
        """Yield the last lines of output from each of `offsets` to the next one, and whether they are all."""
        spans = list(itertools.pairwise([*offsets, self.output_size()]))
        share = max(1, REPORT_LINES // max(1, sum(begin < end for begin, end in spans)))
        password = self.cluster.password
        for begin, end in spans:
            yield last_lines(self.log, begin, end, share, share * LINE_BYTES, password) if begin < end else ([], True)

    def run_step(self, text, sleep):
        """Run the command of a `run` step, and return its exit status. Call sleep(seconds) until its shell has ended.

        What it has started in the background keeps running, as a part of the application."""
        began, deadline = time.monotonic_ns(), time.monotonic() + OUTPUT_S
        self.steps = [step for step in self.steps if not step.is_gone()]
        self.steps.append(command := Command("step", text, self))
        command.keeper.stdin.close()
        while not command.has_ended() and time.monotonic() < deadline:
            sleep(0.02)
        problem = None
        if not command.has_ended():
            command.stop()
            problem = f"did not end within {OUTPUT_S} s"
            command.note = "(To start a program that keeps running, end the line with &.)"
        self.step_times.append((began, time.monotonic_ns()))
        status = command.outcome()[0] or int(problem is not None)
        if status != 0:
            self.results.append(command.result(status, problem))
        return status

    def wait_for(self, word, offset, sleep):
        """Call sleep(seconds) until the application's output has `word` after the byte `offset`.

        If the application ends first, or OUTPUT_S pass, it has failed, and later calls return at once."""
        deadline = time.monotonic() + OUTPUT_S
        while self.missed is None:
            is_over = all(one.is_gone() for one in (self.command, *self.steps)) or time.monotonic() > deadline
            with open(self.log, "rb") as file:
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
            self.stop_steps()
            return
        has_ended = command.wait(self.grace_s)
        has_daemon = has_ended and bool(keeper.descendants(command.keeper.pid))
        has_obeyed = command.stop()
        self.stop_steps()
        status, ended = command.outcome()
        problem = None
        if ended < first_fault and not has_daemon:
            command.note = "(It ended before the first fault. To test it, keep it running or repeat it in a loop.)"
        if status in KILLED and any(begin < ended < end + KILLED_WITHIN_NS for begin, end in self.step_times):
            command.note = f"(A `run` step has ended it with {signal.Signals(status - 128).name}.)"
            status = 0
        if not has_ended:
            signals = "SIGTERM" if has_obeyed else f"SIGTERM, and {STOP_S} s later SIGKILL"
            command.note = f"(It still ran {self.grace_s:g} s after the script, and got {signals}. See --grace.)"
            if status == 128 + signal.SIGTERM:
                status = 0
        if self.missed is not None:
            question = "" if status else " Is its output buffered?"
            command.note = f"(The script waited in vain for it to print '{self.missed}'.{question})"
            problem = None if status else f"did not print '{self.missed}'"
        elif self.gateway and not self.gateway.collect().has_connected():
            command.note = "(It has sent no request to the cluster. It must take the address from REDIS_URL.)"
            problem = None if status else "never connected to the cluster"
        self.results.append(command.result(status or int(problem is not None), problem))
        self.command = None

    def check(self):
        if not self.check_text:
            return
        self.command = command = Command("check", self.check_text, self)
        has_ended = command.wait(CHECK_S)
        command.stop()
        status, _ = command.outcome()
        if not has_ended:
            command.note = f"(It did not end within {CHECK_S} s, and got SIGTERM.)"
            status = 128 + signal.SIGTERM
        self.results.append(command.result(status))
        self.command = None
