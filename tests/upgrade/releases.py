"""Checks that the recordings of each release are unchanged, and that the peer protocol still has the numbers of
version 2.0 and later.

    python3 -m tests.upgrade.releases [--record RINGFORT TEST_RELEASED_FORMATS]

--record adds the recordings of this build to golden/, unless its release has some already.
"""

import hashlib
import os
import pathlib
import re
import shutil
import sys

from chaos.support.checks import check, check_equal
from chaos.support.processes import ROOT, module_command, run
from tests.docs import peer_protocol
from tests.support.cases import main

HERE = pathlib.Path(__file__).resolve().parent
RELEASES = HERE / "releases"
ADVICE = "see docs/internals/format-changes.md"
# The earlier names of fields that have kept their number and their meaning.
RENAMED = {"field op 18 no_digest NUMBER bool": "field op 18 compares NUMBER bool"}
# A value for each kind of option that has no default, or whose values the reference does not list.
EXAMPLES = {
    "text": "/etc/ringfort/file",
    "name": "name-1",
    "host:port": "host.example:6379",
    "event class letters": "KEAmnoc",
    "major.minor.patch": "7.2.4",
    "size": "2gb",
    "list of host:port": "a:6379,[::1]:6379",
    "list of host:port=host:port": "a:8379=b:8379",
    "list of name@host:port": "n1@a:8379 rack=eu/r1 weight=2,n2@b:8379",
    "list of region=count": "eu=3,us=3,tie=1",
}


def frozen():
    """Return the recorded digest of each release."""
    return dict(line.split() for line in RELEASES.read_text().splitlines() if not line.startswith("#"))


def digest(directory):
    files = sorted(directory.iterdir())
    return hashlib.sha256(
        b"".join(path.name.encode() + hashlib.sha256(path.read_bytes()).digest() for path in files)
    ).hexdigest()


def protocol_lines():
    """Yield the meaning of each number of the peer protocol. Recorded frames cannot show that two have changed places."""
    for message in peer_protocol.MESSAGES.values():
        yield f"message {message.number} {message.name} {message.body}"
    for tag, struct in peer_protocol.STRUCTS.items():
        yield from (f"field {tag} {field.number} {field.name} {field.shape} {field.type}" for field in struct.fields)
    for row in peer_protocol.enum_lines():
        yield from (f"value {row.split()[1]} {number} {name}" for number, name in re.findall(r"(\d+) `(\w+)`", row))


def configuration_lines():
    """Yield a line for the default of each option, for each of its words, and for both ends of its range."""
    table = (ROOT / "docs/reference/configuration.md").read_text()
    for row in re.findall(r"^\| `.*", table, re.M):
        name, default, allowed = (cell.strip(" `") for cell in row.split("|")[1:4])
        values = [default]
        for part in re.split(r", or |, | or ", allowed):
            if part in EXAMPLES and allowed != "text or json":
                values.append(EXAMPLES[part])
            elif re.fullmatch(r"\S+( to \S+)?", part):
                values += part.split(" to ")
        yield from (f"{name} = {value}" for value in dict.fromkeys(values) if value)


def write_lines(path, lines):
    path.write_text("".join(f"{line}\n" for line in lines))


def record(ringfort, unit_test):
    version = run([ringfort, "--version"]).split()[1]
    check("-" not in version, f"{version} is not a release: remove the suffix in CMakeLists.txt")
    release = version.rpartition(".")[0]
    check(
        release not in frozen(),
        f"the formats of {release} are frozen, and only a new release can be recorded; {ADVICE}",
    )
    directory = HERE / "golden" / release
    shutil.rmtree(directory, ignore_errors=True)  # An earlier attempt has failed.
    directory.mkdir(parents=True)
    write_lines(directory / "protocol.txt", protocol_lines())
    write_lines(directory / "ringfort.conf", configuration_lines())
    run([unit_test], cwd=ROOT, env={**os.environ, "RECORD_RELEASE": str(directory)})
    run(module_command("tests.upgrade.stored_data", ringfort, "--record", directory), 300, cwd=ROOT)
    run(module_command("tests.upgrade.seven_nodes", ringfort, "--record"), 300, cwd=ROOT)
    RELEASES.write_text(f"{RELEASES.read_text()}{release} {digest(directory)}\n")
    print(f"Recorded {directory.relative_to(ROOT)}. Commit all changes in {HERE.relative_to(ROOT)}.")


def verify():
    project = (ROOT / "CMakeLists.txt").read_text()
    major, minor = re.search(r"project\(ringfort VERSION (\d+)\.(\d+)", project).groups()
    is_unreleased = minor == "0" and '"${PROJECT_VERSION}-dev"' in project
    check(is_unreleased or f"{major}.0" in frozen(), f"{RELEASES} lacks the first release of this major version")
    check_equal(
        {directory.name: digest(directory) for directory in (HERE / "golden").iterdir()},
        frozen(),
        f"the digests of the recordings, which must never change ({ADVICE})",
    )
    current = set(protocol_lines())
    for name in (name for name in frozen() if not name.startswith("1.")):
        recorded = (HERE / "golden" / name / "protocol.txt").read_text().splitlines()
        lost = [line for line in recorded if RENAMED.get(line, line) not in current]
        check(
            not lost,
            "\n".join([f"the peer protocol of {name} has these numbers, and this build does not; {ADVICE}", *lost]),
        )


if __name__ == "__main__":
    main(lambda: record(*map(os.path.abspath, sys.argv[2:])) if sys.argv[1:2] == ["--record"] else verify())
