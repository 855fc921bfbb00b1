"""Runs the script `dynamo`: causal and ordinary commands on seven nodes, with a lost disk and an absent fallback.

    dynamo_test.py RINGFORT CHECK_HISTORY
"""

import contextlib

from chaos.client import OK
from chaos.lab import enter_user_namespace
from chaos.mixed_checks import CAUSAL
from chaos.runner import own_cluster, run_script
from chaos.scripts import SCRIPTS
from chaos.support.checks import check, check_equal
from chaos.support.resp import served
from tests.chaos.mixed_test import write
from tests.support.cases import arguments, main, run_cases

SEED = 1
PHASE_S = 3


def check_that_tampering_is_found(run):
    """One key has lost an acknowledged value, and another holds one whose delete was acknowledged."""
    (mixed,) = run.load.services
    database = next(one for one in mixed.databases if not one.is_flushed)
    emptied, revived = database.new_key(), database.new_key()
    emptied.writes = [write(CAUSAL, 0, "a")]
    revived.writes = [write(CAUSAL, 0, "a"), write(CAUSAL, 10, seen="a")]
    with contextlib.closing(run.chaos.nodes[0].link(60)) as link:
        link.database = database.number
        served(link, "SET", revived.name, "a")
    for finding, key in zip(mixed.audit_run(run.chaos, False), (emptied, revived)):
        check_equal([problem.split()[0] for problem in finding.objections], [key.name], finding.message)


def the_script_passes_on_seven_nodes(given):
    script = SCRIPTS["dynamo"]
    plan, again = script.plan, f"./dev chaos --seed {SEED} --phase {PHASE_S} dynamo"
    options = {**plan.options, "cache-bytes": "16mb"}
    with own_cluster(given.ringfort, plan.begins, plan.needs, options, given.check_history, plan=plan) as cluster:
        run = run_script(script, cluster, SEED, PHASE_S, given.check_history, "7 nodes", again, calm_s=1)
        print("\n".join(run.lines()), flush=True)
        check(run.is_passed(), f"the script passes; replay: {again}")
        (mixed,) = run.load.services
        done = [one for client in mixed.clients for one in client.session.operations if one.outcome == OK]
        names = "RF.GET RF.SET RF.DEL SET DEL EXPIRE GETEX PERSIST MULTI; FLUSHDB".split()
        check_equal({one.command.split()[0] for one in done}, set(names), "the commands that have succeeded")
        check_that_tampering_is_found(run)


def body():
    given = arguments("check_history")
    enter_user_namespace()
    run_cases([the_script_passes_on_seven_nodes], given)


if __name__ == "__main__":
    main(body)
