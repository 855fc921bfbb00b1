"""Debian root file systems as stacks of overlay layers, and the commands that run inside them. Needs root.

As a program, this is `./dev package --suite`: roots.py SUITE ARCHITECTURE. An empty ARCHITECTURE is this machine's.
"""

import contextlib
import fcntl
import os
import platform
import shlex
import shutil
import subprocess
import sys

from chaos.support.checks import check
from chaos.support.processes import run
from tests.packaging.machines import ISOLATED, ROOT, SYSTEM_PATH
from tests.support.cases import main

KEPT = ROOT / "build/platform"
NATIVE = {"x86_64": "amd64", "aarch64": "arm64"}.get(platform.machine())


def toolchain():
    """Return the directory with GCC and CMake for a bare Debian, whose own are too old."""
    run([ROOT / "tools/toolchain.sh", KEPT / "toolchain"], 3600)
    return KEPT / "toolchain"


class Root:
    """A writable layer in `directory` above the read-only directories `lower`, topmost first."""

    def __init__(self, directory, lower):
        self.directory = directory
        self.lower = lower
        self.upper = directory / "upper"
        for name in ("upper", "work", "root"):
            (directory / name).mkdir(parents=True, exist_ok=True)

    def child(self, directory):
        """Return a new root that starts as a copy of this one."""
        return Root(directory, [self.upper, *self.lower])

    def copy_in(self, source, path):
        target = self.upper / path.lstrip("/")
        if not target.parent.exists():
            self.run(f"mkdir -p {path.rpartition('/')[0]}; touch {path}")  # The overlay copies the directory's mode.
        shutil.copy(source, target)

    def script(self, command, mounts=()):
        """Return a shell script, for new namespaces, that executes `command` in this root. The shell commands in `mounts` run
        before, in the directory that becomes the root. The kernel's settings are read-only, as in any container."""
        layers = f"lowerdir={':'.join(map(str, self.lower))},upperdir={self.upper},workdir={self.directory}/work"
        return "\n".join(
            [
                f"mount -t overlay -o {layers} overlay {self.directory}/root",
                f"cd {self.directory}/root",
                "mount -t proc proc proc",
                "mount --bind -o ro proc/sys proc/sys",
                "mount -t sysfs -o ro sysfs sys",
                "mount -t tmpfs -o mode=755 dev dev",
                "mkdir dev/shm dev/pts",
                "mount -t tmpfs shm dev/shm",
                "mount -t devpts -o newinstance devpts dev/pts",
                "ln -s pts/ptmx dev/ptmx",
                "ln -s /proc/self/fd dev/fd",
                "cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/stdout /dev/stderr dev/",
                *mounts,
                "pivot_root . mnt",
                "cd /",
                "/mnt/bin/umount -l /mnt",
                f"exec env -i PATH={SYSTEM_PATH} LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive {shlex.join(command)}",
            ]
        )

    def beside(self, *command):
        """Return the command line that runs `command` among this machine's files, but with the /usr of this root."""
        layers = ":".join(f"{layer}/usr" for layer in (self.upper, *self.lower))
        return [
            "unshare",
            "--mount",
            "sh",
            "-ec",
            f'mount -t overlay -o lowerdir={layers} overlay /usr; exec "$0" "$@"',
            *command,
        ]

    def run(self, text):
        """Run a shell script in this root, with the host's network, and return its output. Each line must succeed."""
        result = subprocess.run(
            [*ISOLATED, self.script(["sh", "-ec", text])],
            stdin=subprocess.DEVNULL,
            text=True,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            check=False,
            timeout=1800,
        )
        check(result.returncode == 0, f"exit status {result.returncode} of:\n{text}\n{result.stdout[-6000:]}")
        return result.stdout


def bare_debian(directory, release=None, architecture=NATIVE):
    """Create a Debian root with only APT and the essential packages, unless it exists. Return its path. The default release is
    this machine's, whose libraries a package built here needs. The caller must be able to run programs of `architecture`.
    """
    if not directory.exists():
        release = release or platform.freedesktop_os_release()["VERSION_CODENAME"]
        partial = directory.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        subprocess.run(
            [
                *ISOLATED,
                'mmdebstrap "$@"',
                "sh",
                "--quiet",
                "--variant=apt",
                f"--architectures={architecture}",
                "--skip=check/qemu",
                "--skip=chroot/mount/sys",
                release,
                partial,
            ],
            check=True,
        )
        partial.rename(directory)
    for name in ("etc/hosts", "etc/resolv.conf"):
        shutil.copyfile(f"/{name}", directory / name)
    return directory


def copy_sources(tree):
    """Replace everything in `tree` except build/ by the files that Git does not ignore. They keep their times."""
    (tree / "build").mkdir(parents=True, exist_ok=True)
    run(["find", tree, "-mindepth", "1", "-maxdepth", "1", "!", "-name", "build", "-exec", "rm", "-r", "{}", "+"])
    for name in run(["git", "-C", ROOT, "ls-files", "--cached", "--others", "--exclude-standard"]).splitlines():
        (tree / name).parent.mkdir(parents=True, exist_ok=True)
        with contextlib.suppress(FileNotFoundError):  # The file has been deleted since the last commit.
            shutil.copy2(ROOT / name, tree / name, follow_symlinks=False)


class Builder:
    """A root of a Debian release with a copy of the source tree, in which `./dev` builds for one architecture.

    The root itself has this machine's architecture. The builds are kept, and so are the installed packages unless `is_bare`.
    Use it in a `with` statement, which waits for any other user of the same root.
    """

    def __init__(self, suite, architecture, is_bare=False):
        check(os.geteuid() == 0, "a Debian root needs the user root, to mount file systems")
        os.umask(0o022)
        directory = KEPT / f"{suite}-{architecture}"
        self.architecture = architecture
        self.tree = directory / "tree"
        self.interrupted = directory / "interrupted"  # If this file remains, a package may be half installed.
        for each in (directory, KEPT / "ccache"):
            each.mkdir(parents=True, exist_ok=True)
        self.lock = os.open(directory, os.O_RDONLY)
        fcntl.flock(self.lock, fcntl.LOCK_EX)
        if is_bare or self.interrupted.exists():
            shutil.rmtree(directory / "layer", ignore_errors=True)
        self.root = Root(directory / "layer", [bare_debian(KEPT / suite, suite)])
        copy_sources(self.tree)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        os.close(self.lock)

    def execute(self, text):
        """Run a shell script in the source tree, with its output on standard error. Each line must succeed."""
        mounts = [
            "mkdir -p ringfort root/.cache/ccache opt/toolchain",
            f"mount --bind -o ro {toolchain()} opt/toolchain",
            f"mount --bind {self.tree} ringfort",
            f"mount --bind {KEPT}/ccache root/.cache/ccache",
        ]
        begin = "export HOME=/root PATH=/opt/toolchain/commands:$PATH; cd /ringfort"
        script = self.root.script(["sh", "-ec", f"{begin}\n{text}"], mounts)
        self.interrupted.touch()
        status = subprocess.call([*ISOLATED, script], stdin=subprocess.DEVNULL, stdout=sys.stderr)
        if status >= 0:
            self.interrupted.unlink()
        check(status == 0, f"exit status {status}")

    def package(self):
        """Build the package, and return its path."""
        self.execute(f"./dev package --arch {self.architecture}")
        return next(self.tree.glob("build/release/*.deb"))


def build_package(suite, architecture):
    """Build the package for a Debian release and an architecture. Return its path, which is valid until the next such build."""
    with Builder(suite, architecture) as builder:
        return builder.package()


if __name__ == "__main__":
    main(lambda: print(build_package(sys.argv[1], sys.argv[2] or NATIVE)))
