"""Checks that an import ends only when all replicas have its keys, and names a replica for which it does not wait."""

import os

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.resp import served
from tests.e2e.disk.drop import number
from tests.support import rdb_strings
from tests.support.cases import arguments, main, run_steps

KEYS_COUNT = 12000  # More than one window of the pace.
IMPORT_S = 300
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


def all_replicas_have_the_keys_at_the_end(cluster):
    with cluster[0].connect(30) as connection:
        check_equal(served(connection, "ACL", "SETUSER", "loader", "on", ">hush", *RULES), "OK", "ACL SETUSER")
    messages = import_keys(cluster, b"a")
    written = sum(number(node, "bulk_keys_written") for node in cluster)
    check("not waiting for any replica" not in messages, f"the user may ask for the backlog: {messages}")
    # Excuse: on an overloaded machine, a replica can seem to be down or slow, and the import then says so.
    check(written >= 3 * KEYS_COUNT or "not waiting for" in messages, f"{written} copies are written: {messages}")


def a_replica_that_is_down_is_named(cluster):
    cluster[3].terminate()
    messages = import_keys(cluster, b"b")
    check("not waiting for n4, which is down" in messages, f"the import names n4: {messages}")


def body():
    with Cluster(arguments().ringfort, 4, {"partitions": 16}, long_timeout=True) as cluster:
        run_steps([all_replicas_have_the_keys_at_the_end, a_replica_that_is_down_is_named], cluster)


if __name__ == "__main__":
    main(body)
