"""Clusters of real processes. A cluster is one `ringfort demo` in a temporary directory, on free ports."""

import os
import re
import shlex
import shutil
import subprocess
import tempfile

from chaos.support.checks import Failed, Finished, check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, run, spawn, stop, tail
from chaos.support.resp import Connection
from chaos.support.waiting import START_S, wait_until

LONG_TIMEOUT_MS = 5000


class DemoNode(Node):
    """A node on the ports and in the directory of a Cluster."""

    def __init__(self, cluster, number, pid=None):
        self.directory = os.path.join(cluster.directory, f"n{number}")
        super().__init__(f"n{number}", os.path.join(self.directory, "log"), pid)
        self.cluster = cluster
        self.number = number
        self.command = None  # The command line with which the test starts the node.
        self.port = cluster.base + number - 1
        self.cluster_port = self.port + 100
        self.peer_port = self.port + 1000
        self.configuration = os.path.join(self.directory, "ringfort.conf")

    def connect(self, timeout=10):
        return Connection(self.port, timeout)

    def has_ended(self):
        return super().has_ended() if self.process is not None else self.start_command() is not None

    def start_command(self):
        """Return the restart command that the demo printed for this node."""
        text = read_text(self.cluster.output)
        found = re.search(rf"^n{self.number} \(pid {self.pid}\).*start it again with: (.*)$", text, re.MULTILINE)
        return shlex.split(found.group(1)) if found else None

    def start(self, *more):
        """Restart the node with the demo's command. The options in `more` apply to this start only."""
        self.command = self.start_command() or self.command
        self.launch([*self.command, *more])

    def is_serving(self):
        try:
            with self.connect(2) as connection:
                return connection.info().get("serving") == "1"
        except (OSError, AttributeError):  # Not listening yet, or INFO returned an error.
            return False

    def wait_serving(self, seconds=START_S):
        def serves():
            check(self.is_running(), f"{self.name} has exited; its log:\n{tail(self.log)}")
            return self.is_serving()

        wait_until(serves, lambda: f"{self.name} serves; its log:\n{tail(self.log)}", seconds)

    def live_count(self):
        """How many members this node sees alive, itself included."""
        try:
            with self.connect(2) as connection:
                return int(connection.info().get("members_live", 0))
        except (OSError, AttributeError):
            return 0


class Cluster:
    """A `ringfort demo` in a temporary directory; a context manager that always cleans up.

    With sanitizers on a busy machine, a node can stall for longer than the default request timeout. A test
    that expects large or numerous requests to succeed, and is not about timeouts, sets `long_timeout`.
    One that gives the user `default` a password at run time sets `has_secret`."""

    def __init__(self, binary, nodes=3, options=None, long_timeout=False, has_secret=False):
        self.binary = binary
        self.nodes_count = nodes
        self.options = options or {}
        if long_timeout:
            self.options = {"request-timeout-ms": LONG_TIMEOUT_MS, **self.options}
        self.root = tempfile.mkdtemp(prefix="ringfort-e2e-")
        os.environ["XDG_STATE_HOME"] = self.root  # Consumers save their positions there.
        if has_secret:
            self.options = {"secret-file": os.path.join(self.root, "secret"), **self.options}
            run([binary, "create-secret", self.options["secret-file"]])
        self.directory = os.path.join(self.root, "demo")
        self.output = os.path.join(self.root, "demo.log")
        self.base = reserve_ports()
        self.process = None
        self.nodes = []

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.clean_up()
            raise
        return self

    def __exit__(self, kind, *_):
        try:
            if kind in (None, Finished):
                self.stop()
            else:
                self.print_logs()
        except Failed:
            self.print_logs()
            raise
        finally:
            self.clean_up()

    def __getitem__(self, index):
        return self.nodes[index]

    def command(self):
        """Return the command line of the demo."""
        options = [text for key, value in self.options.items() for text in (f"--{key}", str(value))]
        return [
            self.binary,
            "demo",
            "--nodes",
            str(self.nodes_count),
            "--dir",
            self.directory,
            "--port",
            str(self.base),
            *options,
        ]

    def start(self):
        """Start all nodes, reusing any existing data."""
        with open(self.output, "wb"):
            pass  # Truncate the log, which names the previous run's processes.
        self.process = spawn(self.command(), self.output)

        def is_up():
            text = read_text(self.output)
            check(self.process.poll() is None, f"the demo has exited:\n{text}")
            return "Ctrl-C stops all nodes" in text

        wait_until(is_up, "the demo serves", 2 * START_S)
        pids = re.findall(r"^  n(\d+) +(\d+) +127", read_text(self.output), re.MULTILINE)
        check_equal(len(pids), self.nodes_count, "nodes that the demo lists")
        self.nodes = [DemoNode(self, int(number), int(pid)) for number, pid in pids]

    def add_router(self):
        """Join a node of weight 0 that has the cluster's request timeout, and wait until it reaches all members."""
        return self.add_node("--weight", "0", "--request-timeout-ms", str(self.options["request-timeout-ms"]))

    def add_node(self, *options):
        """Join a node, and wait until it reaches all members."""
        node = DemoNode(self, len(self.nodes) + 1)
        node.log = os.path.join(self.root, f"{node.name}.log")
        node.command = [
            self.binary,
            "join",
            f"127.0.0.1:{self[0].port}",
            "--node-name",
            node.name,
            "--data-dir",
            node.directory,
            "--client-listen",
            f"127.0.0.1:{node.port}",
            "--peer-listen",
            f"127.0.0.1:{node.peer_port}",
            *options,
        ]
        self.nodes.append(node)
        node.launch(node.command)
        node.wait_serving()
        wait_until(lambda: node.live_count() == len(self.nodes), f"{node.name} reaches all members")
        return node

    def wait_all_live(self, seconds=START_S):
        """Wait until every node sees all nodes alive."""
        for node in self.nodes:
            wait_until(
                lambda node=node: node.live_count() == self.nodes_count,
                lambda node=node: f"{node.name} sees {self.nodes_count} nodes alive, not "
                f"{node.live_count()}; its log:\n{tail(node.log)}",
                seconds,
            )

    def stop(self):
        """Shut all nodes down gracefully and check their logs."""
        for node in self.nodes:
            if node.process is not None and node.process.poll() is None:
                check_equal(stop(node.process), 0, f"exit status of {node.name}")
        if self.process is not None:
            check(stop(self.process) in (0, 1), "the demo exits unexpectedly")
        output = read_text(self.output)
        check("that have not stopped" not in output, f"every node exits in time:\n{output}")
        self.check_logs()

    def check_logs(self):
        """Check that no node exited unexpectedly and that no log matches LOG_ALARMS."""
        for line in read_text(self.output).splitlines():
            check(not re.search(r"was killed by signal (?!9\b)|exited with status [^0]", line), line)
        for node in self.nodes:
            node.check_log()

    def print_logs(self):
        for path in [self.output] + [node.log for node in self.nodes]:
            print(f"--- {os.path.relpath(path, self.root)}\n{tail(path)}", flush=True)

    def end_processes(self):
        """Stop all remaining processes. Subclasses call this before their own cleanup."""
        for process in [node.process for node in self.nodes] + [self.process]:
            if process is not None and process.poll() is None:
                process.terminate()
                process.wait(30)

    def clean_up(self):
        for process in [node.process for node in self.nodes] + [self.process]:
            if process is not None and process.poll() is None:
                process.terminate()
        for process in [node.process for node in self.nodes] + [self.process]:
            if process is not None:
                try:
                    process.wait(20)
                except subprocess.TimeoutExpired:
                    process.kill()
                    process.wait()
        if os.environ.get("RINGFORT_E2E_KEEP"):
            print(f"kept: {self.root}", flush=True)
        else:
            for node in self.nodes:
                remove_data(node.directory)
            shutil.rmtree(self.root, ignore_errors=True)
