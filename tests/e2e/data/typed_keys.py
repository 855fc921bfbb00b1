"""Collections under the commands that Redis does not have or cannot compare: causal commands,
one-round reads, `quorum` databases, and the reports of OBJECT, MEMORY USAGE and DEBUG."""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from tests.support.cases import arguments, main, run_cases

WRONG_TYPE = "WRONGTYPE Operation against a key holding the wrong kind of value"
ONE_ROUND = ("RF.WITH", "CONSISTENCY", "quorum", "R", 3)


def string_commands_refuse_a_collection_on_every_node(cluster):
    with cluster[0].connect() as client:
        check_equal(client.call("HSET", "h", "f", "v"), 1, "HSET")
        check_equal(client.call("RF.WITH", "R", 3, "W", 3, "TYPE", "h"), "hash", "TYPE, which repairs all replicas")
    for node in cluster:
        with node.connect() as client:
            for words in (("RF.GET", "h"), ("RF.SET", "h", "v"), ("RF.DEL", "h"), (*ONE_ROUND, "GET", "h")):
                check_equal(client.call(*words), WRONG_TYPE, words)
            check_equal(client.pipeline([("GET", "h")] * 20), [WRONG_TYPE] * 20, "coalesced GETs")
            check_equal(client.call(*ONE_ROUND, "MGET", "h", "missing"), [None, None], "one-round MGET")
            check_equal(
                client.call(*ONE_ROUND, "LCS", "h", "missing"),
                "ERR The specified keys must contain string values",
                "one-round LCS",
            )
            check_equal(client.call("HGET", "h", "f"), b"v", "the hash is unchanged")


def a_large_collection_is_described_in_every_context(cluster):
    questions = [("OBJECT", "ENCODING", "z"), ("MEMORY", "USAGE", "z"), ("OBJECT", "REFCOUNT", "z"), ("DUMP", "z")]
    script = "return redis.call(unpack(ARGV))"
    with cluster[0].connect() as client:
        client.call("ZADD", "z", *[word for i in range(100) for word in (i, b"%060d" % i)])
        alone = [client.call(*words) for words in questions]
        check(alone[0] == b"listpack" and 12000 < alone[1] < 30000, f"the encoding and the size: {alone[:2]}")
        *queued, idle = client.pipeline([("MULTI",), *questions, ("OBJECT", "IDLETIME", "z"), ("EXEC",)])[-1]
        check_equal(queued, alone, "in MULTI")
        check_equal([client.call("EVAL", script, 0, *words) for words in questions], alone, "in scripts")
        check(0 <= idle < 420 and 0 <= client.call("OBJECT", "IDLETIME", "z") < 420, "the idle time")
        line = client.call("DEBUG", "OBJECT", "z")
        check(f"encoding:listpack serializedlength:{len(alone[3]) - 11} " in line, line)


def a_collection_expires_with_an_event(cluster):
    with cluster[0].connect() as client, cluster[1].connect(60) as listener:
        listener.call("SUBSCRIBE", "__keyevent@0__:expired")
        # The page collector looks at a new collection after a second, and must not take the event away.
        client.call("SADD", "s", *range(2000))
        client.call("PEXPIRE", "s", 900)
        check_equal(listener.read()[2], b"s", "the event")
        check_equal(client.call("TYPE", "s"), "none", "TYPE")


def restore_announces_a_new_key_although_it_replaces_one(cluster):
    with cluster[0].connect() as client, cluster[1].connect(60) as listener:
        client.call("SET", "replaced", "old")
        payload = client.call("DUMP", "replaced")
        client.call("CONFIG", "SET", "notify-keyspace-events", "Exgn")
        listener.call("SUBSCRIBE", "__keyevent@0__:new", "__keyevent@0__:restore")
        listener.read()
        check_equal(client.call("RESTORE", "replaced", 0, payload, "REPLACE"), "OK", "RESTORE")
        check_equal(listener.read()[1:], [b"__keyevent@0__:new", b"replaced"], "the first event")


def no_tree_is_moved_into_a_quorum_database(cluster):
    with cluster[0].connect() as client:
        for words in (("COPY", "h", "h", "DB", 1), ("MOVE", "h", 1), ("SELECT", 1), ("LLEN", "h"), ("LPUSH", "h", "v")):
            reply = client.call(*words)
            check(
                words[0] == "SELECT" or "consistency = linearizable" in str(reply),
                f"{words[0]} names the setting: {reply}",
            )
        check_equal(client.call("TYPE", "h"), "none", "TYPE")


def body():
    options = {
        "enable-debug-command": "yes",
        "notify-keyspace-events": "Ex",
        "request-timeout-ms": 10000,
        "db.1.consistency": "quorum",
    }
    with Cluster(arguments().ringfort, options=options) as cluster:
        cluster.wait_all_live()
        run_cases(
            [
                string_commands_refuse_a_collection_on_every_node,
                a_large_collection_is_described_in_every_context,
                a_collection_expires_with_an_event,
                restore_announces_a_new_key_although_it_replaces_one,
                no_tree_is_moved_into_a_quorum_database,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
