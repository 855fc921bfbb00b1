"""Injects faults into an existing cluster on this machine (--nodes).

Processes are paused and killed by the pids that the user provides. A killed node is restarted with
the command line read from /proc. Cuts are nftables rules on the loopback device, in a separate
table that is removed afterwards.

All nodes share the address 127.0.0.1, so a link is identified by its two ports, which are read from
/proc. The sender of a new connection cannot be identified, so cutting one link to a node blocks all
new peer connections to that node. For link faults, connections to peer ports are redirected to the
proxy, and existing connections are reset so that the nodes reconnect. Gossip datagrams travel from
one peer port to another, so a cut drops exactly those of its link and direction.
"""

import os
import shutil
import subprocess
import tempfile

from chaos.lab import NAT, table
from chaos.nodes import START_S, ChaosNode, Proxy, can_freeze, make_freezer, remove_freezer, write
from chaos.proxy import MARK
from chaos.sockets import connections, socket_inodes
from chaos.support.checks import Failed, check
from chaos.support.waiting import wait_until

TABLE = "ringfort_chaos"
TABLE_OF_PROXY = "ringfort_chaos_proxy"
LOOPBACK = "127.0.0.1"


class Refused(Failed):
    """The request is not possible or not permitted. The message gives the reason and the remedy."""


def nft(text):
    result = subprocess.run(
        ["nft", "-f", "-"],
        input=text,
        text=True,
        check=False,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,  # Ctrl-C must not interrupt the removal of the rules.
    )
    if result.returncode != 0:
        raise Failed(f"nft: {result.stdout.strip()}")


class UsersNode(ChaosNode):
    """One node of an existing cluster."""

    def __init__(self, index, address, pid, password):
        host, _, port = address.rpartition(":")
        if not host or not port.isdigit():
            raise Refused(f"--nodes takes HOST:PORT,... of standalone-mode listeners, not '{address}'")
        super().__init__(index, address, os.devnull, (host, int(port)), password, pid)
        self.peer_port = None
        self.how = None  # (command, directory) for restarting a killed node.
        status = self.status()
        if status is None:
            raise Refused(
                f"{address} does not answer RF.STATUS; is it a node's standalone-mode listener, and is "
                "--password correct?"
            )
        me = next(member for member in status["members"] if member["self"])
        self.name = me["name"]
        self.peer_port = int(me["peer"].rpartition(":")[2])
        self.check_pid()

    def check_pid(self):
        """Check that the pid belongs to the process on the node's port, so that no other process is
        killed."""
        if self.pid is None:
            return
        try:
            own = socket_inodes(self.pid)
            with open(f"/proc/{self.pid}/net/tcp", encoding="ascii") as file:
                rows = [line.split() for line in file.readlines()[1:]]
        except (FileNotFoundError, PermissionError) as problem:
            raise Refused(f"--pids: cannot inspect process {self.pid}: {problem}") from None
        if not any(row[9] in own and row[3] == "0A" and int(row[1].split(":")[1], 16) == self.port for row in rows):
            raise Refused(
                f"--pids: process {self.pid} does not listen on port {self.port} of "
                f"{self.name}; list the pids in the order of --nodes"
            )

    def save_command(self):
        proc = f"/proc/{self.pid}"
        with open(f"{proc}/cmdline", "rb") as file:
            command = [os.fsdecode(word) for word in file.read().split(b"\0")[:-1]]
        log = os.readlink(f"{proc}/fd/1")
        command[0] = os.readlink(f"{proc}/exe")
        self.how = command, os.readlink(f"{proc}/cwd")
        self.log = log if os.path.isfile(log) else os.devnull

    def kill(self):
        self.save_command()
        super().kill()

    def terminate(self):
        self.save_command()
        super().terminate()

    def start(self):
        """Restart the node with its saved command line, in a new session so that it outlives this
        program."""
        command, directory = self.how
        self.launch(command, prefix=[], cwd=directory, start_new_session=True)
        self.how = None

    def freeze(self):
        """Move the process into a new cgroup and freeze it. `freezer` holds that cgroup and the original one."""
        freezer = make_freezer(f"ringfort-chaos-{os.getpid()}-{self.index + 1}")
        with open(f"/proc/{self.pid}/cgroup", encoding="utf-8") as file:
            own = next(line[3:].rstrip("\n") for line in file if line.startswith("0::"))
        self.freezer = freezer, os.path.dirname(freezer) + own
        write(os.path.join(freezer, "cgroup.procs"), str(self.pid))
        write(os.path.join(freezer, "cgroup.freeze"), "1")

    def thaw(self):
        freezer, own = self.freezer
        write(os.path.join(freezer, "cgroup.freeze"), "0")
        write(os.path.join(own, "cgroup.procs"), str(self.pid))
        remove_freezer(freezer)
        self.freezer = None


class UsersCluster:
    """A context manager for an existing cluster, which removes all nftables rules on exit."""

    is_users = True

    def __init__(self, addresses, pids, password, may_cut):
        if pids and len(pids) != len(addresses):
            raise Refused(f"--pids must name one process for each of the {len(addresses)} nodes, in their order")
        self.password = password
        self.may_cut = may_cut
        self.nodes = [
            UsersNode(index, address, pids[index] if pids else None, password)
            for index, address in enumerate(addresses)
        ]
        status = self.nodes[0].status()
        if len(status["members"]) != len(self.nodes):
            raise Refused(f"the cluster has {len(status['members'])} members: name all of them in --nodes")
        self.has_pids = bool(pids)
        self.has_cuts = False
        self.proxy = None  # Set only for scripts that need the proxy.
        self.directory = None  # Created in __enter__, after all arguments are validated.

    def members(self):
        return self.nodes

    def refuse(self, script):
        """Raise Refused if the script cannot run on this cluster."""
        beyond = script.needs & {"clocks", "copies", "members", "plaintext"} | (
            {"regions"} if script.regions else set()
        )
        if beyond:
            raise Refused(
                f"{script.name} must start its own cluster ({', '.join(sorted(beyond))}): " "run it without --nodes"
            )
        if script.needs - {"output"} and not self.has_pids:
            raise Refused(f"{script.name} needs --pids, one for each of --nodes in their order")
        if "freeze" in script.needs and not can_freeze():
            raise Refused(f"{script.name} creates a cgroup: run it as root")
        if script.needs & {"cut", "proxy"}:
            if not self.may_cut:
                raise Refused(
                    f"{script.name} would put nftables rules on this machine's loopback device, into the "
                    f"tables inet {TABLE} and {TABLE_OF_PROXY}: pass --i-own-this-machine to allow this"
                )
            if os.geteuid() != 0:
                raise Refused(f"{script.name} sets nftables rules: run it as root")
            if any(node.host != LOOPBACK for node in self.nodes):
                raise Refused(f"{script.name} can cut only nodes on {LOOPBACK}")
        if script.nodes_min > len(self.nodes):
            raise Refused(f"{script.name} needs {script.nodes_min} nodes, not {len(self.nodes)}")

    def __enter__(self):
        self.wait_whole(START_S)
        self.directory = tempfile.mkdtemp(prefix="ringfort-chaos-")
        return self

    def __exit__(self, *_):
        try:
            if self.has_cuts:
                self.apply_cuts({})
            if self.proxy is not None:
                nft(table(TABLE_OF_PROXY))
                self.proxy.close()  # Closing the proxy makes the nodes reconnect directly.
                self.proxy = None
                self.wait_whole(START_S)
        finally:
            shutil.rmtree(self.directory, ignore_errors=True)

    def is_whole(self):
        for node in self.nodes:
            node.check_alive()
            status = node.status()
            if (
                status is None
                or not status["serving"]
                or status["partitions_reachable"] != status["partitions"]
                or not all(member["live"] for member in status["members"])
            ):
                return False
        return True

    def wait_whole(self, seconds):
        wait_until(self.is_whole, "every node of --nodes serves and sees all others alive", seconds)

    def links(self, a, b):
        """(port at a, port at b) of each connection between two nodes."""
        dialer, acceptor = sorted((a, b), key=lambda node: node.name)
        found = [own for own, other in connections(dialer.pid) if other == acceptor.peer_port]
        return [(own, acceptor.peer_port) if dialer is a else (acceptor.peer_port, own) for own in found]

    def lead_through_proxy(self):
        """Route every link through the proxy, with one listener per node that accepts peer
        connections."""
        self.proxy = Proxy([node.name for node in self.nodes], os.path.join(self.directory, "proxy.log"))
        rules = [f"meta mark {MARK} accept"]
        for acceptor in self.nodes:
            dialers = {
                self.proxy.name(node.index, acceptor.index): node.pid
                for node in self.nodes
                if node.name < acceptor.name
            }
            if dialers:
                port = self.proxy.tell(door=dialers, to=[LOOPBACK, acceptor.peer_port])
                rules.append(f"ip daddr {LOOPBACK} tcp dport {acceptor.peer_port} redirect to :{port}")
                self.proxy.links += dialers
        nft(table(TABLE_OF_PROXY, NAT, *rules))
        pairs = {(a.index, b.index): "reset" for a in self.nodes for b in self.nodes if a is not b}
        self.apply_cuts(pairs)
        wait_until(
            lambda: not any(self.links(self.nodes[a], self.nodes[b]) for a, b in pairs),
            "all existing peer connections are reset",
        )
        self.apply_cuts({})
        wait_until(
            lambda: all(self.proxy.tell(count=link) > 0 for link in self.proxy.links),
            "the nodes reconnect through the proxy",
        )
        self.wait_whole(START_S)

    def rules(self, cuts):
        for (source, target), how in sorted(cuts.items()):
            a, b = self.nodes[source], self.nodes[target]
            yield f"iif lo udp sport {a.peer_port} udp dport {b.peer_port} drop"
            acceptor = max(a, b, key=lambda node: node.name)
            first = f"iif lo tcp dport {acceptor.peer_port} tcp flags & (syn | ack) == syn"
            yield f"{first} {'reject with tcp reset' if how == 'reset' else 'drop'}"
            for port_a, port_b in self.links(a, b):
                match = f"iif lo tcp sport {port_a} tcp dport {port_b}"
                if how == "reset":
                    yield f"{match} tcp flags & rst == rst accept"
                    yield f"{match} reject with tcp reset"
                yield f"{match} drop"

    def apply_cuts(self, cuts):
        """Replace all cuts. The rules are written twice to catch connections opened in between."""
        check(self.may_cut, "nftables rules require --i-own-this-machine")
        for _ in range(2 if cuts else 1):
            nft(
                table(TABLE, "type filter hook input priority 0; policy accept;", *self.rules(cuts))
                if cuts
                else table(TABLE)
            )
            self.has_cuts = bool(cuts)

    def restart(self, node):
        node.start()

    def check_logs(self):
        for node in self.nodes:
            node.check_alive()

    def remove_keys(self, keys):
        """Delete the workload's keys in batches."""
        link = self.nodes[0].link(10)
        try:
            for i in range(0, len(keys), 200):
                link.call("DEL", *keys[i : i + 200])
        finally:
            link.close()
