"""Checks that a node stays within a container's memory limit under heavy concurrent load.

The test mounts fake cgroup files (version 1, version 2, and a limit on a parent group). The kernel
therefore enforces nothing, and the test checks the memory use that INFO reports.
"""

import os
import re
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, stop
from chaos.support.resp import Connection, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main

MB = 1 << 20
VALUE_SIZE = 100_000
KEYS = 300  # More than a cache holds.
CONNECTIONS = 80
GETS = 40  # GETs per connection before it reads any reply: 320 MB in total.
# The shares of the clients, the cache and the disk reads (docs/reference/resources.md).
# How much of them is in use at once
# depends on how fast the replies are read. A node without these limits needs more than 90 MB.
PEAK_MB_MAX = 128 // 3 + 128 // 8 + 128 // 8
GROUPS = {  # /proc/self/cgroup, and the limits below /sys/fs/cgroup.
    "version 1": ("4:memory:/docker/abc\n0::/\n", {"memory/memory.limit_in_bytes": 128 * MB}),
    "version 2": ("0::/a.slice/b.service\n", {"a.slice/memory.max": 128 * MB, "a.slice/b.service/memory.max": "max"}),
}


class Contained(Node):
    """One node that sees these limits; a context manager."""

    def __init__(self, binary, root, groups, limits):
        with open(os.path.join(root, "groups"), "w", encoding="ascii") as file:
            file.write(groups)
        for name, limit in limits.items():
            path = os.path.join(root, "limits", name)
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, "w", encoding="ascii") as file:
                file.write(f"{limit}\n")
        self.port = reserve_ports()
        super().__init__("n1", os.path.join(root, "log"))
        self.data = os.path.join(root, "data")
        mounts = f"mount --bind {root}/limits /sys/fs/cgroup && mount --bind {root}/groups /proc/$$/cgroup"
        self.launch(
            [
                "unshare",
                "--mount",
                "sh",
                "-ec",
                f'{mounts}; exec "$0" "$@"',
                binary,
                "server",
                "--data-dir",
                self.data,
                "--client-listen",
                f"127.0.0.1:{self.port}",
                "--peer-listen",
                f"127.0.0.1:{self.port + 1000}",
                "--request-timeout-ms",
                "10000",
            ]
        )  # This machine may be busy.

    def __enter__(self):
        def serves():
            check(self.is_running(), f"the node runs:\n{read_text(self.log)}")
            return "serving" in read_text(self.log)

        wait_until(serves, "the node serves")
        return self

    def __exit__(self, kind, *_):
        status = stop(self.process)
        remove_data(self.data)
        if kind is None:
            check_equal(status, 0, "exit status")


def ask_for_much(port):
    """Request far more data at once than fits in memory, and check that all requests are answered."""
    value = os.urandom(VALUE_SIZE)
    with Connection(port) as connection:
        connection.pipeline([("SET", f"key:{i}", value) for i in range(KEYS)])
    many = [Connection(port, 60) for _ in range(CONNECTIONS)]
    for i, connection in enumerate(many):
        connection.send(b"".join(encode("GET", f"key:{(7 * i + j) % KEYS}") for j in range(GETS)))
    for connection in many:
        check(all(connection.read() == value for _ in range(GETS)), "every GET has its value")
        connection.close()


def body():
    binary = arguments().ringfort
    for name, (groups, limits) in GROUPS.items():
        with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as root, Contained(
            binary, root, groups, limits
        ) as node:
            reported = re.search(r"usable memory is (\d+) MB: cache-bytes (\d+) MB", read_text(node.log))
            check(reported is not None, f"{name}: the log reports the memory limit:\n{read_text(node.log)}")
            check_equal(reported.groups(), ("128", "16"), name)
            if name == "version 1":
                ask_for_much(node.port)
                with Connection(node.port) as connection:
                    peak = int(connection.info("memory")["allocator_allocated_peak"]) // MB
                check(peak < PEAK_MB_MAX, f"a node with 128 MB has used {peak} MB of them itself")
                print(f"used at most {peak} MB")


if __name__ == "__main__":
    main(body)
