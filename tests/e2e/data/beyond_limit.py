"""Tries every command on collections that are several times as large as txn-max-bytes.

One node has a low limit, and uses database 0. Another has the default, and uses a copy of the data in
database 1. Both get the same commands, and must give the same replies."""

import random
import re
from pathlib import Path

from chaos.support.checks import check, check_equal, shown
from chaos.support.cluster import Cluster
from chaos.support.resp import Error
from tests.support.cases import arguments, main, run_steps

LIMIT = 256 * 1024
COUNT = 6000  # The elements of each collection. They have 1.5 MB or more.
SMALL_KEYS = 300  # Of each type, with 3 KB each.
MANUAL = Path(__file__).parents[3] / "docs/reference/large-workloads.md"

# In these commands, m7 stands for element number 7, and a word in angle brackets for one of WORDS.
# The replies of those that begin with ~ depend on the time or on chance.
SERVED = """
    LLEN list; LINDEX list 3000; LRANGE list 3000 3010; LSET list 5000 twin; LSET list 10 twin; LPOS list m5999
    LPOS list twin COUNT 0; LPOS list m1 RANK -1; LINSERT list BEFORE m5990 twin; LINSERT list AFTER none x
    LREM list 0 twin; LREM list -1 m0; LPUSH list a; RPUSH list b; LPUSHX list c; RPUSHX list d; LPOP list 3
    RPOP list; BLPOP list 1; BRPOP list 1; LMPOP 1 list LEFT; BLMPOP 1 1 list RIGHT; RPOPLPUSH list list
    BRPOPLPUSH list list 1; LMOVE list list LEFT RIGHT; BLMOVE list list LEFT RIGHT 1
    SORT list ALPHA LIMIT 5 10; SORT_RO list ALPHA DESC LIMIT 0 100; SORT list BY nosort LIMIT 5000 2
    SORT numbers LIMIT 3 3; SORT numbers DESC LIMIT 0 40 STORE result; SORT set BY nosort LIMIT 5990 2
    SORT set ALPHA LIMIT 0 3; SORT zset ALPHA DESC LIMIT 0 3
    LPOS wide none; LINSERT wide BEFORE last x; LREM wide 0 last

    HLEN hash; HGET hash f7; HEXISTS hash f7; HSTRLEN hash f7; HKEYS hash; HVALS hash; HGETALL hash
    HSCAN hash 0 MATCH f599? COUNT 100000; HSCAN hash 0 COUNT 100000 NOVALUES; ~HRANDFIELD hash 2000
    ~HRANDFIELD hash -2000; HMGET hash <absent>; HDEL hash f1 <absent> f2; HSET hash n 1; HMSET hash <same>
    HSETNX hash n 2; HINCRBY hash n 1; HINCRBYFLOAT hash n 1.5; HTTL hash <fields>; HPTTL hash <fields>
    HEXPIRETIME hash <fields>; HPEXPIRETIME hash <fields>; HPERSIST hash <fields>; HEXPIRE hash 9999 XX <fields>
    HPEXPIRE hash 9999999 XX <fields>; HEXPIREAT hash 4102444800 FIELDS 1 f3; HGETEX hash <fields>
    HPEXPIREAT hash 4102444800000 FIELDS 1 f4; HGETDEL hash FIELDS 1 f5; HSETEX hash FXX FIELDS 1 f6 x

    SCARD set; SISMEMBER set m7; SMISMEMBER set <members>; SADD set <members> new; SREM set m1 <absent> m2
    SMOVE set few m3; ~SRANDMEMBER set 100; SSCAN set 0 MATCH 599?-* COUNT 100000; SINTERCARD 2 set set
    SINTER set others; SINTER set few others; SINTERSTORE result set others; SDIFF set set; SDIFF few set
    SDIFFSTORE result set set

    ZCARD zset; ZSCORE zset m7; ZMSCORE zset <members>; ZRANK zset m7; ZREVRANK zset m7; ZCOUNT zset 5 5000
    ZLEXCOUNT zset [1 (a; ZRANGEBYLEX zset [1 (a LIMIT 0 2; ZREVRANGEBYLEX zset (a [1 LIMIT 0 2; ZRANGE zset 9 20
    ZREVRANGE zset 9 20; ZRANGEBYSCORE zset 0 +inf LIMIT 5000 2; ZREVRANGEBYSCORE zset +inf 0 LIMIT 5000 2
    ZRANGESTORE result zset 9 20; ZSCAN zset 0 MATCH 599?-* COUNT 100000; ~ZRANDMEMBER zset 100
    ZINTERCARD 2 zset set; ZINTER 2 zset few; ZDIFF 2 zset set WITHSCORES; ZDIFFSTORE result 2 zset set
    ZINTERSTORE result 2 zset places; ZADD zset NX <scored>; ZINCRBY zset 1 m7; ZREM zset m8 <absent> m9
    ZPOPMIN zset 2; ZPOPMAX zset; BZPOPMIN zset 1; BZPOPMAX zset 1; ZMPOP 1 zset MIN; BZMPOP 1 1 zset MAX
    ZREMRANGEBYRANK zset 0 4; ZREMRANGEBYSCORE zset 100 104; ZREMRANGEBYLEX zset (a +

    GEOADD places 1 1 here; GEOPOS places <places>; GEOHASH places <places>; GEODIST places here here
    GEOSEARCH places FROMLONLAT 5 5 BYRADIUS 5000 km COUNT 5 WITHDIST; GEORADIUS places 5 5 5000 km COUNT 40 DESC
    GEOSEARCHSTORE result places FROMMEMBER here BYBOX 9000 9000 km COUNT 5; GEORADIUS_RO places 5 5 5000 km COUNT 1
    GEORADIUSBYMEMBER places here 5000 km COUNT 3; GEORADIUSBYMEMBER_RO places here 5000 km COUNT 3 ANY

    XLEN stream; XRANGE stream 3000 + COUNT 2; XREVRANGE stream + - COUNT 2; XREAD COUNT 2 STREAMS stream 3000
    XPENDING stream group; XPENDING stream group IDLE 99999999 - + 9; XPENDING stream group IDLE 99999999 - + 9 <worker>
    XAUTOCLAIM stream group other 99999999 0 COUNT 100000; XCLAIM stream group other 99999999 <ids>
    XTRIM stream MAXLEN 0 ACKED; XACK stream group 5-1 <absent-ids>; XDEL stream 6-1 <absent-ids>
    XDELEX stream ACKED IDS 2000 <ids>; XACKDEL stream group IDS 2000 <absent-ids>; XADD stream 9000-1 f v
    XREADGROUP GROUP group other STREAMS stream >; XREADGROUP GROUP group <worker> COUNT 2 STREAMS stream 0
    XSETID stream 9001-1; XGROUP CREATE stream second 0; XGROUP SETID stream second 5; XINFO GROUPS stream
    XGROUP CREATECONSUMER stream second c; XGROUP DELCONSUMER stream second c; ~XINFO CONSUMERS stream group
    ~XINFO STREAM stream; ~XINFO STREAM stream FULL

    STRLEN bits; GETRANGE bits 1000000 1000010; SUBSTR bits 5 9; GETBIT bits 9000000; BITCOUNT bits; BITPOS bits 0
    SETBIT bits 9000000 0; BITPOS bits 0; BITFIELD bits INCRBY u8 80 1; BITFIELD_RO bits GET u8 80; APPEND bits x
    SETRANGE bits 70000 x; DIGEST bits; DELEX bits IFDEQ 0123456789abcdef; SET bits x IFDEQ 0123456789abcdef
    DELIFEQ bits x; SETNX bits x; MSETNX bits x; MSETEX 1 bits x NX

    EXISTS <large>; TOUCH <large>; TYPE list; OBJECT ENCODING hash; OBJECT REFCOUNT set; ~OBJECT IDLETIME set
    ~MEMORY USAGE zset; EXPIRE list 9999; PEXPIRE set 9999999; EXPIREAT hash 4102444800; ~TTL list; ~PTTL list
    PEXPIREAT bits 4102444800000; EXPIRETIME hash; PEXPIRETIME bits; PERSIST list; PERSIST set; RENAME list moved
    RENAMENX moved list; ~MOVE numbers 2; EVAL <loop> 1 list; EXISTS <small>; EVAL <late> 1200 <small>
"""
REFUSED = """
    LRANGE list 0 -1; LPOP list 5000; RPOP list 5000; LMPOP 1 list LEFT COUNT 5000; SORT list ALPHA
    SMEMBERS set; SPOP set 3000; SUNION set others; SUNIONSTORE result set others; SDIFFSTORE result set others
    ZRANGE zset 0 -1; ZRANGESTORE result zset 0 -1; ZPOPMIN zset 3000; ZUNION 1 zset; ZUNIONSTORE result 1 zset
    ZREMRANGEBYRANK zset 0 3000; ZREMRANGEBYSCORE zset 0 3000; ZREMRANGEBYLEX zset - (9; XRANGE stream - +
    XGROUP DELCONSUMER stream group <worker>; XTRIM stream MAXLEN 0 DELREF; GET bits; GETEX bits; GETDEL bits
    GETSET bits x; MGET bits; BITOP NOT result bits; LCS bits none; COPY hash result REPLACE; DUMP hash
"""
REMOVALS = """
    LTRIM list 2990 3010; LTRIM wide 0 0; XGROUP DESTROY stream group; XTRIM stream MAXLEN 5; ZREMRANGEBYRANK places 0 -1
    ~SPOP set 5; SET others x; SETEX hash 9999 x; PSETEX set 9999999 x; MSET bits x; UNLINK <small>; DEL <large>
"""
# These commands take no collection, or only one that the request itself contains.
OTHERS = "incr incrby incrbyfloat decr decrby restore object|freq migrate restore-asking"


def element(number):
    return f"{number}-".ljust(250, "x")


def small_keys():
    return [f"{kind}:{i}" for i in range(SMALL_KEYS) for kind in ("string", "hash", "list", "bits")]


SOME = range(1000, 5000, 2)
WORDS = {
    "<absent>": [f"absent{i}" for i in SOME],
    "<members>": [element(i) for i in SOME[::4]],
    "<scored>": [word for i in SOME[::4] for word in (1, element(i))],
    "<places>": [element(-i) for i in SOME[::4]],
    "<same>": [word for i in SOME[::4] for word in (f"f{i}", element(i))],
    "<fields>": ["FIELDS", len(SOME), *(f"f{i}" for i in SOME)],
    "<ids>": [f"{i}-1" for i in SOME],
    "<absent-ids>": [f"{i}-2" for i in SOME],
    "<large>": "list wide hash set others zset places stream bits".split(),
    "<worker>": ["worker".ljust(50, "-")],
    "<small>": small_keys(),
    # A script that reads a whole list in parts, and finds its own write.
    "<loop>": [
        """local size = 0
        redis.call('LSET', KEYS[1], 4000, 'new')
        for i = 0, 5999, 50 do size = size + #table.concat(redis.call('LRANGE', KEYS[1], i, i + 49)) end
        return {size, redis.call('LPOS', KEYS[1], 'new'), redis.call('LREM', KEYS[1], -1, 'new')}"""
    ],
    # A script that needs some values after its transaction has stopped keeping them.
    "<late>": [
        """local call = redis.call
        for i = 1, 4 do call('EXPIRE', KEYS[#KEYS + 1 - i], 9999) end
        return {call('GET', 'string:299'), call('HGETALL', 'hash:299'), call('BITCOUNT', 'bits:299'),
            call('APPEND', 'string:298', '!'), call('HSET', 'hash:298', 'g', 1), call('LPOP', 'list:298'),
            call('SETRANGE', 'string:297', 0, ''), call('GETRANGE', 'string:296', 5, 9),
            call('COPY', 'hash:297', 'copy'), call('RENAME', 'list:297', 'renamed'), call('GETEX', 'bits:297', 'EX', 9999),
            call('MEMORY', 'USAGE', 'list:296'), call('MGET', 'string:294', 'string:295', 'bits:295')}"""
    ],
}


def commands_in(text):
    """Yield each command of `text` as it is written, and its arguments."""
    for line in filter(None, map(str.strip, re.split("[;\n]", text))):
        command = []
        for word in line.lstrip("~").split():
            command += [element(word[1:])] if re.fullmatch(r"m\d+", word) else WORDS.get(word, [word])
        yield line, command


def fill(client):
    chance = random.Random(1)
    numbers = range(COUNT)
    elements = [element(i) for i in numbers]
    commands = [
        ("RPUSH", "list", *elements),
        ("RPUSH", "numbers", *(f"{chance.randrange(1000)}.".ljust(250, "0") for _ in numbers)),
        ("RPUSH", "wide", *["w" * 100000] * 15, "last"),
        ("HSET", "hash", *(word for i in numbers for word in (f"f{i}", elements[i]))),
        ("SADD", "set", *elements),
        ("SADD", "others", *(element(i) for i in range(COUNT - 5, 2 * COUNT))),
        ("SADD", "few", *elements[:100:7], elements[-1]),
        ("ZADD", "zset", *(word for i in numbers for word in (i, elements[i]))),
        ("GEOADD", "places", *(word for i in numbers for word in (i % 77 / 7, i % 83 / 7, element(-i)))),
        ("EVAL", "for i = 1, ARGV[1] do redis.call('XADD', KEYS[1], i .. '-1', 'f', ARGV[2]) end", 1, "stream")
        + (COUNT, elements[0]),
        ("XGROUP", "CREATE", "stream", "group", 0),
        ("XREADGROUP", "GROUP", "group", *WORDS["<worker>"], "STREAMS", "stream", ">"),
        ("SETRANGE", "bits", 0, b"\xff" * (6 * LIMIT)),
    ]
    for i in range(SMALL_KEYS):
        value = f"{i},".ljust(3000, "y")
        commands += [("SET", f"string:{i}", value), ("HSET", f"hash:{i}", "f", value), ("RPUSH", f"list:{i}", value)]
        commands += [("SETBIT", f"bits:{i}", 1000000 + i, 1)]
    errors = [reply for reply in client.pipeline(commands) if isinstance(reply, Error)]
    check_equal(errors, [], "the errors of loading")


def compare(limited, free, text):
    wrong = []
    for line, command in commands_in(text):
        got, expected = limited.call(*command), free.call(*command)
        if line.startswith("~") and not isinstance(got, Error):
            got, expected = (len(reply) if isinstance(reply, list) else 0 for reply in (got, expected))
        if got != expected or isinstance(got, Error):
            wrong.append(f"{line}: {shown(got, 150)} instead of {shown(expected, 80)}")
    check(not wrong, "\n".join(wrong))


def compare_data(free):
    keys = [*WORDS["<large>"], "few", "result", "copy", "renamed", *small_keys()[-24:]]
    keys.remove("stream")  # It contains times.
    digests = free.pipeline([command for i in (0, 1) for command in (("SELECT", i), ("DEBUG", "DIGEST-VALUE", *keys))])
    check(isinstance(digests[1], list), f"DEBUG DIGEST-VALUE: {digests[1]}")
    check_equal(dict(zip(keys, digests[1])), dict(zip(keys, digests[3])), "the digests of both databases")


def every_command_is_tried(limited, free):
    tried = set(OTHERS.split())
    for _, command in commands_in(SERVED + REFUSED + REMOVALS):
        tried |= {command[0].lower(), f"{command[0]}|{command[1]}".lower()}
    for category in "list hash set sortedset geo stream bitmap string keyspace".split():
        names = free.call("COMMAND", "LIST", "FILTERBY", "ACLCAT", category)
        for name, _, flags, first_key, *_ in free.call("COMMAND", "INFO", *names):
            has_keys = first_key > 0 or "movablekeys" in flags
            check(not has_keys or name.startswith(b"rf.") or name.decode() in tried, f"{name} is not tried")


def a_limited_result_is_a_part_of_the_whole_one(limited, free):
    for text in ("SORT numbers", "SORT numbers DESC", "SORT set ALPHA", "SORT zset ALPHA DESC"):
        check_equal(limited.call(*text.split(), "LIMIT", 7, 50), free.call(*text.split())[7:57], text)
    for order in ("ASC", "DESC"):
        search = f"GEOSEARCH places FROMLONLAT 5 5 BYRADIUS 5000 km {order}".split()
        check_equal(limited.call(*search, "COUNT", 50), free.call(*search)[:50], f"GEOSEARCH {order}")


def a_command_that_needs_little_is_served(limited, free):
    compare(limited, free, SERVED)
    compare_data(free)


def a_refusal_says_what_to_do_and_is_in_the_manual(limited, free):
    section = MANUAL.read_text().split("## Large collections")[1].split("\n## ")[0]
    for line, command in commands_in(REFUSED):
        reply = limited.call(*command)
        check(isinstance(reply, Error) and "txn-max-bytes; use smaller ranges" in reply, f"{line}: {shown(reply)}")
        check(re.search(f"`{command[0]}[` ]", section), f"the manual does not name {command[0]}")


def the_loop_of_the_manual_trims_in_steps(limited, free):
    script = re.search(r"```lua\n(.*?)```", MANUAL.read_text(), re.DOTALL)[1]
    removed = 0
    while (step := limited.call("EVAL", script, 1, "zset", 200, 10)) != 0:
        check(isinstance(step, int), f"the script: {step}")
        removed += step
    check_equal(removed, free.call("ZREMRANGEBYSCORE", "zset", "-inf", 200), "the members that were removed")
    compare_data(free)


def a_removal_holds_nothing_of_what_it_removes(limited, free):
    compare(limited, free, REMOVALS)


def body():
    options = {"enable-debug-command": "yes", "txn-max-time-ms": 120000}
    with Cluster(arguments().ringfort, options=options, long_timeout=True) as cluster:
        with cluster[0].connect(120) as limited, cluster[1].connect(120) as free:
            for database in (0, 1):
                free.call("SELECT", database)
                fill(free)
            check_equal(limited.call("CONFIG", "SET", "txn-max-bytes", LIMIT), "OK", "CONFIG SET")
            check_equal(free.call("CONFIG", "GET", "txn-max-bytes")[1], b"256mb", "the other node's limit")
            run_steps(
                [
                    every_command_is_tried,
                    a_limited_result_is_a_part_of_the_whole_one,
                    a_command_that_needs_little_is_served,
                    a_refusal_says_what_to_do_and_is_in_the_manual,
                    the_loop_of_the_manual_trims_in_steps,
                    a_removal_holds_nothing_of_what_it_removes,
                ],
                limited,
                free,
            )


if __name__ == "__main__":
    main(body)
