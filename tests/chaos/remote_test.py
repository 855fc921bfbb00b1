"""Tests `ringfort chaos --remote` on the cluster of docs/operating/deploy.md, which has TLS, a password and firewalls.

    python3 -m tests.chaos.remote_test BUILD

The machines are namespaces (tests/packaging/guide.py), and the tool is the installed one. As root, one run reaches them
through a real sshd. The others use the guide's stand-in for SSH, because sshd needs more than one user.
"""

import json
import os
import re
import socket
import subprocess
import sys
import threading

from chaos.client import Link, Tls
from chaos.lab import NETWORK, enter_user_namespace
from chaos.support.checks import check, check_equal
from chaos.support.processes import END_WITH_PARENT, read_text, run, spawn
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from chaos.users import Refused, UsersNode
from tests.packaging.guide import PAGE, staged_guide
from tests.packaging.machines import HERE, SYSTEM_PATH
from tests.support.cases import main, run_steps

HOSTS = [f"{NETWORK}.{number}" for number in (1, 2, 3)]
STAND_IN = f"{HERE}/admin/ssh root@{{host}}"
ALL_FAULTS = """
wait 0
split n1 / n2 n3
expect n1 unavailable
expect n2 n3 available
wait 1
heal now
cut n2 -> n1 n3 with resets
expect n2 unavailable
wait 1
heal now
loss n3 -> n1 n2 100%
expect n3 unavailable
wait 1
heal now
cut n1 -> clients
expect n1 unavailable
wait 500ms
heal now
pause n2
expect n2 unavailable
wait 500ms
resume n2
kill n1
expect n1 unavailable
wait 500ms
heal
wait 0
"""


class Deployment:
    def __init__(self, directory, machines):
        self.directory, self.machines = directory, machines[: len(HOSTS)]
        self.password = (directory / "password").read_text().strip()
        self.machine_path = f"{directory}/machine:{SYSTEM_PATH}"
        self.firewalls = self.rules()

    def rules(self):
        return [run(machine.command("nft", "list", "ruleset")) for machine in self.machines]

    def link(self, index, timeout=30):
        return Link(HOSTS[index], 6379, self.password, timeout, tls=Tls(str(self.directory / "ca.crt"), None, None))

    def start(self, script, *words, prefix=STAND_IN):
        """Start the tool with the variables that the guide exports."""
        (self.directory / "test.chaos").write_text(script)
        variables = {"RINGFORT_TLS": "yes", "RINGFORT_CACERT": "ca.crt", "REDISCLI_AUTH": self.password}
        variables |= {"MACHINES": str(self.directory), "MACHINE_PATH": self.machine_path, "TMPDIR": str(self.directory)}
        words = [
            "--nodes",
            ",".join(f"{host}:6379" for host in HOSTS),
            "--remote",
            prefix,
            "--report",
            "report",
            *words,
        ]
        return subprocess.Popen(
            [*END_WITH_PARENT, "stage/usr/bin/ringfort", "chaos", "test.chaos", "--slow-machine", *words],
            cwd=self.directory,
            env={**os.environ, **variables},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )

    def start_sshd(self):
        """Start an sshd on each machine, and return the prefix that reaches it."""
        key = self.directory / "ssh-key"
        run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key])
        options = [f"HostKey={key}", f"AuthorizedKeysFile={key}.pub", "StrictModes=no", "PidFile=none"]
        options += [f"SetEnv=PATH={self.machine_path}"]
        boot = "mount -t tmpfs run /run; mkdir /run/sshd; echo sshd:x:9:9::/:/bin/false >>/etc/passwd; exec $0 $@"
        for host, machine in zip(HOSTS, self.machines):
            log = self.directory / f"sshd-{host}.log"
            words = ["/usr/sbin/sshd", "-De", "-f/dev/null", *(f"-o{option}" for option in options)]
            spawn(machine.command("sh", "-ec", boot, *words), log)
            wait_until(lambda log=log: "Server listening" in read_text(log), lambda log=log: read_text(log))
        flags = "-F /dev/null -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null"
        return f"/usr/bin/ssh {flags} -i {key} root@{{host}}"


def nothing_begins_without_consent_or_with_an_impossible_step(deployment):
    for script, prefix, status, part in (
        ("isolate n1\nwait 1", STAND_IN, 2, "n3 is n3 at"),
        ("kill n1\nclock n2 +1h\ndelay n1 5ms", STAND_IN, 2, "test.chaos:3: `delay n1 5ms`: it cannot work"),
        ("kill n1", "env NAME={name}", 2, "does not find n1"),
        (
            "pause n2\nwait 30\nkill n1\nwait 30",
            STAND_IN,
            2,
            "test.chaos:1: systemd ends n2 when it is suspended for 60 s",
        ),
        ("pause n2\nwait 59\nresume n2\nwait 30", STAND_IN, 2, "nothing was done"),
        ("kill n1", "false {host}", 4, "the shell does not answer"),
    ):
        process = deployment.start(script, prefix=prefix)
        output, _ = process.communicate("no\n", timeout=120)
        check(process.returncode == status and part in output and "Running" not in output, output)


def all_faults_work_and_touch_nothing_else(deployment):
    served(deployment.link(0), "SET", "precious", "intact")
    prefix = deployment.start_sshd() if os.geteuid() == 0 else STAND_IN
    application = 'cat; redis-cli --no-auth-warning -u "$REDIS_URL_N3" GET precious'
    process = deployment.start(ALL_FAULTS, "--run", application, prefix=prefix)
    output, _ = process.communicate("yes\n", timeout=300)
    check(process.returncode == 0 and "The cluster 'ringfort'" in output and "    intact" in output, output)
    facts = json.loads((deployment.directory / "report/report.json").read_text())
    check(facts["application_total"]["ok"] > 0, "the requests of the application are counted")
    check(deployment.password not in output + json.dumps(facts), "the password is not shown")
    check_equal(deployment.rules(), deployment.firewalls, "the rules of the machines")
    keyspace = served(deployment.link(1), "INFO", "keyspace").decode()
    check_equal(re.findall(r"db\d+:keys=\d+", keyspace), ["db0:keys=1"], "the keys that are left")
    pid = run([*deployment.machines[0].command("env", f"PATH={deployment.machine_path}"), "systemctl", "show"])
    check(f"n1 pid {pid}" in output, f"the service manager has restarted n1 as process {pid}:\n{output}")


def faults_end_when_the_tool_is_killed(deployment):
    process = deployment.start("wait 0\nisolate n1\npause n2\nkill n3\nreset clients\nwait 59\n", "--yes")
    check(any("reset clients" in line for line in process.stdout), "the faults have begun")
    check(deployment.rules() != deployment.firewalls and not deployment.link(1, 0.2).status(), "they are in effect")
    process.kill()
    process.wait()
    wait_until(lambda: deployment.rules() == deployment.firewalls, "the cut ends")
    for index in 1, 2:
        wait_until(deployment.link(index, 1).status, f"n{index + 1} answers")


def a_node_that_its_watchdog_ends_is_explained_and_no_keys_are_left(deployment):
    """The test stands in for the watchdog. It adds a key to those that the killed tool of the previous step has left."""
    served(deployment.link(0), "EVAL", "redis.call('SELECT', 13) return redis.call('SET', 'chaos:0123abcd:left', 1)", 0)
    systemctl = [*deployment.machines[1].command("env", f"PATH={deployment.machine_path}"), "systemctl"]
    process = deployment.start("wait 0\npause n2\nreset clients\nwait for never\n", "--yes", "--run", "sleep 1000")
    check(any("reset clients" in line for line in process.stdout), "the pause has begun")
    run(deployment.machines[1].command("sh", "-c", f"kill -9 {run([*systemctl, 'show']).strip()}"))
    output, _ = process.communicate(timeout=120)
    check(process.returncode == 2 and "n2 has ended during its pause: systemd ends n2" in output, output)
    check_equal(
        served(deployment.link(0), "EVAL", "redis.call('SELECT', 13) return redis.call('KEYS', '*')", 0), [], "keys"
    )


def only_the_listener_on_the_port_is_signalled(deployment):
    """A mock names another process, with the ports of a connection that this process really has."""
    with socket.create_server(("127.0.0.1", 0)) as mock, socket.create_server(("127.0.0.1", 0)) as service:
        far = socket.create_connection(service.getsockname())
        other = subprocess.Popen([*END_WITH_PARENT, "sleep", "600"], stdin=service.accept()[0], stdout=service)
        replies = [
            json.dumps({"members": [{"self": True, "name": "n1", "peer": "127.0.0.1:1"}]}),
            f"addr=127.0.0.1:{far.getsockname()[1]} laddr=127.0.0.1:{service.getsockname()[1]}",
            f"process_id:{other.pid}\r\n",
        ]
        answers = "+OK\r\n" + "".join(f"${len(reply)}\r\n{reply}\r\n" for reply in replies)
        connections = []
        threading.Thread(
            target=lambda: (connections.append(mock.accept()[0]), connections[0].sendall(answers.encode()))
        ).start()
        try:
            UsersNode(0, f"127.0.0.1:{mock.getsockname()[1]}", None, None, prefix=["env", "NAME={name}"])
            check(False, "the tool has accepted a process that does not listen on the node's port")
        except Refused as problem:
            check(f"in process {other.pid}, listening on port" in str(problem), str(problem))
        finally:
            other.kill()
            other.wait()


def body():
    enter_user_namespace()
    with staged_guide(sys.argv[1], PAGE.partition("If a node does not become ready")[0]) as (directory, machines):
        steps = [
            nothing_begins_without_consent_or_with_an_impossible_step,
            all_faults_work_and_touch_nothing_else,
            faults_end_when_the_tool_is_killed,
            a_node_that_its_watchdog_ends_is_explained_and_no_keys_are_left,
            only_the_listener_on_the_port_is_signalled,
        ]
        run_steps(steps, Deployment(directory, machines))


if __name__ == "__main__":
    main(body)
