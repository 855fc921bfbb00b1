"""Checks the peak resident size of a node while many clients run large commands at once.

Each load would take several times maxmemory-clients if all its commands ran together. Every client
must get its result or -BUSY, at least one must get its result, and the resident size must grow by
little more than the budget.
"""

import os
from concurrent.futures import ThreadPoolExecutor

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import read_text
from chaos.support.resp import Error, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main

MB = 1 << 20
BUDGET_MB = 32
# The allocator keeps freed memory for a while, and AddressSanitizer adds its own.
GROWTH_MB_MAX = 3 * BUDGET_MB
CLIENTS = 32
VALUE = b"x" * 100_000
COUNT = 80  # Values in one request or reply: 8 MB.
OPTIONS = {
    "maxmemory-clients": f"{BUDGET_MB}mb",
    "cache-bytes": "4mb",
    "write-buffer-bytes": "1mb",
    "partitions": 16,
    "request-timeout-ms": 60000,
    "txn-max-time-ms": 60000,
    "script-max-time-ms": 60000,
}
# The loop outlasts a time slice, so that the scripts hold their heaps at the same time.
SCRIPT = "local t = {} for i = 1, 80 do t[i] = ARGV[1] .. i end for i = 1, 1000000 do end return #t"


def status_mb(node, field):
    lines = read_text(f"/proc/{node.pid}/status").splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith(field)) >> 10


def is_refusal(replies):
    """Return whether the commands were refused for lack of memory, and check for other errors."""
    errors = [reply for reply in replies if isinstance(reply, Error)]
    check(not errors or errors[0].word() == "BUSY", f"the only error is -BUSY: {errors[:1]}")
    return bool(errors)


def run_load(cluster, node, name, commands_of, expected):
    """Send commands_of(i) from each client i, and read no reply until all have been sent."""
    connections = [node.connect(120) for _ in range(CLIENTS)]
    before = [status_mb(each, "VmRSS") for each in cluster.nodes]
    for each in cluster.nodes:
        with open(f"/proc/{each.pid}/clear_refs", "w", encoding="ascii") as file:
            file.write("5")  # Resets VmHWM.

    def send(i):
        commands = commands_of(i)
        connections[i].send(b"".join(encode(*command) for command in commands))
        return len(commands)

    def receive(i, count):
        with connections[i] as connection:
            replies = [connection.read() for _ in range(count)]
        return not is_refusal(replies) and check(replies[-1] == expected, f"{name}: the reply") is None

    with ThreadPoolExecutor(CLIENTS) as pool:
        counts = list(pool.map(send, range(CLIENTS)))
        served = sum(pool.map(receive, range(CLIENTS), counts))
    growth = max(status_mb(each, "VmHWM") - rss for each, rss in zip(cluster.nodes, before))
    print(f"{name}: {served} of {CLIENTS} served, the resident size grew by {growth} MB", flush=True)
    check(growth < GROWTH_MB_MAX, f"{name}: {growth} MB with a budget of {BUDGET_MB} MB")
    for each in cluster.nodes:
        with each.connect(60) as client:
            wait_until(lambda: client.info()["client_memory_commands"] == "0", f"{name}: all claims end")
    return served


def check_is_counted(node, name, requests, is_held):
    """Check that the budget counts most of the memory that waiting requests hold."""
    with node.connect(60) as client:
        before = client.info("everything")
        connections = [node.connect(60) for _ in requests]
        for connection, request in zip(connections, requests):
            connection.send(request)
        wait_until(lambda: is_held(client.info("everything")), f"{name}: the node holds the requests")
        after = client.info("everything")
        used, counted = (
            int(after[field]) - int(before[field]) for field in ("allocator_allocated", "client_memory_buffers")
        )
        print(f"{name}: {used} bytes are allocated and {counted} counted", flush=True)
        check(used < 2 * counted, f"{name}: the budget counts the memory")
        for connection in connections:
            connection.close()
        wait_until(
            lambda: int(client.info("everything")["client_memory_buffers"]) < MB, f"{name}: the memory is returned"
        )


def check_waiting_requests(node):
    unfinished = encode("SET", "unfinished", b"x" * MB)[:60_000]
    check_is_counted(
        node,
        "incomplete large values",
        [unfinished] * 100,
        lambda info: int(info["client_memory_buffers"]) >= 100 * len(unfinished),
    )
    keys = [b"%d" % i + b"k" * 50_000 for i in range(20)]
    check_is_counted(
        node,
        "a blocked client",
        [encode("BLPOP", *keys, 0)],
        lambda info: info["blocked_clients"] == "1" and info["client_memory_commands"] == "0",
    )


def add_router(cluster):
    node = DemoNode(cluster, len(cluster.nodes) + 1)
    node.log = os.path.join(cluster.root, f"{node.name}.log")
    options = [text for key, value in OPTIONS.items() if key != "partitions" for text in (f"--{key}", str(value))]
    node.command = [
        cluster.binary,
        "join",
        f"127.0.0.1:{cluster[0].port}",
        "--node-name",
        node.name,
        "--weight",
        "0",
        "--data-dir",
        node.directory,
        "--client-listen",
        f"127.0.0.1:{node.port}",
        "--peer-listen",
        f"127.0.0.1:{node.peer_port}",
        *options,
    ]
    node.launch(node.command)
    cluster.nodes.append(node)
    node.wait_serving()
    return node


def body():
    os.environ["ASAN_OPTIONS"] = os.environ.get("ASAN_OPTIONS", "") + ":quarantine_size_mb=1"
    large = b"y" * (COUNT * len(VALUE) // 2)
    reads = {
        "SRANDMEMBER": (lambda i: [("SRANDMEMBER", f"set{i}", -COUNT)], [VALUE] * COUNT),
        "MGET of large values": (lambda i: [("MGET", "large", "large")], [large] * 2),
        "scripts": (lambda i: [("EVAL", SCRIPT, 1, f"set{i}", VALUE)], 80),
    }
    # Whether one of these finishes depends on how many of the others are still being received.
    writes = {
        "MULTI": (lambda i: [("MULTI",), *[("SISMEMBER", f"set{i}", VALUE)] * COUNT, ("EXEC",)], [1] * COUNT),
        "one large request": (lambda i: [("SMISMEMBER", f"set{i}", *[VALUE] * COUNT)], [1] * COUNT),
    }
    with Cluster(arguments().ringfort, 1, OPTIONS) as cluster:
        with cluster[0].connect(60) as client:
            client.pipeline([("SADD", f"set{i}", VALUE) for i in range(CLIENTS)])
            check_equal(client.call("SET", "large", large, "NX"), "OK", "SET as a transaction")
            check_equal(client.call("SET", "large", large), "OK", "SET")
        for name, (commands_of, expected) in {**reads, **writes}.items():
            served = run_load(cluster, cluster[0], name, commands_of, expected)
            check(served > 0 or name in writes, f"{name}: one of the commands finishes")
            with cluster[0].connect(60) as client:
                check(client.pipeline(commands_of(0))[-1] == expected, f"{name}: it finishes on an idle node")
        check_waiting_requests(cluster[0])
        router = add_router(cluster)
        for name in ("SRANDMEMBER", "scripts"):
            served = run_load(cluster, router, f"{name} through a router", *reads[name])
            check(served > 0, f"{name} through a router: one of the commands finishes")


if __name__ == "__main__":
    main(body)
