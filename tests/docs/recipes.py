"""Runs the recipes of docs/recipes on three nodes, and checks their results: recipes.py RINGFORT.

All recipes begin on the first node, which is killed while each of them has a request in flight. Their clients also
discard every third reply, so that requests which were applied are certain to be repeated.
"""

import collections
import importlib.util
import itertools
import json
import pathlib
import re
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

import redis

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.resp import fields, served
from chaos.support.waiting import START_S
from tests.support.cases import arguments, main

ROOT = pathlib.Path(__file__).resolve().parents[2]
RECIPES = ROOT / "docs/recipes"

KILL_AT_REQUEST = 2  # No reply has been discarded yet, so the client still uses the first node.
DISCARD_EVERY = 3
WORDS = collections.Counter(re.findall("[a-z]+", " ".join(path.read_text() for path in RECIPES.glob("*.py")).lower()))

# A function stands for all values that it accepts.
EXPECTED = {
    "lock": {
        "fencing tokens": [1, 2],
        "Bob writes": True,
        "Ann writes": False,
        "Ann releases": False,
        "Bob releases": True,
        "value": "Bob's report",
    },
    "election": {
        "terms": [1, 2],
        "the old leader writes": False,
        "the old leader renews": False,
        "the new leader writes": True,
        "log": ["first leader", "second leader"],
    },
    "payment": {
        "receipts": ["declined"] * 2 + ["paid"] * 3,
        "duplicates got the same receipt": True,
        "balances": ["100", "900"],
    },
    "outbox": {"orders": list("01234567"), "events delivered": list("01234567"), "events left": 0},
    "replay": {"by position": list(range(9)), "by timestamp": [2, 5, 8, 1, 4, 7, 0, 3, 6]},
    "rate_limiter": {"admitted of a burst of 30": 20, "seconds for 5 requests": lambda seconds: seconds >= 0.6},
    "word_count": {"totals": WORDS},
    "discovery": {"at first": ["a:80", "b:80", "c:80"], "after b has left and c has crashed": ["a:80"]},
    "cart": {"siblings": lambda siblings: siblings >= 2, "bought": ["bread", "eggs", "tea"], "left": ["jam"]},
}


def load(name):
    """Import a recipe. The recipes are stand-alone scripts in no package, so they import each other by plain names."""
    specification = importlib.util.spec_from_file_location(name, RECIPES / f"{name}.py")
    module = sys.modules[name] = importlib.util.module_from_spec(specification)
    specification.loader.exec_module(module)
    return module


Client = load("client").Client


class UnluckyClient(Client):
    """A client that loses replies. With a barrier, it waits there between one request and its reply."""

    def __init__(self, addresses, database=0, barrier=None):
        super().__init__(addresses, database)
        self.barrier = barrier
        self.requests = itertools.count(1)

    def send(self, pool, commands):
        number = next(self.requests)
        if self.barrier and number == KILL_AT_REQUEST:
            connection = pool.get_connection("PING")
            connection.send_packed_command(connection.pack_commands(commands))
            self.barrier.wait(START_S)
            connection.disconnect()
            raise redis.ConnectionError("the node was killed")
        reply = super().send(pool, commands)
        if number % DISCARD_EVERY == 0:
            raise redis.ConnectionError("the reply was discarded")
        return reply


class ClientWithoutTokens(UnluckyClient):
    once = UnluckyClient.call


def check_recipe(name, addresses, barrier):
    recipe = load(name)
    result = recipe.main(UnluckyClient(addresses, getattr(recipe, "DATABASE", 0), barrier))
    check_equal(list(result), list(EXPECTED[name]), f"{name}: the names of the results")
    for key, expected in EXPECTED[name].items():
        if callable(expected):
            check(expected(result[key]), f"{name}: {key}: got {result[key]}")
        else:
            check_equal(result[key], expected, f"{name}: {key}")
    print(f"ok {name}", flush=True)


def check_carts(cluster, addresses):
    recipe = load("cart")
    client = Client(addresses, recipe.DATABASE)
    cart = recipe.Cart(client, "alone")
    for item in range(40):
        cart.add(str(item))
        cart.save()
    check_equal(recipe.Cart(client, "alone").siblings_count, 1, "the siblings of a device that only saves")

    with cluster[1].connect(60) as connection:  # More siblings than one context covers.
        served(connection, "SELECT", recipe.DATABASE)
        for tag in range(400):
            served(connection, "RF.SET", "crowd", json.dumps({"added": {tag: str(tag)}, "removed": []}))
        check("more" in fields(served(connection, "RF.GET", "crowd")), "one read is not enough")
    check_equal(recipe.Cart(client, "crowd").items(), sorted(map(str, range(400))), "the items of all siblings")


def body():
    check_equal({path.stem for path in RECIPES.glob("*.py")}, {"client", *EXPECTED}, "the recipes")
    options = {"db.15.consistency": "quorum", "siblings-max": 400}
    with Cluster(arguments().ringfort, options=options, long_timeout=True) as cluster:
        addresses = [f"127.0.0.1:{node.port}" for node in cluster]
        barrier = threading.Barrier(len(EXPECTED), action=cluster[0].kill)
        with ThreadPoolExecutor(len(EXPECTED)) as pool:
            for future in [pool.submit(check_recipe, name, addresses, barrier) for name in EXPECTED]:
                future.result()
        check(not cluster[0].is_serving(), "the first node is dead")

        result = load("replay").main(ClientWithoutTokens(addresses[1:]))
        check(len(result["by position"]) > 9, "without tokens, the discarded replies cause duplicates")
        check_carts(cluster, addresses[1:])
        output = run([sys.executable, "-B", RECIPES / "cart.py", *addresses])
        check("bought: ['bread', 'eggs', 'tea']" in output, f"a recipe runs as a script: {output}")
    count("recipes", len(EXPECTED))


if __name__ == "__main__":
    main(body)
