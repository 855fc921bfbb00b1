"""Tests that another user gains nothing when root runs the chaos tool, and that its faults end without it.

    root_test.py RINGFORT

Only root can act as another user. Without root, those cases are left out.
"""

import contextlib
import os
import pathlib
import shutil
import signal
import socket
import subprocess
import tempfile
import types
from unittest import mock

from chaos import folder, shell
from chaos.client import Link, Tls
from chaos.gateway import Gateway
from chaos.lab import CannotBuild
from chaos.support.checks import Failed, check, check_equal
from chaos.support.node import remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, spawn, stop
from chaos.support.waiting import wait_until
from chaos.users import Refused, UsersNode
from tests.support.cases import arguments, main, run_cases
from tests.support.certificates import Authority

OTHER = {"user": 65534, "group": 65534, "extra_groups": [4711, 4712]}
PASSWORD = "it's secret"


@contextlib.contextmanager
def shared_directory():
    """Yield a directory like /tmp."""
    with tempfile.TemporaryDirectory() as name:
        os.chmod(name, 0o1777)
        yield pathlib.Path(name)


def plant(directory, command):
    subprocess.run(command, shell=True, check=True, cwd=directory, **OTHER)


def check_raises(kind, part, function, *given):
    try:
        function(*given)
    except kind as problem:
        check(part in str(problem), f"the error has {part!r}: {problem}")
    else:
        raise Failed(f"{function.__name__}{given} has succeeded")


def a_report_follows_no_link_of_another_user(_):
    with shared_directory() as shared:
        (shared / "private").mkdir(0o700)
        (precious := shared / "private/precious").write_text("intact")
        plant(shared, "mkdir out && ln -s ../private/precious out/report.json && ln -s ../private out/link")
        os.link(precious, shared / "out/report.html")
        (shared / "own").symlink_to("out")
        with folder.opened(shared / "own") as descriptor:
            for name in "report.json", "report.html":
                folder.write(descriptor, name, "new")
                check_equal((shared / "out" / name).read_text(), "new", name)
        for path in "out/link", "out/link/below", "own/link":
            check_raises(Failed, "link of another user", folder.check_writable, shared / path)
            check_raises(OSError, "link of another user", folder.new_folder, shared / path, "name")
        check_equal((precious.read_text(), os.listdir(shared / "private")), ("intact", ["precious"]), "root's files")


def a_planted_launcher_does_not_run(ringfort):
    with shared_directory() as shared:
        (shared / "download").mkdir(0o700)
        program = shutil.copy(ringfort, shared / "download")
        tools = shared / "libexec/ringfort/chaos"
        tools.mkdir(parents=True)
        (tools / "check_history").touch()
        (launcher := tools / "ringfort-chaos").write_text("#!/bin/sh\necho launched\n")
        launcher.chmod(0o755)
        check_equal(exit_of([program, "chaos"]), (0, "launched\n"), "root's own launcher")
        for path in launcher, tools / "check_history", tools, shared / "libexec":
            os.chown(path, OTHER["user"], -1)
            status, output = exit_of([program, "chaos"])
            check(status == 4 and f"{path.name} is not used" in output, output)
            os.chown(path, 0, -1)
        tools.chmod(0o1777)
        check_equal(exit_of([program, "chaos"])[0], 4, "the exit status if all users can add modules")
        tools.chmod(0o755)
        (shared / "libexec").rename(shared / "moved")
        plant(shared, "ln -s moved libexec")
        check_equal(exit_of([program, "chaos"])[0], 4, "the exit status with a planted link")


def identity_of(pid):
    lines = read_text(f"/proc/{pid}/status").splitlines() + read_text(f"/proc/{pid}/limits").splitlines()
    return (
        [line for line in lines if line.startswith(("Uid", "Gid", "Groups", "Umask", "CapEff", "Max open files"))],
        sorted(read_text(f"/proc/{pid}/environ").split("\0")),
        read_text(f"/proc/{pid}/cmdline"),
        os.readlink(f"/proc/{pid}/cwd"),
    )


def a_node_returns_as_it_was_or_is_not_killed(ringfort):
    with shared_directory() as shared, contextlib.ExitStack() as stack:
        plant(shared, "mkdir home && touch home/log")
        home, port = shared / "home", reserve_ports()
        (precious := shared / "precious").touch(0o600)
        program = shutil.copy(ringfort, home)
        command = ["prlimit", "--nofile=900:1000", program, "server", "--data-dir", "data", "--requirepass", PASSWORD]
        command += ["--client-listen", f"127.0.0.1:{port}", "--peer-listen", f"127.0.0.1:{port + 1000}"]
        environment = {"PATH": os.defpath, "TEXT": "a 'b'\n$c", "odd.name": "1"}
        with open(home / "log", "ab") as log:
            first = subprocess.Popen(
                [*command, "--partitions", "16"], cwd=home, env=environment, umask=0o027, stderr=log, **OTHER
            )
        stack.callback(remove_data, home / "data")
        stack.callback(first.kill)
        wait_until(lambda: "serving" in read_text(home / "log"), "the node serves")
        before = identity_of(first.pid)
        node = UsersNode(0, f"127.0.0.1:{port}", first.pid, PASSWORD)
        stack.callback(lambda: node.shell.attempt(node.running.signal("KILL")))
        node.kill()
        plant(home, "ln -sf ../precious log")
        node.start()
        wait_until(node.status, "the node answers with its password")
        check_equal(identity_of(node.pid), before, "the identity of the node")
        check_equal(precious.read_text(), "", "root's file, to which the log now leads")
        os.unlink(program)
        check_raises(Refused, "has been replaced", node.kill)
        check(node.is_running(), "the node has not been killed")


def the_proxy_lends_a_client_certificate_to_no_other_user(ringfort):
    with shared_directory() as shared, contextlib.ExitStack() as stack:
        authority, port = Authority(shared, "ca"), reserve_ports()
        tls = Tls(authority.cert, *authority.issue("node"))
        options = {"data-dir": shared / "data", "client-listen": f"127.0.0.1:{port}", "peer-listen": "off"}
        options |= {
            "partitions": 16,
            "tls-ca-cert-file": tls.cacert,
            "tls-cert-file": tls.cert,
            "tls-key-file": tls.key,
        }
        words = [f"--{key}={value}" for key, value in options.items()]
        stack.callback(stop, spawn([ringfort, "server", *words], shared / "log"))
        wait_until(Link("127.0.0.1", port, "", 10, tls=tls).status, lambda: read_text(shared / "log"))
        node = types.SimpleNamespace(index=0, name="n1", host="127.0.0.1", port=port, tls=tls)
        with Gateway(types.SimpleNamespace(nodes=[node], directory=shared, is_users=True), {"application"}) as gateway:
            ping = ["redis-cli", "-p", str(gateway.addresses[0][1]), "PING"]
            replies = [subprocess.run(ping, capture_output=True, check=False, **user).stdout for user in ({}, OTHER)]
        check_equal(replies, [b"PONG\n", b""], "the replies to root and to another user")


def a_directory_of_a_node_supplies_no_command(_):
    """A restart enters the directory of the node before it drops its privileges."""
    with shared_directory() as shared, mock.patch.dict(os.environ, PATH=f".::{os.environ['PATH']}"):
        (shared / "stat").write_text("#!/bin/sh\necho planted\n")
        (shared / "stat").chmod(0o755)
        with contextlib.closing(shell.Shell()) as host:
            check_equal(host.run(f"cd {shared} && stat -c %F ."), "directory\n", "the output of stat")


def the_name_of_an_open_file_is_no_socket(_):
    """The owner of a node's socket decides as which user the node may be restarted."""
    with shared_directory() as shared, socket.create_server(("127.0.0.1", 0)) as listener:
        row = f"0: 0100007F:0001 0100007F:0002 01 0:0 0:0 0 0 0 {os.fstat(listener.fileno()).st_ino}"
        with open(shared / f"x\n{row}", "wb"), contextlib.closing(shell.Shell()) as host:
            ports = [one.port for one in UsersNode.sockets(types.SimpleNamespace(pid=os.getpid(), shell=host))]
        check(listener.getsockname()[1] in ports and 1 not in ports, f"only the real port is among {ports}")


def state_of(process):
    return read_text(f"/proc/{process.pid}/stat").rpartition(") ")[2][0]


def a_pause_ends_when_its_guard_hears_nothing(_):
    """This is how a host sees a tool that hangs, or whose machine has lost its network."""
    with subprocess.Popen(["sleep", "1000"]) as process, contextlib.closing(shell.Shell()) as host:
        try:
            with mock.patch.object(shell, "LEASE_S", 1), host.lock:
                process.send_signal(signal.SIGSTOP)
                wait_until(lambda: state_of(process) == "T", "the process is paused")
                host.guard("pause", host.find(process.pid).signal("CONT"))
                wait_until(lambda: state_of(process) != "T", "the guard resumes it")
            wait_until(lambda: host.failure, "the renewal fails")
            check_raises(CannotBuild, "the pause has ended early", host.check)
        finally:
            process.kill()


def body():
    cases = [
        a_pause_ends_when_its_guard_hears_nothing,
        a_directory_of_a_node_supplies_no_command,
        the_name_of_an_open_file_is_no_socket,
    ]
    if os.geteuid() == 0:
        cases += [
            a_report_follows_no_link_of_another_user,
            a_planted_launcher_does_not_run,
            a_node_returns_as_it_was_or_is_not_killed,
            the_proxy_lends_a_client_certificate_to_no_other_user,
        ]
    run_cases(cases, arguments().ringfort)


if __name__ == "__main__":
    main(body)
