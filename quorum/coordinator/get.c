/* quorum/coordinator/get.c - the result of a read, once a round of answers has been merged. */
#include "quorum/coordinator/get.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/vnode/vnodes.h"

/* Newest first, as clients see siblings. */
static void sort_siblings(struct version *versions, uint32_t count)
{
    for (uint32_t i = 1; i < count; i++) {
        struct version version = versions[i];
        uint32_t at = i;
        while (at > 0 && version_compare_rank(&versions[at - 1], &version) < 0) {
            versions[at] = versions[at - 1];
            at--;
        }
        versions[at] = version;
    }
}

/* All live versions, and the context: every version there is, so that a write with it replaces the
 * tombstones too. */
static void causal_result(struct request *request, const struct merged *merged)
{
    const struct object *object = &merged->object;
    struct op_result *result = &request->result;
    struct version *siblings = ARENA_ARRAY(&request->arena, struct version, object->versions_count);
    struct seen_dot *context =
        ARENA_ARRAY(&request->arena, struct seen_dot, object->versions_count);
    uint32_t live = 0;

    struct version shown;
    bool found = object_visible_value(object, request->wall_ms, &request->arena, &shown);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        bool winner = found && dot_equal(version->dot, shown.dot);
        context[i] = (struct seen_dot){version->dot, version->timestamp};
        if (winner ||
            (version->kind <= VERSION_STRING && !version_is_gone(version, request->wall_ms))) {
            siblings[live] = winner ? shown : *version; /* Counters are part of the winner. */
            siblings[live].kind = VERSION_STRING;
            siblings[live].payload = arena_copy_bytes(&request->arena, siblings[live].payload);
            live++;
        }
    }
    sort_siblings(siblings, live);
    result->siblings = siblings;
    result->siblings_count = live;
    result->context = context;
    result->context_count = object->versions_count;
}

/* All owners hold all of it: also what has been counted since the value was written. */
static bool is_settled(const struct coordinator *coordinator, const struct request *request,
                       const struct object *object)
{
    const struct vnode *partition = &coordinator->vnodes->partitions[request->partition];

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (!vnode_is_replicated(partition, object->versions[i].dot, request->owners_count,
                                 request->self)) {
            return false;
        }
    }
    return true;
}

/* Who holds any of it holds all. */
static bool is_plain(const struct object *object)
{
    const struct version *only = object->versions;

    return object->versions_count == 0 ||
           (object->versions_count == 1 && only->kind <= VERSION_STRING &&
            (only->flags & (VERSION_CAUSAL | VERSION_TTL_UPDATE)) == 0);
}

void get_result(struct coordinator *coordinator, struct request *request,
                const struct merged *merged)
{
    struct op_result *result = &request->result;
    const struct version *top = merged_winner(merged, request->wall_ms);

    if (request->op.kind == OP_CAUSAL_GET) {
        causal_result(request, merged);
    }
    result->found = top != NULL;
    result->plain = is_plain(&merged->object);
    result->valueless = top != NULL && top->kind == VERSION_COUNTER;
    result->settled = request->op.one_round && is_settled(coordinator, request, &merged->object);
    if (!result->found) {
        for (uint32_t i = 0; i < merged->object.versions_count; i++) {
            result->timestamp = MAX(result->timestamp, merged->object.versions[i].timestamp);
        }
        return;
    }
    result->expiry_ms = object_expiry(&merged->object, top);
    result->timestamp = top->timestamp;
    result->dot = top->dot;
    if (request->op.kind == OP_GET || request->op.want_old) {
        struct version shown = *top;
        (void)object_visible_value(&merged->object, request->wall_ms, &request->arena, &shown);
        result->value = arena_copy_bytes(&request->arena, shown.payload);
        result->large = shown.kind == VERSION_STRING && (shown.flags & VERSION_LARGE) != 0;
    }
}
