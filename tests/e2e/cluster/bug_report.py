"""Tests `ringfort bug-report`, and the lists of hosts that all subcommands take."""

import base64
import gzip
import hashlib
import json
import os
import pathlib
import socket
import tarfile
import tempfile
import threading

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import exit_of, run, spawn
from chaos.support.resp import Error, served
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

FILES = {"status.json", "status.txt", "events.json", "slow-requests.json", "settings.txt", "info.txt"}
MARK = "zqx"  # Every planted text has it, so a truncated one is found too.
PASSWORD, SECRET, USER_PASSWORD = f"{MARK}-password", f"{MARK}-secret-of-the-cluster", f"{MARK}-password-of-a-user"
NUMBER = "8675309112"  # A value that resembles a figure.


def connect(node):
    connection = node.connect()
    served(connection, "AUTH", PASSWORD)
    return connection


def address(node):
    return f"127.0.0.1:{node.port}"


def report(cluster, hosts, *more, status=0):
    """Return the files of a report by their names, and the uncompressed archive."""
    path = pathlib.Path(cluster.root, "report.tar.gz")
    path.unlink(missing_ok=True)
    code, output = exit_of([cluster.binary, "bug-report", "-h", hosts, *more, str(path)], 60)
    check_equal(code, status, f"{output}\nthe exit status")
    with tarfile.open(path) as archive:
        files = {it.name.removeprefix("bug-report/"): archive.extractfile(it).read().decode() for it in archive}
    return files, gzip.decompress(path.read_bytes())


def expect_nodes(files, *names):
    check_equal(set(files), {"summary.txt", *(f"node-{name}/{file}" for name in names for file in FILES)}, "the files")


def leaks_in(data):
    """Return the surroundings of each planted text in `data`, in any of its encodings."""
    forms = [MARK, MARK.encode().hex(), base64.b64encode(MARK.encode()).decode(), NUMBER]
    forms += [hashlib.sha256(text.encode()).hexdigest()[:16] for text in (PASSWORD, USER_PASSWORD, SECRET)]
    places = [data.lower().find(form.lower().encode()) for form in forms]
    return [data[max(0, at - 60) : at + 60] for at in places if at >= 0]


def plant(node):
    script = f"return '{MARK}-script'"
    library = f"#!lua name={MARK}_library\nredis.register_function('{MARK}_function', function() return 1 end)"
    with connect(node) as client:
        for words in (
            ["CLIENT", "SETNAME", f"{MARK}-client"],
            ["CLIENT", "SETINFO", "LIB-NAME", f"{MARK}-library"],
            ["ACL", "SETUSER", f"{MARK},user:", "on", f">{USER_PASSWORD}", f"~{MARK}*", f"&{MARK}*", "+@all"],
            ["CONFIG", "SET", "masterauth", f"{MARK}-master", "masteruser", f"{MARK}-user", "dbfilename", MARK],
            ["CONFIG", "SET", "requirepass", PASSWORD],
            ["SET", f"{MARK}-key", f"{MARK}-value"],
            ["SET", f"{MARK}-large", MARK * 400000],
            ["SET", NUMBER, NUMBER],
            ["HSET", f"{MARK}-hash", f"{MARK}-field", f"{MARK}-value"],
            ["RF.WITH", "TOKEN", f"{MARK}-token", "INCR", f"{MARK}-counter"],
            ["PUBLISH", f"{MARK}-channel", f"{MARK}-message"],
            ["EVAL", script, 1, f"{MARK}-key", f"{MARK}-argument"],
            ["FUNCTION", "LOAD", "REPLACE", library],
            ["FCALL", f"{MARK}_function", 0],
            ["EVAL", f"redis.log(redis.LOG_WARNING, '{MARK}-log')", 0],
        ):
            served(client, *words)
        for words in (
            ["EVAL", "return redis.error_reply(redis.call('GET', KEYS[1]) .. ' x')", 1, f"{MARK}-key"],
            ["EVAL", "return {err=ARGV[1]}", 0, f"x:{MARK}\r\n{MARK}:1"],
            ["EVAL", "return {err=ARGV[1]}", 0, f"{NUMBER} x"],
            ["EVAL", f"error('{MARK}-error')", 0],
            [f"{MARK}-command", f"{MARK}-argument"],
            ["CONFIG", f"{MARK}-subcommand"],
            ["INCR", f"{MARK}-hash"],
            ["AUTH", f"{MARK}-nobody", f"{MARK}-wrong"],
        ):
            check(isinstance(client.call(*words), Error), f"{words} fails")
        served(client, "CLIENT", "SETNAME", f"queue_us={NUMBER}")
        served(client, "PING")
        served(client, "AUTH", f"{MARK},user:", USER_PASSWORD)
        check_equal(client.call("GET", NUMBER).word(), "NOPERM", "the reply for a forbidden key")
        served(client, "GET", f"{MARK}-key")


def the_report_has_no_secret_key_or_value(cluster):
    for node in cluster:
        plant(node)
    with connect(cluster[0]) as client:

        def is_hot():
            client.pipeline([["GET", f"{MARK}-key"]] * 100)
            return leaks_in(client.call("RF.ACTIVITY"))

        wait_until(is_hot, "the key is hot")
        for words in (["INFO", "errorstats"], ["INFO", "users"], ["CONFIG", "GET", "*"], ["SLOWLOG", "GET", 1000]):
            check(leaks_in(repr(client.call(*words)).encode()), f"the reply to {words} has a planted text")
    files, everything = report(cluster, address(cluster[0]))
    check_equal(leaks_in(everything), [], "planted texts in the archive")
    expect_nodes(files, "n1", "n2", "n3")
    for node in cluster:
        own = {file: files[f"node-{node.name}/{file}"] for file in FILES}
        status = json.loads(own["status.json"])
        check_equal(status["node"], node.name, "the author of the status")
        check(f"{node.name} at {address(node)}: version {status['version']}" in files["summary.txt"], "the version")
        check(any("is up" in event["text"] for event in json.loads(own["events.json"])), own["events.json"])
        for text in ("requirepass = (set)\n", "partitions = 16\n"):
            check(text in own["settings.txt"], f"the settings have {text}")
        for text in (
            "errorstat_WRONGTYPE:count=1\n",
            "errorstat_OTHER:count=",
            ":name=(redacted),requests=",
            "cmdstat",
        ):
            check(text in own["info.txt"], f"INFO has {text}")
    slow = {entry["command"]: entry for entry in json.loads(files["node-n2/slow-requests.json"])}
    check({"eval", "client|setname"} <= set(slow) and "disk" in slow["hset"]["waits_us"], f"slow requests: {slow}")


def an_error_that_quotes_the_password_stays_out(cluster):
    def echo(server):
        with server.accept()[0] as connection:
            connection.sendall(b"-ERR unknown command " + connection.recv(4096).replace(b"\r\n", b" ") + b"\r\n")

    with socket.create_server(("127.0.0.1", 0)) as server:
        threading.Thread(target=echo, args=[server], daemon=True).start()
        files, everything = report(cluster, f"127.0.0.1:{server.getsockname()[1]},{address(cluster[0])}")
    check("not collected: the login was refused" in files["summary.txt"], files["summary.txt"])
    check_equal(leaks_in(everything), [], "planted texts in the archive")


def a_refused_command_is_reported(cluster):
    user = f"{MARK}-limited"
    with connect(cluster[0]) as client:
        served(client, "ACL", "SETUSER", user, "on", f">{PASSWORD}", "+@all", "-config")
    for node in cluster:
        with node.connect() as client:
            wait_until(lambda client=client: client.call("AUTH", user, PASSWORD) == "OK", "the node has the user")
    files, everything = report(cluster, address(cluster[0]), "--user", user, status=3)
    check_equal(files["summary.txt"].count("settings.txt is missing: an error with the code NOPERM"), 3, "notes")
    check_equal(leaks_in(everything), [], "planted texts in the archive")


def a_file_that_cannot_be_written_is_an_error(cluster):
    for path in ("/dev/full", os.path.join(cluster.root, "missing/report.tar.gz")):
        code, output = exit_of([cluster.binary, "bug-report", "-h", address(cluster[0]), path])
        check(code == 1 and "cannot be written" in output, f"{path}: status {code}: {output}")


def no_output_is_written_through_a_link(cluster):
    node, precious = cluster[0], pathlib.Path(cluster.root, "precious")
    precious.write_text("intact")
    planted = pathlib.Path(cluster.root, "planted")
    for words in (["bug-report"], ["bench", "--duration", "1", "--rate", "10", "--latency-log"]):
        planted.symlink_to(precious)
        run([cluster.binary, words[0], "-h", address(node), *words[1:], str(planted)])
        check_equal(precious.read_text(), "intact", f"the target of the link after {words[0]}")
        check(not planted.is_symlink(), f"{words[0]} replaces the link")
        planted.unlink()


def a_name_cannot_forge_a_row(cluster):
    name = "a\x1b[31m b\nforged"
    with connect(cluster[0]) as connection:
        served(connection, "RF.CHANGES", "CREATE", name, "NOW")
        table = run([cluster.binary, "changes", "-h", address(cluster[0]), "--list"])
        check("a\\x1b[31m\\x20b\\x0aforged" in [row.split()[0] for row in table.splitlines()], table)
        served(connection, "RF.CHANGES", "DELETE", name)


def subcommands_use_the_first_host_that_answers(cluster):
    cluster[0].kill()
    hosts = ["-h", f"{address(cluster[0])},127.0.0.1,{address(cluster[1])}", "-p", str(cluster[2].port)]
    output = run([cluster.binary, "status", "--json", *hosts], check_status=False)
    check(f"skipping {address(cluster[0])}" in output and '"node":"n3"' in output, output)
    for words in (["ring"], ["changes", "--list"], ["leave", "--plan", "n2"], ["backup", f"{cluster.root}/backup"]):
        run([cluster.binary, *words, *hosts])
    for bad in ("a,,b", "a:port", "a:0,b"):
        check_equal(exit_of([cluster.binary, "status", "-h", bad])[0], 2, f"the exit status with -h {bad}")
    code, output = exit_of([cluster.binary, "ring", "-h", f"[::1]:1,{address(cluster[0])}"])
    check(code == 1 and "::1:1" in output and address(cluster[0]) in output, f"status {code}: {output}")


def the_report_works_with_nodes_down(cluster):
    cluster[1].pause()
    try:
        files, everything = report(cluster, f"{address(cluster[0])},{address(cluster[2])}")
    finally:
        cluster[1].resume()
    expect_nodes(files, "n3")
    for node in cluster.nodes[:2]:
        check(f"{node.name} at {address(node)}: not collected" in files["summary.txt"], files["summary.txt"])
    check_equal(leaks_in(everything), [], "planted texts in the archive")
    path = os.path.join(cluster.root, "none.tar.gz")
    check_equal(exit_of([cluster.binary, "bug-report", "-h", address(cluster[0]), path])[0], 1, "without any node")
    check(not os.path.exists(path), "no archive is written")


def a_wait_tries_all_hosts_again(cluster):
    log = pathlib.Path(cluster.root, "wait.log")
    waiter = spawn([cluster.binary, "status", "-h", f"{address(cluster[0])},127.0.0.1:1", "--wait", "60"], log)
    wait_until(lambda: "skipping" in log.read_text(), "no host answers")
    cluster[0].start()
    check_equal(waiter.wait(90), 0, "the exit status")


def body():
    os.environ["REDISCLI_AUTH"] = PASSWORD
    with tempfile.NamedTemporaryFile("w") as secret:
        print(SECRET, file=secret, flush=True)
        options = {
            "requirepass": PASSWORD,
            "secret-file": secret.name,
            "slowlog-log-slower-than": 0,
            "partitions": 16,
        }
        with Cluster(arguments().ringfort, 3, options, long_timeout=True) as cluster:
            run_steps(
                [
                    the_report_has_no_secret_key_or_value,
                    an_error_that_quotes_the_password_stays_out,
                    a_refused_command_is_reported,
                    a_file_that_cannot_be_written_is_an_error,
                    no_output_is_written_through_a_link,
                    a_name_cannot_forge_a_row,
                    subcommands_use_the_first_host_that_answers,
                    the_report_works_with_nodes_down,
                    a_wait_tries_all_hosts_again,
                ],
                cluster,
            )


if __name__ == "__main__":
    main(body)
