"""Checks `ringfort compact`, and that mass deletions free their space without it."""

import contextlib
import glob
import os
import random

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, run
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = 400
# They cannot be compressed, and every tenth goes to a blob file.
VALUES = [random.Random(i).randbytes(7000 if i % 10 else 40000) for i in range(KEYS)]
DELETED = 20  # Too few for an automatic compaction.


def files_of(node):
    """Return the contents of the table files, blob files and write-ahead logs."""
    contents = []
    for path in glob.glob(os.path.join(node.directory, "store", "[0-9]*")):
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:
            contents.append(file.read())
    return b"".join(contents)


def holds(node, index):
    return VALUES[index][5000:5032] in files_of(node)


def state_of(connection, action):
    reply = connection.call("RF.COMPACT", action)
    return dict(zip(reply[::2], reply[1::2]))[b"state"].decode()


def wait_for_keys(cluster, keys):
    for node in cluster:
        with node.connect() as connection:
            wait_until(
                lambda c=connection: f"keys={keys}," in c.info("keyspace").get("db0", ""),
                f"{node.name} has {keys} keys",
            )


def compact_removes_deleted_values(cluster, given):
    compact = [given.ringfort, "compact", "-p", str(cluster[0].port)]
    with cluster[0].connect() as connection:
        connection.pipeline([("SET", f"key:{i}", value) for i, value in enumerate(VALUES)])
        wait_for_keys(cluster, KEYS)
        check("3 of 3 nodes compacted" in run([*compact, "--all"]), "all nodes are compacted")
        connection.pipeline([("DEL", f"key:{i}") for i in range(DELETED)])
    wait_for_keys(cluster, KEYS - DELETED)
    output = run(compact)
    check(float(output.split(" MB freed")[0].split()[-1]) >= 0.1, output)
    for index in 0, 1:
        check_equal([holds(node, index) for node in cluster], [False, True, True], "nodes with a deleted value")
    check(glob.glob(os.path.join(cluster[0].directory, "store", "*.blob")), "a new cluster uses blob files")
    check(holds(cluster[0], DELETED), "the other values remain")


def compact_removes_the_name_of_a_deleted_key(cluster, given):
    """The name stays until all replicas have confirmed the delete, so this may take several runs."""
    node, name = cluster[0], os.urandom(32)
    with node.connect() as connection:
        check_equal(connection.pipeline([("SET", name, "v"), ("DEL", name)]), ["OK", 1], "replies")
    wait_until(
        lambda: run([given.ringfort, "compact", "-p", str(node.port)]) and name[8:24] not in files_of(node),
        "the name has left the disk",
    )
    node.kill()
    node.start()
    cluster.wait_all_live()
    wait_for_keys(cluster, KEYS - DELETED)


def compact_can_be_cancelled_and_does_not_delay_a_stop(cluster, _):
    with cluster[1].connect() as connection:
        check_equal(
            [state_of(connection, action) for action in ("START", "CANCEL", "STATUS", "START")],
            ["running", "cancelled", "cancelled", "running"],
            "states",
        )
        check_equal(connection.call("RF.COMPACT", "NOW"), "ERR syntax error", "an unknown action")
    cluster[1].terminate()
    cluster[1].start()
    cluster[1].wait_serving()
    cluster.wait_all_live()


def compact_is_for_administrators(cluster, given):
    with cluster[0].connect() as connection:
        check_equal(
            connection.call("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@all", "-@admin"), "OK", "SETUSER"
        )
    os.environ["REDISCLI_AUTH"] = "secret"
    status, output = exit_of([given.ringfort, "compact", "-p", str(cluster[0].port), "--user", "app"])
    del os.environ["REDISCLI_AUTH"]
    check(status == 1 and "NOPERM" in output, output)


def flushall_frees_the_space_by_itself(cluster, _):
    with cluster[0].connect() as connection:
        check_equal(connection.call("FLUSHALL"), "OK", "FLUSHALL")
    for node in cluster:
        wait_until(lambda node=node: len(files_of(node)) < KEYS * 1000, f"the files of {node.name} are small")


def body():
    given = arguments()
    with Cluster(given.ringfort, options={"partitions": 16, "flush-undo-s": 0}, long_timeout=True) as cluster:
        run_steps(
            [
                compact_removes_deleted_values,
                compact_removes_the_name_of_a_deleted_key,
                compact_can_be_cancelled_and_does_not_delay_a_stop,
                compact_is_for_administrators,
                flushall_frees_the_space_by_itself,
            ],
            cluster,
            given,
        )


if __name__ == "__main__":
    main(body)
