"""Runs Ringfort, Valkey and etcd in three emulated zones, for the section `zones`.

Server number i is in zone i % 3. Connections between zones pass through a relay (../delay_link.c), and syncs only
take time (../delay_sync.c). Both are processes of their own, so they treat all programs alike, and their CPU time
does not count. Every system has `ports`, `version` and pids(), and an ExitStack stops it.
"""

import itertools
import json
import os
import re
import tempfile

from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, run, spawn, stop, tail
from chaos.support.waiting import wait_until
from tests.bench.suite.results import ROOT
from tests.bench.systems import ask

ZONES = 3
ROUND_TRIP_US, SYNC_US = 1000, 1000
HOST, RELAY = "127.0.0.1", "127.0.0.2"
PEER = 1000  # The distance of a server's peer port from its client port.


def build_tools(directory):
    """Compile the two programs of the emulation into `directory`, so that no build tree is needed."""
    for name in ("delay_link", "delay_sync"):
        run(
            [
                "cc",
                "-O2",
                "-D_GNU_SOURCE",
                "-pthread",
                "-I",
                ROOT,
                ROOT / f"tests/bench/{name}.c",
                "-o",
                os.path.join(directory, name),
            ]
        )


class Zoned:
    """The servers of one system. With `volumes`, each zone has its data in one of them, and its syncs are real."""

    def __init__(self, stack, tools, volumes, count):
        self.stack, self.tools, self.volumes = stack, tools, volumes
        self.nodes = []
        base = reserve_ports()
        self.ports = [base + number for number in range(count)]
        self.homes = [
            stack.enter_context(tempfile.TemporaryDirectory(prefix="ringfort-bench-", dir=volume))
            for volume, _ in zip(itertools.cycle(volumes or [None]), self.ports)
        ]

    def pids(self):
        return [node.pid for node in self.nodes]

    def start_relay(self, ports):
        log = os.path.join(self.homes[0], "relay.log")
        relay = spawn([os.path.join(self.tools, "delay_link"), str(ROUND_TRIP_US // 2), *map(str, ports)], log)
        self.stack.callback(stop, relay)
        wait_until(lambda: "listening" in read_text(log), lambda: f"the relay listens:\n{tail(log)}")

    def start(self, *command):
        """Start the next server."""
        prefix = [] if self.volumes else [os.path.join(self.tools, "delay_sync"), SYNC_US]
        number = len(self.nodes)
        node = Node(f"server {number}", os.path.join(self.homes[number], "log"))
        node.launch([str(word) for word in (*prefix, *command)])
        self.nodes.append(node)
        self.stack.callback(stop, node.process)

    def wait_for(self, condition, what):
        def holds():
            for node in self.nodes:
                node.check_alive()
            return condition()

        return wait_until(holds, what)


class ZonedRingfort(Zoned):
    """A cluster whose racks are the zones."""

    def __init__(self, stack, tools, volumes, program, count):
        super().__init__(stack, tools, volumes, count)
        self.version = run([program, "--version"]).split()[1]
        peers = [port + PEER for port in self.ports]
        members = ",".join(f"n{number}@{HOST}:{port} rack=zone{number % ZONES}" for number, port in enumerate(peers))
        self.start_relay(peers)
        for number, home in enumerate(self.homes):
            distant = [port for other, port in enumerate(peers) if other % ZONES != number % ZONES]
            stack.callback(remove_data, f"{home}/data")
            self.start(
                program,
                "server",
                "--data-dir",
                f"{home}/data",
                "--node-name",
                f"n{number}",
                "--initial-members",
                members,
                "--client-listen",
                f"{HOST}:{self.ports[number]}",
                "--peer-listen",
                f"{HOST}:{peers[number]}",
                "--peer-address-map",
                ",".join(f"{HOST}:{port}={RELAY}:{port}" for port in distant),
                "--memory-bytes",
                "1gb",
                "--disk-reserve",
                0,
                "--request-timeout-ms",
                20000,
            )
        stack.callback(lambda: [node.process.terminate() for node in self.nodes])
        self.wait_for(lambda: all(ask(port, "PING") for port in self.ports), "the nodes listen")
        for port in self.ports:
            run([program, "status", "-p", str(port), "--wait", "120"], seconds=150)


class ZonedValkey(Zoned):
    """A primary and two replicas. Each syncs a write before it replies or acknowledges it."""

    def __init__(self, stack, tools, volumes):
        super().__init__(stack, tools, volumes, ZONES)
        self.version = re.search(r"\d+\.\d+\.\d+", run(["valkey-server", "--version"]))[0]
        primary = self.ports[0]
        self.start_relay([primary])
        for port, home in zip(self.ports, self.homes):
            self.start(
                "valkey-server",
                "--bind",
                HOST,
                "--port",
                port,
                "--dir",
                home,
                "--save",
                "",
                "--appendonly",
                "yes",
                "--appendfsync",
                "always",
                "--auto-aof-rewrite-percentage",
                0,
                "--repl-diskless-sync-delay",
                0,
                *([] if port == primary else ["--replicaof", RELAY, primary]),
            )
        self.wait_for(
            lambda: (ask(primary, "INFO", "replication") or b"").count(b"state=online") == ZONES - 1,
            "the replicas are online",
        )
        # A replica rewrites its append-only file after it has copied the primary.
        self.wait_for(
            lambda: all(
                re.search(
                    rb"aof_enabled:1\s+aof_rewrite_in_progress:0\s+aof_rewrite_scheduled:0",
                    ask(port, "INFO", "persistence"),
                )
                for port in self.ports
            ),
            "all servers log their writes",
        )


class ZonedEtcd(Zoned):
    """Three members. `ports` begins with that of the leader."""

    def __init__(self, stack, tools, volumes):
        super().__init__(stack, tools, volumes, ZONES)
        self.version = run(["etcd", "--version"]).split()[2]
        members = ",".join(f"m{port}=http://{RELAY}:{port + PEER}" for port in self.ports)
        self.start_relay([port + PEER for port in self.ports])
        for port, home in zip(self.ports, self.homes):
            self.start(
                "etcd",
                "--name",
                f"m{port}",
                "--data-dir",
                f"{home}/data",
                "--initial-cluster",
                members,
                "--listen-client-urls",
                f"http://{HOST}:{port}",
                "--advertise-client-urls",
                f"http://{HOST}:{port}",
                "--listen-peer-urls",
                f"http://{HOST}:{port + PEER}",
                "--initial-advertise-peer-urls",
                f"http://{RELAY}:{port + PEER}",
            )
        stack.callback(lambda: [node.process.kill() for node in self.nodes])  # A leader would wait to hand over.
        leader = self.wait_for(lambda: next(filter(is_etcd_leader, self.ports), None), "etcd has a leader")
        self.ports.sort(key=lambda port: port != leader)


def is_etcd_leader(port):
    output = run(
        ["env", "ETCDCTL_API=3", "etcdctl", "--endpoints", f"{HOST}:{port}", "endpoint", "status", "-w", "json"],
        check_status=False,
    )
    try:
        status = json.loads(output.strip().splitlines()[-1])[0]["Status"]
    except (ValueError, IndexError, TypeError):
        return False
    return status.get("leader") == status["header"]["member_id"]
