"""Fails if a request costs over 5 % more than recorded.json says.

Callgrind counts the instructions of three node cores per request (main.c). The counts include
the C library, but not RocksDB, the event loop or the kernel. A second program counts messages,
records, fsyncs, commits and copies (work.c), and strace counts the system calls of a real node
(system_calls.py). Instructions, copies and system calls depend on the architecture, the compiler and
its libraries, so recorded.json has one entry per toolchain for them, and the entry "any" for the rest.
The reads and writes of a real node's files have fixed limits (disk_reads.py, disk_writes.py, large_values.py,
sync_metadata.py).
So has the growth of a bulk command's instructions with its keys (bulk_commands.py).
"""

import argparse
import json
import os
import pathlib
import re
import subprocess
import sys

from tests.bench.instructions import bulk_commands, disk_reads, disk_writes, large_values, sync_metadata, system_calls

RECORDED = pathlib.Path(__file__).resolve().with_name("recorded.json")
WORKLOADS = ["GET", "GET-uncached", "GET-absent", "SET", "HSET"]
SIZES = (500, 100)  # The requests per workload, and the value size.
NEGATIVE_SIZES = (50, 4000)
CALLS_SIZE = 5000  # Each value fills a block of RocksDB, so no read caches another key.
NEGATIVE_CALLS_SIZE = 100000  # A node needs several calls to read such a request.
TOLERANCE = 0.05
ANY_TOOLCHAIN = "any"
FIGURES_OF_TOOLCHAIN = ["instructions", "bytes_copied", "value_copies", "system_calls"]

# glibc and OpenSSL choose their routines by CPU model. These settings select the baseline ones.
CPU_FEATURES = "AVX AVX2 AVX512F AVX512VL BMI2 ERMS FSRM SSSE3 SSE4_1 SSE4_2 AVX_Fast_Unaligned_Load".split()
ENVIRONMENT = {
    "GLIBC_TUNABLES": "glibc.cpu.hwcaps=" + ",".join(f"-{name}" for name in CPU_FEATURES),
    "OPENSSL_ia32cap": "0:0",
    "LD_BIND_NOW": "1",
    "PATH": "/usr/bin:/bin",
}


def run_callgrind(program, arguments, name, workloads):
    """Return {workload: instructions}, and leave the profiles beside `program`."""
    base = program.with_name(f"callgrind-{name}")
    subprocess.run(
        [
            "valgrind",
            "--quiet",
            "--tool=callgrind",
            "--instr-atstart=no",
            "--collect-atstart=no",
            "--vgdb=no",
            f"--callgrind-out-file={base}",
            program,
            *map(str, arguments),
        ],
        env=ENVIRONMENT,
        check=True,
    )
    counts = {}
    for number, workload in enumerate(workloads, 1):
        profile = pathlib.Path(f"{base}.{number}").rename(f"{base}.{workload}")
        text = profile.read_text()
        # callgrind_annotate would charge the calls that were in progress to their callers.
        profile.write_text(re.sub(r"^calls=0 .*\n.*\n", "", text, flags=re.MULTILINE))
        counts[workload] = int(re.search(r"^totals: (\d+)", text, re.MULTILINE)[1])
        if counts[workload] == 0:
            sys.exit(f"{profile} contains no instructions")
    print(f"Profiles: callgrind_annotate {base}.{workloads[0]} (or that of another workload)")
    return counts


def count_instructions(program, requests, value_size):
    """Return {workload: instructions per request}."""
    totals = run_callgrind(program, [requests, value_size], value_size, WORKLOADS)
    return {workload: round(total / requests) for workload, total in totals.items()}


def check_bulk_commands(program):
    totals = run_callgrind(program, ["--bulk", *bulk_commands.SIZES], "bulk", bulk_commands.NAMES)
    excesses = bulk_commands.find_excesses(totals)
    if excesses:
        sys.exit("FAILED: " + "; ".join(excesses))


def count_work(program, value_size):
    """Return {figure: {workload: count per request}}, from the table that `program` prints."""
    table = subprocess.run([program, str(value_size)], check=True, stdout=subprocess.PIPE, text=True).stdout
    print(table)
    header, *rows = [line.split() for line in table.splitlines()]
    return {
        figure: {row[0]: json.loads(row[column]) for row in rows} for column, figure in enumerate(header) if column > 0
    }


def compare(figures, recorded):
    """Print the counts that differ from their record. Return each (figure, workload) that has grown too much."""
    grown = []
    for figure, counts in figures.items():
        for workload, count in counts.items():
            before = recorded.get(figure, {}).get(workload)
            if before is None:
                print(f"{workload}: {count:,} {figure}. Nothing is recorded for this toolchain; use --record.")
            elif count != before or figure == "instructions":
                advice = "; record the improvement" if count < before * (1 - TOLERANCE) else ""
                print(f"{workload}: {count:,} {figure} per request, recorded {before:,}{advice}")
                if count > before * (1 + TOLERANCE):
                    grown.append((figure, workload))
    return grown


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --instructions", description=__doc__.split("\n", 1)[0])
    parser.add_argument("program", type=lambda text: pathlib.Path(text).resolve(), help=argparse.SUPPRESS)
    parser.add_argument("ringfort", type=os.path.abspath, help=argparse.SUPPRESS)
    parser.add_argument("--record", action="store_true", help="write the counts to recorded.json")
    parser.add_argument(
        "--negative", action="store_true", help="use larger values, and succeed only if the gate rejects them"
    )
    given = parser.parse_args()
    toolchain = given.program.with_name("toolchain.txt").read_text().strip()
    recorded = json.loads(RECORDED.read_text())
    requests, value_size = NEGATIVE_SIZES if given.negative else SIZES
    figures = count_work(given.program.with_name("work"), value_size)
    figures["instructions"] = count_instructions(given.program, requests, value_size)
    figures["system_calls"] = system_calls.count(given.ringfort, NEGATIVE_CALLS_SIZE if given.negative else CALLS_SIZE)
    if given.record and not given.negative:
        recorded[toolchain] = {figure: figures[figure] for figure in FIGURES_OF_TOOLCHAIN}
        recorded[ANY_TOOLCHAIN] = {figure: figures[figure] for figure in figures if figure not in FIGURES_OF_TOOLCHAIN}
        RECORDED.write_text(json.dumps(recorded, indent=2) + "\n")
    grown = compare(figures, recorded[ANY_TOOLCHAIN] | recorded.get(toolchain, {}))
    if given.negative:
        expected = [("message_bytes", "SET"), ("records", "LPUSH")]
        if toolchain in recorded:
            expected += [("instructions", workload) for workload in WORKLOADS if workload != "GET-absent"]
            expected += [("bytes_copied", "SET"), ("system_calls", "SET")]
        return 0 if set(expected) <= set(grown) and bulk_commands.rejects_excesses() else 1
    if grown:
        names = ", ".join(f"{figure} of {workload}" for figure, workload in grown)
        print(
            f"FAILED: {names} grew by more than {TOLERANCE:.0%}. If that is intended, run "
            "./dev bench --instructions --record and commit recorded.json with the change."
        )
    check_bulk_commands(given.program)
    disk_reads.check_limits(given.ringfort)
    disk_writes.check_limits(given.ringfort)
    large_values.check_limits(given.ringfort)
    sync_metadata.check_limits(given.ringfort)
    return 1 if grown else 0


if __name__ == "__main__":
    sys.exit(main())
