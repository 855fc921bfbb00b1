"""Tests the Debian package in bare Debian roots, and the container image: `./dev package --test`.

    python3 -m tests.packaging.package PACKAGE BARE_ROOT [TEST ...]

BARE_ROOT is created on the first run. The test needs root, cgroup v2 and a Debian mirror. No root contains the source tree.
"""

import contextlib
import functools
import os
import pathlib
import shlex
import shutil
import sys
import tempfile

from chaos.lab import Lab
from chaos.nodes import FREEZERS
from chaos.support.checks import check, check_equal
from chaos.support.processes import run
from chaos.support.waiting import wait_until
from tests.packaging import containers, podman
from tests.packaging.guide import guide_completed
from tests.packaging.images import Store, build_image
from tests.packaging.machines import SYSTEM_PATH, Machine
from tests.packaging.roots import Root, bare_debian
from tests.support.cases import main, run_steps

AS_RINGFORT = "setpriv --reuid=ringfort --regid=ringfort --clear-groups"
EXPOSURE_MAX = 20  # On systemd-analyze's scale from 0 to 100.


class Roots:
    """The roots of one run, each created on first use."""

    def __init__(self, package, bare, directory):
        self.package, self.directory = package, directory
        self.bare = Root(directory / "bare", [bare])
        self.bare.copy_in(package, "/opt/ringfort.deb")
        self.bare.run("apt-get update")

    @functools.cached_property
    def installed(self):
        """A server with systemd, the tools of these tests, and the package with its recommendations."""
        root = self.bare.child(self.directory / "installed")
        root.run(
            "apt-get install -y --no-install-recommends systemd procps man-db zsh openssl python3 iproute2 nftables "
            "redis-tools rclone age ca-certificates /opt/ringfort.deb"
        )
        return root


def package_installs_serves_upgrades_and_purges_in_a_bare_root(roots):
    """The newer package has another default configuration, and nobody can answer a question."""
    roots.bare.child(roots.directory / "minimal").run(
        f"""
        apt-get install -y --no-install-recommends /opt/ringfort.deb
        set -x
        address=127.0.0.$(shuf -i 2-254 -n 1)
        echo "client-listen = $address:16379" >>/etc/ringfort/ringfort.conf
        {AS_RINGFORT} ringfort server -c /etc/ringfort/ringfort.conf &
        ringfort status -h $address -p 16379 --wait 60
        ringfort bench -h $address -p 16379 --connections 2 --requests 200 --quiet
        kill $!
        wait $!
        cp /etc/ringfort/ringfort.conf /opt/edited.conf
        dpkg-deb --raw-extract /opt/ringfort.deb /opt/newer
        sed -i 's/^Version: .*/&.1/' /opt/newer/DEBIAN/control
        find /opt/newer -path '*/ringfort/ringfort.conf' -exec sed -i '$a #new-option = 1' {{}} +
        dpkg-deb -Znone --build /opt/newer /opt/newer.deb
        apt-get install -y --no-install-recommends /opt/newer.deb
        apt-get remove -y ringfort
        dpkg --install /opt/ringfort.deb
        dpkg --purge ringfort
        test -d /var/lib/ringfort/store
        dpkg --install /opt/ringfort.deb
        mv /var/lib/ringfort /srv/data
        echo "data-dir = /srv/data" | tee -a /opt/edited.conf >>/etc/ringfort/ringfort.conf
        dpkg --purge ringfort
        cmp /etc/ringfort/ringfort.conf /opt/edited.conf
        rm -r /srv/data
        dpkg --install /opt/ringfort.deb
        apt-get purge -y ringfort
        test -z "$(find /etc /usr /var/lib -name '*ringfort*')"
        """
    )


def unit_manual_and_completion_pass_the_checks_of_their_tools(roots):
    root = roots.installed.child(roots.directory / "tools")
    for unit in ("ringfort.service", "ringfort-backup.service"):
        check_equal(root.run(f"systemd-analyze verify {unit}"), "", f"the findings of systemd-analyze in {unit}")
        print(root.run(f"systemd-analyze security --offline=yes --threshold={EXPOSURE_MAX} {unit}").splitlines()[-1])
    for page in ("ringfort", "ringfort-chaos"):
        check_equal(root.run(f"man --warnings {page} >/dev/null"), "", f"the warnings about {page}(1)")
    script = (
        "autoload compinit; compinit -D; autoload $_comps[ringfort]; compadd() { print -l -- $@ }; "
        "words=(ringfort leave -); CURRENT=3; PREFIX=-; $_comps[ringfort]"
    )
    check("--force" in root.run(f"zsh -c {shlex.quote(script)}").split(), "zsh completes flags")


def chaos_scripts_run_without_the_source_tree(roots):
    report = roots.installed.child(roots.directory / "chaos").run(
        "ringfort-chaos --size 3 --phase 2.5 --option partitions=32 isolate-one slow-link clock-skew"
    )
    check("3 scripts, 0 failed" in report, report)


@contextlib.contextmanager
def control_group():
    """Create a cgroup for the machines' instances of systemd, and remove it with all cgroups that they create."""
    parent = next(root for root in FREEZERS if os.path.exists(f"{root}/cgroup.controllers"))
    group = pathlib.Path(tempfile.mkdtemp(prefix=f"ringfort-package-{os.getpid()}-", dir=parent))
    try:
        yield group
    finally:
        wait_until(lambda: "populated 0" in (group / "cgroup.events").read_text(), "the machines have stopped")
        for path, _, _ in os.walk(group, topdown=False):
            os.rmdir(path)


def boot_systemd(image, group, space, directory):
    (group / directory.name).mkdir()
    init = [
        "setpriv",
        "--bounding-set=-sys_module,-sys_time,-sys_boot,-sys_rawio",
        "unshare",
        "--cgroup",
        "sh",
        "-ec",
        "mount -t cgroup2 cgroup2 /sys/fs/cgroup; container=other exec /lib/systemd/systemd --unit=multi-user.target",
    ]
    script = image.child(directory).script(init, [f"echo 0 >{group}/{directory.name}/cgroup.procs"])
    machine = Machine(space, script, directory / "console")
    machine.wait(
        lambda: run(
            machine.command("sh", "-c", "[ -f /opt/ringfort.deb ] && systemctl is-active " "multi-user.target"),
            check_status=False,
        )
        == "active\n",
        "systemd has booted",
    )
    return machine


def check_unit(machine):
    """The node must come back after a crash, survive a reload and a package upgrade, and stop on removal."""

    def shell(script):
        return run(machine.command("sh", "-ec", script), 300).strip()

    def show(name):
        return shell(f"systemctl show --value --property {name} ringfort")

    shell("systemctl start ringfort; systemctl kill --signal KILL ringfort")
    wait_until(lambda: show("NRestarts") == "1" and show("ActiveState") == "active", "systemd restarts the node")
    pid = show("MainPID")
    shell("systemctl reload ringfort; dpkg --install /opt/ringfort.deb")
    check_equal((show("MainPID"), show("StatusText")), (pid, "ready"), "the node after a reload and an upgrade")
    advice = shell("/var/lib/dpkg/info/ringfort.postinst configure 1.0.0")
    check(
        "upgrade.md" in advice and "systemctl restart" not in advice, f"the advice after an upgrade from 1.0: {advice}"
    )
    shell("apt-get purge -y ringfort")
    check_equal(show("ActiveState"), "inactive", "the unit after a purge")


def deployment_guide_works_with_apt_and_systemd(roots):
    image = roots.installed.child(roots.directory / "machine")
    image.run("dpkg --purge ringfort; deluser ringfort")  # The machines have no mirror, so the dependencies stay.
    directory = roots.directory / "guide"
    directory.mkdir()
    shutil.copy(roots.package, directory)
    run(["dpkg", "--extract", roots.package, directory / "admin"])
    with control_group() as group, guide_completed(
        directory, functools.partial(boot_systemd, image, group), directory / "admin/usr/bin", SYSTEM_PATH
    ) as machines:
        check_unit(machines[0])


def node_without_its_peers_holds_back_no_boot(roots):
    image = roots.installed.child(roots.directory / "lonely")
    image.run(
        """
        printf '%s\\n' 'node-name = n1' 'initial-members = n1@127.0.0.1:8379,n2@127.0.0.1:8380,n3@127.0.0.1:8381' \\
            >>/etc/ringfort/ringfort.conf
        systemctl enable ringfort
        """
    )
    with control_group() as group, contextlib.closing(Lab(1)) as lab:
        machine = boot_systemd(image, group, lab.spaces[0], roots.directory / "boot")  # It awaits multi-user.target.

        def show(name):
            return run(machine.command("systemctl", "show", "--value", "--property", name, "ringfort")).strip()

        try:
            machine.wait(lambda: "waiting for members" in show("StatusText"), "the node waits for its peers")
            check_equal(show("ActiveState"), "activating", "the state of the unit")
            check("shutdown.target" in show("Conflicts").split(), "a shutdown stops the node")
        finally:
            machine.power_off()


def check_backup_unit(machine):
    def shell(script):
        return run(machine.command("sh", "-ec", script), 300).strip()

    def show(name):
        return shell(f"systemctl show --value --property {name} ringfort-backup")

    def wait_for(text):
        """Wait until the latest start of the unit has logged `text`."""
        command = f"journalctl _SYSTEMD_INVOCATION_ID={show('InvocationID')}"
        wait_until(
            lambda: text in shell(command),
            lambda: f"the unit logs '{text}': {shell('journalctl -u ringfort-backup')}",
            180,
        )

    def restart(*settings):
        shell(
            f"printf '%s\\n' {shlex.join(settings)} >>/etc/ringfort/backup.conf; systemctl restart ringfort-backup || true"
        )  # Some settings are invalid.

    check_equal(
        (show("UnitFileState"), show("ActiveState")), ("disabled", "inactive"), "the unit after the installation"
    )
    shell("systemctl start ringfort; redis-cli set a b; systemctl enable --now ringfort-backup")
    wait_for("/var/backups/ringfort is complete: 1 keys")
    pid = show("MainPID")
    shell("dpkg --install /opt/ringfort.deb")
    check(show("MainPID") not in (pid, "0"), "an upgrade restarts the backup")
    wait_for("is complete")
    restart("BACKUP_EVERY=often")
    wait_until(lambda: show("ActiveState") == "failed", "an invalid setting ends the unit")
    shell("install -d -o ringfort /srv/other /srv/store; touch /srv/other/file")
    restart("BACKUP_EVERY=1s", "BACKUP_LOCATION=/srv/other")
    wait_until(lambda: show("SubState") == "auto-restart", "the unit waits after a refusal")
    shell("cd /etc/ringfort; age-keygen -o backup.key; chown ringfort backup.key")
    restart(
        "BACKUP_LOCATION=rclone:store:/srv/store",
        "RCLONE_CONFIG_STORE_TYPE=local",
        "BACKUP_KEY_FILE=/etc/ringfort/backup.key",
    )
    wait_for("is complete: 1 keys")
    shell("cp /usr/bin/ringfort /opt/; apt-get purge -y ringfort")
    check_equal(show("ActiveState"), "inactive", "the unit after a purge")
    shell(
        "grep /srv/store /etc/ringfort/backup.conf; /opt/ringfort backup --verify /var/backups/ringfort; "
        "/opt/ringfort backup --verify --key-file /etc/ringfort/backup.key rclone::local:/srv/store"
    )


def backup_unit_works_with_systemd(roots):
    with control_group() as group, contextlib.closing(Lab(1)) as lab:
        machine = boot_systemd(roots.installed, group, lab.spaces[0], roots.directory / "backup")
        try:
            check_backup_unit(machine)
        finally:
            machine.power_off()


def dockerfile_builds_a_working_image_from_the_source_tree(roots):
    run_steps(containers.CLAIMS, build_image(roots.directory / "image", roots.bare.lower[0]), roots.directory)


def podman_runs_the_image_of_the_package(roots):
    store = Store(roots.directory / "podman")
    with contextlib.closing(podman.Engine(store, store.build(roots.bare.lower[0], roots.package))) as engine:
        run_steps(podman.CLAIMS, engine)


CLAIMS = [
    package_installs_serves_upgrades_and_purges_in_a_bare_root,
    unit_manual_and_completion_pass_the_checks_of_their_tools,
    chaos_scripts_run_without_the_source_tree,
    deployment_guide_works_with_apt_and_systemd,
    node_without_its_peers_holds_back_no_boot,
    backup_unit_works_with_systemd,
    podman_runs_the_image_of_the_package,
    dockerfile_builds_a_working_image_from_the_source_tree,
]


def body():
    check(os.geteuid() == 0, "this test needs root, to mount file systems and to boot systemd")
    os.umask(0o022)
    package, bare = (pathlib.Path(name).resolve() for name in sys.argv[1:3])
    bare_debian(bare)
    with tempfile.TemporaryDirectory(prefix="ringfort-package-", dir=bare.parent) as name:
        run_steps(
            [claim for claim in CLAIMS if claim.__name__ in sys.argv[3:] or not sys.argv[3:]],
            Roots(package, bare, pathlib.Path(name)),
        )


if __name__ == "__main__":
    main(body)
