"""Measures the CPU time that TLS on all links adds to a pipelined operation.

Two clusters of three nodes take turns under `ringfort bench`. One has neither a certificate nor a
secret, and the other has both. CPU time is that of all nodes, until they are idle again. The exit
status is 1 if the median of the rounds misses the target.
"""

import argparse
import contextlib
import os
import statistics
import tempfile

from chaos.support.checks import check
from chaos.support.processes import run
from tests.bench.systems import Ringfort, cpu_seconds, wait_quiet
from tests.support.cases import main
from tests.support.certificates import Authority

TARGET = 1.25
KEYS = 20000
WORKLOADS = {"SET": ["--reads", "0"], "GET": ["--reads", "100"]}


def secure_options(directory):
    """Return the options of a node with TLS on all links, and the flags of its clients."""
    authority = Authority(directory, "ca")
    server = authority.issue("server")
    secret = os.path.join(directory, "secret")
    with open(os.open(secret, os.O_CREAT | os.O_WRONLY, 0o600), "w", encoding="ascii") as file:
        file.write(os.urandom(24).hex())
    return (
        {"tls-cert-file": server.cert, "tls-key-file": server.key, "secret-file": secret},
        ["--tls", "--cacert", authority.cert],
    )


def cost_us(system, flags, given):
    """Return the CPU time of one request in microseconds."""
    before = cpu_seconds(system)
    run(
        [
            given.ringfort,
            "bench",
            "-p",
            str(system.ports[0]),
            "--quiet",
            "--keys",
            str(KEYS),
            "--requests",
            str(given.requests),
            "--pipeline",
            str(given.pipeline),
            "--value-size",
            str(given.value_size),
            *flags,
        ],
        300,
    )
    wait_quiet(system, 2)
    return (cpu_seconds(system) - before) / given.requests * 1e6


def body():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("ringfort", type=os.path.abspath)
    for name, default in (("requests", 200000), ("rounds", 5), ("pipeline", 16), ("value-size", 100)):
        parser.add_argument(f"--{name}", type=int, default=default)
    given = parser.parse_args()
    with contextlib.ExitStack() as stack:
        options, client = secure_options(stack.enter_context(tempfile.TemporaryDirectory()))
        sides = [
            (stack.enter_context(contextlib.closing(Ringfort(given.ringfort, own, flags=flags))), flags)
            for own, flags in (({}, []), (options, client))
        ]
        for system, flags in sides:
            cost_us(system, [*flags, "--preload"], given)
        ratios = []
        print(f"{'':4} {'plain us':>9} {'TLS us':>9} {'ratio':>6}  (target: at most {TARGET})")
        for name, workload in WORKLOADS.items():
            rounds = [
                [cost_us(system, flags + workload, given) for system, flags in sides] for _ in range(given.rounds)
            ]
            ratios.append(statistics.median(secure / plain for plain, secure in rounds))
            plain, secure = map(statistics.median, zip(*rounds))
            print(f"{name:4} {plain:9.2f} {secure:9.2f} {ratios[-1]:6.2f}", flush=True)
    check(max(ratios) <= TARGET, "TLS costs more than the target allows")


if __name__ == "__main__":
    main(body)
