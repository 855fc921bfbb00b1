"""A context covers exactly the siblings that its client has seen, however many the key has."""

import json
import urllib.request

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error, fields, served
from tests.support.cases import arguments, main, run_steps

COUNT = 700  # Several contexts are needed.


def read(client, key):
    reply = fields(served(client, "RF.WITH", "R", 3, "RF.GET", key))
    return reply["context"], [fields(one)["value"] for one in reply["siblings"]], reply.get("more", 0)


def add_siblings(cluster, key, count):
    """Write as a restore does, which may exceed siblings-max."""
    for index, node in enumerate(cluster):
        with node.connect(60) as client:
            served(client, "RF.BULKLOAD")
            for number in range(index, count, 3):
                served(client, "RF.WITH", "W", 3, "RF.SET", key, number)
    return {b"%d" % number for number in range(count)}


def one_context_covers_128_siblings(cluster):
    values = add_siblings(cluster, "cart", 128)
    with cluster[0].connect(60) as client:
        context, seen, more = read(client, "cart")
        check_equal((set(seen), more), (values, 0), "what the read returns")
        check_equal(served(client, "RF.DEL", "cart", "CONTEXT", context), 128, "the deleted siblings")
        check_equal(read(client, "cart")[1], [], "the remaining siblings")


def more_siblings_are_merged_in_rounds(cluster):
    unseen, merged = add_siblings(cluster, "crowd", COUNT), []
    with cluster[0].connect(60) as client:
        check(isinstance(client.call("RF.SET", "crowd", "further"), Error), "the key is beyond siblings-max")
        with urllib.request.urlopen(f"http://127.0.0.1:{cluster[0].port + 2000}/v1/keys/crowd?siblings") as response:
            page = json.load(response)
        check_equal(len(page["siblings"]) + page["more"], COUNT, "the siblings over HTTP")
        for rounds in range(1, 10):
            context, seen, more = read(client, "crowd")
            check(set(merged) <= set(seen) <= unseen | set(merged), "no replaced sibling returns")
            unseen -= set(seen)
            check_equal(more, len(unseen), "the siblings that were left out")
            merged = [b"merge %d" % rounds]
            served(client, "RF.WITH", "W", 3, "RF.SET", "crowd", *merged, "CONTEXT", context)
            if not more:
                break
        check(rounds > 1, "one context was too small")
        check_equal(read(client, "crowd")[1:], (merged, 0), "the result")


def body():
    with Cluster(arguments().ringfort, 3, {"partitions": 4, "siblings-max": 128}, long_timeout=True) as cluster:
        run_steps([one_context_covers_128_siblings, more_siblings_are_merged_in_rounds], cluster)


if __name__ == "__main__":
    main(body)
