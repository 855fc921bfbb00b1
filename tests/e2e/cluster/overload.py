"""Overloads three nodes with 2000 connections, deep pipelines, and small and large values.

No node may be suspected, memory must stay bounded, and rejected requests must be retryable. PING
and GET from other clients must be answered throughout, and the cluster must recover when the load
ends.
"""

import multiprocessing
import os
import random
import re
import selectors
import socket
import threading
import time

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text
from chaos.support.resp import Connection, Error, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main

CONNECTIONS = 2000
PIPELINE = 64  # Commands that a connection sends before reading any reply.
SECONDS = 6
KEYS = 20000
VALUE_SIZES = [20] * 12 + [1000] * 3 + [20000]
RETRYABLE = {"BUSY", "TRYAGAIN", "UNCERTAIN"}
MEMORY_MB_MAX = 400
PROBE_S = 20  # Time limit for another client's PING or GET on a busy machine.


def batch(chance):
    """Return one pipeline of random commands."""
    parts = []
    for _ in range(PIPELINE):
        key = f"key:{chance.randrange(KEYS)}"
        size = chance.choice(VALUE_SIZES)
        parts.append(encode("SET", key, b"x" * size) if chance.random() < 0.7 else encode("GET", key))
    return b"".join(parts)


class Flood(threading.Thread):
    """Sends pipelines on all connections as fast as the nodes accept them, and reads the replies."""

    ERROR = re.compile(rb"(?:^|\r\n)-([A-Z]+)([^\r]*)")

    def __init__(self, cluster):
        super().__init__(daemon=True)
        chance = random.Random(1)
        self.batches = [batch(chance) for _ in range(50)]
        self.selector = selectors.DefaultSelector()
        self.errors = {}
        self.oks = self.closed = 0
        self.is_stopping = False
        for i in range(CONNECTIONS):
            node = cluster[i % len(cluster.nodes)]
            link = socket.create_connection(("127.0.0.1", node.port), 30)
            link.setblocking(False)
            self.selector.register(link, selectors.EVENT_READ | selectors.EVENT_WRITE, [self.batches[i % 50], 0])

    def run(self):
        while not self.is_stopping:
            for key, events in self.selector.select(0.1):
                try:
                    self.serve(key, events)
                except OSError:
                    self.closed += 1
                    self.selector.unregister(key.fileobj)
        for key in list(self.selector.get_map().values()):
            key.fileobj.close()

    def serve(self, key, events):
        if events & selectors.EVENT_READ:
            got = key.fileobj.recv(1 << 20)
            if not got:
                raise ConnectionError("closed")
            self.oks += got.count(b"+OK\r\n")
            for word, rest in self.ERROR.findall(got):
                self.errors.setdefault(word.decode(), [0, rest.decode()])[0] += 1
        if events & selectors.EVENT_WRITE:
            data, sent = key.data
            sent += key.fileobj.send(data[sent:])
            key.data[1] = sent % len(data)


def probe(port, pipe):
    """Measure the latency of PING, GET and SET from a separate process."""
    took = {"PING": [], "GET": [], "SET": []}
    errors = 0
    end = time.monotonic() + SECONDS
    with Connection(port, 30) as connection:
        while time.monotonic() < end:
            for command in (["PING"], ["GET", "probe"], ["SET", "probe", "1"]):
                begin = time.monotonic()
                errors += isinstance(connection.call(*command), Error)
                took[command[0]].append(time.monotonic() - begin)
            time.sleep(0.02)  # Keep the probe's own load negligible.
    pipe.send((took, errors))


def memory_mb(node):
    with open(f"/proc/{node.pid}/status", encoding="ascii") as file:
        return int(re.search(r"VmHWM:\s+(\d+)", file.read())[1]) / 1024


def shown(took):
    return ", ".join(
        f"{name} p50 {sorted(times)[len(times) // 2] * 1000:.0f} max {max(times) * 1000:.0f} ms"
        for name, times in took.items()
    )


def flooded(cluster):
    """Run the flood. Return each node's probe results and the Flood."""
    pipes = []
    flood = Flood(cluster)
    flood.start()
    for node in cluster:
        here, there = multiprocessing.Pipe()
        process = multiprocessing.Process(target=probe, args=(node.port, there), daemon=True)
        process.start()
        pipes.append(here)
    seen = []
    for pipe in pipes:
        check(pipe.poll(60), "a probe ends")
        seen.append(pipe.recv())
    flood.is_stopping = True
    flood.join(60)
    check(not flood.is_alive(), "the flood ends")
    return seen, flood


def is_well(cluster):
    begin = time.monotonic()
    for node in cluster:
        with node.connect(30) as connection:
            if connection.call("SET", "probe", "2") != "OK":
                return False
    return time.monotonic() - begin < 0.2


def body():
    given = arguments()
    # By default AddressSanitizer retains 256 MB of freed memory.
    os.environ["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=16"
    with Cluster(given.ringfort) as cluster:
        cluster.wait_all_live()
        seen, flood = flooded(cluster)
        begin = time.monotonic()
        wait_until(lambda: is_well(cluster), "SETs take as long as before")
        refused = sum(count for count, _ in flood.errors.values())
        print(
            f"{flood.oks} SETs done, {refused} commands refused {flood.errors}; well after "
            f"{time.monotonic() - begin:.1f} s"
        )
        for node, (took, errors) in zip(cluster, seen):
            with node.connect(30) as connection:
                info = connection.info()
            print(
                f"{node.name}: {memory_mb(node):.0f} MB at most, slices of {info['event_loop_stall_ms_max']} ms at "
                f"most, {info['admission_limit']} operations; {shown(took)}; {errors} errors"
            )
        for node, (took, _) in zip(cluster, seen):
            output = re.findall(r".*(?: is silent| is slow| is down).*", read_text(node.log))
            check(not output, f"{node.name} says: {output}")
            check(memory_mb(node) < MEMORY_MB_MAX, f"memory of {node.name}")
            check(max(took["PING"] + took["GET"]) < PROBE_S, f"{node.name} answers meanwhile")
        check(set(flood.errors) <= RETRYABLE, f"errors: {flood.errors}")
        check(flood.closed == 0, f"{flood.closed} connections were closed")


if __name__ == "__main__":
    main(body)
