"""Kills and restarts each node in turn under a job queue, and checks that every acknowledged job is executed.

A queue is a script in tests/apps/queues with two roles, which both connect to the node in the variable NODE:

    SCRIPT produce    Read job ids from the input. Enqueue each job, and then print its id.
    SCRIPT work       Execute jobs. A job appends its id to the file in the variable TALLY.

A process that exits is started again, as a service manager would do. A job may be executed more than once.
"""

import collections
import contextlib
import itertools
import pathlib
import subprocess
import tempfile
import threading

from chaos.support.checks import check_equal
from chaos.support.processes import read_text
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.apps.programs import process_group

BACKLOG_JOBS = 40  # The producers keep this many jobs in the queue, so that the workers are always busy.
PHASE_JOBS = 60  # The number of jobs before the kill, during the outage and after the restart.
POLL_S = 0.02

# Excuse: The workers of Celery, RQ and Sidekiq connect only to the nodes that survive. These libraries remove a job
# from the server before they record that it is in progress. They lose the job if the connection breaks in between, with
# Redis too.
AT_MOST_ONCE_FETCH = {"celery_queue", "rq_queue", "sidekiq_queue"}


class Load:
    """The producers and workers of one queue; a context manager that stops them."""

    def __init__(self, command, log, directory):
        self.command, self.log, self.directory = command, log, directory
        self.tally = pathlib.Path(directory, "tally")
        self.ids = itertools.count()
        self.acknowledged = []  # Pairs of a node and a job id.
        self.producing = True
        self.stopped = threading.Event()
        self.processes, self.threads = [], []

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stopped.set()
        for process in self.processes:
            process.kill()  # A producer's thread may be waiting for its output.
        for thread in self.threads:
            thread.join()

    def start(self, role, node):
        self.threads.append(threading.Thread(target=self._supervise, args=(role, node)))
        self.threads[-1].start()

    def executed(self):
        return collections.Counter(read_text(self.tally).split())

    def waiting(self):
        """Return the acknowledged jobs that have not been executed."""
        return {job for _, job in self.acknowledged[:]} - set(self.executed())

    def wait_for_progress(self, nodes, phase):
        """Wait until each of the nodes has acknowledged a new job, and PHASE_JOBS more jobs have been executed."""
        acknowledged, executed = len(self.acknowledged), len(self.executed())
        wait_until(
            lambda: {node for node, _ in self.acknowledged[acknowledged:]} >= set(nodes), f"jobs are enqueued {phase}"
        )
        wait_until(lambda: len(self.executed()) >= executed + PHASE_JOBS, f"jobs are executed {phase}")

    def _supervise(self, role, node):
        environment = {"NODE": f"127.0.0.1:{node.port}", "TALLY": str(self.tally)}
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0} if role == "produce" else {}
        while not self.stopped.wait(POLL_S):
            if not node.is_serving():
                continue
            with process_group([*self.command, role], self.log, environment, cwd=self.directory, **pipes) as process:
                self.processes.append(process)
                while not self.stopped.is_set() and process.poll() is None:
                    if role == "work" or not self.producing or len(self.waiting()) >= BACKLOG_JOBS:
                        self.stopped.wait(POLL_S)
                    elif not self._enqueue(process, node):
                        break

    def _enqueue(self, producer, node):
        """Enqueue one job, and return whether the producer has acknowledged it."""
        job = f"job{next(self.ids)}"
        with contextlib.suppress(BrokenPipeError):
            producer.stdin.write(f"{job}\n".encode())
        if producer.stdout.readline() != f"{job}\n".encode():
            return False
        self.acknowledged.append((node, job))
        return True


def kill_one_node(command, log, cluster, victim):
    """Return the numbers of acknowledged jobs and of repeated executions."""
    survivors = [node for node in cluster if node is not victim]
    with Connection(victim.port, 60) as connection:
        check_equal(connection.call("FLUSHALL"), "OK", "deleting all keys")
    with tempfile.TemporaryDirectory() as directory, Load(command, log, directory) as load:
        for node in cluster:
            load.start("produce", node)
        for node in survivors if pathlib.Path(command[-1]).stem in AT_MOST_ONCE_FETCH else cluster:
            load.start("work", node)
        load.wait_for_progress(cluster, f"before {victim.name} is killed")
        victim.kill()
        try:
            load.wait_for_progress(survivors, f"while {victim.name} is down")
        finally:
            victim.start()
            victim.wait_serving()
            cluster.wait_all_live()
        load.wait_for_progress(cluster, f"after {victim.name} has restarted")
        load.producing = False
        wait_until(
            lambda: not load.waiting(), lambda: f"these acknowledged jobs are executed: {sorted(load.waiting())}"
        )
        executed = load.executed()
        return len(load.acknowledged), executed.total() - len(executed)


def kill_each_node(command, log, cluster):
    """Run the test once for each node, because one of them schedules the queue's transactions. Return a summary."""
    # Excuse: When a node is killed, a job may be executed more than once, and a process of the application may exit and
    # be restarted.
    acknowledged, repeated = map(sum, zip(*(kill_one_node(command, log, cluster, victim) for victim in cluster)))
    return f"{len(cluster.nodes)} kills, {acknowledged} jobs acknowledged, none lost, {repeated} executed again"
