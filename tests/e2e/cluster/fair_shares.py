"""Tests the figures and the limits of users, and that one user's scripts do not keep another's from running."""

import base64
import contextlib
import re
import select
import time
import urllib.error
import urllib.request

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error, encode, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

INTERPRETERS = 32


def add_user(cluster, name, *limits):
    with cluster[0].connect() as connection:
        check_equal(served(connection, "ACL", "SETUSER", name, "on", ">p", "~*", "+@all", *limits), "OK", "ACL SETUSER")
    for node in cluster:
        with node.connect() as connection:
            wait_until(lambda: name.encode() in connection.call("ACL", "USERS"), f"{node.name} knows {name}")


def log_in(node, name):
    connection = node.connect(60)
    check_equal(connection.call("AUTH", name, "p"), "OK", f"AUTH {name}")
    return connection


def http_get(node, path, user="default"):
    headers = {"Authorization": "Basic " + base64.b64encode(f"{user}:p".encode()).decode()} if user else {}
    try:
        with urllib.request.urlopen(
            urllib.request.Request(f"http://127.0.0.1:{node.port + 2000}{path}", headers=headers)
        ) as answer:
            return answer.status, answer.read().decode()
    except urllib.error.HTTPError as error:
        return error.code, error.read().decode()


def every_node_shows_the_requests_of_all(cluster):
    add_user(cluster, "shop")
    for node in cluster:
        with log_in(node, "shop") as connection:
            connection.pipeline([("GET", "k")] * 99)
    for node in cluster:
        with node.connect() as connection:
            wait_until(
                lambda: re.search(rb"name=shop,requests=300,usec=[1-9]", connection.call("INFO", "users")),
                f"{node.name} shows the requests of all nodes",
            )
        check('ringfort_cluster_user_requests_total{user="shop"} 300\n' in http_get(node, "/metrics")[1], "the metric")
    add_user(cluster, "no-info", "-info")
    for user in None, "unknown", "no-info":
        status, text = http_get(cluster[0], "/metrics", user)
        check(
            status == 200 and "\nringfort_ready " in text and "shop" not in text, f"the metrics for {user} name no user"
        )
    check_equal(http_get(cluster[0], "/metrics%20with%20users", None)[0], 404, "the internal page")


def limits_are_replicated_and_survive_a_restart(cluster):
    add_user(cluster, "small", "max-connections=1", "max-requests-per-second=200")
    node = cluster[2]
    node.kill()
    node.start()
    node.wait_serving()
    with log_in(node, "small") as connection, node.connect() as second:
        reply = second.call("AUTH", "small", "p")
        check(isinstance(reply, Error) and "max-connections" in reply, f"a second connection got {reply}")
        check_equal(http_get(node, "/v1/keys/k", "small")[0], 503, "the status of an HTTP request")
        began = time.monotonic()
        check_equal(connection.pipeline([("PING",)] * 400), ["PONG"] * 400, "the replies above the limit")
        check(time.monotonic() - began > 0.9, "400 requests passed a limit of 200 a second at once")


def endless_scripts_leave_interpreters_for_other_users(cluster):
    add_user(cluster, "looping")
    node = cluster[0]
    with contextlib.ExitStack() as stack:
        admin = stack.enter_context(node.connect())
        check_equal(served(admin, "CONFIG", "SET", "script-max-time-ms", 60000), "OK", "CONFIG SET")
        loops = [stack.enter_context(log_in(node, "looping")) for _ in range(2 * INTERPRETERS)]
        for connection in loops:
            connection.send(encode("EVAL", "while true do end", 0))
        wait_until(lambda: int(admin.info()["clients_queued"]) == 0, "all scripts are admitted")
        with log_in(node, "shop") as other:
            check_equal(other.call("EVAL", "return 1", 0), 1, "the script of another user")
        check_equal(
            select.select([connection.socket for connection in loops], [], [], 0)[0], [], "the scripts that have ended"
        )
        node.kill()


def body():
    with Cluster(arguments().ringfort) as cluster:
        run_steps(
            [
                every_node_shows_the_requests_of_all,
                limits_are_replicated_and_survive_a_restart,
                endless_scripts_leave_interpreters_for_other_users,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
