"""Tests values up to max-value-bytes: writing, reading, overwriting, deleting and reclaiming their
disk space.
"""

import os
import random
import socket
import threading

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text, run
from chaos.support.resp import Connection, Error, encode, fields, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases, run_steps

LARGE = 256 * 1024  # large-value-bytes
SEPARATE_MIN, SEPARATE_MAX = 64 * 1024, 4 * 1024 * 1024
MAX = 8 * 1024 * 1024  # max-value-bytes, half of client-output-max-bytes
PAGE = 32 * 1024
MARK = b"gone-without-trace"


def value_of(size):
    """Return a value in which every page is different."""
    return (random.randbytes(100003) * (size // 100003 + 1))[:size]


def sizes_around_the_limits_round_trip(cluster):
    with cluster[0].connect(60) as one, cluster[1].connect(60) as two:
        sizes = [edge + more for edge in (SEPARATE_MIN, LARGE, SEPARATE_MAX, MAX) for more in (-1, 0, 1)][:-1]
        for size in sizes:
            value = value_of(size)
            check_equal(one.call("SET", "sized", value), "OK", f"SET of {size} bytes")
            check(one.call("GET", "sized") == value, f"GET of {size} bytes on the same node")
            check(two.call("GET", "sized") == value, f"GET of {size} bytes on another node")
            check_equal(two.call("STRLEN", "sized"), size, "STRLEN")
        count("large_sizes", len(sizes))
        check_equal(
            one.call("RESTORE", "again", 0, two.call("DUMP", "sized"), "REPLACE"), "OK", "RESTORE of the longest value"
        )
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


def a_pipeline_reads_more_than_the_output_limit(binary):
    """Pipelined reads stay below client-output-max-bytes, even while their replies wait for a slow write."""
    # The node pauses well below the limit, so the test does not depend on how fast this client reads.
    options = {"client-output-max-bytes": 4 * LARGE, "client-pause-bytes": LARGE // 4}
    value = value_of(LARGE)
    with Cluster(binary, 1, options) as cluster, cluster[0].connect(60) as client:
        check_equal(client.call("SET", "k", value), "OK", "SET")
        replies = client.pipeline([("SET", "other", "small")] + [("GET", "k")] * 7)
        check(replies == ["OK"] + [value] * 7, f"the last reply: {replies[-1][:99]}")
        keys = [f"k{i}" for i in range(48)]
        client.pipeline([("COPY", "k", key) for key in keys])
        check(client.pipeline([("GET", key) for key in keys]) == [value] * len(keys), "the values of many keys")
        check(client.pipeline([("GETRANGE", key, 1, -1) for key in keys]) == [value[1:]] * len(keys), "their ranges")
        check(all(value in dump for dump in client.pipeline([("DUMP", key) for key in keys])), "their dumps")
        with cluster[0].connect(60) as leaving:
            leaving.send(b"".join(encode("GET", key) for key in keys))
            wait_until(lambda: b"cmd=get" in client.call("CLIENT", "LIST"), "the reads have begun")


def reads_without_transactions_fetch_one_large_value_at_a_time(binary):
    options = {"client-output-max-bytes": 4 * LARGE, "client-pause-bytes": LARGE // 4, "request-timeout-ms": 30000}
    value, keys = value_of(LARGE), [f"k{i}" for i in range(24)]
    weak = ("RF.WITH", "consistency", "quorum")
    with Cluster(binary, 1, options) as cluster:
        for node in cluster[0], cluster.add_router():
            with node.connect(60) as client:

                def each(*words, last=()):
                    return client.pipeline([(*words, key, *last) for key in keys])

                check_equal(each("SET", last=[value]), ["OK"] * len(keys), "SET")
                check(each(*weak, "GET") == [value] * len(keys), "GET")
                check(each(*weak, "GETRANGE", last=(1, -1)) == [value[1:]] * len(keys), "GETRANGE")
                check(each(*weak, "MGET", "absent") == [[None, value]] * len(keys), "MGET")
                check(all(reply[3][0][1] == value for reply in each("RF.GET")), "RF.GET")
                check(isinstance(client.call("RF.SESSION"), bytes), "RF.SESSION")
                check(each("GET") == [value] * len(keys), "GET with session guarantees")
                check_equal(int(client.info("stats")["keyspace_hits"]), 5 * len(keys), "each read counts once")


def a_client_that_does_not_read_holds_few_values(binary):
    value, keys = value_of(4 * LARGE), [f"k{i}" for i in range(16)]
    with Cluster(binary, 1, {"client-pause-bytes": LARGE // 4}) as cluster, cluster[0].connect(60) as client:
        check_equal(client.pipeline([("SET", key, value) for key in keys]), ["OK"] * len(keys), "SET")
        with cluster[0].connect(60) as slow:
            slow.send(b"".join(encode("GET", key) + encode("GETRANGE", key, 0, -1) for key in keys))
            held = 0
            for _ in range(2 * len(keys)):
                for _ in range(3):  # Each of these transactions gives the others time to run.
                    check_equal(client.call("GETRANGE", keys[0], 0, 0), value[:1], "GETRANGE")
                    held = max(held, int(client.info("everything")["client_memory_buffers"]))
                check(slow.read() == value, "the client receives each value in the end")
            check(held < 4 * len(value), f"the connections held {held} bytes")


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
            half.send(encode("SET", "half", value_of(MAX))[: MAX // 2])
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


def a_deleted_value_leaves_no_record(given):
    value = (MARK * LARGE)[: 4 * LARGE]
    with Cluster(given.ringfort, 1, {"separate-value-max-bytes": LARGE}) as cluster:
        with cluster[0].connect(60) as client:
            check_equal(client.call("SET", "gone", value[:LARGE]), "OK", "SET of a separate value")
            check_equal(client.call("SET", "gone", value), "OK", "SET")
            check_equal(client.call("SET", "ends", value, "PX", 500), "OK", "SET PX")
            check_equal(client.call("DEL", "gone"), 1, "DEL")
            wait_until(
                lambda: int(client.info()["page_gc_pages_deleted"]) >= 2 * len(value) // PAGE, "the pages are deleted"
            )
        cluster.stop()
        output = run([given.store_dump, os.path.join(cluster[0].directory, "store"), MARK.decode()])
        check(
            all(line.endswith(" 0") for line in output.splitlines()), f"no record holds a part of the values:\n{output}"
        )


def restored_and_imported_strings_are_ordinary_strings(binary):
    """The bitmap has the greatest size, but costs only what it stores. The log exceeds max-value-bytes."""
    bits, log = [0, 77, 1 << 20, 1 << 31, (1 << 32) - 1], value_of(3 * LARGE + 5)
    with Cluster(binary, 1, {"max-value-bytes": LARGE}) as cluster, cluster[0].connect(60) as client:
        port, directory = str(cluster[0].port), os.path.join(cluster.root, "backup")
        data = os.path.join(cluster.root, "dump.rdb")
        client.pipeline(
            [("SETBIT", "bits", bit, 1) for bit in bits]
            + [("SETRANGE", "log", len(log) - 1, "x")]
            + [("SETRANGE", "log", at, log[at : at + LARGE]) for at in range(0, len(log), LARGE)]
        )
        client.call("BITFIELD", "bits", "SET", "u2", bits[-1], 3)  # The field ends in one more byte.
        run([binary, "backup", "-p", port, directory], 120)
        size = sum(entry.stat().st_size for entry in os.scandir(directory))
        check(size < len(log) + 100_000, f"the backup has {size} bytes")
        run([binary, "export", "--from", directory, data], 120)
        check(os.path.getsize(data) < 8 << 20, f"the export has {os.path.getsize(data)} bytes")
        for command in ["restore", "-p", port, directory], ["import", "-p", port, data]:
            check_equal(client.call("FLUSHALL"), "OK", "FLUSHALL")
            run([binary, *command], 120)
            check(client.call("GET", "log") == log, f"the log after the {command[0]}")
            check_equal(
                client.pipeline(
                    [("STRLEN", "bits"), ("BITCOUNT", "bits"), ("SETRANGE", "log", 9, "x")]
                    + [("SETBIT", "bits", bit, 0) for bit in bits]
                ),
                [(1 << 29) + 1, len(bits) + 1, len(log)] + [1] * len(bits),
                f"the replies after the {command[0]}",
            )
            check(client.call("MEMORY", "USAGE", "bits") < LARGE, "the bitmap is still sparse")


def records_of_any_size_reach_a_replica_that_was_down(binary):
    """Concurrent siblings together can exceed the limit of one write, max-value-bytes and the send queue."""
    options = {
        "consistency": "quorum",
        "max-value-bytes": MAX + 1,
        "peer-queue-max-bytes": "1mb",
        "request-timeout-ms": 20000,
    }
    values = [value_of(MAX), value_of(MAX)]
    with Cluster(binary, options=options) as cluster:
        with cluster[0].connect(60) as client:
            for command in "SET", "MSET", "RF.SET":
                reply = client.call(command, "k", values[0] + b"x")
                check(isinstance(reply, Error) and "at most 8 MB" in reply, f"{command} past the limit: {reply}")
            cluster[2].terminate()
            check_equal(client.call("RF.SET", "k", values[0]), "OK", "RF.SET")
            check("too large together" in client.call("RF.SET", "k", "sibling"), "a sibling past the limit")
            client.call("RF.BULKLOAD")  # This stands in for a concurrent write through another replica.
            check_equal(client.call("RF.SET", "k", values[1]), "OK", "RF.SET")
        cluster[2].start()
        cluster.wait_all_live()
        with cluster[2].connect(60) as client:
            wait_until(lambda: int(client.info()["storage_commit_bytes"]) >= 2 * MAX, "n3 stores both values")
            shown = [fields(sibling)["value"] for sibling in fields(served(client, "RF.GET", "k"))["siblings"]]
            check(shown == values[::-1], f"the siblings: {len(shown)}")
        check(
            not any("peer-queue-max-bytes unsent" in read_text(node.log) for node in cluster),
            "no connection was closed",
        )


def body():
    given = arguments("store_dump")
    options = {"max-value-bytes": MAX, "client-output-max-bytes": 2 * MAX, "request-timeout-ms": 5000}
    with Cluster(given.ringfort, options=options) as cluster:
        run_steps(
            [
                sizes_around_the_limits_round_trip,
                string_commands_work_on_large_values,
                an_oversized_reply_is_an_error,
                an_incomplete_request_has_no_effect,
                acknowledged_values_survive_kill_9,
                a_stalled_reader_does_not_delay_shutdown,
            ],
            cluster,
        )
    run_cases([a_deleted_value_leaves_no_record], given)
    run_cases(
        [
            a_pipeline_reads_more_than_the_output_limit,
            a_client_that_does_not_read_holds_few_values,
            reads_without_transactions_fetch_one_large_value_at_a_time,
            restored_and_imported_strings_are_ordinary_strings,
            records_of_any_size_reach_a_replica_that_was_down,
        ],
        given.ringfort,
    )


if __name__ == "__main__":
    main(body)
