#!/usr/bin/python3 -B
"""Checks that the executable is linked with hardening and that the release preset hardens every
source file.
"""

import json
import os
import re
import sys
import tempfile

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import arguments, check, main, run

ROOT = os.path.normpath(os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", ".."))
FLAGS = ["-O2", "-fPIE", "-fstack-protector-strong", "-fstack-clash-protection", "-D_FORTIFY_SOURCE=2"]


def body():
    headers = run(["readelf", "--wide", "--program-headers", "--dynamic", arguments().ringfort])
    for pattern in ("GNU_RELRO", r"Flags:.* NOW", r"Flags:.* PIE", r"GNU_STACK.* RW +0"):
        check(re.search(pattern, headers), f"{pattern} is missing from:\n{headers}")
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as build:
        run(["cmake", "--preset", "release", "-S", ROOT, "-B", build], seconds=300)
        with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as file:
            commands = [entry["command"] for entry in json.load(file)]
    shipped = [command for command in commands
               if re.search(r"CMakeFiles/(ringfort|rf_(?!mutant|testlib)\w+)\.dir", command)]
    check(len(shipped) > 100, f"only {len(shipped)} source files were found")
    for command in shipped:
        check(all(flag in command.split() for flag in FLAGS), f"one of {FLAGS} is missing from: {command}")


if __name__ == "__main__":
    main(body)
