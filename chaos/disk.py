"""The disk faults of a node. chaos/preload/shim.c is preloaded into the node, and obeys a file that both sides map.

A disk that hangs is a real device where one can be mounted. Elsewhere, the shim blocks the syncs.
"""

import contextlib
import ctypes
import glob
import mmap
import os

from chaos.support.checks import check
from chaos.support.device import Device
from chaos.support.shim import Control


class Disk:
    """The state of the disk below one data directory. It outlasts restarts of the node."""

    def __init__(self, directory):
        self.directory = directory
        self.path = f"{directory}.disk"
        self.usual_delay_s = 0
        self.device = None
        with open(self.path, "w+b") as file:
            file.truncate(ctypes.sizeof(Control))
            self.control = Control.from_buffer(mmap.mmap(file.fileno(), 0))

    def mount_device(self):
        """Put the directory, which must be empty, on a real device if that is possible."""
        self.device = Device.mount(self.directory)

    def close(self):
        if self.device:
            self.device.close()

    def environment(self):
        """Return the variables for the shim. Its journal serves only to reconstruct power failures."""
        return [f"CRASH_ROOT={self.directory}", f"CRASH_CONTROL={self.path}", f"CRASH_JOURNAL={os.devnull}"]

    def set_delay(self, seconds):
        self.control.sync_delay_us = round(seconds * 1e6)

    def set_usual_delay(self, seconds):
        """Set the duration of a sync, now and after restore()."""
        self.usual_delay_s = seconds
        self.set_delay(seconds)

    def hang(self):
        if self.device:
            self.control.is_real = 1
            self.device.hang()
        else:
            self.control.is_hung = 1

    @contextlib.contextmanager
    def responding(self):
        """Interrupt the hang of a real device. A killed process cannot end while it waits for one."""
        was_hung = self.device and self.device.is_hung
        if was_hung:
            self.device.restore()
        yield
        if was_hung:
            self.device.hang()

    def fill(self):
        self.control.free_bytes = 0
        self.control.is_limited = 1

    def restore(self):
        self.set_delay(self.usual_delay_s)
        if self.device:
            self.device.restore()
        self.control.is_real = 0
        self.control.is_hung = 0
        self.control.is_limited = 0


class DamagedFile:
    """A table file with a changed bit. A rebuilt store can use its name again."""

    def __init__(self, path):
        self.path = path
        self.changed_ns = self.modified_ns()

    def modified_ns(self):
        try:
            return os.stat(self.path).st_mtime_ns
        except FileNotFoundError:
            return None

    def is_gone(self):
        return self.changed_ns is None or self.modified_ns() != self.changed_ns


def has_records(path):
    """Return whether a table file belongs to the column family `default`, which its properties name."""
    try:
        with open(path, "rb") as file:
            return b"namedefault" in file.read()
    except FileNotFoundError:
        return False  # A compaction has just replaced it.


def flip_bit(directory, rng):
    """Change one bit of the largest table file with records. Return the file's path and the offset."""
    tables = glob.glob(os.path.join(glob.escape(directory), "store", "*.sst"))
    tables = list(filter(has_records, tables))
    check(tables, f"{directory} has no table file in which a bit could be changed")
    path = max(tables, key=os.path.getsize)
    offset = rng.randrange(os.path.getsize(path) // 4)  # The records come before the index and the filter.
    with open(path, "r+b") as file:
        (byte,) = os.pread(file.fileno(), 1, offset)
        os.pwrite(file.fileno(), bytes([byte ^ 1 << rng.randrange(8)]), offset)
    return path, offset
