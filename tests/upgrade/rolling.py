"""Upgrades a cluster one node at a time and downgrades it again, under the load and the checks of the chaos tests.

The parts `release`, `defaults` and `aged` go from the older version to this build (from_release.py). `mixed` stays between the two during
faults (mixed.py), and `crashes` goes back after power failures (tests/crash/going_back.py). The others go to this build with newer.patch. That adds
fields to messages and records, for the part `extensions`, and a data type, whose feature level the part `finalize` adopts (finalize.py).
"""

import argparse
import contextlib
import os
import random
import re

from chaos.lab import enter_user_namespace
from chaos.nodes import Cluster
from chaos.runner import find_library, run_script
from chaos.scripts import Script
from chaos.support.checks import check, check_equal, count
from chaos.support.processes import ROOT, module_command, read_text, run
from chaos.support.waiting import wait_until
from chaos.workload import PACE_S
from tests.support.cases import main
from tests.upgrade import finalize, from_release, mixed
from tests.upgrade.programs import built, earlier_releases, version_of

NODES = 3
PARTS = ("release", "defaults", "aged", "mixed", "crashes", "extensions", "finalize")
QUICK_PACE_S = 0.1
KEPT_KEYS = [f"kept-{number}" for number in range(10)]


def arguments():
    parser = argparse.ArgumentParser(prog="./dev upgrade", description=__doc__)
    for program in ("ringfort", "newer", "checker", "store_dump"):
        parser.add_argument(program, type=os.path.realpath, help=argparse.SUPPRESS)
    parser.add_argument(
        "--from",
        dest="old",
        metavar="RELEASE|COMMIT|PROGRAM",
        help="the older version, from 2.3 on (default: the latest earlier release)",
    )
    parser.add_argument("--only", nargs="+", choices=PARTS, default=PARTS, help="run only these parts")
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 31), help="repeat an earlier run's choices")
    parser.add_argument(
        "--quick",
        action="store_true",
        help="use a light load, no crashes, and this build as the older version; run only `extensions` and `finalize`",
    )
    return parser.parse_args()


def older_program(given):
    """Return the program to upgrade from, and the arguments that select it."""
    if given.old is None and given.quick:
        return given.ringfort, "--quick "
    old = given.old or earlier_releases()[-1]
    return os.path.realpath(old if os.path.isfile(old) else built(old)[1]), f"--from {old} "


def replace_program(chaos, index, program, action, stop, verify):
    """Follow docs/operating/restart.md for one node. The other nodes must serve while it is down."""
    node = chaos.nodes[index]
    run(
        [program, "status", "-h", node.host, "-p", str(node.port), "--check", "restart", "--wait", "60"],
        90,
        env={**os.environ, "REDISCLI_AUTH": node.password},
    )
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
            wait_until(
                lambda key=key: link.call("RF.WITH", "R", NODES, "W", NODES, command, key, *arguments) == reply,
                f"{command} {key} through {node.name} returns {reply}",
            )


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

    return Script("extensions", upgrade_and_downgrade, NODES, ("kill",), None, 0)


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
    def run_under_load(script, cluster, new=given.newer, slowdown=1, pace_s=PACE_S):
        result = run_script(
            script,
            cluster,
            given.seed,
            0.2 if given.quick else 1,
            given.checker,
            f"from {old} ({version_of(old)}) to {new}",
            f"{again} --only {script.name}",
            collections=not given.quick,
            pace_s=QUICK_PACE_S if given.quick else pace_s,
            slowdown=slowdown,
        )
        print("\n".join(result.lines()), flush=True)
        check(result.is_passed(), "see the report above")
        count("upgrade_operations", len(result.load.rows()))
        return result

    options = {"partitions": 16, "cache-bytes": "16mb"} if given.quick else {}
    if "release" in given.only and not given.quick:
        from_release.test_release(old, given.ringfort, given.checker, replace_program, run_under_load)
    if "defaults" in given.only and not given.quick:
        from_release.test_defaults(old, given.ringfort, given.checker, replace_program, run_under_load)
    if "aged" in given.only and not given.quick:
        founder = os.path.realpath(built(earlier_releases()[0])[1])
        from_release.test_defaults(old, given.ringfort, given.checker, replace_program, run_under_load, founder)
    if "mixed" in given.only and not given.quick:
        mixed.test(old, given.ringfort, given.checker, replace_program, run_under_load)
    if "crashes" in given.only and not given.quick:
        shim = find_library(given.checker, "libcrash_shim.so")
        print(run(module_command("tests.crash.going_back", given.ringfort, shim, old), 1800, cwd=ROOT), flush=True)
    if "extensions" in given.only:
        with Cluster(old, NODES, options) as cluster:
            run_under_load(rolling_script(old, given.newer, not given.quick), cluster)
            check_stores(cluster, given.store_dump)
    if "finalize" in given.only:
        finalize.test(old, given.newer, options, replace_program, run_under_load)


def body():
    given = arguments()
    enter_user_namespace()
    old, selection = older_program(given)
    test_rolling(given, old, f"./dev upgrade {selection}--seed {given.seed}")


if __name__ == "__main__":
    main(body)
