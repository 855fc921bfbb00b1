"""Measures the section `interference`: the latency of small SETs while the cluster does something large.

Each round has a new cluster, and the two programs take turns. The SETs are sent at a fixed rate, and their latency
counts from the time at which they were due.
"""

import os
import re
import signal
import sys
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import cpu_seconds, read_text, run, spawn, stop
from chaos.support.resp import encode
from chaos.support.waiting import wait_until
from tests.bench.suite.sections import BASELINE, CONNECTIONS, RINGFORT, VALUE_SIZE

RATE = 500
NOTHING = "Nothing"
RATIO_MAX = 3  # The target for the p99 of each row, as a multiple of the first row's.
POLL_S = 0.25  # Frequent polls would themselves delay a hundredth of the requests.
SETTLE_POLLS = 8
LIMIT_S = 600
TIMEOUT_MS = 10000


class Trial:
    """One cluster. Each kind of work is a method that returns the figures of a round."""

    def __init__(self, cluster, given):
        self.cluster, self.given = cluster, given
        self.keys = max(given.keys // 25, 1)
        self.seconds = 2 * given.seconds
        began = time.time()
        run(self.bench("--keys", self.keys, "--preload", "--requests", 1, "--pipeline", 16), seconds=LIMIT_S)
        self.seconds_per_key = (time.time() - began) / self.keys

    def bench(self, *arguments):
        return list(
            map(
                str,
                [self.given.ringfort, "bench", "-p", self.cluster[0].port, "--quiet", "--timeout", LIMIT_S, *arguments],
            )
        )

    def settle(self):
        """Give the flushes and compactions of earlier work a moment to end."""
        for _ in range(SETTLE_POLLS):
            before = cpu_seconds(node.pid for node in self.cluster)
            time.sleep(POLL_S)
            if cpu_seconds(node.pid for node in self.cluster) - before < POLL_S / 5:
                return

    def sets_count(self):
        with self.cluster[0].connect(LIMIT_S) as connection:
            return int(re.match(r"calls=(\d+)", connection.info("commandstats")["cmdstat_set"])[1])

    def beside(self, work, not_before=0):
        """Call work(), and return the figures of the small SETs that were due meanwhile."""
        log, output = (os.path.join(self.cluster.root, name) for name in ("latency.csv", "bench.log"))
        sets_before, spawned = self.sets_count(), time.time()
        load = spawn(
            self.bench(
                "--keys",
                self.keys,
                "--reads",
                0,
                "--rate",
                RATE,
                "--duration",
                10 * LIMIT_S,
                "--connections",
                CONNECTIONS,
                "--latency-log",
                log,
            ),
            output,
        )
        try:
            with self.cluster[0].connect(LIMIT_S) as connection:
                wait_until(
                    lambda: int(connection.info("clients")["connected_clients"]) > CONNECTIONS,
                    "the clients are connected",
                )
            time.sleep(max(not_before - time.time(), POLL_S / 2))
            began = time.time()
            work()
            ended = time.time()
            # The signal discards the requests that are overdue, which would be the slowest.
            wait_until(
                lambda: self.sets_count() - sets_before > RATE * (ended - spawned) + CONNECTIONS,
                "the clients have caught up",
                LIMIT_S,
            )
            load.send_signal(signal.SIGINT)
            load.wait(LIMIT_S)
        finally:
            stop(load)
        requests = [request for request in read_requests(log) if began <= float(request[0]) <= ended]
        check(requests, f"no request was sent: {read_text(output)}")
        waits = sorted(float(request[1]) for request in requests)
        return {
            "requests": len(waits),
            "failed": sum(request[3] != "ok" for request in requests),
            "seconds": round(ended - began, 2),
            **{f"p{percent:g}": waits[int(len(waits) * percent / 100)] for percent in (50, 99, 99.9)},
        }

    def nothing(self):
        return self.beside(lambda: time.sleep(self.seconds))

    def every_second(self, *command):
        request = encode(*command)

        def work():
            with self.cluster[0].connect(LIMIT_S) as connection:
                for _ in range(max(round(self.seconds), 1)):
                    began = time.time()
                    connection.send(request)
                    check_equal(connection.read(), "OK", f"the reply to {command[0]}")
                    time.sleep(max(began + 1 - time.time(), 0))

        return self.beside(work)

    def mset(self, count):
        return self.every_second(
            "MSET", *(part for number in range(count) for part in (f"many:{number}", os.urandom(VALUE_SIZE)))
        )

    def expire(self, count):
        """All keys expire in the same millisecond, which has to be chosen before they are written."""
        with self.cluster[0].connect(LIMIT_S) as connection:
            remaining = connection.call("DBSIZE")
            allowed_s = 1 + 1.5 * count * self.seconds_per_key
            while True:
                began = time.time()
                expiry = began + allowed_s
                for first in range(0, count, 2000):
                    replies = connection.pipeline(
                        [
                            ("SET", f"expiring:{number}", os.urandom(VALUE_SIZE), "PXAT", int(expiry * 1000))
                            for number in range(first, min(first + 2000, count))
                        ]
                    )
                    check_equal(set(replies), {"OK"}, "the replies to SET")
                if time.time() + POLL_S < expiry:
                    return self.beside(
                        lambda: poll(lambda: connection.call("DBSIZE") == remaining, "the keys have expired"), expiry
                    )
                allowed_s = 1.5 * (time.time() - began + POLL_S)
                check(allowed_s < LIMIT_S, "the keys cannot be written before they expire")

    def join(self):
        def work():
            with self.cluster.add_node("--request-timeout-ms", str(TIMEOUT_MS)).connect(LIMIT_S) as connection:

                def has_joined():
                    info = connection.info()
                    return int(info["partitions"]) > 0 and info["partitions_moving"] == "0"

                poll(has_joined, "the node has joined")

        return self.beside(work)


def read_requests(log):
    """Return the due time, latency, operation and outcome from each line of a latency log."""
    return [line.split(",") for line in read_text(log).split("\n")[1:-1]]


def poll(condition, what):
    def after_a_pause():
        time.sleep(POLL_S)
        return condition()

    wait_until(after_a_pause, what, LIMIT_S)


def measure_round(program, given):
    """Return {workload: figures}."""
    many, expiring = max(given.keys // 100, 1), max(given.keys * 15 // 100, 1)
    figures = {}
    # A slow request is to be measured, not to fail.
    with Cluster(program, options={"request-timeout-ms": TIMEOUT_MS}) as cluster:
        trial = Trial(cluster, given)
        for workload, measure in (
            (NOTHING, trial.nothing),
            (f"One `MSET` of {many:,} keys a second", lambda: trial.mset(many)),
            ("One `SET` of 4 MB a second", lambda: trial.every_second("SET", "large", os.urandom(4_000_000))),
            (f"{expiring:,} keys expire", lambda: trial.expire(expiring)),
            (f"A node joins, with {trial.keys + many:,} keys in the cluster", trial.join),
        ):
            trial.settle()
            figures[workload] = measure()
    return figures


def rows(given):
    """Measure the section, and return its rows of the results."""
    programs = {RINGFORT: given.ringfort} | ({BASELINE: given.baseline} if given.baseline else {})
    rounds = {}
    for number in range(given.rounds):
        for system, program in programs.items():
            print(f"round {number + 1} of {given.rounds}: {program}", file=sys.stderr, flush=True)
            for workload, figures in measure_round(program, given).items():
                rounds.setdefault((system, workload), []).append(figures)
    return [
        {
            "system": system,
            "version": run([programs[system], "--version"]).split()[1],
            "workload": workload,
            "x": None,
            "rounds": figures,
        }
        for (system, workload), figures in rounds.items()
    ]


def targets(section):
    """Return (description, measured ratio, limit) for each kind of large work."""
    usual = section.median(RINGFORT, NOTHING, figure="p99")
    return [
        (f"{workload}: multiple of the usual p99", section.median(RINGFORT, workload, figure="p99") / usual, RATIO_MAX)
        for workload in section.distinct("workload")
        if workload != NOTHING
    ]
