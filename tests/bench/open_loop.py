"""Runs `ringfort bench` for the benchmarks that need the latency of each request."""

import collections
import csv
import json
import signal
import subprocess
import tempfile
import time

from chaos.support.checks import check
from chaos.support.processes import END_WITH_PARENT, run

TIMEOUT_S = 60

# due_s is a value of time.monotonic().
Sample = collections.namedtuple("Sample", "due_s latency_ms succeeded")


def key(number):
    """Return the name that the load gives a key."""
    return f"key:{number:012d}"


class Workload:
    """GETs and SETs of `keys` keys, with `connections` connections to each of the ports."""

    def __init__(self, ringfort, ports, connections, keys, reads, value_size):
        self.ports, self.connections = ports, connections
        self.words = [
            ringfort,
            "bench",
            "--quiet",
            "--json",
            "--prefix",
            "key:",
            "--keys",
            keys,
            "--reads",
            reads,
            "--value-size",
            value_size,
            "--timeout",
            TIMEOUT_S,
        ]

    def command(self, ports, *flags):
        nodes = ",".join(f"127.0.0.1:{port}" for port in ports)
        return [
            str(word)
            for word in (*self.words, "--nodes", nodes, "--connections", self.connections * len(ports), *flags)
        ]

    def preload(self):
        run(self.command(self.ports[:1], "--preload", "--requests", 0), 10 * TIMEOUT_S)

    def capacity(self, seconds, on_start=lambda pid: None):
        """Return the requests per second that succeed when every connection is always busy."""
        with subprocess.Popen(
            [*END_WITH_PARENT, *self.command(self.ports, "--duration", seconds)], stdout=subprocess.PIPE
        ) as process:
            on_start(process.pid)
            return json.loads(process.stdout.read())["requests_per_second"]


class OpenLoop:
    """Sends `rate` requests per second. Use it in a `with` block.

    Each port has its own generator. A common one would avoid a stalled node, and so hide the stall."""

    def __init__(self, workload, seconds, rate):
        ports = workload.ports
        check(rate >= len(ports), f"the rate must be at least {len(ports)}, not {rate}")
        self.seconds, self.is_interrupted = seconds, False
        self.clock_offset_s = time.time() - time.monotonic()
        self.rates = [(rate + index) // len(ports) for index in range(len(ports))]
        self.logs = [tempfile.NamedTemporaryFile("r", prefix="ringfort-latencies-") for _ in ports]
        self.processes = [
            subprocess.Popen(
                [
                    *END_WITH_PARENT,
                    *workload.command([port], "--duration", seconds, "--rate", share, "--latency-log", log.name),
                ],
                stdout=subprocess.PIPE,
            )
            for port, share, log in zip(ports, self.rates, self.logs)
        ]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for process, log in zip(self.processes, self.logs):
            process.kill()
            process.wait()
            process.stdout.close()
            log.close()

    def interrupt(self):
        self.is_interrupted = True
        for process in self.processes:
            check(process.poll() is None, "ringfort bench has lost its connections")
            process.send_signal(signal.SIGINT)

    def samples(self):
        """Wait for the end. Return a Sample of each request, in the order in which they were due."""
        samples = []
        for process, rate, log in zip(self.processes, self.rates, self.logs):
            report = process.communicate(timeout=self.seconds + 3 * TIMEOUT_S)[0]
            rows = list(csv.DictReader(log))
            is_complete = self.is_interrupted or len(rows) >= self.seconds * rate - 1
            check(report and rows and is_complete, f"ringfort bench has ended after {len(rows)} requests: {report}")
            samples += [
                Sample(float(row["due_s"]) - self.clock_offset_s, float(row["latency_ms"]), row["outcome"] == "ok")
                for row in rows
            ]
        return sorted(samples)
