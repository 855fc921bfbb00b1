"""Defines what the benchmark measures.

A section is a function that returns batches. A batch is a list of cases that alternate in every
round, so that noise from the machine affects all of them alike.

A round of writes on Ringfort is measured by work: it lasts from one compaction to the next, and so
contains the eight or so flushes between them. With the default write buffer, that takes millions of
writes, so most sections scale the buffer down together with their data. The section keys keeps the
default, and takes that long. The section cache compares stores whose compactions differ, so its
rounds give each of them the same number of writes instead.
"""

import dataclasses
import shutil

VALUE_SIZE = 100
KEY_SIZE = 16  # "key:" and 12 digits.
CONNECTIONS = 50
LOADS = (0.1, 0.25, 0.5, 0.75, 0.9)  # Fractions of the closed-loop capacity.
RINGFORT, BASELINE, REDIS, KVROCKS = "ringfort", "baseline", "redis-server", "kvrocks"
SMALL_KEYS = 100
APPLICATIONS = {"BullMQ": ("bullmq_jobs.mjs", "node"), "Sidekiq": ("sidekiq_jobs.rb", "sidekiq")}  # Case and program.
QUEUE = "mail"  # The name of BullMQ's queue.

# The section cache. Each value size has its bytes of data, as a multiple of --keys, and its write buffer, as a multiple
# of --write-buffer. By default, the data fills about 30 buffers.
STORED_SIZES = {VALUE_SIZE: (32, 1), 4 << 10: (64, 1), 64 << 10: (128, 2), 256 << 10: (128, 2), 1 << 20: (128, 2)}
RECORD_OVERHEAD = 150  # About what a key takes in a write buffer beside its value.
LARGE_SIZE, LARGE_CONNECTIONS = 64 << 10, 8
SCRUB_RATE = "4kb"  # The lowest. The reads of scrubbing would count as those of the requests.
ABSENT, COLD = "GET, absent key", ", cold"  # A workload, and a suffix of workloads.
SORTED_SET = "scores"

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
COMMON_COMMANDS = ("SET", "INCR", "LPUSH", "HSET", "EVAL, two keys")
GROWING_COMMANDS = ("SADD", "ZADD", "LPUSH", "XADD")
SCANS = ("KEYS *", "KEYS *999", "SCAN", "SCAN COUNT 1000", "SCAN MATCH *999 COUNT 1000")


@dataclasses.dataclass(frozen=True)
class Instance:
    """A running system. Cases with equal instances share its processes and its data."""

    program: str
    role: str  # Distinguishes instances of one program.
    nodes: int = 3
    write_buffer: int = 0  # Ringfort's write-buffer-bytes; 0 for the default. Kvrocks is scaled alike.


@dataclasses.dataclass(frozen=True)
class Dataset:
    """The keys that exist before a case runs. A later case with more keys adds the missing ones."""

    keys: int
    prefix: str = "key:"
    value_size: int = VALUE_SIZE
    command: str = ""  # The template that creates a key, if it is not a plain SET.
    is_fresh: bool = False  # Each round starts with absent keys instead, as when its requests make them grow.
    is_sorted_set: bool = False  # The keys are the members of SORTED_SET instead.
    connections: int = CONNECTIONS


@dataclasses.dataclass(frozen=True)
class Case:
    instance: Instance
    dataset: Dataset
    workload: str  # The name in the results.
    arguments: tuple  # For the client.
    client: str = "bench"  # `ringfort bench`, a "scan" of all keys, or an "application".
    x: object = None  # The value of the section's variable, such as the number of keys.
    cache_bytes: str = ""  # Empty for the default.
    cold: bool = False  # The system's files are dropped from the page cache throughout a round.
    load: float = 0  # For an open loop, the fraction of the rate that the same workload reached before.
    length: float = 1  # The duration of a round, as a multiple of --seconds.
    writes: bool = False  # Many connections write as fast as they can.
    has_whole_cycles: bool = False  # Ringfort's writes are measured by work even with the default write buffer.
    requests: int = 0  # If not 0, a round has so many requests, and `length` is only an estimate.

    @property
    def is_by_work(self):
        """Whether a round lasts until every node has finished a compaction, instead of a fixed time."""
        return self.writes and (
            self.instance.write_buffer > 0 or (self.has_whole_cycles and self.instance.program == RINGFORT)
        )


def pair(role, write_buffer=0):
    return [Instance(RINGFORT, role, write_buffer=write_buffer), Instance(REDIS, role)]


def strings(instances, dataset, pipelines, **more):
    """Return GET and SET cases for each pipeline depth and instance."""
    return [
        Case(
            instance,
            dataset,
            f"{command} -P {depth}",
            ("--reads", reads, "--pipeline", depth),
            writes=reads == 0,
            **more,
        )
        for command, reads in (("GET", 100), ("SET", 0))
        for depth in pipelines
        for instance in instances
    ]


def commands_on(instances, given, names, arguments=(), **more):
    """Return the cases of some COMMANDS, on small keys that fit the cache."""
    creators = {prefix: template for _, prefix, template in reversed(COMMANDS)}
    return [
        Case(
            instance,
            Dataset(max(1, given.keys // 100), prefix, command=creators[prefix], is_fresh=name in GROWING_COMMANDS),
            name,
            ("--command", template, *arguments),
            writes=not arguments and name != "HGET",
            **more,
        )
        for name, prefix, template in COMMANDS
        if name in names
        for instance in instances
    ]


def default(given):
    """GET and SET, beside every other system that is installed."""
    peers = [
        Instance(program, "strings")
        for program in ("valkey-server", KVROCKS)
        if shutil.which(program) and not given.no_peers
    ]
    return [strings(pair("strings", given.write_buffer) + peers, Dataset(max(1, given.keys // 10)), (16, 1))]


def sequential(given):
    """The time per request of one client, which waits for each reply."""
    return [commands_on(pair("sequential"), given, COMMON_COMMANDS, ("--connections", 1), length=0.5)]


def commands(given):
    """The CPU time of the same requests from 50 clients."""
    return [commands_on(pair("commands", given.write_buffer // 2), given, COMMON_COMMANDS)]


def scans(given):
    """The time of KEYS and of a full SCAN, with few keys and with many."""
    return [
        [
            Case(instance, Dataset(count), name, tuple(name.split()), client="scan", x=count, length=0.1)
            for name in SCANS
            for instance in pair("scans")
        ]
        for count in sorted({SMALL_KEYS, max(1, given.keys // 10)})
    ]


def apps(given):
    """Jobs per second of the job queues in tests/apps that are installed."""

    def cases(name, application, instances, queue=QUEUE):
        script, program = APPLICATIONS[application]
        return [
            Case(
                instance,
                Dataset(0),
                name,
                (script, max(1, round(500 * given.seconds)), queue),
                client="application",
                length=3,
            )
            for instance in instances
            if shutil.which(program)
        ]

    # On three nodes, all keys have the same replicas, with or without a hash tag.
    nine = [Instance(RINGFORT, "apps", nodes=9), Instance(REDIS, "apps")]
    return [
        [case for name in APPLICATIONS for case in cases(name, name, pair("apps"))],
        cases("BullMQ, 9 nodes", "BullMQ", nine) + cases("BullMQ, 9 nodes, hash tag", "BullMQ", nine, f"{{{QUEUE}}}"),
    ]


def beyond_cache(programs, given, size):
    """Return the batches of one value size, whose data is ten times the cache."""
    data_factor, buffer_factor = STORED_SIZES[size]
    data_bytes = given.keys * data_factor
    dataset = Dataset(
        max(1, data_bytes // (KEY_SIZE + size)),
        value_size=size,
        connections=CONNECTIONS if size < LARGE_SIZE else LARGE_CONNECTIONS,
    )
    # Kvrocks sorts by key, and would need no filter for a key beyond the last one.
    absent = Dataset(10**9, f"{dataset.prefix}{dataset.keys // 2:012}", is_fresh=True)
    instances = [
        Instance(program, f"stored {size}", write_buffer=given.write_buffer * buffer_factor) for program in programs
    ]

    def cases(name, cold, keys=dataset, **more):
        return [
            Case(
                instance,
                keys,
                name + COLD * cold,
                ("--reads", 0 if name == "SET" else 100),
                x=size,
                cold=cold,
                cache_bytes=f"{max(1, data_bytes // 10 >> 20)}mb",
                **more,
            )
            for instance in instances
        ]

    batches = []
    for cold in False, True:  # A cold round would leave the page cache empty for the others.
        # Three rounds pass `data_bytes` through the buffers, or half as much if they are cold.
        writes = cases(
            "SET", cold, requests=max(1, data_bytes // (size + RECORD_OVERHEAD) // (6 if cold else 3)), length=1.5
        )
        if size == VALUE_SIZE:  # Small reads depend on the number of files, which the writes change in each round.
            batches.append(writes + cases("GET", cold, length=0.4) + cases(ABSENT, cold, absent, length=0.25))
        else:  # Large writes can leave a backlog, which must not count toward the reads.
            batches += [writes, cases("GET", cold, length=0.2)]
    return batches


def cache(given):
    """Overwrites and reads of data ten times the cache, beside --baseline and Kvrocks. --keys scales the data."""
    programs = (
        [RINGFORT] + [BASELINE] * bool(given.baseline) + [KVROCKS] * bool(shutil.which(KVROCKS) and not given.no_peers)
    )
    cached = [Instance(program, "cached") for program in programs]
    members = Dataset(max(1, given.keys * 3 // 10), SORTED_SET, is_sorted_set=True)
    return [
        strings(cached, Dataset(max(1, given.keys // 100)), (1,), length=0.5),
        [
            Case(
                instance,
                members,
                "ZINCRBY",
                ("--command", f"ZINCRBY {SORTED_SET} __number__ __number__"),
                requests=max(1, given.keys // 100),
                length=1.5,
            )
            for instance in cached
        ],
        *[batch for size in given.value_sizes for batch in beyond_cache(programs, given, size)],
    ]


def latency(given):
    """Open-loop latency of an even mix of GET and SET, at fractions of each system's capacity."""

    def cases(load):
        # The target on p99.9 applies at half of capacity, where longer rounds include more flushes.
        return [
            Case(
                instance,
                Dataset(given.keys),
                "mix",
                ("--reads", 50),
                x=load or None,
                load=load,
                length=3 if load == 0.5 else 1,
            )
            for instance in pair("main")
        ]

    return [cases(0), [case for load in LOADS for case in cases(load)]]


def types(given):
    """The CPU time of more data types and of MULTI."""
    names = ["SET", *(name for name, _, _ in COMMANDS if name not in COMMON_COMMANDS)]
    return [commands_on(pair("types", given.write_buffer // 2), given, names)]


def nodes(_):
    """The cost against the number of nodes, with clients in proportion."""
    return []  # scaling.py measures it.


def interference(_):
    """The latency of small requests beside large commands, mass expiry and a join."""
    return []  # interference.py measures it.


def zones(_):
    """Latency in three emulated zones, with 1 ms per round trip and per sync, beside --baseline, Valkey and etcd."""
    return []  # zones.py measures it.


def keys(given):
    """The cost against the number of keys. The systems of earlier sections grow to the largest size."""
    counts = sorted({max(1, given.keys // 10), given.keys, given.max_keys})
    return [
        strings(
            pair("few keys" if count < given.keys else "main"),
            Dataset(count),
            (16,),
            x=count,
            length=5,
            has_whole_cycles=given.write_buffer > 0,
        )
        for count in counts
    ]


# The sections run in this order. `keys` is last because it grows the data that the others use.
SECTIONS = {
    section.__name__: section
    for section in (default, sequential, commands, scans, apps, cache, latency, interference, nodes, zones, types, keys)
}
MOVES = "moves"  # A further section of the published results, which `./dev bench --moves` measures.
README_SECTIONS = ("cache",)
