/* tests/lib/checkers/collection_history.c - strict-serializability checker for transactions on
 * collections.
 */
#include "tests/lib/checkers/collection_history.h"

#include "base/hash.h"
#include "base/map.h"

#include <inttypes.h>
#include <string.h>

enum {
    LENGTH_MAX = 512, /* Only COPY and moves between the copies make a list longer than 250. */
    HASH_FIELDS = 60,
    VISITS_MAX = 3000000,
};

/* -- The sequential specification. */

/* The structs of the state have no padding and no stale bytes, so that they can be hashed. */
struct value {
    uint16_t count;
    bool is_string, has_ttl;
    uint8_t elements[LENGTH_MAX];
};

struct state {
    struct value values[COLLECTION_KEYS];
};

/* One operation while it is applied. */
struct step {
    enum value_type type;
    const struct collection_op *op;
    struct value *value, *other;
    uint8_t out[LENGTH_MAX];
};

unsigned collection_position(enum value_type type, uint8_t element)
{
    return type == VALUE_ZSET                                 ? element * 37U % 251
           : type == VALUE_HASH || type == VALUE_PAGED_STRING ? element % (unsigned)HASH_FIELDS
                                                              : element;
}

static bool exists(const struct value *value)
{
    return value->count > 0 || value->is_string;
}

static struct collection_result number(uint32_t number)
{
    return (struct collection_result){COLLECTION_RESULT_NUMBER, number, NULL};
}

static void insert_at(struct value *value, uint32_t at, uint8_t element)
{
    ASSERT(value->count < LENGTH_MAX);
    memmove(&value->elements[at + 1], &value->elements[at], value->count++ - at);
    value->elements[at] = element;
}

/* Return up to `count` elements from rank `first` on, and remove them if `removes`. */
static struct collection_result take(struct step *step, uint32_t first, uint32_t count,
                                     bool removes)
{
    struct value *value = step->value;

    first = MIN(first, (uint32_t)value->count);
    count = MIN(count, value->count - first);
    memcpy(step->out, &value->elements[first], count);
    if (removes) {
        value->count = (uint16_t)(value->count - count);
        memmove(&value->elements[first], &value->elements[first + count], value->count - first);
        memset(&value->elements[value->count], 0, count);
        value->has_ttl = value->has_ttl && value->count > 0;
    }
    return (struct collection_result){COLLECTION_RESULT_ELEMENTS, count, step->out};
}

/* Return the rank of the first element with the position of `element`, or the length. */
static uint32_t find(enum value_type type, const struct value *value, uint8_t element)
{
    uint32_t at = 0;

    while (at < value->count &&
           collection_position(type, value->elements[at]) != collection_position(type, element)) {
        at++;
    }
    return at;
}

/* Return true if the value has grown. */
static bool add(enum value_type type, struct value *value, uint8_t element, bool at_front)
{
    uint32_t at = at_front ? 0 : value->count;

    if (type != VALUE_LIST) {
        at = find(type, value, element);
        if (at < value->count) {
            value->elements[at] = element;
            return false;
        }
        while (at > 0 && collection_position(type, value->elements[at - 1]) >
                             collection_position(type, element)) {
            at--;
        }
    }
    insert_at(value, at, element);
    return true;
}

static struct collection_result add_all(struct step *step)
{
    uint32_t added = 0;

    for (unsigned i = 0; i < step->op->count; i++) {
        added += add(step->type, step->value, (uint8_t)(step->op->first + i),
                     step->op->kind == COLLECTION_PREPEND);
    }
    return number(step->type == VALUE_LIST ? step->value->count : added);
}

static struct collection_result overwrite(struct step *step, unsigned rank)
{
    struct value *value = step->value;

    ASSERT(rank + step->op->count <= LENGTH_MAX);
    for (unsigned i = 0; i < step->op->count; i++) {
        value->elements[rank + i] = (uint8_t)(step->op->first + i);
    }
    value->count = (uint16_t)MAX(value->count, rank + step->op->count);
    return number(value->count);
}

static struct collection_result remove_all(struct step *step)
{
    uint32_t removed = 0;

    for (unsigned i = 0; i < step->op->count; i++) {
        removed +=
            take(step, find(step->type, step->value, (uint8_t)(step->op->first + i)), 1, true)
                .number;
    }
    return number(removed);
}

static struct collection_result move(struct step *step)
{
    bool is_list = step->type == VALUE_LIST;

    if (exists(step->value) && step->other->is_string) {
        return (struct collection_result){.kind = COLLECTION_RESULT_WRONG_TYPE};
    }
    struct collection_result moved =
        take(step, is_list ? 0 : find(step->type, step->value, step->op->first), 1, true);
    if (moved.number > 0) {
        (void)add(step->type, step->other, moved.elements[0], false);
    }
    return is_list ? moved : number(moved.number);
}

static struct collection_result apply_to_elements(struct step *step)
{
    const struct collection_op *op = step->op;
    struct collection_result result;

    switch (op->kind) {
    case COLLECTION_ADD:
    case COLLECTION_PREPEND:
        return step->type == VALUE_PAGED_STRING ? overwrite(step, step->value->count)
                                                : add_all(step);
    case COLLECTION_OVERWRITE:
        return overwrite(step, collection_position(step->type, op->first));
    case COLLECTION_POP:
    case COLLECTION_BLOCKING_POP:
        return take(step, 0, op->count, true);
    case COLLECTION_REMOVE:
        return remove_all(step);
    case COLLECTION_TRIM:
        result = take(step, op->first, op->count, true);
        return step->type == VALUE_LIST ? (struct collection_result){0} : number(result.number);
    case COLLECTION_MOVE:
        return move(step);
    case COLLECTION_READ:
        return take(step, 0, LENGTH_MAX, false);
    case COLLECTION_RANGE:
        return take(step, op->first, op->count, false);
    default:
        ASSERT(op->kind == COLLECTION_LOOKUP);
        result = take(step, find(step->type, step->value, op->first), 1, false);
        return step->type == VALUE_HASH ? result : number(result.number);
    }
}

static struct collection_result apply(struct step *step)
{
    const struct collection_op *op = step->op;
    bool existed = exists(step->value);

    switch (op->kind) {
    case COLLECTION_DELETE:
    case COLLECTION_FLUSH:
    case COLLECTION_SET:
        *step->value = (struct value){0};
        if (op->kind == COLLECTION_SET && step->type == VALUE_PAGED_STRING) {
            (void)overwrite(step, 0);
        } else {
            step->value->is_string = op->kind == COLLECTION_SET;
        }
        return op->kind == COLLECTION_DELETE ? number(existed) : (struct collection_result){0};
    case COLLECTION_RENAME:
    case COLLECTION_COPY:
        if (existed) {
            *step->other = *step->value;
        }
        if (op->kind == COLLECTION_COPY) {
            return number(existed);
        }
        *step->value = (struct value){0};
        return (struct collection_result){.kind = existed ? COLLECTION_RESULT_OK
                                                          : COLLECTION_RESULT_NO_SUCH_KEY};
    case COLLECTION_EXPIRE:
        step->value->has_ttl = existed;
        return number(existed);
    default:
        return step->value->is_string
                   ? (struct collection_result){.kind = COLLECTION_RESULT_WRONG_TYPE}
                   : apply_to_elements(step);
    }
}

static bool results_equal(const struct collection_result *a, const struct collection_result *b)
{
    return a->kind == b->kind && a->number == b->number &&
           (a->kind != COLLECTION_RESULT_ELEMENTS || a->number == 0 ||
            memcmp(a->elements, b->elements, a->number) == 0);
}

/* Apply transaction `index` to `*state`. The keys in the mask `expired` appear absent, but stay as
 * they are unless the transaction gives them a value. Return false if a result differs. */
static bool apply_txn(const struct collection_history *history, uint32_t index, unsigned expired,
                      struct state *state)
{
    const struct collection_txn *txn = &history->txns[index];
    const struct state before = *state;

    for (unsigned key = 0; key < COLLECTION_KEYS; key++) {
        if ((expired >> key & 1) != 0) {
            state->values[key] = (struct value){0};
        }
    }
    for (uint32_t i = 0; i < txn->ops_count; i++) {
        const struct collection_op *op = &txn->ops[i];
        struct step step = {
            history->type, op, &state->values[op->key], &state->values[1 - op->key], {0}};
        const struct collection_result result = apply(&step);
        if (txn->status == SERIAL_COMMITTED && !results_equal(&result, &op->result)) {
            return false;
        }
    }
    for (unsigned key = 0; key < COLLECTION_KEYS; key++) {
        if ((expired >> key & 1) != 0 && !exists(&state->values[key])) {
            state->values[key] = before.values[key];
        }
    }
    return true;
}

/* -- The search. Masks have bit i set for transaction i. */

struct search {
    const struct collection_history *history;
    uint64_t committed, unknown;
    struct map visited; /* By the hash of a state and of the transactions that led to it. */
    uint64_t furthest;  /* The largest set of committed transactions that could be ordered. */
};

static bool extend(struct search *search, uint64_t ordered, const struct state *state);

/* Return true if the order can be completed with transaction `index` next. */
static bool try_next(struct search *search, uint64_t ordered, const struct state *state,
                     uint32_t index)
{
    unsigned with_ttl = (unsigned)state->values[0].has_ttl | (unsigned)state->values[1].has_ttl
                                                                 << 1;

    for (unsigned expired = 0; expired <= with_ttl; expired++) {
        struct state next = *state;
        if ((expired & ~with_ttl) != 0 || !apply_txn(search->history, index, expired, &next)) {
            continue;
        }
        /* An unknown outcome without an effect is the same as an abort. */
        bool counts =
            (search->committed >> index & 1) != 0 || memcmp(&next, state, sizeof(next)) != 0;
        if (counts && extend(search, ordered | 1ULL << index, &next)) {
            return true;
        }
    }
    return false;
}

/* Return true if the transactions `ordered`, which have led to `state`, begin a valid order. */
static bool extend(struct search *search, uint64_t ordered, const struct state *state)
{
    const struct collection_history *history = search->history;
    uint64_t hash = hash_seeded((struct bytes){(const uint8_t *)state, sizeof(*state)}, ordered);
    uint64_t left = search->committed & ~ordered, first_return = UINT64_MAX;

    if (left == 0) {
        return true;
    }
    if (search->visited.count >= VISITS_MAX || map_set(&search->visited, hash, search) != NULL) {
        return false;
    }
    if (__builtin_popcountll(ordered & search->committed) >
        __builtin_popcountll(search->furthest)) {
        search->furthest = ordered & search->committed;
    }
    for (uint32_t i = 0; i < history->count; i++) {
        if ((left >> i & 1) != 0) {
            first_return = MIN(first_return, history->txns[i].ret);
        }
    }
    const uint64_t candidates[] = {left, search->unknown & ~ordered};
    for (uint32_t i = 0; i < 2 * history->count; i++) {
        uint32_t index = i % history->count;
        if ((candidates[i / history->count] >> index & 1) != 0 &&
            history->txns[index].invoke < first_return && try_next(search, ordered, state, index)) {
            return true;
        }
    }
    return false;
}

static void print_txn(const struct collection_txn *txn, bool ordered, struct buf *out)
{
    static const char *const STATUSES[] = {"unknown", "committed", "aborted"};
    static const char *const OPS[] = {
        "add", "prepend", "pop",  "blocking-pop", "remove", "trim", "move",  "overwrite", "delete",
        "set", "rename",  "copy", "expire",       "flush",  "read", "range", "lookup"};
    static const char *const RESULTS[] = {"OK", "number", "elements", "WRONGTYPE", "no-such-key"};

    buf_printf(out, "%c %" PRIu64 "..%" PRIu64 " %s:", ordered ? '+' : ' ', txn->invoke, txn->ret,
               STATUSES[txn->status]);
    for (uint32_t i = 0; i < txn->ops_count; i++) {
        const struct collection_op *op = &txn->ops[i];
        buf_printf(out, " %s(%c, %u, %u)", OPS[op->kind], 'a' + op->key, op->first, op->count);
        if (txn->status == SERIAL_COMMITTED) {
            buf_printf(out, " -> %s %u", RESULTS[op->result.kind], op->result.number);
        }
        for (uint32_t j = 0; op->result.kind == COLLECTION_RESULT_ELEMENTS && j < op->result.number;
             j++) {
            buf_printf(out, "%c%u", j == 0 ? ':' : ',', op->result.elements[j]);
        }
    }
    buf_put_u8(out, '\n');
}

enum collection_verdict collection_history_check(const struct collection_history *history,
                                                 struct buf *out)
{
    struct search search = {.history = history};
    const struct state empty = {0};

    ASSERT(history->count <= COLLECTION_TXNS_MAX);
    for (uint32_t i = 0; i < history->count; i++) {
        search.committed |= (uint64_t)(history->txns[i].status == SERIAL_COMMITTED) << i;
        search.unknown |= (uint64_t)(history->txns[i].status == SERIAL_UNKNOWN) << i;
    }
    map_init(&search.visited);
    bool found = extend(&search, 0, &empty), gave_up = search.visited.count >= VISITS_MAX;
    map_release(&search.visited);
    if (found) {
        return COLLECTION_SERIALIZABLE;
    }
    buf_printf(out, "%s; the longest valid order has the %d transactions marked +\n",
               gave_up ? "the search gave up" : "no serial order exists",
               __builtin_popcountll(search.furthest));
    for (uint32_t i = 0; i < history->count; i++) {
        print_txn(&history->txns[i], (search.furthest >> i & 1) != 0, out);
    }
    return gave_up ? COLLECTION_GAVE_UP : COLLECTION_ANOMALY;
}
