"""Tests how an application's requests are counted, and which checks its commands can spoil. No cluster is started."""

import types
from unittest import mock

from chaos.audit import Audit
from chaos.client import ERRORS, OWN_DATABASE
from chaos.finding import DATA, REPLICAS, SERVICE
from chaos.interference import set_aside
from chaos.support.checks import Failed, check, check_equal
from chaos.support.resp import encode
from chaos.traffic import KINDS_MAX, Recorder, Traffic, Watch
from tests.support.cases import main, run_cases


def traffic_of(recorder):
    traffic = Traffic()
    traffic.add(recorder.drain())
    return traffic


def counted(*exchanges, size=1000):
    """Pass pairs of (requests, replies) through a connection, `size` bytes at a time. Return the Traffic."""
    watch = Watch(Recorder())
    for pair in exchanges:
        for data, is_from_application in zip(pair, (True, False)):
            for at in range(0, len(data), size):
                watch.on_bytes(data[at : at + size], is_from_application)
    watch.on_closed()
    return traffic_of(watch.recorder)


def check_counts(exchanges, ok, errors):
    for size in 1, 2, 7, 1000:
        total = counted(*exchanges, size=size).between()
        check_equal((total["ok"], total["errors"]), (ok, errors), f"the counts of {exchanges} in parts of {size}")


def replies_of_all_types_are_matched_with_their_requests():
    replies = [b"$5\r\n\r\n-E\n\r\n", b"$-1\r\n", b"*-1\r\n", b"*0\r\n", b"$0\r\n\r\n", b"*2\r\n*1\r\n:1\r\n-ERR x\r\n"]
    replies += [b"%1\r\n+a\r\n~1\r\n_\r\n", b"|1\r\n+a\r\n,1.5\r\n#t\r\n", b"=5\r\ntxt:x\r\n"]
    check_counts([(encode("GET", "*1\r\n") * len(replies), b"".join(replies))], len(replies), {})
    check_counts(
        [(b"PING\r\n\r\nGET a\nGET b\n", b"-BUSY now\r\n!5\r\nOOM x\r\n")], 0, {"BUSY": 1, "OOM": 1, "no reply": 1}
    )


def messages_and_pushes_are_no_replies():
    def confirmation(*words):
        return encode(*words, 0)[: -len(b"$1\r\n0\r\n")]

    subscribed = confirmation("subscribe", "a") + b":1\r\n" + confirmation("subscribe", "b") + b":2\r\n"
    ended = confirmation("unsubscribe", "a") + b":1\r\n" + confirmation("unsubscribe", "b") + b":0\r\n"
    message = encode("message", "a", "x")
    exchanges = [(encode("SUBSCRIBE", "a", "b") + encode("X"), subscribed + message + b"-ERR x\r\n")]
    exchanges += [(encode("UNSUBSCRIBE") + encode("LRANGE", "l", 0, -1), ended + message)]
    check_counts(exchanges, 3, {"ERR": 1})
    check_counts([(encode("GET", "a"), b">2\r\n$10\r\ninvalidate\r\n_\r\n-ERR x\r\n")], 0, {"ERR": 1})
    check_counts([(encode("CLIENT", "REPLY", "SKIP") + encode("SET", "a", 1) + encode("PING"), b"+PONG\r\n")], 1, {})


def blocking_commands_have_no_latency():
    for command, has_latency in (
        (("BLPOP", "a", 0), False),
        (("XREAD", "BLOCK", 0), False),
        (("XREAD", "COUNT", 1), True),
    ):
        total = counted((encode(*command), b"*-1\r\n")).between()
        check_equal(total["p50_ms"] is not None, has_latency, f"whether {command} has a latency")


def only_a_connection_that_ended_badly_is_followed_by_a_reconnection():
    for request, reason, expected in (b"", None, 0), (b"QUIT\n", "closed", 0), (b"", "reset", 1), (b"GET a\n", None, 1):
        recorder = Recorder()
        watch = Watch(recorder)
        watch.on_bytes(request, True)
        watch.on_bytes(b"+OK\r\n" * request.startswith(b"QUIT"), False)
        watch.on_closed(reason)
        Watch(recorder).on_failed("refused")
        for _ in range(2):
            Watch(recorder).on_connected()
        check_equal(traffic_of(recorder).between()["reconnections"], expected, f"after {request} and {reason}")


def the_kinds_of_errors_are_limited():
    for count, others in (KINDS_MAX, None), (KINDS_MAX + 2, 2):
        total = counted(*((b"X\n", b"-E%d\r\n" % number) for number in range(count))).between()
        check_equal(total["errors"].get("other"), others, f"the other errors among {count} kinds")


def other_protocols_end_the_counting():
    check_counts([(b"PING\n", b"+PONG\r\n"), (b"*x\r\nPING\n", b"+PONG\r\n")], 1, {})


def run_after(command, audit, failure=None, reply=b""):
    nodes = [types.SimpleNamespace(database=OWN_DATABASE, was_revived=False)]
    run = mock.Mock(audit=audit, failure=failure, traffic=counted((encode(*command), reply)))
    run.configure_mock(**{"chaos.nodes": nodes, "chaos.copies": None, "counters.has_counted.return_value": False})
    run.configure_mock(**{"chaos.phases": [], "chaos.began": 10, "chaos.cluster.is_users": False})
    run.load.services = []
    return run


def no_command_excuses_a_crash():
    for crash, failure in (None, None), (Failed("n1 exited"), "timed out"):
        run = run_after(("CLIENT", "PAUSE", 100_000), Audit(None, None, None, False), "timed out")
        run.chaos.cluster.check_logs.side_effect = crash
        set_aside(run, has_client_failed=False)
        check_equal(run.failure, failure, "the failure of the run")


def spoiled_after(command, failing, reply=b""):
    """Return the subjects of the checks that do not count, if that of `failing` fails after `command`."""
    audit = Audit(None, None, None, False)
    for subject in DATA, SERVICE, REPLICAS:
        audit.finding("passes", subject).looked = 1
    audit.finding("fails", failing).object("a violation")
    set_aside(run_after(command, audit, reply=reply), has_client_failed=False)
    spoiled = {finding.subject for finding in audit.findings if finding.spoiled_by}
    check_equal(audit.is_passed(), bool(spoiled), "whether the violation is disregarded")
    return spoiled


def a_command_excuses_only_what_it_can_explain():
    for command, subjects in (
        (("FLUSHDB",), ()),
        (("SELECT", 15), ()),
        (("GET", "flushall"), ()),
        (("EVAL", "return select(2, 1)", 0), ()),
        (("flushall", "ASYNC"), (DATA,)),
        (("RF.WITH", "W", 3, "FLUSHALL"), (DATA,)),
        (("SELECT", OWN_DATABASE), (DATA,)),
        (("SWAPDB", 0, OWN_DATABASE), (DATA,)),
        (("SCRIPT", "LOAD", "redis.call('SELECT', ARGV[1])"), (DATA,)),
        (("CLIENT", "KILL", "TYPE", "normal"), (SERVICE,)),
        (("CONFIG", "SET", "maxmemory", 1), (DATA, SERVICE)),
    ):
        for failing in DATA, SERVICE, REPLICAS:
            check_equal(spoiled_after(command, failing), {failing} & set(subjects), f"{failing} after {command}")


def an_overload_excuses_only_failed_requests():
    for reply, subjects in (b"-BUSY x", {SERVICE}), (b"-OOM x", {SERVICE}), (b"-BUSYGROUP x", set()):
        for failing in DATA, SERVICE, REPLICAS:
            spoiled = spoiled_after(("GET", "a"), failing, reply + b"\r\n")
            check_equal(spoiled, {failing} & subjects, f"{failing} after {reply}")
    for invoked, subjects in (9, set()), (10, {SERVICE}):  # The first request belongs to an earlier run.
        with mock.patch.dict(ERRORS, {invoked: "GET a: BUSY this node is overloaded"}):
            check_equal(spoiled_after(("GET", "a"), SERVICE, b"+OK\r\n"), subjects, "after -BUSY for the tool")


def a_full_cluster_is_excused_only_beside_an_application():
    for failure, counter in ("unexpected error reply: OOM x", None), ("a key has vanished", "keys_evicted"):
        for has_application in True, False:
            run = run_after(("SET", "a", 1), Audit(None, None, None, False), failure)
            run.traffic = run.traffic if has_application else None
            run.counters.has_counted = {counter}.__contains__
            set_aside(run, has_client_failed=True)
            check_equal(run.failure, None if has_application else failure, "the failure of the run")


def a_wrong_password_is_no_connection():
    check(not counted((b"GET a\n", b"-NOAUTH x\r\n")).has_connected(), "a request without the password")
    check(counted((b"GET a\n", b"-TRYAGAIN x\r\n")).has_connected(), "a request during a fault")


def body():
    run_cases(
        [
            replies_of_all_types_are_matched_with_their_requests,
            messages_and_pushes_are_no_replies,
            blocking_commands_have_no_latency,
            only_a_connection_that_ended_badly_is_followed_by_a_reconnection,
            the_kinds_of_errors_are_limited,
            other_protocols_end_the_counting,
            a_wrong_password_is_no_connection,
            a_command_excuses_only_what_it_can_explain,
            no_command_excuses_a_crash,
            an_overload_excuses_only_failed_requests,
            a_full_cluster_is_excused_only_beside_an_application,
        ]
    )


if __name__ == "__main__":
    main(body)
