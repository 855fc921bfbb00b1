"""Container images, which buildah builds from the Dockerfile without a daemon or a registry. Needs root and a Debian mirror."""

import json
import pathlib
import shutil
import subprocess
import tempfile

from chaos.support.checks import check
from chaos.support.processes import run
from tests.packaging.machines import ISOLATED, ROOT, SYSTEM_PATH
from tests.packaging.roots import Root, toolchain

DOCKERFILE = ROOT / "packaging/docker/Dockerfile"
OFFLINE = ["unshare", "--net", "sh", "-ec", 'ip link set lo up; exec "$0" "$@"']


class Image(Root):
    """The files of an image, and in `config` its OCI configuration: User, Entrypoint, Cmd and Volumes."""

    def __init__(self, directory, lower, config):
        super().__init__(directory, lower)
        self.config = config

    def child(self, directory):
        return Image(directory, [self.upper, *self.lower], self.config)


class Store:
    """Images and containers of buildah in the new `directory`, which the caller deletes."""

    def __init__(self, directory):
        self.directory = directory
        directory.mkdir()

    def buildah(self, *words, prefix=()):
        """Run a subcommand, and return its output. A tmpfs receives the cache that buildah writes outside its store."""
        script = 'mount -t proc proc /proc; mkdir -p /var/lib/containers; mount -t tmpfs cache /var/lib/containers; exec "$0" "$@"'
        result = subprocess.run(
            [
                *ISOLATED,
                script,
                *prefix,
                "buildah",
                "--storage-driver=vfs",
                f"--root={self.directory}/store",
                f"--runroot={self.directory}/run",
                *words,
            ],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
            timeout=7200,
        )
        check(
            result.returncode == 0,
            f"buildah {' '.join(map(str, words))}:\n{result.stdout[-3000:]}\n{result.stderr[-6000:]}",
        )
        return result.stdout.strip()

    def from_root(self, bare):
        """Return a new container with the files of a bare Debian root, except its devices and what describes this machine."""
        container = self.buildah("from", "scratch")
        files = pathlib.Path(self.buildah("mount", container))
        run(
            ["cp", "-a", *(path for path in bare.iterdir() if path.name != "dev"), files], 600
        )  # `buildah copy` changes the owners.
        (files / "dev").mkdir()
        for name in ("hostname", "hosts", "resolv.conf"):
            (files / "etc" / name).write_text("")
        self.buildah(
            "config",
            f"--arch={architecture_of(bare)}",
            f"--env=PATH=/usr/local/sbin:/usr/local/bin:{SYSTEM_PATH}",
            container,
        )
        return container

    def build(self, bare, package=None):
        """Build the Dockerfile with the root `bare` as its base image, and return the name of the result. Without a
        Debian package, the Dockerfile compiles the source tree."""
        architecture = architecture_of(bare)
        base, name = f"localhost/debian:{architecture}", f"localhost/ringfort:{architecture}"
        self.buildah("commit", "--rm", self.from_root(bare), base)
        flags = [f"--arch={architecture}", f"--build-arg=BASE={base}"]
        if package:
            context = tempfile.mkdtemp(dir=self.directory)
            shutil.copy(package, context)
            flags.append(f"--build-context=package={context}")
        else:
            flags.append(f"--build-context=toolchain={toolchain()}")
        self.buildah(
            "build", "--isolation=chroot", "--pull-never", f"--file={DOCKERFILE}", f"--tag={name}", *flags, ROOT
        )
        return name

    def config(self, container):
        return json.loads(self.buildah("inspect", container))["OCIv1"]["config"]

    def execute(self, container, text, is_online=False):
        """Run a shell script as the container's user, with a loopback of its own or with the host's network. Each line must succeed."""
        self.buildah("run", "--isolation=chroot", container, "sh", "-ec", text, prefix=() if is_online else OFFLINE)


def architecture_of(root):
    return run(["dpkg-query", f"--admindir={root}/var/lib/dpkg", "--show", "--showformat=${Architecture}", "dpkg"])


def build_image(directory, bare, package=None):
    """Return the result of Store.build as an Image, with its files in the new `directory`."""
    store = Store(directory)
    container = store.buildah("from", "--pull-never", store.build(bare, package))
    return Image(directory / "layer", [pathlib.Path(store.buildah("mount", container))], store.config(container))
