#!/usr/bin/python3 -B
"""Tests values up to max-value-bytes: writing, reading, overwriting, deleting and reclaiming their
disk space.
"""

import os
import random
import socket
import sys
import threading
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, Connection, Error, arguments, check, check_equal, count, encode, fields, main,
                     run, run_claims, wait_until)

LARGE = 256 * 1024       # large-value-bytes
MAX = 8 * 1024 * 1024    # max-value-bytes, half of client-output-max-bytes
MARK = b"gone-without-trace"


def value_of(size):
    """Return a value in which every page is different."""
    return (random.randbytes(100003) * (size // 100003 + 1))[:size]


def sizes_around_the_limits_round_trip(cluster):
    with cluster[0].connect(60) as one, cluster[1].connect(60) as two:
        sizes = [edge + more for edge in (LARGE, 5 * 64 * 1024, MAX) for more in (-1, 0, 1)][:-1]
        for size in sizes:
            value = value_of(size)
            check_equal(one.call("SET", "sized", value), "OK", f"SET of {size} bytes")
            check(one.call("GET", "sized") == value, f"GET of {size} bytes on the same node")
            check(two.call("GET", "sized") == value, f"GET of {size} bytes on another node")
            check_equal(two.call("STRLEN", "sized"), size, "STRLEN")
        count("large_sizes", len(sizes))
        check_equal(one.call("RESTORE", "again", 0, two.call("DUMP", "sized"), "REPLACE"), "OK",
                    "RESTORE of the longest value")
        check(two.call("GET", "again") == value, "what was restored")
        two.call("DEL", "again")
        reply = one.call("SET", "sized", value_of(MAX + 1))
        check(isinstance(reply, Error) and "exceeds maximum" in reply, f"SET past the limit: {reply}")
        reply = one.call("SET", "sized", value_of(MAX + 21))
        check(isinstance(reply, Error) and "invalid bulk length" in reply, f"SET far past it: {reply}")


def string_commands_work_on_large_values(cluster):
    value, other = value_of(1000003), value_of(700001)
    with cluster[1].connect(60) as client:
        check_equal(client.call("SETEX", "k", 100, value), "OK", "SETEX")
        check_equal(client.call("GETRANGE", "k", 500000, 500099), value[500000:500100], "GETRANGE")
        check(client.call("SET", "k", other, "GET", "KEEPTTL") == value, "SET ... GET returns the old value")
        check(90 < client.call("TTL", "k") <= 100, "the TTL is unchanged")
        check_equal(client.call("PERSIST", "k"), 1, "PERSIST")
        check(client.call("GETEX", "k") == other, "GETEX")
        check_equal(client.call("MSET", "a", value, "b", "small", "c", other), "OK", "MSET")
        check(client.call("MGET", "a", "b", "c", "d") == [value, b"small", other, None], "MGET")
        check("not an integer" in client.call("INCR", "k"), "INCR of a large value")
        check_equal(client.call("SET", "k", value, "NX"), None, "SET NX of an existing key")
        check_equal(client.call("SET", "once", value, "NX"), "OK", "SET NX")
        replies = client.pipeline([("MULTI",), ("MGET", "k", "b", "once"), ("GETDEL", "once"), ("EXEC",)])
        check(replies[-1] == [[other, b"small", value], value], "large values in the reply of EXEC")
        check_equal(client.call("APPEND", "k", "x"), len(other) + 1, "APPEND to a large value")
        siblings = [b"sibling 2" + value, b"sibling 1" + value]
        for sibling in reversed(siblings):
            check_equal(client.call("RF.SET", "causal", sibling), "OK", "RF.SET")
        shown = [fields(sibling)["value"] for sibling in fields(client.call("RF.GET", "causal"))["siblings"]]
        check(shown == siblings, f"siblings, the newest first: {len(shown)}")
        replies = client.pipeline([("GET", "b"), ("GET", "a"), ("SET", "b", "new"), ("GET", "c"), ("GET", "b")])
        check(replies == [b"small", value, "OK", other, b"new"], "a pipeline is answered in its order")
        line = [line for line in client.call("CLIENT", "LIST").decode().splitlines() if "cmd=client" in line]
        check(line and int(line[0].split("tot-mem=")[1].split()[0]) < 2 * len(value), f"tot-mem: {line}")


def one_value_is_read_repeatedly(binary):
    """Pipelined reads stay below client-output-max-bytes, even while their replies wait for a slow write."""
    # The node pauses well below the limit, so the test does not depend on how fast this client reads.
    options = {"client-output-max-bytes": 4 * LARGE, "client-pause-bytes": LARGE // 4}
    value = value_of(LARGE)
    with Cluster(binary, 1, options) as cluster, cluster[0].connect(60) as client:
        check_equal(client.call("SET", "k", value), "OK", "SET")
        replies = client.pipeline([("SET", "other", "small")] + [("GET", "k")] * 7)
        check(replies == ["OK"] + [value] * 7, f"the last reply: {replies[-1][:99]}")


def an_oversized_reply_is_an_error(cluster):
    with cluster[0].connect(60) as client:
        check_equal(client.call("SET", "k", value_of(MAX)), "OK", "SET")
        reply = client.call("MGET", "k", "k", "k")
        check(isinstance(reply, Error) and "larger than client-output-max-bytes" in reply, f"MGET: {reply[:99]}")


def an_incomplete_request_has_no_effect(cluster):
    with cluster[0].connect(60) as client:
        def buffered():
            return int(client.info("everything")["client_memory_buffers"])
        with Connection(cluster[0].port) as half:
            half.send(encode("SET", "half", value_of(MAX))[:MAX // 2])
            wait_until(lambda: buffered() >= MAX // 4, "the request counts toward the memory budget")
        wait_until(lambda: buffered() < MAX // 4, "its memory is returned")
        check_equal(client.call("GET", "half"), None, "an incomplete value")


def acknowledged_values_survive_kill_9(cluster):
    done, stopping = {}, threading.Event()

    def write():
        while not stopping.is_set():
            with cluster[0].connect(30) as client:
                key, value = f"kill:{len(done)}", value_of(600011)
                if client.call("SET", key, value) == "OK":
                    done[key] = value
    writer = threading.Thread(target=write)
    writer.start()
    wait_until(lambda: len(done) > 3, "values are written")
    cluster[2].kill()
    have = len(done)
    wait_until(lambda: len(done) > have + 3, "values are written without a node")
    stopping.set()
    writer.join()
    cluster[2].start()
    cluster.wait_all_live()
    cluster[0].kill()
    with cluster[2].connect(60) as client:
        for key, value in done.items():
            wait_until(lambda key=key, value=value: client.call("GET", key) == value, f"{key} on n3, n1 is dead")
    cluster[0].start()
    cluster.wait_all_live()
    count("large_survivors", len(done))


def a_stalled_reader_does_not_delay_shutdown(cluster):
    with socket.socket() as deaf, cluster[2].connect(60) as client:
        deaf.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        deaf.connect(("127.0.0.1", cluster[2].port))
        check_equal(client.call("SET", "deaf", value_of(MAX)), "OK", "SET")
        deaf.sendall(encode("GET", "deaf"))
        wait_until(lambda: b"cmd=get" in client.call("CLIENT", "LIST"), "the value is in flight")
        cluster[2].terminate()  # terminate() requires exit status 0.
    cluster[2].start()
    cluster.wait_all_live()


def a_deleted_value_leaves_no_record(cluster, given):
    def holds_none(node):
        node.terminate()
        output = run([given.store_dump, os.path.join(node.directory, "store"), MARK.decode()])
        node.start()
        cluster.wait_all_live()
        return any(line.startswith("data ") and line.endswith(" 0") for line in output.splitlines())
    with cluster[0].connect(60) as client:
        check_equal(client.call("SET", "gone", MARK * 100000), "OK", "SET")
        check_equal(client.call("SET", "ends", MARK * 50000, "PX", 500), "OK", "SET PX")
        check_equal(client.call("DEL", "gone"), 1, "DEL")
    wait_until(lambda: holds_none(cluster[1]), "no record holds a part of the values")


def records_of_any_size_reach_a_replica_that_was_down(binary):
    """Two replicas accept siblings without seeing each other's. Their merge exceeds the limit of one
    write, max-value-bytes and the send queue, and must still reach the third replica."""
    options = {"consistency": "quorum", "max-value-bytes": MAX + 1, "peer-queue-max-bytes": "1mb",
               "request-timeout-ms": 20000}
    values = [value_of(MAX), value_of(MAX)]
    with Cluster(binary, options=options) as cluster:
        with cluster[0].connect(60) as client:
            for command in "SET", "MSET", "RF.SET":
                reply = client.call(command, "k", values[0] + b"x")
                check(isinstance(reply, Error) and "at most 8 MB" in reply, f"{command} past the limit: {reply}")
        cluster.stop()
        for node, value in zip(cluster, values):
            node.start()
            with node.connect(60) as client:
                write = "RF.WITH", "R", 1, "W", 1, "RF.SET", "k"
                wait_until(lambda client=client, value=value: client.call(*write, value) == "OK", "RF.SET")
                check("too many siblings" in client.call(*write, "sibling"), "a sibling past the limit")
            node.terminate()
        for node in cluster:
            node.start()
        cluster.wait_all_live()
        with cluster[2].connect(60) as client:
            wait_until(lambda: all(len(held) == 2 for held in client.explain("k").values()), "all have both")
            shown = [fields(sibling)["value"] for sibling in fields(client.call("RF.GET", "k"))["siblings"]]
            check(shown == values[::-1], f"the siblings: {len(shown)}")


def body():
    given = arguments("store_dump")
    options = {"max-value-bytes": MAX, "client-output-max-bytes": 2 * MAX, "request-timeout-ms": 5000}
    with Cluster(given.ringfort, options=options) as cluster:
        run_claims([
            sizes_around_the_limits_round_trip,
            string_commands_work_on_large_values,
            an_oversized_reply_is_an_error,
            an_incomplete_request_has_no_effect,
            acknowledged_values_survive_kill_9,
            a_stalled_reader_does_not_delay_shutdown,
        ], cluster)
        run_claims([a_deleted_value_leaves_no_record], cluster, given)
    run_claims([one_value_is_read_repeatedly, records_of_any_size_reach_a_replica_that_was_down], given.ringfort)


main(body)
