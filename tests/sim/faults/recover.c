#include "tests/sim/faults/recover.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/time_units.h"
#include "node/wiring.h"
#include "ring/slot.h"
#include "tests/lib/harnesses/planned.h"
#include "tests/sim/check/audit.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/sim.h"

enum {
    SHARE = 6,         /* One run in SHARE ends with this scenario. */
    RETRY_MS = 100,    /* The operator's retry interval. */
    ANSWER_MS = 20000, /* Time limit for an operator command. */
    SETTLE_MS = 60000, /* Time limit for restoring the replicas. */
};

/* Runs that use tests/sim/faults/replica_moves.h are excluded, because their replica sets are in no
 * configuration. */
static bool is_drawn(struct sim *sim)
{
    return sim->swarm.shape.nodes > 1 && !replica_moves_enabled(sim) &&
           prng_chance(&sim->prng, SHARE);
}

/* Fail nodes until the rest, including n1, are no majority of the voters. Return the number
 * failed. */
static unsigned lose_most(struct sim *sim)
{
    uint16_t voters[CONFIGURATION_VOTERS_MAX];
    unsigned there = 0, lost = 0;
    unsigned count = configuration_voters(&sim->nodes[0].core->topology.latest, voters);

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        there += !member_has_left(sim, i);
    }
    unsigned stay_max = MIN(there, count) / 2;
    unsigned stay = stay_max == 0 ? there : 1 + (unsigned)prng_below(&sim->prng, stay_max);
    for (unsigned i = sim->swarm.shape.nodes - 1; i > 0 && there - lost > stay; i--) {
        if (!member_has_left(sim, i)) {
            trace_line(&sim->trace, sim->now_ns, "%s: failed permanently", sim->nodes[i].name);
            node_crash(sim, i, false /* power */);
            sim->nodes[i].left = true;
            lost++;
        }
    }
    return lost;
}

/* Return whether n1 reports exactly the failed nodes as down. */
static bool all_failures_detected(const struct sim *sim)
{
    const struct node *core = sim->nodes[0].core;

    for (unsigned i = 1; i < core->members.count; i++) {
        if (core->links.peers[i].live == member_has_left(sim, i)) {
            return false;
        }
    }
    return true;
}

static bool has_copy(const struct sim *sim, const struct sim_key *key)
{
    const struct configuration *known = &sim->nodes[0].core->topology.latest;
    uint16_t partition = slot_partition(slot_of(bytes_of(key->name)), known->partitions_count);

    for (uint16_t i = 0; i < known->members_count; i++) {
        if (configured_set_has(&known->partitions[partition].new, i) && !member_has_left(sim, i)) {
            return true;
        }
    }
    return false;
}

/* Send a command to n1 repeatedly until it succeeds. */
static void submit(struct sim *sim, const struct bytes *args, size_t count, const char *what)
{
    const struct command command = {.kind = COMMAND_OPERATOR, .must_fail = true};
    struct sim_client *client = &sim->clients.items[CLIENTS_AUDIT];
    uint64_t until_ns = sim->now_ns + (uint64_t)ANSWER_MS * NS_PER_MS;

    for (sim->granted = false; !sim->granted && sim->failed == CHECK_NONE;) {
        if (sim->now_ns >= until_ns) {
            sim_fail(sim, CHECK_RECOVER, "%s did not succeed within %d s", what, ANSWER_MS / 1000);
        } else if (client->open && client->count == 0) {
            client_send(sim, client, &command, args, count);
        } else if (!client->open && !client_is_waking(sim, client->index)) {
            client_wake(sim, client->index, 0);
        }
        sim_until(sim, sim->now_ns + RETRY_MS * NS_PER_MS);
    }
}

bool recover_on_reply(struct sim *sim, const struct resp_value *reply)
{
    sim->granted = true;
    return reply->type == RESP_BULK || resp_is_simple(reply, "OK");
}

static bool is_settled(const struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        if (member_has_left(sim, i)) {
            continue;
        }
        if (core == NULL || core->topology.effective != core->topology.latest.number ||
            change_moving(&core->topology.latest) + planned_copies_left(&core->topology.latest) >
                0) {
            return false;
        }
    }
    return true;
}

static void wait_until(struct sim *sim, bool (*condition)(const struct sim *sim), const char *what)
{
    uint64_t until_ns = sim->now_ns + (uint64_t)SETTLE_MS * NS_PER_MS;

    while (sim->failed == CHECK_NONE && !condition(sim)) {
        if (sim->now_ns >= until_ns) {
            sim_fail(sim, CHECK_RECOVER, "%s, after %d s", what, SETTLE_MS / 1000);
        }
        sim_until(sim, sim->now_ns + RETRY_MS * NS_PER_MS);
    }
}

static void force(struct sim *sim)
{
    const struct bytes recover[] = {BYTES_LITERAL("RF.RECOVER"),
                                    BYTES_LITERAL("I-ACCEPT-DATA-LOSS")};

    submit(sim, recover, ARRAY_COUNT(recover), "RF.RECOVER");
}

bool recover_lost_votes(struct sim *sim)
{
    bool is_blocked = false;

    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        const struct node *core = sim->nodes[i].core;
        is_blocked |= core != NULL && core->actor_gc.has_conflict &&
                      core->actor_gc.promise == core->topology.latest.number &&
                      !force_recover_has_majority(&core->force_recover);
    }
    if (!is_blocked || !all_failures_detected(sim)) {
        return false;
    }
    force(sim);
    return true;
}

void recover_run(struct sim *sim)
{
    const struct bytes set[] = {BYTES_LITERAL("SET"), BYTES_LITERAL("after"), BYTES_LITERAL("it")};
    struct sim_workload *workload = &sim->workload;
    uint64_t *before = mem_alloc_zero(workload->keys_count + 1, sizeof(*before));
    bool *kept = mem_alloc_zero(workload->keys_count + 1, sizeof(*kept));

    if (is_drawn(sim) && lose_most(sim) > 0) {
        for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
            refusals_on_fault(sim, i, i, UINT64_MAX / 2); /* No quorum is left. */
        }
        for (unsigned i = 0; i < workload->keys_count; i++) {
            before[i] = workload->keys[i].audit_value[0];
            kept[i] = has_copy(sim, &workload->keys[i]);
        }
        wait_until(sim, all_failures_detected, "n1 has not detected the failed nodes");
        force(sim);
        wait_until(sim, is_settled, "the survivors have not restored the missing replicas");
        audit_again(sim);
        for (unsigned i = 0; i < workload->keys_count && sim->failed == CHECK_NONE; i++) {
            const struct sim_key *key = &workload->keys[i];
            uint64_t now = key->audit_value[0];
            if (key->class != KEY_EXPIRY && now != before[i] && (kept[i] || now != 0) &&
                !workload_excuses(sim, key, ANOMALY_CHANGED_RECORD)) {
                sim_fail(sim, CHECK_RECOVER,
                         "key %s had value %" PRIu64 " before and %" PRIu64
                         " after RF.RECOVER; a replica survived: %d",
                         key->name, before[i], now, kept[i]);
            }
        }
        submit(sim, set, ARRAY_COUNT(set), "a write after RF.RECOVER");
        sim_mark(sim, MARK_RECOVERED);
    }
    mem_free(before);
    mem_free(kept);
}
