"""Checks that a problem is reported by whoever meets it, and that a stop can be announced.
"""

import contextlib
import glob
import json
import os
import signal
import socket
import threading
import urllib.error
import urllib.request

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

CLIENTS_MAX = 20
OPTIONS = {"partitions": 32, "max-clients": CLIENTS_MAX}


def subcommand(node, name, *more):
    return exit_of([node.cluster.binary, name, "-p", str(node.port), *more], 90)


def status(node):
    return json.loads(subcommand(node, "status", "--json")[1])


def alerts(node):
    return {alert["kind"]: alert["text"] for alert in status(node)["alerts"]}


def http_status(node, path):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{node.port + 2000}{path}", timeout=30) as response:
            return response.status
    except urllib.error.HTTPError as error:
        return error.code


@contextlib.contextmanager
def tunnel(port):
    """Yield a port that forwards one connection to `port`, and so hides the address of a subcommand."""

    def copy(source, target):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
            target.shutdown(socket.SHUT_WR)

    def forward(listener):
        with listener.accept()[0] as near, socket.create_connection(("127.0.0.1", port)) as far:
            threading.Thread(target=copy, args=[far, near], daemon=True).start()
            copy(near, far)

    with socket.create_server(("127.0.0.1", 0)) as listener:
        threading.Thread(target=forward, args=[listener], daemon=True).start()
        yield listener.getsockname()[1]


def a_full_node_raises_an_alert_and_admits_its_operator(cluster):
    node = cluster[0]
    with contextlib.ExitStack() as stack:
        first = stack.enter_context(node.connect())
        check_equal(first.call("ACL", "SETUSER", "admin", "on", ">secret", "+@all"), "OK", "ACL SETUSER")
        replies = [stack.enter_context(node.connect()).call("PING") for _ in range(CLIENTS_MAX)]
        check_equal(replies[-2:], ["PONG", "ERR max number of clients reached"], "the last two replies")
        wait_until(lambda: "n1 has reached" in alerts(cluster[1]).get("max_clients", ""), "n2 raises the alert")
        wait_until(lambda: "has reached max-clients" in read_text(node.log), "n1 logs a warning")
        with tunnel(node.port) as port:
            command = [cluster.binary, "status", "-p", str(port), "--user", "admin"]
            output = run(command, env={**os.environ, "REDISCLI_AUTH": "secret"})
        check("n1 has reached max-clients" in output, output)
        check_equal(http_status(node, "/status.json"), 200, "the status of the console")
        check_equal(http_status(node, "/v1/keys/k"), 503, "the status of an application's request")
    wait_until(lambda: "max_clients" not in alerts(cluster[1]), "the alert ends")


def the_restart_check_does_not_wait_in_vain(cluster):
    with cluster[0].connect() as connection:
        check_equal(connection.call("CONFIG", "SET", "db.1.w", 3), "OK", "CONFIG SET")
        code, output = subcommand(cluster[0], "status", "--check", "restart", "--wait")
        check(code == 3 and "no quorum for database 1" in output and "waiting does not help" in output, output)
        check_equal(connection.call("CONFIG", "SET", "db.1.w", 2), "OK", "CONFIG SET")
    check_equal(subcommand(cluster[0], "status", "--check", "restart", "--wait", "60")[0], 0, "the exit status")


def a_repair_reports_the_slots_of_other_nodes(cluster):
    code, output = subcommand(cluster[0], "repair", "--slots", "0-16383")
    check(code == 3 and "slots without a replica here: 4096." in output, output)


def a_stop_is_announced(cluster):
    def has_slots(observer):
        with Connection(observer.cluster_port) as connection:
            return node.cluster_port in [entry[2][1] for entry in connection.call("CLUSTER", "SLOTS")]

    node = cluster[3]
    node.terminate()
    node.start("--shutdown-delay-ms", "60000")
    node.wait_serving()
    wait_until(lambda: has_slots(cluster[0]) and not any(map(alerts, cluster)), "n4 is back")
    wait_until(lambda: http_status(node, "/readyz") == 200, "n4 is ready")
    node.signal(signal.SIGTERM)
    wait_until(lambda: http_status(node, "/readyz") == 503, "n4 is not ready")
    wait_until(lambda: not any(map(has_slots, cluster)), "the other members take the slots of n4")
    with node.connect() as connection:
        for key in range(20):
            check_equal(connection.call("RF.WITH", "W", 3, "SET", key, 1), "OK", "a write to all replicas")
    check_equal([alerts(member) for member in cluster], [{}] * 4, "the alerts")

    def ends_the_delay():
        if "ending shutdown-delay-ms early" in read_text(node.log):
            return True
        node.signal(signal.SIGTERM)  # The node ignores it in the first second.
        return False

    wait_until(ends_the_delay, "a second signal ends the delay")
    node.wait_end()
    node.start()
    cluster.wait_all_live()


def a_backup_reports_a_corrupt_file(binary):
    value = os.urandom(1000).hex()
    with Cluster(binary, 1, {"partitions": 16}, long_timeout=True) as cluster:
        node = cluster[0]
        with node.connect() as connection:
            for key in range(50):
                connection.call("SET", key, value if key == 25 else os.urandom(1000).hex())
        check_equal(subcommand(node, "compact")[0], 0, "the exit status of compact")
        for path in glob.glob(os.path.join(node.directory, "store", "*.sst")):
            with open(path, "r+b") as file:
                if (at := file.read().find(value[100:120].encode())) >= 0:
                    os.pwrite(file.fileno(), b"!", at)
        check("corruption" not in alerts(node), "no read has met the damage yet")
        check(subcommand(node, "backup", os.path.join(cluster.root, "backup"))[0] != 0, "the backup fails")
        wait_until(lambda: "corruption" in alerts(node), "the alert is raised")


def body():
    binary = arguments().ringfort
    with Cluster(binary, 4, OPTIONS, long_timeout=True) as cluster:
        steps = [
            a_full_node_raises_an_alert_and_admits_its_operator,
            the_restart_check_does_not_wait_in_vain,
            a_repair_reports_the_slots_of_other_nodes,
            a_stop_is_announced,
        ]
        run_steps(steps, cluster)
    run_steps([a_backup_reports_a_corrupt_file], binary)


if __name__ == "__main__":
    main(body)
