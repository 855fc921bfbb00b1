"""Reserves a fixed share of CPU for each node on this machine.

Each process runs in a cgroup with a CPU quota and a high weight. Nodes therefore take no CPU from
each other, and a joining node adds capacity as a new machine would.
"""

import os

from chaos.support.checks import check

TREES = ["/sys/fs/cgroup", "/sys/fs/cgroup/cpu"]  # Version 2 and version 1 of cgroups.
# The kernel's minimum. A process that exceeds it is throttled until the period ends.
QUOTA_US = 1000


def write(path, text):
    with open(path, "w", encoding="ascii") as file:
        file.write(text)


def files_of(tree):
    """Return the weight and quota files with their formats, or None if the tree has no CPU
    controller."""
    if os.path.exists(os.path.join(tree, "cpu.cfs_quota_us")):
        return ("cpu.shares", "262144"), [("cpu.cfs_period_us", "{period}"), ("cpu.cfs_quota_us", "{quota}")]
    control = os.path.join(tree, "cgroup.subtree_control")
    if os.access(control, os.W_OK):
        with open(os.path.join(tree, "cgroup.controllers"), encoding="ascii") as file:
            if "cpu" in file.read().split():
                write(control, "+cpu")
                return ("cpu.weight", "10000"), [("cpu.max", "{quota} {period}")]
    return None


class Shares:
    """A context manager that holds the cgroups. It does nothing without a percentage."""

    def __init__(self, percent):
        self.percent = percent
        self.groups = []
        self.limited = 0
        if percent:
            self.tree, files = next(((tree, files) for tree in TREES if (files := files_of(tree))), (None, None))
            check(files, "--share needs root, and the cpu controller of cgroups")
            self.weight, self.quota = files

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for group in self.groups:
            os.rmdir(group)

    def put(self, pid, limit=True):
        """Give a process its share. With limit=False, for clients, it only gets a high weight."""
        if not self.percent:
            return
        group = os.path.join(self.tree, f"ringfort-bench-{pid}")
        os.mkdir(group)
        self.groups.append(group)
        period = QUOTA_US * 100 // self.percent
        for name, text in [self.weight, *(self.quota if limit else [])]:
            write(os.path.join(group, name), text.format(period=period, quota=QUOTA_US))
        write(os.path.join(group, "cgroup.procs"), str(pid))
        # Pin each process to one CPU, so that the kernel accounts its usage at every context switch
        # instead of every tick. Clients use the first CPU, which hosts two of five nodes on a
        # two-CPU machine. Otherwise the result would depend on where the scheduler places the
        # clients.
        self.limited += limit
        processor = self.limited % os.cpu_count() if limit else 0
        for thread in os.listdir(f"/proc/{pid}/task"):
            os.sched_setaffinity(int(thread), {processor})
