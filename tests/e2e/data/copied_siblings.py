"""Siblings survive the change stream, an export, an import, and an import that follows."""

import itertools
import os
import random
import re
import subprocess

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, start_redis, stop
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.e2e.data.backup import proxy
from tests.e2e.data.follow import QUORUM_DATABASE, RULES, Follower, by_key, check_refused, read_changes, write
from tests.e2e.data.migrate import FAR_MS
from tests.support.cases import arguments, main, run_steps

# Each key has its values from the oldest to the newest, with their expiry times.
KEYS = {
    b"small": [(b"milk", None), (b"12", FAR_MS), (b"", None), (b"\xff\0", FAR_MS + 1)],
    b"equal": [(b"same", None), (b"same", None)],
    b"wide": [(b"a" * 40000, None), (b"b" * 40000, None)],
    b"wide-expiring": [(b"a" * 40000, FAR_MS + 2), (b"b", FAR_MS + 3)],
    b"huge": [(b"a" * 3000000, FAR_MS + 4), (b"b" * 3000000, None)],
    b"many": [(b"%d" % number, None) for number in range(32)],
    b"alone": [(b"one", FAR_MS + 5)],
}
DATABASES = (0, QUORUM_DATABASE)


def read_siblings(port, database, key):
    """Return the values of a key from the oldest to the newest, and whether each has a TTL."""
    with Connection(port, 60) as client:
        served(client, "SELECT", database)
        return [(sibling[1], sibling[7] >= 0) for sibling in reversed(served(client, "RF.GET", key)[3])]


def check_copy(target):
    for database in DATABASES:
        for key, values in KEYS.items():
            expected = [(value, expiry_ms is not None) for value, expiry_ms in values]
            check(read_siblings(target[0].port, database, key) == expected, f"the siblings of {key} in {database}")
        with target[0].connect() as client:
            served(client, "SELECT", database)
            check_equal(sorted(served(client, "KEYS", "*")), sorted(KEYS), "the keys")
            check_equal(served(client, "PEXPIRETIME", "wide-expiring"), FAR_MS + 3, "the expiry of the newest")
    lines = read_changes(target[0], "--siblings")
    check_equal(
        [one["expiry_ms"] for one in by_key(lines)["small"]["siblings"]],
        [FAR_MS + 1, None, FAR_MS, None],
        "the expiry times",
    )


def run_import(target, *words, status=0):
    actual, output = exit_of([target.binary, "import", "-p", str(target[0].port), *words], 120)
    check_equal(actual, status, output)
    return output


def the_stream_has_siblings_only_on_request(source, _):
    write(source[0], ("ACL", "SETUSER", "follower", "on", ">secret", *RULES.split()))
    for database in DATABASES:
        commands = [
            ("RF.SET", key, value, *(("PXAT", expiry_ms) if expiry_ms else ()))
            for key, values in KEYS.items()
            for value, expiry_ms in values
        ]
        write(source[0], ("SELECT", database), *commands)
    plain, full = (by_key(read_changes(source[1], *flags)) for flags in ((), ("--siblings",)))
    check(not any("siblings" in line for line in plain.values()), "no line has siblings")
    check(plain["wide"]["value"] == full["wide"]["value"] == "b" * 40000, "the value is the newest")
    check("siblings" not in full["alone"], "a single value is not repeated")
    check_equal(
        full["small"]["siblings"],
        [
            {"expiry_ms": FAR_MS + 1, "value_base64": "/wA="},
            {"expiry_ms": None, "value": ""},
            {"expiry_ms": FAR_MS, "value": "12"},
            {"expiry_ms": None, "value": "milk"},
        ],
        "the small siblings",
    )
    for key in ("wide", "wide-expiring", "huge", "many"):
        values = [one["value"].encode() for one in reversed(full[key]["siblings"])]
        check(values == [value for value, _ in KEYS[key.encode()]], f"the siblings of {key}")


def an_import_keeps_siblings_and_can_be_repeated(source, target):
    write(target[0], ("RF.SET", "small", "stale"), ("RPUSH", "wide", "stale"))
    for _ in range(2):
        run_import(target, f"redis://127.0.0.1:{source[0].port}")
        check_copy(target)


def an_export_keeps_siblings(source, target):
    path, backup = (os.path.join(source.root, name) for name in ("siblings.rdb", "backup"))
    subprocess.run([source.binary, "backup", "-p", str(source[0].port), backup], check=True, capture_output=True)
    for origin in (("-p", str(source[0].port)), ("--from", backup)):
        status, output = exit_of([source.binary, "export", *origin, path], 120)
        check(status == 0 and 'key "small": warning: Redis' in output and '"alone"' not in output, output)
        write(target[0], ("FLUSHALL",))
        run_import(target, path)
        check_copy(target)


def an_older_sibling_outlives_the_newest_in_a_file(source, target):
    path = os.path.join(source.root, "siblings.rdb")
    write(source[0], ("RF.SET", "fading", "old"), ("RF.SET", "fading", "new", "PXAT", FAR_MS + 77))
    subprocess.run([source.binary, "export", "-p", str(source[0].port), path], check=True, capture_output=True)
    write(source[0], ("DEL", "fading"))
    with open(path, "r+b") as file:  # Move the expiry into the past, and say that there is no checksum.
        data = file.read().replace((FAR_MS + 77).to_bytes(8, "little"), (1000).to_bytes(8, "little"))
        file.seek(0)
        file.write(data[:-8] + bytes(8))
    run_import(target, path)
    check_equal(read_siblings(target[0].port, 0, "fading"), [(b"old", False)], "the siblings")
    with open(path, "wb") as file:  # The size of the older sibling exceeds its list.
        file.write(data[:-8].replace(b"\x01\x00\x03old", b"\x01\x00\x04old") + bytes(8))
    check("damaged" in run_import(target, path, status=1), "a malformed list is refused")


def a_follower_keeps_siblings(source, target):
    write(target[0], ("FLUSHALL",))
    with Follower(source, target[0].port) as follower:
        follower.wait_for("has caught up")
        for command, expected in (
            (("RF.SET", "cart", "a"), [b"a"]),
            (("RF.SET", "cart", "b"), [b"a", b"b"]),
            (("RF.SET", "cart", "c"), [b"a", b"b", b"c"]),
            (("SET", "cart", "d"), [b"d"]),
            (("DEL", "cart"), []),
        ):
            write(source[0], command)
            wait_until(
                lambda: [value for value, _ in read_siblings(target[0].port, 0, "cart")] == expected,
                f"the target has {expected}",
            )
        # A large value is copied under another name, and then takes the place of the siblings.
        write(source[0], ("RF.SET", "cart", "a"), ("RF.SET", "cart", "b"))
        wait_until(lambda: len(read_siblings(target[0].port, 0, "cart")) == 2, "the target has both siblings")
        write(source[0], ("SET", "cart", "L" * 6000000))
        with target[0].connect() as client:
            wait_until(lambda: served(client, "STRLEN", "cart") == 6000000, "the target has the large value")
        write(source[0], ("DEL", "cart"))
        follower.finish()
    check_copy(target)


def a_follower_completes_what_an_earlier_release_has_left_out(source, target):
    write(target[0], ("FLUSHALL",))
    with Follower(source, target[0].port, "--name", "old") as follower:
        follower.wait_for("has caught up")
    write(target[0], ("SET", "equal", "same"), ("SADD", "ringfort:work-list:old", "mequal"))
    with Follower(source, target[0].port, "--name", "old") as follower:
        follower.finish()
    check_copy(target)


def a_scan_for_stale_keys_copies_expiring_siblings(source, target):
    """The scan cannot give such a key its expiry time with PEXPIREAT."""
    for database in DATABASES:
        write(
            target[0],
            ("SELECT", database),
            ("RF.SET", "wide-expiring", "stale"),
            ("SADD", "ringfort:work-list:old", "s"),
        )
    with Follower(source, target[0].port, "--name", "old", "--overwrite") as follower:
        follower.finish()
    check_copy(target)


def a_batch_that_is_read_again_keeps_its_siblings(source, target):
    """After a failed connection, the follower reads the keys of its last batch without the stream."""

    def cut():
        cuts.append(True)
        raise OSError

    cuts = []
    write(target[0], ("FLUSHALL",))
    follower = Follower(source, target[0].port, "--name", "cut")
    follower.command[-1] = f"redis://follower:secret@127.0.0.1:{proxy(source[0].port, {1: cut}, b'STRLEN')}"
    with follower:
        follower.wait_for("has caught up")
        follower.finish()
    check(cuts and "trying another node" in read_text(follower.log), read_text(follower.log))
    check_copy(target)


def the_expiry_of_a_sibling_in_the_target_is_no_write(source, target):
    def stops_in_time():
        write(source[0], ("FLUSHALL",), ("RF.SET", "cart", "a"), ("RF.SET", "cart", "b"))
        write(target[0], ("FLUSHALL",))
        with Follower(source, target[0].port) as follower:
            write(source[0], ("RF.SET", "cart", "brief", "PX", next(times)))
            follower.finish()
        read_changes(target[0], "--now", "expiry")
        return len(read_siblings(target[0].port, 0, "cart")) == 3

    times = itertools.count(3000, 2000)
    wait_until(stops_in_time, "the follower stops before the expiry")
    wait_until(
        lambda: by_key(read_changes(target[0], "expiry")).get("cart", {}).get("value") == "b",
        "the stream of the target has the older sibling",
    )
    with Follower(source, target[0].port) as follower:
        follower.finish()
    write(target[0], ("SET", "cart", "b", "EX", 1000))
    check_refused(source, target[0].port, "has been written to")


def a_large_causal_value_is_usable_after_every_copy(source, target):
    """A copy of a single value is a plain write, which stores more than 4 MB as pages."""

    def check_usable(what):
        with target[0].connect(60) as client:
            read = served(client, "RF.GET", "large")
            check([sibling[1] for sibling in read[3]] == [value], f"the value after {what}")
            check("stored as pages" in client.call("RF.SET", "large", "blind"), "a write that has not seen it")
            for new in "one", "two":
                served(client, "RF.SET", "large", new, "CONTEXT", read[1])
            check_equal(read_siblings(target[0].port, 0, "large"), [(b"one", False), (b"two", False)], what)
            served(client, "FLUSHALL")

    value, path = random.randbytes(8 << 20), os.path.join(source.root, "large.rdb")
    write(source[0], ("FLUSHALL",), ("RF.SET", "large", value))
    write(target[0], ("FLUSHALL",))
    with source[0].connect(60) as client:
        write(target[0], ("RESTORE", "large", 0, served(client, "DUMP", "large")))
    check_usable("RESTORE")
    subprocess.run([source.binary, "export", "-p", str(source[0].port), path], check=True, capture_output=True)
    for origin in path, f"redis://127.0.0.1:{source[0].port}":
        run_import(target, origin)
        check_usable(f"the import of {origin}")


def a_context_covers_no_later_change_of_a_paged_string(source, _):
    value = random.randbytes(20000)  # APPEND moves it to pages.
    with source[0].connect(60) as one, source[1].connect(60) as two:
        served(one, "APPEND", "edited", value)
        context = served(two, "RF.GET", "edited")[1]
        served(one, "APPEND", "edited", "x")
        served(one, "RF.WITH", "R", "all", "STRLEN", "edited")  # A write checks only its coordinator's copy.
        check("stored as pages" in one.call("RF.SET", "edited", "lost", "CONTEXT", context), "an outdated context")
        read = served(two, "RF.GET", "edited")
        check([sibling[1] for sibling in read[3]] == [value + b"x"], "the value")
        served(two, "RF.DEL", "edited", "CONTEXT", read[1])
        check_equal(served(one, "EXISTS", "edited"), 0, "the key is deleted")


def redis_gets_the_newest_and_the_keys_are_named(source, _):
    directory = os.path.join(source.root, "redis")
    os.mkdir(directory)
    write(source[0], ("FLUSHALL",), *(("RF.SET", key, value) for key in ("cart", "merged") for value in (1, 2)))
    process, port = start_redis(directory)
    try:
        with Follower(source, port) as follower:
            follower.wait_for("has caught up")
            write(source[0], ("SET", "merged", 3))
            follower.wait_reply(b"3", "GET", "merged")
            follower.finish(3)
        status, output = exit_of([source.binary, "import", "-p", str(port), f"redis://127.0.0.1:{source[0].port}"], 60)
        check_equal(status, 3, output)
        for text in (read_text(follower.log), output):
            check_equal(re.findall(r'key "(\w+)"', text), ["cart"], f"the keys in: {text}")
        with Connection(port) as client:
            check_equal(client.call("GET", "cart"), b"2", "the value in Redis")
    finally:
        stop(process)


def body():
    binary = arguments().ringfort
    options = {"partitions": 8, f"db.{QUORUM_DATABASE}.consistency": "quorum"}
    with Cluster(binary, options=options, long_timeout=True) as source, Cluster(
        binary, 1, options=options, long_timeout=True
    ) as target:
        run_steps(
            [
                the_stream_has_siblings_only_on_request,
                an_import_keeps_siblings_and_can_be_repeated,
                an_export_keeps_siblings,
                an_older_sibling_outlives_the_newest_in_a_file,
                a_follower_keeps_siblings,
                a_follower_completes_what_an_earlier_release_has_left_out,
                a_scan_for_stale_keys_copies_expiring_siblings,
                a_batch_that_is_read_again_keeps_its_siblings,
                the_expiry_of_a_sibling_in_the_target_is_no_write,
                redis_gets_the_newest_and_the_keys_are_named,
                a_large_causal_value_is_usable_after_every_copy,
                a_context_covers_no_later_change_of_a_paged_string,
            ],
            source,
            target,
        )


if __name__ == "__main__":
    main(body)
