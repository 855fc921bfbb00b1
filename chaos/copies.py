"""Runs the programs that copy a cluster during a script: `ringfort backup --every`, and `ringfort import --follow`
into another cluster and into a Redis server. copy_checks.py checks the copies afterwards.
"""

import contextlib
import glob
import os
import random
import re
import shutil
import signal
import threading

from chaos.client import Link
from chaos.copy_load import KEPT, OPTIONS, CopyLoad
from chaos.lab import CannotBuild
from chaos.support.cluster import Cluster as DemoCluster
from chaos.support.node import Node
from chaos.support.processes import read_text, start_redis, stop, tail
from chaos.support.resp import served
from chaos.support.waiting import wait_until

EVERY_MS = 400
TICK_S = 0.05
CANARIES = [f"canary:{number}" for number in range(64)]
SUMMARY = re.compile(
    r"is complete: (an increment of )?(?:resumed with )?(\d+) keys(?: \((\d+) partitions were read whole\))?.* as of (\S+)"
)


def has_redis():
    return shutil.which("redis-server") is not None


def compact(time):
    """Convert the time of a snapshot to the form that begins the names of its files."""
    return re.sub("[-:]", "", time)


class Tool(Node):
    """A subcommand that keeps running. `command` returns its arguments for a node of the source."""

    def __init__(self, name, log, command, password=""):
        super().__init__(name, log)
        self.command, self.password = command, password
        self.offset = 0  # Where the output of the current process begins in the log.
        self.is_killed = False

    def start(self, node):
        self.offset, self.is_killed = len(read_text(self.log)), False
        self.launch(
            self.command(node), ["setpriv", "--pdeathsig", "KILL"], env={**os.environ, "REDISCLI_AUTH": self.password}
        )

    def output(self):
        return read_text(self.log)[self.offset :]


class Copies:
    """The tools, their targets and the clients of copy_load.py; a context manager that cleans up."""

    def __init__(self, cluster, load):
        """Whenever a tool starts, it runs the program of the first node."""
        if not has_redis():
            raise CannotBuild("redis-server is not installed (Debian package redis-server)")
        self.cluster, self.load = cluster, load
        self.directory = os.path.join(cluster.directory, f"copies-{load.prefix.split(':')[1]}")
        self.location, self.export = self.path("backup"), self.path("export.rdb")
        self.backup = Tool(
            "the backup",
            self.path("backup.log"),
            lambda node: [
                cluster.nodes[0].binary,
                "backup",
                "-h",
                node.host,
                "-p",
                str(node.port),
                "--every",
                f"{EVERY_MS * load.slowdown}ms",
                "--export",
                self.export,
                self.location,
            ],
            cluster.password,
        )
        self.followers = {}  # Tool -> the port of its target.
        self.records = self.target = None
        self.canaries_count = 0
        self.exits = []  # A description of each exit that no fault explains.
        self.stopping, self.lock = threading.Event(), threading.Lock()
        self.cleanup = contextlib.ExitStack()

    def path(self, name):
        return os.path.join(self.directory, name)

    def tools(self):
        return [self.backup, *self.followers]

    def __enter__(self):
        with contextlib.ExitStack() as self.cleanup:
            os.mkdir(self.directory)
            self.target = self.cleanup.enter_context(DemoCluster(self.cluster.binary, 1, {**OPTIONS, "partitions": 16}))
            redis, port = start_redis(self.path("redis"))
            self.cleanup.callback(stop, redis)
            self.add_follower("Ringfort", self.target[0].port)
            self.add_follower("Redis", port)
            with contextlib.closing(local_link(port)) as link:
                self.records = CopyLoad(self.load, has_field_ttls=link.call("COMMAND", "INFO", "HSETEX") != [None])
            self.load.threads += self.records.clients
            self.begin()
            self.cleanup = self.cleanup.pop_all()
        return self

    def __exit__(self, *failure):
        self.cleanup.__exit__(*failure)

    def add_follower(self, name, port):
        self.followers[
            Tool(
                f"the follower into {name}",
                self.path(f"{name}.log"),
                lambda node: [
                    *("env", "RINGFORT_RETRY_S=86400"),  # A script may take the quorums away for any time.
                    self.cluster.nodes[0].binary,
                    "import",
                    "--follow",
                    "--overwrite",
                    "-p",
                    str(port),
                    "--temp-dir",
                    self.directory,
                    f"redis://:{self.cluster.password}@{node.host}:{node.port}",
                ],
            )
        ] = port

    def begin(self):
        """Make the first copies, so that all later writes must arrive as changes."""
        with contextlib.closing(self.cluster.nodes[0].link(60)) as link:
            for command in self.records.first_commands():
                wait_until(
                    lambda command=command: not str(link.call(*command)).startswith(("TRYAGAIN", "UNCERTAIN")),
                    "a write is served",
                )
        supervisor = threading.Thread(target=self.supervise, daemon=True)
        supervisor.start()
        self.cleanup.callback(supervisor.join)
        self.cleanup.callback(self.stopping.set)
        wait_until(self.summaries, lambda: f"the first snapshot is stored:\n{tail(self.backup.log)}")
        for follower in self.followers:
            wait_until(
                lambda log=follower.log: "has caught up" in read_text(log),
                lambda log=follower.log: f"it catches up:\n{tail(log)}",
            )

    def collect_canaries(self, renews):
        """Count the canaries that are left in the targets, and delete or renew them. The source lacks these keys, so a
        follower deletes them from each partition that it gets whole."""
        for port in self.followers.values():
            with contextlib.closing(local_link(port)) as link:
                served(link, "SELECT", KEPT)
                self.canaries_count += served(link, "DEL", *CANARIES)
                if renews:
                    served(link, "MSET", *(word for key in CANARIES for word in (key, 1)))

    def supervise(self):
        """Start the tools, and again after each exit, as a service manager does. They end with this thread."""
        choice = random.Random(self.load.seed)
        while not self.stopping.wait(TICK_S):
            self.keep_export()
            with self.lock:
                for tool in self.tools():
                    if tool.process is None or (tool.should_run and not tool.is_running()):
                        self.note_exit(tool)
                        tool.start(
                            choice.choice(
                                [node for node in self.cluster.members() if node.should_run] or self.cluster.nodes
                            )
                        )
        for tool in self.tools():
            if tool.process is not None:
                tool.kill()

    def note_exit(self, tool):
        """A follower may fail until it has reached its first node. Nothing else ends a tool by itself."""
        # Excuse: In a chaos test, a follower may fail until it has reached its first node.
        if (
            tool.process is not None
            and not tool.is_killed
            and (tool is self.backup or tool.process.returncode != 1 or "Following" in tool.output())
        ):
            self.exits.append(f"{tool.name} exited with status {tool.process.returncode}:\n{tail(tool.log, 6)}")

    def keep_export(self):
        """Keep the export of the newest snapshot. It was finished before that snapshot's manifest, and the next one later."""
        manifests = sorted(glob.glob(os.path.join(self.location, "*.snapshot")))
        kept = manifests and self.export_of(os.path.basename(manifests[-1]).partition("-")[0])
        if kept and not os.path.exists(kept):
            os.link(self.export, kept + ".new")
            is_its_own = os.stat(kept + ".new").st_mtime_ns <= os.stat(manifests[-1]).st_mtime_ns
            os.rename(kept + ".new", kept) if is_its_own else os.remove(kept + ".new")

    def export_of(self, time):
        return self.path(f"{compact(time)}.rdb")

    def summaries(self):
        """Return {time: (whether it is an increment with keys and without whole partitions)} for the reported snapshots."""
        return {
            time: bool(increment) and int(keys) > 0 and not whole
            for increment, keys, whole, time in SUMMARY.findall(read_text(self.backup.log))
        }

    def increments_count(self):
        """Return the number of true increments whose export was kept."""
        return sum(is_true and os.path.exists(self.export_of(time)) for time, is_true in self.summaries().items())

    def kill(self, tool, number=signal.SIGKILL):
        """Send a signal that ends a tool. The supervisor starts it again."""
        with self.lock:
            if tool.is_running():
                tool.is_killed = True
                tool.signal(number)

    def finish(self, tool):
        """Interrupt a tool for good, and return its exit status."""

        def interrupts():
            with self.lock:
                is_ready = (
                    tool.is_running() and not tool.is_killed and re.search("Following|is complete", tool.output())
                )
                if is_ready:
                    tool.should_run = False
                    tool.signal(signal.SIGINT)
                return is_ready

        wait_until(interrupts, lambda: f"{tool.name} has started:\n{tail(tool.log)}")
        tool.wait_end(status=None)
        return tool.process.returncode

    def flush(self, node, database):
        """Flush a database through a node, and return whether that was acknowledged."""
        with contextlib.closing(node.link()) as link:
            try:
                return link.call("SELECT", database) == "OK" and link.call("FLUSHDB") == "OK"
            except OSError:
                return False


def local_link(port):
    return Link("127.0.0.1", port, "", 60)
