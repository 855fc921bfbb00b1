"""Checks that redis-benchmark completes without errors in both modes, with and without pipelining.
"""

import csv

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from tests.support.cases import arguments, main, run_steps

REQUESTS = 1000
TESTS = {"ping": ["PING_INLINE", "PING_MBULK"], "set": ["SET"], "get": ["GET"], "mset": ["MSET (10 keys)"]}


def benchmark(port, pipeline, *more):
    """Run all tests. redis-benchmark ends with status 1 at the first error reply."""
    output = run(
        [
            "redis-benchmark",
            "-p",
            str(port),
            "-c",
            "50",
            "-P",
            str(pipeline),
            "-n",
            str(REQUESTS),
            "-r",
            "10000",
            "-d",
            "100",
            "-t",
            ",".join(TESTS),
            "--csv",
            *more,
        ],
        seconds=120,
    )
    check("error" not in output.lower() and "WARNING" not in output, output)
    rows = [row for row in csv.reader(output.splitlines()) if len(row) > 1 and row[0] != "test"]
    names = [row[0] for row in rows]
    check_equal(names, sum(TESTS.values(), []), f"tests that ran on port {port}, -P {pipeline}")
    for name, rate, *_ in rows:
        check(float(rate) > 0, f"{name}: {rate} requests per second")
        print(f"   -P {pipeline} {' '.join(more)} {name}: {float(rate):.0f} requests/s", flush=True)
    count("redis_benchmark_requests", REQUESTS * len(rows))


def standalone_mode_works(cluster):
    for node, pipeline in ((cluster[0], 1), (cluster[1], 16)):
        benchmark(node.port, pipeline)


def cluster_mode_works(cluster):
    for node, pipeline in ((cluster[2], 1), (cluster[0], 16)):
        benchmark(node.cluster_port, pipeline, "--cluster")


def resp3_and_threads_work(cluster):
    benchmark(cluster[0].port, 16, "-3", "--threads", "2")


def the_written_keys_exist(cluster):
    with cluster[0].connect() as connection:
        keys = connection.call("KEYS", "key:*")
        check(keys, "redis-benchmark left keys")
        values = [connection.call("GET", key) for key in keys[:1000]]
        check_equal({len(value) for value in values}, {100}, "sizes of the values")


def body():
    given = arguments()
    # 50 clients with 16 MSETs of 10 keys each make 8,000 concurrent writes, which is slow on a busy
    # machine.
    with Cluster(given.ringfort, options={"request-timeout-ms": 20000}) as cluster:
        run_steps([standalone_mode_works, cluster_mode_works, resp3_and_threads_work, the_written_keys_exist], cluster)


if __name__ == "__main__":
    main(body)
