"""Tests publish/subscribe across three nodes, with python3-redis and with raw connections."""

import select
import socket
import time

import redis

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.resp import encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

MESSAGES = 120
MANY = 2000
MANY_S = 8
TIMEOUT_S = 20
OUTPUT_MAX = 1 << 20
SMALL = 1000
LARGE = 5 << 20


def await_subscriptions(cluster):
    """SUBSCRIBE does not wait for a node that is slow, but each node learns of subscriptions in their order."""
    probes = [node.connect() for node in cluster]
    for probe in probes:
        probe.call("SUBSCRIBE", "probe")
    for node in cluster:
        with node.connect() as publisher:
            wait_until(
                lambda: publisher.call("PUBLISH", "probe", "") == len(probes), f"{node.name} knows all subscribers"
            )
    for probe in probes:
        probe.close()


def messages_reach_all_nodes_in_order(cluster):
    listeners = [node.connect() for node in cluster]
    for listener in listeners:
        check_equal(listener.call("SUBSCRIBE", "news"), [b"subscribe", b"news", 1], "SUBSCRIBE")
        check_equal(listener.call("PSUBSCRIBE", "n*"), [b"psubscribe", b"n*", 2], "PSUBSCRIBE")
        check_equal(listener.call("SSUBSCRIBE", "news"), [b"ssubscribe", b"news", 1], "SSUBSCRIBE")
    await_subscriptions(cluster)
    for number, node in enumerate(cluster):
        with node.connect() as publisher:
            replies = publisher.pipeline([("PUBLISH", "news", f"{number} {i}") for i in range(MESSAGES)])
            check_equal(set(replies), {6}, "receivers")
            check_equal(publisher.pipeline([("SPUBLISH", "news", "last")] * 2), [3, 3], "SPUBLISH")
    for listener in listeners:
        got = {b"message": {}, b"pmessage": {}}
        last = 0
        while last < 2 * len(listeners):
            kind, *rest = listener.read()
            if kind == b"smessage":
                check_equal(rest, [b"news", b"last"], "a shard channel's message")
                last += 1
                continue
            publisher, number = rest[-1].split()
            got[kind].setdefault(publisher, []).append(int(number))
        for kind in got.values():
            check_equal(sorted(kind), [b"0", b"1", b"2"], "messages received per publisher")
            check(
                all(numbers == list(range(MESSAGES)) for numbers in kind.values()),
                "every message once and in its publisher's order",
            )
        listener.close()
    count("pubsub_messages", 2 * MESSAGES * len(listeners) ** 2)


def pipelines_mix_messages_with_other_commands(cluster):
    channels = [f"mixed:{i}" for i in range(MANY)]
    writes = [("SET", "v"), ("INCR",), ("HSET", "f", "v")]
    with cluster[1].connect() as listener, cluster[0].connect() as publisher:
        check_equal(
            listener.pipeline([("SUBSCRIBE", channel) for channel in channels]),
            [[b"subscribe", channel.encode(), i + 1] for i, channel in enumerate(channels)],
            "confirmations",
        )
        pipeline = []
        for i, channel in enumerate(channels[:MESSAGES]):
            name, *rest = writes[i % len(writes)]
            pipeline += [(name, channel, *rest), ("PUBLISH", channel, i)]
        await_subscriptions(cluster)
        check_equal(set(publisher.pipeline(pipeline)[1::2]), {1}, "receivers")
        check_equal([int(listener.read()[2]) for _ in range(MESSAGES)], list(range(MESSAGES)), "messages")
        check_equal(publisher.call("DEL", *channels[:MESSAGES]), MESSAGES, "the written keys")


def listen(node, protocol, subscribe, channel):
    """Return a raw connection that has subscribed to `channel`."""
    listener = node.connect(TIMEOUT_S)
    listener.send(encode("HELLO", protocol) + encode(subscribe, channel))
    while listener.file.readline() != b":1\r\n":
        pass
    return listener


def a_burst_reaches_all_nodes(cluster):
    """Publish at full speed, more than the in-flight limit between two nodes."""
    limit_output(cluster, LARGE * 8)
    messages = [b"%08d" % i + b"x" * SMALL for i in range(LARGE // SMALL)]
    messages[100:100] = [b"%08d" % i + b"y" * LARGE for i in range(2)]
    listeners = {b"*": listen(cluster[1], 2, "SUBSCRIBE", "much"), b">": listen(cluster[2], 3, "SUBSCRIBE", "much")}
    await_subscriptions(cluster)
    with cluster[0].connect(TIMEOUT_S) as publisher:
        check_equal(set(publisher.pipeline([("PUBLISH", "much", message) for message in messages])), {2}, "PUBLISH")
    for first, listener in listeners.items():
        for message in messages:
            expected = first + encode("message", "much", message)[1:]
            got = listener.file.read(len(expected))
            check(got == expected, f"a message that begins with {message[:8]}: {got[:60]}")
        listener.close()
    limit_output(cluster, OUTPUT_MAX)


def an_idle_subscriber_receives_a_message_of_any_size(cluster):
    """The reply size limit does not apply to messages."""
    set_everywhere(cluster, "client-output-max-bytes", OUTPUT_MAX)
    with cluster[0].connect() as publisher, cluster[1].connect() as listener:
        listener.call("SUBSCRIBE", "much")
        publisher.call("PUBLISH", "much", b"x" * LARGE)
        check_equal(len(listener.read()[2]), LARGE, "bytes of a message")
        check_equal(listener.call("PING"), [b"pong", b""], "PING behind it")
        limit_output(cluster, LARGE * 8)
        publisher.pipeline([("PUBLISH", "much", b"x" * LARGE)] * 6)
        check_equal([len(listener.read()[2]) for _ in range(6)], [LARGE] * 6, "bytes of messages in a row")
        limit_output(cluster, OUTPUT_MAX)
    set_everywhere(cluster, "client-output-max-bytes", "256mb")


def set_everywhere(cluster, key, value):
    with cluster[0].connect() as one:
        check_equal(one.call("CONFIG", "SET", key, value), "OK", "CONFIG SET")


def limit_output(cluster, size):
    set_everywhere(cluster, "client-output-buffer-limit", f"pubsub {size} {size} 60")


def python_redis_listens(cluster):
    one = redis.Redis("127.0.0.1", port=cluster[0].port, socket_timeout=TIMEOUT_S)
    other = redis.Redis("127.0.0.1", port=cluster[1].port, socket_timeout=TIMEOUT_S)
    listener = one.pubsub()
    listener.subscribe("a")
    listener.psubscribe("b*")
    check_equal(
        [listener.get_message(timeout=TIMEOUT_S)["type"] for _ in range(2)],
        ["subscribe", "psubscribe"],
        "what is confirmed",
    )
    other.publish("a", b"\x00\r\n")
    other.publish("bc", "x" * 100000)
    check_equal(
        listener.get_message(timeout=TIMEOUT_S),
        {"type": "message", "pattern": None, "channel": b"a", "data": b"\x00\r\n"},
        "a message",
    )
    check_equal(listener.get_message(timeout=TIMEOUT_S)["data"], b"x" * 100000, "a long one")
    listener.ping("still there")
    check_equal(listener.get_message(timeout=TIMEOUT_S)["data"], b"still there", "PING")
    check_equal(one.pubsub_numsub("a", "c"), [(b"a", 1), (b"c", 0)], "NUMSUB")
    two = redis.Redis("127.0.0.1", port=cluster[1].port, socket_timeout=TIMEOUT_S)
    check_equal(two.pubsub_numsub("a", "c"), [(b"a", 1), (b"c", 0)], "NUMSUB through another node")
    listener.unsubscribe()
    listener.punsubscribe()
    wait_until(lambda: one.pubsub_channels() == [] and one.pubsub_numpat() == 0, "it has left")
    listener.close()


def a_stalled_subscriber_is_disconnected(cluster):
    with cluster[0].connect() as slow, cluster[1].connect() as publisher, cluster[0].connect() as watcher:
        slow.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow.call("SUBSCRIBE", "flood")

        def is_closed():
            publisher.pipeline([("PUBLISH", "flood", b"x" * 10000)] * 50)
            return watcher.call("PUBSUB", "NUMSUB", "flood") == [b"flood", 0]

        wait_until(is_closed, "the slow subscriber is closed")
        check_equal(publisher.call("SET", "k", "v"), "OK", "the rest continues")
        clients = watcher.call("CLIENT", "LIST", "TYPE", "pubsub")
        check_equal(clients, b"", "clients that subscribe")


def keyspace_events_are_published_once(cluster):
    """Notifications are enabled on one node, a second executes the writes, and a third has the
    subscriber."""
    with cluster[0].connect() as listener, cluster[1].connect() as writer, cluster[2].connect() as operator:
        listener.call("PSUBSCRIBE", "__keyevent@*")

        def is_told():
            writer.call("SET", "k", "v")
            return select.select([listener.socket], [], [], 0.1)[0]

        check_equal(operator.call("CONFIG", "SET", "notify-keyspace-events", "EA"), "OK", "CONFIG")
        wait_until(is_told, "the writer's node has enabled notifications")
        keys = [f"brief:{i}".encode() for i in range(20)]
        counts = [b"counted:" + key for key in keys]
        writer.pipeline([("SET", key, "v", "PX", 200) for key in keys])
        writer.pipeline([("INCR", key) for key in counts])
        writer.pipeline([("PEXPIRE", key, 200) for key in counts])
        writer.call("DEL", "k")
        got = {}
        while len(got.get("expired", [])) < len(keys + counts):
            _, _, channel, key = listener.read()
            if channel != b"__keyevent@0__:set" or key != b"k":
                got.setdefault(channel.decode().split(":")[1], []).append(key)
        check_equal(
            {event: sorted(names) for event, names in got.items()},
            {
                "set": sorted(keys),
                "incrby": sorted(counts),
                "expire": sorted(keys + counts),
                "del": [b"k"],
                "expired": sorted(keys + counts),
            },
            "events",
        )
        operator.call("CONFIG", "SET", "notify-keyspace-events", "")
        wait_until(lambda: not is_told() or not listener.read(), "no further event arrives")


def mass_expiry_completes_promptly(cluster):
    """Keys must expire without being read. Regression: expiring one slot at a time took 18 s."""
    with cluster[0].connect() as client:
        before = client.call("DBSIZE")

        def took():
            end = time.time() + 1.5
            client.pipeline([("SET", f"many:{i}", "v", "PXAT", int(1000 * end)) for i in range(MANY)])
            wait_until(lambda: time.time() > end and client.call("DBSIZE") <= before, "nothing is left")
            return time.time() - end

        check(any(took() < MANY_S for _ in range(4)), f"{MANY} keys are gone within {MANY_S} s")


def a_paused_node_blocks_no_publisher(cluster):
    with cluster[0].connect() as publisher, cluster[2].connect() as listener, cluster[2].connect() as flooded:
        listener.call("SUBSCRIBE", "calm")
        flooded.call("SUBSCRIBE", "flood")
        before = int(publisher.info()["peer_publishes_dropped"])
        cluster[2].pause()
        try:
            publisher.pipeline([("PUBLISH", "flood", b"x" * 100000)] * 300)
            dropped = int(publisher.info()["peer_publishes_dropped"]) - before
            check(80 < dropped < 120, f"{dropped} of 300 messages were dropped for a window of 20 MB")
            check_equal(publisher.call("SET", "k", "v"), "OK", "SET meanwhile")
        finally:
            cluster[2].resume()
        wait_until(lambda: listener_hears(publisher, listener), "messages arrive again")


def a_paused_publisher_misses_no_subscription(cluster):
    """The node finds the PUBLISH first when it resumes, because a part of it has arrived before the subscription."""
    for channel in ("first", "second", "third"):
        cluster.wait_all_live()
        with cluster[0].connect() as publisher, cluster[1].connect() as listener:
            publisher.pipeline([("PUBLISH", "nobody", b"x" * 100000)] * 20)  # The node asks for leases.
            request = encode("PUBLISH", channel, "1") + encode("PUBLISH", channel, "2")
            cluster[0].pause()
            try:
                publisher.send(request[:1])
                listener.call("SUBSCRIBE", channel)
                publisher.send(request[1:])
            finally:
                cluster[0].resume()
            check_equal([listener.read()[2] for _ in range(2)], [b"1", b"2"], "the messages")


def listener_hears(publisher, listener):
    publisher.call("PUBLISH", "calm", "again")
    return select.select([listener.socket], [], [], 0.1)[0]


def a_message_that_cannot_be_sent_is_counted(cluster):
    with cluster[0].connect() as publisher, cluster[1].connect() as listener:
        listener.call("SUBSCRIBE", "news")
        await_subscriptions(cluster)
        cluster[2].kill()
        wait_until(lambda: cluster[0].live_count() == 2, "the dead node is noticed")
        before = int(publisher.info()["peer_publishes_dropped"])
        publisher.send(encode("PUBLISH", "news", "still") * 3)
        check_equal([publisher.read() for _ in range(3)], [1] * 3, "PUBLISH")
        check_equal([listener.read()[2] for _ in range(3)], [b"still"] * 3, "messages to the living")
        check_equal(int(publisher.info()["peer_publishes_dropped"]) - before, 3, "messages dropped")


def body():
    given = arguments()
    with Cluster(given.ringfort) as cluster:
        limit_output(cluster, OUTPUT_MAX)
        run_cases(
            [
                messages_reach_all_nodes_in_order,
                pipelines_mix_messages_with_other_commands,
                a_burst_reaches_all_nodes,
                an_idle_subscriber_receives_a_message_of_any_size,
                python_redis_listens,
                a_stalled_subscriber_is_disconnected,
                keyspace_events_are_published_once,
                mass_expiry_completes_promptly,
                a_paused_publisher_misses_no_subscription,
                a_paused_node_blocks_no_publisher,
                a_message_that_cannot_be_sent_is_counted,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
