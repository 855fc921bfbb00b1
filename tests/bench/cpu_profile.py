#!/usr/bin/python3 -B
"""Shows where the CPU time of SET, GET and HSET goes, summed over three nodes.

perf samples the call stacks of the nodes under `ringfort bench`. Each sample counts toward one
category: the first that matches a function on its stack, or else the category of the source folder
of the innermost frame that has one. The result is a Markdown table in microseconds per request.
"""

import argparse
import collections
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "e2e", "lib"))

from cluster import check, main, run  # noqa: E402
from systems import Ringfort, cpu_seconds, wait_quiet  # noqa: E402

BY_FUNCTION = [
    ("RocksDB flush and compaction", r"BGThread"),
    ("RocksDB WAL append", r"WriteToWAL"),
    ("RocksDB memtable insert", r"DBImpl::Write"),
    ("RocksDB read", r"DBImpl::(Multi)?Get"),
    ("fsync and commit marker", r"SyncWAL|fdatasync|pwrite"),
    ("Sockets", r"sock_(read|write)_iter|sock_(send|recv)msg"),
    ("Polling and thread wake-ups", r"epoll|futex|eventfd"),
]
BY_FOLDER = [
    ("Record cache", r"quorum/vnode/cache.c"),
    ("Transactions and data types", r"quorum/(txn|scheduler)/|redis/types/"),
    ("Replication", r"quorum/|ring/"),
    ("Peer message encoding", r"node/peer/|node/frames.c"),
    ("RESP and client sessions", r"redis/"),
    ("Event loop and other", r"node/|storage/"),
]
CATEGORIES = [name for name, _ in BY_FUNCTION + BY_FOLDER]
HSET = ["--prefix", "hash:", "--command", "HSET __key__ field __value__"]
# The title, the divisor of --keys, and the arguments for `ringfort bench`.
WORKLOADS = [
    ("GET -P 16", 1, ["--reads", 100, "--pipeline", 16]),
    ("GET -P 1", 1, ["--reads", 100]),
    ("SET -P 16", 1, ["--reads", 0, "--pipeline", 16]),
    ("SET -P 1", 1, ["--reads", 0]),
    ("HSET -P 16", 10, [*HSET, "--pipeline", 16]),
    ("HSET -P 1", 10, HSET),
]


def stacks(path):
    """Return the samples of a recording, each as a list of (offset in the file, function, file)."""
    text = run(["perf", "script", "-i", path, "--no-inline", "-F", "ip,sym,dso"])
    return [re.findall(r"^\s*([0-9a-f]+) (.*) \((.*)\)$", sample, re.MULTILINE)
            for sample in text.split("\n\n") if sample.strip()]


def source_files(binary, addresses):
    """Return {address: source files, innermost inlined function first}."""
    output = subprocess.run(["addr2line", "-a", "-i", "-e", binary], input="\n".join(addresses), text=True,
                            stdout=subprocess.PIPE, check=True).stdout
    return {address: part.split("\n")[1:] for address, part in zip(addresses, re.split(r"(?m)^0x", output)[1:])}


def category(stack, files):
    functions = " ".join(function for _, function, _ in stack)
    for name, pattern in BY_FUNCTION:
        if re.search(pattern, functions):
            return name
    for source in (source for address, _, _ in stack for source in files.get(address, [])):
        for name, pattern in BY_FOLDER:
            if re.search(pattern, source):
                return name
    return CATEGORIES[-1]


def measure(system, given, arguments, path):
    """Return {category: microseconds per request} for one workload."""
    recorder = ["perf", "record", "-q", "-g", "-F", "999", "-o", path, "-p", ",".join(map(str, system.pids())), "--"]
    before = cpu_seconds(system)
    result = json.loads(run([*recorder, *arguments, "--json", "--duration", str(given.seconds)], given.seconds + 60))
    cpu_us = (cpu_seconds(system) - before) * 1e6 / result["requests"]
    samples = stacks(path)
    check(samples, "perf recorded nothing: run as root, or lower kernel.perf_event_paranoid")
    files = source_files(given.ringfort, sorted({address for stack in samples for address, function, file in stack
                                                 if file == given.ringfort and "rocksdb::" not in function}))
    counts = collections.Counter(category(stack, files) for stack in samples)
    return {name: cpu_us * counts[name] / len(samples) for name in CATEGORIES}


def body():
    parser = argparse.ArgumentParser(prog="./dev bench --profile", description=__doc__.split("\n", 1)[0])
    parser.add_argument("ringfort", type=os.path.realpath)
    parser.add_argument("--keys", type=int, default=1000000, help="strings; there are a tenth as many hashes (1000000)")
    parser.add_argument("--seconds", type=int, default=5, help="duration of each workload (5)")
    parser.add_argument("--cache-bytes", help="the option of the nodes (its default)")
    given = parser.parse_args()
    check(shutil.which("perf"), "perf is missing: install linux-perf")
    system = Ringfort(given.ringfort, {"cache-bytes": given.cache_bytes} if given.cache_bytes else {})
    columns, loaded = {}, set()
    try:
        with tempfile.TemporaryDirectory() as directory:
            for number, (title, divisor, more) in enumerate(WORKLOADS, 1):
                print(f"[{number}/{len(WORKLOADS)}] {title}", file=sys.stderr, flush=True)
                arguments = [str(word) for word in [given.ringfort, "bench", "-p", system.ports[0], "--quiet",
                                                    "--keys", max(1, given.keys // divisor), *more]]
                if divisor not in loaded:
                    run([*arguments, "--preload", "--requests", "0"], 3600)
                    loaded.add(divisor)
                wait_quiet(system, 10 * given.seconds)
                columns[title] = measure(system, given, arguments, os.path.join(directory, "perf.data"))
    finally:
        system.close()
    print("| Microseconds per request | " + " | ".join(columns) + " |\n| --- |" + " ---: |" * len(columns))
    for name in CATEGORIES:
        print(f"| {name} | " + " | ".join(f"{column[name]:.1f}" for column in columns.values()) + " |")
    print("| **Total** | " + " | ".join(f"**{sum(column.values()):.1f}**" for column in columns.values()) + " |")


main(body)
