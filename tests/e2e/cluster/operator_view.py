"""Tests what an operator sees: readiness, alerts, refusals to drop a replica, and the change log.
"""

import json
import subprocess
import urllib.error
import urllib.request

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import remove_data
from chaos.support.processes import exit_of, read_text, run
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = 2000  # More than the dot logs keep in memory.


def verb(node, name, *args):
    return [node.cluster.binary, name, "-p", str(node.port), *args]


def page(node, path):
    try:
        with urllib.request.urlopen(f"http://127.0.0.1:{node.port + 2000}{path}", timeout=10) as reply:
            return reply.status, reply.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def alerts(node):
    return {alert["kind"]: alert["text"] for alert in json.loads(page(node, "/status.json")[1])["alerts"]}


def write_keys(node):
    """A write can time out on a slow machine, so the batch is repeated until all are acknowledged."""
    commands = [("SET", f"{{tag}}{key}", "v" * 100) for key in range(KEYS)]
    with node.connect() as connection:
        wait_until(lambda: set(connection.pipeline(commands)) == {"OK"}, "every SET is acknowledged")


def the_next_node_can_stop_once_a_restarted_node_is_ready(cluster):
    """The restarted node has missed more writes than the log keeps, so it needs a partition transfer."""
    cluster[2].terminate()
    write_keys(cluster[0])
    waiting = subprocess.Popen(verb(cluster[2], "status", "--wait", "60"), stdout=subprocess.PIPE, text=True)
    cluster[2].start()
    check("\nready:yes\n" in waiting.communicate()[0] and waiting.returncode == 0, "status --wait exits with success")
    check_equal(page(cluster[2], "/readyz")[0], 200, "status of /readyz")
    with cluster[2].connect() as connection:
        repair = connection.info("repair")
    check_equal(
        (repair["transfers_completed"], repair["sync_eta_s"]), ("1", "0"), "finished transfers, and seconds left"
    )
    cluster[1].terminate()
    write_keys(cluster[0])
    cluster[1].start()
    run(verb(cluster[1], "status", "--wait", "60"), 90)


def a_resumed_node_is_not_ready_before_anti_entropy(cluster):
    deaths = read_text(cluster[0].log).count("n3 is dead")
    cluster[2].pause()
    try:
        wait_until(lambda: read_text(cluster[0].log).count("n3 is dead") > deaths, "n1 stops sending writes to n3")
        write_keys(cluster[0])
    finally:
        cluster[2].resume()
    run(verb(cluster[2], "status", "--wait", "60"), 90)
    with cluster[2].connect() as connection:
        check_equal(connection.info("repair")["transfers_completed"], "2", "finished transfers")


def a_lost_quorum_shows_everywhere(cluster):
    # On a slow machine, the writes of the earlier steps raise an alert, which lasts for a while.
    wait_until(lambda: not alerts(cluster[0]), lambda: f"no alert is left of {alerts(cluster[0])}", 120)
    for node in cluster.nodes[1:]:
        node.pause()
    try:
        wait_until(lambda: {"no_quorum", "member_down", "changes_blocked"} <= set(alerts(cluster[0])), "three alerts")
        check_equal(page(cluster[0], "/readyz")[0], 503, "status of /readyz")
        check(
            '\nringfort_alert{kind="member_down"} 2\n' in page(cluster[0], "/metrics")[1], "the metric counts members"
        )
        for args in ([], ["--json"], ["--wait", "1"]):
            status, output = exit_of(verb(cluster[0], "status", *args))
            check(
                status == 3 and "16 of 16 partitions have no quorum" in output,
                f"status {args} exits with {status}: {output}",
            )
    finally:
        for node in cluster.nodes[1:]:
            node.resume()
    for node in cluster:
        run(verb(node, "status", "--wait", "60"), 90)


def changes_are_logged_without_passwords(cluster):
    with cluster[0].connect() as connection:
        for command in (
            ("ACL", "SETUSER", "eve", "on", ">hush1", "<hush1", "+get"),
            ("ACL", "DELUSER", "eve"),
            ("CONFIG", "SET", "timeout", "0", "MasterAuth", "hush2"),
            ("FLUSHDB",),
            ("CONFIG", "SET", "requirepass", "hush3"),
            ("CONFIG", "SET", "requirepass", ""),
            ("ACL", "SETUSER", "eve", "hush4"),
            ("ACL", "DELUSER", "a\nb"),
        ):
            connection.call(*command)
    wait_until(lambda: "ACL DELUSER a\\x0ab" in read_text(cluster[0].log), "the last command is logged")
    log = read_text(cluster[0].log)
    for line in (
        "audit: user default at 127.0.0.1:",
        "ACL SETUSER eve on (redacted) (redacted) +get",
        "ACL DELUSER eve",
        "CONFIG SET timeout 0 MasterAuth (redacted)",
        "db 0: FLUSHDB",
    ):
        check(line in log, f"the log has '{line}':\n{log}")
    check("hush" not in log, f"the log has no password:\n{log}")


def a_replica_is_dropped_only_by_force(cluster):
    status, output = exit_of(verb(cluster[0], "leave", "n3"))
    check(status == 1 and "--force" in output, f"leave is refused: {output}")
    check("violates:n" in run(verb(cluster[0], "leave", "--plan", "n3")), "a plan needs no --force")
    cluster[2].kill()
    wait_until(lambda: cluster[0].live_count() == 2, "n3 is down")
    with cluster[0].connect() as connection:
        check("--force" in connection.call("RF.REMOVE", "n3"), "RF.REMOVE is refused")
        wait_until(lambda: isinstance(connection.call("RF.LEAVE", "n3", "FORCE"), int), "the leave is agreed")
    wait_until(lambda: "RF.LEAVE n3 FORCE" in read_text(cluster[0].log), "the request is logged")
    wait_until(lambda: "n3 is leaving" in read_text(cluster[1].log), "every member logs the change")


def a_wiped_node_that_was_leaving_can_start_as_advised(cluster):
    remove_data(cluster[2].directory)
    wait_until(
        lambda: "start it" in alerts(cluster[0]).get("member_down", ""),
        lambda: f"the advice of status: {alerts(cluster[0])}",
    )
    status, output = exit_of(
        [
            cluster.binary,
            "join",
            f"127.0.0.1:{cluster[0].port}",
            "--node-name",
            "n3",
            "--data-dir",
            cluster[2].directory,
            "--client-listen",
            "off",
            "--peer-listen",
            f"127.0.0.1:{cluster[2].peer_port}",
            "--secret-file",
            cluster.options["secret-file"],
        ],
        90,
    )
    check(status == 0 and "has left the cluster" in output, f"n3 joins, finishes its handoff and stops: {output}")
    wait_until(lambda: set(alerts(cluster[0])) == {"too_few_members"}, lambda: f"one alert: {alerts(cluster[0])}")


def run_all():
    with Cluster(arguments().ringfort, 3, {"partitions": 16, "log-max-bytes": 0}, has_secret=True) as cluster:
        cluster.wait_all_live()
        return run_steps(
            [
                the_next_node_can_stop_once_a_restarted_node_is_ready,
                a_resumed_node_is_not_ready_before_anti_entropy,
                a_lost_quorum_shows_everywhere,
                changes_are_logged_without_passwords,
                a_replica_is_dropped_only_by_force,
                a_wiped_node_that_was_leaving_can_start_as_advised,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(run_all)
