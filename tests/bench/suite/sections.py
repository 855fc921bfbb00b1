"""Defines what the benchmark measures.

A section is a function that returns batches. A batch is a list of cases that alternate in every
round, so that noise from the machine affects all of them alike.

All systems have their default write buffers. With those, Ringfort compacts after about 1.4 million small writes. In the
section keys, a round of writes lasts from one compaction to the next. The section cache compares stores whose
compactions differ, so it gives each the same number of writes instead, which reaches a compaction in three rounds.
"""

import dataclasses
import shutil

VALUE_SIZE = 100
KEY_SIZE = 16  # "key:" and 12 digits.
CONNECTIONS = 50
LOADS = (0.1, 0.25, 0.5, 0.75, 0.9)  # Fractions of the closed-loop capacity.
RINGFORT, BASELINE, REDIS, VALKEY, KVROCKS = "ringfort", "baseline", "redis-server", "valkey-server", "kvrocks"
APPLICATIONS = {"BullMQ": ("bullmq_jobs.mjs", "node"), "Sidekiq": ("sidekiq_jobs.rb", "sidekiq")}  # Case and program.
QUEUE = "mail"  # The name of BullMQ's queue.

# The section cache.
STORED_SIZES = (VALUE_SIZE, 4 << 10, 64 << 10, 1 << 20)
RECORD_OVERHEAD = 150  # About what a key takes in a write buffer beside its value.
BUFFERED_PER_KEY = 360  # Times --keys, what a data set takes in the write buffers. By default, it fills eleven.
LARGE_SIZE, LARGE_CONNECTIONS = 64 << 10, 8
ABSENT, COLD = "GET, absent key", ", cold"  # A workload, and a suffix of workloads.
SORTED_SET = "scores"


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
    is_absent: bool = False  # The keys are not created.
    connections: int = CONNECTIONS


@dataclasses.dataclass(frozen=True)
class Case:
    instance: Instance
    dataset: Dataset
    workload: str  # The name in the results.
    arguments: tuple  # For the client.
    client: str = "bench"  # `ringfort bench`, or an "application".
    x: object = None  # The value of the section's variable, such as the number of keys.
    cache_bytes: str = ""  # Empty for the default.
    cold: bool = False  # The system's files are dropped from the page cache throughout a round.
    load: float = 0  # For an open loop, the fraction of the rate that the same workload reached before.
    length: float = 1  # The duration of a round, as a multiple of --seconds.
    writes: bool = False  # Many connections write as fast as they can.
    has_whole_cycles: bool = False  # Ringfort's writes are measured by work.
    requests: int = 0  # If not 0, a round has so many requests, and `length` is only an estimate.

    @property
    def is_by_work(self):
        """Whether a round lasts until every node has finished a compaction, instead of a fixed time."""
        return self.writes and self.has_whole_cycles and self.instance.program == RINGFORT


def pair(role):
    return [Instance(RINGFORT, role), Instance(REDIS, role, nodes=1)]


def strings(instances, dataset, depth, set_requests=0, **more):
    """Return GET and SET cases for each instance."""
    return [
        Case(
            instance,
            dataset,
            f"{command} -P {depth}",
            ("--reads", reads, "--pipeline", depth),
            writes=reads == 0,
            requests=set_requests * (reads == 0),
            **more,
        )
        for command, reads in (("GET", 100), ("SET", 0))
        for instance in instances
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
    nine = [Instance(RINGFORT, "apps", nodes=9), Instance(REDIS, "apps", nodes=1)]
    return [
        [case for name in APPLICATIONS for case in cases(name, name, pair("apps"))],
        cases("BullMQ, 9 nodes", "BullMQ", nine) + cases("BullMQ, 9 nodes, hash tag", "BullMQ", nine, f"{{{QUEUE}}}"),
    ]


def stored_keys(given, size):
    return max(1, given.keys * BUFFERED_PER_KEY // (size + RECORD_OVERHEAD))


def round_of_writes(given, size):
    """Three rounds write as many values as the data set has."""
    return -(-stored_keys(given, size) // 3)


def beyond_cache(programs, given, size):
    """Return the batches of one value size, whose data is ten times the cache."""
    dataset = Dataset(
        stored_keys(given, size), value_size=size, connections=CONNECTIONS if size < LARGE_SIZE else LARGE_CONNECTIONS
    )
    # Kvrocks sorts by key, and would need no filter for a key beyond the last one.
    absent = Dataset(10**9, f"{dataset.prefix}{dataset.keys // 2:012}", is_absent=True)

    def cases(name, keys=dataset, **more):
        return [
            Case(
                Instance(program, f"stored {size}"),
                keys,
                name + COLD,
                ("--reads", 0 if name == "SET" else 100),
                x=size,
                cold=True,
                cache_bytes=f"{max(1, dataset.keys * (KEY_SIZE + size) // 10 >> 20)}mb",
                **more,
            )
            for program in programs
        ]

    writes = cases("SET", requests=round_of_writes(given, size), writes=True, length=10)
    if size == VALUE_SIZE:  # Small reads depend on the number of files, which the writes change in each round.
        return [writes + cases("GET") + cases(ABSENT, absent, length=0.25)]
    return [writes, cases("GET", length=0.4)]  # A backlog of large writes must not count toward the reads.


def cache(given):
    """GET and SET of cached data, and of data ten times the cache, beside --baseline, Kvrocks and Valkey."""
    peers = [program for program in (KVROCKS, VALKEY) if shutil.which(program) and not given.no_peers]
    programs = [RINGFORT] + [BASELINE] * bool(given.baseline) + peers
    cached = [Instance(program, "cached") for program in programs]
    on_disk = [program for program in programs if program != VALKEY]
    return [
        strings(cached, Dataset(max(1, given.keys // 10)), 1, round_of_writes(given, VALUE_SIZE)),
        *[batch for size in given.value_sizes for batch in beyond_cache(on_disk, given, size)],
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
            16,
            x=count,
            length=5,
            has_whole_cycles=True,
        )
        for count in counts
    ]


# The sections run in this order. `keys` is last because it grows the data that the others use.
SECTIONS = {section.__name__: section for section in (apps, cache, latency, interference, nodes, zones, keys)}
MOVES = "moves"  # A further section of the published results, which `./dev bench --moves` measures.
README_SECTIONS = ("cache",)
