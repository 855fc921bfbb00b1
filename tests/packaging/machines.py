"""Test machines: process trees with their own mounts, host name and process ids, in the network namespaces of a Lab."""

import os
import pathlib
import shlex
import subprocess

from chaos.support.checks import check
from chaos.support.processes import read_text
from chaos.support.waiting import wait_until

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[1]

SYSTEM_PATH = "/usr/sbin:/usr/bin:/sbin:/bin"
# The kernel kills all processes of a machine when its first process ends, and that one when the test ends.
ISOLATED = [
    "setpriv",
    "--pdeathsig",
    "KILL",
    "unshare",
    "--mount",
    "--uts",
    "--ipc",
    "--pid",
    "--kill-child",
    "sh",
    "-ec",
]


class Machine:
    """A machine whose first process is the shell script `boot`, in the network namespace `space`."""

    def __init__(self, space, boot, log):
        self.log = log
        with open(log, "ab") as file:
            self.process = subprocess.Popen(
                [*space.prefix(), *ISOLATED, boot], stdin=subprocess.DEVNULL, stdout=file, stderr=file
            )
        children = f"/proc/{self.process.pid}/task/{self.process.pid}/children"
        wait_until(lambda: self.process.poll() is not None or read_text(children), "a machine starts", 180)
        self.pid = int(read_text(children) or 0) or None  # None if the machine has already stopped.

    def wait(self, condition, what):
        """Like wait_until, but fail at once if the machine has stopped."""

        def holds():
            check(self.process.poll() is None, f"a machine stopped before {what}:\n{read_text(self.log)}")
            return condition()

        return wait_until(holds, lambda: f"{what}:\n{read_text(self.log)}", 180)

    def wait_file(self, path):
        self.wait(lambda: os.path.exists(f"/proc/{self.pid}/root{path}"), f"{path} exists")

    def command(self, *words):
        """Return the command line that runs a program on this machine."""
        return [
            "nsenter",
            "--target",
            str(self.pid),
            "--mount",
            "--uts",
            "--ipc",
            "--net",
            "--pid",
            "--root",
            "--wd",
            "env",
            "-i",
            f"PATH={SYSTEM_PATH}",
            *words,
        ]

    def power_off(self):
        self.process.kill()
        self.process.wait()


def staged_machine(space, directory):
    """Start a machine that shares the host's programs, but has an /etc, a /var/lib and a /var/cache of its own."""
    for name in ("etc", "lib", "cache"):
        (directory / name).mkdir(parents=True)
    (directory / "etc/passwd").write_text("root:x:0:0::/root:/bin/sh\n")
    (directory / "etc/group").write_text("ringfort:x:0:\n")  # A user namespace has no other group.
    machine = Machine(
        space,
        f"""cd {shlex.quote(str(directory))}
                                 cp -R /etc/ld.so.cache /etc/alternatives etc/
                                 mount -t proc proc /proc
                                 mount -t tmpfs shm /dev/shm
                                 mount --bind lib /var/lib
                                 mount --bind cache /var/cache
                                 mount --bind etc /etc
                                 touch /etc/booted
                                 exec sleep infinity""",
        directory / "console",
    )
    machine.wait_file("/etc/booted")
    return machine
