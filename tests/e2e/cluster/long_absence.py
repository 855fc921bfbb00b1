"""Tests that a node catches up from the dot logs that its peers have kept on disk.

The peers are killed while the node is down, so nothing of their logs survives in memory.
"""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

STORED = [f"stored:{i}" for i in range(2000)]
MISSED = [f"missed:{i}" for i in range(3000)]
DELETED = STORED[::10]
# The logs may take 64 KB of memory.
OPTIONS = {"partitions": 4, "log-max-bytes": "1mb", "anti-entropy-interval-ms": 100}


def figure(node, name):
    with node.connect(30) as connection:
        return int({**connection.info("ringfort"), **connection.info("repair")}[name])


def send(node, commands, reply):
    with node.connect(30) as connection:
        for i in range(0, len(commands), 500):
            check_equal(set(connection.pipeline(commands[i : i + 500])), {reply}, f"replies of {node.name}")


def missed_writes_move_to_the_disk(cluster):
    send(cluster[0], [("SET", key, "old") for key in STORED], "OK")
    wait_until(
        lambda: all(figure(node, "log_entries") + figure(node, "log_archive_entries") == 0 for node in cluster),
        "all replicas have all writes",
    )
    cluster[2].kill()
    with cluster[0].connect(30) as connection:
        wait_until(lambda: connection.call("SET", MISSED[0], "new") == "OK", "writes continue")
    send(cluster[0], [("SET", key, "new") for key in MISSED], "OK")
    send(cluster[1], [("DEL", key) for key in DELETED], 1)
    for node in cluster.nodes[:2]:
        wait_until(lambda node=node: figure(node, "log_entries") == 0, f"{node.name} has no log in memory")
        node.kill()
        node.start()
        node.wait_serving()
        check(figure(node, "log_archive_entries") >= len(MISSED) + len(DELETED), f"{node.name} has kept its log")


def the_node_fetches_only_what_it_missed(cluster):
    cluster[2].start()
    cluster[2].wait_serving()
    wait_until(lambda: all(figure(node, "log_archive_bytes") == 0 for node in cluster), "the logs are deleted")
    check_equal(figure(cluster[2], "transfers_started"), 0, "partition transfers")
    check(sum(figure(node, "log_archive_bytes_read") for node in cluster) > 0, "a log was read from the disk")
    with cluster[2].connect(30) as connection:
        for key in MISSED[::50]:
            replicas = connection.explain(key)
            check(replicas["n3"] and replicas["n3"] == replicas["n1"], f"n3 holds {key}: {replicas}")
        for key in DELETED[::10]:
            wait_until(
                lambda key=key: all(versions == [] for versions in connection.explain(key).values()),
                f"no replica holds {key}",
            )


def run_all():
    with Cluster(arguments().ringfort, 3, OPTIONS, long_timeout=True) as cluster:
        cluster.wait_all_live()
        return run_steps([missed_writes_move_to_the_disk, the_node_fetches_only_what_it_missed], cluster)


if __name__ == "__main__":
    main(run_all)
