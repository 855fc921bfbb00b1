"""Runs fault scripts against a cluster under load and reports the result. See docs/operating/chaos-testing.md."""

import argparse
import contextlib
import math
import os
import pathlib
import random
import re
import shlex
import signal
import subprocess
import sys
import time

from chaos.application import GRACE_S, Application
from chaos.base import CHECKER, COMMAND, REPORTS, RINGFORT
from chaos.client import OWN_DATABASE, Tls, context_of
from chaos.copies import has_redis
from chaos.facts import verdict_of
from chaos.finding import printable
from chaos.folder import check_writable, new_folder, save
from chaos.lab import CannotBuild, enter_user_namespace
from chaos.language import BadScript, Mistake, check_option_name, option_of, reference
from chaos.nodes import can_freeze
from chaos.regional import OPTIONS as REGIONAL_OPTIONS
from chaos.remote import RemoteCluster
from chaos.runner import own_cluster, run_script
from chaos.scripts import CAMPAIGNS, EXAMPLES, SCRIPTS, FileScript
from chaos.support.checks import Failed, count
from chaos.users import TABLE, Refused, UsersCluster

PHASE_S = 5.0
NODES = 5
# The exit statuses.
PASSED, BROKEN, BAD_SCRIPT, APPLICATION_FAILED, CANNOT_RUN, INCOMPLETE, INTERRUPTED = 0, 1, 2, 3, 4, 5, 130
EXISTING_FLAGS = ("pids", "remote", "password", "password-file", "tls", "cacert", "cert", "key", "i-own-this-machine")
STOP_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)


def arguments():
    parser = argparse.ArgumentParser(
        prog=COMMAND,
        description="Inject faults into a cluster under client load, then check "
        "every reply. Without --nodes, each script starts a new cluster in network namespaces. The exit status is 0 if "
        "all passed, 1 if a guarantee or an expectation was broken, 2 for a mistake in a script or the arguments, 3 if "
        "the application or its check failed, 4 if the test could not be run, 5 if a command of the "
        "application, such as FLUSHALL, made checks impossible, and 130 after an interruption.",
    )
    parser.add_argument(
        "scripts",
        nargs="*",
        metavar="SCRIPT",
        help="script files, or names of built-in scripts (default: all that fit --size, except bad-week)",
    )
    parser.add_argument("--list", action="store_true", help="describe the built-in scripts and exit")
    parser.add_argument("--steps", action="store_true", help="describe the lines of a script file and exit")
    parser.add_argument("--dry-run", action="store_true", help="check the scripts, print their steps and exit")
    parser.add_argument(
        "--run", metavar="COMMAND", help="run this shell command during each script, with REDIS_URL set"
    )
    parser.add_argument("--check", metavar="COMMAND", help="run this shell command after the cluster has healed")
    parser.add_argument(
        "--grace",
        type=float,
        default=GRACE_S,
        metavar="SECONDS",
        help=f"time for the command of --run to end after the script, before it gets SIGTERM (default: {GRACE_S})",
    )
    parser.add_argument("--minutes", type=float, help="repeat the scripts in random order for this long")
    parser.add_argument("--seed", type=int, help="repeat the random choices of an earlier run")
    parser.add_argument(
        "--size", type=int, help=f"number of nodes, 3 to 9 (default: those that the script names, or {NODES})"
    )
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
    parser.add_argument(
        "--slow-machine", action="store_true", help="allow requests to time out at nodes that have no fault"
    )
    parser.add_argument(
        "--real-devices", action="store_true", help="do not run a script with hang-disk unless real devices can hang"
    )
    users = parser.add_argument_group("testing an existing cluster (see docs/operating/chaos-testing.md)")
    users.add_argument("--nodes", metavar="HOST:PORT,...", help="standalone-mode client addresses of all nodes")
    users.add_argument("--pids", metavar="PID,...", help="process ids of the nodes, in the order of --nodes")
    users.add_argument(
        "--remote", metavar="PREFIX", help="command prefix that reaches each node's host, such as 'ssh root@{host}'"
    )
    users.add_argument("--yes", action="store_true", help="with --remote, begin without asking")
    users.add_argument("--password", default="", help="client password (default: the variable REDISCLI_AUTH)")
    users.add_argument("--password-file", metavar="FILE", help="file with the client password")
    users.add_argument("--tls", action="store_true", help="connect with TLS; each of the next three flags implies it")
    users.add_argument("--cacert", metavar="FILE", help="authorities to trust (default: those of the system)")
    users.add_argument("--cert", metavar="FILE", help="client certificate")
    users.add_argument("--key", metavar="FILE", help="key of the client certificate")
    users.add_argument(
        "--i-own-this-machine", action="store_true", help="allow nftables rules on this machine's loopback device"
    )
    parser.add_argument(
        "--report",
        metavar="DIR",
        help="folder for the report (default: a new one in chaos-reports); with several runs, each gets a folder in DIR",
    )
    parser.add_argument("--ringfort", default=RINGFORT, help="path of the server binary")
    parser.add_argument("--checker", default=CHECKER, help="path of the linearizability checker")
    given = parser.parse_intermixed_args()
    unknown = [name for name in given.scripts if name not in SCRIPTS and not os.path.exists(name)]
    if unknown:
        parser.error(f"unknown script '{unknown[0]}': there is no such file, and --list shows the built-in scripts")
    if given.size is not None and not 3 <= given.size <= 9:
        parser.error(f"--size must be from 3 to 9, not {given.size}")
    if not 0 <= given.grace < math.inf:
        parser.error(f"--grace takes a number of seconds, not {given.grace}")
    if given.minutes is not None and not 0 < given.minutes < math.inf:
        parser.error(f"--minutes takes a number above 0, not {given.minutes:g}")
    if not 2.5 <= given.phase < math.inf:
        parser.error(f"--phase must be at least 2.5 s so that nodes can detect a fault, not {given.phase}")
    if any("=" not in option for option in given.option):
        parser.error("--option takes KEY=VALUE")
    if not given.nodes and any(getattr(given, name.replace("-", "_")) for name in EXISTING_FLAGS):
        parser.error(f"the flags --{', --'.join(EXISTING_FLAGS)} require --nodes")
    if given.remote and given.pids:
        parser.error("--remote finds the processes itself, so it cannot be combined with --pids")
    if given.nodes and (given.option or given.copies or not given.scripts):
        parser.error("--nodes requires at least one SCRIPT and cannot be combined with --option or --copies")
    if given.pids and not all(pid.isdigit() for pid in given.pids.split(",")):
        parser.error("--pids takes numbers, separated by commas")
    return given


def hide_arguments(*values):
    """Overwrite these values in the command line that other processes see.

    That hides a password, and keeps a step such as `run pkill -f worker.js` from finding this program by its --run."""
    with contextlib.suppress(OSError), open("/proc/self/stat", "rb") as stat, open(
        "/proc/self/mem", "r+b", 0
    ) as memory:
        begin, end = map(int, stat.read().rpartition(b")")[2].split()[45:47])
        words = os.pread(memory.fileno(), end - begin, begin)
        for value in map(os.fsencode, filter(None, values)):
            words = re.sub(rb"(?<=[\0=])" + re.escape(value) + rb"\0", b"." * len(value) + b"\0", words)
        os.pwrite(memory.fileno(), words, begin)


def objection_to(binary, options):
    """Return the server's objection to a set of options, or None. A plan to join checks them and starts nothing."""
    words = [f"--{key}={value}" for key, value in options.items()]
    result = subprocess.run(
        [binary, "join", "127.0.0.1:1", "--plan", *words], capture_output=True, text=True, errors="replace", check=False
    )
    return result.stderr.strip().removeprefix("ringfort join: ") if result.returncode == 2 else None


def check_options(given, plan=None, regions=None):
    """Check the options of a script file and of --option. Return the options that they imply, and their mistakes.

    `regions` has the replicas of each region, for a script without a plan.
    Weak quorums imply the `quorum` level. The mistakes are {line number: message}, with the line 0 for --option."""
    extra = dict(option_of(*option.split("=", 1)) for option in given.option)
    options = {**(plan.options if plan else {}), **extra}
    may_add_level = "consistency" not in options and options.keys() & {"r", "w", "sloppy-quorum"}
    base = {}
    counts = plan.replicas_by_region() if plan else regions
    if counts:
        base = {"rack": f"{next(iter(counts))}/n1", **REGIONAL_OPTIONS}
        base["n"] = ",".join(f"{name}={count}" for name, count in counts.items())
    level, mistakes = {}, {}
    while options and (objection := objection_to(given.ringfort, {**base, **level, **options})):
        if may_add_level and not level and "set consistency quorum" in objection:
            level = {"consistency": "quorum"}
            continue
        # The message begins with the option at fault. If that has its default, another one conflicts with it.
        words = re.findall(r"[\w.-]+", objection.partition("; did you mean")[0])
        named = [word for word in words if word in options]
        key = named[0] if named else list(options)[-1]
        if key in extra:
            mistakes.setdefault(0, f"--option {key}={extra[key]}: {objection}")
        else:
            mistakes[plan.option_lines[key]] = objection
        for key in named or [key]:
            options.pop(key, None)
    is_quorum = {**level, **options}.get("consistency") == "quorum"
    if given.copies and is_quorum:
        line = plan.option_lines.get("consistency", 0) if plan else 0
        mistakes.setdefault(line, "--copies needs transactions, so it cannot run at the level `quorum`")
    if plan and plan.workload_line and is_quorum:
        mistakes[
            plan.workload_line
        ] = "`workload` and `data` need transactions, so they cannot run at the level `quorum`"
    return level, mistakes


def load(given, name, seed):
    """Return the Script for a name or a path, checked for this seed. Raise BadScript for a mistake."""
    script = SCRIPTS.get(name)
    if script is not None and not isinstance(script, FileScript):
        for message in check_options(given, regions=script.regions)[1].values():
            raise BadScript(message)
        return script
    size = len(given.nodes.split(",")) if given.nodes else given.size
    if script is not None:
        path = script.path
        size = size or NODES
    else:
        path = name
    return FileScript(pathlib.Path(name).stem, path, size, NODES, seed, lambda plan: check_options(given, plan)[1])


def check_scripts(given, names):
    """Check all scripts before any of them runs. Return them."""
    for option in given.option:
        try:
            check_option_name(option.partition("=")[0])
        except Mistake as mistake:
            raise BadScript(f"--option {option}: {mistake}") from None
    scripts, mistakes = [], []
    for number, name in enumerate(names):
        try:
            scripts.append(load(given, name, given.seed + number))
        except BadScript as problem:
            mistakes.append(str(problem))
    if mistakes:
        raise BadScript("\n".join(dict.fromkeys(mistakes)))
    for script in scripts:
        if "output" in script.needs and not given.run and not given.dry_run:
            raise BadScript(f"{script.path}: `wait for` waits for the output of an application, so it needs --run")
    return scripts


def implied_options(given, script):
    """Return the options that the chosen ones require, and say so."""
    implied, _ = check_options(given, script.plan, script.regions)
    for key, value in implied.items():
        print(f"{script.name}: the test adds `{key} {value}`, which these quorums need.", flush=True)
    return implied


def print_steps(script):
    print(f"{script.name}: no mistakes")
    for step in script.plan.steps if script.plan else ():
        print(f"{step.number:5}  {step.text}")


def selected(given):
    """Return the names or paths of the scripts to run."""
    names = given.scripts or [
        name
        for name, script in SCRIPTS.items()
        if script.nodes_min <= (given.size or max(NODES, script.begins or 0)) and name not in CAMPAIGNS
    ]
    # Excuse: Unless they are named, the scripts that need root, a Redis server or other options are skipped. With
    # `--minutes`, so are those for which no time remains.
    if not given.scripts and not can_freeze():
        names = [name for name in names if "freeze" not in SCRIPTS[name].needs]
        print("Skipping freeze-one: creating a cgroup requires root.", flush=True)
    if not given.scripts and not has_redis():
        names = [name for name in names if "copies" not in SCRIPTS[name].needs]
        print("Skipping the scripts with backups and followers: redis-server is not installed.", flush=True)
    for name in [] if given.scripts else [name for name in names if SCRIPTS[name].has_options()]:
        if mistakes := check_options(given, SCRIPTS[name].plan, SCRIPTS[name].regions)[1]:
            names.remove(name)
            print(f"Skipping {name}: {mistakes[min(mistakes)]}", flush=True)
    return names


def chosen(given, names):
    """Yield the names. With --minutes, repeat them in random order until the time is up."""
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
    with postponing_signals():
        given.saved += save(run, folder)
    print("\n" + "\n".join(run.lines()) + "\n", flush=True)
    print_application(run)


def application_of(given, cluster):
    return Application(cluster, given.run, given.check, given.grace)


def application_words(given):
    """Return the arguments that repeat the application, for the replay command."""
    commands = (("--run", given.run), ("--check", given.check))
    words = "".join(f" {flag} {shlex.quote(command)}" for flag, command in commands if command)
    return words if given.grace == GRACE_S else f"{words} --grace {given.grace:g}"


def has_application_failed(run):
    return any(result["status"] for result in run.application)


def print_application(run):
    for result in run.application:
        failure = f"FAILED: it {result['problem']}" if result["problem"] else f"FAILED with status {result['status']}"
        verdict = {0: "passed", None: "was stopped"}.get(result["status"], failure)
        source = "the step run" if result["role"] == "step" else f"--{result['role']}"
        print(printable(f"{source} {shlex.quote(result['command'])} {verdict}"))
        for line in result["output_tail"].splitlines():
            print(f"    {printable(line.expandtabs())}")


def tls_of(given):
    """Return the Tls that the flags or the variables of the subcommands ask for, or None."""
    paths = [getattr(given, name) or os.environ.get(f"RINGFORT_{name.upper()}") for name in Tls._fields]
    if not (given.tls or any(paths) or os.environ.get("RINGFORT_TLS", "") not in ("", "0", "no")):
        return None
    tls = Tls(*(os.path.abspath(path) if path else None for path in paths))
    try:
        context_of(tls)
    except OSError as problem:
        raise Refused(f"cannot load {', '.join(filter(None, tls))} for TLS: {problem}") from None
    return tls


def password_of(given):
    path = given.password_file or os.environ.get("RINGFORT_PASSWORD_FILE")
    if given.password or not path:
        variable = os.environ.get("RINGFORT_PASSWORD") or os.environ.get("REDISCLI_AUTH", "")
        return given.password or variable.removeprefix("\ufeff").rstrip("\r\n")
    try:
        with open(path, encoding="utf-8-sig") as file:
            return file.readline().rstrip("\r\n")
    except (OSError, ValueError) as problem:
        raise Refused(f"cannot read the password: {problem}") from None


def open_existing(given):
    """Return the cluster that --nodes names."""
    addresses = given.nodes.split(",")
    if given.remote:
        return RemoteCluster(addresses, given.remote, password_of(given), tls_of(given))
    pids = [int(pid) for pid in given.pids.split(",")] if given.pids else []
    return UsersCluster(addresses, pids, password_of(given), given.i_own_this_machine, tls_of(given))


def confirm(given, cluster, scripts):
    """Name the cluster and what will be done to it. Raise Refused unless the user agrees."""
    lines = [f"The cluster '{cluster.name}' (id {cluster.id}) has these nodes:"]
    for node in cluster.nodes:
        lines.append(f"  n{node.index + 1} is {node.name} at {node.host}:{node.port}, reached with {node.shell.name}")
    lines += [
        f"Its clients will suffer the faults of {', '.join(script.name for script in scripts)}.",
        f"The test uses keys that begin with chaos: in database {OWN_DATABASE}, and the nftables table inet {TABLE}.",
    ]
    print(printable("\n".join(lines)), flush=True)
    if not given.yes:
        print("Begin? [y/N] ", end="", flush=True)
        if (sys.stdin.readline() if sys.stdin else "").strip().lower() not in ("y", "yes"):
            raise Refused("nothing was done; answer yes, or pass --yes")


def existing_words(given, cluster):
    """Return the arguments that select the existing cluster, for the replay command. They omit a password."""
    values = {name: getattr(given, name.replace("-", "_")) for name in ("nodes", *EXISTING_FLAGS) if name != "password"}
    values["pids"] = given.pids and ",".join(str(node.pid) for node in cluster.nodes)  # A restarted node has a new one.
    return "".join(
        f" --{name}" + ("" if value is True else f" {shlex.quote(value)}") for name, value in values.items() if value
    )


def run_under_load(given, script, cluster, seed, how, again):
    print(printable(f"Running {script.name} on {how}. Ctrl-C ends the run, and writes its report."), flush=True)
    run = run_script(
        script,
        cluster,
        seed,
        given.phase,
        given.checker,
        how,
        again,
        calm_s=given.phase if given.slow_machine else None,
        collections=not cluster.is_users,
        application=application_of(given, cluster),
        shows_progress=True,
    )
    run.is_interrupted = was_interrupted()  # Another error can have taken the place of the KeyboardInterrupt.
    return run


def run_on_existing(given, name, script, seed, cluster):
    """Run one script against the cluster named by --nodes, and delete its keys however it ends."""
    run = None
    try:
        run = run_with_faults(given, name, script, seed, cluster)
    finally:
        try:
            cluster.remove_keys()
        except Failed as problem:
            if run is not None and run.failure is None:
                raise
            print(printable(f"chaos: {problem}"), file=sys.stderr)  # It must not hide why the run has ended.
    return run


def run_with_faults(given, name, script, seed, cluster):
    with cluster:
        if "proxy" in script.needs:
            cluster.lead_through_proxy()
        run = run_under_load(given, script, cluster, seed, f"{len(cluster.nodes)} nodes (existing cluster)", "")
        run.again = (
            f"{COMMAND} --seed {seed} --phase {given.phase:g}{existing_words(given, cluster)}{application_words(given)}"
            + " --slow-machine" * given.slow_machine
            + f" {shlex.quote(name)}"
        )
        print_report(given, run)
        if started := [f"{node.name} pid {node.pid}" for node in cluster.nodes if node.is_restarted]:
            print(f"restarted and left running: {', '.join(started)}", flush=True)
    return run


def describe_disks(given, cluster):
    """Return the words for the disks that `hang-disk` gets. Raise CannotBuild if they do not satisfy --real-devices."""
    if all(node.disk.device for node in cluster.nodes):
        return ", real devices"
    if given.real_devices:
        raise CannotBuild("--real-devices needs root, loop devices and mkfs.ext4, and no device could be mounted")
    return ", simulated disks"


def run_one(given, name, seed, existing):
    script = load(given, name, seed)
    script.needs |= {"copies"} if given.copies else set()
    script.needs |= {"application"} if given.run or given.check else set()
    if existing:
        return run_on_existing(given, name, script, seed, existing)
    options = implied_options(given, script) | dict(option_of(*option.split("=", 1)) for option in given.option)
    if script.plan:
        options = {**script.plan.options, **options}
        size = script.plan.begins
    else:
        size = script.begins or min(max(given.size or NODES, script.nodes_min), 9 - script.spares)
    again = f"{COMMAND} --seed {seed}" + ("" if script.begins else f" --size {size}") + f" --phase {given.phase:g}"
    again += application_words(given) + " --slow-machine" * given.slow_machine
    again += (
        "".join(f" --option {shlex.quote(option)}" for option in given.option)
        + " --copies" * given.copies
        + " --real-devices" * given.real_devices
        + f" {shlex.quote(name)}"
    )
    how = f"{size} nodes (new cluster)" + "".join(f", {key} {value}" for key, value in options.items())
    with own_cluster(
        given.ringfort, size, script.needs, options, given.checker, script.spares, script.regions, script.plan
    ) as cluster:
        if cluster.wants_devices:
            how += describe_disks(given, cluster)
        run = run_under_load(given, script, cluster, seed, how, again)
        print_report(given, run)
        return run


def check_program(path, is_needed=True):
    if is_needed and not os.access(path, os.X_OK):
        raise CannotBuild(f"{path} is missing; in the source tree, ./dev chaos builds it")


def main():
    given = arguments()
    if given.list:
        for name, script in SCRIPTS.items():
            print(
                f"  {name:24} {script.description}"
                + (f" ({script.nodes_min} nodes or more)" if script.nodes_min > 3 else "")
            )
        return 0
    if given.steps:
        print("\n".join(reference()) + f"\n\nExamples: {EXAMPLES}")
        return PASSED
    if given.seed is None:
        given.seed = random.SystemRandom().randrange(1 << 31)
    check_program(given.ringfort, is_needed=not given.nodes)
    usual = [name for name, script in SCRIPTS.items() if not script.has_options() and name not in CAMPAIGNS]
    scripts = check_scripts(given, given.scripts or usual)
    if given.dry_run:
        for script in scripts:
            implied_options(given, script)
            print_steps(script)
        return PASSED
    check_program(given.checker)
    check_writable(given.report or REPORTS)
    if not given.nodes:
        enter_user_namespace()
    if given.scripts and not given.nodes and any("freeze" in script.needs for script in scripts) and not can_freeze():
        raise CannotBuild("`freeze` creates a cgroup, which needs root; `pause` does not")
    hide_arguments(given.run, given.check, given.password)
    if not given.nodes:
        return run_all(given, None)
    with contextlib.closing(open_existing(given)) as cluster:
        for script in scripts:
            cluster.refuse(script)
        if given.remote:
            confirm(given, cluster, scripts)
        return run_all(given, cluster)


def run_all(given, existing):
    """Run the scripts, print the verdict as the last line, and return the exit status."""
    given.saved = []  # The lines that name the files of the reports.
    failed, statuses, verdicts = [], [], {}
    try:
        for number, name in enumerate(chosen(given, selected(given))):
            run = run_one(given, name, given.seed + number, existing)
            if was_interrupted():
                raise KeyboardInterrupt
            count("chaos_operations", len(run.load.rows()))
            statuses.append(status_of(run))
            verdicts.setdefault(statuses[-1], (run.script.name, *verdict_of(run)))
            if statuses[-1] in (BROKEN, APPLICATION_FAILED):
                failed.append(f"FAILED: {run.script.name}; replay: {run.again}")
        incomplete = f", {statuses.count(INCOMPLETE)} incomplete" * (INCOMPLETE in statuses)
        print(*failed, f"{len(statuses)} scripts, {len(failed)} failed{incomplete}, seed {given.seed}", sep="\n")
    finally:
        for line in given.saved:
            print(line, flush=True)
    status = min(set(statuses) - {PASSED}, default=PASSED if statuses else BROKEN)
    name, verdict, summary = verdicts.get(status, ("", "failed", "No script has run."))
    if len(statuses) > 1:
        summary = f"All {len(statuses)} scripts passed." if status == PASSED else f"{name}: {summary}"
    print(printable(f"Verdict: {verdict.upper()}. {summary}"), flush=True)
    return status


def status_of(run):
    if not run.is_passed():
        return BROKEN
    if has_application_failed(run):
        return APPLICATION_FAILED
    return INCOMPLETE if verdict_of(run)[0] == "incomplete" else PASSED


@contextlib.contextmanager
def postponing_signals():
    """Let the body finish. A signal that arrives meanwhile shows in was_interrupted()."""
    numbers = [number for number in STOP_SIGNALS if signal.getsignal(number) is interrupt]
    for number in numbers:
        signal.signal(number, note_interruption)
    try:
        yield
    finally:
        for number in [] if was_interrupted() else numbers:
            signal.signal(number, interrupt)


def note_interruption(*_):
    for number in STOP_SIGNALS:
        signal.signal(number, disregard)


def interrupt(*_):
    """Unwind the program. Further signals must not interrupt the removal of its processes and rules."""
    note_interruption()
    raise KeyboardInterrupt


def disregard(*_):
    """Unlike SIG_IGN, a handler is not inherited by the nodes that are restarted."""


def was_interrupted():
    return signal.getsignal(signal.SIGTERM) is disregard


def exit_status():
    for number in STOP_SIGNALS:
        if number != signal.SIGHUP or signal.getsignal(number) != signal.SIG_IGN:  # nohup ignores SIGHUP.
            signal.signal(number, interrupt)
    try:
        return main()
    except BadScript as problem:
        message, status = str(problem), BAD_SCRIPT
    except Refused as problem:
        message, status = f"chaos: {problem}", BAD_SCRIPT
    except (Failed, OSError, KeyboardInterrupt) as problem:
        message, status = f"chaos: {problem}", CANNOT_RUN
    if was_interrupted():
        message, status = "chaos: interrupted", INTERRUPTED
    print(printable(message), file=sys.stderr)
    return status


if __name__ == "__main__":
    sys.exit(exit_status())
