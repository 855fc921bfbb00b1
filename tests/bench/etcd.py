"""Compares the cost of a durable, replicated write on three Ringfort nodes and three etcd members.

    etcd RINGFORT [--load s|m|l]

Both systems are linearizable and acknowledge a write once two of three nodes have it on disk. etcd
runs `etcdctl check perf` (1 KiB values at a fixed rate for a minute). Ringfort receives SETs of the
same size, at the same rate and from as many connections, spread over its nodes. etcd's keys are 256
bytes longer. The result is the CPU time of all server processes, which depends little on other
load. Latency depends mostly on the machine's fsync.

Requires Debian's etcd-server and etcd-client.
"""

import argparse
import json
import os
import shutil
import tempfile

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.ports import reserve_ports
from chaos.support.processes import cpu_seconds, run, spawn, stop
from chaos.support.waiting import wait_until
from tests.bench.open_loop import OpenLoop, Workload
from tests.support.cases import main

# (writes per second, clients) of `etcdctl check perf`.
LOADS = {"s": (150, 50), "m": (1000, 200), "l": (8000, 500)}
SECONDS = 60
VALUE_SIZE = 1024
KEYS = 1000000


class Etcd:
    """Three members on loopback, with defaults but for their addresses."""

    def __init__(self):
        self.directory = tempfile.mkdtemp(prefix="ringfort-etcd-")
        self.members = []
        ports = [(reserve_ports(), reserve_ports()) for _ in range(3)]
        everyone = ",".join(f"m{i}=http://127.0.0.1:{peer}" for i, (_, peer) in enumerate(ports))
        self.endpoints = ",".join(f"http://127.0.0.1:{client}" for client, _ in ports)
        for i, (client, peer) in enumerate(ports):
            here, there = f"http://127.0.0.1:{client}", f"http://127.0.0.1:{peer}"
            self.members.append(
                spawn(
                    [
                        "etcd",
                        "--name",
                        f"m{i}",
                        "--data-dir",
                        os.path.join(self.directory, str(i)),
                        "--listen-client-urls",
                        here,
                        "--advertise-client-urls",
                        here,
                        "--listen-peer-urls",
                        there,
                        "--initial-advertise-peer-urls",
                        there,
                        "--initial-cluster",
                        everyone,
                    ],
                    os.path.join(self.directory, f"log{i}"),
                )
            )
        wait_until(lambda: self.status() is not None, "all members of etcd answer")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for member in self.members:
            stop(member)
        shutil.rmtree(self.directory)

    def control(self, *args, seconds=30):
        return run(
            ["env", "ETCDCTL_API=3", "etcdctl", "--endpoints", self.endpoints, *args], seconds, check_status=False
        )

    def status(self):
        output = self.control("endpoint", "status", "-w", "json")
        try:
            members = json.loads(output.strip().splitlines()[-1])
        except (ValueError, IndexError):
            return None
        leaders = {member["Status"].get("leader", 0) for member in members}
        return members if len(members) == 3 and len(leaders) == 1 and 0 not in leaders else None

    def revision(self):
        return max(member["Status"]["header"]["revision"] for member in self.status())

    def measure(self, load):
        """Return (writes, CPU seconds, etcd's latency report)."""
        pids = [member.pid for member in self.members]
        revision, before = self.revision(), cpu_seconds(pids)
        output = self.control("check", "perf", "--load", load, seconds=SECONDS + 120)
        used = cpu_seconds(pids) - before
        # The final deletion of all keys adds one revision.
        return (
            self.revision() - revision - 1,
            used,
            " ".join(line for line in output.replace("\r", "\n").splitlines() if ":" in line and "%" not in line),
        )


def measure_ringfort(given, rate, clients):
    """Return (writes, CPU seconds, latency summary)."""
    with Cluster(given.ringfort, options={"n": 3, "r": 2, "w": 2, "sync": "always"}) as cluster:
        pids = [node.pid for node in cluster]
        workload = Workload(
            given.ringfort, [node.port for node in cluster], clients // 3, KEYS, reads=0, value_size=VALUE_SIZE
        )
        before = cpu_seconds(pids)
        with OpenLoop(workload, SECONDS, rate) as load:
            samples = load.samples()
        used = cpu_seconds(pids) - before
    done = sorted(sample.latency_ms for sample in samples if sample.succeeded)
    check(done, "some writes are acknowledged")
    return (
        len(done),
        used,
        (
            f"{len(samples) - len(done)} of {len(samples)} failed, slowest {done[-1] / 1e3:.4f} s, "
            f"p50 {done[len(done) // 2]:.1f} ms, p99 {done[len(done) * 99 // 100]:.1f} ms"
        ),
    )


def body():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--load", choices=LOADS, default="m")
    given = parser.parse_args()
    for program in ("etcd", "etcdctl"):
        check(shutil.which(program), f"{program} is missing: apt-get install etcd-server etcd-client")
    rate, clients = LOADS[given.load]
    print(f"{rate} writes of {VALUE_SIZE} bytes per second from {clients} clients, for {SECONDS} s each", flush=True)
    with Etcd() as etcd:
        found = [("etcd", run(["etcd", "--version"]).split()[2], *etcd.measure(given.load))]
    found.append(("ringfort", run([given.ringfort, "--version"]).split()[1], *measure_ringfort(given, rate, clients)))
    for name, version, writes, used, message in found:
        print(f"{name:9s} {version:8s} {used / writes * 1e6:7.1f} us of CPU per write; {writes} writes; {message}")
    (_, _, writes, used, _), (_, _, own_writes, own_used, _) = found
    print(f"a write costs ringfort {own_used / own_writes / (used / writes):.2f} x what it costs etcd")


if __name__ == "__main__":
    main(body)
