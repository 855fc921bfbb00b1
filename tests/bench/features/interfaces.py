"""The workloads of everything but single commands on keys. The argument of each operation is a clients.Client."""

import hashlib
import json

from tests.bench.features.data import value
from tests.bench.features.data_types import get, mset, put
from tests.bench.features.operations import (
    ARRAY,
    CLUSTER,
    HTTP,
    INTEGER,
    SECOND,
    TEXT,
    Request,
    Response,
    Step,
    Where,
    Workload,
    backlogs,
    between,
    call,
    counters,
    multi,
    replies,
    several_keys,
    value_of,
    values,
)

QUORUM_DATABASE = 1


# --- Transactions.


def read_in_multi(client):
    keys = client.own_keys("string")
    return multi([("GET", key) for key in keys], [value_of(key, client.size) for key in keys])


def increment_in_multi(client):
    return multi([("INCR", key) for key in client.own_keys("number")], [INTEGER] * client.count)


def compare_and_set(client):
    key = client.key("string")
    return [
        call("OK", "WATCH", key),
        call(value_of(key, client.size), "GET", key),
        multi([("SET", key, value(key, client.size))], ["OK"]),
    ]


TRANSACTIONS = [
    Workload("MULTI of GETs", several_keys, read_in_multi),
    Workload("MULTI of INCRs", several_keys, increment_in_multi),
    Workload("WATCH, GET, MULTI, SET", values, compare_and_set),
]


# --- Scripts.

READING = "local sum = 0 for _, key in ipairs(KEYS) do sum = sum + #redis.call('GET', key) end return sum"
WRITING = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end return #KEYS"
COMPUTING = "local list = {} for i = 1, ARGV[1] do list[i] = {id = i} end return #cjson.decode(cjson.encode(list))"
LIBRARY = f"#!lua name=sweep\nredis.register_function('increment', function(KEYS) {WRITING} end)"
LIBRARY_NAME = Where("sweep, which Kvrocks omits", lambda name: name in (b"sweep", "sweep", ""))

# A job queue in the manner of BullMQ. KEYS are those of QUEUE_KEYS, and ARGV[1] is the prefix of the jobs' own keys.
QUEUE_KEYS = b":id", b":waiting", b":active", b":completed", b":events"
EVENT = "redis.call('XADD', KEYS[5], 'MAXLEN', 1000, '*', 'event', '{}', 'job', id)"
ADD_JOB = f"""
local id = redis.call('INCR', KEYS[1])
redis.call('HSET', ARGV[1] .. id, 'data', ARGV[2], 'attempts', 0)
redis.call('LPUSH', KEYS[2], id)
{EVENT.format('waiting')}
return id"""
TAKE_JOB = f"""
local id = redis.call('RPOPLPUSH', KEYS[2], KEYS[3])
redis.call('SET', ARGV[1] .. id .. ':lock', ARGV[2], 'PX', 3600000)
redis.call('HINCRBY', ARGV[1] .. id, 'attempts', 1)
{EVENT.format('active')}
return {{id, redis.call('HGET', ARGV[1] .. id, 'data')}}"""
FINISH_JOB = f"""
local id = ARGV[3]
if redis.call('GET', ARGV[1] .. id .. ':lock') ~= ARGV[2] then return -1 end
redis.call('DEL', ARGV[1] .. id .. ':lock', ARGV[1] .. id)
redis.call('ZADD', KEYS[4], id, id)
redis.call('ZREMRANGEBYSCORE', KEYS[4], 0, id - 1000)
{EVENT.format('completed')}
return redis.call('LREM', KEYS[3], -1, id)"""
DIGESTS = {
    script: hashlib.sha1(script.encode()).hexdigest().encode()
    for script in (READING, WRITING, ADD_JOB, TAKE_JOB, FINISH_JOB)
}


def once(*steps):
    """Return an operation in which only the first client takes the steps."""
    return lambda client: list(steps) if client.number == 0 else []


def loading(*scripts):
    return once(*[call(DIGESTS[script], "SCRIPT", "LOAD", script) for script in scripts])


def evalsha(expected, script, keys, *arguments):
    return call(expected, "EVALSHA", DIGESTS[script], len(keys), *keys, *arguments)


def job_queue(client):
    """Add a job, and take and finish the oldest one."""
    queue, worker = client.key("queue"), client.own_name("worker")
    keys, prefix = [queue + suffix for suffix in QUEUE_KEYS], queue + b":"
    yield evalsha(INTEGER, ADD_JOB, keys, prefix, value(b"job", 100))
    job, _ = yield evalsha([TEXT, value_of(b"job", 100)], TAKE_JOB, keys, prefix, worker)
    yield evalsha(1, FINISH_JOB, keys, prefix, worker, job)


def computations(scale):
    return [given._replace(label=f"{given.count:,} objects") for given in several_keys(scale)]


SCRIPTS = [
    Workload(
        "EVALSHA of GETs",
        several_keys,
        lambda client: evalsha(client.count * client.size, READING, client.own_keys("string")),
        prepare=loading(READING),
    ),
    Workload(
        "EVALSHA of INCRs",
        several_keys,
        lambda client: evalsha(client.count, WRITING, client.own_keys("number")),
        prepare=loading(WRITING),
        is_main=True,
    ),
    Workload("EVAL of JSON", computations, lambda client: call(client.count, "EVAL", COMPUTING, 0, client.count)),
    Workload(
        "FCALL of INCRs",
        several_keys,
        lambda client: call(client.count, "FCALL", "increment", client.count, *client.own_keys("number")),
        prepare=once(call(LIBRARY_NAME, "FUNCTION", "LOAD", "REPLACE", LIBRARY)),
    ),
    Workload("job queue", backlogs, job_queue, prepare=loading(ADD_JOB, TAKE_JOB, FINISH_JOB), deletes=True),
]


# --- Causal writes, and Ringfort's other commands.


def siblings(key, size, count):
    """Match the reply to RF.GET."""
    sibling = Where("a sibling", lambda reply: reply == ARRAY and reply[:2] == [b"value", value_of(key, size)])
    return [b"context", TEXT, b"siblings", [sibling] * count]


def causal_read(client):
    key = client.key("string")
    return call(siblings(key, client.size, 1), "RF.GET", key)


def causal_write(client, adds_sibling=False):
    key = client.key("string")
    if adds_sibling:
        yield call("OK", "RF.SET", key, value(key, client.size))
    reply = yield call(siblings(key, client.size, 1 + adds_sibling), "RF.GET", key)
    yield call("OK", "RF.SET", key, value(key, client.size), "CONTEXT", reply[1])


def get_and_put(client):
    return [get(client), put(client)]


def increment(client):
    return call(INTEGER, "INCR", client.key("number"))


def increment_once(client):
    return call(INTEGER, "RF.WITH", "TOKEN", *client.new_names(), "INCR", client.key("number"))


def select_quorum_database(client):
    return [call("OK", "SELECT", QUORUM_DATABASE)] if client.target.is_ringfort else []


def write_and_read(client):
    key = client.own_name("quorum")
    written = value(key, client.size)
    return [call("OK", "SET", key, written), call(written, "GET", key)]


def follow_changes(client):
    """Every client writes. The first one is also the consumer, and reads until it has seen its own keys."""
    missing = set(client.own_keys("string"))
    yield mset(client, missing)
    while client.number == 0 and missing:
        batch = Where(
            "a batch with the changed keys",
            lambda reply: reply == [TEXT, INTEGER, ARRAY] and (reply[1] > 0 or len(reply[2]) > 0),
        )
        token, _, entries = yield call(batch, "RF.CHANGES", "READ", "sweep", "COUNT", 10000)
        missing -= {entry[2] for entry in entries if entry[0] == b"set"}
        yield call("OK", "RF.CHANGES", "ACK", "sweep", token)


def follow_a_stream(client):
    keys = client.own_keys("string")
    yield mset(client, keys)
    yield call(TEXT, "XADD", "changes", "MAXLEN", client.clients_count, "*", "keys", b" ".join(keys))
    if client.number == 0:
        yield call(ARRAY, "XRANGE", "changes", "-", "+")


def consumer(expected, *words):
    step = call(expected, "RF.CHANGES", *words)
    return lambda client: once(step)(client) if client.target.is_ringfort else []


CAUSAL = [
    Workload("RF.GET", values, causal_read, get, "peers: GET"),
    Workload("RF.GET, RF.SET", values, causal_write, get_and_put, "peers: GET, SET"),
    Workload(
        "add and merge a sibling",
        values,
        lambda client: causal_write(client, adds_sibling=True),
        lambda client: [put(client), *get_and_put(client)],
        "peers: SET, GET, SET",
    ),
]
RINGFORT = [
    Workload("RF.WITH TOKEN INCR", counters, increment_once, increment, "peers: INCR", deletes=True),
    Workload(
        "SET, GET in a quorum database",
        values,
        write_and_read,
        note="peers: database 0",
        prepare=select_quorum_database,
    ),
    Workload(
        "MSET, RF.CHANGES",
        several_keys,
        follow_changes,
        follow_a_stream,
        "peers: MSET, XADD, XRANGE",
        prepare=consumer("OK", "CREATE", "sweep", "NOW"),
        finish=consumer(1, "DELETE", "sweep"),
    ),
]


# --- HTTP.


def http(status, body, *request):
    etag = Where("any tag", lambda _: True)
    return Step([Request(*request)], [Response(status, etag, body)], HTTP)


def in_json(text, condition):
    return Where(text, lambda body: body.startswith(b"{") and condition(json.loads(body)))


def http_get(client):
    key = client.key("string")
    wanted = value_of(key, client.size)
    return http(200, in_json("the value", lambda reply: reply.get("value", "").encode() == wanted), "GET", key)


def http_put(client):
    key = client.key("string")
    return http(204, b"", "PUT", key, value(key, client.size))


def http_compare_and_set(client):
    key = client.key("string")
    response = yield http(200, value_of(key, client.size), "GET", key + b"?raw")
    yield http(204, b"", "PUT", key, value(key, client.size), [b"If-Match: " + response.etag])


def http_causal_write(client):
    key = client.key("string")
    body = in_json("one sibling", lambda reply: len(reply.get("siblings", [])) == 1)
    response = yield http(200, body, "GET", key + b"?siblings")
    context = json.loads(response.body)["context"].encode()
    yield http(204, b"", "PUT", b"%s?context=%s" % (key, context), value(key, client.size))


def http_put_and_delete(client):
    (key,) = client.new_names()
    return [http(204, b"", "PUT", key, value(key, client.size)), http(204, b"", "DELETE", key)]


def put_and_delete(client):
    (key,) = client.new_names()
    return [call("OK", "SET", key, value(key, client.size)), call(1, "DEL", key)]


WEB = [
    Workload("GET", values, http_get, get, "peers: GET"),
    Workload("PUT", values, http_put, put, "peers: SET"),
    Workload("GET, PUT If-Match", values, http_compare_and_set, compare_and_set, "peers: WATCH, GET, MULTI, SET"),
    Workload("GET, PUT with a context", values, http_causal_write, get_and_put, "peers: GET, SET"),
    Workload("PUT, DELETE", values, http_put_and_delete, put_and_delete, "peers: SET, DEL", deletes=True),
]


# --- Messages, connections and the server.


def subscription(command, count):
    def operation(client):
        channel = client.own_name("channel")
        return call([command.lower().encode(), channel, count], command, channel, connection=SECOND)

    return operation


def publish(client):
    channel = client.own_name("channel")
    message = value(channel, client.size)
    return [call(1, "PUBLISH", channel, message), Step([], [[b"message", channel, message]], SECOND)]


def echo(client):
    text = value(b"", client.size)
    return call(text, "ECHO", text)


def describe_server(client):
    if client.is_large:
        return call(Where("INFO", lambda reply: reply == TEXT and b"connected_clients:" in reply), "INFO")
    return call([TEXT, TEXT], "TIME")


def describe_cluster(client):
    if client.is_large:
        slots = Where("all slots", lambda reply: reply == ARRAY and sum(r[1] - r[0] + 1 for r in reply) == 16384)
        return call(slots, "CLUSTER", "SLOTS", connection=CLUSTER)
    return call(between(0, 16383), "CLUSTER", "KEYSLOT", "key", connection=CLUSTER)


def ask_sentinel(client):
    if client.is_large:
        return call([ARRAY], "SENTINEL", "MASTERS")
    return call([b"127.0.0.1", TEXT], "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")


def describe_replication(client):
    if client.is_large:
        return call(TEXT, "INFO", "replication")
    return call(Where("master", lambda reply: reply == ARRAY and reply[0] == b"master"), "ROLE")


REPLICATION = "peers: ROLE, or INFO replication"

FAMILIES = {
    "transactions": TRANSACTIONS,
    "scripting": SCRIPTS,
    "causal": CAUSAL,
    "ringfort": RINGFORT,
    "http": WEB,
    "pubsub": [
        Workload(
            "PUBLISH", values, publish, prepare=subscription("SUBSCRIBE", 1), finish=subscription("UNSUBSCRIBE", 0)
        )
    ],
    "connection": [Workload("ECHO", values, echo)],
    "server": [Workload("TIME or INFO", replies, describe_server)],
    "cluster": [Workload("KEYSLOT or SLOTS", replies, describe_cluster, describe_replication, REPLICATION)],
    "sentinel": [Workload("an address or MASTERS", replies, ask_sentinel, describe_replication, REPLICATION)],
}
