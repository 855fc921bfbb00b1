"""Debian root file systems as stacks of overlay layers, and the commands that run inside them. Needs root."""

import platform
import shlex
import shutil
import subprocess

from machines import ISOLATED, SYSTEM_PATH
from cluster import check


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
        return "\n".join([
            f"mount -t overlay -o {layers} overlay {self.directory}/root", f"cd {self.directory}/root",
            "mount -t proc proc proc", "mount --bind -o ro proc/sys proc/sys", "mount -t sysfs -o ro sysfs sys",
            "mount -t tmpfs -o mode=755 dev dev", "mkdir dev/shm dev/pts", "mount -t tmpfs shm dev/shm",
            "mount -t devpts -o newinstance devpts dev/pts", "ln -s pts/ptmx dev/ptmx", "ln -s /proc/self/fd dev/fd",
            "cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/stdout /dev/stderr dev/", *mounts,
            "pivot_root . mnt", "cd /", "/mnt/bin/umount -l /mnt",
            f"exec env -i PATH={SYSTEM_PATH} LANG=C.UTF-8 DEBIAN_FRONTEND=noninteractive {shlex.join(command)}"])

    def run(self, text):
        """Run a shell script in this root, with the host's network, and return its output. Each line must succeed."""
        result = subprocess.run([*ISOLATED, self.script(["sh", "-ec", text])], stdin=subprocess.DEVNULL, text=True,
                                stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, timeout=1800)
        check(result.returncode == 0, f"exit status {result.returncode} of:\n{text}\n{result.stdout[-6000:]}")
        return result.stdout


def bare_debian(directory, release=None):
    """Create a Debian root with only APT and the essential packages, unless it exists. Return its path. The default release is
    this machine's, whose libraries a package built here needs."""
    if not directory.exists():
        release = release or platform.freedesktop_os_release()["VERSION_CODENAME"]
        partial = directory.with_suffix(".partial")
        shutil.rmtree(partial, ignore_errors=True)
        subprocess.run(["mmdebstrap", "--quiet", "--variant=apt", release, partial], check=True)
        partial.rename(directory)
    for name in ("etc/hosts", "etc/resolv.conf"):
        shutil.copyfile(f"/{name}", directory / name)
    return directory
