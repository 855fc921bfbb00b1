"""Shows where the CPU time of a request goes, summed over three nodes.

Two clusters run one after the other. The first has default settings, and its cache holds all data.
The second is loaded with --keys keys, and its cache holds about a tenth of them.

The total of a workload is the mean of its rounds, because only some of them include a flush or a
compaction. With --baseline, another build takes turns with this one, and so does one Kvrocks node on
the large data if it is on PATH. perf samples the call stacks of this build in the same rounds.
Each sample counts toward one cause: the first that matches a function on its stack, or
else that of the source file of the innermost frame that has one. The results are Markdown tables.
"""

import argparse
import collections
import contextlib
import itertools
import json
import os
import pathlib
import re
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time

from chaos.support.checks import check
from chaos.support.processes import run
from tests.bench.systems import Kvrocks, Ringfort, cpu_seconds, io_bytes, wait_quiet
from tests.support.cases import main

BY_FUNCTION = [
    ("RocksDB flush", r"BGWorkFlush"),
    ("RocksDB compaction", r"BGThread"),
    ("Page faults", r"exc_page_fault|madvise"),
    ("RocksDB WAL append", r"WriteToWAL"),
    ("RocksDB memtable insert", r"DBImpl::Write|WriteBatch"),
    ("RocksDB read: memtables", r"MemTable\w*::(Multi)?Get"),
    ("RocksDB read: filters", r"Filter\w*::\w*MayMatch|FullFilterKeys?MayMatch"),
    ("RocksDB read: indexes", r"IndexBlockIter|Index\w*(Iterator|Reader)|NewIndexIterator"),
    ("RocksDB read: data blocks", r"RetrieveMultipleBlocks|DataBlock|BlockFetcher|pread|LZ4_decompress"),
    ("RocksDB read: other", r"DBImpl::(Multi)?Get|rocksdb_(get|batched|iter)|read_work|scan_work"),
    ("fsync and commit marker", r"SyncWAL|fdatasync|pwrite"),
    ("Sockets", r"sock_(read|write)_iter|sock_(send|recv)msg"),
    ("Polling and thread wake-ups", r"epoll|futex|eventfd"),
]
BY_FILE = [
    ("Record cache and loads", r"quorum/vnode/(cache|store).c|node/io/disk.c"),
    ("Transactions and data types", r"txn/|redis/types/"),
    ("Replication", r"quorum/|keyspace/|ring/"),
    ("Peer messages", r"node/peer/|node/frames.c"),
    ("RESP and client sessions", r"redis/"),
    ("Event loop, other, and truncated stacks", r"node/|storage/"),
]
CAUSES = [name for name, _ in BY_FUNCTION + BY_FILE]
CACHED_KEYS = 100000
CACHE_BYTES_PER_KEY = 13.5
SAMPLE_NS = 10**7  # Frequent samples would slow the nodes.
QUIET_S = 120
MIB = 1 << 20

Figures = collections.namedtuple("Figures", "cpu_us per_second file_bytes disk_bytes")
fresh_prefixes = (f"fresh{number}:" for number in itertools.count())


def workloads(given, group):
    """Return {title: the arguments of `ringfort bench`}. A title that begins with "Load" runs once."""
    keys = ["--keys", CACHED_KEYS if group == "cached" else given.keys]
    piped = ["--pipeline", 16, "--duration", given.seconds]
    common = {
        "Load": [*keys, "--preload", "--requests", 0],
        "GET": [*keys, "--reads", 100, *piped],
        "Absent": ["--keys", 10**9, "--prefix", "absent:", "--reads", 100, *piped],
        "SET": [*keys, "--reads", 0, *piped],
    }
    if group != "cached":
        return common
    large = ["--keys", 10**9, "--prefix", None, "--reads", 0, "--connections", 1, "--timeout", 60]
    return {
        **common,
        "INCR -P 1": ["--keys", 10000, "--prefix", "n:", "--command", "INCR __key__", "--duration", given.seconds],
        "SET 1 MB": [*large, "--value-size", MIB, "--requests", 64],
        "SET 64 MB": [*large, "--value-size", 64 * MIB, "--requests", 1],
    }


def read_files(system):
    """Bring the table and blob files into the page cache, so that all systems find them there."""
    for path in [path for kind in ("*.sst", "*.blob") for path in pathlib.Path(system.directory).rglob(kind)]:
        with contextlib.suppress(FileNotFoundError), open(path, "rb") as file:  # Compaction deletes files.
            while file.read(MIB):
                pass


def measure(system, given, arguments):
    """Run one round. A None among the arguments stands for a prefix that no key has yet."""
    words = [next(fresh_prefixes) if word is None else str(word) for word in arguments]
    cpu, io, began = cpu_seconds(system), io_bytes(system), time.monotonic()
    report = run([given.ringfort, "bench", "-p", str(system.ports[0]), "--quiet", "--json", *words], 3600)
    seconds = time.monotonic() - began
    wait_quiet(system, QUIET_S)
    count, io = json.loads(report)["requests"] if report else int(words[1]), io_bytes(system) - io
    return Figures(
        (cpu_seconds(system) - cpu) * 1e6 / count, count / seconds, io["rchar"] / count, io["read_bytes"] / count
    )


@contextlib.contextmanager
def recording(system, path):
    """Sample the call stacks of a system into the file `path`."""
    with subprocess.Popen(
        [
            "perf",
            "record",
            "-q",
            "-g",
            "-c",
            str(SAMPLE_NS),
            "-e",
            "cpu-clock",
            "-o",
            path,
            "-p",
            ",".join(map(str, system.pids())),
        ]
    ) as perf:
        try:
            yield
        finally:
            perf.send_signal(signal.SIGINT)


def stacks(path):
    """Return the samples of a recording, each as a list of (offset in the file, function, file)."""
    text = run(["perf", "script", "-i", path, "--no-inline", "-F", "ip,sym,dso"], 600)
    return [
        re.findall(r"^\s*([0-9a-f]+) (.*) \((.*)\)$", sample, re.MULTILINE)
        for sample in text.split("\n\n")
        if sample.strip()
    ]


def source_files(binary, addresses):
    """Return {address: source files, innermost inlined function first}."""
    output = subprocess.run(
        ["addr2line", "-a", "-i", "-e", binary],
        input="\n".join(addresses),
        text=True,
        stdout=subprocess.PIPE,
        check=True,
    ).stdout
    return {address: part.split("\n")[1:] for address, part in zip(addresses, re.split(r"(?m)^0x", output)[1:])}


def cause_of(stack, files):
    functions = " ".join(function for _, function, _ in stack)
    for name, pattern in BY_FUNCTION:
        if re.search(pattern, functions):
            return name
    for source in (source for address, _, _ in stack for source in files.get(address, [])):
        for name, pattern in BY_FILE:
            if re.search(pattern, source):
                return name
    return CAUSES[-1]


def shares(binary, path):
    """Return {cause: its share of the samples in a recording}."""
    samples = stacks(path)
    check(samples, "perf recorded nothing: run as root, or lower kernel.perf_event_paranoid")
    files = source_files(
        binary,
        sorted(
            {
                address
                for stack in samples
                for address, function, file in stack
                if file == binary and "rocksdb::" not in function
            }
        ),
    )
    counts = collections.Counter(cause_of(stack, files) for stack in samples)
    return {name: counts[name] / len(samples) for name in CAUSES}


def run_workload(systems, given, title, arguments, path):
    """Return {name of a system: the Figures of its rounds}, and record the first system into `path`."""
    rounds = {name: [] for name in systems}
    with recording(next(iter(systems.values())), path):
        for number in range(1 if title == "Load" else given.rounds):
            for name in list(systems)[:: -1 if number % 2 else 1]:
                read_files(systems[name])
                rounds[name].append(measure(systems[name], given, arguments))
    return rounds


def print_tables(results, causes):
    def row(name, cells):
        print(f"| {name} | " + " | ".join(cells) + " |")

    def number(value):
        return f"{value:,.0f}" if value >= 100 else f"{value:.1f}"

    def mean(rounds, field):
        return statistics.mean(getattr(figures, field) for figures in rounds)

    def ratio(these, those):
        each = sorted(a.cpu_us / b.cpu_us for a, b in zip(these, those))
        return f"{mean(these, 'cpu_us') / mean(those, 'cpu_us'):.2f} ({each[0]:.2f} to {each[-1]:.2f})"

    ours, *others = next(iter(results.values()))
    totals = {title: mean(rounds[ours], "cpu_us") for title, rounds in results.items()}
    row("Microseconds per request", results)
    row("---", ["---:"] * len(results))
    for cause in CAUSES:
        row(cause, [number(causes[title][cause] * totals[title]) for title in results])
    row("**Total**", [f"**{number(total)}**" for total in totals.values()])
    for name in others:
        row(f"Total of {name}", [number(mean(rounds[name], "cpu_us")) for rounds in results.values()])
        row("Ratio to it (range of the rounds)", [ratio(rounds[ours], rounds[name]) for rounds in results.values()])
    for name, (label, field) in itertools.product(
        [ours, *others],
        [
            ("Requests/s", "per_second"),
            ("Bytes from files and sockets", "file_bytes"),
            ("Bytes from the disk", "disk_bytes"),
        ],
    ):
        row(f"{label}, {name}", [number(mean(rounds[name], field)) for rounds in results.values()])
    print(flush=True)


def run_group(given, group):
    cache = f"{max(1, round(given.keys * CACHE_BYTES_PER_KEY / MIB))}mb"
    options = {} if group == "cached" else {"cache-bytes": cache}
    starts = {"this build": lambda: Ringfort(given.ringfort, options)}
    if given.baseline:
        starts["the baseline"] = lambda: Ringfort(given.baseline, options)
    if group != "cached" and shutil.which("kvrocks"):
        starts["Kvrocks"] = lambda: Kvrocks(1, cache, syncs=False)
    results, causes = {}, {}
    with contextlib.ExitStack() as stack:
        path = os.path.join(stack.enter_context(tempfile.TemporaryDirectory()), "perf.data")
        systems = {name: stack.enter_context(contextlib.closing(start())) for name, start in starts.items()}
        all_workloads = workloads(given, group)
        for number, (title, arguments) in enumerate(all_workloads.items(), 1):
            print(f"[{group} {number}/{len(all_workloads)}] {title}", file=sys.stderr, flush=True)
            results[title] = run_workload(systems, given, title, arguments, path)
            causes[title] = shares(given.ringfort, path)
    print(
        f"{CACHED_KEYS:,} keys in the cache:\n"
        if group == "cached"
        else f"{given.keys:,} keys, and a cache of {cache}:\n"
    )
    print_tables(results, causes)


def body():
    parser = argparse.ArgumentParser(
        prog="./dev bench --profile", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("ringfort", type=os.path.realpath, help=argparse.SUPPRESS)
    parser.add_argument("--baseline", type=os.path.realpath, help="another build of the program")
    parser.add_argument("--only", choices=["cached", "uncached"], help="run only one of the clusters")
    parser.add_argument("--keys", type=int, default=5000000, help="the keys beyond the cache (default: %(default)s)")
    parser.add_argument("--seconds", type=float, default=2, help="the duration of a round (default: %(default)s)")
    parser.add_argument("--rounds", type=int, default=5, help="the rounds of each workload (default: %(default)s)")
    given = parser.parse_args()
    check(shutil.which("perf"), "perf is missing: install linux-perf")
    for group in [given.only] if given.only else ["cached", "uncached"]:
        run_group(given, group)


if __name__ == "__main__":
    main(body)
