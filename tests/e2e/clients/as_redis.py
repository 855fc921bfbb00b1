"""Compares server and connection commands with redis-server 7.0.15, byte for byte.

Each line of as_redis_lines.txt is sent to both servers on a new connection, in RESP2 and RESP3. The
command tables are compared element by element, and INFO and CONFIG must contain the fields that
tools read.
"""

import os
import re
import time
from random import Random

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.processes import run, spawn, start_redis, stop
from chaos.support.resp import LINES, Connection, RawConnection, encode, parse
from chaos.support.waiting import wait_until
from tests.e2e.clients.exporter import Exporter
from tests.support.cases import arguments, main, run_cases

HERE = os.path.dirname(os.path.abspath(__file__))
MARK = b"$17\r\nthe end of a line\r\n"
DATABASES = {3: ("1", "1", "quorum", "yes"), 5: ("3", "3", "default", "default")}


class Raw(RawConnection):
    """A connection for inline commands."""

    def __init__(self, port, resp=2):
        super().__init__(port, 20)
        if resp == 3:
            self.ask(b"HELLO 3")

    def ask(self, line):
        """Return the raw reply to one inline command."""
        self.socket.sendall(line + b'\r\nECHO "the end of a line"\r\n')
        return self.until(MARK)


def as_comparable(kind, value):
    """Build a RESP3 element as text. Maps become dictionaries, and sets become sorted lists."""
    if kind in LINES:
        return (kind + value).decode()
    if isinstance(value, bytes):
        return value.decode()
    if kind == b"%":
        return dict(zip(value[::2], value[1::2]))
    if kind == b"~":
        return sorted(value, key=lambda item: repr(without_prose(item)))
    return value


def ask3(port, *args):
    """Return the parsed RESP3 reply to a command."""
    raw = Raw(port, 3)
    reply = raw.ask(b" ".join(b'"' + word.encode() + b'"' for word in args))
    raw.close()
    return parse(reply, build=as_comparable)[0]


def replies_match_redis(cluster, redis):
    with open(os.path.join(HERE, "as_redis_lines.txt"), "rb") as file:
        lines = [line.rstrip(b"\n") for line in file if line.strip() and line[:1] != b"#"]
    different = []
    for line in lines:
        for resp in (2, 3):
            replies = []
            for port in (redis, cluster[0].port):
                raw = Raw(port, resp)
                replies.append(raw.ask(line))
                raw.close()
            if replies[0] != replies[1]:
                different.append(f"{line.decode()} (RESP{resp})\n  redis: {replies[0]!r}\n" f"  ours:  {replies[1]!r}")
    check(not different, "\n".join(different[:20]))
    count("replies_compared_with_redis", 2 * len(lines))


def seconds_idle_are_counted(cluster, redis):
    idle = []
    for port in (redis, cluster[0].port):
        with Connection(port) as connection:
            connection.call("SET", "idle", "x")
            idle.append(wait_until(lambda: connection.call("OBJECT", "IDLETIME", "idle") > 1, "seconds idle"))
            connection.call("EXISTS", "idle")
            check(connection.call("OBJECT", "IDLETIME", "idle") > 1, "EXISTS uses no key")
            for args in (["GET", "idle"], ["MGET", "nosuch", "idle"], ["TOUCH", "idle"]):
                connection.call(*args)
                used = connection.call("OBJECT", "IDLETIME", "idle")
                check(used <= 1, f"idle for {used} s after {args}")


def value_details_match_redis(cluster, redis):
    for value in ("", "x", "17", "12345", "-70000", 2**40, "012", "".join(map(chr, range(33, 120)))):
        lines = []
        for port in (redis, cluster[0].port):
            with Connection(port) as connection:
                connection.call("SET", "details", value)
                line = connection.call("DEBUG", "OBJECT", "details")
                lines.append(re.sub(r"at:0x[0-9a-f]+|lru.*", "", line))
        check_equal(lines[1], lines[0], f"DEBUG OBJECT of {value}")


def dump_and_restore_interoperate_with_redis(cluster, redis):
    """Each server restores the other's DUMP of integers and of long, compressed and random strings."""
    values = [
        b"",
        b"x",
        b"012",
        b"%d" % 2**63,
        b"\x00\xff" * 31,
        os.urandom(63),
        os.urandom(64),
        os.urandom(16383),
        os.urandom(16384),
        b"a" * 100000,
        b"the quick brown fox " * 9000,
    ]
    values += [
        b"%d" % (sign * 2**bits + more) for bits in (0, 7, 15, 31, 40) for sign in (1, -1) for more in (-1, 0, 1)
    ]
    with cluster[0].connect() as ours, Connection(redis) as theirs:
        for one, other in ((ours, theirs), (theirs, ours)):
            for value in values:
                one.call("SET", "travels", value)
                dump = one.call("DUMP", "travels")
                check_equal(other.call("RESTORE", "travels", "0", dump, "REPLACE"), "OK", "RESTORE")
                check_equal(other.call("GET", "travels"), value, "what has travelled")
        theirs.call("HSET", "hash", "a", "b")
        reply = ours.call("RESTORE", "hash", "0", theirs.call("DUMP", "hash"), "REPLACE")
        check_equal((reply, ours.call("HGET", "hash", "a")), ("OK", b"b"), "RESTORE of a hash")
        check_equal(ours.call("RESTORE", "fresh", "0", dump), "OK", "RESTORE without REPLACE")
        reply = ours.call("RESTORE", "fresh", "0", dump)
        check(str(reply).startswith("BUSYKEY"), f"RESTORE of an existing key: {reply}")
        check_equal(ours.call("RESTORE", "travels", "60000", dump, "REPLACE"), "OK", "with a time")
        check(59000 < ours.call("PTTL", "travels") <= 60000, "its TTL")
        check_equal(ours.call("RESTORE", "travels", "1", dump, "REPLACE", "ABSTTL"), "OK", "over")
        check_equal(ours.call("EXISTS", "travels"), 0, "what was over when it came")
        check_equal(ours.call("SET", "digest", ""), "OK", "SET")
        check_equal(ours.call("DIGEST", "digest"), b"2d06800538d394c2", "XXH3-64 of nothing")


def debug_digest_matches_redis(cluster, redis):
    """Equal digests let users verify migrated data."""
    digests = []
    for port, reading in ((redis, redis), (cluster[0].port, cluster[1].port)):
        with Connection(port) as one, Connection(reading) as other:
            one.call("FLUSHALL")
            seen = [other.call("DEBUG", "DIGEST")]
            for database in (0, 2, 15):
                one.call("SELECT", database)
                for i in range(300):
                    one.call("SET", f"key:{i}", "v" * i, *(["EX", 1000] if i % 7 == 0 else []))
                one.call("INCRBY", "number", 12)
                one.call("INCRBYFLOAT", "number", "0.5")
                seen.append(other.call("DEBUG", "DIGEST"))
            one.call("DEL", "key:1")
            seen.append(other.call("DEBUG", "DIGEST"))
            seen.append(one.call("DEBUG", "DIGEST-VALUE", "key:7", "nosuch", "number", "key:2"))
            one.call("FLUSHALL")
            digests.append(seen)
    check_equal(digests[1], digests[0], "digests")
    check_equal(len(set(map(str, digests[0]))), 6, "all are distinct")


def client_list_shows_the_last_command(cluster, redis):
    """This includes commands that were rejected or are blocked by CLIENT PAUSE."""
    shown = []
    for port in (redis, cluster[0].port):
        with Connection(port) as one, Connection(port) as watcher:
            number, seen = one.call("CLIENT", "ID"), []
            for args in (
                ["GET"],
                ["nosuch"],
                ["CONFIG", "GET", "x"],
                ["CONFIG", "nosuch"],
                ["CONFIG"],
                ["SET", "a", "b"],
            ):
                if args[0] == "SET":
                    watcher.call("CLIENT", "PAUSE", "60000", "WRITE", *["LOCAL"] * (port != redis))
                one.send(encode(*args))
                if args[0] == "SET":
                    wait_until(
                        lambda: b"flags=b" in watcher.call("CLIENT", "LIST", "ID", number), "a client that waits"
                    )
                else:
                    one.read()
                seen.append((args, re.search(rb"cmd=\S+", watcher.call("CLIENT", "LIST", "ID", number))[0]))
            watcher.call("CLIENT", "UNPAUSE")
            check_equal(one.read(), "OK", "the reply after the pause")
            shown.append(seen)
    check_equal(shown[1], shown[0], "what CLIENT LIST shows after a command")


def idle_clients_are_closed_after_the_timeout(cluster, _):
    """Subscribers are exempt."""
    node = cluster[0]
    with node.connect() as silent, node.connect() as listener:
        listener.call("SUBSCRIBE", "news")
        check_equal(silent.call("CONFIG", "SET", "timeout", "1"), "OK", "CONFIG SET timeout")
        check_equal(silent.socket.recv(1), b"", "what a silent client reads")
        with node.connect() as one:
            check_equal(one.call("CONFIG", "SET", "timeout", "0"), "OK", "CONFIG SET timeout")
            clients = one.call("CLIENT", "LIST").decode()
            check(" sub=1 " in clients, f"the subscriber is still connected: {clients}")


def lcs_matches_redis(cluster, redis):
    random = Random(1)
    with cluster[0].connect() as ours, Connection(redis) as theirs:
        for _ in range(100):
            pair = ["".join(random.choices("abcd", k=random.randrange(30))) for _ in range(2)]
            replies = []
            for one in (ours, theirs):
                one.call("MSET", "{s}1", pair[0], "{s}2", pair[1])
                replies.append(
                    [
                        one.call("LCS", "{s}1", "{s}2", *args)
                        for args in ([], ["LEN"], ["IDX"], ["IDX", "WITHMATCHLEN", "MINMATCHLEN", "2"])
                    ]
                )
            check_equal(replies[0], replies[1], f"LCS of {pair}")


def randomkey_can_return_any_key(cluster, _):
    with cluster[0].connect() as one:
        one.call("SELECT", "7")
        check_equal(one.call("RANDOMKEY"), None, "RANDOMKEY of an empty database")
        keys = {b"foo", b"bar", b"baz"}
        for key in keys:
            one.call("SET", key, "x")
        wait_until(lambda: {one.call("RANDOMKEY") for _ in range(10)} == keys, "each key comes up")


PROSE = ("summary", "complexity", "history", "doc_flags", "deprecated_since", "replaced_by", "notes")


def without_prose(value):
    """Return a COMMAND INFO or COMMAND DOCS reply without its descriptive fields."""
    if isinstance(value, dict):
        return {key: without_prose(item) for key, item in value.items() if key not in PROSE}
    return [without_prose(item) for item in value] if isinstance(value, list) else value


# The commands whose arity, flags or older arguments have changed since Redis 7.0.
CHANGED = {
    "INFO": {
        "blmove",
        "blpop",
        "brpop",
        "brpoplpush",
        "bzpopmax",
        "bzpopmin",
        "command|getkeys",
        "command|getkeysandflags",
        "wait",
        "zrank",
        "zrevrank",
    },
    "DOCS": {"bitcount", "client|kill", "client|list", "geosearch", "geosearchstore", "replicaof", "slaveof"},
}


def without_newer(value):
    """Return a COMMAND DOCS reply without the arguments that were added after Redis 7.0."""
    if isinstance(value, dict):
        return {key: without_newer(item) for key, item in value.items() if key != "subcommands"}
    if isinstance(value, list):
        return [without_newer(item) for item in value if not isinstance(item, dict) or item.get("since", "") < "7.2"]
    return value


def command_metadata_matches_redis(cluster, redis):
    theirs = set(ask3(redis, "COMMAND", "LIST"))
    names = [name for name in ask3(cluster[0].port, "COMMAND", "LIST") if name in theirs]
    check(len(names) > 100, f"{len(names)} commands are those of Redis")
    for what in ("INFO", "DOCS"):
        ours = ask3(cluster[0].port, "COMMAND", what, *names)
        theirs = ask3(redis, "COMMAND", what, *names)
        for index, name in enumerate(names):
            a, b = (ours[index], theirs[index]) if what == "INFO" else (ours[name], theirs[name])
            if what == "INFO":
                # The tenth element lists subcommands, which are compared separately.
                a, b = a[:9], b[:9]
            else:
                a, b = without_newer(a), without_newer(b)
            if name not in CHANGED[what]:
                check_equal(without_prose(a), without_prose(b), f"COMMAND {what} {name}")
    heard = [sorted(ask3(port, "COMMAND", "LIST", "FILTERBY", "ACLCAT", "PubSub")) for port in (cluster[0].port, redis)]
    check_equal(heard[0], heard[1], "the commands of a category, in any case")
    count("commands_compared_with_redis", len(names))


def info_and_config_have_what_tools_read(cluster, redis):
    def sections(port, *args):
        out = {}
        for line in ask3(port, "INFO", *args)[4:].split("\r\n"):
            if line.startswith("# "):
                out[line] = section = []
            elif line:
                section.append(line.split(":")[0])
        return out

    own = {"# Ringfort", "# Repair", "# Hints", "# Gossip", "# Transactions", "# Users", "# Databases"}
    ours, theirs = sections(cluster[0].port, "everything"), sections(redis, "everything")
    check_equal(set(ours) - own, set(theirs), "sections")
    for name in set(theirs) - {"# Commandstats", "# Errorstats", "# Latencystats", "# Keyspace"}:
        check_equal(
            [field for field in theirs[name] if field not in ours[name]], [], f"fields that INFO lacks in {name}"
        )
    for args in ([], ["all"], ["default"], ["server", "Clients", "server"], ["commandstats"]):
        check_equal(
            [name for name in sections(cluster[0].port, *args) if name not in own],
            list(sections(redis, *args)),
            f"sections of INFO {args}",
        )
    for word in (
        "databases",
        "timeout",
        "replica-read-only",
        "save",
        "appendonly",
        "maxmemory",
        "maxmemory-policy",
        "cluster-require-full-coverage",
        "slowlog-max-len",
        "latency-monitor-threshold",
        "maxclients",
        "client-output-buffer-limit",
    ):
        check_equal(list(ask3(cluster[0].port, "CONFIG", "GET", word)), [word], "keys of CONFIG GET")
    check_equal(
        list(ask3(cluster[0].port, "CONFIG", "GET", "slowlog-*")),
        ["slowlog-log-slower-than", "slowlog-max-len"],
        "CONFIG GET with a pattern",
    )
    ours, theirs = (set(ask3(port, "CONFIG", "GET", "*")) for port in (cluster[0].port, redis))
    check_equal(sorted(theirs - ours), [], "keys that CONFIG GET * lacks")


def commands_are_counted_as_redis_counts_them(cluster, redis):
    counted = []
    for port in (redis, cluster[0].port):
        raw = Raw(port)
        raw.ask(b"CONFIG RESETSTAT")
        for line in (
            "GET",
            "GET a b",
            "FOO",
            "SET counts x",
            "INCR counts",
            "SELECT 99",
            "EXPIRE counts x",
            "CLIENT FOO",
            "CLIENT",
            "CLIENT KILL 1.1.1.1:1",
            "SET counts b EX 0",
            "AUTH q",
            "SUBSCRIBE",
            "GETRANGE counts x y",
            "MGET a b",
        ):
            raw.ask(line.encode())
        text = raw.ask(b"INFO stats commandstats errorstats").decode()
        raw.close()
        counted.append(
            sorted(re.findall(r"total_commands_processed:.*|total_error_replies:.*|errorstat.*", text))
            + sorted(re.findall(r"(cmdstat_.*?:calls=\d+).*?(rejected_calls=\d+,failed_calls=\d+)", text))
        )
    check_equal(counted[1], counted[0], "counts of commands and errors")


CHANGES = r"""SET a 1|SET a 2 EX 100|SET a 3 KEEPTTL|SET a 3 GET|SET c 1 GET|DEL c|SETEX a 100 x|PSETEX a 100000 x|MSET a 1 b 2|GET a
GET nope|MGET a nope|EXISTS nope|TTL nope|TYPE nope|STRLEN nope|TOUCH a nope|GETRANGE nope 0 1|LCS a nope|DUMP nope
OBJECT ENCODING nope|MEMORY USAGE nope|DEL a nope|DEL nope|UNLINK b|INCR n|INCRBY n 2|DECR n|INCRBYFLOAT n 1.5|INCR n
EXPIRE n 100|EXPIRE n 100 NX|PEXPIRE n 100000|EXPIREAT n 99999999999|PERSIST n|PERSIST n|EXPIRE nope 1|GETEX n EX 10
GETEX n PERSIST|GETEX n|GETEX nope|GETEX nope EX 5|EXPIRE n -1|SET n 1|GETEX n EXAT 5
SETNX s 1|SET s 2 NX|SET s 2 XX GET|APPEND s x|SETRANGE s 1 y|SETBIT s 0 1|BITFIELD s INCRBY u8 0 1|BITOP NOT t s|GETSET t 1
RENAME s t|RENAMENX t u|COPY u v|COPY u v DB 2|MOVE u 2|GETDEL v|GETDEL v|MSETNX p 1 q 2|BITOP OR p nope
RESTORE r 100000 "\x00\xc0\xff\n\x00\x0c\x93~$\x85\x08\x9d\xc5" REPLACE|SELECT 3|SET d 1|DEL d|SELECT 0|FLUSHALL"""


def keyspace_events_match_redis(cluster, redis):
    reported = []
    for port in (redis, cluster[0].port):
        listener, writer, events = Connection(port), Raw(port), []
        writer.ask(b"CONFIG SET notify-keyspace-events KEAm")
        listener.call("PSUBSCRIBE", "__key*", "end")
        listener.read()  # Each pattern has its own confirmation.
        for line in CHANGES.replace("\n", "|").split("|"):
            writer.ask(line.encode())
            writer.ask(b"PUBLISH end x")
            events.append([line])
            while (message := listener.read()[2:])[0] != b"end":
                events[-1].append(message)
        writer.ask(b'CONFIG SET notify-keyspace-events ""')
        writer.close()
        listener.close()
        reported.append(events)
    for theirs, ours in zip(*reported):
        check_equal(ours, theirs, "metadata of a command")
    count("changes_compared_with_redis", len(reported[0]))


def keyspace_hits_and_misses_match_redis(cluster, redis):
    counted = []
    for port in (redis, cluster[0].port):
        raw, counts = Raw(port), []
        raw.ask(b"FLUSHALL")
        raw.ask(b"SET gone x PX 1")
        wait_until(lambda: b"expired_keys:0" not in raw.ask(b"GET gone") + raw.ask(b"INFO stats"), "what has expired")
        for line in ["CONFIG RESETSTAT", *CHANGES.replace("\n", "|").split("|")]:
            raw.ask(line.encode())
            found = re.findall(r"(?:expired_keys|keyspace_hits|keyspace_misses):\d+", raw.ask(b"INFO stats").decode())
            counts.append([line, *found])
        raw.close()
        counted.append(counts)
    for theirs, ours in zip(*counted):
        check_equal(ours, theirs, "keys found and missed after a command")


def client_pause_blocks_the_right_commands(cluster, _):
    node = cluster[0]
    with node.connect() as one, node.connect() as two:
        begin = time.monotonic()
        check_equal(one.call("CLIENT", "PAUSE", "300", "WRITE", "LOCAL"), "OK", "PAUSE WRITE")
        check_equal(two.call("GET", "paused"), None, "a read in a pause of writes")
        check_equal(two.call("SET", "paused", "x"), "OK", "a write in a pause of writes")
        check(time.monotonic() - begin > 0.3, "the write has waited")
        check_equal(one.call("CLIENT", "PAUSE", "60000", "WRITE", "LOCAL"), "OK", "PAUSE WRITE")
        two.send(encode("SET", "paused", "y"))
        check_equal(one.call("CLIENT", "UNPAUSE"), "OK", "UNPAUSE")
        check_equal(two.read(), "OK", "the write after UNPAUSE")
        check_equal(one.call("DEBUG", "SLEEP", "0.2"), "OK", "DEBUG SLEEP")
    with cluster[1].connect() as peer:
        check_equal(peer.call("GET", "paused"), b"y", "what was written is there on a peer")


def monitor_shows_other_clients(cluster, _):
    node = cluster[0]
    with node.connect() as watcher, node.connect() as other:
        check_equal(watcher.call("MONITOR"), "OK", "MONITOR")
        other.call("SET", "seen", b'\x00\n"')
        other.call("AUTH", "default", "secret")
        other.call("CONFIG", "GET", "maxmemory")  # MONITOR omits administrative commands.
        other.call("SELECT", "2")
        other.call("PING")
        seen = [re.sub(r"^\d+\.\d{6} \[(\d) 127\.0\.0\.1:\d+\]", r"\1", watcher.read()) for _ in range(4)]
        check_equal(
            seen,
            ['0 "SET" "seen" "\\x00\\n\\""', '0 "AUTH" "(redacted)" "(redacted)"', '2 "SELECT" "2"', '2 "PING"'],
            "lines of MONITOR",
        )
        check_equal(watcher.call("RESET"), "RESET", "RESET ends MONITOR")
        other.call("PING")
        check_equal(watcher.call("PING"), "PONG", "nothing more is shown")


def client_reply_suppresses_replies(cluster, _):
    with cluster[0].connect() as one:
        one.send(encode("CLIENT", "REPLY", "SKIP") + encode("PING") + encode("ECHO", "a"))
        check_equal(one.read(), b"a", "the reply after the one that was skipped")
        one.send(
            encode("CLIENT", "REPLY", "OFF")
            + encode("nosuch")
            + encode("PING")
            + encode("CLIENT", "REPLY", "ON")
            + encode("ECHO", "b")
        )
        check_equal([one.read(), one.read()], ["OK", b"b"], "replies after ON")
        one.send(encode("CLIENT", "REPLY", "OFF") + encode("RESET") + encode("ECHO", "c"))
        check_equal([one.read(), one.read()], ["RESET", b"c"], "replies after RESET")


def clients_are_killed(cluster, _):
    node = cluster[0]
    with node.connect() as one, node.connect() as two:
        number = two.call("CLIENT", "ID")
        check_equal(one.call("CLIENT", "KILL", "ID", number), 1, "CLIENT KILL ID")
        try:
            two.call("PING")
            check(False, "a killed connection is closed")
        except ConnectionError:
            pass
        line = one.call("CLIENT", "INFO").decode()
        address = re.search(r" addr=(\S+) ", line)[1]
        check_equal(one.call("CLIENT", "KILL", address), "OK", "a client kills itself and reads OK")


def slow_commands_are_logged(cluster, _):
    with cluster[0].connect() as one:
        one.call("CLIENT", "SETNAME", "slow")
        one.call("CONFIG", "SET", "slowlog-log-slower-than", "0")
        one.call("SLOWLOG", "RESET")
        one.call("SET", "k", "v" * 200)
        one.call("MGET", *[f"k{i}" for i in range(40)])
        one.call("AUTH", "default", "secret")
        one.call("CONFIG", "SET", "masterauth", "secret")
        one.call("CONFIG", "SET", "slowlog-log-slower-than", "-1")
        entries = one.call("SLOWLOG", "GET", "-1")
        args = [[word.decode() for word in entry[3]] for entry in reversed(entries)]
        check_equal(args[1], ["SET", "k", "v" * 128 + "... (72 more bytes)"], "a long value")
        check_equal(args[2], ["MGET", *[f"k{i}" for i in range(30)], "... (10 more arguments)"], "many arguments")
        check_equal(args[3], ["AUTH", "(redacted)", "(redacted)"], "a password")
        check_equal(args[4], ["CONFIG", "SET", "masterauth", "(redacted)"], "another server's password")
        check(entries[-2][2] > 0, "a write takes time")
        # The parts of the duration follow the name if the command has queued on a busy machine.
        check_equal(entries[0][5].split()[0], b"slow", "the client's name")
        check_equal(one.call("SLOWLOG", "LEN"), len(entries), "SLOWLOG LEN")
        one.call("CONFIG", "SET", "slowlog-log-slower-than", "10000")


def databases_have_their_own_defaults(cluster, _):
    for number, (r, w, consistency, sloppy) in {**DATABASES, 0: ("2", "2", "linearizable", "no")}.items():
        with cluster[1].connect() as one:
            one.call("SELECT", number)
            flat = one.call("RF.CONSISTENCY", "GET")
            got = {k.decode(): v for k, v in zip(flat[::2], flat[1::2])}
            check_equal((str(got["r"]), str(got["w"])), (r, w), f"r and w of database {number}")
            if consistency != "default":
                check_equal(got["consistency"].decode(), consistency, f"consistency of {number}")
            check_equal(one.call("SET", "own", number), "OK", "SET")
            check_equal(one.call("WAIT", "0", "0"), int(w) - 1, f"others that hold a write of {number}")
            check_equal(one.call("GET", "own"), str(number).encode(), f"GET in {number}")


def redis_cli_tools_work(cluster, redis):
    for message in ("getex", "client pause", "memory usage", "slowlog get", "mset", "cluster slots"):
        ours, theirs = (
            run(["redis-cli", "-p", str(one)], input=f"help {message}\n") for one in (cluster[0].port, redis)
        )
        check("summary:" in ours and "summary:" in theirs, ours + theirs)
        ours, theirs = (re.sub(r"summary:.*", "", text) for text in (ours, theirs))
        check_equal(ours, theirs, f"help {message}, which redis-cli takes from COMMAND DOCS")
    port = str(cluster[0].port)
    run(["redis-cli", "-p", port, "set", "memory", "m" * 3000])
    output = run(["redis-cli", "-p", port, "--memkeys"])
    check("Biggest string found '\"memory\"' has" in output, output)
    output = run(["redis-cli", "-p", port, "--latency", "-i", "1"])
    check(re.match(r"^\d+ \d+ [\d.]+ \d+", output), f"--latency: {output}")
    log = os.path.join(cluster.root, "stat.log")
    process = spawn(["stdbuf", "-oL", "redis-cli", "-p", port, "--stat", "-i", "0.05"], log)
    try:

        def three():
            with open(log, encoding="utf-8") as file:
                return [line for line in file if re.match(r"^\d+ ", line)][:3]

        lines = wait_until(lambda: three() if len(three()) == 3 else None, "--stat prints lines")
    finally:
        process.kill()
        process.wait()
    check(all("-9223" not in line for line in lines), f"--stat finds its fields: {lines}")
    output = run(["redis-cli", "-p", port, "-3", "client", "trackinginfo"])
    check("redirect -1" in output, output)


def metrics_of(cluster, port):
    """Return the names of the metrics that redis_exporter reports for a server."""
    with Exporter(cluster.root, port) as exporter:
        text = exporter.scrape()
    check("redis_up 1\n" in text, text[:2000])
    check('redis_exporter_last_scrape_error{err=""} 0' in text, "the exporter met no error")
    return {re.split(r"[{ ]", line)[0] for line in text.splitlines() if line[:1] != "#"}


RULES = [
    "+@all",
    "-@all",
    "+@read",
    "-@write",
    "+@string",
    "-@dangerous",
    "+get",
    "-set",
    "+config",
    "-config|set",
    "+hset",
    "+select|0",
    "+@keyspace",
    "-@slow",
    "+client|list",
    "~a*",
    "%R~b",
    "%W~c*",
    "%X~a",
    "resetkeys",
    "&x",
    "&y*",
    "allkeys",
    "+@fast",
    "-@pubsub",
    "+@connection",
    "on",
    "off",
    ">p",
    ">q",
    "<p",
    "nopass",
    "(+get ~s)",
    "(-@all +@write ~c)",
    "clearselectors",
    "resetpass",
    "reset",
    "+nosuch",
    "(+get",
    "allchannels",
    "resetchannels",
]
REQUESTS = [
    "get a1",
    "get b",
    "get c1",
    "set a1 v",
    "set c1 v",
    "set c1 v get",
    "mset a 1 c 2",
    "del s",
    "config set x y",
    "config get x",
    "client list",
    "client kill x",
    "select 0",
    "select 1",
    "publish x m",
    "publish z m",
    "subscribe x z",
    "psubscribe y*",
    "psubscribe y",
    "acl whoami",
    "expire c 1",
    "getex b",
    "incr s",
    "scan 0",
    "auth x",
]


def as_since_7_2(reply):
    """Return the refusals of Redis 7.0 in their later words. ACL DRYRUN is about the user x, and the others about y."""
    reply = re.sub(rb"^\$(\d+)\r\nThis user ", lambda found: b"$%d\r\nUser x " % (int(found[1]) - 3), reply)
    reply = re.sub(
        rb"this user has no permissions to access one of the (key|channel)s used as arguments",
        rb"No permissions to access a \1",
        reply,
    )
    return reply.replace(b"-NOPERM this user ", b"-NOPERM User y ")


def acl_rules_match_redis(cluster, redis):
    random = Random(7)
    both = Raw(redis), Raw(cluster[0].port)
    differing = []

    def ask(line, of=lambda reply: reply):
        theirs, ours = (of(one.ask(line.encode())) for one in both)
        theirs = as_since_7_2(theirs)
        if theirs != ours:
            differing.append(f"{rules}: {line}\n  redis: {theirs}\n  ours:  {ours}")

    for _ in range(80):
        rules = " ".join(f'"{random.choice(RULES)}"' for _ in range(random.randint(1, 8)))
        ask(f"ACL SETUSER x {rules}")
        for request in random.sample(REQUESTS, 12):
            ask(f"ACL DRYRUN x {request}")
        ask("ACL GETUSER x", lambda reply: re.sub(rb"\$\d+\r\n|[-+]@all[^\r]*", b"", reply))
    rules = "+get +ping +echo +acl|whoami ~a &c on >p"
    for line in (
        f"ACL SETUSER y {rules}",
        "AUTH y q",
        "AUTH y p",
        "GET a",
        "GET b",
        "SET a 1",
        "MGET a b",
        "ACL WHOAMI",
        "PING",
        "CONFIG GET x",
        "SUBSCRIBE c",
        "nosuch",
        "GET",
        "AUTH default x",
        "ACL SETUSER y +subscribe",
        "AUTH y p",
        "SUBSCRIBE c d",
        "RESET",
        "ACL WHOAMI",
        "CLIENT KILL USER y",
        "ACL DELUSER x y z",
        "ACL USERS",
        "AUTH y p",
    ):
        ask(line + "\r\nACL WHOAMI" if line[:4] != "AUTH" else line)
    check(not differing, "\n".join(differing[:10]))
    for one in both:
        one.close()


def subcommands_authenticate_as_the_given_user(cluster, _):
    node = cluster[1]
    command = [cluster.binary, "status", "-p", str(node.port)]
    with node.connect() as one:
        check_equal(one.call("ACL", "SETUSER", "admin", "on", ">pw", "+@all", "~*"), "OK", "SETUSER admin")
        check_equal(one.call("ACL", "SETUSER", "default", "off"), "OK", "SETUSER default off")
        try:
            output = run(command, check_status=False)
            check("NOAUTH" in output and "RINGFORT_USER" in output, f"without a user: {output}")
            output = run(["env", "RINGFORT_USER=admin", "REDISCLI_AUTH=pw", *command])
            check("members:3, 3 live" in output, f"as admin: {output}")
        finally:
            check_equal(one.call("ACL", "SETUSER", "default", "on"), "OK", "SETUSER default on")
            check_equal(one.call("ACL", "DELUSER", "admin"), 1, "DELUSER admin")


def the_exporter_finds_the_same_metrics_as_on_redis(cluster, redis):
    for port in (redis, cluster[0].port):  # Make the counters nonzero.
        raw = Raw(port)
        raw.ask(b"SET exported 1 EX 1000")
        raw.close()
    theirs = metrics_of(cluster, redis)
    ours = metrics_of(cluster, cluster[0].port)
    check(len(theirs) > 100, f"{len(theirs)} metrics of Redis")
    check_equal(sorted(theirs - ours), [], "metrics that the exporter finds in Redis only")
    check("redis_cluster_enabled" in metrics_of(cluster, cluster[0].cluster_port), "cluster mode")
    count("exporter_metrics", len(ours))


def subscribed_clients_are_notified_of_moved_slots(cluster, _):
    asked, elsewhere = (Raw(node.cluster_port, 3) for node in cluster[:2])
    for connection in (asked, elsewhere):
        check_equal(
            connection.ask(b"CLIENT MAINT_NOTIFICATIONS ON moving-endpoint-type none"),
            b"+OK\r\n",
            "MAINT_NOTIFICATIONS ON",
        )
    other = Raw(cluster[0].cluster_port, 3)
    victim = cluster[2]
    slots = parse(other.ask(b"CLUSTER SLOTS"), build=as_comparable)[0]
    lost = sorted((int(item[0][1:]), int(item[1][1:])) for item in slots if item[2][1] == f":{victim.cluster_port}")
    check(lost, "the node to be killed is primary of something")
    begin, minute = time.monotonic(), time.time() // 60
    victim.kill()
    for connection in (asked, elsewhere):
        while b"SMIGRATED" not in connection.data or not connection.data.endswith(b"\r\n"):
            connection.more()
    took = time.monotonic() - begin
    push, end = parse(asked.data.replace(b">", b"*", 1), build=as_comparable)
    check_equal(end, len(asked.data), "one push and nothing else")
    if time.time() // 60 == minute:  # The numbers change when a new minute starts.
        check_equal(elsewhere.data, asked.data, "the push of another node")

    def last_contact():
        return (
            next(
                int(line.split()[5])
                for line in other.ask(b"CLUSTER NODES").decode().split("\n")
                if f":{victim.cluster_port}@" in line
            )
            / 1000
        )

    # The time is derived from two clocks, so it varies by the delay between their readings.
    wait_until(
        lambda: time.time() - 600 < last_contact() < time.time() - 1, "the last contact with a dead node stays behind"
    )
    moved = []
    for source, target, ranges in push[2]:
        check_equal(source, f"127.0.0.1:{victim.cluster_port}", "whose slots have moved")
        check(target != source, "where to")
        for part in ranges.split(","):
            low, _, high = part.partition("-")
            moved.extend(range(int(low), int(high or low) + 1))
    # The push covers every slot that the node replicates, since clients may have been sent to it
    # for any of them.
    check_equal(len(set(moved)), len(moved), "each slot once")
    check_equal(
        [slot for low, high in lost for slot in range(low, high + 1) if slot not in set(moved)],
        [],
        "moved slots without a notification",
    )
    check(took < 10, f"the push came after {took:.2f} s")
    check_equal(other.ask(b"PING"), b"+PONG\r\n", "an unsubscribed client gets no notification")
    print(f"SMIGRATED {took * 1000:.0f} ms after the kill")
    for connection in (asked, elsewhere, other):
        connection.close()


def of_two_msets_one_wins_every_key(cluster, _):
    """The MSETs reach two nodes at once, with their keys in opposite order."""
    keys = [f"m{i}" for i in range(8)]
    with cluster[0].connect() as one, cluster[1].connect() as two, cluster[2].connect() as third:
        for i in range(100):
            one.send(encode("MSET", *(word for key in keys for word in (key, f"one {i}"))))
            two.send(encode("MSET", *(word for key in reversed(keys) for word in (key, f"two {i}"))))
            check_equal([one.read(), two.read()], ["OK", "OK"], "two MSETs at once")
            values = third.call("MGET", *keys)
            check_equal(len(set(values)), 1, f"MSETs that have left a value: {values}")
    count("msets_at_once", 200)


def body():
    given = arguments()
    options = {"enable-debug-command": "yes"}
    for number, values in DATABASES.items():
        for key, value in zip(("r", "w", "consistency", "sloppy-quorum"), values):
            options[f"db.{number}.{key}"] = value
    with Cluster(given.ringfort, options=options, has_secret=True) as cluster:
        process, port = start_redis(os.path.join(cluster.root, "redis"), "--enable-debug-command", "yes")
        try:
            run_cases(
                [
                    replies_match_redis,
                    seconds_idle_are_counted,
                    value_details_match_redis,
                    dump_and_restore_interoperate_with_redis,
                    debug_digest_matches_redis,
                    client_list_shows_the_last_command,
                    idle_clients_are_closed_after_the_timeout,
                    lcs_matches_redis,
                    randomkey_can_return_any_key,
                    command_metadata_matches_redis,
                    info_and_config_have_what_tools_read,
                    commands_are_counted_as_redis_counts_them,
                    keyspace_events_match_redis,
                    keyspace_hits_and_misses_match_redis,
                    of_two_msets_one_wins_every_key,
                    client_pause_blocks_the_right_commands,
                    monitor_shows_other_clients,
                    client_reply_suppresses_replies,
                    clients_are_killed,
                    slow_commands_are_logged,
                    acl_rules_match_redis,
                    subcommands_authenticate_as_the_given_user,
                    databases_have_their_own_defaults,
                    redis_cli_tools_work,
                    the_exporter_finds_the_same_metrics_as_on_redis,
                    subscribed_clients_are_notified_of_moved_slots,
                ],
                cluster,
                port,
            )
        finally:
            stop(process)


if __name__ == "__main__":
    main(body)
