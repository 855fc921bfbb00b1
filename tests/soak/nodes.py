"""Runs nodes with a limited amount of memory each, and reads what they consume."""

import contextlib
import math
import os
import re
import time
import urllib.request

from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import END_WITH_PARENT, cpu_seconds, read_text

# For each version of cgroups: the pattern in /proc/self/cgroup, the mount point and the file of the limit.
HIERARCHIES = [
    (r"^\d+:memory:(.*)$", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"),
    (r"^0::(/)", "/sys/fs/cgroup", "memory.max"),
]


def make_cgroup(name, memory_bytes):
    """Create a cgroup with this limit, which covers the page cache too. Return its directory, or None if that is not allowed."""
    for pattern, mount, limit in HIERARCHIES:
        found = re.search(pattern, read_text("/proc/self/cgroup"), re.MULTILINE)
        if found is None or not os.path.exists(f"{mount}/cgroup.procs"):
            continue
        directory = os.path.join(mount + found.group(1), name)
        try:
            os.mkdir(directory)
            with open(os.path.join(directory, limit), "r+", encoding="ascii") as file:
                file.write(str(memory_bytes))
            return directory
        except OSError:
            with contextlib.suppress(OSError):
                os.rmdir(directory)
    return None


def numbers_in(path):
    return {name: int(number) for name, number in re.findall(r"^(\w+):\s+(\d+)", read_text(path), re.MULTILINE)}


def open_files(pid):
    """Count the descriptors of a process, without those of its live data files, whose number follows the data."""
    count = 0
    for descriptor in os.listdir(f"/proc/{pid}/fd"):
        with contextlib.suppress(FileNotFoundError):
            count += not os.readlink(f"/proc/{pid}/fd/{descriptor}").endswith((".sst", ".blob"))
    return count


class LimitedNode(DemoNode):
    """A node in its own cgroup, or with the option memory-bytes if there can be no cgroup."""

    def __init__(self, cluster, number, verb):
        super().__init__(cluster, number)
        os.makedirs(self.directory)
        self.store = os.path.join(self.directory, "data")  # The log is beside it, and outlasts a rebuild.
        self.http_port = self.port + 2000
        # The monotonic times at which the test last began to stop the node, and at which it then saw it serve.
        self.stopped_s, self.serving_s = -math.inf, math.inf
        self.cgroup = make_cgroup(f"ringfort-soak-{os.getpid()}-{self.name}", cluster.memory_bytes)
        options = {
            "node-name": self.name,
            "data-dir": self.store,
            "client-listen": f"127.0.0.1:{self.port}",
            "peer-listen": f"127.0.0.1:{self.peer_port}",
            "http-listen": f"127.0.0.1:{self.http_port}",
            **({} if self.cgroup else {"memory-bytes": cluster.memory_bytes}),
            **cluster.options,
        }
        self.command = [
            cluster.binary,
            *verb,
            *(text for key, value in options.items() for text in (f"--{key}", str(value))),
        ]

    def start(self):
        enter = ["sh", "-ec", f'echo $$ >{self.cgroup}/cgroup.procs; exec "$0" "$@"'] if self.cgroup else []
        self.launch(self.command, END_WITH_PARENT + enter)

    def note_stop(self):
        """Allow the node to fail its clients until note_serving."""
        self.stopped_s, self.serving_s = time.monotonic(), math.inf

    def note_serving(self):
        self.serving_s = time.monotonic()

    def usage(self):
        """Return the memory of the process, and its totals since it started. Raise OSError if it is not running."""
        memory, io = numbers_in(f"/proc/{self.pid}/status"), numbers_in(f"/proc/{self.pid}/io")
        if "VmRSS" not in memory or not io:
            raise ProcessLookupError(self.name)
        return {
            "resident": 1024 * memory["VmRSS"],
            "resident_peak": 1024 * memory["VmHWM"],
            "files": open_files(self.pid),
            "cpu_s": cpu_seconds([self.pid]),
            "read": io["read_bytes"],
            "written": io["write_bytes"],
        }

    def figures(self):
        """Return the whole numbers of INFO by name."""
        with self.connect(60) as connection:
            text = connection.call("INFO", "ringfort", "repair").decode()
        return {name: int(number) for name, number in re.findall(r"^(\w+):(\d+)\r?$", text, re.MULTILINE)}

    def metrics(self):
        """Return the metrics by name, including their labels. Raise OSError if the node does not answer."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self.http_port}/metrics", timeout=2) as reply:
            return {
                name: float(value)
                for name, value in re.findall(r"^(\w\S*) (\S+)$", reply.read().decode(), re.MULTILINE)
            }


class LimitedCluster(Cluster):
    """Three nodes with `memory_bytes` each."""

    def __init__(self, binary, memory_bytes, options):
        super().__init__(binary, options=options)
        self.memory_bytes = memory_bytes

    def add(self, *verb):
        node = LimitedNode(self, len(self.nodes) + 1, verb)
        node.start()
        self.nodes.append(node)
        return node

    def start(self):
        members = ",".join(f"n{index + 1}@127.0.0.1:{self.base + 1000 + index}" for index in range(self.nodes_count))
        for _ in range(self.nodes_count):
            self.add("server", "--initial-members", members)
        for node in self.nodes:
            node.wait_serving()
            node.note_serving()

    def clean_up(self):
        super().clean_up()
        for node in self.nodes:
            if node.cgroup:
                os.rmdir(node.cgroup)
