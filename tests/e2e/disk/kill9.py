#!/usr/bin/python3 -B
"""kill -9 of one node after the other under load, twenty times: no acknowledged write is lost."""

import os
import random
import sys
import time

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "lib"))
from cluster import Cluster, arguments, check, check_equal, count, main, run_claims, wait_until
from load import KeyTruth, Load, audit

ROUNDS = 20
OUTAGE_WRITES = 200   # That clients of the other nodes complete while a node is down.
OUTAGE_READS = 200
OUTAGE_ERRORS_MAX = 0.05
LOAD_REST_S = 0.02    # Some of the six clients wait for an answer at any time.


def outage(cluster, load, victim):
    """Kill, see the others go on, start again. Return their operations and errors meanwhile."""
    others = load.of_others(victim)
    before = [(client.writes, client.reads, client.errors()) for client in others]
    victim.kill()

    def goes_on():
        load.check()
        return all(client.writes - writes >= OUTAGE_WRITES // len(others) and
                   client.reads - reads >= OUTAGE_READS // len(others)
                   for client, (writes, reads, _) in zip(others, before))
    wait_until(goes_on, f"every client of the other nodes reads and writes without {victim.name}")
    done = sum(client.operations() - sum(counts) for client, counts in zip(others, before))
    errors = sum(client.errors() - counts[2] for client, counts in zip(others, before))
    victim.start()
    victim.wait_serving()
    # Until it takes part again: without it the next outage would leave one node.
    cluster.wait_all_live()
    load.check()
    return done, errors


def every_outage_is_survived(cluster, load):
    generator = random.Random(11)
    done_sum = errors_sum = 0
    begin = time.monotonic()
    for number in range(ROUNDS):
        victim = generator.choice(cluster.nodes)
        done, errors = outage(cluster, load, victim)
        check(errors <= max(len(load.clients), done * OUTAGE_ERRORS_MAX),
              f"errors of clients of living nodes in outage {number}: {errors} of {done}")
        done_sum += done
        errors_sum += errors
    print(f"   {ROUNDS} outages in {time.monotonic() - begin:.1f} s; clients of living nodes: "
          f"{done_sum} operations, {errors_sum} errors", flush=True)
    count("kill9_outages", ROUNDS)
    count("kill9_operations_in_outages", done_sum)
    count("kill9_errors_in_outages", errors_sum)


def a_blackout_is_survived(cluster, load):
    """All nodes at once, in the middle of the load: what was acknowledged is on their disks."""
    for node in cluster:
        node.kill()
    for node in cluster:
        node.start()
    cluster.wait_all_live()
    before = [client.writes for client in load.clients]

    def goes_on():
        load.check()
        return all(client.writes > writes for client, writes in zip(load.clients, before))
    wait_until(goes_on, "every client writes again")


def the_load_ends(_, load):
    load.stop()
    for name in ("writes", "reads", "refused", "unknown", "failed_reads"):
        count(f"kill9_{name}", sum(getattr(client, name) for client in load.clients))


def no_acknowledged_write_is_lost(cluster, load):
    audited, late = audit(cluster, load)
    count("kill9_keys_audited", audited)
    count("kill9_unknown_writes_seen", late)


def the_nodes_agree(cluster, load):
    """What one node answers all answer, also to reads of unknown writes: they are written back."""
    keys = sorted({key for client in load.clients for key in client.truths if key[0] == "h"})
    answers = []
    for node in cluster:
        with node.connect(30) as connection:
            answers.append(connection.pipeline([("GET", key) for key in keys]))
    for key, *values in zip(keys, *answers):
        check_equal(len(set(values)), 1, f"answers of the nodes for {key}: {values}")


def the_clocks_have_not_grown(cluster, _):
    """A killed process has lost nothing: the next one goes on under its actor, unless a peer was not there to agree."""
    for node in cluster:
        with node.connect() as connection:
            entries = int(connection.info("repair")["version_vector_entries_max"])
        count("kill9_clock_entries", entries)
        check(entries <= len(cluster.nodes) + (ROUNDS + 3) // 2,
              f"{node.name} has a clock of {entries} entries after {ROUNDS + 3} kills")


def the_audit_would_notice(*_):
    """The audit's own alarm: it must refuse what a broken store could answer."""
    truth = KeyTruth()
    truth.acknowledged, truth.superseded, truth.refused = "new", {"old"}, {"no"}
    truth.unknown = {"perhaps"}
    for value in ("old", "no", None, "never written"):
        check(truth.problem(value) is not None, f"the audit accepts {value}")
    for value in ("new", "perhaps"):
        check(truth.problem(value) is None, f"the audit refuses {value}")


def body():
    given = arguments()
    sys.setswitchinterval(0.001)
    with Cluster(given.ringfort) as cluster:
        load = Load(cluster, rest_s=LOAD_REST_S)
        run_claims([
            the_audit_would_notice,
            every_outage_is_survived,
            a_blackout_is_survived,
            the_load_ends,
            no_acknowledged_write_is_lost,
            the_nodes_agree,
            the_clocks_have_not_grown,
        ], cluster, load)


main(body)
