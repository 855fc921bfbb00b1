"""Measures how the cost of SETBIT depends on the size of the bitmap.

One client flips bits at random offsets through one of three nodes. A dense bitmap is written by SET,
so the first requests have to cut their windows out of large pages. CPU time and written bytes are
those of all nodes, and include peer messages. The exit status is 1 if the latency or the CPU time
of a bitmap misses the target.
"""

import argparse
import contextlib
import os
import random
import statistics
import time

from chaos.support.checks import check, check_equal
from chaos.support.resp import Connection
from tests.bench.systems import Ringfort, cpu_seconds, io_bytes, wait_quiet
from tests.support.cases import main

TARGET = 3
# The bits of each bitmap, and whether it is dense. The first one is the baseline.
BITMAPS = [(1000, True), (10**5, True), (10**6, True), (10**8, True), (10**8, False), (2**32, False)]


def measure(system, client, bits, is_dense, requests):
    """Return the median latency and the CPU time in microseconds, and the kilobytes written, of a SETBIT."""
    key, ones, times = f"bitmap:{bits}:{is_dense}", set(), []
    client.call("SET", key, b"\x55" * (bits // 8) if is_dense else b"")
    client.call("SETBIT", key, bits - 1, 1)
    wait_quiet(system, 2)
    cpu, written = cpu_seconds(system), io_bytes(system)["wchar"]
    for _ in range(requests):
        offset = 2 * random.randrange(bits // 2)
        ones ^= {offset}
        start = time.perf_counter()
        reply = client.call("SETBIT", key, offset, int(offset in ones))
        times.append(time.perf_counter() - start)
        check_equal(reply, int(offset not in ones), "SETBIT")
    wait_quiet(system, 2)
    return (
        statistics.median(times) * 1e6,
        (cpu_seconds(system) - cpu) / requests * 1e6,
        (io_bytes(system)["wchar"] - written) / requests / 1e3,
    )


def body():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--requests", type=int, default=2000)
    given = parser.parse_args()
    with contextlib.closing(Ringfort(given.ringfort, {})) as system, Connection(system.ports[0], 60) as client:
        print(f"{'bits':>20} {'latency us':>16} {'CPU us':>16} {'KB written':>11}  (target: at most {TARGET} times)")
        base, worst = None, 0
        for bits, is_dense in BITMAPS:
            latency, cpu, written = measure(system, client, bits, is_dense, given.requests)
            base = base or (latency, cpu)
            worst = max(worst, latency / base[0], cpu / base[1])
            print(
                f"{bits:13,} {'dense' if is_dense else 'sparse':6} {latency:9.0f} {latency / base[0]:5.2f}x "
                f"{cpu:9.0f} {cpu / base[1]:5.2f}x {written:11.1f}",
                flush=True,
            )
    check(worst <= TARGET, "SETBIT on a large bitmap costs more than the target allows")


if __name__ == "__main__":
    main(body)
