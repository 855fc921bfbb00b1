"""Builds and tests the program on another platform: `./dev platform NAME`.

debian-13 is a bare root, into which every run installs the packages again. It needs root, micromamba and a Debian mirror.
rocksdb-11 is this machine with conda-forge's RocksDB. It needs micromamba. Both run a newcomer's commands and the crash
campaign, and need the ports of `./dev run`.

arm64 is cross-compiled in a root of Debian 12, and runs under qemu-user. It needs the same as debian-13. Emulation shows
neither the speed of an Arm processor nor its weaker memory order.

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
import shlex
import shutil
import subprocess
import time

from chaos.support.checks import Failed, check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import END_WITH_PARENT, read_text, run
from chaos.support.waiting import wait_until
from tests.packaging.architectures import all_types_move, mixed_cluster_serves, simulators_agree
from tests.packaging.roots import KEPT, NATIVE, Builder, Root, copy_sources
from tests.support.cases import main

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
        return self.root.beside(f"{self.tree}/build/demo/ringfort")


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


class Arm64(Builder):
    rocksdb_major = "7"
    # The tests get a processor that is fast to emulate. The package gets one that authenticates return addresses, and the
    # largest page size of arm64 kernels.
    FOR_TESTS = ["QEMU_CPU=neoverse-n1"]
    FOR_PACKAGE = ["QEMU_CPU=max,pauth-impdef=on,sve=off", "QEMU_PAGESIZE=65536"]

    def __init__(self):
        check(NATIVE == "amd64", "arm64 is compared with this machine, which must be amd64. On arm64, run ./dev test")
        super().__init__("bookworm", "arm64")
        self.ringfort = None  # The installed program.

    def emulated(self, root, settings, program):
        """Write a script that runs `program` under the emulator of `root`, and return its path."""
        script = self.tree.with_name(os.path.basename(program))
        script.write_text(
            f'#!/bin/sh\nexec {shlex.join(root.beside("env", *settings, "qemu-aarch64", program))} "$@"\n'
        )
        script.chmod(0o755)
        return str(script)

    def install(self):
        """Install the package in a bare root, where the only libraries for arm64 are those on which it depends."""
        package = self.package()
        directory = self.tree.with_name("installed")
        shutil.rmtree(directory, ignore_errors=True)
        root = Root(directory, self.root.lower)
        root.copy_in(package, "/tmp/ringfort.deb")
        root.run(
            """dpkg --add-architecture arm64
                    apt-get update
                    apt-get install -y --no-install-recommends qemu-user /tmp/ringfort.deb"""
        )
        self.ringfort = self.emulated(root, self.FOR_PACKAGE, "/usr/bin/ringfort")

    def simulator(self):
        self.execute("./dev build --arch arm64 demo ringfort-sim")
        return self.emulated(self.root, self.FOR_TESTS, f"{self.tree}/build/demo/ringfort-sim")

    def program(self):
        return [self.ringfort]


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
            check(set(connection.pipeline(commands[first : first + 1000])) <= {"OK", 0, 1}, "the writes succeed")


def compact(ours, node):
    """Move the data to the last level, which has another kind of filter. Return whether the store then has blob files."""
    run([ours, "compact", "-p", str(node.port)], 300)
    return any(pathlib.Path(node.directory, "store").glob("*.blob"))


def store_moves_both_ways(platform, ours):
    """Each build reads the other's table and blob files, MANIFEST and write-ahead log, after a kill and after a clean stop. There is one
    node, so that no replica can make up for a loss."""
    expected = [None] * KEYS
    with Cluster(ours, nodes=1, options={"write-buffer-bytes": "1mb", "request-timeout-ms": 30000}) as cluster:
        node = cluster[0]
        for stop, program in [
            (stop, program) for stop in (node.terminate, node.kill) for program in (platform.program(), [ours])
        ]:
            write_some(node, expected)
            if stop == node.terminate:
                wait_until(lambda: compact(ours, node), "the store has blob files", 300)
            before = rocksdb_version(node)
            stop()
            node.launch([*program, "server", "-c", node.configuration])
            node.wait_serving()
            print(f"   {stop.__name__} under RocksDB {before}, start under {rocksdb_version(node)}", flush=True)
            check(
                program == [ours] or rocksdb_version(node).split(".")[0] == platform.rocksdb_major,
                "the version of RocksDB",
            )
            with node.connect(60) as connection:
                for first in range(0, KEYS, 1000):
                    check_equal(
                        connection.pipeline([("GET", f"key:{number}") for number in range(first, first + 1000)]),
                        expected[first : first + 1000],
                        f"the values from key:{first} on",
                    )


def native_steps(platform, given):
    def step(subcommand, arguments="", script="{run}"):
        command = f"./dev {subcommand}{platform.flag} {arguments}".strip()
        return command, functools.partial(platform.execute, script.format(run=command))

    return {
        "run": step("run", script=FIRST_CLUSTER),
        "test": step("test"),
        "crash": step("crash"),
        "campaign": step("crash", f"--minutes {given.minutes:g}"),
        "move": (
            "a store moves between the builds",
            functools.partial(store_moves_both_ways, platform, given.ringfort),
        ),
    }


def emulated_steps(platform, given):
    ours, build = given.ringfort, os.path.dirname(given.ringfort)
    test = " ".join([*platform.FOR_TESTS, "./dev test --arch arm64"])
    return {
        "package": ("the package is built and installed", platform.install),
        "test": (test, lambda: platform.execute(test)),
        "sim": (
            f"the simulator has the same events, with --seed {given.seed} --runs {given.runs}",
            lambda: simulators_agree([f"{build}/ringfort-sim", platform.simulator()], given.seed, given.runs),
        ),
        "cluster": (
            "members of both architectures serve a checked load",
            lambda: mixed_cluster_serves(
                ours,
                platform.ringfort,
                f"{build}/chaos/check_history",
                given.seed,
                f"./dev platform arm64 --only cluster --seed {given.seed}",
            ),
        ),
        "move": ("a store moves between the builds", lambda: store_moves_both_ways(platform, ours)),
        "to": ("a cluster and its backup move to arm64", lambda: all_types_move(ours, platform.ringfort)),
        "from": ("a cluster and its backup move from arm64", lambda: all_types_move(platform.ringfort, ours)),
    }


# The function returns the steps in their order, as {name: (title, function)}. The first builds the program for the others.
PLATFORMS = {
    "debian-13": (Debian13, native_steps),
    "rocksdb-11": (RocksDB11, native_steps),
    "arm64": (Arm64, emulated_steps),
}


def body():
    parser = argparse.ArgumentParser(
        prog="./dev platform", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("ringfort", type=os.path.abspath, help=argparse.SUPPRESS)
    parser.add_argument("name", choices=PLATFORMS)
    parser.add_argument("--minutes", type=float, default=2, help="the length of the crash campaign (default 2)")
    parser.add_argument("--seed", type=int, default=1, help="for arm64: the first seed (default 1)")
    parser.add_argument(
        "--runs", type=int, default=100, help="for arm64: the number of the simulator's seeds (default 100)"
    )
    parser.add_argument(
        "--only",
        nargs="+",
        metavar="STEP",
        default=[],
        help="the steps after the build: test, crash, campaign, move; for arm64: test, sim, cluster, move, to, from",
    )
    given = parser.parse_args()
    passed = failed = 0
    kind, steps_of = PLATFORMS[given.name]
    with kind() as platform:
        steps = steps_of(platform, given)
        first = next(iter(steps))
        if given.runs < 1 or not set(given.only) <= set(steps):
            parser.error(f"--runs must be positive, and the steps of {given.name} are: {', '.join(steps)}")
        for name, (title, function) in steps.items():
            if given.only and name not in (first, *given.only):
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
                if name == first:
                    break  # The other steps need the program.
    print(f"{passed} steps passed, {failed} failed")
    raise SystemExit(failed > 0)


if __name__ == "__main__":
    main(body)
