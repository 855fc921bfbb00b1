"""Kills the nodes in turn under load, twenty times, and checks that no acknowledged write is lost.
"""

import random
import sys
import time

from chaos.support.checks import check, check_equal, count
from chaos.support.cluster import Cluster
from chaos.support.waiting import wait_until
from tests.support.cases import arguments, main, run_steps
from tests.support.load import KeyTruth, Load, audit

ROUNDS = 20
OUTAGE_WRITES = 200  # Writes that the other nodes must complete while a node is down.
OUTAGE_READS = 200
OUTAGE_ERRORS_MAX = 0.05
LOAD_REST_S = 0.02  # Some of the six clients still have a request in flight at any time.


def outage(cluster, load, victim):
    """Kill and restart a node. Return the other nodes' operations and errors during the outage."""
    others = load.of_others(victim)
    before = [(client.writes, client.reads, client.errors()) for client in others]
    victim.kill()

    def goes_on():
        load.check()
        return all(
            client.writes - writes >= OUTAGE_WRITES // len(others)
            and client.reads - reads >= OUTAGE_READS // len(others)
            for client, (writes, reads, _) in zip(others, before)
        )

    wait_until(goes_on, f"every client of the other nodes reads and writes without {victim.name}")
    done = sum(client.operations() - sum(counts) for client, counts in zip(others, before))
    errors = sum(client.errors() - counts[2] for client, counts in zip(others, before))
    victim.start()
    victim.wait_serving()
    # Otherwise the next outage would leave only one node.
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
        check(
            errors <= max(len(load.clients), done * OUTAGE_ERRORS_MAX),
            f"errors of clients of living nodes in outage {number}: {errors} of {done}",
        )
        done_sum += done
        errors_sum += errors
    print(
        f"   {ROUNDS} outages in {time.monotonic() - begin:.1f} s; clients of living nodes: "
        f"{done_sum} operations, {errors_sum} errors",
        flush=True,
    )
    count("kill9_outages", ROUNDS)
    count("kill9_operations_in_outages", done_sum)
    count("kill9_errors_in_outages", errors_sum)


def a_blackout_is_survived(cluster, load):
    """Kill all nodes at once under load. Acknowledged writes must be on their disks."""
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
    """All nodes return the same value, even after an uncertain write, because reads write it back."""
    keys = sorted({key for client in load.clients for key in client.truths if key[0] == "h"})
    answers = []
    for node in cluster:
        with node.connect(30) as connection:
            answers.append(connection.pipeline([("GET", key) for key in keys]))
    for key, *values in zip(keys, *answers):
        check_equal(len(set(values)), 1, f"answers of the nodes for {key}: {values}")


def the_version_vectors_have_not_grown(cluster, _):
    """kill -9 loses no data, so the node keeps its actor unless a peer was unavailable to confirm
    that."""
    for node in cluster:
        with node.connect() as connection:
            entries = int(connection.info("repair")["version_vector_entries_max"])
        count("kill9_clock_entries", entries)
        check(
            entries <= len(cluster.nodes) + (ROUNDS + 3) // 2,
            f"{node.name} has a clock of {entries} entries after {ROUNDS + 3} kills",
        )


def the_audit_detects_injected_violations(*_):
    """Negative test: the audit must reject replies that a broken store could give."""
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
        run_steps(
            [
                the_audit_detects_injected_violations,
                every_outage_is_survived,
                a_blackout_is_survived,
                the_load_ends,
                no_acknowledged_write_is_lost,
                the_nodes_agree,
                the_version_vectors_have_not_grown,
            ],
            cluster,
            load,
        )


if __name__ == "__main__":
    main(body)
