"""Fills three nodes with more data than memory, runs clients through restarts and moves, and checks every key.

1. `ringfort import` loads the keys. One in twenty has a TTL that ends during the run.
2. Clients send reads, writes, deletes, writes with a TTL and queue operations at a fixed rate, and check each reply.
3. Meanwhile n1 restarts, n2 is killed and restarts, and n3 is killed and stays down for a while. Then n4 joins,
   n2 loses its directory and is rebuilt, and n3 leaves.
4. An export is compared with the expected value of every key. DBSIZE must be exact, and the replicas identical.

The run fails if a reply or a key is wrong, a request fails at a node that is not restarting or leaving, a node exits,
or the resident size of a node exceeds --memory. It also fails if the memory or the open files of a process that has run
for twenty minutes keep growing. Each node runs in a cgroup with the limit of --memory if the test may create one, so
that the page cache is limited too. The nodes' data is below $TMPDIR, and needs about six times --size.
"""

import argparse
import json
import os
import re
import shutil
import subprocess
import tempfile
import time

from chaos.support.checks import check, check_equal, shown
from chaos.support.node import remove_data
from chaos.support.processes import END_WITH_PARENT, stop
from chaos.support.resp import fields, served
from chaos.support.waiting import wait_until
from tests.e2e.cluster.topology import status
from tests.soak.clients import SESSION_MS, SESSIONS_DATABASE, Client
from tests.soak.dataset import DELETED, Dataset
from tests.soak.growth import growing
from tests.soak.monitor import GB, MB, Monitor, plot
from tests.soak.nodes import LimitedCluster
from tests.support import rdb_strings
from tests.support.cases import main

CLIENTS = 32
SAMPLES = 270  # During the load, but at most one per second.
DISK_FACTOR = 6  # Four nodes, the file that is imported or exported, and room for compaction.
SETTLE_S = 1800  # The deadline for the end of a catch-up, a move or the expiry.
POLL_S = 0.5  # The metrics and the status are too expensive to poll often.
AFTER_IMPORT = 0.04  # The part of the load whose latency counts as that after the import, at least.
AFTER, STEADY = "after import", "steady"


def quantity(units):
    def parse(text):
        found = re.fullmatch(r"(\d+(?:\.\d+)?)([a-z]*)", text.lower())
        if found is None or found.group(2) not in units or float(found.group(1)) == 0:
            raise argparse.ArgumentTypeError(
                f"'{text}' is not a positive number with one of the units {', '.join(filter(None, units))}"
            )
        return int(float(found.group(1)) * units[found.group(2)])

    return parse


def parse_arguments():
    size, number = quantity({"": 1, "kb": 1 << 10, "mb": MB, "gb": GB, "tb": 1 << 40}), quantity(
        {"": 1, "k": 10**3, "m": 10**6}
    )
    parser = argparse.ArgumentParser(
        prog="./dev soak", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("ringfort", type=os.path.abspath, help=argparse.SUPPRESS)
    parser.add_argument(
        "--size", type=size, default="500mb", help="the values of each node, in total (default: %(default)s)"
    )
    parser.add_argument("--keys", type=number, help="the keys of each node, such as 20m (default: one per 256 bytes)")
    parser.add_argument("--memory", type=size, default="256mb", help="the memory of each node (default: %(default)s)")
    parser.add_argument("--minutes", type=float, default=5, help="the duration of the load (default: %(default)s)")
    parser.add_argument("--rate", type=number, default="500", help="requests per second (default: %(default)s)")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument(
        "--option", nargs=2, action="append", default=[], metavar=("KEY", "VALUE"), help="an option of all nodes"
    )
    parser.add_argument(
        "--out", default="build/soak", help="the directory for the plots, results and logs (default: %(default)s)"
    )
    given = parser.parse_args()
    given.keys = given.keys or given.size // 256
    if not CLIENTS <= given.keys <= given.size // 16:
        parser.error(f"--keys must be at least {CLIENTS}, and leave at least 16 bytes of --size for each value")
    if given.minutes <= 0:
        parser.error("--minutes must be positive")
    free = shutil.disk_usage(tempfile.gettempdir()).free
    if free < DISK_FACTOR * given.size:
        parser.error(
            f"{tempfile.gettempdir()} has {free / GB:.1f} GB free, but this --size needs "
            f"{DISK_FACTOR * given.size / GB:.1f} GB; set TMPDIR to a larger file system"
        )
    return given


class Soak:
    """One run. `figures` collects what it measures besides the samples."""

    def __init__(self, given, cluster):
        self.given, self.cluster = given, cluster
        self.load_s = 60 * given.minutes
        self.dataset = Dataset(given.keys, -(-given.size // given.keys), int(1000 * self.load_s), given.seed)
        self.monitor = Monitor(cluster.nodes, max(1, self.load_s / SAMPLES))
        self.file = os.path.join(cluster.root, "data.rdb")
        self.clients = []
        self.load_began_s, self.load_samples = None, []
        self.figures = {}

    def check_health(self):
        for node in self.cluster:
            node.check_alive()
        for client in self.clients:
            if client.failure is not None:
                raise client.failure

    def wait(self, condition, what, seconds=SETTLE_S):
        """As wait_until, and fail as soon as a node or a client does. Return the seconds waited."""
        began = time.monotonic()
        wait_until(lambda: self.check_health() or condition(), what, seconds)
        return time.monotonic() - began

    def members(self):
        """Return the nodes that have not left."""
        return [node for node in self.cluster if node.should_run]

    def subcommand(self, name, argument):
        """Run a subcommand of `ringfort` through n1. Return its seconds."""
        with subprocess.Popen(
            [*END_WITH_PARENT, self.cluster.binary, name, "-p", str(self.cluster[0].port), argument]
        ) as process:
            try:
                seconds = self.wait(lambda: process.poll() is not None, f"the {name} ends", float("inf"))
            finally:
                process.kill()
        check_equal(process.returncode, 0, f"exit status of the {name}")
        return seconds

    def fill(self):
        print(f"Writing {self.given.keys:,} keys with values of {self.dataset.value_size} bytes to a file.", flush=True)
        rdb_strings.write(self.file, self.dataset.entries())
        self.monitor.began = time.monotonic()
        self.monitor.start()
        self.monitor.begin("import")
        seconds = self.subcommand("import", self.file)
        self.figures["import"] = {"seconds": seconds, "keys_per_s": self.given.keys / seconds}
        os.unlink(self.file)

    def restart(self, node, is_killed, down_s=0):
        self.monitor.note_peak(node)
        node.note_stop()
        if is_killed:
            node.kill()
        else:
            node.should_run = False
            check_equal(stop(node.process), 0, f"exit status of {node.name}")
        self.wait_for(self.monitor.now() + down_s)
        if down_s:
            self.monitor.begin(f"{node.name} returns")
        node.start()
        ready_s = self.wait(node.is_serving, f"{node.name} serves")
        node.note_serving()
        figures = {"ready_s": ready_s, "read_until_ready_mb": node.usage()["read"] / MB}
        figures["caught_up_s"] = ready_s + self.catch_up()
        self.figures[self.monitor.phase] = figures

    def catch_up(self):
        """Wait until no replica is behind. Return the seconds waited."""

        def has_caught_up():
            time.sleep(POLL_S)
            # The backlog never reaches zero under load, because writes are in flight.
            return self.backlog() < self.given.rate

        return self.wait(has_caught_up, "all replicas have caught up")

    def after_import(self):
        self.figures["import"]["caught_up_after_s"] = self.catch_up()
        self.wait_for(self.load_began_s + AFTER_IMPORT * self.load_s)

    def backlog(self):
        """Return the most writes that any node knows another replica to lack."""
        try:
            return max(node.metrics()['ringfort_repair_backlog_writes{replica="peers"}'] for node in self.members())
        except (OSError, KeyError):
            return float("inf")

    def join(self):
        node = self.cluster.add("join", f"127.0.0.1:{self.cluster[0].port}")
        began, estimates = time.monotonic(), []
        self.wait(node.is_serving, f"{node.name} serves")
        node.note_serving()

        def has_joined():
            time.sleep(POLL_S)
            state = status(self.cluster[0])
            if state is None or not any(
                member["name"] == node.name and member["partitions"] > 0 for member in state["members"]
            ):
                return False
            estimates.append((time.monotonic() - began, state["copies_eta_s"]))
            return state["copies_left"] + state["partitions_moving"] == 0

        self.wait(has_joined, f"{node.name} has joined", SETTLE_S + self.given.keys / 1000)
        seconds = time.monotonic() - began
        at, eta = min(estimates, key=lambda estimate: abs(estimate[0] - seconds / 2))
        self.figures[self.monitor.phase] = {
            "seconds": seconds,
            "keys_per_s": self.given.keys * 3 / 4 / seconds,
            "left_at_half_s": seconds - at,
            "eta_at_half_s": eta,
        }

    def rebuild(self, node):
        self.monitor.note_peak(node)
        node.note_stop()
        node.kill()
        remove_data(node.store)
        node.start()
        seconds = self.wait(node.is_serving, f"{node.name} serves")
        node.note_serving()

        def is_rebuilt():
            time.sleep(POLL_S)
            figures = node.figures()
            return figures["sync_keys"] > 0 and figures["vnodes_syncing_data_loss"] == 0

        seconds += self.wait(is_rebuilt, f"{node.name} is rebuilt", SETTLE_S + self.given.keys / 1000)
        self.figures[self.monitor.phase] = {"seconds": seconds}

    def leave(self, node):
        self.monitor.note_peak(node)
        node.note_stop()
        node.should_run = False
        self.figures[self.monitor.phase] = {"seconds": self.subcommand("leave", node.name)}
        node.wait_end()

    def wait_for(self, at_s):
        self.wait(lambda: self.monitor.now() >= at_s, "the next step is due", float("inf"))

    def run_load(self):
        given, nodes, began = self.given, self.cluster.nodes, self.monitor.now()
        self.load_began_s = began
        steps = [
            (0, AFTER, self.after_import),
            (0.08, "n1 restarts", lambda: self.restart(nodes[0], is_killed=False)),
            (0.15, "n2 is killed", lambda: self.restart(nodes[1], is_killed=True)),
            (0.22, "n3 is down", lambda: self.restart(nodes[2], is_killed=True, down_s=0.12 * self.load_s)),
            (0.42, "n4 joins", self.join),
            (0.56, "n2 is rebuilt", lambda: self.rebuild(nodes[1])),
            (0.70, "n3 leaves", lambda: self.leave(nodes[2])),
        ]
        self.monitor.phase_ends_s = began + self.load_s
        self.clients = [
            Client(number, CLIENTS, given.rate, nodes, self.dataset, self.monitor.latencies, given.seed)
            for number in range(CLIENTS)
        ]
        self.monitor.begin(AFTER, is_event=False)
        for client in self.clients:
            client.start()
        for fraction, name, step in steps:
            self.wait_for(began + fraction * self.load_s)
            self.monitor.begin(name)
            step()
            self.wait_for(self.monitor.now() + self.monitor.period_s)  # The next sample still belongs to the step.
            self.monitor.begin(STEADY, is_event=False)
        self.wait_for(began + self.load_s)
        self.load_samples = [sample for sample in self.monitor.samples if sample["s"] > began]
        for client in self.clients:
            client.stopping.set()
        self.wait(lambda: not any(client.is_alive() for client in self.clients), "the clients end")
        self.check_health()
        self.figures["retries"] = dict(sum((client.retries for client in self.clients[1:]), self.clients[0].retries))

    def check_export(self):
        """Compare every key with the dataset, after all TTLs have ended. Return the number of keys."""
        dataset, seen = self.dataset, bytearray(self.given.keys)
        for database, key, value, expiry_ms in rdb_strings.read(self.file):
            # Excuse: The soak test does not compare the exported sessions, which have TTLs. They only have to expire.
            if database == SESSIONS_DATABASE and expiry_ms is not None:
                continue
            check(
                database == 0 and re.fullmatch(rb"key:\d{10}", key),
                f"unexpected key {shown(key)} in database {database}",
            )
            number = int(key[4:])
            version = dataset.versions[number]
            check(version != DELETED and dataset.expiry_ms(number) is None, f"{key} should not exist")
            check(
                value == dataset.value(number, version) and expiry_ms is None,
                f"{key} differs from its version {version}",
            )
            seen[number] = 1
        number = seen.find(0)
        while number >= 0:
            check(
                dataset.versions[number] == DELETED or dataset.expiry_ms(number) is not None,
                f"{dataset.key(number)} is missing",
            )
            number = seen.find(0, number + 1)
        return seen.count(1)

    def check_data(self):
        self.monitor.begin("check")
        self.figures["export_keys_per_s"] = self.given.keys / self.subcommand("export", self.file)
        keys_count = self.check_export()
        os.unlink(self.file)
        with self.cluster[0].connect(60) as connection:
            check_equal(served(connection, "DBSIZE"), keys_count, "DBSIZE")
            connection.call("SELECT", SESSIONS_DATABASE)
            self.wait(
                lambda: served(connection, "DBSIZE") == 0,
                "active expiry has removed all sessions",
                60 + SESSION_MS[1] / 1000,
            )

        def is_identical(node):
            with node.connect(60) as connection:
                reply = fields(served(connection, "RF.VERIFY"))
            check_equal(reply["differing"], 0, f"slots that differ between the replicas, as {node.name} sees them")
            return reply["state"].startswith(b"identical")

        self.wait(lambda: all([is_identical(node) for node in self.members()]), "all replicas are compared")
        self.figures["keys_checked"] = keys_count

    def check_resources(self):
        for node in self.members():
            self.monitor.note_peak(node)
        for name, peak in self.monitor.peaks.items():
            check(peak <= self.given.memory, f"the resident size of {name} reached {peak / MB:.0f} MB")
        self.figures["processes_checked_for_growth"], found = growing(self.load_samples, self.given.memory)
        check(not found, "; ".join(found))

    def report(self):
        """Write the plots, the results and the nodes' logs, and print a summary."""
        given, monitor = self.given, self.monitor
        monitor.stopping.set()
        if not monitor.samples:
            return
        monitor.join()
        results = {"figures": self.figures, **monitor.results()}
        title = (
            f"{given.keys:,} keys and {given.size / GB:.3g} GB per node, {given.memory / MB:.0f} MB of memory per node, "
            f"{given.rate:,} requests per second"
        )
        os.makedirs(given.out, exist_ok=True)
        for name, text in (
            ("results.json", json.dumps({"title": title, **results})),
            ("soak.svg", plot(title, results)),
        ):
            with open(os.path.join(given.out, name), "w", encoding="utf-8") as file:
                file.write(text)
        for node in self.cluster:
            shutil.copy(node.log, os.path.join(given.out, f"{node.name}.log"))
        print(f"\n{title}\n\n{'phase':14} {'requests':>10} {'p50 ms':>8} {'p99 ms':>8} {'max ms':>8}")
        for phase, row in results["latency_ms"].items():
            print(f"{phase:14} {row['count']:10,} {row['p50']:8.1f} {row['p99']:8.1f} {row['max']:8.0f}")
        print("\nresident_peak_mb:", ", ".join(f"{name} {peak / MB:.0f}" for name, peak in monitor.peaks.items()))
        for name, value in self.figures.items():
            parts = value.items() if isinstance(value, dict) else [("", value)]
            print(
                f"{name}:",
                ", ".join(f"{part} {'none' if number is None else round(number, 1)}".strip() for part, number in parts),
            )
        print(f"\nThe plots are in {given.out}/soak.svg.", flush=True)


def body():
    given = parse_arguments()
    with LimitedCluster(given.ringfort, given.memory, dict(given.option)) as cluster:
        # Excuse: Without the permission to create cgroups, the soak test runs with an unlimited page cache.
        if cluster[0].cgroup is None:
            print("This user cannot create cgroups, so the page cache is not limited.", flush=True)
        soak = Soak(given, cluster)
        try:
            soak.fill()
            soak.run_load()
            soak.check_data()
            soak.check_resources()
        finally:
            soak.report()
    print("The soak test passed.")


if __name__ == "__main__":
    main(body)
