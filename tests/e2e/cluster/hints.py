"""Tests sloppy quorums and hinted handoff with two of a key's three replicas down.

A strict write fails, while a sloppy write succeeds and reports how many fallbacks it used. Hints
survive kill -9. When the replicas return, all hints, including deletes, are delivered and removed.
A fallback that has exhausted its hint budget rejects the write and does not count towards the
quorum.
"""

import os
import shutil

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

KEYS = 40
SLOPPY = ("RF.WITH", "CONSISTENCY", "quorum", "SLOPPY", "yes", "TIMEOUT", "1500")
QUORUM_DATABASE = 3  # Only there can a DEL be sloppy.
STRICT = ("RF.WITH", "CONSISTENCY", "quorum", "TIMEOUT", "2000")


def hints(node):
    """Return the hint counters from INFO as numbers."""
    with node.connect() as connection:
        return {name: int(value) for name, value in connection.info("hints").items()}


def check_conserved(node):
    """Check that every received hint is pending, delivered, merged into a later one, or corrupt."""
    output = hints(node)
    came = output["hints_recovered"] + output["hints_stored"]
    went = output["hints_delivered"] + output["hints_merged"] + output["hints_corrupt"]
    check_equal(went + output["hints_pending"], came, f"hints of {node.name} that are accounted for: {output}")


def pending(nodes):
    return sum(hints(node)["hints_pending"] for node in nodes)


def wait_drained(nodes):
    wait_until(lambda: pending(nodes) == 0, lambda: f"hints are delivered, pending {pending(nodes)}")
    for node in nodes:
        check_conserved(node)


def keys_of(connection, replicas, some, prefix):
    """Return keys whose replicas are exactly these nodes."""
    found, number = [], 0
    while len(found) < some:
        key = f"{prefix}:{number:06d}"
        number += 1
        if set(connection.explain(key)) == set(replicas):
            found.append(key)
    return found


def take_down(nodes, of):
    for node in nodes:
        node.kill()
    left = [node for node in of if node not in nodes]
    for node in left:
        wait_until(lambda node=node: node.live_count() == len(left), f"{node.name} sees which nodes are down")
    return left


def bring_back(cluster, nodes):
    for node in nodes:
        node.start()
    for node in nodes:
        node.wait_serving()
    cluster.wait_all_live()


def write_sloppily(cluster, new, old):
    """Write with a sloppy quorum while n4 and n5 are down."""
    with cluster[0].connect() as connection:
        for key in new:
            refused = connection.call(*STRICT, "SET", key, "strict")
            check(isinstance(refused, Error) and refused.word() == "TRYAGAIN", f"strict SET: {refused}")
            check_equal(
                connection.call(*SLOPPY, "SET", key, "first"),
                "OK 2 of 2 durable, 1 on fallbacks",
                f"sloppy SET of {key}",
            )
            check_equal(connection.call("RF.FALLBACKS"), 1, "fallbacks of the last write")
            check_equal(connection.call("WAIT", "1", "0"), 0, "other replicas that hold it")
            check_equal(
                connection.call(*SLOPPY, "SET", key, key),
                "OK 2 of 2 durable, 1 on fallbacks",
                f"sloppy SET of {key}, again",
            )
        refused = connection.call(*SLOPPY, "DEL", new[0])
        check(isinstance(refused, Error) and refused.word() == "TRYAGAIN", f"DEL as a transaction: {refused}")
        connection.call("SELECT", QUORUM_DATABASE)
        for key in old:
            check_equal(connection.call(*SLOPPY, "DEL", key), 1, f"sloppy DEL of {key}")
            check_equal(connection.call("RF.FALLBACKS"), 1, "fallbacks of the last delete")
        connection.call("SELECT", 0)
        check_equal(
            connection.call("RF.CONSISTENCY", "SET", "SLOPPY", "yes"),
            "ERR SLOPPY yes needs CONSISTENCY quorum: the next read may miss a write that fallback nodes acknowledged",
            "SLOPPY in a linearizable database",
        )
        check_equal(connection.call("RF.CONSISTENCY", "SET", "sloppy"), "OK", "sloppy by connection")
        check_equal(connection.call("SET", new[0], new[0]), "OK", "plain SET stays +OK")
        check_equal(connection.call("RF.FALLBACKS"), 1, "fallbacks of a plain SET")


def check_values(node, new, old):
    with node.connect() as connection:
        for key in new:
            wait_until(lambda key=key: connection.call("GET", key) == key.encode(), f"{key} through {node.name}")
        connection.call("SELECT", QUORUM_DATABASE)
        for key in old:
            wait_until(lambda key=key: connection.call("GET", key) is None, f"deleted {key} through {node.name}")


def fallbacks_store_and_deliver_hints(cluster):
    with cluster[0].connect() as connection:
        ours = keys_of(connection, ("n1", "n4", "n5"), KEYS, "key")
        new, old = ours[: KEYS // 2], ours[KEYS // 2 :]
        connection.call("SELECT", QUORUM_DATABASE)
        for key in old:
            check_equal(connection.call("SET", key, "old"), "OK", f"SET of {key}")
    down = [cluster[3], cluster[4]]
    up = take_down(down, cluster)
    write_sloppily(cluster, new, old)
    check(pending(up) >= 2 * KEYS, f"a hint per key and replica that is down, not {pending(up)}")
    check(sum(hints(node)["hints_merged"] for node in up) > 0, "later hints took over earlier ones")
    check(hints(cluster[0])["sloppy_writes"] >= 3 * KEYS // 2, "n1 counts its sloppy writes")
    for holder in up[1:]:
        before = hints(holder)["hints_pending"]
        check(before > 0, f"{holder.name} keeps hints")
        holder.kill()
        holder.start()
        holder.wait_serving()
        after = hints(holder)
        check_equal(after["hints_pending"], before, f"hints of {holder.name} after kill -9")
        check_equal(after["hints_recovered"], before, f"hints that {holder.name} found again")
    bring_back(cluster, down)
    wait_drained(cluster)
    count("hints_delivered", sum(hints(node)["hints_delivered"] for node in cluster))
    take_down([cluster[0]], cluster)
    for node in down:
        check_values(node, new, old)
    bring_back(cluster, [cluster[0]])


def a_full_fallback_refuses(cluster):
    """With four nodes, a key has exactly one fallback."""
    holder, replicas = cluster[3], ("n1", "n2", "n3")
    down = [cluster[1], cluster[2]]
    with cluster[0].connect() as connection:
        keys = keys_of(connection, replicas, 12, "budget")
    take_down(down, cluster)
    with cluster[0].connect() as connection:
        check_equal(
            connection.call(*SLOPPY, "SET", keys[0], "x" * 2000), "OK 2 of 2 durable, 1 on fallbacks", "the first hint"
        )
    size = hints(holder)["hints_pending_bytes"]
    check(size > 2000, f"a hint of {size} bytes")
    bring_back(cluster, down)
    wait_drained(cluster)
    left = keys[1:]
    for limit, fit in ((2 * size - 1, 1), (2 * size, 2), (2 * size + 1, 2)):
        take_down(down, cluster)
        holder.kill()
        holder.start("--hint-bytes-max", str(limit))
        holder.wait_serving()
        wait_until(lambda: cluster[0].live_count() == 2, "n1 sees the fallback again")
        for number in range(3):
            key, left = left[0], left[1:]
            with cluster[0].connect() as connection:
                output = connection.call(*SLOPPY, "SET", key, "x" * 2000)
            if number < fit:
                check_equal(output, "OK 2 of 2 durable, 1 on fallbacks", f"hint {number} of {limit} bytes")
            else:
                check(
                    isinstance(output, Error) and "needs 2 of its replicas, 1 acknowledged" in output,
                    f"hint {number} of {limit} bytes: {output}",
                )
        reported = hints(holder)
        check_equal(reported["hints_pending"], fit, f"hints within {limit} bytes")
        check_equal(reported["hints_rejected"], 3 - fit, f"hints refused at {limit} bytes")
        wait_until(lambda: f"\nhints:{fit} pending" in status_of(cluster[0]), "the status shows the hints")
        check_equal("the hints on n4 take over 80%" in status_of(cluster[0]), fit == 2, f"the alert at {limit} bytes")
        wait_until(lambda: "hint storage is full" in read_text(holder.log), "the log reports it")
        bring_back(cluster, down)
        wait_drained(cluster)
    # Anti-entropy delivers the writes whose hints were refused.
    with cluster[2].connect() as connection:
        for key in keys[:10]:
            wait_until(lambda key=key: connection.call("GET", key) == b"x" * 2000, f"{key} at last")


def status_of(node):
    with node.connect() as connection:
        return connection.call("RF.STATUS").decode()


def a_late_hint_revives_no_key(cluster):
    """n1 loses its disk while n4, which has the only other copy of its writes, is down."""
    coordinator, holder, others = cluster[0], cluster[3], [cluster[1], cluster[2]]
    with coordinator.connect() as connection:
        deleted, kept = keys_of(connection, ("n1", "n2", "n3"), 2, "late")
    wait_until(lambda: "\nhints:" not in status_of(coordinator), "the status shows no hints")
    take_down(others, cluster)
    with coordinator.connect() as connection:
        connection.call("SELECT", QUORUM_DATABASE)
        for key in deleted, kept:
            check_equal(connection.call(*SLOPPY, "SET", key, "old"), "OK 2 of 2 durable, 1 on fallbacks", key)
    wait_until(lambda: "\nhints:2 pending: 2 on n4\n" in status_of(coordinator), "the status shows the hints")
    check("hint-bytes-max" not in status_of(coordinator), "two hints raise no alert")
    holder.kill()
    coordinator.kill()
    shutil.rmtree(os.path.join(coordinator.directory, "store"))
    for node in others + [coordinator]:
        node.start()
    for node in others:  # n1 needs n4 to rebuild its other partitions.
        node.wait_serving()
    wait_until(lambda: "are removed: n4 (down)\n" in status_of(others[0]), "the status names the fallback")
    with others[0].connect() as connection:
        connection.call("SELECT", QUORUM_DATABASE)
        wait_until(lambda: connection.call("DEL", deleted) == 0, "the DEL, which finds nothing")
        bring_back(cluster, [holder])
        wait_drained(cluster)
        wait_until(lambda: "\ntombstones:" not in status_of(others[0]), "the wait for hints ends")
        wait_until(lambda: connection.call("GET", kept) == b"old", "the write that only the hint had")
        check_equal(connection.call("GET", deleted), None, "the deleted key")


def a_database_may_be_sloppy(cluster):
    """Database 3 is configured for a sloppy quorum, and the others are linearizable."""
    with cluster[0].connect() as connection:
        check_equal(connection.call("SELECT", "3"), "OK", "SELECT")
        key = keys_of(connection, ("n1", "n2", "n3"), 1, "database")[0]
        down = [cluster[1], cluster[2]]
        take_down(down, cluster)
        check_equal(connection.call("SET", key, "v"), "OK", "SET in a sloppy database")
        check_equal(connection.call("RF.FALLBACKS"), 1, "its fallbacks")
        check_equal(connection.call("RF.CONSISTENCY", "SET", "SLOPPY", "no"), "OK", "strict again")
        refused = connection.call("SET", key, "v")
        check(isinstance(refused, Error) and refused.word() == "TRYAGAIN", f"a strict SET: {refused}")
    bring_back(cluster, down)
    wait_drained(cluster)


def sloppy_quorum_requires_consistency_quorum(binary):
    for options, message in (
        (("--sloppy-quorum", "yes"), "sloppy-quorum yes needs consistency quorum"),
        (("--db.3.sloppy-quorum", "yes"), "db.3.sloppy-quorum yes needs consistency quorum"),
        (("--hint-bytes-max", "1023"), "hint-bytes-max must be a size from 1kb to 1024gb"),
        (("--hint-bytes-per-second", "65535"), "hint-bytes-per-second must be a size from 64kb"),
    ):
        status, output = exit_of([binary, "server", *options])
        check_equal(status, 2, f"exit status; output: {output}")
        check(message in output, f"words: {output}")


def body():
    binary = arguments().ringfort
    run_cases([sloppy_quorum_requires_consistency_quorum], binary)
    with Cluster(binary, nodes=5, options={"partitions": 64, f"db.{QUORUM_DATABASE}.consistency": "quorum"}) as cluster:
        run_cases([fallbacks_store_and_deliver_hints], cluster)
    with Cluster(
        binary, nodes=4, options={"partitions": 64, "db.3.consistency": "quorum", "db.3.sloppy-quorum": "yes"}
    ) as cluster:
        run_cases([a_full_fallback_refuses, a_database_may_be_sloppy, a_late_hint_revives_no_key], cluster)


if __name__ == "__main__":
    main(body)
