"""Operates a cluster that stays half upgraded, through faults and changes of its members, for rolling.py."""

import glob
import pathlib
import tempfile

from chaos.runner import own_cluster
from chaos.scripts import Script
from chaos.support.checks import check, check_equal
from chaos.support.waiting import POLL_MAX_S, wait_until
from tests.upgrade.finalize import expect, wait_ready
from tests.upgrade.held_state import PendingHints
from tests.upgrade.programs import version_of
from tests.upgrade.stored_data import call_all, figure

# Excuse: The mixed cluster runs with four times the request timeout, because the machine may be busy.
SLOWDOWN = 4
OPTIONS = {"partitions": 32, "request-timeout-ms": 1000 * SLOWDOWN}
CLEANUP_SYNC_S = 0.4
SETTINGS = {"redis-version": "7.2.4", "stream-node-max-bytes": "8192"}


def check_subcommands(programs, nodes):
    """Each program works against each node, and continues the backup of the other."""
    with tempfile.TemporaryDirectory() as directory:
        for node in nodes:
            for program in programs:
                expect(program, node, ("status", "--check", "restart", "--wait", "60"), 0)
                expect(program, node, ("status", "--check", "traffic"), 0)
                expect(program, node, ("status", "--wait", "60"), 0, *(other.name for other in nodes))
                expect(program, node, ("ring",), 0, node.name)
                expect(program, node, ("rebalance", "--plan", f"{node.name}=2"), 0)
                expect(program, node, ("backup", f"{directory}/backup"), 0, "is complete")
            call_all(node, [("SENTINEL", "REPLICAS", "mymaster")])
        for program in programs:
            expect(program, nodes[0], ("backup", "--verify", f"{directory}/backup"), 0, "is intact")


def check_hung_disk(chaos, programs, hung, asked):
    """Both nodes run this build, so no program may take the second for safe to restart."""
    with chaos.phase(f"the disk of {hung.name} hangs", chaos.others(hung.index)):
        chaos.hang_disk(hung.index)
        wait_until(lambda: "disk_hung" in str(asked.status()["alerts"]), f"{asked.name} reports the hung disk")
        for program in programs:
            expect(program, asked, ("status", "--check", "restart"), 3)
    chaos.calm()


def change_bit(chaos, node, values):
    """Damage one of `values` in every table file that has it. The node is stopped for that, so that no cache hides it."""
    with chaos.phase(f"a file of {node.name} is corrupt", chaos.others(node.index)):
        expect(node.binary, node, ("compact",), 0)
        chaos.terminate(node.index)
        tables = {path: path.read_bytes() for path in pathlib.Path(node.directory).glob("store/*.sst")}
        value = next(value for value in values if any(value in content for content in tables.values()))
        for path, content in tables.items():
            path.write_bytes(content.replace(value, bytes([value[0] ^ 1]) + value[1:]))
        chaos.flipped.add(node.index)  # settle() runs `ringfort repair`.
        chaos.disks_lost += 1
        chaos.start(node.index)
        chaos.settle()
        wait_until(lambda: glob.glob(f"{node.directory}/store.damaged-*"), f"{node.name} sets its store aside", 120)
        wait_ready(chaos.cluster)
    chaos.calm()


def lose_disk(chaos, node):
    with chaos.phase(f"{node.name} loses its disk", chaos.others(node.index)):
        chaos.kill(node.index)
        chaos.wipe(node.index)
    chaos.calm()
    wait_ready(chaos.cluster)


def check_hints_after_going_back(chaos, holder, target, new, replace_program):
    """`holder` has lost its disk under this build, which then voids the hints below some sequence. The older program numbers its
    hints from zero again, and this build must still deliver those."""
    pending = []

    def leave_hints(index):
        chaos.terminate(index)
        pending.append(PendingHints("hinted", holder, holder))

    replace_program(chaos, target.index, new, "upgraded again", leave_hints, lambda *_: None)
    replace_program(chaos, holder.index, new, "upgraded with hints", chaos.kill, lambda *_: pending[0].verify())


def go_back_during_cleanup(chaos, node, spare, old):
    """Kill `node` while it deletes the partitions that `spare` has taken, and let the older program finish that.

    This build first stores that a partition is empty, and deletes its records after the sync. A slow sync keeps it in between.
    """
    with chaos.phase(f"{node.name} is killed during its cleanup, and downgraded", chaos.others(node.index)):
        chaos.slow_disk(node.index, CLEANUP_SYNC_S)
        deleted = figure(node, "cleanup_keys_deleted")
        chaos.join(spare.index)
        wait_until(lambda: figure(node, "cleanup_keys_deleted") > deleted, f"{node.name} begins its cleanup", 120)
        chaos.stay(CLEANUP_SYNC_S - POLL_MAX_S)  # The previous sync has ended, and the next one has not.
        chaos.kill(node.index)
        node.binary = old
    chaos.calm()
    check(figure(node, "cleanup_keys_deleted") > 0, f"the older program has deleted what {node.name} had left")
    expect(old, node, ("repair",), 0)


def mixed_script(old, new, replace_program):
    def operate_both_versions(chaos):
        """Use subcommands, settings, a hung disk, a new address, changed bits, a lost disk, hints, joins and a leave in a mixed cluster."""
        older, newer, changing = (chaos.nodes[index] for index in chaos.pick(3))

        def restart(node, program, action):
            replace_program(chaos, node.index, program, action, chaos.kill, lambda *_: None)

        chaos.calm("all nodes run the older program")
        values = {f"filler:{number}": chaos.random.randbytes(100) for number in range(20)}
        call_all(older, [("SET", *pair) for pair in values.items()])
        restart(newer, new, "upgraded")
        restart(changing, new, "upgraded")
        check_subcommands((old, new), (older, newer))
        call_all(newer, [("CONFIG", "SET", *setting) for setting in SETTINGS.items()])
        check_hung_disk(chaos, (old, new), changing, newer)
        change_bit(chaos, older, values.values())

        with chaos.phase(f"{changing.name} moves", chaos.others(changing.index)):
            chaos.move(changing.index)
        chaos.calm()
        restart(changing, old, "downgraded at its new address")
        restart(older, old, "restarted")
        call_all(changing, [("CONFIG", "SET", "slowlog-max-len", 200)])
        change_bit(chaos, newer, values.values())
        lose_disk(chaos, newer)

        older_spare, newer_spare = chaos.nodes[3:]
        with chaos.phase(f"{older_spare.name} joins with {version_of(old)}", chaos.everyone):
            chaos.join(older_spare.index)
        chaos.calm()
        newer_spare.binary = new
        go_back_during_cleanup(chaos, newer, newer_spare, old)
        with chaos.phase(f"{older.name} leaves", chaos.others(older.index)):
            chaos.leave(older.index)
        chaos.calm()
        check_hints_after_going_back(chaos, newer, changing, new, replace_program)
        check(call_all(newer, [("MGET", *values)])[0] == list(values.values()), "the damaged values are intact")
        for name, value in SETTINGS.items():
            check_equal(call_all(changing, [("CONFIG", "GET", name)])[0][1].decode(), value, f"the setting {name}")

    return Script("mixed", operate_both_versions, 3, ("kill", "members", "disks"), None, 2)


def test(old, new, checker, replace_program, run_under_load):
    script = mixed_script(old, new, replace_program)
    cluster = own_cluster(old, 3, script.needs, OPTIONS, checker, script.spares)
    cluster.has_all_listeners = True
    with cluster:
        run_under_load(script, cluster, new, SLOWDOWN)
