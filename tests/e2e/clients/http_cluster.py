"""Tests what /v1/keys does beside other writers, with siblings and with failed replicas."""

import concurrent.futures
import itertools
import json

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.e2e.clients.http_keys import expect, request
from tests.support.cases import arguments, main, run_cases

READER = "reader:secret"
OPTIONS = {
    "partitions": 16,
    "request-timeout-ms": 30000,
    "db.1.consistency": "quorum",
    "db.1.sloppy-quorum": "yes",
}


def add_user(cluster, name, *rules):
    with cluster[0].connect(60) as client:
        check_equal(client.call("ACL", "SETUSER", name, "on", ">secret", "~*", *rules), "OK", "SETUSER")


def read_beside_a_writer(cluster, database, size):
    """The value of a write begins with t if the write has a TTL."""
    writes = itertools.cycle([("SET", "k", "t" * size, "EX", 1000), ("SET", "k", "p" * size)])

    def read():
        seen = []
        while len(seen) < 12 or len(set(seen)) < 2:
            response = expect(200, cluster[len(seen) % 4], "GET", f"k?db={database}", user=READER)
            found = json.loads(response.data)
            check_equal(len(found["value"]), size, "the size")
            seen.append((found["value"][0], found["ttl_ms"] is not None))
        return set(seen)

    with cluster[1].connect(60) as client, concurrent.futures.ThreadPoolExecutor(1) as pool:
        client.pipeline([("SELECT", database), next(writes)])
        reading = pool.submit(read)
        while not reading.done():
            check_equal(client.call(*next(writes)), "OK", "SET")
        check_equal(reading.result(), {("t", True), ("p", False)}, f"database {database}, {size} bytes")


def the_value_and_the_ttl_are_those_of_one_write(cluster):
    add_user(cluster, "reader", "+get", "+pttl", "+select")
    for database, size in (0, 1), (1, 1), (0, 300_000), (1, 300_000):
        read_beside_a_writer(cluster, database, size)


def a_user_without_pttl_sees_no_ttl(cluster):
    add_user(cluster, "blind", "+get", "-rf.with")
    for size in 1, 300_000:
        expect(204, cluster[0], "PUT", "secret?ttl=1000", b"v" * size, user=None)
        found = json.loads(expect(200, cluster[1], "GET", "secret", user="blind:secret").data)
        check_equal(sorted(found), ["key", "value"], "the members")


def a_header_reports_siblings(cluster):
    def headers(path):
        """One of the nodes is no replica, and forwards the read."""
        return {expect(200, cluster[i], "GET", path, user=None).headers["Ringfort-Siblings"] for i in range(4)}

    for key, size in ("cart", 1), ("album", 300_000):
        expect(204, cluster[0], "PUT", f"{key}?context=&w=all", b"a" * size, user=None)
        check_equal(headers(key), {None}, "one value")
        expect(204, cluster[1], "PUT", f"{key}?context=&w=all", b"b" * size, user=None)
        check_equal(headers(key) | headers(f"{key}?raw&r=quorum"), {"true"}, "two values")
        expect(204, cluster[0], "PUT", f"{key}?w=all", b"c", user=None)
        check_equal(headers(key), {None}, "after a plain write")


def a_returned_context_replaces_only_the_own_value(cluster):
    expect(204, cluster[0], "PUT", "draft?context=&w=all", b"other", user=None)
    context = ""
    for i in range(4):
        path = f"draft?context={context}&returncontext&w=all&r=one&sloppy&ttl=1000"
        context = json.loads(expect(200, cluster[i], "PUT", path, b"%d" % i, user=None).data)["context"]
    reply = json.loads(expect(200, cluster[0], "GET", "draft?siblings", user=None).data)
    check_equal(([one["value"] for one in reply["siblings"]], reply.get("more")), (["3", "other"], None), "the read")
    expect(400, cluster[0], "PUT", "draft?returncontext", b"plain", user=None)
    expect(400, cluster[0], "DELETE", f"draft?context={context}&returncontext", user=None)


def a_sloppy_write_needs_one_replica(cluster):
    def statuses(query):
        return {request(cluster[0], "PUT", f"key{i}?{query}", b"v", user=None).status for i in range(40)}

    cluster[2].kill()
    cluster[3].kill()
    wait_until(lambda: statuses("sloppy") == {204}, "all sloppy writes are acknowledged")
    check_equal(statuses("sloppy=yes&w=quorum") | statuses("db=1"), {204}, "sloppy writes")
    check(503 in statuses("w=quorum") and 503 in statuses("db=1&sloppy=no"), "some strict writes are refused")
    expect(200, cluster[0], "GET", "/readyz?db=1", user=None)


def body():
    with Cluster(arguments().ringfort, 4, OPTIONS) as cluster:
        cases = [
            the_value_and_the_ttl_are_those_of_one_write,
            a_user_without_pttl_sees_no_ttl,
            a_header_reports_siblings,
            a_returned_context_replaces_only_the_own_value,
            a_sloppy_write_needs_one_replica,
        ]
        run_cases(cases, cluster)


if __name__ == "__main__":
    main(body)
