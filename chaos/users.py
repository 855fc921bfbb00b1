"""Injects faults into an existing cluster (--nodes). remote.py extends this to several machines.

Processes are paused, killed and restarted (restart.py) through a shell on their host (shell.py). On this machine, the
user provides their pids, and cuts are nftables rules on the loopback device, in a separate table that is removed
afterwards.

All nodes share the address 127.0.0.1, so a link is identified by its two ports, which are read from
/proc. The sender of a new connection cannot be identified, so cutting one link to a node blocks all
new peer connections to that node. For link faults, connections to peer ports are redirected to the
proxy, and existing connections are reset so that the nodes reconnect. Gossip datagrams travel from
one peer port to another, so a cut drops exactly those of its link and direction.
"""

import contextlib
import json
import math
import os
import re
import shlex
import shutil
import subprocess
import tempfile
import time

from chaos.client import OWN_DATABASE
from chaos.counters import read_info
from chaos.lab import FILTER, LOOPBACK, NAT, CannotBuild, cut_rules, table
from chaos.language import suspensions
from chaos.nodes import START_S, ChaosNode, Proxy, can_freeze, make_freezer, remove_freezer, write
from chaos.proxy import MARK
from chaos.restart import CannotRestart, restart_of
from chaos.shell import Shell, piped
from chaos.sockets import connections, parse_sockets, plain_address
from chaos.support.checks import Failed, check
from chaos.support.processes import STOP_S
from chaos.support.resp import Error
from chaos.support.waiting import wait_until

TABLE = "ringfort_chaos"
TABLE_OF_PROXY = "ringfort_chaos_proxy"
HARMLESS = {"output", "application", "commands", "client-proxy"}  # These needs of a script ask nothing of the hosts.
ALIVE_INTERVAL_S = 1
OWN_KEYS = "chaos:" + "[0-9a-f]" * 8 + ":*"  # The keys of every run.
REMOVAL_S = 10  # The wait for each step of their removal.


class Refused(CannotBuild):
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


def removal_of(name):
    """Return the shell command that removes a table."""
    return piped(table(name), "nft -f -")


def split_address(text):
    """Return the host and the port of HOST:PORT or [HOST]:PORT. Raise ValueError for another text."""
    host, _, port = text.rpartition(":")
    if not host or not 0 < int(port) < 65536:
        raise ValueError(text)
    return host.strip("[]"), int(port)


def inodes_of(shell, pid):
    """Return the inodes of the sockets of a process."""
    _, files = shell.attempt(f"ls -ln /proc/{pid}/fd")  # The process chooses these names.
    return set(re.findall(r"^[^/\n]* -> socket:\[(\d+)\]$", files, re.MULTILINE))


def socket_table(shell, pid):
    """Return the TCP sockets in the network namespace of a process."""
    return list(parse_sockets(shell.attempt(f"cat /proc/{pid}/net/tcp /proc/{pid}/net/tcp6")[1]))


class UsersNode(ChaosNode):
    """One node of an existing cluster. With `prefix`, the words that reach its host, the node itself tells its pid."""

    def __init__(self, index, address, pid, password, tls=None, prefix=None):
        try:
            super().__init__(index, address, os.devnull, split_address(address), password, pid)
        except ValueError:
            raise Refused(f"--nodes takes HOST:PORT,... of standalone-mode listeners, not '{address}'") from None
        self.database, self.tls = OWN_DATABASE, tls
        self.shell = None  # On its host, if its process is known.
        self.running = None  # That Process, unless the script has ended it.
        self.owner = None  # The id of its user.
        self.how = None  # The Restart of a node that is down.
        self.is_restarted = False
        self.seen_alive = 0  # The monotonic time.
        self.watchdog_s = None  # After this long without a sign of life, systemd ends the process.
        with contextlib.closing(self.link()) as link:
            own_port = self.introduce(link, wants_pid=prefix is not None)
            self.reached = plain_address(link.connect().socket.getpeername()[0])
            if self.pid is not None:
                words = [word.replace("{host}", self.host).replace("{name}", self.name) for word in prefix or ()]
                self.attach(Shell(words), own_port, is_remote=prefix is not None)

    def introduce(self, link, wants_pid):
        """Ask the node for its name and addresses. Return the port from which it sees the connection come."""
        try:
            replies = link.pipeline([("RF.STATUS", "JSON"), ("CLIENT", "INFO")])
            for error in (reply for reply in replies if isinstance(reply, Error)):
                raise ConnectionError(error)
            if wants_pid:
                self.pid = int(read_info(link, ["server"])["process_id"])
            me = next(member for member in json.loads(replies[0])["members"] if member["self"])
        except (OSError, Failed, StopIteration) as problem:
            raise Refused(
                f"{self.name} does not answer RF.STATUS ({problem}); is it a node's standalone-mode listener, and are "
                "the password and the TLS flags correct?"
            ) from None
        if not re.fullmatch(r"\w[\w.+-]*", me["name"]):  # It becomes a part of the prefix.
            raise Refused(f"{self.name} has the impossible name {me['name']!r}")
        self.name = me["name"]
        self.peer_host, self.peer_port = split_address(me["peer"])
        client = dict(word.split("=", 1) for word in replies[1].decode().split())
        own_host, own_port = split_address(client["addr"])
        self.seen_as = plain_address(own_host)  # The address of this machine.
        self.client_port = split_address(client["laddr"])[1]
        return own_port

    def attach(self, shell, own_port, is_remote):
        """Check that the pid belongs to the process at the other end of the connection, so that no other is killed."""
        self.shell, self.running, self.should_run = shell, shell.find(self.pid), True
        for one in self.sockets() if not is_remote or self.is_listener(self.pid) else ():
            if (one.port, one.remote_port) == (self.client_port, own_port):
                self.owner = one.uid
                found = re.search(
                    r"(?:^|\0)WATCHDOG_USEC=([0-9]{1,18})\0", shell.attempt(f"cat /proc/{self.pid}/environ")[1]
                )
                self.watchdog_s = found and int(found[1]) / 1e6
                return
        shell.close()
        if is_remote:
            raise Refused(
                f"{shell.name} does not find {self.name} in process {self.pid}, listening on port {self.port}; the prefix "
                "must lead to the machine or container of the node, as root or as the node's user"
            )
        raise Refused(
            f"--pids: process {self.pid} does not listen on port {self.port} of {self.name}, or belongs to another "
            "user; list the pids in the order of --nodes"
        )

    def sockets(self):
        """Return the TCP sockets of the process."""
        inodes = inodes_of(self.shell, self.pid)
        return [one for one in socket_table(self.shell, self.pid) if one.inode in inodes]

    def is_listener(self, pid):
        """Return whether a process alone listens at the address in --nodes. No word of the node has a part in this.

        If no listener has the very address, as behind NAT, all listeners on the port count."""
        listeners = [one for one in socket_table(self.shell, "self") if one.is_listening and one.port == self.port]
        listeners = [one for one in listeners if one.address == self.reached] or listeners
        return bool(listeners) and {one.inode for one in listeners} <= inodes_of(self.shell, pid)

    def find_restart(self):
        try:
            return restart_of(self.shell, self.running, self.owner, self.password)
        except CannotRestart as problem:
            raise Refused(
                f"{self.name} must not be killed or stopped, because it could not return: {problem}"
            ) from None

    def is_running(self):
        return self.running is not None and self.shell.succeeds(self.running.is_alive())

    def check_alive(self):
        if self.shell is None:
            return
        self.shell.check()
        if self.should_run and time.monotonic() - self.seen_alive > ALIVE_INTERVAL_S:
            self.check_watchdog()
            check(self.is_running(), f"{self.name} (pid {self.pid}) exited unexpectedly; see its log")
            self.seen_alive = time.monotonic()

    def watchdog_advice(self):
        return (
            f"systemd ends {self.name} when it is suspended for {self.watchdog_s:g} s, the WatchdogSec of its unit; "
            "use a shorter pause, or `kill`, or raise that setting"
        )

    def check_watchdog(self):
        if self.watchdog_s and "pause" in self.shell.guards and not self.is_running():
            self.shell.dismiss("pause")
            self.should_run = False
            raise Refused(f"{self.name} has ended during its pause: {self.watchdog_advice()}")

    def pause(self):
        self.shell.guard("pause", self.running.signal("CONT"))
        self.shell.run(self.running.signal("STOP"))

    def resume(self):
        self.check_watchdog()
        if "pause" in self.shell.guards:
            self.shell.run(self.running.signal("CONT"))
            self.shell.dismiss("pause")

    def kill(self):
        self.how = self.find_restart()
        self.end(f"{self.running.signal('KILL')} && {self.how.after_kill}")

    def terminate(self):
        self.how = self.find_restart()
        self.end(self.how.stop)

    def end(self, command):
        """Run the command that ends the process, and wait until that is gone."""
        ends = f"for _ in {'. ' * STOP_S}; do {self.running.is_alive()} && sleep 1; done"
        self.shell.guard("outage", f"{ends}; {self.running.is_alive()} || {{ {self.how.start}; }}")
        self.should_run = False
        self.shell.run(command)
        self.shell.dismiss("pause")
        wait_until(self.has_ended, f"{self.name} (pid {self.pid}) exits", STOP_S)

    def restore(self):
        """End the faults that Chaos.heal() has missed, because Ctrl-C came while they began or ended."""
        faults = self.shell.guards if self.shell else ()
        if "pause" in faults:
            self.resume()
        if "outage" in faults:
            self.start()

    def reported_pid(self):
        with contextlib.suppress(OSError), contextlib.closing(self.link(1)) as link:
            return int(read_info(link, ["server"])["process_id"])
        return None

    def start(self):
        """Start the node as it was. It outlives this program."""
        self.shell.dismiss("outage")
        self.shell.check()
        pid = self.reported_pid()
        self.was_revived |= pid is not None
        if pid is None:
            output = self.shell.run(self.how.start)
            if self.how.find:
                pid = wait_until(lambda: int(self.shell.run(self.how.find)), f"the unit of {self.name} starts")
            else:
                pid = int(output)
        elif not self.is_listener(pid):
            raise Refused(f"{self.name} names the process {pid}, which does not listen on port {self.port}")
        self.pid, self.running, self.should_run, self.is_restarted = pid, self.shell.find(pid), True, True
        if self.how.program:  # Until then, the process has another identity.
            has_begun = f"[ /proc/{pid}/exe -ef {shlex.quote(self.how.program)} ]"
            wait_until(lambda: self.has_ended() or self.shell.succeeds(has_begun), f"{self.name} starts")

    def freeze(self):
        """Move the process into a new cgroup and freeze it. `freezer` holds that cgroup and the original one."""
        freezer = make_freezer(f"ringfort-chaos-{os.getpid()}-{self.index + 1}")
        with open(f"/proc/{self.pid}/cgroup", encoding="utf-8") as file:
            own = next(line[3:].rstrip("\n") for line in file if line.startswith("0::"))
        self.freezer = freezer, os.path.dirname(freezer) + own
        self.shell.guard("freeze", f"echo {self.pid} >{shlex.quote(self.freezer[1])}/cgroup.procs")
        write(os.path.join(freezer, "cgroup.procs"), str(self.pid))
        write(os.path.join(freezer, "cgroup.freeze"), "1")

    def thaw(self):
        freezer, own = self.freezer
        write(os.path.join(freezer, "cgroup.freeze"), "0")
        write(os.path.join(own, "cgroup.procs"), str(self.pid))
        remove_freezer(freezer)
        self.freezer = None
        self.shell.dismiss("freeze")


class UsersCluster:
    """An existing cluster. It is a context manager for one run, which removes all nftables rules on exit."""

    is_users = True
    FAULTS = {"cut", "proxy", "local-proxy", "kill", "pause", "freeze"}  # The needs of scripts that it meets.
    LIMIT = "it needs a cluster that the test has started"

    def __init__(self, addresses, pids, password, may_cut, tls=None, prefix=None):
        if pids and len(pids) != len(addresses):
            raise Refused(f"--pids must name one process for each of the {len(addresses)} nodes, in their order")
        self.password = password
        self.may_cut = may_cut
        self.nodes = [
            UsersNode(index, address, pids[index] if pids else None, password, tls, prefix)
            for index, address in enumerate(addresses)
        ]
        status = self.nodes[0].status()
        check(status, f"{self.nodes[0].name} no longer answers")
        if sorted(member["name"] for member in status["members"]) != sorted(node.name for node in self.nodes):
            raise Refused(f"the cluster has {len(status['members'])} members: name all of them once in --nodes")
        self.name, self.id = status["cluster"], status["cluster_id"]
        self.has_cuts = False
        self.proxy = None  # Set only for scripts that need the proxy.
        self.directory = None  # Created in __enter__, after all arguments are validated.

    def close(self):
        for node in self.nodes:
            if node.shell is not None:
                node.shell.close()

    def members(self):
        return self.nodes

    def refuse(self, script):
        """Raise Refused if the script cannot run on this cluster."""
        needs = script.needs - HARMLESS
        if beyond := needs - self.FAULTS | ({"regions"} if script.regions and not script.plan else set()):
            if not script.plan:
                raise Refused(f"{script.name} ({', '.join(sorted(beyond))}): {self.LIMIT}; run it without --nodes")
            lines = {line.number: " ".join(line.words) for line in map(script.plan.need_lines.get, beyond)}
            raise Refused(
                "\n".join(
                    f"{script.path}:{number}: `{text}`: {self.LIMIT}; run it without --nodes"
                    for number, text in sorted(lines.items())
                )
            )
        if needs and self.nodes[0].shell is None:
            raise Refused(f"{script.name} needs --pids, one for each of --nodes in their order, or --remote")
        if "freeze" in needs and not can_freeze():
            raise Refused(f"{script.name} creates a cgroup: run it as root")
        if needs & {"cut", "loss", "proxy"}:
            self.refuse_cuts(script)
        if script.nodes_min > len(self.nodes):
            raise Refused(f"{script.name} needs {script.nodes_min} nodes, not {len(self.nodes)}")
        if script.nodes_min != len(self.nodes) and script.plan:
            raise Refused(f"{script.name} is written for {script.nodes_min} nodes, not {len(self.nodes)}")
        for node in self.nodes if "kill" in needs else ():
            node.find_restart()
        for step, index, seconds in suspensions(script.plan) if script.plan else ():
            if seconds >= (self.nodes[index].watchdog_s or math.inf):
                raise Refused(f"{script.path}:{step.number}: {self.nodes[index].watchdog_advice()}")

    def refuse_cuts(self, script):
        if not self.may_cut:
            raise Refused(
                f"{script.name} would put nftables rules on this machine's loopback device, into the "
                f"tables inet {TABLE} and {TABLE_OF_PROXY}: pass --i-own-this-machine to allow this"
            )
        if os.geteuid() != 0:
            raise Refused(f"{script.name} sets nftables rules: run it as root")
        if any(node.host != LOOPBACK for node in self.nodes):
            raise Refused(f"{script.name} can cut only nodes on {LOOPBACK}; for other addresses, use --remote")

    def __enter__(self):
        self.wait_whole(START_S)
        self.directory = tempfile.mkdtemp(prefix="ringfort-chaos-")
        for node in self.nodes:
            node.is_restarted = node.was_revived = False
        return self

    def __exit__(self, *_):
        try:
            for node in self.nodes:
                node.restore()
            if self.has_cuts:
                self.apply_cuts({})
            if self.proxy is not None:
                nft(table(TABLE_OF_PROXY))
                self.nodes[0].shell.dismiss("redirection")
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
        self.nodes[0].shell.guard("redirection", removal_of(TABLE_OF_PROXY))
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
                yield from cut_rules(f"iif lo tcp sport {port_a} tcp dport {port_b}", how)

    def apply_cuts(self, cuts):
        """Replace all cuts. The rules are written twice to catch connections opened in between."""
        check(self.may_cut, "nftables rules require --i-own-this-machine")
        shell = self.nodes[0].shell
        if cuts:
            shell.guard("cut", removal_of(TABLE))
            self.has_cuts = True
            for _ in range(2):
                nft(table(TABLE, FILTER, *self.rules(cuts)))
        else:
            nft(table(TABLE))
            shell.dismiss("cut")
            self.has_cuts = False

    def restart(self, node):
        node.start()

    def check_logs(self):
        for node in self.nodes:
            node.seen_alive = 0
            node.check_alive()

    def remove_keys(self):
        """Delete the keys of this run, and those that a killed run has left. Raise Failed if no node serves that."""
        links = [node.link(REMOVAL_S) for node in self.nodes]

        def call(*command):
            for link in links:
                try:
                    if not isinstance(reply := link.call(*command), Error):
                        return [reply]
                except OSError:
                    link.close()
            return None

        def served(*command):
            return wait_until(
                lambda: call(*command), "the tool's keys are deleted, as its next run will do", REMOVAL_S
            )[0]

        try:
            cursor = None
            while cursor != b"0":
                cursor, keys = served("SCAN", cursor or 0, "MATCH", OWN_KEYS, "COUNT", 200)
                if keys:
                    served("DEL", *keys)
        finally:
            for link in links:
                link.close()
