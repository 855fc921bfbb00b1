"""Builds the files of a release in build/dist, and verifies them: `./dev release`.

Each package is installed in a bare root of its system and architecture, and must serve there. So must each image, as it is read
back from the archive, and each portable archive, in a root that has only glibc. SHA256SUMS is written only after that.
Nothing is published.

This needs root, a Debian mirror, micromamba, and Linux 6.7 or later, where a user namespace can have emulators of its own.
"""

import argparse
import ctypes
import functools
import os
import pathlib
import re
import shlex
import shutil
import struct
import subprocess
import sys
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.processes import module_command, run
from tests.packaging.images import Store
from tests.packaging.machines import ROOT
from tests.packaging.roots import KEPT, NATIVE, Builder, bare_debian, build_package
from tests.support.cases import main
from tools.portable import archive_name, build_in_root

VERSION = "".join(
    re.search(
        r'project\(ringfort VERSION (\S+) .*\nset\(RINGFORT_VERSION "\${PROJECT_VERSION}(.*)"',
        (ROOT / "CMakeLists.txt").read_text(),
    ).groups()
)
OUTPUT = ROOT / "build/dist"
CHART = ROOT / "packaging/helm/ringfort"
LOCAL_REPOSITORY = "localhost/ringfort"
SUITES = {"bookworm": "debian12", "trixie": "debian13"}
IMAGE_SUITE = "bookworm"
ARCHITECTURES = {
    "amd64": ("x86_64", 62),
    "arm64": ("aarch64", 183),
}  # The name in QEMU, and the number in an ELF header.
CLONE_NEWNS, CLONE_NEWUSER = 0x20000, 0x10000000
SERVES = """
    set -x
    test "$(dpkg --print-architecture)" = {architecture}
    test "$(ringfort --version)" = "ringfort {version}"
    {server} --request-timeout-ms 60000 &
    ringfort status --wait 600
    ringfort bench --connections 2 --requests 200 --quiet
    kill $!
    wait $!"""

say = functools.partial(print, flush=True)


def check_tag(tag):
    check(
        tag == f"v{VERSION}" and "-" not in VERSION,
        f"{tag} cannot be released: CMakeLists.txt has the version {VERSION}, and the tag vX.Y.Z needs the version X.Y.Z",
    )
    check(
        tag in run(["git", "tag", "--points-at", "HEAD"], cwd=ROOT).split(),
        f"the current commit does not have the tag {tag}",
    )
    changes = run(["git", "status", "--porcelain"], cwd=ROOT)
    check(not changes, f"the working tree differs from {tag}:\n{changes}")


def notes_of(changelog: str, version: str) -> str:
    """Return the first section of the changelog, which must be that of this version."""
    heading, _, text = changelog.split("\n## ")[1].partition("\n")
    check_equal(heading, "Unreleased" if version.endswith("-dev") else version, "the first section of CHANGELOG.md")
    return text.strip() + "\n"


def make_chart(helm, repository, scratch):
    values = shutil.copytree(CHART, scratch / "chart") / "values.yaml"
    values.write_text(values.read_text().replace(LOCAL_REPOSITORY, repository))
    run([helm, "package", values.parent, "--destination", OUTPUT])
    archive = OUTPUT / f"ringfort-{VERSION}.tgz"
    run([helm, "lint", "--strict", archive])
    objects = run([helm, "template", "ringfort", archive, "--set=backup.location=s3://bucket,monitoring.rules=true"])
    check_equal(set(re.findall(r' image: "(.*)"', objects)), {f"{repository}:{VERSION}"}, "the images of the chart")
    say(f"ok {archive.name} names {repository}:{VERSION}")


def make_site(scratch):
    name = f"ringfort-{VERSION}-site"
    run([sys.executable, "-B", "-m", "mkdocs", "build", "--site-dir", scratch / name], 600, cwd=ROOT)
    run(["tar", "-czf", OUTPUT / f"{name}.tar.gz", "-C", scratch, name])
    say(f"ok {name}.tar.gz")


def make_package(suite, architecture):
    package = build_package(suite, architecture)
    check_equal(
        package.name,
        f"ringfort_{VERSION.replace('-', '~')}-{SUITES[suite]}_{architecture}.deb",
        "the name of the package",
    )
    return pathlib.Path(shutil.copy(package, OUTPUT))


def make_portable(architecture: str) -> pathlib.Path:
    archive = build_in_root(architecture)
    check_equal(archive.name, archive_name(VERSION, architecture), "the name of the portable archive")
    return pathlib.Path(shutil.copy(archive, OUTPUT))


def verify_portable(archive: pathlib.Path) -> None:
    run(module_command("tests.packaging.portable", archive), 7200, cwd=ROOT)
    say(f"ok {archive.name} serves with only glibc")


def enter_emulation(architecture):
    """Move this process into a user namespace in which QEMU runs the programs of `architecture`. All users keep their ids."""
    name, number = ARCHITECTURES[architecture]
    with Builder(
        "trixie", architecture
    ) as builder:  # The cross build has installed this QEMU, which is linked statically.
        qemu = builder.root.upper / f"usr/bin/qemu-{name}"
    # Only a process outside the namespace may map more than one user.
    mapper = subprocess.Popen(
        ["sh", "-ec", "read go; for id in uid gid; do cat /proc/$$/${id}_map >/proc/$PPID/${id}_map; done"],
        stdin=subprocess.PIPE,
    )
    check(ctypes.CDLL(None).unshare(CLONE_NEWUSER | CLONE_NEWNS) == 0, "cannot create a user namespace")
    mapper.communicate(b"\n")
    check(mapper.returncode == 0, "cannot map the users of the namespace")
    run(["mount", "-t", "binfmt_misc", "emulators", "/proc/sys/fs/binfmt_misc"])
    magic, mask = (
        "".join(f"\\x{byte:02x}" for byte in struct.pack("<4s14xH", *fields))
        for fields in ((b"\x7fELF", number), (b"\xff" * 4, 0xFFFF))
    )
    pathlib.Path("/proc/sys/fs/binfmt_misc/register").write_text(f":qemu:M::{magic}:{mask}:{qemu}:PF")


def bare_root(suite, architecture):
    return bare_debian(
        KEPT / (suite if architecture == NATIVE else f"{suite}-{architecture}/bare"), suite, architecture
    )


def verify_package(store, package, suite, architecture):
    container = store.from_root(bare_root(suite, architecture))
    store.buildah("copy", container, package, "/tmp/")
    store.execute(container, "apt-get update; apt-get install -y --no-install-recommends /tmp/*.deb", is_online=True)
    server = "setpriv --reuid=ringfort --regid=ringfort --clear-groups ringfort server -c /etc/ringfort/ringfort.conf"
    store.execute(container, SERVES.format(architecture=architecture, version=VERSION, server=server))
    say(f"ok {package.name} installs and serves")


def make_image(store, packages):
    archive = OUTPUT / f"ringfort-{VERSION}-image.tar"
    store.buildah("manifest", "create", "index")
    for architecture in ARCHITECTURES:
        name = store.build(bare_root(IMAGE_SUITE, architecture), packages[IMAGE_SUITE, architecture])
        store.buildah("manifest", "add", "index", f"containers-storage:{name}")
    store.buildah(
        "manifest", "push", "--all", "--format=oci", "index", f"oci-archive:{archive}:{LOCAL_REPOSITORY}:{VERSION}"
    )
    return archive


def verify_image(store, archive, architecture):
    container = store.buildah("from", "--quiet", f"--arch={architecture}", f"oci-archive:{archive}")
    config = store.config(container)
    store.execute(
        container,
        SERVES.format(
            architecture=architecture, version=VERSION, server=shlex.join(config["Entrypoint"] + config["Cmd"])
        ),
    )
    say(f"ok {archive.name} serves on {architecture}")


def body():
    parser = argparse.ArgumentParser(
        prog="./dev release", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("helm", help=argparse.SUPPRESS)
    parser.add_argument("tag", nargs="?", help="refuse any version or source tree other than that of this tag")
    parser.add_argument(
        "--repository", default=LOCAL_REPOSITORY, help="where the chart expects the image (default %(default)s)"
    )
    given = parser.parse_intermixed_args()
    if given.tag is not None:
        check_tag(given.tag)
    check(os.geteuid() == 0, "a release needs root, to mount file systems")
    check([*map(int, re.findall(r"\d+", os.uname().release))] >= [6, 7], "a release needs Linux 6.7 or later")
    os.umask(0o022)
    shutil.rmtree(OUTPUT, ignore_errors=True)
    OUTPUT.mkdir(parents=True)
    (OUTPUT / f"ringfort-{VERSION}-notes.md").write_text(notes_of((ROOT / "CHANGELOG.md").read_text(), VERSION))
    with tempfile.TemporaryDirectory(prefix="scratch-", dir=OUTPUT) as name:
        scratch = pathlib.Path(name)
        make_chart(given.helm, given.repository, scratch)
        make_site(scratch)
        packages = {
            (suite, architecture): make_package(suite, architecture)
            for suite in SUITES
            for architecture in ARCHITECTURES
        }
        portables = [make_portable(architecture) for architecture in ARCHITECTURES]
        enter_emulation(*ARCHITECTURES.keys() - {NATIVE})
        for portable in portables:
            verify_portable(portable)
        store = Store(scratch / "store")
        for (suite, architecture), package in packages.items():
            verify_package(store, package, suite, architecture)
        archive = make_image(store, packages)
        for architecture in ARCHITECTURES:
            verify_image(Store(scratch / architecture), archive, architecture)
    sums = run(["sha256sum", *sorted(os.listdir(OUTPUT))], 600, cwd=OUTPUT)
    (OUTPUT / "SHA256SUMS").write_text(sums)
    say(f"{sums}The files are in {OUTPUT.relative_to(ROOT)}.")


if __name__ == "__main__":
    main(body)
