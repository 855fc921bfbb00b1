"""What the nodes and their clients hold while a node changes its program: siblings, contexts, session tokens and hints.

No request is repeated, so any error fails the test.
"""

import contextlib
import itertools

from chaos.support.checks import check, check_equal
from chaos.support.resp import Error, fields
from chaos.support.waiting import wait_until
from tests.upgrade.stored_data import YEAR_2200_MS, figure

LINEARIZABLE, QUORUM = 11, 12  # Databases.
OPTIONS = {f"db.{QUORUM}.consistency": "quorum"}
SLOPPY = ("RF.WITH", "W", 3, "CONSISTENCY", "quorum", "SLOPPY", "yes")
HINTED_KEYS, HINTED_SIZE = 80, 50000  # At the lowest rate, their delivery takes a minute.


def run_on(node, database, *commands):
    """Send the commands one after another, and return the last reply."""
    with contextlib.closing(node.link(60)) as link:
        for command in (("SELECT", database), *commands):
            reply = link.call(*command)
            check(not isinstance(reply, Error), f"{command[:3]} through {node.name}: {reply}")
        return reply


def read(node, database, key):
    """Return the context of a key and its sorted siblings, from all replicas."""
    reply = fields(run_on(node, database, ("RF.WITH", "R", 3, "RF.GET", key)))
    return reply["context"], sorted(fields(sibling)["value"].decode() for sibling in reply["siblings"])


class Contexts:
    """Contexts and session tokens that each of `nodes` has issued. A context must later replace exactly what it has seen."""

    def __init__(self, name, nodes):
        self.held, self.sessions = [], []
        for database, (issuer, other) in itertools.product((LINEARIZABLE, QUORUM), itertools.permutations(nodes, 2)):
            key = f"{name}:{issuer.name}:{other.name}"
            for kind in "plain", "siblings":
                run_on(other, database, ("SET", f"{key}:{kind}", "plain"))
            self.hold(issuer, other, database, f"{key}:plain", ["plain"])
            context, _ = read(issuer, database, f"{key}:siblings")
            for node, value in (other, "a"), (issuer, "b"):
                run_on(node, database, ("RF.SET", f"{key}:siblings", value, "CONTEXT", context))
            self.hold(issuer, other, database, f"{key}:siblings", ["a", "b"])
            run_on(other, database, ("RF.SET", f"{key}:siblings", "unseen"))
            token = run_on(issuer, database, ("RF.SESSION",), ("SET", key, "own"), ("RF.SESSION",))
            self.sessions.append((other, database, key, token))

    def hold(self, issuer, writer, database, key, values):
        context, siblings = read(issuer, database, key)
        check_equal(siblings, values, f"the siblings of {key} in database {database}")
        self.held.append((issuer, writer, database, key, context))

    def use(self):
        for issuer, writer, database, key, context in self.held:
            run_on(writer, database, ("RF.SET", key, "merged", "CONTEXT", context))
            check_equal(
                read(issuer, database, key)[1],
                ["merged", "unseen"] if key.endswith("siblings") else ["merged"],
                f"the siblings of {key} in database {database}, after a write with the held context",
            )
        for node, database, key, token in self.sessions:
            check_equal(run_on(node, database, ("RF.SESSION", token), ("GET", key)), b"own", f"{key} in its session")


class Expiries:
    """Changes TTLs and lets siblings expire through each of `nodes`. From feature level 4, each has a format of its own."""

    def __init__(self, name, nodes):
        self.keys = [(database, f"{name}:{node.name}", node) for database in (LINEARIZABLE, QUORUM) for node in nodes]
        for database, key, node in self.keys:
            run_on(
                node,
                database,
                ("RF.SET", f"{key}:pair", "lasting"),
                ("RF.SET", f"{key}:pair", "brief", "PX", 1),
                ("RF.SET", f"{key}:causal", "causal"),
                ("SET", f"{key}:plain", "plain"),
                *(("PEXPIREAT", f"{key}:{kind}", YEAR_2200_MS) for kind in ("causal", "plain")),
            )

    def verify(self, node):
        for database, key, _ in self.keys:
            check_equal(read(node, database, f"{key}:pair")[1], ["lasting"], f"the siblings of {key} at {node.name}")
            for kind in "causal", "plain":
                check_equal(read(node, database, f"{key}:{kind}")[1], [kind], f"{key}:{kind} at {node.name}")
                check_equal(run_on(node, database, ("PEXPIRETIME", f"{key}:{kind}")), YEAR_2200_MS, "its TTL")


class PendingHints:
    """Hints for a member that is down. `holder` delivers them so slowly that they are pending until its next start."""

    def __init__(self, name, holder, writer):
        self.holder = holder
        run_on(holder, 0, ("CONFIG", "SET", "hint-bytes-per-second", "64kb"))
        stored, tags = figure(holder, "hints_stored"), itertools.count()

        def find_fallback_tag():
            tag = f"{{{next(tags)}}}"
            run_on(writer, LINEARIZABLE, (*SLOPPY, "SET", f"{tag}{name}", "probe"))
            return figure(holder, "hints_stored") > stored and tag

        tag = wait_until(find_fallback_tag, f"{holder.name} is a fallback")
        self.values = {f"{tag}{name}:{number}": b"%05d" % number * (HINTED_SIZE // 5) for number in range(HINTED_KEYS)}
        run_on(writer, LINEARIZABLE, *((*SLOPPY, "SET", *pair) for pair in self.values.items()))

    def verify(self):
        """The holder has been restarted."""
        holder = self.holder
        recovered = figure(holder, "hints_recovered")
        check(recovered > 0, f"{holder.name} has found its hints")
        wait_until(lambda: figure(holder, "hints_pending") == 0, f"{holder.name} has no hints left")
        check_equal(figure(holder, "hints_corrupt"), 0, f"the hints that {holder.name} has dropped")
        check(figure(holder, "hints_delivered") >= recovered, f"{holder.name} has delivered its {recovered} hints")
        for key, value in self.values.items():
            check(run_on(holder, LINEARIZABLE, ("GET", key)) == value, f"{key} has its value")
