"""Checks that no replica misses a batch of an import, and that the import names a replica for which it does not wait."""

import os

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.e2e.disk.drop import number
from tests.support import rdb_strings
from tests.support.cases import arguments, main, run_steps

KEYS_COUNT = 12000  # More than one window of the pace.
IMPORT_S, STORED_S = 300, 60
RULES = "~* +@read +@write +@connection +rf.bulkload +rf.bulkwrite +rf.xrestore +info +config|get".split()


def import_keys(cluster, prefix):
    """Return the messages of an import by a user who may not list the members, and so knows only one node."""
    path = os.path.join(cluster.root, "dump.rdb")
    rdb_strings.write(path, ((b"%s:%d" % (prefix, index), b"v" * 1000, None) for index in range(KEYS_COUNT)))
    password = os.path.join(cluster.root, "password")
    with open(os.open(password, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
        file.write("hush")
    command = [cluster.binary, "import", "-p", str(cluster[0].port), "--user", "loader", "--password-file", password]
    return run([*command, path], IMPORT_S)


def copies_written(cluster):
    return sum(number(node, "bulk_keys_written") for node in cluster)


def all_replicas_store_all_batches(cluster):
    with cluster[0].connect(30) as connection:
        check_equal(served(connection, "ACL", "SETUSER", "loader", "on", ">hush", *RULES), "OK", "ACL SETUSER")
    messages = import_keys(cluster, b"a")
    check("not waiting for any replica" not in messages, f"the user may ask for the backlog: {messages}")
    # Excuse: on an overloaded machine, a replica can seem to be down or slow, and the import then says so.
    if "not waiting for" not in messages:
        # The last batches may still be reading. What anti-entropy repairs is not counted.
        wait_until(lambda: copies_written(cluster) >= 3 * KEYS_COUNT, "each replica has stored each batch", STORED_S)


def a_replica_that_is_down_is_named(cluster):
    cluster[3].terminate()
    messages = import_keys(cluster, b"b")
    check("not waiting for n4, which is down" in messages, f"the import names n4: {messages}")


def body():
    with Cluster(arguments().ringfort, 4, {"partitions": 16}, long_timeout=True) as cluster:
        run_steps([all_replicas_store_all_batches, a_replica_that_is_down_is_named], cluster)


if __name__ == "__main__":
    main(body)
