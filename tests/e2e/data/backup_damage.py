"""Backups whose files are damaged or planted, and locations with credentials."""

import binascii
import glob
import os
import random
import re
import shutil

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run
from tests.e2e.data.backup import check_fails
from tests.e2e.data.backup_increments import tool, write
from tests.support.cases import arguments, main, run_cases

PARTITIONS, KEYS = 16, [f"key:{i}" for i in range(400)]
ITEMS = [random.Random(i).randbytes(200) for i in range(200)]
# It counts the bytes that are read, and can make the store return nothing or omit files.
WRAPPER = """#!/bin/sh
case "$*" in cat*.data*) [ -e "$0.empty" ] && exit 0; %s "$@" | tee -a "$0.read"; exit;; esac
case "$*" in lsf*) rm "$0.omits" 2>/dev/null && set -- "--exclude=*.data" "$@";; esac
exec %s "$@"
"""


def files(directory, pattern):
    return sorted(glob.glob(os.path.join(directory, pattern)))


def flip(path, fraction=0.5):
    with open(path, "r+b") as file:
        offset = int(os.path.getsize(path) * fraction)
        os.pwrite(file.fileno(), bytes([os.pread(file.fileno(), 1, offset)[0] ^ 1]), offset)


def fresh_copy(cluster, directory):
    write(cluster, (0, "FLUSHALL"))
    shutil.rmtree(directory + ".copy", ignore_errors=True)
    return shutil.copytree(directory, directory + ".copy")


def expect(status, command, *texts):
    found, output = exit_of(command, 120)
    check(
        found == status and all(text in output for text in texts) and "Sanitizer" not in output,
        f"{command[1:]}: {found}: {output}",
    )
    return output


def state(cluster):
    return write(cluster, (0, "MGET", *KEYS))


def fill(cluster, directory):
    """Store a full snapshot and an increment, and return the values of both. Each has a file of keys and one of pages."""
    write(
        cluster,
        (0, "MSET", *(x for key in KEYS for x in (key, random.randbytes(500)))),
        (0, "RPUSH", "list", *ITEMS),
        (0, "SET", "star*", 1),
        (0, "MSET", "{tag}a", 1, "{tag}b", 2),
    )
    run(tool(cluster, "backup", directory))
    old = state(cluster)
    write(
        cluster,
        (0, "DEL", *KEYS[:50]),
        (0, "MSET", *(x for key in KEYS[50:100] for x in (key, random.randbytes(500)))),
        (0, "RENAME", "list", "renamed"),
        (0, "LSET", "renamed", 100, "changed"),
    )
    run(tool(cluster, "backup", "--last", directory))
    if files(directory, "*.partial"):  # A slow run has written a checkpoint, which splits those files.
        shutil.rmtree(directory)
        write(cluster, (0, "FLUSHALL"))
        return fill(cluster, directory)
    return old, state(cluster)


def data_files(directory, number):
    """Return the file of keys and the file of pages of a snapshot."""
    return sorted(
        glob.glob(files(directory, "*.snapshot")[number][: -len("0000-0123456789abcdef.snapshot")] + "*.data"),
        key=os.path.getsize,
        reverse=True,
    )


def a_salvage_restores_no_old_value_and_its_advice_restores_the_rest(cluster, directory, old, new):
    copy = fresh_copy(cluster, directory)
    expect(0, tool(cluster, "restore", "--salvage", copy))
    copy = fresh_copy(cluster, directory)
    damaged = data_files(copy, 1)[0]
    flip(damaged)
    expect(1, tool(cluster, "backup", "--verify", copy), "keys may be missing in 1024 of")
    expect(1, tool(cluster, "export", "--from", copy, copy + ".rdb"), "`--salvage`")
    expect(3, tool(cluster, "export", "--salvage", "--from", copy, copy + ".rdb"), "keys may be missing")
    expect(1, tool(cluster, "restore", copy), "`--salvage`", "`--at ")
    check_equal(write(cluster, (0, "KEYS", "*")), [], "the keys after a refusal")
    output = expect(3, tool(cluster, "restore", "--salvage", copy), os.path.basename(damaged), "transactions")
    first, last = map(int, re.search(r"slots (\d+)-(\d+)", output).groups())
    is_lost = [first <= binascii.crc_hqx(key.encode(), 0) % 16384 <= last for key in KEYS]
    check(state(cluster) == [None if lost else value for lost, value in zip(is_lost, new)], "the salvaged values")
    expect(0, tool(cluster, "restore", *re.search(r"`(--at \S+ --slots \S+)`", output)[1].split(), copy))
    check(
        state(cluster) == [a if lost else b for lost, a, b in zip(is_lost, old, new)],
        "the values after filling the slots",
    )


def a_key_without_its_pages_is_named_and_left_out(cluster, directory, _, new):
    copy = fresh_copy(cluster, directory)
    os.remove(data_files(copy, 1)[1])
    expect(1, tool(cluster, "restore", "--match", "renamed", copy), 'key "renamed"')
    expect(0, tool(cluster, "restore", "--match", "key:*", copy))
    write(cluster, (0, "FLUSHALL"))
    output = expect(3, tool(cluster, "restore", "--salvage", copy), 'key "renamed"')
    check("slots" not in output and state(cluster) == new and write(cluster, (0, "EXISTS", "renamed")) == 0, output)


def a_manifest_has_a_copy(cluster, directory, _, new):
    copy = fresh_copy(cluster, directory)
    full, increment = files(copy, "*.snapshot")
    flip(full)
    os.remove(increment)
    expect(1, tool(cluster, "backup", "--verify", copy), "still has all")
    os.truncate(os.path.join(copy, "LATEST"), 1 << 32)
    expect(0, tool(cluster, "restore", copy))
    check(state(cluster) == new, "the values")
    os.remove(files(copy, "*.copy")[0])
    write(cluster, (0, "FLUSHALL"))
    expect(3, tool(cluster, "restore", "--salvage", copy), "slots 0-16383")
    check(state(cluster) == new[:100] + [None] * 300, "the keys of the increment")


def damage_that_a_flush_has_replaced_costs_nothing(cluster, directory, *_):
    directory += ".flushed"
    write(cluster, (0, "FLUSHALL"), (0, "MSET", *(x for key in KEYS for x in (key, random.randbytes(100)))))
    run(tool(cluster, "backup", directory))
    write(cluster, (0, "FLUSHALL"), (0, "MSET", *(x for key in KEYS for x in (key, "new"))))
    check("an increment" in run(tool(cluster, "backup", "--last", directory)), "the second snapshot")
    os.remove(data_files(directory, 0)[0])
    write(cluster, (0, "FLUSHALL"))
    expect(0, tool(cluster, "restore", directory), "is missing", "Restored 400 keys")


def a_named_key_costs_its_partitions(cluster, directory, *_):
    wrapper, path = os.path.join(cluster.root, "rclone"), os.environ["PATH"]
    with open(wrapper, "w", encoding="ascii") as file:
        file.write(WRAPPER % ((shutil.which("rclone"),) * 2))
    os.chmod(wrapper, 0o755)
    os.environ["PATH"], remote = f"{cluster.root}:{path}", f"rclone::local:{directory}"
    write(cluster, (0, "FLUSHALL"))
    for pattern, count in (r"star\*", 1), ("{tag}*", 2):
        expect(0, tool(cluster, "restore", "--match", pattern, remote), f"Restored {count} keys")
    # Each of the two restores reads its partition to check it, and to restore it.
    check(
        os.path.getsize(wrapper + ".read")
        < 4 * 1.5 * sum(map(os.path.getsize, files(directory, "*.data"))) / PARTITIONS,
        "the bytes read",
    )
    expect(0, tool(cluster, "restore", "--match", "renamed", directory))
    check_equal(write(cluster, (0, "LRANGE", "renamed", 0, -1)), ITEMS[:100] + [b"changed"] + ITEMS[101:], "the list")
    os.symlink(wrapper, wrapper + ".omits")
    expect(1, tool(cluster, "restore", "--salvage", "--match", "key:200", remote), "listing was incomplete")
    os.symlink(wrapper, wrapper + ".empty")
    expect(1, tool(cluster, "restore", "--salvage", "--match", "key:200", remote), "cannot read")
    os.environ["PATH"] = path


def only_the_holder_of_the_key_can_add_snapshots(cluster, directory, *_):
    genuine, key = directory + ".genuine", ["--key-file", directory + ".key"]
    run(["age-keygen", "-o", key[1]])
    public = run(["age-keygen", "-y", key[1]]).strip()

    def back_up(value, location, *words):
        write(cluster, (0, "FLUSHALL"), (0, "SET", "payee", value))
        return run(tool(cluster, "backup", "--last", *words, location))

    def restored(location, *words):
        write(cluster, (0, "FLUSHALL"))
        return expect(0, tool(cluster, "restore", *key, *words, location)), write(cluster, (0, "GET", "payee"))

    def plant(value, location):
        """Add a plain snapshot, and one that is encrypted as by release 2.0."""
        back_up(value, directory + "." + value)
        os.makedirs(location, exist_ok=True)
        for path in (
            path for kind in ("data", "partial", "snapshot") for path in files(directory + "." + value, "*." + kind)
        ):
            run(["age", "-r", public, "-o", shutil.copy(path, location) + ".age", path])

    plant("earlier", genuine)
    output, payee = restored(genuine)
    check(payee == b"earlier" and "is not authenticated" in output, output)
    check("1 keys, 0 function" in back_up("shop", genuine, *key), "an unauthenticated snapshot is no base")
    check_equal(
        restored(genuine, "--at", re.search(r"is from (\S+)\.", output)[1])[1],
        b"earlier",
        "the payee before authentication began",
    )
    plant("intruder", genuine)
    check_equal(restored(genuine)[1], b"shop", "the payee")
    check_equal(restored(genuine, "--allow-unauthenticated")[1], b"intruder", "the payee if anything is allowed")
    expect(1, tool(cluster, "backup", "--verify", *key, genuine), "ignoring")
    back_up("shop", genuine, "--retain", "1ms", *key)
    check_equal(restored(genuine)[1], b"shop", "the payee after retention")
    plant("older", directory + ".aside")
    back_up("shop", directory + ".newer", *key)
    shutil.copytree(directory + ".aside", directory + ".newer", dirs_exist_ok=True)
    first = run(tool(cluster, "backup", "--list", *key, directory + ".newer")).split(" full")[0].split()[-1]
    expect(1, tool(cluster, "restore", "--keep", "--at", first, *key, directory + ".newer"), "may have been planted")
    check_equal(
        restored(directory + ".newer", "--at", first, "--allow-unauthenticated")[1],
        b"older",
        "the payee of the planted snapshot",
    )
    renamed = directory + ".renamed"
    back_up("shop", renamed, *key)
    check(
        "--full" not in expect(1, tool(cluster, "backup", "--verify", renamed), "--key-file"),
        "a forgotten key is no damage",
    )
    for path in files(renamed, "2*"):
        os.rename(path, os.path.join(renamed, "2400" + os.path.basename(path)[4:]))
    check_fails(tool(cluster, "restore", "--keep", *key, renamed), "planted or renamed")


def links_and_names_in_a_directory_do_no_harm(cluster, directory, *_):
    copy, victim = fresh_copy(cluster, directory), directory + ".victim"
    with open(victim, "w", encoding="ascii") as file:
        file.write("precious")
    os.symlink(victim, os.path.join(copy, "LATEST.tmp"))
    os.mkfifo(os.path.join(copy, "fifo"))
    run(tool(cluster, "backup", "--last", copy))
    check_equal(read_text(victim), "precious", "the target of the link")
    os.mkdir(directory + ".foreign")
    os.rename(victim, directory + ".foreign/\033[2J")
    expect(1, tool(cluster, "backup", directory + ".foreign"), "?[2J")


def no_credentials_are_printed(cluster, *_):
    os.environ.update(
        AWS_ENDPOINT_URL="http://user:hunter2@127.0.0.1:x", AWS_ACCESS_KEY_ID="id", AWS_SECRET_ACCESS_KEY="hunter2"
    )
    for words in (
        ["restore", "s3://KEY:hunter2@bucket/path"],
        ["restore", "gs://KEY:hunter2@bucket"],
        ["restore", "s3:/KEY:hunter2@b"],
        ["restore", "rclone::nothing,secret_access_key=hunter2:b"],
        ["restore", "s3://bucket"],
        ["import", "redis:/u:hunter2@h"],
        ["restore", "https://KEY:hunter2/b"],
        ["restore", "--key-file", "AGE-SECRET-KEY-1hunter2", "b"],
        ["import", "-p", str(cluster[0].port), "redis://localhost?password=hunter2"],
        ["restore", "--at", "s3://KEY:hunter2@b", "b"],
        ["status", "-h", "redis://u:hunter2@h"],
        ["status", "--host", "redis://u:hunter2@h"],
        ["join", "redis://u:hunter2@h"],
        ["export", "s3://KEY:hunter2@b/dump.rdb"],
    ):
        status, output = exit_of([cluster.binary, *words], 120)
        check(status in (1, 2) and "hunter2" not in output, output)


def body():
    with Cluster(arguments().ringfort, 1, {"partitions": PARTITIONS, "request-timeout-ms": 8000}) as cluster:
        directory = os.path.join(cluster.root, "backup")
        random.seed(1)
        run_cases(
            [
                a_salvage_restores_no_old_value_and_its_advice_restores_the_rest,
                a_key_without_its_pages_is_named_and_left_out,
                a_manifest_has_a_copy,
                damage_that_a_flush_has_replaced_costs_nothing,
                a_named_key_costs_its_partitions,
                only_the_holder_of_the_key_can_add_snapshots,
                links_and_names_in_a_directory_do_no_harm,
                no_credentials_are_printed,
            ],
            cluster,
            directory,
            *fill(cluster, directory),
        )


if __name__ == "__main__":
    main(body)
