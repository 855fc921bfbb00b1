#!/usr/bin/python3 -B
"""Runs a hiredis client with long pipelines, binary keys and values, and large values."""

import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Cluster, arguments, main, run, run_claims


def writes_through_one_node_are_read_through_another(cluster, client):
    for writer, reader in ((0, 1), (1, 2), (2, 2)):
        ports = [str(cluster[writer].port), str(cluster[reader].port)]
        print(run([client, *ports], seconds=120), end="", flush=True)


def body():
    given = arguments("client")
    with Cluster(given.ringfort, options={"request-timeout-ms": 10000}) as cluster:
        run_claims([writes_through_one_node_are_read_through_another], cluster, given.client)


main(body)
