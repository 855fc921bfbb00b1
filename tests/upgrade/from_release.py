"""Upgrades a real release to this build, goes back, upgrades again and finalizes, for rolling.py.

Besides the chaos workloads, the clients of bystanders.py run, and each restart meets the state of held_state.py. There are two scripts:

* `release` kills half of the nodes instead of stopping them, and has the backup and the consumers of changes of chaos/copies.py.
  Those tools change their version together with the first node.
* `defaults` follows the manual with the default options, and has enough data and latency for each way to write and to move a key.
  The part `aged` runs it on a cluster that release 2.0 has founded.
"""

import contextlib
import itertools
import random
import re
import signal
import time
import typing
from concurrent.futures import ThreadPoolExecutor

from chaos.client import ERRORS, OK, UNCERTAIN
from chaos.copies import CANARIES
from chaos.finding import Finding
from chaos.runner import own_cluster
from chaos.scripts import Script
from chaos.support.checks import check, check_equal, count
from chaos.support.processes import read_text
from chaos.support.waiting import wait_until
from tests.upgrade import bystanders, held_state
from tests.upgrade.finalize import check_logs, check_refused, expect, start, wait_ready
from tests.upgrade.held_state import Contexts, Expiries, PendingHints
from tests.upgrade.stored_data import call_all, figure

COUNTED = 9  # A database in which OBJECT FREQ counts each use.
# Excuse: The upgrade with crashes, a backup and followers runs with eight times the request timeout, so it does not notice
# a shorter stall. The script is long, and the audit reads every snapshot. The part `defaults` has the default timeout.
SLOWDOWN = 8
# These only say what is evicted, and how uses are counted.
OPTIONS = {
    **bystanders.OPTIONS,
    **held_state.OPTIONS,
    f"db.{COUNTED}.maxmemory-policy": "allkeys-lfu",
    "lfu-log-factor": 0,
    "lfu-decay-time": 0,
}
STEPS = 10
# A SET is a commit only between distant nodes that are idle for half of the time.
LINK_DELAY_MS, PACE_S = 1, 0.04
STORED = 10  # The database of the keys that only move.
STORED_KEYS, STORED_SIZE = 30000, 1000
BATCH_KEYS = 1000  # So many keys share a hash tag, which makes their partition large enough for a fill.


class Outage(typing.NamedTuple):
    node: int
    begin_ns: int
    end_ns: int
    is_crash: bool


def unexcused(rows, outages, causal_writes):
    """Yield the failed requests of one client that no outage explains."""
    last_used = {}
    for invoked, answered, node, _, outcome in rows:
        # A client notices a closed connection only with its next request.
        since = invoked if invoked in ERRORS else last_used.get(node, invoked)
        last_used[node] = invoked
        # Excuse: While a node restarts, its own clients may get errors. If it was killed, a causal write through any
        # node may end with `-UNCERTAIN`.
        is_excepted = outcome == UNCERTAIN and invoked in causal_writes  # By guarantee 18.
        if outcome != OK and not any(
            (down == node or is_excepted and is_crash) and since <= end and begin <= answered
            for down, begin, end, is_crash in outages
        ):
            yield invoked, node, outcome


def check_errors(run, outages):
    finding = Finding("only the clients of a node that was restarting got errors")
    sessions = [client.session for client in run.load.clients + run.load.collections.clients]
    for session in sessions:
        finding.looked += len(session.rows)
        for invoked, node, outcome in unexcused(session.rows, outages, run.load.causal_writes):
            finding.object(
                f"at {(invoked - run.chaos.began) / 1e9:.2f} s, a request to {run.chaos.name(node)} was {outcome}: "
                f"{ERRORS.get(invoked, 'no reply')}"
            )
    print("\n".join(finding.lines()), flush=True)
    check(finding.is_passed(), "see the errors above")
    check(
        any(any(unexcused(session.rows, outages[:-1], ())) for session in sessions),
        "the check notices an outage that is not listed",
    )


def check_no_resets(copies, cluster):
    """No follower may get a partition whole. This build logs that, whereas only the canaries show it for an earlier release."""
    logged = [
        line for node in cluster.nodes for line in re.findall(r".*gets partition \d+ whole.*", read_text(node.log))
    ]
    check_equal(logged, [], "the partitions that followers got whole")
    check_equal(
        copies.canaries_count, len(CANARIES) * len(copies.followers), "the canaries that the followers have left"
    )


def check_uses(node, prefix):
    """Eviction must learn of the uses of a key, whichever version runs the transaction."""
    with contextlib.closing(node.link(60)) as link:
        link.call("SELECT", COUNTED)
        for key in (f"{prefix}:{number}" for number in range(12)):
            check_equal(link.pipeline([("HINCRBY", key, "field", 1)] * 8)[-1], 8, f"HINCRBY through {node.name}")
            wait_until(
                lambda key=key: link.call("OBJECT", "FREQ", key) >= 10,
                f"the uses of {key} through {node.name} are counted",
            )


def check_new_user(node, nodes, name):
    call_all(node, [("ACL", "SETUSER", name, "on", ">secret", "%R~*", "+@read")])
    for other in nodes:
        with contextlib.closing(other.link(60)) as link:
            wait_until(
                lambda link=link: link.call("AUTH", name, "secret") == "OK", f"{other.name} knows the user {name}"
            )


class Operator:
    """Changes the nodes of a cluster under load, and appends their outages to a list. A rolling restart uses `stops` in turn."""

    def __init__(self, chaos, replace_program, outages, stops):
        self.chaos, self.replace_program, self.outages, self.stops = chaos, replace_program, outages, stops
        self.contexts = [Contexts("first", chaos.cluster.members())]  # They are held until the upgrade is finalized.
        self.expiries = []
        self.clients = bystanders.Bystanders(chaos.load, chaos.cluster.members())

    def admit(self, node, down_since_ns, is_crash=False):
        self.outages.append(Outage(node.index, down_since_ns, time.monotonic_ns(), is_crash))
        self.clients.connect(node)
        check_uses(node, f"used-{len(self.outages)}")
        check_new_user(node, self.chaos.cluster.members(), f"user-{len(self.outages)}")
        self.clients.wait_steps(STEPS)

    def restart(self, index, program, action, stop, holder=None):
        """Return the hints for the node that are still pending at `holder`, if that is given."""
        chaos, node = self.chaos, self.chaos.nodes[index]
        name, others = f"restart-{len(self.outages)}", [chaos.nodes[other] for other in chaos.others(index)]
        contexts = Contexts(name, [node, chaos.random.choice(others)])
        stopped_ns = hints = None

        def take_down(_):
            nonlocal stopped_ns, hints
            self.clients.disconnect(node)
            stopped_ns = time.monotonic_ns()
            stop(index)
            self.clients.wait_steps(STEPS)
            self.expiries.append(Expiries(f"ttl-{name}", others))
            if holder:
                hints = PendingHints(f"hinted-{name}", holder, chaos.random.choice(others))

        def admit(*_):
            self.admit(node, stopped_ns, is_crash=stop != chaos.terminate)

        self.replace_program(chaos, index, program, action, take_down, admit)
        contexts.use()
        for expiries in self.expiries[-2:]:
            expiries.verify(node)
        if index == 0 and chaos.copies:
            for tool in chaos.copies.tools():
                chaos.kill_tool(tool, chaos.random.choice((signal.SIGTERM, signal.SIGKILL)))
            wait_until(lambda: not any(tool.is_killed for tool in chaos.copies.tools()), "the tools are restarted", 300)
            chaos.wait_increments(1)
        return hints

    def roll(self, indexes, program, action):
        """If the cluster has a fallback, the second node changes its program while it has hints for the first."""
        holder = self.chaos.nodes[indexes[1]] if len(indexes) > 1 and self.chaos.count > 3 else None
        hints = None
        for index, stop in zip(indexes, itertools.cycle(self.stops)):
            left = self.restart(index, program, action, stop, holder)
            if hints:
                hints.verify()
            holder, hints = None, left

    def join(self, node, program):
        node.binary = program
        with self.chaos.phase(f"{node.name} joins", self.chaos.everyone):
            self.chaos.join(node.index)
            self.chaos.cluster.wait_whole(300)
            wait_ready(self.chaos.cluster)
            self.admit(node, 0)

    def finalize(self, program, level):
        """Adopt the highest feature level, and return it. The cluster must still have `level`."""
        first = self.chaos.nodes[0]
        supported = figure(first, "feature_level_supported")
        with self.chaos.phase("the upgrade is finalized", self.chaos.everyone):
            check_equal(figure(first, "feature_level"), level, "the feature level before it is finalized")
            self.contexts.append(Contexts("last", self.chaos.cluster.members()[-2:]))
            expect(program, first, ("finalize-upgrade",), 0, f"has feature level {supported}")
            self.clients.wait_steps(5 * STEPS)
            for contexts in self.contexts:
                contexts.use()
            for expiries in self.expiries:
                expiries.verify(first)
        return supported


def release_script(old, new, replace_program, outages):
    def upgrade_return_and_finalize(chaos):
        """Upgrade each node, add a fourth, downgrade each, upgrade each again, and finalize."""
        chaos.calm("all nodes run the older program")
        # After a crash, each version must also recover from the other's write-ahead log.
        operator = Operator(chaos, replace_program, outages, (chaos.terminate, chaos.kill))
        first, order = chaos.nodes[0], chaos.pick(3)
        level = figure(first, "feature_level")
        operator.clients.wait_steps(STEPS)
        chaos.wait_increments(1)
        expect(new, first, ("rebalance", "--reshape", "--plan"), 0)
        operator.roll(order, new, "upgraded")
        operator.join(chaos.nodes[3], new)
        operator.roll(chaos.pick(4), old, "downgraded")
        operator.roll(chaos.pick(4), new, "upgraded again")
        supported = operator.finalize(new, level)

        def kill_and_try_to_go_back(index):
            chaos.kill(index)
            if supported > level:
                check_refused(chaos.nodes[index], old, f"requires feature level {supported}", "unchanged")

        operator.restart(chaos.pick()[0], new, "restarted", kill_and_try_to_go_back)
        chaos.wait_increments(1)
        for client in operator.clients.clients:
            count(f"upgrade_steps_{client.number}", client.steps)

    return Script("release", upgrade_return_and_finalize, 3, ("kill", "members", "copies"), None, 1)


def test_release(old, new, checker, replace_program, run_under_load):
    outages = []
    script = release_script(old, new, replace_program, outages)
    options = {**OPTIONS, "request-timeout-ms": 1000 * SLOWDOWN}
    with own_cluster(old, 3, script.needs, options, checker, script.spares) as cluster:
        cluster.binary = new  # It reads the backup, and runs the cluster into which that is restored.
        run = run_under_load(script, cluster, new, SLOWDOWN)
        check_errors(run, outages)
        check_no_resets(run.chaos.copies, cluster)
        check_logs(cluster)


def stored_batches():
    """Yield the keys that only move, with their values, for one hash tag at a time."""
    for first in range(0, STORED_KEYS, BATCH_KEYS):
        rng = random.Random(first)
        yield {f"{{{first}}}{number}": rng.randbytes(STORED_SIZE) for number in range(BATCH_KEYS)}


def store_keys(node):
    with contextlib.closing(node.link(60)) as link:
        link.call("SELECT", STORED)
        for batch in stored_batches():
            check_equal(set(link.pipeline([("SET", *pair) for pair in batch.items()])), {"OK"}, "the replies to SET")


def check_stored_keys(node):
    """Read from all replicas. None may need a repair, which would hide a key that a move has lost."""

    def find_changed(batch):
        with contextlib.closing(node.link(60)) as link:
            link.call("SELECT", STORED)
            values = link.pipeline([("RF.WITH", "R", 3, "GET", key) for key in batch])
        return [key for key, value in zip(batch, values) if value != batch[key]]

    repairs = figure(node, "read_repair_started")
    check_equal(call_all(node, [("SELECT", STORED), ("DBSIZE",)])[1], STORED_KEYS, "the number of stored keys")
    with ThreadPoolExecutor(15) as pool:  # A connection runs these reads one after another.
        check_equal(sum(pool.map(find_changed, stored_batches()), []), [], "the changed keys")
    check_equal(figure(node, "read_repair_started"), repairs, "the read repairs")


def check_write_paths(node, older):
    """A SET through `node` must work as a quorum write and as a commit, with each of the nodes `older` as its coordinator."""
    unseen = {f"{message} to {other.name}" for other in older for message in ("FORWARD", "TXN_FORWARD")}
    numbers = itertools.count()

    def write():
        key = f"path:{next(numbers)}"
        for options in (), ("TIMEOUT", 2000):  # With a timeout of its own, a SET is never a commit.
            reply, trace = link.call("RF.WITH", "TRACE", *options, "SET", key, len(options))
            check_equal([reply, link.call("GET", key)], ["OK", b"%d" % len(options)], f"SET and GET of {key}")
            unseen.difference_update(re.findall(r"\w+ to \w+", str(trace)))
        return not unseen

    with contextlib.closing(node.link(60)) as link:
        wait_until(write, lambda: f"a SET through {node.name} sends {sorted(unseen)}", 120)


def defaults_script(name, old, new, replace_program, outages, earlier_contexts):
    returning_count = 2 if name == "aged" else 4

    def follow_the_manual(chaos):
        """Upgrade each node, with a join after the first. Downgrade nodes, upgrade them again, finalize, and add a fifth."""
        chaos.calm("all nodes run the older program")
        operator = Operator(chaos, replace_program, outages, (chaos.terminate,))
        operator.contexts += earlier_contexts
        founders, (fourth, fifth) = [chaos.nodes[index] for index in chaos.pick(3)], chaos.nodes[3:]
        level = figure(founders[0], "feature_level")
        operator.roll([founders[0].index], new, "upgraded")
        operator.join(fourth, new)
        for node in founders:
            check(figure(node, "cleanup_keys_deleted") > 0, f"{node.name} has given up partitions")
        check_write_paths(fourth, founders[1:])
        operator.roll([node.index for node in founders[1:]], new, "upgraded")
        returning = chaos.pick(returning_count)
        operator.roll(returning, old, "downgraded")
        operator.roll(chaos.random.sample(returning, returning_count), new, "upgraded again")
        operator.finalize(new, level)
        operator.join(fifth, new)
        check(figure(fifth, "fills_completed") > 0, f"{fifth.name} has got partitions as sorted files")

    return Script(name, follow_the_manual, 3, ("kill", "members", "proxy"), None, 2)


def bring_up_to(cluster, program):
    """Upgrade an idle cluster one node at a time, and finalize."""
    for node in cluster.members():
        node.terminate()
        start(node, program)
        cluster.wait_whole(60)
        wait_ready(cluster)
    expect(program, cluster.nodes[0], ("finalize-upgrade",), 0, "finalized")


def test_defaults(old, new, checker, replace_program, run_under_load, founder=None):
    """With the program `founder`, that creates the cluster, writes the stored keys and issues contexts."""
    outages, contexts = [], []
    script = defaults_script("aged" if founder else "defaults", old, new, replace_program, outages, contexts)
    with own_cluster(founder or old, 3, script.needs, OPTIONS, checker, script.spares) as cluster:
        store_keys(cluster.nodes[0])
        if founder:
            contexts.append(Contexts("founder", cluster.members()))
            bring_up_to(cluster, old)
        for link in cluster.proxy.links:
            cluster.proxy.set_usual(link, {"delay_ms": LINK_DELAY_MS})
        check_errors(run_under_load(script, cluster, new, pace_s=PACE_S), outages)
        check_stored_keys(cluster.nodes[-1])
        check_logs(cluster)
