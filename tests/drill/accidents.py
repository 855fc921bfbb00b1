"""The accidents of the drill, and the course of one round."""

import functools
import os
import re
import shutil
import signal
import time

from chaos.support.checks import Failed, check
from chaos.support.node import note_of
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.drill.dataset import DATABASES, QUORUM, keys_of
from tests.drill.reading import advice_in
from tests.drill.recovery import MARKER, Operator
from tests.drill.scene import COMMAND_S

FLUSHES = ("flushall", "flushdb")
DISKS = ("lose-one-disk", "lose-several-disks", "lose-all-disks")
AFTER_FLUSH = ("flush-in-script", "flush-discarded", "members-leave", "lose-disks-in-turn")
MEANWHILE = ("writes-go-on", "backups-go-on", "users-revoked")
DAMAGES = tuple(f"{how}-{file}" for file in ("data", "manifest", "latest") for how in ("flip", "truncate", "remove"))
INTERRUPTIONS = ("kill-restore", "kill-restore-and-back-up")
FULL_TARGETS = ("target-evicts", "target-refuses", "target-disk-full")
# These vary a round, and are no accidents by themselves.
CIRCUMSTANCES = ("encrypted", "short-retention", "backups-after-damage", "full-half-way", "hurry")
NAMES = FLUSHES + DISKS + AFTER_FLUSH + MEANWHILE + DAMAGES + INTERRUPTIONS + FULL_TARGETS + CIRCUMSTANCES
FILES = {"data": r"\.data", "manifest": r"\.snapshot", "latest": "^LATEST$"}


def draw(dice):
    """Return the names for a random round."""

    def maybe(chance, names):
        return [dice.choice(names)] if dice.random() < chance else []

    names = [dice.choice(FLUSHES * 3 + DISKS + DISKS[1:])]
    if names[0] in FLUSHES:
        names += maybe(0.75, AFTER_FLUSH + DISKS[:1])
    if set(names) & {*AFTER_FLUSH, *DISKS[1:]}:
        names += (
            maybe(0.6, DAMAGES + DAMAGES[:3])
            + maybe(0.2, DAMAGES)
            + maybe(0.3, INTERRUPTIONS)
            + maybe(0.3, FULL_TARGETS)
        )
    return names + [name for name in MEANWHILE + CIRCUMSTANCES if dice.random() < 0.45]


class Round:
    """Plays those of the accidents in `names` that the course of events allows."""

    def __init__(self, scene, names):
        self.scene, self.names = scene, set(names)
        self.dice, self.application = scene.dice, scene.application
        self.operator = Operator(scene, is_hurried="hurry" in names)
        self.shortened = set()  # The data files whose damage shows in a listing.

    def among(self, names):
        return [name for name in names if name in self.names]

    def run(self):
        self.make_history()
        if "backups-after-damage" in self.names and self.among(DAMAGES):
            self.damage()
            self.back_up_on_damage()
        operator = self.operator
        operator.good = self.scene.snapshots[-1]
        for _ in range(self.dice.randrange(20)):
            self.application.write()
        if "--retain" in self.scene.backup_options:  # The operator reacts within the retention period.
            self.scene.backup_options = ["--retain", "1h"]
        needs_backup = self.flush() if self.among(FLUSHES) else self.lose_disks()
        if needs_backup:
            if "backups-after-damage" not in self.names:
                self.damage()
            self.restore()
        self.scene.check_nodes()

    # --- before the accident

    def make_history(self):
        scene = self.scene
        sizes = (
            (6,) if "members-leave" in self.names else (3, 3, 5) if self.among(DISKS + AFTER_FLUSH[3:]) else (1, 3, 3)
        )
        scene.start_cluster(self.dice.choice(sizes))
        if "encrypted" in self.names:
            scene.play("encrypted")
            scene.encrypt()
        if "short-retention" in self.names:
            scene.play("short-retention")
            scene.backup_options = ["--retain", "1ms"]
        self.application.fill(self.dice.randrange(150, 300))
        for _ in range(self.dice.randint(2, 4)):
            self.application.administer()
            self.back_up(*["--full"] * (self.dice.random() < 0.3))
        self.operator.compare("before any accident, the cluster differs from the model", [self.application.state])

    def back_up(self, *options, writes=15):
        """Run the backup job. If it fails, follow its advice or wait for its next turn."""
        for _ in range(3):
            result = self.scene.back_up(*options, writes=writes)
            if result.status in (0, 3):
                return result
            options = next((words for words in advice_in(result.text) if words[0].startswith("--")), options)
        raise Failed(f"the advice of `backup` leads nowhere: {result.text}")

    def damage(self):
        scene = self.scene
        for name in self.among(DAMAGES):
            how, kind = name.split("-")
            files = scene.snapshots[-1].files | {"LATEST"} if self.dice.random() < 0.8 else scene.files()
            # The names have the time first, so their order is the same in each run.
            files = sorted(file for file in files & scene.files() - scene.damaged if re.search(FILES[kind], file))
            if not files:
                continue
            file = self.dice.choice(files)
            path = os.path.join(scene.location, file)
            at = int(self.dice.random() * os.path.getsize(path))
            scene.play(name, f"{file}, byte {at}")
            scene.damaged.add(file)
            if kind == "data" and how != "flip":
                self.shortened.add(file)
            os.chmod(path, 0o600)
            if how == "remove":
                os.unlink(path)
            elif how == "truncate":
                os.truncate(path, self.dice.choice((0, at)))
            else:
                with open(path, "r+b") as opened:
                    (byte,) = os.pread(opened.fileno(), 1, at)
                    os.pwrite(opened.fileno(), bytes([byte ^ 1 << self.dice.randrange(8)]), at)

    def back_up_on_damage(self):
        scene = self.scene
        scene.play("backups-after-damage")
        had_intact = bool(scene.intact_snapshots())
        for _ in range(self.dice.randint(1, 3)):
            result = self.back_up()
            scene.expect(
                result.status != 0 or not scene.snapshots[-1].files & self.shortened,
                "`backup` exits with 0, and has built on a data file that is short or missing",
            )
            scene.expect(
                scene.intact_snapshots() or not had_intact or not all(".data" in file for file in scene.damaged),
                "`backup` has deleted the last intact snapshot",
            )

    # --- the loss

    def life_goes_on(self):
        """Play what happens until the operator notices the accident."""
        if "writes-go-on" in self.names:
            self.scene.play("writes-go-on")
            for _ in range(15):
                self.application.write()
        if "backups-go-on" in self.names:
            self.scene.play("backups-go-on")
            for _ in range(self.dice.randint(1, 2)):
                self.back_up(writes=3 * ("writes-go-on" in self.names))

    def revoke_users(self):
        changed, *deleted = sorted(name for name in self.application.state if name[1].startswith(b"user"))[:2]
        self.scene.play("users-revoked")
        self.application.set_password(changed[1])
        for name in deleted:
            self.application.send(0, "ACL", "DELUSER", name[1])
            del self.application.state[name]
        self.operator.revoked = deleted

    def flush(self):
        """Flush, and let the operator try to undo it. Return whether the backup is needed."""
        scene, application = self.scene, self.application
        name = self.among(FLUSHES)[0]
        database = (
            self.dice.choice(DATABASES[:-1] if "flush-in-script" in self.names else DATABASES)
            if name == "flushdb"
            else None
        )
        flushed = {key: entry for key, entry in keys_of(application.state).items() if database in (None, key[0])}
        scene.play(name, f"of {len(flushed)} keys")
        if "flush-in-script" in self.names:
            scene.play("flush-in-script")
            if database is None:  # A script cannot flush the keys of a `quorum` database.
                application.send(QUORUM, "FLUSHDB")
            application.send(database or 0, "EVAL", f"redis.call('GET', 'any') return redis.call('{name}')", 0)
        else:
            application.send(database or 0, name)
        application.forget(database)
        self.operator.database = database
        if "users-revoked" in self.names:
            self.revoke_users()
        self.life_goes_on()
        self.lose_kept_flush()
        return not self.operator.undo_flush(flushed, must_succeed=not self.among(AFTER_FLUSH + DISKS))

    def lose_kept_flush(self):
        scene = self.scene
        if "flush-discarded" in self.names:
            scene.play("flush-discarded")
            scene.ringfort(["undo-flush", "--discard"])
        if "members-leave" in self.names:
            leaving = self.dice.sample(scene.members()[1:], self.dice.choice((1, 2, 3, 3)))
            scene.play("members-leave")
            result = scene.ringfort(["leave", ",".join(node.name for node in leaving)])
            check(result.status == 0, f"`leave` fails: {result.text}")
            for node in leaving:
                node.wait_end()
        for name in self.among(("lose-one-disk", "lose-disks-in-turn")):
            scene.play(name)
            for node in self.dice.sample(scene.members(), 1 if name == "lose-one-disk" else len(scene.members())):
                self.wipe([node])
                check(self.operator.wait_for_rebuild(), f"{node.name} cannot rebuild, although only its disk was lost")

    def wipe(self, nodes):
        """Kill nodes, and start them with empty disks."""
        for node in nodes:
            node.kill()
        for node in nodes:
            shutil.rmtree(os.path.join(node.directory, "store"))
            for path in (os.path.join(node.directory, "commit-marker"), note_of(node.directory)):
                if os.path.exists(path):
                    os.unlink(path)
            node.start()

    def lose_disks(self):
        """Return whether the backup is needed."""
        scene = self.scene
        name, members = self.among(DISKS)[0], scene.members()
        count = {
            "lose-one-disk": 1,
            "lose-several-disks": self.dice.randrange(2, len(members)),
            "lose-all-disks": len(members),
        }[name]
        scene.play(name, f"{count} of {len(members)}")
        self.wipe(self.dice.sample(members, count))
        if not self.operator.wait_for_rebuild():
            check(count > 1, "a node cannot rebuild, although only its disk was lost")
            scene.start_cluster(self.dice.choice((1, 3)))
        elif count < len(members):
            self.operator.compare(
                "`status` exits with 0 on all nodes after a rebuild, and the data differs", [self.application.state]
            )
            scene.outcomes.append("rebuild")
            return False
        self.application.state = {}
        self.life_goes_on()
        return True

    # --- during the restore

    def restore(self):
        scene, troubles = self.scene, []
        # A limit would evict the application's keys too, and only a restore into an empty cluster has a marker.
        if self.among(INTERRUPTIONS + FULL_TARGETS) and keys_of(self.application.state):
            scene.start_cluster(self.dice.choice((1, 3)))
            self.operator.database = None
        for name in self.among(FULL_TARGETS):
            if "full-half-way" in self.names:
                troubles.append(functools.partial(self.fill_half_way, name))
            else:
                self.fill_target(name)
        troubles += [functools.partial(self.kill, name) for name in self.among(INTERRUPTIONS)]
        self.operator.restore(troubles)

    def fill_target(self, name):
        """Leave the target room for a small part of the data, and tell the operator how to make more."""
        self.scene.play(name)
        if name == "target-disk-full":  # A node acts on the space above its reserve, so no small disk is needed.
            self.set_reserve(2 * shutil.disk_usage(self.scene.root).free)
            self.operator.remedy = ("disk", lambda: self.set_reserve("1mb"))
            return
        connection = self.application.connection
        served(
            connection,
            "CONFIG",
            "SET",
            "maxmemory",
            self.dice.randrange(20_000, 150_000),
            "maxmemory-policy",
            "allkeys-lru" if name == "target-evicts" else "noeviction",
        )
        self.operator.remedy = ("maxmemory", lambda: served(connection, "CONFIG", "SET", "maxmemory", 0))

    def set_reserve(self, size):
        for node in self.scene.members():
            with node.connect(COMMAND_S) as connection:
                served(connection, "CONFIG", "SET", "disk-reserve", size)
                wait_until(
                    lambda: (connection.info()["disk_space_level"] == "ok") == (size == "1mb"),
                    f"{node.name} notices its free space",
                )

    def stop_half_way(self, process):
        """Let a restore run in short steps, and leave it stopped once it has written some keys. Return False if it has ended."""
        connection, end = self.application.connection, time.monotonic() + COMMAND_S
        served(connection, "SELECT", 0)
        while process.poll() is None and time.monotonic() < end:
            process.send_signal(signal.SIGSTOP)
            if served(connection, "EXISTS", MARKER) and served(connection, "DBSIZE") > 1:
                return process.poll() is None
            process.send_signal(signal.SIGCONT)
            time.sleep(0.001)
        return False

    def fill_half_way(self, name, process):
        """Return whether the accident has taken place."""
        if not self.stop_half_way(process):
            return False
        self.scene.play("full-half-way")
        self.fill_target(name)
        process.send_signal(signal.SIGCONT)
        return True

    def kill(self, name, process):
        """Return whether the accident has taken place."""
        if not self.stop_half_way(process):
            return False
        process.kill()
        process.wait()
        self.scene.play(name)
        if name == "kill-restore-and-back-up":
            self.operator.interlude = self.back_up_half_restored
        return True

    def back_up_half_restored(self, state):
        self.application.state = state
        result = self.back_up(writes=0)
        self.scene.expect(
            result.status != 0 or (0, MARKER) not in state, "`backup` exits with 0 for a cluster that is half restored"
        )
