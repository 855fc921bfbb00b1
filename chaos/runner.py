"""Runs one script against one cluster under load, and audits the replies that the clients received.
"""

import contextlib
import functools
import os
import secrets
import subprocess
import time

from chaos.application import Application
from chaos.audit import Audit, write_all
from chaos.chaos import WHOLE_S, Chaos
from chaos.client import OWN_DATABASE
from chaos.consistency import read_consistency
from chaos.copies import Copies
from chaos.copy_load import OPTIONS as COPY_OPTIONS
from chaos.counters import Counters
from chaos.finding import SERVICE, printable
from chaos.gateway import Gateway
from chaos.interference import set_aside
from chaos.lab import CannotBuild
from chaos.nodes import Cluster
from chaos.player import check_expectations
from chaos.progress import Progress
from chaos.report import report
from chaos.support.checks import Failed
from chaos.support.waiting import wait_until
from chaos.workload import PACE_S, ClientFailed, Load


class Run:
    """The result of one script."""

    def __init__(self, script, seed, how):
        self.script = script
        self.seed = seed
        self.how = how
        self.chaos = self.load = self.audit = self.counters = None
        self.started = time.time()
        self.ended = None  # Monotonic time in ns at which the audit ended.
        self.again = ""
        self.application = []  # The results of --run and --check (application.py).
        self.outputs = []  # The application's last lines in each phase, and whether they are all.
        self.traffic = None  # The application's requests (traffic.py).
        self.failure = None  # Error message if the run was aborted.
        self.is_interrupted = False

    def is_passed(self):
        """Return whether the cluster has kept its guarantees, as far as they could be checked."""
        return self.failure is None and self.audit is not None and self.audit.is_passed()

    def lines(self):
        if self.chaos is not None and self.audit is not None and self.chaos.phases:
            yield from report(self.script, self, self.again)
        if self.failure is not None:
            yield f"{self.script.name}: FAILED: {printable(self.failure)}; replay: {self.again}"


def find_library(checker, name):
    """Return the path of the library `name`, which is in the directory of `checker`."""
    path = os.path.abspath(os.path.join(os.path.dirname(checker), name))
    if not os.path.exists(path):
        raise CannotBuild(f"{name} is missing beside {checker}; in the source tree, ./dev chaos builds it")
    return path


def own_cluster(binary, count, needs, options, checker, spares=0, regions=None, plan=None):
    """Return a new Cluster that supports the faults in `needs`, with the regions and zones of a script file's `plan`."""
    if "plaintext" in needs:
        options = {**options, "secret-file": "", "allow-open": "yes"}
    if "copies" in needs:
        options = {**COPY_OPTIONS, "partitions": 64, **options}  # More would leave time for few snapshots.
    if "application" in needs:  # The tool's database gets the settings of the one that the application has by default.
        copied = {f"db.{OWN_DATABASE}.{key[5:]}": value for key, value in options.items() if key.startswith("db.0.")}
        options = {**copied, **options}
    cluster = Cluster(
        binary,
        count,
        options,
        has_proxy="proxy" in needs,
        skew_library=find_library(checker, "skew.so") if "clocks" in needs else None,
        spares=spares,
        regions=regions,
        disk_library=find_library(checker, "libcrash_shim.so") if "disks" in needs else None,
    )
    cluster.has_local_proxy = "local-proxy" in needs
    cluster.wants_devices = "devices" in needs
    cluster.has_all_listeners = "application" in needs
    cluster.database = OWN_DATABASE if "application" in needs else 0
    if plan is not None:
        cluster.node_regions, cluster.zones = plan.regions, plan.zones
    return cluster


def run_script(
    script,
    cluster,
    seed,
    phase_s,
    checker,
    how,
    again,
    calm_s=None,
    collections=False,
    pace_s=PACE_S,
    slowdown=1,
    application=None,
    shows_progress=False,
):
    """Run a script on a started cluster. Failed and OSError are reported in Run.failure, not
    raised, and a KeyboardInterrupt in Run.is_interrupted. `slowdown` multiplies the clients' timeout, and is passed to Load.
    """
    run = Run(script, seed, how)
    run.again = again
    # Excuse: At the level `quorum`, a chaos test runs no transactions and no collections.
    consistency = read_consistency(cluster.members())
    has_transactions = not consistency.allows_stale()  # A `quorum` database rejects them.
    timeout = 3.0 * slowdown
    workloads, data_size = (script.plan.workloads, script.plan.data_size) if script.plan else ((), 0)
    if script.plan and script.plan.workload_line and not has_transactions:
        raise CannotBuild("`workload` and `data` need transactions, so they cannot run at the level `quorum`")
    pace_s *= 5 if "copies" in script.needs or workloads else 1  # Leave CPU for the further clients.
    with Gateway(cluster, script.needs) as gateway:
        run.load = Load(
            cluster.nodes,
            seed,
            cluster.password,
            timeout,
            prefix=f"chaos:{secrets.token_hex(4)}:",
            transactions=has_transactions,
            collections=collections and has_transactions,
            pace_s=pace_s,
            regional=bool(script.regions),
            slowdown=slowdown,
            workloads=workloads,
            data_size=data_size,
            needs=script.needs,
            link_to=gateway.link,
        )
        for service in run.load.services:
            service.prepare(functools.partial(write_all, cluster.members()[0]))
        run.chaos = chaos = Chaos(cluster, run.load, seed, phase_s)
        chaos.consistency = consistency
        chaos.calm_s = calm_s or phase_s
        chaos.application = application or Application(cluster)
        chaos.gateway = chaos.application.gateway = gateway
        chaos.has_application = "application" in script.needs
        chaos.progress = Progress(chaos) if shows_progress else None
        run.audit = Audit(chaos, run.load, checker, is_timed=calm_s is None and "copies" not in script.needs)
        run.counters = chaos.counters = Counters(cluster.nodes)
        run.application = chaos.application.results
        run.traffic = gateway.traffic if chaos.has_application else None
        run_to_end(run)
    run.ended = time.monotonic_ns()
    return run


def run_to_end(run):
    """Play and check the script of a run, and record how it has ended."""
    chaos = run.chaos
    copies = Copies(chaos.cluster, run.load) if "copies" in run.script.needs else contextlib.nullcontext()
    has_client_failed = False
    try:
        with run.counters, chaos.application, copies as chaos.copies:
            play_and_check(run)
        chaos.cluster.check_logs()
    except CannotBuild:
        raise
    except KeyboardInterrupt:
        run.is_interrupted = True
        run.audit.run_interrupted()
    except (Failed, OSError, subprocess.TimeoutExpired) as problem:
        run.failure = str(problem)
        has_client_failed = isinstance(problem, ClientFailed)
    chaos.gateway.collect(is_last=True)
    run.outputs = list(chaos.application.output_between([phase.output_offset for phase in chaos.phases]))
    set_aside(run, has_client_failed)


def play_under_load(run):
    chaos = run.chaos
    run.load.start()
    try:
        run.script.function(chaos)
        if chaos.copies:
            records = chaos.copies.records
            wait_until(lambda: not records.lacking(), lambda: f"the writers have used {records.lacking()}", 3 * WHOLE_S)
    except BaseException:
        for phase in chaos.phases[-1:]:
            phase.end = time.monotonic_ns()
        raise
    finally:
        try:
            chaos.heal()
        finally:
            run.load.stop()


def play_and_check(run):
    """The audit precedes --check, which can then do with the cluster what it likes."""
    chaos, application = run.chaos, run.chaos.application
    play_under_load(run)
    if chaos.progress:
        chaos.progress.on_end()
    chaos.cluster.wait_whole(WHOLE_S)
    application.finish(next((phase.begin for phase in chaos.phases if not phase.is_calm), 0))
    chaos.gateway.collect(is_last=True)
    if chaos.expectations:
        check_expectations(chaos, run.audit.finding("the expectations of the script were met", SERVICE))
    run.audit.run()
    run.counters.stop()
    application.check()
