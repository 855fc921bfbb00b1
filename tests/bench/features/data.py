"""Creates the data sets. A set is identified by its kind and its size, and is loaded when a workload first names it."""

import base64
import random

from tests.bench.features.operations import FIELD_VALUE, LARGE_VALUE, Step, Where, flat, multi

# Random characters, which compress as little as those of `ringfort bench`.
CHARACTERS = base64.b64encode(random.Random(0).randbytes(10 * LARGE_VALUE))
BITS_PER_ELEMENT = 64  # An element of a bitmap is one word.
COMMAND_ELEMENTS, BATCH_COMMANDS, BATCH_BYTES = 25000, 500, 1 << 18  # The limits of a load's commands and transactions.
GROUP = "workers"  # The consumer group of each stream.
SUCCESSES = Where(
    "no error",
    lambda replies: isinstance(replies, list) and all(reply == "OK" or not isinstance(reply, str) for reply in replies),
)


def key_name(kind, size, number):
    return b"%s:%d:%06d" % (kind.encode(), size, number)


def member(number):
    return b"%012d" % number


def members(count):
    return [member(number) for number in range(count)]


def value(name, size):
    """Return a new value. It begins with the name of its key or field, so that a reader can check it."""
    begin = random.randrange(len(CHARACTERS) - size)
    return name + CHARACTERS[begin : begin + size - len(name)]


def position():
    """Return a longitude and a latitude within 160 km of 0, 0."""
    return f"{random.uniform(-1, 1):.5f}", f"{random.uniform(-1, 1):.5f}"


def adding(command, words_of):
    """Return a function that gives the commands which create a collection."""

    def commands(key, size):
        for begin in range(0, size, COMMAND_ELEMENTS):
            yield command, key, *flat(map(words_of, members(size)[begin : begin + COMMAND_ELEMENTS]))

    return commands


def bitmap(key, size):
    """One bit in each KB is set, and the last one."""
    bits = size * BITS_PER_ELEMENT
    return [("SETBIT", key, offset, 1) for offset in [*range(0, bits, 8192), bits - 1]]


def stream(key, size):
    for name in members(size):
        yield "XADD", key, "*", "field", value(name, FIELD_VALUE)
    yield "XGROUP", "CREATE", key, GROUP, "$"


def queue(key, size):
    """The waiting jobs of interfaces.job_queue, with the keys that it uses."""
    for number in range(1, size + 1):
        yield "HSET", b"%s:%d" % (key, number), "data", value(b"job", 100), "attempts", 0
    yield "LPUSH", key + b":waiting", *range(1, size + 1)
    yield "SET", key + b":id", size


# The commands that create one key of each kind. A kind can have a suffix, as in hash.ttl, to get a separate copy.
KINDS = {
    "string": lambda key, size: [("SET", key, value(key, size))],
    "number": lambda key, _: [("SET", key, 0)],
    "hash": adding("HSET", lambda name: (name, value(name, FIELD_VALUE))),
    "list": adding("RPUSH", lambda name: (name,)),
    "set": adding("SADD", lambda name: (name,)),
    "zset": adding("ZADD", lambda name: (random.randrange(10**6), name)),
    "geo": adding("GEOADD", lambda name: (*position(), name)),
    "hll": adding("PFADD", lambda name: (name,)),
    "bitmap": bitmap,
    "stream": stream,
    "queue": queue,
}


def batch_step(commands):
    if all(command[0] == "SET" for command in commands):
        return Step([("MSET", *flat(command[1:] for command in commands))], ["OK"])
    return multi(commands, SUCCESSES)


def loading(kind, size, numbers):
    """Yield the steps that create some keys of a data set. Each is one transaction, because Kvrocks syncs every command.

    The order is random, as that of Ringfort's hashed keys is. Ascending keys would spare Kvrocks its compactions."""
    batch, batch_bytes = [], 0
    for number in random.sample(numbers, len(numbers)):
        for command in KINDS[kind.split(".")[0]](key_name(kind, size, number), size):
            batch.append(command)
            batch_bytes += sum(len(word) for word in command if isinstance(word, bytes))
            if len(batch) == BATCH_COMMANDS or batch_bytes > BATCH_BYTES:
                yield batch_step(batch)
                batch, batch_bytes = [], 0
    if batch:
        yield batch_step(batch)
