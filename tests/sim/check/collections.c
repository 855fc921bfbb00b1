/* tests/sim/check/collections.c - the workload of lists, sets, hashes, sorted sets and paged
 * strings.
 *
 * In a command, `ops[0]` is the pair and `ops[1]` the transaction. An audit has the key there
 * instead, and its invocation time in `marker`. A FLUSHDB has its index in `ops[0]`. */
#include "tests/sim/check/collections.h"

#include <string.h>

#include "tests/sim/sim.h"

enum {
    OPEN_MAX = 6, /* The transactions of a pair that are in flight or have an unknown outcome. */
    /* This leaves room for the flushes and the audit. */
    TXNS_MAX = COLLECTION_TXNS_MAX - (COLLECTION_FLUSHES_MAX + 1) * COLLECTION_KEYS - OPEN_MAX,
    ADD_MAX = 30,
    WORDS_MAX = 2 + 2 * ADD_MAX,
    FLUSH_ONE_IN = 150,
    FIELDS_ONE_IN = 6, /* The share of the commands on field TTLs. */
};

#define LIST (1U << VALUE_LIST)
#define SET (1U << VALUE_SET)
#define ZSET (1U << VALUE_ZSET)
#define HASH (1U << VALUE_HASH)
#define STRING (1U << VALUE_PAGED_STRING)
#define ALL (LIST | SET | ZSET | HASH | STRING)

/* The commands. In their text, K is the key, O the other key, N the count, F the first rank, L the
 * last rank, T a TTL, E the elements, and M the elements or their fields. For a string, S is the
 * elements as one word, P the offset to write them at, and B and Z the first and the last byte. */
static const struct form {
    enum collection_op_kind kind;
    unsigned types;
    const char *text;
    unsigned weight, count_max;
} FORMS[] = {
    {COLLECTION_ADD, LIST, "rpush K E", 24, ADD_MAX},
    {COLLECTION_ADD, SET, "sadd K E", 30, ADD_MAX},
    {COLLECTION_ADD, ZSET, "zadd K E", 30, ADD_MAX},
    {COLLECTION_ADD, HASH, "hset K E", 30, ADD_MAX},
    {COLLECTION_ADD, STRING, "append K S", 20, ADD_MAX},
    {COLLECTION_OVERWRITE, STRING, "setrange K P S", 30, ADD_MAX},
    {COLLECTION_PREPEND, LIST, "lpush K E", 6, ADD_MAX},
    {COLLECTION_POP, LIST, "lpop K N", 10, 20},
    {COLLECTION_POP, ZSET, "zpopmin K N", 8, 20},
    {COLLECTION_BLOCKING_POP, LIST, "blpop K 0.1", 6, 1},
    {COLLECTION_BLOCKING_POP, ZSET, "bzpopmin K 0.1", 4, 1},
    {COLLECTION_REMOVE, LIST, "lrem K 1 M", 3, 1},
    {COLLECTION_REMOVE, SET, "srem K M", 20, ADD_MAX},
    {COLLECTION_REMOVE, ZSET, "zrem K M", 8, ADD_MAX},
    {COLLECTION_REMOVE, HASH, "hdel K M", 20, ADD_MAX},
    {COLLECTION_TRIM, LIST, "ltrim K N -1", 4, 40},
    {COLLECTION_TRIM, ZSET, "zremrangebyrank K F L", 4, 40},
    {COLLECTION_MOVE, LIST, "lmove K O left right", 10, 1},
    {COLLECTION_MOVE, SET, "smove K O M", 8, 1},
    {COLLECTION_DELETE, ALL, "del K", 4, 1},
    {COLLECTION_SET, ALL & ~STRING, "set K text", 1, 1},
    {COLLECTION_SET, STRING, "set K S", 10, ADD_MAX},
    {COLLECTION_RENAME, ALL, "rename K O", 5, 1},
    {COLLECTION_COPY, ALL, "copy K O replace", 2, 1},
    {COLLECTION_EXPIRE, ALL, "pexpire K T", 2, 1},
    {COLLECTION_READ, LIST, "lrange K 0 -1", 14, 1},
    {COLLECTION_READ, SET, "smembers K", 14, 1},
    {COLLECTION_READ, ZSET, "zrange K 0 -1", 14, 1},
    {COLLECTION_READ, HASH, "hgetall K", 14, 1},
    {COLLECTION_READ, STRING, "get K", 14, 1},
    {COLLECTION_RANGE, STRING, "getrange K B Z", 8, 4},
    {COLLECTION_RANGE, LIST, "lrange K F L", 8, 4},
    {COLLECTION_RANGE, ZSET, "zrange K F L", 8, 4},
    {COLLECTION_LOOKUP, SET, "sismember K M", 8, 1},
    {COLLECTION_LOOKUP, HASH, "hget K M", 8, 1},
};

static const struct form *form_of(enum value_type type, enum collection_op_kind kind)
{
    const struct form *form = FORMS;

    while (form->kind != kind || (form->types >> type & 1) == 0) {
        form++;
        ASSERT(form < FORMS + ARRAY_COUNT(FORMS));
    }
    return form;
}

/* -- Commands. */

struct words {
    struct arena arena;
    struct bytes items[WORDS_MAX];
    size_t count;
};

static void add_word(struct words *words, struct bytes word)
{
    ASSERT(words->count < WORDS_MAX);
    words->items[words->count++] = word;
}

static void add_number(struct words *words, uint64_t number)
{
    add_word(words, bytes_of(arena_printf(&words->arena, "%u", (unsigned)number)));
}

/* Return an element's text: '#', the element as one byte, and padding that depends on it. */
static struct bytes element_text(const struct collection_pair *pair, uint8_t element,
                                 struct arena *arena)
{
    bool is_string = pair->history.type == VALUE_PAGED_STRING;
    size_t size = is_string ? pair->element_size_max : 2 + element * 7919U % pair->element_size_max;
    size += !is_string && pair->has_large_elements && element % 16 == 3 ? 140000 : 0;
    uint8_t *text = memset(arena_alloc(arena, size), element, size);

    text[0] = is_string && element == 0 ? 0 : '#';
    return (struct bytes){text, size};
}

static void add_elements(struct words *words, const struct collection_pair *pair,
                         const struct collection_op *op, bool whole)
{
    enum value_type type = pair->history.type;

    for (unsigned i = 0; i < op->count; i++) {
        uint8_t element = (uint8_t)(op->first + i);
        if (type == VALUE_HASH || (type == VALUE_ZSET && whole)) {
            add_number(words, collection_position(type, element));
        }
        if (type != VALUE_HASH || whole) {
            add_word(words, element_text(pair, element, &words->arena));
        }
    }
}

static void add_string_word(struct words *words, const struct collection_pair *pair,
                            const struct collection_op *op, char letter)
{
    uint64_t size = pair->element_size_max;

    if (letter != 'S') {
        add_number(words, letter == 'P' ? collection_position(VALUE_PAGED_STRING, op->first) * size
                          : letter == 'B' ? op->first * size
                                          : (uint64_t)(op->first + op->count) * size - 1);
        return;
    }
    struct buf text = arena_buf(&words->arena, op->count * size);
    for (unsigned i = 0; i < op->count; i++) {
        buf_put_bytes(&text, element_text(pair, (uint8_t)(op->first + i), &words->arena));
    }
    add_word(words, buf_bytes(&text));
}

static void send_op(struct sim *sim, struct sim_client *client, const struct command *command,
                    const struct collection_op *op)
{
    const struct collection_pair *pair = sim->collections.pairs[command->ops[0]];
    struct words words = {0};

    arena_init(&words.arena, 16384);
    for (const char *at = form_of(pair->history.type, op->kind)->text; *at != '\0';) {
        size_t size = strcspn(at, " ");
        if (*at == 'K' || *at == 'O') {
            add_word(&words, bytes_of(arena_printf(
                                 &words.arena, "%s%zu%c", sim->swarm.one_slot ? "{t}" : "",
                                 command->ops[0], 'a' + (op->key ^ (*at == 'O')))));
        } else if (*at == 'E' || *at == 'M') {
            add_elements(&words, pair, op, *at == 'E');
        } else if (*at == 'N' || *at == 'F' || *at == 'L') {
            add_number(&words,
                       *at == 'N' ? op->count : op->first + (*at == 'L' ? op->count - 1U : 0));
        } else if (strchr("SPBZ", *at) != NULL) {
            add_string_word(&words, pair, op, *at);
        } else if (*at == 'T') {
            add_number(&words, 1 + prng_below(&sim->prng, 1500));
        } else {
            add_word(&words, (struct bytes){(const uint8_t *)at, size});
        }
        at += size + (at[size] == ' ');
    }
    client_send(sim, client, command, words.items, words.count);
    arena_release(&words.arena);
}

static const struct form *draw_form(struct sim *sim, enum value_type type, bool in_multi)
{
    for (;;) {
        const struct form *form = &FORMS[prng_below(&sim->prng, ARRAY_COUNT(FORMS))];
        /* The checker lets no key expire during a transaction. */
        bool fits =
            !in_multi || (form->kind != COLLECTION_EXPIRE && form->kind != COLLECTION_BLOCKING_POP);
        if (fits && (form->types >> type & 1) != 0 && prng_below(&sim->prng, 30) < form->weight) {
            return form;
        }
    }
}

static struct collection_op draw_op(struct sim *sim, struct collection_pair *pair, bool in_multi)
{
    const struct form *form = draw_form(sim, pair->history.type, in_multi);
    uint64_t count_max = prng_chance(&sim->prng, 2) ? form->count_max : MIN(form->count_max, 3U);
    struct collection_op op = {
        .kind = form->kind,
        .key = prng_chance(&sim->prng, 3),
        .first = (uint8_t)(1 + prng_below(&sim->prng, pair->elements_count + 1)),
        .count = (uint8_t)(1 + prng_below(&sim->prng, count_max)),
    };

    if (op.kind == COLLECTION_ADD || op.kind == COLLECTION_PREPEND ||
        strchr(form->text, 'S') != NULL) {
        op.first = (uint8_t)(pair->elements_count + 1);
        pair->elements_count += op.count;
        ASSERT(pair->elements_count <= COLLECTION_ELEMENT_MAX);
    } else if (op.kind == COLLECTION_RANGE || op.kind == COLLECTION_TRIM) {
        op.first =
            op.kind == COLLECTION_TRIM && pair->history.type == VALUE_LIST ? 0 : op.first / 4;
    } else {
        op.first = (uint8_t)MIN((unsigned)op.first, COLLECTION_ELEMENT_MAX + 1U - op.count);
    }
    return op;
}

/* Return true if the pair can take another transaction. */
static bool has_room(const struct collection_pair *pair)
{
    unsigned open = 0;

    for (uint32_t i = 0; i < pair->history.count; i++) {
        open += pair->history.txns[i].status == SERIAL_UNKNOWN;
    }
    return open < OPEN_MAX && pair->history.count < TXNS_MAX &&
           pair->elements_count + COLLECTION_OPS_MAX * ADD_MAX <= COLLECTION_ELEMENT_MAX;
}

static void begin_pair(struct sim *sim)
{
    static const enum value_type TYPES[] = {VALUE_LIST,        VALUE_LIST, VALUE_SET,
                                            VALUE_ZSET,        VALUE_HASH, VALUE_PAGED_STRING,
                                            VALUE_PAGED_STRING};
    static const unsigned SIZES[] = {500, 1500, 1500, 5000};
    struct sim_collections *all = &sim->collections;
    struct collection_pair *pair = arena_alloc_zero(&all->arena, sizeof(*pair));

    pair->history.type = TYPES[prng_below(&sim->prng, ARRAY_COUNT(TYPES))];
    pair->element_size_max = SIZES[prng_below(&sim->prng, ARRAY_COUNT(SIZES))];
    pair->has_large_elements =
        sim->swarm.seed % 4 == 0 && sim->swarm.peer_queue_max_bytes >= 16 << 20;
    all->pairs[all->pairs_count++] = pair;
}

static void send_txn(struct sim *sim, struct sim_client *client, unsigned index)
{
    struct collection_pair *pair = sim->collections.pairs[index];
    const struct command command = {.kind = COMMAND_COLLECTION,
                                    .ops = {index, pair->history.count}};
    struct collection_txn *txn = &pair->history.txns[pair->history.count++];

    txn->invoke = ++sim->stamp;
    txn->ops_count = prng_chance(&sim->prng, 4)
                         ? 2 + (uint32_t)prng_below(&sim->prng, COLLECTION_OPS_MAX - 1)
                         : 1;
    for (uint32_t i = 0; i < txn->ops_count; i++) {
        txn->ops[i] = draw_op(sim, pair, txn->ops_count > 1);
    }
    if (txn->ops_count == 1) {
        send_op(sim, client, &command, &txn->ops[0]);
        return;
    }
    client_send(sim, client, &(struct command){.kind = COMMAND_OK}, &BYTES_LITERAL("MULTI"), 1);
    for (uint32_t i = 0; i < txn->ops_count; i++) {
        send_op(sim, client, &(struct command){.kind = COMMAND_QUEUED, .ops[0] = index},
                &txn->ops[i]);
    }
    client_send(sim, client, &command, &BYTES_LITERAL("EXEC"), 1);
}

/* Change fields and their TTLs in one of a few hashes, which are in no history. A TTL ends within
 * the run, or never. */
static void send_fields(struct sim *sim, struct sim_client *client)
{
    static const char *const COMMANDS[][3] = {
        {"hsetex", "px", "T"}, {"hsetex", "px", "T"}, {"hsetex", "keepttl"},
        {"hpexpire", "T"},     {"hpersist"},          {"hsetex", "pxat", "9000000000000"},
        {"hgetdel"},           {"hgetex", "px", "T"}};
    const char *const *command = COMMANDS[prng_below(&sim->prng, ARRAY_COUNT(COMMANDS))];
    const struct collection_pair sizes = {.element_size_max = 1500};
    unsigned first = (unsigned)prng_below(&sim->prng, 20);
    unsigned count = 1 + (unsigned)prng_below(&sim->prng, 12);
    struct words words = {0};

    arena_init(&words.arena, 16384);
    add_word(&words, bytes_of(command[0]));
    add_word(&words,
             bytes_of(arena_printf(&words.arena, "%sfields%u", sim->swarm.one_slot ? "{t}" : "",
                                   (unsigned)prng_below(&sim->prng, 3))));
    for (size_t i = 1; i < 3 && command[i] != NULL; i++) {
        if (*command[i] == 'T') {
            add_number(&words, 1 + prng_below(&sim->prng, 1500));
        } else {
            add_word(&words, bytes_of(command[i]));
        }
    }
    add_word(&words, BYTES_LITERAL("fields"));
    add_number(&words, count);
    for (unsigned i = first; i < first + count; i++) {
        add_number(&words, i);
        if (strcmp(command[0], "hsetex") == 0) {
            add_word(&words, element_text(&sizes, (uint8_t)i, &words.arena));
        }
    }
    client_send(sim, client, &(struct command){.kind = COMMAND_COLLECTION_FIELDS}, words.items,
                words.count);
    arena_release(&words.arena);
}

void collections_send(struct sim *sim, struct sim_client *client)
{
    struct sim_collections *all = &sim->collections;

    ASSERT(client->listener_mode == LISTENER_STANDALONE);
    client_select(sim, client, collections_database(sim));
    if (all->flushes_count < COLLECTION_FLUSHES_MAX && prng_chance(&sim->prng, FLUSH_ONE_IN)) {
        const struct command command = {.kind = COMMAND_COLLECTION_FLUSH,
                                        .ops[0] = all->flushes_count};
        all->flushes[all->flushes_count++].invoke = ++sim->stamp;
        client_send(sim, client, &command, &BYTES_LITERAL("FLUSHDB"), 1);
        return;
    }
    if (all->pairs_count == 0 || !has_room(all->pairs[all->pairs_count - 1])) {
        if (all->pairs_count == COLLECTION_PAIRS_MAX) {
            return;
        }
        begin_pair(sim);
    }
    if (prng_chance(&sim->prng, FIELDS_ONE_IN)) {
        send_fields(sim, client);
    } else {
        send_txn(sim, client, all->pairs_count - 1);
    }
}

/* Return 2 * pair + key for the first key that the audit must still read, or -1. */
static int next_audit(struct sim *sim)
{
    for (unsigned i = 0; sim->converged && i < 2 * sim->collections.pairs_count; i++) {
        if (!sim->collections.pairs[i / 2]->audited[i % 2]) {
            /* A damaged collection may never become readable. */
            return sim->collections.has_audit_error && !collections_are_guaranteed(sim) ? -1
                                                                                        : (int)i;
        }
    }
    return -1;
}

bool collections_send_audit(struct sim *sim, struct sim_client *client)
{
    int next = next_audit(sim);

    if (next >= 0) {
        const struct command command = {.kind = COMMAND_COLLECTION_AUDIT,
                                        .ops = {(size_t)next / 2, (size_t)next % 2},
                                        .marker = ++sim->stamp};
        client_select(sim, client, collections_database(sim));
        send_op(sim, client, &command,
                &(struct collection_op){.kind = COLLECTION_READ, .key = (uint8_t)(next % 2)});
    }
    return next >= 0;
}

bool collections_are_audited(struct sim *sim)
{
    return next_audit(sim) < 0;
}

/* -- Replies. */

/* Append the elements in a reply to `out`. Key names, fields and scores are skipped. Return false
 * if an element is damaged. */
static bool find_elements(const struct collection_pair *pair, const struct resp_value *reply,
                          struct buf *out, struct arena *scratch)
{
    bool good = true;

    for (uint32_t i = 0; i < reply->items_count; i++) {
        good = good && find_elements(pair, &reply->items[i], out, scratch);
    }
    if (reply->type == RESP_BULK && pair->history.type == VALUE_PAGED_STRING) {
        for (struct reader in = reader_of(reply->text); good && reader_left(&in) > 0;) {
            const struct bytes text = reader_bytes(&in, pair->element_size_max);
            good = !in.failed && bytes_equal(text, element_text(pair, text.data[1], scratch));
            buf_put_u8(out, good ? text.data[1] : 0);
        }
    } else if (reply->type == RESP_BULK && reply->text.size >= 2 && reply->text.data[0] == '#') {
        buf_put_u8(out, reply->text.data[1]);
        good = bytes_equal(reply->text, element_text(pair, reply->text.data[1], scratch));
    }
    return good;
}

static void sort_by_position(enum value_type type, uint8_t *elements, size_t count)
{
    for (size_t i = 1; i < count; i++) {
        uint8_t element = elements[i];
        size_t at = i;
        for (; at > 0 &&
               collection_position(type, elements[at - 1]) > collection_position(type, element);
             at--) {
            elements[at] = elements[at - 1];
        }
        elements[at] = element;
    }
}

static bool is_no_such_key(const struct resp_value *reply)
{
    return bytes_equal(reply->text, BYTES_LITERAL("ERR no such key"));
}

bool collections_is_result(struct sim *sim, const struct resp_value *reply)
{
    return resp_is_error(reply, "WRONGTYPE") || is_no_such_key(reply) ||
           (resp_is_error(reply, "ERR") && !collections_are_guaranteed(sim));
}

/* Return false if the reply can be no result. */
static bool take_result(struct sim *sim, const struct collection_pair *pair,
                        const struct resp_value *reply, struct collection_op *op)
{
    struct collection_result *result = &op->result;
    enum value_type type = pair->history.type;
    bool is_size = type == VALUE_PAGED_STRING &&
                   (op->kind == COLLECTION_ADD || op->kind == COLLECTION_OVERWRITE);
    uint32_t unit = is_size ? pair->element_size_max : 1;
    struct arena scratch;
    struct buf elements;

    if (reply->type == RESP_ERROR) {
        result->kind =
            is_no_such_key(reply) ? COLLECTION_RESULT_NO_SUCH_KEY : COLLECTION_RESULT_WRONG_TYPE;
        return collections_is_result(sim, reply);
    }
    if (reply->type == RESP_SIMPLE || reply->type == RESP_INTEGER) {
        result->kind = reply->type == RESP_SIMPLE ? COLLECTION_RESULT_OK : COLLECTION_RESULT_NUMBER;
        result->number = reply->type == RESP_SIMPLE ? 0 : (uint32_t)reply->integer / unit;
        return (reply->type == RESP_INTEGER && reply->integer % unit == 0) ||
               resp_is_simple(reply, "OK");
    }
    arena_init(&scratch, 16384);
    buf_init(&elements, SIZE_MAX);
    bool good = find_elements(pair, reply, &elements, &scratch);
    if (type == VALUE_SET || type == VALUE_HASH) {
        sort_by_position(type, elements.data, elements.size);
    }
    *result = (struct collection_result){
        COLLECTION_RESULT_ELEMENTS, (uint32_t)elements.size,
        arena_copy_bytes(&sim->collections.arena, buf_bytes(&elements)).data};
    buf_release(&elements);
    arena_release(&scratch);
    return good;
}

/* Return the transaction of a command, or NULL for an audit. */
static struct collection_txn *txn_of(struct sim *sim, const struct command *command)
{
    if (command->kind == COMMAND_COLLECTION_FLUSH) {
        return &sim->collections.flushes[command->ops[0]];
    }
    return command->kind == COMMAND_COLLECTION
               ? &sim->collections.pairs[command->ops[0]]->history.txns[command->ops[1]]
               : NULL;
}

bool collections_on_reply(struct sim *sim, const struct command *command,
                          const struct resp_value *reply)
{
    struct collection_txn *txn = txn_of(sim, command);
    struct collection_pair *pair = sim->collections.pairs[command->ops[0]];
    bool good = true;

    /* Excuse: The results of commands on the TTLs of hash fields are in no history. Only their
     * errors, their pages and the removal of expired fields are checked. */
    if (command->kind == COMMAND_COLLECTION_FIELDS) {
        return reply->type != RESP_ERROR || !collections_are_guaranteed(sim);
    }
    if (txn == NULL) {
        if (pair->audited[command->ops[1]]) {
            return true; /* Another node has answered first. */
        }
        pair->audited[command->ops[1]] = true;
        txn = &pair->history.txns[pair->history.count++];
        *txn = (struct collection_txn){
            .invoke = command->marker,
            .ops_count = 1,
            .ops[0] = {.kind = COLLECTION_READ, .key = (uint8_t)command->ops[1]}};
    }
    txn->status = SERIAL_COMMITTED;
    txn->ret = ++sim->stamp;
    if (command->kind == COMMAND_COLLECTION_FLUSH) {
        return resp_is_simple(reply, "OK");
    }
    if (txn->ops_count > 1 && (reply->type != RESP_ARRAY || reply->items_count != txn->ops_count)) {
        return !collections_are_guaranteed(sim);
    }
    sim_mark(sim, MARK_COLLECTION_COMMITTED);
    for (uint32_t i = 0; i < txn->ops_count; i++) {
        good = good &&
               take_result(sim, pair, txn->ops_count > 1 ? &reply->items[i] : reply, &txn->ops[i]);
    }
    return good;
}

void collections_on_refused(struct sim *sim, const struct command *command)
{
    struct collection_txn *txn = txn_of(sim, command);

    if (txn != NULL) {
        txn->status = SERIAL_ABORTED;
    }
}

/* -- The check. */

static void add_effect(struct collection_history *history, struct collection_txn when,
                       struct collection_op op)
{
    ASSERT(history->count < COLLECTION_TXNS_MAX);
    when.ops_count = 1;
    when.ops[0] = op;
    history->txns[history->count++] = when;
}

/* Add what can change the keys besides the pair's own commands. FLUSHDB is atomic only per key. */
static void add_effects(const struct sim_collections *all, struct collection_history *history)
{
    for (unsigned i = 0; i < all->flushes_count * COLLECTION_KEYS; i++) {
        add_effect(history, all->flushes[i / COLLECTION_KEYS],
                   (struct collection_op){.kind = COLLECTION_FLUSH,
                                          .key = (uint8_t)(i % COLLECTION_KEYS)});
    }
}

void collections_check(struct sim *sim)
{
    for (unsigned i = 0; i < sim->collections.pairs_count; i++) {
        struct collection_history *history = &sim->collections.pairs[i]->history;
        struct buf text;
        buf_init(&text, SIZE_MAX);
        add_effects(&sim->collections, history);
        enum collection_verdict verdict = collection_history_check(history, &text);
        if (verdict != COLLECTION_SERIALIZABLE && sim->failed == CHECK_NONE &&
            collections_are_guaranteed(sim)) {
            const uint8_t *line_end = memchr(text.data, '\n', text.size);
            sim_fail(sim, verdict == COLLECTION_GAVE_UP ? CHECK_GAVE_UP : CHECK_SERIALIZABLE,
                     "value type %d, keys %ua and %ub: %.*s", (int)history->type, i, i,
                     (int)(line_end - text.data), (const char *)text.data);
            sim_explain(sim, (const char *)text.data, text.size);
        }
        buf_release(&text);
    }
}

unsigned collections_database(const struct sim *sim)
{
    return sim->swarm.database == 14 ? 13 : 14;
}

struct subject collections_subject(const struct sim *sim)
{
    return (struct subject){.key = subject_of_name(sim, "the collections").key};
}

bool collections_are_guaranteed(struct sim *sim)
{
    /* Excuse: If a lost write or disjoint quorums are excused for the collections at any time of a
     * run, their errors, histories and pages are not checked. */
    return !excuses_allow_ever(sim, ANOMALY_LOST_WRITE | ANOMALY_DISJOINT_QUORUMS,
                               collections_subject(sim));
}

void collections_init(struct sim *sim)
{
    memset(&sim->collections, 0, sizeof(sim->collections));
    arena_init(&sim->collections.arena, 65536);
}

void collections_release(struct sim *sim)
{
    arena_release(&sim->collections.arena);
}
