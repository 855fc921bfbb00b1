"""Tests guarantees 18 and 19 on four storage nodes and a router: no errors when another node fails, and messages in commit order."""

import threading
from concurrent.futures import ThreadPoolExecutor

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

# A slow machine must not look like a second failure.
OPTIONS = {"partitions": 16, "request-timeout-ms": 20000}
KEYS = 8  # Each storage node is no replica of some.
ROUNDS = 20  # Of each client, before and during a fault.
RACES = 100
APPEND = "redis.call('rpush', KEYS[1], ARGV[1]) return redis.call('llen', KEYS[1])"


def succeed(client, *command):
    reply = client.call(*command)
    check(not isinstance(reply, Error), f"{command}: {reply}")
    return reply


class Worker:
    """A client that writes shared keys in every way, and records its replies."""

    def __init__(self, node, name):
        self.node, self.name = node, name
        self.rounds = 0
        self.increments, self.lengths, self.popped = [], [], []

    def run(self, prefix, done):
        with self.node.connect(60) as client:
            while not done.is_set():
                mark = f"{self.name}/{self.rounds}".encode()
                own = f"{prefix}own:{self.name}:{self.rounds % KEYS}"
                succeed(client, "SET", f"{prefix}shared:{self.rounds % KEYS}", mark)
                succeed(client, "SET", own, mark)
                check_equal(succeed(client, "GET", own), mark, "GET after SET")
                self.increments.append(succeed(client, "INCR", f"{prefix}counter"))
                self.lengths.append(succeed(client, "EVAL", APPEND, 1, f"{prefix}list", mark))
                succeed(client, "RPUSH", f"{prefix}queue", mark)
                self.popped.append(succeed(client, "BLPOP", f"{prefix}queue", 0)[1])
                self.rounds += 1


def survive(cluster, victim, prefix, fail, recover):
    workers = [Worker(node, f"{node.name}.{i}") for node in cluster if node is not victim for i in range(2)]
    done = threading.Event()
    with ThreadPoolExecutor(len(workers)) as pool:
        runs = [pool.submit(worker.run, prefix, done) for worker in workers]

        def make_progress():
            goals = [worker.rounds + ROUNDS for worker in workers]
            wait_until(
                lambda: any(run.done() for run in runs) or all(w.rounds >= goal for w, goal in zip(workers, goals)),
                "all clients make progress",
                120,
            )

        try:
            make_progress()
            fail()
            try:
                make_progress()
            finally:
                recover()
            make_progress()
        finally:
            done.set()
    for run in runs:
        run.result()
    marks = sorted(f"{worker.name}/{i}".encode() for worker in workers for i in range(worker.rounds))
    numbers = list(range(1, len(marks) + 1))
    check_equal(sorted(n for worker in workers for n in worker.increments), numbers, "the replies of INCR")
    check_equal(sorted(n for worker in workers for n in worker.lengths), numbers, "the replies of the script")
    check_equal(sorted(mark for worker in workers for mark in worker.popped), marks, "the popped elements")
    with victim.connect(60) as client:
        check_equal(sorted(succeed(client, "LRANGE", f"{prefix}list", 0, -1)), marks, "what the script has appended")
    count("commands_beside_a_failed_node", 7 * len(marks))
    for node in cluster:
        wait_until(lambda: node.live_count() == len(cluster.nodes), f"{node.name} reaches all members")


def a_killed_node_fails_no_command_elsewhere(cluster):
    victim = cluster[0]  # Contended keys are served by the first replica.

    def restart():
        wait_until(victim.has_ended, "the node has ended")
        victim.start()
        victim.wait_serving()

    survive(cluster, victim, "kill:", victim.kill, restart)


def a_paused_node_fails_no_command_elsewhere(cluster):
    for victim in cluster.nodes[:2]:
        survive(cluster, victim, f"pause:{victim.name}:", victim.pause, victim.resume)


def race(cluster, channel, first, second, stored):
    """Send two pipelines through two nodes at once. At every node, the last message must be what `stored` returns."""
    listeners = [node.connect(60) for node in cluster]
    for listener in listeners:
        listener.call("SUBSCRIBE", channel, "end")
        listener.read()
    with cluster[1].connect(60) as one, cluster[4].connect(60) as other, ThreadPoolExecutor(2) as pool:
        for number in range(RACES):
            succeed(one, "SET", "state", "unknown")
            for run in [pool.submit(one.pipeline, first(number)), pool.submit(other.pipeline, second(number))]:
                run.result()
            expected = stored(one)
            # A write of the key follows the earlier ones, and so does its message.
            one.pipeline([("MULTI",), ("PUBLISH", "end", ""), ("SET", "state", "done"), ("EXEC",)])
            for listener in listeners:
                got = list(iter(listener.read, [b"message", b"end", b""]))
                check_equal(got[-1][2], expected, f"the last message of race {number}")
    for listener in listeners:
        listener.close()


def the_last_message_is_the_stored_value(cluster):
    def writer(name):
        return lambda number: [
            ("MULTI",),
            ("SET", "state", f"{name}{number}"),
            ("PUBLISH", "news", f"{name}{number}"),
            ("EXEC",),
        ]

    race(cluster, "news", writer("a"), writer("b"), lambda client: client.call("GET", "state"))


def the_last_event_agrees_with_the_key(cluster):
    with cluster[0].connect(60) as operator:
        succeed(operator, "CONFIG", "SET", "notify-keyspace-events", "K$g")
    for node in cluster:
        with node.connect(60) as client:
            wait_until(
                lambda: client.call("CONFIG", "GET", "notify-keyspace-events")[1], f"{node.name} has the setting"
            )
    race(
        cluster,
        "__keyspace@0__:state",
        lambda number: [("SET", "state", number)],
        lambda _: [("DEL", "state")],
        lambda client: b"set" if client.call("EXISTS", "state") else b"del",
    )


def counts_cover_the_cluster(cluster):
    """A node that has just been slow is not awaited, so the counts can lag."""
    listeners = [node.connect(60) for node in cluster]
    for listener in listeners:
        listener.call("SUBSCRIBE", "all")
    for node in cluster:
        with node.connect(60) as client:
            wait_until(lambda: client.call("PUBLISH", "all", "x") == len(listeners), f"PUBLISH through {node.name}")
            wait_until(
                lambda: (info := client.info("clients"))["pubsub_clients"] == str(len(listeners))
                and info["connected_clients"] == str(len(listeners) + 1),
                f"INFO through {node.name}",
            )
    for listener in listeners:
        listener.close()


def body():
    with Cluster(arguments().ringfort, 4, OPTIONS) as cluster:
        cluster.add_router()
        run_steps(
            [counts_cover_the_cluster, the_last_message_is_the_stored_value, the_last_event_agrees_with_the_key],
            cluster,
        )
        with cluster[0].connect(60) as operator:
            succeed(operator, "CONFIG", "SET", "notify-keyspace-events", "")
        run_steps([a_killed_node_fails_no_command_elsewhere, a_paused_node_fails_no_command_elsewhere], cluster)


if __name__ == "__main__":
    main(body)
