"""Counts the small writes of one real node whose sync must also store metadata of the file system.

That is the case if the size of the newest WAL or the end of its written blocks has moved. Space that is reserved but
unwritten does not help, and counts as a hole.
"""

import glob
import os
import random

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import read_text

REQUESTS, VALUE_SIZE = 500, 1000
SHARE_MAX = 0.1
WITHOUT_ZEROS = [{"wal-zero-fill": "no"}, {"sync": "os"}]


def shape(node):
    with open(max(glob.glob(os.path.join(node.directory, "store", "*.log"))), "rb") as file:
        size = os.fstat(file.fileno()).st_size
        return size, size and os.lseek(file.fileno(), 0, os.SEEK_HOLE)


def measure_share(binary, options, requests):
    """Return the part of the SETs that have changed the metadata, or None if the file system gets no zeros."""
    noise, shapes = random.Random(1).randbytes, set()
    with Cluster(binary, nodes=1, options=options, long_timeout=True) as cluster, cluster[0].connect(60) as client:
        if "wal-zero-fill has no effect, because the file system" in read_text(cluster[0].log):
            return None
        for number in range(requests):
            check_equal(client.call("SET", f"key:{number}", noise(VALUE_SIZE)), "OK", "SET")
            shapes.add(shape(cluster[0]))
    return len(shapes) / requests


def check_limits(binary):
    """Fail if many syncs write metadata by default, or if a setting that forbids the zeros does not."""
    share = measure_share(binary, {}, REQUESTS)
    if share is None:
        print("The metadata of syncs is not counted on this file system.")
        return
    print(f"SET of {VALUE_SIZE} bytes: {share:.1%} of the syncs write metadata")
    check(share <= SHARE_MAX, f"at most {SHARE_MAX:.0%} of the syncs may write metadata")
    for options in WITHOUT_ZEROS:
        check(measure_share(binary, options, REQUESTS // 5) > 1 - SHARE_MAX, f"the WAL gets no zeros with {options}")
