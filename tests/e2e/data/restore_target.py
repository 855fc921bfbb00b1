"""A restore or an import notices what the target loses, and destroys nothing in it unasked."""

import os
import re
import struct

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, spawn, start_redis, stop
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.compat.differential import rdb
from tests.e2e.data.backup import MARKER, proxy
from tests.support.cases import arguments, main, run_steps

OPTIONS = {"partitions": 8, "request-timeout-ms": 8000}
JOBS = 200
LIBRARY = "#!lua name=shop\nredis.register_function('price', function() return %d end)"
VALUES = [
    ["HSET", "hash", "a", 1, "b", 2],
    ["RPUSH", "list", 1, 2],
    ["ZADD", "zset", 0.1, "a"],
    ["SADD", "set", 3, 1],
    ["XADD", "stream", "1-1", "a", 1],
    ["RF.SET", "causal", "a"],
    ["SET", "text", "old", "EX", 7200],
]


class World:
    """A source with a backup and an export, and a target. The jobs are in database 1."""

    def __init__(self, source, target):
        self.binary, self.root = source.binary, source.root
        self.source_port, self.port = source[0].port, target[0].port
        self.source, self.target = source[0].connect(60), target[0].connect(60)
        self.backup, self.rdb = os.path.join(self.root, "backup"), os.path.join(self.root, "dump.rdb")
        send(
            self.source,
            *VALUES,
            ["FUNCTION", "LOAD", LIBRARY % 1],
            ["SELECT", 1],
            *(["SET", f"job:{i}", "j" * 2000] for i in range(JOBS)),
            ["SELECT", 0],
            *(["ACL", "SETUSER", name, "on", ">leaked", "~*", "+@all"] for name in ("shop", "guest", "steady")),
            ["CONFIG", "SET", "db.1.maxmemory-policy", "noeviction"],
        )
        self.expect(0, "backup", "--export", self.rdb, self.backup, port=self.source_port)

    def expect(self, status, *words, has=(), port=None, prefix=()):
        got, output = exit_of([*prefix, self.binary, words[0], "-p", str(port or self.port), *words[1:]], 200)
        check(
            got == status and all(text in output for text in has) and "Sanitizer" not in output,
            f"{words}: status {got}: {output}",
        )
        return output

    def reset(self, *settings):
        send(
            self.target,
            ["FLUSHALL"],
            ["FUNCTION", "FLUSH"],
            ["ACL", "DELUSER", "shop", "guest", "steady"],
            [
                "RF.CONFIG",
                "RESET",
                "maxmemory",
                "maxmemory-policy",
                *(f"db.{i}.maxmemory{end}" for i in (1, 2) for end in ("", "-policy")),
            ],
            *[["CONFIG", "SET", *settings]] * bool(settings),
        )

    def jobs(self):
        return send(self.target, ["SELECT", 1], ["DBSIZE"], ["SELECT", 0])[1]

    def login(self, *rules):
        """Return the flags for a user of the target that has these rules."""
        send(self.target, ["ACL", "SETUSER", "operator", "reset", "on", ">secret", "~*", *rules])
        path = os.path.join(self.root, "password")
        with open(os.open(path, os.O_WRONLY | os.O_CREAT, 0o600), "w") as file:
            file.write("secret")
        return "--user", "operator", "--password-file", path

    def after_the_load(self, *command):
        """Return a port that runs a command just before the loader first looks at what the target has done with the keys."""
        return proxy(self.port, {2: lambda: send(self.target, command)}, b"INFO")


def send(connection, *commands):
    return [served(connection, *command) for command in commands]


def can_log_in(port, *credentials):
    with Connection(port, 60) as connection:
        return connection.call("AUTH", *credentials) == "OK"


def eviction_is_reported_and_the_advice_works(world):
    for limit, words in (
        ("maxmemory", ("restore", world.backup)),
        ("db.1.maxmemory", ("import", world.rdb)),
        ("db.1.maxmemory", ("restore", "--db", "1", world.backup)),
    ):
        world.reset(limit, "200kb", "maxmemory-policy", "allkeys-lru")
        world.expect(3, *words, has=["has evicted", f" {limit} is 204800"])
        send(world.target, ["CONFIG", "SET", limit, "1mb"])
        world.expect(0, *words)
        check_equal((world.jobs(), served(world.target, "EXISTS", MARKER)), (JOBS, 0), "the jobs and the marker")


def eviction_is_found_without_info(world):
    flags = world.login("+@all", "-info", "-config", "-rf.activity")
    world.reset()
    world.expect(0, "import", *flags, world.rdb)
    world.reset("maxmemory", "200kb", "maxmemory-policy", "allkeys-random")
    world.expect(3, "import", *flags, world.rdb, has=["are lost"])


def eviction_in_another_database_is_no_loss(world):
    def fill_cache():
        send(world.target, ["SELECT", 2], *(["SET", i, "c" * 2000] for i in range(20)), ["SELECT", 0])
        wait_until(lambda: world.target.info("stats")["evicted_keys"] != before, "the cache evicts")

    world.reset("db.2.maxmemory", "10kb", "maxmemory-policy", "allkeys-lru")
    before = world.target.info("stats")["evicted_keys"]
    world.expect(0, "restore", "--db", "1", world.backup, port=proxy(world.port, {2: fill_cache}, b"INFO"))


def a_cache_may_evict_other_keys(world):
    world.reset("db.1.maxmemory", "600kb", "maxmemory-policy", "allkeys-lru")
    send(world.target, ["SELECT", 1], ["SET", "cached", "c"], ["SELECT", 0])
    before = world.target.info("stats")["evicted_keys"]

    def evict_others():
        send(world.target, ["SELECT", 1], ["SET", "cached", "c" * 700000], ["SELECT", 0])
        wait_until(
            lambda: world.target.info("stats")["evicted_keys"] != before and world.jobs() == 0, "the cache evicts"
        )

    world.expect(
        0,
        "restore",
        "--match",
        "job:1",
        world.backup,
        has=["other keys"],
        port=proxy(world.port, {1: evict_others}, b"SET"),
    )


def clients_may_change_and_delete_what_was_loaded(world):
    for command, words in (
        (["SET", "text", "new"], ["import", world.rdb]),
        (["DEL", "text"], ["import", world.rdb]),
        (["DEL", "text"], ["restore", "--match", "text", world.backup]),
    ):
        world.reset()
        send(world.target, ["SET", "other", 1])
        world.expect(
            0, *words, has=["have already deleted 1 of"] * (command[0] == "DEL"), port=world.after_the_load(*command)
        )


def keys_that_the_options_leave_out_are_named(world):
    world.reset()
    world.expect(0, "restore", "--keep", world.backup)
    check("other value" not in world.expect(0, "restore", "--keep", world.backup), "equal keys are not named")
    send(world.target, ["SET", "text", "new"], ["HSET", "hash", "a", 9], ["XADD", "stream", "MAXLEN", 1, "2-1", "a", 2])
    world.expect(
        0,
        "restore",
        "--db",
        "0",
        world.backup,
        has=['key "text"', 'key "hash"', 'key "stream"', "3 keys exist", "`--replace`"],
    )
    for words in ["--match", "txet"], ["--db", "7"], ["--plan", "--db", "7"]:
        world.expect(0, "restore", *words, world.backup, has=["no key of the snapshot is selected"])
    world.expect(2, "restore", "--no-keys", world.backup, has=["--no-keys needs"])


def an_edit_that_keeps_the_length_of_a_large_value_is_found(world):
    location = world.backup + ".large"
    send(
        world.source,
        ["SET", "large:page", "p" * 300000],
        ["SETBIT", "large:bits", 8000000, 1],
        ["ZADD", "large:scores", *(word for i in range(900) for word in (i, f"{i:0100}"))],
    )
    world.expect(0, "backup", "--last", location, port=world.source_port)
    send(world.source, ["DEL", "large:page", "large:bits", "large:scores"])
    world.reset()
    words = "restore", "--match", "large:*", location
    world.expect(0, *words)
    check("other value" not in world.expect(0, *words), "equal keys are not named")
    send(
        world.target,
        ["SETRANGE", "large:page", 7, "q"],
        ["SETBIT", "large:bits", 7, 1],
        ["ZINCRBY", "large:scores", 1, f"{7:0100}"],
    )
    world.expect(0, *words, has=["3 keys exist"])


def a_flush_during_the_load_is_reported(world):
    for command, words in (
        (["FLUSHALL"], ["import", world.rdb]),
        (["FLUSHALL"], ["restore", "--keep", world.backup]),
        (["FLUSHALL"], ["restore", world.backup]),
    ):
        world.reset()
        world.expect(3, *words, has=["are lost"], port=world.after_the_load(*command))


def copies_of_an_unfinished_restore_are_incomplete(world):
    """The preceding claim has left the marker."""
    other = os.path.join(world.root, "other")
    for words in (
        ["backup", other],
        ["backup", other],
        ["export", other + ".rdb"],
        ["export", "--from", other, other + ".rdb"],
    ):
        world.expect(3, *words, has=["had not finished"])
    world.expect(3, "restore", "--keep", other, has=["had not finished"])
    world.expect(3, "import", f"redis://127.0.0.1:{world.port}", has=["had not finished"])


def a_repeated_restore_spares_the_writes_of_clients(world):
    world.reset()
    world.expect(3, "restore", world.backup, port=world.after_the_load("DEL", "set"))
    send(world.target, ["SET", "text", "new"], ["HSET", "hash", "a", 9])
    world.expect(1, "restore", world.backup, has=['key "text"', 'key "hash"', "written 2 keys", "`--keep`"])
    world.expect(0, "restore", "--keep", world.backup)
    check_equal(
        send(world.target, ["GET", "text"], ["SCARD", "set"], ["EXISTS", MARKER]),
        [b"new", 2, 0],
        "the finished restore",
    )


def a_volatile_policy_spares_keys_without_a_ttl(world):
    world.reset("db.1.maxmemory", "600kb", "maxmemory-policy", "volatile-lru")
    send(world.target, ["SELECT", 1], *(["SET", i, "c" * 2000, "EX", 7200] for i in range(JOBS)), ["SELECT", 0])
    before = world.target.info("stats")["evicted_keys"]
    world.expect(0, "restore", "--db", "1", world.backup)
    wait_until(lambda: world.target.info("stats")["evicted_keys"] != before, "other keys have made room")


def a_wrong_clock_loses_no_key_silently(world):
    """The clock of the subcommand is a day ahead, and then a day behind, as if the cluster's were ahead."""
    path, brief = os.path.join(world.root, "skew"), os.path.join(world.root, "brief")
    libraries = [*re.findall(r"=> (\S*libasan\.so\S*)", run(["ldd", world.binary])), arguments("skew").skew]
    prefix = ["env", f"RINGFORT_SKEW_FILE={path}", f"LD_PRELOAD={' '.join(libraries)}"]

    def set_clock(days):
        with open(path, "wb") as file:
            file.write(struct.pack("q", days * 86400 * 10**9))

    world.reset()
    set_clock(1)
    world.expect(0, "restore", world.backup, prefix=prefix)
    check_equal(served(world.target, "GET", "text"), b"old", "the key with a TTL")
    with open(brief, "wb") as file:
        file.write(
            rdb.file(
                b"\xfc"
                + struct.pack("<q", int(served(world.target, "TIME")[0]) * 1000)
                + b"\x00"
                + rdb.string(b"k", b"v")
            )
        )
    set_clock(-1)
    world.expect(3, "import", brief, prefix=prefix, has=["only by the target's clock"])


def siblings_and_parts_are_not_lost_silently(world):
    other = os.path.join(world.root, "large")
    world.reset()
    send(world.target, ["RF.SET", "cart", "a"], ["RF.SET", "cart", "b"], ["RPUSH", "queue", *["q" * 50000] * 60])
    world.expect(0, "backup", "--export", other + ".rdb", other, has=['key "cart"'])
    world.expect(0, "import", "--keep", f"redis://127.0.0.1:{world.port}", has=["Kept 2"])
    world.reset()
    world.expect(
        3,
        "restore",
        "--match",
        "queue",
        other,
        has=["while its parts were written"],
        port=proxy(world.port, {2: lambda: send(world.target, ["FLUSHALL"])}, b"RPUSH"),
    )
    check_equal(served(world.target, "KEYS", "*"), [], "no part of the value")


def keep_finishes_the_key_at_which_a_run_was_killed(world):
    """The preceding claim has left a backup and an export."""
    other = os.path.join(world.root, "large")

    def kill_at(command, *words):
        def kill():
            process.kill()
            raise OSError

        world.reset()
        process = spawn(
            [world.binary, words[0], "-p", str(proxy(world.port, {2: kill}, command)), *words[1:]], os.devnull
        )
        check_equal(process.wait(200), -9, "the status of the killed run")

    def state():
        return [
            sorted(sibling[1] for sibling in served(world.target, "RF.GET", "cart")[3]),
            *send(world.target, ["LLEN", "queue"], ["DBSIZE"]),
        ]

    for words in [], ["--keep"]:
        kill_at(b"RF.SET", "restore", *words, other)
        world.expect(0, "restore", "--keep", other)
        check_equal(state(), [[b"a", b"b"], 60, 2], "the keys after the second restore")
    send(world.target, ["DEL", "cart"], ["RF.SET", "cart", "a"])
    world.expect(0, "restore", "--keep", other)
    check_equal(state(), [[b"a"], 60, 2], "the siblings that a client has resolved")
    kill_at(b"RPUSH", "import", other + ".rdb")
    exit_of([world.binary, "import", "-p", str(world.port), "--keep", other + ".rdb"], 200)
    check_equal(state()[1:], [60, 2], "the keys after the second import")


def a_plan_changes_nothing(world):
    def state():
        return send(world.target, ["INFO", "keyspace"], ["RF.USERS"], ["FUNCTION", "LIST"], ["RF.CONFIG", "LIST"])

    world.reset("maxmemory", "200kb")
    flags = world.login("+@read", "+select", "+info")
    before = state()
    world.expect(
        3,
        "restore",
        "--plan",
        "--settings",
        world.backup,
        has=[
            f"Database 1: {JOBS} keys; {JOBS} would be created",
            "user shop would be created",
            "library shop would be created",
            "CONFIG SET db.1.maxmemory-policy noeviction",
            "`CONFIG SET maxmemory ",
        ],
    )
    world.expect(3, "restore", "--plan", "--db", "1", *flags, world.backup, has=["maxmemory is 204800"])
    check_equal(state(), before, "the cluster after a plan")
    world.reset()
    send(world.target, ["SET", "text", "new"])
    world.expect(1, "restore", "--plan", world.backup, has=["not empty"])
    world.expect(
        0,
        "restore",
        "--plan",
        "--replace",
        world.backup,
        has=["0 kept and 1 replaced", "user shop is left out", "library shop is left out"],
    )
    check_equal(send(world.target, ["KEYS", "*"], ["GET", "text"]), [[b"text"], b"new"], "the keys after a plan")


def a_full_disk_is_foreseen_and_reported(world):
    def set_reserve(size, is_ok):
        send(world.target, ["CONFIG", "SET", "disk-reserve", size])
        wait_until(lambda: (world.target.info()["disk_space_level"] == "ok") == is_ok, "the node has measured its disk")

    world.reset()
    usual = served(world.target, "CONFIG", "GET", "disk-reserve")[1]
    set_reserve(2 * int(world.target.info()["disk_free_bytes"]), False)
    world.expect(3, "restore", "--plan", world.backup, has=["disk-reserve"])
    world.expect(1, "restore", world.backup, has=["disk-reserve"])
    set_reserve(usual, True)


def settings_are_shown_and_applied_only_if_asked(world):
    world.reset("maxmemory-policy", "allkeys-lru")
    world.expect(0, "restore", world.backup, has=["CONFIG SET db.1.maxmemory-policy noeviction"])
    check_equal(served(world.target, "CONFIG", "GET", "db.1.maxmemory-policy")[1], b"default", "the policy")
    world.expect(0, "restore", "--no-keys", "--settings", world.backup)
    check_equal(served(world.target, "CONFIG", "GET", "db.1.maxmemory-policy")[1], b"noeviction", "the policy")


def an_export_replaces_only_an_rdb_file(world):
    world.expect(1, "export", os.path.join(world.root, "password"), has=["not an RDB file"])


def a_follower_notices_eviction_and_a_flush_in_redis(world):
    log = os.path.join(world.root, "follow.log")
    eviction = (
        ["CONFIG", "SET", "maxmemory", 1, "maxmemory-policy", "allkeys-lru"],
        ["PING"],
        ["CONFIG", "SET", "maxmemory", 0],
    )
    for commands, text in ([["FLUSHDB"]], "are lost"), (eviction, "has evicted"):
        redis, port = start_redis(os.path.join(world.root, "redis"))
        try:
            open(log, "wb").close()
            process = spawn(
                [world.binary, "import", "--follow", "-p", str(port), f"redis://127.0.0.1:{world.source_port}"], log
            )
            wait_until(lambda: "has caught up" in read_text(log), lambda: read_text(log))
            with Connection(port, 60) as connection:
                send(connection, *commands)
            process.terminate()
            check(process.wait(120) == 3 and text in read_text(log), read_text(log))
        finally:
            stop(redis)


def revoked_users_and_old_code_stay_away(world):
    port, first = world.source_port, world.expect(0, "backup", "--list", world.backup).split()
    first = next(word for word in first if word.endswith("Z"))
    send(
        world.source,
        ["FLUSHALL"],
        ["ACL", "SETUSER", "shop", "resetpass", ">fresh"],
        ["ACL", "DELUSER", "guest"],
        ["FUNCTION", "LOAD", "REPLACE", LIBRARY % 2],
    )
    world.expect(
        0,
        "restore",
        world.backup,
        port=port,
        has=["user shop keeps", "user guest is not created", "library shop keeps"],
    )
    logins = ("shop", "fresh"), ("shop", "leaked"), ("guest", "leaked"), ("steady", "leaked")
    check_equal([can_log_in(port, *login) for login in logins], [True, False, False, True], "the logins")
    check_equal(served(world.source, "FCALL", "price", 0), 2, "the function")

    world.expect(0, "backup", world.backup, port=port)
    world.reset()
    world.expect(0, "restore", "--at", first, world.backup, has=["user steady was created", "user shop is not created"])
    check_equal(
        [can_log_in(world.port, *login) for login in logins], [False, False, False, True], "the logins in a new cluster"
    )

    world.expect(
        0,
        "restore",
        "--at",
        first,
        "--no-keys",
        "--users",
        "replace",
        "--functions",
        "replace",
        world.backup,
        port=port,
    )
    check_equal(
        [can_log_in(port, *login) for login in logins], [False, True, True, True], "the logins that were asked for"
    )
    check_equal(served(world.source, "FCALL", "price", 0), 1, "the function that was asked for")


def body():
    with Cluster(arguments("skew").ringfort, 1, OPTIONS) as source, Cluster(
        arguments("skew").ringfort, 1, OPTIONS
    ) as target:
        run_steps(
            [
                eviction_is_reported_and_the_advice_works,
                eviction_is_found_without_info,
                eviction_in_another_database_is_no_loss,
                a_cache_may_evict_other_keys,
                clients_may_change_and_delete_what_was_loaded,
                keys_that_the_options_leave_out_are_named,
                an_edit_that_keeps_the_length_of_a_large_value_is_found,
                a_flush_during_the_load_is_reported,
                copies_of_an_unfinished_restore_are_incomplete,
                a_repeated_restore_spares_the_writes_of_clients,
                a_volatile_policy_spares_keys_without_a_ttl,
                a_wrong_clock_loses_no_key_silently,
                siblings_and_parts_are_not_lost_silently,
                keep_finishes_the_key_at_which_a_run_was_killed,
                a_plan_changes_nothing,
                a_full_disk_is_foreseen_and_reported,
                settings_are_shown_and_applied_only_if_asked,
                an_export_replaces_only_an_rdb_file,
                a_follower_notices_eviction_and_a_flush_in_redis,
                revoked_users_and_old_code_stay_away,
            ],
            World(source, target),
        )


if __name__ == "__main__":
    main(body)
