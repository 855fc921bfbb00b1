"""Lua scripts and functions on three nodes: atomicity, replication of code, limits and ACLs."""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_cases

ROUNDS = 50
# The script computes the name of its second key.
TICKET = "local n = redis.call('incr', KEYS[1]) redis.call('set', 'ticket:' .. n, ARGV[1], 'nx') return n"
LIBRARY = """#!lua name=bank
redis.register_function('transfer', function(keys, args)
    return {redis.call('decrby', keys[1], args[1]), redis.call('incrby', keys[2], args[1])}
end)"""
ENDLESS = "redis.call('set', 'never', 1) while true do pcall(string.find, ('a'):rep(99), ('a*'):rep(50) .. 'b') end"


def contending_scripts_are_atomic(cluster):
    nodes = [node.connect(60) for node in cluster]
    sha = nodes[0].call("SCRIPT", "LOAD", TICKET)
    for number, node in enumerate(nodes):
        node.send(encode("EVALSHA", sha, 1, "tickets", number) * ROUNDS)
    owners = {node.read(): b"%d" % number for number, node in enumerate(nodes) for _ in range(ROUNDS)}
    check_equal(sorted(owners, key=str), sorted(range(1, 3 * ROUNDS + 1), key=str), "the tickets")
    check_equal(nodes[1].call("MGET", *[f"ticket:{n}" for n in owners]), list(owners.values()), "their owners")


def a_script_runs_inside_multi(cluster):
    replies = (
        cluster[1]
        .connect(60)
        .pipeline(
            [("MULTI",), ("SET", "a", "1"), ("EVAL", "return redis.call('incr', 'a')", 0), ("GET", "a"), ("EXEC",)]
        )
    )
    check_equal(replies[-1][1:], [2, b"2"], "EXEC")


def a_killed_script_fails_no_other_command_of_its_pipeline(cluster):
    busy, other = cluster[0].connect(60), cluster[0].connect(60)
    commands = [
        ("INCR", "mixed"),
        ("EVAL", ENDLESS, 0),
        ("GET", "mixed"),
        ("MULTI",),
        ("INCR", "mixed"),
        ("EXEC",),
        ("SELECT", 1),
        ("MULTI",),
        ("INCRBY", "mixed", 5),
        ("EXEC",),
        ("SELECT", 0),
        ("GET", "mixed"),
    ]
    busy.send(b"".join(encode(*command) for command in commands))
    wait_until(lambda: other.call("SCRIPT", "KILL") == "OK", "the script is killed")
    replies = [busy.read() for _ in commands]
    check("killed by user" in replies.pop(1), "the error of the killed script")
    check_equal(replies, [1, b"1", "OK", "QUEUED", [2], "OK", "OK", "QUEUED", [5], "OK", b"2"], "the other replies")


def an_endless_script_blocks_nobody_and_writes_nothing(cluster):
    busy, other = cluster[0].connect(60), cluster[0].connect(60)
    busy.send(encode("EVAL", ENDLESS, 0))
    wait_until(
        lambda: other.call("SET", "beside", "1") == "OK" and other.call("SCRIPT", "KILL") == "OK",
        "the script is killed",
    )
    check("killed by user" in busy.read(), "the error of the killed script")
    other.call("CONFIG", "SET", "script-max-time-ms", 50)
    check("script-max-time-ms" in busy.call("EVAL", ENDLESS, 0), "the error names the limit")
    other.call("CONFIG", "SET", "script-max-time-ms", 5000)
    replies = busy.pipeline([("MULTI",), ("SET", "never", 1), ("EVAL", "pcall(string.rep, 'x', 2^40)", 0), ("EXEC",)])
    check("script-max-memory-bytes" in replies[-1], f"the reply of EXEC names the limit: {replies[-1]}")
    check_equal(other.call("EXISTS", "never"), 0, "keys of aborted scripts")


def acls_apply_inside_scripts(cluster):
    for node in cluster:
        node.connect(60).call("ACL", "SETUSER", "app", "on", ">secret", "+@all", "-del", "~app:*")
    for node in cluster:
        client = node.connect(60)
        client.call("AUTH", "app", "secret")
        check_equal(client.call("EVAL", "return redis.call('set', KEYS[1], 1)", 1, "app:1"), "OK", "an allowed key")
        check(
            "No permissions to access a key" in client.call("EVAL", "redis.call('get', 'a')", 1, "app:1"),
            "an undeclared key",
        )
        check(
            "no permissions to run" in client.call("EVAL", "redis.call('del', KEYS[1])", 1, "app:1"), "a denied command"
        )
    cluster[0].connect(60).call("ACL", "SETUSER", "", "on", ">secret", "+eval")
    nameless = cluster[0].connect(60)
    nameless.call("AUTH", "", "secret")
    check(
        "no permissions to run" in nameless.call("EVAL", "return redis.call('get', 'app:1')", 0),
        "a user with an empty name",
    )
    cluster[0].connect(60).call("ACL", "SETUSER", "", "+get", "~absent")
    check_equal(nameless.call("EVAL", "return redis.call('get', 'absent')", 0), None, "a permitted call of that user")


def code_works_on_all_nodes_after_a_restart(cluster):
    first = cluster[0].connect(60)
    sha = first.call("SCRIPT", "LOAD", "return 7")
    check_equal(first.call("FUNCTION", "LOAD", LIBRARY), b"bank", "FUNCTION LOAD")
    check_equal([first.call("FLUSHALL"), first.call("DBSIZE")], ["OK", 0], "the keyspace")
    for node in cluster:
        node.kill()
    for node in cluster:
        node.start()
    for node in cluster:
        node.wait_serving()
    cluster.wait_all_live()
    nodes = [node.connect(60) for node in cluster]
    check_equal([node.call("EVALSHA", sha, 0) for node in nodes], [7] * 3, "EVALSHA")
    check_equal(
        [node.call("FCALL", "transfer", 2, "from", "to", 5) for node in nodes], [[-5, 5], [-10, 10], [-15, 15]], "FCALL"
    )
    check_equal([nodes[1].call("SCRIPT", "FLUSH"), nodes[1].call("FUNCTION", "DELETE", "bank")], ["OK"] * 2, "removal")
    check(nodes[2].call("EVALSHA", sha, 0).startswith("NOSCRIPT"), "EVALSHA after SCRIPT FLUSH")
    check_equal(nodes[2].call("FCALL", "transfer", 0), "ERR Function not found", "FCALL after FUNCTION DELETE")


def body():
    with Cluster(arguments().ringfort, options={"txn-max-time-ms": 60000}, long_timeout=True) as cluster:
        cluster.wait_all_live()
        run_cases(
            [
                contending_scripts_are_atomic,
                a_script_runs_inside_multi,
                a_killed_script_fails_no_other_command_of_its_pipeline,
                an_endless_script_blocks_nobody_and_writes_nothing,
                acls_apply_inside_scripts,
                code_works_on_all_nodes_after_a_restart,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
