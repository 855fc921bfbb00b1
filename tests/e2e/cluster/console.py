"""Tests the requests, the login and the headers of the web console. `./dev console` tests the page in a browser."""

import base64
import http.client
import json
import os
import re
import time

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

ADMIN, VIEWER = "default:hunter2", "viewer:secret"
KEY = b'private\xff\0"'
OPTIONS = {"partitions": 16, "requirepass": "hunter2", "request-timeout-ms": 20000}


def request(node, path, user=ADMIN, method="GET", headers=None, body=None):
    """Return the response, with its body in `data`."""
    credentials = {"Authorization": "Basic " + base64.b64encode(user.encode()).decode()} if user else {}
    connection = http.client.HTTPConnection("127.0.0.1", node.port + 2000, timeout=60)
    connection.request(method, path if path[0] == "/" else "/console/api/" + path, body, credentials | (headers or {}))
    response = connection.getresponse()
    response.data = response.read()
    connection.close()
    return response


def get(node, path, user=ADMIN):
    response = request(node, path, user)
    check_equal(response.status, 200, f"{path}: {response.data[:200]}")
    return json.loads(response.data)


def hex_of(*words):
    return ",".join(word.encode().hex() for word in words)


def read(node, commands, user=ADMIN, db=0):
    return json.loads(
        request(node, f"read?db={db}", user, "POST", None, "\n".join(hex_of(*words) for words in commands)).data
    )


def call(node, *commands):
    with node.connect(60) as client:
        return client.pipeline([("AUTH", "hunter2"), *commands])[1:]


def the_page_is_self_contained_and_has_a_policy(cluster):
    page = request(cluster[0], "/", None)
    policy = page.getheader("Content-Security-Policy")
    check("default-src 'none'" in policy and "script-src 'self';" in policy and "unsafe" not in policy, policy)
    paths = re.findall(r'(?:src|href)="([^"#]*)"', page.data.decode())
    check("console/chart.min.js" in paths, "the page loads the chart library")
    for path in paths:
        check_equal(request(cluster[0], "/" + path, None).status, 200, path)
    check_equal(request(cluster[0], "/console/../x", None).status, 404, "an unknown file")


def data_needs_a_login_and_permission(cluster):
    node = cluster[0]
    rules = "on >secret ~public* +rf.status +rf.activity +rf.ring +rf.explain".split()
    wait_until(lambda: call(node, ("ACL", "SETUSER", "viewer", *rules)) == ["OK"], "the user is created")
    for method, path in (
        ("GET", "/status.json"),
        ("GET", "activity"),
        ("GET", "ring"),
        ("GET", "key?hex=00"),
        ("POST", "read"),
        ("POST", "pause"),
        ("POST", "resume"),
        ("POST", "trace"),
    ):
        check_equal(request(node, path, None, method).status, 401, f"{path} without a login")
    check_equal(request(node, "activity", "viewer:wrong").status, 401, "a wrong password")
    for command in ["RF.SLOWLOG"], ["RF.CHANGES", "LIST"], ["RF.FLUSHED", "SUMMARY"]:
        check(read(node, [command], VIEWER)[0]["error"].startswith("NOPERM"), f"{command} without permission")
    for command in ["RF.CHANGES", "DELETE", "a"], ["RF.FLUSHED", "DISCARD"], ["RF.FLUSHED"]:
        check_equal(request(node, "read", ADMIN, "POST", None, hex_of(*command)).status, 400, f"{command} as a read")
    check_equal(request(node, "pause", VIEWER, "POST").status, 403, "pause without permission")
    check_equal(
        request(node, "pause", ADMIN, "POST", {"Sec-Fetch-Site": "cross-site"}).status, 403, "pause from another site"
    )
    check_equal(request(node, f"key?hex={KEY.hex()}", VIEWER).status, 403, "a key without permission")
    for path in "key", "key?hex=0", "key?hex=zz", "key?hex=00&db=99", "activity?seconds=0":
        check_equal(request(node, path).status, 400, path)


def a_key_has_replicas_and_siblings(cluster):
    for value in b"\xff" * 2000, "text":
        wait_until(lambda value=value: call(cluster[1], ("RF.SET", KEY, value)) == ["OK"], "the sibling is written")

    def inspect():
        key = json.loads(request(cluster[0], f"key?hex={KEY.hex()}").data)
        return key if "values" in key else None

    key = wait_until(inspect, "the key can be read")
    check_equal(
        sorted(replica["member"] for replica in key["placement"]["replicas"]), ["n1", "n2", "n3"], "the replicas"
    )
    check_equal({sibling["value_size"] for sibling in key["values"]["siblings"]}, {4, 2000}, "the siblings")
    rules = "on >secret ~* +@read -get".split()
    wait_until(lambda: call(cluster[0], ("ACL", "SETUSER", "no-get", *rules)) == ["OK"], "the user is created")
    key = json.loads(request(cluster[0], f"key?hex={KEY.hex()}", "no-get:secret").data)
    check("values" not in key and key["values_error"].startswith("NOPERM"), "the siblings without permission for GET")


def a_paged_string_is_read_only_up_to_the_limit(cluster):
    for size, expected in (2**20, "values"), (2**20 + 1, "values_error"):
        check_equal(call(cluster[0], ("SETRANGE", "paged", size - 1, "x")), [size], "the string is stored as pages")
        key = get(cluster[0], f"key?hex={b'paged'.hex()}")
        check_equal(sorted(key), ["placement", expected], f"the response for {size} bytes")
    check(key["values_error"].startswith("TOOLARGE"), "the reason")
    call(cluster[0], ("DEL", "paged"))


def siblings_are_counted_everywhere(cluster):
    """n3 coordinates the requests that it gets, because every node is a replica of every key."""
    node = cluster[2]
    call(node, ("RF.SET", "crowd", 0), ("RF.GET", "crowd"), ("RF.SET", "crowd", 1), ("GET", "crowd"))
    replies = call(node, *(("RF.SET", "crowd", number) for number in range(2, 33)))
    check_equal([reply == "OK" for reply in replies], [True] * 30 + [False], "the writes up to siblings-max")
    call(node, ("RF.GET", "crowd"))
    info = call(node, ("INFO", "ringfort"))[0].decode().split()
    metrics = request(node, "/metrics").data.decode().splitlines()
    for field, metric, value in (
        ("sibling_reads", "ringfort_sibling_reads_total", 2),
        ("siblings_read", "ringfort_siblings_read_total", 34),
        ("siblings_read_max", "ringfort_siblings_read_max", 32),
        ("outcome_too_many_siblings", 'ringfort_operation_failures_total{cause="too_many_siblings"}', 1),
    ):
        check(f"{field}:{value}" in info and f"{metric} {value}" in metrics, f"{field} is {value} in {info}")

    def figures():
        reports = [one for one in get(cluster[0], "activity")["nodes"] if one["name"] == "n3"]
        return [[one[name] for name in ("sibling_reads", "siblings_read_max", "sibling_refusals")] for one in reports]

    wait_until(lambda: figures() == [[2, 32, 1]], lambda: f"the console has the figures of n3: {figures()}")


def browsing_only_reads_and_obeys_the_acl(cluster):
    node, user = cluster[0], "browser:secret"
    rules = "on >secret ~public* +@read -@hash +select|2".split()
    wait_until(lambda: call(node, ("ACL", "SETUSER", "browser", *rules)) == ["OK"], "the user is created")
    call(node, ("SELECT", 2), ("SET", "public", "text"), ("SET", "secret", "text"), ("HSET", "public:hash", "f", "v"))
    page, value, *denied = read(
        node,
        [
            ["SCAN", "0", "COUNT", "100", "TYPE", "string"],
            ["RF.PEEK", "STRING", "public", "1", "2"],
            ["RF.PEEK", "STRING", "secret", "0", "2"],
            ["RF.PEEK", "HASH", "public:hash", "0", "1"],
        ],
        user,
        2,
    )
    check_equal(
        ([base64.b64decode(name) for name in page[1]], value), ([b"public"], [4, [["ZXg="]]]), "the keys and the value"
    )
    check_equal([reply["error"][:6] for reply in denied], ["NOPERM"] * 2, "another key and another type")
    check_equal(
        request(node, "read?db=3", user, "POST", None, hex_of("TYPE", "public")).status, 403, "another database"
    )
    for body in (
        "",
        "zz",
        hex_of("MEMORY"),
        hex_of("MEMORY", "PURGE"),
        hex_of("SCAN", *"0" * 9),
        "\n".join([hex_of("TYPE", "k")] * 151),
        hex_of("TYPE", "public") + "\n" + hex_of("DEL", "public"),
    ):
        check_equal(request(node, "read?db=2", ADMIN, "POST", None, body).status, 400, body[:40])
    check_equal(call(node, ("SELECT", 2), ("EXISTS", "public"))[1], 1, "the key is still there")


def only_the_time_of_a_transaction_is_approximate(cluster):
    for command, expected in ((("SET", "plain", 1), None), (("INCR", "counted"), True)):
        before_ms = int(time.time() * 1000)
        wait_until(lambda: call(cluster[1], command)[0] in ("OK", 1, 2, 3), "the key is written")
        (sibling,) = get(cluster[0], f"/v1/keys/{command[1]}?siblings")["siblings"]
        check_equal(sibling.get("approximate"), expected, f"the mark after {command[0]}")
        check(
            before_ms - 500 <= sibling["timestamp"] <= time.time() * 1000 + 500,
            f"the time after {command[0]}: {sibling}",
        )


def the_activity_of_one_node_is_visible_on_another(cluster):
    def is_complete():
        time.sleep(0.2)
        activity = get(cluster[0], "activity?seconds=900")
        return (
            len(activity["nodes"]) == 3
            and any(sample["writes"] > 0 for sample in activity["history"])
            and any(event["text"].startswith("serving: member 2") for event in activity["events"])
        )

    wait_until(is_complete, "n1 reports all nodes, and the writes and the start of n2")


def spans_of(otlp):
    return [span for resource in otlp["resourceSpans"] for scope in resource["scopeSpans"] for span in scope["spans"]]


def a_command_is_traced_with_the_permissions_of_the_user(cluster):
    def trace(words, user=ADMIN, headers=None):
        return request(cluster[0], "trace?db=1", user, "POST", headers, hex_of(*words))

    result = json.loads(trace(["INCRBY", "traced", "7"]).data)
    check_equal((result["reply"], spans_of(result["trace"])[0]["name"]), ("7", "INCRBY"), "the reply and the root")
    check_equal(trace(["GET", "public"], VIEWER).status, 403, "a trace without permission")
    check_equal(trace(["GET", "k"], ADMIN, {"Sec-Fetch-Site": "cross-site"}).status, 403, "a trace from another site")
    for words in [], ["SHUTDOWN"], ["TRACE", "GET", "k"], ["GET"], ["MGET"] + ["k"] * 300:
        check_equal(trace(words).status, 400, words[:3])


def a_traced_write_whose_reply_cannot_be_shown_says_that_it_ran(cluster):
    for reply in "string.rep('x', 9000000)", "{" * 20 + "1" + "}" * 20:
        response = request(
            cluster[0],
            "trace",
            ADMIN,
            "POST",
            None,
            hex_of("EVAL", f"redis.call('INCR', KEYS[1]) return {reply}", "1", "ran"),
        )
        check(b"the command has run" in response.data or b"resourceSpans" in response.data, response.data[:200])


def a_traced_command_stops_blocking_when_the_browser_leaves(cluster):
    def is_blocked():
        return b"blocked_clients:1" in call(cluster[0], ("INFO", "clients"))[0]

    connection = http.client.HTTPConnection("127.0.0.1", cluster[0].port + 2000, timeout=60)
    connection.request(
        "POST",
        "/console/api/trace",
        hex_of("BLPOP", "jobs", "0"),
        {"Authorization": "Basic " + base64.b64encode(ADMIN.encode()).decode()},
    )
    wait_until(is_blocked, "the command waits")
    connection.close()
    wait_until(lambda: not is_blocked(), "the command ends, and so cannot take a job", 60)


def a_sampled_trace_reaches_the_file(cluster):
    path = os.path.join(cluster[0].directory, "traces-n1.jsonl")
    check(not os.path.exists(path), "there is no file before the first sample")
    wait_until(lambda: call(cluster[0], ("CONFIG", "SET", "trace-one-in", 1)) == ["OK"], "sampling is on")
    call(cluster[0], ("SET", "sampled", "value"))
    wait_until(lambda: b"traces_written:0" not in call(cluster[0], ("INFO", "ringfort"))[0], "a trace is written")
    with open(path) as file:
        root, *others = spans_of(json.loads(file.readline()))
    check_equal(root["name"], "SET", "the root")
    check(
        {span["parentSpanId"] for span in others} <= {span["spanId"] for span in [root, *others]},
        "all parents are there",
    )
    check(abs(int(root["startTimeUnixNano"]) / 1e9 - time.time()) < 600, "the times are Unix times")


def a_dead_node_makes_every_partition_under_replicated(cluster):
    def is_degraded():
        status = get(cluster[0], "/status.json", VIEWER)
        return status["partitions_under_replicated"] == 16 and status["map"] == "-" * 16

    cluster[2].kill()
    wait_until(is_degraded, "the status shows the missing replicas")
    (text,) = call(cluster[0], ("RF.STATUS",))
    check(b"replication:16 of 16" in text, "the text shows them")
    check(b"ringfort remove" not in text, "the status advises no removal that would leave fewer than N members")
    wait_until(
        lambda: [node["name"] for node in get(cluster[0], "activity", VIEWER)["nodes"]] == ["n1", "n2"],
        "two nodes report",
    )


def body():
    with Cluster(arguments().ringfort, 3, OPTIONS) as cluster:
        run_steps(
            [
                the_page_is_self_contained_and_has_a_policy,
                data_needs_a_login_and_permission,
                a_key_has_replicas_and_siblings,
                a_paged_string_is_read_only_up_to_the_limit,
                siblings_are_counted_everywhere,
                browsing_only_reads_and_obeys_the_acl,
                only_the_time_of_a_transaction_is_approximate,
                a_command_is_traced_with_the_permissions_of_the_user,
                a_traced_write_whose_reply_cannot_be_shown_says_that_it_ran,
                a_traced_command_stops_blocking_when_the_browser_leaves,
                a_sampled_trace_reaches_the_file,
                the_activity_of_one_node_is_visible_on_another,
                a_dead_node_makes_every_partition_under_replicated,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
