"""Runs Redis's test suite against Ringfort in the suite's external server mode.

    python3 -m tests.compat.redis_suite.suite RINGFORT DIRECTORY [--again] [--cluster-mode] [UNIT ...]

The script downloads Debian's Redis source into DIRECTORY and starts a three-node cluster. Units
that start their own servers, such as the AUTH and ACL units, get a single node each (server.py).
skipped.txt lists the skipped tests with reasons. --again runs them too and lists those that now
pass. --cluster-mode uses the cluster-mode listener of a single node, because the suite expects one
node to serve all slots.

The exit status is 1 if a test fails that skipped.txt does not list.
"""

import argparse
import collections
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tarfile
import tempfile

from chaos.support.checks import Failed, check
from chaos.support.cluster import Cluster
from chaos.support.processes import run
from tests.support.cases import main

HERE = os.path.dirname(os.path.abspath(__file__))

VERSION = "7.0.15"  # The Redis version that skipped.txt is based on.
SKIPPED = os.path.join(HERE, "skipped.txt")
IN_MEMORY = "/dev/shm"  # The tests run their transactions in sequence, and would mostly wait for fsync.
UNIT_S = 3600
TEST_S = 900  # One test runs 20,000 transactions in sequence.
# Excuse: Of Redis's integration tests, only those of its tools run. Tests that need a server of their own run only in
# the units of OWN, and not in cluster mode.
KINDS = ("unit/", "integration/redis-")
# A long timeout tolerates a busy machine. The suite begins each test with DEBUG LOG.
OPTIONS = {
    "enable-debug-command": "yes",
    "request-timeout-ms": 20000,
    "sync": "os",
    "script-max-time-ms": 30000,
    "txn-max-time-ms": 60000,
}
# These units start their own servers, which server.py provides.
OWN = ("unit/auth", "unit/acl", "unit/acl-v2", "unit/limits", "unit/maxmemory")
# Excuse: Only the units about strings check `OBJECT ENCODING`. Ringfort does not have Redis's encodings of collections,
# and `CONFIG SET` of their thresholds has no effect.
CHECK_ENCODING = ("unit/type/string", "unit/type/incr", "unit/bitops")
# The script makes these replacements in the tests.
REWORDED = {
    # Excuse: The test for leaks in Lua allows the memory of two interpreters. A node starts a second one if it renews
    # its copy of the functions during a call.
    "[s used_memory_lua] < 1024*100": "[s used_memory_lua] < 2*1024*100",
    # Excuse: The tests are changed to expect the new texts of the errors that Redis 7.2 has reworded.
    "*NOPERM*keys*": "*NOPERM*key*",
    "*NOPERM*channels*": "*NOPERM*channel*",
    'assert_equal "This user has no': 'assert_match "User * has no',
    "{This user has no": "{User * has no",
    '"*no longer exists*"': '"*NOGROUP*"',
}
# Excuse: In cluster mode, the deletion of a missing library is not tested. A cluster client sends `FUNCTION DELETE` to
# every node, and the first one deletes the library for all of them.
SKIPPED_IN_CLUSTER_MODE = {"FUNCTION - test delete on not exiting library"}
RESULT = re.compile(r"\[(ok|err|skip|ignore|exception)\]: (.*)")


# --- the source -----------------------------------------------------------------------------------


def apt(directory, *words):
    """Run apt-get with private package lists, leaving the system's lists alone."""
    own = [
        f"Dir::Etc::SourceList={directory}/sources.list",
        "Dir::Etc::SourceParts=/dev/null",
        f"Dir::State::Lists={directory}/lists",
        f"Dir::Cache={directory}/cache",
    ]
    return run(["apt-get", "-q", *[word for option in own for word in ("-o", option)], *words], 600, cwd=directory)


def fetch(directory):
    """Download and unpack Redis's source from this machine's Debian mirror. Return its directory."""
    source = os.path.join(directory, f"redis-{VERSION}")
    if os.path.isdir(source):
        return source
    mirrors = run(
        [
            "apt-get",
            "indextargets",
            "--format",
            "$(REPO_URI) $(RELEASE) $(COMPONENT)",
            "Created-By: Packages",
            "Component: main",
            "Release: bookworm",
        ]
    ).split("\n")
    mirror = next(iter(filter(None, mirrors)), "http://deb.debian.org/debian bookworm main")
    for name in ("lists/partial", "cache/archives/partial"):
        os.makedirs(os.path.join(directory, name), exist_ok=True)
    with open(os.path.join(directory, "sources.list"), "w", encoding="utf-8") as file:
        file.write(f"deb-src {mirror}\n")
    apt(directory, "update")
    apt(directory, "source", "--download-only", "redis")
    archive = os.path.join(directory, f"redis_{VERSION}.orig.tar.gz")
    check(os.path.exists(archive), f"Debian has another Redis than {VERSION}: see {directory}")
    with tempfile.TemporaryDirectory(dir=directory) as fresh:
        with tarfile.open(archive) as packed:
            packed.extractall(fresh)
        os.rename(os.path.join(fresh, os.listdir(fresh)[0]), source)
    for name in ("redis-cli", "redis-benchmark"):  # The suite expects them in its build directory.
        os.symlink(shutil.which(name), os.path.join(source, "src", name))
    return source


def reword(source):
    for unit in ("acl", "acl-v2", "scripting", "type/stream-cgroups"):
        path = pathlib.Path(source, "tests", "unit", unit + ".tcl")
        text = path.read_text(encoding="latin-1")
        for old, new in REWORDED.items():
            text = text.replace(old, new)
        path.write_text(text, encoding="latin-1")


# --- skipped tests


def read_skipped():
    """The names of tests and units whose results do not count."""
    with open(SKIPPED, encoding="utf-8") as file:
        return {line.removeprefix("!") for line in map(str.rstrip, file) if line and line[0] != "#"}


# --- one unit -------------------------------------------------------------------------------------


def run_unit(source, port, unit, *more):
    """Run a unit. Return [result, name, output] for each of its tests."""
    where = ["--clients", "1"] if unit in OWN else ["--host", "127.0.0.1", "--port", str(port)]
    # --durable continues after a test raises an error. At its own timeout, the suite names the test.
    command = ["./runtest", *where, "--durable", "--dont-clean", "--timeout", str(TEST_S), "--single", unit, *more]
    if unit not in CHECK_ENCODING:
        command.append("--ignore-encoding")
    try:
        said = run(command, UNIT_S, check_status=False, cwd=source)
    except subprocess.TimeoutExpired as expired:
        said = (expired.output or b"").decode(errors="replace") + f"\n[exception]: no end after {UNIT_S} s\n"
    said = re.sub(r"\x1b\[[0-9;]*m", "", said).partition("\n                   The End\n")[0]
    said = said.replace("[TIMEOUT]: clients state report follows.", f"[exception]: no test has ended for {TEST_S} s")
    results = []
    for line in said.split("\n"):
        found = RESULT.fullmatch(line)
        if found:
            name = re.sub(r" \(\d+ ms\)$| in tests/\S+\.tcl$", "", found[2])
            results.append([found[1], name, ""])
        elif results and results[-1][0] in ("err", "exception") and not line.startswith("["):
            results[-1][2] += f"    {line}\n"
    return results


def report(unit, results, skipped):
    """Print a unit's results. Return the names of the unexpected failures."""
    found = collections.Counter(result for result, _, _ in results)
    failed = [
        name
        for result, name, _ in results
        if result in ("err", "exception") and name not in skipped and unit not in skipped
    ]
    if found["ok"] + found["skip"] + len(failed) > 0:
        print(f"{unit}: {found['ok']} passed, {found['skip']} skipped, {len(failed)} failed", flush=True)
    for result, name, words in results:
        if result == "ok" and name in skipped:
            print(f"  passes, though it is in skipped.txt: {name}", flush=True)
        elif name in failed:
            print(f"  FAILED: {name}\n{words}", flush=True)
    return [f"{unit}: {name}" for name in failed]


def run_suite():
    parser = argparse.ArgumentParser()
    parser.add_argument("ringfort", type=os.path.abspath)
    parser.add_argument("directory", type=os.path.abspath)
    parser.add_argument("--again", action="store_true")
    parser.add_argument("--cluster-mode", action="store_true")
    parser.add_argument("units", nargs="*")
    given = parser.parse_intermixed_args()  # --again may precede the units.
    os.makedirs(given.directory, exist_ok=True)
    source = fetch(given.directory)
    reword(source)
    skipped = read_skipped() | (SKIPPED_IN_CLUSTER_MODE if given.cluster_mode else set())
    if os.access(IN_MEMORY, os.W_OK):
        tempfile.tempdir = IN_MEMORY
    known = [name for name in run(["./runtest", "--list-tests"], cwd=source).split() if name.startswith(KINDS)]
    units = [name if name.startswith(KINDS) else f"unit/{name}" for name in given.units]
    for unit in set(units) - set(known):
        raise Failed(f"Redis's suite has no {unit}; it has {' '.join(known)}")
    whole = 0
    totals = collections.Counter()
    failed = []
    mode = ["--cluster-mode", "--singledb"] if given.cluster_mode else []
    os.environ["RINGFORT"] = given.ringfort
    server = os.path.join(source, "src", "redis-server")
    if os.path.lexists(server):
        os.unlink(server)
    os.symlink(os.path.join(HERE, "server.py"), server)
    with Cluster(given.ringfort, 1 if mode else 3, OPTIONS) as cluster:
        port = cluster[0].cluster_port if mode else cluster[0].port
        for unit in units or known:
            if unit in OWN and mode:
                continue
            if unit in skipped and not units and not given.again:
                whole += 1
                continue
            more = [] if given.again else ["--skipfile", SKIPPED]
            # Excuse: In the units on scripts and consumer groups, the tests that need `DEBUG` do not run. One group of
            # each unit calls it or sets appendfsync outside any test that could be skipped.
            if unit in ("unit/scripting", "unit/type/stream-cgroups"):
                more += ["--tags", "-needs:debug"]
            results = run_unit(source, port, unit, *mode, *more)
            for result in results:
                if result[0] == "err" and result[1] in skipped:
                    result[0] = "skip"
            totals.update(result for result, _, _ in results)
            failed += report(unit, results, skipped)
    print(f"\nnot for external servers: {totals['ignore']} tests; units that are skipped as a whole: {whole}")
    print("".join(f"FAILED {name}\n" for name in failed), end="")
    print(f"{totals['ok']} passed, {totals['skip']} skipped, {len(failed)} failed")
    sys.exit(0 if totals["ok"] > 0 and not failed else 1)


if __name__ == "__main__":
    main(run_suite)
