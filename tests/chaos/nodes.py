"""Starts `ringfort server` processes in a Lab network and applies process faults to them.

The nodes use a password and a cluster secret, which are required on non-loopback addresses. The
kernel kills every node, even a paused or frozen one, when this program exits (setpriv --pdeathsig
KILL).
"""

import glob
import json
import os
import secrets
import shutil
import struct
import subprocess
import sys
import tempfile

from tests.chaos.client import Link
from tests.chaos.lab import CannotBuild, Lab
from tests.chaos.proxy import MARK
from tests.chaos.regional import OPTIONS as REGIONAL_OPTIONS
from tests.support.checks import check
from tests.support.node import Node
from tests.support.processes import ROOT, module_command, read_text, tail
from tests.support.waiting import wait_until

CLIENT_PORT = 6379
PEER_PORT = 8379
PROXY_PORT = 9000
START_S = 60
WAN_DELAY_MS = 30  # One way, between regions.
FREEZERS = ["/sys/fs/cgroup/unified", "/sys/fs/cgroup"]


def sanitizer_library(binary):
    """Return the path of libasan, which must be preloaded first, or None for a plain build."""
    linked = subprocess.run(["ldd", binary], check=True, stdout=subprocess.PIPE, text=True).stdout
    found = [line.split()[2] for line in linked.splitlines() if "libasan.so" in line]
    return found[0] if found else None


class ChaosNode(Node):
    """A node as the scripts see it: its number, and the address and password of its clients."""

    def __init__(self, index, name, log, address, password, pid=None):
        super().__init__(name, log, pid)
        self.index = index
        self.host, self.port = address
        self.password = password
        self.freezer = None

    def link(self, timeout=3.0):
        return Link(self.host, self.port, self.password, timeout)

    def status(self):
        """RF.STATUS JSON, or None when there is no answer."""
        return self.link().status()


class LabNode(ChaosNode):
    """A node in its own network namespace, with its own clock offset."""

    def __init__(self, cluster, index):
        name = f"n{index + 1}"
        super().__init__(
            index,
            name,
            os.path.join(cluster.directory, f"{name}.log"),
            (cluster.lab.address(index), CLIENT_PORT),
            cluster.password,
        )
        self.cluster = cluster
        self.binary = cluster.binary  # The program of the next start.
        self.directory = os.path.join(cluster.directory, self.name)
        self.clock = os.path.join(cluster.directory, f"{self.name}.clock")
        self.is_member = index < cluster.begins
        self.joins = None  # The member through which this node joins.
        self.has_left = False
        self.region = cluster.region_of(index)

    def rack(self):
        return f"{self.region}/{self.name}"

    def command(self):
        options = {
            "node-name": self.name,
            "data-dir": self.directory,
            "client-listen": f"{self.host}:{CLIENT_PORT}",
            "peer-listen": f"{self.host}:{PEER_PORT}",
            "secret-file": self.cluster.secret,
            "requirepass": self.cluster.password,
            **self.cluster.options,
        }
        if self.region:
            counts = ",".join(f"{name}={count}" for name, count in self.cluster.regions.items())
            options = {"rack": self.rack(), "n": counts, **REGIONAL_OPTIONS, **options}
        if self.joins is not None:
            options["join"] = f"{self.joins.host}:{CLIENT_PORT}"
        # A single node needs no member list, and others can still join it.
        elif self.cluster.begins > 1:
            options["initial-members"] = ",".join(
                f"{node.name}@{node.host}:{PEER_PORT}" + (f" rack={node.rack()}" if node.region else "")
                for node in self.cluster.nodes[: self.cluster.begins]
            )
        return [self.binary, "server", *(text for key, value in options.items() for text in (f"--{key}", str(value)))]

    def skewed(self):
        """Return the command prefix that preloads the clock skew library."""
        if not self.cluster.has_clocks:
            return []
        libraries = [sanitizer_library(self.binary), self.cluster.skew_library]
        return ["env", f"RINGFORT_SKEW_FILE={self.clock}", f"LD_PRELOAD={' '.join(filter(None, libraries))}"]

    def start(self):
        """Start the node. Call only from the main thread: the process dies with its parent thread."""
        check(not self.should_run, f"{self.name} is already running")
        space = self.cluster.lab.spaces[self.index]
        self.launch([*self.skewed(), *self.command()], [*space.prefix(), "setpriv", "--pdeathsig", "KILL"])

    def freeze(self):
        """Suspend the process with the cgroup freezer, which sends no signal."""
        if self.freezer is None:
            self.freezer = make_freezer(f"ringfort-chaos-{os.getpid()}-{self.name}")
        write(os.path.join(self.freezer, "cgroup.procs"), str(self.pid))
        write(os.path.join(self.freezer, "cgroup.freeze"), "1")

    def thaw(self):
        write(os.path.join(self.freezer, "cgroup.freeze"), "0")

    def set_clock(self, seconds):
        """Offset the wall clock by `seconds` (skew.c). The monotonic clock is not affected."""
        with open(self.clock, "r+b" if os.path.exists(self.clock) else "wb") as file:
            file.write(struct.pack("q", round(seconds * 1e9)))

    def obeys_clock(self):
        """Return whether the process has mapped the skew file. TIME cannot show this, because it
        may follow the clocks of the other nodes."""
        return self.clock in read_text(f"/proc/{self.pid}/maps")


def write(path, text):
    with open(path, "w", encoding="ascii") as file:
        file.write(text)


def can_freeze():
    """Return whether cgroups can be created. Root in a user namespace cannot create them."""
    return any(os.path.exists(os.path.join(root, "cgroup.procs")) and os.access(root, os.W_OK) for root in FREEZERS)


def make_freezer(name):
    """Create a freezer cgroup and return its path. Remove the cgroups left by earlier runs."""
    for root in FREEZERS:
        if not os.path.exists(os.path.join(root, "cgroup.procs")):
            continue
        for old in glob.glob(os.path.join(root, "ringfort-chaos-*")):
            if not os.path.exists(f"/proc/{old.split('-')[-2]}"):
                remove_freezer(old)
        path = os.path.join(root, name)
        try:
            os.makedirs(path, exist_ok=True)
        except OSError as problem:
            raise CannotBuild(f"freezing needs a cgroup, which cannot be made: {problem}") from None
        if os.path.exists(os.path.join(path, "cgroup.freeze")):
            return path
        os.rmdir(path)
    raise CannotBuild("freezing needs cgroup v2 mounted at /sys/fs/cgroup or /sys/fs/cgroup/unified")


def remove_freezer(path):
    try:
        write(os.path.join(path, "cgroup.freeze"), "0")
        os.rmdir(path)
    except OSError as problem:
        print(f"the cgroup {path} cannot be removed: {problem}", file=sys.stderr)


class Proxy:
    """Controls the proxy process (proxy.py). A command has taken effect when its call returns."""

    def __init__(self, names, log_path):
        self.names = names
        self.links = []
        self.delays_ms = {}  # The permanent delay of each link between regions.
        with open(log_path, "ab") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *module_command("tests.chaos.proxy")],
                cwd=ROOT,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
            )
        self.log = log_path

    def name(self, a, b):
        """Return the name of the link between two nodes. The node whose name sorts first connects."""
        return "-".join(sorted((self.names[a], self.names[b])))

    def tell(self, **command):
        self.process.stdin.write(json.dumps(command) + "\n")
        self.process.stdin.flush()
        answer = self.process.stdout.readline()
        check(answer.startswith("done "), f"the proxy answers {answer!r}:\n{tail(self.log)}")
        return int(answer.split()[1])

    def restore(self):
        """Remove the faults of all links."""
        for link in self.links:
            self.tell(set=link, delay_ms=self.delays_ms.get(link, 0))

    def close(self):
        self.process.stdin.close()
        self.process.wait(10)


class Cluster:
    """A context manager that runs `count` nodes in a Lab and always cleans up."""

    is_users = False

    def __init__(self, binary, count, options=None, has_proxy=False, skew_library=None, spares=0, regions=None):
        """`spares` is the number of additional nodes, which are started only when they join. `regions` maps the name
        of each region to its number of nodes, and needs the proxy."""
        check(count + spares < 10, "at most 9 nodes are supported, because node names must sort numerically")
        self.binary = binary
        self.begins = count
        self.count = count + spares
        self.options = options or {}
        self.regions = regions or {}
        self.has_proxy = has_proxy
        self.skew_library = skew_library
        self.has_clocks = skew_library is not None
        self.password = secrets.token_hex(8)
        self.directory = tempfile.mkdtemp(prefix="ringfort-chaos-")
        self.secret = os.path.join(self.directory, "secret")
        self.clock_offset_s = 0  # Of all nodes at their first start.
        self.lab = self.proxy = None
        self.nodes = []

    def region_of(self, index):
        return [name for name, count in self.regions.items() for _ in range(count)][index] if self.regions else None

    def add_links(self):
        """Redirect peer connections to the proxy. NAT is needed because nodes gossip their real
        addresses."""
        for dialer in range(self.count):
            rules = [f"meta mark {MARK} accept"]
            for acceptor in range(dialer + 1, self.count):
                if self.regions and self.region_of(dialer) == self.region_of(acceptor):
                    continue  # The proxy would slow down the regional requests.
                name, host = self.proxy.name(dialer, acceptor), self.lab.address(dialer)
                to, port = self.lab.address(acceptor), PROXY_PORT + acceptor
                self.proxy.tell(
                    link=name, listen=[host, port], to=[to, PEER_PORT], namespace=self.lab.spaces[dialer].path()
                )
                rules.append(f"ip daddr {to} tcp dport {PEER_PORT} dnat ip to {host}:{port}")
                self.proxy.links.append(name)
                self.proxy.delays_ms[name] = WAN_DELAY_MS if self.regions else 0
            self.lab.lead(dialer, rules)
        self.proxy.restore()

    def members(self):
        return [node for node in self.nodes if node.is_member]

    def __enter__(self):
        try:
            self.lab = Lab(self.count)
            if self.has_proxy:
                self.proxy = Proxy(
                    [f"n{index + 1}" for index in range(self.count)], os.path.join(self.directory, "proxy.log")
                )
                self.add_links()
            descriptor = os.open(self.secret, os.O_WRONLY | os.O_CREAT, 0o600)
            with os.fdopen(descriptor, "w") as file:
                file.write(secrets.token_hex(32))
            self.nodes = [LabNode(self, index) for index in range(self.count)]
            for node in self.members():
                node.set_clock(self.clock_offset_s)
                node.start()
            self.wait_whole(START_S)
        except BaseException:
            self.clean_up(is_failed=True)
            raise
        return self

    def __exit__(self, kind, *_):
        self.clean_up(is_failed=kind is not None)

    def is_whole(self):
        """Return whether every node serves, sees exactly the expected members alive, has a quorum
        for every partition, and has no handoff in progress."""
        names = [node.name for node in self.members()]
        for node in self.members():
            node.check_alive()
            status = node.status()
            if (
                status is None
                or not status["serving"]
                or status["partitions_reachable"] != status["partitions"]
                or status["partitions_moving"] > 0
                or names != sorted(member["name"] for member in status["members"])
                or not all(member["live"] and member["partitions"] > 0 for member in status["members"])
            ):
                return False
        return True

    def wait_whole(self, seconds):
        wait_until(
            self.is_whole,
            lambda: "every node serves and sees all others alive:\n"
            + "\n".join(f"{node.name}: {node.status()}\n{tail(node.log, 10)}" for node in self.members()),
            seconds,
        )

    def apply_cuts(self, cuts):
        self.lab.apply(cuts)

    def restart(self, node):
        node.start()

    def check_logs(self):
        for node in self.nodes:
            node.check_alive()
            node.check_log()

    def clean_up(self, is_failed):
        for node in self.nodes:
            if node.process is not None:
                node.process.kill()  # Kill before thawing, so that the process does not run again.
                if node.freezer is not None:
                    node.thaw()
                node.process.wait()
            if node.freezer is not None:
                remove_freezer(node.freezer)
        if self.proxy is not None:
            self.proxy.close()
        if self.lab is not None:
            self.lab.close()
        if os.environ.get("RINGFORT_CHAOS_KEEP"):
            print(f"kept: {self.directory}", flush=True)
        else:
            if is_failed:
                for node in self.nodes:
                    print(f"--- {node.name}'s log\n{tail(node.log)}", flush=True)
            shutil.rmtree(self.directory, ignore_errors=True)
