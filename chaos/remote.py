"""Injects faults into an existing cluster on several machines (--nodes with --remote).

Each host is reached through a shell (shell.py). A cut is a set of rules in the tool's own nftables table on the
receiving host. The rules match only the peer ports, or for `clients` this machine's address and the client port. So
they never block SSH, or any other service of the hosts.
"""

import contextlib
import itertools
import shlex

from chaos.lab import CLIENTS, FILTER, cut_rules, table
from chaos.shell import piped
from chaos.sockets import plain_address
from chaos.users import TABLE, Refused, UsersCluster, removal_of

OUTPUT_FILTER = "type filter hook output priority 0; policy accept;"


def family_of(address):
    return "ip" if address.version == 4 else "ip6"


def nft(text, *flags):
    return piped(text, " ".join(["nft", *flags, "-f", "-"]))


class RemoteCluster(UsersCluster):
    """An existing cluster whose hosts are reached with `prefix`, a command line that contains {host} or {name}."""

    FAULTS = {"cut", "loss", "client-cut", "kill", "pause"}
    LIMIT = "it cannot work on a cluster that is reached with --remote"

    def __init__(self, addresses, prefix, password, tls):
        try:
            words = shlex.split(prefix)
        except ValueError as problem:
            raise Refused(f"--remote: {problem}") from None
        if "{host}" not in prefix and "{name}" not in prefix:
            raise Refused("--remote needs {host} or {name}, as in 'ssh root@{host}'")
        super().__init__(addresses, [], password, True, tls, words)
        self.sources = {}  # Node index -> the addresses from which its peers get its packets.

    def find_sources(self, node):
        """A host can have several addresses. Take the advertised one, and those that its peer connections use."""
        ports = {other.peer_port for other in self.nodes}
        sockets = node.sockets()
        if not any(one.is_listening and one.port == node.peer_port for one in sockets):
            raise Refused(f"{node.name} advertises the peer port {node.peer_port}, but listens on another one")
        sources = {one.address for one in sockets if not one.is_listening and {one.port, one.remote_port} & ports}
        with contextlib.suppress(ValueError):  # It can be a name.
            sources.add(plain_address(node.peer_host))
        return sources

    def refuse_cuts(self, script):
        self.sources = {node.index: self.find_sources(node) for node in self.nodes}
        for a, b in itertools.combinations(self.nodes, 2):
            if shared := self.sources[a.index] & self.sources[b.index]:
                raise Refused(
                    f"{script.name} cuts links, but {a.name} and {b.name} both send from {min(map(str, shared))}, so no "
                    "rule can tell their packets apart"
                )
        for node in self.nodes:
            shell = node.shell
            if not shell.succeeds(f'[ "$(readlink /proc/{node.pid}/ns/net)" = "$(readlink /proc/$$/ns/net)" ]'):
                raise Refused(f"{shell.name} does not lead into the network namespace of {node.name}")
            others = [CLIENTS, *(other.index for other in self.nodes if other is not node)]
            for how in ("reset", 0.5) if "loss" in script.needs else ("reset",):
                cuts = {pair: how for other in others for pair in ((other, node.index), (node.index, other))}
                status, output = shell.attempt(nft(self.table_of(node, cuts), "--check"))
                if status != 0:
                    raise Refused(f"{script.name} needs nftables and root on each host; {shell.name}: {output.strip()}")
            if shell.succeeds(f"nft list table inet {TABLE}"):
                raise Refused(
                    f"{shell.name}: the table inet {TABLE} exists, so another test is running; if none is, run "
                    f"`nft delete table inet {TABLE}` there"
                )

    def table_of(self, node, cuts):
        """Return the nft input for the host of `node`, or None if no cut concerns that host."""
        incoming, outgoing = [], []
        own = f"{family_of(node.seen_as)} %s {node.seen_as} tcp %s {node.client_port}"
        for (source, target), how in sorted(cuts.items()):
            if (source, target) == (CLIENTS, node.index):
                incoming += cut_rules(own % ("saddr", "dport"), how)
            elif (source, target) == (node.index, CLIENTS):
                outgoing += cut_rules(own % ("daddr", "sport"), how)
            elif target == node.index:
                for address in sorted(self.sources[source], key=str):
                    sender = f"{family_of(address)} saddr {address}"
                    incoming += cut_rules(f"{sender} tcp dport {node.peer_port}", how)
                    incoming += cut_rules(f"{sender} tcp sport {self.nodes[source].peer_port}", how)
                    incoming += cut_rules(f"{sender} udp dport {node.peer_port}", "drop" if how == "reset" else how)
        return table(TABLE, FILTER, *incoming, out=[OUTPUT_FILTER, *outgoing]) if incoming or outgoing else None

    def apply_cuts(self, cuts):
        """Replace all cuts."""
        for node in self.nodes:
            text = self.table_of(node, cuts)
            if text is not None:
                node.shell.guard("cut", removal_of(TABLE))
                self.has_cuts = True
            elif "cut" not in node.shell.guards:
                continue
            node.shell.run(nft(text or table(TABLE)))
            if text is None:
                node.shell.dismiss("cut")
        self.has_cuts = bool(cuts)
