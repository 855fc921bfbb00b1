"""Failing calls: the k-th write, sync or name operation of a node fails; what it does then is judged.

Allowed is: to go on as if nothing had happened, where nothing was lost (a file that only people read,
a short write that is written on); or to stop at once with exit status 1 and one line that says what
failed, where, why and what to do. Never allowed is an acknowledgement of a write that was sent after
the first failed write or sync of what must last. After it the node is started again without the
fault, on what it left and on what a power failure then leaves of it, and every key is read.
"""

import errno
import os
import random
import re
import subprocess

from rig import CLASSES, ERRORS, FAULTS, LARGE, LARGE_OPTIONS, PATIENCE_S, Broken, Load, Truth
from cluster import Failed, check, check_equal, tail
from cuts import SMALL

# A failure of these must stop the node, of the first kind before one more write is acknowledged. It may
# go on after others: OPTIONS and LOG are for people; blocks are set aside, and given back, for speed
# (that is why a log is opened to append); a file that could not be deleted is deleted at the next start. A
# name sync may be that of OPTIONS: what else it stood for, the power failure after it tells.
LOG_FILES = re.compile(r"(write|fsync|fdatasync|sync_file_range|open) N\.log")
STORE_FILES = re.compile(r"(write|fsync|fdatasync|sync_file_range|open|rename) "
                         r"(N\.log|N\.sst|PIECES|MANIFEST-N|N\.dbtmp)")
IDLE_S = 6     # Long before that a node that nobody writes to has looked after its background work.
ADVICE = ("free disk space", "check the disk")
AUDITS = 3    # Disks that are audited after a fault: as it was left, and as power failures may leave it.
DRAWS = 5     # To find one that is unlike the others.
REACHES = 3
# What each class of calls is made to do.
KINDS = {
    "write": (("error", errno.EIO), ("error", errno.ENOSPC), ("short", errno.ENOSPC), ("full", errno.ENOSPC)),
    "sync": (("error", errno.EIO), ("stays", errno.EIO)),
    "name": (("error", errno.EIO), ("error", errno.ENOSPC), ("full", errno.ENOSPC)),
}


# The everyday ones: one of each class of calls and sort of fault, at a moment that every run comes to.
SAMPLE = ["first_start,name,4,error,EIO,1,", "next_start,write,3,error,ENOSPC,2,", "burst,sync,2,stays,EIO,3,",
          "burst,write,5,short,ENOSPC,4,", "flush,write,40,full,ENOSPC,5,", "flush,name,3,error,ENOSPC,6,",
          "stop,sync,1,error,EIO,7,", "large,write,8,error,EIO,8,"]


class Scene:
    """When a fault is armed, and what the node does meanwhile."""

    def __init__(self, name, options, rounds_before, rounds, arms_at):
        self.name, self.options = name, options
        self.rounds_before, self.rounds, self.arms_at = rounds_before, rounds, arms_at


SCENES = {scene.name: scene for scene in (
    Scene("first_start", {}, 0, 2, "start"),
    Scene("next_start", {}, 12, 2, "start"),
    Scene("burst", {}, 3, 12, "load"),
    Scene("flush", SMALL, 6, 40, "load"),
    Scene("stop", SMALL, 20, 0, "stop"),
    Scene("large", {**SMALL, **LARGE_OPTIONS}, 2, 4, "load"),
    Scene("large_start", {**SMALL, **LARGE_OPTIONS}, 4, 1, "start"),
)}


def file_kind(words):
    """What sort of file an injected call was about: its name without numbers."""
    call, path = words.split(" /", 1)
    path = path.removesuffix(" (deleted)")
    is_piece = os.path.basename(os.path.dirname(path)) == "pieces"
    name = "PIECES" if is_piece else re.sub(r"\d+", "N", os.path.basename(path))
    return f"{call} {name}"


class Trial:
    """One scene with one fault (or none), and what came of it."""

    def __init__(self, rig, scene, seed):
        self.rig, self.scene, self.seed = rig, scene, seed
        self.truth = Truth(LARGE if scene.name.startswith("large") else 0)
        self.machine = rig.machine(scene.options)
        self.load = None

    def begin(self):
        """All before the fault is armed."""
        machine = self.machine.fill()
        if self.scene.rounds_before > 0 or self.scene.arms_at == "load":
            machine.start()
            check(Load(machine, self.truth, self.seed).run(self.scene.rounds_before), "loads before the fault")
            if self.scene.arms_at == "start":
                machine.kill()

    def arm(self, class_name, call, fault, error):
        control = self.machine.control
        control.fault_class, control.fault_call = CLASSES.index(class_name), call
        control.fault, control.error = FAULTS.index(fault), error
        control.armed = 1

    def failed_calls(self):
        """What was made to fail, without numbers; a short write is none."""
        journal = self.machine.journal()
        self.machine.disk.advance(journal, len(journal))
        calls = [file_kind(words) for words in self.machine.disk.injected]
        return calls[1:] if self.machine.control.fault == FAULTS.index("full") else calls

    def must_stop(self):
        if self.machine.control.fault == FAULTS.index("short") or self.scene.arms_at == "stop":
            return False
        return any(STORE_FILES.fullmatch(call) for call in self.failed_calls() if not self.is_merge(call))

    def is_merge(self, call):
        """A compaction that finds no space loses nothing. On a disk that stays full it may be one."""
        control = self.machine.control
        return (control.error == errno.ENOSPC and call.endswith("N.sst") and
                (control.injected_thread == b"rocksdb:low" or control.fault == FAULTS.index("full")))

    def run(self):
        """The scene itself."""
        machine = self.machine
        if self.scene.arms_at == "start":
            machine.spawn()
            if not machine.wait_serving():
                return
        self.load = Load(machine, self.truth, self.seed + 1)
        self.load.run(self.scene.rounds)

    def end(self):
        """Return "went on" or "stopped", after a check of how."""
        machine, process = self.machine, self.machine.process
        must_stop = self.must_stop()  # What fails from here on fails while it stops: the log has all that matters.
        if must_stop:
            try:
                process.wait(IDLE_S)
            except subprocess.TimeoutExpired:
                pass  # It is asked to stop, and how it does is judged.
        if process.poll() is None:
            process.terminate()
        try:
            process.wait(PATIENCE_S)
        except subprocess.TimeoutExpired:
            raise Failed(f"the node neither stops nor ends:\n{tail(machine.log)}") from None
        errors = machine.log_lines("error")
        if process.returncode == 0:
            check_equal(errors, [], "errors in the log of a node that ended in order")
            if must_stop:
                raise Broken(f"the node goes on after {self.failed_calls()}")
            return "went on"
        if process.returncode != 1 or len(errors) != 1:
            raise Broken(f"exit status {process.returncode}, {len(errors)} lines say why:\n{tail(machine.log)}")
        self.check_words(errors[0])
        if self.machine.control.fault == FAULTS.index("error") and all(map(self.is_merge, self.failed_calls())):
            raise Broken(f"a merge that found no room has ended the node:\n{errors[0]}")
        late = self.load.acknowledged_late if self.load else 0
        if late > 0 and LOG_FILES.fullmatch((self.failed_calls() or [""])[0]):
            raise Broken(f"{late} writes acknowledged after {self.failed_calls()[0]} failed")
        return "stopped"

    def check_words(self, line):
        """One line that says where, why and what to do."""
        reason = ERRORS[self.machine.control.error]
        check(self.machine.data in line, f"no directory in: {line}")
        # RocksDB tries direct I/O with a file of its own, and calls whatever fails there unsupported.
        lost = ("cause unknown", "Direct I/O is not supported")
        check(reason in line or any(words in line for words in lost), f"no reason in: {line}")
        check(any(advice in line for advice in ADVICE), f"no advice in: {line}")

    def audit(self, what, audits):
        """Start what is left, or some of what may be left, without the fault."""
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
    check_equal(trial.end(), "went on", f"{scene.name} without a fault")
    calls = list(trial.machine.control.calls)
    trial.machine.remove()
    return dict(zip(CLASSES, calls))


def inject(rig, scene, class_name, call, fault, error, seed, thread="", audits=AUDITS):
    """One fault: count it under its outcome, or raise Failed with what is needed to do it again. Return whether
    the scene came to that call."""
    trial = Trial(rig, scene, seed)
    what = f"--fault {named(scene, class_name, call, fault, error, seed, thread)}"
    try:
        trial.begin()
        trial.machine.control.only_thread = thread.encode()
        trial.arm(class_name, call, fault, error)
        trial.run()
        outcome = trial.end()
        words = trial.machine.control.injected_words.decode()
        is_reached = trial.machine.control.injected > 0
        if is_reached:
            trial.audit(f"{words}; {outcome}", audits)
            rig.count("injections")
            rig.count(f"injections_{outcome.replace(' ', '_')}")
            rig.outcomes.setdefault((file_kind(words), fault, outcome), what)
    except Failed as failure:
        raise type(failure)(f"{what}: {failure}") from failure
    trial.machine.remove()
    return is_reached


def named(scene, class_name, call, fault, error, seed, thread=""):
    """A fault as --fault takes it."""
    return f"{scene.name},{class_name},{call},{fault},{errno.errorcode[error]},{seed},{thread}"


def inject_named(rig, text, audits=AUDITS):
    """Threads decide how many calls there are: one that a scene does not come to is tried again."""
    scene, class_name, call, fault, error, seed, thread = text.split(",")
    for number in range(REACHES):
        if inject(rig, SCENES[scene], class_name, int(call), fault, getattr(errno, error), int(seed) + number,
                  thread, audits):
            return
    rig.count("injections_not_reached")


def every_fault(rig, seed):
    """The names of all faults there are, to be done from the last to the first: each call fails in one way before
    any fails in another; disks that stay full come after the others, and large values after all else. Most writes of
    these are slices of pieces, more or fewer as the node is busy: each fails in one way."""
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
                found += [(-is_large, -turn, rng.random(), named(scene, class_name, call, *way, rng.randrange(10**6)))
                          for turn, way in enumerate(ways)]
    return [name for *_, name in sorted(found)]
