"""Builds and installs a clone of the last commit with plain CMake, as on a distribution other than Debian.

    python3 -m tests.packaging.from_source

The libraries are conda-forge's, in a prefix outside /usr, and have other names and versions than Debian's. CMake and the
compiler run in a mount namespace in which Debian's headers and libraries for building are absent, and so is Check.
The test needs root, micromamba and npm.
"""

import os
import pathlib
import re
import stat
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.cluster import Cluster
from chaos.support.processes import ROOT, run
from chaos.support.resp import served
from tests.packaging.roots import NATIVE
from tests.support.cases import main, run_steps
from tools.conda import environment
from tools.portable import OF_GLIBC

SECONDS = 7200
# The build must pass over the Python of RHEL 9, which is too old.
PACKAGES = (
    "rocksdb=11.*=*_default lua=5.1 libmicrohttpd libhiredis msgpack-c jansson jemalloc libuv xxhash openssl zstd zlib "
    "snappy lz4-c bzip2 python=3.9"
).split()
TITLES = (
    "OpenSSL libuv xxHash hiredis libmicrohttpd Jansson msgpack-c Lua Zstandard zlib jemalloc RocksDB Chart.js".split()
)
DEBIAN_PACKAGES = re.findall(r"^(\S+) \S+\.(?:h|pc|js) ", (ROOT / "cmake/packages.txt").read_text(), re.M)


class Machine:
    """This machine without the files of DEBIAN_PACKAGES, but with a clone and a prefix of libraries."""

    def __init__(self, directory):
        self.directory = directory
        self.clone, self.build, self.installed = directory / "clone", directory / "build", directory / "installed"
        self.prefix = environment(ROOT / "build/from-source/libraries", NATIVE, *PACKAGES)
        run(["npm", "install", "--global", "--prefix", self.prefix, "chart.js@3"], SECONDS)
        run(["git", "clone", "--depth=1", ROOT.as_uri(), self.clone], SECONDS)
        # In a layer of an overlay, the device 0:0 hides the file of the same name below it.
        for name in set(run(["dpkg-query", "--listfiles", *DEBIAN_PACKAGES], check_status=False).splitlines()):
            if name.startswith("/usr/") and not os.path.isdir(name):
                whiteout = directory / name.lstrip("/")
                whiteout.parent.mkdir(parents=True, exist_ok=True)
                os.mknod(whiteout, stat.S_IFCHR, os.makedev(0, 0))

    def run(self, *command, check_status=True):
        script = f'mount -t overlay -o lowerdir={self.directory}/usr:/usr overlay /usr; exec "$0" "$@"'
        return run(["unshare", "--mount", "sh", "-ec", script, *command], SECONDS, check_status)

    def configure(self, *options, **more):
        """Optimisation would only make the build slower."""
        flags = ["-GNinja", "-DCMAKE_BUILD_TYPE=None", "-DCCACHE=OFF"]
        return self.run("cmake", "-S", self.clone, "-B", self.build, *flags, *options, **more)

    def install(self):
        self.run("cmake", "--build", self.build, "--target", "installable")
        self.run("cmake", "--install", self.build, "--prefix", self.installed)

    def loaded_libraries(self):
        return dict(re.findall(r"(\S+) => (.*)", run(["ldd", self.installed / "bin/ringfort"])))


def missing_in(output):
    return re.findall(r"^    ([\w.-]+)", output.partition("has not found:")[2].partition("Install them")[0], re.M)


def check_installed_program_serves(machine):
    for name, path in machine.loaded_libraries().items():
        check(OF_GLIBC.fullmatch(name) or path.startswith(str(machine.prefix)), f"{name} comes from {path}")
    program = str(machine.installed / "bin/ringfort")
    with Cluster(program, options={"partitions": 16, "request-timeout-ms": 60000}) as cluster:
        with cluster[0].connect(120) as connection:
            served(connection, "EVAL", "return redis.call('set', KEYS[1], bit.bor(1, 2))", 1, "key")
            run([program, "backup", "-p", str(cluster[0].port), os.path.join(cluster.root, "backup")], SECONDS)
            run([program, "compact", "-p", str(cluster[0].port)], SECONDS)
            check_equal(served(connection, "GET", "key"), b"3", "the value that a script has written")


def one_error_names_every_missing_library_and_no_package(machine):
    output = machine.configure(check_status=False)
    check_equal(missing_in(output), TITLES, f"{output}\nthe missing libraries")
    check_equal([name for name in DEBIAN_PACKAGES if name in output], [], "Debian's packages in the message")


def another_version_of_lua_is_not_taken(machine):
    other = machine.directory / "lua-5.4"
    for name, text in (("include/lua.h", "#define LUA_VERSION_NUM 504\n"), ("lib/liblua.so", "Lua 5.4\n")):
        (other / name).parent.mkdir(parents=True)
        (other / name).write_text(text)
    output = machine.configure(f"-DCMAKE_PREFIX_PATH={other}", check_status=False)
    check("Lua" in missing_in(output), output)


def pkg_config_alone_leads_to_the_libraries(machine):
    build = machine.directory / "pkg-config"
    variable = f"PKG_CONFIG_PATH={machine.prefix}/lib/pkgconfig"
    machine.run("env", variable, "cmake", "-S", machine.clone, "-B", build, "-GNinja", "-DBUILD_TESTING=OFF")
    paths = re.findall(r"^\w+_LIBRARY:FILEPATH=(.*)", (build / "CMakeCache.txt").read_text(), re.M)
    check(paths and all(path.startswith(str(machine.prefix)) for path in paths), f"the libraries: {paths}")
    check(" -O2 " in (build / "compile_commands.json").read_text(), "a build without a preset is optimised")


def clone_builds_installs_and_serves_with_a_prefix(machine):
    machine.configure(f"-DCMAKE_PREFIX_PATH={machine.prefix}")
    machine.install()
    check("librocksdb.so.11" not in machine.loaded_libraries(), "RocksDB is linked statically")
    check_installed_program_serves(machine)


def unit_tests_fail_and_name_check(machine):
    output = machine.run(
        "ctest", "--test-dir", machine.build, "-R", "^test_store$", "--output-on-failure", check_status=False
    )
    check("needs the library Check" in output and "1 tests failed out of 1" in output, output)


def chaos_tool_is_installed_and_refuses_an_old_python(machine):
    check("isolate-one" in machine.run(machine.installed / "bin/ringfort", "chaos", "--list"), "the scripts")
    output = run([machine.prefix / "bin/python3", machine.installed / "bin/ringfort-chaos"], check_status=False)
    check("Python 3.10 or later is needed" in output, output)


def shared_rocksdb_serves_too(machine):
    machine.configure(f"-DROCKSDB_LIBRARY={machine.prefix}/lib/librocksdb.so")
    machine.install()
    check("librocksdb.so.11" in machine.loaded_libraries(), "RocksDB is a shared library")
    check_installed_program_serves(machine)


def body():
    check(os.geteuid() == 0, "this test needs root, to mount an overlay")
    with tempfile.TemporaryDirectory(prefix="ringfort-from-source-") as name:
        run_steps(
            [
                one_error_names_every_missing_library_and_no_package,
                another_version_of_lua_is_not_taken,
                pkg_config_alone_leads_to_the_libraries,
                clone_builds_installs_and_serves_with_a_prefix,
                unit_tests_fail_and_name_check,
                chaos_tool_is_installed_and_refuses_an_old_python,
                shared_rocksdb_serves_too,
            ],
            Machine(pathlib.Path(name)),
        )


if __name__ == "__main__":
    main(body)
