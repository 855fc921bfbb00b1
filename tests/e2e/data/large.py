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
    """Return a value in which every chunk is different."""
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
        check("large-value-bytes" in client.call("APPEND", "c", "x"), "MSET stores its values in chunks")
        check("not an integer" in client.call("INCR", "k"), "INCR of a large value")
        check_equal(client.call("SET", "k", value, "NX"), None, "SET NX of an existing key")
        check_equal(client.call("SET", "once", value, "NX"), "OK", "SET NX")
        replies = client.pipeline([("MULTI",), ("MGET", "k", "b", "once"), ("GETDEL", "once"), ("EXEC",)])
        check(replies[-1] == [[other, b"small", value], value], "large values in the reply of EXEC")
        check("large-value-bytes" in client.call("APPEND", "k", "x"), "APPEND to a large value")
        siblings = [b"sibling 2" + value, b"sibling 1" + value]
        for sibling in reversed(siblings):
            check_equal(client.call("RF.SET", "causal", sibling), "OK", "RF.SET")
        shown = [fields(sibling)["value"] for sibling in fields(client.call("RF.GET", "causal"))["siblings"]]
        check(shown == siblings, f"siblings, the newest first: {len(shown)}")
        replies = client.pipeline([("GET", "b"), ("GET", "a"), ("SET", "b", "new"), ("GET", "c"), ("GET", "b")])
        check(replies == [b"small", value, "OK", other, b"new"], "a pipeline is answered in its order")
        line = [line for line in client.call("CLIENT", "LIST").decode().splitlines() if "cmd=client" in line]
        check(line and int(line[0].split("tot-mem=")[1].split()[0]) < 2 * len(value), f"tot-mem: {line}")


def chunks_bypass_rocksdb(cluster):
    """Chunks are written once, to separate files, so they do not delay small writes in the WAL."""
    with cluster[1].connect(60) as client:
        def committed():
            return int(client.info()["storage_commit_bytes"])
        before = committed()
        check_equal(client.call("SET", "past", value_of(MAX)), "OK", "SET")
        wait_until(lambda: committed() > before, "the store reports the write")
        check(committed() - before < MAX // 8, f"the store took {committed() - before} bytes for {MAX}")


def a_range_read_loads_only_its_chunks(binary):
    size, speed = 8 * 1024 * 1024, 4 * 1024 * 1024
    value = value_of(size)
    with Cluster(binary, 1, {"large-bytes-per-second": speed}) as cluster, cluster[0].connect(60) as client:
        check_equal(client.call("SET", "k", value), "OK", "SET")
        began = time.monotonic()
        parts = [(size - 10, -1), (0, 5), (65530, 65540), (-65537, -65535), (5, 4), (size, size + 5), (-2, -1)]
        for first, last in parts:
            end = size if last == -1 else last + 1 if last >= 0 else size + last + 1
            check(client.call("GETRANGE", "k", first, last) == value[first:end], f"GETRANGE {first} {last}")
        bits = [client.call("GETBIT", "k", at * 8 + 7) for at in (0, 70000, size - 1, size)]
        check_equal(bits, [value[0] & 1, value[70000] & 1, value[-1] & 1, 0], "GETBIT")
        took = time.monotonic() - began
        check(took < len(parts) * size / speed / 2, f"the parts took {took:.1f} s")


def config_set_raises_the_rate_of_an_upload_in_progress(binary):
    value = value_of(MAX)  # The upload would take two minutes at the first rate.
    with Cluster(binary, 1, {"large-bytes-per-second": "64kb"}) as cluster:
        with cluster[0].connect(60) as client, cluster[0].connect(60) as admin:
            sender = threading.Thread(target=client.send, args=(encode("SET", "k", value),))
            sender.start()
            wait_until(lambda: admin.info()["large_values"] != "0", "the upload has begun")
            check_equal(admin.call("CONFIG", "SET", "large-bytes-per-second", "1gb"), "OK", "CONFIG SET")
            check_equal(client.read(), "OK", "SET")
            sender.join()
            check(admin.call("GET", "k") == value, "GET")


def one_value_is_read_repeatedly(binary):
    """Pipelined reads stay below client-output-max-bytes, even while their replies wait for a slow write."""
    # The node pauses well below the limit, so the test does not depend on how fast this client reads.
    options = {"client-output-max-bytes": 4 * LARGE, "client-pause-bytes": LARGE // 4}
    value = value_of(LARGE)
    with Cluster(binary, 1, options) as cluster, cluster[0].connect(60) as client:
        check_equal(client.call("SET", "k", value), "OK", "SET")
        replies = client.pipeline([("SET", "other", "small")] + [("GET", "k")] * 7)
        check(replies == ["OK"] + [value] * 7, f"the last reply: {replies[-1][:99]}")


def a_slow_reader_takes_little_memory(cluster):
    value = value_of(MAX)
    with cluster[0].connect(60) as slow, cluster[0].connect(60) as client:
        check_equal(client.call("SET", "slow", value), "OK", "SET")
        slow.send(encode("GET", "slow"))

        def memory():
            lines = [line for line in client.call("CLIENT", "LIST").decode().splitlines() if "cmd=get" in line]
            return int(lines[0].split("tot-mem=")[1].split()[0]) if lines else 0
        wait_until(lambda: memory() > 1 << 20, "CLIENT LIST shows what is not read")
        check(memory() < 3 << 20, f"tot-mem={memory()} of a client that does not read")
        check(slow.read() == value, "the client eventually receives the whole value")


def an_oversized_reply_is_an_error(cluster):
    with cluster[0].connect(60) as client:
        reply = client.call("MGET", "slow", "slow", "slow")
        check_equal(reply, "ERR the reply is larger than client-output-max-bytes; ask for fewer keys at "
                    "a time", "MGET")


def a_disconnected_client_leaks_nothing(cluster):
    with cluster[0].connect(60) as client:
        def wait_for(count, what):
            wait_until(lambda: client.info()["large_values"] == count, what)
        check_equal(client.call("FLUSHALL"), "OK", "FLUSHALL")
        wait_for("0", "what earlier writes have replaced is deleted")
        with Connection(cluster[0].port) as half:
            half.send(encode("SET", "half", value_of(MAX))[:MAX // 2])
            wait_for("1", "the value is being taken in")
        wait_for("0", "what was taken in is deleted")
        check_equal(client.call("GET", "half"), None, "an incomplete value")


def an_unauthorized_write_takes_no_space(cluster):
    with cluster[0].connect(60) as client, Connection(cluster[0].port, 60) as guest:
        wait_until(lambda: client.info()["large_values"] == "0", "nothing is left of earlier writes")
        check_equal(client.call("ACL", "SETUSER", "guest", "on", "nopass", "~a*", "+set"), "OK", "SETUSER")
        check_equal(guest.call("AUTH", "guest", ""), "OK", "AUTH")
        output = guest.call("SET", "half", value_of(MAX))
        check(isinstance(output, Error) and output.word() == "NOPERM", f"SET of a foreign key: {output}")
        check_equal(client.info()["large_values"], "0", "values that are kept")
        check_equal(guest.call("SET", "allowed", value_of(MAX)), "OK", "SET of a key of its own")
        check_equal(client.call("STRLEN", "allowed"), MAX, "STRLEN")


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


def a_slow_transfer_does_not_delay_shutdown(cluster):
    def restart(*options):
        for node in cluster[0], cluster[1]:
            node.terminate()
            node.start(*options)
            cluster.wait_all_live()
    restart("--large-bytes-per-second=64kb")
    with cluster[0].connect() as other, cluster[2].connect(60) as client:
        client.send(encode("SET", "slow", value_of(MAX)))
        wait_until(lambda: other.info()["large_chunks_fetched"] != "0", "the value is in flight")
        cluster[2].terminate()  # terminate() requires exit status 0.
        check(str(client.read()).startswith("BUSY"), "the error states that nothing was written")
    cluster[2].start()
    restart()


def a_value_that_has_lost_its_file_is_fetched_again(cluster):
    """A faulty disk can keep the record but lose the file."""
    node, value = cluster[2], value_of(MAX)
    blobs = os.path.join(node.directory, "store", "blobs")

    def on_disk():
        return sum(os.path.getsize(os.path.join(blobs, name)) for name in os.listdir(blobs))
    with cluster[0].connect(60) as client:
        check_equal(client.call("FLUSHALL"), "OK", "FLUSHALL")
        check_equal(client.call("SET", "lost", value), "OK", "SET")
        check_equal(client.call("SET", "lost too", value[:LARGE]), "OK", "SET")
    with node.connect() as client:
        wait_until(lambda: client.info()["large_values"] == "2" and on_disk() >= MAX + LARGE, "the values are there")
    node.terminate()
    for name in os.listdir(blobs):
        os.unlink(os.path.join(blobs, name))
    node.start()
    cluster.wait_all_live()
    with node.connect(60) as client:
        check(client.call("GET", "lost") == value, "the value")
    wait_until(lambda: on_disk() >= MAX + LARGE, "an unread value is also fetched")


def a_deleted_value_leaves_no_chunk(cluster, given):
    with cluster[0].connect(60) as client:
        check_equal(client.call("SET", "gone", MARK * 100000), "OK", "SET")
        check_equal(client.call("SET", "ends", MARK * 50000, "PX", 500), "OK", "SET PX")
        check_equal(client.call("FLUSHALL"), "OK", "FLUSHALL")
        check_equal(client.call("SET", "gone", MARK * 100000), "OK", "SET")
        check_equal(client.call("DEL", "gone"), 1, "DEL")
        for node in cluster:
            with node.connect() as other:
                wait_until(lambda other=other: other.info()["large_values"] == "0",
                           f"{node.name} keeps no large value")
    cluster.stop()
    for node in cluster:
        output = run([given.store_dump, os.path.join(node.directory, "store"), MARK.decode()])
        check("blob 0 0" in output.splitlines(), f"{node.name} holds no chunk:\n{output}")
        check_equal(os.listdir(os.path.join(node.directory, "store", "blobs")), [], f"files of values on {node.name}")


def body():
    given = arguments("store_dump")
    options = {"max-value-bytes": MAX, "client-output-max-bytes": 2 * MAX, "request-timeout-ms": 5000}
    with Cluster(given.ringfort, options=options) as cluster:
        run_claims([
            sizes_around_the_limits_round_trip,
            string_commands_work_on_large_values,
            chunks_bypass_rocksdb,
            a_slow_reader_takes_little_memory,
            an_oversized_reply_is_an_error,
            a_disconnected_client_leaks_nothing,
            an_unauthorized_write_takes_no_space,
            acknowledged_values_survive_kill_9,
            a_stalled_reader_does_not_delay_shutdown,
            a_slow_transfer_does_not_delay_shutdown,
            a_value_that_has_lost_its_file_is_fetched_again,
        ], cluster)
        run_claims([a_deleted_value_leaves_no_chunk], cluster, given)
    run_claims([a_range_read_loads_only_its_chunks, config_set_raises_the_rate_of_an_upload_in_progress,
                one_value_is_read_repeatedly], given.ringfort)


main(body)
