"""Checks that the subcommands retry RF.CHANGES and RF.SNAPSHOT, and that they give up with an error in the end."""

import contextlib
import os
import signal
import subprocess
from collections.abc import Iterator

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, read_text, spawn
from chaos.support.waiting import wait_until
from tests.e2e.data.backup import proxy
from tests.e2e.data.follow import RULES, Follower, write
from tests.support.cases import arguments, main, run_steps

FOR_GOOD = 100000


def commands(source, target):
    """Return the command line of each tool, by its name."""
    binary, port = source.binary, str(source[0].port)
    return {
        "changes": [binary, "changes", "-p", port, "--once", "copy"],
        "backup": [binary, "backup", "-p", port, os.path.join(source.root, "backup")],
        "export": [binary, "export", "-p", port, os.path.join(source.root, "dump.rdb")],
        "follow": [
            binary,
            "import",
            "--follow",
            "-p",
            str(target[0].port),
            "--name",
            "follow",
            f"redis://127.0.0.1:{port}",
        ],
    }


@contextlib.contextmanager
def running(root, lines, retry_s) -> Iterator[dict]:
    """Start the tools of `lines`, and yield the process and the path of the log for each name."""
    tools = {}
    try:
        for name, command in lines.items():
            log = os.path.join(root, f"{name}-{retry_s}.log")
            tools[name] = spawn(command, log, env=os.environ | {"RINGFORT_RETRY_S": str(retry_s)}), log
        yield tools
    finally:
        for process, _ in tools.values():
            process.kill()
            process.wait()


def wait_for(log, text):
    wait_until(lambda: text in read_text(log), lambda: f"'{text}' is in: {read_text(log)}", 120)


def check_status(process: subprocess.Popen, log, expected):
    check_equal(process.wait(180), expected, f"the status after: {read_text(log)}")


def an_acknowledgement_that_always_fails_ends_the_consumer(source, target):
    def cut():
        raise OSError

    write(target[0], ("SET", "key", "value"))
    port = proxy(target[0].port, dict.fromkeys(range(FOR_GOOD), cut), b"ACK")
    with running(source.root, {"unacknowledged": [source.binary, "changes", "-p", str(port)]}, 2) as tools:
        process, log = tools["unacknowledged"]
        check_status(process, log, 1)
        check("after trying for 2 s" in read_text(log), read_text(log))
    write(target[0], ("FLUSHALL",))


def a_follower_that_gets_no_snapshot_gives_up(source, target):
    rules = RULES.replace("+rf.snapshot", "").split()
    write(source[0], ("ACL", "SETUSER", "follower", "on", ">secret", *rules), ("SETRANGE", "large", 3 << 20, "x"))
    with running(source.root, {"large": Follower(source, target[0].port).command}, 2) as tools:
        process, log = tools["large"]
        check_status(process, log, 1)
        check("has not supplied its large keys" in read_text(log), read_text(log))
    write(source[0], ("DEL", "large"))
    write(target[0], ("FLUSHALL",))


def the_tools_give_up_without_a_quorum(source, target):
    write(source[0], ("SET", "key", "value"), ("RF.CHANGES", "CREATE", "copy"))
    source[1].kill()
    source[2].kill()
    with running(source.root, commands(source, target), 2) as tools:
        for name, (process, log) in tools.items():
            check_status(process, log, 1)
            reason = "after trying for 2 s" if name in ("changes", "follow") else "too few available replicas"
            check(reason in read_text(log), f"{name}: {read_text(log)}")


def the_tools_succeed_when_the_quorum_returns(source, target):
    with running(source.root, commands(source, target), FOR_GOOD) as tools:
        for _, log in tools.values():
            wait_for(log, "waiting for")
        source[1].start()
        source[2].start()
        wait_for(tools["follow"][1], "has caught up")
        tools["follow"][0].send_signal(signal.SIGINT)
        for process, log in tools.values():
            check_status(process, log, 0)
        check('"key":"key"' in read_text(tools["changes"][1]), "the consumer has printed the key")


def a_running_consumer_gives_up(source, _):
    """Only the second one still has a node to ask."""
    for name, victims in (("alone", source.nodes), ("minority", source.nodes[1:])):
        source.wait_all_live()
        write(source[0], ("SET", name, 1))  # The limit must not end while the nodes are starting.
        with running(source.root, {name: [source.binary, "changes", "-p", str(source[0].port), "copy"]}, 10) as tools:
            process, log = tools[name]
            wait_for(log, f'"key":"{name}"')
            for node in victims:
                node.kill()
            check_status(process, log, 1)
            check("after trying for 10 s" in read_text(log), read_text(log))
        for node in victims:
            node.start()


def a_malformed_limit_is_refused(source, _):
    status, output = exit_of(["env", "RINGFORT_RETRY_S=soon", source.binary, "changes", "-p", str(source[0].port)])
    check(status == 2 and "RINGFORT_RETRY_S" in output, f"status {status}: {output}")


def body():
    binary = arguments().ringfort
    with Cluster(binary, 3, {"partitions": 4}) as source, Cluster(binary, 1, {"partitions": 1}) as target:
        run_steps(
            [
                an_acknowledgement_that_always_fails_ends_the_consumer,
                a_follower_that_gets_no_snapshot_gives_up,
                the_tools_give_up_without_a_quorum,
                the_tools_succeed_when_the_quorum_returns,
                a_running_consumer_gives_up,
                a_malformed_limit_is_refused,
            ],
            source,
            target,
        )


if __name__ == "__main__":
    main(body)
