"""Keeps an application from making the cluster look guilty.

Beside an application, the tool's keys are in a database of their own, so FLUSHDB does not concern them. But FLUSHALL
deletes them, and CLIENT KILL fails the tool's requests. If such a command was sent and a check fails that it could
explain, then neither that check nor the others of its subject count. The run is incomplete instead of failed.
"""

from chaos import copy_load, regional
from chaos.facts import first_line
from chaos.finding import DATA, SERVICE
from chaos.support.checks import Failed


def databases_of(run):
    """Return the databases in which the clients of a run have keys."""
    databases = {run.chaos.nodes[0].database}
    databases |= {regional.DATABASE} if run.load.regional else set()
    return databases | (set(copy_load.DATABASES[1:]) if run.chaos.copies else set())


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
        # Excuse: A chaos test does not judge the checks that a command of the application, such as FLUSHALL, can have
        # made fail. It then ends with the status 5.
        if texts and not all(finding.is_passed() for finding in findings):
            for finding in findings:
                finding.spoiled_by = ", and ".join(texts)
