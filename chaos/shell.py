"""Runs commands on the host of a node of an existing cluster, and makes faults end there if this program dies.

One POSIX shell runs on each host for the whole test, and reads its commands from standard input. So a prefix needs no
quoting rules: `ssh root@10.0.0.1` works like `docker exec -i n1`. Nothing is installed or stored on the host.

A *guard* is a detached shell on the host that holds the command which ends one fault. It runs that command when the
first shell has ended, as it does when this program is killed. It also does so when it has not been renewed for LEASE_S,
because this program hangs or its machine is gone.
"""

import collections
import contextlib
import os
import re
import secrets
import select
import shlex
import subprocess
import tempfile
import threading

from chaos.lab import CannotBuild

LEASE_S = 15
RENEW_S = 2
ANSWER_S = 60
# `started PID` prints the start time of a process, unless only its zombie is left. `alive PID TIME` tests for that time.
# PATH loses its relative entries, because some commands run as root in the directory of a node.
FUNCTIONS = """
PATH=$(set -f; IFS=:; for entry in $PATH; do case $entry in (/*) printf %s: "$entry"; esac; done)/usr/sbin:/sbin
started() {
    read -r stat <"/proc/$1/stat" || return
    set -- ${stat##*") "}
    [ "$1 ${18}" != "Z 1" ] && echo "${20}"
}
alive() {
    [ "$(started "$1" 2>/dev/null)" = "$2" ]
}
"""
GUARD = """{{
    {functions}
    left={lease_s}
    trap '' HUP
    trap left={lease_s} USR1
    trap exit USR2
    trap left=0 TERM
    echo $$ "$(started $$)"
    exec </dev/null >/dev/null 2>&1
    while [ $left -gt 0 ] && {is_session_alive}; do
        sleep 1
        left=$((left - 1))
    done
    {undo}
}}"""


class Process(collections.namedtuple("Process", "pid started")):
    """A process on a host. Its start time tells it from a later one with the same id. The methods return commands."""

    def is_alive(self):
        return f"alive {self.pid} {self.started}"

    def signal(self, name):
        return f"{self.is_alive()} && kill -s {name} {self.pid}"


def piped(text, command):
    """Return a command line that passes `text` to `command`. Unlike an argument, it is hidden from other users."""
    return f"printf '%s\\n' {shlex.quote(text)} | {command}"


class Shell:
    """A shell that is started with `prefix`, a list of words. Without a prefix, it runs on this machine.

    The methods raise CannotBuild if the host cannot be reached, or a command fails."""

    def __init__(self, prefix=()):
        self.name = shlex.join(prefix) or "this machine"
        self.errors = tempfile.TemporaryFile()
        try:
            self.process = subprocess.Popen(
                [*prefix, "sh"],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=self.errors,
                start_new_session=True,  # It must still answer after Ctrl-C, while the faults are removed.
            )
        except OSError as problem:
            raise CannotBuild(f"{self.name}: {problem.strerror}") from None
        self.lock = threading.RLock()
        self.closing = threading.Event()
        self.guards = {}  # By the name of their fault.
        self.failure = None  # Once a guard could not be renewed.
        self.send(FUNCTIONS)
        self.session = self.find(int(self.run("echo $$")))
        threading.Thread(target=self.renew, daemon=True).start()

    def send(self, text):
        with contextlib.suppress(OSError):  # The next read explains why the shell has ended.
            self.process.stdin.write(os.fsencode(text + "\n"))
            self.process.stdin.flush()

    def attempt(self, command):
        """Return the exit status and the output of a command."""
        mark = secrets.token_hex(8)  # The rest of an interrupted command's output has another mark.
        ending = re.compile(rf"\n{mark} (\d+)\n$".encode())
        output = bytearray()
        with self.lock:
            self.send(f"echo {mark}; (eval {shlex.quote(command)}) </dev/null 2>&1; printf '\\n{mark} %d\\n' $?")
            while not (end := ending.search(output[-40:])):
                is_ready = select.select([self.process.stdout], [], [], ANSWER_S)[0]
                if not is_ready or not (data := os.read(self.process.stdout.fileno(), 1 << 16)):
                    self.process.kill()
                    reason = os.pread(self.errors.fileno(), 2000, 0).decode(errors="replace").strip()
                    raise CannotBuild(f"{self.name}: the shell does not answer{': ' * bool(reason)}{reason}")
                output += data
        return int(end[1]), os.fsdecode(bytes(output[: -len(end[0])]).partition(f"{mark}\n".encode())[2])

    def succeeds(self, command):
        return self.attempt(command)[0] == 0

    def run(self, command):
        """Return the output of a command. A message does not repeat the command, which can contain secrets."""
        status, output = self.attempt(command)
        if status != 0:
            raise CannotBuild(f"{self.name}: a command has ended with status {status}: {output.strip()[-500:]}")
        return output

    def find(self, pid):
        """Return the Process with this id, or None."""
        status, output = self.attempt(f"started {pid}")
        return Process(pid, int(output)) if status == 0 else None

    def guard(self, name, undo):
        """Make the host run the command `undo`, unless dismiss(name) is called before this program dies."""
        with self.lock:
            if name in self.guards:
                return
            text = GUARD.format(
                functions=FUNCTIONS, lease_s=LEASE_S, is_session_alive=self.session.is_alive(), undo=undo
            )
            output = self.run(f"echo \"$({piped(text, '$(command -v setsid) sh')} &)\"")
            self.guards[name] = Process(*map(int, output.split()))

    def dismiss(self, name):
        with self.lock:
            if name in self.guards:
                self.tell_guard(name, self.guards.pop(name), "USR2")

    def tell_guard(self, name, guard, signal):
        if not self.succeeds(guard.signal(signal)):
            self.failure = f"{self.name}: the {name} has ended early, because the host heard nothing for {LEASE_S} s"

    def renew(self):
        try:
            while not self.closing.wait(RENEW_S):
                with self.lock:
                    for name, guard in self.guards.items():
                        self.tell_guard(name, guard, "USR1")
        except CannotBuild as problem:
            self.failure = str(problem)

    def check(self):
        """Raise CannotBuild if a fault may have ended early, because the run can then not be judged."""
        if self.failure is not None:
            raise CannotBuild(self.failure)

    def close(self):
        """End the shell. The guards that are left then end their faults within a second."""
        self.closing.set()
        with self.lock, contextlib.suppress(OSError):
            self.guards = {}
            self.process.stdin.close()
        try:
            self.process.wait(ANSWER_S)
        except subprocess.TimeoutExpired:
            self.process.kill()
