"""Fills three small disks with a backlog, and checks the ways out.

The commands that are refused are those that redis-server refuses when it is out of memory. Scripts cannot use up the
reserve, an administrator can act, and the space returns when the backlog has been worked off.
"""

import random

from chaos.support.checks import check, check_equal, count
from chaos.support.processes import run, start_redis, stop
from chaos.support.resp import Connection, Error
from chaos.support.waiting import wait_until
from tests.e2e.disk.disk_full import SmallDisksCluster, starts
from tests.support.cases import arguments, main, run_steps

IMAGE_MB = 64
RESERVE_MB = 24
OPTIONS = {"disk-reserve": f"{RESERVE_MB}mb", "write-buffer-bytes": "256kb", "partitions": 16}
JOB_BYTES = 64 * 1024
SCRIPTS = [
    f"{flags}{body}"
    for flags in ("", "#!lua\n", "#!lua flags=allow-oom\n", "#!lua flags=no-writes\n")
    for body in (
        "return redis.call('get', KEYS[1])",
        "return redis.call('del', KEYS[1])",
        "return redis.call('set', KEYS[1], 1)",
        "return redis.pcall('set', KEYS[1], 1) and 1",
        "redis.call('del', KEYS[1]) return redis.call('set', KEYS[1], 1)",
    )
]
LIBRARY = "#!lua name=library\n" + "".join(
    f"redis.register_function{{function_name='{name}', flags={{{flags}}}, "
    "callback=function(keys) return redis.call('set', keys[1], 1) end}\n"
    for name, flags in (("plain", ""), ("exempt", "'allow-oom'"))
)


class WatchedCluster(SmallDisksCluster):
    def levels(self):
        levels = set()
        for node in self:
            with node.connect() as connection:
                levels.add(connection.info()["disk_space_level"])
        return levels

    def set_reserve(self, factor, level):
        """Make disk-reserve a multiple of the free space, or restore it if `factor` is None."""
        for node, disk in zip(self, self.disks):
            with node.connect() as connection:
                reserve = RESERVE_MB << 20 if factor is None else disk.free_bytes() * factor
                check_equal(connection.call("CONFIG", "SET", "disk-reserve", reserve), "OK", "CONFIG SET")
        wait_until(lambda: self.levels() == {level}, lambda: f"all disks are {level}: {self.levels()}")


def is_refused(reply):
    return isinstance(reply, Error) and reply.word() in ("OOM", "MISCONF")


def settled(connection, *command):
    """Return the first reply that does not blame a slow or stalled node."""

    def attempt():
        reply = connection.call(*command)
        return None if isinstance(reply, Error) and reply.word() in ("BUSY", "TRYAGAIN", "UNCERTAIN") else [reply]

    return wait_until(attempt, f"{command[0]} gets an answer")[0]


def write_commands(redis):
    """Return a call of each command that writes. Redis checks its memory before the arguments."""
    infos = redis.call("COMMAND")
    infos += [sub for info in infos for sub in info[9]]
    return [
        [*info[0].decode().split("|"), *["1"] * (abs(info[1]) - 1 - info[0].count(b"|"))]
        for info in infos
        if "write" in info[2] and info[0] not in (b"migrate", b"restore-asking")
    ]


def the_same_commands_are_refused_as_by_redis(cluster):
    process, port = start_redis(cluster.root)
    try:
        with Connection(port) as redis, cluster[0].connect(60) as ours:
            for connection in (redis, ours):
                check_equal(connection.call("FUNCTION", "LOAD", LIBRARY), b"library", "FUNCTION LOAD")
            check_equal(redis.call("CONFIG", "SET", "maxmemory", 1), "OK", "CONFIG SET")
            cluster.set_reserve(2, "low")
            wait_until(lambda: ours.call("RF.STATUS").count(b" disk-full ") >= 2, "n1 knows the levels of the others")
            commands = [["EVAL", script, 1, "key"] for script in SCRIPTS] + [
                ["FCALL", name, 1, "key"] for name in ("plain", "exempt")
            ]
            commands += [["SCRIPT", "LOAD", "return 1"], ["SCRIPT", "FLUSH"], *write_commands(redis)]
            pairs = [(command, redis.call(*command), settled(ours, *command)) for command in commands]
    finally:
        stop(process)
    check_equal([pair for pair in pairs if is_refused(pair[1]) != is_refused(pair[2])], [], "differences from Redis")
    refused = sum(is_refused(pair[2]) for pair in pairs)
    check(50 < refused < len(pairs) - 50, f"{refused} of {len(pairs)} commands are refused")
    count("commands_compared", len(pairs))
    cluster.set_reserve(None, "ok")


def no_node_is_advised_to_leave_while_all_are_full(cluster):
    cluster.set_reserve(2, "low")
    with cluster[0].connect(60) as connection:
        connection.call("RF.SETN", 3, 3, 2)
        wait_until(
            lambda: connection.call("RF.STATUS").count(b"handoff_blocked: handoff is waiting") == 3,
            "the change waits for all disks",
        )
        check(b"ringfort leave" not in (status := connection.call("RF.STATUS")), status.decode())
    cluster.set_reserve(None, "ok")
    run([cluster.binary, "set-n", "-p", str(cluster[0].port), "3", "2", "2"], 120)


def fill(connection, command):
    """Repeat `command` with a new job until it is refused."""
    for _ in range(2 * (IMAGE_MB << 20) // JOB_BYTES):
        if is_refused(settled(connection, *command, random.randbytes(JOB_BYTES))):
            return
    check(False, f"{command} is never refused")


def exempt_scripts_leave_space_for_an_administrator(cluster):
    with cluster[0].connect(60) as connection:
        fill(connection, ["RPUSH", "jobs"])
        fill(connection, ["EVAL", "#!lua flags=allow-oom\nreturn redis.call('rpush', KEYS[1], ARGV[1])", 1, "jobs"])
        print(
            f"   {connection.call('LLEN', 'jobs')} jobs; MB free: {[disk.free_mb() for disk in cluster.disks]}",
            flush=True,
        )
        # A compaction can take the rest of the reserve for a moment.
        for command in (["ACL", "SETUSER", "app", "off"], ["CONFIG", "SET", "slowlog-max-len", 10]):
            wait_until(lambda command=command: connection.call(*command) == "OK", f"{command} succeeds")
    check(
        "1 key" in run([cluster.binary, "backup", "-p", str(cluster[0].port), f"{cluster.root}/backup"], 120),
        "a backup",
    )


def the_space_returns_when_the_backlog_is_worked_off(cluster):
    with cluster[1].connect(60) as connection:
        wait_until(
            lambda: any(connection.call("LPOP", "jobs", 8) is None for _ in range(20)), "the queue is empty", 300
        )
        wait_until(
            lambda: cluster.levels() == {"ok"},
            lambda: f"the space returns; MB free: {[disk.free_mb() for disk in cluster.disks]}",
            120,
        )
        wait_until(lambda: connection.call("RPUSH", "jobs", "job") == 1, "pushes are accepted again")
    check_equal(list(map(starts, cluster)), [1] * 3, "starts of the nodes")


def body():
    with WatchedCluster(arguments().ringfort, IMAGE_MB, OPTIONS) as cluster:
        cluster.wait_all_live()
        run_steps(
            [
                the_same_commands_are_refused_as_by_redis,
                no_node_is_advised_to_leave_while_all_are_full,
                exempt_scripts_leave_space_for_an_administrator,
                the_space_returns_when_the_backlog_is_worked_off,
            ],
            cluster,
        )


if __name__ == "__main__":
    main(body)
