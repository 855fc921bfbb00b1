"""Tests the web console in headless Chromium, and saves a screenshot of each state.

    python3 -m tests.console.console RINGFORT DIRECTORY
"""

import os
import pathlib
import re

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import run, spawn, stop
from chaos.support.waiting import wait_until
from tests.console.browser import Browser
from tests.support.cases import arguments, main, run_steps

PASSWORD = "correct horse \u00e9"
HOSTILE_KEY = b"<img src=x onerror=alert(1)>\xff\0"
SHOTS = pathlib.Path(arguments("directory").directory)


def origin(cluster):
    return f"http://127.0.0.1:{cluster[0].port + 2000}/"


def bench(cluster, *more):
    nodes = ",".join(f"127.0.0.1:{node.port}" for node in cluster.nodes[:3])
    return [cluster.binary, "bench", "--nodes", nodes, "--prefix", "user:", "--keys", "20000", "--quiet", *more]


def rows(browser, table):
    return browser.evaluate(
        f"[...document.querySelectorAll('{table} tbody tr')].map(row => [...row.cells].map(cell => cell.innerText))"
    )


def an_idle_cluster_is_healthy(cluster, browser):
    browser.call("Page.navigate", url=origin(cluster))
    browser.wait_for("#health", "Healthy")
    browser.wait_for("#tiles", "3 of 3")
    wait_until(lambda: browser.text(".tile:nth-child(4) strong") == "0", "the request rate is 0")
    check_equal(browser.text("#regions"), "", "the regions of a cluster that has one")
    browser.screenshot(SHOTS / "idle.png")


def an_error_in_drawing_is_shown_and_polling_goes_on(cluster, browser):
    browser.evaluate("ring.getContext = () => { throw new Error('No canvas.'); }; 0")
    browser.wait_for("#problem", "No canvas.")
    browser.evaluate("delete ring.getContext")
    wait_until(lambda: browser.text("#problem") == "", "the page recovers")


def a_key_shows_its_replicas_and_siblings_as_text(cluster, browser):
    with cluster[1].connect(60) as client:
        client.pipeline(
            [
                ("RF.SET", HOSTILE_KEY, "<script>alert(1)</script>\u202e"),
                ("RF.SET", HOSTILE_KEY, b"\xfe" * 5000),
                ("RF.SET", "cart:1042", '{"items":["kettle"]}'),
                ("RF.SET", "cart:1042", '{"items":["teapot","cups"]}'),
                ("HSET", "..", "field", "value"),
            ]
        )
    browser.click("[href='#keys']")
    for key, expected in (
        (r"<img src=x onerror=alert(1)>\xff\x00", r"<script>alert(1)</script>\xe2\x80\xae"),
        ("..", "1field"),
        ("missing", "does not exist"),
        ("cart:1042", "2 siblings"),
    ):
        browser.submit("#inspect", key=key)
        browser.wait_for("#inspection", expected)
        for node in cluster.nodes:
            browser.wait_for("#replicas table", node.name)
    browser.screenshot(SHOTS / "siblings.png")
    browser.click("[href='#overview']")
    with cluster[2].connect(60) as client:
        wait_until(
            lambda: client.pipeline([("EXISTS", HOSTILE_KEY)] * 50) and "<img src=x" in browser.text("#hot-keys"),
            "the key is hot",
            120,
        )
    check_equal(browser.evaluate("document.querySelectorAll('main img, main script').length"), 0, "injected elements")


def nodes_show_their_resources(cluster, browser):
    browser.wait_for("#nodes tr:first-child td:nth-child(6)", "%")
    browser.wait_for("#nodes tr:first-child td:nth-child(7)", "MB")
    browser.wait_for("#nodes tr:first-child td:nth-child(14)", "ms")
    browser.wait_for("#nodes tr:first-child td:nth-child(15)", "0")
    check_equal(
        browser.evaluate("document.querySelector('#nodes td:nth-child(4) .bar > div').style.width"),
        "0%",
        "the disk bar of an almost empty node",
    )
    browser.wait_for("#backup", "No backup yet")
    run([cluster.binary, "backup", "-p", str(cluster[1].port), os.path.join(cluster.root, "backup")], 120)
    browser.wait_for("#backup", "Last backup")


def the_time_of_a_transaction_is_approximate(cluster, browser):
    with cluster[1].connect(60) as client:
        wait_until(lambda: isinstance(client.call("INCR", "visits"), int), "the key is written")
    browser.click("[href='#keys']")
    browser.submit("#inspect", key="visits")
    browser.wait_for("#replicas table", "about ")
    check("unknown time" not in browser.text("#replicas"), browser.text("#replicas"))
    browser.click("[href='#overview']")


def slow_requests_of_another_node_are_listed_as_text(cluster, browser):
    with cluster[1].connect(60) as client:
        client.pipeline(
            [
                ("CONFIG", "SET", "slowlog-log-slower-than", 0),
                ("GET", HOSTILE_KEY),
                ("CONFIG", "SET", "slowlog-log-slower-than", 10_000_000),
            ]
        )
        browser.wait_for("#slowlog", r"GET <img src=x onerror=alert(1)>\xff\x00")
        browser.wait_for("#slowlog", "n2\tdefault")
        client.call("CONFIG", "SET", "slowlog-log-slower-than", 10_000)
    check_equal(browser.evaluate("document.querySelectorAll('main img').length"), 0, "injected elements")


def a_trace_is_a_timeline(cluster, browser):
    def bars():
        return browser.evaluate(
            "[...document.querySelectorAll('#timeline .track div')].map(bar => "
            "[parseFloat(bar.style.left), parseFloat(bar.style.width)])"
        )

    browser.submit("#trace-form", command='SET traced "<img src=x> y" GET')
    browser.wait_for("#timeline h3", "SET took")
    browser.submit("#trace-form", command="GET traced")
    browser.wait_for("#timeline code", "<img src=x> y")
    check_equal(browser.evaluate("document.querySelectorAll('main img').length"), 0, "injected elements")
    browser.submit("#trace-form", command="NOSUCH")
    browser.wait_for("#timeline .error", "unknown command")
    browser.submit("#trace-form", command='{"resourceSpans":')
    browser.wait_for("#timeline .error", "not a complete line")
    with cluster[1].connect(60) as client:
        _, line = client.call("RF.WITH", "TRACE", "JSON", "INCR", "traced:count")
    browser.submit("#trace-form", command=line.decode())
    browser.wait_for("#timeline h3", "INCR took")
    check_equal(len(bars()), line.count(b'"spanId"'), "the bars of a pasted trace")
    browser.screenshot(SHOTS / "trace-transaction.png", theme="dark")
    browser.submit("#trace-form", command="SET user:1 Ada")
    browser.wait_for("#timeline h3", "SET took")
    check(
        all(text in browser.text("#timeline table") for text in ("write round", "fsync", "WRITE")),
        browser.text("#timeline"),
    )
    check(
        all(left >= 0 and left + width <= 100.01 for left, width in bars()), f"the bars are within the axis: {bars()}"
    )
    browser.screenshot(SHOTS / "trace.png")


def load_appears_with_its_history(cluster, browser):
    run(bench(cluster, "--preload", "--requests", "1", "--pipeline", "16"), 300)
    cluster.load = spawn(
        bench(cluster, "--rate", "1500", "--reads", "75", "--distribution", "zipf", "--duration", "900"),
        os.path.join(cluster.root, "bench.log"),
    )
    browser.wait_for("#hot-keys li:nth-child(8)", "user:")
    browser.call("Page.navigate", url=origin(cluster) + "?again")
    browser.wait_for("#hot-keys", "user:")
    busy = browser.evaluate(
        "Chart.getChart('chart-requests').data.datasets[1].data.filter(point => point.y > 0).length"
    )
    check(busy >= 2, "a new page has the earlier samples")
    browser.evaluate("range.value = 60; range.dispatchEvent(new Event('change'))")
    browser.click("#hot-keys button")
    browser.wait_for("#inspection", "Replicas")
    browser.click("[href='#overview']")
    browser.wait_for("#hot-keys", "user:")
    browser.screenshot(SHOTS / "load.png")
    browser.screenshot(SHOTS / "load-narrow.png", width=390)
    browser.screenshot(SHOTS / "load-dark.png", theme="dark")


def users_and_databases_show_the_whole_cluster(cluster, browser):
    with cluster[1].connect(60) as client:
        client.pipeline(
            [
                "ACL SETUSER <i>reports on nopass ~* +@all".split(),
                ("AUTH", "<i>reports", "x"),
                ("SELECT", 2),
                *[("SET", f"report:{i}", "x" * 10_000, "EX", 3600) for i in range(100)],
            ]
        )
        wait_until(
            lambda: client.pipeline([("GET", "report:1")] * 20)
            and any(row[0] == "<i>reports" and re.search("[KM]B", row[6]) for row in rows(browser, "#users")),
            lambda: f"the replies of n2 appear: {rows(browser, '#users')}",
            120,
        )
        browser.wait_for("#databases", "Database 2\t100\t")
        client.call(
            "CONFIG", "SET", "maxmemory", "1gb", "db.2.maxmemory", "500kb", "db.2.maxmemory-policy", "allkeys-lru"
        )
    browser.wait_for("#databases-note", "of 1 GB used")
    wait_until(
        lambda: [
            (int(keys) <= 55, int(keys) + int(re.match(r"\d+", evicted)[0]), limit, policy)
            for _, keys, _, limit, policy, evicted in rows(browser, "#databases")[1:]
        ]
        == [(True, 100, "500 KB", "allkeys-lru")],
        lambda: f"the evictions of all nodes are counted: {rows(browser, '#databases')}",
        120,
    )
    check_equal(rows(browser, "#databases")[0][5], "0", "the evictions of database 0")
    browser.screenshot(SHOTS / "usage.png")
    browser.click("#databases [data-db='2']")
    browser.wait_for("#key-list", "report:")
    browser.click("[href='#overview']")


def a_join_can_be_paused_and_resumed(cluster, browser):
    node = DemoNode(cluster, 4)
    node.log = os.path.join(cluster.root, "n4.log")
    node.command = [
        cluster.binary,
        "join",
        f"127.0.0.1:{cluster[0].port}",
        "--node-name",
        node.name,
        "--data-dir",
        node.directory,
        "--client-listen",
        f"127.0.0.1:{node.port}",
        "--peer-listen",
        f"127.0.0.1:{node.peer_port}",
    ]
    node.launch(node.command)
    cluster.nodes.append(node)
    browser.wait_for("#transfers", "n4 is receiving")
    browser.wait_for("#transfers-summary", "about")
    browser.screenshot(SHOTS / "join.png")
    browser.click("#pause")
    browser.wait_for("#pause", "Resume")
    check(
        "handoff_paused:" in run([cluster.binary, "status", "-p", str(cluster[1].port)], check_status=False),
        "another node has paused",
    )
    browser.screenshot(SHOTS / "join-paused.png")
    browser.click("#pause")
    browser.wait_for("#events", "handoff is resumed")
    browser.wait_for("#health", "Healthy")


def dead_nodes_are_never_healthy(cluster, browser):
    cluster[2].kill()
    browser.wait_for("#health", "Degraded")
    browser.wait_for("#nodes tr:first-child", "down")
    browser.wait_for("#events", "n3 is dead")
    browser.wait_for("#alerts", "ringfort remove n3")  # Three members would remain.
    browser.screenshot(SHOTS / "one-dead.png")
    cluster[1].kill()
    browser.wait_for("#health", "Unavailable")
    wait_until(lambda: not browser.text(".tile:nth-child(4) small").startswith("0 "), "errors appear")
    browser.screenshot(SHOTS / "two-dead.png", theme="dark")
    stop(cluster.load)
    cluster[0].kill()
    browser.wait_for("#problem", "does not respond")
    browser.screenshot(SHOTS / "disconnected.png")


def a_password_requires_a_login(cluster, browser):
    browser.call("Page.navigate", url=origin(cluster))
    browser.wait_for("#login", "Log in")
    browser.submit("#login", password="wrong")
    browser.wait_for("#login-error", "wrong")
    check_equal(browser.text("main"), "", "the console before the login")
    browser.screenshot(SHOTS / "login.png")
    browser.submit("#login", password=PASSWORD)
    browser.wait_for("#tiles", "1 of 1")
    browser.click("#logout")
    browser.wait_for("#login", "Log in")
    with cluster[0].connect(60) as client:
        client.pipeline([("AUTH", PASSWORD), "ACL SETUSER viewer on >secret +rf.status +rf.activity +rf.ring".split()])
    browser.submit("#login", user="viewer", password="secret")
    browser.wait_for("#slowlog", "NOPERM")
    browser.wait_for("#tiles", "1 of 1")


# ---- Keys ----

LONG_KEY = "long:" + "k" * 50_000
MEMBERS = 200_000


def open_key(browser, key, expected):
    browser.submit("#inspect", key=key)
    browser.wait_for("#inspection[aria-busy=false]", expected)


def fill_with_keys(cluster):
    profile = '{"id":9007199254740993,"name":"Ada Lovelace","roles":["admin","author"],"address":{"city":"London","zip":"W1"},"cart":[]}'
    with cluster[1].connect(60) as client:
        client.pipeline(
            [("SET", f"session:{i}", profile, "EX", 1800 + 60 * i) for i in range(120)]
            + [
                (
                    "HSET",
                    "user:1042",
                    "name",
                    "Ada Lovelace",
                    "email",
                    "ada@example.com",
                    "profile",
                    profile,
                    "token",
                    "c0ffee",
                    "<b>bio</b>",
                    "<img src=x onerror=alert(1)>\n" * 40,
                    "avatar",
                    bytes(range(256)) * 8000,
                ),
                ("HEXPIRE", "user:1042", 30 * 86400, "FIELDS", 1, "token"),
                ("SADD", "tags", "red", "green", "blue"),
                ("RPUSH", "queue:mail", *[f'{{"job":{i},"to":"user{i}@example.com"}}' for i in range(3000)]),
                *[
                    (
                        "XADD",
                        "orders",
                        f"{1700000000000 + i}-0",
                        "customer",
                        1000 + i,
                        "item",
                        "teapot",
                        "price",
                        "24.50",
                    )
                    for i in range(70)
                ],
                ("SETRANGE", "bitmap:seen", 512 * 2**20 - 3, "end"),
                ("SET", "thumbnail:7", bytes(range(256)) * 300),
                ("SET", LONG_KEY, "of a long key"),
                ("SET", HOSTILE_KEY, "<script>alert(1)</script>"),
                ("SET", "", "of the empty key"),
            ]
        )
        for first in range(0, MEMBERS, 20_000):
            client.call(
                "ZADD", "leaderboard", *[word for i in range(first, first + 20_000) for word in (i / 2, f"player:{i}")]
            )
        client.pipeline(
            [
                ("SELECT", 1),
                ("HSET", "user:1042", "in", "database 1"),
                ("SELECT", 3),
                *[("SET", f"{i}{LONG_KEY}", 1) for i in range(200)],
            ]
        )


def keys_are_listed_in_pages_by_pattern_type_and_database(cluster, browser):
    fill_with_keys(cluster)
    browser.call("Page.navigate", url=origin(cluster) + "#keys")
    browser.wait_for("#key-pages", "1–50 of")
    browser.submit("#search", pattern="session:*")
    names = []
    for expected in "1–50 of", "51–100 of", "101–120 of 120 keys":
        browser.wait_for("#browser[aria-busy=false] #key-pages", expected)
        names += [row[0] for row in rows(browser, "#key-list")]
        browser.click("#key-pages .next")
    check_equal(sorted(names), sorted(f"session:{i}" for i in range(120)), "the keys of all pages")
    browser.click("#key-list tbody tr")
    browser.wait_for("#value", '"id": 9007199254740993,\n')
    browser.wait_for("#replicas", "agree")
    browser.screenshot(SHOTS / "keys-json.png")
    for pattern, kind, expected in (
        (r"*\xff\x00", "", "<img src=x"),
        (r"\x2a", "", "No key matches"),
        ("", "stream", "orders"),
        ("long:*", "", "kkk…"),
    ):
        browser.submit("#search", pattern=pattern, type=kind)
        browser.wait_for("#key-list", expected)
        check(len(rows(browser, "#key-list")) <= 1, f"only one key matches {pattern}")
    browser.click("#key-list tbody tr")
    browser.wait_for("#value", "of a long key")
    browser.wait_for("#replicas", "agree")
    browser.evaluate("search.reset(); database.value = 1; database.dispatchEvent(new Event('change'))")
    browser.wait_for("#key-pages", "1–1 of 1 key")
    open_key(browser, "user:1042", "database 1")
    browser.evaluate("database.value = 3; database.dispatchEvent(new Event('change'))")
    browser.wait_for("#key-list", "long:kkk")  # These names do not fit into one response.
    browser.evaluate("database.value = 0; database.dispatchEvent(new Event('change'))")


def the_largest_keys_appear_after_a_scrub(cluster, browser):
    browser.click("#lists [value=largest]")
    browser.wait_for("#key-list", "No large keys")
    browser.screenshot(SHOTS / "keys-empty.png")
    run([cluster.binary, "repair", "-p", str(cluster[0].port)], 120, check_status=False)  # Slots may be busy.
    browser.click("#key-pages button")
    browser.wait_for("#key-list", "leaderboard")
    check_equal(
        [row[0] for row in rows(browser, "#key-list")[:4]],
        ["leaderboard", "user:1042", "queue:mail", "thumbnail:7"],
        "the order",
    )


def a_value_of_any_type_is_shown_in_pages(cluster, browser):
    with cluster[2].connect(60) as client:
        open_key(browser, "leaderboard", f"{client.call('MEMORY', 'USAGE', 'leaderboard'):,} bytes")
    browser.click("#value .last")
    browser.wait_for("#value", f"player:{MEMBERS - 1}\t99999.5")
    browser.evaluate(
        "document.querySelector('#value input').value = 2001; document.querySelector('#value form').requestSubmit()"
    )
    browser.wait_for("#value tbody tr", "100,000\tplayer:100000")
    browser.screenshot(SHOTS / "keys-zset.png", theme="dark")
    open_key(browser, "user:1042", "ada@example.com")
    check_equal([row[2] for row in rows(browser, "#value") if row[0] == "token"], ["30 d"], "the TTL of a field")
    browser.click("#value tbody tr:nth-child(5)")
    browser.screenshot(SHOTS / "keys.png")
    browser.screenshot(SHOTS / "keys-narrow.png", width=390)
    browser.click("#value tbody tr:nth-child(2)")
    browser.wait_for("#value", "of 2,048,000 bytes")
    open_key(browser, "bitmap:seen", "536,870,912")
    browser.click("#value .last")
    browser.wait_for("#value pre", "1ffffff0  00 00 00 00 00 00 00 00 00 00 00 00 00 65 6e 64")
    open_key(browser, "thumbnail:7", "00000000  00 01 02")
    browser.screenshot(SHOTS / "keys-hex.png")
    open_key(browser, "orders", "1700000000049-0")
    browser.screenshot(SHOTS / "keys-stream.png")
    for key, expected in (
        ("queue:mail", "1–50 of 3,000"),
        ("tags", "blue\t4 B\ngreen"),
        ("", "of the empty key"),
        (r"<img src=x onerror=alert(1)>\xff\x00", "<script>alert(1)</script>"),
    ):
        open_key(browser, key, expected)
    check_equal(browser.evaluate("document.querySelectorAll('main img, main script').length"), 0, "injected elements")


def a_user_sees_only_what_its_acl_allows(cluster, browser):
    with cluster[0].connect(60) as client:
        client.pipeline(
            ["ACL SETUSER app on >secret ~user:* ~tags +@read -@hash".split(), "ACL SETUSER default >secret".split()]
        )
    browser.call("Page.reload")
    browser.wait_for("#login", "Log in")
    browser.submit("#login", user="app", password="secret")
    browser.wait_for("#key-pages", "of 2 keys")
    check_equal(browser.text("#views"), "", "the link to the overview")
    open_key(browser, "tags", "green")
    open_key(browser, "orders", "Not permitted")
    open_key(browser, "user:1042", "rf.peek|hash")
    browser.screenshot(SHOTS / "keys-denied.png")
    browser.click("#lists [value=largest]")
    browser.wait_for("#key-pages", "last scrub")
    check({row[0] for row in rows(browser, "#key-list")} <= {"user:1042", "tags"}, browser.text("#key-list"))
    browser.evaluate("database.value = 1; database.dispatchEvent(new Event('change'))")
    browser.wait_for("#key-list", "Not permitted")


# ---- Recovery ----

HOSTILE_NAME = b"<img src=x onerror=alert(1)>\xff\xe2\x80\xae"


def the_recovery_view_is_empty_at_first(cluster, browser):
    browser.call("Page.navigate", url=origin(cluster) + "#recovery")
    for selector, expected in (
        ("#backup-facts", "None yet"),
        ("#holds", "No backup"),
        ("#flushes", "No flushed keys"),
        ("#consumers", "no consumer"),
    ):
        browser.wait_for(selector, expected)
    browser.screenshot(SHOTS / "recovery-empty.png")


def the_recovery_view_shows_backups_consumers_and_flushes(cluster, browser):
    with cluster[1].connect(60) as client:
        client.pipeline(
            [
                ("RF.CHANGES", "CREATE", HOSTILE_NAME),
                *[("SET", f"user:{i}", "x" * 200) for i in range(1200)],
                ("RF.CHANGES", "CREATE", "search-index", "NOW"),
                ("SELECT", 2),
                ("MSET", "a", 1, "b", 2),
                ("FLUSHDB",),
            ]
        )
        run([cluster.binary, "backup", "-p", str(cluster[1].port), os.path.join(cluster.root, "backup")], 120)
        client.pipeline([("FLUSHALL",), ("RF.CHANGES", "CREATE", "audit", "NOW")])
        wait_until(
            lambda: client.pipeline([("RF.SNAPSHOT", "CREATE"), ("RF.SNAPSHOT", "RESUME")])
            and "on 1 node" in browser.text("#backup-facts"),
            "the snapshot of n2 is shown",
            120,
        )
        browser.wait_for("#backup-facts", "s ago")
        browser.wait_for("#holds", "backup-")
        browser.wait_for("#consumers", r"<img src=x onerror=alert(1)>\xff\xe2\x80\xae")
        browser.wait_for("#consumers", "audit\tup to date")
        check(re.search(r"search-index\t\d+ writes", browser.text("#consumers")), browser.text("#consumers"))
        wait_until(
            lambda: [row[1:3] for row in rows(browser, "#flushes")] == [["FLUSHALL", "1,200"], ["FLUSHDB 2", "2"]],
            lambda: f"the flushes: {rows(browser, '#flushes')}",
            120,
        )
        check_equal(browser.evaluate("document.querySelectorAll('main img').length"), 0, "injected elements")
        browser.screenshot(SHOTS / "recovery.png")
        browser.screenshot(SHOTS / "recovery-narrow.png", width=390)
        browser.screenshot(SHOTS / "recovery-dark.png", theme="dark")
        run([cluster.binary, *rows(browser, "#flushes")[1][-1].split()[1:]], 120)
        check_equal(client.call("MGET", "a", "b"), [b"1", b"2"], "the keys after the command that the page shows")


def the_recovery_view_shows_a_failed_verification(cluster, browser):
    location = pathlib.Path(cluster.root, "backup")
    max(filter(pathlib.Path.is_file, location.rglob("*")), key=lambda path: path.stat().st_size).write_bytes(b"damaged")
    run([cluster.binary, "backup", "--verify", "-p", str(cluster[1].port), location], 120, check_status=False)
    browser.wait_for("#backup-alerts", "damaged")
    browser.screenshot(SHOTS / "recovery-damaged.png")


def other_views_do_not_ask_for_flushes_and_consumers(cluster, browser):
    def calls():
        with cluster[0].connect(60) as client:
            return re.findall(rb"rf\.(?:flushed|changes)\S*?calls=\d+", client.call("INFO", "commandstats"))

    def wait_for_polls(count):
        def polls():
            return browser.evaluate("0") or sum("status.json" in url for url in browser.urls)

        goal = polls() + count
        wait_until(lambda: polls() >= goal, "the page polls", 120)

    browser.click("[href='#overview']")
    wait_for_polls(2)  # A request of the previous view may be in flight.
    before = calls()
    wait_for_polls(4)
    check(before and calls() == before, f"the calls were {before}, and are {calls()}")


def the_recovery_view_obeys_the_acl(cluster, browser):
    with cluster[0].connect(60) as client:
        client.pipeline(
            [
                "ACL SETUSER viewer on >secret +rf.status +rf.activity +rf.ring".split(),
                "ACL SETUSER reader on >secret %R~* +rf.status +rf.activity +rf.ring +rf.changes +get +select".split(),
                "ACL SETUSER default >secret".split(),
                "AUTH reader secret".split(),
                "RF.CHANGES CREATE own NOW".split(),
            ]
        )
    browser.call("Page.navigate", url=origin(cluster) + "?again#recovery")
    browser.wait_for("#login", "Log in")
    browser.submit("#login", user="reader", password="secret")
    browser.wait_for("#consumers", "own")
    check_equal(len(rows(browser, "#consumers")), 1, "the consumers of a user that is no administrator")
    browser.click("#logout")
    browser.wait_for("#login", "Log in")
    browser.submit("#login", user="viewer", password="secret")
    for selector in "#holds", "#flushes", "#consumers":
        browser.wait_for(selector, "NOPERM")
    browser.screenshot(SHOTS / "recovery-denied.png")


def regions_show_a_cut_and_their_lag(cluster, browser):
    def link(word):
        run([cluster.binary, "demo", word, "--port", str(cluster.base)])

    browser.call("Page.navigate", url=origin(cluster))
    browser.wait_for("#health", "Healthy")
    browser.wait_for("#regions > :first-child", "The region of n1")
    cluster.load = spawn(
        bench(cluster, "--rate", "600", "--reads", "75", "--distribution", "zipf", "--duration", "900"),
        os.path.join(cluster.root, "bench.log"),
    )
    browser.wait_for("#hot-keys", "user:")
    browser.screenshot(SHOTS / "regions.png")
    link("cut")
    browser.wait_for("#health", "Regional only")
    browser.wait_for("#regions > :last-child", "unreachable")
    browser.wait_for("#regions > :last-child", "behind")
    browser.wait_for("#links", "the link from n4 to n1 is down")
    check(browser.evaluate("document.querySelectorAll('#links polygon').length") > 0, "the broken links have arrows")
    browser.screenshot(SHOTS / "regions-cut.png")
    browser.screenshot(SHOTS / "regions-narrow.png", width=390, theme="dark")
    stop(cluster.load)
    link("heal")
    browser.wait_for("#regions > :last-child", "Up to date")
    browser.wait_for("#health", "Healthy")


def test(cluster, claims):
    cluster.load = None
    with cluster, Browser(os.path.join(cluster.root, "chromium")) as browser:
        try:
            run_steps(claims, cluster, browser)
        finally:
            if cluster.load is not None and cluster.load.poll() is None:
                stop(cluster.load)
        check_equal(browser.problems, [], "script errors and violations of the content security policy")
        check_equal([url for url in browser.urls if not url.startswith(origin(cluster))], [], "requests to other hosts")


def body():
    binary = arguments("directory").ringfort
    SHOTS.mkdir(parents=True, exist_ok=True)
    test(
        Cluster(binary, 3, {"partitions": 256, "transfer-bytes-per-second": 65536}),
        [
            an_idle_cluster_is_healthy,
            an_error_in_drawing_is_shown_and_polling_goes_on,
            a_key_shows_its_replicas_and_siblings_as_text,
            nodes_show_their_resources,
            the_time_of_a_transaction_is_approximate,
            slow_requests_of_another_node_are_listed_as_text,
            a_trace_is_a_timeline,
            load_appears_with_its_history,
            users_and_databases_show_the_whole_cluster,
            a_join_can_be_paused_and_resumed,
            dead_nodes_are_never_healthy,
        ],
    )
    test(
        Cluster(
            binary,
            3,
            {"partitions": 16, "db.1.consistency": "quorum", "scrub-bytes-per-second": "64mb"},
            has_secret=True,
        ),
        [
            keys_are_listed_in_pages_by_pattern_type_and_database,
            the_largest_keys_appear_after_a_scrub,
            a_value_of_any_type_is_shown_in_pages,
            a_user_sees_only_what_its_acl_allows,
        ],
    )
    test(
        Cluster(binary, 3, {"partitions": 16}, has_secret=True),
        [
            the_recovery_view_is_empty_at_first,
            the_recovery_view_shows_backups_consumers_and_flushes,
            the_recovery_view_shows_a_failed_verification,
            other_views_do_not_ask_for_flushes_and_consumers,
            the_recovery_view_obeys_the_acl,
        ],
    )
    test(Cluster(binary, 1, {"requirepass": PASSWORD}), [a_password_requires_a_login])
    test(
        Cluster(binary, 6, {"regions": 2, "partitions": 256, "db.0.consistency": "quorum", "db.0.scope": "region"}),
        [regions_show_a_cut_and_their_lag],
    )
    print(f"The screenshots are in {SHOTS}.")


if __name__ == "__main__":
    main(body)
