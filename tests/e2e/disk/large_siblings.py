"""Checks the peak memory of a coordinator and of its replicas while many clients use keys with large siblings.

Each load follows a restart, when nothing is cached and no read has yet shown how large the records are.
"""

from concurrent.futures import ThreadPoolExecutor

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.resp import Error, encode
from tests.support.cases import arguments, main

KEYS = 100
VALUE = b"v" * 600_000  # The records have 114 MB together, and little on the disk.
PEAK_MB_MAX = 128
OPTIONS = {
    "partitions": 4,
    "memory-bytes": "128mb",
    "admitted-requests-max": KEYS,
    "request-timeout-ms": 60000,
    "txn-max-time-ms": 60000,
}


def run_load(cluster, command, is_right):
    def receive(connection):
        with connection:
            reply = connection.read()
        check(not isinstance(reply, Error) and is_right(reply), f"{command}: {str(reply)[:200]}")

    cluster.stop()
    cluster.start()
    connections = [cluster[0].connect(120) for _ in range(KEYS)]
    connections[-1].call("PING")
    cluster[0].pause()  # The requests then arrive together.
    for key, connection in enumerate(connections):
        connection.send(encode(command[0], key, *command[1:]))
    cluster[0].resume()
    with ThreadPoolExecutor(KEYS) as pool:
        list(pool.map(receive, connections))
    for node in cluster:
        with node.connect(120) as connection:
            peak = int(connection.info("memory")["allocator_allocated_peak"]) >> 20
        print(f"{command[0]}: {node.name} has used {peak} MB", flush=True)
        check(peak < PEAK_MB_MAX, f"{command[0]}: {node.name} has used {peak} MB")


def body():
    with Cluster(arguments().ringfort, 3, OPTIONS) as cluster:
        cluster[0].terminate()  # The first load must repair every key.
        with cluster[1].connect(120) as connection:
            for key in range(KEYS):
                for reply in connection.pipeline([("RF.SET", key, VALUE)] * 2):
                    check(not isinstance(reply, Error), f"RF.SET: {reply}")
        run_load(cluster, ["STRLEN"], lambda reply: reply == len(VALUE))
        run_load(cluster, ["EXISTS"], lambda reply: reply == 1)
        run_load(cluster, ["GET"], lambda reply: reply == VALUE)
        run_load(cluster, ["GETRANGE", 0, 1], lambda reply: reply == VALUE[:2])
        run_load(cluster, ["RF.GET"], lambda reply: [VALUE in sibling for sibling in reply[3]] == [True, True])
        run_load(cluster, ["RF.SET", "small"], bool)
        run_load(cluster, ["DEL"], lambda reply: reply == 1)


if __name__ == "__main__":
    main(body)
