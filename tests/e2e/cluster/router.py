"""Tests routers (weight 0), and users across kill -9."""

import json
import os
import re
import urllib.request

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.node import remove_data
from chaos.support.processes import run
from chaos.support.resp import Error, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

OPTIONS = {"partitions": 16, "request-timeout-ms": 20000}


def call(node, *command):
    """Repeat a command that is safe to repeat until no fault affects it."""

    def attempt():
        try:
            with node.connect(60) as client:
                reply = client.call(*command)
        except ConnectionRefusedError:
            return None
        return None if isinstance(reply, Error) and reply.word() in ("TRYAGAIN", "UNCERTAIN", "LOADING") else [reply]

    return wait_until(attempt, f"{node.name} answers {command}")[0]


def a_router_joins_with_the_users_and_serves_every_kind_of_command(cluster):
    check_equal(
        call(cluster[1], "ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all", "-del"), "OK", "SETUSER"
    )
    cluster.add_router()
    large, pairs = bytes(600 * 1024), [text for i in range(400) for text in (f"k{i}", i)]
    with cluster[3].connect(60) as client, cluster[0].connect(60) as other:
        for command, reply in (
            (("AUTH", "app", "secret"), "OK"),
            (("SET", "large", large), "OK"),
            (("GET", "large"), large),
            (("MSET", *pairs), "OK"),
            (("HSET", "hash", "field", large), 1),
            (("INCR", "n"), 1),
            (("WATCH", "n"), "OK"),
            (("MULTI",), "OK"),
            (("INCR", "n"), "QUEUED"),
            (("HGET", "hash", "field"), "QUEUED"),
            (("EXEC",), [2, large]),
            (("EVAL", "return redis.call('incr', 'n')", 0), 3),
            (("DBSIZE",), 403),
            (("ACL", "SETUSER", "old", "on", ">secret"), "OK"),
        ):
            check_equal(client.call(*command), reply, f"{command[0]} through a router")
        check(
            "no permissions to run" in client.call("EVAL", "return redis.call('del', 'n')", 0), "a script obeys the ACL"
        )
        keys, cursor = set(), None
        while cursor != b"0":
            cursor, page = client.call("SCAN", cursor or 0, "COUNT", 200)
            keys.update(page)
        check_equal(len(keys), 403, "keys found by SCAN")
        client.send(encode("BLPOP", "queue", 0))
        wait_until(lambda: b"blocked_clients:1" in call(cluster[3], "INFO", "clients"), "the client blocks")
        other.call("RPUSH", "queue", "job")
        check_equal(client.read(), [b"queue", b"job"], "BLPOP")
        client.call("SUBSCRIBE", "news")
        other.call("PUBLISH", "news", "hello")
        check_equal(client.read(), [b"message", b"news", b"hello"], "the message")
        check_equal(call(cluster[1], "ACL", "DELUSER", "app"), 1, "DELUSER")
        check_equal(client.file.read(), b"", "the connection of a deleted user is closed")
    shares = {
        member["name"]: member["partitions"] for member in json.loads(call(cluster[0], "RF.RING", "JSON"))["members"]
    }
    check_equal(shares, {"n1": 16, "n2": 16, "n3": 16, "n4": 0}, "partitions")


def backup_age(node):
    with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(
        f"http://127.0.0.1:{node.port + 2000}/metrics"
    ) as page:
        return re.findall(r"^ringfort_backup_age_seconds (.*)", page.read().decode(), re.MULTILINE)


def a_backup_dials_no_router_and_its_time_reaches_every_node(cluster):
    def connections():
        return int(re.search(rb"total_connections_received:(\d+)", router.call("INFO", "stats"))[1])

    check_equal(backup_age(cluster[0]), [], "the age before any backup")
    with cluster[3].connect(60) as router:
        before = connections()
        run([cluster.binary, "backup", "-p", str(cluster[0].port), os.path.join(cluster.root, "backup")], 120)
        check_equal(connections(), before, "the connections to the router")
        wait_until(lambda: json.loads(router.call("RF.STATUS", "JSON"))["last_backup_ms"], "the router learns the time")
        backup_s = json.loads(router.call("RF.STATUS", "JSON"))["last_backup_ms"] // 1000
        check_equal(router.call("LASTSAVE"), backup_s, "LASTSAVE")
    check_equal(len(backup_age(cluster[0])), 1, "samples of the age")


def dead_routers_block_nothing(cluster):
    cluster.add_router()
    for node in cluster.nodes[2:]:  # Three of five members.
        node.kill()
    call(cluster[0], "ACL", "DELUSER", "old")
    check_equal(call(cluster[0], "SET", "k", "v"), "OK", "SET")
    run([cluster.binary, "remove", "-p", str(cluster[0].port), "n5"])
    cluster[2].start()
    check(call(cluster[2], "AUTH", "old", "secret").startswith("WRONGPASS"), "a restarted node knows the revocation")
    run([cluster.binary, "status", "-p", str(cluster[2].port), "--wait"])


def a_router_returns_with_an_empty_directory(cluster):
    remove_data(cluster[3].directory)
    cluster[3].launch(cluster[3].command)
    cluster[3].wait_serving()
    check_equal(call(cluster[3], "GET", "k"), b"v", "GET")
    check_equal(call(cluster[3], "ACL", "USERS"), [b"default"], "the users")


def body():
    with Cluster(arguments().ringfort, 3, OPTIONS) as cluster:
        run_steps(
            [
                a_router_joins_with_the_users_and_serves_every_kind_of_command,
                a_backup_dials_no_router_and_its_time_reaches_every_node,
                dead_routers_block_nothing,
                a_router_returns_with_an_empty_directory,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
