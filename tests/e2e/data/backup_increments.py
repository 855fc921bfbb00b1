"""Increments, points in time, restores of a part, verification, interruptions and retention."""

import glob
import itertools
import os
import random
import re
import resource
import shutil
import signal
import threading

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, spawn, start_redis, stop
from chaos.support.resp import Connection, fields, served
from chaos.support.waiting import wait_until
from tests.e2e.data.backup import check_fails, proxy
from tests.support.cases import arguments, main, run_steps

OPTIONS = {"partitions": 512, "request-timeout-ms": 8000, "db.9.consistency": "quorum"}
LIBRARY = "#!lua name=%s\nredis.register_function('%s', function() return 1 end)"
NOISE = random.Random(1).randbytes(2_000_000)


def noise(number, size=100):
    return NOISE[number * size : (number + 1) * size]


def write(cluster, *commands):
    """Run commands, each of which begins with its database, and return the last reply."""
    with cluster[0].connect(60) as connection:
        return [
            served(connection, "SELECT", database) and served(connection, *command) for database, *command in commands
        ][-1]


def tool(cluster, subcommand, *words):
    return [cluster.binary, subcommand, "-p", str(cluster[0].port), *words]


def snapshots(cluster, directory):
    """Return the time, the kind and the size of each snapshot."""
    return [
        (time, kind, int(size))
        for time, kind, size, *_ in map(str.split, run(tool(cluster, "backup", "--list", directory)).splitlines())
    ]


def contents_of(path):
    """Return what Redis finds in an RDB file."""
    process, port = start_redis(
        os.path.dirname(path), "--dbfilename", os.path.basename(path), "--enable-debug-command", "yes"
    )
    try:
        with Connection(port) as connection:
            libraries = sorted(fields(library)["library_name"] for library in connection.call("FUNCTION", "LIST"))
            return (
                connection.call("DEBUG", "DIGEST"),
                re.findall(rb"db\d+:keys=\d+", connection.call("INFO", "keyspace")),
                libraries,
            )
    finally:
        stop(process)


def each_snapshot_equals_its_export(cluster, directory):
    rounds = [
        [
            (0, "MSET", *(x for i in range(1000) for x in (f"key:{i}", noise(i)))),
            (0, "FUNCTION", "LOAD", LIBRARY % ("old", "f")),
            (0, "HSET", "hash", *(x for i in range(10000) for x in (i, noise(i)))),
            (0, "RPUSH", "list", *map(noise, range(500))),
            (0, "SETBIT", "bits", 10**8, 1),
            (1, "SADD", "set", *map(noise, range(200))),
            (1, "SET", "flushed", 1),
            (9, "SADD", "convergent", 1, 2),
            (9, "INCRBY", "counter", 5),
        ],
        [(0, "HSET", "hash", 7, "changed")],
        [
            (0, "DEL", "key:1"),
            (0, "SET", "key:2", "new"),
            (0, "RENAME", "list", "renamed"),
            (1, "MOVE", "set", 2),
            (0, "FUNCTION", "DELETE", "old"),
            (0, "FUNCTION", "LOAD", LIBRARY % ("new", "g")),
            (9, "INCRBY", "counter", 1),
        ],
        [(1, "FLUSHDB"), (1, "SET", "after", 1), (0, "LTRIM", "renamed", 100, 300), (0, "SET", "key:1", "again")],
        [],
        [(0, "FLUSHALL"), (3, "SET", "last", 1)],
    ]
    for number, commands in enumerate(rounds):
        write(cluster, (0, "PING"), *commands)
        run(tool(cluster, "backup", "--export", f"{directory}.{number}.rdb", directory))
    listed = snapshots(cluster, directory)
    check_equal([kind for _, kind, _ in listed], ["full"] + ["increment"] * 5, "the kinds of the snapshots")
    check(max(size for _, _, size in listed[1:]) < listed[0][2] / 20, f"increments cost what has changed: {listed}")
    expected = [contents_of(f"{directory}.{number}.rdb") for number in range(len(rounds))]
    check_equal(len({digest for digest, _, _ in expected}), 5, "the states that differ")
    for (time, _, _), contents in zip(listed, expected):
        run([cluster.binary, "export", "--from", directory, "--at", time, directory + ".rdb"])
        check_equal(contents_of(directory + ".rdb"), contents, f"the snapshot of {time}")
    check_fails(tool(cluster, "restore", "--at", "2001-01-01 00:00", directory), "no snapshot at or before")
    write(cluster, (0, "FLUSHALL"))
    run(tool(cluster, "restore", "--at", listed[3][0], directory))
    run(tool(cluster, "export", directory + ".rdb"))
    check_equal(contents_of(directory + ".rdb"), expected[3], "the restored snapshot")


def the_loss_or_damage_of_any_file_is_found(cluster, directory):
    copy = directory + ".damaged"
    check("is intact: 1 keys" in run(tool(cluster, "backup", "--verify", directory)), "the backup verifies")
    for name in os.listdir(directory):
        for removes in False, True:
            shutil.copytree(directory, copy, dirs_exist_ok=True)
            with open(os.path.join(copy, name), "r+b") as file:
                data = bytearray(file.read())
                data[random.randrange(len(data))] ^= 1
                os.remove(file.name) if removes else os.pwrite(file.fileno(), data, 0)
            check_fails(
                tool(cluster, "backup", "--verify", copy),
                "missing" if removes and name.endswith(("snapshot", "partial")) else name,
            )
    for lost in "*.data", "*.snapshot":
        shutil.rmtree(copy)
        shutil.copytree(directory, copy)
        os.remove(sorted(glob.glob(os.path.join(copy, lost)))[2])
        check(
            "so this one is full" in run(tool(cluster, "backup", copy)),
            f"a backup does not build on a chain that lacks {lost}",
        )
    shutil.rmtree(copy)
    shutil.copytree(directory, copy)
    run(tool(cluster, "backup", "--full", copy))
    os.remove(sorted(glob.glob(os.path.join(copy, "*.snapshot")))[-2])
    check_fails(
        tool(cluster, "backup", "--verify", copy), f"the snapshot of {snapshots(cluster, directory)[-1][0]} is missing"
    )


def a_part_is_restored_into_a_live_cluster(cluster, directory):
    directory += ".parts"
    big = [x for i in range(9000) for x in (i, i)]

    def fill(database, value, names):
        for name in names:
            write(
                cluster,
                (database, "SET", f"{name}:string", value),
                (database, "HSET", f"{name}:small", value, 1),
                (database, "RF.SET", f"{name}:causal", value),
                (database, "RF.SET", f"{name}:causal", value + "2"),
            )
            if database != 9:
                write(cluster, (database, "HSET", f"{name}:large", value, 1, *(big if value == "old" else [])))

    def states(database, name):
        def state_of(key):
            return {(0, 0): None, (1, 0): "old", (0, 1): "new"}[
                tuple(write(cluster, (database, "HEXISTS", key, x)) for x in ("old", "new"))
            ]

        found = write(cluster, (database, "RF.GET", f"{name}:causal"))
        siblings = sorted(fields(sibling)["value"].decode() for sibling in fields(found)["siblings"])
        check(not siblings or siblings == [siblings[0], siblings[0] + "2"], siblings)
        string = write(cluster, (database, "GET", f"{name}:string"))
        return {
            string and string.decode(),
            siblings[0] if siblings else None,
            state_of(f"{name}:small"),
            state_of(f"{name}:large" if database != 9 else f"{name}:small"),
        }

    write(cluster, (0, "FLUSHALL"))
    for database in 4, 9:
        fill(database, "old", ["a1", "a2", "b"])
    run(tool(cluster, "backup", "--last", directory))
    write(cluster, (0, "FLUSHALL"))
    for database, count in (4, 4), (9, 3):
        fill(database, "new", ["a1"])
        command = tool(cluster, "restore", "--db", str(database), "--match", "a*", directory)
        output = run(command)
        check(f"Restored {count} keys and kept {count} existing" in output, output)
        check_equal(
            [states(database, name) for name in ("a1", "a2", "b")], [{"new"}, {"old"}, {None}], "existing keys are kept"
        )
        run([*command, "--replace"])
        check_equal(
            [states(database, name) for name in ("a1", "a2", "b")],
            [{"old"}, {"old"}, {None}],
            "existing keys are replaced",
        )
        check_equal(len(write(cluster, (database, "KEYS", "*"))), 2 * count, "no other key is left")
    run(tool(cluster, "restore", "--db", "4", "--into", "5", directory))
    check_equal((states(5, "b"), states(4, "b")), ({"old"}, {None}), "the other database has the keys")


def patches_are_restored_with_the_pages_of_older_layers(cluster, directory):
    """Both collections have two levels of pages. The small inserts are patches, in the heads and in inner pages."""
    directory += ".patches"
    draw = random.Random(2)
    elements = [noise(i) for i in range(3000)]
    members = {b"%d" % i: noise(i) for i in range(3000)}
    write(cluster, (0, "FLUSHALL"), (0, "RPUSH", "list", *elements))
    write(cluster, (0, "HSET", "hash", *itertools.chain(*members.items())))
    for _ in range(2):
        run(tool(cluster, "backup", directory))
        for count in 400, 400, 1, 1, 1, 1, 1, 1:
            added = {b"%d" % draw.getrandbits(40): b"v" for _ in range(count)}
            members.update(added)
            elements += added
            write(cluster, (0, "HSET", "hash", *itertools.chain(*added.items())), (0, "RPUSH", "list", *added))
    write(cluster, (0, "RENAME", "list", "renamed"))
    run(tool(cluster, "backup", "--last", directory))
    write(cluster, (0, "FLUSHALL"))
    run(tool(cluster, "restore", directory))
    check(write(cluster, (0, "LRANGE", "renamed", 0, -1)) == elements, "the restored list has its elements")
    restored = write(cluster, (0, "HGETALL", "hash"))
    check(dict(zip(restored[::2], restored[1::2])) == members, "the restored hash has its fields")


def siblings_do_not_hide_a_write_during_the_restore(cluster, directory):
    directory += ".siblings"
    write(cluster, (0, "FLUSHALL"), (0, "RF.SET", "cart", "old"), (0, "HSET", "large", *range(18000)))
    run(tool(cluster, "backup", "--last", directory))
    write(cluster, (0, "FLUSHALL"))
    port = proxy(cluster[0].port, {1: lambda: write(cluster, (0, "SET", "cart", "new"))}, b"RENAMENX")
    run([cluster.binary, "restore", "-p", str(port), "--keep", directory])
    check_equal(write(cluster, (0, "GET", "cart")), b"new", "the key that was written meanwhile")


def an_interrupted_backup_is_resumed(cluster, directory):
    directory += ".resumed"
    is_waiting, may_continue = threading.Event(), threading.Event()
    write(cluster, (0, "FLUSHALL"), (0, "MSET", *(x for i in range(5000) for x in (i, noise(i)))))
    # The reader sends at most 256 requests before the first partition ends.
    port = proxy(cluster[0].port, {400: lambda: (is_waiting.set(), may_continue.wait())})
    process = spawn([cluster.binary, "backup", "--nodes", f"127.0.0.1:{port}", directory], directory + ".log")
    wait_until(is_waiting.is_set, lambda: f"the backup reads: {read_text(directory + '.log')}")
    check_fails(tool(cluster, "backup", directory), "another backup")
    process.send_signal(signal.SIGINT)
    may_continue.set()
    check(process.wait(120) == 1 and "interrupted" in read_text(directory + ".log"), read_text(directory + ".log"))
    check_fails(tool(cluster, "restore", "--keep", directory), "no complete snapshot")
    write(cluster, (0, "DEL", *range(100)), (0, "MSET", *(x for i in range(100, 200) for x in (i, "new"))))
    output = run(tool(cluster, "backup", "--export", directory + ".0.rdb", directory))
    check(int(re.search(r"resumed with (\d+) keys", output)[1]) < 4500, output)
    run([cluster.binary, "export", "--from", directory, directory + ".rdb"])
    check_equal(contents_of(directory + ".rdb"), contents_of(directory + ".0.rdb"), "the resumed snapshot")


def a_periodic_backup_outlives_a_failure_and_deletes_old_chains(cluster, directory):
    directory += ".periodic"
    log = directory + ".log"

    def rewrite_all():
        write(cluster, (0, "SET", "all", noise(random.randrange(100), 10000)))
        return snapshots(cluster, directory)

    write(cluster, (0, "FLUSHALL"), (0, "SET", "all", noise(0, 10000)))
    command = tool(cluster, "backup", "--every", "100ms", "--retain", "300ms", directory)
    process = spawn(command, log, env=os.environ | {"RINGFORT_RETRY_S": "3"})
    try:
        wait_until(lambda: "is complete" in read_text(log), lambda: read_text(log))
        first = re.search(r"as of (\S+)", read_text(log))[1]
        cluster[0].kill()
        wait_until(lambda: "trying again" in read_text(log), lambda: read_text(log), 60)
        cluster[0].start()
        cluster[0].wait_serving()
        wait_until(lambda: rewrite_all()[0][0] > first, lambda: f"the first chain expires: {read_text(log)}", 60)
        prefix = re.sub("[-:]", "", first)
        wait_until(lambda: not glob.glob(os.path.join(directory, prefix + "*")), "its files are deleted")
    finally:
        process.kill()
        process.wait()
    check("an increment" in read_text(log) and "Sanitizer" not in read_text(log), read_text(log))
    check(
        "is intact: 1 keys" in run(tool(cluster, "backup", "--verify", directory)), "the backup verifies after kill -9"
    )


def refuse_writes():
    """Make writes to files fail without a signal, as on a full disk."""
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))


def retention_frees_a_full_disk(cluster, directory):
    directory += ".full"
    for _ in range(2):
        run(tool(cluster, "backup", "--full", directory))
    latest = snapshots(cluster, directory)[-1]
    # ThreadSanitizer maps a temporary file if it can create one, and crashes if that file has stayed empty.
    output = run(
        tool(cluster, "backup", "--retain", "1ms", directory),
        check_status=False,
        preexec_fn=refuse_writes,
        env={**os.environ, "TMPDIR": "/nonexistent"},
    )
    check("cannot write" in output, output)
    check_equal(snapshots(cluster, directory), [latest], "the snapshots that remain")
    check("is intact" in run(tool(cluster, "backup", "--verify", directory)), "the backup verifies")


def a_snapshot_from_the_future_is_reported(cluster, directory):
    directory += ".future"
    run(tool(cluster, "backup", directory))
    for name in glob.glob("2*", root_dir=directory):
        os.rename(os.path.join(directory, name), os.path.join(directory, "2400" + name[4:]))
    check("from the future" in run(tool(cluster, "backup", "--last", "--retain", "1ms", directory)), "the warning")
    check_equal(
        [time < "2400" for time, _, _ in snapshots(cluster, directory)],
        [True, True],
        "the snapshots have their own times",
    )


def an_increment_notices_that_the_volumes_have_gone_back(cluster, directory):
    """The copy is that of a graceful stop, and gets more writes than it has lost."""

    def restart(between):
        node.terminate()
        between()
        node.start()
        node.wait_serving()

    def restore():
        shutil.rmtree(node.directory)
        os.rename(node.directory + ".copy", node.directory)

    node, directory = cluster[0], directory + ".back"
    restart(lambda: shutil.copytree(node.directory, node.directory + ".copy"))
    write(cluster, (0, "SET", "{back}lost", 1))
    run(tool(cluster, "backup", directory))
    restart(restore)
    write(cluster, *((0, "SET", f"{{back}}{i}", i) for i in range(20)))
    run(tool(cluster, "backup", "--export", f"{directory}.cluster.rdb", directory))
    run([cluster.binary, "export", "--from", directory, f"{directory}.backup.rdb"])
    check_equal(
        contents_of(f"{directory}.backup.rdb"), contents_of(f"{directory}.cluster.rdb"), "the contents of the increment"
    )


def the_export_equals_the_snapshot_although_a_member_fails(single, directory):
    """A write reaches only the snapshot of the third member, which fails after the backup has read it."""

    def write_late():
        with cluster[2].connect(60) as connection:
            connection.pipeline([("RF.CONSISTENCY", "SET", "W", 1, "quorum"), ("SET", "late", 1)])

    def fail_during_export():
        if glob.glob(export + "?*") and next(failures, False):
            raise OSError

    def back_up():
        port = proxy(
            proxy(cluster[2].port, dict.fromkeys(range(10000), fail_during_export)), {1: write_late}, b"CREATE"
        )
        nodes = ",".join(f"127.0.0.1:{one}" for one in (cluster[0].port, cluster[1].port, port))
        return run(tool(cluster, "backup", "--nodes", nodes, "--export", export, directory))

    directory, export = directory + ".failing", directory + ".direct.rdb"
    with Cluster(single.binary, 3, {**OPTIONS, "partitions": 16}) as cluster:
        cluster.wait_all_live()
        failures = iter([True])
        output = back_up()
        run([cluster.binary, "export", "--from", directory, directory + ".rdb"])
        check_equal(contents_of(directory + ".rdb"), contents_of(export), "the contents of the snapshot")
        check("starting again" in output, output)
        failures = itertools.repeat(True)
        check("the export may differ" in back_up(), "a member that always fails does not prevent the backup")


def another_cluster_is_refused(cluster, directory):
    with Cluster(cluster.binary, 1, {"partitions": 16}) as other:
        check_fails(tool(other, "backup", "--every", "1s", directory), "another cluster")
        check_equal(exit_of(tool(other, "backup", "--full", directory))[0], 0, "the exit status with --full")


def body():
    with Cluster(arguments().ringfort, 1, OPTIONS) as cluster:
        run_steps(
            [
                each_snapshot_equals_its_export,
                the_loss_or_damage_of_any_file_is_found,
                a_part_is_restored_into_a_live_cluster,
                an_interrupted_backup_is_resumed,
                a_periodic_backup_outlives_a_failure_and_deletes_old_chains,
                patches_are_restored_with_the_pages_of_older_layers,
                siblings_do_not_hide_a_write_during_the_restore,
                retention_frees_a_full_disk,
                a_snapshot_from_the_future_is_reported,
                an_increment_notices_that_the_volumes_have_gone_back,
                the_export_equals_the_snapshot_although_a_member_fails,
                another_cluster_is_refused,
            ],
            cluster,
            os.path.join(cluster.root, "backup"),
        )


if __name__ == "__main__":
    main(body)
