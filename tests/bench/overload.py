"""Measures the successes during and after a burst of load, and a storm of TLS connections.

Each server gets a small share of a core, so that one load generator can exceed its capacity. This
needs root. The clients give up after 0.8 s, close their connection, and retry twice without a pause.
"""

import argparse
import contextlib
import os
import pathlib
import resource
import ssl
import sys
import tempfile
import time

from chaos.support.processes import run
from chaos.support.resp import encode
from tests.bench.retrying_clients import Clients, Tally
from tests.bench.shares import Shares
from tests.bench.suite.svg import Axis, draw
from tests.bench.systems import Redis, Ringfort
from tests.support.cases import main

TIMEOUT_S, TRIES = 0.8, 3
HALF_BURST_S, RECOVERY_S, AFTER_S = 5, 2, 2
STORM_CLIENTS, STORM_S, STORM_SHARE = 400, 24, 15
STORM_TIMEOUT_S = 2  # With a shorter one, the generator needs more than a core for its handshakes.
SCRIPT = "for i = 1, %d do end return redis.call('INCR', KEYS[1])"
WORKLOADS = {
    "set": lambda number: encode("SET", f"key:{number}", "x" * 100),
    "script": lambda number: encode("EVAL", SCRIPT % 50000, 1, f"counter:{number}"),
    "long-script": lambda number: encode("EVAL", SCRIPT % 1000000, 1, f"counter:{number}"),
}


@contextlib.contextmanager
def limited(start, percent):
    """Start a system, and limit each of its processes to `percent` of a core."""
    with Shares(percent) as shares, contextlib.closing(start()) as system:
        for pid in system.pids():
            shares.put(pid)
        yield system


def successes_per_second(clients, rate):
    before = clients.succeeded
    clients.offer(rate, HALF_BURST_S)
    return (clients.succeeded - before) / HALF_BURST_S


def burst(start, given, multiple):
    """Return the successes in each half of a burst as multiples of the capacity, and their percentage after it."""
    with limited(start, given.share) as system, contextlib.closing(
        Clients(system.ports, WORKLOADS[given.workload], TIMEOUT_S, TRIES)
    ) as clients:
        capacity = max(clients.capacity(given.connections, 2) for _ in range(2))
        first = successes_per_second(clients, multiple * capacity) / capacity
        second = successes_per_second(clients, multiple * capacity) / capacity
        clients.offer(capacity / 2, RECOVERY_S)
        after = clients.offer(capacity / 2, AFTER_S)
        clients.offer(capacity / 2, TIMEOUT_S)
        clients.finish()
    recovered = 100 * after.succeeded / after.begun
    print(
        f"{multiple:7g} {capacity:11.0f} {first:10.2f} {second:9.2f} {recovered:6.1f}% {1000 * clients.late_s:20.0f}",
        flush=True,
    )
    return first, second, recovered


def bursts(systems, given):
    panels = {"First five seconds": {}, "Next five seconds": {}, "Two seconds after the burst": {}}
    for name, start in systems.items():
        print(f"{name}, about {len(given.loads) * (2 * HALF_BURST_S + RECOVERY_S + AFTER_S + 7)} s")
        print("offered  capacity/s  first 5 s  next 5 s   after  generator late (ms)", flush=True)
        columns = zip(*(burst(start, given, multiple) for multiple in given.loads))
        for series, column in zip(panels.values(), columns):
            series[name] = list(zip(given.loads, column))
    if given.plot:
        successes = Axis("Successes / capacity", ticks=[0, 0.25, 0.5, 0.75, 1, 1.25])
        given.plot.write_text(
            draw(
                "A burst of ten seconds",
                panels,
                Axis("Load of the burst / capacity"),
                successes,
                successes,
                Axis("Percent that succeed"),
            ),
            encoding="utf-8",
        )


def storm(name, binary):
    """Let many clients connect to one node at once, and retry until each has had a reply."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE  # This spares the generator's CPU.
    with tempfile.TemporaryDirectory() as directory:
        cert, key = os.path.join(directory, "cert"), os.path.join(directory, "key")
        run(
            [
                "openssl",
                "req",
                "-x509",
                "-newkey",
                "rsa:3072",
                "-nodes",
                "-subj",
                "/CN=server",
                "-keyout",
                key,
                "-out",
                cert,
                "-addext",
                "subjectAltName=IP:127.0.0.1",
            ]
        )
        options, flags = {"tls-cert-file": cert, "tls-key-file": key}, ["--tls", "--cacert", cert]
        with limited(lambda: Ringfort(binary, options, 1, flags), STORM_SHARE) as system, contextlib.closing(
            Clients(system.ports, lambda _: encode("PING"), STORM_TIMEOUT_S, sys.maxsize, context)
        ) as clients:
            tally, began_s = Tally(), time.monotonic()
            for _ in range(STORM_CLIENTS):
                clients.begin(tally)
            print(f"{name}: clients of {STORM_CLIENTS} that are through, each second:", end="")
            for second in range(1, STORM_S + 1):
                while time.monotonic() < began_s + second:
                    clients.poll()
                print(f" {tally.succeeded}", end="", flush=True)
                if not clients.running:
                    break
            print()


def body():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--baseline", type=os.path.abspath, help="another version of ringfort")
    parser.add_argument("--no-peers", action="store_true", help="leave out redis-server")
    parser.add_argument("--only", choices=["bursts", "tls"])
    parser.add_argument("--workload", choices=WORKLOADS, default="script")
    parser.add_argument("--loads", type=float, nargs="+", default=[0.5, 0.9, 1.5, 3], help="multiples of the capacity")
    parser.add_argument("--share", type=int, default=10, help="percent of a core for each server")
    parser.add_argument("--connections", type=int, default=48, help="the clients that measure the capacity")
    parser.add_argument("--plot", type=pathlib.Path, help="write this SVG file")
    given = parser.parse_args()
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    programs = {"Ringfort": given.ringfort}
    if given.baseline:
        programs["Ringfort " + run([given.baseline, "--version"]).split()[1]] = given.baseline
    if given.only != "tls":
        systems = {name: lambda binary=binary: Ringfort(binary) for name, binary in programs.items()}
        if not given.no_peers:
            systems["redis-server"] = lambda: Redis("redis-server")
        bursts(systems, given)
    if given.only != "bursts":
        for name, binary in programs.items():
            storm(name, binary)


if __name__ == "__main__":
    main(body)
