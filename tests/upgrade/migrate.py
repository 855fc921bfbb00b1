"""Migrates the recorded data directories of the versions before 2.0, and restores their backups.

    python3 -m tests.upgrade.migrate RINGFORT

record_old_format.py describes the recordings. A new cluster must give the replies that the old one gave.
"""

import json
import pathlib
import shutil
import tarfile

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of
from chaos.support.resp import served
from tests.support.cases import arguments, main, run_cases
from tests.upgrade.record_old_format import RECORDINGS, RELEASES, answer

TOOL_S = 180


def recorded(cluster, release, name):
    return pathlib.Path(cluster.root) / release / name


def copy_of(cluster, release, name):
    target = pathlib.Path(cluster.root) / "copy"
    shutil.rmtree(target, ignore_errors=True)
    return shutil.copytree(recorded(cluster, release, name), target)


def nodes(directory, without=()):
    return [path for path in sorted(directory.glob("n?")) if path.name not in without]


def contents(directory):
    return {path: path.is_file() and path.read_bytes() for path in directory.rglob("*")}


def flip_byte(path, fraction=0.5):
    data = bytearray(path.read_bytes())
    data[int(len(data) * fraction)] ^= 0xFF
    path.write_bytes(data)


def expect(cluster, words, status=0, *texts):
    actual, output = exit_of([cluster.binary, *map(str, words)], TOOL_S)
    check(actual == status and all(text in output for text in texts), f"{words} has the status {actual}: {output}")
    return output


def call(cluster, *command):
    with cluster[0].connect(60) as connection:
        return served(connection, *command)


def load(cluster, subcommand, words, status=0, *texts):
    """Empty the cluster, and run a subcommand that loads it."""
    for command in (("FLUSHALL",), ("FUNCTION", "FLUSH"), ("ACL", "DELUSER", "app")):
        call(cluster, *command)
    return expect(cluster, [subcommand, "-p", cluster[0].port, *words], status, *texts)


def check_refused(cluster, words, *texts):
    load(cluster, "migrate", words, 1, *texts)
    check_equal(call(cluster, "KEYS", "*"), [], "the keys after a refusal")


def next_value(value):
    """Return what the next transaction of a writer in the recording would write."""
    return f"{int(value[:5]) + 1:05}" * (len(value) // 5)


def check_replies(cluster, directory):
    with cluster[0].connect(60) as connection:
        for database, command, reply in json.loads((directory / "replies.json").read_text()):
            actual = answer(connection, database, command)
            # A transaction that only a minority had accepted may commit, although the old cluster's restart aborted it.
            if command[0] != "MGET" or actual != [next_value(value) for value in reply]:
                check_equal(actual, reply, f"{directory}, database {database}, {command}")


def killed_clusters_are_migrated_whole_and_stay_unchanged(cluster):
    for release in RELEASES:
        directory = recorded(cluster, release, "killed")
        before = contents(directory)
        load(cluster, "migrate", nodes(directory)[::-1], 0, "loading: 100%", "Migrated")  # The stale n7 is first.
        check_replies(cluster, directory)
        check(contents(directory) == before, f"the files of {release} are unchanged")
    check_equal(call(cluster, "CONFIG", "GET", "maxmemory"), [b"maxmemory", b"0"], "the limit that 1.0 has ignored")


def a_former_replica_does_not_count(cluster):
    for release in RELEASES:
        directory = recorded(cluster, release, "changed")
        load(cluster, "migrate", nodes(directory))
        check_replies(cluster, directory)
        check_refused(cluster, nodes(directory, without=("n1", "n2")), "no quorum")


def a_quorum_of_each_partition_is_enough_and_is_needed(cluster):
    for release, name, missing in (("0.1-strings", "killed", "n1"), ("1.0", "changed", "n1")):
        directory = recorded(cluster, release, name)
        load(cluster, "migrate", nodes(directory, without=(missing,)))
        check_replies(cluster, directory)
    directory = recorded(cluster, "1.0", "killed")
    check_refused(cluster, nodes(directory)[:4], "no quorum", "nothing was written")
    check_refused(cluster, ["--w", 1, *nodes(directory)[:6]], "no quorum")
    load(cluster, "migrate", ["--n", 2, "--w", 3, *nodes(directory)[:4]], 2, "--w cannot exceed --n")
    load(cluster, "migrate", ["--salvage", *nodes(directory)[:4]], 3, "partitions had no quorum")
    check(len(call(cluster, "KEYS", "*")) > 0, "a salvage loads keys")


def wrong_directories_are_refused(cluster):
    killed, changed = (nodes(recorded(cluster, "1.0", name)) for name in ("killed", "changed"))
    check_refused(cluster, [*killed, cluster.root], "give the data-dir of each old node")
    check_refused(cluster, [*killed, changed[0]], "different clusters")
    check_refused(cluster, [*killed, killed[0]], "the same node")
    check_refused(cluster, [cluster[0].directory], "a running node uses")


def a_cluster_with_keys_is_refused_unless_they_are_kept(cluster):
    words = ["migrate", "-p", cluster[0].port, *nodes(recorded(cluster, "0.1-strings", "changed"))]
    call(cluster, "FLUSHALL")
    call(cluster, "SET", "string", "newer")
    expect(cluster, words, 1, "the cluster is not empty")
    expect(cluster, [*words, "--keep"], 0, "kept 1 existing keys")
    check_equal(call(cluster, "MGET", "string", "counter-on-value"), [b"newer", b"99"], "the values")


def an_incomplete_migration_can_be_repeated(cluster):
    directory = recorded(cluster, "1.0", "killed")
    call(cluster, "ACL", "SETUSER", "loader", "on", ">secret", "~*", "+@all", "-acl|setuser")
    password = pathlib.Path(cluster.root) / "password"
    password.touch(0o600)
    password.write_text("secret")
    login = ["--user", "loader", "--password-file", password]
    load(cluster, "migrate", [*login, *nodes(directory)], 3, "run the same command again")
    check(len(call(cluster, "KEYS", "*")) > 1, "the first run has written keys")
    expect(cluster, ["migrate", "-p", cluster[0].port, *nodes(directory)[1:]], 1, "FLUSHALL")  # The data may differ.
    expect(cluster, ["migrate", "-p", cluster[0].port, *nodes(directory)[::-1]], 0, "did not finish; repeating it")
    check_replies(cluster, directory)


def a_damaged_piece_is_taken_from_another_replica(cluster):
    directory = copy_of(cluster, "0.1-strings", "killed")
    pieces = sorted(directory.glob("n?/store/pieces/*"), key=lambda path: path.name)
    for number, path in enumerate(pieces):
        flip_byte(path, (0.2, 0.6, 0.95)[number % 3])  # Each replica loses another piece.
    load(cluster, "migrate", nodes(directory))
    check_replies(cluster, directory)
    for path in pieces:
        path.unlink()
    load(cluster, "migrate", nodes(directory), 3, 'database 0, key "large"', "6 damaged keys were left out")
    check_equal(call(cluster, "MGET", "large", "string"), [None, b"value"], "the values")


def a_damaged_table_file_needs_a_quorum_of_the_other_replicas(cluster):
    directory = copy_of(cluster, "1.0", "changed")
    flip_byte(directory / "n1/store/000021.sst", 0.25)  # It has the records.
    load(cluster, "migrate", nodes(directory), 0, "n1 has damaged records")
    check_replies(cluster, directory)
    load(cluster, "migrate", nodes(directory, without=("n2",)), 1, "have undamaged files", "is incomplete")
    load(cluster, "migrate", ["--salvage", *nodes(directory, without=("n2",))], 3, "partitions had no quorum")
    check_replies(cluster, directory)
    flip_byte(directory / "n1/store/000019.sst", 0.25)  # It has the metadata.
    check_refused(cluster, nodes(directory), "n1 is damaged", "leave this one out")


def a_store_that_has_lost_commits_does_not_count(cluster):
    for release in ("0.1-strings", "1.0"):
        directory = copy_of(cluster, release, "killed")
        flip_byte(max(directory.glob("n1/store/*.log")))
        check_refused(cluster, nodes(directory)[:3] + nodes(directory)[4:], "n1 has lost commits", "no quorum")


def a_file_that_does_not_open_is_named(cluster):
    directory = copy_of(cluster, "0.1-strings", "killed")
    for pattern, status in (("n?/store/pieces/*", 3), ("n1/anchor", 1)):
        for path in list(directory.glob(pattern)):
            path.unlink()
            path.symlink_to(path.name)  # Unlike a lack of permission, this loop also stops root.
        load(cluster, "migrate", nodes(directory), status, f"cannot read {directory}/n")


def old_backups_are_restored(cluster):
    for release in list(RELEASES)[1:]:
        backup = recorded(cluster, release, "backup")
        load(cluster, "restore", [backup])
        check_replies(cluster, backup)
    expect(cluster, ["backup", "--verify", backup], 0, "is intact")
    expect(cluster, ["backup", "--list", backup], 0, "full")
    load(cluster, "restore", ["--db", 1, "--match", "sib*", backup], 0, "Restored 1 keys")
    exported = f"{cluster.root}/exported.rdb"
    expect(cluster, ["export", "--from", backup, exported])
    load(cluster, "import", [exported])
    check_equal(len(call(cluster, "RF.GET", "siblings")[-1]), 3, "the siblings after an export and an import")


def a_damaged_old_backup_is_refused(cluster):
    for name in ("MANIFEST", "data.rdb", "siblings.rdb", "users.acl"):
        backup = copy_of(cluster, "1.0", "backup")
        flip_byte(backup / name)
        load(cluster, "restore", [backup], 1, f"{name} is damaged")
        check_equal(call(cluster, "KEYS", "*"), [], "the keys after a refusal")


def a_node_names_the_subcommand_and_changes_nothing(cluster):
    addresses = [f"--{name}-listen=127.0.0.1:{cluster.base + port}" for name, port in (("client", 5), ("peer", 1005))]
    for release in RELEASES:
        for name in ("killed", "changed"):
            directory = recorded(cluster, release, name) / "n1"
            before = contents(directory)
            expect(
                cluster, ["server", "--node-name=n1", f"--data-dir={directory}", *addresses], 1, "`ringfort migrate`"
            )
            check(contents(directory) == before, f"{directory} is unchanged")


def a_directory_of_this_version_needs_no_migration(cluster):
    cluster[0].terminate()
    expect(cluster, ["migrate", cluster[0].directory], 1, "needs no migration")


def body():
    options = {"partitions": 8, "db.1.consistency": "quorum", "request-timeout-ms": 20000}
    with Cluster(arguments().ringfort, 1, options) as cluster:
        for release in RELEASES:
            with tarfile.open(RECORDINGS / f"{release}.tar.xz") as archive:
                archive.extractall(pathlib.Path(cluster.root) / release)
        run_cases(
            [
                killed_clusters_are_migrated_whole_and_stay_unchanged,
                a_former_replica_does_not_count,
                a_quorum_of_each_partition_is_enough_and_is_needed,
                wrong_directories_are_refused,
                a_cluster_with_keys_is_refused_unless_they_are_kept,
                an_incomplete_migration_can_be_repeated,
                a_damaged_piece_is_taken_from_another_replica,
                a_damaged_table_file_needs_a_quorum_of_the_other_replicas,
                a_store_that_has_lost_commits_does_not_count,
                a_file_that_does_not_open_is_named,
                old_backups_are_restored,
                a_damaged_old_backup_is_refused,
                a_node_names_the_subcommand_and_changes_nothing,
                a_directory_of_this_version_needs_no_migration,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
