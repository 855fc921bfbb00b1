#!/usr/bin/python3 -B
"""Runs a newcomer's commands and the crash campaign on another platform: `./dev platform NAME`.

debian-13 is a bare root, into which every run installs the packages again. It needs root and a Debian mirror.
rocksdb-11 is this machine with conda-forge's RocksDB. It needs micromamba. Both need the ports of `./dev run`.

The commands run in a copy of the source tree, in build/platform. Its builds are kept, so the next run compiles only
what has changed, and resumes the crash campaign.
"""

import argparse
import contextlib
import functools
import os
import pathlib
import random
import re
import subprocess
import time

from roots import KEPT, NATIVE, Builder, copy_sources
from cluster import END_WITH_PARENT, Cluster, Failed, check, check_equal, main, read_text, run

FIRST_CLUSTER = """
    : >build/demo.log
    {run} >build/demo.log &
    trap 'kill $! 2>/dev/null || true; cat build/demo.log' EXIT  # After a success, the demo has already ended.
    until grep -q 'Ctrl-C stops all nodes' build/demo.log; do kill -0 $!; sleep 0.2; done
    test "$(redis-cli -p 7001 set greeting hello)" = OK
    test "$(redis-cli -p 7002 get greeting)" = hello
    kill $!
    wait $!"""
KEYS = 20000
WRITES = 15000  # Between two moves. They fill several memtables, and leave a part in the write-ahead log.


class Debian13(Builder):
    flag = ""
    rocksdb_major = "9"

    def __init__(self):
        super().__init__("trixie", NATIVE, is_bare=True)

    def program(self):
        """Return the command that runs this platform's program among this machine's files, with the root's libraries."""
        layers = ":".join(f"{layer}/usr" for layer in (self.root.upper, *self.root.lower))
        return ["unshare", "--mount", "sh", "-ec", f'mount -t overlay -o lowerdir={layers} overlay /usr; exec "$0" "$@"',
                f"{self.tree}/build/demo/ringfort"]


class RocksDB11(contextlib.ExitStack):
    flag = " --rocksdb11"
    rocksdb_major = "11"

    def __init__(self):
        super().__init__()
        self.tree = KEPT / "rocksdb-11"
        copy_sources(self.tree)

    def execute(self, text):
        status = subprocess.call([*END_WITH_PARENT, "sh", "-ec", text], cwd=self.tree, stdin=subprocess.DEVNULL)
        check(status == 0, f"exit status {status}")

    def program(self):
        return [f"{self.tree}/build/demo/ringfort"]


PLATFORMS = {"debian-13": Debian13, "rocksdb-11": RocksDB11}


def rocksdb_version(node):
    """Return the version of RocksDB that has last opened the node's store."""
    newest = max(pathlib.Path(node.directory, "store").glob("OPTIONS-*"))
    return re.search(r"rocksdb_version=(\S+)", read_text(newest))[1]


def write_some(node, expected):
    commands = []
    for number in random.sample(range(KEYS), WRITES):
        repeats = random.randrange(1, 9) if number % 500 else 800  # The large values go to blob files.
        expected[number] = random.randbytes(50) * repeats if number % 7 != random.randrange(7) else None
        commands.append(("SET", f"key:{number}", expected[number]) if expected[number] else ("DEL", f"key:{number}"))
    with node.connect(60) as connection:
        for first in range(0, WRITES, 1000):
            check(set(connection.pipeline(commands[first:first + 1000])) <= {"OK", 0, 1}, "the writes succeed")


def store_moves_both_ways(platform, ours):
    """Each build reads the other's table files, MANIFEST and write-ahead log, after a kill and after a clean stop. There is one
    node, so that no replica can make up for a loss."""
    expected = [None] * KEYS
    with Cluster(ours, nodes=1, options={"write-buffer-bytes": "1mb", "request-timeout-ms": 30000}) as cluster:
        node = cluster[0]
        for stop, program in [(stop, program) for stop in (node.kill, node.terminate) for program in (platform.program(), [ours])]:
            write_some(node, expected)
            if stop == node.terminate:
                run([ours, "compact", "-p", str(node.port)], 300)  # The last level has another kind of filter.
            before = rocksdb_version(node)
            stop()
            node.launch([*program, "server", "-c", node.configuration])
            node.wait_serving()
            print(f"   {stop.__name__} under RocksDB {before}, start under {rocksdb_version(node)}", flush=True)
            check(program == [ours] or rocksdb_version(node).split(".")[0] == platform.rocksdb_major, "the version of RocksDB")
            with node.connect(60) as connection:
                for first in range(0, KEYS, 1000):
                    check_equal(connection.pipeline([("GET", f"key:{number}") for number in range(first, first + 1000)]),
                                expected[first:first + 1000], f"the values from key:{first} on")


def steps_of(platform, given):
    """Return {name: (title, function)}, in the order in which they run."""
    def step(subcommand, arguments="", script="{run}"):
        command = f"./dev {subcommand}{platform.flag} {arguments}".strip()
        return command, functools.partial(platform.execute, script.format(run=command))

    return {"run": step("run", script=FIRST_CLUSTER), "test": step("test"), "crash": step("crash"),
            "campaign": step("crash", f"--minutes {given.minutes:g}"),
            "move": ("a store moves between the builds", functools.partial(store_moves_both_ways, platform, given.ringfort))}


def body():
    parser = argparse.ArgumentParser(prog="./dev platform", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("ringfort", type=os.path.abspath, help=argparse.SUPPRESS)
    parser.add_argument("name", choices=PLATFORMS)
    parser.add_argument("--minutes", type=float, default=2, help="the length of the crash campaign (default 2)")
    parser.add_argument("--only", nargs="+", choices=("test", "crash", "campaign", "move"), help="the steps after ./dev run")
    given = parser.parse_args()
    passed = failed = 0
    with PLATFORMS[given.name]() as platform:
        for name, (title, function) in steps_of(platform, given).items():
            if given.only and name not in ("run", *given.only):
                continue
            print(f"== {given.name}: {title}", flush=True)
            begin = time.monotonic()
            try:
                function()
                passed += 1
                print(f"ok {given.name}: {title} ({time.monotonic() - begin:.0f} s)", flush=True)
            except (Failed, OSError, subprocess.SubprocessError) as problem:
                failed += 1
                print(f"FAILED {given.name}: {title}: {problem}", flush=True)
                if name == "run":
                    break  # The other steps need the program.
    print(f"{passed} passed, {failed} failed")
    raise SystemExit(failed > 0)


if __name__ == "__main__":
    main(body)
