#!/usr/bin/python3 -B
"""Upgrades a cluster one node at a time and downgrades it again, under the load and the checks of the chaos tests.

The newer program is this build with newer.patch, which adds fields to messages and records. It also adds a data type,
whose feature level a second cluster adopts (finalize.py).
"""

import argparse
import contextlib
import os
import pathlib
import random
import re
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/chaos"))

import finalize  # noqa: E402
from base import check, count, read_text, wait_until  # noqa: E402
from cluster import check_equal, main, run  # noqa: E402
from lab import enter_user_namespace  # noqa: E402
from nodes import Cluster  # noqa: E402
from runner import run_script  # noqa: E402
from scripts import Script  # noqa: E402
from workload import PACE_S  # noqa: E402

NODES = 3
QUICK_PACE_S = 0.1
KEPT_KEYS = [f"kept-{number}" for number in range(10)]


def arguments():
    parser = argparse.ArgumentParser(prog="./dev upgrade", description=__doc__)
    for program in ("ringfort", "newer", "checker", "store_dump"):
        parser.add_argument(program, type=os.path.realpath, help=argparse.SUPPRESS)
    parser.add_argument("--from", dest="old", metavar="RELEASE|COMMIT|PROGRAM",
                        help="the older version, such as 2.0 (default: the latest release)")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31), help="repeat an earlier run's choices")
    parser.add_argument("--quick", action="store_true",
                        help="use a light load, no crashes, and this build as the older version")
    return parser.parse_args()


def commit_of(revision):
    """Return the hash of a commit, or "" if this clone lacks it."""
    commit = run(["git", "-C", ROOT, "rev-parse", "-q", "--verify", f"{revision}^{{commit}}"], check_status=False).strip()
    return commit if commit.isalnum() else ""


def built(revision):
    """Build a commit in build/upgrade, unless that was done before, and return the path of its program."""
    commit = commit_of(revision)
    check(commit, f"'{revision}' is neither a program nor a commit of this repository")
    source = ROOT / "build/upgrade" / commit
    program = source / "build/release/ringfort"
    if not program.exists():
        print(f"Building {commit}", flush=True)
        source.mkdir(parents=True, exist_ok=True)
        archive = subprocess.run(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE, check=True).stdout
        subprocess.run(["tar", "-x"], input=archive, cwd=source, check=True)
        run(["cmake", "--preset", "release"], 300, cwd=source)
        subprocess.run(["cmake", "--build", "--preset", "release", "--target", "ringfort"], cwd=source, check=True)
    return str(program)


def version_of(program):
    return run([program, "--version"]).split()[1]


def releases():
    """Return the line of each release in tests/upgrade/releases, oldest first."""
    return {match[1]: match[0] for match in re.finditer(r"^([\d.]+) .*", read_text(ROOT / "tests/upgrade/releases"), re.M)}


def program_of(release, ringfort):
    """Return the program of the commit that recorded a release. It is `ringfort` if the sources are the same."""
    commit = run(["git", "-C", ROOT, "log", "-1", "--format=%H", "-S", releases()[release], "--",
                  "tests/upgrade/releases"]).strip()  # It is empty until the recording is committed.
    changes = commit and run(["git", "-C", ROOT, "diff", "--name-only", commit, "--", ":!tests", ":!docs", ":!model",
                              ":!packaging", ":!*.md"])
    print(f"Release {release} is {commit if changes else 'this build'}", flush=True)
    program = built(commit) if changes else ringfort
    check(version_of(program).startswith(f"{release}."),
          f"this clone lacks the commit of release {release}: run `git fetch --unshallow`, or give --from PROGRAM")
    return program


def older_program(given):
    """Return the program to upgrade from, and the arguments that select it."""
    if given.old is None and given.quick:
        return given.ringfort, "--quick "
    old = given.old or list(releases())[-1]
    if old in releases():
        return program_of(old, given.ringfort), f"--from {old} "
    return os.path.realpath(old) if os.path.isfile(old) else built(old), f"--from {old} "


def replace_program(chaos, index, program, action, stop, verify):
    """Follow docs/operating/upgrade.md for one node. The other nodes must serve while it is down."""
    node = chaos.nodes[index]
    run([program, "status", "-h", node.host, "-p", str(node.port), "--check", "restart", "--wait", "60"], 90,
        env={**os.environ, "REDISCLI_AUTH": node.password})
    with chaos.phase(f"{node.name} is down to be {action}", chaos.others(index)):
        stop(index)
    node.binary = program
    with chaos.phase(f"{node.name} is {action}", chaos.everyone):
        chaos.start(index)
        wait_until(lambda: node.check_alive() or (node.status() or {}).get("ready"), f"{node.name} is ready")
        verify(node, chaos.nodes)
    check_equal(os.readlink(f"/proc/{node.pid}/exe"), program, f"the program of {node.name}")


def wait_for_log(node, text):
    wait_until(lambda: text in read_text(node.log), f"{node.name} logs '{text}'")


def check_kept_keys(node, command, *arguments, reply):
    """Run a command on each of the keys that the load leaves alone, with all replicas."""
    with contextlib.closing(node.link(60)) as link:
        for key in KEPT_KEYS:
            wait_until(lambda key=key: link.call("RF.WITH", "R", NODES, "W", NODES, command, key, *arguments) == reply,
                       f"{command} {key} through {node.name} returns {reply}")


def rolling_script(old, new, has_crashes):
    def check_upgraded(node, nodes):
        check_kept_keys(node, "SET", "kept", reply="OK")
        older = [other for other in nodes if other.binary == old]
        for other in older:
            wait_for_log(node, f"{other.name} has read the newer field and refused the newer type")
        for other in [] if older else nodes:
            wait_for_log(other, "received the newer field 4711")

    def check_downgraded(node, _):
        check_kept_keys(node, "GET", reply=b"kept")

    def upgrade_and_downgrade(chaos):
        """Replace the program of each node in turn, and then put the older one back."""
        chaos.calm("all nodes run the older program")
        for program, action, verify in ((new, "upgraded", check_upgraded), (old, "downgraded", check_downgraded)):
            for step, index in enumerate(chaos.pick(chaos.count)):
                # After a crash, each version must also recover from the other's write-ahead log.
                stop = chaos.kill if has_crashes and step == 1 else chaos.terminate
                replace_program(chaos, index, program, action, stop, verify)
    return Script("upgrade", upgrade_and_downgrade, NODES, ("kill",), None, 0)


def check_stores(cluster, store_dump):
    """Check that the records which the older program has just read do have the newer field."""
    for node in cluster.nodes:
        node.terminate()
        check(not re.search(r"malformed|corrupt|unreadable|accepts no writes", log := read_text(node.log)), log)
        lines = run([store_dump, f"{node.directory}/store", "the newer field"]).splitlines()
        holders = {family: int(number) for family, _, number in map(str.split, lines)}
        print(f"{node.name}: {holders['data']} records and {holders['meta']} name in the metadata have the newer field")
        check(holders["data"] >= len(KEPT_KEYS) and holders["meta"] == 1, f"{node.name} has kept the newer fields")
        count("upgrade_newer_records", holders["data"])


def test_rolling(given, old, again):
    def run_under_load(script, cluster):
        result = run_script(script, cluster, given.seed, 0.2 if given.quick else 3, given.checker,
                            f"from {old} to {given.newer}", again, collections=not given.quick,
                            pace_s=QUICK_PACE_S if given.quick else PACE_S)
        print("\n".join(result.lines()), flush=True)
        check(result.is_passed(), "see the report above")
        count("upgrade_operations", len(result.load.rows()))

    options = {"partitions": 16, "cache-bytes": "16mb"} if given.quick else {}
    with Cluster(old, NODES, options) as cluster:
        run_under_load(rolling_script(old, given.newer, not given.quick), cluster)
        check_stores(cluster, given.store_dump)
    finalize.test(old, given.newer, options, replace_program, run_under_load)


def body():
    given = arguments()
    enter_user_namespace()
    old, selection = older_program(given)
    test_rolling(given, old, f"./dev upgrade {selection}--seed {given.seed}")


if __name__ == "__main__":
    main(body)
