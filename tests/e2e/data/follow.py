"""The consumers of the change stream: `ringfort changes`, and `ringfort import --follow` from Ringfort."""

import base64
import itertools
import json
import os
import shutil
import signal
import subprocess
import threading

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, spawn, start_redis, stop
from chaos.support.resp import Connection, Error, served
from chaos.support.waiting import wait_until
from tests.e2e.data.backup import proxy
from tests.e2e.data.migrate import FAR_MS, LIBRARY, World, contents, fill
from tests.support.cases import arguments, main, run_cases, run_steps

QUORUM_DATABASE = 5
RULES = "~* +@read +select +rf.changes +rf.snapshot +rf.status +config|get +function|dump"  # As in the manual.
WIDE = "w" * 50000  # Fifty of these make a large key.
EVERYWHERE = ("MSET", *range(400))  # It writes to every partition.


def write(node, *commands):
    with node.connect(60) as client:
        for command in commands:
            served(client, *command)


# ---- ringfort changes ----


def changes_command(node, *words):
    return [node.cluster.binary, "changes", "-p", str(node.port), *words]


def read_changes(node, *words, status=0):
    """Return the lines that a consumer prints until it has caught up."""
    result = subprocess.run(changes_command(node, "--once", *words), capture_output=True, timeout=60)
    check_equal(result.returncode, status, f"the status after {result.stderr}")
    return [json.loads(line) for line in result.stdout.splitlines()]


def by_key(lines):
    return {
        line.get("key") or base64.b64decode(line["key_base64"]): line
        for line in lines
        if line["event"] in ("set", "del")
    }


def every_type_is_printed(source, _):
    write(source[0], ("SET", "old", 1))
    check_equal(by_key(read_changes(source[0], "--now", "types")), {}, "the keys before the consumer")
    write(
        source[0],
        ("SET", "text", 'a"\n\0é', "PXAT", FAR_MS),
        ("SET", b"\xff", b"\xfe"),
        ("SET", "long", WIDE),
        ("RPUSH", "list", 1, "b"),
        ("SADD", "set", "a"),
        ("ZADD", "zset", 0.1, "a", "-inf", "b"),
        ("HSET", "hash", "f", 1, "g", ""),
        ("HPEXPIREAT", "hash", FAR_MS, "FIELDS", 1, "g"),
        ("HSET", "binary", "f", b"\xff"),
        ("XADD", "stream", "1-2", "f", "v"),
        ("DEL", "old"),
        ("SELECT", QUORUM_DATABASE),
        ("HSET", "convergent", "f", "v"),
    )
    lines = by_key(read_changes(source[1], "types"))
    check_equal(
        {key: line.get("value") for key, line in lines.items()},
        {
            "text": 'a"\n\0é',
            b"\xff": None,
            "long": WIDE,
            "list": ["1", "b"],
            "set": ["a"],
            "zset": {"a": 0.1, "b": "-inf"},
            "hash": {"f": "1", "g": ""},
            "binary": None,
            "stream": [{"id": "1-2", "fields": ["f", "v"]}],
            "old": None,
            "convergent": {"f": "v"},
        },
        "the values",
    )
    check_equal(
        (lines[b"\xff"]["value_base64"], lines["binary"]["value_base64"]),
        ("/g==", {"Zg==": "/w=="}),
        "the binary values",
    )
    check_equal(
        (lines["text"]["expiry_ms"], lines["list"]["expiry_ms"], lines["hash"]["field_expiry_ms"]),
        (FAR_MS, None, {"g": FAR_MS}),
        "the expiry times",
    )
    check_equal(
        (lines["old"]["event"], lines["convergent"]["db"], lines["zset"]["type"]),
        ("del", QUORUM_DATABASE, "zset"),
        "the fields",
    )
    check_equal(read_changes(source[2], "types"), [], "the changes that were acknowledged")


def a_value_that_is_too_large_is_reported(source, _):
    write(source[0], ("SETBIT", "vast", 65 << 23, 1))
    line = by_key(read_changes(source[0], "types", status=3))["vast"]
    check_equal((line["event"], line["error"], "value" in line), ("set", "the value is too large", False), "the line")
    write(source[0], ("DEL", "vast"))
    check_equal(by_key(read_changes(source[0], "types"))["vast"]["event"], "del", "the next change")


def nothing_is_acknowledged_that_was_not_written(source, _):
    write(source[0], ("SET", "precious", 1))
    with open("/dev/full", "wb") as full:
        result = subprocess.run(
            changes_command(source[0], "--once", "types"), stdout=full, stderr=subprocess.PIPE, timeout=60
        )
    check(result.returncode == 1 and b"No space left" in result.stderr, f"a full disk: {result}")
    check_equal(list(by_key(read_changes(source[0], "types"))), ["precious"], "the next run")


def a_cut_off_line_spoils_no_other(source, _):
    write(source[0], ("SET", "repeated", 1))
    path = os.path.join(source.root, "appended.jsonl")
    with open(path, "ab", buffering=0) as file:
        file.write(b'{"event":"se')
        subprocess.run(
            changes_command(source[0], "--once", "types"),
            stdout=file,
            stderr=subprocess.DEVNULL,
            timeout=60,
            check=True,
        )
    check_equal(
        [json.loads(line)["key"] for line in read_text(path).splitlines()[1:]],
        ["repeated"],
        "the keys after the first line",
    )


def a_flush_is_a_reset(source, _):
    write(source[0], EVERYWHERE, ("FLUSHDB",), ("SET", "after", 1))
    lines = read_changes(source[0], "types")
    slots = [
        slot
        for line in lines
        if line["event"] == "reset" and (line["db"], line["reason"]) == (0, "flush")
        for slot in range(line["first_slot"], line["last_slot"] + 1)
    ]
    check_equal(
        (len(set(slots)), [key for key, line in by_key(lines).items() if line["event"] == "set"]),
        (16384, ["after"]),
        f"the slots and the keys of {lines}",
    )


def a_consumer_outlives_its_node(source, _):
    path = os.path.join(source.root, "changes.jsonl")
    process = spawn(changes_command(source[2], "types"), path)
    try:
        for name, fault in (("before", source[2].kill), ("during", source[2].start)):
            write(source[0], ("SET", name, 1))
            wait_until(lambda: f'"key":"{name}"' in read_text(path), lambda: f"{name} is in: {read_text(path)}")
            fault()
    finally:
        check_equal(stop(process), 0, "the status after SIGTERM")
    source.wait_all_live()


def a_saved_position_raises_no_false_alarm(source, _):
    write(source[0], ("RF.CHANGES", "DELETE", "types"), ("RF.CHANGES", "CREATE", "types", "NOW"))
    command, elsewhere = changes_command(source[0], "--once", "types"), {
        "XDG_STATE_HOME": os.path.join(source.root, "elsewhere")
    }
    for environment, warns in (({}, False), (elsewhere, True), (elsewhere, False)):
        result = subprocess.run(command, capture_output=True, timeout=60, env=os.environ | environment)
        check_equal(
            (result.returncode, b"cannot tell" in result.stderr),
            (0, warns),
            f"the status and the warning in {result.stderr}",
        )


def only_a_named_consumer_stays(source, _):
    check("after" in by_key(read_changes(source[0])), "a new consumer gets the existing keys")
    with subprocess.Popen(
        changes_command(source[0]),
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL),
    ) as process:
        process.stdout.readline()
        process.send_signal(signal.SIGHUP)
        process.communicate(timeout=60)
    check_equal(
        [line.split()[0] for line in run(changes_command(source[0], "--list")).splitlines()],
        ["NAME", "types"],
        "the list",
    )
    run(changes_command(source[0], "--delete", "types"))
    status, output = exit_of(changes_command(source[0], "--delete", "types"))
    check(status == 1 and "no consumer has the name types" in output, output)


# ---- ringfort import --follow ----


class Follower:
    """An import that follows `source`; a context manager that ends it."""

    def __init__(self, source, port, *flags):
        self.source, self.port = source, port
        self.log = os.path.join(source.root, "follow.log")
        self.command = [
            source.binary,
            "import",
            "--follow",
            "-p",
            str(port),
            "--temp-dir",
            source.root,
            *flags,
            f"redis://follower:secret@127.0.0.1:{source[0].port}",
        ]

    def __enter__(self):
        open(self.log, "wb").close()
        self.process = spawn(self.command, self.log)
        self.wait_for("Following")
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def wait_for(self, text):
        wait_until(lambda: text in read_text(self.log), lambda: f"'{text}' is in: {read_text(self.log)}")

    def wait_reply(self, expected, *command):
        with Connection(self.port) as client:
            wait_until(
                lambda: client.call(*command) == expected, lambda: f"{command} gives {expected}: {read_text(self.log)}"
            )

    def finish(self, status=0):
        self.process.send_signal(signal.SIGINT)
        check_equal(self.process.wait(60), status, f"the status after: {read_text(self.log)}")

    def cut_over(self):
        self.finish()
        ours, theirs = contents(self.source[1].port), contents(self.port)
        check_equal(sorted(theirs), sorted(ours), "the keys")
        for key, value in ours.items():
            check_equal(theirs[key], value, key)


def digest(port):
    with Connection(port, 60) as client:
        return served(client, "DEBUG", "DIGEST")


def check_refused(source, port, reason, *flags):
    before = digest(port)
    status, output = exit_of(Follower(source, port, *flags).command, 60)
    check(status == 1 and reason in output and "`--overwrite`" in output, f"status {status}: {output}")
    check_equal(digest(port), before, "the target after the refusal")


def large_hash(name):
    return ("HSET", name, *(word for i in range(50) for word in (i, WIDE)))


def a_cluster_with_other_options_gets_every_type(source, target):
    write(source[0], ("FLUSHALL",), ("ACL", "SETUSER", "follower", "on", ">secret", *RULES.split()))
    fill(World(source, source[0].port))
    write(
        source[0],
        large_hash("huge"),
        ("PEXPIREAT", "huge", FAR_MS),
        ("HPEXPIREAT", "hash:plain", FAR_MS, "FIELDS", 1, "a" * 100),
        ("SETBIT", "sparse", 40000000, 1),
        ("SELECT", QUORUM_DATABASE),
        ("SADD", "set", 1, 2),
        ("INCR", "number"),
    )
    with Follower(source, target[0].port) as follower:
        follower.wait_for("has caught up")
        write(
            source[1],
            ("DEL", "list:small"),
            ("RENAME", "set:large", "renamed"),
            ("PERSIST", "chunks"),
            ("HDEL", "huge", 1),
            ("FUNCTION", "DELETE", "one"),
            ("FUNCTION", "LOAD", LIBRARY % ("two", "two")),
        )
        follower.cut_over()
    with target[0].connect() as client:
        check(
            client.call("FCALL", "two", 0) == 7 and isinstance(client.call("FCALL", "one", 0), Error), "the functions"
        )


def a_hot_large_key_delays_no_other_and_survives_a_kill(source, target):
    stopped = threading.Event()

    def heat():
        with source[0].connect() as client:
            while not stopped.wait(0.01):
                client.call("HINCRBY", "huge", "count", 1)

    thread = threading.Thread(target=heat)
    thread.start()
    try:
        with Follower(source, target[0].port, "--name", "hot", "--overwrite") as follower:
            for i in range(5):
                write(source[1], ("SET", "small", i))
                follower.wait_reply(b"%d" % i, "GET", "small")
            follower.wait_reply(1, "HEXISTS", "huge", "count")
            follower.wait_reply(1, "SISMEMBER", "ringfort:work-list:hot", "khuge")
            stopped.set()
            thread.join()
    finally:
        stopped.set()
    write(source[0], ("DEL", "small"))
    with Follower(source, target[0].port, "--name", "hot") as follower:
        follower.wait_for("existing consumer")
        follower.cut_over()


def a_restart_destroys_nothing_unasked(source, target):
    port = target[0].port
    write(source[0], ("FLUSHALL",), EVERYWHERE)
    write(target[0], ("FLUSHALL",), ("SET", "own", 1))
    check_refused(source, port, "has no consumer", "--name", "other")
    write(target[0], ("DEL", "own"))
    for changes in ([], [("SET", 0, "changed"), ("DEL", 2, 4)]):
        write(source[0], *changes)
        with Follower(source, port) as follower:
            follower.finish()
    check_equal(digest(port), digest(source[0].port), "the target after a resumed run")
    write(source[0], ("DEL", *range(400)))
    check_refused(source, port, "and only 0 in the source")
    write(source[0], EVERYWHERE)
    with Follower(source, port) as follower:
        follower.wait_for("has caught up")
        write(source[0], ("FLUSHALL",))
        follower.wait_reply(0, "DBSIZE")
        write(source[0], EVERYWHERE)
        follower.finish()
    write(source[0], ("SET", 0, "old"))
    write(target[0], ("SET", 0, "new"))
    check_refused(source, port, "has been written to")
    with Follower(source, port, "--overwrite") as follower:
        follower.finish()
        follower.wait_reply(b"old", "GET", 0)
    write(source[0], ("FLUSHALL",), EVERYWHERE)
    status, output = exit_of(Follower(source, port).command, 60)
    check(status == 1 and "has been flushed" in output, output)


def a_flush_is_followed(source, target):
    """The first flush resets only the partitions that have keys, and the second one all."""
    write(source[0], ("FLUSHALL",), ("SET", "before", 1))
    with Follower(source, target[0].port, "--overwrite") as follower:
        follower.cut_over()
    with target[0].connect() as client:
        client.call("CONFIG", "RESETSTAT")
    for before in (("PING",), EVERYWHERE):
        write(source[0], before, ("FLUSHDB",))
        if before != EVERYWHERE:
            write(source[0], ("SET", "after", 1))
        with Follower(source, target[0].port, "--overwrite") as follower:
            follower.cut_over()
    with target[0].connect() as client:
        check("cmdstat_flushdb" in client.info("commandstats"), "the second flush needs no scan")


def an_unfinished_scan_deletes_the_keys_that_the_source_lacks(source, target):
    write(source[0], ("SET", "kept", 1))
    write(
        target[0],
        ("MSET", *(word for i in range(2500) for word in (f"stale:{i}", i))),
        ("SADD", "ringfort:work-list:hot", "s"),
    )
    with Follower(source, target[0].port, "--name", "hot", "--overwrite") as follower:
        follower.cut_over()


def configure(cluster, *words):
    for node in cluster.nodes:
        write(node, ("CONFIG", "SET", *words))


def log_size(node):
    with node.connect() as client:
        info = client.info()
    return int(info["log_entries"]) + int(info["log_archive_entries"])


def consumers_that_are_too_far_behind_get_everything(source, target):
    write(source[0], EVERYWHERE)
    read_changes(source[0], "late")
    with Follower(source, target[0].port, "--overwrite", "--name", "killed") as follower:
        follower.wait_for("has caught up")
    with Follower(source, target[0].port, "--overwrite") as follower:
        follower.cut_over()
    configure(source, "log-hold-max-age-s", 1)
    write(source[0], ("DEL", *range(100)), ("SET", 300, "new"))
    wait_until(lambda: not any(map(log_size, source.nodes)), "the log is gone")
    configure(source, "log-hold-max-age-s", 1000)
    lines = read_changes(source[0], "late")
    check(
        "behind" in [line.get("reason") for line in lines] and by_key(lines)["300"]["value"] == "new",
        f"the lines: {lines[:9]}",
    )
    status, output = exit_of(Follower(source, target[0].port, "--name", "killed").command, 60)
    check(status == 1 and "no longer knows what has changed" in output, output)
    with Follower(source, target[0].port) as follower:  # The target is known to be unchanged.
        follower.cut_over()


def an_unfinished_restore_in_the_source_is_reported(source, target):
    write(source[0], ("SET", "ringfort:restore-in-progress", 1))
    with Follower(source, target[0].port) as follower:
        follower.finish(3)
        follower.wait_for("has not finished")
    write(source[0], ("DEL", "ringfort:restore-in-progress"))
    with Follower(source, target[0].port) as follower:
        follower.cut_over()


def expiry_in_the_target_is_no_write(source, target):
    write(source[0], ("RPUSH", "fading", *[WIDE] * 5), ("HSET", "fields", "a", 1, "b", 2))

    def stops_in_time():
        with Follower(source, target[0].port, "--overwrite") as follower:
            write(
                source[0],
                ("RPUSH", "fading", WIDE),
                ("HSET", "fields", "a", 1),
                ("PEXPIRE", "fading", next(times)),
                ("HPEXPIRE", "fields", next(times), "FIELDS", 1, "a"),
            )
            follower.finish()
        read_changes(target[0], "--now", "expiry")
        with target[0].connect() as client:
            return client.call("EXISTS", "fading") == 1 and client.call("HLEN", "fields") == 2

    times, expired = itertools.count(3000, 1000), set()
    wait_until(stops_in_time, "the follower stops before the expiry")
    wait_until(
        lambda: expired.update(by_key(read_changes(target[0], "expiry"))) or len(expired) == 2,
        "the target expires both keys",
    )
    # Until the source has deleted the expired field too, its hash has another encoding, which the follower takes for a difference.
    with source[0].connect() as ours, target[0].connect() as theirs:
        wait_until(
            lambda: served(ours, "DUMP", "fields") == served(theirs, "DUMP", "fields"), "the source deletes the field"
        )
    with Follower(source, target[0].port) as follower:
        follower.cut_over()


def an_emptied_target_gets_everything_again(source, target):
    write(target[0], ("FLUSHALL",))
    with Follower(source, target[0].port) as follower:
        follower.cut_over()


def a_key_that_the_target_refuses_is_never_forgotten(source, target):
    write(source[0], ("SELECT", 9), ("RPUSH", "queue", 1))
    for text in ('key "queue"', "incomplete"):
        with Follower(source, target[0].port) as follower:
            follower.finish(3)
            follower.wait_for(text)
    write(source[0], ("FLUSHALL",))


def a_cluster_does_not_follow_itself(source, _):
    status, output = exit_of(Follower(source, source[1].port).command)
    check(status == 1 and "the same cluster" in output, output)


def redis_is_a_target_while_a_source_node_fails(source, _):
    redis, port = start_redis(os.path.join(source.root, "redis"))
    try:
        write(source[0], ("FUNCTION", "FLUSH"))
        fill(World(source, source[0].port))
        with Follower(source, port) as follower:
            follower.wait_for("has caught up")
            source[0].kill()
            write(
                source[1],
                large_hash("huge"),
                ("DEL", "number"),
                *(("XADD", "events", "*", "f", WIDE) for _ in range(50)),
            )
            follower.wait_reply(7, "FCALL", "one", 0)
            follower.cut_over()
    finally:
        stop(redis)
    source[0].start()
    source.wait_all_live()


def a_restart_of_redis_is_noticed(source, _):
    write(source[0], ("FLUSHALL",), ("SET", "lost", 1))
    redis, port = start_redis(os.path.join(source.root, "redis"))
    try:
        with Follower(source, port) as follower:
            follower.wait_for("has caught up")
            stop(redis)
            redis = spawn(
                ["redis-server", "--port", str(port), "--save", "", "--dir", source.root],
                os.path.join(source.root, "redis.log"),
            )
            follower.finish(1)
            follower.wait_for("the server has restarted")
    finally:
        stop(redis)


def a_key_that_returns_after_the_last_batch_is_not_lost(source, _):
    """A lock is released, and taken again while the follower reads back the keys that it has written."""
    write(source[0], ("FLUSHALL",), ("SET", "lock", 1), ("SET", "kept", 1))
    redis, port = start_redis(os.path.join(source.root, "redis-lock"))
    actions = {1: lambda: write(source[0], ("SET", "lock", 2))}
    try:
        with Follower(source, proxy(port, actions, b"EXISTS")) as follower:
            follower.wait_for("has caught up")
            write(source[0], ("DEL", "lock"))
            follower.wait_reply(None, "GET", "lock")
            check(actions, "no key has been read back yet")
            follower.finish(0)
        check(not actions, "the keys were read back")
    finally:
        stop(redis)


def restart_all(cluster, between):
    for node in cluster.nodes:
        node.kill()
    for node in cluster.nodes:
        between(node.directory)
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        node.wait_serving()
    cluster.wait_all_live()


def save(directory):
    shutil.copytree(directory, directory + ".copy")


def restore(directory):
    shutil.rmtree(directory)
    os.rename(directory + ".copy", directory)


def a_lost_write_is_taken_back_if_its_batch_was_not_acknowledged(source, _):
    """The value exceeds the capacity of the pipe, so the consumer waits before its acknowledgement."""
    read_changes(source[0], "--now", "blocked")
    restart_all(source, save)
    write(source[0], ("SET", "brief", "x" * (2 << 20)))
    with subprocess.Popen(
        changes_command(source[0], "--once", "blocked"), stdout=subprocess.PIPE, stderr=subprocess.DEVNULL
    ) as process:
        first = process.stdout.read(1)
        restart_all(source, restore)
        last = by_key(map(json.loads, (first + process.stdout.read()).splitlines()))["brief"]
    check_equal((process.returncode, last["event"]), (0, "del"), "the status and the key's last event")


def consumers_notice_that_all_volumes_have_gone_back(source, target):
    write(source[0], ("FLUSHALL",), ("SET", "old", 1))
    write(target[0], ("FLUSHALL",))
    read_changes(source[0], "later")
    path = os.path.join(source.root, "running.jsonl")
    running = spawn(changes_command(source[0], "running"), path)
    try:
        with Follower(source, target[0].port) as follower:
            follower.wait_for("has caught up")
            wait_until(lambda: '"key":"old"' in read_text(path), "the consumer has begun")
            restart_all(source, save)
            for key in ("lost", "lost too"):  # The second key follows the acknowledgement of the first.
                write(source[0], ("SET", key, 1))
                follower.wait_reply(b"1", "GET", key)
                wait_until(
                    lambda key=key: f'"key":"{key}"' in read_text(path), lambda: f"the key is in: {read_text(path)}"
                )
            read_changes(source[0], "later")
            restart_all(source, restore)
            check_equal(follower.process.wait(60), 1, "the status of the follower")
            follower.wait_for("gone back in time")
        check_equal(running.wait(60), 3, f"the status after: {read_text(path)}")
    finally:
        running.kill()
        running.wait()
    read_changes(source[0], "later", status=3)
    run(changes_command(source[0], "--delete", "later"))
    # A new consumer may also be told of deleted keys, if one replica has not yet reported their writes.
    existing = [key for key, line in by_key(read_changes(source[0], "later")).items() if line["event"] == "set"]
    check_equal(existing, ["old"], "the keys of the new consumer")
    check_refused(source, target[0].port, "gone back in time")
    with Follower(source, target[0].port, "--overwrite") as follower:
        follower.cut_over()


def a_consumer_outlives_all_nodes_that_it_began_with(binary):
    def status_calls():
        with cluster[0].connect() as client:
            return client.info("commandstats").get("cmdstat_rf.status", "").partition(",")[0]

    with Cluster(binary, 1, options={"partitions": 4}, long_timeout=True) as cluster:
        path = os.path.join(cluster.root, "changes.jsonl")
        process = spawn(changes_command(cluster[0], "moving"), path)
        try:
            wait_until(lambda: '"complete"' in read_text(path), "the consumer has begun")
            second = cluster.add_node()
            calls = status_calls()
            wait_until(lambda: status_calls() != calls, "the consumer asks for the members")
            run([binary, "leave", "-p", str(second.port), "--force", "n1"])
            wait_until(cluster[0].has_ended, "n1 has exited")
            write(second, ("SET", "after", 1))
            wait_until(lambda: '"key":"after"' in read_text(path), lambda: f"the key is in: {read_text(path)}")
        finally:
            process.kill()
            process.wait()


def body():
    binary = arguments().ringfort
    with Cluster(
        binary, options={"partitions": 16, f"db.{QUORUM_DATABASE}.consistency": "quorum"}, long_timeout=True
    ) as source, Cluster(
        binary, 1, options={"partitions": 64, "db.9.consistency": "quorum"}, long_timeout=True
    ) as target:
        run_steps(
            [
                every_type_is_printed,
                a_value_that_is_too_large_is_reported,
                nothing_is_acknowledged_that_was_not_written,
                a_cut_off_line_spoils_no_other,
                a_flush_is_a_reset,
                a_consumer_outlives_its_node,
                a_saved_position_raises_no_false_alarm,
                only_a_named_consumer_stays,
                a_cluster_with_other_options_gets_every_type,
                a_hot_large_key_delays_no_other_and_survives_a_kill,
                a_restart_destroys_nothing_unasked,
                a_flush_is_followed,
                an_unfinished_scan_deletes_the_keys_that_the_source_lacks,
                consumers_that_are_too_far_behind_get_everything,
                an_unfinished_restore_in_the_source_is_reported,
                expiry_in_the_target_is_no_write,
                an_emptied_target_gets_everything_again,
                a_key_that_the_target_refuses_is_never_forgotten,
                a_cluster_does_not_follow_itself,
                redis_is_a_target_while_a_source_node_fails,
                a_restart_of_redis_is_noticed,
                a_key_that_returns_after_the_last_batch_is_not_lost,
                a_lost_write_is_taken_back_if_its_batch_was_not_acknowledged,
                consumers_notice_that_all_volumes_have_gone_back,
            ],
            source,
            target,
        )
    run_cases([a_consumer_outlives_all_nodes_that_it_began_with], binary)


if __name__ == "__main__":
    main(body)
