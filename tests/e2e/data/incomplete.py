"""Checks that subcommands exit with status 3 if keys may be missing from what they have delivered.

Anti-entropy is too slow to take part, so a replica learns of the writes that it has missed only through read repair.
"""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.e2e.data.follow import RULES, Follower, write
from tests.support.cases import arguments, main, run_cases

OPTIONS = {"partitions": 1, "request-timeout-ms": 8000}
NO_ANTI_ENTROPY = ("--anti-entropy-interval-ms", "60000")


def expect_incomplete(node, words, text):
    status, output = exit_of([node.cluster.binary, words[0], "-p", str(node.port), *words[1:]], 120)
    check(status == 3 and text in output, f"{words}: status {status}: {output}")


def start(node, *options):
    node.start(*options)
    node.wait_serving()


def consumers_report_a_readable_key_that_no_log_has(binary):
    with Cluster(binary, 3, OPTIONS) as source, Cluster(binary, 1, OPTIONS) as target:
        write(
            source[0],
            ("ACL", "SETUSER", "follower", "on", ">secret", *RULES.split()),
            ("RF.CHANGES", "CREATE", "copy", "NOW"),
        )
        source[0].terminate()
        source[1].terminate()
        write(source[2], ("RF.WITH", "W", 1, "CONSISTENCY", "quorum", "SET", "key", "v"))
        start(source[0], *NO_ANTI_ENTROPY)
        write(source[0], ("GET", "key"))
        source[2].kill()
        start(source[1])
        with source[1].connect(60) as connection:
            check_equal(served(connection, "GET", "key"), b"v", "the key")
        with Follower(source, target[0].port) as follower:
            expect_incomplete(source[0], ["changes", "--once", "copy"], "changes may be missing")
            follower.finish(status=3)


def an_undo_reports_a_flush_that_a_write_has_overtaken(binary):
    with Cluster(binary, 3, OPTIONS) as cluster:
        cluster[0].terminate()
        write(cluster[1], ("SET", "key", "flushed"))
        cluster[2].terminate()
        start(cluster[0], *NO_ANTI_ENTROPY)
        write(cluster[1], ("FLUSHDB",))
        start(cluster[2], *NO_ANTI_ENTROPY)
        write(cluster[1], ("RF.WITH", "W", 3, "SET", "key", "later"))
        with cluster[2].connect(60) as connection:
            check_equal(connection.call("CONFIG", "SET", "anti-entropy-interval-ms", 50), "OK", "CONFIG SET")
            wait_until(lambda: connection.info()["ready"] == "1", "the flush has arrived")
        cluster[1].terminate()
        expect_incomplete(cluster[0], ["undo-flush", "--into", "1"], "later writes reached")


def an_undo_reports_a_restore_that_had_not_finished(binary):
    with Cluster(binary, 1, OPTIONS) as cluster:
        write(cluster[0], ("MSET", "key", 1, "ringfort:restore-in-progress", 1), ("FLUSHALL",))
        expect_incomplete(cluster[0], ["undo-flush"], "had not finished")


def body():
    run_cases(
        [
            consumers_report_a_readable_key_that_no_log_has,
            an_undo_reports_a_flush_that_a_write_has_overtaken,
            an_undo_reports_a_restore_that_had_not_finished,
        ],
        arguments().ringfort,
    )


if __name__ == "__main__":
    main(body)
