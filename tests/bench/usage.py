"""Counts what the threads of running nodes use: CPU time, and bytes written to the disk."""

import collections
import contextlib
import pathlib
import resource


def kind_of(pid, thread, name):
    """Return "loop", "rocksdb" for flushes and compactions, or "workers" for all other threads."""
    if thread == pid:
        return "loop"
    return "rocksdb" if name.startswith("rocksdb:") else "workers"


def read_process(pid):
    """Return the counters of a process by (thread, kind). They are incomplete if it is exiting."""
    counters = {}
    with contextlib.suppress(OSError):
        for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
            with contextlib.suppress(OSError):
                thread = int(task.name)
                kind = kind_of(pid, thread, (task / "comm").read_text(encoding="ascii"))
                counters[thread, kind] = int((task / "schedstat").read_text(encoding="ascii").split()[0]) / 1e9
        lines = pathlib.Path(f"/proc/{pid}/io").read_text(encoding="ascii").splitlines()
        counters[pid, "written"] = int(dict(line.split(": ") for line in lines)["write_bytes"])
    return counters


class Meter:
    """Measures from its creation on. Nodes may be added to the list, restart or exit meanwhile.

    A thread that has ended counts up to the last call of sample(), so call that a few times a second."""

    def __init__(self, nodes):
        self.nodes = nodes
        self.last = collections.defaultdict(dict)
        self.sample()
        self.first = {name: dict(counters) for name, counters in self.last.items()}

    def sample(self):
        for node in self.nodes:
            if node.is_running():
                self.last[node.name].update(read_process(node.pid))

    def usage(self):
        """Return for each node the seconds of each kind of thread and of its busiest worker, and the bytes written."""
        self.sample()
        result = {}
        for name, counters in self.last.items():
            result[name] = sums = dict.fromkeys(("loop", "workers", "rocksdb", "busiest_worker", "written"), 0)
            for (thread, kind), value in counters.items():
                used = value - self.first.get(name, {}).get((thread, kind), 0)
                sums[kind] += used
                if kind == "workers":
                    sums["busiest_worker"] = max(sums["busiest_worker"], used)
        return result


def children_seconds():
    """Return the CPU time of the child processes that have ended and were waited for."""
    return sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
