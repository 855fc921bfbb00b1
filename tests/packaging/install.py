"""Tests the result of `cmake --install` in a staging directory.

    python3 -m tests.packaging.install BUILD
"""

import gzip
import os
import pathlib
import re
import shlex
import shutil
import socket
import sys
import tempfile

from chaos.support.checks import check, check_equal
from chaos.support.node import Node
from chaos.support.ports import reserve_ports
from chaos.support.processes import read_text, run, spawn, stop
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.support.cases import main, run_steps

CHART_HELPERS = pathlib.Path(__file__).resolve().parents[2] / "packaging/helm/ringfort/templates/_helpers.tpl"


def install(prefix):
    run(["cmake", "--install", sys.argv[1], "--prefix", prefix], 300)


def documented_options(prefix):
    page = run([prefix / "bin/ringfort", "help", "config", "--markdown"]).partition("## Ignored")[0]
    return re.findall(r"^\| `([^`]+)` \|", page, re.MULTILINE)


def unit_names_the_installed_files(prefix):
    unit = (prefix / "lib/systemd/system/ringfort.service").read_text()
    check(f"ExecStart={prefix}/bin/ringfort server -c {prefix}/etc/ringfort/ringfort.conf\n" in unit, unit)
    check("ExecReload=/bin/sh " in unit, "a reload needs no program from procps")
    for name in ("prometheus/alerts.yml", "grafana/ringfort.json"):
        check((prefix / "share/ringfort" / name).exists(), f"{name} is installed")


def configuration_and_manual_list_every_option(prefix):
    settings = re.findall(r"^#?([\w.-]+) =", (prefix / "etc/ringfort/ringfort.conf").read_text(), re.MULTILINE)
    check_equal(settings, documented_options(prefix), "the options in the configuration file")
    page = gzip.decompress((prefix / "share/man/man1/ringfort.1.gz").read_bytes()).decode().replace("\\-", "-")
    check_equal(
        [key for key in [*settings, "ringfort status", "--cacert"] if key not in page], [], "missing in ringfort(1)"
    )


def bash_completes_subcommands_flags_and_values(prefix):
    for line, expected in {
        "stat": "status",
        "leave --fo": "--force",
        "status --cac": "--cacert",
        "help conf": "config",
        "server --data-": "--data-dir",
        "server --sync in": "interval",
        "status --data-": "",
    }.items():
        script = (
            f". {prefix}/share/bash-completion/completions/ringfort; COMP_WORDS=(ringfort {line}); "
            f"COMP_CWORD={len(line.split())}; _ringfort; echo ${{COMPREPLY[*]}}"
        )
        check_equal(run(["bash", "-c", script]).strip(), expected, f"the completion of `{line}`")


def chaos_scripts_need_no_source_tree(prefix):
    check("isolate-one" in run([prefix / "bin/ringfort-chaos", "--list"], cwd="/"), "the scripts are listed")
    steps = run([prefix / "bin/ringfort", "chaos", "--dry-run", "bad-disk"], cwd="/")
    check("hang-disk" in steps, f"`ringfort chaos` finds the tests and their examples: {steps}")
    check((prefix / "libexec/ringfort/chaos/libcrash_shim.so").exists(), "the library for disk faults is installed")
    paths = run(
        [sys.executable, "-Bc", "from chaos import base; print(base.RINGFORT, base.CHECKER, base.CHART_JS)"],
        cwd=prefix / "libexec/ringfort/chaos",
    )
    check(all(path.startswith(str(prefix)) and os.path.exists(path) for path in paths.split()), paths)
    page = run(
        [sys.executable, "-Bc", "from chaos import folder; print(ascii(folder.page_of({})))"],
        cwd=prefix / "libexec/ringfort/chaos",
    )
    check("Chart.js" in page, "the page of a report can be made")


class Service(Node):
    """A node that runs with the installed configuration, in which every commented default is enabled."""

    def __init__(self, prefix, name, *options):
        text = (prefix / "etc/ringfort/ringfort.conf").read_text()
        (prefix / "all.conf").write_text(re.sub(r"^#(?!tls-auth-clients)(\S+ = .)", r"\1", text, flags=re.MULTILINE))
        self.port = reserve_ports()
        self.socket = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
        self.socket.bind(f"\0ringfort-notify-{self.port}")
        self.socket.settimeout(120)
        super().__init__(name, prefix / f"{name}.log")
        peer = f"127.0.0.1:{self.port + 1}"
        self.launch(
            [
                prefix / "bin/ringfort",
                "server",
                "-c",
                prefix / "all.conf",
                "--data-dir",
                prefix / name,
                "--partitions",
                "16",
                "--disk-reserve",
                "0",
                "--node-name",
                "n1",
                "--client-listen",
                f"127.0.0.1:{self.port}",
                "--peer-listen",
                peer,
                *(option.format(peer=peer, port=self.port) for option in options),
            ],
            env={**os.environ, "NOTIFY_SOCKET": f"@ringfort-notify-{self.port}"},
        )

    def receive_until(self, text):
        """Return all notifications up to the first one that contains `text`."""
        received = ""
        while text not in received:
            received += self.socket.recv(4096).decode()
        return received


def node_serves_when_it_reports_readiness(prefix):
    service = Service(prefix, "single")
    check("STATUS=starting: opening the store" in service.receive_until("READY=1"), "the startup is reported")
    with Connection(service.port, 60) as connection:
        check_equal(connection.info()["serving"], "1", "serving in INFO")
    service.terminate()
    service.receive_until("STOPPING=1")


def node_without_its_peers_reports_why_it_is_not_ready(prefix):
    service = Service(prefix, "waiting", "--initial-members", "n1@{peer},n2@127.0.0.2:{port},n3@127.0.0.3:{port}")
    received = service.receive_until("STATUS=not ready: ")
    service.terminate()
    received += service.receive_until("STOPPING=1")
    check("READY=1" not in received, received)


def node_reports_that_its_start_has_failed(prefix):
    service = Service(prefix, "failing", "--tls-cert-file", "missing.crt", "--tls-key-file", "missing.key")
    service.receive_until("STATUS=starting: failed")
    check_equal(service.process.wait(120), 1, f"the exit status; the log:\n{service.log.read_text()}")


def backup_unit_is_valid_and_as_confined_as_the_node(prefix):
    def settings(name):
        return {
            line
            for line in (prefix / "lib/systemd/system" / name).read_text().splitlines()
            if re.match("(User|Cap|NoNew|Lock|Memory|Private|Protect|Restrict|SystemCall|UMask|LimitCORE)", line)
        }

    check_equal(
        settings("ringfort.service") - settings("ringfort-backup.service"), set(), "restrictions that the backup lacks"
    )
    check_equal(
        (prefix / "etc/ringfort/backup.conf").stat().st_mode & 0o777, 0o600, "the mode of the file with the passwords"
    )
    if shutil.which("systemd-analyze"):
        run(["systemd-analyze", "verify", "--man=no", prefix / "lib/systemd/system/ringfort-backup.service"], 300)


def backup_unit_works_with_the_documented_user(prefix):
    unit = (prefix / "lib/systemd/system/ringfort-backup.service").read_text().replace("\\\n", " ")
    text = (prefix / "etc/ringfort/backup.conf").read_text()
    defaults = dict(re.findall(r"(BACKUP_\w+)=(\S+)", unit))
    check_equal(dict(re.findall(r"^#(\w+)=(.+)", text, re.MULTILINE)), defaults, "the defaults in the file")
    rules = re.search("ACL SETUSER backup on >PASSWORD (.*)", text)[1]
    check(f"\n{rules}\n" in CHART_HELPERS.read_text(), "the user of the chart has the same permissions")
    command = shlex.split(re.search("^ExecStart=(.*)", unit, re.MULTILINE)[1].replace("$$", "$"))
    service = Service(prefix, "source", "--requirepass", "administrator")
    service.receive_until("READY=1")
    run(["age-keygen", "-o", prefix / "backup key"])
    with Connection(service.port, 60) as connection:
        connection.pipeline(
            [("AUTH", "administrator"), ("SET", "a", "b"), f"ACL SETUSER backup on >hunter2 {rules}".split()]
        )
        for name, key in (("plain backup", ""), ("encrypted backup", prefix / "backup key")):
            log = prefix / f"{name}.log"
            process = spawn(
                command,
                log,
                env={
                    **os.environ,
                    **defaults,
                    "BACKUP_PORT": str(service.port),
                    "BACKUP_EVERY": "1s",
                    "BACKUP_LOCATION": str(prefix / name),
                    "BACKUP_KEY_FILE": str(key),
                    "RINGFORT_USER": "backup",
                    "RINGFORT_PASSWORD": "hunter2",
                },
            )
            wait_until(
                lambda log=log: read_text(log).count("is complete") >= 2,
                lambda log=log: f"two snapshots: {read_text(log)}",
                120,
            )
            arguments = read_text(f"/proc/{process.pid}/cmdline")
            check("hunter2" not in arguments and ("--key-file" in arguments) == bool(key), arguments)
            check_equal(stop(process), 0, f"the exit status after SIGTERM: {read_text(log)}")
        check_equal(connection.call("ACL", "LOG"), [], "the commands that were refused to the backup")
    service.terminate()


def service_and_other_users_keep_their_access_to_backups(prefix):
    if os.geteuid() != 0:
        print("Only root can change the owners of files.")
        return
    (prefix / "users").write_text("ringfort:x:64001:64001::/:\nother:x:64002:64002::/:\n")
    (prefix / "groups").write_text("ringfort:x:64001:\n")
    with_users = [
        "unshare",
        "--mount",
        "sh",
        "-ec",
        'mount --bind users /etc/passwd; mount --bind groups /etc/group; exec "$@"',
        "sh",
    ]
    unit = (prefix / "lib/systemd/system/ringfort-backup.service").read_text().replace("\\\n", " ")
    preparation = re.search(r"^ExecStartPre=\+(.*)", unit, re.MULTILINE)[1]
    service = Service(prefix, "owners")
    service.receive_until("READY=1")
    (prefix / "theirs").mkdir()
    (prefix / "theirs/file").touch()
    os.chown(prefix / "theirs", 64002, 64002)
    for name, owners in (("new", (64001, {64001})), ("theirs", (64002, {0}))):
        run([*with_users, *shlex.split(preparation.replace("/var/backups/ringfort", name))], cwd=prefix)
        (prefix / name / "file").unlink(missing_ok=True)
        run([*with_users, prefix / "bin/ringfort", "backup", "--full", "-p", str(service.port), name], 120, cwd=prefix)
        check_equal(
            ((prefix / name).stat().st_uid, {file.stat().st_uid for file in (prefix / name).iterdir()}),
            owners,
            f"the owners of the directory '{name}' and of its files, after a backup by root",
        )
    service.terminate()


def second_installation_keeps_the_configuration(prefix):
    files = [prefix / "etc/ringfort" / name for name in ("ringfort.conf", "backup.conf")]
    for file in files:
        file.write_text("n = 5\n")
    install(prefix)
    check_equal([file.read_text() for file in files], ["n = 5\n"] * 2, "the configuration")


def body():
    with tempfile.TemporaryDirectory(prefix="ringfort-install-") as name:
        install(name)
        run_steps(
            [
                unit_names_the_installed_files,
                configuration_and_manual_list_every_option,
                bash_completes_subcommands_flags_and_values,
                chaos_scripts_need_no_source_tree,
                node_serves_when_it_reports_readiness,
                node_without_its_peers_reports_why_it_is_not_ready,
                node_reports_that_its_start_has_failed,
                backup_unit_is_valid_and_as_confined_as_the_node,
                backup_unit_works_with_the_documented_user,
                service_and_other_users_keep_their_access_to_backups,
                second_installation_keeps_the_configuration,
            ],
            pathlib.Path(name),
        )


if __name__ == "__main__":
    main(body)
