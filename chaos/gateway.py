"""Leads the connections of clients through a proxy (proxy.py), which counts the application's requests and can slow
down or reset all of them.

In a Lab, the application has a network namespace of its own, in which the proxy listens at the addresses of the nodes.
So the proxy also gets the connections of Redis Cluster and Sentinel clients, which learn those addresses from the nodes.
It connects to the nodes from the switch, where the cuts of `clients` apply.

    application -> 10.77.0.1:6379 (proxy, in the application's namespace) -> 10.77.0.1:6379 (n1)

For an existing cluster, the application gets ports on 127.0.0.1 instead, and the proxy adds TLS. The tool's own clients
use such ports too, but only if the script has a `delay`, `limit` or `reset` for them.
"""

import os

from chaos.client import Link
from chaos.lab import CLIENTS, LOOPBACK, NETWORK, SWITCH_HOST, Namespace
from chaos.nodes import CLUSTER_PORT, SENTINEL_PORT, Proxy
from chaos.traffic import Traffic


class Gateway:
    """A context manager. It starts nothing unless `needs` has "application" or "client-proxy"."""

    def __init__(self, cluster, needs):
        self.cluster = cluster
        self.needs = needs
        self.proxy = self.space = None
        self.addresses = {}  # Node index -> (host, port) for the application.
        self.own_ports = {}  # Node index -> port for the tool's clients.
        self.traffic = Traffic()
        self.is_counting = "application" in needs

    def __enter__(self):
        if not self.needs & {"application", "client-proxy"}:
            return self
        cluster = self.cluster
        self.proxy = Proxy([node.name for node in cluster.nodes], os.path.join(cluster.directory, "client-proxy.log"))
        if "application" in self.needs and not cluster.is_users:
            self.space = Namespace()
            self.space.run("ip", "link", "set", "lo", "up")
            self.space.run("ip", "address", "add", f"{NETWORK}.{SWITCH_HOST}/24", "dev", "lo")  # All are local.
        for node in cluster.nodes:
            self.proxy.links.append(self.proxy.name(node.index, CLIENTS))
            if "client-proxy" in self.needs:
                self.own_ports[node.index] = self.listen(node, node.port, (LOOPBACK, 0))
            if self.space is not None:
                for port in node.port, CLUSTER_PORT, SENTINEL_PORT:
                    self.listen(node, port, (node.host, port), is_counted=True, namespace=self.space.path())
                self.addresses[node.index] = node.host, node.port
            elif "application" in self.needs:
                self.addresses[node.index] = LOOPBACK, self.listen(node, node.port, (LOOPBACK, 0), is_counted=True)
        return self

    def __exit__(self, *_):
        if self.proxy is not None:
            self.proxy.close()
        if self.space is not None:
            self.space.close()

    def listen(self, node, port, address, **more):
        """Forward the connections to `address` to a port of `node`. Return the port of the listener."""
        name = self.proxy.name(node.index, CLIENTS)
        return self.proxy.tell(clients=name, listen=address, to=[node.host, port], tls=node.tls, **more)

    def prefix(self):
        """Return the command prefix for the application."""
        return self.space.prefix() if self.space else []

    def link(self, node, timeout):
        """Return a Link for one of the tool's clients."""
        if node.index not in self.own_ports:
            return node.link(timeout)
        return Link(LOOPBACK, self.own_ports[node.index], node.password, timeout, node.database)

    def collect(self, is_last=False):
        """Bring `traffic` up to date, and return it. What follows the last call, such as --check, is not counted."""
        if self.is_counting:
            self.traffic.add(self.proxy.tell(drain=True))
        self.is_counting &= not is_last
        return self.traffic
