"""Damaged chains and retention, the snapshots of accidents, wrong clocks, and the holds of backups."""

import fcntl
import glob
import os
import random
import re
import shutil
import struct

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run, spawn
from chaos.support.waiting import wait_until
from tests.e2e.data.backup import check_fails
from tests.e2e.data.backup_increments import refuse_writes, tool, write
from tests.support.cases import arguments, main, run_steps


def fill(cluster, database, count):
    write(cluster, (database, "MSET", *(x for i in range(count) for x in (i, random.randbytes(50)))))


def rows(cluster, directory):
    return [
        line.split(maxsplit=6)
        for line in run(tool(cluster, "backup", "--list", directory)).splitlines()
        if line[0].isdigit()
    ]


def is_alerted(cluster):
    return b"a backup is damaged" in write(cluster, (0, "RF.STATUS"))


def flip(path):
    with open(path, "r+b") as file:
        file.seek(os.path.getsize(path) // 2)
        byte = file.read(1)[0]
        os.pwrite(file.fileno(), bytes([byte ^ 1]), file.tell() - 1)


def two_chains(cluster, directory):
    """Return the files of the second chain, which has an increment."""
    write(cluster, (0, "FLUSHALL"))
    fill(cluster, 0, 200)
    run(tool(cluster, "backup", directory))
    older = set(glob.glob(directory + "/*"))
    run(tool(cluster, "backup", "--full", directory))
    for _ in range(3):
        fill(cluster, 0, 5)
        run(tool(cluster, "backup", directory))
    return sorted(set(glob.glob(directory + "/*")) - older)


def no_snapshot_builds_on_a_file_of_another_size(cluster, root):
    for number, (suffix, index, change) in enumerate([(".data", 0, -1), (".data", -1, 1), (".snapshot", 1, -1)]):
        directory = f"{root}/size{number}"
        path = [name for name in two_chains(cluster, directory) if name.endswith(suffix)][index]
        os.truncate(path, os.path.getsize(path) + change)
        check_equal(rows(cluster, directory)[-1][-1], "damaged", "the note in the list")
        check("so this one is full" in run(tool(cluster, "backup", directory)), path)
        check(not is_alerted(cluster), "the full snapshot has ended the alert")


def a_damaged_chain_replaces_no_other(cluster, root):
    for number, (suffix, index) in enumerate([(".data", 0), (".data", 1), (".snapshot", 0)]):
        directory = f"{root}/flip{number}"
        flip([name for name in two_chains(cluster, directory) if name.endswith(suffix)][index])
        first = rows(cluster, directory)[0][0]
        command = tool(cluster, "backup", "--retain", "1ms", directory)
        if number == 0:
            check(
                "is damaged" in run(command, check_status=False, preexec_fn=refuse_writes),
                "a full directory is read back too",
            )
        check_fails(command, "the next snapshot will be full")
        check(is_alerted(cluster), "the alert is raised")
        check_equal(rows(cluster, directory)[0][0], first, "the oldest snapshot")
        check("200 keys, 0 function" in run(command) and not is_alerted(cluster), "a full snapshot ends the alert")
        run(command)
        check_equal([row[1] for row in rows(cluster, directory)], ["full", "increment"], "the snapshots that remain")
        run(tool(cluster, "backup", "--verify", directory))


def chains_that_latest_hides_can_be_read(cluster, root):
    directory = root + "/hidden"
    two_chains(cluster, directory)
    command = [
        cluster.binary,
        "export",
        "--from",
        directory,
        "--at",
        rows(cluster, directory)[0][0],
        root + "/dump.rdb",
    ]
    shutil.copytree(directory, directory + ".saved", ignore=shutil.ignore_patterns("LATEST"))
    run(tool(cluster, "backup", "--retain", "1ms", directory))
    shutil.copytree(directory + ".saved", directory, dirs_exist_ok=True)
    check_fails(command, "move LATEST away")
    os.remove(directory + "/LATEST")
    run(command)


def the_copy_of_a_manifest_outlasts_later_snapshots(cluster, root):
    directory = root + "/copied"
    manifests = [name for name in two_chains(cluster, directory) if name.endswith(".snapshot")]
    time = rows(cluster, directory)[-1][0]
    os.remove(manifests[-1])
    for words in [], ["--full"]:
        run(tool(cluster, "backup", *words, directory))
        check(time in [row[0] for row in rows(cluster, directory)], "the snapshot is listed")
        check(
            f"is from {time}" in run(tool(cluster, "restore", "--replace", "--at", time, directory)),
            "that snapshot is restored",
        )
    run(tool(cluster, "backup", "--verify", directory))  # A killed backup can leave the same files.
    check(
        f"as of {time}" in run(tool(cluster, "backup", "--verify", "--at", time, directory)),
        "that snapshot is verified",
    )
    flip(files_of_run(manifests[-1], ".data")[0])
    check_fails(tool(cluster, "backup", "--verify", directory), "1 of the 7 snapshots")


def files_of_run(manifest, *suffixes):
    return [name for suffix in suffixes for name in glob.glob(manifest.rsplit("-", 2)[0] + "*" + suffix)]


def an_older_snapshot_does_not_pass_for_a_lost_one(cluster, root):
    def statuses(*words):
        commands = tool(cluster, "restore", "--replace", *words, directory), [
            cluster.binary,
            "export",
            "--from",
            directory,
            *words,
            root + "/dump.rdb",
        ]
        return {exit_of(command, 120)[0] for command in commands}

    directory = root + "/lost"
    manifest = [name for name in two_chains(cluster, directory) if name.endswith(".snapshot")][-1]
    run(tool(cluster, "backup", "--full", directory))
    earlier, lost, _ = (row[0] for row in rows(cluster, directory)[-3:])
    os.remove(manifest)
    check_fails(tool(cluster, "backup", "--verify", directory), "is missing")
    check_equal(statuses("--at", lost), {0}, "with the copy of the manifest")
    for name in files_of_run(manifest, ""):
        os.remove(name)
    check_equal(
        [statuses("--at", lost), statuses("--at", earlier), statuses()],
        [{3}, {0}, {0}],
        "without any file of the snapshot",
    )
    for name in directory + "/LATEST", *files_of_run(max(glob.glob(directory + "/*.snapshot")), ".snapshot", ".copy"):
        os.remove(name)
    check_equal([statuses(), statuses("--at", earlier)], [{3}, {0}], "without LATEST and the last manifest")


def damage_in_the_only_chain_is_found(cluster, root):
    directory = root + "/only"
    run(tool(cluster, "backup", directory))
    flip(glob.glob(directory + "/*.data")[0])
    # The checkpoint of a slow run can put the read-back off by one snapshot.
    check(
        any(
            "the next snapshot will be full" in run(tool(cluster, "backup", directory), check_status=False)
            for _ in range(2)
        ),
        "the damage is found",
    )
    run(tool(cluster, "backup", directory))


def a_failed_verification_reaches_the_next_snapshot(cluster, root):
    directory = root + "/marked"
    flip(two_chains(cluster, directory)[0])
    check_fails([cluster.binary, "backup", "--verify", directory], "no alert was raised")
    check(not is_alerted(cluster), "a cluster that is not named is left alone")
    check("so this one is full" in run(tool(cluster, "backup", directory)), "the mark has an effect")

    directory = root + "/unmarked"
    flip(two_chains(cluster, directory)[0])
    check(
        "is damaged"
        in run(tool(cluster, "backup", "--verify", directory), check_status=False, preexec_fn=refuse_writes),
        "--verify",
    )
    check(is_alerted(cluster) and not glob.glob(directory + "/*.damaged"), "only the cluster knows")
    check_fails(tool(cluster, "backup", directory), "the next snapshot will be full")
    check(is_alerted(cluster), "the increment has not ended the alert")
    run(tool(cluster, "backup", directory))
    check(not is_alerted(cluster), "the full snapshot has")


def a_full_snapshot_waits_for_the_lock(cluster, root):
    directory, log = root + "/only", root + "/full.log"
    lock = os.open(directory, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    process = spawn(tool(cluster, "backup", "--full", directory), log)
    wait_until(lambda: "waiting for another backup" in read_text(log), lambda: read_text(log), 60)
    os.close(lock)
    check_equal(process.wait(120), 0, "the exit status")


def advice(command):
    status, output = exit_of(command, 120)
    check(status == 1 and "nothing was written" in output, output)
    return re.search(r"`--at (\S+)`", output)[1]


def the_snapshot_of_an_accident_is_refused(cluster, root):
    directory = root + "/accident"

    def after(*commands, words=()):
        write(cluster, *commands)
        return re.search(r"as of (\S+)", run(tool(cluster, "backup", *words, directory), check_status=False))[1]

    after((0, "FLUSHALL"))
    run(tool(cluster, "restore", directory))
    fill(cluster, 0, 300)
    fill(cluster, 3, 10)
    before_flushdb = after((0, "DEL", 0, "absent"))
    good = after((3, "FLUSHDB"))
    check(
        before_flushdb in run([cluster.binary, "export", "--from", directory, root + "/dump.rdb"]),
        "a note names the earlier snapshot",
    )
    run(tool(cluster, "restore", "--db", "0", directory))
    for words in ["--db", "3"], ["--keep"], ["--match", "1*"]:
        check_equal(advice(tool(cluster, "restore", *words, directory)), before_flushdb, f"the advice for {words}")
    after((0, "FLUSHALL"), (0, "SET", "new", 1), words=["--full"])
    after((0, "SET", "newer", 1))
    check_equal(
        advice([cluster.binary, "export", "--from", directory, root + "/dump.rdb"]), good, "the advice of export"
    )
    fill(cluster, 0, 200)
    unfinished = after((0, "SET", "ringfort:restore-in-progress", 1))
    check_equal(
        [row[4:] for row in rows(cluster, directory)],
        [
            ["0", "keys"],
            ["309", "keys"],
            ["299", "keys", "after FLUSHDB of database 3"],
            ["1", "keys", "after FLUSHALL"],
            ["2", "keys"],
            ["202", "keys", "during an unfinished restore"],
        ],
        "the list",
    )
    write(cluster, (0, "FLUSHALL"))
    check_equal(advice(tool(cluster, "restore", directory)), good, "the advice after an unfinished restore")
    for at, status, count in (good, 0, 299), (unfinished, 3, 202), ("latest", 3, 202):
        write(cluster, (0, "FLUSHALL"))
        check_equal(
            (exit_of(tool(cluster, "restore", "--at", at, directory), 120)[0], write(cluster, (0, "DBSIZE"))),
            (status, count),
            at,
        )
        check_equal(
            exit_of(tool(cluster, "backup", "--verify", "--at", at, directory), 120)[0],
            status,
            f"the verification of {at}",
        )


def a_drained_queue_hides_no_flush(cluster, root):
    directory = root + "/notes"
    write(cluster, (0, "FLUSHALL"))
    for database, count in (0, 300), (1, 100), (2, 30):
        fill(cluster, database, count)
    for command in (0, "PING"), (1, "FLUSHDB"), (2, "DEL", *range(20)):
        write(cluster, command)
        run(tool(cluster, "backup", directory))
    output = run([cluster.binary, "export", "--from", directory, root + "/dump.rdb"])
    check_equal(
        re.findall(r"--at (\S+)", output),
        [row[0] for row in rows(cluster, directory)[1::-1]],
        "the snapshots in the notes",
    )


def ever_new_locations_leave_holds_for_others(cluster, root):
    def holds():
        return {row[0].decode() for row in write(cluster, (0, "RF.CHANGES", "LIST"))}

    write(cluster, *((0, "RF.SNAPSHOT", "RELEASE", name) for name in holds()))
    for _ in range(2):
        run(tool(cluster, "backup", root + "/steady"))
    (steady,) = holds()
    for day in "01", "10", "29":
        run(tool(cluster, "backup", f"{root}/2026-01-{day}"))
    (shared,) = holds() - {steady}
    run(tool(cluster, "backup", root + "/2026-01-02"))
    (other,) = holds() - {steady, shared}
    write(cluster, (0, "RF.SNAPSHOT", "RELEASE", other))
    others = [f"other-{number}" for number in range(64)]
    write(cluster, *((0, "RF.SNAPSHOT", "HOLD", name) for name in others[:63]))
    check_equal(holds(), {steady, *others[:63]}, f"the holds after {shared} has been displaced")
    write(cluster, (0, "RF.SNAPSHOT", "HOLD", others[63]))
    check_equal(holds(), set(others), "the holds after the oldest has been displaced")


def a_jump_of_all_clocks_deletes_and_misdates_nothing(cluster, root):
    directory, path = root + "/clock", root + "/skew"
    write(cluster, (0, "FLUSHALL"), (0, "SET", "key", 1))
    libraries = [*re.findall(r"=> (\S*libasan\.so\S*)", run(["ldd", cluster.binary])), arguments("skew").skew]
    prefix = ["env", f"RINGFORT_SKEW_FILE={path}", f"LD_PRELOAD={' '.join(libraries)}"]
    with open(path, "wb", buffering=0) as file:
        file.write(bytes(8))
        cluster[0].kill()
        cluster[0].launch([*prefix, *cluster[0].start_command()])
        cluster[0].wait_serving()
        for days in 0, 0, 400, 0:
            os.pwrite(file.fileno(), struct.pack("q", days * 86400 * 10**9), 0)
            run([*prefix, *tool(cluster, "backup", "--full", "--retain", "1d", directory)])
    listed = rows(cluster, directory)
    check_equal([row[6:] for row in listed], [[], [], ["wrong clock"], []], "the snapshots")
    check(listed[1][0] < listed[3][0] < listed[2][0], listed)
    write(cluster, (0, "FLUSHALL"))
    run(tool(cluster, "backup", directory))
    check_equal(advice(tool(cluster, "restore", directory)), listed[3][0], "the advice")
    check(
        f"is from {listed[3][0]}" in run(tool(cluster, "restore", "--at", listed[3][0], directory)),
        "the advice selects that snapshot",
    )


def body():
    with Cluster(arguments("skew").ringfort, 1, {"partitions": 4, "request-timeout-ms": 8000}) as cluster:
        run_steps(
            [
                no_snapshot_builds_on_a_file_of_another_size,
                a_damaged_chain_replaces_no_other,
                damage_in_the_only_chain_is_found,
                chains_that_latest_hides_can_be_read,
                a_failed_verification_reaches_the_next_snapshot,
                a_full_snapshot_waits_for_the_lock,
                the_copy_of_a_manifest_outlasts_later_snapshots,
                an_older_snapshot_does_not_pass_for_a_lost_one,
                a_drained_queue_hides_no_flush,
                the_snapshot_of_an_accident_is_refused,
                ever_new_locations_leave_holds_for_others,
                a_jump_of_all_clocks_deletes_and_misdates_nothing,
            ],
            cluster,
            cluster.root,
        )


if __name__ == "__main__":
    main(body)
