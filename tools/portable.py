"""Makes the portable archive from the Debian package: `./dev package --portable`. It prints the archive's path.

    python3 -m tools.portable PACKAGE           a package of Debian 12, which still lies in its build directory
    python3 -m tools.portable --in-root ARCH    first build that package in a root of Debian 12

The archive has the package's files, and in lib/ringfort every shared library that they need, except those of glibc. The
programs are not linked again. They only get a search path that is relative to their own location.

The loader is always the system's, because the program executes /proc/self/exe. Debian's libstdc++ and libgcc_s need a later
glibc than the other libraries, so these two come from conda-forge.
"""

import dataclasses
import json
import os
import pathlib
import re
import shutil
import sys
import tempfile

from chaos.support.checks import check
from chaos.support.processes import ROOT, run
from tests.packaging.roots import NATIVE, Builder
from tests.support.cases import main
from tools.conda import GLIBC, environment

SUITE = "bookworm"
TRIPLETS = {"amd64": "x86_64-linux-gnu", "arm64": "aarch64-linux-gnu"}
LIBRARIES = "lib/ringfort"
OF_GLIBC = re.compile(r"lib(c|m|dl|rt|pthread)\.so\.\d|ld-linux-.*")
OF_CONDA = {"libstdc++.so.6": "libstdcxx", "libgcc_s.so.1": "libgcc"}
COMMON_LICENSES = pathlib.Path("/usr/share/common-licenses")
CONTENTS = """\
Ringfort is licensed under the Apache License 2.0, which is in ../LICENSE. This archive also contains the following software.

Each file NAME.txt has the notices and the license of one entry. Where it refers to /usr/share/common-licenses, the text is
in common-licenses/ beside this file. You can replace each library in lib/ringfort by another build of it.

The source code of a Debian package is at https://snapshot.debian.org/package/NAME/VERSION/, and that of GCC is at
https://gcc.gnu.org/releases.html.
"""


@dataclasses.dataclass(frozen=True, order=True)
class Origin:
    """A source package of which the archive contains something."""

    name: str
    version: str
    distributor: str
    license: str = dataclasses.field(compare=False)


def is_elf(path: pathlib.Path) -> bool:
    if path.is_symlink() or not path.is_file():
        return False
    with path.open("rb") as file:
        return file.read(4) == b"\x7fELF"


def elf_files(tree: pathlib.Path) -> list[pathlib.Path]:
    return sorted(filter(is_elf, tree.rglob("*")))


def readelf(option: str, path: pathlib.Path) -> str:
    return run(["readelf", "--wide", option, path], 600, env={**os.environ, "LC_ALL": "C"})


def needed_libraries(path: pathlib.Path) -> list[str]:
    """Return the libraries that a file names, except those of glibc."""
    names = re.findall(r"\(NEEDED\).*\[(.*)\]", readelf("--dynamic", path))
    return [name for name in names if not OF_GLIBC.fullmatch(name)]


def later_glibc_versions(path: pathlib.Path) -> list[str]:
    """Return the symbol versions that a file needs and glibc GLIBC lacks. Those without a number mark features of the loader."""
    needs = readelf("--version-info", path).partition("Version needs section")[2]
    newest = [*map(int, GLIBC.split("."))]
    return [
        f"GLIBC_{version}"
        for version in sorted(set(re.findall(r"Name: GLIBC_(\S+)", needs)))
        if not version[0].isdigit() or [*map(int, version.split("."))] > newest
    ]


def check_symbol_versions(tree: pathlib.Path) -> None:
    problems = [
        f"{path.relative_to(tree)} needs {', '.join(versions)}"
        for path in elf_files(tree)
        if (versions := later_glibc_versions(path))
    ]
    check(
        not problems, f"the archive must run on glibc {GLIBC}, but {'; '.join(problems)}. objdump -T shows the symbols"
    )


def cxx_runtime(source_tree: pathlib.Path, architecture: str) -> pathlib.Path:
    packages = (f"{package}=16" for package in OF_CONDA.values())
    return environment(source_tree / f"build/portable/cxx-{architecture}", architecture, *packages)


def from_conda(prefix: pathlib.Path, name: str) -> tuple[pathlib.Path, Origin]:
    record = json.loads(next(prefix.glob(f"conda-meta/{OF_CONDA[name]}-[0-9]*.json")).read_text())
    exception = (prefix / "share/licenses/libstdc++/RUNTIME.LIBRARY.EXCEPTION").read_text()
    notice = f"Copyright Free Software Foundation, Inc. The license is {COMMON_LICENSES}/GPL-3, with this exception."
    return prefix / "lib" / name, Origin("gcc", record["version"], "conda-forge", f"{notice}\n\n{exception}")


def from_debian(pattern: str) -> tuple[pathlib.Path, Origin]:
    """Return the installed file that matches a pattern of dpkg, and its origin."""
    package, path = run(["dpkg-query", "--search", pattern], 600).splitlines()[0].split(": ")
    name, version = run(["dpkg-query", "--show", "--showformat=${source:Package} ${source:Version}", package]).split()
    notices = pathlib.Path("/usr/share/doc", package.partition(":")[0], "copyright").read_text()
    return pathlib.Path(path), Origin(name, version, "Debian", notices)


def add_libraries(tree: pathlib.Path, architecture: str) -> dict[str, Origin]:
    """Copy the libraries that the files in `tree` need, and make the files find them. Return the origin of each."""
    folder, triplet = tree / LIBRARIES, TRIPLETS[architecture]
    folder.mkdir(parents=True)
    wanted: list[str] = []
    for program in elf_files(tree):
        if names := needed_libraries(program):
            wanted += names
            # Unlike DT_RUNPATH, DT_RPATH also applies to the needs of the libraries, and precedes LD_LIBRARY_PATH.
            path = f"$ORIGIN/{os.path.relpath(folder, program.parent)}"
            run(["patchelf", "--force-rpath", "--set-rpath", path, program], 600)
    origins = {}
    while wanted:
        name = wanted.pop()
        if name in origins:
            continue
        if name in OF_CONDA:
            source, origins[name] = from_conda(cxx_runtime(ROOT, architecture), name)
            run([f"{triplet}-strip", "--strip-unneeded", "-o", folder / name, source], 600)
        else:
            source, origins[name] = from_debian(f"*/lib/{triplet}/{name}")
            shutil.copyfile(source, folder / name)
        wanted += needed_libraries(folder / name)
    return origins


def origins_of_build(build: pathlib.Path) -> set[Origin]:
    """Return the origins of all that cmake/libraries.cmake has found, which includes static libraries and inlined headers."""
    paths = re.findall(r"^(?:\w+_LIBRARY|CHART_JS):FILEPATH=(/.*)", (build / "CMakeCache.txt").read_text(), re.M)
    return {from_debian("*" + path.removeprefix("/usr"))[1] for path in paths}


def add_licenses(tree: pathlib.Path, libraries: dict[str, Origin], built_in: set[Origin]) -> None:
    folder = tree / "licenses"
    shutil.copytree(COMMON_LICENSES, folder / "common-licenses", symlinks=True)
    rows = [("NAME", "VERSION", "BUILT BY", "WHERE")]
    for origin in sorted({*libraries.values()} | built_in):
        (folder / f"{origin.name}.txt").write_text(origin.license)
        files = " ".join(sorted(name for name in libraries if libraries[name] == origin))
        rows.append((origin.name, origin.version, origin.distributor, files or "in the programs"))
    table = "".join("{:18} {:32} {:12} {}\n".format(*row) for row in rows)
    (folder / "CONTENTS").write_text(f"{CONTENTS}\n{table}")
    shutil.copyfile(ROOT / "LICENSE", tree / "LICENSE")
    # The package's own notices cover only a part.
    shutil.rmtree(tree / "share/doc/ringfort/licenses")
    (tree / "share/doc/ringfort/copyright").unlink()


def archive_name(version: str, architecture: str) -> str:
    return f"ringfort-{version}-linux-{architecture}.tar.gz"


def make_archive(package: pathlib.Path) -> pathlib.Path:
    version, architecture = run(["dpkg-deb", "--show", "--showformat=${Version} ${Architecture}", package]).split()
    archive = package.with_name(archive_name(version.rpartition("-")[0].replace("~", "-"), architecture))
    for old in package.parent.glob(archive_name("*", "*")):
        old.unlink()
    with tempfile.TemporaryDirectory(dir=package.parent) as name:
        scratch = pathlib.Path(name)
        run(["dpkg-deb", "--extract", package, scratch], 600)
        tree = (scratch / "usr").rename(scratch / archive.name.removesuffix(".tar.gz"))
        libraries = add_libraries(tree, architecture)
        check_symbol_versions(tree)
        add_licenses(tree, libraries, origins_of_build(package.parent))
        shutil.copyfile(ROOT / "packaging/portable/README.md", tree / "README.md")
        # If root unpacks the archive, the files must not belong to some other user.
        owners = ["--owner=0", "--group=0", "--numeric-owner", "--mode=u+w,go-w,a+rX"]
        run(["tar", "-czf", archive.name, "--sort=name", *owners, tree.name], 600, cwd=scratch)
        return (scratch / archive.name).rename(archive)


def build_in_root(architecture: str) -> pathlib.Path:
    """Build the archive in a root of Debian 12. Return its path, which is valid until the next such build."""
    with Builder(SUITE, architecture) as builder:
        cxx_runtime(builder.tree, architecture)  # The root has no micromamba.
        builder.execute(f"RINGFORT_IN_ROOT=1 ./dev package --arch {architecture} --portable")
        return next(builder.tree.glob("build/release/" + archive_name("*", architecture)))


def body() -> None:
    os.umask(0o022)
    if sys.argv[1] == "--in-root":
        print(build_in_root(sys.argv[2] or str(NATIVE)))
    else:
        print(make_archive(pathlib.Path(sys.argv[1])))


if __name__ == "__main__":
    main(body)
