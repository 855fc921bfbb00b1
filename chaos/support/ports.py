"""Free ports, which tests that run at the same time do not share."""

import random
import socket

from chaos.support.checks import Failed

NODES_MAX = 10
_reserved = []  # Sockets that reserve port blocks for the lifetime of this process.


def _bases():
    """Return the bases of non-overlapping port blocks below the ephemeral range.

    A demo uses base, +100, +1000 and +2000, each for up to NODES_MAX nodes."""
    bases = [
        10000 + 3000 * block + 200 * group + NODES_MAX * slot
        for block in range(7)
        for group in range(5)
        for slot in range(10)
    ]
    random.SystemRandom().shuffle(bases)
    return bases


def _port_is_free(port):
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
            probe.listen()
        except OSError:
            return False
    return True


def reserve_ports():
    """Reserve a block of free ports against other tests on this machine, and return its base."""
    for base in _bases():
        mark = socket.socket(socket.AF_UNIX)
        try:
            mark.bind(f"\0ringfort-test-ports-{base}")  # An abstract socket needs no cleanup.
        except OSError:
            mark.close()
            continue
        ports = [base + offset + i for offset in (0, 100, 1000, 2000) for i in range(NODES_MAX)]
        if all(map(_port_is_free, ports)):
            _reserved.append(mark)
            return base
        mark.close()
    raise Failed("no block of free ports")
