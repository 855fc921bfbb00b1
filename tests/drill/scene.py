"""What one round of the drill plays with: its clusters, its application, its backup, and the record of what has happened."""

import contextlib
import dataclasses
import os
import random
import re
import shlex
import shutil
import signal
import subprocess
import tempfile
import time

from chaos.support.checks import Failed, check
from chaos.support.cluster import Cluster
from chaos.support.node import LOG_ALARMS
from chaos.support.processes import read_text, run, spawn
from tests.drill.dataset import QUORUM, Application, now_ms, read_state

COMMAND_S = 300  # A subcommand that takes longer hangs.
REPLY_S = 120
TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"
LAYER_FILE = r"\.(data|snapshot|partial)(\.age)?$"  # docs/internals/backups.md describes the names.
# The model cannot follow a write with an unknown outcome, so a busy machine must not cause one.
OPTIONS = {f"db.{QUORUM}.consistency": "quorum", "request-timeout-ms": 10000}


@dataclasses.dataclass
class Result:
    words: list  # The command, without the program.
    status: int  # None if the drill has killed the subcommand.
    text: str


@dataclasses.dataclass
class Snapshot:
    time: str
    run: str  # The id in the names of its own files.
    states: list  # The application wrote meanwhile, so the snapshot has one of these.
    files: set  # The files of the snapshot and of those that it builds on.


class Scene:
    """A context manager. Everything random comes from `dice`."""

    def __init__(self, program, seed):
        self.program = program
        self.dice = random.Random(seed)
        self.application = Application(random.Random(f"{seed} data"))
        self.root = tempfile.mkdtemp(prefix="ringfort-drill-")
        self.location = os.path.join(self.root, "backup")
        self.key_options = []
        self.backup_options = []
        self.clusters = []
        self.snapshots = []
        self.damaged = set()  # The names of the files that are damaged or missing.
        self.played = []  # The accidents that have taken place.
        self.findings = []  # The failures after which the round can go on.
        self.outcomes = []  # The subcommands that have moved data, with their statuses.
        self.compared_count = 0
        self.cleanup = contextlib.ExitStack()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cleanup.close()
        shutil.rmtree(self.root, ignore_errors=True)

    def note(self, text):
        with open(os.path.join(self.root, "round.log"), "a", encoding="utf-8") as log:
            print(text, file=log)

    def expect(self, condition, message):
        """Record a failure unless the condition holds."""
        if not condition:
            self.note(f"FAILED: {message}")
            self.findings.append(message)

    def play(self, accident, detail=""):
        self.note(f"# {accident} {detail}")
        self.played.append(accident)

    def keep(self, directory):
        """Copy the log of the round, the backup and the logs of the nodes."""
        shutil.rmtree(directory, ignore_errors=True)
        shutil.copytree(self.root, directory)
        for number, cluster in enumerate(self.clusters, 1):
            for node in cluster.nodes:
                shutil.copy(node.log, os.path.join(directory, f"cluster{number}-{node.name}.log"))

    # --- clusters

    @property
    def cluster(self):
        """The cluster that the application and the operator use."""
        return self.clusters[-1]

    def start_cluster(self, nodes):
        """Start an empty cluster, in place of the present one."""
        if self.clusters:
            self.cluster.stop()
        options = {**OPTIONS, "partitions": self.dice.choice((16, 16, 64, 256))}
        self.note(f"# a new cluster of {nodes} with {options['partitions']} partitions")
        cluster = Cluster(self.program, nodes, options)
        self.cleanup.callback(cluster.clean_up)
        self.clusters.append(cluster)
        cluster.start()
        self.reconnect()

    def members(self):
        return [node for node in self.cluster.nodes if node.should_run]

    def reconnect(self):
        self.application.connection = self.cleanup.enter_context(self.cluster[0].connect(REPLY_S))

    def read(self):
        """Return the state of the cluster, and the time at which the read began."""
        begin_ms = now_ms()
        return read_state(self.application.connection), begin_ms

    def check_nodes(self):
        for node in self.members():
            node.check_alive()
        self.cluster.stop()

    # --- subcommands

    def ringfort(self, words, meanwhile=None):
        """Run a subcommand with the options for the cluster and the key. `meanwhile` gets its process, and may kill it."""
        more = (
            []
            if "-p" in words or words[0] == "backup" and {"--list", "--verify"} & set(words)
            else ["-p", str(self.cluster[0].port)]
        )
        if self.location in words and "--key-file" not in words:
            more += self.key_options
        command = [words[0], *more, *words[1:]]
        self.note(f"$ ringfort {shlex.join(command)}")
        output = os.path.join(self.root, "output")
        process = spawn([self.program, *command], output)
        try:
            if meanwhile is not None:
                meanwhile(process)
            is_killed = process.returncode == -signal.SIGKILL
            process.wait(COMMAND_S)
        except subprocess.TimeoutExpired:
            raise Failed(f"`{words[0]}` hangs") from None
        finally:
            process.kill()
            process.wait()
            text = read_text(output)
            os.unlink(output)
            self.note(f"{text}[status {process.returncode}]")
        check(
            is_killed or process.returncode in (0, 1, 2, 3) and not LOG_ALARMS.search(text),
            f"`{words[0]}` has crashed: {text[-500:]}",
        )
        return Result(words, None if is_killed else process.returncode, text)

    # --- the backup

    def encrypt(self):
        key = os.path.join(self.root, "backup.key")
        run(["age-keygen", "-o", key])
        self.key_options = ["--key-file", key]

    def files(self):
        return set(os.listdir(self.location)) if os.path.isdir(self.location) else set()

    def back_up(self, *options, writes=0):
        """Run the backup job once, while the application writes. Return its result."""
        states, before = [dict(self.application.state)], self.files()

        def write(_):
            for _ in range(writes):
                time.sleep(0.005)  # Spreads the writes over the run.
                self.application.write()
                states.append(dict(self.application.state))

        result = self.ringfort(["backup", *self.backup_options, *options, self.location], write)
        taken = re.search(rf"is \w+: .* as of ({TIME})", result.text)
        check(taken or result.status != 0, f"`backup` exits with 0, and names no snapshot: {result.text}")
        if taken:
            files = {name for name in self.files() - before if re.search(LAYER_FILE, name)}
            bases = tuple(re.findall(r"-([0-9a-f]{12})[0-9a-f]{4}\.", " ".join(files)))
            for earlier in self.snapshots:
                if earlier.run in bases:
                    files |= earlier.files
            self.snapshots.append(Snapshot(taken[1], max(files).split("-")[1], states, files))
        return result

    def intact_snapshots(self):
        """Return the snapshots whose files are all as they were written."""
        usable = self.files() - self.damaged
        return [snapshot for snapshot in self.snapshots if snapshot.files <= usable]
