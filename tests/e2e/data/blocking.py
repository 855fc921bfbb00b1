"""Blocking commands on four nodes: wake-ups across nodes, order, and the death of other nodes."""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text
from chaos.support.resp import encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

KEYS = [f"queue:{number}".encode() for number in range(12)]  # Each node is no replica of some.


def blocked_count(node):
    with node.connect(60) as connection:
        return int(connection.info("clients")["blocked_clients"])


def block(node, *command):
    """Return a connection that is blocked in `command`."""
    before, connection = blocked_count(node), node.connect(60)
    connection.send(encode(*command))
    wait_until(lambda: blocked_count(node) > before, "the client blocks")
    return connection


def waiters_of_one_node_are_served_in_order(cluster):
    waiters = [block(cluster[0], "BLPOP", "other", "jobs", 0) for _ in range(12)]
    waiters.pop(0).close()
    wait_until(lambda: blocked_count(cluster[0]) == 11, "the closed connection is noticed")
    check_equal(cluster[1].connect(60).call("RPUSH", "jobs", *range(11)), 11, "the length")
    check_equal([waiter.read()[1] for waiter in waiters], [b"%d" % number for number in range(11)], "the elements")


def each_element_goes_to_one_client(cluster):
    waiters = [block(node, "BLMOVE", "in", "out", "LEFT", "RIGHT", 0) for node in cluster for _ in range(3)]
    pusher = cluster[0].connect(60)
    for number in range(len(waiters)):
        pusher.call("EVAL", "return redis.call('rpush', 'in', ARGV[1])", 0, number)
    check_equal(sorted(int(waiter.read()) for waiter in waiters), list(range(len(waiters))), "the elements")
    check_equal([pusher.call("LLEN", "in"), pusher.call("LLEN", "out")], [0, len(waiters)], "the lengths")


def streams_and_sorted_sets_wake_waiters_on_all_nodes(cluster):
    pusher = cluster[0].connect(60)
    pusher.call("XGROUP", "CREATE", "log", "group", "$", "MKSTREAM")
    readers = [block(node, "XREAD", "BLOCK", 0, "STREAMS", "log", "$") for node in cluster]
    consumers = [
        block(node, "XREADGROUP", "GROUP", "group", number, "COUNT", 1, "BLOCK", 0, "STREAMS", "log", ">")
        for number, node in enumerate(cluster)
    ]
    poppers = [block(node, "BZPOPMIN", "ranks", 0) for node in cluster]
    ids = [pusher.call("XADD", "log", "*", "field", number) for number in range(len(consumers))]
    for entry_id in ids:
        pusher.call("ZADD", "ranks", 1, entry_id)

    def first_id(waiter):
        [[_, entries]] = waiter.read()
        return entries[0][0]

    check_equal([first_id(reader) for reader in readers], ids[:1] * len(readers), "every XREAD gets the first entry")
    check_equal(sorted(map(first_id, consumers)), sorted(ids), "each entry goes to one consumer")
    check_equal(sorted(popper.read()[1] for popper in poppers), sorted(ids), "each member goes to one client")


def a_token_returns_the_element_again(cluster):
    command = ["RF.WITH", "TOKEN", "pop-1", "BLPOP", "once", 0]
    waiter, other = block(cluster[0], *command), cluster[1].connect(60)
    other.call("RPUSH", "once", "a", "b")
    check_equal([waiter.read(), other.call(*command)], [[b"once", b"a"]] * 2, "the replies")
    check_equal(other.call("LRANGE", "once", 0, -1), [b"b"], "the rest")


def the_largest_command_is_woken_and_fills_no_peer_queue(cluster):
    """It has the most keys, or the longest keys, that are allowed."""
    pusher = cluster[1].connect(60)
    logged = [len(read_text(node.log)) for node in cluster]
    for count, size in ((4096, 256), (32, 32768)):
        keys = [b"%d" % number + b"k" * (size - len(str(number))) for number in range(count)]
        reply = pusher.call("BLPOP", *keys[1:], keys[0] + b"k", 0)
        check_equal(
            reply,
            f"ERR 'blpop' has {count} keys of 1048577 bytes in total; a blocking command can wait for at "
            "most 4096 keys of 1048576 bytes in total",
            "the reply to one more byte",
        )
        waiter = block(cluster[0], "BLPOP", *keys, 0)
        pusher.call(
            "EVAL", "redis.call('rpush', KEYS[1], 'b') redis.call('rpush', KEYS[2], 'a')", 2, keys[-1], keys[-2]
        )
        check_equal(waiter.read(), [keys[-2], b"a"], "the first key that has an element")
    for node, start in zip(cluster, logged):
        check("its queue is full" not in read_text(node.log)[start:], f"a peer queue of {node.name} was full")


def waiting_survives_the_death_of_other_nodes(cluster):
    waiters = [block(cluster[0], "BRPOP", key, 0) for key in KEYS]
    for node in (cluster[1], cluster[2]):  # Some keys have no quorum now.
        node.kill()
    cluster[1].start()
    cluster[1].wait_serving()
    wait_until(lambda: cluster[1].live_count() == 3, "the restarted node is connected")
    pusher = cluster[1].connect(60)
    for key in KEYS:
        wait_until(lambda key=key: pusher.call("LPUSH", key, key) == 1, "the push succeeds")
    cluster[1].kill()  # The pushes may not have been resolved yet.
    cluster[2].start()
    check_equal([waiter.read() for waiter in waiters], [[key, key] for key in KEYS], "the elements")


def an_idle_entry_wakes_a_claiming_consumer_of_each_node(cluster):
    """No entry is added while they wait. Each consumer claims the entry from the one before it."""
    pusher = cluster[0].connect(60)
    pusher.call("XGROUP", "CREATE", "tasks", "group", "$", "MKSTREAM")
    consumers = [
        block(node, "XREADGROUP", "GROUP", "group", number, "CLAIM", 200, "BLOCK", 0, "STREAMS", "tasks", ">")
        for number, node in enumerate(cluster)
    ]
    pusher.call("XADD", "tasks", 1, "field", "value")
    deliveries = sorted(
        (count, idle_ms >= 200) for consumer in consumers for _, _, idle_ms, count in consumer.read()[0][1]
    )
    check_equal(
        deliveries, [(count, count > 0) for count in range(len(consumers))], "the earlier deliveries and idle times"
    )


def a_shutdown_ends_the_wait(cluster):
    waiter = block(cluster[0], "BLPOP", "nothing", 0)
    cluster[0].terminate()
    check(waiter.read().startswith("UNBLOCKED this node is shutting down"), "the error")


def body():
    with Cluster(
        arguments().ringfort, nodes=4, options={"txn-max-time-ms": 60000, "request-timeout-ms": 10000}
    ) as cluster:
        cluster.wait_all_live()
        run_cases(
            [
                waiters_of_one_node_are_served_in_order,
                each_element_goes_to_one_client,
                streams_and_sorted_sets_wake_waiters_on_all_nodes,
                an_idle_entry_wakes_a_claiming_consumer_of_each_node,
                a_token_returns_the_element_again,
                the_largest_command_is_woken_and_fills_no_peer_queue,
                waiting_survives_the_death_of_other_nodes,
                a_shutdown_ends_the_wait,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
