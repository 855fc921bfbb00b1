/* quorum/coordinator/causal.c - RF.GET, RF.SET and RF.DEL: siblings and causal contexts. */
#include "quorum/coordinator/causal.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/put.h"
#include "quorum/env/env.h"

static void sort_newest_first(struct version *versions, uint32_t count)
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

/* The context includes tombstones and expired versions, so that the next write replaces them. */
enum decision causal_decide_get(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found)
{
    const struct object *object = &found->merged.object;
    struct version *siblings = ARENA_ARRAY(&request->arena, struct version, object->versions_count);
    struct seen_dot *context =
        ARENA_ARRAY(&request->arena, struct seen_dot, object->versions_count);
    uint32_t live = 0, context_count = 0;
    struct version shown;
    bool has_value = object_visible_value(object, request->wall_ms, &request->arena, &shown);

    (void)coordinator;
    ASSERT(request->op.kind == OP_CAUSAL_GET);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        bool winner = has_value && dot_equal(version->dot, shown.dot);
        if (version->kind != VERSION_INTENT) {
            context[context_count++] = (struct seen_dot){version->dot, version->timestamp};
        }
        if (winner ||
            (version->kind <= VERSION_VALUE && !version_is_gone(version, request->wall_ms))) {
            siblings[live] = winner ? shown : *version; /* Counters are added to the winner. */
            siblings[live].kind = VERSION_VALUE;
            siblings[live].payload = arena_copy_bytes(&request->arena, siblings[live].payload);
            live++;
        }
    }
    sort_newest_first(siblings, live);
    request->result.siblings = siblings;
    request->result.siblings_count = live;
    request->result.context = context;
    request->result.context_count = context_count;
    return DECISION_READ;
}

bool causal_exceeds_sibling_limit(const struct coordinator *coordinator,
                                  const struct request *request, const struct object *local)
{
    enum { RESTORED_SIZE_MIN = 1 << 20 }; /* A frame holds this, whatever value_max_bytes is. */
    const struct quorum_options *options = &coordinator->env->options;
    uint64_t count_max = options->siblings_max, size_max = options->value_max_bytes;
    uint32_t remaining = 0;
    uint64_t size = request->op.value.size;

    if (request->op.kind != OP_CAUSAL_SET) {
        return false; /* A delete adds only a tombstone, and is always allowed. */
    }
    for (uint32_t i = 0; i < local->versions_count; i++) {
        bool replaced = false;
        for (uint32_t j = 0; j < request->op.context_count; j++) {
            replaced = replaced || dot_equal(request->op.context[j].dot, local->versions[i].dot);
        }
        remaining += !replaced;
        size += replaced ? 0 : local->versions[i].payload.size;
    }
    /* Each replica applies the limits to its own copy, so concurrent writes can exceed them. */
    if (request->op.restores) {
        count_max *= REPLICA_SET_MAX + 1;
        size_max = MAX(size_max, (uint64_t)RESTORED_SIZE_MIN);
    }
    /* All siblings of a key are sent together, so their values must fit in one frame. */
    return remaining >= count_max || (remaining > 0 && size > size_max);
}

struct new_version causal_build(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found)
{
    const struct op *op = &request->op;
    const struct object *local = found->local.object;
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot, op->context_count + 1);
    struct new_version write = {.replaced = dots};
    uint64_t newest = 0;

    ASSERT(request_is_causal(request));
    request->result.removed = 0;
    for (uint32_t i = 0; i < op->context_count && !MUTANT(context_ignored); i++) {
        const struct version *version = object_find(local, op->context[i].dot);
        request->result.removed += version != NULL && !version_is_gone(version, request->wall_ms);
        if (put_may_replace(request, local, op->context[i].dot)) {
            dots[write.replaced_count++] = op->context[i].dot;
        }
        newest = MAX(newest, op->context[i].timestamp);
    }
    if (op->context_count > 0 || !MUTANT(no_context_replaces_all)) {
        write.version = put_new_version(coordinator, request, newest);
    } else {
        write = put_build(coordinator, request, found);
    }
    write.version.flags |= VERSION_CAUSAL;
    return write;
}

void causal_amend(struct coordinator *coordinator, struct request *request,
                  const struct query_result *found, struct object *updated)
{
    struct message_write *write = &request->write.message->write;
    struct dot *siblings = ARENA_ARRAY(&request->arena, struct dot, updated->versions_count);
    bool no_ttl = true;

    (void)coordinator, (void)found;
    ASSERT((write->versions[0].flags & VERSION_CAUSAL) != 0);
    for (uint32_t i = 0; i < updated->versions_count && !MUTANT(siblings_not_listed); i++) {
        const struct version *version = &updated->versions[i];
        if (version->kind == VERSION_VALUE && !dot_equal(version->dot, write->versions[0].dot)) {
            siblings[write->beside_count++] = version->dot;
            no_ttl = no_ttl && version->expiry_ms == 0;
        }
    }
    write->beside = siblings;
    write->beside_lasting = write->beside_count > 0 && no_ttl;
}
