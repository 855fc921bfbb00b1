#include "redis/session/coalesce.h"

#include "base/mutant.h"
#include "redis/session/inflight.h"
#include "redis/session/operation.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

struct coalesce_member {
    uint64_t token;
    int64_t increment;
};

struct coalesce_group {
    enum coalesce_kind kind;
    uint32_t capacity, count;
    uint32_t first, end; /* The current operation covers members first to end - 1. */
    int64_t sum;         /* The increments of those members. */
    bool in_flight;
    bool starting;   /* operation_send is on the stack. */
    bool overflowed; /* The last sum overflowed, so the next operation covers one member. */
    struct op op;    /* The operation of the last member. */
    uint8_t *key;    /* An owned copy, because increments can take several operations. */
    struct coalesce_member members[];
};

void coalesce_open(struct clients *clients, enum coalesce_kind kind, uint32_t capacity)
{
    struct coalesce_group *group =
        mem_alloc_zero(1, sizeof(*group) + capacity * sizeof(group->members[0]));

    ASSERT(clients->open_group == NULL);
    ASSERT(kind != COALESCE_NONE);
    group->kind = kind;
    group->capacity = capacity;
    clients->open_group = group;
}

void coalesce_add(struct clients *clients, uint64_t token, const struct op *op)
{
    struct coalesce_group *group = clients->open_group;
    bool is_first = group->count == 0;
    bool want_old = group->op.want_old || op->want_old;

    ASSERT(group->count < group->capacity);
    struct coalesce_member *member = &group->members[group->count++];
    member->token = token;
    if (group->kind == COALESCE_INCR) {
        bool is_integer = bytes_to_i64(op->value, &member->increment);
        ASSERT(is_integer);
    }
    if (is_first) {
        group->key = mem_alloc(op->key.size);
        memcpy(group->key, op->key.data, op->key.size);
    } else {
        inflight_set_weight(clients, inflight_find(clients, token), 0);
    }
    if (is_first || !MUTANT(coalesce_first_only)) {
        group->op = *op;
    }
    group->op.key = (struct bytes){group->key, op->key.size};
    group->op.want_old = want_old;
}

/* Cover up to `count_max` increments with the next operation. Only increments of one sign are
 * summed, so that no intermediate value overflows unless the final value does. */
static void sum_increments(struct coalesce_group *group, uint32_t count_max)
{
    bool has_positive = false, has_negative = false;
    int64_t sum;

    group->sum = 0;
    for (group->end = group->first; group->end < group->first + count_max; group->end++) {
        int64_t increment = group->members[group->end].increment;
        has_positive = has_positive || increment > 0;
        has_negative = has_negative || increment < 0;
        if ((has_positive && has_negative) || __builtin_add_overflow(group->sum, increment, &sum)) {
            break;
        }
        if (group->end == group->first || !MUTANT(coalesce_first_only)) {
            group->sum = sum;
        }
    }
}

/* Start operations until one stays in flight or all members are complete. */
static void advance(struct clients *clients, struct coalesce_group *group)
{
    while (group->first < group->count) {
        struct op op = group->op;
        uint64_t token = group->members[group->first].token;
        struct inflight_entry *entry = inflight_find(clients, token);
        char text[24];

        group->end = group->count;
        if (group->kind == COALESCE_INCR) {
            sum_increments(group, group->overflowed ? 1 : group->count - group->first);
            (void)snprintf(text, sizeof(text), "%" PRId64, group->sum);
            op.value = bytes_of(text);
        }
        ASSERT(group->end > group->first);
        group->in_flight = group->starting = true;
        entry->op.group = group;
        inflight_set_weight(clients, entry, MAX(entry->weight, 1U));
        operation_send(clients, &op, token);
        group->starting = false;
        if (group->in_flight) {
            return;
        }
    }
    coalesce_free(group);
}

void coalesce_start(struct clients *clients)
{
    struct coalesce_group *group = clients->open_group;

    clients->open_group = NULL;
    advance(clients, group);
}

static void complete_members(struct clients *clients, struct coalesce_group *group,
                             const struct op_result *result)
{
    uint32_t first = group->first, end = group->end;
    bool done = result->outcome == OUTCOME_DONE;
    int64_t total = 0;
    bool is_counter = done && group->kind == COALESCE_INCR && bytes_to_i64(result->value, &total);
    uint64_t counter = (uint64_t)total - (uint64_t)group->sum;
    char text[24];

    group->first = end;
    for (uint32_t i = first; i < end; i++) {
        struct op_result own = *result;
        if (done && group->kind != COALESCE_GET) {
            own.found = result->found || i > first; /* The first write has created the key. */
        }
        if (is_counter) {
            counter += (uint64_t)group->members[i].increment;
            (void)snprintf(text, sizeof(text), "%" PRId64, (int64_t)counter);
            own.value = bytes_of(text);
        }
        operation_complete(clients, group->members[i].token, &own);
    }
}

void coalesce_on_result(struct clients *clients, struct coalesce_group *group,
                        const struct op_result *result)
{
    group->in_flight = false;
    if (result->outcome == OUTCOME_NO_QUORUM &&
        group->op.waited_ms + result->waited_ms >= group->op.timeout_ms) {
        group->end = group->count; /* The remaining members have waited just as long. */
    }
    group->overflowed = result->outcome == OUTCOME_OVERFLOW && group->end - group->first > 1;
    if (!group->overflowed) {
        complete_members(clients, group, result);
    }
    if (!group->starting) {
        advance(clients, group);
    }
}

void coalesce_free(struct coalesce_group *group)
{
    if (group != NULL) {
        mem_free(group->key);
        mem_free(group);
    }
}
