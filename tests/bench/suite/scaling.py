"""Measures the section `nodes`: one cluster against as many nodes in separate clusters of three.

Both sides have the same processes, clients and keys, and take turns on the same cores, so only the
size of the cluster explains a difference. `ringfort bench` has no cluster mode, so the client is here.
The section also has the figures of the model in tests/sim/scale/capacity.c.
"""

import binascii
import contextlib
import itertools
import os
import pathlib
import random
import re
import resource
import selectors
import statistics
import sys
import tempfile
import time

from chaos.support.checks import check
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import run, stop
from chaos.support.resp import Connection, encode
from chaos.support.waiting import wait_until
from tests.bench.suite.sections import RINGFORT, VALUE_SIZE
from tests.bench.systems import ask, cpu_seconds, io_bytes

SEPARATE, MODEL, MODEL_GROWN = "clusters of three", "model", "model, grown"  # The other systems in the results.
CLIENTS = ("cluster mode", "ordinary")
CLIENTS_PER_NODE, KEYS_PER_NODE, SLOTS = 32, 256, 16384
MODEL_TIMES = 4  # The model also runs with this multiple of the largest size.
PEER, CLUSTER = 1, 2  # The distances of a node's other ports from its client port.
VALUE = os.urandom(VALUE_SIZE // 2).hex().encode()
REPLIES = {"SET": b"+OK\r\n", "GET": b"$%d\r\n%s\r\n" % (len(VALUE), VALUE)}


def primaries(ports):
    """Return the client port of each slot's primary, or None until all nodes are in the slot map."""
    ranges = ask(ports[0] + CLUSTER, "CLUSTER", "SLOTS")
    found = {
        slot: primary[1] - CLUSTER
        for first, last, primary, *_ in (ranges if isinstance(ranges, list) else ())
        for slot in range(first, last + 1)
    }
    return found if len(found) == SLOTS and set(found.values()) == set(ports) else None


class Side:
    """`count` nodes in clusters of `size`, with their clients. `stack` stops them."""

    def __init__(self, stack, program, count, size):
        self.stack, self.program, self.nodes = stack, program, []
        self.directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="ringfort-bench-"))
        self.keys = {clients: {} for clients in CLIENTS}  # For each socket, the keys that it uses.
        clusters = [[reserve_ports() for _ in range(size)] for _ in range(count // size)]
        for ports in clusters:
            self.start(ports)
        stack.callback(lambda: [node.process.terminate() for node in self.nodes])
        for ports in clusters:
            self.connect(ports)

    def pids(self):
        return [node.pid for node in self.nodes]

    def start(self, ports):
        members = ",".join(f"n{number}@127.0.0.1:{port + PEER}" for number, port in enumerate(ports))
        for number, port in enumerate(ports):
            data = f"{self.directory}/{port}"
            self.stack.callback(remove_data, data)
            node = Node(f"n{number}", f"{data}.log")
            node.launch(
                [
                    self.program,
                    "server",
                    "--data-dir",
                    data,
                    "--node-name",
                    f"n{number}",
                    "--initial-members",
                    members,
                    "--client-listen",
                    f"127.0.0.1:{port}",
                    "--peer-listen",
                    f"127.0.0.1:{port + PEER}",
                    "--cluster-listen",
                    f"127.0.0.1:{port + CLUSTER}",
                    "--memory-bytes",
                    "1gb",
                    "--disk-reserve",
                    "0",
                    "--request-timeout-ms",
                    "20000",
                ]
            )
            self.nodes.append(node)
            self.stack.callback(stop, node.process)

    def connect(self, ports):
        for port in ports:
            run([self.program, "status", "-p", str(port), "--wait", "120"], seconds=150)
        primary = wait_until(lambda: primaries(ports), "the slot map is complete")
        keys = [b"key:%012d" % number for number in range(KEYS_PER_NODE * len(ports))]
        for index, port in enumerate(ports):
            own = [key for key in keys if primary[binascii.crc_hqx(key, 0) % SLOTS] == port]
            with Connection(port, 120) as connection:
                check(set(connection.pipeline([("SET", key, VALUE) for key in own])) == {"OK"}, "a key was not stored")
            # The two kinds of client differ only in their keys: in cluster mode, each key goes to its primary.
            for number in range(CLIENTS_PER_NODE):
                socket = self.stack.enter_context(Connection(port, 120)).socket
                for clients, chosen in zip(CLIENTS, (own, keys[index :: len(ports)])):
                    self.keys[clients][socket] = chosen[number::CLIENTS_PER_NODE]

    def measure(self, command, clients, seconds):
        """Return the figures of a round, in which each connection has one request in flight."""
        with selectors.DefaultSelector() as selector:
            for socket, keys in self.keys[clients].items():
                selector.register(
                    socket, selectors.EVENT_READ, [encode(command, key, *[VALUE] * (command == "SET")) for key in keys]
                )
            cpu, calls, requests, end = cpu_seconds(self), io_bytes(self)["syscw"], 0, time.monotonic() + seconds
            for client in selector.get_map().values():
                client.fileobj.send(random.choice(client.data))
            while selector.get_map():
                events = selector.select(120)
                check(events, "the nodes do not reply")
                for client, _ in events:
                    reply = client.fileobj.recv(4096)
                    check(reply == REPLIES[command], reply)
                    requests += 1
                    if time.monotonic() < end:
                        client.fileobj.send(random.choice(client.data))
                    else:
                        selector.unregister(client.fileobj)
        return {
            "cpu_us": round((cpu_seconds(self) - cpu) * 1e6 / requests, 2),
            "write_calls": round((io_bytes(self)["syscw"] - calls) / requests, 2),
            "requests": requests,
        }


def real_rows(given, count):
    version, rounds = run([given.ringfort, "--version"]).split()[1], {}
    with contextlib.ExitStack() as stack:
        sides = [
            (RINGFORT, Side(stack, given.ringfort, count, count)),
            (SEPARATE, Side(stack, given.ringfort, count, 3)),
        ]
        for number, clients, command in itertools.product(range(given.rounds), CLIENTS, REPLIES):
            for system, side in sides[::-1] if number % 2 else sides:
                rounds.setdefault((system, f"{command}, {clients}"), []).append(
                    side.measure(command, clients, given.seconds)
                )
    return [
        {"system": system, "version": version, "workload": workload, "x": count, "rounds": figures}
        for (system, workload), figures in rounds.items()
    ]


def model_rows(program, count):
    """Return rows whose figure `relative` is the throughput per node, relative to three nodes."""
    return [
        {"system": system, "workload": workload, "x": count, "rounds": [{"relative": float(relative)}]}
        for system, founders in ((MODEL, count), (MODEL_GROWN, 3))
        for workload, relative in dict(
            re.findall(
                r"(\w+, [a-z ]+?) +\d+ per node and second \((.*?)\)",
                run([program, "--capacity", str(count), "--founders", str(founders)], seconds=3600),
            )
        ).items()
    ]


def rows(given):
    """Measure the section, and return its rows of the results."""
    model, found = pathlib.Path(given.ringfort).parent / "tests/sim/scale/ringfort-capacity", []
    check(model.exists(), f"{model} is missing: build the target ringfort-capacity")
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    for count in given.nodes:
        print(f"measuring {count} nodes", file=sys.stderr, flush=True)
        found += real_rows(given, count) + model_rows(model, count)
    return found + model_rows(model, MODEL_TIMES * given.nodes[-1])


def sizes(section, system):
    return sorted({row["x"] for row in section.rows if row["system"] == system})


def multiple(section, workload, count, figure="cpu_us"):
    """Return the median over the rounds of a figure of one cluster, divided by that of separate clusters."""
    return statistics.median(
        one / separate
        for one, separate in zip(*(section.values(system, workload, count, figure) for system in (RINGFORT, SEPARATE)))
    )
