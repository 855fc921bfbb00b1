"""Tests guarantee 16 under kill -9: writes that only one node stores do not undo later writes."""

import time

from chaos.support.checks import check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

HORIZON_S = 2  # A transaction ranks at most this far behind the clock.
LATER = {  # key: (the later write, the value that must remain)
    "deleted": (("DEL", "deleted"), None),
    "created": (("DEL", "created"), None),
    "counted": (("INCRBY", "counted", 6), b"7"),
    "replaced": (("MSET", "replaced", 7, "other", 7), b"7"),
    "existing": (("SET", "existing", 7, "XX"), b"7"),
}


def succeed(connection, *command):
    """Repeat a command until it is not refused, and return its reply."""

    def attempt():
        reply = connection.call(*command)
        return not (isinstance(reply, Error) and reply.word() in ("TRYAGAIN", "LOADING")) and [reply]

    return wait_until(attempt, f"a reply to {command}")[0]


def later_writes_stay_when_the_node_returns(cluster):
    first, others = cluster[0], cluster.nodes[1:]
    with first.connect() as connection:
        for key in set(LATER) - {"created"}:
            check_equal(succeed(connection, "RF.WITH", "W", 3, "SET", key, 1), "OK", key)
        for node in others:
            node.kill()
        # The nodes are then in the same state as after an -UNCERTAIN write that reached no other node.
        for key in [*LATER, "untouched"]:
            check_equal(succeed(connection, "RF.WITH", "W", 1, "CONSISTENCY", "quorum", "SET", key, 100), "OK", key)
    first.kill()
    settled = time.monotonic() + HORIZON_S + 1
    for node in others:
        node.start()
    for node in others:
        node.wait_serving()
    time.sleep(max(0, settled - time.monotonic()))
    with others[0].connect() as connection:
        for key, (command, value) in LATER.items():
            succeed(connection, *command)
            check_equal(succeed(connection, "GET", key), value, f"{key} after {command}")
    first.start()
    first.wait_serving()
    cluster.wait_all_live()
    with others[1].connect() as connection:
        check_equal(succeed(connection, "RF.WITH", "R", 3, "GET", "untouched"), b"100", "the stranded write")
        for key, (command, value) in LATER.items():
            check_equal(succeed(connection, "RF.WITH", "R", 3, "GET", key), value, f"{key} after the return")


def body():
    with Cluster(arguments().ringfort) as cluster:
        cluster.wait_all_live()
        run_steps([later_writes_stay_when_the_node_returns], cluster)


if __name__ == "__main__":
    main(body)
