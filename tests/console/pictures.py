"""Takes the pictures that the manual shows: three of the console, and one of the report of a chaos test.

    python3 -m tests.console.pictures RINGFORT DIRECTORY
"""

import os
import pathlib
import random
import re
import tempfile
import time

from chaos.support.checks import check
from chaos.support.cluster import Cluster
from chaos.support.processes import ROOT, run, spawn, stop
from chaos.support.resp import Error
from tests.console.browser import Browser
from tests.support.cases import arguments, main

SHOTS = pathlib.Path(arguments("directory").directory)
CHART_S = 60
SETTLE_S = 10  # The chart then excludes the start of the load.
WARES = "tins saucers scales jugs timers cosies trays spoons cups kettles".split()


def open_console(cluster, browser):
    browser.open(f"http://127.0.0.1:{cluster[0].port + 2000}/")
    browser.wait_for("#health", "Healthy")


def overview(cluster, browser):
    open_console(cluster, browser)
    nodes = ",".join(f"127.0.0.1:{node.port}" for node in cluster.nodes[:6])
    load = spawn(
        [
            cluster.binary,
            "bench",
            "--nodes",
            nodes,
            "--prefix",
            "user:",
            "--keys",
            "20000",
            "--quiet",
            "--rate",
            "450",
            "--reads",
            "75",
            "--distribution",
            "zipf",
            "--duration",
            "900",
        ],
        os.path.join(cluster.root, "bench.log"),
    )
    try:
        time.sleep(CHART_S + SETTLE_S)
        browser.evaluate(f"range.value = {CHART_S}; range.dispatchEvent(new Event('change'))")
        browser.wait_for("#hot-keys", "user:")
        browser.wait_for("#health", "Healthy")
        browser.screenshot(SHOTS / "console.png", above="#slowlog")
    finally:
        stop(load)


def fill_shop(client):
    replies = client.pipeline(
        [
            ("ZADD", "leaderboard:weekly", *[word for i in range(30_000) for word in (i, f"player:{i}")]),
            ("RPUSH", "queue:mail", *[f'{{"job":{i},"to":"user{i}@example.com"}}' for i in range(20_000)]),
            ("SADD", "visitors:today", *[f"visitor:{i}" for i in range(20_000)]),
            ("EXPIRE", "visitors:today", 8 * 3600),
            *[("XADD", "orders", "*", "customer", 1000 + i, "item", "teapot", "price", "24.50") for i in range(2000)],
            *[
                (
                    "SET",
                    f"page:/products/{name}",
                    "<p>Tea</p>" * random.randrange(3000, 19_000),
                    "EX",
                    random.randrange(1800, 7000),
                )
                for name in WARES
            ],
            (
                "HSET",
                "cart:1042",
                "coupon",
                "WINTER10",
                "currency",
                "GBP",
                "customer",
                "Ada Lovelace",
                "items",
                '[{"sku":"teapot-07","count":1,"price":24.50}]',
                "receipt",
                "%PDF-1.7" + " stream" * 21_000,
            ),
            ("HEXPIRE", "cart:1042", 900, "FIELDS", 1, "coupon"),
            ("EXPIRE", "cart:1042", 7 * 86400),
        ]
    )
    check(not any(isinstance(reply, Error) for reply in replies), f"the keys are written: {replies}")


def keys_and_trace(cluster, browser):
    open_console(cluster, browser)
    browser.submit("#trace-form", command="SET user:1 Ada")
    browser.wait_for("#timeline h3", "SET took")
    browser.screenshot(SHOTS / "trace.png", width=1100, selector="#trace")
    with cluster[0].connect(60) as client:
        fill_shop(client)
    run([cluster.binary, "repair", "-p", str(cluster[0].port)], 120, check_status=False)  # Slots may be busy.
    browser.click("#keys-link")
    browser.click("#lists [value=largest]")
    browser.wait_for("#key-list", "leaderboard")
    browser.submit("#inspect", key="cart:1042")
    browser.wait_for("#replicas", "agree")
    browser.wait_for("#value", "Ada Lovelace")
    browser.click("#value tbody tr:nth-child(4)")
    browser.wait_for("#value", '"sku": "teapot-07"')
    browser.screenshot(SHOTS / "console-keys.png")


def chaos_report(binary):
    """Run the script that the README shows, and take the plots of its report."""
    script = re.search(r"^nodes 3\n.*?^heal\n", (ROOT / "README.md").read_text(), re.MULTILINE | re.DOTALL)[0]
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        (folder / "split.chaos").write_text(script)
        run([binary, "chaos", str(folder / "split.chaos"), "--report", name], 120)
        with Browser(str(folder / "chromium")) as browser:
            browser.open((folder / "report.html").as_uri())
            browser.wait_for("h1", "Passed")
            browser.screenshot(SHOTS / "chaos-report.png", width=1000, selector="#plots")


def body():
    binary = arguments("directory").ringfort
    random.seed(1)
    for take, nodes, options in (
        (keys_and_trace, 3, {"partitions": 16, "scrub-bytes-per-second": "64mb"}),
        (overview, 7, {"regions": 3, "db.0.consistency": "quorum", "db.0.scope": "region"}),
    ):
        with Cluster(binary, nodes, options) as cluster, Browser(os.path.join(cluster.root, "chromium")) as browser:
            take(cluster, browser)
    chaos_report(binary)
    print(f"The pictures are in {SHOTS}.")


if __name__ == "__main__":
    main(body)
