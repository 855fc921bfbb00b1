"""Checks that small partitions leave a node without a flush, and can return by a fill, also after kill -9."""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.e2e.disk.drop import number, table_files
from tests.support.cases import arguments, main, run_steps

MOVED_S = 120
PARTITIONS = 8
MOVED = 2  # Each old node gives so many partitions to the fourth.
KEYS = [f"key:{index}" for index in range(200)]
WRITE_BUFFER, VOTED_SIZE = 16 << 20, 1000
OPTIONS = {"partitions": PARTITIONS, "write-buffer-bytes": WRITE_BUFFER}


def write_all(cluster, prefix):
    with cluster[0].connect(30) as connection:
        for key in KEYS:
            check_equal(served(connection, "SET", key, prefix + key), "OK", "SET")


def commit_many_votes(cluster):
    """The votes pass the meta family, and are deleted. They add up to a sixth of a write buffer."""
    words = [word for key in KEYS for word in (key, "v" * VOTED_SIZE)]
    with cluster[0].connect(30) as connection:
        for _ in range(WRITE_BUFFER // 6 // (len(KEYS) * VOTED_SIZE)):
            check_equal(served(connection, "MSET", *words), "OK", "MSET")


def wait_settled(nodes, partitions):
    def has_settled(node):
        figures = [number(node, name) for name in ("partitions", "partitions_moving", "vnodes_in_cleanup")]
        return figures == [partitions, 0, 0]

    wait_until(lambda: all(map(has_settled, nodes)), "the move and its drops have ended", MOVED_S)


def a_small_join_writes_no_table_file(cluster):
    before = [set(table_files(node)) for node in cluster]
    commit_many_votes(cluster)
    write_all(cluster, "old")
    cluster.add_node()
    wait_settled(cluster.nodes, PARTITIONS - MOVED)
    for node, files in zip(cluster, before):
        check(number(node, "cleanup_keys_deleted") > 0, f"{node.name} has dropped keys")
        check_equal(set(table_files(node)) - files, set(), f"the new table files of {node.name}")


def the_partitions_return_by_fills(cluster):
    *old, leaver = cluster.nodes
    write_all(cluster, "new")
    old[1].kill()
    old[1].start()
    old[1].wait_serving()
    for node in old:
        with node.connect(30) as connection:
            check_equal(served(connection, "CONFIG", "SET", "transfer-fill-min-bytes", 1), "OK", "CONFIG SET")
    leaver.should_run = False
    run([cluster.binary, "leave", "-p", str(old[0].port), leaver.name], MOVED_S)
    wait_settled(old, PARTITIONS)
    for node in old:
        check(number(node, "fills_completed") > 0, f"{node.name} has been filled")
        with node.connect(30) as connection:
            for key in KEYS:
                check_equal(served(connection, "RF.WITH", "R", 3, "GET", key), f"new{key}".encode(), key)
        run([cluster.binary, "repair", "-p", str(node.port)], MOVED_S)  # It fails unless all replicas are equal.


def body():
    with Cluster(arguments().ringfort, 3, OPTIONS, long_timeout=True) as cluster:
        run_steps([a_small_join_writes_no_table_file, the_partitions_return_by_fills], cluster)


if __name__ == "__main__":
    main(body)
