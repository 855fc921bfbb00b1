#!/usr/bin/python3 -B
"""Writes more than three small disks hold into a cache without maxmemory. Old keys make room.

A compaction can take a disk below its reserve at once, so a write in flight may still be refused.
"""

import os
import random
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import arguments, check, check_equal, count, main, run_claims, served
from disk_full import SmallDisksCluster

IMAGE_MB = 64
OPTIONS = {"disk-reserve": "24mb", "write-buffer-bytes": "256kb", "partitions": 16, "maxmemory-policy": "allkeys-lru",
           "request-timeout-ms": 20000}
VALUE_BYTES = 32 * 1024
WRITES = (48 << 20) // VALUE_BYTES  # Each disk has 44 MB free, with the reserve.


def the_disks_evict_before_they_refuse(cluster):
    with cluster[0].connect(60) as connection:
        check_equal(served(connection, "SET", "hot", "value"), "OK", "the first write")
        refused = []
        for number in range(WRITES):
            reply, hot = connection.pipeline([("SET", f"key:{number}", random.randbytes(VALUE_BYTES)), ("GET", "hot")])
            check_equal(hot, b"value", "the key in use")
            refused += [reply] * (reply != "OK")
            check(len(refused) < WRITES // 100, f"{refused[-1:]}; MB free: {[disk.free_mb() for disk in cluster.disks]}")
        kept = connection.call("DBSIZE")
    check(WRITES // 16 < kept < WRITES, f"{kept} keys are kept")
    count("keys_kept", kept)


def body():
    with SmallDisksCluster(arguments().ringfort, IMAGE_MB, OPTIONS) as cluster:
        cluster.wait_all_live()
        run_claims([the_disks_evict_before_they_refuse], cluster)


main(body)
