"""Measures large SETs and GETs, and how those of 64 MiB affect the latency of 1 KiB GETs.

Three nodes run with N=3, R=2, W=2 and fsync. First, one client alone writes and reads values of each
size. --baseline repeats that with another build.

`ringfort bench` then sends small GETs at a fixed rate and measures latency from each request's scheduled time.
Quiet phases alternate with busy phases, in which one connection per node writes and reads a large
value. A busy phase is measured in intervals as long as a quiet phase.

The result is the median of the intervals' p99, which is robust against occasional noise.

In production, the clients with large values would run on other machines. Here they run at low
priority and transfer 64 KB per system call, because many kernels do not preempt a system call, and
an 8 MB call delayed small requests by milliseconds.
"""

import argparse
import contextlib
import datetime
import multiprocessing
import os
import re
import socket
import statistics
import tempfile
import threading
import time

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.processes import cpu_seconds, start_redis, stop
from chaos.support.resp import Connection, encode
from tests.bench.open_loop import OpenLoop, Workload
from tests.support.cases import main

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.normpath(os.path.join(HERE, "..", ".."))

KEYS = 10000
SMALL_SIZE = 1024
SMALL_CONNECTIONS = 10  # Connections per node.
LARGE_NICE = 10
SEND_BUFFER = 64 * 1024  # Maximum bytes per system call.
P99_MAX_MS = 20  # Limit for small GETs during large transfers.
MIB = 1 << 20
SIZES = [(100 * 1024, 50), (MIB, 20), (8 * MIB, 5), (64 * MIB, 1)]  # Bytes, and the number of values.


# --- small values ---------------------------------------------------------------------------------


def small_reads(given, ports):
    return Workload(given.ringfort, ports, SMALL_CONNECTIONS, KEYS, reads=100, value_size=SMALL_SIZE)


def measure_small(given, ports, seconds):
    """Return latencies in milliseconds, and how many requests failed."""
    with OpenLoop(small_reads(given, ports), seconds, given.rate) as load:
        samples = load.samples()
    return [sample.latency_ms for sample in samples], sum(not sample.succeeded for sample in samples)


# --- large values ---------------------------------------------------------------------------------


class Large:
    """Connections that repeatedly write a large value and read it back, at least once each.

    The value and the read buffers are allocated before the measurement starts."""

    def __init__(self, ports, connections, size):
        self.value = (os.urandom(1 << 16) * (size // (1 << 16) + 1))[:size]
        self.rooms = [bytearray(self.value) for _ in range(connections)]
        self.ports = [ports[i % len(ports)] for i in range(connections)]

    def phase(self, is_stopping):
        """Return the write times, the read times and the errors."""
        self.writes, self.reads, self.errors = [], [], []
        threads = [threading.Thread(target=self.run, args=(number, is_stopping)) for number in range(len(self.rooms))]
        for thread in threads:
            thread.start()
        for thread in threads:
            thread.join()
        return self.writes, self.reads, self.errors

    def run(self, number, is_stopping):
        key, room, is_first = f"large:{number}", self.rooms[number], True
        try:
            while is_first or not is_stopping.is_set():
                is_first = False
                with Connection(self.ports[number], 300) as connection:
                    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, SEND_BUFFER)
                    begin = time.monotonic()
                    connection.send(encode("SET", key, "")[: -len("$0\r\n\r\n")] + b"$%d\r\n" % len(self.value))
                    connection.send(self.value)
                    connection.send(b"\r\n")
                    reply = connection.read()
                    self.note(self.writes, begin, reply == "OK", f"SET {key}: {reply}")
                    begin = time.monotonic()
                    connection.send(encode("GET", key))
                    head = connection.file.readline()
                    same = (
                        head == b"$%d\r\n" % len(room)
                        and connection.file.readinto(room) == len(room)
                        and room == self.value
                    )
                    self.note(self.reads, begin, same, f"GET {key}: {head[:100]}")
        except OSError as problem:
            self.errors.append(f"{key}: {problem}")

    def note(self, times, begin, is_right, words):
        if is_right:
            times.append(time.monotonic() - begin)
        else:
            self.errors.append(words)


def large_process(ports, connections, size, is_stopping, pipe):
    """Run one phase for each message on the pipe, until the pipe is closed."""
    os.nice(LARGE_NICE)
    large = Large(ports, connections, size)
    pipe.send("ready")
    while pipe.recv() == "begin":
        pipe.send(large.phase(is_stopping))


@contextlib.contextmanager
def large_clients(given, ports):
    """Yield a pipe that starts a busy phase and an event that ends it."""
    here, there = multiprocessing.Pipe()
    is_stopping = multiprocessing.Event()
    process = multiprocessing.Process(
        target=large_process, daemon=True, args=(ports, given.connections, given.size, is_stopping, there)
    )
    process.start()
    here.recv()
    yield here, is_stopping
    here.send("end")
    process.join()


def measure_beside_large(given, ports, clients):
    """Return the latencies per interval, the failure count, the write and read times, and the
    errors."""
    pipe, is_stopping = clients
    is_stopping.clear()
    pipe.send("begin")
    parts, failed = [], 0
    while not parts or not pipe.poll():
        latencies, wrong = measure_small(given, ports, given.seconds)
        # Discard an interval during which the large transfers ended.
        if not parts or not pipe.poll():
            parts.append(latencies)
        failed += wrong
        is_stopping.set()
    return parts, failed, *pipe.recv()


# --- the report -----------------------------------------------------------------------------------


def written(pids):
    """Bytes that processes have sent to the disk."""
    total = 0
    for pid in pids:
        with open(f"/proc/{pid}/io", encoding="ascii") as file:
            total += int(re.search(r"^write_bytes: (\d+)", file.read(), re.MULTILINE)[1])
    return total


def memory_mb(pid, field):
    with open(f"/proc/{pid}/status", encoding="ascii", errors="replace") as file:
        return int(re.search(rf"{field}:\s+(\d+) kB", file.read())[1]) / 1024


def part(values, share):
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, int(len(ordered) * share))]


def print_small(name, times):
    print(
        f"{name:20} {len(times):6} GETs  p50 {part(times, 0.5):7.2f} ms  p99 {part(times, 0.99):7.2f} ms  "
        f"p99.9 {part(times, 0.999):7.2f} ms  longest {max(times):7.2f} ms",
        flush=True,
    )
    return part(times, 0.99)


def print_large(name, times, size):
    if times:
        print(
            f"{name:20} {len(times):6}       p50 {part(times, 0.5):7.2f} s   longest {max(times):6.2f} s   "
            f"{size / MIB / part(times, 0.5):.1f} MiB/s each"
        )


# --- the systems ----------------------------------------------------------------------------------


@contextlib.contextmanager
def ringfort(binary):
    options = {"n": 3, "r": 2, "w": 2, "sync": "always", "request-timeout-ms": 10000}
    with Cluster(binary, options=options) as cluster:
        cluster.wait_all_live()
        yield [node.pid for node in cluster], [node.port for node in cluster]


@contextlib.contextmanager
def redis():
    """Run one redis-server without persistence, as a lower bound."""
    with tempfile.TemporaryDirectory(prefix="ringfort-bench-") as directory:
        process, port = start_redis(directory)
        try:
            yield [process.pid], [port]
        finally:
            stop(process)


# --- one client alone -----------------------------------------------------------------------------


def time_each(connection, pids, requests, expected):
    """Return the median milliseconds of the requests, and the CPU milliseconds and written bytes of one."""
    times, cpu, disk = [], cpu_seconds(pids), written(pids)
    for request in requests:
        begin = time.monotonic()
        reply = connection.call(*request)
        times.append(1000 * (time.monotonic() - begin))
        check(reply == expected, f"{request[0]} {request[1]}: {str(reply)[:100]}")
    return (
        statistics.median(times),
        1000 * (cpu_seconds(pids) - cpu) / len(times),
        (written(pids) - disk) / len(times),
    )


def measure_sizes(system):
    """Return the result of time_each for each command and size."""
    results = {}
    with system as (pids, ports), Connection(ports[0], 300) as connection:
        for size, count in SIZES:
            value, keys = os.urandom(size), [f"{size}:{i}" for i in range(count)]
            results["SET", size] = time_each(connection, pids, [("SET", key, value) for key in keys], "OK")
            results["GET", size] = time_each(connection, pids, [("GET", key) for key in keys], value)
    return results


def compare_sizes(given):
    results = measure_sizes(redis() if given.redis else ringfort(given.ringfort))
    baseline = measure_sizes(ringfort(given.baseline)) if given.baseline else {}
    print(
        f"{'one client alone':16} {'median ms':>10} {'CPU ms':>8} {'bytes written per byte':>23}  (all nodes together)"
    )
    for (command, size), (took, cpu, disk) in sorted(results.items()):
        line = f"{command} {size // 1024:8} KiB {took:10.1f} {cpu:8.1f} {disk / size:23.1f}"
        if baseline:
            before = baseline[command, size][0]
            line += f"  {took / before:.1f} times the baseline's {before:.1f} ms"
        print(line, flush=True)


# --- main program


def parse_arguments():
    parser = argparse.ArgumentParser(description=__doc__.split("\n", 1)[0])
    parser.add_argument("--seconds", type=float, default=3, help="minimum duration of each phase (3)")
    parser.add_argument("--rounds", type=int, default=2, help="busy phases, each between quiet ones (2)")
    parser.add_argument("--rate", type=int, default=600, help="small GETs a second, all nodes together (600)")
    parser.add_argument("--connections", type=int, default=3, help="connections that use large values (3)")
    parser.add_argument("--size", type=int, default=64 * MIB, help="bytes of a large value (64 MiB)")
    parser.add_argument("--redis", action="store_true", help="measure one redis-server instead")
    parser.add_argument("--check", action="store_true", help="exit status 1 when p99 exceeds 20 ms")
    parser.add_argument(
        "--ringfort",
        type=os.path.abspath,
        default=os.path.join(ROOT, "build", "release", "ringfort"),
        help="the binary (build/release/ringfort)",
    )
    parser.add_argument("--baseline", type=os.path.abspath, help="another binary, to compare the times of each size")
    return parser.parse_args()


class Measured:
    """The results of all phases."""

    def __init__(self):
        self.quiet, self.busy = [], []  # Latencies per quiet phase and per busy interval.
        self.writes, self.reads, self.errors = [], [], []
        self.failed, self.seconds, self.cpu, self.disk = 0, 0, 0, 0

    def add_quiet(self, given, ports):
        latencies, failed = measure_small(given, ports, given.seconds)
        self.quiet.append(latencies)
        self.failed += failed

    def add_busy(self, given, ports, pids, clients):
        begin, cpu, disk = time.monotonic(), cpu_seconds(pids), written(pids)
        parts, failed, writes, reads, errors = measure_beside_large(given, ports, clients)
        self.seconds += time.monotonic() - begin
        self.cpu += cpu_seconds(pids) - cpu
        self.disk += written(pids) - disk
        self.busy.append(parts)
        self.failed += failed
        self.writes, self.reads, self.errors = self.writes + writes, self.reads + reads, self.errors + errors


def measure(given):
    measured = Measured()
    with redis() if given.redis else ringfort(given.ringfort) as (pids, ports), large_clients(given, ports) as clients:
        small_reads(given, ports).preload()
        measured.idle_mb = max(memory_mb(pid, "VmRSS") for pid in pids)
        measured.add_quiet(given, ports)
        for number in range(given.rounds):
            measured.add_busy(given, ports, pids, clients)
            measured.add_quiet(given, ports)
            before, after = (part(times, 0.99) for times in measured.quiet[-2:])
            during = " ".join(f"{part(times, 0.99):.2f}" for times in measured.busy[-1])
            print(
                f"round {number + 1}: p99 {before:.2f} ms alone, {during} beside large values, {after:.2f} alone",
                flush=True,
            )
        measured.peak_mb = max(memory_mb(pid, "VmHWM") for pid in pids)
    return measured


def body():
    given = parse_arguments()
    compare_sizes(given)
    measured = measure(given)
    print(
        f"{datetime.datetime.now(datetime.timezone.utc):%Y-%m-%d %H:%M} UTC, {os.cpu_count()} cores"
        f"{', redis-server' if given.redis else ''}"
    )
    print_small("small alone", sum(measured.quiet, []))
    print_small("small beside large", sum(sum(measured.busy, []), []))
    print_large("large SETs", measured.writes, given.size)
    print_large("large GETs", measured.reads, given.size)
    mib = max(1, len(measured.writes) * given.size / MIB)
    print(
        f"{measured.seconds:.0f} s for {mib:.0f} MiB, written and read; for each MiB {1000 * measured.cpu / mib:.0f} ms "
        f"of CPU and {measured.disk / mib / MIB:.1f} MiB to disks on all nodes together; memory of a node "
        f"{measured.idle_mb:.0f} MB before, {measured.peak_mb:.0f} MB at most"
    )
    for error in measured.errors[:10]:
        print(f"failed: {error}")
    print(f"small GETs that failed: {measured.failed}; large values not written or not read: {len(measured.errors)}")
    p99 = statistics.median(part(times, 0.99) for parts in measured.busy for times in parts)
    is_met = p99 <= P99_MAX_MS
    print(
        f"{'PASS' if is_met else 'FAIL'}  p99 of small GETs is {p99:.2f} ms in the median interval; the limit is {P99_MAX_MS}"
    )
    check(given.connections == 0 or (measured.writes and measured.reads), "large values are written and read")
    check(not measured.errors and not measured.failed, "every value is written and read")
    check(is_met or not given.check, "the p99 of small GETs is at most 20 ms")


if __name__ == "__main__":
    main(body)
