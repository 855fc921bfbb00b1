"""The interface through which a script (scripts.py) injects faults, phase by phase.

Every fault goes through a method of Chaos, which records it with a timestamp for the report.
"""

import contextlib
import json
import os
import random
import re
import signal
import subprocess
import time

from chaos.client import OK, PROVOKED_REFUSALS
from chaos.consistency import read_consistency
from chaos.disk import DamagedFile, flip_bit
from chaos.errors import Faults
from chaos.lab import CLIENTS
from chaos.support.checks import check
from chaos.support.processes import END_WITH_PARENT, tail
from chaos.support.resp import served
from chaos.support.waiting import wait_until

WHOLE_S = 60  # Time limit for the cluster to become healthy and finish handoff after healing.
# Time for failure detection (peer-alive-ms plus one request) before progress is required.
GRACE_S = 1.8
PROGRESS_S = 10  # A phase is extended up to this long to wait for progress on a busy machine.
RECOVERY_S = 30  # Time limit for the workloads to recover once the cluster is healthy.
DISK_ALERTS = ("disk_hung", "disk_full", "corruption")


class Phase:
    """An interval with a fixed set of faults, and the behaviour expected of the nodes during it."""

    def __init__(self, description, begin):
        self.description = description
        self.begin = begin  # When fault injection started.
        self.applied = begin  # When the faults were all in effect.
        self.end = begin  # When the next phase started.
        self.serves = ()  # Indexes of nodes that must complete reads and writes.
        self.refuses = ()  # Indexes of nodes that must not acknowledge any request.
        self.regional = ()  # Indexes of nodes that must complete regional reads and writes.
        self.faults = Faults()
        self.output_offset = 0  # The size of the application's output when the phase began.
        self.trusted = None  # The index of the node that the restart check has allowed to stop in this phase.
        self.is_calm = False
        self.waited_until = None  # When the wait for progress ended. The phase itself lasts until the next one begins.

    def judged_from(self, end):
        """Return the time from which progress is measured if the phase ends at `end`."""
        # Excuse: A chaos test requires only one read and one write of each node with a quorum in each phase, after
        # the first 1.8 seconds. It extends the phase up to PROGRESS_S to wait for them.
        return self.applied + min(int(GRACE_S * 1e9), ((self.waited_until or end) - self.applied) // 2)

    def unserved(self, rows, end, nodes=None):
        """Return (node, is_write) for each kind of request that has not succeeded by `end` on one
        of `nodes`, which default to those that must serve."""
        nodes = self.serves if nodes is None else nodes
        after = self.judged_from(end)
        done = {(row[2], row[3]) for row in rows if row[4] == OK and after <= row[1] <= end}
        return [(node, is_write) for node in nodes for is_write in (True, False) if (node, is_write) not in done]


class Chaos:
    """Injects faults and records them. Nodes are identified by their indexes."""

    def __init__(self, cluster, load, seed, phase_s):
        self.cluster = cluster
        self.load = load
        self.copies = None  # The backup and the followers (copies.py), if they run.
        self.nodes = cluster.nodes
        self.everyone = [node.index for node in cluster.members()]  # Current members.
        self.leaving = {}  # Node index -> its running `ringfort leave` process.
        self.restarted = set()  # The leaving nodes that were restarted.
        self.random = random.Random(seed)
        self.phase_s = phase_s
        self.calm_s = phase_s  # Duration of fault-free phases.
        self.began = time.monotonic_ns()
        self.consistency = None  # The settings by which the run is judged (consistency.py).
        self.clock_offsets_s = {0}  # Every offset that a wall clock has had.
        self.disks_lost = 0  # Disks that were damaged, or whose nodes were given up.
        self.events = []
        self.phases = []
        self.cuts = {}
        self.paused, self.frozen, self.dead, self.skewed = set(), set(), set(), set()
        self.paused_tools = set()
        self.slowed = set()  # The proxies that have faults.
        self.bad_disks, self.flipped = set(), set()
        self.has_failed_burst = False
        self.damaged = {}  # Node index -> its latest DamagedFile, until the next settle().
        self.joining = set()  # Since the cluster last settled.
        self.replaced = set()  # The running nodes that exit once their successors have their partitions.
        self.unconfirmed = set()  # The dead nodes whose replacement waits for an operator.
        self.bursts = []  # The running `ringfort bench` processes.
        self.expectations = []  # Those that a script file has stated (player.py).
        self.application = None  # The commands of --run and --check (application.py).
        self.gateway = None  # The proxy of the clients (gateway.py).
        self.counters = None  # The samples of the nodes' counters (counters.py).
        self.progress = None  # Prints the phases as they happen (progress.py).
        self.has_application = False  # The cluster also holds the keys of the user's application.
        PROVOKED_REFUSALS.clear()
        self.healed_s = 0.0  # Longest time that the cluster took to become healthy.

    # --- choosing nodes

    @property
    def count(self):
        return len(self.everyone)

    def name(self, index):
        return "clients" if index == CLIENTS else self.nodes[index].name

    def names(self, indexes):
        return ", ".join(self.name(index) for index in indexes) or "none"

    def pick(self, count=1):
        """Return `count` distinct members, chosen by the seeded generator."""
        return self.random.sample(self.everyone, count)

    def others(self, *indexes):
        return [index for index in self.everyone if index not in indexes]

    def region(self, name):
        return [index for index in self.everyone if self.nodes[index].region == name]

    def expectation(self, *groups):
        """Return (nodes that must serve, nodes that must refuse) for a partition into `groups`."""
        copies, need_most, need_least = self.cluster_quorum()
        serves, refuses = [], []
        for group in groups:
            fewest, most = self._replicas_in(group, copies)
            if fewest >= need_most:
                serves += group
            elif most < need_least:
                refuses += group
        return serves, refuses

    def _replicas_in(self, group, copies):
        """Return the fewest and the most of a key's replicas that `group` can have. Fallbacks count towards the most."""
        zones = {self.nodes[index].zone for index in self.everyone}
        is_changing = self.joining or self.leaving or self.replaced
        if None in zones or len(zones) != copies or self.nodes[0].region or is_changing:
            return len(group) - (self.count - copies), len(group)
        # Each zone has exactly one replica.
        whole = zones - {self.nodes[index].zone for index in self.others(*group)}
        if self.consistency.is_sloppy:
            return len(whole), len(group)
        return len(whole), len({self.nodes[index].zone for index in group})

    def failure_domains(self, copies):
        """Return sets of nodes, each of which has at most one of the `copies` replicas of any key."""
        zones = {node.zone for node in self.nodes}
        domains = [{node.index} for node in self.nodes]
        # Before a zone has its first member, and after its last one has left, another zone has two replicas.
        first = {node.zone for node in self.nodes if node.index not in self.phases[0].faults.absent}
        last = {self.nodes[index].zone for index in self.everyone}
        if None not in zones and len(zones) == copies and first == last == zones and not self.nodes[0].region:
            domains += [{node.index for node in self.nodes if node.zone == zone} for zone in zones]
        return domains

    def cluster_quorum(self):
        """Return (N, max(R, W), min(R, W)) as they apply to the clients now."""
        now = read_consistency(self.nodes)
        return now.n, max(now.r, now.w), min(now.r, now.w)

    # --- phases

    @contextlib.contextmanager
    def phase(self, description, serves=(), refuses=(), seconds=None, regional=(), steps=()):
        """Run a phase. The `with` body injects the faults, and leaving it waits out the phase.

        `steps` are the `wait` and `expect` steps of a script file that belong to it."""
        if self.progress:
            self.progress.on_phase(description, steps)
        phase = Phase(description, time.monotonic_ns())
        if self.application and self.phases:
            phase.output_offset = self.application.output_size()
        if self.phases:
            self.phases[-1].end = phase.begin
            # Excuse: In a chaos test, a fault still explains errors in the calm phase that follows its `heal`.
            if not self.phases[-1].is_calm:
                phase.faults |= self.phases[-1].faults
        phase.faults.absent |= set(range(len(self.nodes))) - set(self.everyone)
        self.phases.append(phase)
        yield phase
        phase.applied = time.monotonic_ns()
        phase.serves, phase.refuses = tuple(serves), tuple(refuses)
        phase.regional = tuple(regional) if self.load.regional else ()
        self.stay(self.phase_s if seconds is None else seconds)
        while self.is_waiting(phase, end := time.monotonic_ns()) and end < phase.applied + PROGRESS_S * 1e9:
            self.stay(0.1)
        phase.end = phase.waited_until = end

    def is_waiting(self, phase, now):
        return phase.unserved(self.load.rows(phase.applied), now) or (
            phase.regional and phase.unserved(self.load.regional.rows(), now, phase.regional)
        )

    def stay(self, seconds):
        """Wait for `seconds`. Raise Failed if a node exits unexpectedly."""
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0:
            time.sleep(min(left, 0.1))
            if self.progress:
                self.progress.on_wait()
            for index in self.everyone:
                if index not in self.leaving and index not in self.replaced:
                    self.nodes[index].check_alive()

    def calm(self, description="no faults", seconds=None, steps=()):
        """Remove all faults, wait for a healthy cluster, then run a phase in which all nodes must
        serve."""
        if len(self.phases) > 0:
            with self.phase("healing", seconds=0):
                begin = time.monotonic()
                self.heal()
                self.settle()
                took = time.monotonic() - begin
                self.healed_s = max(self.healed_s, took)
                self.say(f"the cluster is healthy, {took:.1f} s after healing began")
                for service in self.load.services:
                    service.on_healed(self)
        if self.copies:
            self.copies.collect_canaries(renews=True)
        with self.phase(
            description,
            serves=self.everyone,
            seconds=self.calm_s if seconds is None else seconds,
            regional=self.everyone,
            steps=steps,
        ) as phase:
            phase.is_calm = True  # It keeps the faults, because a node may not yet have noticed their end.
        for service in self.load.services:
            if service.recovery:
                self._await_recovery(service, phase)

    def _await_recovery(self, service, phase):
        """Extend a calm phase until the faults have no aftereffects on a workload, or else record those."""
        members = self.cluster.members()
        deadline = time.monotonic() + RECOVERY_S
        while (left := list(service.aftereffects(members, phase.begin))) and time.monotonic() < deadline:
            self.stay(0.2)
        phase.end = time.monotonic_ns()
        service.recovery.looked += len(members)
        for message in left:
            service.recovery.object(f"{RECOVERY_S} s into phase {len(self.phases)}, '{phase.description}', {message}")

    # --- faults

    def hit(self, *indexes):
        """Record that a fault concerns these nodes, or by default all."""
        self.phases[-1].faults.add(failed=indexes or range(len(self.nodes)))

    def say(self, description):
        self.events.append((time.monotonic_ns(), description))

    def cut(self, pairs, how="drop"):
        """Block the packets of each (from, to) pair of nodes. `how` is "drop" or "reset"."""
        self.cuts.update({pair: how for pair in pairs})
        for pair in pairs:
            if CLIENTS in pair:
                self.hit(*set(pair) - {CLIENTS})
            else:
                self.phases[-1].faults.add(cuts=[pair])
        self.cluster.apply_cuts(self.cuts)
        sort = "dropped" if how == "drop" else "rejected with a reset"
        self.say(f"packets {sort}: " + ", ".join(f"{self.name(a)} -> {self.name(b)}" for a, b in sorted(pairs)))

    def lose(self, pairs, share):
        """Drop a random share (0 to 1) of the packets of each (from, to) pair that is not cut."""
        self.cuts.update({pair: share for pair in pairs if self.cuts.get(pair) not in ("drop", "reset")})
        self.hit()
        self.cluster.apply_cuts(self.cuts)
        listed = ", ".join(f"{self.name(a)} -> {self.name(b)}" for a, b in sorted(pairs))
        self.say(f"{100 * share:g}% of the packets dropped: {listed}")

    def split(self, *groups, how="drop"):
        """Cut all links between groups, in both directions."""
        self.cut(
            [(a, b) for group in groups for a in group for other in groups if other is not group for b in other], how
        )

    def pause(self, index):
        self.hit(index)
        self.paused.add(index)  # After Ctrl-C, heal() must know of a fault that may have begun.
        self.nodes[index].pause()
        self.say(f"SIGSTOP to {self.name(index)}")

    def resume(self, index):
        self.nodes[index].resume()
        self.paused.discard(index)
        self.say(f"SIGCONT to {self.name(index)}")

    def freeze(self, index):
        self.hit(index)
        self.nodes[index].freeze()
        self.frozen.add(index)
        self.say(f"{self.name(index)} is frozen")

    def thaw(self, index):
        self.nodes[index].thaw()
        self.frozen.discard(index)
        self.say(f"{self.name(index)} is thawed")

    def kill(self, index):
        self.hit(index)
        self.nodes[index].kill()
        self.paused.discard(index)
        self.dead.add(index)
        self.say(f"kill -9 of {self.name(index)}")

    def wipe(self, index):
        """Delete the data of a node that is down. It rebuilds from the other replicas when it starts."""
        self.nodes[index].wipe()
        self.disks_lost += 1
        self.flipped.discard(index)
        self.damaged.pop(index, None)
        self.say(f"{self.name(index)} has lost its disk")

    def may_restart(self, index, seconds):
        """Wait up to `seconds` until the restart check of a node succeeds. Return whether it has, and why not."""
        process = self._start_command(self.nodes[index], "status", "--check", "restart", "--wait", str(seconds))
        output, _ = process.communicate(timeout=seconds + WHOLE_S)
        reason = re.search(r"^safe_to_restart: *no, (.*)", output, re.MULTILINE)
        return process.returncode == 0, reason[1] if reason else output.strip()

    def trust_restart(self, index):
        """Record that the restart check allows a node to stop. That must then cause no error at any other node."""
        self.phases[-1].trusted = index
        self.phases[-1].faults.restarting = {index}

    def terminate(self, index):
        if index != self.phases[-1].trusted:
            self.hit(index)
        self.nodes[index].terminate()
        self.dead.add(index)
        self.say(f"graceful shutdown of {self.name(index)}")

    def start(self, index):
        self.cluster.restart(self.nodes[index])
        if index in self.leaving or index in self.replaced:
            self.restarted.add(index)
        self.dead.discard(index)
        self.say(f"{self.name(index)} is restarted")

    def move(self, index):
        """Restart a node with a new peer address."""
        if index not in self.dead:
            self.terminate(index)
        self.cluster.move(self.nodes[index])
        self.cluster.apply_cuts(self.cuts)
        self.say(f"{self.name(index)} gets the peer address {self.cluster.lab.peer_address(index)}")
        self.start(index)

    def _disk(self, index, description):
        self.hit(index)
        self.bad_disks.add(index)
        self.say(f"the disk of {self.name(index)} {description}")
        return self.nodes[index].disk

    def slow_disk(self, index, seconds):
        self._disk(index, f"takes {1000 * seconds:g} ms for a sync").set_delay(seconds)

    def hang_disk(self, index):
        how = "its device completes no write" if self.nodes[index].disk.device else "only syncs block"
        self._disk(index, f"hangs ({how})").hang()

    def fill_disk(self, index):
        PROVOKED_REFUSALS.add("MISCONF")
        self._disk(index, "is full").fill()

    def flip_bit(self, index):
        """Make the node write its data to table files, and change a bit in one. settle() has it repaired."""
        self.hit(index)
        node = self.nodes[index]
        self._run_until_done(node, "compact")
        path, offset = flip_bit(node.directory, self.random)
        self.flipped.add(index)
        self.damaged[index] = DamagedFile(path)
        self.disks_lost += 1
        self.say(f"a bit is changed at byte {offset} of {os.path.basename(path)} on {node.name}")

    def compact(self, index):
        """Make the node rewrite its files. It thus finds a changed bit, and must then repair that without help."""
        node = self.nodes[index]
        if index in self.flipped:
            self.flipped.discard(index)
            wait_until(
                lambda: self.damaged[index].is_gone() or (node.status() or {}).get("serving"),
                f"{node.name} serves before the compaction",
                WHOLE_S,
            )
            output, _ = self._start_command(node, "compact").communicate(timeout=2 * WHOLE_S)
        else:
            output = self._run_until_done(node, "compact")
        self.say(f"ringfort compact on {node.name}: {' '.join(output.split())[-300:]}")

    def status(self, index):
        """Return what `ringfort status --json` shows for a node, or None if it does not answer."""
        output, _ = self._start_command(self.nodes[index], "status", "--json").communicate(timeout=WHOLE_S)
        try:
            return json.JSONDecoder().raw_decode(output, output.index("{"))[0]
        except ValueError:
            return None

    def burst(self, indexes, connections):
        """Start `ringfort bench` without a limit on its rate. heal() ends it."""
        self.phases[-1].faults.overloaded.update(indexes)
        nodes = [self.nodes[index] for index in indexes]
        for node in nodes:
            wait_until(node.status, f"{node.name} answers before the burst", WHOLE_S)
        addresses = ",".join(f"{node.host}:{node.port}" for node in nodes)
        load = f"--connections {connections} --pipeline 16 --keys 10000 --duration 86400 --json --quiet"
        self.bursts.append(self._start_command(nodes[0], "bench", "--nodes", addresses, *load.split()))
        self.say(f"a burst of {connections} connections begins at {self.names(indexes)}")

    def _end_bursts(self):
        while self.bursts:
            process = self.bursts.pop()
            process.send_signal(signal.SIGINT)
            output, _ = process.communicate(timeout=WHOLE_S)
            found = re.search(r'"requests": ?(\d+)', output)
            self.say(f"the burst ends after {found[1]} requests" if found else f"the burst has failed: {output}")
            self.has_failed_burst |= not found or found[1] == "0"

    def _helper(self, *excluded):
        """Return a random member through which a membership change can be requested, if possible a working one."""
        unfit = {*self.dead, *self.paused, *self.frozen, *self.leaving, *self.replaced}
        unfit.update(index for pair in self.cuts if CLIENTS in pair for index in pair)
        others = self.others(*excluded)
        fit = [index for index in others if index not in unfit]
        faults = self.phases[-1].faults
        settled = [index for index in fit if index not in self.joining | faults.failed | faults.restarting]
        return self.nodes[self.random.choice(settled or fit or others)]

    def join(self, index):
        """Start a spare node, which joins through a random member."""
        node, by = self.nodes[index], self._helper()
        self.joining.add(index)
        node.joins, node.is_member = by, True
        node.start()
        self.everyone = sorted([*self.everyone, index])
        self.say(f"{node.name} joins through {by.name}")

    def replace(self, old, new):
        """Start a spare node, which takes the partitions of a dead or running member."""
        self.nodes[new].replaces = self.nodes[old]
        if old in self.dead:
            self.dead.discard(old)
            self.disks_lost += 1
            self._forget(old)
            if 1 in (self.consistency.r, self.consistency.w):
                self.unconfirmed.add(old)
        else:
            self.replaced.add(old)
            self.phases[-1].faults.absent.add(old)
        self.join(new)
        self.say(f"{self.name(new)} starts to replace {self.name(old)}")

    def _confirm_replacements(self):
        """With R = 1 or W = 1, an operator must confirm that replaced nodes are lost (docs/operating/scale.md)."""
        by, names = self._helper(), {self.name(index) for index in self.unconfirmed}
        self.unconfirmed = set()

        def have_begun():
            status = by.status()
            return status and all(one["state"] == "leaving" for one in status["members"] if one["name"] in names)

        wait_until(have_begun, f"the replacement of {', '.join(sorted(names))} has begun", WHOLE_S)
        self._give_up(by, names)

    def _give_up(self, by, names):
        """Declare dead nodes lost. With W = 1, they may have had the only copy of a write, which needs `recover`."""
        needs_recover = self.consistency.w == 1

        def are_down():
            """A node that dies behind a cut closes no connection, so it counts as alive until a timeout."""
            status = by.status()
            if status is None:
                return False
            down = {member["name"] for member in status["members"] if not member["live"]}
            return down == names if needs_recover else down >= names  # `recover` gives up all that are down.

        only = ", and no other node" if needs_recover else ""
        wait_until(are_down, f"{by.name} reports {', '.join(sorted(names))} as down{only}", WHOLE_S)
        if needs_recover:
            self._run_commands(by, ("recover", "--i-accept-data-loss"))
        else:
            self._run_commands(by, *(("remove", "--force", name) for name in sorted(names)))

    def _forget(self, index):
        self.everyone = self.others(index)
        self.flipped.discard(index)
        self.damaged.pop(index, None)
        self.nodes[index].is_member, self.nodes[index].has_left = False, True

    def settle(self):
        """Wait until membership changes have finished and the cluster is healthy, and repair the changed bits."""
        check(not self.has_failed_burst, "a burst has sent no request; it needs a `wait` in which its nodes are up")
        if self.unconfirmed:
            self._confirm_replacements()
        self.finish_leaving()
        for index in sorted(self.replaced):
            self._wait_exit(index)
        self.replaced = set()
        for index in sorted(self.flipped):
            self._scrub(index)
        self.flipped = set()
        for index in sorted(self.damaged):
            wait_until(self.damaged[index].is_gone, f"{self.name(index)} has replaced its damaged file", WHOLE_S)
        self.damaged = {}
        self.cluster.wait_whole(WHOLE_S)
        wait_until(
            lambda: self._have_disks_recovered() and self.cluster.is_whole(),
            "no node reports a hung, full or corrupt disk",
            WHOLE_S,
        )
        self.joining = set()

    def _scrub(self, index):
        """Make a node find its changed bit, as its daily scrub would."""
        self.cluster.wait_whole(WHOLE_S)
        if index in self.damaged and self.damaged[index].is_gone():
            return
        # Excuse: A chaos test ignores the exit status of `ringfort repair`, which fails when it finds the damaged
        # file. The node must replace that file, and the replicas are compared after the load has ended.
        output, _ = self._start_command(self.nodes[index], "repair").communicate(timeout=2 * WHOLE_S)
        self.say(f"ringfort repair on {self.name(index)}: {' '.join(output.split())[-300:]}")

    def _have_disks_recovered(self):
        """A node notices only after some seconds that its disk works again."""
        statuses = [node.status() for node in self.cluster.members() if node.disk or self.disks_lost]
        return all(
            status and not any(alert["kind"] in DISK_ALERTS for alert in status["alerts"]) for status in statuses
        )

    def _run_until_done(self, node, name):
        """Repeat a subcommand until it succeeds, because the node may be starting. Return its output."""
        outputs = []

        def succeeds():
            process = self._start_command(node, name)
            outputs.append(process.communicate(timeout=2 * WHOLE_S)[0])
            return process.returncode == 0

        wait_until(succeeds, lambda: f"ringfort {name} succeeds on {node.name}: {outputs[-1]}", WHOLE_S)
        return outputs[-1]

    def leave(self, index):
        """Start to decommission a node. The handoff may not finish until the faults are removed."""
        by = self._helper(index)
        self.phases[-1].faults.absent.add(index)
        self.leaving[index] = self._start_leave(index, by)
        self.say(f"{self.name(index)} starts to leave (requested through {by.name})")

    def _start_leave(self, index, by):
        return self._start_command(by, "leave", "--force", self.name(index))

    def _start_command(self, by, name, *words):
        return subprocess.Popen(
            [*END_WITH_PARENT, self.cluster.binary, name, "-h", by.host, "-p", str(by.port), *words],
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env={**os.environ, "REDISCLI_AUTH": self.cluster.password},
        )

    def finish_leaving(self):
        """Wait for all leaving nodes to exit. Retry a failed `ringfort leave` through another
        member."""
        for index, leave in sorted(self.leaving.items()):
            deadline = time.monotonic() + WHOLE_S
            while True:
                output, _ = leave.communicate(timeout=2 * WHOLE_S)
                if leave.returncode == 0:
                    break
                check(time.monotonic() < deadline, f"{self.name(index)} did not leave: {output}")
                time.sleep(0.2)
                leave = self._start_leave(index, self._helper(index))
            self._wait_exit(index)
        self.leaving = {}

    def _wait_exit(self, index):
        """Wait until a node that hands off its partitions has exited."""
        self._forget(index)
        node = self.nodes[index]
        node.wait_end(WHOLE_S, status=None)
        # If the node had already left when it was killed, it must refuse to start again.
        has_refused = index in self.restarted and "has left this cluster or was removed" in tail(node.log)
        node.wait_end(status=2 if has_refused else 0)
        self.say(f"{self.name(index)} has left")

    def _run_commands(self, by, *commands):
        for words, process in [(words, self._start_command(by, *words)) for words in commands]:
            output, _ = process.communicate(timeout=2 * WHOLE_S)
            check(process.returncode == 0, f"ringfort {' '.join(words)} failed: {output}")
            self.say(f"ringfort {' '.join(words)} has finished")

    def remove(self, *gone):
        """Remove dead nodes, all at the same time."""
        self.hit()
        self.everyone = self.others(*gone)
        self.disks_lost += len(gone)
        self._give_up(self._helper(), {self.name(index) for index in gone})
        for index in gone:
            self._forget(index)
            self.dead.discard(index)

    def remove_region(self, name):
        """Remove the dead nodes of a region, and then its replica count."""
        self.load.regional.lost.add(name)
        self.remove(*self.region(name))
        counts = ",".join(f"{other}={count}" for other, count in self.cluster.regions.items() if other != name)
        self._run_commands(self._helper(), ("set-n", "--force", counts))

    def skew(self, index, seconds):
        self.hit()
        self.nodes[index].set_clock(seconds)
        self.skewed.add(index)
        self.clock_offsets_s.add(seconds)
        self.say(f"the wall clock of {self.name(index)} is set {seconds:+.1f} s off")
        if index not in self.dead | self.paused | self.frozen:
            wait_until(self.nodes[index].obeys_clock, f"{self.name(index)} has loaded the clock skew library", WHOLE_S)

    def proxy_of(self, a, b):
        return self.gateway.proxy if CLIENTS in (a, b) else self.cluster.proxy

    def hit_link(self, a, b):
        """Record a fault of a link, and return its proxy. That of the clients of a node concerns only that node."""
        self.hit(*([min(a, b)] if CLIENTS in (a, b) else []))
        return self.proxy_of(a, b)

    def slow(self, a, b, description, **settings):
        """Change the proxy's settings for the link between two nodes, or between a node and the clients."""
        proxy = self.hit_link(a, b)
        self.slowed.add(proxy)
        proxy.add_fault(proxy.name(a, b), settings)
        self.say(f"link {proxy.name(a, b)}: {description}")

    def half_close(self, a, b, side):
        proxy = self.cluster.proxy
        self.hit()
        link = proxy.name(a, b)
        wait_until(lambda: proxy.tell(half_close=link, side=side) > 0, f"link {link} has a connection", WHOLE_S)
        self.say(f"link {proxy.name(a, b)}: the direction to the {side} is closed, the other stays open")

    def reset_link(self, a, b):
        proxy = self.hit_link(a, b)
        proxy.tell(reset=proxy.name(a, b))
        self.say(f"link {proxy.name(a, b)}: reset")

    def run_command(self, text):
        status = self.application.run_step(text, self.stay)
        self.say(f"{text} has ended with status {status}")

    def flush(self, database):
        """Send FLUSHDB to a random member, and return whether it was acknowledged."""
        node = self.nodes[self.pick()[0]]
        is_done = self.copies.flush(node, database)
        self.say(f"FLUSHDB of database {database} through {node.name} {'is acknowledged' if is_done else 'has failed'}")
        return is_done

    def kill_tool(self, tool, number=signal.SIGKILL):
        """End the backup or a follower, which is started again at once."""
        self.copies.kill(tool, number)
        self.say(f"{number.name} to {tool.name}")

    def pause_tool(self, tool):
        tool.pause()
        self.paused_tools.add(tool)
        self.say(f"SIGSTOP to {tool.name}")

    def configure(self, name, value):
        """Set an option on all members, which must be running. Return its previous value."""
        with contextlib.closing(self.nodes[self.everyone[0]].link(WHOLE_S)) as link:
            _, previous = served(link, "CONFIG", "GET", name)
        for index in self.everyone:
            with contextlib.closing(self.nodes[index].link(WHOLE_S)) as link:
                served(link, "CONFIG", "SET", name, value)
        self.say(f"{name} is set to {value}")
        return previous.decode()

    def wait_increments(self, count):
        """Wait until the backup has stored `count` more increments that read no partition whole."""
        goal = self.copies.increments_count() + count
        wait_until(
            lambda: self.copies.increments_count() >= goal,
            lambda: f"the backup stores an increment:\n{tail(self.copies.backup.log)}",
            WHOLE_S,
        )

    def heal(self):
        """Remove all active faults."""
        for tool in sorted(self.paused_tools, key=lambda tool: tool.name):
            tool.resume()
            self.say(f"SIGCONT to {tool.name}")
        self.paused_tools = set()
        if self.cuts:
            self.cuts = {}
            self.cluster.apply_cuts({})
            self.say("all cuts are healed")
        if self.slowed:
            for proxy in self.slowed:
                proxy.restore()
            self.slowed = set()
            self.say("all links are restored")
        for index in sorted(self.bad_disks):
            self.nodes[index].disk.restore()
            self.say(f"the disk of {self.name(index)} is restored")
        self.bad_disks = set()
        for index in sorted(self.skewed):
            self.nodes[index].set_clock(0)
            self.say(f"the wall clock of {self.name(index)} is restored")
        self.skewed = set()
        for index in sorted(self.paused):
            self.resume(index)
        for index in sorted(self.frozen):
            self.thaw(index)
        for index in sorted(self.dead):
            self.start(index)
        self._end_bursts()
