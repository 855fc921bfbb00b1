"""Fails the k-th write, sync or directory operation of a node, and checks the node's reaction.

The node may continue if nothing was lost (an informational file, or a short write that it
completes). Otherwise it must exit immediately with status 1 and one line that gives the operation,
the path, the cause and the remedy. It must never acknowledge a write that was sent after a write or
sync of durable data failed. The node is then restarted without the fault, both on the disk as it is
and after a simulated power failure, and every key is read.
"""

import errno
import os
import random
import re
import subprocess

from chaos.support.checks import Failed, check, check_equal
from chaos.support.processes import tail
from tests.crash.cuts import SMALL
from tests.crash.rig import BLOBS, CLASSES, ERRORS, FAULTS, LARGE, LARGE_OPTIONS, PATIENCE_S, Broken, Load, Truth

# A failure of these calls must stop the node; for the first pattern, before it acknowledges another
# write. The node may survive other failures: OPTIONS and LOG are informational, preallocation and
# the zeros ahead of a WAL (for which it is opened to append) are optimizations, and an undeleted
# file is deleted at the next start. A failed directory sync may concern only OPTIONS; the power
# failure that follows checks this.
LOG_FILES = re.compile(r"(write|fsync|fdatasync|sync_file_range|open) N\.log")
STORE_FILES = re.compile(
    r"(write|fsync|fdatasync|sync_file_range|open|rename) " r"(N\.log|N\.sst|N\.blob|MANIFEST-N|N\.dbtmp)"
)
IDLE_S = 6  # An idle node notices background errors well within this time.
ADVICE = ("free disk space", "check the disk")
AUDITS = 3  # Disks audited per fault: the disk as it is, and power failure variants.
DRAWS = 5  # Attempts to generate a distinct disk.
REACHES = 3
# The faults for each class of calls.
KINDS = {
    "write": (("error", errno.EIO), ("error", errno.ENOSPC), ("short", errno.ENOSPC), ("full", errno.ENOSPC)),
    "sync": (("error", errno.EIO), ("stays", errno.EIO)),
    "name": (("error", errno.EIO), ("error", errno.ENOSPC), ("full", errno.ENOSPC)),
}


# The sample for `./dev test --all`: each call class and fault type, at a call that every run reaches.
SAMPLE = [
    "first_start,name,4,error,EIO,1,",
    "next_start,write,3,error,ENOSPC,2,",
    "burst,sync,2,stays,EIO,3,",
    "burst,write,5,short,ENOSPC,4,",
    "flush,write,40,full,ENOSPC,5,",
    "flush,name,3,error,ENOSPC,6,",
    "stop,sync,1,error,EIO,7,",
    "large,write,8,error,EIO,8,",
]


class Scene:
    """Defines when a fault is armed and what the node does meanwhile."""

    def __init__(self, name, options, rounds_before, rounds, arms_at):
        self.name, self.options = name, options
        self.rounds_before, self.rounds, self.arms_at = rounds_before, rounds, arms_at


SCENES = {
    scene.name: scene
    for scene in (
        Scene("first_start", {}, 0, 2, "start"),
        Scene("next_start", {}, 12, 2, "start"),
        Scene("burst", {}, 3, 12, "load"),
        Scene("flush", SMALL, 6, 40, "load"),
        Scene("stop", SMALL, 20, 0, "stop"),
        Scene("large", {**SMALL, **LARGE_OPTIONS}, 2, 4, "load"),
        Scene("large_start", {**SMALL, **LARGE_OPTIONS}, 4, 1, "start"),
        Scene("large_blobs", {}, 6, 3, "load"),
    )
}


def file_kind(words):
    """Return the type of file that an injected call affected: its name without numbers."""
    call, path = words.split(" /", 1)
    path = path.removesuffix(" (deleted)")
    name = re.sub(r"\d+", "N", os.path.basename(path))
    return f"{call} {name}"


def check_message(machine, line):
    """Check that the error line gives the path, the cause and the remedy."""
    reason = ERRORS[machine.control.error]
    check(machine.data in line, f"no directory in: {line}")
    # Excuse: The log may omit the cause of a disk error if RocksDB does not pass it on. For example, RocksDB probes
    # direct I/O with a temporary file and reports any failure as unsupported.
    lost = ("cause unknown", "Direct I/O is not supported")
    check(reason in line or any(message in line for message in lost), f"no reason in: {line}")
    check(any(advice in line for advice in ADVICE), f"no advice in: {line}")


class Trial:
    """One run of a scene with at most one fault."""

    def __init__(self, rig, scene, seed):
        self.rig, self.scene, self.seed = rig, scene, seed
        self.has_blobs = scene.name == "large_blobs"
        self.truth = Truth(BLOBS if self.has_blobs else LARGE if scene.name.startswith("large") else 0)
        self.machine = rig.machine(scene.options)
        self.load = None

    def begin(self):
        """Run the steps before the fault is armed."""
        machine = self.machine.fill()
        if self.scene.rounds_before > 0 or self.scene.arms_at == "load":
            machine.start()
            check(Load(machine, self.truth, self.seed).run(self.scene.rounds_before), "loads before the fault")
            if self.has_blobs:
                machine.compact()
                check(
                    any(name.endswith(".blob") for name in os.listdir(os.path.join(machine.data, "store"))),
                    "a blob file",
                )
            if self.scene.arms_at == "start":
                machine.kill()

    def arm(self, class_name, call, fault, error):
        control = self.machine.control
        control.fault_class, control.fault_call = CLASSES.index(class_name), call
        control.fault, control.error = FAULTS.index(fault), error
        control.armed = 1

    def failed_calls(self):
        """Return the failed calls without file numbers, excluding short writes."""
        journal = self.machine.journal()
        self.machine.disk.advance(journal, len(journal))
        calls = [file_kind(message) for message in self.machine.disk.injected]
        return calls[1:] if self.machine.control.fault == FAULTS.index("full") else calls

    def must_stop(self):
        # Excuse: A node may exit with status 0 after any call that fails during its shutdown. Its data is still
        # checked.
        if self.machine.control.fault == FAULTS.index("short") or self.scene.arms_at == "stop":
            return False
        # Excuse: A node need not stop after a failed call that loses no data: on an informational file, a
        # preallocation, the zeros ahead of its log, a deletion, the sync of a directory, or a compaction on a full
        # disk.
        return any(STORE_FILES.fullmatch(call) for call in self.failed_calls() if not self.is_merge(call))

    def is_merge(self, call):
        """Return whether the call may belong to a compaction, which loses nothing on a full disk."""
        control = self.machine.control
        return (
            control.error == errno.ENOSPC
            and call.endswith(("N.sst", "N.blob"))
            and (control.injected_thread == b"rocksdb:low" or control.fault == FAULTS.index("full"))
        )

    def run(self):
        """Run the scene with the fault armed."""
        machine = self.machine
        if self.scene.arms_at == "start":
            machine.spawn()
            if not machine.wait_serving():
                return
        self.load = Load(machine, self.truth, self.seed + 1)
        self.load.run(self.scene.rounds)
        if self.has_blobs:
            machine.compact()

    def end(self):
        """Check the node's reaction, and return whether it continued or stopped."""
        machine, process = self.machine, self.machine.process
        # Later failures happen during shutdown, when the WAL is already complete.
        must_stop = self.must_stop()
        if must_stop:
            try:
                process.wait(IDLE_S)
            except subprocess.TimeoutExpired:
                pass  # The node is stopped next, and its exit is checked.
        if process.poll() is None:
            process.terminate()
        try:
            # A mutant that ignores a failed write can wait forever for a flush that RocksDB refuses.
            process.wait(IDLE_S if must_stop and self.rig.mutant else PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise Broken(f"the node neither stops nor exits:\n{tail(machine.log)}") from None
        errors = machine.log_lines("error")
        if process.returncode == 0:
            check_equal(errors, [], "errors in the log of a node that shut down gracefully")
            if must_stop:
                raise Broken(f"the node continues after {self.failed_calls()}")
            return "continued"
        if process.returncode != 1 or len(errors) != 1:
            raise Broken(f"exit status {process.returncode}, {len(errors)} lines say why:\n{tail(machine.log)}")
        check_message(machine, errors[0])
        if self.machine.control.fault == FAULTS.index("error") and all(map(self.is_merge, self.failed_calls())):
            raise Broken(f"a compaction without disk space stopped the node:\n{errors[0]}")
        late = self.load.acknowledged_late if self.load else 0
        if late > 0 and LOG_FILES.fullmatch((self.failed_calls() or [""])[0]):
            raise Broken(f"{late} writes acknowledged after {self.failed_calls()[0]} failed")
        return "stopped"

    def audit(self, what, audits):
        """Restart without the fault on the resulting disk and on power failure variants, and audit
        each."""
        machine = self.machine
        machine.check_replay()
        position = machine.control.journal_size
        disks = [("as it was left", {"of": machine})]
        seen = [machine.disk.now()]
        for number in range(DRAWS):
            left, choices = machine.disk.after_cut(random.Random(f"{self.seed}:{number}"))
            if left not in seen and len(seen) < AUDITS:
                seen.append(left)
                disks.append((f"after a power failure {choices}", {"left": left}))
        for way, disk in random.Random(self.seed).sample(disks, min(audits, len(disks))):
            copy = self.rig.machine(self.scene.options).fill(**disk)
            self.rig.audit(copy, self.truth, position, f"{what}, started again {way}")
            copy.remove()


def calls_of(rig, scene, seed):
    """How many calls of each class a scene makes when none fails."""
    trial = Trial(rig, scene, seed)
    trial.begin()
    trial.machine.control.armed = 1
    trial.run()
    check_equal(trial.end(), "continued", f"{scene.name} without a fault")
    calls = list(trial.machine.control.calls)
    trial.machine.remove()
    return dict(zip(CLASSES, calls))


def inject(rig, scene, class_name, call, fault, error, seed, thread="", audits=AUDITS):
    """Inject one fault and count its outcome, or raise Failed with the replay arguments. Return
    whether the scene reached the call."""
    trial = Trial(rig, scene, seed)
    what = f"--fault {named(scene, class_name, call, fault, error, seed, thread)}"
    try:
        trial.begin()
        trial.machine.control.only_thread = thread.encode()
        trial.arm(class_name, call, fault, error)
        trial.run()
        outcome = trial.end()
        message = trial.machine.control.injected_words.decode()
        is_reached = trial.machine.control.injected > 0
        if is_reached:
            trial.audit(f"{message}; {outcome}", audits)
            rig.count("injections")
            rig.count(f"injections_{outcome.replace(' ', '_')}")
            rig.outcomes.setdefault((file_kind(message), fault, outcome), what)
    except Failed as failure:
        raise type(failure)(f"{what}: {failure}") from failure
    trial.machine.remove()
    return is_reached


def named(scene, class_name, call, fault, error, seed, thread=""):
    """Format a fault as an argument for --fault."""
    return f"{scene.name},{class_name},{call},{fault},{errno.errorcode[error]},{seed},{thread}"


def inject_named(rig, text, audits=AUDITS):
    """Inject a named fault. Retry if the scene does not reach the call, since call counts vary."""
    scene, class_name, call, fault, error, seed, thread = text.split(",")
    for number in range(REACHES):
        if inject(
            rig, SCENES[scene], class_name, int(call), fault, getattr(errno, error), int(seed) + number, thread, audits
        ):
            return
    # Excuse: A fault counts as done, although not as injected, if REACHES runs do not reach its call.
    rig.count("injections_not_reached")


def every_fault(rig, seed):
    """Return the names of all faults, to be run from last to first.

    Every call fails in one way before any fails in a second way. Persistently full disks come
    later, and large values last. The number of their writes varies with
    load, so each gets only one fault."""
    rng = random.Random(seed)
    found = []
    for scene in SCENES.values():
        counts = [calls_of(rig, scene, seed + number) for number in range(REACHES)]
        is_large = scene.name.startswith("large")
        for class_name in CLASSES:
            for call in range(1, max(calls[class_name] for calls in counts) + 1):
                ways = rng.sample(KINDS[class_name], len(KINDS[class_name]))
                if is_large and class_name == "write":
                    ways = ways[:1]
                ways.sort(key=lambda way: way[0] == "full")
                found += [
                    (-is_large, -turn, rng.random(), named(scene, class_name, call, *way, rng.randrange(10**6)))
                    for turn, way in enumerate(ways)
                ]
    return [name for *_, name in sorted(found)]
