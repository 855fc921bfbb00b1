"""Runs fault scripts against a cluster under load and reports the result. See docs/operating/chaos-testing.md."""

import argparse
import random
import signal
import sys
import time

from tests.chaos.base import CHECKER, COMMAND, REPORTS, RINGFORT
from tests.chaos.copies import has_redis
from tests.chaos.folder import new_folder, save
from tests.chaos.lab import CannotBuild, enter_user_namespace
from tests.chaos.nodes import can_freeze
from tests.chaos.runner import own_cluster, run_script
from tests.chaos.scripts import SCRIPTS
from tests.chaos.users import UsersCluster
from tests.support.checks import Failed, count

PHASE_S = 5.0
NODES = 5


def arguments():
    parser = argparse.ArgumentParser(
        prog=COMMAND,
        description="Inject faults into a cluster under client load, then check "
        "every reply. Without --nodes, each script starts a new cluster in network namespaces.",
    )
    parser.add_argument("scripts", nargs="*", metavar="SCRIPT", help="scripts to run (default: all that fit --size)")
    parser.add_argument("--list", action="store_true", help="describe the scripts and exit")
    parser.add_argument("--minutes", type=float, help="repeat the scripts in random order for this long")
    parser.add_argument("--seed", type=int, help="repeat the random choices of an earlier run")
    parser.add_argument("--size", type=int, default=NODES, help=f"number of nodes, 3 to 9 (default: {NODES})")
    parser.add_argument(
        "--phase",
        type=float,
        default=PHASE_S,
        metavar="SECONDS",
        help=f"duration of each phase (default: {PHASE_S:.0f})",
    )
    parser.add_argument(
        "--option",
        action="append",
        default=[],
        metavar="KEY=VALUE",
        help="server option for all nodes, such as n=5; may be repeated",
    )
    parser.add_argument(
        "--copies", action="store_true", help="run and check a backup and two followers during every script"
    )
    users = parser.add_argument_group("testing an existing cluster (see docs/operating/chaos-testing.md)")
    users.add_argument("--nodes", metavar="HOST:PORT,...", help="standalone-mode client addresses of all nodes")
    users.add_argument("--pids", metavar="PID,...", help="process ids of the nodes, in the order of --nodes")
    users.add_argument("--password", default="", help="client password (requirepass)")
    users.add_argument(
        "--i-own-this-machine", action="store_true", help="allow nftables rules on this machine's loopback device"
    )
    parser.add_argument("--report", metavar="DIR", help="folder for the report (default: a new one in chaos-reports)")
    parser.add_argument("--ringfort", default=RINGFORT, help="path of the server binary")
    parser.add_argument("--checker", default=CHECKER, help="path of the linearizability checker")
    given = parser.parse_args()
    unknown = [name for name in given.scripts if name not in SCRIPTS]
    if unknown:
        parser.error(f"unknown script '{unknown[0]}'; --list shows all scripts")
    if not 3 <= given.size <= 9:
        parser.error(f"--size must be from 3 to 9, not {given.size}")
    if given.phase < 2.5:
        parser.error(f"--phase must be at least 2.5 s so that nodes can detect a fault, not {given.phase}")
    if any("=" not in option for option in given.option):
        parser.error("--option takes KEY=VALUE")
    if not given.nodes and (given.pids or given.password or given.i_own_this_machine):
        parser.error("--pids, --password and --i-own-this-machine require --nodes")
    if given.nodes and (given.option or given.copies or not given.scripts):
        parser.error("--nodes requires at least one SCRIPT and cannot be combined with --option or --copies")
    if given.pids and not all(pid.isdigit() for pid in given.pids.split(",")):
        parser.error("--pids takes numbers, separated by commas")
    return given


def chosen(given):
    """Yield the names of the scripts to run. With --minutes, repeat them until the time is up."""
    names = given.scripts or [name for name, script in SCRIPTS.items() if script.nodes_min <= given.size]
    if not given.scripts and not can_freeze():
        names = [name for name in names if "freeze" not in SCRIPTS[name].needs]
        print("Skipping freeze-one: creating a cgroup requires root.", flush=True)
    if not given.scripts and not has_redis():
        names = [name for name in names if "copies" not in SCRIPTS[name].needs]
        print("Skipping the scripts with backups and followers: redis-server is not installed.", flush=True)
    if given.minutes is None:
        yield from names
        return
    order = random.Random(given.seed)
    deadline = time.monotonic() + given.minutes * 60
    while True:
        order.shuffle(names)
        for name in names:
            if time.monotonic() > deadline:
                return
            yield name


def print_report(given, run):
    """Print a run and write its folder. Call before the cluster is removed."""
    if given.report and len(given.scripts) == 1 and given.minutes is None:
        folder = given.report
    else:
        folder = new_folder(given.report or REPORTS, run.script.name)
    given.saved += save(run, folder)
    print("\n".join(run.lines()) + "\n", flush=True)


def run_on_existing(given, name, seed):
    """Run one script against the cluster named by --nodes."""
    script = SCRIPTS[name]
    addresses = given.nodes.split(",")
    pids = [int(pid) for pid in given.pids.split(",")] if given.pids else []
    cluster = UsersCluster(addresses, pids, given.password, given.i_own_this_machine)
    cluster.refuse(script)
    how = f"{len(addresses)} nodes (existing cluster)"
    more = " --i-own-this-machine" if given.i_own_this_machine else ""
    with cluster:
        if "proxy" in script.needs:
            cluster.lead_through_proxy()
        run = run_script(script, cluster, seed, given.phase, given.checker, how, "")
        now = [str(node.pid) for node in cluster.nodes if node.pid]
        run.again = (
            f"{COMMAND} --seed {seed} --phase {given.phase:g} --nodes {given.nodes}"
            + (f" --pids {','.join(now)}" if now else "")
            + f"{more} {name}"
        )
        print_report(given, run)
        given.pids = ",".join(now)  # A restarted node has a new pid, which the next script needs.
        if run.failure is None:
            cluster.remove_keys(run.audit.all_keys())
        started = [f"{node.name} pid {node.pid}" for node in cluster.nodes if node.process]
        if started:
            print(f"restarted and left running: {', '.join(started)}")
    return run


def run_one(given, name, seed):
    if given.nodes:
        return run_on_existing(given, name, seed)
    script = SCRIPTS[name]
    script.needs |= {"copies"} if given.copies else set()
    options = dict(option.split("=", 1) for option in given.option)
    size = script.begins or min(max(given.size, script.nodes_min), 9 - script.spares)
    again = f"{COMMAND} --seed {seed} --size {size} --phase {given.phase:g}"
    again += "".join(f" --option {option}" for option in given.option) + " --copies" * given.copies + f" {name}"
    how = f"{size} nodes (new cluster)" + "".join(f", {key} {value}" for key, value in options.items())
    with own_cluster(
        given.ringfort, size, script.needs, options, given.checker, script.spares, script.regions
    ) as cluster:
        run = run_script(
            script,
            cluster,
            seed,
            given.phase,
            given.checker,
            how,
            again,
            collections=True,
        )
        print_report(given, run)
        return run


def main():
    given = arguments()
    if given.list:
        for name, script in SCRIPTS.items():
            print(
                f"  {name:24} {script.description}"
                + (f" ({script.nodes_min} nodes or more)" if script.nodes_min > 3 else "")
            )
        return 0
    if given.seed is None:
        given.seed = random.SystemRandom().randrange(1 << 31)
    if not given.nodes:
        enter_user_namespace()
    failed, done, given.saved = [], 0, []
    for number, name in enumerate(chosen(given)):
        run = run_one(given, name, given.seed + number)
        done += 1
        count("chaos_operations", len(run.load.rows()))
        if not run.is_passed():
            failed.append(run)
    for run in failed:
        print(f"FAILED: {run.script.name}; replay: {run.again}")
    print(f"{done} scripts, {len(failed)} failed, seed {given.seed}")
    print("\n".join(given.saved))
    return 1 if failed or not done else 0


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    try:
        sys.exit(main())
    except (Failed, CannotBuild) as problem:
        sys.exit(f"chaos: {problem}")
    except KeyboardInterrupt:
        sys.exit(130)
