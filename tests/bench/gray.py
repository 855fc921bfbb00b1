"""Measures how a gray failure or a join of one node affects the clients of the other nodes.

    python3 -m tests.bench.gray RINGFORT STALL [--fault NAME]...

Clients send GET and SET to four of five nodes at a fixed rate, and measure latency from each
request's scheduled time (open_loop.py). One fault is applied to the fifth node:

    none   no fault, which shows the machine's noise
    stop   the node is paused with SIGSTOP
    slow   packets to and from the node are delayed by 50 ms
    deaf   the node's incoming packets are dropped
    mute   the node's outgoing packets are dropped
    disk   the node's fsync calls block
    join   the node joins the cluster

The output shows p50 and p99 before, during and after the fault, p99 per quarter second around its
start, the time until p99 fell below twice its baseline, failed requests, and the healthy nodes'
view of each other. --rounds repeats all faults and prints medians, which reduces noise.

All nodes and clients share this machine's CPUs, so a joining node takes CPU from the others.
--share 25 reserves a quarter of a CPU for each node, as if it had its own machine. All five nodes
and the clients (about 30 %) must fit. Capacity is then measured for four such nodes.

The benchmark runs in its own network namespace and needs root or user namespaces. On a busy
machine, set TMPDIR=/dev/shm to exclude other programs' disk load.

--check is a short run that fails if the healthy nodes stay slow or declare each other dead.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import END_WITH_PARENT, ROOT, module_command, own_command, run
from chaos.support.waiting import wait_until
from tests.bench.open_loop import OpenLoop, Workload
from tests.bench.shares import Shares
from tests.support.cases import main

FAULTS = ["none", "stop", "slow", "deaf", "mute", "disk", "join"]
WINDOW_S = 0.25
START_S = 1  # Warm-up time of the load generator.
DELAY_MS = 25  # Each way.
DIRECT = "127.0.0.9"  # This address reaches the faulty node without the proxy.
PARTITIONS = 64
ADAPTED_S = 2  # After this time the faulty node should no longer affect the others.
CHECK_MS = 200  # With --check, latencies below this always pass.


def enter_namespace():
    """Re-execute this program in a new network namespace."""
    if os.environ.get("RINGFORT_GRAY_INSIDE"):
        run(["ip", "link", "set", "lo", "up"])
        return
    user = [] if os.geteuid() == 0 else ["--user", "--map-root-user"]
    os.environ["RINGFORT_GRAY_INSIDE"] = "yes"
    sys.stdout.flush()
    os.execvp("unshare", ["unshare", *user, "--net", *own_command()])


def nft(table, chain, *rules):
    """Replace an nftables table with one chain, or delete it if there are no rules."""
    text = (
        f"table ip {table} {{\nchain faulty {{\ntype {chain};\n" + "\n".join(rules) + "\n}\n}\n"
        if rules
        else f"delete table ip {table}\n"
    )
    run(["nft", "-f", "-"], input=text)


# --- faults


class FaultyNode:
    """Applies a fault to the fifth node and removes it."""

    def __init__(self, cluster, fault, stall):
        self.cluster, self.fault, self.stall = cluster, fault, stall
        self.stalled = os.path.join(cluster.root, "stalled")
        self.proxy = None

    @property
    def node(self):
        return self.cluster[4]

    def prepare(self):
        """Do all slow preparation before the load starts."""
        if self.fault == "disk":
            libraries = [
                line.split()[2] for line in run(["ldd", self.cluster.binary]).splitlines() if "libasan.so" in line
            ]
            self.node.terminate()
            command = self.node.start_command()
            environment = {
                **os.environ,
                "LD_PRELOAD": " ".join([*libraries, self.stall]),
                "RINGFORT_STALL_FILE": self.stalled,
            }
            self.node.launch(command, env=environment)
            self.node.wait_serving()
            self.cluster.wait_all_live()
        if self.fault == "slow":
            self.start_proxy()

    def start_proxy(self):
        """Make the other nodes reconnect to the fifth node through the proxy."""
        port = self.node.peer_port
        self.proxy = subprocess.Popen(
            [*END_WITH_PARENT, *module_command("chaos.proxy")],
            cwd=ROOT,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )
        self.tell_proxy(link="faulty", listen=["127.0.0.1", port + 5], to=[DIRECT, port], namespace="/proc/self/ns/net")
        nft(
            "slow",
            "nat hook output priority -100",
            f"ip daddr {DIRECT} tcp dport {port} dnat to 127.0.0.1:{port}",
            f"ip daddr 127.0.0.1 tcp dport {port} redirect to :{port + 5}",
        )
        self.node.terminate()
        self.node.start()
        self.node.wait_serving()
        self.cluster.wait_all_live()

    def tell_proxy(self, **command):
        self.proxy.stdin.write(json.dumps(command) + "\n")
        self.proxy.stdin.flush()
        check(self.proxy.stdout.readline().startswith("done"), "the proxy obeys")

    def begin(self):
        port = self.node.peer_port
        if self.fault == "stop":
            self.node.pause()
        elif self.fault == "slow":
            self.tell_proxy(set="faulty", delay_ms=DELAY_MS)
        elif self.fault in ("deaf", "mute"):
            side = "dport" if self.fault == "deaf" else "sport"
            nft("cut", "filter hook input priority 0", f"tcp {side} {port} drop", f"udp {side} {port} drop")
        elif self.fault == "disk":
            with open(self.stalled, "w", encoding="ascii"):
                pass

    def end(self):
        if self.fault == "stop":
            self.node.resume()
        elif self.fault == "slow":
            self.tell_proxy(set="faulty", delay_ms=0)
        elif self.fault in ("deaf", "mute"):
            nft("cut", None)
        elif self.fault == "disk":
            os.unlink(self.stalled)

    def close(self):
        if self.proxy is not None:
            self.proxy.stdin.close()
            self.proxy.wait(10)


def join(cluster, options):
    """Start a fifth node that joins the cluster."""
    node = DemoNode(cluster, 5)
    os.makedirs(node.directory, exist_ok=True)
    node.command = [
        cluster.binary,
        "join",
        f"127.0.0.1:{cluster[0].port}",
        "--node-name",
        node.name,
        "--data-dir",
        node.directory,
        "--client-listen",
        f"127.0.0.1:{node.port}",
        "--peer-listen",
        f"127.0.0.1:{node.peer_port}",
        *(text for key, value in options.items() for text in (f"--{key}", str(value))),
    ]
    node.launch(node.command)
    cluster.nodes.append(node)


# --- client measurements


class Samples:
    """Requests by scheduled time in seconds, with their latency in ms."""

    def __init__(self, samples):
        self.all = samples

    def between(self, begin, end):
        return [sample for sample in self.all if begin <= sample[0] < end]

    def percentile(self, share, begin, end):
        """Return a latency percentile over all requests, including failed ones."""
        latencies = sorted(latency for _, latency, _ in self.between(begin, end))
        return latencies[min(int(len(latencies) * share), len(latencies) - 1)] if latencies else float("nan")

    def failed(self, begin, end):
        return sum(not ok for _, _, ok in self.between(begin, end))

    def windows(self, begin, end):
        """p99 of each window."""
        steps = int((end - begin) / WINDOW_S)
        return [self.percentile(0.99, begin + i * WINDOW_S, begin + (i + 1) * WINDOW_S) for i in range(steps)]


def recovery_s(windows, limit):
    """Return when p99 fell below the limit for good.

    This is the end of the last slow window with another slow window among the three before it. An
    isolated slow window is treated as noise."""
    last = 0
    for i, p99 in enumerate(windows):
        if p99 > limit and (i < 2 or any(before > limit for before in windows[max(0, i - 3) : i])):
            last = i + 1
    return last * WINDOW_S


def accused(cluster):
    """Return the healthy nodes that some healthy node does not consider alive."""
    found = set()
    for node in cluster.nodes[:4]:
        with node.connect() as connection:
            members = json.loads(connection.call("RF.STATUS", "JSON"))["members"]
        found |= {
            f"{node.name} says {member['name']} is {member['gossip']}"
            for member in members
            if member["name"] != "n5" and member["gossip"] not in ("alive", "self")
        }
    return sorted(found)


def asked(cluster):
    """Return the healthy nodes' counts of hedged requests, suppressed hedges and probes of slow
    replicas."""
    total = dict.fromkeys(("hedges_sent", "hedges_denied", "slow_replica_probes"), 0)
    for node in cluster.nodes[:4]:
        with node.connect() as connection:
            output = connection.info()
        total = {name: total[name] + int(output.get(name, 0)) for name in total}
    return total


# --- one run ----------------------------------------------------------------------------------------


def settled(cluster):
    """Return whether handoff is complete."""
    with cluster[0].connect() as connection:
        output = json.loads(connection.call("RF.STATUS", "JSON"))
    share = 3 * PARTITIONS // 5
    return (
        len(output["members"]) == 5
        and output["partitions_moving"] == 0
        and all(member["partitions"] >= share for member in output["members"])
    )


def measure(given, fault):
    joins = fault == "join"
    options = {"partitions": PARTITIONS, "n": 3, **dict(option.split("=", 1) for option in given.option)}
    with Shares(given.share) as shares, Cluster(given.ringfort, 4 if joins else 5, options) as cluster:
        for node in cluster.nodes:
            shares.put(node.pid)
        faulty = FaultyNode(cluster, fault, given.stall)
        faulty.prepare()
        workload = Workload(
            given.ringfort,
            [node.port for node in cluster.nodes[:4]],
            given.connections,
            given.keys,
            given.reads,
            value_size=100,
        )
        workload.preload()
        rate = given.rate or int(workload.capacity(2, lambda pid: shares.put(pid, limit=False)) * given.load / 100)
        with OpenLoop(workload, given.before + START_S + given.during + given.after, rate) as load:
            for process in load.processes:
                shares.put(process.pid, limit=False)
            time.sleep(given.before + START_S)
            asked_before = asked(cluster)
            begin = time.monotonic()
            if joins:
                join(cluster, options)
                shares.put(cluster[4].pid)
                wait_until(lambda: settled(cluster), "the new node has its partitions", max(given.during, 60))
            else:
                faulty.begin()
                time.sleep(given.during)
            end = time.monotonic()
            wrong = accused(cluster)
            more = {name: number - asked_before[name] for name, number in asked(cluster).items()}
            if not joins:
                faulty.end()
            samples = Samples(load.samples())
        faulty.close()
        print(f"{fault}: {rate} requests/s, {given.reads} % GET; during the fault: {more}")
        return report(given, fault, samples, begin, end, wrong)


def report(given, fault, samples, begin, end, wrong):
    first, last = samples.all[0][0] + 0.5, samples.all[-1][0]
    before = [samples.percentile(share, first, begin) for share in (0.5, 0.99)]
    windows = samples.windows(begin, end)
    limit = max(2 * before[1], CHECK_MS if given.check else 0)
    recovered = recovery_s(windows, limit)
    for name, since, until in (("before", first, begin), ("during", begin, end), ("after", end, last)):
        print(
            f"  {name:7} p50 {samples.percentile(0.5, since, until):7.2f}  p99 "
            f"{samples.percentile(0.99, since, until):7.2f} ms  failed {samples.failed(since, until)} of "
            f"{len(samples.between(since, until))}"
        )
    print(f"  p99 of each {WINDOW_S} s: {' '.join(f'{p99:.1f}' for p99 in windows[:24])}")
    print(
        f"  p99 is back below {limit:.2f} ms after {recovered:.2f} s of {end - begin:.1f} s; "
        f"healthy nodes suspected: {', '.join(wrong) or 'none'}",
        flush=True,
    )
    count(f"gray_{fault}_recovery_ms", recovered * 1000)
    late = windows[int(ADAPTED_S / WINDOW_S) :]
    meanwhile = [samples.percentile(share, begin, end) for share in (0.5, 0.99)]
    return {
        "slow": sum(p99 > limit for p99 in late),
        "windows": len(late),
        "wrong": wrong,
        "before": before,
        "during": meanwhile,
        "failed": samples.failed(begin, end),
    }


def summarize(fault, rounds):
    """Summarize all rounds by the medians of p50, p99 and the ratio of p99 to its baseline."""

    def median(name, which):
        return statistics.median(found[name][which] for found in rounds)

    times = sorted(found["during"][1] / found["before"][1] for found in rounds)
    print(
        f"{fault}, median of {len(rounds)}: p50 {median('before', 0):.1f} -> {median('during', 0):.1f} ms, p99 "
        f"{median('before', 1):.1f} -> {median('during', 1):.1f} ms, {statistics.median(times):.2f} times as long "
        f"({' '.join(f'{ratio:.2f}' for ratio in times)}); failed {sum(found['failed'] for found in rounds)}",
        flush=True,
    )


def judge(fault, found):
    """Apply limits that are loose enough for a sanitizer build on any machine."""
    check(
        found["slow"] <= found["windows"] / 2,
        f"{fault}: p99 of the others stayed high after {ADAPTED_S} s, in "
        f"{found['slow']} of {found['windows']} windows of {WINDOW_S} s",
    )
    dead = [message for message in found["wrong"] if message.endswith("dead")]
    check_equal(dead, [], f"{fault}: healthy nodes that are taken for dead")


def body():
    parser = argparse.ArgumentParser()
    for name in ("ringfort", "stall"):
        parser.add_argument(name, type=os.path.abspath)
    parser.add_argument("--fault", action="append", choices=FAULTS)
    parser.add_argument("--rate", type=int, help="requests per second (default: --load percent of capacity)")
    parser.add_argument("--load", type=int, default=30)
    parser.add_argument("--share", type=int, default=0, help="percent of one CPU reserved for each node; needs root")
    parser.add_argument("--reads", type=int, default=50, help="percentage of requests that are GETs")
    parser.add_argument("--keys", type=int, default=20000)
    parser.add_argument("--connections", type=int, default=50, help="connections per node")
    parser.add_argument("--option", action="append", default=[], help="server option for all nodes, as key=value")
    parser.add_argument("--before", type=float, default=4)
    parser.add_argument("--during", type=float, default=6)
    parser.add_argument("--after", type=float, default=4)
    parser.add_argument("--rounds", type=int, default=1, help="number of repetitions of all faults")
    parser.add_argument("--check", action="store_true")
    given = parser.parse_args()
    enter_namespace()
    rounds = {fault: [] for fault in given.fault or FAULTS}
    for _ in range(given.rounds):
        for fault, found in rounds.items():
            found.append(measure(given, fault))
            if given.check:
                judge(fault, found[-1])
    for fault, found in rounds.items():
        if given.rounds > 1:
            summarize(fault, found)


if __name__ == "__main__":
    main(body)
