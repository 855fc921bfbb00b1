#!/usr/bin/python3 -B
"""Fails if SET, GET or HSET needs over 5 % more instructions than recorded.json says.

Callgrind counts the instructions of three node cores per request (main.c). The counts include
the C library, but not RocksDB, the event loop or the kernel. They depend on the architecture and
the compiler, so recorded.json has one entry per toolchain.
"""

import argparse
import json
import pathlib
import re
import subprocess
import sys

RECORDED = pathlib.Path(__file__).resolve().with_name("recorded.json")
COMMANDS = ["SET", "GET", "HSET"]
WORKLOAD = (500, 100)  # The requests per command, and the value size.
NEGATIVE_WORKLOAD = (50, 4000)
TOLERANCE = 0.05

# glibc and OpenSSL choose their routines by CPU model. These settings select the baseline ones.
CPU_FEATURES = "AVX AVX2 AVX512F AVX512VL BMI2 ERMS FSRM SSSE3 SSE4_1 SSE4_2 AVX_Fast_Unaligned_Load".split()
ENVIRONMENT = {"GLIBC_TUNABLES": "glibc.cpu.hwcaps=" + ",".join(f"-{name}" for name in CPU_FEATURES),
               "OPENSSL_ia32cap": "0:0", "LD_BIND_NOW": "1", "PATH": "/usr/bin:/bin"}


def count_instructions(program, requests, value_size):
    """Return {command: instructions per request}, and leave the profiles beside `program`."""
    base = program.with_name(f"callgrind-{value_size}")
    subprocess.run(["valgrind", "--quiet", "--tool=callgrind", "--instr-atstart=no", "--collect-atstart=no",
                    "--vgdb=no", f"--callgrind-out-file={base}", program, str(requests), str(value_size)],
                   env=ENVIRONMENT, check=True)
    counts = {}
    for number, command in enumerate(COMMANDS, 1):
        profile = pathlib.Path(f"{base}.{number}").rename(f"{base}.{command}")
        text = profile.read_text()
        # callgrind_annotate would charge the calls that were in progress to their callers.
        profile.write_text(re.sub(r"^calls=0 .*\n.*\n", "", text, flags=re.MULTILINE))
        counts[command] = round(int(re.search(r"^totals: (\d+)", text, re.MULTILINE)[1]) / requests)
        if counts[command] == 0:
            sys.exit(f"{profile} contains no instructions")
    print(f"Profiles: callgrind_annotate {base}.SET (or .GET, .HSET)")
    return counts


def compare(counts, recorded):
    """Print each count beside its recorded figure. Return the commands that have grown too much."""
    for command, count in counts.items():
        change = count / recorded[command] - 1
        advice = "; record the improvement" if change < -TOLERANCE else ""
        print(f"{command:5} {count:8,} instructions per request, recorded {recorded[command]:8,} ({change:+.1%}){advice}")
    return [command for command, count in counts.items() if count > recorded[command] * (1 + TOLERANCE)]


def main():
    parser = argparse.ArgumentParser(prog="./dev bench --instructions", description=__doc__.split("\n", 1)[0])
    parser.add_argument("program", type=lambda text: pathlib.Path(text).resolve(), help=argparse.SUPPRESS)
    parser.add_argument("--record", action="store_true", help="write the counts to recorded.json")
    parser.add_argument("--negative", action="store_true",
                        help="use larger values, and succeed only if the gate rejects every command")
    given = parser.parse_args()
    toolchain = given.program.with_name("toolchain.txt").read_text().strip()
    recorded = json.loads(RECORDED.read_text())
    counts = count_instructions(given.program, *(NEGATIVE_WORKLOAD if given.negative else WORKLOAD))
    if given.record and not given.negative:
        recorded[toolchain] = counts
        RECORDED.write_text(json.dumps(recorded, indent=2) + "\n")
    if toolchain not in recorded:
        print(f"{counts}\nNothing is recorded for {toolchain}, so nothing was compared. Use --record.")
        return 0
    grown = compare(counts, recorded[toolchain])
    if given.negative:
        return 0 if grown == COMMANDS else 1
    if grown:
        print(f"FAILED: {', '.join(grown)} grew by more than {TOLERANCE:.0%}. If that is intended, run "
              "./dev bench --instructions --record and commit recorded.json with the change.")
    return 1 if grown else 0


if __name__ == "__main__":
    sys.exit(main())
