"""Kills nodes in turn under cluster-mode clients, and counts the failed requests by kind
(kills_client.mjs).

    python3 -m tests.e2e.clients.kills RINGFORT NPM_DIR [--rounds N] [--redis] [--orderly]

--redis runs the same test against a Redis Cluster of three masters with one replica each, which
shows the failures that the client library itself causes. --orderly uses SIGTERM instead of SIGKILL.
"""

import argparse
import os
import random
import tempfile

from chaos.support.cluster import Cluster
from chaos.support.processes import END_WITH_PARENT, run, spawn, start_redis, stop
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.e2e.clients.npm_client import converse, prepare
from tests.support.cases import main

OPTIONS = ["--cluster-enabled", "yes", "--cluster-node-timeout", "1000"]
MASTERS = 3


def masters_seen(port):
    """Return the ports of the masters in this node's slot map, if it has one."""
    try:
        with Connection(port) as connection:
            slots = connection.call("CLUSTER", "SLOTS")
            return sorted({entry[2][1] for entry in slots}) if isinstance(slots, list) else []
    except OSError:
        return []


class Ours:
    """A three-node Ringfort cluster. Each node is killed as soon as the previous one is back."""

    def __init__(self, cluster, orderly):
        self.cluster, self.orderly = cluster, orderly
        self.ports = [node.cluster_port for node in cluster]
        self.turn = -1

    def kill(self):
        self.turn = (self.turn + 1) % len(self.ports)
        node = self.cluster[self.turn]
        (node.terminate if self.orderly else node.kill)()

    def start(self):
        self.cluster[self.turn].start()
        self.cluster.wait_all_live()


class Redis:
    """A Redis Cluster in which a master is killed and returns as a replica."""

    def __init__(self, directory, orderly):
        self.directory, self.orderly = directory, orderly
        self.processes = {}
        for i in range(2 * MASTERS):
            process, port = start_redis(os.path.join(directory, str(i)), *OPTIONS)
            self.processes[port] = process
        self.ports = sorted(self.processes)
        run(
            [
                "redis-cli",
                "--cluster",
                "create",
                *[f"127.0.0.1:{port}" for port in self.ports],
                "--cluster-replicas",
                "1",
                "--cluster-yes",
            ]
        )
        self.killed = None
        self.wait_whole()

    def wait_whole(self):
        """Wait until all nodes agree on the masters and each master has a connected replica."""

        def whole():
            masters = [masters_seen(port) for port in self.ports]
            return (
                len(masters[0]) == MASTERS
                and all(each == masters[0] for each in masters)
                and all(replicas_count(port) == 1 for port in masters[0])
            )

        wait_until(whole, "the Redis Cluster is whole")

    def kill(self):
        self.killed = random.choice(masters_seen(self.ports[0]))
        process = self.processes[self.killed]
        (process.terminate if self.orderly else process.kill)()
        process.wait()

    def start(self):
        command = self.processes[self.killed].args[len(END_WITH_PARENT) :]
        self.processes[self.killed] = spawn(command, os.path.join(self.directory, "again.log"))
        self.wait_whole()

    def stop(self):
        for process in self.processes.values():
            stop(process)


def replicas_count(port):
    try:
        with Connection(port) as connection:
            return int(connection.info("replication").get("connected_slaves", 0))
    except OSError:
        return 0


def kill_under_clients(servers, given):
    command = prepare(given.directory, "kills_client.mjs")

    def obey(_, words):
        getattr(servers, words)()

    converse(
        None,
        [*command, ",".join(map(str, servers.ports)), str(given.rounds)],
        given.directory,
        obey,
        60 + 30 * given.rounds,
    )


def body():
    parser = argparse.ArgumentParser()
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("directory", type=os.path.abspath)
    parser.add_argument("--rounds", type=int, default=20)
    parser.add_argument("--redis", action="store_true")
    parser.add_argument("--orderly", action="store_true")
    given = parser.parse_args()
    if given.redis:
        with tempfile.TemporaryDirectory(prefix="ringfort-kills-") as directory:
            servers = Redis(directory, given.orderly)
            try:
                kill_under_clients(servers, given)
            finally:
                servers.stop()
    else:
        with Cluster(given.ringfort, options={"sync": "os", "request-timeout-ms": 10000}) as cluster:
            kill_under_clients(Ours(cluster, given.orderly), given)


if __name__ == "__main__":
    main(body)
