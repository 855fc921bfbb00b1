"""Measures the latency of one user's GETs beside another user who saturates a node.

Three nodes run on default settings. The user `light` sends one GET at a time to the first node, with a
pause of a millisecond. For each kind of load, phases without the user `heavy` alternate with phases in
which it sends as much as it can. A result is the median over the rounds. The last two columns give the
requests per second of `heavy`, alone and beside `light`.

In production, the clients of `heavy` would run on other machines. Here they run at low priority. The exit status is 1
if a ratio misses the target.
"""

import argparse
import contextlib
import hashlib
import json
import os
import signal
import statistics
import subprocess
import time

from chaos.support.checks import check, check_equal
from chaos.support.processes import END_WITH_PARENT, run
from chaos.support.resp import Connection
from tests.bench.systems import Ringfort
from tests.support.cases import main

TARGET = 3
ACTIVE_S = 2.6  # A user counts as active for this long after its last request.
START_S = 0.3  # The load connects in this time.
SCRIPT = "local sum = 0 for i = 1, 2e6 do sum = sum + i end"
PIPELINES = ["--connections", 50, "--pipeline", 100]
LOADS = {
    "get": [*PIPELINES, "--reads", 100],
    "set": [*PIPELINES, "--reads", 0],
    "connections": ["--connections", 900, "--reads", 90],
    "multi": [
        "--connections",
        50,
        "--pipeline",
        10,
        "--command",
        "MULTI ; INCR __key__ ; EXPIRE __key__ 60 ; EXEC",
        "--prefix",
        "counter:",
    ],
    "script": ["--connections", 50, "--command", f"EVALSHA {hashlib.sha1(SCRIPT.encode()).hexdigest()} 1 __key__"],
    "large": ["--connections", 20, "--keys", 20, "--prefix", "large:", "--value-size", 1 << 20],
    "ping": [*PIPELINES, "--command", "PING"],
    "other-node": [*PIPELINES, "--reads", 50],
}


@contextlib.contextmanager
def heavy_load(given, port, flags, rates):
    """Run a load during a `with` block, and then append its requests per second to `rates`."""
    command = [
        *END_WITH_PARENT,
        "nice",
        "-n",
        given.nice,
        given.ringfort,
        "bench",
        "-p",
        port,
        "--user",
        "heavy",
        "--quiet",
        "--json",
        "--duration",
        3600,
        "--timeout",
        60,
        "--keys",
        10000,
        *flags,
    ]
    with subprocess.Popen(
        list(map(str, command)), stdout=subprocess.PIPE, env={**os.environ, "RINGFORT_PASSWORD": "p"}
    ) as load:
        try:
            time.sleep(START_S)
            yield
        finally:
            load.send_signal(signal.SIGINT)
        rates.append(json.loads(load.stdout.read())["requests_per_second"])


def p99_ms(light, seconds):
    latencies, end = [], time.monotonic() + seconds
    while (began := time.monotonic()) < end:
        check_equal(light.call("GET", "light"), b"value", "the reply to the light user")
        latencies.append((time.monotonic() - began) * 1000)
        time.sleep(0.001)
    return sorted(latencies)[len(latencies) * 99 // 100]


def body():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("--only", nargs="+", choices=LOADS, default=list(LOADS))
    parser.add_argument("--seconds", type=float, default=3, help="the length of a phase")
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--nice", type=int, default=10, help="the niceness of the load")
    parser.add_argument("--turn-us", help="the option user-turn-us")
    given = parser.parse_args()
    options = {"user-turn-us": given.turn_us} if given.turn_us else {}
    with contextlib.closing(Ringfort(given.ringfort, options, given.nodes)) as system, Connection(
        system.ports[0], 60
    ) as light:
        for name in ("heavy", "light"):
            check_equal(light.call("ACL", "SETUSER", name, "on", ">p", "~*", "+@all"), "OK", "ACL SETUSER")
        light.call("SCRIPT", "LOAD", SCRIPT)
        light.call("SET", "light", "value")
        run(
            [
                given.ringfort,
                "bench",
                "-p",
                str(system.ports[0]),
                "--quiet",
                "--keys",
                "10000",
                "--preload",
                "--requests",
                "0",
            ]
        )
        light.call("AUTH", "light", "p")
        ports = {name: system.ports[-1 if name == "other-node" else 0] for name in given.only}
        alone, ratios = [], []
        time.sleep(ACTIVE_S)
        for name in given.only:
            with heavy_load(given, ports[name], LOADS[name], alone):
                time.sleep(given.seconds)
        print(
            f"{'load':12} {'p99 ms':>7} {'beside':>7} {'ratio':>6} {'heavy/s':>9} {'beside':>9}  (target: at most {TARGET})"
        )
        for name, alone_rate in zip(given.only, alone):
            quiet, busy, rates = [], [], []
            for _ in range(given.rounds):
                quiet.append(p99_ms(light, given.seconds))
                with heavy_load(given, ports[name], LOADS[name], rates):
                    busy.append(p99_ms(light, given.seconds))
            quiet_ms, busy_ms, rate = map(statistics.median, (quiet, busy, rates))
            ratios.append(busy_ms / quiet_ms)
            print(
                f"{name:12} {quiet_ms:7.2f} {busy_ms:7.2f} {ratios[-1]:6.1f} {alone_rate:9.0f} {rate:9.0f}", flush=True
            )
    check(max(ratios) <= TARGET, "a saturating user delays another for longer than the target allows")


if __name__ == "__main__":
    main(body)
