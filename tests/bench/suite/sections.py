"""Defines what the benchmark measures.

A section is a function that returns batches. A batch is a list of cases that alternate in every
round, so that noise from the machine affects all of them alike.
"""

import dataclasses
import shutil

VALUE_SIZE = 100
KEY_SIZE = 16  # "key:" and 12 digits.
CONNECTIONS = 50
LOADS = (0.1, 0.25, 0.5, 0.75, 0.9)  # Fractions of the closed-loop capacity.
VALUE_SIZES = (100, 1000, 10000, 100000)
RINGFORT, REDIS, KVROCKS = "ringfort", "redis-server", "kvrocks"
CACHED, BEYOND, COLD = "cached", "beyond the cache", "beyond the page cache"  # The variable of the section cache.

TRANSFER = "redis.call('DECR',KEYS[1]);return(redis.call('INCR',KEYS[2]))"
# Each entry has a name, the prefix of its keys, and a template for `ringfort bench --command`.
COMMANDS = [
    ("SET", "string:", "SET __key__ __value__"),
    ("INCR", "number:", "INCR __key__"),
    ("MULTI, two INCRs", "number:", "MULTI ; INCR __key__ ; INCR __key__ ; EXEC"),
    ("EVAL, two keys", "number:", f"EVAL {TRANSFER} 2 __key__ __key__"),
    ("HSET", "hash:", "HSET __key__ field __value__"),
    ("HGET", "hash:", "HGET __key__ field"),
    ("SADD", "set:", "SADD __key__ __number__"),
    ("ZADD", "zset:", "ZADD __key__ __number__ __number__"),
    ("LPUSH", "list:", "LPUSH __key__ __value__"),
    ("XADD", "stream:", "XADD __key__ * field __value__"),
]


@dataclasses.dataclass(frozen=True)
class Instance:
    """A running system. Cases with equal instances share its processes and its data."""

    program: str
    role: str  # Distinguishes instances of one program.
    nodes: int = 3


@dataclasses.dataclass(frozen=True)
class Dataset:
    """The keys that exist before a case runs. A later case with more keys adds the missing ones."""

    keys: int
    prefix: str = "key:"
    value_size: int = VALUE_SIZE
    command: str = ""  # The template that creates a key, if it is not a plain SET.


@dataclasses.dataclass(frozen=True)
class Case:
    instance: Instance
    dataset: Dataset
    workload: str  # The name in the results.
    arguments: tuple  # For `ringfort bench`.
    x: object = None  # The value of the section's variable, such as the number of keys.
    cache_bytes: str = ""  # Empty for the default.
    cold: bool = False  # The system's files are dropped from the page cache throughout a round.
    load: float = 0  # For an open loop, the fraction of the rate that the same workload reached before.
    length: float = 1  # The duration of a round, as a multiple of --seconds.


def pair(role):
    return [Instance(RINGFORT, role), Instance(REDIS, role)]


def strings(instances, dataset, pipelines, **more):
    """Return GET and SET cases for each pipeline depth and instance."""
    return [Case(instance, dataset, f"{command} -P {depth}", ("--reads", reads, "--pipeline", depth), **more)
            for command, reads in (("GET", 100), ("SET", 0)) for depth in pipelines for instance in instances]


def default(given):
    """Default settings, beside every other system that is installed."""
    peers = [Instance(program, "main") for program in ("valkey-server", KVROCKS)
             if shutil.which(program) and not given.no_peers]
    return [strings(pair("main") + peers, Dataset(given.keys), (16, 1))]


def cache(given):
    """Data ten times the cache, beside cached data and one Kvrocks node. --keys sets the size."""
    dataset, size = Dataset(given.keys), f"{max(1, given.keys * (KEY_SIZE + VALUE_SIZE) // 10 // 2**20)}mb"
    small = [Instance(RINGFORT, "cache")]
    if shutil.which(KVROCKS) and not given.no_peers:
        small.append(Instance(KVROCKS, "cache", 1))
    more = {"cache_bytes": size, "length": 0.5}
    cached = strings([Instance(RINGFORT, "main")], dataset, (16, 1), x=CACHED, length=0.5)
    beyond = strings(small, dataset, (16, 1), x=BEYOND, **more)
    cold = [case for case in strings(small, dataset, (1,), x=COLD, cold=True, **more) if "GET" in case.workload]
    # A cold round would leave the page cache empty for the others, so those rounds come last.
    return [cached + beyond, cold]


def latency(given):
    """Open-loop latency of an even mix of GET and SET, at fractions of each system's capacity."""
    def cases(load):
        # The target on p99.9 applies at half of capacity, where longer rounds include more flushes.
        return [Case(instance, Dataset(given.keys), "mix", ("--reads", 50), x=load or None, load=load,
                     length=3 if load == 0.5 else 1) for instance in pair("main")]
    return [cases(0), [case for load in LOADS for case in cases(load)]]


def types(given):
    """Transactions and the data types, on keys that exist and fit the cache."""
    creators = {prefix: template for _, prefix, template in reversed(COMMANDS)}
    count = max(1, given.keys // 100)
    return [[Case(instance, Dataset(count, prefix, command=creators[prefix]), name, ("--command", template))
             for name, prefix, template in COMMANDS for instance in pair("small")]]


def values(given):
    """The cost against the value size. Large values have fewer keys, so that all fit the cache."""
    def dataset(size):
        count = max(1, min(given.keys // 10, given.keys * VALUE_SIZE // size))
        return Dataset(count, "key:" if size == VALUE_SIZE else f"{size}:", size)
    return [[case for size in VALUE_SIZES for case in strings(pair("small"), dataset(size), (1,), x=size)]]


def nodes(given):
    """The cost against the number of nodes."""
    return [strings([Instance(RINGFORT, "small", count), Instance(REDIS, "small")],
                    Dataset(max(1, given.keys // 10)), (1,), x=count) for count in given.nodes]


def keys(given):
    """The cost against the number of keys. The systems of the first section grow to the largest size."""
    counts = sorted({max(1, given.keys // 10), given.keys, given.max_keys})
    return [strings(pair("few keys" if count < given.keys else "main"), Dataset(count), (16,), x=count)
            for count in counts]


# The sections run in this order. `keys` is last because it grows the data that the others use.
SECTIONS = {section.__name__: section for section in (default, cache, latency, nodes, types, values, keys)}
