"""Writes more than three small disks hold into a cache without maxmemory. Old keys make room."""

import random
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.resp import served
from tests.e2e.disk.disk_full import SmallDisksCluster
from tests.support.cases import arguments, main, run_steps

IMAGE_MB = 64
OPTIONS = {
    "disk-reserve": "24mb",
    "write-buffer-bytes": "256kb",
    "partitions": 16,
    "maxmemory-policy": "allkeys-lru",
    "request-timeout-ms": 20000,
}
VALUE_BYTES = 32 * 1024
WRITES = (48 << 20) // VALUE_BYTES  # Each disk has 44 MB free, with the reserve.


def the_disks_evict_before_they_refuse(cluster):
    with cluster[0].connect(60) as connection:
        check_equal(served(connection, "SET", "hot", "value"), "OK", "the first write")
        longest, alerted = 0, False
        for number in range(WRITES):
            began = time.monotonic()
            reply, hot = connection.pipeline([("SET", f"key:{number}", random.randbytes(VALUE_BYTES)), ("GET", "hot")])
            check_equal(hot, b"value", "the key in use")
            check(reply == "OK", f"write {number}: {reply}; MB free: {[disk.free_mb() for disk in cluster.disks]}")
            longest = max(longest, time.monotonic() - began)
            alerted = alerted or (number % 64 == 0 and b"evicts keys for lack of disk" in connection.call("RF.STATUS"))
        kept = connection.call("DBSIZE")
    check(alerted, "no alert has reported the eviction")
    check(WRITES // 32 < kept < WRITES, f"{kept} keys are kept")
    count("keys_kept", kept)
    count("longest_wait_ms", int(1000 * longest))


def body():
    with SmallDisksCluster(arguments().ringfort, IMAGE_MB, OPTIONS) as cluster:
        cluster.wait_all_live()
        run_steps([the_disks_evict_before_they_refuse], cluster)


if __name__ == "__main__":
    main(body)
