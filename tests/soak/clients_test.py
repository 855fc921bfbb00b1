"""A client of the soak test repeats a request only if its own node has had a fault."""

import math
import types

from chaos.support.checks import Failed, check_equal
from chaos.support.resp import Error
from tests.soak.clients import Client
from tests.support.cases import main, run_cases


def outcome_after(failure, stopped_s, serving_s):
    """Return the result of a call whose first attempt ends with `failure`, on a connection from the time 0."""
    node = types.SimpleNamespace(name="n1", stopped_s=stopped_s, serving_s=serving_s)
    client = Client(0, 1, 1, [node], None, [], seed=1)
    client.connected_s[0], replies = 0, [failure, "OK"]

    def attempt(*_):
        if isinstance(replies[0], OSError):
            raise replies.pop(0)
        return replies.pop(0)

    client.attempt = attempt
    try:
        return client.call(0, "SET", "k", "v")
    except Failed:
        return "failed"


def an_error_of_a_healthy_node_fails_the_run():
    for failure in (Error("TRYAGAIN no quorum"), Error("UNCERTAIN timeout"), ConnectionResetError()):
        check_equal(outcome_after(failure, stopped_s=-math.inf, serving_s=0), "failed", repr(failure))
        check_equal(outcome_after(failure, stopped_s=1, serving_s=math.inf), "OK", f"{failure!r} during a restart")


def a_past_restart_explains_only_a_broken_connection():
    check_equal(outcome_after(ConnectionResetError(), stopped_s=1, serving_s=2), "OK", "an old connection")
    check_equal(outcome_after(Error("TRYAGAIN no quorum"), stopped_s=1, serving_s=2), "failed", "an error")


def body():
    run_cases([an_error_of_a_healthy_node_fails_the_run, a_past_restart_explains_only_a_broken_connection])


if __name__ == "__main__":
    main(body)
