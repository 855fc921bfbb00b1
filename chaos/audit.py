"""Checks the consistency guarantees after a script has run.

The audit has three steps:
1. Keys without uncertain writes must converge before any read can repair them: RF.EXPLAIN must show
   the same dots on all replicas.
2. Every key is read through every node and compared with the clients' records.
3. All keys must converge, including those with uncertain writes.

The configured consistency decides whether a stale read during the run is a violation (consistency.py).
"""

import collections
import concurrent.futures
import contextlib
import functools
import math
import os
import re
import subprocess
import time

from chaos.client import OK, operation_of, outcome_of, text_of
from chaos.collection_checks import ListTransaction, check_list_history, check_no_pages, check_queue, check_sets
from chaos.collection_load import names_of, unpadded
from chaos.consistency import TIMESTAMP_SLACK_NS, check_weak_registers, simplest_contradiction
from chaos.copy_checks import CopyAudit
from chaos.counters import read_info
from chaos.errors import check_errors
from chaos.finding import DATA, REPLICAS, SERVICE, Finding
from chaos.records import Members, history_text
from chaos.support.checks import Failed, shown
from chaos.support.resp import Error, fields
from chaos.transactions import check_holds, check_ids, check_totals, total_of
from chaos.workload import elements_of, siblings_text

CONVERGE_S = 30
# The page collector normally needs a few seconds. This allows for several failed attempts, but not for the scrub.
COLLECT_S = 60
BATCH = 200
EXPLAINERS = 8  # Connections for RF.EXPLAIN. Those of one connection run one after another, each with a round trip.
READER = 1000  # First client number used for the audit's own register reads.


# --- convergence


def versions_of(reply):
    """Parse an RF.EXPLAIN reply into {replica: sorted (dot, kind) list, or None without a
    response}."""
    replicas = {}
    for replica in map(fields, fields(reply)["replicas"]):
        held = sorted((fields(version)["dot"], fields(version)["kind"]) for version in replica["versions"])
        replicas[replica["member"].decode()] = held if replica["response"] == b"read" else None
    return replicas


def disagreement(replicas):
    """Describe how the replicas of a key differ, or return None if they agree."""
    silent = [member for member, held in replicas.items() if held is None]
    if silent:
        return f"{', '.join(silent)} did not answer"
    if len(set(map(tuple, replicas.values()))) > 1:
        return "; ".join(f"{member} holds {shown(held, 120)}" for member, held in sorted(replicas.items()))
    return None


def explain(node, keys: list) -> list:
    with contextlib.closing(node.link(10)) as link:
        return link.pipeline([("RF.EXPLAIN", key) for key in keys])


def converge(node, keys, finding, seconds=CONVERGE_S):
    """Poll until the replicas of all keys agree. A key fails only in a poll that has begun after `seconds`."""
    deadline = time.monotonic() + seconds
    left = sorted(keys)
    finding.looked += len(left)
    with concurrent.futures.ThreadPoolExecutor(EXPLAINERS) as pool:
        while left:
            is_last = time.monotonic() >= deadline
            size = min(BATCH, len(left) // EXPLAINERS + 1)
            parts = [left[i : i + size] for i in range(0, len(left), size)]
            replies = [reply for part in pool.map(functools.partial(explain, node), parts) for reply in part]
            problems = {}
            for key, reply in zip(left, replies):
                problem = str(reply) if isinstance(reply, Error) else disagreement(versions_of(reply))
                if problem is not None:
                    problems[key] = problem
            left = sorted(problems)
            if is_last:
                for key in left:
                    finding.object(f"{key} did not converge within {seconds} s: {problems[key]}")
                break
            if left:
                time.sleep(0.1)


def check_hints(nodes, finding, seconds=CONVERGE_S):
    """Poll until no node has a hint left. A write that exists only as a hint is invisible until then."""
    deadline = time.monotonic() + seconds
    for node in nodes:
        finding.looked += 1
        with contextlib.closing(node.link(10)) as link:
            while pending := int(read_info(link, ["hints"])["hints_pending"]):
                if time.monotonic() > deadline:
                    finding.object(f"{node.name} has not delivered {pending} hints within {seconds} s")
                    break
                time.sleep(0.1)


# --- reads through every node

# What the settings and the faults of a run excuse in the values that remain after convergence.
#   slack_ns  two writes within this time may take effect in either order; -infinity if they never may
#   may_lose  W disks were lost, so guarantee 1 does not apply
#   prefix    the words before each read
Terms = collections.namedtuple("Terms", "slack_ns may_lose prefix")
STRICT = Terms(-math.inf, False, ())


def terms_of(chaos):
    """Return the Terms for a run whose faults have ended."""
    if not chaos.consistency.allows_stale():
        return STRICT
    copies, _, _ = chaos.cluster_quorum()
    spread_s = max(chaos.clock_offsets_s) - min(chaos.clock_offsets_s)
    # A read that asks every replica also repairs what an uncertain write has left on some of them.
    prefix = ("RF.WITH", "SCOPE", "global", "R", copies)
    # Excuse: At the level `quorum`, a chaos test lets two writes swap if they are within the clocks' error plus 10 ms,
    # and lets writes be lost once W disks were damaged or given up.
    return Terms(TIMESTAMP_SLACK_NS + spread_s * 1e9, chaos.disks_lost >= chaos.consistency.w, prefix)


def read_all(node, commands):
    """Return (invoked, answered, reply) for each command sent to `node`. Raise Failed on an error."""
    link = node.link(10)
    try:
        out = []
        for i in range(0, len(commands), BATCH):
            starts = [time.monotonic_ns() for _ in commands[i : i + BATCH]]  # Each request is known by its time.
            replies = link.pipeline(commands[i : i + BATCH])
            answered = time.monotonic_ns()
            for command, invoked, reply in zip(commands[i : i + BATCH], starts, replies):
                if outcome_of(reply) != OK:
                    raise Failed(f"without any fault, {text_of(command)} through {node.name} failed: {reply}")
                out.append((invoked, answered, reply))
        return out
    finally:
        link.close()


def replies_of(node, commands):
    return [reply for _, _, reply in read_all(node, commands)]


def write_all(node, commands):
    """Send writes that are safe to repeat, until all have succeeded. A bulk load can overload a small machine."""
    with contextlib.closing(node.link(CONVERGE_S)) as link:
        for i in range(0, len(commands), BATCH):
            left, deadline = commands[i : i + BATCH], time.monotonic() + CONVERGE_S
            while failed := [pair for pair in zip(left, link.pipeline(left)) if outcome_of(pair[1]) != OK]:
                if time.monotonic() > deadline:
                    raise Failed(f"the first data cannot be written through {node.name}: {failed[0][1]}")
                left = [command for command, _ in failed]
                time.sleep(0.1)


def read_finally(load, node, commands, terms=STRICT):
    """Like read_all(), but also add the reads to the history of `load`."""
    answers = read_all(node, [(*terms.prefix, *command) for command in commands])
    for command, (invoked, answered, reply) in zip(commands, answers):
        text = siblings_text(reply) if command[0] == "RF.GET" else reply
        load.final_reads.append(operation_of(invoked, answered, node, OK, [command], text))
    return answers


def judge_final(finding, problem, subject, invoked, is_excused):
    """Record the problem, if any, of the read that was sent at `invoked` after convergence."""
    finding.judge(problem and problem.about(subject, invoked), is_excused)


def audit_registers(load, nodes, finding, terms):
    """Append a read of every register through every node to the histories."""
    keys = sorted(load.registers.histories)
    for index, node in enumerate(nodes):
        answers = read_finally(load, node, [("GET", key) for key in keys], terms)
        for key, (invoked, answered, reply) in zip(keys, answers):
            load.registers.histories[key].append(["get", 0, int(reply or 0), invoked, answered, "done", READER + index])
            finding.looked += 1


def audit_members(load, nodes, lost, returned, terms):
    """Check that no acknowledged set member is lost and that no deleted or refused one exists."""
    records = [(client.members, key) for client in load.clients for key in client.members.states]
    seen = {}
    for node in nodes:
        answers = read_finally(load, node, [("GET", key) for _, key in records], terms)
        for (members, key), (invoked, _, reply) in zip(records, answers):
            value = reply and reply.decode()
            judge_member(members, key, value, f"through {node.name}", lost, returned, invoked, terms)
            first, first_invoked = seen.setdefault(key, (value, invoked))
            if first != value:
                lost.object(
                    f"{key} is {first} through {nodes[0].name} and {value} through {node.name}", first_invoked, invoked
                )


def judge_member(members, key, value, where, lost, returned, invoked=None, terms=STRICT):
    finding = returned if members.states[key][0] == Members.ABSENT else lost
    finding.looked += 1
    is_excused = terms.may_lose or members.may_outrank(key, terms.slack_ns)
    judge_final(finding, members.problem(key, value), f"{key} {where}", invoked, is_excused)


def audit_causal(load, nodes, finding, terms):
    causal = load.causal
    for node in nodes:
        keys = sorted(causal.acknowledged)
        answers = read_finally(load, node, [("RF.GET", key) for key in keys], terms)
        for key, (invoked, _, reply) in zip(keys, answers):
            judge_causal(causal, key, elements_of(reply)[1], f"through {node.name}", finding, invoked, terms)


def judge_causal(causal, key, elements, where, finding, invoked=None, terms=STRICT):
    finding.looked += len(causal.acknowledged[key])
    problem = causal.problem(key, elements, causal.acknowledged[key])
    judge_final(finding, problem, f"{key} {where}", invoked, terms.may_lose)


def audit_sequences(load, nodes, finding, terms):
    for node in nodes:
        sequences = [client.sequence for client in load.clients if client.sequence.sent]
        answers = read_finally(load, node, [("GET", sequence.key) for sequence in sequences], terms)
        for sequence, (invoked, _, reply) in zip(sequences, answers):
            finding.looked += 1
            number = int(reply or 0)
            problem = sequence.problem(number, sequence.acknowledged, "an acknowledged write is not read")
            if problem is not None:
                is_excused = terms.may_lose or sequence.may_outrank(number, terms.slack_ns)
                judge_final(finding, problem, f"{sequence.key} through {node.name}", invoked, is_excused)


def audit_counters(load, nodes, finding, terms):
    for node in nodes:
        answers = read_finally(load, node, [("GET", counter.key) for counter in load.counters], terms)
        for counter, (invoked, _, reply) in zip(load.counters, answers):
            judge_counter(counter, int(reply or 0), f"through {node.name}", finding, invoked, terms)


def judge_counter(counter, number, where, finding, invoked=None, terms=STRICT):
    finding.looked += 1
    problem = counter.problem(number, counter.acknowledged)
    judge_final(finding, problem, f"{counter.key} {where}", invoked, terms.may_lose)


# --- collections


def audit_lists(load, records, nodes, finding):
    """Append a read of every list that was created to the history, and check the history."""
    created = sorted(records.lists | records.deleted)
    for node in nodes:
        for name in created:
            (invoked, answered, first), (_, _, second) = read_finally(
                load, node, [("LRANGE", key, 0, -1) for key in names_of(name)]
            )
            elements = list(map(unpadded, first + second))
            if not elements and name not in records.deleted:
                finding.object(f"{name} was never deleted, but is missing through {node.name}", invoked)
            records.history.append(
                ListTransaction(invoked, answered, [], [(name, len(elements) or math.inf, elements)])
            )
    check_list_history(records.history, finding)


def audit_queue(records, node, finding):
    for key in records.queue_keys:
        ((_, _, values),) = read_all(node, [("LRANGE", key, 0, -1)])
        records.queue.stored += [(key, unpadded(value)) for value in values]
    check_queue(records.queue, finding)


def audit_sets(load, records, nodes, finding):
    for node in nodes:
        answers = read_finally(load, node, [("SMEMBERS", key) for key in records.set_keys])
        contents = {key: list(map(unpadded, values)) for key, (_, _, values) in zip(records.set_keys, answers)}
        check_sets(records.places(), contents, finding, records.changed, [invoked for invoked, _, _ in answers])


def list_pages(program, nodes):
    """Return {node name: a description of each page in its store}."""
    pages = {}
    for node in nodes:
        for _ in range(5):  # A compaction can remove a file while list_pages opens the store.
            result = subprocess.run(
                [program, os.path.join(node.directory, "store")],
                capture_output=True,
                text=True,
                check=False,
                timeout=300,
            )
            if result.returncode == 0:
                break
        else:
            raise Failed(f"list_pages cannot read the store of {node.name}: {result.stderr}")
        pages[node.name] = result.stdout.splitlines()
    return pages


def audit_pages(records, nodes, program, finding):
    """Delete all collections and wait for the page collector. Return the earlier pages."""
    before = list_pages(program, nodes)
    finding.looked += sum(map(len, before.values()))
    read_all(nodes[0], [("DEL", key) for key in records.keys()])
    deadline = time.monotonic() + COLLECT_S
    left = before
    while any(left.values()) and time.monotonic() < deadline:
        time.sleep(1.5)  # The collector starts a second after a DEL, and listing is expensive.
        left = list_pages(program, nodes)
    check_no_pages(left, finding)
    return before


# --- regions


def converge_regional(records, nodes, finding):
    """Poll until all nodes return the same convergent collections. Return their values."""
    deadline = time.monotonic() + CONVERGE_S
    finding.looked += len(nodes)
    while True:
        values = [
            records.values_of([reply for _, _, reply in read_all(node, records.final_commands())]) for node in nodes
        ]
        different = [node.name for node, value in zip(nodes, values) if value != values[0]]
        if different and time.monotonic() > deadline:
            finding.object(f"{', '.join(different)} still differ from {nodes[0].name} after {CONVERGE_S} s")
        if not different or finding.objections:
            return values[0]
        time.sleep(0.2)


def check_regional_phases(chaos, rows, finding):
    for phase in chaos.phases:
        finding.looked += 2 * len(phase.regional)
        for node, is_write in phase.unserved(rows, phase.end, phase.regional):
            finding.object(
                f"'{phase.description}': {chaos.name(node)} did not complete any regional "
                f"{'write' if is_write else 'read'}"
            )


# --- histories and phases


def check_linearizable(histories, checker, path, finding):
    """Write the histories of the registers to `path`, and run check_history over them."""
    finding.looked += sum(map(len, histories.values()))
    with open(path, "w", encoding="ascii") as file:
        file.write(history_text(histories))
    result = subprocess.run(
        [checker, path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, timeout=300
    )
    _, *parts = re.split(r"^(NOT LINEARIZABLE|GAVE UP) (\S+): ", result.stdout, flags=re.MULTILINE)
    for verdict, key, text in zip(parts[::3], parts[1::3], parts[2::3]):
        if verdict == "GAVE UP":
            finding.object(f"the history of {key} has too many concurrent operations to be checked")
        else:
            times = list(map(int, re.findall(r"^  \[(\d+), ", text, flags=re.MULTILINE)))
            finding.object(simplest_contradiction(histories[key], times).about(f"{key} is not linearizable:"))
    if result.returncode != 0 and not parts:
        finding.object(f"check_history has ended with status {result.returncode}:\n{result.stdout[-2000:]}")


def check_phases(chaos, rows, finding):
    """Check that nodes with a quorum served requests and that nodes without one acknowledged none."""
    for phase in chaos.phases:
        finding.looked += 2 * len(phase.serves)
        for node, is_write in phase.unserved(rows, phase.end):
            finding.object(
                f"'{phase.description}': {chaos.name(node)} has a quorum, but did not complete any "
                f"{'write' if is_write else 'read'} in "
                f"{(phase.end - phase.judged_from(phase.end)) / 1e9:.1f} s"
            )
        for node in phase.refuses:
            finding.looked += 1
            wrong = [
                row for row in rows if row[2] == node and row[4] == OK and phase.applied < row[0] and row[1] < phase.end
            ]
            if wrong:
                finding.object(
                    f"'{phase.description}': {chaos.name(node)} has no quorum, but acknowledged {len(wrong)} "
                    "requests that were sent after the cut",
                    wrong[0][0],
                )


class Audit:
    """All findings of a run."""

    def __init__(self, chaos, load, checker, is_timed):
        self.is_timed = is_timed  # The machine is fast enough that no request times out without a fault.
        self.chaos, self.load, self.checker = chaos, load, checker
        self.allows_stale = False
        self.terms = STRICT
        self.findings = []
        self.converged = None  # Monotonic time in ns at which the replicas agreed, before the audit's own reads.
        self.converged_s = 0.0
        self.pages = {}  # The pages of each node before the collections were deleted.

    def finding(self, message, subject=DATA):
        self.findings.append(Finding(message, subject))
        return self.findings[-1]

    def run(self):
        load, nodes, chaos = self.load, self.chaos.cluster.members(), self.chaos
        self.allows_stale, self.terms = chaos.consistency.allows_stale(), terms_of(chaos)
        self.check_replies()
        check_phases(
            chaos,
            load.rows(),
            self.finding(
                "nodes with a quorum served reads and writes; nodes without one acknowledged nothing", SERVICE
            ),
        )
        copies, need_most, _ = chaos.cluster_quorum()
        # Excuse: A chaos test does not judge errors with `--slow-machine`, with backups and followers, at the level
        # `quorum`, in regional databases, or if a quorum needs all replicas.
        if self.is_timed and need_most < copies and not self.allows_stale:
            exempt = [client.session for client in load.regional.clients] if load.regional else []
            exempt += [client.session for one in load.services if one.may_get_errors for client in one.clients]
            check_errors(
                chaos.phases,
                chaos.failure_domains(copies),
                [session for session in load.sessions if session not in exempt],
                self.finding("while only one node or zone failed, the other nodes gave no error", SERVICE),
            )
        for service in load.services:
            self.findings += [service.recovery] if service.recovery else []
            self.findings += service.audit_run(chaos, self.is_timed)
        self.check_data(nodes, chaos.cluster.directory)
        self.check_status(self.finding("every node serves, sees all others, has all quorums (RF.STATUS)", SERVICE))
        if chaos.copies:
            CopyAudit(chaos.copies, self.finding).run()

    def check_replies(self):
        load = self.load
        during = self.finding("no reply contradicted an earlier one (sessions, sets, causal sets, counters)")
        during.looked = len(load.rows())
        # Excuse: At the level `quorum`, a chaos test allows stale reads.
        for problem in load.problems:
            during.judge(problem, self.allows_stale)
        for client in load.clients:
            late = client.sequence.late_problem()
            if late is not None:
                during.object(late.about(client.sequence.key))

    def check_data(self, nodes, directory):
        """Read all keys through `nodes`, and check the history, which is written to `directory`."""
        load, terms = self.load, self.terms
        began = time.monotonic_ns()
        if self.allows_stale:
            check_hints(nodes, self.finding("every hint was delivered", REPLICAS))
        converge(
            nodes[0],
            self.certain_keys(),
            self.finding("replicas converged without reads on keys with no uncertain write (RF.EXPLAIN)", REPLICAS),
        )
        self.converged = time.monotonic_ns()
        self.converged_s = (self.converged - began) / 1e9
        audit_registers(load, nodes, self.finding("registers can be read through every node"), terms)
        audit_members(
            load,
            nodes,
            self.finding("no acknowledged write was lost (sets, every node)"),
            self.finding("no deleted or refused value reappeared (sets, every node)"),
            terms,
        )
        audit_causal(load, nodes, self.finding("no acknowledged causal update was lost (every node)"), terms)
        audit_sequences(
            load, nodes, self.finding("each session's last acknowledged write is visible (every node)"), terms
        )
        audit_counters(
            load, nodes, self.finding("every acknowledged increment counts exactly once (every node)"), terms
        )
        if load.transactions:
            self.check_transactions(load.transactions, nodes)
        for service in load.services:
            self.findings += [service.finding] if service.finding else []
            service.audit(functools.partial(replies_of, nodes[-1]))
        if load.collections:
            self.check_collections(load.collections, nodes)
        if load.regional:
            self.check_regional(load.regional, nodes)
        converge(
            nodes[-1],
            self.all_keys(),
            self.finding("replicas hold the same versions of every key (RF.EXPLAIN)", REPLICAS),
        )
        if self.allows_stale:
            check_weak_registers(
                load.registers.histories,
                began,
                self.finding("GET returned only values that were written"),
                self.finding("every register ends with a write that no acknowledged write had replaced"),
                terms.slack_ns,
                terms.may_lose,
            )
        else:
            self.check_history(directory)

    def check_history(self, directory):
        check_linearizable(
            self.load.registers.histories,
            self.checker,
            os.path.join(directory, "history"),
            self.finding("SET, GET and DEL are linearizable (check_history)"),
        )

    def run_interrupted(self):
        """Make only the checks that need no cluster, unless the others have begun. Omit those that had nothing to check."""
        if self.converged is None:
            self.findings.clear()
            self.allows_stale = self.chaos.consistency.allows_stale()
            self.check_replies()
            if not self.allows_stale:
                self.check_history(self.chaos.cluster.directory)
        self.findings[:] = [finding for finding in self.findings if finding.looked]

    def check_transactions(self, records, nodes):
        for node in nodes:
            ((invoked, _, balances),) = read_finally(self.load, node, [("MGET", *records.accounts)])
            records.totals.append((total_of(balances), node.name, invoked))
        check_holds(records.holds, self.finding("the lock never had two holders"))
        check_ids(records.ids, self.finding("INCR returned unique, increasing ids"))
        check_totals(records.totals, self.finding("transfers kept the total of the accounts"))

    def check_collections(self, records, nodes):
        audit_lists(self.load, records, nodes, self.finding("transactions on lists are strictly serializable"))
        audit_queue(records, nodes[-1], self.finding("the queue delivered each element at most once and lost none"))
        self.findings.append(records.set_finding)
        audit_sets(self.load, records, nodes, records.set_finding)
        # Excuse: A chaos test with followers or an application does not look for leftover pages, because their
        # collections still exist.
        if not self.chaos.copies and not self.chaos.has_application:
            self.pages = audit_pages(
                records,
                nodes,
                os.path.join(os.path.dirname(self.checker), "list_pages"),
                self.finding("no page of a deleted collection is left (list_pages)"),
            )

    def check_regional(self, records, nodes):
        check_regional_phases(
            self.chaos, records.rows(), self.finding("regions with a majority served regional requests", SERVICE)
        )
        values = converge_regional(records, nodes, self.finding("convergent collections are equal on every node"))
        records.check(
            values,
            time.monotonic_ns(),
            self.finding("convergent collections lost no element, and no removed one returned"),
            self.finding("every acknowledged HINCRBY counts exactly once"),
        )

    def certain_keys(self):
        keys = list(self.load.registers.certain_keys())
        for client in self.load.clients:
            keys += [key for key, state in client.members.states.items() if state[0] != Members.MAYBE]
            if client.sequence.sent and not client.sequence.unknown:
                keys.append(client.sequence.key)
        keys += [counter.key for counter in self.load.counters if not counter.unknown]
        keys += [key for service in self.load.services for key in service.certain_keys()]
        return keys + [key for key, unknown in self.load.causal.unknown.items() if not unknown]

    def all_keys(self):
        keys = list(self.load.registers.histories) + list(self.load.causal.acknowledged)
        for client in self.load.clients:
            keys += [*client.members.states, client.sequence.key]
        keys += self.load.transactions.keys() if self.load.transactions else []
        return keys + [counter.key for counter in self.load.counters]

    def check_status(self, finding):
        finding.looked = self.chaos.count
        if not self.chaos.cluster.is_whole():
            finding.object("; ".join(f"{node.name}: {node.status()}" for node in self.chaos.cluster.members()))

    def stale_reads(self):
        """Return the problems that the configured consistency allows."""
        return [problem for finding in self.findings if not finding.spoiled_by for problem in finding.allowed]

    def is_passed(self):
        """Return whether no check has failed, apart from those that do not count."""
        return bool(self.findings) and not any(finding.is_broken() for finding in self.findings)
