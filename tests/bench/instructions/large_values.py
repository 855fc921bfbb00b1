"""Counts what commands on large strings read and write on one real node, whose cache does not hold them."""

import random

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.waiting import wait_until
from tests.bench.instructions.disk_reads import REPETITIONS, bytes_read

SHARE_MAX = 0.5 / 3  # Of the value, on each of three replicas.
CHANGES_MAX = 100 // 3  # The puts and deletes of an overwrite, on each of three replicas.
COMMANDS = [["TTL"], ["EXISTS"], ["STRLEN"], ["TYPE"], ["EXPIRE", 7200], ["PERSIST"], ["DEL"], ["SET", "small"]]


def bytes_written(node):
    with open(f"/proc/{node.pid}/io", encoding="ascii") as counters:
        return int(counters.readlines()[1].removeprefix("wchar:"))


def least_cost(node, client, commands):
    """Return the lowest numbers of bytes that one of the commands has read and written."""
    costs = []
    for command in commands:
        before = bytes_read(node), bytes_written(node)
        check(client.call(*command) not in (0, -2, "none", None), f"{command[0]} finds its key")
        client.call("SET", "synced", 1)  # This also writes what a transaction has deferred.
        costs.append((bytes_read(node) - before[0], bytes_written(node) - before[1]))
    return map(min, zip(*costs))


def check_commands(binary, node, client, value):
    for command in COMMANDS + [["GETEX"]]:
        for i in range(REPETITIONS):
            check_equal(client.call("SET", f"{command[0]}:{i}", value, "EX", 3600), "OK", "SET")
    check_equal(client.call("SET", "fills the cache", bytes(2 << 20)), "OK", "SET")
    run([binary, "compact", "-p", str(node.port)])
    for name, *arguments in COMMANDS:
        read, written = least_cost(node, client, [[name, f"{name}:{i}", *arguments] for i in range(REPETITIONS)])
        print(f"{name} on {len(value)} bytes: reads {read}, writes {written}")
        check(max(read, written) <= SHARE_MAX * len(value), f"{name} neither reads nor copies the value")
    _, written = least_cost(node, client, [["GETEX", f"GETEX:{i}", "EX", 7200] for i in range(REPETITIONS)])
    check(written <= (1 + SHARE_MAX) * len(value), "GETEX writes the value only to its client")


def check_overwrite(client, value):
    def counters():
        fields = dict(
            line.split(":", 1) for line in client.call("INFO", "everything").decode().splitlines() if ":" in line
        )
        return int(fields["storage_commit_bytes"]), int(fields["storage_puts"]) + int(fields["storage_deletes"])

    def overwrite():
        """The counters are renewed periodically."""
        before = counters()
        check_equal(client.call("SET", "overwritten", value), "OK", "SET")
        wait_until(lambda: counters()[0] >= before[0] + len(value), "the counters include the SET", 60)
        return counters()[1] - before[1]

    overwrite()
    check(
        any(overwrite() <= CHANGES_MAX for _ in range(REPETITIONS)),
        f"an overwrite makes at most {CHANGES_MAX} puts and deletes",
    )


def check_limits(binary):
    """Fail if a command that needs no value reads or copies it, or if an overwrite makes many changes."""
    noise = random.Random(1).randbytes
    options = {"scrub-bytes-per-second": "4kb", "request-timeout-ms": 10000, "cache-bytes": "2mb"}
    with Cluster(binary, nodes=1, options=options) as cluster, cluster[0].connect(60) as client:
        check_overwrite(client, noise(1 << 20))
        check_commands(binary, cluster[0], client, noise(64 << 10))
