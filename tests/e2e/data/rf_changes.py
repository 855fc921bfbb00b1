"""Tests RF.CHANGES, and the commands with which a backup holds and reads the dot log."""

import binascii
import collections
import socket

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

PARTITIONS = 8
OPTIONS = {"partitions": PARTITIONS, "anti-entropy-interval-ms": 50}
KEYS = [b"key:%d" % i for i in range(3000)]


class Consumer:
    """Keeps a copy of all keys, as {(database, key): value}, with the type in place of a missing value."""

    def __init__(self, name):
        self.name, self.copy, self.entries = name, {}, []

    def apply(self, entry):
        self.entries.append(entry)
        if entry[0] == b"set":
            self.copy[entry[1], entry[2]] = entry[3].decode() if entry[5] is None else entry[5]
        elif entry[0] == b"del":
            self.copy.pop((entry[1], entry[2]), None)
        elif entry[0] == b"reset":
            self.copy = {
                (database, key): value
                for (database, key), value in self.copy.items()
                if entry[1] not in (-1, database) or not entry[2] <= binascii.crc_hqx(key, 0) % 16384 <= entry[3]
            }

    def drain(self, node, *options):
        """Read until the stream is caught up, and return the number of entries of each kind."""
        self.entries = []
        with node.connect(30) as connection:
            while True:
                token, pending, entries = served(connection, "RF.CHANGES", "READ", self.name, *options)
                for entry in entries:
                    self.apply(entry)
                check_equal(served(connection, "RF.CHANGES", "ACK", self.name, token), "OK", "ACK")
                if pending == 0:
                    return collections.Counter(
                        entry[4 if entry[0] == b"reset" else 0].decode() for entry in self.entries
                    )


def call(node, *command):
    with node.connect(30) as connection:
        return connection.call(*command)


def send(node, commands):
    with node.connect(30) as connection:
        for i in range(0, len(commands), 500):
            errors = [reply for reply in connection.pipeline(commands[i : i + 500]) if isinstance(reply, Error)]
            check_equal(errors, [], "errors")


def figure(node, name):
    with node.connect(30) as connection:
        return int(connection.info("ringfort")[name])


def wait_archived(nodes):
    wait_until(lambda: all(figure(node, "log_entries") == 0 for node in nodes), "no log is in memory")


def a_new_consumer_gets_every_key(cluster, consumer):
    send(
        cluster[0],
        [("SET", key, "1") for key in KEYS]
        + [
            ("HSET", "hash", "f", "v"),
            ("SET", "large", "x" * 100000),
            ("SET", "gone", "1"),
            ("DEL", "gone"),
            ("SELECT", 5),
            ("SET", "other", "", "PXAT", 4000000000000),
        ],
    )
    check_equal(call(cluster[1], "RF.CHANGES", "READ", "c").word(), "NOCONSUMER", "READ before CREATE")
    check_equal(call(cluster[0], "RF.CHANGES", "CREATE", "c"), "OK", "CREATE")
    check_equal(call(cluster[1], "RF.CHANGES", "CREATE", "c").word(), "BUSYCONSUMER", "a second CREATE")
    check_equal(
        consumer.drain(cluster[2], "COUNT", 100),
        {"new": PARTITIONS, "functions": 1, "set": len(KEYS) + 3, "complete": PARTITIONS},
        "entries",
    )
    check_equal(
        consumer.copy,
        {(0, key): b"1" for key in KEYS} | {(0, b"hash"): "hash", (0, b"large"): "string", (5, b"other"): b""},
        "the copy",
    )
    check([b"set", 5, b"other", b"string", 4000000000000, b""] in consumer.entries, "the expiry time is sent")


def changes_are_repeated_until_they_are_acknowledged(cluster, consumer):
    send(cluster[0], [("INCR", KEYS[0])] * 50)
    first, second = (call(node, "RF.CHANGES", "READ", "c") for node in cluster.nodes[:2])
    check_equal([first[2], second[2]], [[[b"set", 0, KEYS[0], b"string", -1, b"51"]]] * 2, "two reads")
    check("token" in call(cluster[0], "RF.CHANGES", "ACK", "other", first[0]), "the token of another consumer")
    send(
        cluster[1],
        [("DEL", KEYS[1]), ("FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)")],
    )
    check_equal(consumer.drain(cluster[1]), {"set": 1, "del": 1, "functions": 1}, "entries")
    check_equal(call(cluster[2], "RF.CHANGES", "ACK", "c", first[0]), "OK", "an outdated token")
    check_equal(consumer.drain(cluster[2]), {}, "entries after it")


def a_blocked_read_returns_the_next_change(cluster, consumer):
    check_equal(call(cluster[0], "RF.CHANGES", "READ", "c", "BLOCK", 20), [b"", 0, []], "a timeout")
    with cluster[0].connect(30) as connection:
        connection.send(b"RF.CHANGES READ c BLOCK 0\r\n")
        call(cluster[1], "SET", KEYS[1], "2")
        check_equal(connection.read()[2], [[b"set", 0, KEYS[1], b"string", -1, b"2"]], "entries")
    consumer.drain(cluster[0])
    with cluster[0].connect(30) as connection:
        connection.send(b"RF.CHANGES READ c BLOCK 0\r\n")
        connection.socket.shutdown(socket.SHUT_WR)
        check_equal(connection.read(), [b"", 0, []], "the wait of a client that has left ends")


def the_log_is_held_across_the_death_of_all_nodes(cluster, consumer):
    for value in ("2", "3"):
        send(cluster[0], [("SET", key, value) for key in KEYS])
        wait_archived(cluster)
    ((name, kind, lag, whole, _),) = call(cluster[1], "RF.CHANGES", "LIST")
    check_equal((name, kind, lag, whole), (b"c", b"consumer", 2 * len(KEYS), 0), "LIST")
    for node in cluster:
        node.kill()
    for node in cluster:
        node.start()
    cluster.wait_all_live()
    check_equal([figure(node, "log_holds") for node in cluster], [PARTITIONS] * 3, "holds")
    cluster[0].kill()
    check_equal(set(consumer.drain(cluster[1], "COUNT", 300)), {"set"}, "kinds of entries")
    check_equal({consumer.copy[0, key] for key in KEYS}, {b"3"}, "values")
    cluster[0].start()
    cluster.wait_all_live()
    wait_until(lambda: all(figure(node, "log_archive_entries") < 100 for node in cluster), "the archives are deleted")


def a_flush_resets_only_its_database(cluster, consumer):
    send(cluster[0], [("SELECT", 5), ("FLUSHDB",), ("SET", "after", "1")])
    check_equal(consumer.drain(cluster[1])["set"] in (1, 2), True, "only the new key is sent")
    check_equal({key for key in consumer.copy if key[0] == 5}, {(5, b"after")}, "database 5")
    check_equal({entry[1] for entry in consumer.entries}, {5}, "the databases of the entries")


def a_consumer_whose_log_is_gone_gets_partitions_whole(cluster, consumer):
    check_equal({call(node, "CONFIG", "SET", "log-hold-max-age-s", 1) for node in cluster}, {"OK"}, "CONFIG SET")
    send(cluster[0], [("DEL", key) for key in KEYS[10:]])
    wait_until(
        lambda: all(figure(node, "log_entries") + figure(node, "log_archive_entries") == 0 for node in cluster),
        "the holds have ended",
    )
    check_equal({call(node, "CONFIG", "SET", "log-hold-max-age-s", 1000) for node in cluster}, {"OK"}, "CONFIG SET")
    check_equal(consumer.drain(cluster[2])["behind"], PARTITIONS, "resets")
    check_equal({key for key in consumer.copy if key[1] in KEYS}, {(0, key) for key in KEYS[:10]}, "the copy")


def now_skips_the_existing_keys(cluster, _):
    late = Consumer("late")
    check_equal(call(cluster[0], "RF.CHANGES", "CREATE", "late", "NOW"), "OK", "CREATE")
    call(cluster[1], "SET", "late", "1")
    check_equal((late.drain(cluster[2]), late.copy), ({"set": 1}, {(0, b"late"): b"1"}), "entries and the copy")


def a_user_needs_access_to_all_keys(cluster, _):
    with cluster[0].connect() as connection:
        check_equal(connection.call("ACL", "SETUSER", "some", "on", "nopass", "~key:*", "+@all"), "OK", "SETUSER")
        check_equal(connection.call("AUTH", "some", "x"), "OK", "AUTH")
        for command in (("READ", "c"), ("DELETE", "c"), ("ACK", "c", ""), ("CREATE", "d"), ("LIST",)):
            check_equal(connection.call("RF.CHANGES", *command).word(), "NOPERM", command[0])


def another_user_cannot_use_a_consumer(cluster, _):
    with cluster[0].connect() as connection:
        rules = "on nopass ~* +@read +select +rf.changes +rf.status".split()  # As in the manual.
        check_equal(connection.call("ACL", "SETUSER", "reader", *rules), "OK", "SETUSER")
        check_equal(connection.call("AUTH", "reader", "x"), "OK", "AUTH")
        for command in (("READ", "c"), ("DELETE", "c"), ("ACK", "c", ""), ("CREATE", "c")):
            check("another user" in connection.call("RF.CHANGES", *command), command[0])
        check_equal(connection.call("RF.CHANGES", "LIST"), [], "LIST")


def a_backup_holds_and_lists_the_log(cluster, _):
    check_equal([call(cluster[0], "RF.CHANGES", "DELETE", name) for name in ("c", "late", "c")], [1, 1, 0], "DELETE")
    check_equal(call(cluster[0], "RF.SNAPSHOT", "HOLD", "b"), "OK", "HOLD")
    call(cluster[0], "SET", "{b}held", "1")
    wait_archived(cluster)
    check_equal([row[:2] for row in call(cluster[1], "RF.CHANGES", "LIST")], [[b"b", b"backup"]], "LIST")
    position, listed = 0, b""
    while position >= 0:
        position, entries = call(cluster[2], "RF.SNAPSHOT", "LOG", 3300 * PARTITIONS // 16384, b"\0", position)
        listed += entries
    check(b"{b}held" in listed, "the log has the write")
    check("malformed" in call(cluster[0], "RF.SNAPSHOT", "HOLD", "b", 0, "x"), "an invalid dot set")
    check_equal(call(cluster[0], "RF.SNAPSHOT", "HOLD", "b", 0, b"\0"), "OK", "HOLD with a cursor")
    check_equal(call(cluster[1], "RF.SNAPSHOT", "RELEASE", "b"), "OK", "RELEASE")
    wait_until(
        lambda: all(figure(node, "log_holds") + figure(node, "log_archive_bytes") == 0 for node in cluster),
        "nothing holds the log",
    )


def a_change_that_writes_no_page_is_reported(cluster, _):
    """Most of these pushes only extend a patch in the head, and the others write its page.

    This step is the last, because the page collector later adds entries to the log, which other steps count."""
    consumer = Consumer("pages")
    call(cluster[0], "RPUSH", "queue", *[b"x" * 100] * 100)
    check_equal(call(cluster[0], "RF.CHANGES", "CREATE", consumer.name), "OK", "CREATE")
    consumer.drain(cluster[0])
    for number in range(8):
        call(cluster[number % 3], "RPUSH", "queue", b"%100d" % number)
        check_equal(consumer.drain(cluster[1]), {"set": 1}, "entries")
        check_equal(consumer.entries[0][:4], [b"set", 0, b"queue", b"list"], "the entry")
    call(cluster[0], "DEL", "queue")
    check_equal(consumer.drain(cluster[2]), {"del": 1}, "entries after the delete")


def run_all():
    with Cluster(arguments().ringfort, 3, OPTIONS, long_timeout=True) as cluster:
        cluster.wait_all_live()
        return run_steps(
            [
                a_new_consumer_gets_every_key,
                changes_are_repeated_until_they_are_acknowledged,
                a_blocked_read_returns_the_next_change,
                the_log_is_held_across_the_death_of_all_nodes,
                a_flush_resets_only_its_database,
                a_consumer_whose_log_is_gone_gets_partitions_whole,
                now_skips_the_existing_keys,
                a_user_needs_access_to_all_keys,
                another_user_cannot_use_a_consumer,
                a_backup_holds_and_lists_the_log,
                a_change_that_writes_no_page_is_reported,
            ],
            cluster,
            Consumer("c"),
        )


if __name__ == "__main__":
    main(run_all)
