"""Starts `ringfort server` processes in a Lab network and applies process faults to them.

The nodes use a password and a cluster secret, which are required on non-loopback addresses. The
kernel kills every node, even a paused or frozen one, when this program exits (setpriv --pdeathsig
KILL).
"""

import contextlib
import glob
import itertools
import json
import os
import re
import secrets
import shutil
import signal
import struct
import subprocess
import sys
import tempfile

from chaos.client import Link
from chaos.disk import Disk
from chaos.lab import CLIENTS, CannotBuild, Lab
from chaos.proxy import MARK
from chaos.regional import OPTIONS as REGIONAL_OPTIONS
from chaos.support.checks import check
from chaos.support.node import Node, note_of
from chaos.support.processes import ROOT, module_command, read_text, tail
from chaos.support.waiting import wait_until

CLIENT_PORT = 6379
CLUSTER_PORT = 6479
SENTINEL_PORT = 26379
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
        self.database = 0  # That of the tool's keys.
        self.tls = None
        self.was_revived = False  # Another program has started it while the script had it down.
        self.zone = None
        self.freezer = None
        self.disk = None  # A Disk, if the node runs with the shim.

    def link(self, timeout=3.0):
        return Link(self.host, self.port, self.password, timeout, self.database, self.tls)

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
        self.database = cluster.database
        self.binary = cluster.binary  # The program of the next start.
        self.directory = os.path.join(cluster.directory, self.name)
        self.clock = os.path.join(cluster.directory, f"{self.name}.clock")
        self.is_member = index < cluster.begins
        self.joins = None  # The member through which this node joins.
        self.replaces = None  # The member whose partitions it takes.
        self.has_left = False
        self.disk = Disk(self.directory) if cluster.disk_library else None
        self.region = cluster.region_of(index)
        self.zone = cluster.zones.get(index)

    def rack(self):
        """Return the value of the option rack, or None. Without zones, each node of a region has its own rack."""
        if self.region is None and self.zone is None:
            return None
        return f"{self.region or 'lab'}/{self.zone or self.name}"

    def command(self):
        options = {
            "node-name": self.name,
            "data-dir": self.directory,
            "client-listen": f"{self.host}:{CLIENT_PORT}",
            "peer-listen": f"{self.cluster.lab.peer_address(self.index)}:{PEER_PORT}",
            "secret-file": self.cluster.secret,
            "requirepass": self.cluster.password,
            **self.cluster.options,
        }
        if self.region:
            counts = ",".join(f"{name}={count}" for name, count in self.cluster.regions.items())
            options = {"n": counts, **REGIONAL_OPTIONS, **options}
        if self.rack():
            options["rack"] = self.rack()
        if self.cluster.has_all_listeners:
            options["cluster-listen"] = f"{self.host}:{CLUSTER_PORT}"
            options["sentinel-listen"] = f"{self.host}:{SENTINEL_PORT}"
        if self.replaces is not None:
            options["replace"] = self.replaces.name
        if self.joins is not None:
            options["join"] = f"{self.joins.host}:{CLIENT_PORT}"
        # A single node needs no member list, and others can still join it.
        elif self.cluster.begins > 1:
            options["initial-members"] = ",".join(
                f"{node.name}@{node.host}:{PEER_PORT}" + (f" rack={node.rack()}" if node.rack() else "")
                for node in self.cluster.nodes[: self.cluster.begins]
            )
        return [self.binary, "server", *(text for key, value in options.items() for text in (f"--{key}", str(value)))]

    def preloaded(self):
        """Return the command prefix that preloads the libraries for clock skew and disk faults."""
        variables = [f"RINGFORT_SKEW_FILE={self.clock}"] if self.cluster.has_clocks else []
        variables += self.disk.environment() if self.disk else []
        if not variables:
            return []
        libraries = [sanitizer_library(self.binary)]
        for library in filter(None, (self.cluster.skew_library, self.cluster.disk_library)):
            # LD_PRELOAD cannot name a path with a space or a colon, which that of the installation may have.
            libraries.append(os.path.join(self.cluster.directory, os.path.basename(library)))
            with contextlib.suppress(FileExistsError):
                os.symlink(os.path.abspath(library), libraries[-1])
        return ["env", *variables, f"LD_PRELOAD={' '.join(filter(None, libraries))}"]

    def start(self, is_founding=False):
        """Start the node. Call only from the main thread: the process dies with its parent thread."""
        check(not self.should_run, f"{self.name} is already running")
        space = self.cluster.lab.spaces[self.index]
        prefix = [*space.prefix(), "setpriv", "--pdeathsig", "KILL"]
        if is_founding:  # The network is new, so it has no other cluster. Older releases ignore the variable.
            prefix += ["env", "RINGFORT_FOUNDING_WAIT_MS=0"]
        self.launch([*self.preloaded(), *self.command()], prefix, start_new_session=True)  # Ctrl-C is for this program.

    def kill(self):
        self.signal(signal.SIGKILL)
        with self.disk.responding() if self.disk else contextlib.nullcontext():
            self.wait_end(status=None)

    def terminate(self, *seconds):
        """Shut the node down. One that has only just been started must first install its signal handler."""

        def handles_signal():
            caught = re.search(r"^SigCgt:\s*(\w+)", read_text(f"/proc/{self.pid}/status"), re.MULTILINE)
            return not self.is_running() or int(caught[1], 16) >> (signal.SIGTERM - 1) & 1

        wait_until(handles_signal, f"{self.name} has started", START_S)
        super().terminate(*seconds)

    def wipe(self):
        """Empty the data directory, which may be a mount point, and remove the commit marker."""
        with contextlib.suppress(FileNotFoundError):
            os.unlink(note_of(self.directory))
        for entry in list(os.scandir(self.directory)):
            (shutil.rmtree if entry.is_dir() else os.unlink)(entry.path)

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
        self.usual = {}  # The permanent settings of each link, such as the delay between regions.
        self.faults = {}  # The settings that replace those until restore().
        with open(log_path, "ab") as log:
            self.process = subprocess.Popen(
                ["setpriv", "--pdeathsig", "KILL", *module_command("chaos.proxy")],
                cwd=ROOT,
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=log,
                text=True,
                start_new_session=True,  # It must still answer after Ctrl-C, while the faults are removed.
            )
        self.log = log_path
        self.serials = itertools.count()

    def name(self, a, b):
        """Return the name of the link between two nodes. The node whose name sorts first connects."""
        if CLIENTS in (a, b):
            return f"clients/{self.names[min(a, b)]}"
        return "-".join(sorted((self.names[a], self.names[b])))

    def tell(self, **command):
        serial = next(self.serials)
        self.process.stdin.write(json.dumps({"serial": serial, **command}) + "\n")
        self.process.stdin.flush()
        # Ctrl-C can have left the answer to an earlier command unread.
        while not (answer := self.process.stdout.readline()).startswith(f"done {serial} "):
            check(answer, f"the proxy has ended:\n{tail(self.log)}")
        return json.loads(answer.split(" ", 2)[2])

    def set_usual(self, link, settings):
        self.usual.setdefault(link, {}).update(settings)
        self.add_fault(link, {})

    def add_fault(self, link, settings):
        """Change some settings of a link, and keep the others."""
        self.faults.setdefault(link, {}).update(settings)
        self.tell(set=link, **{**self.usual.get(link, {}), **self.faults[link]})

    def restore(self):
        """Remove the faults of all links."""
        self.faults = {}
        for link in self.links:
            self.add_fault(link, {})

    def close(self):
        self.process.stdin.close()
        self.process.wait(10)


class Cluster:
    """A context manager that runs `count` nodes in a Lab and always cleans up."""

    is_users = False

    def __init__(
        self, binary, count, options=None, has_proxy=False, skew_library=None, spares=0, regions=None, disk_library=None
    ):
        """`spares` is the number of additional nodes, which are started only when they join. `regions` maps the name
        of each region to its number of nodes, and needs the proxy."""
        check(count + spares < 10, "at most 9 nodes are supported, because node names must sort numerically")
        self.binary = binary
        self.begins = count
        self.count = count + spares
        self.options = options or {}
        self.regions = regions or {}
        self.has_proxy = has_proxy
        self.disk_library = disk_library
        # The following can be changed until the cluster is entered.
        self.node_regions = dict(enumerate(name for name, size in self.regions.items() for _ in range(size)))
        self.zones = {}  # Node index -> name.
        self.has_local_proxy = False  # The proxy also carries the links within a region, which slows them down.
        self.database = 0  # That of the tool's keys.
        self.has_all_listeners = False  # The nodes also serve Redis Cluster and Sentinel clients.
        self.wants_devices = False  # See Disk.mount_device.
        self.skew_library = skew_library
        self.has_clocks = skew_library is not None
        self.password = secrets.token_hex(8)
        self.directory = os.path.realpath(tempfile.mkdtemp(prefix="ringfort-chaos-"))
        self.secret = os.path.join(self.directory, "secret")
        self.clock_offset_s = 0  # Of all nodes at their first start.
        self.moved = []  # The indexes of the nodes that have another peer address from their first start.
        self.lab = self.proxy = None
        self.nodes = []

    def region_of(self, index):
        return self.node_regions.get(index)

    def proxied_pairs(self):
        return [
            (dialer, acceptor)
            for dialer, acceptor in itertools.combinations(range(self.count), 2)
            if not self.regions or self.has_local_proxy or self.region_of(dialer) != self.region_of(acceptor)
        ]

    def add_links(self):
        for dialer, acceptor in self.proxied_pairs():
            name = self.proxy.name(dialer, acceptor)
            self.proxy.tell(
                link=name,
                listen=[self.lab.address(dialer), PROXY_PORT + acceptor],
                to=[self.lab.address(acceptor), PEER_PORT],
                namespace=self.lab.spaces[dialer].path(),
            )
            self.proxy.links.append(name)
            if self.region_of(dialer) != self.region_of(acceptor):
                self.proxy.set_usual(name, {"delay_ms": WAN_DELAY_MS})
        self.lead_links()

    def lead_links(self):
        """Redirect peer connections to the proxy. NAT is needed because nodes gossip their real
        addresses."""
        rules = {dialer: [f"meta mark {MARK} accept"] for dialer in range(self.count)}
        for dialer, acceptor in self.proxied_pairs():
            to, listener = self.lab.peer_address(acceptor), f"{self.lab.address(dialer)}:{PROXY_PORT + acceptor}"
            self.proxy.tell(redirect=self.proxy.name(dialer, acceptor), to=[to, PEER_PORT])
            rules[dialer].append(f"ip daddr {to} tcp dport {PEER_PORT} dnat ip to {listener}")
        for dialer, lines in rules.items():
            self.lab.lead(dialer, lines)

    def move(self, node):
        """Give a node that is down a new peer address."""
        self.lab.move(node.index)
        if self.has_proxy:
            self.lead_links()

    def members(self):
        return [node for node in self.nodes if node.is_member]

    def __enter__(self):
        try:
            self.lab = Lab(self.count)
            for index in self.moved:
                self.lab.move(index)
            if self.has_proxy:
                self.proxy = Proxy(
                    [f"n{index + 1}" for index in range(self.count)], os.path.join(self.directory, "proxy.log")
                )
                self.add_links()
            descriptor = os.open(self.secret, os.O_WRONLY | os.O_CREAT, 0o600)
            with os.fdopen(descriptor, "w") as file:
                file.write(secrets.token_hex(32))
            self.nodes = [LabNode(self, index) for index in range(self.count)]
            for node in self.nodes if self.wants_devices else []:
                node.disk.mount_device()
            for node in self.members():
                node.set_clock(self.clock_offset_s)
                node.start(is_founding=True)
            self.wait_whole(START_S)
        except BaseException as problem:
            self.clean_up(is_failed=isinstance(problem, Exception))
            raise
        return self

    def __exit__(self, kind, *_):
        self.clean_up(is_failed=kind is not None and issubclass(kind, Exception))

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
                or status["partitions_moving"] + status["copies_left"] > 0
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
                if node.disk:
                    node.disk.restore()
                node.process.wait()
            if node.freezer is not None:
                remove_freezer(node.freezer)
            # A marker that another user's node has left can have the same name, because inode numbers are reused.
            with contextlib.suppress(FileNotFoundError, PermissionError):
                os.unlink(note_of(node.directory))
            if node.disk:
                node.disk.close()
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
