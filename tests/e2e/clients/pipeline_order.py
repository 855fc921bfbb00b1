"""Tests that the commands of one connection take effect in order, and that one key fails no other command."""

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.resp import Error, encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

ROUNDS = 150
KEYS = [f"key:{i}" for i in range(300)]


def one_of_two_clients_sees_the_other(cluster):
    with cluster[0].connect(60) as first, cluster[1].connect(60) as second:
        for i in range(ROUNDS):
            a, b = f"a:{i}", f"b:{i}"
            first.send(encode("SET", a, 1) + encode("GET", b))
            second.send(encode("SET", b, 1) + encode("GET", a))
            replies = [[connection.read(), connection.read()] for connection in (first, second)]
            check_equal([reply[0] for reply in replies], ["OK", "OK"], "the replies to SET")
            check(b"1" in (replies[0][1], replies[1][1]), f"in round {i}, the reads returned {replies}")


def a_reader_never_sees_the_second_write_without_the_first(cluster):
    with cluster[0].connect(60) as writer, cluster[2].connect(60) as reader:
        writer.call("MSET", "data", 0, "flag", 0)
        for i in range(1, ROUNDS):
            writer.send(encode("SET", "data", i) + encode("SET", "flag", i))
            flag, data = reader.pipeline([("GET", "flag"), ("GET", "data")])
            check(int(data) >= int(flag), f"flag is {flag}, but data only {data}")
            check_equal([writer.read(), writer.read()], ["OK", "OK"], "the replies to SET")


def large_replies_keep_the_order(cluster):
    value = b"v" * 300_000
    commands = [command for i in range(60) for command in (("GET", "large"), ("RPUSH", "log", i))]
    with cluster[0].connect(60) as connection:
        check_equal(connection.call("SET", "large", value), "OK", "SET")
        replies = connection.pipeline(commands)
        check(all(reply == value for reply in replies[::2]), "a GET has not returned the value")
        check_equal(replies[1::2], list(range(1, 61)), "the lengths of the list")


def a_client_that_closes_loses_no_postponed_command(cluster):
    with cluster[0].connect(60) as connection:
        connection.send(b"".join(encode("GET", "large") + encode("RPUSH", "left", i) for i in range(6)))
    with cluster[1].connect(60) as connection:
        wait_until(lambda: connection.call("LLEN", "left") == 6, "the commands of the client that has left")
        check_equal(connection.call("LRANGE", "left", 0, -1), [b"%d" % i for i in range(6)], "the list")


def a_client_that_does_not_read_fails_no_shutdown(cluster):
    node = cluster[4]
    with node.connect(60) as stuck, node.connect(60) as other:
        check_equal(other.call("SET", "larger", b"v" * 1_000_000), "OK", "SET")
        stuck.send(encode("SET", "begun", 1) + encode("GET", "larger") * 40 + encode("SET", "ended", 1))
        wait_until(lambda: other.call("GET", "begun") == b"1", "the start of the pipeline")
        node.terminate()  # This checks the exit status.
    node.start()
    cluster.wait_all_live()


def only_the_keys_without_a_quorum_fail(cluster):
    with cluster[0].connect(60) as connection:
        connection.pipeline([("SET", key, "old") for key in KEYS])
        replicas = {key: set(connection.explain(key)) for key in KEYS}
        lost = next(names - {cluster[0].name} for names in replicas.values() if cluster[0].name in names)
        for node in cluster.nodes:
            if node.name in lost:
                node.kill()
        replies = connection.pipeline([command for key in KEYS for command in (("SET", key, "new"), ("GET", key))])
    failed = {key for key in KEYS if lost <= replicas[key]}
    check(0 < len(failed) < len(KEYS), f"{len(failed)} keys have lost their quorum")
    for key, written, read in zip(KEYS, replies[::2], replies[1::2]):
        if key in failed:
            check(all(isinstance(r, Error) and r.word() == "TRYAGAIN" for r in (written, read)), f"{written}, {read}")
        else:
            check_equal([written, read], ["OK", b"new"], key)


def body():
    with Cluster(arguments().ringfort, nodes=5, options={"request-timeout-ms": 5000}) as cluster:
        cluster.wait_all_live()
        run_steps(
            [
                one_of_two_clients_sees_the_other,
                a_reader_never_sees_the_second_write_without_the_first,
                large_replies_keep_the_order,
                a_client_that_closes_loses_no_postponed_command,
                a_client_that_does_not_read_fails_no_shutdown,
                only_the_keys_without_a_quorum_fail,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
