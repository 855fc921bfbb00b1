"""A real block device that can hang, with ext4 on it.

The device is a loop device whose image is a file in a second file system. Freezing that outer file system stops every
write to the device, as when a network volume loses its connection. Syncs then block at once, and other calls, such
as write(2), block as soon as they need the journal. A thread that blocks in this way cannot be killed.

A frozen file system must never outlive its test. A watchdog process therefore thaws and unmounts it as soon as a pipe
from this program is closed, whether by close() or by the end of the program.
"""

import fcntl
import os
import subprocess

FIFREEZE, FITHAW = 0xC0045877, 0xC0045878  # From linux/fs.h.
SIZE = 16 << 30  # The images are sparse.
MKFS = ["mkfs.ext4", "-q", "-m", "0", "-E", "lazy_itable_init=0,lazy_journal_init=0"]

# A lazy unmount ends when the last process has left the file system. The kernel then detaches the loop device.
WATCHDOG = """
trap '' HUP INT TERM
read -r _
mountpoint -q "$1" && fsfreeze --unfreeze "$1"
umount --lazy "$2"
umount --lazy "$1"
"""


class Device:
    """A file system at `directory`. Use mount() to get one. Its images are beside the directory."""

    def __init__(self, directory):
        self.directory = os.fspath(directory)
        self.outer = f"{self.directory}.outer"
        self.is_hung = False
        # The watchdog has another session, parent and environment, so that it survives when the processes of a test
        # are killed by any of these.
        self.watchdog = subprocess.Popen(
            ["setsid", "--fork", "sh", "-c", WATCHDOG, "sh", self.outer, self.directory],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env={"PATH": os.environ["PATH"]},
        )

    @classmethod
    def mount(cls, directory):
        """Return a new Device, or None if this program cannot mount one. That needs root and loop devices."""
        if os.geteuid() != 0 or not os.access("/dev/loop-control", os.W_OK):
            return None
        device = cls(directory)
        try:
            device._mount_image(f"{device.outer}.image", 2 * SIZE, device.outer, "-N", "16", "-O", "^has_journal")
            device._mount_image(f"{device.outer}/image", SIZE, device.directory, "-N", "50000", "-J", "size=32")
        except (OSError, subprocess.CalledProcessError):
            device.close()
            return None
        return device

    def _mount_image(self, image, size, directory, *options):
        with open(image, "wb") as file:
            file.truncate(size)
        os.makedirs(directory, exist_ok=True)
        for command in [*MKFS, *options, image], ["mount", "-o", "loop", image, directory]:
            # The command holds the pipe too, so the watchdog cannot act before a mount has ended.
            subprocess.run(command, check=True, capture_output=True, pass_fds=[self.watchdog.stdin.fileno()])

    def _control(self, request):
        descriptor = os.open(self.outer, os.O_RDONLY | os.O_DIRECTORY)
        try:
            fcntl.ioctl(descriptor, request, 0)
        finally:
            os.close(descriptor)

    def hang(self):
        """Stop all writes. Until restore(), this program must not touch the directory, because even a read can block."""
        if not self.is_hung:
            self._control(FIFREEZE)
            self.is_hung = True

    def restore(self):
        if self.is_hung:
            self._control(FITHAW)
            self.is_hung = False

    def close(self):
        """Thaw and unmount the file systems. The caller removes the image together with its temporary directory."""
        self.watchdog.communicate()  # This closes the pipe, and reads the watchdog's output to its end.
        self.is_hung = False
