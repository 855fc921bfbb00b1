"""Tests the web console in headless Chromium, and saves a screenshot of each state.

    python3 -m tests.console.console RINGFORT DIRECTORY

With RINGFORT_BROWSER=firefox, the tests run in Firefox instead.
"""

import json
import math
import os
import pathlib
import re
import secrets

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster, DemoNode
from chaos.support.processes import run, spawn, stop
from chaos.support.waiting import wait_until
from tests.console.browser import Browser
from tests.console.firefox import Firefox
from tests.support.cases import arguments, main, run_cases, run_steps
from tests.support.certificates import Authority

PASSWORD = "correct horse \u00e9"
HOSTILE_KEY = b"<img src=x onerror=alert(1)>\xff\0"
BROWSER = Firefox if os.environ.get("RINGFORT_BROWSER") == "firefox" else Browser
SHOTS = pathlib.Path(arguments("directory").directory)


def origin(cluster):
    scheme = "https" if "tls-http" in cluster.options else "http"
    return f"{scheme}://127.0.0.1:{cluster[0].port + 2000}/"


def bench(cluster, *more):
    nodes = ",".join(f"127.0.0.1:{node.port}" for node in cluster.nodes[:3])
    return [cluster.binary, "bench", "--nodes", nodes, "--prefix", "user:", "--keys", "20000", "--quiet", *more]


def rows(browser, table):
    return browser.evaluate(
        f"[...document.querySelectorAll('{table} tbody tr')].map(row => [...row.cells].map(cell => cell.innerText))"
    )


def an_idle_cluster_is_healthy(cluster, browser):
    browser.open(origin(cluster))
    browser.wait_for("#health", "Healthy")
    browser.wait_for("#tiles", "3 of 3")
    wait_until(lambda: browser.text(".tile:nth-child(4) strong") == "0", "the request rate is 0")
    check_equal(browser.text("#regions"), "", "the regions of a cluster that has one")
    browser.screenshot(SHOTS / "idle.png")


def the_ring_names_its_nodes_in_colors_that_no_state_has(cluster, browser):
    def colors(legend):
        texts = browser.evaluate(
            f"[...document.querySelectorAll('{legend} .swatch')].map(one => getComputedStyle(one).backgroundColor)"
        )
        return [list(map(int, re.findall(r"\d+", text))) for text in texts]

    check_equal(browser.text("#ring-members").split(), ["n1", "n2", "n3"], "the legend of the nodes")
    distances = [math.dist(node, state) for node in colors("#ring-members") for state in colors("#ring-legend")]
    check(min(distances) > 60, f"the distances between the colors in RGB: {distances}")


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
    browser.click("#keys-link")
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
    browser.wait_for("#nodes tr:first-child td:nth-child(15)", "ms")
    browser.wait_for("#nodes tr:first-child td:nth-child(16)", "0")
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
    browser.click("#keys-link")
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
    browser.wait_for("#timeline .error", "unknown option or command")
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
    browser.open(origin(cluster) + "?again")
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
    def has_ended():
        text = browser.text("section:has(#transfers)")
        if "n4 is receiving" in text:
            check_equal(re.findall(r"(\d+) (?:partition|replica)", text), ["192"], "the totals of the transfer")
        return "Healthy" in browser.text("#health")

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
    wait_until(has_ended, "the join ends", 120)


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
    browser.open(origin(cluster))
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
    browser.open(origin(cluster) + "#keys")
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
        "document.querySelector('#value .page').value = 2001; document.querySelector('.pager form').requestSubmit()"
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
    open_view(cluster, browser, "keys")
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


# ---- One node ----


def call(cluster, *commands):
    with cluster[0].connect(60) as client:
        return client.pipeline(commands)


def open_view(cluster, browser, fragment):
    """Load a new page, which keeps nothing of an earlier case."""
    browser.open(f"{origin(cluster)}?{secrets.token_hex(4)}#{fragment}")


def listed(browser, expected):
    browser.wait_for("#browser[aria-busy=false] #key-pages", expected)
    return [row[0] for row in rows(browser, "#key-list")]


def the_address_holds_the_view(cluster, browser):
    call(cluster, ("SELECT", 3), ("MSET", "user:1", "first", "user:1 &#%+", "second", "user:2", "third"))
    open_view(cluster, browser, "keys")
    browser.wait_for("#value", "No key is open")
    browser.evaluate("database.value = 3; database.dispatchEvent(new Event('change'))")
    browser.submit("#search", pattern="user:1*")
    listed(browser, "of 2 keys")
    for position, value in (1, "first"), (2, "second"):
        browser.click(f"#key-list tbody tr:nth-child({position})")
        browser.wait_for("#value pre", value)
    browser.reload()
    browser.wait_for("#value pre", "second")
    browser.wait_for("#key-list .selected", "user:1 &#%+")
    check_equal(browser.evaluate("[database.value, search.pattern.value]"), ["3", "user:1*"], "the controls")
    browser.evaluate("history.back()")
    browser.wait_for("#value pre", "first")
    browser.click("[href='#overview']")
    browser.wait_for("#health", "Healthy")
    browser.click("#keys-link")
    browser.wait_for("#value pre", "first")


def text_of_any_language_is_shown_as_text(cluster, browser):
    family, persian = "\U0001f468\u200d\U0001f469\u200d\U0001f467", "\u0645\u06cc\u200c\u0631\u0648\u0645"
    japanese = "\u65e5\u672c\u8a9e" * 4000
    names = [r"App\Models\User:1", f"App{family}", r"App\x41"]
    open_view(cluster, browser, "keys")
    browser.wait_for("#value", "No key is open")
    for text in family, persian, "co\u00adop":
        call(cluster, ("MSET", "text", text, "json", f'{{"a":"{text}\u202e"}}'))
        open_key(browser, "text", "Length")
        check_equal(browser.text("#value pre"), text, "the text")
        open_key(browser, "json", f'"a": "{text}\\xe2\\x80\\xae"')
    call(cluster, ("SET", "text", japanese), ("RPUSH", "cut", "a" + japanese), *[("SET", name, 1) for name in names])
    open_key(browser, "text", "Length")
    pages = []
    for first in "1–", "16,385–", "32,769–":
        browser.wait_for("#inspection[aria-busy=false] .pager", first)
        pages.append(browser.text("#value pre"))
        browser.click("#value .next")
    check("".join(pages) == japanese, f"the pages begin and end with {[(page[:9], page[-9:]) for page in pages]}")
    open_key(browser, "cut", "a" + japanese[:99] + "…")
    browser.submit("#search", pattern="App*")
    check_equal(set(listed(browser, "of 3 keys")), {*names[:2], r"App\x5cx41"}, "the names")
    browser.submit("#search", pattern=r"App\Models\User:*")
    check_equal(listed(browser, "of 1 key"), names[:1], "the matches of a pattern with backslashes")


def pages_stay_the_same_and_keep_the_focus(cluster, browser):
    def turn(expected):
        browser.press_enter()
        return listed(browser, expected)

    call(cluster, *[("SET", f"page:{i}", 1) for i in range(555)], ("RPUSH", "list", *range(120)))
    open_view(cluster, browser, "keys?pattern=page:*&key=list")
    pages = [listed(browser, "1–50 of")]
    browser.evaluate("document.querySelector('#key-pages .next').focus()")
    pages += [turn(f"{first}–") for first in range(51, 556, 50)]
    check_equal(sorted(sum(pages, [])), sorted(f"page:{i}" for i in range(555)), "the keys of all pages")
    # Next is disabled on the last page, so Previous has the focus.
    check_equal([turn(f"–{end} of") for end in range(550, 0, -50)], pages[-2::-1], "the pages on the way back")
    browser.evaluate("document.querySelector('#value .next').focus()")
    for expected in "51–100", "101–120":
        browser.press_enter()
        browser.wait_for("#value .pager", expected)
    browser.evaluate("document.querySelector('#key-list button').focus()")
    browser.press_enter()
    browser.wait_for("#value", "1byte")
    check_equal(browser.evaluate("document.activeElement.className"), "key", "the focus after a key is opened")


def opening_a_collection_counts_no_error(cluster, browser):
    call(
        cluster,
        ("HSET", "a:hash", "f", "v"),
        ("RPUSH", "a:list", "v"),
        ("SADD", "a:set", "v"),
        ("ZADD", "a:zset", 1, "v"),
        ("XADD", "a:stream", "*", "f", "v"),
    )
    open_view(cluster, browser, "keys")
    browser.wait_for("#value", "No key is open")
    before = call(cluster, ("INFO", "errorstats"))
    for kind in "hash", "list", "set", "zset", "stream":
        open_key(browser, f"a:{kind}", kind)
        browser.wait_for("#replicas", kind)
    check_equal(call(cluster, ("INFO", "errorstats")), before, "the errors")


def a_member_can_be_found_and_long_json_is_indented(cluster, browser):
    fields = [f"field:{i}" for i in range(50_000)]
    document = {"items": [{"id": i, "name": "\u65e5\u672c" * 9} for i in range(2000)]}
    call(
        cluster,
        ("HSET", "fields", *[word for field in fields for word in (field, f"of {field}")]),
        ("SADD", "members", *fields[:200]),
        ("ZADD", "scores", *[word for field in fields[:200] for word in (7, field)]),
        ("SET", "document", json.dumps(document, ensure_ascii=False)),
    )
    open_view(cluster, browser, "keys")
    browser.wait_for("#value", "No key is open")
    for key, pattern, expected in (
        ("members", "*:199", "1–1 of 1 member"),
        ("scores", "field:42", "field:42\t7"),
        ("fields", "absent", "No field matches"),
        ("fields", "field:31337", "field:31337\tof field:31337"),
    ):
        open_key(browser, key, "1–50 of")
        browser.evaluate(f"document.querySelector('#value .pattern').value = '{pattern}'")
        browser.click("#value button.find")
        browser.wait_for("#inspection[aria-busy=false]", "Value")
        while browser.text("#value .next") == "Search further":
            browser.click("#value .next")
            browser.wait_for("#inspection[aria-busy=false]", "Value")
        browser.wait_for("#value", expected)
    browser.screenshot(SHOTS / "keys-find.png")
    open_key(browser, "document", '"id": 1999,')
    check(json.loads(browser.text("#value pre")) == document, "the JSON view has the whole document")


def a_trace_runs_once_with_the_quoting_of_redis_cli(cluster, browser):
    def click(count):
        browser.evaluate(
            "document.querySelector('#trace-form button')"
            f".dispatchEvent(new MouseEvent('click', {{detail: {count}, cancelable: true}}))"
        )
        browser.wait_for("#trace-form[aria-busy=false]", "Trace")

    open_view(cluster, browser, "overview")
    browser.wait_for("#health", "Healthy")
    browser.evaluate("document.forms['trace-form'].command.value = 'INCR once'")
    click(1)
    click(2)
    browser.evaluate("[1, 2].forEach(() => document.forms['trace-form'].requestSubmit())")
    browser.wait_for("#trace-form[aria-busy=false]", "Trace")
    check_equal(call(cluster, ("GET", "once")), [b"2"], "the writes of a slow and of a quick double-click")
    browser.submit("#trace-form", command=r"""RPUSH quoted "a \"b\"\n\xff\\" 'it\'s \n' "" a\b k="v w" """)
    browser.wait_for("#timeline h3", "RPUSH took")
    check_equal(
        call(cluster, ("LRANGE", "quoted", 0, -1)),
        [[b'a "b"\n\xff\\', b"it's \\n", b"", b"a\\b", b"k=v w"]],
        "the arguments",
    )
    for line in 'SET once "open', "SET once 'a'b":
        browser.submit("#trace-form", command=line)
        browser.wait_for("#timeline .error", "quote")


def a_slow_script_stands_out_among_other_slow_requests(cluster, browser):
    script = f"-- {'A comment. ' * 30}\nlocal n = 0 for i = 1, 3e7 do n = n + 1 end return redis.call('INCR', KEYS[1])"
    call(cluster, ("CONFIG", "SET", "slowlog-log-slower-than", 0), ("SLOWLOG", "RESET"))
    call(cluster, ("EVAL", script, 1, "hot"))
    for _ in range(20):
        call(cluster, *[("INCR", "hot")] * 50)
    call(cluster, ("CONFIG", "SET", "slowlog-log-slower-than", 10_000))
    open_view(cluster, browser, "overview")
    browser.wait_for("#slowlog-rows tr:first-child", f"EVAL {script} 1 hot")
    check(
        browser.evaluate("(cell => cell.scrollWidth <= cell.clientWidth)(document.querySelector('#slowlog .command'))"),
        "the script fits into its cell",
    )
    browser.screenshot(SHOTS / "slow.png", selector="#slowlog")
    browser.evaluate(
        "(order => { order.value = 'newest'; order.dispatchEvent(new Event('change')); })(slowlog.querySelector('select'))"
    )
    wait_until(lambda: "EVAL" not in browser.text("#slowlog"), "the newest requests are shown", 120)


def all_panes_recover_after_a_restart(cluster, browser):
    call(cluster, ("SET", "survivor", "is back"))
    open_view(cluster, browser, "overview")
    browser.wait_for("#health", "Healthy")
    cluster[0].kill()
    browser.wait_for("#health", "Unknown")
    browser.click("#theme")  # This draws the last figures again.
    check_equal(browser.text("#health-title"), "Unknown", "the verdict")
    browser.evaluate("localStorage.clear(); location.hash = 'keys?pattern=surv*&key=survivor'")
    for pane in "#key-list", "#value", "#replicas":
        browser.wait_for(pane, "does not respond")
    cluster[0].start()
    for pane, expected in ("#key-list", "survivor"), ("#value", "is back"), ("#replicas", "responded"):
        browser.wait_for(pane, expected)
    browser.click("[href='#overview']")
    browser.wait_for("#health", "Healthy")


def a_changed_password_leads_to_the_login(cluster, browser):
    with cluster[0].connect(60) as client:
        client.pipeline([("AUTH", PASSWORD), ("SET", "key", "private")])
        for rules in "+@read", "+@all":  # Only the page of the second user polls.
            client.call("ACL", "SETUSER", "app", "reset", "on", ">old", "~*", rules)
            browser.evaluate("sessionStorage.clear()")
            open_view(cluster, browser, "keys?key=key")
            browser.wait_for("#login", "Log in")
            browser.submit("#login", user="app", password="old")
            browser.wait_for("#value", "private")
            client.call("ACL", "SETUSER", "app", "resetpass", ">new")
            if rules == "+@read":
                browser.click("#search button")
            browser.wait_for("#login-error", "wrong")
            check(
                not re.search("private|WRONGPASS", browser.evaluate("document.body.textContent")), "the page is clear"
            )
            browser.submit("#login", password="new")
            browser.wait_for("#value", "private")


class HttpsCluster(Cluster):
    """One node with TLS, HTTPS and a password."""

    def __init__(self, binary):
        super().__init__(binary, 1, {"requirepass": PASSWORD, "tls-http": "yes"})
        cert, key = Authority(self.root, "ca").issue("server")
        self.options |= {"tls-cert-file": cert, "tls-key-file": key}


def the_console_works_over_https(cluster, browser):
    open_view(cluster, browser, "overview")
    browser.wait_for("#login", "Log in")
    browser.submit("#login", password=PASSWORD)
    browser.wait_for("#tiles", "1 of 1")
    check_equal(browser.evaluate("location.protocol"), "https:", "the protocol")
    browser.submit("#trace-form", command="SET key encrypted")
    browser.wait_for("#timeline h3", "SET took")
    browser.click("#keys-link")
    open_key(browser, "key", "encrypted")
    browser.wait_for("#replicas", "responded")


# ---- Recovery ----

HOSTILE_NAME = b"<img src=x onerror=alert(1)>\xff\xe2\x80\xae"


def the_recovery_view_is_empty_at_first(cluster, browser):
    browser.open(origin(cluster) + "#recovery")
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
    browser.open(origin(cluster) + "?again#recovery")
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

    browser.open(origin(cluster))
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


def test(cluster, claims, run_claims=run_steps):
    cluster.load = None
    with cluster, BROWSER(os.path.join(cluster.root, "browser")) as browser:
        try:
            run_claims(claims, cluster, browser)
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
            the_ring_names_its_nodes_in_colors_that_no_state_has,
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
    test(
        Cluster(binary, 1, {"partitions": 16}, long_timeout=True),
        [
            the_address_holds_the_view,
            text_of_any_language_is_shown_as_text,
            pages_stay_the_same_and_keep_the_focus,
            opening_a_collection_counts_no_error,
            a_member_can_be_found_and_long_json_is_indented,
            a_trace_runs_once_with_the_quoting_of_redis_cli,
            a_slow_script_stands_out_among_other_slow_requests,
            all_panes_recover_after_a_restart,
        ],
        run_cases,
    )
    test(
        Cluster(binary, 1, {"requirepass": PASSWORD}),
        [a_password_requires_a_login, a_changed_password_leads_to_the_login],
    )
    test(HttpsCluster(binary), [the_console_works_over_https])
    test(
        Cluster(binary, 6, {"regions": 2, "partitions": 256, "db.0.consistency": "quorum", "db.0.scope": "region"}),
        [regions_show_a_cut_and_their_lag],
    )
    print(f"The screenshots are in {SHOTS}.")


if __name__ == "__main__":
    main(body)
