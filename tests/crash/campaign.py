"""The full crash campaign, which runs scenarios in parallel and can be resumed.

A round injects every fault once (each call of each scene, with each error), interleaved with power
failure scenarios. The remaining work is saved in a file, so the next run resumes the round. A fault
that violated a guarantee stays in the file until it passes.
"""

import collections
import json
import multiprocessing
import multiprocessing.connection
import os
import subprocess
import tempfile
import time

from chaos.support.checks import Failed
from tests.crash import cuts, faults, fills
from tests.crash.rig import Rig

TOLD_S = 30
FAULTS_PER_STORY = 100
STORY_S = 40  # Maximum duration of a scenario. None starts when less time is left.
PROBLEMS_MAX = 20  # The run stops after this many failures.


class Record:
    """The campaign's progress, stored as JSON."""

    def __init__(self, path):
        self.path = path
        self.stands = {"round": 0, "size": 0, "left": [], "failed": [], "next_story": 1}
        self.begin_counts()
        if os.path.exists(path):
            with open(path, encoding="utf-8") as file:
                self.stands = json.load(file)

    def __getitem__(self, name):
        return self.stands[name]

    def __setitem__(self, name, value):
        self.stands[name] = value

    def begin_counts(self):
        self.stands.update(seconds=0, counts={}, outcomes={})

    def begin_round(self, found):
        self.stands.update(round=self["round"] + 1, left=found, size=len(found))
        self.begin_counts()

    def keep(self, at_work):
        """Save the progress. The faults in `at_work` are in progress and are saved as not done."""
        with open(self.path + ".new", "w", encoding="utf-8") as file:
            json.dump({**self.stands, "left": self["left"] + at_work}, file, indent=0)
        os.replace(self.path + ".new", self.path)


class Lane:
    """A worker process with its own node and directory."""

    def __init__(self, programs, place):
        self.job = None
        self.pipe, its_pipe = multiprocessing.Pipe()
        self.directory = tempfile.mkdtemp(prefix="ringfort-crash-", dir=place)
        self.process = multiprocessing.Process(target=work, args=(its_pipe, programs, self.directory), daemon=True)
        self.process.start()
        its_pipe.close()

    def give(self, job):
        self.job = job
        self.pipe.send(job)

    def end(self):
        self.process.terminate()
        self.process.join()
        if not os.environ.get("RINGFORT_E2E_KEEP"):
            subprocess.run(["rm", "-rf", self.directory], check=True)


def work(pipe, programs, directory):
    """The worker's loop: receive a job, and send (result, counts, outcomes, error or None)."""
    rig = Rig(*programs, directory)
    while True:
        job = pipe.recv()
        rig.counts, rig.outcomes = {}, {}
        result = problem = None
        try:
            result = do(rig, *job)
        except (Failed, OSError, ValueError, AssertionError, subprocess.SubprocessError) as failure:
            problem = f"{type(failure).__name__}: {failure}"
            rig.end_all()
        pipe.send((result, rig.counts, rig.outcomes, problem))


def do(rig, what, argument):
    """Run one job: a fault in --fault syntax, a scenario by its seed, or the listing of all faults."""
    if what == "list":
        return fills.every_fault(rig, argument) + faults.every_fault(rig, argument)
    if what == "list fills":
        return fills.every_fault(rig, argument)
    if what == "fault" and fills.has_fault(argument):
        return fills.inject_named(rig, argument)
    if what == "fault":
        # One audit suffices; other jobs fail the same call.
        return faults.inject_named(rig, argument, audits=1)
    return cuts.any_story(rig, argument, cuts.CUTS)


class Campaign:
    """Assigns jobs to workers and records the progress."""

    def __init__(self, programs, record, minutes, only_fills):
        self.programs, self.record = programs, record
        self.listing = "list fills" if only_fills else "list"  # The job that begins a round.
        self.lanes = {}  # Busy workers, by pipe.
        self.problems = []
        self.counts = collections.Counter()  # Of this run. The record has those of the round.
        self.told = time.monotonic()
        self.begun = self.told - record["seconds"]
        self.end = self.told + 60 * minutes
        self.since_story = 0

    def next_job(self):
        """Return the next job for an idle worker, or None when the run is over."""
        record = self.record
        if time.monotonic() > self.end or len(self.problems) >= PROBLEMS_MAX:
            return None
        if not record["left"] and not self.at_work(self.listing):
            return self.listing, record["round"] + 1
        self.since_story += 1
        if record["left"] and (self.since_story <= FAULTS_PER_STORY or time.monotonic() > self.end - STORY_S):
            return "fault", record["left"].pop()
        self.since_story = 0
        record["next_story"] += 1
        return "story", record["next_story"] - 1

    def at_work(self, what):
        return [lane.job[1] for lane in self.lanes.values() if lane.job and lane.job[0] == what]

    def take(self, lane):
        """Record a worker's result."""
        result, counts, outcomes, problem = lane.pipe.recv()
        what, argument = lane.job
        lane.job = None
        record = self.record
        self.counts.update(counts)
        for name, number in counts.items():
            record["counts"][name] = record["counts"].get(name, 0) + number
        for (call, fault, outcome), how in outcomes.items():
            record["outcomes"].setdefault(f"{call} {fault}: {outcome}", how)
        if problem is not None:
            self.problems.append(f"--{what} {argument}")
            print(f"FAILED --{what} {argument}: {problem}", flush=True)
            if what == "fault":
                record["failed"].append(argument)
        elif what == self.listing:
            self.tell()
            for outcome, how in sorted(record["outcomes"].items()):
                print(f"   {outcome} ({how})")
            record.begin_round(result)
            self.begun = time.monotonic()

    def tell(self):
        record, counts = self.record, self.record["counts"]
        record["seconds"] = time.monotonic() - self.begun
        record.keep(self.at_work("fault"))
        self.told = time.monotonic()
        done = record["size"] - len(record["left"]) - len(self.at_work("fault"))
        to_go = len(record["left"]) * record["seconds"] / max(1, done)
        print(
            f"   round {record['round']}: {done} of {record['size']} faults in {record['seconds'] / 60:.1f} min, "
            f"{to_go / 60:.0f} min to go; {counts.get('power_cuts', 0)} power failures, "
            f"{counts.get('writes_audited', 0)} writes audited; {len(record['failed'])} faults broke a promise",
            flush=True,
        )

    def run(self, lanes_count, place):
        """Run until the time limit. Return the failures."""
        self.record["left"] += self.record["failed"]  # Retry earlier failures first.
        self.record["failed"] = []
        lanes = [Lane(self.programs, place) for _ in range(lanes_count)]
        try:
            self.lanes = {lane.pipe: lane for lane in lanes}
            for lane in lanes:
                self.occupy(lane)
            while self.lanes:
                for pipe in multiprocessing.connection.wait(list(self.lanes)):
                    lane = self.lanes[pipe]
                    self.take(lane)
                    self.occupy(lane)
                if time.monotonic() > self.told + TOLD_S:
                    self.tell()
        finally:
            self.tell()
            for lane in lanes:
                lane.end()
        return self.problems

    def occupy(self, lane):
        job = self.next_job()
        if job is None:
            del self.lanes[lane.pipe]
        else:
            lane.give(job)
