/* quorum/coordinator/ttl_update.c - EXPIRE, PERSIST and GETEX: changes the TTL of a stored value.
 */
#include "quorum/coordinator/ttl_update.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/increment.h"
#include "quorum/coordinator/put.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/vnode/vnodes.h"

static bool deletes_key(const struct request *request)
{
    ASSERT(request->op.kind == OP_EXPIRE);
    return (request->op.touch & TOUCH_ENDS) != 0;
}

/* The conditions behave as in Redis 7.0, where no TTL counts as an infinite one. */
static bool conditions_hold(const struct op *op, const struct merged *merged, int64_t wall_ms)
{
    const struct version *winner = merged_winner(merged, wall_ms);
    int64_t expiry_ms = winner != NULL ? object_expiry(&merged->object, winner) : 0;
    bool expires = expiry_ms != 0;

    if (winner == NULL || ((op->touch & TOUCH_NX) != 0 && expires) ||
        ((op->touch & (TOUCH_XX | TOUCH_GT | TOUCH_PERSIST)) != 0 && !expires)) {
        return false;
    }
    bool later = !(op->touch & TOUCH_GT) || op->expiry_ms > expiry_ms;
    bool earlier = !(op->touch & TOUCH_LT) || !expires || op->expiry_ms < expiry_ms;
    return later && earlier;
}

/* Return true if the key has live values from different writes. One TTL cannot cover them all. A
 * collection hides the causal values that rank below it. */
static bool has_siblings(const struct request *request, const struct merged *merged)
{
    const struct version *winner = merged_winner(merged, request->wall_ms);

    ASSERT(winner != NULL); /* conditions_hold has found it. */
    for (uint32_t i = 0; i < merged->object.versions_count && !version_is_head(winner); i++) {
        const struct version *version = &merged->object.versions[i];
        if (version->kind == VERSION_VALUE && winner->kind == VERSION_VALUE &&
            !version_is_gone(version, request->wall_ms) &&
            !dot_equal(version_origin(version), version_origin(winner))) {
            return true;
        }
    }
    return false;
}

enum decision ttl_update_decide(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found)
{
    request->read_only = !conditions_hold(&request->op, &found->merged, request->wall_ms);
    if (request->read_only) {
        return DECISION_READ;
    }
    put_report_previous(coordinator, request, found);
    if (!deletes_key(request) && has_siblings(request, &found->merged)) {
        request_finish(coordinator, request, OUTCOME_SIBLINGS);
        return DECISION_HANDLED;
    }
    return DECISION_WRITE;
}

/* Return true if the object has a counter from the node that issued `dot`. */
static bool has_counter_of_issuer(const struct object *object, struct dot dot)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_COUNTER && dot_issuer(version->dot) == dot_issuer(dot)) {
            return true;
        }
    }
    return false;
}

/* A TTL update replaces only the copies of `value`. Siblings and counters stay. An obsolete counter
 * stays too, because a replica that holds it may lack its successor. A tombstone of the same origin
 * loses by its rank, and is left to tombstone GC. */
static bool is_replaced(const struct object *merged, const struct version *value, struct dot dot)
{
    const struct version *version = object_find(merged, dot);

    if (version == NULL) {
        return !has_counter_of_issuer(merged, dot);
    }
    return version->kind != VERSION_TOMBSTONE &&
           dot_equal(version_origin(version), version_origin(value));
}

struct new_version ttl_update_build(struct coordinator *coordinator, struct request *request,
                                    const struct query_result *found)
{
    const struct object *merged = &found->merged.object;
    struct version created; /* Holds the TTL of a key that has only counters. */
    uint32_t count;

    request->result.removed = 1;
    if (deletes_key(request)) {
        return put_build(coordinator, request, found);
    }
    const struct version *value =
        object_ttl_base(merged, request->wall_ms, &request->arena, &created);
    struct dot *dots = put_replaced_dots(request, found, &count);
    ASSERT(value != NULL);
    struct new_version write = {.version = *value, .replaced = dots};
    for (uint32_t i = 0; i < count; i++) {
        if (is_replaced(merged, value, dots[i])) {
            dots[write.replaced_count++] = dots[i];
        }
    }
    struct version *version = &write.version;
    version->dot = vnode_next_dot(&coordinator->vnodes->partitions[request->partition],
                                  coordinator->env->options.actor);
    version->timestamp = MUTANT(ttl_update_new_timestamp)
                             ? hlc_next(coordinator->env, value->timestamp)
                             : value->timestamp;
    if (value != &created) {
        version->flags |= VERSION_TTL_UPDATE;
        version->origin = version_origin(value);
        version->touches = value->touches + 1;
    }
    version->expiry_ms = (request->op.touch & TOUCH_PERSIST) != 0 ? 0 : request->op.expiry_ms;
    version->payload = arena_copy_bytes(&request->arena, version->payload);
    return write;
}

void ttl_update_amend(struct coordinator *coordinator, struct request *request,
                      const struct query_result *found, struct object *updated)
{
    const struct message *message = request->write.message;

    if (deletes_key(request)) {
        return;
    }
    if (!MUTANT(ttl_update_omits_counts)) {
        increment_amend(coordinator, request, found, updated);
    }
    if (message->write.versions_count > 1 ||
        (message->write.versions[0].flags & (VERSION_TTL_UPDATE | VERSION_TRANSACTIONAL)) !=
            VERSION_TTL_UPDATE) {
        return;
    }
    /* A replica that lacks the value replies REFUSE_VALUE, and then gets the full message. */
    struct version *version =
        arena_copy(&request->arena, message->write.versions, sizeof(*version));
    version->payload = (struct bytes){NULL, 0};
    version->payload_absent = true;
    request->write.short_form = arena_copy(&request->arena, message, sizeof(*message));
    request->write.short_form->write.versions = version;
}
