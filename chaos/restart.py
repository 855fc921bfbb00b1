"""Finds out how a node of an existing cluster can be stopped and started again as it was.

A node that systemd runs is stopped and started through systemd. Any other node gets its command line, directory, user,
groups, environment, umask and limit of open files back. The node's user controls all of these and the files that they
name, so nothing is executed or opened before the privileges have been dropped.
"""

import collections
import re
import shlex

from chaos.shell import piped

SUPERVISORS = ("runsv", "s6-supervise", "supervise", "supervisord")  # They would restart a killed node at once.
VARIABLE = re.compile(r"[A-Za-z_][A-Za-z0-9_]*=")

# The shell commands that follow SIGKILL, that shut the node down, that start it, and that print its new process id. If
# `find` is None, `start` prints that id, and that process is the node once it executes the path `program`.
Restart = collections.namedtuple("Restart", "after_kill stop start find program")


class CannotRestart(Exception):
    """The message says why a node would not return as it was."""


def read_status(shell, pid):
    lines = shell.run(f"cat /proc/{pid}/status").split("\n")
    return {name: value.split() for name, _, value in (line.partition(":") for line in lines)}


def read_link(shell, path):
    return shell.run(f"readlink {path}").removesuffix("\n")


def unit_of(shell, pid):
    """Return the unit of systemd whose main process is `pid`, or None."""
    units = re.findall(r"/([^/\n]+\.service)$", shell.run(f"cat /proc/{pid}/cgroup"), re.MULTILINE)
    for unit in dict.fromkeys([*units, "ringfort.service"]):
        if shell.attempt(main_pid_of(shlex.quote(unit))) == (0, f"{pid}\n"):
            return shlex.quote(unit)
    return None


def main_pid_of(unit):
    return f"systemctl show --property MainPID --value -- {unit}"


def through_systemd(shell, unit):
    if read_status(shell, shell.session.pid)["Uid"][1] != "0":
        raise CannotRestart(f"only root can stop and start its unit {unit}")
    # Without `stop`, systemd would start a killed node by itself. `reset-failed` lifts its limit on frequent starts.
    return Restart(
        after_kill=f"systemctl stop -- {unit}",
        stop=f"systemctl stop --no-block -- {unit}",
        start=f"systemctl reset-failed -- {unit}; systemctl start --no-block -- {unit}",
        find=main_pid_of(unit),
        program=None,
    )


def check_unsupervised(shell, pid, status, environment):
    parent = status["PPid"][0]
    words = shell.attempt(f"cat /proc/{parent}/comm /proc/{parent}/cmdline")[1].replace("\n", "\0").split("\0")
    if words[2:3] == ["server"] and shell.succeeds(f"[ /proc/{parent}/exe -ef /proc/{pid}/exe ]"):
        raise CannotRestart("it is one of the `instances` of a service, which would restart it at once")
    # Process 1 also adopts orphans. It is responsible for the node only if its own command line starts a server.
    is_supervised = "server" in words if parent == "1" else words[0] in SUPERVISORS
    if pid == 1 or is_supervised or f"SYSTEMD_EXEC_PID={pid}" in environment:
        raise CannotRestart("it is run by a container or a service manager that the test cannot control")


def check_same_view(shell, pid):
    """A node in a container or with private mounts would find other addresses or files if this shell started it."""
    for kind in "net", "pid", "user":
        if read_link(shell, f"/proc/{pid}/ns/{kind}") != read_link(shell, f"/proc/{shell.session.pid}/ns/{kind}"):
            raise CannotRestart(f"it runs in another {kind} namespace")
    locks = re.findall(r" (\d+) -> /.*/LOCK$", shell.run(f"ls -ln /proc/{pid}/fd || :"), re.MULTILINE)
    for name in "root", "exe", "cwd", *(f"fd/{number}" for number in locks):
        path = read_link(shell, f"/proc/{pid}/{name}")
        if not shell.succeeds(f"[ /proc/{pid}/{name} -ef {shlex.quote(path)} ]"):
            raise CannotRestart(f"{path} has been replaced, or is another file for the node than for the test")


def identity_prefix(shell, status, owner):
    """Return the command prefix that gives a process the user and the groups in `status`."""
    own = read_status(shell, shell.session.pid)
    if set(status["Uid"]) != {str(owner)} or len(set(status["Gid"])) > 1:
        raise CannotRestart("it has changed its user or group")
    is_root = status["Uid"][0] == "0"
    if status["CapAmb"] != own["CapAmb"] or is_root and own["Uid"][1] == "0" and status["CapEff"] != own["CapEff"]:
        raise CannotRestart("it has other capabilities than a new process would get")
    flags = ["--no-new-privs"] * (status["NoNewPrivs"] != own["NoNewPrivs"])
    if any(status[name] != own[name] for name in ("Uid", "Gid", "Groups")):
        groups = f"--groups={','.join(status['Groups'])}" if status["Groups"] else "--clear-groups"
        flags += [f"--reuid={status['Uid'][0]}", f"--regid={status['Gid'][0]}", groups]
    return f"\"$(command -v setpriv || echo setpriv)\" {' '.join(flags)}" if flags else ""


def arguments_of(shell, pid, password):
    """Return the arguments of a node. It has overwritten the value of --requirepass with zeros."""
    text = shell.run(f"cat /proc/{pid}/cmdline")
    blank = "\0" * len((password or "").encode())
    for option in "\0--requirepass\0", "\0--requirepass=":
        if option in text and f"{option}{blank}\0" not in text:
            raise CannotRestart("the password in its command line is hidden; use requirepass-file")
        text = text.replace(option + blank, option + (password or ""))
    return text.split("\0")[1:-1]


def launch_script(shell, pid, status, environment, command):
    """Return the script that a shell with the node's identity runs to become the node."""
    lines = [f"umask {status['Umask'][0]}", "exec </dev/null"]
    for number in 1, 2:
        path = shlex.quote(read_link(shell, f"/proc/{pid}/fd/{number}"))
        lines.append(f"if [ -f {path} ] && [ -w {path} ]; then exec {number}>>{path}; fi")
    lines += ["unset PWD OLDPWD SHLVL", *(f"export {shlex.quote(one)}" for one in environment if VARIABLE.match(one))]
    others = [one for one in environment if not VARIABLE.match(one) and "=" in one]  # A shell cannot hold these.
    lines.append("exec " + shlex.join((["/usr/bin/env", "--", *others] if others else []) + command))
    return "{\n" + "\n".join(lines) + "\n}"


def restart_of(shell, node, owner, password):
    """Return the Restart of a running node, which is a shell.Process. Raise CannotRestart if it has none.

    `owner` is the user id of its sockets. Unlike that of the process, a set-user-ID program cannot change it."""
    pid = node.pid
    if unit := unit_of(shell, pid):
        return through_systemd(shell, unit)
    program, directory = (read_link(shell, f"/proc/{pid}/{name}") for name in ("exe", "cwd"))
    status = read_status(shell, pid)
    environment = shell.run(f"cat /proc/{pid}/environ").split("\0")[:-1]
    check_unsupervised(shell, pid, status, environment)
    check_same_view(shell, pid)
    soft, hard = re.search(
        r"^Max open files +(\w+) +(\w+)", shell.run(f"cat /proc/{pid}/limits"), re.MULTILINE
    ).groups()
    # The node's user could put a link in place of the directory, to one that only root can reach.
    inode = shell.run(f"stat -L -c %d:%i /proc/{pid}/cwd").strip()
    prepare = (
        f'cd {shlex.quote(directory)} && [ "$(stat -c %d:%i .)" = {inode} ] && ulimit -n {hard} && ulimit -Sn {soft}'
    )
    become = f"env -i {identity_prefix(shell, status, owner)} /bin/sh"
    failed, output = shell.attempt(f"{prepare} && {piped(f'test -x {shlex.quote(program)}', become)}")
    if failed:
        raise CannotRestart(f"{program} cannot be started as the user {status['Uid'][0]}. {output}".strip())
    script = launch_script(shell, pid, status, environment, [program, *arguments_of(shell, pid, password)])
    launch = piped(script, f"$(command -v setsid) {become}")
    return Restart(":", node.signal("TERM"), f"{prepare} && {{ {launch} >/dev/null 2>&1 & echo $!; }}", None, program)
