#include "tests/sim/check/ttl.h"

#include <inttypes.h>
#include <stdio.h>

#include "tests/sim/sim.h"

static const uint64_t STEP_MS = 200000000000; /* Six years: more than any clock skew or run. */

/* In the TTL register, this bit marks the value of a write that leaves no TTL. By itself, it is the
 * result of a PTTL that has found none. */
static const uint64_t NO_TTL = 1ULL << 62;

bool ttl_is_tracked(const struct sim *sim, const struct sim_key *key)
{
    unsigned number = (unsigned)(key - sim->workload.keys);
    return sim->swarm.ttl_percent > 0 && key->class == KEY_PLAIN && number % 2 == 0;
}

uint64_t ttl_for_value_ms(uint64_t value)
{
    return value * STEP_MS;
}

/* -- The TTL register. A write of a value clears the TTL or sets its own. */

void ttl_op_begun(struct sim *sim, struct sim_key *key, const struct history_op *op)
{
    if (ttl_is_tracked(sim, key)) {
        struct history_op expiry = *op;
        expiry.kind = op->kind == LIN_GETSET ? LIN_SET : op->kind;
        if (expiry.kind == LIN_SET) {
            expiry.value |= NO_TTL;
        }
        (void)history_add(&key->expiries, &expiry);
    }
}

void ttl_op_sets_ttl(struct sim *sim, struct sim_key *key, size_t op)
{
    if (ttl_is_tracked(sim, key)) {
        key->expiries.ops[op].value &= ~NO_TTL;
    }
}

void ttl_op_done(struct sim *sim, struct sim_key *key, size_t op, uint64_t result)
{
    if (ttl_is_tracked(sim, key)) {
        bool read = key->expiries.ops[op].kind == LIN_GET;
        history_done(&key->expiries, op, sim->stamp, sim->now_ns,
                     read && result == 0 ? 0 : LIN_ANY);
    }
}

void ttl_op_refused(struct sim *sim, struct sim_key *key, size_t op)
{
    if (ttl_is_tracked(sim, key)) {
        history_refused(&key->expiries, op);
    }
}

struct history ttl_history(const struct sim_key *key, enum ttl_nil nil, struct arena *arena)
{
    struct history history = key->expiries;

    history.ops = ARENA_ARRAY(arena, struct history_op, history.count + 1);
    for (size_t i = 0; i < history.count; i++) {
        struct history_op *op = &history.ops[i];
        *op = key->expiries.ops[i];
        if (op->kind == LIN_GET && op->result == NO_TTL) {
            op->result = nil == TTL_NIL_IS_NO_TTL ? 0 : LIN_ANY;
        } else if (op->kind == LIN_SET && (op->value & NO_TTL) != 0 && nil == TTL_NIL_IS_NO_TTL) {
            op->kind = LIN_DEL;
            op->value = 0;
        }
    }
    return history;
}

/* -- Commands. */

enum ttl_update_kind {
    TTL_UPDATE_PLAIN,       /* EXPIRE: a reply of 0 means that the key does not exist. */
    TTL_UPDATE_CONDITIONAL, /* PERSIST, or EXPIRE with NX, XX, GT or LT: a reply of 0 is ambiguous.
                             */
    TTL_UPDATE_READ,        /* GETEX */
};

static size_t begin(struct sim *sim, const struct sim_client *client, unsigned index, bool writes,
                    uint64_t value)
{
    struct sim_key *key = &sim->workload.keys[index];
    struct history_op op = {
        .kind = LIN_GET,
        .invoke = ++sim->stamp,
        .invoke_ns = sim->now_ns,
        .client = client->index,
    };
    size_t number = history_add(&key->history, &op);
    op.kind = writes ? LIN_SET : LIN_GET;
    op.value = value;
    if (ttl_is_tracked(sim, key)) {
        (void)history_add(&key->expiries, &op);
    }
    return number;
}

void ttl_send(struct sim *sim, struct sim_client *client, unsigned key)
{
    static const char *const CONDITIONS[] = {"NX", "XX", "GT", "LT"};
    static const char *const WITH[] = {"RF.WITH", "CONSISTENCY", "quorum", "SLOPPY", "yes"};
    enum key_class class = sim->workload.keys[key].class;
    size_t with = class == KEY_SLOPPY ? 5 : class == KEY_QUORUM ? 3 : 0;
    struct bytes args[9];
    size_t count = 0;
    char length[24];
    unsigned what = (unsigned)prng_below(&sim->prng, 8);
    bool reads = what < 3;
    struct command command = {.kind = reads ? COMMAND_TTL : COMMAND_TTL_UPDATE, .keys_count = 1};
    uint64_t value = reads ? 0 : workload_new_value(sim, key);

    (void)snprintf(length, sizeof(length), "%" PRIu64, ttl_for_value_ms(value));
    command.marker = what < 6    ? TTL_UPDATE_PLAIN
                     : what == 6 ? TTL_UPDATE_CONDITIONAL
                                 : TTL_UPDATE_READ;
    bool persists = command.marker != TTL_UPDATE_PLAIN && prng_chance(&sim->prng, 3);
    bool getex = command.marker == TTL_UPDATE_READ;
    for (size_t i = 0; i < with; i++) {
        args[count++] = bytes_of(WITH[i]);
    }
    args[count++] = bytes_of(reads ? "PTTL" : getex ? "GETEX" : persists ? "PERSIST" : "PEXPIRE");
    args[count++] = bytes_of(sim->workload.keys[key].name);
    if (getex) {
        args[count++] = bytes_of(persists ? "PERSIST" : "PX");
    }
    if (!reads && !persists) {
        args[count++] = bytes_of(length);
    }
    if (command.marker == TTL_UPDATE_CONDITIONAL && !persists) {
        args[count++] = bytes_of(CONDITIONS[prng_below(&sim->prng, ARRAY_COUNT(CONDITIONS))]);
    }
    command.keys[0] = key;
    /* GETEX PERSIST does not report whether the key had a TTL. */
    command.ops[0] = begin(sim, client, key, !reads, persists ? value | NO_TTL : value);
    client_send(sim, client, &command, args, count);
}

static bool ttl_done(struct sim *sim, struct sim_key *key, size_t op,
                     const struct resp_value *reply)
{
    if (reply->type != RESP_INTEGER || reply->integer < -2) {
        return false;
    }
    uint64_t expiry = reply->integer == -2   ? 0
                      : reply->integer == -1 ? NO_TTL
                                             : ((uint64_t)reply->integer + STEP_MS / 2) / STEP_MS;
    history_done(&key->history, op, ++sim->stamp, sim->now_ns, expiry == 0 ? 0 : LIN_ANY);
    /* Excuse: Of the keys that get `SET KEEPTTL`, and of those at the level `quorum`, `PTTL` only
     * has to report the absence correctly. The TTLs of the other keys are checked. */
    if (ttl_is_tracked(sim, key)) {
        history_done(&key->expiries, op, sim->stamp, sim->now_ns, expiry);
    }
    return true;
}

bool ttl_on_reply(struct sim *sim, const struct command *command, const struct resp_value *reply)
{
    struct sim_key *key = &sim->workload.keys[command->keys[0]];
    size_t op = command->ops[0];
    uint64_t found = LIN_ANY;

    if (command->kind == COMMAND_TTL) {
        return ttl_done(sim, key, op, reply);
    }
    bool read = command->marker == TTL_UPDATE_READ;
    bool nothing = read ? reply->type == RESP_NIL : reply->integer == 0;
    if (read && reply->type == RESP_BULK) {
        found = workload_value(sim, command->keys[0], reply->text);
    } else if (read ? !nothing : reply->type != RESP_INTEGER || reply->integer > 1) {
        return false;
    }
    if (nothing && command->marker != TTL_UPDATE_CONDITIONAL) {
        found = 0;
    }
    history_done(&key->history, op, ++sim->stamp, sim->now_ns, found);
    if (nothing) {
        ttl_op_refused(sim, key, op); /* The command changed nothing. */
    } else {
        ttl_op_done(sim, key, op, LIN_ANY);
    }
    sim_mark(sim, MARK_TTL_UPDATED);
    return true;
}
