"""Tests the latest client releases from npm, downloaded on each run: newest.py RINGFORT DIRECTORY.

This test is not part of `./dev test --all`, which uses pinned versions.
"""

import os
import shutil

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from tests.e2e.clients.npm_client import HERE, INSTALL_S, converse, with_ports
from tests.support.cases import arguments, main

PACKAGES = ["@valkey/valkey-glide", "iovalkey", "ioredis", "redis"]


def body():
    given = arguments("directory")
    check(shutil.which("npm"), "this test needs Node.js 26, with npm")
    os.makedirs(given.directory, exist_ok=True)
    run(
        [
            "npm",
            "install",
            "--prefix",
            given.directory,
            "--ignore-scripts",
            "--no-audit",
            "--no-fund",
            *[f"{name}@latest" for name in PACKAGES],
        ],
        INSTALL_S,
    )
    # Imports resolve only next to node_modules.
    for name in ("newest_client.mjs", "npm_claims.mjs"):
        shutil.copy(os.path.join(HERE, name), given.directory)
    with Cluster(given.ringfort, options={"sync": "os", "request-timeout-ms": 10000}) as cluster:
        converse(cluster, with_ports(["node", "newest_client.mjs"], cluster), given.directory)


if __name__ == "__main__":
    main(body)
