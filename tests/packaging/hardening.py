"""Checks the hardening of the program in the Debian package. `./dev package` runs it.

    python3 -m tests.packaging.hardening PACKAGE BUILD

BUILD is the directory in which the package was built.
"""

import json
import os
import re
import sys
import tempfile

from chaos.support.checks import check
from chaos.support.processes import run
from tests.support.cases import main

FLAGS = ["-O2", "-fPIE", "-fstack-protector-strong", "-fstack-clash-protection", "-D_FORTIFY_SOURCE=2"]


def body():
    package, build = sys.argv[1:]
    with tempfile.TemporaryDirectory(prefix="ringfort-package-") as root:
        run(["dpkg-deb", "--extract", package, root], 300)
        headers = run(
            ["readelf", "--wide", "--file-header", "--program-headers", "--dynamic", f"{root}/usr/bin/ringfort"]
        )
    for pattern in ("GNU_RELRO", r"Flags:.* NOW", r"Flags:.* PIE", r"GNU_STACK.* RW +0"):
        check(re.search(pattern, headers), f"readelf shows no {pattern} in the packaged program")
    # The program does not show how each file was compiled: a static library has the same symbols.
    with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as file:
        commands = [entry["command"] for entry in json.load(file)]
    shipped = [
        command for command in commands if re.search(r"CMakeFiles/(ringfort|rf_(?!mutant|testlib)\w+)\.dir", command)
    ]
    check(len(shipped) > 100, f"only {len(shipped)} source files were found")
    flags = FLAGS + ["-mbranch-protection=pac-ret+bti"] * ("AArch64" in headers)
    for command in shipped:
        check(all(flag in command.split() for flag in flags), f"one of {flags} is missing from: {command}")


if __name__ == "__main__":
    main(body)
