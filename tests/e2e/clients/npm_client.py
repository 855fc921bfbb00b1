"""Tests unmodified npm clients, pinned by package-lock.json: npm_client.py RINGFORT INSTALL_DIR
CLIENT.

The clients are installed once per version of the lock file. The test fails if the registry is
unreachable.
"""

import fcntl
import os
import shutil
import subprocess

from chaos.support.checks import Failed, check, count
from chaos.support.cluster import Cluster
from chaos.support.processes import END_WITH_PARENT, read_text, run
from tests.support.cases import arguments, main

HERE = os.path.dirname(os.path.abspath(__file__))
INSTALL_S = 240
CLIENT_S = 120


def install(directory):
    """Run `npm ci` in `directory`, unless the same lock file is already installed."""
    os.makedirs(directory, exist_ok=True)
    lock_text = read_text(os.path.join(HERE, "package-lock.json"))
    installed = os.path.join(directory, "installed-lock.json")
    with open(os.path.join(directory, "lock"), "w", encoding="utf-8") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # The two tests share the directory.
        if read_text(installed) == lock_text:
            return
        for name in ("package.json", "package-lock.json"):
            shutil.copy(os.path.join(HERE, name), directory)
        check(shutil.which("npm"), "this test needs Node.js 26, with npm")
        try:
            run(
                ["npm", "ci", "--engine-strict", "--ignore-scripts", "--no-audit", "--no-fund"],
                INSTALL_S,
                cwd=directory,
            )
        except (Failed, subprocess.TimeoutExpired) as problem:
            raise Failed(
                "the clients could not be installed; this test needs Node.js 26, and the npm registry "
                f"once for each package-lock.json: {problem}"
            ) from None
        with open(installed, "w", encoding="utf-8") as file:
            file.write(lock_text)


def carry_out(cluster, words):
    verb, number = words.split()
    node = cluster[int(number) - 1]
    if verb == "kill":
        node.kill()
    else:
        node.start()
        cluster.wait_all_live()


def converse(cluster, command, directory, obey=carry_out, seconds=CLIENT_S):
    """Run the client and execute its requests, such as killing a node."""
    with subprocess.Popen(
        END_WITH_PARENT + ["timeout", str(seconds)] + command,
        cwd=directory,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as client:
        claims = 0
        for line in client.stdout:
            if line.startswith("ASK "):
                obey(cluster, line[4:].strip())
                try:
                    os.write(client.stdin.fileno(), b"done\n")
                except BrokenPipeError:
                    pass  # The client has failed, and its output gives the reason.
            else:
                claims += line.startswith("ok ")
                print(line, end="", flush=True)
    check(client.returncode == 0, f"the client's exit status is {client.returncode}")
    check(claims > 0, "the client has checked something")
    count("npm_client_claims", claims)


def prepare(directory, client):
    """Install the script's dependencies and return the command that starts it."""
    install(directory)
    name = os.path.basename(client)
    for script in (name, "npm_claims.mjs"):  # Imports resolve only next to node_modules.
        target = os.path.join(directory, script)
        shutil.copy(os.path.join(HERE, script), f"{target}.{os.getpid()}")
        os.replace(f"{target}.{os.getpid()}", target)
    return ["node", name]


def with_ports(command, cluster):
    """Append the standalone-mode and cluster-mode ports of all nodes to the command."""
    return command + [
        ",".join(str(port) for port in ports)
        for ports in ([node.port for node in cluster], [node.cluster_port for node in cluster])
    ]


def body():
    given = arguments("directory", "client")
    command = prepare(given.directory, given.client)
    with Cluster(given.ringfort) as cluster:
        converse(cluster, with_ports(command, cluster), given.directory)


if __name__ == "__main__":
    main(body)
