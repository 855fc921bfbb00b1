#include "tests/sim/check/audit.h"

#include <inttypes.h>

#include "base/time_units.h"
#include "tests/sim/sim.h"

enum {
    RETRY_MS = 50,
    AUDIT_MAX_MS = 30000,
    COUNT_MAX_MS = 10000, /* A key count that hit a read error restarts within this time. */
    DATABASES = 2,
};

/* Return the first key not yet read through `node`, or keys_count if all have been read. */
static unsigned next_key(const struct sim *sim, unsigned node)
{
    const struct sim_workload *workload = &sim->workload;
    unsigned key = 0;
    while (key < workload->keys_count && workload->keys[key].audited[node]) {
        key++;
    }
    return key;
}

/* Return the database for step `step` of KEYS or DBSIZE. */
static unsigned database_of(const struct sim *sim, unsigned step)
{
    return step == 0 ? sim->swarm.database : sim->swarm.quorum_database;
}

void audit_on_wake(struct sim *sim, struct sim_client *client)
{
    unsigned node = client->index - CLIENTS_AUDIT, key = next_key(sim, node);
    if (client->count > 0 || collections_send_audit(sim, client)) {
        return;
    }
    if (key < sim->workload.keys_count) {
        workload_audit_key(sim, client, key);
    } else if (sim->workload.listed[node] < DATABASES) {
        client_select(sim, client, database_of(sim, sim->workload.listed[node]));
        struct command command = {.kind = COMMAND_KEYS};
        struct bytes args[] = {BYTES_LITERAL("KEYS"), BYTES_LITERAL("*")};
        client_send(sim, client, &command, args, ARRAY_COUNT(args));
    } else if (sim->workload.counted[node] < DATABASES) {
        client_select(sim, client, database_of(sim, sim->workload.counted[node]));
        struct command command = {.kind = COMMAND_DBSIZE};
        struct bytes args[] = {BYTES_LITERAL("DBSIZE")};
        client_send(sim, client, &command, args, ARRAY_COUNT(args));
    }
}

bool audit_on_size(struct sim *sim, const struct sim_client *client, const struct resp_value *reply)
{
    unsigned node = client->index - CLIENTS_AUDIT;
    int64_t expected = 0, expiring = 0; /* A key with a TTL can disappear at any time. */
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (key->database == client->database) {
            expiring += key->class == KEY_EXPIRY;
            expected += key->class != KEY_EXPIRY && key->audit_value[node] != 0;
        }
    }
    if (reply->type != RESP_INTEGER) {
        return false;
    }
    /* Excuse: `DBSIZE` may count or omit a key with a TTL. It may return any number until
     * COUNT_MAX_MS after convergence, or if an excuse lets one of its keys be unlisted. */
    bool passes =
        !sim->converged || (reply->integer >= expected && reply->integer <= expected + expiring);
    for (unsigned i = 0; i < sim->workload.keys_count && !passes; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        passes = key->database == client->database && workload_excuses(sim, key, ANOMALY_UNLISTED);
    }
    if (passes) {
        sim->workload.counted[node]++;
    } else if (sim->now_ns > sim->converged_ns + (uint64_t)COUNT_MAX_MS * NS_PER_MS) {
        sim_fail(sim, CHECK_CONVERGENCE, "DBSIZE of n%u is %" PRId64 ", expected %" PRId64 " keys",
                 node + 1, reply->integer, expected);
    }
    return true;
}

static bool lists(const struct resp_value *reply, const char *name)
{
    for (uint32_t i = 0; i < reply->items_count; i++) {
        if (bytes_equal(reply->items[i].text, bytes_of(name))) {
            return true;
        }
    }
    return false;
}

/* KEYS must list exactly the keys that have a value. Keys with a TTL are exempt, because they can
 * disappear at any time. */
bool audit_on_keys(struct sim *sim, const struct sim_client *client, const struct resp_value *reply)
{
    unsigned node = client->index - CLIENTS_AUDIT;
    uint32_t expected = 0;
    if (reply->type != RESP_ARRAY && reply->type != RESP_NIL) {
        return false;
    }
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (key->database != client->database) {
            continue;
        }
        bool listed = lists(reply, key->name);
        /* Excuse: `KEYS` may list or omit a key with a TTL, and any key before the replicas have
         * converged. */
        bool loose = key->class == KEY_EXPIRY || !sim->converged;
        if (listed != (key->audit_value[node] != 0) && !loose &&
            !workload_excuses(sim, key, ANOMALY_UNLISTED)) {
            sim_fail(sim, CHECK_CONVERGENCE, "KEYS of n%u %s %s, which has %s value", node + 1,
                     listed ? "lists" : "does not list", key->name, listed ? "no" : "a");
        }
        expected += listed;
    }
    if (reply->items_count != expected) {
        sim_fail(sim, CHECK_CONVERGENCE, "KEYS of n%u lists %u keys, expected %u", node + 1,
                 reply->items_count, expected);
    }
    return true;
}

void audit_on_reply(struct sim *sim, struct sim_client *client, const struct command *command,
                    const struct resp_value *reply)
{
    unsigned node = client->index - CLIENTS_AUDIT;
    struct sim_key *key = &sim->workload.keys[command->keys[0]];
    if (reply->type == RESP_ERROR) {
        /* Clocks that have no majority stay apart after the faults, so a retry need not succeed. */
        const struct anomaly anomaly = {.kinds = ANOMALY_ERROR,
                                        .subject = subject_of_command(sim, command, node),
                                        .from_ns = sim->now_ns,
                                        .command = command,
                                        .reply = reply};
        key->audited[node] |= command->kind == COMMAND_GET && key->class == KEY_EXPIRY &&
                              excuses_allow(sim, &anomaly);
        sim->collections.has_audit_error |= command->kind == COMMAND_COLLECTION_AUDIT;
        client_wake(sim, client->index, (uint64_t)RETRY_MS * NS_PER_MS);
        return;
    }
    bool counts = command->kind == COMMAND_DBSIZE && sim->workload.counted[node] < DATABASES;
    client_wake(sim, client->index, counts ? (uint64_t)RETRY_MS * NS_PER_MS : 0);
    if (command->kind == COMMAND_KEYS) {
        sim->workload.listed[node]++;
        return;
    }
    if (command->kind == COMMAND_DBSIZE || command->kind == COMMAND_COLLECTION_AUDIT) {
        return; /* See audit_on_size and collections_on_reply. */
    }
    key->audited[node] = true;
    if (key->class == KEY_CAUSAL) {
        key->audit_value[node] = sim->swarm.mixes_writes
                                     ? mixed_shown_count(sim, command)
                                     : key->causal.reads[command->ops[0]].shown.count;
    } else if (key->class >= KEY_LIST) {
        key->audit_value[node] = transactions_audit_value(reply);
    } else {
        key->audit_value[node] = key->history.ops[command->ops[0]].result;
    }
}

static bool audit_done(struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        if (member_has_left(sim, i)) {
            continue;
        }
        if (next_key(sim, i) < sim->workload.keys_count || sim->workload.counted[i] < DATABASES) {
            return false;
        }
    }
    return collections_are_audited(sim);
}

/* Check that all nodes returned the same value for each key. This holds only after convergence,
 * because an uncertain write can apply until then. Keys with a TTL are left to the history
 * check. */
static void compare(struct sim *sim)
{
    for (unsigned i = 0; i < sim->workload.keys_count; i++) {
        const struct sim_key *key = &sim->workload.keys[i];
        if (key->class == KEY_CAUSAL || key->class == KEY_EXPIRY) {
            continue;
        }
        for (unsigned node = 1; node < sim->swarm.shape.nodes; node++) {
            if (!member_has_left(sim, node) && key->audit_value[node] != key->audit_value[0] &&
                !workload_excuses(sim, key, ANOMALY_LOST_WRITE)) {
                sim_fail(sim, CHECK_CONVERGENCE,
                         "key %s: n1 returned value %" PRIu64 ", n%u returned %" PRIu64, key->name,
                         key->audit_value[0], node + 1, key->audit_value[node]);
                return;
            }
        }
    }
}

/* Fail the run, and name the read that has not succeeded within `limit_s`. */
static void fail_unfinished(struct sim *sim, int limit_s)
{
    const struct sim_workload *workload = &sim->workload;

    if (!collections_are_audited(sim)) {
        sim_fail(sim, CHECK_LIVENESS, "a collection cannot be read, %d s after the faults ended",
                 limit_s);
    }
    for (unsigned i = 0; i < sim->swarm.shape.nodes && sim->failed == CHECK_NONE; i++) {
        if (member_has_left(sim, i)) {
            continue;
        }
        unsigned key = next_key(sim, i);
        if (key < workload->keys_count) {
            sim_fail(sim, CHECK_LIVENESS,
                     "key %s cannot be read through n%u, %d s after the faults ended",
                     workload->keys[key].name, i + 1, limit_s);
        } else if (workload->counted[i] < DATABASES) {
            sim_fail(sim, CHECK_LIVENESS, "%s fails through n%u, %d s after the faults ended",
                     workload->listed[i] < DATABASES ? "KEYS" : "DBSIZE", i + 1, limit_s);
        }
    }
    ASSERT(sim->failed != CHECK_NONE);
}

void audit_run(struct sim *sim)
{
    for (unsigned i = 0; i < sim->swarm.shape.nodes; i++) {
        client_wake(sim, CLIENTS_AUDIT + i, 0);
    }
    /* Excuse: The final reads may take twice as long in a run with corruption, because they may
     * need a replica that has yet to be rebuilt. Damaged replicas are rebuilt one at a time, so the
     * limit restarts whenever their number reaches a new minimum. */
    uint64_t max_ms =
        (sim->swarm.faults[FAULT_CORRUPTION] ? 2ULL : 1ULL) * AUDIT_MAX_MS + sim_copying_ms(sim);
    uint64_t until_ns = sim->now_ns + max_ms * NS_PER_MS;
    unsigned damaged_min = sim_damaged_replicas(sim);
    while (sim->failed == CHECK_NONE && !audit_done(sim) && sim->now_ns < until_ns) {
        sim_until(sim, sim->now_ns + 10 * NS_PER_MS);
        if (damaged_min > 0 && sim_damaged_replicas(sim) < damaged_min) {
            damaged_min = sim_damaged_replicas(sim);
            until_ns = sim->now_ns + max_ms * NS_PER_MS;
        }
    }
    if (sim->failed == CHECK_NONE && !audit_done(sim)) {
        fail_unfinished(sim, (int)(max_ms / 1000));
    }
    if (sim->converged) {
        compare(sim);
    }
}

void audit_again(struct sim *sim)
{
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        sim->workload.listed[node] = sim->workload.counted[node] = 0;
        for (unsigned i = 0; i < sim->workload.keys_count; i++) {
            sim->workload.keys[i].audited[node] = false;
        }
    }
    if (sim->failed == CHECK_NONE) {
        audit_run(sim);
    }
}
