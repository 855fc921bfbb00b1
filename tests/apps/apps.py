"""Runs unmodified applications against three nodes.

A case is a file in tests/apps/cases. It receives HOST:PORT of each node as its arguments, exits with status 0 if its
checks pass, and prints a summary as its last line. A case is skipped if its language is unavailable, unless --only
names it.
"""

import argparse
import contextlib
import os
import re
import subprocess
import sys
import tempfile
import time

from chaos.support.checks import Failed, check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, tail
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.apps.kill import kill_each_node
from tests.apps.programs import HERE, Installation, Unavailable, process_group
from tests.support.cases import main

CASE_S = 180  # The deadline only detects a hang.


@contextlib.contextmanager
def started_case(command, log, ports, jobs):
    """Delete all keys, and start one case. On exit, kill its processes."""
    with Connection(ports[0], 60) as connection:
        check_equal(connection.pipeline([["FLUSHALL"], ["SCRIPT", "FLUSH"]]), ["OK", "OK"], "deleting all data")
    addresses = [f"127.0.0.1:{port}" for port in ports]
    with tempfile.TemporaryDirectory() as scratch:
        with process_group(command + addresses, log, {"TMPDIR": scratch, "JOBS": str(jobs)}, cwd=scratch) as case:
            yield case


def run_case(command, log, ports, jobs):
    """Run one case to its end, and return its summary."""
    with started_case(command, log, ports, jobs) as case:
        try:
            check_equal(case.wait(CASE_S), 0, "the exit status")
        except subprocess.TimeoutExpired:
            raise Failed(f"not finished after {CASE_S} s") from None
    return read_text(log).splitlines()[-1]


def measure_rate(command, log, ports, jobs):
    """Run the case of a job queue until it prints its jobs per second, and return those. The benchmarks use this."""

    def rate():
        has_ended = case.poll() is not None
        found = re.search(r"^(\d+) jobs/s$", read_text(log), re.MULTILINE)
        check(found or not has_ended, f"{log} ends with:\n{tail(log)}")
        return found

    with started_case(command, log, ports, jobs) as case:
        return int(wait_until(rate, f"{log} has the rate", CASE_S)[1])


def parse_arguments():
    """Return the options, and the scripts that they select."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("ringfort", type=os.path.abspath, help="the server program")
    parser.add_argument("directory", type=os.path.abspath, help="where libraries are installed and logs are kept")
    parser.add_argument(
        "--ports",
        type=lambda text: [int(port) for port in text.split(",")],
        metavar="PORT,...",
        help="use a running cluster on 127.0.0.1, and DELETE ALL ITS KEYS",
    )
    parser.add_argument("--only", nargs="+", metavar="NAME", help="run only these cases")
    parser.add_argument("--jobs", type=int, default=500, help="the number of jobs for BullMQ and Sidekiq (default 500)")
    parser.add_argument("--kill", action="store_true", help="kill and restart each node under the job queues")
    given = parser.parse_args()
    if given.kill and given.ports:
        parser.error("--kill starts its own nodes, so it cannot be combined with --ports")

    scripts = {path.stem: path for path in sorted((HERE / ("queues" if given.kill else "cases")).glob("*.*"))}
    known = list(scripts)
    for name in given.only or []:
        if name not in known:
            parser.error(f"unknown case '{name}'; the cases are: {' '.join(known)}")
    return given, [scripts[name] for name in given.only or known]


def run_script(script, installation, test, may_skip):
    """Call test(command, log) for one script. Print and return the outcome: ok, skipped or FAILED."""
    log, begin = installation.new_log(script.stem), time.monotonic()
    try:
        outcome, summary = "ok", test(installation.command(script), log)
    except Unavailable as problem:
        outcome, summary = "skipped" if may_skip else "FAILED", problem
    except Failed as problem:
        outcome, summary = "FAILED", f"{problem}\n  {log} ends with:\n{tail(log)}"
    print(f"{outcome:7} {script.stem:22} {time.monotonic() - begin:5.1f} s  {summary}", flush=True)
    return outcome


def body():
    given, scripts = parse_arguments()
    installation = Installation(given.directory)
    with contextlib.nullcontext() if given.ports else Cluster(given.ringfort) as cluster:
        ports = given.ports or [node.port for node in cluster]

        def test(command, log):
            if given.kill:
                return kill_each_node(command, log, cluster)
            return run_case(command, log, ports, given.jobs)

        outcomes = [run_script(script, installation, test, not given.only) for script in scripts]
    count("applications", outcomes.count("ok"))
    print(f"{outcomes.count('ok')} passed, {outcomes.count('FAILED')} failed, {outcomes.count('skipped')} skipped")
    sys.exit("FAILED" in outcomes)


if __name__ == "__main__":
    main(body)
