"""Tests that a rebuild restores no replaced or deleted sibling, although each source has missed one of the two writes.

The first source catches up in the middle of its copy, and the second still holds the old values when it is asked.
"""

import os
import shutil

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error, fields
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = [f"cart:{i}".ljust(150, ".") for i in range(600)]  # The names do not fit in the log.
DELETED = set(KEYS[::3])
VALUE_BYTES = 1200
OPTIONS = {"partitions": 1, "log-max-bytes": 0, "transfer-chunk-keys": 20}


def figure(node, name):
    with node.connect(30) as connection:
        return int({**connection.info("ringfort"), **connection.info("repair")}[name])


def call_for_each_key(node, command):
    """Return the reply for each key. Commands that the node has refused are sent again."""
    replies = {}

    def all_are_served():
        keys = [key for key in KEYS if key not in replies]
        replies.update(
            (key, reply)
            for key, reply in zip(keys, connection.pipeline([command(key) for key in keys]))
            if not isinstance(reply, Error) or reply.word() not in ("TRYAGAIN", "LOADING")
        )
        return len(replies) == len(KEYS)

    with node.connect(30) as connection:
        wait_until(all_are_served, f"{node.name} serves all keys")
    return replies


def two_replicas_miss_one_write_each(cluster):
    first, second, third = cluster.nodes
    first.kill()
    call_for_each_key(third, lambda key: ("RF.SET", key, "old".ljust(VALUE_BYTES, ".")))
    read = call_for_each_key(third, lambda key: ("RF.GET", key))
    wait_until(lambda: figure(third, "log_truncated") > 0, "the log has given up entries")
    second.kill()
    # At this rate, the copy to the rebuilt node outlasts the return of the second.
    first.start("--transfer-bytes-per-second", "64kb")
    first.wait_serving()
    replies = call_for_each_key(
        third,
        lambda key: (
            *(("RF.DEL", key) if key in DELETED else ("RF.SET", key, "new".ljust(VALUE_BYTES, "."))),
            "CONTEXT",
            fields(read[key])["context"],
        ),
    )
    check_equal(set(replies.values()), {"OK", 1}, "the replies to the second writes")


def the_rebuilt_replica_has_only_the_new_values(cluster):
    first, second, third = cluster.nodes
    third.kill()
    shutil.rmtree(os.path.join(third.directory, "store"))
    third.start()
    wait_until(lambda: figure(first, "transfer_batches_sent") > 0, "the first source sends")
    second.start()
    wait_until(
        lambda: all(node.is_serving() for node in cluster) and figure(third, "transfers_completed") > 0,
        "the rebuild ends",
    )
    first.kill()
    for key, reply in call_for_each_key(third, lambda key: ("RF.GET", key)).items():
        values = [fields(sibling)["value"][:3] for sibling in fields(reply)["siblings"]]
        check_equal(values, [] if key in DELETED else [b"new"], f"the siblings of {key}")


def run_all():
    with Cluster(arguments().ringfort, 3, OPTIONS, long_timeout=True) as cluster:
        cluster.wait_all_live()
        return run_steps([two_replicas_miss_one_write_each, the_rebuilt_replica_has_only_the_new_values], cluster)


if __name__ == "__main__":
    main(run_all)
