"""Import, export, backup and restore of a database of strings.

Each tool is a context manager. It prepares one run, yields the function that is measured, and then checks the result.
The CPU time of a subcommand counts. That of the client which stands in for it on a peer does not.
"""

import collections
import contextlib
import os
import pathlib
import re
import tempfile

from chaos.support.checks import check_equal
from chaos.support.processes import run
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.bench.features import data
from tests.bench.features.data_types import put
from tests.bench.features.operations import ARRAY, FIRST, TEXT, Where, call, databases, value_of
from tests.bench.systems import Kvrocks

TOOL_S = 1800  # It only detects a hang.

# `traffic` is the operation of the clients that run meanwhile, in the rows that have several.
Tool = collections.namedtuple("Tool", "name context traffic note inputs deletes", defaults=(databases, False))


def subcommand(target, *words):
    return lambda: run([target.system.cluster.binary, *words, "-p", str(target.ports[FIRST])], TOOL_S)


def keys_of(given):
    return [data.key_name("string", given.size, number) for number in range(given.keys)]


def check_stored(target, given):
    keys = keys_of(given)
    parts = [keys[begin : begin + 1000] for begin in range(0, len(keys), 1000)]
    target.perform([call([value_of(key, given.size) for key in part], "MGET", *part) for part in parts])


def check_rdb(path, given):
    """The names are too short to be compressed."""
    found = set(re.findall(rb"string:\d+:\d{6}", pathlib.Path(path).read_bytes()))
    check_equal(len(found.intersection(keys_of(given))), given.keys, f"the keys in {path}")


def home(target):
    return os.path.join(target.system.directory, str(target.ports[FIRST]))


@contextlib.contextmanager
def saved_by_redis(target, given):
    yield lambda: target.perform([call("OK", "SAVE")])
    check_rdb(os.path.join(home(target), "dump.rdb"), given)


def copy_checkpoint(target, directory):
    with Connection(target.ports[FIRST]) as connection:
        check_equal(connection.call("BGSAVE"), "OK", "BGSAVE")
        wait_until(lambda: connection.info("persistence")["bgsave_in_progress"] == "0", "Kvrocks has a checkpoint")
        check_equal(connection.info("persistence")["last_bgsave_status"], "ok", "the checkpoint")
    run(["cp", "-r", "--reflink=never", os.path.join(home(target), "backup"), directory], TOOL_S)


def reading_all(given, found):
    cursor = None
    while cursor != b"0":
        cursor, keys = yield call([TEXT, ARRAY], "SCAN", cursor or 0, "COUNT", 1000)
        if keys:
            yield call([value_of(key, given.size) for key in keys], "MGET", *keys)
        found.update(keys)


@contextlib.contextmanager
def backup(target, given):
    with tempfile.TemporaryDirectory(prefix="ringfort-bench-") as directory:
        if target.is_ringfort:
            yield subcommand(target, "backup", "--last", directory)
            path = os.path.join(directory, "check.rdb")
            run([target.system.cluster.binary, "export", "--from", directory, path], TOOL_S)
            check_rdb(path, given)
        elif isinstance(target.system, Kvrocks):
            yield lambda: copy_checkpoint(target, directory)
        else:
            with saved_by_redis(target, given) as action:
                yield action


@contextlib.contextmanager
def export(target, given):
    if target.is_ringfort:
        with tempfile.TemporaryDirectory(prefix="ringfort-bench-") as directory:
            yield subcommand(target, "export", f"{directory}/dump.rdb")
            check_rdb(f"{directory}/dump.rdb", given)
    elif isinstance(target.system, Kvrocks):
        found = set()
        yield lambda: target.perform(reading_all(given, found))
        check_equal(len(found), given.keys, "the keys that Kvrocks lists")
    else:
        with saved_by_redis(target, given) as action:
            yield action


def loader(saving, loading):
    """Return the tool that loads into an empty database what the subcommand `saving` has written."""

    @contextlib.contextmanager
    def context(target, given):
        with tempfile.TemporaryDirectory(prefix="ringfort-bench-") as directory:
            if target.is_ringfort:
                subcommand(target, *saving, f"{directory}/saved")()
            target.perform([call("OK", "FLUSHALL")])
            if target.is_ringfort:
                yield subcommand(target, loading, f"{directory}/saved")
            else:
                yield lambda: target.perform(data.loading("string", given.size, range(given.keys)))
            check_stored(target, given)

    return context


def get_while_loading(client):
    key = client.key("string")
    return call(Where("the value or nil", lambda reply: reply in (None, value_of(key, client.size))), "GET", key)


TOOLS = [
    Tool("backup", backup, put, "Kvrocks: BGSAVE and cp; redis-server: SAVE"),
    Tool("export", export, put, "Kvrocks: SCAN and MGET; redis-server: SAVE"),
    Tool("import", loader(["export"], "import"), get_while_loading, "peers: MSET"),
    Tool("restore", loader(["backup", "--last"], "restore"), get_while_loading, "peers: MSET"),
]
