"""The operator of the drill, who does what the manual and the program say, and the checks of each result.

The operator knows when the accident happened and which database it has hit, and nothing about the files of the backup. After each
subcommand that moves data, the whole cluster is read and compared with what that subcommand was asked for.
"""

import re

from chaos.support.checks import Failed, check
from chaos.support.resp import served
from chaos.support.waiting import wait_until
from tests.drill.dataset import ALL_DATABASES, SLOTS, USERS, described, differences, keys_of, slot_of
from tests.drill.reading import Losses, Manual, advice_in, option, slots_in, with_options
from tests.drill.scene import COMMAND_S, TIME

MARKER = b"ringfort:restore-in-progress"
ATTEMPTS_MAX = 10
REFUSAL = r"nothing was (written|restored|changed)"
AGAIN = r"same command again"


class Operator:
    def __init__(self, scene, is_hurried):
        self.scene, self.manual = scene, Manual()
        self.is_hurried = (
            is_hurried  # Such an operator copies the manual's example, and relies on the program's advice.
        )
        self.good = None  # The last snapshot before the accident.
        self.database = None  # The only database that has lost keys, or None.
        self.revoked = []  # The users that were deleted after the accident.
        self.announced = set()  # The users that some restore has named as created.
        self.noted = set()  # The snapshots that were advised together with a note on the lost keys.
        self.remedy = None  # A word for the resource that the target lacks, and a function that provides it.
        self.interlude = None  # A function to call with the state after a restore was killed.
        self.state = None  # The result of the latest read.

    # --- checks

    def compare(self, message, states, losses=None):
        """Read the cluster, which must equal one of `states` except for the absence of what `losses` names."""
        self.state, read_ms = self.scene.read()
        least = min(
            (
                {
                    name: how
                    for name, how in differences(self.state, state, read_ms).items()
                    # Excuse: Data may be missing after a subcommand that names it and exits with status 3. A user that
                    # it names as not created may be missing with any status.
                    if not (how == "missing" and losses and losses.cover(name))
                }
                for state in states
            ),
            key=len,
        )
        self.scene.compared_count += len(states[0])
        self.scene.expect(not least, f"{message}: {described(least)}")

    def judge(self, result, states):
        """Check a subcommand that claims to have produced one of `states`, or to have named what is missing."""
        name = result.words[0]
        self.compare(
            f"`{name}` exits with 0, and the data differs"
            if result.status == 0
            else f"`{name}` exits with 3, and does not name all that differs",
            states,
            Losses.of(result),
        )

    def run(self, words, meanwhile=None):
        result = self.scene.ringfort(words, meanwhile)
        self.scene.expect(
            result.status != 2,
            f"the program rejects a command that the operator was given: {result.text.strip()[:120]}",
        )
        if words[0] in ("restore", "undo-flush") and "--plan" not in words:
            self.scene.outcomes.append(f"{words[0]} {'killed' if result.status is None else f'status {result.status}'}")
        return result

    # --- lost disks

    def wait_for_rebuild(self):
        """Return True when all nodes are ready, or False if one says that it cannot rebuild."""
        (command,) = self.manual.commands("Disks were lost")

        def verdict():
            for node in self.scene.members():
                node.check_alive()
            results = [self.scene.ringfort([*command, "-p", str(node.port)]) for node in self.scene.members()]
            if any("too many nodes have lost data" in result.text for result in results):
                return "lost"
            return all(result.status == 0 and "\nsafe_to_restart:yes" in result.text for result in results) and "ready"

        if wait_until(verdict, "the nodes have rebuilt, or say that they cannot", COMMAND_S) == "lost":
            return False
        self.scene.reconnect()
        return True

    # --- a flush

    def undo_flush(self, flushed, must_succeed):
        """Return whether the operator has been told that no key needs the backup."""
        (command,) = self.manual.commands("Keys were flushed")
        before = self.scene.application.state
        result = self.run(command)
        losses = Losses.of(result)
        if result.status in (0, 3):
            self.judge(result, [{**flushed, **before}])
            hidden = {
                name: "not restored"
                for name, entry in flushed.items()
                if name in before and before[name].value != entry.value and not losses.cover(name)
            }
            self.scene.expect(
                not hidden,
                f"`undo-flush` exits with {result.status}, and does not name keys that exist again: {described(hidden)}",
            )
        else:
            self.compare("`undo-flush` has refused, and changed the cluster", [before])
        for options in advice_in(result.text):
            if "--into" in options:
                self.undo_into(command, options, flushed)
        is_undone = result.status in (0, 3) and not losses.slots
        self.scene.expect(
            is_undone or not must_succeed, f"`undo-flush` gives up on a flush that all nodes have kept: {result.text}"
        )
        self.scene.application.state = self.state
        return is_undone

    def undo_into(self, command, options, flushed):
        before = self.state
        empty = min(set(ALL_DATABASES) - {database for database, _ in {**flushed, **before}})
        options = [str(empty) if word == "N" else word for word in options]
        source, target = int(option(options, "--db")), int(option(options, "--into"))
        result = self.run(with_options(command, options))
        self.scene.expect(result.status in (0, 3), f"the advice of `undo-flush` leads nowhere: {result.text}")
        self.judge(
            result,
            [{**before, **{(target, key): entry for (database, key), entry in flushed.items() if database == source}}],
        )

    # --- a restore

    def choose_snapshot(self):
        """Return the time of the last snapshot that is listed before the accident, or None."""
        scene = self.scene
        (command,) = self.manual.commands("Choose a snapshot", LOCATION=scene.location)
        lines = re.findall(rf"^({TIME})(.*)", self.run(command).text, re.M)
        earlier = [time for time, _ in lines if time <= self.good.time]
        later = [rest for time, rest in lines if time > self.good.time]
        if not scene.damaged:
            check(
                earlier and earlier[-1] == self.good.time, "`backup --list` lacks the last snapshot before the accident"
            )
            if later and {"flushall", "flushdb"} & set(scene.played) and "flush-in-script" not in scene.played:
                scene.expect("flush" in later[0].lower(), "`backup --list` does not mark the snapshot after a flush")
        return earlier[-1] if earlier else None

    def verify(self):
        scene = self.scene
        result = self.run(["backup", "--verify", scene.location])
        # A snapshot whose manifest has gone was deleted by the retention.
        needed = {
            file
            for snapshot in scene.snapshots
            if any(".snapshot" in own and snapshot.run == own.split("-")[1] for own in scene.files())
            for file in snapshot.files
        }
        scene.expect(
            result.status != 0 or not any(".data" in file for file in scene.damaged & needed),
            "`backup --verify` exits with 0, and a data file is damaged",
        )
        # Excuse: `backup --verify` may exit with status 3 for intact files in a round that has backed up an unfinished
        # restore.
        is_half_restored = result.status == 3 and "kill-restore-and-back-up" in scene.played
        scene.expect(
            result.status == 0 or scene.damaged or is_half_restored,
            f"`backup --verify` rejects an intact backup: {result.text}",
        )

    def first_command(self):
        """Follow the manual up to the restore, and return its command."""
        scene = self.scene
        time = None if self.is_hurried else self.choose_snapshot()
        if time is None:
            scene.play("hurry")
            return with_options(
                self.manual.example(scene.location), [] if self.database is None else ["--db", str(self.database)]
            )
        is_in_use = bool(keys_of(self.state))
        *plans, command = self.manual.commands(
            "Restore into a cluster in use" if is_in_use else "Restore into an empty cluster",
            LOCATION=scene.location,
            TIME=time,
        )
        scope = ["--db", str(self.database)] if is_in_use and self.database is not None else []
        for plan in plans:
            before = self.state
            self.run(with_options(plan, scope))
            self.compare("`restore --plan` has changed the cluster", [before])
        return with_options(command, scope)

    def has_note(self, result):
        """A snapshot after the accident is acceptable only with a note that tells where the lost keys are."""
        return re.search(f"were flushed .* --at {self.good.time}", result.text)

    def snapshot_of(self, result):
        """Return the snapshot that the operator may expect from a restore."""
        at = option(result.words, "--at")
        if at is None:
            return self.scene.snapshots[-1] if self.has_note(result) else self.good
        snapshot = [each for each in self.scene.snapshots if each.time <= at][-1]
        self.scene.expect(
            snapshot.time <= self.good.time or at in self.noted,
            f"the operator was advised to restore {at}, which follows the accident",
        )
        return snapshot

    def expected(self, result, own):
        """Return the states that a restore may leave in a cluster whose own data is `own`."""
        words, snapshot = result.words, self.snapshot_of(result)
        database, slots = option(words, "--db"), slots_in(option(words, "--slots") or f"0-{SLOTS - 1}")
        is_partial = {"--keep", "--replace", "--db", "--slots"} & set(words)
        states = []
        for state in snapshot.states:
            if is_partial:
                state = {
                    name: entry
                    for name, entry in keys_of(state).items()
                    if database in (None, str(name[0])) and slot_of(name[1]) in slots
                }
            # Excuse: A restore may bring back a deleted user if it tells the operator, because the backup may not know
            # of the deletion.
            state = {
                name: entry
                for name, entry in state.items()
                if name not in self.revoked or name[1].decode() in self.announced or name[1].decode() in result.text
            }
            states.append({**own, **state} if "--replace" in words else {**state, **own})
        return states

    def restore(self, troubles):
        """Restore, and follow the advice until the data is there. Each of `troubles` is given the running restores until it returns True."""
        scene = self.scene
        self.state, _ = scene.read()
        verifies_first = scene.dice.random() < 0.5  # A verification marks the damage, on which a restore must not rely.
        if verifies_first:
            self.verify()
        self.restore_keys(troubles)
        if not verifies_first:
            self.verify()

    def restore_keys(self, troubles):
        scene = self.scene
        own, words, tried = self.state, self.first_command(), []
        for _ in range(ATTEMPTS_MAX):
            before, troubles_count = self.state, len(troubles)
            result = self.run(words, lambda process: troubles and troubles[0](process) and troubles.pop(0))
            tried.append(words)
            if self.has_note(result):
                self.noted.update(option(advice, "--at") for advice in advice_in(result.text))
            self.announced.update(re.findall(r"^The user (\S+) was created", result.text, re.M))
            if result.status is None:
                self.after_kill()
                continue
            if result.status == 0 or result.status == 3 and not re.search(AGAIN, result.text):
                self.judge(result, self.expected(result, own))
                self.restore_the_rest(result)
                own = self.state
                words = self.after_success(result)
                if words is None:
                    return
                continue
            # Excuse: A restore that says that it has written nothing is not checked for that if it was disturbed, or if
            # the target evicts keys.
            if (
                re.search(REFUSAL, result.text)
                and len(troubles) == troubles_count
                and "target-evicts" not in scene.played
            ):
                self.compare("`restore` has refused, and changed the cluster", [before])
            else:
                self.state, _ = scene.read()
            words = self.after_failure(result, tried, own)
            if words is None:
                break
        # Excuse: A round may restore nothing if no snapshot from before the accident is intact, unless the damage is
        # one bit of an unencrypted data file.
        if self.is_one_bit() or any(snapshot.time <= self.good.time for snapshot in scene.intact_snapshots()):
            raise Failed(f"the advice of `restore` leads nowhere, although the backup has the data: {result.text}")
        scene.outcomes.append("nothing to restore")

    def restore_the_rest(self, result):
        """Follow the advice on the libraries and users that a restore of all keys has left out. Revoked users stay away."""
        if {"--db", "--slots"} & set(result.words) or result.status != 0:
            return
        before, wanted = self.state, self.snapshot_of(result).states[0]
        absent = {
            name: "missing"
            for name in wanted.keys() - before.keys()
            if name[0] < 0 and not (self.revoked and name[0] == USERS)
        }
        lines = [line for line in result.text.splitlines() if any(name.decode() in line for _, name in absent)]
        for options in advice_in("\n".join(lines)):
            more = self.run(with_options(result.words, options))
            self.scene.expect(more.status == 0, f"the advice of `restore` leads nowhere: {more.text}")
            self.state, _ = self.scene.read()
        # Excuse: Users and libraries that a second restore brings back are checked only by name. The advice can name
        # the latest snapshot, which has other passwords.
        absent = {name: how for name, how in absent.items() if name not in self.state}
        self.scene.expect(
            not absent, f"`restore` exits with 0, and its advice does not bring back all: {described(absent)}"
        )
        if lines:
            self.compare(
                "a restore of libraries or users has changed other data",
                [{**{name: entry for name, entry in self.state.items() if name[0] < 0}, **before}],
            )

    def is_one_bit(self):
        """Return whether the damage is so small that most of a snapshot can be salvaged."""
        return (
            "flip-data" in self.scene.played and "encrypted" not in self.scene.played and len(self.scene.damaged) == 1
        )

    def after_kill(self):
        """Wait for the writes that the killed restore has sent. The manual then says to run the same command again."""
        check(
            re.search(AGAIN, self.manual.steps.get("If the restore is interrupted", "")),
            "the manual has no step for an interrupted restore",
        )

        def is_still():
            before, (self.state, read_ms) = self.state, self.scene.read()
            return not differences(self.state, before, read_ms)

        wait_until(is_still, "the cluster stops changing", COMMAND_S)
        if self.interlude is not None:
            self.interlude(self.state)
            self.interlude = None

    def after_success(self, result):
        """Return the command that restores the unreadable ranges of a salvage, or None."""
        scene, losses = self.scene, Losses.of(result)
        if result.status == 3:
            scene.expect(scene.damaged, f"`restore` gives up on data of an intact backup: {result.text}")
            scene.expect(len(losses.slots) < SLOTS or not self.is_one_bit(), "one changed bit costs all slots")
        options = next((words for words in advice_in(result.text) if "--slots" in words), None)
        if options is None or "--slots" in result.words:
            return None
        return with_options(
            ["restore", scene.location], options + ([] if self.database is None else ["--db", str(self.database)])
        )

    def after_failure(self, result, tried, own):
        """Follow one piece of advice, at random. Return the next command, or None if there is no advice."""
        scene, advice = self.scene, advice_in(result.text)
        settings = [words for words in advice if words[:2] == ["CONFIG", "SET"] and len(words) > 3]
        for words in settings:
            scene.note(f"> {' '.join(words)}")
            served(scene.application.connection, *words)
        if settings:
            return result.words
        if self.remedy is not None and self.remedy[0] in result.text:
            scene.note(f"# the operator provides more {self.remedy[0]}")
            self.remedy[1]()
            self.remedy = None
            return result.words
        # The operator wants the data from before the accident, and a restore with --slots only follows another one.
        commands = [
            with_options(result.words, words)
            for words in advice
            if words[0].startswith("--") and words != ["--at", "latest"] and not {"--slots", "--no-keys"} & set(words)
        ]
        commands = [words for words in commands if sorted(words) not in map(sorted, tried)]
        if commands:
            return scene.dice.choice(commands)
        if ["FLUSHALL"] in advice and not keys_of(own):
            scene.note("> FLUSHALL")
            served(scene.application.connection, "FLUSHALL")
            self.state, _ = scene.read()
            return result.words
        return result.words if re.search(AGAIN, result.text) else None
