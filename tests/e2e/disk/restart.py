"""Tests shutdown and startup: what persists, what prevents a start, and the error messages."""

import os
import re
import shutil
import signal
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.node import note_of, remove_data
from chaos.support.processes import exit_of, read_text, run, spawn, stop, tail
from chaos.support.resp import Connection, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases, run_steps
from tests.support.load import Load, audit

KEYS = 500
REFUSES_S = 30


def write_keys(cluster):
    for node in cluster:
        with node.connect() as connection:
            replies = connection.pipeline([("SET", f"{node.name}:{i}", f"value {i}") for i in range(KEYS)])
            check_equal(set(replies), {"OK"}, "replies to SET")


def has_keys(node):
    with node.connect() as connection:
        return all(
            connection.pipeline([("GET", f"{name}:{i}") for i in range(KEYS)])
            == [f"value {i}".encode() for i in range(KEYS)]
            for name in ("n1", "n2", "n3")
        )


def check_keys(cluster):
    for node in cluster:
        with node.connect() as connection:
            for name in ("n1", "n2", "n3"):
                replies = connection.pipeline([("GET", f"{name}:{i}") for i in range(KEYS)])
                check_equal(
                    replies, [f"value {i}".encode() for i in range(KEYS)], f"keys of {name} through {node.name}"
                )


def identities(cluster):
    found = {}
    for node in cluster:
        with node.connect() as connection:
            info = connection.info()
            found[node.name] = {name: info[name] for name in ("node_id", "actor", "boot_count")}
    return found


def a_graceful_restart_keeps_data_and_actor(cluster):
    write_keys(cluster)

    before = identities(cluster)
    cluster.stop()
    cluster.start()
    after = identities(cluster)
    for name, identity in before.items():
        check_equal(after[name]["node_id"], identity["node_id"], f"node id of {name}")
        check_equal(int(after[name]["boot_count"]), int(identity["boot_count"]) + 1, f"boot of {name}")
        check(
            after[name]["actor"] != identity["actor"], f"{name} keeps its actor although all directories may be copies"
        )
    check_keys(cluster)

    def keeps_actor():
        cluster.wait_all_live()
        actor = identities(cluster)["n2"]["actor"]
        cluster[1].terminate()
        cluster[1].start()
        cluster[1].wait_serving()
        return identities(cluster)["n2"]["actor"] == actor

    # A node takes a new actor if some peer is too slow to confirm the old one.
    wait_until(keeps_actor, "a node that restarts alone keeps its actor")
    cluster.wait_all_live()


def a_lone_node_reports_that_it_is_waiting(cluster):
    for node in cluster:
        node.terminate()
    cluster[2].start()
    wait_until(
        lambda: "waiting for members n1 n2 to connect to 127.0.0.1:"
        in run([cluster.binary, "status", "-p", str(cluster[2].port)], check_status=False),
        "n3 says its address",
    )
    cluster[2].terminate()
    cluster[0].start()

    def says():
        try:
            with cluster[0].connect() as connection:
                info = connection.info()
                return info["serving"], connection.info("persistence")["loading"]
        except OSError:
            return None

    wait_until(lambda: says() == ("0", "1"), "n1 alone reports that it is loading")
    with cluster[0].connect() as connection:
        wait_until(lambda: b"waiting for members n2 n3" in connection.call("RF.STATUS"), "n1 says what it waits for")
    cluster[1].start()
    wait_until(lambda: says() == ("1", "0"), "n1 serves once it has met n2")
    cluster[2].start()
    cluster.wait_all_live()
    check_keys(cluster)


def one_node_restarts_while_the_others_serve(cluster):
    before = identities(cluster)["n2"]
    cluster[1].pause()
    status, output = exit_of([cluster.binary, "status", "-p", str(cluster[1].port)])
    check(status == 1 and "is the process paused?" in output, f"status of a stopped node: {output}")
    # Ctrl-C can arrive twice, directly and forwarded, and must count as one graceful stop. SIGHUP
    # is ignored.
    for number in (signal.SIGSTOP, signal.SIGHUP, signal.SIGINT, signal.SIGTERM, signal.SIGCONT):
        os.kill(cluster[1].pid, number)
    check_equal(cluster[1].process.wait(30), 0, "exit status of n2")
    check(tail(cluster[1].log, 1).endswith("stopped"), f"a graceful shutdown:\n{tail(cluster[1].log)}")
    with cluster[0].connect() as connection:
        wait_until(lambda: connection.call("SET", "meanwhile", "v") == "OK", "SET without n2")
    cluster[1].start()
    cluster.wait_all_live()
    check_equal(identities(cluster)["n2"]["actor"], before["actor"], "actor after a graceful shutdown")
    cluster[1].kill()
    cluster[1].start()
    cluster.wait_all_live()
    check_equal(identities(cluster)["n2"]["actor"], before["actor"], "actor after a kill")
    cluster[1].kill()
    os.unlink(note_of(cluster[1].directory))  # Simulate a machine failure.
    cluster[1].start()
    cluster.wait_all_live()
    after = identities(cluster)["n2"]
    check(after["actor"] != before["actor"], "a node that may have forgotten dots is a new actor")
    check_equal(after["node_id"], before["node_id"], "node id after a kill")
    with cluster[1].connect() as connection:
        check_equal(connection.call("GET", "meanwhile"), b"v", "what n2 has missed")
    check_keys(cluster)


def requests_abandoned_on_a_paused_node_are_not_executed(cluster):
    """The clients have retried on another node. Their abandoned writes must not replace the newer
    ones."""
    stopped, other = cluster[0], cluster[1]
    clients = [stopped.connect() for _ in range(5)]
    check_equal(clients[0].call("SET", "before", "v"), "OK", "SET before")
    stopped.pause()
    clients += [stopped.connect() for _ in range(5)]  # The kernel accepts these connections.
    for number, client in enumerate(clients):
        client.send(encode("SET", f"given-up:{number}", "old"))
    wait_until(lambda: other.live_count() == 2, "the others see that it stands still")
    with other.connect() as connection:
        for number, client in enumerate(clients):
            client.close()
            wait_until(
                lambda number=number: connection.call("SET", f"given-up:{number}", "new") == "OK",
                "SET through another node",
            )
        time.sleep(2.5)  # The node runs the commands that have waited through a shorter pause.
        stopped.resume()
        cluster.wait_all_live()
        check_equal(
            connection.pipeline([("GET", f"given-up:{number}") for number in range(len(clients))]),
            [b"new"] * len(clients),
            "what was written last",
        )


def a_second_process_with_the_same_directory_is_refused(cluster):
    status, output = exit_of([cluster.binary, "server", "-c", cluster[0].configuration], REFUSES_S)
    check_equal(status, 1, f"exit status; output: {output}")
    check(
        f"client-listen 127.0.0.1:{cluster[0].port} cannot be opened: address already in use" in output,
        f"error about the port: {output}",
    )
    others = [
        "--client-listen",
        "off",
        "--cluster-listen",
        "off",
        "--http-listen",
        "off",
        "--peer-listen",
        f"127.0.0.1:{cluster.base + 9}",
    ]
    status, output = exit_of([cluster.binary, "server", "-c", cluster[0].configuration, *others], REFUSES_S)
    check_equal(status, 1, f"exit status; output: {output}")
    check("another process holds its lock" in output, f"error about the lock: {output}")
    check(f"pid {cluster[0].pid}" in output, f"it names the process: {output}")
    check_keys(cluster)


def a_file_system_that_reports_no_size_is_not_full(cluster):
    """/proc is an example. The node must report that it cannot create files, not that the disk is
    full."""
    status, output = exit_of(
        [
            cluster.binary,
            "server",
            "--data-dir",
            "/proc/ringfort",
            "--client-listen",
            "off",
            "--peer-listen",
            f"127.0.0.1:{cluster.base + 9}",
        ],
        REFUSES_S,
    )
    check_equal(status, 1, f"exit status; output: {output}")
    check("data-dir /proc/ringfort cannot be used" in output, f"error about the directory: {output}")


def a_taken_port_stops_the_demo(cluster):
    command = cluster.command()
    command[command.index("--dir") + 1] = os.path.join(cluster.root, "other")
    status, output = exit_of(command, REFUSES_S)
    check_equal(status, 1, f"exit status; output: {output}")
    check(f"port {cluster.base} is taken" in output and "--port" in output, f"words: {output}")
    check(not os.path.exists(os.path.join(cluster.root, "other")), "nothing was made")


def a_demo_keeps_its_number_of_nodes(cluster):
    command = cluster.command()
    command[command.index("--nodes") + 1] = "2"
    command[command.index("--port") + 1] = str(cluster.base + 5)
    status, output = exit_of(command, REFUSES_S)
    check_equal(status, 1, f"exit status; output: {output}")
    check("holds a demo of 3 nodes: start it with --nodes 3" in output, f"words: {output}")


def a_second_demo_leaves_the_files_of_a_running_one_alone(cluster):
    before = read_text(cluster[0].configuration)
    command = cluster.command()
    command[command.index("--port") + 1] = str(cluster.base + 5)
    status, output = exit_of(command, REFUSES_S)
    check_equal(status, 1, f"exit status; output: {output}")
    check_equal(read_text(cluster[0].configuration), before, "the configuration of n1")
    check("another demo is running" in output and "--dir" in output, f"words: {output}")


def usage_errors_are_explained(cluster):
    """The exit status is 2, and the message names the value and what is allowed."""
    binary = cluster.binary
    for command, message in (
        ([binary, "server", "--n", "10"], "n must be a number from 1 to 9, not '10'"),
        ([binary, "server", "--chache-bytes", "1gb"], "cache-bytes"),
        ([binary, "server", "-c", os.path.join(cluster.root, "no.conf")], "no.conf"),
        ([binary, "demo", "--nodes", "0"], "--nodes must be a number from 1 to 64"),
        ([binary, "demo", "--port"], "needs a value"),
        ([binary, "sever"], "did you mean server?"),
        ([binary, "server", "--r", "1", "--w", "1"], "linearizable needs r + w above n"),
        ([binary, "server", "--client-listen", "0.0.0.0:1"], "wildcard"),
    ):
        status, output = exit_of(command, REFUSES_S)
        check_equal(status, 2, f"exit status of {command[1:]}; output: {output}")
        check(message in output, f"{command[1:]}: expected {message!r} in: {output}")


def a_bad_configuration_line_is_reported(cluster):
    path = os.path.join(cluster.root, "bad.conf")
    with open(path, "w", encoding="utf-8") as file:
        file.write("# a comment\nnode-name = x\nsync = sometimes\n")
    status, output = exit_of([cluster.binary, "server", "-c", path], REFUSES_S)
    check_equal(status, 2, f"exit status; output: {output}")
    check("bad.conf:3" in output or ("bad.conf" in output and "line 3" in output), f"file and line: {output}")
    check("sometimes" in output and "always" in output, f"value and what is allowed: {output}")


def refuses(cluster, changes, words):
    """Check that the stopped node n3 fails to start with these changes and prints the expected
    message."""
    node = cluster[2]
    options = [text for key, value in changes.items() for text in (f"--{key}", value)]
    status, output = exit_of([cluster.binary, "server", "-c", node.configuration, *options], REFUSES_S)
    check_equal(status, 1, f"exit status with {changes}; output:\n{output}")
    check(re.search(words, output), f"{changes}: expected {words!r} in:\n{output}")


def options_that_contradict_the_data_are_refused(cluster):
    """Another node's directory, different members or a different N would silently lose data."""
    node = cluster[2]
    node.terminate()
    members = re.search(r"^initial-members = (.*)$", read_text(node.configuration), re.MULTILINE)[1]
    copy = os.path.join(cluster.root, "n1-copy")
    cluster[0].terminate()
    shutil.copytree(cluster[0].directory, copy)
    refuses(cluster, {"data-dir": copy}, r"belongs to node 'n1', but this node is 'n3'")
    changed = members.replace(str(cluster[1].peer_port), str(cluster[1].peer_port + 5))
    check(changed != members, "an address was changed")
    for value in (
        members + f", n4@127.0.0.1:{cluster.base + 1008}",
        members.replace("n2@", "m2@"),
        members.replace(", ", " weight=2, ", 1),
    ):
        refuses(cluster, {"initial-members": value}, r"created with other members")
    refuses(cluster, {"n": "2", "r": "2", "w": "2"}, r"other members, racks, weights, partitions, n")
    for partitions in ("64", "2048"):
        refuses(cluster, {"partitions": partitions}, f"partitions is {partitions}, but .* created with 1024")
    refuses(cluster, {"cluster-name": "elsewhere"}, r"cluster-name")
    cluster[0].start()
    node.start()
    cluster.wait_all_live()
    check_keys(cluster)


def a_lost_directory_is_rebuilt_and_the_old_one_is_not_trusted(cluster):
    """A known node with an empty disk regains its identity. Its old disk is then out of date."""
    node = cluster[2]
    node.terminate()
    empty = os.path.join(cluster.root, "empty")
    log = os.path.join(cluster.root, "empty.log")
    process = spawn([cluster.binary, "server", "-c", node.configuration, "--data-dir", empty], log)
    try:
        wait_until(
            lambda: "rebuild complete: all partitions have caught up" in read_text(log),
            lambda: f"n3 is filled again:\n{tail(log)}",
        )
        cluster.wait_all_live()
        check_keys(cluster)
    finally:
        stop(process)
    node.start()
    wait_until(
        lambda: "is an older copy" in read_text(node.log)
        and "rebuild complete: all partitions have caught up" in read_text(node.log),
        lambda: f"n3 with its old directory catches up:\n{tail(node.log)}",
    )
    cluster.wait_all_live()
    check_keys(cluster)


def a_node_exits_when_its_store_is_deleted(cluster):
    """Writes acknowledged after the deletion would be lost when the process exits."""
    node = cluster[2]
    shutil.rmtree(os.path.join(node.directory, "store"))
    os.remove(os.path.join(node.directory, "commit-marker"))
    wait_until(lambda: not node.is_running(), "n3 ends")
    check("was deleted or moved away while this node ran" in tail(node.log, 1), f"last log lines:\n{tail(node.log)}")
    ended = len(read_text(node.log))
    node.start()
    wait_until(
        lambda: "rebuild complete: all partitions have caught up" in read_text(node.log)[ended:],
        lambda: f"n3 is filled again:\n{tail(node.log)}",
    )
    cluster.wait_all_live()
    check_keys(cluster)


def an_unusable_directory_is_refused(cluster):
    path = os.path.join(cluster.root, "a-file")
    with open(path, "w", encoding="utf-8"):
        pass
    status, output = exit_of(
        [cluster.binary, "server", "--client-listen", f"127.0.0.1:{cluster.base + 9}", "--data-dir", path], REFUSES_S
    )
    check_equal(status, 1, f"exit status; output: {output}")
    check(path in output and "Not a directory" in output, f"words: {output}")


def closed_standard_descriptors_are_not_reused(cluster):
    """Otherwise output would go into a store file or an event loop pipe."""
    directory = os.path.join(cluster.root, "bare")
    port = cluster.base + 9
    process = spawn(
        [
            "sh",
            "-c",
            'exec "$0" "$@" <&- >&- 2>&-',
            cluster.binary,
            "server",
            "--client-listen",
            f"127.0.0.1:{port}",
            "--data-dir",
            directory,
        ],
        os.path.join(cluster.root, "bare.log"),
    )

    def writes():
        check(process.poll() is None, "the node runs")
        try:
            with Connection(port) as connection:
                return connection.call("SET", "key", "value") == "OK"
        except OSError:
            return False

    wait_until(writes, "the node takes a write")
    files = [os.readlink(f"/proc/{process.pid}/fd/{number}") for number in range(3)]
    check_equal(stop(process), 0, f"exit status, with {files} as standard files")
    check_equal(files, ["/dev/null"] * 3, "standard files")
    remove_data(directory)


def a_rolling_restart_fails_no_client_of_the_others(binary):
    """With four nodes and N = 3, requests are in flight to nodes that are stopping or have just
    started."""
    with Cluster(binary, 4, {"partitions": 64}) as cluster:
        cluster.wait_all_live()
        write_keys(cluster)
        load = Load(cluster, rest_s=0.02)
        for node in cluster:
            others = load.of_others(node)
            before = [client.errors() for client in others]
            done = sum(client.writes for client in others) + 200
            node.terminate()
            shutil.copytree(node.directory, backup_of(node), ignore=shutil.ignore_patterns("ballast"))
            wait_until(
                lambda others=others, done=done: sum(client.writes for client in others) >= done,
                "the others' clients continue",
            )
            node.start()
            node.wait_serving()
            cluster.wait_all_live()
            check_equal([client.errors() for client in others], before, f"errors of others while {node.name} restarts")
        load.stop()
        answers, _ = audit(cluster, load)
        count("restart_answers", answers)
        copies_taken_under_load_are_a_valid_backup(cluster)


def backup_of(node):
    return f"{node.directory}.backup"


def copies_taken_under_load_are_a_valid_backup(cluster):
    """The copies are from different moments, so the nodes detect data loss, which the operator
    accepts.

    All data written before the first copy is restored. The nodes also report that they may have
    lost membership decisions, and accept changes again once the operator confirms."""
    with cluster[0].connect() as connection:
        check_equal(connection.call("FLUSHALL"), "OK", "FLUSHALL")
    cluster.stop()
    for node in cluster:
        remove_data(node.directory)
        os.rename(backup_of(node), node.directory)
        status, text = exit_of([cluster.binary, "recover", "--data-dir", node.directory, "--i-accept-data-loss"])
        check_equal(status, 0, text)
    cluster.start()
    for node in cluster:
        wait_until(lambda node=node: has_keys(node), f"all keys of the backup through {node.name}")
    cluster.wait_all_live()
    member = ["-p", str(cluster[0].port)]
    check(
        "\nchanges_blocked:" in run([cluster.binary, "status", "--wait", *member]),
        "a restored cluster reports that it cannot agree",
    )
    check(
        '"kind":"changes_blocked"' in run([cluster.binary, "status", "--json", "--wait", *member]), "so does its JSON"
    )
    check("without removing any" in run([cluster.binary, "recover", *member]), "recover reports that none is lost")
    run([cluster.binary, "recover", *member, "--i-accept-data-loss"])
    run([cluster.binary, "rebalance", *member, "n1=2"])
    check("\nchanges_blocked:" not in run([cluster.binary, "status", "--wait", *member]), "it can again")
    check(has_keys(cluster[0]), "all keys are there after it")


def pending(pid):
    """Return the bit mask of the process's pending signals."""
    return int(re.search(r"^ShdPnd:\s*(\w+)", read_text(f"/proc/{pid}/status"), re.M)[1], 16)


def a_signal_to_the_demo_stops_all_nodes(cluster):
    cluster.stop()
    cluster.start()  # Make all nodes children of the demo again.
    pids = [node.pid for node in cluster]
    os.kill(pids[0], signal.SIGSTOP)  # Keep the demo running until the second signal.
    stops = read_text(cluster[1].log).count("SIGTERM: stopping")
    cluster.process.send_signal(signal.SIGINT)
    wait_until(lambda: read_text(cluster[1].log).count("SIGTERM: stopping") > stops, "the demo stops its nodes")
    cluster.process.send_signal(signal.SIGTERM)  # timeout(1) does this; it is not a second Ctrl-C.
    wait_until(lambda: pending(cluster.process.pid) == 0, "the demo has taken it")
    os.kill(pids[0], signal.SIGCONT)
    cluster.process.wait(30)
    check("killed" not in read_text(cluster.output), "the nodes have shut down gracefully")
    check(not any(os.path.exists(f"/proc/{pid}") for pid in pids), "all of the demo's nodes have exited")


def a_broken_demo_explains_how_to_start_from_scratch(cluster):
    """The partition count contradicts the stored data here. A `leave` has the same effect."""
    directory, log = (os.path.join(cluster.root, name) for name in ("small", "small.log"))
    command = [cluster.binary, "demo", "--nodes", "1", "--dir", directory, "--port", str(cluster.base)]
    cluster.stop()
    first = spawn(command, log)
    wait_until(lambda: "Ctrl-C stops all nodes" in read_text(log), "a small demo serves")
    stop(first)
    status, output = exit_of([*command, "--partitions", "8"], REFUSES_S)
    check_equal(status, 1, f"exit status; output: {output}")
    for part in (
        "n1 exited during startup",
        "was created with 1024",
        f"to start without the data of earlier demos, delete {directory} ",
    ):
        check(part in output, f"the output contains '{part}':\n{output}")


def body():
    given = arguments()
    run_cases([a_rolling_restart_fails_no_client_of_the_others], given.ringfort)
    with Cluster(given.ringfort, long_timeout=True) as cluster:
        run_steps(
            [
                a_graceful_restart_keeps_data_and_actor,
                a_lone_node_reports_that_it_is_waiting,
                one_node_restarts_while_the_others_serve,
                requests_abandoned_on_a_paused_node_are_not_executed,
                a_second_process_with_the_same_directory_is_refused,
                a_taken_port_stops_the_demo,
                a_demo_keeps_its_number_of_nodes,
                a_second_demo_leaves_the_files_of_a_running_one_alone,
                usage_errors_are_explained,
                a_bad_configuration_line_is_reported,
                options_that_contradict_the_data_are_refused,
                a_lost_directory_is_rebuilt_and_the_old_one_is_not_trusted,
                a_node_exits_when_its_store_is_deleted,
                an_unusable_directory_is_refused,
                closed_standard_descriptors_are_not_reused,
                a_file_system_that_reports_no_size_is_not_full,
                a_signal_to_the_demo_stops_all_nodes,
                a_broken_demo_explains_how_to_start_from_scratch,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
