#include "tests/sim/check/convergent.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/hash.h"
#include "base/time_units.h"
#include "quorum/record/key.h"
#include "tests/sim/sim.h"

enum {
    KEYS_COUNT = 16,
    KEYS_IN_USE = 4, /* At one time, besides key 0, which is used throughout the run. */
    OPS_MAX = 900,
    TTL_MIN_MS = 300,
    TTL_MAX_MS = 1500,
    TTL_LONG_MS = 1000000000, /* Longer than any run. */
    AUDIT_MAX_MS = 30000,
    COLLECT_MAX_MS = 60000,
    ALL_KEYS = KEYS_COUNT, /* In place of a key: FLUSHDB and KEYS. */
};

enum type { TYPE_SET, TYPE_HASH, TYPE_ZSET, TYPE_STRING, TYPE_COUNTER, TYPES_COUNT };

enum style {
    STYLE_PLAIN,
    STYLE_DELETED,
    STYLE_MIXED, /* Commands of all types. Only convergence is checked. */
    STYLE_EXPIRING,
    STYLE_WINDOW,  /* It expires in its home region, and the others then give it a long TTL. */
    STYLE_SESSION, /* Its home region keeps extending the TTL. */
};

/* The words are a command, in which K, E and N stand for the key, the element and the number. */
static const char *const COMMANDS[TYPES_COUNT][VERB_EXPIRE + 1] = {
    [TYPE_SET] = {"SMEMBERS K", "SADD K E", "SADD K E", "SREM K E", NULL, "DEL K", "PEXPIRE K N"},
    [TYPE_HASH] = {"HGETALL K", "HSET K E N", "HINCRBY K E N", "HDEL K E", NULL, "DEL K",
                   "PEXPIRE K N"},
    [TYPE_ZSET] = {"ZRANGE K 0 -1 WITHSCORES", "ZADD K N E", "ZINCRBY K N E", "ZREM K E", NULL,
                   "DEL K", "PEXPIRE K N"},
    [TYPE_STRING] = {"GET K", [VERB_SET] = "SET K N", "DEL K"},
    [TYPE_COUNTER] = {"GET K", [VERB_INCREMENT] = "INCRBY K N"},
};

struct key {
    char name[16];
    enum type type;
    enum style style;
    unsigned home;    /* A region. */
    uint64_t ends_ns; /* When the TTL of a window ends; 0 if it has none yet. */
    unsigned first;   /* The first of the elements in use. */
    unsigned writes[ELEMENTS_MAX];
    struct convergent_history history;
    bool exists; /* In the audit. */
};

struct sim_convergent {
    struct key keys[KEYS_COUNT];
    unsigned elements_in_use, ops_count, listings_count;
    bool has_flushes;
};

static bool has_good_clocks(const struct sim *sim)
{
    return !sim->swarm.faults[FAULT_CLOCK] && sim->swarm.wall_spread_ms < 100 &&
           sim->swarm.wall_drift_ppm <= 1000 && sim->swarm.load_ns < 60000 * NS_PER_MS;
}

void convergent_init(struct sim *sim)
{
    static const enum style STYLES[] = {STYLE_PLAIN,    STYLE_DELETED, STYLE_DELETED,
                                        STYLE_EXPIRING, STYLE_WINDOW,  STYLE_MIXED};

    if (sim->swarm.convergent_clients == 0) {
        return;
    }
    struct sim_convergent *convergent = sim->convergent = mem_alloc_zero(1, sizeof(*convergent));
    convergent->elements_in_use = 1 + (unsigned)prng_below(&sim->prng, 3);
    convergent->has_flushes = prng_chance(&sim->prng, 6);
    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        struct key *key = &convergent->keys[i];
        (void)snprintf(key->name, sizeof(key->name), sim->swarm.one_slot ? "{t}v%u" : "v%u", i);
        key->history.name = key->name;
        key->type = (enum type)prng_below(&sim->prng, prng_chance(&sim->prng, 2) ? 3 : TYPES_COUNT);
        key->style = STYLES[prng_below(&sim->prng, ARRAY_COUNT(STYLES))];
        if (i == 0) {
            key->type = (enum type)prng_below(&sim->prng, TYPE_STRING);
            key->style = STYLE_SESSION;
        }
        /* Excuse: Convergent collections get no TTLs in long runs, or if the clocks jump or
         * differ. */
        if (key->type >= TYPE_STRING || (key->style >= STYLE_EXPIRING && !has_good_clocks(sim))) {
            key->style = STYLE_PLAIN;
        }
        key->home = (unsigned)prng_below(&sim->prng, MAX(sim->swarm.layout.count, 1U));
    }
}

void convergent_release(struct sim *sim)
{
    for (unsigned i = 0; i < KEYS_COUNT && sim->convergent != NULL; i++) {
        mem_free(sim->convergent->keys[i].history.ops);
    }
    mem_free(sim->convergent);
}

/* -- Commands. */

bool convergent_is_flush(const struct command *command)
{
    return command->kind == COMMAND_CONVERGENT && command->keys[0] == ALL_KEYS &&
           command->marker != 0;
}

static size_t begin_op(struct sim *sim, const struct sim_client *client, struct key *key,
                       const struct convergent_op *op)
{
    struct convergent_history *history = &key->history;

    if (history->count == history->capacity) {
        history->capacity = 2 * history->capacity + 16;
        history->ops = mem_resize(history->ops, history->capacity * sizeof(*op));
    }
    struct convergent_op *added = &history->ops[history->count];
    *added = *op;
    added->node = client->node;
    added->region = regions_of(sim, client->node);
    added->invoke = ++sim->stamp;
    added->invoke_ns = sim->now_ns;
    added->ret = added->ret_ns = UINT64_MAX;
    return history->count++;
}

static void send_words(struct sim *sim, struct sim_client *client, const struct command *command,
                       const char *words, const struct convergent_op *op)
{
    char element[8], number[24];
    struct bytes args[6];
    size_t count = 0;

    (void)snprintf(element, sizeof(element), "e%u", op->element);
    (void)snprintf(number, sizeof(number), "%" PRIu64, op->amount);
    for (size_t size; (size = strcspn(words, " ")) > 0; words += size + (words[size] == ' ')) {
        const char *word = size > 1        ? NULL
                           : *words == 'K' ? sim->convergent->keys[command->keys[0]].name
                           : *words == 'E' ? element
                           : *words == 'N' ? number
                                           : NULL;
        args[count++] =
            word != NULL ? bytes_of(word) : (struct bytes){(const uint8_t *)words, size};
    }
    client_select(sim, client, sim->swarm.convergent_database);
    client_send(sim, client, command, args, count);
}

static void send_op(struct sim *sim, struct sim_client *client, unsigned index, enum type type,
                    const struct convergent_op *op)
{
    struct key *key = &sim->convergent->keys[index];
    const struct command command = {.kind = COMMAND_CONVERGENT,
                                    .keys[0] = index,
                                    .ops[0] = begin_op(sim, client, key, op),
                                    .is_regional = true};
    bool is_audit = key->style == STYLE_MIXED && client->index >= CLIENTS_AUDIT;

    trace_line(&sim->trace, sim->now_ns, "client %u sends operation %zu of %s to n%u: %s",
               client->index, command.ops[0], key->name, client->node + 1,
               COMMANDS[type][op->verb]);
    send_words(sim, client, &command, is_audit ? "DUMP K" : COMMANDS[type][op->verb], op);
}

/* FLUSHDB is a DEL of every key, with one stamp, and its outcome is left unknown after an error. */
static void send_flush(struct sim *sim, struct sim_client *client)
{
    const struct convergent_op op = {.verb = VERB_DELETE};
    struct command command = {.kind = COMMAND_CONVERGENT, .keys[0] = ALL_KEYS};

    command.marker = sim->stamp + 1;
    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        sim->stamp = command.marker - 1;
        (void)begin_op(sim, client, &sim->convergent->keys[i], &op);
    }
    send_words(sim, client, &command, "FLUSHDB", &op);
}

/* A write that finds the key expired deletes its elements, which would hide their loss. The other
 * regions therefore write a session only at the beginning of a split. */
static bool may_write(const struct sim *sim, const struct key *key, bool is_home)
{
    return key->style == STYLE_SESSION
               ? is_home || regions_fault_is_new(sim, TTL_MIN_MS * NS_PER_MS)
               : key->style != STYLE_WINDOW || !is_home || key->ends_ns == 0;
}

static unsigned expire_percent(const struct sim *sim, const struct key *key, bool is_home)
{
    switch (key->style) {
    case STYLE_EXPIRING:
        return 7;
    case STYLE_WINDOW:
        return is_home || (key->ends_ns != 0 && sim->now_ns > key->ends_ns + 100 * NS_PER_MS) ? 25
                                                                                              : 0;
    case STYLE_SESSION:
        return is_home ? 40 : 0;
    default:
        return 0;
    }
}

static enum verb choose_verb(struct sim *sim, const struct key *key, enum type type, bool is_home)
{
    uint64_t dice = prng_below(&sim->prng, 100);

    if (dice < 30 || !may_write(sim, key, is_home)) {
        return VERB_READ;
    }
    if (type >= TYPE_STRING) {
        return type == TYPE_STRING ? VERB_SET : VERB_INCREMENT;
    }
    if (dice < 36 && (key->style == STYLE_DELETED || key->style == STYLE_MIXED)) {
        return VERB_DELETE;
    }
    if (dice < 30 + expire_percent(sim, key, is_home)) {
        return VERB_EXPIRE;
    }
    return dice >= 80 ? VERB_REMOVE : dice % 2 == 0 && type != TYPE_SET ? VERB_INCREMENT : VERB_PUT;
}

static uint64_t choose_ttl_ms(struct sim *sim, struct key *key, bool is_home)
{
    if (key->style == STYLE_SESSION) { /* The last extensions make it last until the audit. */
        return sim->now_ns + TTL_MAX_MS * NS_PER_MS < sim->swarm.load_ns ? TTL_MAX_MS : TTL_LONG_MS;
    }
    if (key->style == STYLE_WINDOW && is_home) {
        key->ends_ns = sim->now_ns + TTL_MIN_MS * NS_PER_MS;
        return TTL_MIN_MS;
    }
    return key->style == STYLE_WINDOW || prng_chance(&sim->prng, 3)
               ? TTL_LONG_MS
               : TTL_MIN_MS + prng_below(&sim->prng, TTL_MAX_MS - TTL_MIN_MS);
}

static void send_one(struct sim *sim, struct sim_client *client, unsigned index)
{
    struct key *key = &sim->convergent->keys[index];
    enum type type =
        key->style == STYLE_MIXED ? (enum type)prng_below(&sim->prng, TYPES_COUNT) : key->type;
    bool is_home = regions_of(sim, client->node) == key->home;
    struct convergent_op op = {.verb = choose_verb(sim, key, type, is_home)};

    if (type < TYPE_STRING) {
        unsigned in_use = sim->convergent->elements_in_use;
        key->first += prng_chance(&sim->prng, 8) && key->first + in_use < ELEMENTS_MAX;
        op.element = key->first + (unsigned)prng_below(&sim->prng, in_use);
    }
    if (op.verb == VERB_REMOVE && prng_chance(&sim->prng, 3)) { /* The key must become empty too. */
        op.element = (unsigned)prng_below(&sim->prng, op.element + 1);
    }
    if (op.verb == VERB_EXPIRE) {
        op.amount = choose_ttl_ms(sim, key, is_home);
    } else if (op.verb == VERB_PUT || op.verb == VERB_INCREMENT || op.verb == VERB_SET) {
        if (key->writes[op.element] == ELEMENT_WRITES_MAX) {
            op.verb = VERB_READ;
        } else {
            op.amount = 1ULL << 2 * key->writes[op.element]++;
        }
    }
    send_op(sim, client, index, type, &op);
}

void convergent_on_wake(struct sim *sim, struct sim_client *client)
{
    struct sim_convergent *convergent = sim->convergent;

    if (sim->faults_ended || client->count > 0 || convergent->ops_count >= OPS_MAX) {
        return;
    }
    if (prng_chance(&sim->prng, 4)) {
        client_drop(sim, client->index);
        return;
    }
    if (convergent->has_flushes && prng_chance(&sim->prng, 100)) {
        send_flush(sim, client);
        return;
    }
    uint64_t first = sim->now_ns * (KEYS_COUNT - KEYS_IN_USE) / (sim->swarm.load_ns + 1);
    unsigned index = prng_chance(&sim->prng, 3)
                         ? 0
                         : 1 + (unsigned)(first + prng_below(&sim->prng, KEYS_IN_USE));
    do { /* Some commands are pipelined. */
        convergent->ops_count++;
        send_one(sim, client, index);
    } while (client->count < 3 && prng_chance(&sim->prng, 8));
}

/* -- Replies. */

static bool number_of(const struct resp_value *value, uint64_t *out)
{
    int64_t number = value->integer;
    bool good = value->type == RESP_INTEGER ||
                (value->type == RESP_BULK && bytes_to_i64(value->text, &number));

    *out = (uint64_t)number;
    return good && number > 0;
}

/* Record one element of a read. `value` is NULL for a member of a set. */
static bool note_element(struct convergent_op *op, const struct resp_value *name,
                         const struct resp_value *value)
{
    int64_t element;

    if (name->type != RESP_BULK || name->text.size < 2 ||
        !bytes_to_i64((struct bytes){name->text.data + 1, name->text.size - 1}, &element) ||
        element < 0 || element >= ELEMENTS_MAX || (op->present >> element & 1) != 0) {
        return false;
    }
    op->present |= 1ULL << element;
    return value == NULL || number_of(value, &op->numbers[element]);
}

static bool note_read(const struct key *key, struct convergent_op *op,
                      const struct resp_value *reply)
{
    op->observed = UINT64_MAX;
    op->has_numbers = key->type != TYPE_SET;
    if (key->type >= TYPE_STRING) {
        op->present = reply->type != RESP_NIL;
        return reply->type == RESP_NIL || number_of(reply, &op->numbers[0]);
    }
    bool good = reply->type == RESP_ARRAY || reply->type == RESP_MAP;
    for (uint32_t i = 0; i < reply->items_count && good; i++) {
        const struct resp_value *item = &reply->items[i];
        if (item->items_count == 2) { /* RESP3 nests a member and its score. */
            good = note_element(op, &item->items[0], &item->items[1]);
        } else if (op->has_numbers) {
            good = ++i < reply->items_count && note_element(op, item, &reply->items[i]);
        } else {
            good = note_element(op, item, NULL);
        }
    }
    return good;
}

/* Record what the reply to a write tells about the element before that write. */
static bool note_write(const struct key *key, struct convergent_op *op,
                       const struct resp_value *reply)
{
    uint64_t bit = 1ULL << op->element, total;

    op->has_effect = op->verb == VERB_PUT || op->verb == VERB_SET || reply->integer == 1;
    if (op->verb == VERB_SET) {
        return resp_is_simple(reply, "OK");
    }
    if (op->verb == VERB_INCREMENT) {
        bool good = number_of(reply, &total) && total >= op->amount;
        op->observed = bit;
        op->has_numbers = true;
        op->numbers[op->element] = total - op->amount;
        op->present = total > op->amount ? bit : 0;
        return good;
    }
    if (op->verb == VERB_PUT || op->verb == VERB_REMOVE) {
        op->observed = bit;
        op->present = (reply->integer == 1) == (op->verb == VERB_REMOVE) ? bit : 0;
    }
    return key->type < TYPE_STRING && reply->type == RESP_INTEGER && reply->integer >= 0 &&
           reply->integer <= 1;
}

static void end_op(struct sim *sim, struct convergent_op *op)
{
    op->status = OP_STATUS_DONE;
    op->ret = ++sim->stamp;
    op->ret_ns = sim->now_ns;
    op->timestamp_max = sim->invariants.timestamp_max;
}

static bool on_flushed(struct sim *sim, const struct command *command)
{
    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        struct convergent_history *history = &sim->convergent->keys[i].history;
        for (size_t j = 0; j < history->count; j++) {
            if (history->ops[j].invoke == command->marker) {
                end_op(sim, &history->ops[j]);
                history->ops[j].has_effect = true;
            }
        }
    }
    return true;
}

const char *convergent_key_name(const struct sim *sim, unsigned index)
{
    return sim->convergent->keys[index].name;
}

static bool is_excused(struct sim *sim, unsigned index, unsigned kinds)
{
    return excuses_allow_ever(sim, kinds, subject_of_name(sim, convergent_key_name(sim, index)));
}

static bool may_be_unlisted(struct sim *sim)
{
    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        if (is_excused(sim, i, ANOMALY_UNLISTED)) {
            return true;
        }
    }
    return false;
}

static bool on_listed(struct sim *sim, const struct resp_value *reply)
{
    uint32_t expected = 0, found = 0;

    for (unsigned i = 0; i < KEYS_COUNT; i++) {
        const struct key *key = &sim->convergent->keys[i];
        expected += key->exists;
        for (uint32_t j = 0; j < reply->items_count; j++) {
            found += key->exists && bytes_equal(reply->items[j].text, bytes_of(key->name));
        }
    }
    if ((found != expected || reply->items_count != expected) && !may_be_unlisted(sim)) {
        sim_fail(sim, CHECK_CONVERGENCE, "KEYS lists %u keys, and %u of the %u that have a value",
                 reply->items_count, found, expected);
    }
    sim->convergent->listings_count++;
    return reply->type == RESP_ARRAY;
}

bool convergent_on_reply(struct sim *sim, const struct command *command,
                         const struct resp_value *reply)
{
    if (command->keys[0] == ALL_KEYS) {
        return convergent_is_flush(command) ? on_flushed(sim, command) : on_listed(sim, reply);
    }
    struct key *key = &sim->convergent->keys[command->keys[0]];
    struct convergent_op *op = &key->history.ops[command->ops[0]];

    end_op(sim, op);
    sim_mark(sim, MARK_CONVERGENT_DONE);
    if (key->style == STYLE_MIXED) { /* Only the reply to the audit's DUMP is used. */
        op->present = reply->type == RESP_BULK;
        op->numbers[0] = op->present != 0 ? hash_xxh3(reply->text) : 0;
        return true;
    }
    return op->verb == VERB_READ ? note_read(key, op, reply) : note_write(key, op, reply);
}

void convergent_on_refused(struct sim *sim, const struct command *command)
{
    if (command->keys[0] != ALL_KEYS) {
        struct key *key = &sim->convergent->keys[command->keys[0]];
        key->history.ops[command->ops[0]].status = OP_STATUS_REFUSED;
    }
}

/* -- The audit. */

/* Wait until the audit client of `node` is connected and idle, and return it. Return NULL if the
 * run has failed. */
static struct sim_client *wait_for_client(struct sim *sim, unsigned node, uint64_t until_ns)
{
    struct sim_client *client = &sim->clients.items[CLIENTS_AUDIT + node];

    do {
        if (sim->now_ns > until_ns) {
            sim_fail(sim, CHECK_LIVENESS, "n%u does not serve the convergent keys", node + 1);
        }
        sim_until(sim, sim->now_ns + NS_PER_MS);
    } while (sim->failed == CHECK_NONE && (!client->open || client->count > 0));
    return sim->failed == CHECK_NONE ? client : NULL;
}

/* Read every key through `node`, and return the index of each read in `reads`. */
static void read_all(struct sim *sim, unsigned node, size_t reads[KEYS_COUNT])
{
    uint64_t until_ns = sim->now_ns + AUDIT_MAX_MS * NS_PER_MS;
    struct sim_client *client = wait_for_client(sim, node, until_ns);

    for (unsigned i = 0; i < KEYS_COUNT && client != NULL;) {
        struct key *key = &sim->convergent->keys[i];
        reads[i] = key->history.count;
        send_op(sim, client, i, key->type, &(struct convergent_op){.verb = VERB_READ});
        client = wait_for_client(sim, node, until_ns);
        i += key->history.ops[reads[i]].status == OP_STATUS_DONE;
    }
}

static void list_all(struct sim *sim, unsigned node)
{
    const struct command command = {.kind = COMMAND_CONVERGENT, .keys[0] = ALL_KEYS};
    uint64_t until_ns = sim->now_ns + AUDIT_MAX_MS * NS_PER_MS;
    unsigned before = sim->convergent->listings_count;
    struct sim_client *client;

    while ((client = wait_for_client(sim, node, until_ns)) != NULL &&
           sim->convergent->listings_count == before) {
        send_words(sim, client, &command, "KEYS *", &(struct convergent_op){0});
    }
}

static void audit(struct sim *sim)
{
    size_t first[KEYS_COUNT], reads[KEYS_COUNT];

    read_all(sim, 0, first);
    for (unsigned node = 0; node < sim->swarm.shape.nodes; node++) {
        if (member_has_left(sim, node)) {
            continue;
        }
        read_all(sim, node, reads);
        for (unsigned i = 0; i < KEYS_COUNT && sim->failed == CHECK_NONE; i++) {
            struct key *key = &sim->convergent->keys[i];
            const struct convergent_op *a = &key->history.ops[first[i]];
            const struct convergent_op *b = &key->history.ops[reads[i]];
            key->exists = a->present != 0;
            if (a->present != b->present ||
                memcmp(a->numbers, b->numbers, sizeof(a->numbers)) != 0) {
                sim_fail(sim, CHECK_CONVERGENCE, "n1 and n%u return different values of %s",
                         node + 1, key->name);
            }
        }
        list_all(sim, node);
    }
}

/* Return a key without a value of which `node` still stores a record, or NULL. */
static const struct key *find_garbage(struct sim *sim, unsigned node)
{
    const struct key *found = NULL;
    struct arena arena;
    struct buf record;

    arena_init(&arena, 1024);
    buf_init(&record, SIZE_MAX);
    for (unsigned i = 0; i < KEYS_COUNT && found == NULL; i++) {
        const struct key *key = &sim->convergent->keys[i];
        struct bytes stored =
            key_encode(&arena, (uint8_t)sim->swarm.convergent_database, bytes_of(key->name));
        if (!key->exists && storage_get(sim->nodes[node].storage, STORAGE_DATA, stored,
                                        STORAGE_TIER_ALL, &record) == OK) {
            found = key;
        }
    }
    buf_release(&record);
    arena_release(&arena);
    return found;
}

static void wait_for_collection(struct sim *sim)
{
    uint64_t until_ns = sim->now_ns + COLLECT_MAX_MS * NS_PER_MS;

    for (unsigned node = 0; node < sim->swarm.shape.nodes && sim->failed == CHECK_NONE;) {
        const struct key *key = member_has_left(sim, node) ? NULL : find_garbage(sim, node);
        if (key == NULL) {
            node++;
        } else if (sim->now_ns < until_ns) {
            sim_until(sim, sim->now_ns + 250 * NS_PER_MS);
        } else {
            sim_fail(sim, CHECK_COLLECTED, "n%u still stores %s, which is empty or has expired",
                     node + 1, key->name);
            invariants_explain(sim);
        }
    }
}

void convergent_check(struct sim *sim)
{
    if (sim->convergent == NULL || sim->failed != CHECK_NONE) {
        return;
    }
    sim_until(sim, sim->now_ns + (TTL_MAX_MS + 500) * NS_PER_MS);
    audit(sim);
    for (unsigned i = 0; i < KEYS_COUNT && sim->failed == CHECK_NONE; i++) {
        /* A record that a disk has silently lost can have been the only copy. */
        const struct anomaly anomaly = {.kinds = ANOMALY_UNLISTED | ANOMALY_DISJOINT_QUORUMS,
                                        .subject =
                                            subject_of_name(sim, convergent_key_name(sim, i))};
        /* Excuse: A convergent key that gets commands of several types only has to converge. */
        if (sim->convergent->keys[i].style != STYLE_MIXED) {
            convergent_history_check(sim, &sim->convergent->keys[i].history);
            (void)excuses_withdraw_failure(sim, &anomaly);
        }
    }
    wait_for_collection(sim);
}
