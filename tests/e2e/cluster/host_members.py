"""What the service of two instances does about its members without systemd: it holds back their readiness until both have
caught up, and replaces one that hangs."""

import fcntl
import http.client
import os
import signal
import tempfile
import time

from chaos.support.checks import check, check_equal
from chaos.support.node import Node, remove_data
from chaos.support.ports import reserve_ports
from chaos.support.processes import exit_of, read_text, tail
from chaos.support.resp import Connection
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps

WATCHDOG_S = 20
HOST_IS_STARTING = (503, "not all members of this host have caught up since its start\n")


class Host(Node):
    def __init__(self, root):
        super().__init__("a", f"{root}/log")
        self.port, self.directory = reserve_ports(), f"{root}/data"

    def start(self):
        """The processes ignore SIGABRT, like one whose core dump does not end."""
        options = {
            "node-name": "a",
            "data-dir": self.directory,
            "instances": 2,
            "partitions": 16,
            "memory-bytes": "512mb",
            **dict.fromkeys("nrw", 1),
            "client-listen": f"127.0.0.1:{self.port}",
            "http-listen": f"127.0.0.1:{self.port + 100}",
            "peer-listen": f"127.0.0.1:{self.port + 1000}",
        }
        flags = [f"--{name}={value}" for name, value in options.items()]
        unset = ["--unset=NOTIFY_SOCKET", "--unset=WATCHDOG_USEC"]
        self.launch(["env", *unset, "--ignore-signal=ABRT", arguments().ringfort, "server", *flags])

    def probe(self, member, path="/readyz"):
        """Return the status and the text of a member's page, or None if it does not answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port + 100 + member, 60)
        try:
            connection.request("GET", path)
            response = connection.getresponse()
            return response.status, response.read().decode()
        except (OSError, http.client.HTTPException):
            return None
        finally:
            connection.close()

    def wait_ready(self):
        wait_until(lambda: all(self.probe(member) == (200, "ready\n") for member in (0, 1)), "both members are ready")

    def member_pids(self):
        pids = []
        for member in (0, 1):
            with Connection(self.port + 1 + member, 60) as connection:
                pids.append(int(connection.info("server")["process_id"]))
        return pids

    def cli(self, *words):
        return exit_of([arguments().ringfort, *words, "-p", str(self.port)], 300)


def no_member_is_ready_while_another_has_not_started(host):
    host.start()
    host.wait_ready()
    check_equal(host.cli("rebalance")[0], 0, "the exit status after the join")
    host.terminate()
    with open(f"{host.directory}/instance-1/store/LOCK", "r+b") as lock:
        fcntl.lockf(lock, fcntl.LOCK_EX)
        host.start()
        wait_until(lambda: host.probe(0) == HOST_IS_STARTING, lambda: f"a waits for a+1: {host.probe(0)}")
        check_equal(host.probe(0, "/readyz?db=1"), HOST_IS_STARTING, "the check of one database")
        check_equal(host.cli("status", "--check", "traffic")[0], 3, "the same check on the shared port")
    host.wait_ready()


def a_host_that_was_suspended_keeps_its_members(host):
    pids = host.member_pids()
    host.pause()
    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    time.sleep(WATCHDOG_S + 1)
    host.resume()  # The service runs before the members can report.
    for pid in pids:
        os.kill(pid, signal.SIGCONT)
    host.wait_ready()
    check_equal(host.member_pids(), pids, "the processes")
    check("hangs, and is aborted" not in read_text(host.log), "no member is aborted")


def a_hung_member_is_replaced_while_the_other_stays_ready(host):
    first, second = host.member_pids()
    os.kill(second, signal.SIGSTOP)
    wait_until(lambda: f"a+1 (pid {second}) was killed by signal 9" in read_text(host.log), "a+1 is killed", 180)
    check("a+1 hangs, and is aborted" in read_text(host.log), "the log has the reason")
    check(host.probe(0) != HOST_IS_STARTING, "the first member does not wait for the second again")
    host.wait_ready()
    check_equal(host.member_pids()[0], first, "the process of the first member")


def body():
    with tempfile.TemporaryDirectory(prefix="ringfort-e2e-") as root:
        host = Host(root)
        try:
            run_steps(
                [
                    no_member_is_ready_while_another_has_not_started,
                    a_host_that_was_suspended_keeps_its_members,
                    a_hung_member_is_replaced_while_the_other_stays_ready,
                ],
                host,
            )
            host.terminate()
            host.check_log()
        except Exception:
            print(tail(host.log))
            raise
        finally:
            if host.is_running():
                host.kill()
            for directory in (f"{host.directory}/instance-1", host.directory):
                remove_data(directory)


if __name__ == "__main__":
    main(body)
