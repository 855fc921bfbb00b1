"""Makes sure that the steps of a qualification leave nothing behind, however they or the qualification end.

Each step has a mount namespace of its own, and its network namespaces have no names. When its last process has ended,
the kernel therefore removes its mounts and namespaces, and detaches the loop devices of `mount -o loop`. What remains
to do is to end the processes, which all inherit an environment variable, and to remove their cgroups.

Run as a program, this module is the guard, which does both when the qualification ends, even by SIGKILL.
"""

import contextlib
import functools
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterator

MARK = "RINGFORT_QUALIFICATION"  # The processes of a step inherit this variable.
CGROUP_NAME = r"ringfort-[a-z]+-(\d+)-.*"  # The number is the process that has created the cgroup.
STOP_S = 20
POLL_S = 0.05


@functools.cache
def isolation() -> list[str]:
    """Return the words that give a command a mount namespace. A user who cannot create one cannot mount either."""
    words = ["unshare", "--mount"]
    return words if subprocess.run([*words, "true"], stderr=subprocess.DEVNULL, check=False).returncode == 0 else []


def signal_marked(prefix: str, number: int) -> bool:
    """Send a signal to each process whose mark begins with `prefix`. Return whether there was any."""
    entry, was_found = os.fsencode(f"\0{MARK}={prefix}"), False
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/environ", "rb") as file:
            if entry in b"\0" + file.read():
                os.kill(int(pid), number)
                was_found = True
    return was_found


def repeat_while(attempt: Callable[[], bool]) -> None:
    deadline = time.monotonic() + STOP_S
    while attempt() and time.monotonic() < deadline:
        time.sleep(POLL_S)


def kill_marked(prefix: str) -> None:
    repeat_while(lambda: signal_marked(prefix, signal.SIGKILL))


def cgroups() -> dict[str, int]:
    """Return the cgroups of the project's tests, each with the process that has created it."""
    return {
        path: int(match[1])
        for path, _, _ in os.walk("/sys/fs/cgroup")
        if (match := re.fullmatch(CGROUP_NAME, os.path.basename(path)))
    }


def is_running(pid: int) -> bool:
    try:
        return bool(pathlib.Path(f"/proc/{pid}/cmdline").read_bytes())  # That of a zombie is empty.
    except OSError:
        return False


def remove_cgroups(paths: list[str]) -> bool:
    """Remove these cgroups and those below them. Return whether any remains, because its processes are still ending."""
    for top in paths:
        for path, _, _ in os.walk(top, topdown=False):
            with contextlib.suppress(OSError):
                os.rmdir(path)
    return any(map(os.path.exists, paths))


@contextlib.contextmanager
def guarded(mark: str) -> Iterator[None]:
    """Run the guard of the processes with this mark. It acts when its input is closed, here or by our death."""
    with subprocess.Popen(
        [sys.executable, "-BIS", __file__, mark], stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
    ) as process:
        assert process.stdout is not None
        process.stdout.readline()  # The guard is ready.
        yield


def guard(mark: str) -> None:
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    earlier = cgroups()
    print("ready", flush=True)
    sys.stdin.read()
    signal_marked(mark, signal.SIGTERM)  # This lets a step delete its temporary files.
    repeat_while(lambda: signal_marked(mark, 0))
    kill_marked(mark)
    abandoned = [path for path, pid in cgroups().items() if path not in earlier and not is_running(pid)]
    repeat_while(lambda: remove_cgroups(abandoned))


if __name__ == "__main__":
    guard(sys.argv[1])
