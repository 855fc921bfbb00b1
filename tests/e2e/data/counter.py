"""Tests INCR and related commands: replies match Redis on every node, and each increment counts
exactly once despite kill -9.
"""

import random
import threading
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import start_redis, stop
from chaos.support.resp import Connection, Error, fields
from chaos.support.waiting import in_time, wait_until
from tests.support.cases import arguments, main, run_cases

COMMANDS = 600
KILLS = 4
KEYS = ["hits", "votes", "{hits}more"]
THREADS_PER_NODE = 2
VALUES = [
    "5",
    "-3",
    "0",
    "1.5",
    "10.50",
    "5.0e3",
    "abc",
    "",
    " 1",
    "9223372036854775806",
    "-9223372036854775808",
    "3.0",
    "99999999999999999999",
    "inf",
]
AMOUNTS = [
    "1",
    "2",
    "-7",
    "0",
    "x",
    "0.1",
    "-0.3",
    "2.5e2",
    "1.25",
    "9223372036854775807",
    "-9223372036854775808",
    "1e400",
    "nan",
    "010",
]


def random_command(generator):
    """One command on one of three keys."""
    key = generator.choice(["a", "b", "c"])
    amount, value = generator.choice(AMOUNTS), generator.choice(VALUES)
    return generator.choice(
        [
            ("INCR", key),
            ("INCR", key),
            ("DECR", key),
            ("INCRBY", key, amount),
            ("DECRBY", key, amount),
            ("INCRBYFLOAT", key, amount),
            ("INCRBYFLOAT", key, amount),
            ("GET", key),
            ("STRLEN", key),
            ("MGET", "a", "b", "c"),
            ("EXISTS", key),
            ("TYPE", key),
            ("TTL", key),
            ("DEL", key),
            ("SET", key, value),
            ("SET", key, value, "EX", "1000"),
            ("SET", key, value, "KEEPTTL"),
            ("SET", key, value, "GET"),
            ("EXPIRE", key, "1000"),
            ("EXPIRE", key, "9999999999999", "GT"),
            ("GETRANGE", key, "1", "3"),
            ("BITCOUNT", key),
            ("PERSIST", key),
            ("GETEX", key, "EX", "500"),
            ("EXPIRE", key, "-1"),
            ("FLUSHDB",),
        ]
    )


def replies_match_redis(cluster):
    """Send the commands sequentially, each through a random node."""
    generator = random.Random(5)
    redis, port = start_redis(f"{cluster.root}/redis")
    try:
        there = Connection(port)
        here = [node.connect(30) for node in cluster]
        for number in range(COMMANDS):
            command = random_command(generator)
            answers = [connection.call(*command) for connection in (generator.choice(here), there)]
            if command[0] == "TTL":  # The two servers measure at different times.
                answers = [min(answer, 0) for answer in answers]
            check_equal(*answers, f"command {number}: {command}")
    finally:
        stop(redis)
    count("counter_replies_as_redis", COMMANDS)


class Counter(threading.Thread):
    """Increments keys through one node while that node is up."""

    def __init__(self, node, number):
        super().__init__(daemon=True)
        self.node, self.random = node, random.Random(number)
        self.done = {key: 0 for key in KEYS}
        self.unknown = {key: 0 for key in KEYS}
        self.is_stopping = False

    def run(self):
        connection = None
        while not self.is_stopping:
            key, amount = self.random.choice(KEYS), self.random.randint(1, 5)
            sent = False
            try:
                connection = connection or self.node.connect(5)
                sent = True
                reply = connection.call("INCRBY", key, amount)
                if isinstance(reply, Error):
                    self.unknown[key] += amount if reply.word() == "UNCERTAIN" else 0
                    time.sleep(0.01)
                else:
                    self.done[key] += amount
            except (OSError, EOFError):
                self.unknown[key] += amount if sent else 0
                connection = None
                time.sleep(0.01)


def no_increment_is_lost_or_counted_twice(cluster):
    """Kill the nodes in turn while clients increment through all of them."""
    counters = [Counter(node, number) for number, node in enumerate(list(cluster) * THREADS_PER_NODE)]
    for counter in counters:
        counter.start()
    for number in range(KILLS):
        victim = cluster[number % 3]
        others = [counter for counter in counters if counter.node is not victim]
        wait_until(
            lambda: all(sum(counter.done.values()) > 20 * (number + 1) for counter in counters),
            "all clients make progress",
        )
        victim.kill()
        before = sum(sum(counter.done.values()) for counter in others)
        wait_until(
            lambda: sum(sum(counter.done.values()) for counter in others) > before + 50,
            f"the others count without {victim.name}",
        )
        victim.start()
        victim.wait_serving()
        cluster.wait_all_live()
    for counter in counters:
        counter.is_stopping = True
    for counter in counters:
        counter.join()
    for key in KEYS:
        done = sum(counter.done[key] for counter in counters)
        unknown = sum(counter.unknown[key] for counter in counters)
        shown = {int(node.connect(30).call("GET", key)) for node in cluster}
        check_equal(len(shown), 1, f"what the nodes show of {key}: {shown}")
        total = shown.pop()
        check(done <= total <= done + unknown, f"{key} is {total}; {done} were acknowledged, {unknown} are unknown")
        count("counter_acknowledged", done)
        count("counter_unknown", unknown)
        clients = [node.connect(30) for node in cluster]
        for client in clients:  # The restarted node compacts its counters from before the kill.
            client.call("INCRBY", key, 0)
        wait_until(
            lambda: all(held is not None and len(held) <= 3 for held in clients[0].explain(key).values()),
            lambda: f"{key} has one counter for each node: {clients[0].explain(key)}",
        )
        check_equal(int(clients[0].call("GET", key)), total, f"{key} after that")


def check_expires_at(nodes, key, expires_ms):
    """Check that the first read after a node's clock passes `expires_ms` finds no key."""

    def now_ms(node):
        seconds, microseconds = map(int, node.call("TIME"))
        return seconds * 1000 + microseconds // 1000

    for node in nodes:
        wait_until(lambda node=node: now_ms(node) > expires_ms, f"TIME passes the expiry time of {key}")
        check_equal(node.call("GET", key), None, f"GET {key} after its expiry time")


def incr_keeps_the_ttl_and_the_whole_counter_expires(cluster):
    nodes = [node.connect(30) for node in cluster]

    def is_counted():
        check_equal(nodes[0].call("SET", "limited", "5", "PX", "1500"), "OK", "SET with a TTL")
        expires_ms = nodes[0].call("PEXPIRETIME", "limited")
        shown = [node.call("INCR", "limited") for node in nodes]
        check_equal(shown, [6, 7, 8], "INCR through each node")
        left = nodes[1].call("PTTL", "limited")
        check(0 < left <= 1500, f"PTTL after INCR: {left}")
        check_equal(
            [node.call("PEXPIRETIME", "limited") for node in nodes], [expires_ms] * 3, "the expiry time after INCR"
        )
        return expires_ms

    check_expires_at(nodes, "limited", in_time(1500, is_counted))
    wait_until(lambda: not any(nodes[0].explain("limited").values()), "nothing is left of it")
    check_equal([node.call("INCR", "limited") for node in nodes], [1, 2, 3], "INCR after that")
    check_equal(nodes[0].call("TTL", "limited"), -1, "TTL after that")


def scan_and_rf_get_show_one_value(cluster):
    nodes = [node.connect(30) for node in cluster]
    for node in nodes:
        node.call("INCRBY", "shown", 5)
    for node in nodes:
        check_equal(
            node.call("SCAN", "0", "MATCH", "shown", "COUNT", "10000"),
            [b"0", [b"shown"]],
            "SCAN finds the counter once",
        )
        siblings = fields(node.call("RF.GET", "shown"))["siblings"]
        check_equal([fields(sibling)["value"] for sibling in siblings], [b"15"], "RF.GET")
    context = fields(nodes[0].call("RF.GET", "shown"))["context"]
    nodes[1].call("RF.SET", "shown", "1", "CONTEXT", context)
    check_equal([node.call("INCR", "shown") for node in nodes], [2, 3, 4], "INCR after RF.SET")


def a_rate_limiter_works(cluster):
    """The client whose INCR returns 1 sets the TTL. Later increments through any node keep it."""
    nodes = [node.connect(30) for node in cluster]

    def window(number):
        shown = [nodes[(number + i) % 3].call("INCR", "limit") for i in range(2)]
        check_equal(shown, [1, 2], f"INCR in window {number}")
        check_equal(nodes[number].call("PEXPIRE", "limit", 1000), 1, "PEXPIRE of a counter")
        expires_ms = nodes[number].call("PEXPIRETIME", "limit")
        check_equal([node.call("INCR", "limit") for node in nodes], [3, 4, 5], "INCR before expiry")
        left = nodes[(number + 1) % 3].call("PTTL", "limit")
        check(0 < left <= 1000, f"PTTL of a counter: {left}")
        return expires_ms

    for number in range(3):
        expires_ms = in_time(1000, lambda number=number: window(number), undo=lambda: nodes[0].call("DEL", "limit"))
        check_expires_at(nodes, "limit", expires_ms)
    wait_until(lambda: not any(nodes[0].explain("limit").values()), "nothing is left of it")

    def is_kept():
        check_equal([node.call("INCR", "kept") for node in nodes], [1, 2, 3], "INCR")
        check_equal(
            [nodes[0].call("PEXPIRE", "kept", 1000), nodes[1].call("PERSIST", "kept")], [1, 1], "PEXPIRE and PERSIST"
        )
        check_equal(nodes[2].call("TTL", "kept"), -1, "TTL after PERSIST")

    in_time(1000, is_kept, undo=lambda: nodes[0].call("DEL", "kept"))
    nodes[2].call("SET", "clock", "1", "PX", 1200)
    wait_until(lambda: nodes[2].call("EXISTS", "clock") == 0, "that time has passed")
    check_equal([node.call("INCR", "kept") for node in nodes], [4, 5, 6], "INCR after PERSIST")


def body():
    binary = arguments().ringfort
    with Cluster(binary) as cluster:
        cluster.wait_all_live()
        run_cases([replies_match_redis, a_rate_limiter_works, no_increment_is_lost_or_counted_twice], cluster)
    with Cluster(binary, options={"consistency": "quorum"}) as cluster:  # Convergent counters.
        cluster.wait_all_live()
        run_cases(
            [
                incr_keeps_the_ttl_and_the_whole_counter_expires,
                scan_and_rf_get_show_one_value,
                a_rate_limiter_works,
                no_increment_is_lost_or_counted_twice,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
