"""Runs many nodes on one machine. Each has its own loopback address, and all use the same ports."""

import os
import re

from chaos.client import Link
from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.node import Node
from chaos.support.processes import cpu_seconds, read_text

RACKS = 10
OPTIONS = {"memory-bytes": "512mb", "disk-reserve": "8mb"}


class Member(Node):
    """A node with its addresses. `command` starts it."""

    def __init__(self, fleet, index):
        name = f"n{index + 1:03}"
        super().__init__(name, os.path.join(fleet.root, f"{name}.log"))
        self.directory = os.path.join(fleet.root, name)
        self.host, self.port, self.cluster_port = (
            f"127.1.{index // 250}.{index % 250 + 1}",
            fleet.base,
            fleet.base + 100,
        )
        self.peer, self.http = f"{self.host}:{fleet.base + 1000}", f"{self.host}:{fleet.base + 2000}"
        self.rack = f"r{index % min(RACKS, fleet.nodes_count // 2)}"
        self.log_size = 0  # The part of the log that new_deaths has read.
        options = {
            "node-name": name,
            "data-dir": self.directory,
            "rack": self.rack,
            "peer-listen": self.peer,
            "client-listen": f"{self.host}:{self.port}",
            "cluster-listen": f"{self.host}:{self.cluster_port}",
            "http-listen": self.http,
            **fleet.options,
        }
        self.command = [
            fleet.binary,
            "server",
            *(text for key, value in options.items() for text in (f"--{key}", str(value))),
        ]

    def link(self, timeout=10):
        return Link(self.host, self.port, "", timeout)

    def status(self):
        """Return RF.STATUS JSON, or None if the node does not answer."""
        return self.link().status()

    def new_deaths(self):
        """Return the names of the members that this node has logged as dead since the last call."""
        text = read_text(self.log)
        first, self.log_size = self.log_size, text.rfind("\n") + 1
        return set(re.findall(r"gossip: (\S+) is dead", text[first : self.log_size]))


class Fleet(Cluster):
    """A cluster whose nodes are started, but not awaited. `failed` has the names of those that may be declared dead."""

    def __init__(self, binary, nodes, options):
        super().__init__(binary, nodes, OPTIONS | options)
        self.failed = set()
        self.declared = set()  # The names that some node has logged as dead.

    def start(self):
        self.nodes = [Member(self, index) for index in range(self.nodes_count)]
        members = ",".join(f"{node.name}@{node.peer} rack={node.rack}" for node in self.nodes)
        for node in self.nodes:
            node.command += ["--initial-members", members]
            node.launch(node.command)

    def join(self, seed):
        node = Member(self, len(self.nodes))
        self.nodes.append(node)
        node.launch([*node.command, "--join", f"{seed.host}:{seed.port}"])

    def healthy(self):
        return [node for node in self.nodes if node.name not in self.failed]

    def check_health(self):
        """Fail if a healthy member has exited, or if any node has declared one dead."""
        for node in self.nodes:
            names = node.new_deaths()
            self.declared |= names
            check(names <= self.failed, f"{node.name} has declared healthy members dead: {sorted(names - self.failed)}")
        for node in self.healthy():
            node.check_alive()

    def cpu_seconds(self):
        """Return {process id: its CPU time} for the running nodes."""
        return {node.pid: cpu_seconds([node.pid]) for node in self.nodes if node.is_running()}

    def stop(self):
        self.check_health()
        self.check_logs()

    def print_logs(self):
        """The logs are too many to print, so the directory is kept."""
        os.environ["RINGFORT_E2E_KEEP"] = "1"

    def clean_up(self):
        for node in self.nodes:
            if node.is_running():
                node.kill()
        super().clean_up()
