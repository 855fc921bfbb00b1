"""The stores of a stopped cluster, which are loaded once and from which many clusters can start.

    DIRECTORY/stores/n1 ... n4   the data directories
    DIRECTORY/data-set.json      their description, which is written last
    DIRECTORY/run                the data directories and logs of the latest cluster

RocksDB never changes a table file, so a cluster starts from hard links, in a second and without further space.
"""

import contextlib
import json
import os
import random
import shutil
import subprocess

from chaos.disk import Disk
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import END_WITH_PARENT, run
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.bench import open_loop, systems

FOUNDERS = 4  # One of them can leave.
REPLICAS = 3
VALUE_SIZE = 1000
KEY_BYTES = len(open_loop.key(0)) + VALUE_SIZE  # All sizes count keys and values, without metadata.
WAIT_S = 600
LIMITED_SYNC_S = 0.001


class Member(Node):
    def __init__(self, cluster, number):
        super().__init__(f"n{number}", str(cluster.directory / f"n{number}.log"))
        self.directory = cluster.directory / self.name
        self.port = cluster.port + number - 1
        self.peer_address = f"127.0.0.1:{self.port + 100}"

    def call(self, *command):
        with Connection(self.port, WAIT_S) as connection:
            return connection.call(*command)

    def figure(self, name, default=0):
        """Return a number of INFO, or `default` while the node does not listen or does not report it."""
        with contextlib.suppress(OSError, AttributeError):
            for line in self.call("INFO", "ringfort", "repair").decode().splitlines():
                if line.startswith(f"{name}:"):
                    return int(line.partition(":")[2])
        return default


class Cluster:
    """The founders, with the data that their directories hold. Use it in a `with` block, whose end deletes that data."""

    def __init__(self, binary, directory, port, options):
        self.binary, self.directory, self.port, self.options = binary, directory, port, options
        self.disk_limit = None  # The path of the disk shim, and the MB/s that each node can write.
        self.nodes = [Member(self, number) for number in range(1, FOUNDERS + 1)]

    def __enter__(self):
        shutil.rmtree(self.directory, ignore_errors=True)
        self.directory.mkdir(parents=True)
        return self

    def __exit__(self, *_):
        for node in self.nodes:
            if node.is_running():
                node.kill()
            remove_data(node.directory)

    def launch(self, node):
        """Start a founder, or let another node join."""
        founders = self.nodes[:FOUNDERS]
        members = ",".join(f"{founder.name}@{founder.peer_address}" for founder in founders)
        verb = ["server", "--initial-members", members] if node in founders else ["join", f"127.0.0.1:{self.port}"]
        options = {
            "node-name": node.name,
            "data-dir": node.directory,
            "client-listen": f"127.0.0.1:{node.port}",
            "peer-listen": node.peer_address,
            "scrub-bytes-per-second": "4kb",  # The regular scrub would add to every measurement.
            **self.options,
        }
        flags = (str(word) for key in options for word in (f"--{key}", options[key]))
        node.launch([*self.limit_disk(node), self.binary, *verb, *flags])

    def limit_disk(self, node):
        """Return the command prefix that applies `disk_limit`."""
        if self.disk_limit is None:
            return []
        disk = Disk(str(node.directory))
        library, disk.control.bytes_per_us = self.disk_limit
        disk.set_delay(LIMITED_SYNC_S)
        return ["env", *disk.environment(), f"LD_PRELOAD={library}"]

    def start(self):
        """Start the founders, and adopt the feature level of the program."""
        for node in self.nodes:
            self.launch(node)
        wait_until(lambda: self.check_alive() or self.total("ready") == FOUNDERS, "all nodes are ready", WAIT_S)
        level = self.nodes[0].figure("feature_level_supported")
        if self.total("feature_level") < FOUNDERS * level:
            run(self.command("finalize-upgrade"), WAIT_S)
            wait_until(lambda: self.total("feature_level") == FOUNDERS * level, "all nodes have the feature level")

    def command(self, subcommand, *arguments, node=None):
        port = self.port if node is None else node.port
        return [*END_WITH_PARENT, self.binary, subcommand, "-p", str(port), *map(str, arguments)]

    def check_alive(self):
        for node in self.nodes:
            node.check_alive()

    def total(self, name):
        return sum(node.figure(name) for node in self.nodes if node.is_running())

    def pids(self):
        return [node.pid for node in self.nodes if node.is_running()]


def write_rdb(path, keys):
    """Write an RDB file of strings that do not compress. A checksum of 0 means that the file has none."""
    noise = random.Random(1).randbytes(1 << 23)
    value_length = (0x4000 | VALUE_SIZE).to_bytes(2, "big")
    with open(path, "wb", buffering=1 << 20) as file:
        file.write(b"REDIS0009\xfe\x00")
        for number in range(keys):
            key, at = open_loop.key(number).encode(), number * 7919 % (len(noise) - VALUE_SIZE)
            file.write(b"\x00%c%s%s%s" % (len(key), key, value_length, noise[at : at + VALUE_SIZE]))
        file.write(b"\xff" + bytes(8))


def link_or_copy(source, target):
    (os.link if source.endswith((".sst", ".blob")) else shutil.copy)(source, target)


class DataSet:
    def __init__(self, directory, options, disk_limit=None):
        self.directory, self.options, self.disk_limit = directory, options, disk_limit
        self.stores = directory / "stores"
        self.path = directory / "data-set.json"
        self.description = json.loads(self.path.read_text(encoding="utf-8")) if self.path.exists() else None

    @property
    def keys(self):
        return self.description["keys"]

    def load(self, binary, node_bytes, port):
        """Create the stores. An import writes in the order of the keys, and so causes little compaction."""
        keys, port = int(node_bytes * FOUNDERS / REPLICAS / KEY_BYTES), port or reserve_ports()
        shutil.rmtree(self.stores, ignore_errors=True)
        # After timeouts, the import would go on with ordinary commands, which are many times slower.
        options = {**self.options, "sync": "os", "request-timeout-ms": 60000}
        with Cluster(binary, self.directory / "run", port, options) as cluster:
            cluster.start()
            print(f"Loading {keys:,} keys with {binary}", flush=True)
            rdb = cluster.directory / "keys.rdb"
            write_rdb(rdb, keys)
            subprocess.run(cluster.command("import", rdb), check=True, env={**os.environ, "TMPDIR": str(rdb.parent)})
            rdb.unlink()
            wait_until(lambda: cluster.nodes[0].call("DBSIZE") == keys, "the cluster has all keys", WAIT_S)
            wait_until(
                lambda: cluster.total("log_entries") + cluster.total("log_archive_entries") == 0,
                "all replicas have all writes",
                WAIT_S,
            )
            systems.wait_quiet(cluster, WAIT_S)
            for node in cluster.nodes:
                node.terminate(WAIT_S)
            for node in cluster.nodes:
                shutil.copytree(
                    node.directory,
                    self.stores / node.name,
                    copy_function=link_or_copy,
                    ignore=shutil.ignore_patterns("ballast"),
                )
        self.description = {"keys": keys, "port": port, "node_bytes": node_bytes}
        self.path.write_text(json.dumps(self.description), encoding="utf-8")

    @contextlib.contextmanager
    def cluster(self, binary, is_empty=False):
        """Yield a running cluster whose table files are not in the page cache."""
        with Cluster(binary, self.directory / "run", self.description["port"], self.options) as cluster:
            cluster.disk_limit = self.disk_limit
            if not is_empty:
                shutil.copytree(self.stores, cluster.directory, copy_function=link_or_copy, dirs_exist_ok=True)
            cluster.start()
            systems.wait_quiet(cluster)
            systems.drop_from_page_cache(systems.data_files(cluster))
            yield cluster
            for node in cluster.nodes:
                node.check_log()
