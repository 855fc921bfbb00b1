"""Checks that scrubbing finds and repairs records that were silently lost, corrupted or reverted.
"""

import glob
import os
import re
import threading

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, run
from chaos.support.resp import fields
from chaos.support.waiting import wait_until
from tests.e2e.disk import data_loss
from tests.support.cases import arguments, main, run_cases, run_steps

KEYS = 20
HEALED_S = 90
PARTITIONS = 16
NAMES = {tag: [f"{tag}:{{{tag}}}:{i}" for i in range(KEYS)] for tag in ("vanish", "flip", "old", "stay")}


def corrupt(given, node, *what):
    """Run store_corrupt on a stopped node. Return the number of affected records."""
    return int(run([given.store_corrupt, os.path.join(node.directory, "store"), *what]).split()[-1])


def verify(node, *slots):
    with node.connect() as connection:
        reply = connection.call("RF.VERIFY", *slots)
        check(isinstance(reply, list), f"RF.VERIFY: {reply!r}")
        found = fields(reply)
        return {**found, "state": found["state"].decode()}


def slot_of(node, key):
    with node.connect() as connection:
        return fields(connection.call("RF.EXPLAIN", key))["slot"]


def wait_state(node, state, *slots):
    def seen():
        for other in node.cluster:  # A corrupt node detects the damage shortly after the request.
            verify(other, *slots)
        return verify(node, *slots)["state"] == state

    wait_until(seen, lambda: f"RF.VERIFY {slots} on {node.name} says {state}: {verify(node, *slots)}", HEALED_S)


def repair_info(node, name):
    with node.connect() as connection:
        return int(connection.info("repair")[name])


def restart(cluster, node):
    node.start()
    node.wait_serving()
    cluster.wait_all_live()


def is_healed_by_a_scrub(node):
    """A scrub finds that the records differ from the stored checksums, and the node repairs them."""
    with node.connect() as connection:
        connection.call("RF.SCRUB")
    wait_until(lambda: repair_info(node, "scrub_slots_lost") > 0, "the scrub has found the damaged slot")
    wait_until(lambda: repair_info(node, "scrub_rebuilds_completed") > 0, "the damaged node has healed itself")


def values_are_served(cluster, names, value):
    for node in cluster:
        with node.connect(30) as connection:
            got = connection.pipeline([("GET", name) for name in names])
            check_equal(
                got, [None if value is None else (name + value).encode() for name in names], f"values on {node.name}"
            )


def write(cluster, names, value):
    with cluster[1].connect(30) as connection:
        check_equal(set(connection.pipeline([("SET", name, name + value) for name in names])), {"OK"}, "SET")


def healthy_copies_are_identical(cluster, _):
    check(
        all(repair_info(node, "scrub_oldest_unverified_s") < 60 for node in cluster), "nothing is older than its node"
    )
    for names in NAMES.values():
        write(cluster, names, "=1")
    for node in cluster:
        wait_state(node, "identical")
        found = verify(node)
        check_equal((found["identical"], found["differing"]), (16384, 0), "slots")


def words_and_limits(cluster, _):
    with cluster[0].connect() as connection:
        for wrong in (("RF.VERIFY", -1), ("RF.VERIFY", 16384), ("RF.VERIFY", 2, 1), ("RF.REPAIR", 0, 16384)):
            check_equal(connection.call(*wrong), "ERR slots must be from 0 to 16383, with first <= last", f"{wrong}")
        check_equal(
            connection.call("RF.REPAIR"),
            "ERR wrong number of arguments for 'rf.repair' command",
            "RF.REPAIR without slots",
        )
        check_equal(fields(connection.call("RF.VERIFY", 0))["identical"], 1, "slot 0")
        check_equal(fields(connection.call("RF.VERIFY", 16383, 16383))["identical"], 1, "slot 16383")


def silently_lost_records_are_found_and_repaired(cluster, given):
    node, slot = cluster[2], slot_of(cluster[0], NAMES["vanish"][0])
    node.terminate()
    check_equal(corrupt(given, node, "vanish", "vanish:"), KEYS, "records that vanish")
    restart(cluster, node)
    is_healed_by_a_scrub(node)
    wait_state(cluster[0], "identical", slot)
    check_equal(repair_info(cluster[0], "scrub_rebuilds_completed"), 0, "partitions that a whole node healed")
    values_are_served(cluster, NAMES["vanish"], "=1")
    replicas = [node.connect().explain(name) for name in NAMES["vanish"]]
    check(all(held == ["string"] for replica in replicas for held in replica.values()), f"all hold it: {replicas[0]}")


def corrupt_records_are_served_and_repaired(cluster, given):
    node, slot = cluster[1], slot_of(cluster[0], NAMES["flip"][0])
    node.terminate()
    check_equal(corrupt(given, node, "flip", "flip:"), KEYS, "records with a flipped byte")
    restart(cluster, node)
    values_are_served(cluster, NAMES["flip"], "=1")
    wait_until(lambda: repair_info(node, "scrub_rebuilds_completed") > 0, "the unreadable records are healed", HEALED_S)
    wait_state(cluster[0], "identical", slot)
    values_are_served(cluster, NAMES["flip"], "=1")
    node.terminate()  # Check that the repaired data is readable from disk.
    restart(cluster, node)
    values_are_served(cluster, NAMES["flip"], "=1")
    check_equal(repair_info(node, "scrub_corrupt_vnodes"), 0, "damaged partitions after the next start")


def old_records_do_not_come_back(cluster, given):
    node, names, kept = cluster[0], NAMES["old"], os.path.join(cluster.root, "old-records")
    slot = slot_of(cluster[1], names[0])
    node.terminate()
    check_equal(corrupt(given, node, "copy", "old:", kept), KEYS, "records that are kept")
    restart(cluster, node)
    write(cluster, names[: KEYS // 2], "=2")
    with cluster[1].connect() as connection:
        connection.pipeline([("DEL", name) for name in names[KEYS // 2 :]])
        wait_until(
            lambda: all(held == [] for name in names[KEYS // 2 :] for held in connection.explain(name).values()),
            "tombstones are collected",
        )
    node.terminate()
    check_equal(corrupt(given, node, "back", "old:", kept), KEYS, "records that come back")
    restart(cluster, node)
    is_healed_by_a_scrub(node)
    wait_state(cluster[1], "identical", slot)
    values_are_served(cluster, names[: KEYS // 2], "=2")
    values_are_served(cluster, names[KEYS // 2 :], None)


def a_replica_is_rebuilt_on_request(cluster, _):
    slot = slot_of(cluster[0], NAMES["stay"][0])
    healed = repair_info(cluster[0], "scrub_rebuilds_completed")
    with cluster[0].connect() as connection:
        check_equal(connection.call("RF.REPAIR", slot), 1, "partitions that are repaired")
    wait_until(
        lambda: repair_info(cluster[0], "scrub_rebuilds_completed") == healed + 1, "the replica is rebuilt", HEALED_S
    )
    values_are_served(cluster, NAMES["stay"], "=1")
    write(cluster, NAMES["stay"], "=3")
    values_are_served(cluster, NAMES["stay"], "=3")
    for node in cluster:
        wait_state(node, "identical")
    before = [repair_info(node, "transfer_bytes_received") for node in cluster]
    for node in cluster:  # Two more full rounds must fetch nothing.
        for _ in range(2):
            compared = repair_info(node, "scrub_comparisons")
            wait_until(
                lambda n=node, c=compared: verify(n)["differing"] == 0
                and repair_info(n, "scrub_comparisons") >= c + 16,
                "all partitions are compared",
            )
    check_equal([repair_info(node, "transfer_bytes_received") for node in cluster], before, "bytes fetched since")
    count("scrub_keys", KEYS * len(NAMES))


def a_full_scrub_runs_on_request(cluster, given):
    node = cluster[0]
    with node.connect() as connection:
        check_equal(connection.call("RF.SCRUB", 0), 1, "partitions that are read")
        check_equal(connection.call("RF.SCRUB"), 16, "partitions that are read")
    wait_until(lambda: repair_info(node, "scrub_scans_pending") == 0, "all is read")
    check(repair_info(node, "scrub_scanned_bytes") > 0, "bytes are counted")
    check(repair_info(node, "scrub_oldest_unverified_s") < 60, "the oldest unread data is young")
    repair = [given.ringfort, "repair", "-p", str(node.port)]
    output = run([*repair, "--slot-of", NAMES["stay"][0]])
    check("of 1 slots, 1 are identical on all replicas" in output, output)
    output = run([*repair, "--slots", "0-16383"])
    check("of 16384 slots, 16384 are identical on all replicas" in output, output)
    status, output = exit_of([*repair, "--slots", "2-1"])
    check(status == 2 and "--slots must be SLOT or FIRST-LAST" in output, output)


def a_repair_says_whether_it_has_skipped_a_hot_key(cluster, given):
    """Only the slot of that key may be left without a comparison."""
    is_done = threading.Event()

    def keep_writing(node):
        with node.connect(30) as connection:
            while not is_done.is_set():
                connection.call("SET", "hot", node.name)

    writers = [threading.Thread(target=keep_writing, args=[node]) for node in cluster for _ in range(3)]
    cluster[0].terminate()  # The node forgets its earlier comparisons.
    restart(cluster, cluster[0])
    for writer in writers:
        writer.start()
    try:
        status, output = exit_of([given.ringfort, "repair", "-p", str(cluster[0].port)], 2 * HEALED_S)
    finally:
        is_done.set()
        for writer in writers:
            writer.join()
    check(re.search("of 16384 slots, 1638[34] are identical on all replicas, 0 differ", output), output)
    check_equal(status, 3 if "busy slots: 1." in output else 0, f"the exit status after: {output}")


def corrupt_one_sst_file(node):
    """Flip a byte in the first block of the newest SST file with records. A file's properties name
    its column family."""
    for path in sorted(glob.glob(os.path.join(node.directory, "store", "*.sst")), reverse=True):
        with open(path, "r+b") as file:
            content = file.read()
            if b"namedefault" in content:
                file.seek(20)
                file.write(bytes([content[20] ^ 1]))
                return True
    return False


def a_corrupt_sst_file_is_found_and_replaced(cluster, _):
    """A corrupt block stops every scan that reaches it, so the node rebuilds its store
    automatically."""
    node = cluster[1]
    node.terminate()  # A restart flushes the WAL into an SST file and empties the cache.
    restart(cluster, node)
    wait_until(lambda: corrupt_one_sst_file(node), "the values are in a table file")
    log_from, pid = len(read_text(node.log)), node.pid
    with node.connect() as connection:
        connection.call("RF.SCRUB")
    begins_anew(cluster, node, log_from, pid)


def a_corrupt_blob_file_is_found_and_replaced(cluster, given):
    """While a peer is down, the node keeps the file, and `ringfort repair` reports it."""
    node = cluster[2]
    data_loss.write_blob_file(cluster, node)
    cluster[0].terminate()
    log_from, pid = len(read_text(node.log)), node.pid
    data_loss.patch(data_loss.blob_files(node)[-1], 1000, b"damage")
    status, output = exit_of([given.ringfort, "repair", "-p", str(node.port)], HEALED_S)
    check(status == 1 and "has a corrupt data file" in output, output)
    cluster[0].start()
    begins_anew(cluster, node, log_from, pid)


def begins_anew(cluster, node, log_from, pid):
    def healed():
        output = read_text(node.log)[log_from:]
        return (
            "this node restarts with an empty store" in output
            and "rebuild complete: all partitions have caught up" in output
        )

    wait_until(healed, lambda: f"it is replaced; its log:\n{read_text(node.log)[log_from:]}", HEALED_S)
    check(node.is_running() and node.pid == pid, "the process continues")
    node.wait_serving()
    cluster.wait_all_live()
    values_are_served(cluster, NAMES["stay"], "=3")
    wait_state(node, "identical")


def an_sst_file_corrupted_while_the_node_is_down_is_replaced(cluster, _):
    """The store opens, and a scrub reaches the corrupt block."""
    node = cluster[0]
    node.terminate()
    restart(cluster, node)  # Flush the WAL into an SST file.
    node.terminate()
    check(corrupt_one_sst_file(node), "the values are in a table file")
    log_from = len(read_text(node.log))
    restart(cluster, node)
    with node.connect() as connection:
        connection.call("RF.SCRUB")
    begins_anew(cluster, node, log_from, node.pid)


def a_store_with_corrupt_metadata_is_set_aside(cluster, given):
    """The corruption is found at load time. The same process continues with an empty store and
    rebuilds it."""
    node = cluster[2]
    node.terminate()
    check_equal(corrupt(given, node, "own", "commit"), 1, "records that are spoilt")
    log_from = len(read_text(node.log))
    restart(cluster, node)
    wait_until(
        lambda: "a record of the last commit cannot be read): it was moved to" in read_text(node.log)[log_from:],
        f"the log reports it:\n{read_text(node.log)[log_from:]}",
    )
    values_are_served(cluster, NAMES["stay"], "=3")


def a_store_of_another_format_is_left_alone(cluster, given):
    """This case stops the node, so it runs last."""
    node = cluster[2]
    node.terminate()
    check_equal(corrupt(given, node, "own", "format"), 1, "records that are spoilt")
    status, text = exit_of(node.start_command() or node.command)
    check_equal(status, 1, "exit status")
    check("requires feature level 57" in text and "install the version that wrote it" in text, text)


def retired_actors_leave_the_version_vectors(cluster, given):
    """Actors of removed members and earlier runs are collected automatically once there are many."""
    for node in cluster:
        node.terminate()
    for node in cluster:
        check_equal(corrupt(given, node, "actors", "40", str(PARTITIONS)), PARTITIONS, "clocks that have grown")
    for node in cluster:
        node.start()
    cluster.wait_all_live()
    check(repair_info(cluster[0], "version_vector_entries_max") >= 40, "they are read")
    with cluster[1].connect(30) as client:

        def write():
            check_equal(client.call("SET", "past", "gone"), "OK", "SET")
            return all(repair_info(node, "version_vector_entries_max") < 16 for node in cluster)

        wait_until(write, "clocks are short again", HEALED_S)
        check_equal(client.call("GET", "past"), b"gone", "GET")


def a_single_node_has_no_replica_to_compare_with(binary):
    with Cluster(binary, 1, {"partitions": PARTITIONS}, long_timeout=True) as cluster:
        output = run([binary, "repair", "-p", str(cluster[0].port)])
        check("0 differ, and 0 could not be compared" in output, output)


def body():
    given = arguments("store_corrupt")
    with Cluster(given.ringfort, options={"partitions": PARTITIONS}, long_timeout=True) as cluster:
        run_steps(
            [
                healthy_copies_are_identical,
                words_and_limits,
                silently_lost_records_are_found_and_repaired,
                corrupt_records_are_served_and_repaired,
                old_records_do_not_come_back,
                a_replica_is_rebuilt_on_request,
                a_full_scrub_runs_on_request,
                a_repair_says_whether_it_has_skipped_a_hot_key,
                a_corrupt_sst_file_is_found_and_replaced,
                an_sst_file_corrupted_while_the_node_is_down_is_replaced,
                a_corrupt_blob_file_is_found_and_replaced,
                retired_actors_leave_the_version_vectors,
                a_store_with_corrupt_metadata_is_set_aside,
                a_store_of_another_format_is_left_alone,
            ],
            cluster,
            given,
        )
    run_cases([a_single_node_has_no_replica_to_compare_with], given.ringfort)


if __name__ == "__main__":
    main(body)
