/* quorum/coordinator/get.c - GET: builds the result of a read from the merged responses. */
#include "quorum/coordinator/get.h"

#include "quorum/coordinator/coordinator.h"
#include "quorum/vnode/vnodes.h"

enum decision get_decide(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found)
{
    (void)coordinator, (void)found;
    ASSERT(!op_is_write(request->op.kind));
    return DECISION_READ;
}

/* Return true if every replica is known to have applied every version of the object. */
static bool is_fully_replicated(const struct coordinator *coordinator,
                                const struct request *request, const struct object *object)
{
    const struct vnode *partition = &coordinator->vnodes->partitions[request->partition];

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (!vnode_is_replicated(partition, object->versions[i].dot, request->replicas_count,
                                 request->self)) {
            return false;
        }
    }
    return true;
}

/* Return true if the object is empty, or the result of a single SET or DEL. */
static bool is_plain(const struct object *object)
{
    const struct version *only = object->versions;

    return object->versions_count == 0 ||
           (object->versions_count == 1 && only->kind <= VERSION_VALUE &&
            (only->flags & (VERSION_CAUSAL | VERSION_TTL_UPDATE)) == 0);
}

void get_fill_result(struct coordinator *coordinator, struct request *request,
                     const struct merged *merged)
{
    struct op_result *result = &request->result;
    const struct version *winner = merged_winner(merged, request->wall_ms);

    ASSERT(request->state == REQUEST_DECIDING);
    result->found = winner != NULL;
    result->plain = is_plain(&merged->object);
    result->valueless = winner != NULL && winner->kind == VERSION_COUNTER;
    result->settled =
        request->op.one_round && is_fully_replicated(coordinator, request, &merged->object);
    if (winner == NULL) {
        for (uint32_t i = 0; i < merged->object.versions_count; i++) {
            result->timestamp = MAX(result->timestamp, merged->object.versions[i].timestamp);
        }
        return;
    }
    result->expiry_ms = object_expiry(&merged->object, winner);
    result->timestamp = winner->timestamp;
    result->dot = winner->dot;
    result->type = winner->type;
    if (request->op.kind == OP_GET || request->op.want_old) {
        struct version shown = *winner;
        (void)object_visible_value(&merged->object, request->wall_ms, &request->arena, &shown);
        result->value = arena_copy_bytes(&request->arena, shown.payload);
        result->large = shown.kind == VERSION_VALUE && (shown.flags & VERSION_LARGE) != 0;
    }
}
