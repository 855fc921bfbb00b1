#!/usr/bin/python3 -B
"""Records that vanish, are damaged or come back behind a node's back are found and healed."""

import glob
import os
import sys

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import (Cluster, arguments, check, check_equal, count, exit_of, fields, main, read_text, run,
                     run_claims, wait_until)

KEYS = 20
HEALED_S = 90
PARTITIONS = 16
NAMES = {tag: [f"{tag}:{{{tag}}}:{i}" for i in range(KEYS)] for tag in ("vanish", "flip", "old", "stay")}


def harm(given, node, *what):
    """Change the store of a stopped node; how many records it was."""
    return int(run([given.store_harm, os.path.join(node.directory, "store"), *what]).split()[-1])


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
        for other in node.cluster:  # A damaged node finds out by itself, soon after it was asked.
            verify(other, *slots)
        return verify(node, *slots)["state"] == state
    wait_until(seen,
               lambda: f"RF.VERIFY {slots} on {node.name} says {state}: {verify(node, *slots)}", HEALED_S)


def repair_info(node, name):
    with node.connect() as connection:
        return int(connection.info("repair")[name])


def restart(cluster, node):
    node.start()
    node.wait_serving()
    cluster.wait_all_live()


def is_healed_at_once(node):
    """A start that misses something compares with the others and heals itself."""
    check_equal(repair_info(node, "startup_check_failures"), 1, "starts that missed something")
    wait_until(lambda: repair_info(node, "scrub_rebuilds_completed") > 0, "the damaged node has healed itself", 10)


def values_are_served(cluster, names, value):
    for node in cluster:
        with node.connect(30) as connection:
            got = connection.pipeline([("GET", name) for name in names])
            check_equal(got, [None if value is None else (name + value).encode() for name in names],
                        f"values on {node.name}")


def write(cluster, names, value):
    with cluster[1].connect(30) as connection:
        check_equal(set(connection.pipeline([("SET", name, name + value) for name in names])), {"OK"}, "SET")


def healthy_copies_are_identical(cluster, _):
    check(all(repair_info(node, "scrub_oldest_unverified_s") < 60 for node in cluster), "nothing is older than its node")
    for names in NAMES.values():
        write(cluster, names, "=1")
    for node in cluster:
        wait_state(node, "identical")
        found = verify(node)
        check_equal((found["identical"], found["differing"]), (16384, 0), "slots")


def words_and_limits(cluster, _):
    with cluster[0].connect() as connection:
        for wrong in (("RF.VERIFY", -1), ("RF.VERIFY", 16384), ("RF.VERIFY", 2, 1), ("RF.REPAIR", 0, 16384)):
            check_equal(connection.call(*wrong), "ERR slots must be from 0 to 16383, with first <= last",
                        f"{wrong}")
        check_equal(connection.call("RF.REPAIR"),
                    "ERR wrong number of arguments for 'rf.repair' command", "RF.REPAIR without slots")
        check_equal(fields(connection.call("RF.VERIFY", 0))["identical"], 1, "slot 0")
        check_equal(fields(connection.call("RF.VERIFY", 16383, 16383))["identical"], 1, "slot 16383")


def vanished_records_are_found_and_healed(cluster, given):
    node, slot = cluster[2], slot_of(cluster[0], NAMES["vanish"][0])
    node.terminate()
    check_equal(harm(given, node, "vanish", "vanish:"), KEYS, "records that vanish")
    restart(cluster, node)
    is_healed_at_once(node)
    wait_state(cluster[0], "identical", slot)
    check_equal(repair_info(cluster[0], "scrub_rebuilds_completed"), 0, "partitions that a whole node healed")
    values_are_served(cluster, NAMES["vanish"], "=1")
    owners = [node.connect().explain(name) for name in NAMES["vanish"]]
    check(all(held == ["string"] for owner in owners for held in owner.values()), f"all hold it: {owners[0]}")


def unreadable_records_are_served_and_healed(cluster, given):
    node, slot = cluster[1], slot_of(cluster[0], NAMES["flip"][0])
    node.terminate()
    check_equal(harm(given, node, "flip", "flip:"), KEYS, "records with a flipped byte")
    restart(cluster, node)
    values_are_served(cluster, NAMES["flip"], "=1")
    wait_until(lambda: repair_info(node, "scrub_rebuilds_completed") > 0, "the unreadable records are healed", HEALED_S)
    wait_state(cluster[0], "identical", slot)
    values_are_served(cluster, NAMES["flip"], "=1")
    node.terminate()  # What is on the disk now can be read.
    restart(cluster, node)
    values_are_served(cluster, NAMES["flip"], "=1")
    check_equal(repair_info(node, "scrub_corrupt_vnodes"), 0, "damaged partitions after the next start")


def old_records_do_not_come_back(cluster, given):
    node, names, kept = cluster[0], NAMES["old"], os.path.join(cluster.root, "old-records")
    slot = slot_of(cluster[1], names[0])
    node.terminate()
    check_equal(harm(given, node, "copy", "old:", kept), KEYS, "records that are kept")
    restart(cluster, node)
    write(cluster, names[:KEYS // 2], "=2")
    with cluster[1].connect() as connection:
        connection.pipeline([("DEL", name) for name in names[KEYS // 2:]])
        wait_until(lambda: all(held == [] for name in names[KEYS // 2:]
                               for held in connection.explain(name).values()), "tombstones are collected", 60)
    node.terminate()
    check_equal(harm(given, node, "back", "old:", kept), KEYS, "records that come back")
    restart(cluster, node)
    is_healed_at_once(node)
    wait_state(cluster[1], "identical", slot)
    values_are_served(cluster, names[:KEYS // 2], "=2")
    values_are_served(cluster, names[KEYS // 2:], None)


def a_copy_is_made_anew_when_asked(cluster, _):
    slot = slot_of(cluster[0], NAMES["stay"][0])
    healed = repair_info(cluster[0], "scrub_rebuilds_completed")
    with cluster[0].connect() as connection:
        check_equal(connection.call("RF.REPAIR", slot), 1, "partitions that are repaired")
    wait_until(lambda: repair_info(cluster[0], "scrub_rebuilds_completed") == healed + 1, "the copy is made anew", HEALED_S)
    values_are_served(cluster, NAMES["stay"], "=1")
    write(cluster, NAMES["stay"], "=3")
    values_are_served(cluster, NAMES["stay"], "=3")
    for node in cluster:
        wait_state(node, "identical")
    before = [repair_info(node, "transfer_bytes_received") for node in cluster]
    for node in cluster:  # Two more rounds of all partitions: nothing is fetched any more.
        for _ in range(2):
            compared = repair_info(node, "scrub_comparisons")
            wait_until(lambda n=node, c=compared: verify(n)["differing"] == 0 and
                       repair_info(n, "scrub_comparisons") >= c + 16, "all partitions are compared", 60)
    check_equal([repair_info(node, "transfer_bytes_received") for node in cluster], before, "bytes fetched since")
    count("scrub_keys", KEYS * len(NAMES))


def all_is_read_again_when_asked(cluster, given):
    node = cluster[0]
    with node.connect() as connection:
        check_equal(connection.call("RF.SCRUB", 0), 1, "partitions that are read")
        check_equal(connection.call("RF.SCRUB"), 16, "partitions that are read")
    wait_until(lambda: repair_info(node, "scrub_scans_pending") == 0, "all is read", 60)
    check(repair_info(node, "scrub_scanned_bytes") > 0, "bytes are counted")
    check(repair_info(node, "scrub_oldest_unverified_s") < 60, "the oldest unread data is young")
    repair = [given.ringfort, "repair", "-p", str(node.port)]
    said = run([*repair, "--key", NAMES["stay"][0]])
    check("of 1 slots, 1 are identical on all replicas" in said, said)
    said = run([*repair, "--slots", "0-16383"])
    check("of 16384 slots, 16384 are identical on all replicas" in said, said)
    status, said = exit_of([*repair, "--slots", "2-1"])
    check(status == 2 and "--slots must be SLOT or FIRST-LAST" in said, said)


def rot_one_table(node, text):
    """Flip a byte of a value in a table file of a node that runs. The log's tables have keys only."""
    for path in glob.glob(os.path.join(node.directory, "store", "*.sst")):
        with open(path, "r+b") as file:
            at = file.read().find(text)
            if at >= 0:
                file.seek(at)
                file.write(bytes([text[0] ^ 1]))
                return True
    return False


def a_rotten_table_file_is_found_and_replaced(cluster, _):
    """A block of a table file is in the way of all that reads past it: the node begins anew, by itself."""
    node = cluster[1]
    node.terminate()  # What is in its log goes into a table file; nothing is in its cache.
    restart(cluster, node)
    wait_until(lambda: rot_one_table(node, f"{NAMES['stay'][0]}=".encode()), "the values are in a table file", 20)
    log_from, pid = len(read_text(node.log)), node.pid
    with node.connect() as connection:
        connection.call("RF.SCRUB")
    begins_anew(cluster, node, log_from, pid)


def begins_anew(cluster, node, log_from, pid):
    def healed():
        said = read_text(node.log)[log_from:]
        return "this node restarts with an empty store" in said and "rebuild complete: all partitions have caught up" in said
    wait_until(healed, lambda: f"it is replaced; its log:\n{read_text(node.log)[log_from:]}", HEALED_S)
    check(node.is_running() and node.pid == pid, "the process goes on")
    node.wait_serving()
    cluster.wait_all_live()
    values_are_served(cluster, NAMES["stay"], "=3")
    wait_state(node, "identical")


def a_table_file_that_rots_while_its_node_is_down_is_replaced(cluster, _):
    """The store opens; the first pass over it comes to the damaged block."""
    node = cluster[0]
    node.terminate()
    restart(cluster, node)  # What is in its log goes into a table file.
    node.terminate()
    check(rot_one_table(node, f"{NAMES['stay'][0]}=".encode()), "the values are in a table file")
    log_from = len(read_text(node.log))
    node.start()
    begins_anew(cluster, node, log_from, node.pid)


def a_large_value_that_no_note_names_is_fetched(cluster, given):
    """As where the end of a damaged MANIFEST was cut off: records are there, and not what was noted of their pieces."""
    node, value = cluster[1], "large " * 50000
    with cluster[0].connect(30) as connection:
        check_equal(connection.call("SET", "large", value), "OK", "SET")
        wait_until(lambda: all(held == ["string"] for held in connection.explain("large").values()), "all hold it")
    node.terminate()
    check(harm(given, node, "heads", "all") > 0, "notes that are gone")
    restart(cluster, node)
    with node.connect(30) as connection:
        wait_until(lambda: connection.call("GET", "large") == value.encode(), "it is served", 10)


def a_store_without_its_own_notes_is_put_aside(cluster, given):
    """Found while the store is loaded: the same process goes on with an empty one, and fills it."""
    node = cluster[2]
    node.terminate()
    check_equal(harm(given, node, "own", "commit"), 1, "records that are spoilt")
    log_from = len(read_text(node.log))
    restart(cluster, node)
    check("a record of the last commit cannot be read): it was moved to" in read_text(node.log)[log_from:],
          f"it says so:\n{read_text(node.log)[log_from:]}")
    values_are_served(cluster, NAMES["stay"], "=3")


def a_store_of_another_format_is_left_alone(cluster, given):
    """Also what it does not seem to name: the version that wrote it may do so elsewhere. The last claim: this node
    has ended."""
    node = cluster[2]
    with node.connect(30) as connection:
        check_equal(connection.call("SET", "kept", "large " * 50000), "OK", "SET")
        wait_until(lambda: all(held == ["string"] for held in connection.explain("kept").values()), "all hold it")
    node.terminate()
    pieces = os.listdir(os.path.join(node.directory, "store", "pieces"))
    check(harm(given, node, "heads", "all") > 0, "notes that are gone")
    check_equal(harm(given, node, "own", "format"), 1, "records that are spoilt")
    status, text = exit_of(node.start_command() or node.command)
    check_equal(status, 1, "exit status")
    check("has a format that this version (format 2) cannot read: use the version that wrote it" in text, text)
    check_equal(os.listdir(os.path.join(node.directory, "store", "pieces")), pieces, "files of large values")


def names_of_the_past_leave_the_clocks(cluster, given):
    """Those of members and starts that are no more, once there are many: nobody has to ask for it."""
    for node in cluster:
        node.terminate()
    for node in cluster:
        check_equal(harm(given, node, "actors", "40", str(PARTITIONS)), PARTITIONS, "clocks that have grown")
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


def a_node_alone_has_nobody_to_compare_with(binary):
    with Cluster(binary, 1, {"partitions": PARTITIONS}) as cluster:
        said = run([binary, "repair", "-p", str(cluster[0].port)])
        check("0 differ, and 0 could not be compared" in said, said)


def body():
    given = arguments("store_harm")
    with Cluster(given.ringfort, options={"partitions": PARTITIONS}) as cluster:
        run_claims([
            healthy_copies_are_identical,
            words_and_limits,
            vanished_records_are_found_and_healed,
            unreadable_records_are_served_and_healed,
            old_records_do_not_come_back,
            a_copy_is_made_anew_when_asked,
            all_is_read_again_when_asked,
            a_rotten_table_file_is_found_and_replaced,
            a_table_file_that_rots_while_its_node_is_down_is_replaced,
            names_of_the_past_leave_the_clocks,
            a_large_value_that_no_note_names_is_fetched,
            a_store_without_its_own_notes_is_put_aside,
            a_store_of_another_format_is_left_alone,
        ], cluster, given)
    run_claims([a_node_alone_has_nobody_to_compare_with], given.ringfort)


main(body)
