"""Checks that the drill can fail: each kind of false report must be noticed, and a true one must pass."""

from chaos.support.checks import Failed, check, check_equal, count
from tests.drill.dataset import FAR_MS, LIBRARIES, NEVER, USERS, Entry, slot_of
from tests.drill.recovery import Operator
from tests.drill.scene import Result, Scene
from tests.support.cases import arguments, main, run_steps


def findings_after(scene, command, status=0, text="", database=0):
    """Change the cluster behind the model's back, and return what the operator finds wrong with this report."""
    operator = Operator(scene, is_hurried=False)
    scene.application.send(database, *command)
    operator.judge(Result(["restore"], status, text), [scene.application.state])
    scene.application.state = operator.state
    findings, scene.findings = scene.findings, []
    return findings


def first(scene, kind, database=0):
    return min(
        key
        for (number, key), entry in scene.application.state.items()
        if number == database and entry.kind == kind and entry.expiry_ms == NEVER
    )


def each_difference_is_noticed(scene):
    check_equal(findings_after(scene, ["PING"]), [], "findings without a change")
    field = min(scene.application.state[0, first(scene, "hash")].value)
    lies = [
        ("APPEND", first(scene, "string"), "x"),
        ("PEXPIREAT", first(scene, "string"), FAR_MS),
        ("SET", "new", 1),
        ("DEL", "new"),
        ("HPEXPIREAT", first(scene, "hash"), FAR_MS, "FIELDS", 1, field),
        ("SADD", first(scene, "set"), "x"),
        ("ZADD", first(scene, "zset"), 1, "x"),
        ("LPUSH", first(scene, "list"), "x"),
        ("XGROUP", "CREATE", first(scene, "stream"), "x", 0),
        ("FUNCTION", "DELETE", first(scene, "library", LIBRARIES)),
        ("ACL", "SETUSER", first(scene, "user", USERS), ">x"),
    ]
    for lie in lies:
        check(findings_after(scene, lie), f"{lie} is noticed")
    count("drill_lies_noticed", len(lies))


def status_3_excuses_only_the_absence_of_what_it_names(scene):
    slot = slot_of(b"key")
    check_equal(slot, 12539, "the slot of Redis")
    for command, status, text, is_true in [
        (("DEL", "key"), 3, f"lost: slots 1,{slot - 1}-{slot}", True),
        (("DEL", "key"), 3, 'database 0, key "k\\x65y": lost', True),
        (("DEL", "key"), 3, f"lost: slots 0-{slot - 1}", False),
        (("DEL", "key"), 3, 'database 1, key "key": lost', False),
        (("DEL", "key"), 0, f"lost: slots {slot}", False),
        (("SET", "key", "stale"), 3, f"lost: slots {slot}", False),
    ]:
        scene.application.send(0, "SET", "key", "value")
        scene.application.state[0, b"key"] = Entry("string", b"value")
        check_equal(
            not findings_after(scene, command, status, text),
            is_true,
            f"{command} passes with status {status} and '{text}'",
        )


def a_refusal_must_change_nothing_and_lead_somewhere(scene):
    scene.back_up()
    operator, honest = Operator(scene, is_hurried=True), scene.ringfort
    operator.good = scene.snapshots[-1]

    def refuse(words, _meanwhile=None):
        if words[0] != "restore":
            return honest(words)
        scene.application.send(0, "INCR", "refusals")
        return Result(words, 1, "nothing was written; use `--keep`")

    scene.ringfort = refuse
    try:
        operator.restore([])
    except Failed as failure:
        scene.findings.append(str(failure))
    for text in ("has refused, and changed", "leads nowhere"):
        check(any(text in finding for finding in scene.findings), f"'{text}' is among {scene.findings}")


def body():
    with Scene(arguments().ringfort, 1) as scene:
        scene.start_cluster(1)
        scene.application.administer()
        for kind in ("string", "hash", "set", "zset", "list", "stream"):
            scene.application.change(0, kind, 3)
        run_steps(
            [
                each_difference_is_noticed,
                status_3_excuses_only_the_absence_of_what_it_names,
                a_refusal_must_change_nothing_and_lead_somewhere,
            ],
            scene,
        )


if __name__ == "__main__":
    main(body)
