"""Tests Debian's unmodified PHP (phpredis, Predis), Ruby (redis-rb) and Perl (Redis.pm) clients.

    python3 -m tests.e2e.clients.languages RINGFORT

Each program in languages/ checks basic commands in standalone and cluster mode, prints READY, and
waits for a line of input. All programs then write keys for a few seconds while a node is killed,
and print their results.
"""

import json
import os
import subprocess

from chaos.support.checks import check, count
from chaos.support.cluster import Cluster
from chaos.support.processes import END_WITH_PARENT
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main

HERE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "languages")
PROGRAMS = [["php", "client.php"], ["ruby", "client.rb"], ["perl", "client.pl"]]
CLIENT_S = "120"
KNOWN_S = 2  # After this time all clients know that the node is down, and no command may fail.


def begin(program, script, ports):
    return subprocess.Popen(
        [*END_WITH_PARENT, "timeout", CLIENT_S, program, os.path.join(HERE, script), *ports],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )


def until_ready(client):
    output = ""
    for line in client.stdout:
        output += line
        if line.startswith("READY "):
            print("ok", line[6:], end="", flush=True)
            return
    check(False, f"the client exited: {output[-2000:]}")


def body():
    with Cluster(arguments().ringfort) as cluster:
        ports = [
            ",".join(str(port) for port in face)
            for face in ([node.port for node in cluster], [node.cluster_port for node in cluster])
        ]
        clients = [begin(*program, ports) for program in PROGRAMS]
        for client in clients:
            until_ready(client)
        for client in clients:
            client.stdin.write("go\n")
            client.stdin.flush()
        with cluster[0].connect() as connection:
            wait_until(lambda: connection.call("EXISTS", "load:20"), "the clients set keys")
        cluster[2].kill()
        for client in clients:
            output = client.communicate(timeout=60)[0]
            check(client.returncode == 0, output[-2000:])
            load = json.loads(output.splitlines()[-1])
            print(
                f"killed under {load['client']}: {len(load['errors'])} errors in {load['count']} SETs, the longest "
                f"took {load['worst'] * 1000:.0f} ms",
                flush=True,
            )
            # Excuse: The clients of other languages may get errors for KNOWN_S after a node has died.
            check(
                load["count"] > len(load["errors"]) and load["last"] < KNOWN_S,
                f"errors until {load['last']:.1f} s: {load['errors'][:3]}",
            )
            count("client_sets_while_a_node_died", load["count"])


if __name__ == "__main__":
    main(body)
