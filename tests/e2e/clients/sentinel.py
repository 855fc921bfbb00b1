#!/usr/bin/python3 -B
"""Kills the node that the Sentinels name, under unmodified redis-py, ioredis and node-redis:
sentinel.py RINGFORT NPM_DIR.
"""

import os
import sys

import redis
from redis.sentinel import Sentinel

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Cluster, arguments, check_equal, main, reserve_ports, run_claims, wait_until
from npm_client import converse, prepare

PASSWORD = "secret"
SENTINEL_BASE = reserve_ports()


def sentinel_port(node):
    return SENTINEL_BASE + node.number - 1


def start(node):
    node.start("--sentinel-listen", f"127.0.0.1:{sentinel_port(node)}")


def eventually(call, what):
    """Return the first true result of `call`, which may fail while the nodes disagree."""
    def attempt():
        try:
            return call()
        except redis.RedisError:
            return None
    return wait_until(attempt, what)


def wait_for_master(cluster, master):
    """Wait until all running nodes name `master`."""
    for node in (node for node in cluster if node.is_running()):
        sentinel = Sentinel([("127.0.0.1", sentinel_port(node))], socket_timeout=2)
        eventually(lambda sentinel=sentinel: sentinel.discover_master("mymaster")[1] == master.port,
                   f"{node.name} names {master.name}")


def redis_py_fails_over_when_the_master_is_killed(cluster, _):
    on_client_ports = Sentinel([("127.0.0.1", node.port) for node in cluster], min_other_sentinels=2,
                               sentinel_kwargs={"password": PASSWORD})
    on_sentinel_ports = Sentinel([("127.0.0.1", sentinel_port(node)) for node in cluster])
    clients = [on_client_ports.master_for("mymaster", password=PASSWORD),
               on_sentinel_ports.master_for("mymaster", password=PASSWORD)]
    replica_ports = {cluster[1].port, cluster[2].port}
    eventually(lambda: {port for _, port in on_sentinel_ports.discover_slaves("mymaster")} == replica_ports, "both replicas are named")
    reader = on_sentinel_ports.slave_for("mymaster", password=PASSWORD)
    check_equal(reader.info("server")["tcp_port"] in replica_ports, True, "slave_for uses a replica")
    for client in clients:
        check_equal(client.info("server")["tcp_port"], cluster[0].port, "the first master")
    eventually(lambda: clients[0].set("key", "kept"), "SET")
    cluster[0].kill()
    for client in clients:
        check_equal(eventually(lambda client=client: client.get("key"), "GET"), b"kept", "the value")
        check_equal(client.info("server")["tcp_port"], cluster[1].port, "the next master")
    start(cluster[0])
    wait_for_master(cluster, cluster[0])


def npm_clients_fail_over(cluster, directory):
    def obey(_, words):
        verb, number = words.split()
        node = cluster[int(number) - 1]
        if verb == "start":
            start(node)
        else:
            getattr(node, verb)()
        if verb in ("start", "resume"):
            wait_for_master(cluster, node)

    ports = [",".join(str(port(node)) for node in cluster) for port in (lambda node: node.port, sentinel_port)]
    converse(cluster, prepare(directory, "sentinel_client.mjs") + ports, directory, obey)


def body():
    given = arguments("directory")
    with Cluster(given.ringfort) as cluster:
        with cluster[0].connect() as connection:
            wait_until(lambda: connection.call("CONFIG", "SET", "requirepass", PASSWORD) == "OK", "CONFIG SET")
        for node in cluster:  # The demo cannot give each node a port of its own.
            node.terminate()
        for node in cluster:
            start(node)
        wait_for_master(cluster, cluster[0])
        run_claims([redis_py_fails_over_when_the_master_is_killed, npm_clients_fail_over], cluster, given.directory)


main(body)
