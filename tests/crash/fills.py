"""Cuts the power or fails a call at the k-th file operation of a fill, on its receiver or its sender.

A second node joins a cluster with N = 1 while clients write, so the only copy of a partition moves. The node with the
fault, the victim, may continue, or exit with status 1 and one line that gives the cause. In either case it then loses
power, and starts again beside the other node. The move must end, and every acknowledged write must be present.
"""

import errno
import glob
import os
import random
import time

from chaos.support.checks import Failed, check, check_equal
from chaos.support.processes import read_text, tail
from chaos.support.resp import Connection, fields, served
from chaos.support.waiting import wait_until
from tests.crash import faults
from tests.crash.rig import BLOBS, CLASSES, FAULTS, PATIENCE_S, Broken, Load, Truth, read_all

SCENES = ("fill_receiver", "fill_sender")
SAMPLE = "fill_receiver,name,4,cut,EIO,1,"  # For `./dev test --all`.
CUT = ("cut", errno.EIO)
ROUNDS_BEFORE = 5  # The partition then has records, separate payloads and several chunks.
ROUNDS_DURING = 3
FAULT_S = 1  # A lasting fault ends after this time.
OPTIONS = {
    "partitions": 2,
    "n": 1,
    "r": 1,
    "w": 1,
    "request-timeout-ms": 5000,
    "transfer-bytes-per-second": "1mb",
    "transfer-fill-min-bytes": 1,
    "anti-entropy-interval-ms": 50,
}


def figures(machine):
    """Return all fields of INFO, or none if the node is down."""
    try:
        with Connection(machine.port, PATIENCE_S) as connection:
            return connection.info("all")
    except (OSError, AttributeError):
        return {}


def call(machine, *command):
    with Connection(machine.port, PATIENCE_S) as connection:
        return served(connection, *command)


class Trial:
    """One join with at most one fault. The machines are indexed like SCENES."""

    def __init__(self, rig, scene, seed):
        self.rig, self.side, self.seed = rig, SCENES.index(scene), seed
        self.truth = Truth(BLOBS)
        self.machines = [self.machine(side).fill() for side in range(len(SCENES))]

    def machine(self, side):
        port = self.rig.port + side
        options = {**OPTIONS, "node-name": f"n{2 - side}", "peer-listen": f"127.0.0.1:{port + 1000}"}
        if side == 0:
            options["join"] = f"127.0.0.1:{port + 1}"
        machine = self.rig.machine(options)
        machine.port = port
        return machine

    @property
    def victim(self):
        return self.machines[self.side]

    def begin(self):
        """Let the receiver join a paused cluster, so that the fill is the next thing that happens."""
        receiver, sender = self.machines
        sender.start()
        check(Load(sender, self.truth, self.seed).run(ROUNDS_BEFORE), "loads before the join")
        call(sender, "RF.PAUSE")
        receiver.start()
        wait_until(lambda: "n2 is a member" in read_text(sender.log), "the receiver is a member", PATIENCE_S)

    def is_filled(self):
        return figures(self.machines[0]).get("fills_completed") == "1"

    def has_moved(self):
        names = ("partitions", "partitions_moving", "vnodes_in_cleanup")
        return all([figures(machine).get(name) for name in names] == ["1", "0", "0"] for machine in self.machines)

    def resume(self):
        """Ask for the move to continue. The request fails if the victim stops meanwhile."""
        try:
            with Connection(self.machines[1].port, PATIENCE_S) as connection:
                return connection.call("RF.RESUME") == "OK"
        except OSError:
            return False

    def run(self):
        """Write until the fill has ended or has met the fault. The calls are counted meanwhile."""
        control = self.victim.control
        control.armed = 1
        self.resume()
        Load(self.machines[1], self.truth, self.seed + 1).run(ROUNDS_DURING, until=lambda: control.injected)
        wait_until(lambda: control.injected or self.is_filled(), "the fill ends", PATIENCE_S)
        deadline = time.monotonic() + FAULT_S
        while control.injected and self.victim.is_running() and not self.is_filled() and time.monotonic() < deadline:
            time.sleep(0.02)
        control.armed = 0

    def outcome(self):
        """Kill the victim if it still runs, and return how it has reacted."""
        victim = self.victim
        victim.kill()
        if victim.process.returncode < 0:
            check_equal(victim.process.returncode, -9, f"{tail(victim.log)}\nthe signal that ended the node")
            return "lost power" if victim.control.fault == FAULTS.index("cut") else "continued"
        errors = victim.log_lines("error")
        if victim.process.returncode != 1 or len(errors) != 1:
            raise Broken(f"exit status {victim.process.returncode}, {len(errors)} lines say why:\n{tail(victim.log)}")
        faults.check_message(victim, errors[0])
        return "stopped"

    def restart_after_power_failure(self):
        victim = self.victim
        victim.check_log()
        victim.check_replay()
        left, _ = victim.disk.after_cut(random.Random(self.seed))
        self.machines[self.side] = self.machine(self.side).fill(left=left)
        victim.remove()
        self.victim.start(is_watched=False)
        self.rig.count("power_cuts")

    def audit(self, what):
        """Let the move end. Then read every key, and compare the records with their checksums."""
        wait_until(self.resume, "the move is resumed", PATIENCE_S)
        wait_until(
            self.has_moved, lambda: "the move ends:\n" + "\n".join(tail(m.log) for m in self.machines), PATIENCE_S
        )
        read_all(self.machines[0], self.truth, 2**63, what)
        self.rig.count("writes_audited", self.truth.due(2**63))
        for machine in self.machines:
            call(machine, "RF.SCRUB")
        for machine in self.machines:
            wait_until(lambda: fields(call(machine, "RF.VERIFY"))["scrubbing"] == 0, "the scrub ends", PATIENCE_S)
            check_equal(figures(machine)["scrub_slots_lost"], "0", f"{what}: slots that differ from their checksums")
            check_equal(glob.glob(os.path.join(machine.data, "store", "incoming-*")), [], f"{what}: unfinished files")
            machine.check_log()

    def remove(self):
        for machine in self.machines:
            machine.remove()


def has_fault(text):
    """Return whether a fault in the syntax of --fault belongs to this module."""
    return text.split(",")[0] in SCENES


def inject_named(rig, text):
    """Inject a named fault and count its outcome, or raise Failed."""
    scene, class_name, number, fault, error, seed, _ = text.split(",")
    trial = Trial(rig, scene, int(seed))
    control = trial.victim.control
    control.fault_class, control.fault_call = CLASSES.index(class_name), int(number)
    control.fault, control.error = FAULTS.index(fault), getattr(errno, error)
    try:
        trial.begin()
        trial.run()
        outcome = trial.outcome()
        message = control.injected_words.decode()
        trial.restart_after_power_failure()
        trial.audit(f"{message}; {outcome}")
    except Failed as failure:
        raise type(failure)(f"--fault {text}: {failure}") from failure
    trial.remove()
    # Excuse: A fault of a fill counts as done, although not as injected, if the fill ends before its call. The power
    # then fails after the fill.
    rig.count("injections" if message else "injections_not_reached")
    if message:
        rig.outcomes.setdefault((faults.file_kind(message), fault, outcome), f"--fault {text}")


def every_fault(rig, seed):
    """Return the names of all faults, to be run from last to first. The power fails at every call before any call
    fails in another way."""
    rng = random.Random(seed)
    found = []
    for scene in SCENES:
        trial = Trial(rig, scene, seed)
        trial.begin()
        trial.run()
        calls = list(trial.victim.control.calls)
        trial.remove()
        for class_name, calls_count in zip(CLASSES, calls):
            for number in range(1, calls_count + 1):
                ways = [CUT, *rng.sample(faults.KINDS[class_name], len(faults.KINDS[class_name]))]
                for turn, (fault, error) in enumerate(ways):
                    name = f"{scene},{class_name},{number},{fault},{errno.errorcode[error]},{rng.randrange(10**6)},"
                    found.append((-turn, rng.random(), name))
    return [name for *_, name in sorted(found)]
