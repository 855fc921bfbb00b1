"""Tests values of max-value-bytes, and elements of many megabytes, on default settings."""

import random
from concurrent.futures import ThreadPoolExecutor

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error
from tests.support.cases import arguments, main, run_steps

MB = 1 << 20


def value_of(size):
    """Return a value in which every page is different."""
    return (random.randbytes(100003) * (size // 100003 + 1))[:size]


def the_largest_value_passes_through_multi_and_a_script(cluster):
    value = value_of(64 * MB)
    with cluster[0].connect(120) as one, cluster[1].connect(120) as two:
        replies = one.pipeline([("MULTI",), ("HSET", "h", "f", value), ("HLEN", "h"), ("EXEC",)])
        check_equal(replies[-1], [1, 1], "EXEC")
        check(one.call("EVAL", "return redis.call('HGET', KEYS[1], 'f')", 1, "h") == value, "the script's reply")
        check_equal(two.call("HLEN", "h"), 1, "HLEN on another node")


def several_clients_write_large_elements_at_once(cluster):
    value = value_of(9 * MB)

    def write_and_read(node, write, read, expected):
        with node.connect(120) as client:
            check(not isinstance(reply := client.call(*write), Error), f"{write[0]}: {reply}")
            replies = client.pipeline([read, ("PING",), ("MULTI",), read, ("EXEC",)])
            check(replies == [expected, "PONG", "OK", "QUEUED", [expected]], f"the replies of {read[0]}")

    with ThreadPoolExecutor(3) as pool:
        list(
            pool.map(
                lambda case: write_and_read(*case),
                [
                    (cluster[0], ("RPUSH", "l", "a", value, "b"), ("LRANGE", "l", 0, -1), [b"a", value, b"b"]),
                    (cluster[0], ("SADD", "s", value), ("SMEMBERS", "s"), [value]),
                    (
                        cluster[1],
                        ("XADD", "x", "1-1", "f", value),
                        ("XRANGE", "x", "-", "+"),
                        [[b"1-1", [b"f", value]]],
                    ),
                ],
            )
        )


def only_bytes_and_memory_limit_the_arguments(cluster):
    with cluster[2].connect(120) as client:
        check_equal(client.call("RPUSH", "many", *[""] * 1100000), 1100000, "RPUSH")
        check_equal(client.call("CONFIG", "SET", "maxmemory-clients", "16mb"), "OK", "CONFIG SET")
        reply = client.call("EXISTS", *["k"] * 200000)
        check("more memory than three quarters" in str(reply), f"EXISTS: {reply}")
        reply = client.call("RF.WITH", "CONSISTENCY", "quorum", "EXISTS", *["k"] * 100000)
        check("more memory than three quarters" in str(reply), f"EXISTS key by key: {reply}")
        check_equal(client.call("EXISTS", "many"), 1, "the next command")
        check_equal(client.call("CONFIG", "SET", "maxmemory-clients", "1gb"), "OK", "CONFIG SET")


def large_replies_wait_for_memory_and_for_their_client(cluster):
    """Together, the reads exceed both the memory budget and client-output-max-bytes."""
    with cluster[0].connect(120) as client:
        value = client.call("LINDEX", "l", 1)
        check_equal(
            client.call("CONFIG", "SET", "client-output-max-bytes", "12mb", "maxmemory-clients", "100mb"),
            "OK",
            "CONFIG SET",
        )
    with cluster[0].connect(120) as client:
        replies = client.pipeline([("LINDEX", "l", 1), ("SRANDMEMBER", "s"), ("LINDEX", "l", 0)])
        check(replies == [value, value, b"a"], f"the replies: {[reply[:99] for reply in replies]}")


def body():
    with Cluster(arguments().ringfort, long_timeout=True) as cluster:
        run_steps(
            [
                the_largest_value_passes_through_multi_and_a_script,
                several_clients_write_large_elements_at_once,
                only_bytes_and_memory_limit_the_arguments,
                large_replies_wait_for_memory_and_for_their_client,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
