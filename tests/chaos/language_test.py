"""Tests how script files are read and checked. No cluster is started.

    language_test.py RINGFORT
"""

import random
import tempfile
import unittest.mock

from chaos.lab import CLIENTS
from chaos.language import FORMS, WORDS_MAX, BadScript, Reader, read_plan
from chaos.scripts import EXAMPLES
from chaos.support.checks import Failed, check, check_equal
from chaos.support.processes import ROOT, exit_of
from tests.support.cases import arguments, main, run_cases

# A script with semicolons for line breaks, the line of its only mistake, and a part of the message.
MISTAKES = [
    ("wait 1; splt n1 / n2", 2, "did you mean split?"),
    ("wait; run echo \ufffd", 2, "not UTF-8"),
    ("sleep 1", 1, "did you mean wait?"),
    ("partition n1 / n2", 1, "did you mean split?"),
    ("run # nothing", 1, "run COMMAND"),
    ("duplicate clients 5%", 1, "'clients' names no node"),
    ("pick a rest; pick b half", 2, "only 0 running nodes"),
    ("split n1 n2", 1, "split NODES / NODES"),
    ("split n1 / n1 n2", 1, "n1 is named twice"),
    ("nodes 3; kill n4", 2, "n4 is not in the cluster yet"),
    ("kill n10", 1, "'n10' names no node"),
    ("nodes 10; wait", 1, "from 1 to 9"),
    ("wait -1", 1, "not a time"),
    ("wait for two words", 1, "for WORD"),
    ("wait nan", 1, "not a time"),
    ("loss n1 101%", 1, "0.01% to 100%"),
    ("limit n1 5", 1, "100kb/s"),
    ("clock n1 1h", 1, "needs a sign"),
    ("wait; option r 1", 2, "must come before the first step"),
    ("option data-dir x; wait", 1, "sets data-dir itself"),
    ("start n1", 1, "n1 is running"),
    ("kill n1; pause n1", 2, "n1 is down"),
    ("kill n1; heal; start n1", 3, "n1 is running"),
    ("repeat 2; kill n1; end", 2, "n1 is down"),
    ("wipe n1", 1, "needs a node that is down"),
    ("nodes 3; join n4; kill n4; wipe n4", 4, "use `replace`"),
    ("hang-disk n1; stop n1", 2, "hung disk"),
    ("nodes 4; remove n1", 2, "needs a node that is down"),
    ("nodes 4; leave n1; settle; kill n1", 4, "no longer in the cluster"),
    ("leave n1", 1, "must keep 3 nodes"),
    ("nodes 4; kill n1 n2; remove n1", 3, "more than half"),
    ("nodes 3; join n2", 2, "n2 is running"),
    ("kill all; join n4", 2, "another member that is running"),
    ("isolate n1; settle", 2, "use `heal`"),
    ("kill n1; expect n1 writable", 2, "n1 is down"),
    ("isolate n1; expect n1 unavailable; heal", 2, "needs a `wait`"),
    ("nodes 3; split n1 / n2; expect quorums; wait", 3, "do not overlap"),
    ("zone a n1; zone b n2; wait", 2, "add n3"),
    ("region eu n1 n2 n3; region us n4; join n4", 2, "us needs one of"),
    ("workload queue; wait", 1, "jobs|cache|hot-keys"),
    ("restart all when safe", 1, "one node at a time"),
    ("kill n1; move n1 if safe", 2, "n1 is down"),
    ("kill n2; restart n1 when safe", 2, "n2 is not running"),
    ("cut n1 -> clients; restart n1 if safe", 2, "n1 is cut off"),
    ("hang-disk n1; expect no alerts", 2, "`heal` first"),
    ("kill all; expect no alerts", 2, "`heal` first"),
    ("expect alert down n1", 1, "member_down"),
    ("repeat 2; wait", 1, "needs a line `end`"),
    ("wait; end", 2, "closes an earlier"),
]


def plan_of(text, size=None, seed=1):
    return read_plan("test", text.replace(";", "\n"), size, 5, random.Random(seed))


def steps_get_their_nodes_and_units(_):
    plan = plan_of("split n1/n2,n3 # A comment; cut n1 n2; cut n2->clients; wait 250ms; limit n1 / n2 2kb/s; heal")
    expected = [
        ([(0, 1), (0, 2), (1, 0), (2, 0)], "drop"),
        ([(0, 1)], "drop"),
        ([(1, CLIENTS)], "drop"),
        (0.25,),
        ([(0, 1)], {"bytes_per_second": 2048, "chunk": 204}),
        (True,),
    ]
    check_equal([step.arguments for step in plan.steps], expected, "the steps")
    check_equal(plan_of("isolate n2; expect rest writable").steps[1].arguments, ("writable", [0, 2]), "the rest")
    check_equal(plan_of("isolate n2; kill n3; expect quorums; wait").steps[2].arguments[1], [[0], [1]], "the sides")


def a_script_as_people_type_it_equals_the_clean_one(_):
    clean = "option sloppy-quorum yes;data 8mb;limit n1 2kb/s;loss n2 5%;clock n3 -1h;wait for Up;run echo A;heal"
    typed = (
        '# Ours\rOption Sloppy-Quorum = "True" # why\rDATA 8 MiB\r\nLimit N1 2 KiB/s\rloss n2 5 %\r'
        "clock n3 -1 H\rWait For Up\rRUN echo A\rHeal\r"
    )
    seen = [
        (plan.options, plan.data_size, [(step.text, step.arguments) for step in plan.steps])
        for plan in map(plan_of, (typed, clean))
    ]
    check_equal(*seen, "the plan")
    check_equal([arguments for _, arguments in seen[0][2][3:5]], [(0, "Up"), ("echo A",)], "the words with capitals")


def faults_of_clients_need_only_their_own_proxy(_):
    plan = plan_of("nodes 3; always delay clients 1ms; reset clients / n2")
    check_equal(plan.conditions[0].arguments[0], [(0, CLIENTS), (1, CLIENTS), (2, CLIENTS)], "the links of `clients`")
    check_equal((plan.steps[0].arguments, plan.needs), (([(1, CLIENTS)],), {"client-proxy", "conditions"}), "the reset")
    check_equal(plan_of("delay n1 1ms").steps[0].arguments[0], [(0, 1), (0, 2)], "the links of a node")


def a_command_keeps_its_whole_line(_):
    command = "kill $(cat ./n7,a) '#' -> x"
    plan = plan_of(f"  run  {command}")
    check_equal((plan.steps[0].arguments, plan.begins), ((command,), 5), "the command and the number of nodes")


def the_standard_faults_have_their_shapes(_):
    def reach_in(name, size, step_index=-1):
        """Return the nodes that each node reaches, after the cuts of an example up to a step."""
        steps = plan_of((EXAMPLES / f"{name}.chaos").read_text(), size).steps[:step_index]
        cuts = {pair for step in steps if step.verb in ("split", "isolate") for pair in step.arguments[0]}
        return [frozenset(b for b in range(size) if (a, b) not in cuts) for a in range(size)]

    check_equal(sorted(map(len, reach_in("bridge", 5))), [3, 3, 3, 3, 5], "the bridge")
    check_equal([len(nodes) for nodes in set(reach_in("majorities-ring", 5))], [3] * 5, "five different majorities")
    check_equal(sorted(map(len, set(reach_in("random-halves", 7, 2)))), [3, 4], "the halves")
    check_equal(sorted(map(len, set(reach_in("isolate-and-kill", 5)))), [1, 4], "the isolated node")


def the_size_follows_the_script(_):
    for text, size, expected in (
        ("wait", None, (5, 0)),
        ("kill n1", None, (3, 0)),
        ("kill n1", 7, (7, 0)),
        ("kill n6", None, (6, 0)),
        ("join n4; replace n1 n5", None, (3, 2)),
        ("nodes 4; wait", 7, (4, 0)),
        ("nodes 4 or more; wait", 7, (7, 0)),
    ):
        plan = plan_of(text, size)
        check_equal((plan.begins, plan.spares), expected, f"the nodes and spares of '{text}'")


def a_mistake_gets_its_line_and_what_is_allowed(_):
    for text, number, part in MISTAKES:
        try:
            plan_of(text)
        except BadScript as problem:
            message = str(problem)
            check(message.startswith(f"test:{number}: ") and part in message, f"'{text}' gets: {message}")
            check("\n" not in message, f"'{text}' has only one mistake: {message}")
        else:
            raise Failed(f"'{text}' is accepted")


def the_examples_fit_every_size(_):
    for path in EXAMPLES.glob("*.chaos"):
        for size in range(3, 10):
            plan_of(path.read_text(), size, seed=size)


def a_damaged_script_raises_no_other_error(_):
    examples = [path.read_text() for path in sorted(EXAMPLES.glob("*.chaos"))] + [text for text, _, _ in MISTAKES]
    examples = [[line.split() for line in text.replace(";", "\n").splitlines()] for text in examples]
    words = sorted({word for lines in examples for line in lines for word in line} | set(FORMS)) + ["", "0", "é"]
    for _ in range(2000):
        lines = [list(line) for line in random.choice(examples) + random.choice(examples)]
        for line in random.choices(lines, k=3):
            at = random.randint(0, len(line))
            line[at : at + random.randrange(3)] = random.choices(words, k=random.randrange(3))
        try:
            plan_of("\n".join(map(" ".join, lines)))
        except BadScript:
            pass


def a_loop_reads_a_faulty_line_once(_):
    read_line, numbers = Reader.read_line, []
    for text, expected, part in (
        ("repeat 90000\nkill n1 n1\nend", [1, 2], "named twice"),
        ("repeat 90000\nsplit n1 /" + " rest" * (WORDS_MAX - 2) + "\nend", [1, 2], f"at most {WORDS_MAX} words"),
    ):
        numbers.clear()
        with unittest.mock.patch.object(
            Reader, "read_line", lambda *both: (numbers.append(both[1].number), read_line(*both))
        ):
            try:
                plan_of(text)
                check(False, f"{text!r} is accepted")
            except BadScript as problem:
                check(part in str(problem) and numbers == expected, f"{problem}, after {len(numbers)} lines")
    check(plan_of("split n1 /" + " rest" * (WORDS_MAX - 3)).steps, "the longest step is accepted")


def dry_run(ringfort, text, *words):
    """Return the exit status and the output of --dry-run for a script, whose path is replaced by `test`."""
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(text.replace(";", "\n"))
        file.flush()
        status, output = exit_of([ringfort, "chaos", "--dry-run", file.name, *words])
    return status, output.replace(file.name, "test")


def the_server_checks_the_options(ringfort):
    status, output = dry_run(ringfort, "option rr 1; option sync = never; option n=5; wait 1; split")
    check_equal(status, 2, f"the exit status after {output}")
    parts = ("1: unknown key 'rr'", "2: sync must be", "3: consistency linearizable needs r + w", "5: the form")
    check(all(f"test:{part}" in output for part in parts), output)


def weak_quorums_imply_their_level(ringfort):
    for text, words, expected in (
        ("option r 1; option w 1; wait", (), (0, True)),
        ("wait", ("--option", "r=1", "--option", "w=1"), (0, True)),
        ("option sloppy-quorum yes; wait", (), (0, True)),
        ("workload mixed; option r 1; option w 1; wait", (), (2, False)),
        ("workload mixed; option sloppy-quorum yes; wait", (), (0, False)),
        ("workload jobs; option r 1; option w 1; wait", (), (2, False)),
        ("option r 1; option w 3; wait", (), (0, False)),
        ("option consistency linearizable; option r 1; wait", (), (2, False)),
    ):
        status, output = dry_run(ringfort, text, *words)
        check_equal((status, "adds `consistency quorum`" in output), expected, f"'{text}' {words} gets: {output}")


def options_are_checked_for_the_regions_of_a_built_in_script(ringfort):
    status, output = exit_of([ringfort, "chaos", "--dry-run", "split-regions", "--option", "r=1"])
    check(status == 2 and "use db.N.r" in output, output)
    status, output = exit_of([ringfort, "chaos", "--dry-run", "split-regions", "--option", "db.0.r=5"])
    check_equal(status, 0, f"the exit status after {output}")


def weak_quorums_do_not_prevent_a_run_of_all_scripts(ringfort):
    weak = ("--option", "r=1", "--option", "w=1")
    status, output = exit_of([ringfort, "chaos", "--dry-run", "dynamo", *weak])
    check(status == 2 and "database 9" in output, output)
    status, output = exit_of([ringfort, "chaos", "--dry-run", *weak], seconds=300)
    check_equal(status, 0, f"the exit status after {output}")


def a_message_has_no_control_characters(ringfort):
    status, output = dry_run(ringfort, "kill \x1b[2J")
    check(status == 2 and "'\\x1b[2j' names no node" in output, repr(output))


def minutes_must_be_a_duration(ringfort):
    for value in ("0", "-1", "nan"):
        status, output = dry_run(ringfort, "wait", "--minutes", value)
        check(status == 2 and "--minutes takes" in output, f"--minutes {value} gets: {output}")


def the_manual_has_every_line(_):
    manual = (ROOT / "docs/reference/chaos.md").read_text()
    check_equal([word for word in FORMS if f"`{word} " not in manual and f"`{word}`" not in manual], [], "missing")


def body():
    cases = [
        steps_get_their_nodes_and_units,
        a_script_as_people_type_it_equals_the_clean_one,
        faults_of_clients_need_only_their_own_proxy,
        a_command_keeps_its_whole_line,
        the_standard_faults_have_their_shapes,
        the_size_follows_the_script,
        a_mistake_gets_its_line_and_what_is_allowed,
        a_loop_reads_a_faulty_line_once,
        the_examples_fit_every_size,
        a_damaged_script_raises_no_other_error,
        the_server_checks_the_options,
        weak_quorums_imply_their_level,
        options_are_checked_for_the_regions_of_a_built_in_script,
        weak_quorums_do_not_prevent_a_run_of_all_scripts,
        a_message_has_no_control_characters,
        minutes_must_be_a_duration,
        the_manual_has_every_line,
    ]
    run_cases(cases, arguments().ringfort)


if __name__ == "__main__":
    main(body)
