"""Checks that a bulk load gets no error although RocksDB keeps stopping its writes until a flush has ended."""

import os

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from tests.support.cases import arguments, main

# Each value fills more than all write buffers, so nearly every write waits for a flush.
OPTIONS = {"write-buffer-bytes": "64kb", "partitions": 16}
VALUE_SIZE = 200_000
WRITES = 300


def body():
    value = os.urandom(VALUE_SIZE)
    with Cluster(arguments().ringfort, 1, OPTIONS, long_timeout=True) as cluster, cluster[0].connect() as connection:
        replies = connection.pipeline([("SET", f"key:{number % 20}", value) for number in range(WRITES)])
        check_equal({str(reply) for reply in replies}, {"OK"}, "the replies")


if __name__ == "__main__":
    main(body)
