"""Kills one of three nodes while many client libraries are connected: failover.py RINGFORT NPM_DIR.

Clients of the other nodes must see no errors. versions_client.mjs covers several versions of
ioredis and node-redis, including cluster mode. redis-py, redis-cli, redis-benchmark and
redis_exporter run alongside.
"""

import subprocess
import threading
import time

import redis

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.processes import END_WITH_PARENT
from tests.e2e.clients.exporter import Exporter
from tests.e2e.clients.npm_client import carry_out, converse, prepare, with_ports
from tests.support.cases import arguments, main

PAUSE_S = 0.005


class Load(threading.Thread):
    """Repeats a call until stopped, and records the errors and the highest latency."""

    def __init__(self, words, call):
        super().__init__(daemon=True)
        self.words, self.call = words, call
        self.count, self.worst, self.errors, self.over = 0, 0, [], False
        self.start()

    def run(self):
        while not self.over:
            begin = time.monotonic()
            try:
                self.call(self.count)
            except (redis.RedisError, OSError, subprocess.SubprocessError, AssertionError) as problem:
                self.errors.append(str(problem)[:200])
            self.worst = max(self.worst, time.monotonic() - begin)
            self.count += 1
            time.sleep(PAUSE_S)

    def end(self):
        self.over = True
        self.join(30)
        print(
            f"killed under {self.words}: {len(self.errors)} errors in {self.count} calls, the longest "
            f"took {self.worst * 1000:.0f} ms",
            flush=True,
        )
        check(self.count > 0 and not self.errors, f"{self.words}: {self.errors[:3]}")


def run_well(command):
    """Run a tool that must report no error. The tool terminates with this thread, even if the test
    fails."""
    result = subprocess.run(
        END_WITH_PARENT + command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=60, text=True, check=False
    )
    assert result.returncode == 0 and "ERR" not in result.stdout, result.stdout[-300:]


def tools_of(cluster):
    """Return the clients that run alongside the npm clients."""
    one = cluster[0]
    plain = redis.Redis("127.0.0.1", port=one.port, socket_timeout=10)
    return [
        Load("redis-py on another node", lambda i: plain.set(f"f:{i % 30}", i)),
        Load(
            "redis-cli -c",
            lambda i: run_well(["redis-cli", "-c", "-p", str(one.cluster_port), "set", f"f:{i % 30}", str(i)]),
        ),
        Load(
            "redis-benchmark --threads 2",
            lambda i: run_well(
                [
                    "redis-benchmark",
                    "-p",
                    str(one.port),
                    "--threads",
                    "2",
                    "-c",
                    "2",
                    "-n",
                    "200",
                    "-t",
                    "set,get",
                    "-q",
                ]
            ),
        ),
    ]


def body():
    given = arguments("directory")
    command = prepare(given.directory, "versions_client.mjs")
    loads = []

    def obey(cluster, words):
        if words == "load":
            loads.extend(tools_of(cluster))
        else:
            carry_out(cluster, words)

    # Slow disks on busy machines are not under test.
    with Cluster(given.ringfort, options={"sync": "os", "request-timeout-ms": 10000}) as cluster:
        with Exporter(cluster.root, cluster[0].port) as exporter:
            converse(cluster, with_ports(command, cluster), given.directory, obey)
            check("redis_up 1\n" in exporter.scrape(), "redis_exporter continues")
        check(loads, "tools ran beside the clients")
        for load in loads:
            load.end()


if __name__ == "__main__":
    main(body)
