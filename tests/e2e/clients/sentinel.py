"""Kills the node that the Sentinels name, under unmodified redis-py, ioredis and node-redis:
sentinel.py RINGFORT NPM_DIR.
"""

import redis
from redis.sentinel import Sentinel

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.ports import reserve_ports
from chaos.support.waiting import wait_until
from tests.e2e.clients.npm_client import converse, prepare
from tests.support.cases import arguments, main, run_steps

PASSWORD = "secret"
SENTINEL_BASE = reserve_ports()


def sentinel_port(node):
    return SENTINEL_BASE + node.number - 1


def replica_port(node):
    return sentinel_port(node) + 1000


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


def agreed_master(cluster):
    """Wait until all nodes are ready and name the same master, and return that."""
    sentinels = [Sentinel([("127.0.0.1", sentinel_port(node))], socket_timeout=2) for node in cluster]

    def agreed():
        ports = {sentinel.discover_master("mymaster")[1] for sentinel in sentinels}
        are_ready = all(len(sentinel.discover_slaves("mymaster")) == 2 for sentinel in sentinels)
        return are_ready and len(ports) == 1 and next(node for node in cluster if node.port in ports)

    return eventually(agreed, "all nodes name the same master")


def role_at(port):
    with redis.Redis("127.0.0.1", port, password=PASSWORD) as client:
        return client.info("replication")["role"]


def the_role_belongs_to_the_port(cluster, _):
    """A program asks for replicas, and another on the same machine connects to the nodes directly."""
    agreed_master(cluster)
    check_equal([role_at(node.port) for node in cluster], ["master"] * 3, "the roles on client-listen")
    check_equal([role_at(replica_port(node)) for node in cluster], ["slave"] * 3, "the roles on replica-listen")


def redis_py_fails_over_when_the_master_is_killed(cluster, _):
    on_client_ports = Sentinel(
        [("127.0.0.1", node.port) for node in cluster], min_other_sentinels=2, sentinel_kwargs={"password": PASSWORD}
    )
    on_sentinel_ports = Sentinel([("127.0.0.1", sentinel_port(node)) for node in cluster])
    master = agreed_master(cluster)
    others = [node for node in cluster if node is not master]
    clients = [
        on_client_ports.master_for("mymaster", password=PASSWORD),
        on_sentinel_ports.master_for("mymaster", password=PASSWORD),
    ]
    replica_ports = {replica_port(node) for node in others}
    eventually(
        lambda: {port for _, port in on_sentinel_ports.discover_slaves("mymaster")} == replica_ports,
        "both replicas are named",
    )
    reader = on_sentinel_ports.slave_for("mymaster", password=PASSWORD)
    check_equal(reader.info("replication")["role"], "slave", "slave_for uses a replica")
    for client in clients:
        check_equal(client.info("server")["tcp_port"], master.port, "the first master")
    eventually(lambda: clients[0].set("key", "kept"), "SET")
    master.kill()
    for client in clients:
        check_equal(eventually(lambda client=client: client.get("key"), "GET"), b"kept", "the value")
        check_equal(client.info("server")["tcp_port"], others[0].port, "the next master")
    start(master)
    check_equal(agreed_master(cluster).name, others[0].name, "the master after the first one has returned")


def npm_clients_fail_over(cluster, directory):
    def obey(_, words):
        verb, number = words.split()
        node = cluster[int(number) - 1]
        if verb == "start":
            start(node)
        else:
            getattr(node, verb)()
        if verb in ("start", "resume"):
            agreed_master(cluster)

    ports = [",".join(str(port(node)) for node in cluster) for port in (lambda node: node.port, sentinel_port)]
    converse(cluster, prepare(directory, "sentinel_client.mjs") + ports, directory, obey)


def body():
    given = arguments("directory")
    with Cluster(given.ringfort, has_secret=True) as cluster:
        with cluster[0].connect() as connection:
            wait_until(lambda: connection.call("CONFIG", "SET", "requirepass", PASSWORD) == "OK", "CONFIG SET")
        for node in cluster:  # The demo cannot give each node a port of its own.
            node.terminate()
        for node in cluster:
            start(node)
        run_steps(
            [the_role_belongs_to_the_port, redis_py_fails_over_when_the_master_is_killed, npm_clients_fail_over],
            cluster,
            given.directory,
        )


if __name__ == "__main__":
    main(body)
