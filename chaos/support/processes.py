"""Starting and stopping programs, and reading their logs.

The kernel terminates every process when the test exits (setpriv --pdeathsig), even if the test is killed.
"""

import os
import pathlib
import shlex
import subprocess
import sys

from chaos.support.checks import Failed, check
from chaos.support.ports import reserve_ports
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until

ROOT = pathlib.Path(__file__).resolve().parents[2]  # The directory that holds the package `chaos`.
STOP_S = 60  # The deadline for an exit after SIGTERM.
END_WITH_PARENT = ["setpriv", "--pdeathsig", "TERM"]


def module_command(name, *arguments):
    """Return the command line that runs a module of this project, such as chaos.proxy. It must start in ROOT."""
    return [sys.executable, "-B", "-m", name, *arguments]


def own_command():
    """Return the command line that runs this program again, from the same working directory."""
    return [sys.executable, *sys.orig_argv[1:]]


def spawn(command, log_path, prefix=END_WITH_PARENT, **more):
    """Start a process that appends its output to `log_path`. With the default prefix, it terminates with this process.

    The parent-death signal is tied to the calling thread, which must outlive the process."""
    with open(log_path, "ab") as log:
        return subprocess.Popen([*prefix, *command], stdin=subprocess.DEVNULL, stdout=log, stderr=log, **more)


def start_redis(directory, *options, program="redis-server"):
    """Start redis-server in `directory`, wait until it responds, and return (process, port)."""
    port = reserve_ports()
    os.makedirs(directory, exist_ok=True)
    process = spawn(
        [
            program,
            "--bind",
            "127.0.0.1",
            "--port",
            str(port),
            "--save",
            "",
            "--dir",
            directory,
            "--cluster-port",
            str(port + 100),
            *options,
        ],
        os.path.join(directory, "redis.log"),
    )

    def answers():
        check(process.poll() is None, "redis-server runs")
        try:
            with Connection(port) as connection:
                return connection.call("PING") == "PONG"
        except OSError:
            return False

    wait_until(answers, "redis-server answers")
    return process, port


def stop(process, seconds=STOP_S):
    """Send SIGTERM, then SIGKILL after `seconds`. Return the exit status."""
    if process.poll() is None:
        process.terminate()
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()
            raise Failed(f"process {process.pid} does not exit on SIGTERM") from None
    return process.returncode


def run(command, seconds=60, check_status=True, **more):
    """Run a command and return its output. With `check_status`, fail on a nonzero exit status."""
    result = subprocess.run(
        command,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        timeout=seconds,
        check=False,
        **more,
    )
    if check_status and result.returncode != 0:
        raise Failed(f"{shlex.join(map(str, command))}: exit status {result.returncode}\n" f"{result.stdout[-2000:]}")
    return result.stdout


def exit_of(command, seconds=30):
    """Run a command that is expected to fail. Return its exit status and output."""
    result = subprocess.run(
        END_WITH_PARENT + command,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        errors="replace",
        timeout=seconds,
        check=False,
    )
    return result.returncode, result.stdout


def read_text(path):
    try:
        with open(path, encoding="utf-8", errors="replace") as file:
            return file.read()
    except FileNotFoundError:
        return ""


def tail(path, lines=25):
    """The last lines of a file, for a message."""
    return "\n".join("    " + line for line in read_text(path).splitlines()[-lines:])


def cpu_seconds(pids):
    """Return the user and system time of the processes, their threads and their exited children."""
    ticks = 0
    for pid in pids:
        with open(f"/proc/{pid}/stat", encoding="ascii", errors="replace") as file:
            fields = file.read().rpartition(")")[2].split()
        ticks += sum(int(field) for field in fields[11:15])
    return ticks / os.sysconf("SC_CLK_TCK")
