"""Checks that a start reads checkpoints instead of the data, and that a scrub continues where it stopped.
"""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

KEYS = 20000
PARTITIONS = 16
VALUE = "v" * 200


def figure(node, section, name):
    with node.connect() as connection:
        return int(connection.info(section)[name])


def kill_and_start(node):
    node.kill()
    node.start()
    node.wait_serving()


def dbsize_is_exact_at_once_after_a_kill(cluster):
    """The small write buffer limits the journal, so the writes cause several checkpoints."""
    node, expected = cluster[0], 0
    for first in range(0, KEYS, KEYS // 2):
        names = [f"key:{i}" for i in range(first, first + KEYS // 2)]
        with node.connect(30) as connection:
            check_equal(set(connection.pipeline([("SET", name, VALUE) for name in names])), {"OK"}, "SET")
            check_equal(set(connection.pipeline([("DEL", name) for name in names[:100]])), {1}, "DEL")
        expected += len(names) - 100
        kill_and_start(node)
        with node.connect() as connection:
            check_equal(connection.call("DBSIZE"), expected, "DBSIZE")
        check_equal(figure(node, "repair", "scrub_scanned_bytes"), 0, "bytes that were scrubbed")


def a_scrub_continues_after_a_kill(cluster):
    node = cluster[0]
    with node.connect() as connection:
        check_equal(
            connection.call("CONFIG", "SET", "scrub-bytes-per-second", "2mb", "scrub-period-s", 1), "OK", "rate"
        )
        wait_until(lambda: figure(node, "repair", "scrub_scanned_partitions") >= PARTITIONS // 2, "half is read")
        check_equal(connection.call("CONFIG", "SET", "scrub-bytes-per-second", "4kb"), "OK", "rate")
        if figure(node, "repair", "scrub_scanned_partitions") >= PARTITIONS - 2:
            return  # The machine is so slow that the pass has ended meanwhile.
    kill_and_start(node)
    wait_until(lambda: figure(node, "repair", "scrub_scanned_partitions") > 0, "the scrub continues")
    wait_until(lambda: figure(node, "repair", "scrub_scans_pending") == 0, "the pass ends")
    check(figure(node, "repair", "scrub_scanned_partitions") < PARTITIONS - 2, "the first partitions are skipped")
    check_equal(figure(node, "repair", "scrub_slots_lost"), 0, "slots that differ from their checksums")


def body():
    with Cluster(
        arguments().ringfort, 1, {"partitions": PARTITIONS, "write-buffer-bytes": "512kb"}, long_timeout=True
    ) as cluster:
        run_cases([dbsize_is_exact_at_once_after_a_kill, a_scrub_continues_after_a_kill], cluster)


if __name__ == "__main__":
    main(body)
