"""The stage for txn_scenarios.py: a world without random faults or background work, in which a script holds messages back.

Nodes are letters. Every message and every sync takes one unit of time.
"""

from collections import Counter
from types import SimpleNamespace

from txn_history import Command, Violation
from txn_model import LIFE
from txn_store import NEVER, PARTITIONS
from txn_world import Node, World, replica_set

NAMES = "ABCDEFG"
EXPIRY = 3000


def numbers(names):
    return [NAMES.index(name) for name in names]


class ScriptedNode(Node):
    is_stalled, script = False, None  # script: the options of the last command that this node has started.

    def sync(self):
        self.later(1, self.sync) if self.is_stalled and self.world.is_faulty else super().sync()

    def is_scripted(self):
        return self.script and self.world.is_faulty

    def pause(self, backoff=False):
        return self.sleep(2) if self.world.is_faulty else super().pause(backoff)

    def nearest(self, names):
        return super().nearest(names) if not self.world.is_faulty else self.name if self.name in names else min(names)

    def choose_peer(self):
        return self.script.peers.pop(0) if self.script and self.script.peers else super().choose_peer()

    def choose_replica(self, p):
        return self.script.peers.pop(0) if self.script and self.script.peers else super().choose_replica(p)

    def suspects(self, name):
        return super().suspects(name) or (self.is_scripted() and name in self.script.skips)

    def expiry_of(self, value):
        return EXPIRY if value and "~" in value else NEVER

    def read(self, keys, kind, size):
        return super().read(keys, kind, "R" if self.is_scripted() and self.script.by_quorum else size)

    def attempt(self, job, reads):
        """A command gets only as many attempts at each node as the script allows."""
        reads = reads._replace(by_quorum=True) if self.is_scripted() and self.script.by_quorum else reads
        reply = yield from super().attempt(job, reads)
        self.world.tries[job.command, self.name] += 1
        if not reply and self.world.is_faulty and self.world.tries[job.command, self.name] >= job.command.tries:
            yield from self.sleep(LIFE)
        return reply


class Scene(World):
    skew = 0

    def __init__(self, first="ABC", second=None, R=2, W=2, syncs_rarely=False):
        super().__init__(0)
        vars(self.style).update(
            faults=[],
            changes=[],
            retires=False,
            suspicion=0,
            haste=0,
            gives_up=0,
            timeouts=[20],
            nesting=1,
            keys="xz",
            syncs_rarely=syncs_rarely,
        )
        self.nodes, self.rules, self.tries = [ScriptedNode(self, name) for name in range(len(NAMES))], [], Counter()
        self.sets = [[(replica_set(numbers(names), R, W),)] for names in (first, second or first)]
        self.watch_time = 20

    def __getitem__(self, names):
        return [self.nodes[name] for name in numbers(names)]

    def delay(self, slow, usual):
        return 1

    def watch_duration(self):
        return self.watch_time

    def wait(self, duration=12):
        end = self.now + duration
        self.at(end, int)
        while self.now < end:
            self.step()

    # -- Messages.

    def carry(self, source, target, kind, subject, function, arguments):
        for rule in self.rules:
            if kind in (rule.kinds or [kind]) and NAMES[source] in rule.source and NAMES[target] in rule.to:
                return rule.held.append((function, arguments))
        return self.at(self.now + 1, function, *arguments)

    def hold(self, *kinds, source=NAMES, to=NAMES):
        self.rules.append(SimpleNamespace(kinds=kinds, source=source, to=to, held=[]))
        return self.rules[-1]

    def lose(self, rule):
        """End a rule, and lose what it has held back."""
        self.rules = [other for other in self.rules if other is not rule]

    def release(self, rule):
        self.lose(rule)
        for function, arguments in rule.held:
            self.at(self.now + 1, function, *arguments)
        self.wait()

    def cut(self, names):
        others = "".join(name for name in NAMES if name not in names)
        self.hold(source=names, to=others), self.hold(source=others, to=names)

    # -- Commands.

    def do(self, name, text, peers="", skips="", timeout=20, wait=12, tries=1, is_large=False, by_quorum=False):
        """Start a command such as "copy x z" or "set x ~". `peers` receive it in turn, and the voters `skips` are not asked."""
        kind, *keys = text.replace("~", "").split()
        c = Command(
            kind, keys[0], keys[-1] if keys[1:] else "w", f"v{len(self.history)}" + "~" * ("~" in text), is_large
        )
        node, c.tries, self.style.timeouts = self[name][0], tries, [timeout]
        node.script = SimpleNamespace(peers=numbers(peers), skips=numbers(skips), by_quorum=by_quorum)
        self.start(node, c, bool(peers))
        self.wait(wait)
        return c

    def expect_reply(self, c):
        if not c.reply:
            raise Violation("a command is held up for no reason")

    # -- Faults.

    def stall(self, names, is_stalled=True):
        for node in self[names]:
            node.is_stalled = is_stalled

    def restart(self, names):
        for node in self[names]:
            node.crash(1)
        self.stall(names, False)
        self.wait(2)

    def flush_disks(self):
        for node in self.nodes:
            node.sync()

    def kill(self, names, are_removed=False):
        """The nodes stay down until all locks have ended, or for good if they are removed."""
        (self.removed if are_removed else self.down).update(numbers(names))
        for node in self[names]:
            node.stop(1)

    def wipe(self, names):
        for node in self[names]:
            node.wipe()
        self.wait(2)

    def advance_hlc(self, names, duration):
        for node in self[names]:
            node.hlc = node.tick() + duration

    def expire(self, names):
        for node in self[names]:
            node.time = max(node.time, EXPIRY)

    # -- Background work.

    def recover(self, name, timeout=None):
        node, self.style.timeouts = self[name][0], [timeout] if timeout else self.style.timeouts
        for e in [e for e in node.disk.entries.values() if e.is_locked][-1:]:
            node.spawn(node.look_after(e.header))
        self.wait()

    def gossip(self, sources, targets, p=0):
        for node in self[sources]:
            node.spawn(node.report(numbers(targets), p))
        self.wait(4)

    def collect(self, replicas, collectors=None, p=0):
        self.gossip(replicas, replicas, p), self.gossip(replicas, replicas, p)
        for node in self[collectors or replicas]:
            node.collect(p)

    def drop_receipts(self):
        for node in self.nodes:
            node.drop_receipts()

    def transfer(self, name, kind, p, timeout=4):
        """Try a join or a rebuild twice, because the first try may only learn the store epochs."""
        node, self.style.timeouts = self[name][0], [timeout]
        for _ in range(2):
            if p in node.disk.rebuilding if kind == "rebuild" else node.name in self.joining[p]:
                node.task(p, getattr(node, kind)(p))
                self.wait(6)

    def rebuild(self, name, timeout=4):
        for p in PARTITIONS:
            if numbers(name)[0] in self[name][0].replicas(p):
                self.transfer(name, "rebuild", p, timeout)

    def tell(self, names, p=0):
        for node in self[names]:
            node.enter(p, len(self.sets[p]) - 1)

    def begin(self, new, told="", p=0, R=None, W=None):
        old = self.sets[p][-1][0]
        self.begin_move(p, replica_set(numbers(new), R or old.R, W or old.W))
        self.tell(told, p)

    def replace(self, new, told="", p=0, timeout=4):
        """Move a partition. Only the sources and the new replicas learn the joint epoch, and only `told` the final one."""
        self.begin(new, p=p)
        for name in [NAMES[number] for number in sorted(self.joining[p])]:
            self.tell(name, p), self.transfer(name, "join", p, timeout)
        self.tell(told, p)

    def end(self):
        self.wait(30)
        for rule in list(self.rules):
            self.release(rule)
        self.stop_faults()
        self.background()
        self.expire(NAMES if any("~" in c.new for c in self.history) else "")
        self.check_progress()
        self.check_end()
