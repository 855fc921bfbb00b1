"""Tests that all nodes report the symptoms of one, and that the subcommands outlast queue-max-time-ms.

    python3 -m tests.e2e.cluster.symptoms RINGFORT
"""

import json
import os
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.resp import Error, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS_COUNT = 100
BATCH_PAUSES_S = 1.1  # Requests that are further apart are not one batch.


def ask(node, *command):
    """Repeat a command until it is neither refused nor too slow, and return its reply."""

    def attempt():
        reply = connection.call(*command)
        return None if isinstance(reply, Error) and reply.word() in ("BUSY", "TRYAGAIN", "UNCERTAIN") else [reply]

    with node.connect(60) as connection:
        return wait_until(attempt, f"{command[0]} is served")[0]


def status(node):
    return json.loads(ask(node, "RF.STATUS", "JSON"))


def has_alert(node, kind, *words):
    return any(one["kind"] == kind and all(word in one["text"] for word in words) for one in status(node)["alerts"])


def a_forgotten_pause_is_reported_by_all_nodes(cluster):
    with cluster[1].connect(60) as waiting:
        check_equal(ask(cluster[1], "CLIENT", "PAUSE", 600000, "WRITE", "LOCAL"), "OK", "CLIENT PAUSE")
        waiting.send(encode("SET", "paused", 1))
        for node in cluster.nodes:
            wait_until(lambda: has_alert(node, "requests_stalled", "n2", "CLIENT PAUSE"), f"{node.name} has the alert")
            check(status(node)["verdict"].startswith(("stalled;", "failing;")), "the verdict follows the alert")
            check(status(node)["accepts_traffic"], f"{node.name} accepts traffic")
        check_equal(ask(cluster[1], "CLIENT", "UNPAUSE"), "OK", "CLIENT UNPAUSE")


def the_console_gets_the_sync_times_and_errors(cluster):
    def is_complete():
        ask(cluster[0], "SET", "synced", 1)
        nodes = json.loads(ask(cluster[0], "RF.ACTIVITY"))["nodes"]
        return len(nodes) == 3 and all(node["sync_us"] > 0 and "errors" in node for node in nodes)

    wait_until(is_complete, "each node has reported a sync")


def one_batch_is_not_refused(cluster):
    for node in cluster.nodes:
        ask(node, "CONFIG", "SET", "admitted-requests-max", 1)
    ask(cluster[0], "CONFIG", "SET", "queue-max-time-ms", 1)
    with cluster[0].connect(60) as connection:
        replies = connection.pipeline([("SET", f"batch{i}", 1) for i in range(KEYS_COUNT)])
    check_equal([reply for reply in replies if isinstance(reply, Error)], [], "the errors of the batch")


def a_refused_write_is_not_applied(cluster):
    """The BLPOP stays unanswered, so the client counts as one that keeps sending."""
    with cluster[0].connect(60) as connection:
        connection.send(encode("BLPOP", "gate", 0))
        wait_until(lambda: b"blocked_clients:1" in ask(cluster[0], "INFO", "clients"), "BLPOP waits")
        time.sleep(BATCH_PAUSES_S)
        connection.send(b"".join(encode("SET", f"refused{i}", 1) for i in range(KEYS_COUNT)))
        ask(cluster[1], "LPUSH", "gate", 1)
        replies = [connection.read() for _ in range(1 + KEYS_COUNT)][1:]
    refused = [i for i, reply in enumerate(replies) if isinstance(reply, Error) and reply.word() == "BUSY"]
    check(len(refused) > 1, "the end of the pipeline is refused")
    check_equal(ask(cluster[0], "EXISTS", *(f"refused{i}" for i in refused)), 0, "the keys of refused writes")
    wait_until(lambda: has_alert(cluster[2], "overload", "n1", "queue-max-time-ms"), "n3 has the alert")


def the_subcommands_repeat_what_is_refused(cluster):
    port, path = str(cluster[0].port), os.path.join(cluster.root, "backup")
    ask(cluster[0], "FLUSHALL")
    ask(cluster[0], "EVAL", "for i = 1, ARGV[1] do redis.call('HSET', 'hash' .. i, 'f', i) end", 0, KEYS_COUNT)
    lines = run([cluster.binary, "changes", "-p", port, "--once"], 120).splitlines()
    keys = {json.loads(line).get("key") for line in lines if line.startswith("{")} - {None}
    check_equal(len(keys), KEYS_COUNT, "the keys of the consumer")
    run([cluster.binary, "backup", "-p", port, path])
    ask(cluster[0], "FLUSHALL")
    run([cluster.binary, "restore", "-p", port, path])
    check_equal(ask(cluster[0], "DBSIZE"), KEYS_COUNT, "the restored keys")


def body():
    with Cluster(arguments().ringfort, 3, {"partitions": 8}, long_timeout=True) as cluster:
        run_steps(
            [
                a_forgotten_pause_is_reported_by_all_nodes,
                the_console_gets_the_sync_times_and_errors,
                one_batch_is_not_refused,
                a_refused_write_is_not_applied,
                the_subcommands_repeat_what_is_refused,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
