"""Tests /v1/keys. The examples in docs/clients/http.md cover the basic requests."""

import base64
import concurrent.futures
import contextlib
import http.client
import json
import socket

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

PASSWORD = "hunter2"


def request(node, method, path, body=None, user=f"default:{PASSWORD}", **headers):
    """Return the response, with its body in `data`. Underscores in header names stand for hyphens."""
    headers = {name.replace("_", "-"): value for name, value in headers.items()}
    if user is not None:
        headers["Authorization"] = "Basic " + base64.b64encode(user.encode()).decode()
    connection = http.client.HTTPConnection("127.0.0.1", node.port + 2000, timeout=60)
    connection.request(method, path if path[0] == "/" else "/v1/keys/" + path, body, headers)
    response = connection.getresponse()
    response.data = response.read()
    connection.close()
    return response


def expect(status, *given, **more):
    response = request(*given, **more)
    check_equal(response.status, status, f"{given[1:3]}: {response.data[:200]}")
    return response


def connect(node):
    client = node.connect(60)
    client.call("AUTH", PASSWORD)
    return client


def keys_and_values_are_binary_safe(node):
    value = bytes(range(256))
    expect(204, node, "PUT", "a%00%ff/+b?db=3&ttl_ms=500000", value)
    with connect(node) as client:
        check_equal(client.pipeline([("SELECT", 3), ("GET", b"a\0\xff/+b")])[1], value, "the stored value")
    check_equal(expect(200, node, "GET", "a%00%ff/+b?db=3&raw").data, value, "the raw value")
    found = json.loads(expect(200, node, "GET", "a%00%ff/+b?db=3").data)
    check_equal(
        [base64.b64decode(found[name]) for name in ("key_base64", "value_base64")], [b"a\0\xff/+b", value], "JSON"
    )
    check(0 < found["ttl_ms"] <= 500000, "the TTL")
    for text in "", '"\\\n\x01\u00e9\U0001f600':
        expect(204, node, "PUT", "text", iter([text.encode()]))  # An iterator is sent in chunks.
        check_equal(json.loads(expect(200, node, "GET", "text").data)["value"], text, "text in JSON")


def invalid_requests_change_nothing(node):
    with connect(node) as client:
        client.call("RPUSH", "list", "x")
    expect(400, node, "PUT", "k", b"abc", Content_Range="bytes 1-3/9")
    for status, method, path in (
        (400, "PUT", "k?ttl=0"),
        (400, "PUT", "k?ttl="),
        (400, "PUT", "k?tll=1"),
        (400, "PUT", "k?db=16"),
        (400, "PUT", "k?w=1&w=2"),
        (400, "PUT", "k?w=99"),
        (400, "PUT", "k?w="),
        (400, "PUT", "k?w=most"),
        (400, "PUT", "k?sloppy=maybe"),
        (400, "GET", "/readyz?db=16"),
        (400, "PUT", "k?context=forged"),
        (400, "PUT", "k%2"),
        (400, "PUT", "/v1/keys/"),
        (405, "POST", "k"),
        (409, "GET", "list"),
        (404, "DELETE", "k"),
        (404, "GET", "/v1/other"),
    ):
        check("error" in json.loads(expect(status, node, method, path, b"v").data), "the error is JSON")
    expect(400, node, "PUT", "k", b"v", If_Match="unquoted")
    expect(413, node, "PUT", "k", bytes(8 * 1024 * 1024 + 1))
    expect(404, node, "GET", "k")


def conditions_hold_for_small_and_large_values(node):
    for value in b"small", bytes(300 * 1024):
        expect(412, node, "PUT", "c", value, If_Match="*")
        etag = expect(204, node, "PUT", "c", value, If_None_Match="*").headers["ETag"]
        expect(412, node, "PUT", "c", b"other", If_None_Match="*")
        expect(304, node, "GET", "c", If_None_Match=f'"x", W/{etag}')
        expect(412, node, "PUT", "c", b"other", If_Match=f"W/{etag}")
        newer = expect(204, node, "PUT", "c", value + b"2", If_Match=etag).headers["ETag"]
        check_equal(expect(412, node, "DELETE", "c", If_Match=etag).headers["ETag"], newer, "the current tag")
        expect(204, node, "DELETE", "c", If_Match=newer)


def concurrent_compare_and_set_loses_no_update(node):
    def increment(_):
        response = expect(200, node, "GET", "counter?raw")
        return request(node, "PUT", "counter", str(int(response.data) + 1), If_Match=response.headers["ETag"]).status

    expect(204, node, "PUT", "counter", b"0")
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        statuses = list(pool.map(increment, range(80)))
    check(set(statuses) <= {204, 412}, f"statuses: {statuses}")
    check_equal(int(expect(200, node, "GET", "counter?raw").data), statuses.count(204), "the counter")


def permissions_apply(node):
    with connect(node) as client:
        check_equal(client.call("ACL", "SETUSER", "app", "on", ">a:b", "~app:*", "+get", "+set"), "OK", "SETUSER")
    check("Basic" in expect(401, node, "PUT", "app:1", b"v", user=None).headers["WWW-Authenticate"], "the challenge")
    expect(401, node, "GET", "app:1", user="app:wrong")
    expect(204, node, "PUT", "app:1", b"v", user="app:a:b")
    expect(200, node, "GET", "app:1", user="app:a:b")
    for method, path in ("GET", "other"), ("DELETE", "app:1"), ("PUT", "app:1?db=1"):
        expect(403, node, method, path, b"changed", user="app:a:b")
    expect(403, node, "PUT", "app:1", b"changed", Origin="http://evil.example")
    expect(403, node, "PUT", "app:1", b"changed", Sec_Fetch_Site="cross-site")
    response = expect(200, node, "GET", "app:1?raw", Origin=f"http://127.0.0.1:{node.port + 2000}")
    check_equal(response.data, b"v", "the value")
    check_equal(
        response.headers["Cross-Origin-Resource-Policy"], "same-origin", "the policy for other sites that embed it"
    )


def waiting_requests_do_not_block_the_health_probe(node):
    with connect(node) as client:
        client.call("CLIENT", "PAUSE", 100000, "WRITE")
        held = [http.client.HTTPConnection("127.0.0.1", node.port + 2000, timeout=60) for _ in range(3)]
        for connection in held:
            connection.request(
                "PUT", "/v1/keys/paused", b"v", {"Authorization": "Basic " + base64.b64encode(b":hunter2").decode()}
            )
        wait_until(lambda: client.call("CLIENT", "LIST").count(b"cmd=set") == len(held), "the requests wait")
        expect(200, node, "GET", "/healthz", user=None)
        client.call("CLIENT", "KILL", "TYPE", "normal")
        check_equal([connection.getresponse().status for connection in held], [504] * len(held), "killed sessions")
        client.call("CLIENT", "UNPAUSE")


def wrong_passwords_do_not_keep_other_clients_out(node):
    guess = b"GET /v1/keys/k HTTP/1.0\r\nAuthorization: Basic " + base64.b64encode(b":guess") + b"\r\n\r\n"
    with contextlib.ExitStack() as stack:
        guessers = [
            stack.enter_context(socket.create_connection(("127.0.0.1", node.port + 2000), 60, ("127.0.0.3", 0)))
            for _ in range(450)
        ]  # More than can have a command in flight.
        for guesser in guessers:
            with contextlib.suppress(OSError):  # The node may have displaced the connection.
                guesser.sendall(guess)
        expect(200, node, "GET", "/healthz", user=None)
        expect(204, node, "PUT", "admitted", b"v")


def repeated_headers_do_not_multiply_memory(node):
    with socket.create_connection(("127.0.0.1", node.port + 2000), 60) as connection:
        connection.sendall(b"GET /healthz HTTP/1.0\r\nA: " + b"a" * 4000 + b"\r\n" + b"A: a\r\n" * 50 + b"\r\n")
        check(b" 431 " in connection.recv(100), "the request is refused")


def the_cookies_of_other_applications_are_ignored(node):
    for count, size in ((1, 8000), (1, 16000), (4, 4000), (180, 80)):
        cookies = "; ".join(f"c{number}={'v' * size}" for number in range(count))
        expect(200, node, "GET", "/healthz", user=None, Cookie=cookies)


def an_unread_response_counts_with_its_escapes(node):
    expect(204, node, "PUT", "zeros", bytes(3 << 20))  # It has 18 MB as JSON, and the limit is 16 MB.
    with connect(node) as client:
        check_equal(client.call("CONFIG", "SET", "maxmemory-clients", "256mb"), "OK", "CONFIG SET")

    def is_refused():
        with socket.create_connection(("127.0.0.1", node.port + 2000), 60) as slow:
            slow.sendall(
                b"GET /v1/keys/zeros HTTP/1.0\r\nAuthorization: Basic " + base64.b64encode(b":hunter2") + b"\r\n\r\n"
            )
            is_held = b" 200 " in slow.recv(100)
            expect(204, node, "PUT", "small", b"v")
            return is_held and request(node, "GET", "zeros?raw").status == 503

    wait_until(is_refused, "another large value is refused meanwhile")
    wait_until(lambda: request(node, "GET", "zeros?raw").status == 200, "the memory is available again")


def a_node_without_a_password_refuses_foreign_host_names(node):
    with connect(node) as client:
        check_equal(client.call("CONFIG", "SET", "requirepass", ""), "OK", "the password is removed")
    expect(403, node, "PUT", "k", b"v", user=None, Host="rebound.example:9001")
    expect(204, node, "PUT", "k", b"v", user=None, Host="localhost")


def body():
    with Cluster(arguments().ringfort, 1, {"requirepass": PASSWORD, "request-timeout-ms": 30000}) as cluster:
        run_cases(
            [
                keys_and_values_are_binary_safe,
                invalid_requests_change_nothing,
                conditions_hold_for_small_and_large_values,
                concurrent_compare_and_set_loses_no_update,
                permissions_apply,
                waiting_requests_do_not_block_the_health_probe,
                wrong_passwords_do_not_keep_other_clients_out,
                repeated_headers_do_not_multiply_memory,
                the_cookies_of_other_applications_are_ignored,
                an_unread_response_counts_with_its_escapes,
                a_node_without_a_password_refuses_foreign_host_names,
            ],
            cluster[0],
        )


if __name__ == "__main__":
    main(body)
