"""Tests the portable archive: `./dev package --portable --test`.

    python3 -m tests.packaging.portable ARCHIVE [PACKAGE]

The archive first runs as the user nobody, in a root that has only conda-forge's glibc 2.34. With the Debian package of the
same build, it then runs on this machine, beside the package's program. The test needs root and micromamba.
"""

import contextlib
import ctypes
import os
import pathlib
import re
import shutil
import signal
import sys
import tempfile
import urllib.request

from chaos.support.checks import check, check_equal
from chaos.support.ports import reserve_ports
from chaos.support.processes import ROOT, module_command, read_text, run, spawn, stop
from chaos.support.resp import Connection, served
from chaos.support.waiting import wait_until
from tests.packaging.architectures import ENDLESS, all_types_move, mixed_cluster_serves
from tests.support.cases import main, run_cases
from tests.support.certificates import Authority
from tools.conda import GLIBC, PLATFORMS, environment
from tools.portable import LIBRARIES, OF_GLIBC, TRIPLETS, elf_files, from_debian, later_glibc_versions

NOBODY = 65534
HOST = "store.example"
SECONDS = 900  # The archive of another architecture is emulated.
OPTIONS = ["--partitions", "64", "--request-timeout-ms", "60000", "--disk-reserve", "0"]
LOADERS = {"amd64": "/lib64/ld-linux-x86-64.so.2", "arm64": "/lib/ld-linux-aarch64.so.1"}
CLONE_NEWNS, MS_BIND, MS_REC, MS_PRIVATE, PR_SET_PDEATHSIG = 0x20000, 0x1000, 0x4000, 0x40000, 1
OF_KERNEL = ("proc", "dev/null", "dev/urandom")
STATIC = ("rocksdb", "snappy", "lz4", "libzstd", "bzip2", "zlib", "jemalloc", "xxhash", "msgpack-c", "node-chart.js")
FAULTS = """\
nodes 3
clock n1 +5s
slow-disk n2 5ms
isolate n3
wait 2s
heal
"""


def unpack(archive, directory):
    directory.mkdir(parents=True)
    run(["tar", "-xzf", archive, "-C", directory, "--strip-components=1"], SECONDS)


class BareRoot:
    """A root with glibc, the kernel's files, a host name, the archive in `home`, and /tmp as the working directory."""

    def __init__(self, archive, directory):
        self.architecture = re.search(r"-linux-(\w+)\.tar\.gz$", archive.name)[1]
        self.directory, self.home, self.work = directory, "/opt/ringfort", directory / "tmp"
        for name in ("lib", "lib64", "etc", "proc", "dev/shm", "tmp"):
            (directory / name).mkdir(parents=True)
        for name in ("dev/shm", "tmp"):
            (directory / name).chmod(0o1777)
        for name in OF_KERNEL[1:]:
            (directory / name).touch()
        package = f"sysroot_{PLATFORMS[self.architecture]}={GLIBC}"
        glibc = environment(ROOT / f"build/portable/glibc-{self.architecture}", self.architecture, package)
        for path in glibc.glob("*/sysroot/lib64/*"):
            if OF_GLIBC.fullmatch(path.name):
                shutil.copy(path, directory / "lib64")
        loader = self.outside(LOADERS[self.architecture])
        if not loader.exists():
            loader.symlink_to(f"../lib64/{loader.name}")
        (directory / "etc/hosts").write_text(f"127.0.0.1 localhost {HOST}\n")
        (directory / "etc/nsswitch.conf").write_text("hosts: files\n")
        unpack(archive, self.outside(self.home))

    def outside(self, path):
        return self.directory / path.lstrip("/")

    def enter(self):
        """Run this between fork and exec. Only that process sees the mounts, so the root can be deleted safely."""
        libc = ctypes.CDLL(None)
        check(libc.unshare(CLONE_NEWNS) == 0, "a mount namespace")
        check(libc.mount(None, b"/", None, MS_REC | MS_PRIVATE, None) == 0, "private mounts")
        for name in OF_KERNEL:
            check(libc.mount(f"/{name}".encode(), bytes(self.outside(name)), None, MS_BIND | MS_REC, None) == 0, name)
        os.chroot(self.directory)
        os.chdir("/tmp")
        os.setgroups([])
        os.setgid(NOBODY)
        os.setuid(NOBODY)
        libc.prctl(PR_SET_PDEATHSIG, signal.SIGTERM)

    def run(self, command, check_status=True, **variables):
        return run([*map(str, command)], SECONDS, check_status, preexec_fn=self.enter, env=variables)

    def ringfort(self, *words, **more):
        return self.run([f"{self.home}/bin/ringfort", *words], **more)

    @contextlib.contextmanager
    def running(self, ready, *words):
        """Run a subcommand until the end of the block, which begins once ready(its output) is true."""
        log = self.directory.with_suffix(".log")
        log.write_text("")
        command = [f"{self.home}/bin/ringfort", *map(str, words), *OPTIONS]
        process = spawn(command, log, (), preexec_fn=self.enter, env={})

        def is_ready():
            check(process.poll() is None, f"ringfort {words[0]} has exited:\n{read_text(log)}")
            return ready(read_text(log))

        try:
            wait_until(is_ready, lambda: f"ringfort {words[0]} serves:\n{read_text(log)}", SECONDS)
            check_equal(os.stat(f"/proc/{process.pid}").st_uid, NOBODY, "the user")
            yield
        finally:
            status = stop(process, SECONDS)
        check_equal(status, 0, f"{read_text(log)}\nthe exit status")

    def demo(self, port, *words):
        return self.running(lambda text: "Ctrl-C stops all nodes" in text, "demo", "--port", port, *words)


def old_loader_resolves_every_symbol_of_every_file(root):
    loader = LOADERS[root.architecture]
    check(f"version {GLIBC}." in root.run([loader, "--version"]), "the version of glibc")
    files = elf_files(root.outside(root.home))
    check(len(files) > 20, f"the archive has programs and libraries: {files}")
    for path in files:
        check_equal(later_glibc_versions(path), [], f"the later symbol versions of {path.name}")
        name = f"/{path.relative_to(root.directory)}"
        # A library is found through the program that loads it.
        search = ["--library-path", f"{root.home}/{LIBRARIES}"] * (LIBRARIES in name)
        output = root.run([loader, *search, name], LD_TRACE_LOADED_OBJECTS="1", LD_WARN="1", LD_BIND_NOW="1")
        check("libc.so.6" in output and not re.search("not found|undefined symbol", output), f"{name}:\n{output}")


def everything_has_its_license(root):
    home = root.outside(root.home)
    check("Apache License" in (home / "LICENSE").read_text(), "the license of Ringfort")
    check("bin/ringfort demo" in (home / "README.md").read_text(), "the README")
    table = (home / "licenses/CONTENTS").read_text().partition(" WHERE\n")[2]
    rows = {name: files for name, _, _, *files in map(str.split, table.splitlines())}
    listed = {*rows, *(file for files in rows.values() for file in files)}
    check_equal({*STATIC, *os.listdir(home / LIBRARIES)} - listed, set(), "what CONTENTS omits")
    for name in rows:
        text = (home / f"licenses/{name}.txt").read_text()
        check("copyright" in text.lower(), f"the notices of {name}")
        for common in re.findall(r"/usr/share/(common-licenses/[\w.-]*\w)", text):
            check((home / "licenses" / common).exists(), f"{name} refers to {common}")


def demo_serves_scripts_the_console_and_backups_and_can_be_moved(root):
    port = reserve_ports()
    with root.demo(port), Connection(port, SECONDS) as connection:
        script = "return redis.call('set', KEYS[1], cjson.encode({bit.tohex(bit.rol(1, 4), 2)}))"
        check_equal(served(connection, "EVAL", script, 1, "key"), "OK", "the reply of a script")
        check("script-max-time-ms" in (reply := connection.call("EVAL", ENDLESS, 0)), f"an endless script: {reply}")
        browser = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        for path, text in (("", b"console/chart.min.js"), ("console/chart.min.js", b"Chart.js")):
            with browser.open(f"http://127.0.0.1:{port + 2000}/{path}", timeout=SECONDS) as page:
                check(text in page.read(), f"the console's /{path}")
        check("n3" in root.ringfort("ring", "-h", HOST, "-p", port), "the ring, through a host name")
        root.ringfort("backup", "-h", HOST, "-p", port, "backup")
        check_equal(served(connection, "SET", "later", "value"), "OK", "SET")
    root.outside(root.home).rename(root.outside("/opt/another place"))
    root.home = "/opt/another place"
    with root.demo(port), Connection(port + 1, SECONDS) as connection:
        check_equal(served(connection, "MGET", "key", "later"), [b'["10"]', b"value"], "the data after the move")
    with root.demo(port, "--dir", "empty", "--nodes", 1), Connection(port, SECONDS) as connection:
        root.outside("/tmp/ringfort").symlink_to(f"{root.home}/bin/ringfort")
        root.run(["/tmp/ringfort", "restore", "-p", port, "backup"])
        check_equal(served(connection, "MGET", "key", "later"), [b'["10"]', None], "the restored data")


def instances_serve_with_tls_and_the_authorities_of_rhel(root):
    authority = Authority(root.work, "authority")
    os.chown(authority.issue("server").key, NOBODY, NOBODY)
    port = reserve_ports()
    status = ["status", "--tls", "-h", "localhost", "-p", port]
    settings = {
        "instances": 2,
        "node-name": "host",
        "data-dir": "instances",
        "client-listen": f"localhost:{port}",
        "peer-listen": f"127.0.0.1:{port + 1000}",
        "tls-cert-file": "server.crt",
        "tls-key-file": "server.key",
        "tls-ca-cert-file": "authority.crt",
        "tls-auth-clients": "no",
    }
    (root.work / "host.conf").write_text("".join(f"{key} = {value}\n" for key, value in settings.items()))

    def has_both_members(_):
        return "reaches 2 of 2 members" in root.ringfort(*status, "--cacert", "authority.crt", check_status=False)

    def is_trusted(**variables):
        output = root.ringfort(*status, check_status=False, **variables)
        check(("verdict" in output) != ("certificate" in output), output)
        return "verdict" in output

    with root.running(has_both_members, "server", "-c", "host.conf"):
        check(not is_trusted(), "a system without authorities trusts nobody")
        root.outside("/etc/pki/tls/certs").mkdir(parents=True)
        shutil.copy(authority.cert, root.outside("/etc/pki/tls/certs/ca-bundle.crt"))
        check(is_trusted(), "the system's authorities are trusted")
        check(not is_trusted(SSL_CERT_FILE="/dev/null"), "SSL_CERT_FILE replaces the system's authorities")


def chaos_tool_names_the_missing_python(root):
    output = root.ringfort("chaos", "--list", check_status=False)
    check("needs /usr/bin/python3" in output, output)


class Programs:
    """The archive and the package, unpacked on this machine."""

    def __init__(self, archive, package, directory, architecture):
        self.directory, self.architecture = directory, architecture
        self.home = directory / "the archive"
        unpack(archive, self.home)
        run(["dpkg-deb", "--extract", package, directory / "package"], SECONDS)
        self.packaged = str(directory / "package/usr/bin/ringfort")
        self.portable = str(directory / "ringfort")
        os.symlink(self.home / "bin/ringfort", self.portable)


def check_of_symbol_versions_refuses_the_libraries_of_debian(programs):
    library, _ = from_debian(f"/usr/lib/{TRIPLETS[programs.architecture]}/libstdc++.so.6.*")
    check("GLIBC_2.36" in later_glibc_versions(library), f"{library} needs arc4random")


def program_is_that_of_the_package_with_its_own_libraries(programs):
    ours, theirs = (
        re.search(r"Build ID: \w+", run(["readelf", "--notes", program]))[0]
        for program in (programs.portable, programs.packaged)
    )
    check_equal(ours, theirs, "the build")
    system = f"/usr/lib/{TRIPLETS[programs.architecture]}"
    loaded = run([programs.portable], env={"LD_TRACE_LOADED_OBJECTS": "1", "LD_LIBRARY_PATH": system})
    for name, path in re.findall(r"(\S+) => (.*) \(", loaded):
        check(OF_GLIBC.fullmatch(name) or path.startswith(str(programs.home)), f"{name} comes from {path}")


def short_end_to_end_tests_pass(programs):
    for module, *more in (
        ["tests.e2e.disk.kill9"],
        ["tests.e2e.cluster.hints"],
        ["tests.docs.examples", ROOT / "README.md"],
    ):
        run(module_command(module, programs.portable, *more), SECONDS, cwd=ROOT)


def archive_and_package_share_a_cluster(programs):
    checker = str(programs.home / "libexec/ringfort/chaos/check_history")
    mixed_cluster_serves(programs.packaged, programs.portable, checker, 1, "./dev package --portable --test")


def archive_opens_the_stores_and_backups_of_the_package(programs):
    all_types_move(programs.packaged, programs.portable)


def chaos_tool_runs_on_the_oldest_python(programs):
    python = environment(ROOT / "build/portable/python", programs.architecture, "python=3.10") / "bin/python3"
    (programs.directory / "faults.chaos").write_text(FAULTS)
    command = [python, "-B", programs.home / "bin/ringfort-chaos", "--slow-machine", "faults.chaos"]
    check("Verdict: PASSED" in run(command, SECONDS, cwd=programs.directory), "the verdict")
    check(any(programs.directory.glob("chaos-reports/*/report.html")), "the report")


def body():
    check(os.geteuid() == 0, "this test needs root, to enter another root as another user")
    os.umask(0o022)
    archive, *package = (pathlib.Path(name).resolve() for name in sys.argv[1:])
    with tempfile.TemporaryDirectory(prefix="ringfort-portable-") as name:
        root = BareRoot(archive, pathlib.Path(name, "root"))
        run_cases(
            [
                old_loader_resolves_every_symbol_of_every_file,
                everything_has_its_license,
                demo_serves_scripts_the_console_and_backups_and_can_be_moved,
                instances_serve_with_tls_and_the_authorities_of_rhel,
                chaos_tool_names_the_missing_python,
            ],
            root,
        )
        if package:
            run_cases(
                [
                    check_of_symbol_versions_refuses_the_libraries_of_debian,
                    program_is_that_of_the_package_with_its_own_libraries,
                    short_end_to_end_tests_pass,
                    chaos_tool_runs_on_the_oldest_python,
                    archive_opens_the_stores_and_backups_of_the_package,
                    archive_and_package_share_a_cluster,
                ],
                Programs(archive, *package, pathlib.Path(name), root.architecture),
            )


if __name__ == "__main__":
    main(body)
