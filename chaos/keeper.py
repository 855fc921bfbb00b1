"""Runs a shell command, and remains the ancestor of all processes that it starts, including daemons.

    RINGFORT_CHAOS_COMMAND=COMMAND keeper.py RESULT

The command is in no argument, so that `pkill -f worker` finds only the worker, and not the processes above it.
When the shell ends, its exit status and the monotonic time in ns are written to the file RESULT. This program ends
when no process of the command is left. On SIGTERM, it kills them all.
"""

import contextlib
import ctypes
import glob
import os
import signal
import subprocess
import sys
import time

PR_SET_CHILD_SUBREAPER = 36
VARIABLE = "RINGFORT_CHAOS_COMMAND"


def descendants(ancestor):
    """Return the ids of the processes below `ancestor`."""
    children = {}
    for path in glob.glob("/proc/[0-9]*/stat"):
        with contextlib.suppress(OSError, ValueError), open(path, "rb") as file:
            _, parent, *_ = file.read().rpartition(b")")[2].split()
            children.setdefault(int(parent), []).append(int(path.split("/")[2]))
    found = children.pop(ancestor, [])
    for pid in found:
        found += children.pop(pid, [])
    return found


def signal_descendants(ancestor, number):
    for pid in descendants(ancestor):
        with contextlib.suppress(ProcessLookupError, PermissionError):
            os.kill(pid, number)


def kill_all(*_):
    signal_descendants(os.getpid(), signal.SIGKILL)
    signal.setitimer(signal.ITIMER_REAL, 0.1)  # Repeat this for the processes that were forked meanwhile.


def main(result):
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, ctypes.c_ulong(1), 0, 0, 0)
    for number in (signal.SIGTERM, signal.SIGALRM):
        signal.signal(number, kill_all)
    shell = subprocess.Popen(["/bin/sh", "-c", f'eval "unset {VARIABLE}; ${VARIABLE}"'], start_new_session=True)
    with contextlib.suppress(ChildProcessError):
        while True:
            pid, status = os.wait()
            if pid == shell.pid:
                shell.returncode = code = os.waitstatus_to_exitcode(status)
                with open(f"{result}.new", "w", encoding="ascii") as file:
                    print(code if code >= 0 else 128 - code, time.monotonic_ns(), file=file)
                os.rename(f"{result}.new", result)
    signal.setitimer(signal.ITIMER_REAL, 0)


if __name__ == "__main__":
    main(*sys.argv[1:])
