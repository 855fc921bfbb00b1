#!/usr/bin/python3 -B
"""Upgrades a cluster one node at a time and downgrades it again, under the load and the checks of the chaos tests."""

import argparse
import os
import pathlib
import random
import shutil
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "tests/chaos"))

from base import check, count, wait_until  # noqa: E402
from cluster import check_equal, main, run  # noqa: E402
from lab import enter_user_namespace  # noqa: E402
from nodes import Cluster  # noqa: E402
from runner import run_script  # noqa: E402
from scripts import Script  # noqa: E402
from workload import PACE_S  # noqa: E402

NODES = 3
QUICK_PACE_S = 0.1


def arguments():
    parser = argparse.ArgumentParser(prog="./dev upgrade", description=__doc__)
    parser.add_argument("ringfort", type=os.path.realpath, help=argparse.SUPPRESS)
    parser.add_argument("checker", type=os.path.realpath, help=argparse.SUPPRESS)
    parser.add_argument("--from", dest="old", metavar="COMMIT|PROGRAM",
                        help="the older version (default: the commit in tests/upgrade/baseline)")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31), help="repeat an earlier run's choices")
    parser.add_argument("--quick", action="store_true",
                        help="use a light load, no crashes, and a copy of this build with another version number")
    return parser.parse_args()


def built(revision):
    """Build a commit in build/upgrade, unless that was done before, and return the path of its program."""
    commit = run(["git", "-C", ROOT, "rev-parse", "-q", "--verify", f"{revision}^{{commit}}"], check_status=False).strip()
    check(commit.isalnum(), f"'{revision}' is neither a program nor a commit of this repository")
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


def copy_with_version_zero(program, directory):
    version, copy = version_of(program).encode(), pathlib.Path(directory, "ringfort")
    zero = version.translate(bytes.maketrans(b"123456789", b"0" * 9))
    copy.write_bytes(pathlib.Path(program).read_bytes().replace(version + b"\0", zero + b"\0"))
    shutil.copymode(program, copy)
    check(version_of(copy) != version_of(program), "the copy reports another version")
    return str(copy)


def replace_program(chaos, index, program, action, stop):
    """Follow docs/operating/upgrade.md for one node. The other nodes must serve while it is down."""
    node = chaos.nodes[index]
    with chaos.phase(f"{node.name} is down to be {action}", chaos.others(index)):
        stop(index)
    node.binary = program
    with chaos.phase(f"{node.name} is {action}", chaos.everyone):
        chaos.start(index)
        wait_until(lambda: node.check_alive() or (node.status() or {}).get("ready"), f"{node.name} is ready")
    check_equal(os.readlink(f"/proc/{node.pid}/exe"), program, f"the program of {node.name}")


def rolling_script(old, new, has_crashes):
    def upgrade_and_downgrade(chaos):
        """Replace the program of each node in turn, and then put the older one back."""
        chaos.calm("all nodes run the older program")
        for program, action in ((new, "upgraded"), (old, "downgraded")):
            for step, index in enumerate(chaos.pick(chaos.count)):
                # After a crash, each version must also recover from the other's write-ahead log.
                replace_program(chaos, index, program, action, chaos.kill if has_crashes and step == 1 else chaos.terminate)
    return Script("upgrade", upgrade_and_downgrade, NODES, ("kill",), None, 0)


def body():
    given = arguments()
    enter_user_namespace()
    with tempfile.TemporaryDirectory(prefix="ringfort-upgrade-") as directory:
        if given.quick:
            old, again = copy_with_version_zero(given.ringfort, directory), "--quick"
        else:
            name = given.old or (ROOT / "tests/upgrade/baseline").read_text().split()[-1]
            old, again = os.path.realpath(name) if os.path.isfile(name) else built(name), f"--from {name}"
        with Cluster(old, NODES, {"partitions": 16, "cache-bytes": "16mb"} if given.quick else {}) as cluster:
            result = run_script(rolling_script(old, given.ringfort, not given.quick), cluster, given.seed,
                                0.2 if given.quick else 3, given.checker, f"from {old} to {given.ringfort}",
                                f"./dev upgrade {again} --seed {given.seed}", collections=not given.quick,
                                pace_s=QUICK_PACE_S if given.quick else PACE_S)
            print("\n".join(result.lines()), flush=True)
            check(result.is_passed(), "see the report above")
            count("upgrade_operations", len(result.load.rows()))


if __name__ == "__main__":
    main(body)
