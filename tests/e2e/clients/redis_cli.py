"""Tests redis-cli: the example session that the demo prints, standalone and cluster mode, and its
built-in tools.
"""

import fcntl
import os
import pty
import re
import select
import shlex
import signal
import struct
import subprocess
import termios

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from chaos.support.resp import encode
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

KEYS = 300
# A row of --stat: keys, memory, clients, blocked clients, requests, connections.
STAT_ROW = re.compile(rb"^\d+ +[\d.]+[KMG] +\d+ +0 +\d+ \(\+\d+\) +\d+ *\r$", re.MULTILINE)


def cli(port, *args, **more):
    return run(["redis-cli", "-p", str(port), *map(str, args)], **more)


def the_first_session_works_as_printed(cluster):
    """Run every command under `In another terminal:` exactly as printed."""
    with open(cluster.output, encoding="utf-8") as file:
        text = file.read()
    commands = re.findall(r"^  ((?:redis-cli|kill|/).*)$", text.split("In another terminal:")[1], re.MULTILINE)
    check_equal(len(commands), 5, "commands that the demo suggests")
    output = []
    for command in commands:
        if command.startswith("kill"):
            victim = cluster[2]
            check_equal(command, f"kill -9 {victim.pid}", "the process to kill")
            victim.kill()
        else:
            output.append(run(shlex.split(command)))
    check_equal(output[:3], ["OK\n", "hello\n", "hello\n"], "replies before and after the kill")
    check("state:serving" in output[3], f"status of a node after the kill:\n{output[3]}")
    check(re.search(r"^n3 +down", output[3], re.MULTILINE), f"status shows that n3 is down:\n{output[3]}")
    cluster[2].start()
    cluster.wait_all_live()
    check_equal(cli(cluster[2].port, "get", "greeting"), "hello\n", "read through the node killed")


def binary_values_round_trip(cluster):
    node = cluster[0]
    for value in ("", " ", "a\"b'c", "line\nline", "\u00fc\u4e16\u754c", "-1", "*3"):
        check_equal(cli(node.port, "set", "odd", value), "OK\n", "reply to SET")
        check_equal(cli(cluster[1].port, "get", "odd"), value + "\n", "what GET prints")
    check_equal(cli(node.port, "del", "odd", "odd"), "1\n", "DEL of the same key twice")
    check_equal(cli(node.port, "get", "odd"), "\n", "GET of a deleted key")


def resp3_prints_what_resp2_prints(cluster):
    port = cluster[0].port
    cli(port, "-3", "set", "third", "version")
    check_equal(cli(port, "-3", "get", "third"), "version\n", "GET in RESP3")
    check_equal(cli(port, "-3", "get", "no such key"), "\n", "GET of nothing in RESP3")
    for face in (port, cluster[0].cluster_port):
        hello = cli(face, "-3", "hello", "3")
        check(re.search(r"^proto 3$", hello, re.MULTILINE), f"HELLO 3 says:\n{hello}")
    check("redis_version:8.4.0" in cli(port, "-3", "info", "server"), "INFO is text in RESP3 too")


def load(cluster):
    """Pipe KEYS writes into one `redis-cli -c`, which follows redirections."""
    lines = "".join(f"set key:{i} {'x' * (i % 50 + 1)}\n" for i in range(KEYS))
    output = run(["redis-cli", "-c", "-p", str(cluster[0].cluster_port)], input=lines)
    check_equal(output.count("OK"), KEYS, f"replies OK to piped SETs:\n{output[:500]}")


def cluster_mode_reaches_every_key_from_every_node(cluster):
    for node in cluster:
        lines = "".join(f"strlen key:{i}\n" for i in range(KEYS))
        output = run(["redis-cli", "-c", "-p", str(node.cluster_port)], input=lines)
        sizes = [int(line) for line in output.split("\n") if line.isdigit()]
        check_equal(sizes, [i % 50 + 1 for i in range(KEYS)], f"lengths through {node.name}")


def cluster_check_finds_all_slots_covered(cluster):
    def counts_are_whole():
        output = run(["redis-cli", "--cluster", "check", f"127.0.0.1:{cluster[1].cluster_port}"])
        check("[OK] All nodes agree about slots configuration." in output, output)
        check("[OK] All 16384 slots covered." in output, output)
        check("[ERR]" not in output and "[WARNING]" not in output, output)
        total = re.search(r"\[OK\] (\d+) keys in 3 (?:masters|primaries)", output)
        check(total, f"three masters:\n{output}")
        # Each node counts its keys in a background scan.
        return int(total.group(1)) == keys_now(cluster)

    wait_until(counts_are_whole, "the nodes' counts add up to all keys")
    for node in cluster:
        output = run(["redis-cli", "--cluster", "info", f"127.0.0.1:{node.cluster_port}"])
        check(re.search("in 3 (masters|primaries)", output), output)


def a_key_is_counted_only_by_the_primary_of_its_slot(cluster):
    """Otherwise `--cluster check --cluster-search-multiple-owners` warns of slots with three
    owners."""
    node = cluster[0]
    slot = cli(node.cluster_port, "cluster", "keyslot", "greeting").strip()
    for words, found in ((["countkeysinslot", slot], "1"), (["getkeysinslot", slot, 10], "greeting")):
        output = run(["redis-cli", "--cluster", "call", f"127.0.0.1:{node.cluster_port}", "cluster", *map(str, words)])
        check_equal(
            len(re.findall(rf"^127\S+: *{found}$", output, re.MULTILINE)), 1, f"nodes that say {found}:\n{output}"
        )


def keys_now(cluster):
    return int(cli(cluster[0].port, "dbsize"))


def scan_lists_every_key_once(cluster):
    expected = sorted([f"key:{i}" for i in range(KEYS)] + ["greeting", "third"])
    for node in cluster:
        listed = cli(node.port, "--scan").split()
        check_equal(sorted(listed), expected, f"--scan in standalone mode on {node.name}")
        listed = cli(node.port, "--scan", "--pattern", "key:1?").split()
        check_equal(sorted(listed), [f"key:1{i}" for i in range(10)], "--scan --pattern")
    parts = [cli(node.cluster_port, "--scan").split() for node in cluster]
    check_equal(sorted(sum(parts, [])), expected, "--scan over the cluster-mode listeners of all nodes")
    check(all(parts), "every node shows some of the keys in cluster mode")


def bigkeys_finds_the_biggest(cluster):
    cli(cluster[0].port, "set", "big", "y" * 5000)
    output = cli(cluster[1].port, "--bigkeys")
    check(re.search("""Biggest string +found '?"big"'? has 5000 bytes""", output), output)
    check(re.search(rf"^Sampled {KEYS + 3} keys", output, re.MULTILINE), output)
    output = [cli(port, "--memkeys") for port in (cluster[1].port, *(node.cluster_port for node in cluster))]
    check(all("Biggest string found" in one for one in output), f"--memkeys in both modes: {output}")
    sampled = [int(re.search(r"^Sampled (\d+) keys", one, re.MULTILINE)[1]) for one in output]
    check_equal(sampled[0], sum(sampled[1:]), "keys of all, and of each node in cluster mode")


def monitoring_modes_work(cluster):
    for port in (cluster[0].port, cluster[1].cluster_port):
        output = cli(port, "--latency", "--raw")  # Minimum, maximum, mean and sample count.
        check(re.fullmatch(r"\d+ \d+ \d+\.\d\d \d+\n", output), f"--latency: {output}")
        ours, theirs = pty.openpty()
        with subprocess.Popen(["redis-cli", "-p", str(port), "--stat", "-i", "0.1"], stdout=theirs) as process:
            output = b""
            while len(rows := STAT_ROW.findall(output)) < 3:
                check(select.select([ours], [], [], 30)[0] and len(output) < 5000, f"--stat: {output}")
                output += os.read(ours, 4096)
            process.terminate()
        os.close(ours)
        os.close(theirs)
        check(int(rows[0].split()[0]) > 0, f"keys that --stat shows: {rows}")


def multi_key_commands_cross_slots_only_in_standalone_mode(cluster):
    check_equal(cli(cluster[0].port, "mset", "a", "1", "b", "2"), "OK\n", "MSET in standalone mode")
    check_equal(cli(cluster[1].port, "mget", "a", "b"), "1\n2\n", "MGET in standalone mode")
    check_equal(cli(cluster[1].port, "exists", "a", "b", "c"), "2\n", "EXISTS in standalone mode")
    output = cli(cluster[0].cluster_port, "mset", "a", "1", "b", "2", check_status=False)
    check(output.startswith("CROSSSLOT"), f"MSET over slots in cluster mode: {output}")
    output = cli(cluster[0].cluster_port, "select", "1", check_status=False)
    check("SELECT is not allowed in cluster mode" in output, output)
    cli(cluster[0].port, "-n", "3", "set", "a", "three")
    check_equal(cli(cluster[1].port, "-n", "3", "get", "a"), "three\n", "GET in database 3")
    check_equal(cli(cluster[1].port, "get", "a"), "1\n", "GET in database 0")


def mistakes_get_clear_errors(cluster):
    port = cluster[0].port
    for args, expected in (
        (["frobnicate", "a"], "ERR unknown command 'frobnicate'"),
        (["get"], "ERR wrong number of arguments for 'get' command"),
        (["set", "a", "b", "px", "0"], "ERR invalid expire time in 'set' command"),
        (["select", "16"], "ERR DB index is out of range"),
    ):
        output = cli(port, *args, check_status=False)
        check(output.startswith(expected), f"{args}: expected {expected}, got {output}")
    output = run(["redis-cli", "-p", str(cluster[0].cluster_port), "cluster", "reset"], check_status=False)
    check(output.startswith("ERR"), f"CLUSTER RESET is refused: {output}")


def a_pipe_loads_many_commands(cluster):
    commands = b"".join(encode("SET", f"pipe:{i}", "v") for i in range(2000))
    path = os.path.join(cluster.root, "pipe")
    with open(path, "wb") as file:
        file.write(commands)
    with open(path, "rb") as file:
        output = run(["redis-cli", "-p", str(cluster[0].port), "--pipe"], stdin=file)
    check("errors: 0, replies: 2000" in output, output)


def interactive_hints_appear(cluster):
    """At a terminal, redis-cli shows hints from COMMAND DOCS."""
    process, terminal = pty.fork()
    if process == 0:
        os.execvpe("redis-cli", ["redis-cli", "-p", str(cluster[0].port)], {**os.environ, "TERM": "xterm"})
    fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack("HHHH", 24, 200, 0, 0))
    output = b""

    def shows(message):
        nonlocal output
        if select.select([terminal], [], [], 0)[0]:
            output += os.read(terminal, 65536)
        return message in output

    try:
        wait_until(lambda: shows(b"> "), lambda: f"a prompt: {output}")
        os.write(terminal, b"set typed ")
        wait_until(lambda: shows(b"value [NX|XX|IFEQ old-value|"), lambda: f"the hint of SET: {output}")
        os.write(terminal, b"here\r")
        wait_until(lambda: shows(b"OK\r\n"), lambda: f"the reply: {output}")
    finally:
        os.kill(process, signal.SIGKILL)
        os.waitpid(process, 0)
        os.close(terminal)
    check_equal(cli(cluster[1].port, "get", "typed"), "here\n", "what was typed")


def an_operator_can_connect_at_the_client_limit(cluster):
    node = cluster[0]
    with node.connect() as first:
        before = first.call("CONFIG", "GET", "max-clients")[1].decode()
        check_equal(first.call("CONFIG", "SET", "max-clients", "1"), "OK", "CONFIG SET")
        with node.connect() as second:
            check_equal(second.read(), "ERR max number of clients reached", "what one client too many reads")
        check(
            "state:serving" in run([cluster.binary, "status", "--host", "127.0.0.1", "--port", str(node.port)]),
            "ringfort status answers",
        )
        check_equal(first.call("CONFIG", "SET", "max-clients", before), "OK", "CONFIG SET")


def body():
    given = arguments()
    with Cluster(given.ringfort) as cluster:
        run_steps(
            [
                the_first_session_works_as_printed,
                binary_values_round_trip,
                resp3_prints_what_resp2_prints,
                load,
                scan_lists_every_key_once,
                cluster_mode_reaches_every_key_from_every_node,
                cluster_check_finds_all_slots_covered,
                a_key_is_counted_only_by_the_primary_of_its_slot,
                bigkeys_finds_the_biggest,
                monitoring_modes_work,
                multi_key_commands_cross_slots_only_in_standalone_mode,
                mistakes_get_clear_errors,
                a_pipe_loads_many_commands,
                interactive_hints_appear,
                an_operator_can_connect_at_the_client_limit,
            ],
            cluster,
        )
        count("redis_cli_keys", keys_now(cluster))


if __name__ == "__main__":
    main(body)
