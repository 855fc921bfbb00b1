"""Keeps an application from making the cluster look guilty.

Beside an application, the tool's keys are in a database of their own, so FLUSHDB does not concern them. But FLUSHALL
deletes them, and CLIENT KILL or an overload fails the tool's requests. If that has happened and a check fails that it
could explain, then neither that check nor the others of its subject count. The run is incomplete instead of failed.
"""

import re

from chaos import copy_load, regional
from chaos.client import ERRORS
from chaos.facts import first_line
from chaos.finding import DATA, SERVICE
from chaos.support.checks import Failed


def databases_of(run):
    """Return the databases in which the clients of a run have keys."""
    databases = {run.chaos.nodes[0].database}
    databases |= {regional.DATABASE} if run.load.regional else set()
    databases |= {number for service in run.load.services for number in service.database_numbers}
    return databases | (set(copy_load.DATABASES[1:]) if run.chaos.copies else set())


def exhaustions_of(run):
    """Yield (subject of checks, description) for each limit that other clients than the tool's made a node reach."""
    counts = run.traffic.between() if run.traffic else {"requests": 0, "errors": {}}
    if not counts["requests"] and not run.chaos.cluster.is_users:
        return
    replies = [text for invoked, text in ERRORS.items() if invoked >= run.chaos.began] + [run.failure or ""]
    kinds = {*counts["errors"], *re.findall(r": (BUSY|OOM) ", "\n".join(replies))}
    if "BUSY" in kinds and not any(phase.faults.overloaded for phase in run.chaos.phases):  # A `burst` explains it.
        yield SERVICE, "the application has overloaded a node (-BUSY)"
    if "OOM" in kinds:
        yield SERVICE, "the application has filled maxmemory (-OOM)"
    if run.counters.has_counted("keys_evicted"):
        yield DATA, "the application has filled maxmemory, so that keys were evicted"


def causes_of(run):
    """Return {subject of checks: descriptions of what has interfered with it}."""
    causes = {DATA: [], SERVICE: []}
    notable = set(run.traffic.notable if run.traffic else ())
    if run.counters.has_counted("flushalls"):  # This includes scripts, and the other clients of an existing cluster.
        notable.add("FLUSHALL")
    for what in sorted(notable):
        if what.startswith("database"):
            if int(what.split()[1]) in databases_of(run):
                causes[DATA].append(f"the application has used {what}, which holds the tool's keys")
            continue
        text = f"the application has sent {what}"
        if what in ("FLUSHALL", "a script with SELECT", "CONFIG SET maxmemory"):
            causes[DATA].append(text)
        if what not in ("FLUSHALL", "a script with SELECT"):
            causes[SERVICE].append(text)
    for subject, text in exhaustions_of(run):
        causes[subject].append(text)
    causes[SERVICE] += [f"another program has restarted {node.name}" for node in run.chaos.nodes if node.was_revived]
    return causes


def has_node_crashed(run):
    """No command excuses that."""
    if run.traffic and "SHUTDOWN" in run.traffic.notable:
        return False
    try:
        run.chaos.cluster.check_logs()
    except Failed:
        return True
    return False


def set_aside(run, has_client_failed):
    """Mark the checks that an interference has spoiled. If it can also explain why the run was aborted, then turn that
    failure into such a check."""
    causes = causes_of(run)
    is_explained = causes[SERVICE] or causes[DATA] and has_client_failed
    if run.failure is not None and is_explained and not has_node_crashed(run):
        run.audit.finding(f"the run reached its end ({first_line(run.failure)})", SERVICE if causes[SERVICE] else DATA)
        run.failure = None
    for subject, texts in causes.items():
        findings = [finding for finding in run.audit.findings if finding.subject == subject]
        # Excuse: A chaos test does not judge the checks that the application can have made fail, with a command such
        # as FLUSHALL or with a load that has caused `-BUSY`, `-OOM` or evictions. It then ends with the status 5.
        if texts and not all(finding.is_passed() for finding in findings):
            for finding in findings:
                finding.spoiled_by = ", and ".join(texts)
