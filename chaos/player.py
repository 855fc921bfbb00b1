"""Runs the steps of a Plan (language.py) through a Chaos, and judges the script's expectations.

Each fault begins a phase, which is named by its line. The `wait` and `expect` lines up to the next fault belong to it.
"""

import dataclasses
import math
import re
import time

from chaos.chaos import PROGRESS_S, WHOLE_S
from chaos.client import OK
from chaos.counters import counts_between
from chaos.finding import Problem
from chaos.language import ALERTS, MOVES, Step
from chaos.partitions import unwritable
from chaos.support.checks import check
from chaos.verdicts import is_healthy

REQUESTS_MIN = 600  # The clients choose their requests at random, and this many include every kind.
SHORT_CALM_S = 1  # Without a `wait`, the clients get this long to write before the first fault, and after `heal`.
ALERT_S = 30  # Time limit for an alert to appear or to end, and for a move to begin.
SHEDDING_S = 60  # The alert `overload` lasts this long after the last request was shed.
SAFE_S = 3  # `if safe` waits this long for the restart check.
# Whether an expectation concerns writes (True), reads (False) or both.
MUST_SUCCEED = {"available": (True, False), "writable": (True,), "readable": (False,)}
MUST_FAIL = {"unavailable": (True, False), "unwritable": (True,)}
# The methods of Chaos that a step calls for each of its nodes, with the step's further arguments.
NODE_METHODS = {
    "kill": ["kill"],
    "stop": ["terminate"],
    "start": ["start"],
    "restart": ["terminate", "start"],
    "move": ["move"],
    "pause": ["pause"],
    "resume": ["resume"],
    "freeze": ["freeze"],
    "thaw": ["thaw"],
    "clock": ["skew"],
    "slow-disk": ["slow_disk"],
    "hang-disk": ["hang_disk"],
    "fill-disk": ["fill_disk"],
    "flip-bit": ["flip_bit"],
    "wipe": ["wipe"],
    "compact": ["compact"],
    "join": ["join"],
    "leave": ["leave"],
}


@dataclasses.dataclass
class Expectation:
    """An `expect` line, and the phase in which it must hold."""

    step: Step
    phase: object
    unmet: list = ()  # What await_state() or unwritable() has waited for in vain.

    def lacking(self, rows, end):
        """Return (node, is_write) for each kind of request that must succeed, and has not by `end`."""
        kind, nodes = self.step.arguments
        return [pair for pair in self.phase.unserved(rows, end, nodes) if pair[1] in MUST_SUCCEED.get(kind, ())]

    def objections(self, chaos, rows):
        """Yield a Problem for each node that has not met the expectation."""
        kind, nodes = self.step.arguments
        phase = self.phase
        yield from map(Problem, self.unmet)
        for node, is_write in self.lacking(rows, phase.end):
            yield Problem(f"{chaos.name(node)} completed no {'write' if is_write else 'read'}")
        for node in nodes if kind in MUST_FAIL else ():
            wrong = [
                row
                for row in rows
                if row[2] == node and row[3] in MUST_FAIL[kind] and row[4] == OK
                if phase.applied < row[0] and row[1] < phase.end
            ]
            if wrong:
                what = "writes" if kind == "unwritable" else "requests"
                yield Problem(f"{chaos.name(node)} acknowledged {len(wrong)} {what}", wrong[0][0])


def wrong_alerts(chaos, kind, nodes):
    """Yield a message for each node at which `ringfort status` contradicts `expect alert` or `expect no alerts`.

    An operator may ask any node, so an alert must appear at all nodes that have no fault themselves. After a
    fault that concerns all nodes, it must appear at all others that can answer."""
    faults = chaos.phases[-1].faults
    names = set(map(chaos.name, nodes))
    sound = chaos.others(*faults.failed, *faults.absent, *nodes)
    answering = chaos.others(*chaos.dead, *chaos.paused, *chaos.frozen, *faults.absent, *nodes)
    for index in (sound or answering or nodes) if kind in ALERTS else nodes:
        status = chaos.status(index)
        if status is None:
            yield f"{chaos.name(index)} does not answer"
            continue
        alerts = status["alerts"]
        if kind in ALERTS:
            text = " ".join(alert["text"] for alert in alerts if alert["kind"] == kind)
            is_met = names <= set(re.findall(r"\w+", text))
        else:
            # Excuse: `expect no alerts` ignores the alert `overload`, which describes the last minute.
            is_met = all(alert["kind"] == "overload" for alert in alerts)
        if not is_met:
            yield f"{chaos.name(index)} reports {'; '.join(alert['text'] for alert in alerts) or 'no alert'}"


def wrong_verdicts(chaos, nodes):
    """Return a message for each node that contradicts `expect healthy`, and the seconds for which they may do so."""
    messages, kinds = [], set()
    for index in nodes:
        status = chaos.status(index) or {"verdict": "(no answer)", "alerts": []}
        if not is_healthy(status["verdict"]):
            texts = "".join(f"; {alert['text']}" for alert in status["alerts"])
            messages.append(f"the verdict of {chaos.name(index)} is still: {status['verdict']}{texts}")
            kinds.update([alert["kind"] for alert in status["alerts"]] or [None])
    return messages, ALERT_S + SHEDDING_S if kinds == {"overload"} else ALERT_S


def missing_moves(chaos, kind, nodes):
    """Yield a message for each node that has counted no fill or drop since the last calm phase before this one."""
    since = max((phase.end for phase in chaos.phases[:-1] if phase.is_calm), default=0)
    for index in nodes:
        if not counts_between(chaos.counters.samples[index], since, math.inf)[MOVES[kind]]:
            yield f"{chaos.name(index)} has counted no {kind}"


def unmet_now(chaos, kind, nodes):
    """Return how the nodes differ from an expectation about their state, and the seconds for which they may do so."""
    if kind == "healthy":
        return wrong_verdicts(chaos, nodes)
    return list((missing_moves if kind in MOVES else wrong_alerts)(chaos, kind, nodes)), ALERT_S


def await_state(chaos, expectation):
    """Extend the phase until the status or the counters are as expected, or else record how they differ."""
    began = time.monotonic()
    while True:
        expectation.unmet, limit_s = unmet_now(chaos, *expectation.step.arguments)
        if not expectation.unmet or time.monotonic() > began + limit_s:
            break
        chaos.stay(0.5)
    expectation.phase.end = time.monotonic_ns()


def check_expectations(chaos, finding):
    rows = chaos.load.rows()
    for expectation in chaos.expectations:
        step = expectation.step
        finding.looked += len(step.arguments[1])
        subject = f"line {step.number}, '{step.text}': during '{expectation.phase.description}',"
        for objection in expectation.objections(chaos, rows):
            finding.object(objection.about(subject))


def passes_guard(chaos, step):
    """Return whether the restart check allows a step. Raise Failed if `when safe` waits in vain."""
    ((index,),) = step.arguments
    is_safe, reason = chaos.may_restart(index, WHOLE_S if step.guard == "when" else SAFE_S)
    check(is_safe or step.guard == "if", f"line {step.number}, '{step.text}': the restart check fails: {reason}")
    if not is_safe:
        chaos.say(f"{chaos.name(index)} is not restarted: {reason}")
    return is_safe


def inject(chaos, step):
    if step.guard:
        chaos.trust_restart(*step.arguments[0])
    if step.verb in NODE_METHODS:
        nodes, *more = step.arguments
        for method in NODE_METHODS[step.verb]:
            for index in nodes:
                getattr(chaos, method)(index, *more)
    elif step.verb in ("split", "isolate", "cut"):
        chaos.cut(*step.arguments)
    elif step.verb in ("delay", "limit", "duplicate"):
        links, settings = step.arguments
        for a, b in links:
            chaos.slow(a, b, step.text, **settings)
    elif step.verb == "reset":
        for a, b in step.arguments[0]:
            chaos.reset_link(a, b)
    elif step.verb == "half-close":
        links, side = step.arguments
        for a, b in links:
            chaos.half_close(a, b, side)
    elif step.verb == "remove":
        chaos.remove(*step.arguments[0])
    elif step.verb == "heal":
        chaos.heal()
    else:
        methods = {"loss": chaos.lose, "burst": chaos.burst, "replace": chaos.replace, "run": chaos.run_command}
        methods[step.verb](*step.arguments)


def set_condition(chaos, step):
    targets, value = step.arguments
    for target in targets:
        if step.verb == "slow-disk":
            chaos.nodes[target].disk.set_usual_delay(value)
        else:
            proxy = chaos.proxy_of(*target)
            proxy.set_usual(proxy.name(*target), value)
    chaos.say(f"for the whole run: {step.text}")


def phases_of(steps):
    """Return (fault, the `wait` and `expect` steps after it) for each phase. The first has the fault None."""
    phases = [(None, [])]
    for step in steps:
        if step.verb in ("wait", "expect"):
            phases[-1][1].append(step)
        else:
            phases.append((step, []))
    return phases


def is_calm(fault):
    return fault is None or fault.verb == "heal" and fault.arguments[0]


def play_phase(chaos, fault, steps, is_last):
    default_s = chaos.calm_s if is_calm(fault) else chaos.phase_s
    # Each wait is (seconds, words). Those from the first `wait for` on follow in their order.
    waits = [step.arguments for step in steps if step.verb == "wait"]
    waits = [(default_s if time_s is None else time_s, words) for time_s, *words in waits]
    first_word = next((at for at, (_, words) in enumerate(waits) if words), len(waits))
    seconds = sum(time_s for time_s, _ in waits[:first_word])
    if is_calm(fault) and not waits:
        seconds = chaos.calm_s if is_last else SHORT_CALM_S
    expected = [step for step in steps if step.verb == "expect"]
    serves, refuses = [], []
    for step in expected:
        if step.arguments[0] == "quorums":
            serves, refuses = chaos.expectation(*step.arguments[1])
    printed = 0 if fault is None else chaos.application.output_size()
    if fault is None:
        chaos.calm(seconds=seconds, steps=steps)
    elif is_calm(fault):
        chaos.calm("healed", seconds, steps)
    else:
        is_skipped = fault.guard is not None and not passes_guard(chaos, fault)
        with chaos.phase(fault.text + " (skipped)" * is_skipped, serves, refuses, seconds, steps=steps):
            if fault.verb == "settle":
                chaos.settle()
            elif not is_skipped:
                inject(chaos, fault)
    phase = chaos.phases[-1]
    for time_s, words in waits[first_word:]:
        chaos.stay(time_s)
        for word in words:
            chaos.application.wait_for(word, printed, chaos.stay)
        phase.end = time.monotonic_ns()
    expectations = [Expectation(step, phase) for step in expected if step.arguments[0] != "quorums"]
    chaos.expectations += expectations
    for expectation in expectations:
        if expectation.step.arguments[0] in (*ALERTS, *MOVES, "no alerts", "healthy"):
            await_state(chaos, expectation)
        elif expectation.step.arguments[0] == "writable":
            expectation.unmet = unwritable(chaos, expectation.step.arguments[1])
            phase.end = phase.waited_until = time.monotonic_ns()
    deadline = time.monotonic() + PROGRESS_S
    while any(one.lacking(chaos.load.rows(phase.applied), phase.end) for one in expectations):
        if time.monotonic() > deadline:
            break
        chaos.stay(0.1)
        phase.end = phase.waited_until = time.monotonic_ns()


def play(chaos, plan):
    """Run all steps. A script that does not end with `heal` is healed afterwards."""
    for step in plan.conditions:
        set_condition(chaos, step)
    phases = phases_of(plan.steps)
    for number, (fault, steps) in enumerate(phases, 1):
        play_phase(chaos, fault, steps, number == len(phases))
    if not is_calm(phases[-1][0]):
        chaos.calm()
    complete_history(chaos)


def complete_history(chaos):
    """Keep the healed cluster under load until the clients have used every kind of request.

    A check that has examined nothing fails. After a script of one second, that would be reported as a broken
    guarantee, only because no client has happened to delete a key."""
    deadline = time.monotonic() + WHOLE_S
    while time.monotonic() < deadline:
        has_deleted = any(client.members.removed for client in chaos.load.clients)
        if has_deleted and len(chaos.load.rows()) >= REQUESTS_MIN:
            return
        chaos.stay(0.1)
