#include "tests/sim/check/mixed.h"

#include <inttypes.h>
#include <string.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/record/key.h"
#include "tests/sim/sim.h"

enum { SHORT_TTL_MS = 600, ARGS_MAX = 14 };
enum { TARGET_DISTANCE = 2 }; /* RENAME goes to the next key of the same database. */

/* Without a common replica, a write certainly outranks one that ended this long before it began.
 * That allows for the clocks, their leap after a restart, and the horizon of transactions. */
static const uint64_t ORDERED_NS = 4 * NS_PER_SECOND;

enum mixed_kind {
    MIXED_READ,
    MIXED_CAUSAL_SET,
    MIXED_CAUSAL_DEL,
    MIXED_EXTEND,  /* A long TTL, or none. */
    MIXED_SHORTEN, /* A short TTL. */
    MIXED_SET,     /* This kind and the following are plain writes. */
    MIXED_DEL,
    MIXED_RENAME,
    MIXED_FLUSH,
};

struct mixed_op {
    enum mixed_kind kind;
    enum history_status status;
    unsigned key;
    bool is_weak; /* It does not wait for a majority of the replicas. */
    bool is_audit, has_ttl;
    uint64_t value; /* The id that it writes, or that GETEX has returned. */
    uint64_t invoke, ret, invoke_ns, ret_ns;
    size_t source;           /* A causal write: 1 + the index of the operation with its context. */
    struct causal_set shown; /* What `context` has seen. */
    struct bytes context;
};

void mixed_release(struct sim *sim)
{
    mem_free(sim->workload.mixed.ops);
}

static bool has_transactions(const struct sim *sim, unsigned key)
{
    return sim->workload.keys[key].database == sim->swarm.database;
}

/* -- Commands. */

struct words {
    struct bytes items[ARGS_MAX];
    size_t count;
};

static void add(struct words *words, struct bytes word)
{
    ASSERT(words->count < ARGS_MAX);
    words->items[words->count++] = word;
}

/* Add the words of `text`, which must be static. */
static void add_text(struct words *words, const char *text)
{
    for (size_t size; *text != '\0'; text += size + (text[size] == ' ')) {
        size = strcspn(text, " ");
        add(words, (struct bytes){(const uint8_t *)text, size});
    }
}

static void send_op(struct sim *sim, struct sim_client *client, struct mixed_op op,
                    const struct words *words)
{
    struct sim_mixed *mixed = &sim->workload.mixed;
    const struct command command = {.kind = op.kind == MIXED_READ ? COMMAND_CAUSAL_GET
                                                                  : COMMAND_CAUSAL_SET,
                                    .keys_count = 1,
                                    .keys[0] = op.key,
                                    .ops[0] = mixed->count};

    if (mixed->count == mixed->capacity) {
        mixed->capacity = MAX((size_t)64, 2 * mixed->capacity);
        mixed->ops = mem_resize(mixed->ops, mixed->capacity * sizeof(op));
    }
    op.invoke = ++sim->stamp;
    op.invoke_ns = sim->now_ns;
    op.ret = op.ret_ns = LIN_NEVER;
    mixed->ops[mixed->count++] = op;
    client_send(sim, client, &command, words->items, words->count);
}

void mixed_send_get(struct sim *sim, struct sim_client *client, unsigned key, bool audit)
{
    struct words words = {0};

    add_text(&words, "RF.GET");
    add(&words, bytes_of(sim->workload.keys[key].name));
    send_op(sim, client,
            (struct mixed_op){.kind = MIXED_READ, .key = key, .is_audit = audit && sim->converged},
            &words);
}

/* Return 1 + the index of a recent operation that has returned a context, or 0. */
static size_t pick_source(struct sim *sim, unsigned key)
{
    const struct sim_mixed *mixed = &sim->workload.mixed;
    size_t source = mixed->count;

    while (source > 0 &&
           (mixed->ops[source - 1].key != key || mixed->ops[source - 1].context.size == 0 ||
            percent(&sim->prng, sim->swarm.context_stale_percent))) {
        source--;
    }
    return source;
}

static enum mixed_kind pick_kind(struct sim *sim, unsigned key)
{
    static const enum mixed_kind PLAIN[] = {MIXED_SET, MIXED_SET, MIXED_SET,    MIXED_SET,
                                            MIXED_DEL, MIXED_DEL, MIXED_RENAME, MIXED_RENAME};

    if (percent(&sim->prng, sim->swarm.replace_percent)) {
        enum mixed_kind kind = PLAIN[prng_below(&sim->prng, ARRAY_COUNT(PLAIN))];
        bool has_target = key + TARGET_DISTANCE < sim->workload.keys_count;
        if (kind == MIXED_RENAME && !(has_target && has_transactions(sim, key))) {
            return prng_chance(&sim->prng, 2) ? MIXED_FLUSH : MIXED_SET;
        }
        return kind;
    }
    if (prng_chance(&sim->prng, 3)) {
        return prng_chance(&sim->prng, 8) ? MIXED_SHORTEN : MIXED_EXTEND;
    }
    return percent(&sim->prng, sim->swarm.delete_percent) ? MIXED_CAUSAL_DEL : MIXED_CAUSAL_SET;
}

void mixed_send(struct sim *sim, struct sim_client *client, unsigned key)
{
    static const char *const NAMES[] = {"RF.GET", "RF.SET", "RF.DEL", "GETEX",  "GETEX",
                                        "SET",    "DEL",    "RENAME", "FLUSHDB"};
    struct words words = {0};

    if (!percent(&sim->prng, sim->swarm.write_percent)) {
        mixed_send_get(sim, client, key, false);
        return;
    }
    struct mixed_op op = {.kind = pick_kind(sim, key), .key = key};
    bool is_causal = op.kind == MIXED_CAUSAL_SET || op.kind == MIXED_CAUSAL_DEL;
    op.is_weak = (is_causal || (!has_transactions(sim, key) && op.kind != MIXED_FLUSH)) &&
                 prng_chance(&sim->prng, 2);
    if (op.is_weak) {
        add_text(&words, has_transactions(sim, key) ? "RF.WITH W 1" : "RF.WITH R 1 SLOPPY yes");
    }
    add_text(&words, NAMES[op.kind]);
    if (op.kind != MIXED_FLUSH) {
        add(&words, bytes_of(sim->workload.keys[key].name));
    }
    if (op.kind == MIXED_CAUSAL_SET || op.kind == MIXED_SET) {
        op.value = workload_new_value(sim, key);
        op.has_ttl = prng_chance(&sim->prng, 4);
        add(&words, buf_bytes(&sim->workload.value));
    } else if (op.kind == MIXED_RENAME) {
        add(&words, bytes_of(sim->workload.keys[key + TARGET_DISTANCE].name));
    } else if (op.kind == MIXED_EXTEND) {
        add_text(&words, prng_chance(&sim->prng, 2) ? "PERSIST" : "EX 100000");
    }
    static_assert(SHORT_TTL_MS == 600, "the number is also in the text");
    add_text(&words, op.has_ttl || op.kind == MIXED_SHORTEN ? "PX 600" : "");
    if (is_causal && !percent(&sim->prng, sim->swarm.context_none_percent)) {
        op.source = pick_source(sim, key);
    }
    if (op.source != 0) {
        add_text(&words, "CONTEXT");
        add(&words, sim->workload.mixed.ops[op.source - 1].context);
    }
    add_text(&words,
             op.kind == MIXED_CAUSAL_SET && prng_chance(&sim->prng, 3) ? "RETURNCONTEXT" : "");
    send_op(sim, client, op, &words);
}

/* -- Replies. */

static bool set_has(const struct causal_set *set, uint64_t value)
{
    for (uint32_t i = 0; i < set->count; i++) {
        if (set->values[i] == value) {
            return true;
        }
    }
    return false;
}

/* RENAME brings the values of the previous key. */
static uint64_t value_in(struct sim *sim, unsigned key, struct bytes text)
{
    uint64_t value = workload_value_id(sim, text);
    bool is_moved = value != 0 && has_transactions(sim, key) &&
                    sim->workload.value_keys[value] + TARGET_DISTANCE == key;

    return workload_value(sim, is_moved ? key - TARGET_DISTANCE : key, text);
}

static void take_siblings(struct sim *sim, struct mixed_op *read, const struct resp_value *reply)
{
    struct sim_key *key = &sim->workload.keys[read->key];
    const struct resp_value *values = resp_field(reply, "siblings");
    const struct resp_value *context = resp_field(reply, "context");

    if (values == NULL || context == NULL) {
        sim_fail(sim, CHECK_REPLY, "RF.GET %s: the reply lacks siblings or a context", key->name);
        return;
    }
    read->context = arena_copy_bytes(&key->causal.arena, context->text);
    read->shown.values = ARENA_ARRAY(&key->causal.arena, uint64_t, values->items_count + 1);
    for (uint32_t i = 0; i < values->items_count; i++) {
        uint64_t value = value_in(sim, read->key, resp_field(&values->items[i], "value")->text);
        if (set_has(&read->shown, value)) {
            sim_fail(sim, CHECK_CAUSAL, "key %s returned value %" PRIu64 " twice", key->name,
                     value);
        }
        read->shown.values[read->shown.count++] = value;
    }
}

bool mixed_is_result(const struct sim *sim, const struct resp_value *reply)
{
    static const char *const ERRORS[] = {"ERR this key holds several", "ERR no such key",
                                         "ERR too many siblings"};
    bool is_result = false;

    for (size_t i = 0; i < ARRAY_COUNT(ERRORS) && sim->swarm.mixes_writes; i++) {
        size_t size = strlen(ERRORS[i]);
        is_result |= reply->text.size >= size && memcmp(reply->text.data, ERRORS[i], size) == 0;
    }
    return is_result;
}

void mixed_on_reply(struct sim *sim, const struct command *command, const struct resp_value *reply)
{
    struct mixed_op *op = &sim->workload.mixed.ops[command->ops[0]];
    struct arena *arena = &sim->workload.keys[op->key].causal.arena;

    op->status = reply->type == RESP_ERROR ? HISTORY_REFUSED : HISTORY_DONE;
    op->ret = ++sim->stamp;
    op->ret_ns = sim->now_ns;
    if (op->kind == MIXED_READ) {
        take_siblings(sim, op, reply);
    } else if (op->kind == MIXED_CAUSAL_SET && reply->type == RESP_BULK) {
        op->context = arena_copy_bytes(arena, reply->text);
        op->shown = (struct causal_set){arena_copy(arena, &op->value, sizeof(op->value)), 1};
    } else if (reply->type == RESP_BULK) {
        op->value = value_in(sim, op->key, reply->text);
    }
}

void mixed_on_error(struct sim *sim, const struct command *command, bool refused)
{
    struct mixed_op *op = &sim->workload.mixed.ops[command->ops[0]];

    if (refused && op->kind != MIXED_FLUSH) { /* A flush has several steps. */
        op->status = HISTORY_REFUSED;
    }
}

uint32_t mixed_shown_count(const struct sim *sim, const struct command *command)
{
    return sim->workload.mixed.ops[command->ops[0]].shown.count;
}

/* -- The check. */

/* NOLINTBEGIN(bugprone-macro-parentheses): `op` is the name that the loop declares. */
#define FOR_OPS(op, sim)                                                                           \
    for (const struct mixed_op *op = (sim)->workload.mixed.ops;                                    \
         op < (sim)->workload.mixed.ops + (sim)->workload.mixed.count; op++)
/* NOLINTEND(bugprone-macro-parentheses) */

static bool is_plain_write_of(const struct sim *sim, const struct mixed_op *op, unsigned key)
{
    if (op->kind == MIXED_FLUSH) {
        return has_transactions(sim, op->key) == has_transactions(sim, key);
    }
    return op->kind >= MIXED_SET &&
           (op->key == key || (op->kind == MIXED_RENAME && op->key + TARGET_DISTANCE == key));
}

static bool may_precede(const struct mixed_op *op, const struct mixed_op *read)
{
    return op != read && op->status != HISTORY_REFUSED && op->invoke < read->ret;
}

/* Excuse: A write that has no majority of the replicas may be lost in a run that loses disks. */
static bool is_settled(const struct sim *sim, const struct mixed_op *op,
                       const struct mixed_op *read)
{
    return op->status == HISTORY_DONE && op->ret < read->invoke &&
           (!op->is_weak || (read->is_audit && !sim->swarm.faults[FAULT_DATA_LOSS]));
}

/* Return true if `later` certainly outranks `earlier`. A plain write of a `quorum` database asks no
 * other replica for its clock. */
static bool is_ordered(const struct sim *sim, const struct mixed_op *earlier,
                       const struct mixed_op *later)
{
    bool asks = later->kind == MIXED_CAUSAL_SET || has_transactions(sim, later->key);

    return earlier->status == HISTORY_DONE && earlier->ret < later->invoke &&
           ((asks && !earlier->is_weak && !later->is_weak) ||
            earlier->ret_ns + ORDERED_NS < later->invoke_ns);
}

static bool has_seen(const struct sim *sim, const struct mixed_op *op, const struct mixed_op *write)
{
    return op->source != 0 && op->key == write->key &&
           set_has(&sim->workload.mixed.ops[op->source - 1].shown, write->value);
}

static bool changes_ttl_of(const struct mixed_op *op, const struct mixed_op *write)
{
    return (op->kind == MIXED_EXTEND || op->kind == MIXED_SHORTEN) && op->key == write->key &&
           op->status != HISTORY_REFUSED && op->ret > write->invoke &&
           (op->status != HISTORY_DONE || op->value == write->value);
}

/* Return true if some node has stored a plain version of the key that is not older than `write`. */
static bool has_newer_plain_version(struct sim *sim, const struct mixed_op *write)
{
    const struct sim_key *key = &sim->workload.keys[write->key];
    const struct sim_dot *own = invariants_causal_dot(sim, write->value);
    struct arena *arena = &sim->invariants.scratch;

    arena_reset(arena);
    uint64_t hash = hash_xxh3(key_encode(arena, (uint8_t)key->database, bytes_of(key->name)));
    const struct sim_dot *dot = map_get(&sim->invariants.keys, hash);
    while (own != NULL && dot != NULL &&
           ((dot->flags & VERSION_CAUSAL) != 0 || rank_compare(dot->rank, own->rank) <= 0)) {
        dot = dot->next_of_key;
    }
    return own == NULL || dot != NULL;
}

/* Excuse: In a `linearizable` database, a change of the TTL of a plain value is itself a plain
 * write for the causal writes that have not reached a majority. */
static bool may_be_rewritten(const struct sim *sim, const struct mixed_op *op,
                             const struct mixed_op *causal)
{
    const struct sim_dot *dot = invariants_causal_dot(sim, op->value);
    bool is_of_causal = op->value != 0 && sim->workload.value_keys[op->value] == op->key &&
                        dot != NULL && (dot->flags & VERSION_CAUSAL) != 0;

    return (op->kind == MIXED_EXTEND || op->kind == MIXED_SHORTEN) && op->key == causal->key &&
           has_transactions(sim, op->key) && causal->is_weak && !is_of_causal &&
           op->status != HISTORY_REFUSED && op->ret > causal->invoke;
}

/* Return true if a write may have replaced the value as expired, since its context has missed
 * `extension`. */
static bool may_be_seen_expired(const struct sim *sim, const struct mixed_op *write,
                                const struct mixed_op *extension)
{
    uint64_t skew_ns = 2 * (uint64_t)sim->swarm.wall_spread_ms * NS_PER_MS;

    FOR_OPS (op, sim) {
        const struct mixed_op *read = sim->workload.mixed.ops + MAX(op->source, (size_t)1) - 1;
        if (op->source != 0 && op->key == write->key && read->kind == MIXED_READ &&
            read->ret_ns + skew_ns >= write->invoke_ns + SHORT_TTL_MS * NS_PER_MS &&
            !is_settled(sim, extension, read)) {
            return true;
        }
    }
    return false;
}

static bool may_have_expired(const struct sim *sim, const struct mixed_op *write,
                             const struct mixed_op *read)
{
    bool has_ttl = write->has_ttl;

    FOR_OPS (op, sim) {
        if (changes_ttl_of(op, write) && op->kind == MIXED_SHORTEN) {
            return true;
        }
        if (has_ttl && changes_ttl_of(op, write) && is_settled(sim, op, read)) {
            has_ttl = may_be_seen_expired(sim, write, op);
        }
    }
    return has_ttl;
}

/* Return true if `read` must return the value of `write`. */
static bool must_be_shown(struct sim *sim, const struct mixed_op *write,
                          const struct mixed_op *read)
{
    bool may_be_outranked = false;

    if ((write->kind != MIXED_SET && write->kind != MIXED_CAUSAL_SET) || write->key != read->key ||
        !is_settled(sim, write, read) || set_has(&read->shown, write->value)) {
        return false;
    }
    FOR_OPS (op, sim) {
        if (op == write || !may_precede(op, read)) {
            continue;
        }
        bool may_be_newer = is_plain_write_of(sim, op, write->key) && !is_ordered(sim, op, write);
        if (has_seen(sim, op, write) || (may_be_newer && op->kind == MIXED_FLUSH)) {
            return false;
        }
        may_be_outranked |= may_be_newer || may_be_rewritten(sim, op, write);
    }
    return !(may_be_outranked && has_newer_plain_version(sim, write)) &&
           !may_have_expired(sim, write, read);
}

/* Return true if `op` is settled, and has removed the value of `write` for good. */
static bool removes(const struct sim *sim, const struct mixed_op *op, const struct mixed_op *write)
{
    if (op != write && is_plain_write_of(sim, op, write->key)) {
        const struct sim_dot *own = invariants_causal_dot(sim, write->value);
        const struct sim_dot *plain = invariants_causal_dot(sim, op->value);
        return is_ordered(sim, write, op) ||
               (write->kind == MIXED_CAUSAL_SET && op->kind == MIXED_SET && own != NULL &&
                plain != NULL && rank_compare(plain->rank, own->rank) > 0);
    }
    if (!has_seen(sim, op, write)) {
        return false;
    }
    FOR_OPS (change, sim) {
        if (write->kind == MIXED_SET && may_be_rewritten(sim, change, op)) {
            return false;
        }
    }
    return true;
}

static void fail_value(struct sim *sim, const struct mixed_op *read, const char *what,
                       const struct mixed_op *write)
{
    sim_fail(sim, CHECK_CAUSAL,
             "key %s, logical time %" PRIu64 "..%" PRIu64 "%s: %s value %" PRIu64
             " of %s at %" PRIu64 " ms",
             sim->workload.keys[read->key].name, read->invoke, read->ret,
             read->is_audit ? " (audit)" : "", what, write->value,
             write->kind == MIXED_SET ? "SET" : "RF.SET", write->invoke_ns / NS_PER_MS);
}

static void check_shown(struct sim *sim, const struct mixed_op *write, const struct mixed_op *read)
{
    if (!may_precede(write, read)) {
        fail_value(sim, read, "returned the refused or later", write);
    }
    FOR_OPS (op, sim) {
        if (is_settled(sim, op, read) && removes(sim, op, write)) {
            fail_value(sim, read, "revived", write);
            return;
        }
    }
}

static void check_read(struct sim *sim, const struct mixed_op *read)
{
    unsigned missing = 0;

    FOR_OPS (write, sim) {
        bool has_value = write->kind == MIXED_SET || write->kind == MIXED_CAUSAL_SET;
        if (has_value && write->key == read->key && set_has(&read->shown, write->value)) {
            check_shown(sim, write, read);
        } else if (must_be_shown(sim, write, read) && ++missing > (read->kind == MIXED_RENAME)) {
            fail_value(sim, read, read->kind == MIXED_RENAME ? "RENAME dropped" : "lost", write);
            return;
        }
    }
}

void mixed_check(struct sim *sim, unsigned key)
{
    FOR_OPS (op, sim) {
        if (op->key == key && op->status == HISTORY_DONE && sim->failed == CHECK_NONE &&
            (op->kind == MIXED_READ || op->kind == MIXED_RENAME)) {
            check_read(sim, op);
        }
    }
}
