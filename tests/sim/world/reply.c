/* tests/sim/world/reply.c - checks each reply and records it in the key's history. */
#include <stdio.h>
#include <string.h>

#include "node/wiring.h"
#include "tests/sim/check/audit.h"
#include "tests/sim/check/counter.h"
#include "tests/sim/check/invariants.h"
#include "tests/sim/check/refusals.h"
#include "tests/sim/check/ttl.h"
#include "tests/sim/faults/recover.h"
#include "tests/sim/sim.h"

/* What an error reply says about the outcome of a write. */
enum refusal {
    REFUSAL_CERTAIN, /* Nothing was applied. */
    REFUSAL_UNKNOWN,
    REFUSAL_INVALID,
};

static bool begins_with(const struct resp_value *reply, const char *text)
{
    return reply->text.size >= strlen(text) && memcmp(reply->text.data, text, strlen(text)) == 0;
}

static enum refusal classify(struct sim *sim, const struct command *command,
                             const struct resp_value *reply)
{
    static const struct {
        const char *prefix;
        enum refusal refusal;
        enum mark mark;
    } ERRORS[] = {
        {"TRYAGAIN", REFUSAL_CERTAIN, MARK_REPLY_TRYAGAIN},
        {"UNCERTAIN", REFUSAL_UNKNOWN, MARK_REPLY_UNCERTAIN},
        {"LOADING", REFUSAL_CERTAIN, MARK_REPLY_LOADING},
        {"BUSY", REFUSAL_CERTAIN, MARK_REPLY_BUSY},
        {"MISCONF", REFUSAL_CERTAIN, MARK_REPLY_DISK_FULL},
        {"CLUSTERDOWN", REFUSAL_CERTAIN, MARK_REPLY_OTHER},
        {"MOVED", REFUSAL_CERTAIN, MARK_REPLY_OTHER},     /* The slot has moved. */
        {"EXECABORT", REFUSAL_CERTAIN, MARK_REPLY_OTHER}, /* A queued command was refused. */
        {"CROSSSLOT", REFUSAL_CERTAIN, MARK_REPLY_OTHER},
        {"UNBLOCKED", REFUSAL_CERTAIN, MARK_REPLY_OTHER}, /* The node is shutting down. */
    };
    for (size_t i = 0; i < ARRAY_COUNT(ERRORS); i++) {
        if (resp_is_error(reply, ERRORS[i].prefix)) {
            sim_mark(sim, ERRORS[i].mark);
            return ERRORS[i].refusal;
        }
    }
    bool causal = command->kind == COMMAND_CAUSAL_SET || command->kind == COMMAND_CAUSAL_DEL;
    const struct anomaly refused = {.kinds = ANOMALY_CONTEXT_REFUSED,
                                    .from_ns = command->sent_ns,
                                    .command = command,
                                    .reply = reply};
    if (causal &&
        (begins_with(reply, "ERR too many siblings") ||
         (begins_with(reply, "ERR the context is far ahead") && excuses_allow(sim, &refused)))) {
        sim_mark(sim, MARK_REPLY_OTHER);
        return REFUSAL_CERTAIN;
    }
    return REFUSAL_INVALID;
}

static void fail_invalid_reply(struct sim *sim, const struct sim_client *client,
                               const struct command *command, const struct resp_value *reply)
{
    sim_fail(sim, CHECK_REPLY, "client %u: n%u answers command kind %d with type %d: %.*s",
             client->index, client->node + 1, command->kind, reply->type,
             (int)MIN(reply->text.size, (size_t)120),
             reply->text.size > 0 ? (const char *)reply->text.data : "");
}

static bool is_about_collections(const struct command *command)
{
    return command->kind >= COMMAND_COLLECTION && command->kind <= COMMAND_COLLECTION_AUDIT;
}

static void on_error(struct sim *sim, struct sim_client *client, const struct command *command,
                     const struct resp_value *reply)
{
    enum refusal refusal = classify(sim, command, reply);
    if (command->must_fail && resp_is_error(reply, "ERR")) {
        refusal = REFUSAL_CERTAIN;
    }
    if (refusal == REFUSAL_INVALID) {
        fail_invalid_reply(sim, client, command, reply);
        return;
    }
    refusals_check(sim, client->node, client, command, reply);
    bool refused = refusal == REFUSAL_CERTAIN;
    sim->workload.refused += refused;
    sim->workload.unknown += !refused;
    if (command->kind >= COMMAND_CAUSAL_GET) {
        (sim->swarm.mixes_writes ? mixed_on_error : causal_on_error)(sim, command, refused);
        return;
    }
    if (command->kind == COMMAND_CONVERGENT && refused) {
        convergent_on_refused(sim, command);
    }
    if (is_about_collections(command)) {
        if (refused) {
            collections_on_refused(sim, command);
        }
        return;
    }
    if (command->kind >= COMMAND_QUEUED) {
        transactions_on_error(sim, client, command, refused);
        return;
    }
    for (unsigned i = 0; i < command->keys_count; i++) {
        struct sim_key *key = &sim->workload.keys[command->keys[i]];
        if (refused) {
            history_refused(&key->history, command->ops[i]);
            ttl_op_refused(sim, key, command->ops[i]);
        } else {
            key->history.ops[command->ops[i]].abandoned_ns = sim->now_ns;
        }
    }
}

static void op_done(struct sim *sim, const struct command *command, unsigned index, uint64_t result)
{
    struct sim_key *key = &sim->workload.keys[command->keys[index]];
    history_done(&key->history, command->ops[index], ++sim->stamp, sim->now_ns, result);
    ttl_op_done(sim, key, command->ops[index], result);
}

/* After a nil reply, count a coverage mark if the last written value has expired. */
static void note_expired(struct sim *sim, const struct sim_key *key)
{
    const struct history_op *last = NULL;
    for (size_t i = 0; i < key->history.count; i++) {
        const struct history_op *op = &key->history.ops[i];
        if (op->kind != LIN_GET && op->status == HISTORY_DONE) {
            last = op;
        }
    }
    if (last != NULL && last->expiry_ms > 0 &&
        last->invoke_ns + last->expiry_ms * 1000 * 1000 < sim->now_ns) {
        sim_mark(sim, MARK_EXPIRED);
    }
}

/* Record a value or nil. Return false for any other reply. */
static bool read_done(struct sim *sim, const struct command *command, unsigned index,
                      const struct resp_value *reply)
{
    if (reply->type == RESP_NIL) {
        note_expired(sim, &sim->workload.keys[command->keys[index]]);
        op_done(sim, command, index, 0);
        return true;
    }
    if (reply->type != RESP_BULK) {
        return false;
    }
    uint64_t value = workload_value(sim, command->keys[index], reply->text);
    if (value != 0) {
        op_done(sim, command, index, value);
    }
    return true;
}

/* Record GETDEL or SET NX GET: the read, and the write if its condition held. */
static bool conditional_done(struct sim *sim, const struct command *command,
                             const struct resp_value *reply)
{
    struct sim_key *key = &sim->workload.keys[command->keys[0]];
    bool found = reply->type == RESP_BULK;
    if (!read_done(sim, command, 0, reply)) {
        return false;
    }
    if (found == (command->kind == COMMAND_GETDEL)) {
        op_done(sim, command, 1, found);
    } else {
        history_refused(&key->history, command->ops[1]);
        ttl_op_refused(sim, key, command->ops[1]);
    }
    return true;
}

static bool multi_done(struct sim *sim, const struct command *command,
                       const struct resp_value *reply)
{
    if (reply->type != RESP_ARRAY || reply->items_count != command->keys_count) {
        return false;
    }
    for (unsigned i = 0; i < command->keys_count; i++) {
        if (!read_done(sim, command, i, &reply->items[i])) {
            return false;
        }
    }
    return true;
}

/* Record a sloppy write, and check the number of fallbacks in its reply. */
static bool sloppy_done(struct sim *sim, const struct command *command,
                        const struct resp_value *reply)
{
    struct sim_key *key = &sim->workload.keys[command->keys[0]];
    char text[64];
    unsigned got = 0, needed = 0, fallbacks = 0;
    if (reply->type != RESP_SIMPLE || reply->text.size >= sizeof(text)) {
        return false;
    }
    memcpy(text, reply->text.data, reply->text.size);
    text[reply->text.size] = '\0';
    if (sscanf(text, "OK %u of %u durable, %u on fallbacks", &got, &needed, &fallbacks) != 3 ||
        got < needed || fallbacks > got || (fallbacks == got && !members_replicas_change(sim))) {
        return false;
    }
    key->on_fallbacks = fallbacks > 0;
    key->data_losses = sim->data_losses;
    hints_on_reply(sim, key->name, key->history.ops[command->ops[0]].value, 0, fallbacks);
    op_done(sim, command, 0, LIN_ANY);
    return true;
}

static bool fallbacks_done(struct sim *sim, const struct command *command,
                           const struct resp_value *reply)
{
    const struct sim_key *key = &sim->workload.keys[command->keys[0]];
    if (reply->type != RESP_INTEGER || reply->integer < 0) {
        return false;
    }
    const struct history_op *op = &key->history.ops[command->ops[0]];
    if (op->status == HISTORY_DONE) { /* Otherwise the count refers to an earlier write. */
        hints_on_reply(sim, key->name, 0, op->invoke, (unsigned)reply->integer);
    }
    return true;
}

static bool mset_done(struct sim *sim, const struct command *command,
                      const struct resp_value *reply)
{
    if (!resp_is_simple(reply, "OK")) {
        return false;
    }
    for (unsigned i = 0; i < command->keys_count; i++) {
        struct sim_key *key = &sim->workload.keys[command->keys[i]];
        key->on_fallbacks = true; /* The reply does not say, so assume the worst. */
        key->data_losses = sim->data_losses;
        op_done(sim, command, i, LIN_ANY);
    }
    return true;
}

/* Record RF.BULKWRITE, whose reply lists the keys that were not written. */
static bool bulk_write_done(struct sim *sim, const struct command *command,
                            const struct resp_value *reply)
{
    size_t at = 0;
    if (reply->type != RESP_ARRAY) {
        return false;
    }
    for (unsigned i = 0; i < command->keys_count; i++) {
        struct sim_key *key = &sim->workload.keys[command->keys[i]];
        if (at < reply->items_count && reply->items[at].integer == i) {
            history_refused(&key->history, command->ops[i]);
            ttl_op_refused(sim, key, command->ops[i]);
            at++;
        } else {
            sim_mark(sim, MARK_BULK_WRITTEN);
            op_done(sim, command, i, LIN_ANY);
        }
    }
    return at == reply->items_count;
}

/* Record a multi-key DEL. Its count gives per-key results only if it is none or all. */
static bool mdel_done(struct sim *sim, const struct command *command,
                      const struct resp_value *reply)
{
    if (reply->type != RESP_INTEGER || reply->integer < 0 || reply->integer > command->keys_count) {
        return false;
    }
    bool none = reply->integer == 0, all = reply->integer == command->keys_count;
    for (unsigned i = 0; i < command->keys_count; i++) {
        op_done(sim, command, i, none ? 0 : all ? 1 : LIN_ANY);
    }
    return true;
}

static bool number_done(struct sim *sim, const struct command *command,
                        const struct resp_value *reply)
{
    if (reply->type != RESP_INTEGER || reply->integer < 0 || reply->integer > 1) {
        return false;
    }
    bool exists = command->kind == COMMAND_EXISTS && reply->integer == 1;
    op_done(sim, command, 0, exists ? LIN_ANY : (uint64_t)reply->integer);
    return true;
}

static bool echo_done(const struct command *command, const struct resp_value *reply)
{
    char number[24];
    (void)snprintf(number, sizeof(number), "%llu", (unsigned long long)command->marker);
    return reply->type == RESP_BULK && bytes_equal(reply->text, bytes_of(number));
}

/* Record a successful reply. Return false if the reply is invalid for the command. */
static bool on_success(struct sim *sim, struct sim_client *client, const struct command *command,
                       const struct resp_value *reply)
{
    enum key_class class = sim->workload.keys[command->keys[0]].class;
    if (command->keys_count == 1 && (class == KEY_COUNTER || class == KEY_SEQUENCE)) {
        return counter_on_reply(sim, command, reply);
    }
    switch (command->kind) {
    case COMMAND_SETUP:
        return reply->type == RESP_MAP || resp_is_simple(reply, "OK");
    case COMMAND_OK:
        return resp_is_simple(reply, "OK");
    case COMMAND_SETNX:
    case COMMAND_GETDEL:
        return conditional_done(sim, command, reply);
    case COMMAND_ECHO:
        return echo_done(command, reply);
    case COMMAND_BAD:
    case COMMAND_INCR: /* Counter keys were handled above. */
        return false;
    case COMMAND_GET:
    case COMMAND_GETSET:
        return read_done(sim, command, 0, reply);
    case COMMAND_DEL:
    case COMMAND_EXISTS:
        return number_done(sim, command, reply);
    case COMMAND_TTL_UPDATE:
    case COMMAND_TTL:
        return ttl_on_reply(sim, command, reply);
    case COMMAND_FALLBACKS:
        return fallbacks_done(sim, command, reply);
    case COMMAND_SET:
        if (sim->workload.keys[command->keys[0]].class == KEY_SLOPPY) {
            return sloppy_done(sim, command, reply);
        }
        return mset_done(sim, command, reply);
    case COMMAND_FLUSH:
        sim_mark(sim, MARK_FLUSHED);
        return mset_done(sim, command, reply);
    case COMMAND_MSET:
        return mset_done(sim, command, reply);
    case COMMAND_BULK_WRITE:
        return bulk_write_done(sim, command, reply);
    case COMMAND_MGET:
        return multi_done(sim, command, reply);
    case COMMAND_MDEL:
        return mdel_done(sim, command, reply);
    case COMMAND_DBSIZE:
        return audit_on_size(sim, client, reply);
    case COMMAND_KEYS:
        return audit_on_keys(sim, client, reply);
    case COMMAND_CONVERGENT:
        return convergent_on_reply(sim, command, reply);
    case COMMAND_TIMED:
        return true;
    case COMMAND_OPERATOR:
        return recover_on_reply(sim, reply);
    case COMMAND_CAUSAL_GET:
    case COMMAND_CAUSAL_SET:
    case COMMAND_CAUSAL_DEL:
        if (sim->swarm.mixes_writes) {
            mixed_on_reply(sim, command, reply);
        } else {
            causal_on_reply(sim, client, command, reply);
        }
        return true;
    default:
        return transactions_on_reply(sim, client, command, reply);
    }
}

static void take(struct sim *sim, struct sim_client *client, const struct command *command,
                 const struct resp_value *reply)
{
    bool of_collections = is_about_collections(command);
    if (reply->type != RESP_ERROR || (of_collections && collections_is_result(sim, reply)) ||
        (command->kind == COMMAND_CAUSAL_SET && mixed_is_result(sim, reply)) ||
        (command->kind == COMMAND_CONVERGENT && resp_is_error(reply, "WRONGTYPE"))) {
        if (of_collections ? !collections_on_reply(sim, command, reply)
                           : !on_success(sim, client, command, reply)) {
            fail_invalid_reply(sim, client, command, reply);
            return;
        }
        refusals_check(sim, client->node, client, command, reply);
        sim->workload.done++;
        sim_mark(sim, MARK_REPLY_DONE);
        return;
    }
    switch (command->kind) {
    case COMMAND_SETUP: /* The node is still loading, so reconnect. */
        client_drop(sim, client->index);
        return;
    case COMMAND_OK:
    case COMMAND_ECHO:
    case COMMAND_FALLBACKS:
        fail_invalid_reply(sim, client, command, reply);
        return;
    case COMMAND_BAD:
        sim_mark(sim, MARK_REPLY_USAGE);
        return;
    default:
        on_error(sim, client, command, reply);
    }
}

void workload_on_reply(struct sim *sim, struct sim_client *client, const struct command *command,
                       const struct resp_value *reply)
{
    take(sim, client, command, reply);
    if (command->kind == COMMAND_OPERATOR) {
        return; /* tests/sim/faults/recover.c retries by itself. */
    }
    if (client->index >= CLIENTS_AUDIT && command->kind > COMMAND_OK &&
        command->kind != COMMAND_CONVERGENT) {
        audit_on_reply(sim, client, command, reply);
    } else if (client->index >= CLIENTS_AUDIT && client->open) {
        client_wake(sim, client->index, 0);
    } else if (client->open && !client_is_waking(sim, client->index)) {
        client_wake(sim, client->index, around(&sim->prng, sim->swarm.think_ns));
    }
}
