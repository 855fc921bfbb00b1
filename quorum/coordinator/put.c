/* quorum/coordinator/put.c - SET and DEL: creates a version and applies it to the local replica. */
#include "quorum/coordinator/put.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/get.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/vnodes.h"

/* -- Deciding whether to write. */

enum decision put_decide_set(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found)
{
    put_report_previous(coordinator, request, found);
    return DECISION_WRITE;
}

/* An expired value is still deleted, because a replica with a slower clock could return it. */
enum decision put_decide_delete(struct coordinator *coordinator, struct request *request,
                                const struct query_result *found)
{
    const struct object *object = &found->merged.object;
    bool has_value = store_is_unreadable(coordinator->store, request->op.key);

    ASSERT(request->op.kind == OP_DEL);
    put_report_previous(coordinator, request, found);
    for (uint32_t i = 0; i < object->versions_count; i++) {
        has_value = has_value || object->versions[i].kind != VERSION_TOMBSTONE;
    }
    bool agreed =
        found->merged.same && request_has_quorum(request, request_responders(request), request->w);
    bool is_needless =
        agreed && !has_value && !settling_needs_tombstone(coordinator->vnodes, request->partition);
    return is_needless ? DECISION_REPLY : DECISION_WRITE;
}

void put_report_previous(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found)
{
    ASSERT(request_writes(request));
    if (request_reads_key(request)) {
        get_fill_result(coordinator, request, &found->merged);
        /* A DEL of a quarantined record counts as a deletion. */
        request->result.found =
            request->result.found || store_is_unreadable(coordinator->store, request->op.key);
    }
}

/* -- Building the version. */

struct new_version put_build(struct coordinator *coordinator, struct request *request,
                             const struct query_result *found)
{
    const struct merged *merged = &found->merged;
    const struct object *local = found->local.object;
    uint64_t newest = merged->timestamp_max;
    struct new_version write;

    for (uint32_t i = 0; i < local->versions_count; i++) {
        newest = MAX(newest, local->versions[i].timestamp);
    }
    write.replaced = put_replaced_dots(request, found, &write.replaced_count);
    write.version = put_new_version(coordinator, request, newest);
    if (request->op.keep_expiry) {
        const struct version *winner = merged_winner(merged, request->wall_ms);
        write.version.expiry_ms = winner != NULL ? object_expiry(&merged->object, winner) : 0;
    }
    return write;
}

struct dot *put_replaced_dots(struct request *request, const struct query_result *found,
                              uint32_t *count)
{
    const struct merged *merged = &found->merged;
    const struct object *local = found->local.object;
    struct dot *dots =
        ARENA_ARRAY(&request->arena, struct dot, local->versions_count + merged->held_count + 1);

    *count = 0;
    for (uint32_t i = 0; i < local->versions_count; i++) {
        if (put_may_replace(request, local, local->versions[i].dot)) {
            dots[(*count)++] = local->versions[i].dot;
        }
    }
    for (uint32_t i = 0; i < merged->held_count; i++) {
        struct dot dot = merged->held[i];
        if (object_find(local, dot) == NULL && put_may_replace(request, local, dot)) {
            dots[(*count)++] = dot;
        }
    }
    return dots;
}

bool put_may_replace(const struct request *request, const struct object *local, struct dot dot)
{
    const struct version *version = request_find_version(request, local, dot);

    if (version != NULL && version->kind == VERSION_INTENT) { /* Rule 4 of model/txn_model.py. */
        return MUTANT(txn_set_replaces_intent);
    }
    return version == NULL || (version->flags & VERSION_IMPLIED) == 0;
}

struct version put_new_version(struct coordinator *coordinator, const struct request *request,
                               uint64_t after)
{
    const struct op *op = &request->op;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct version version = {
        .dot = vnode_next_dot(partition, coordinator->env->options.actor),
        .timestamp = hlc_next(coordinator->env, after),
        .kind = VERSION_TOMBSTONE,
    };

    if (op->kind == OP_SET || op->kind == OP_CAUSAL_SET) {
        version.kind = VERSION_VALUE;
        version.flags = op->large ? VERSION_LARGE : 0;
        version.expiry_ms = op->expiry_ms;
        version.payload = op->value;
        version.payload_size = op->value.size;
    }
    return version;
}

/* -- Applying the version. */

static struct message *write_message(struct request *request, const struct new_version *write)
{
    struct message *message = ARENA_ARRAY(&request->arena, struct message, 1);

    *message = (struct message){
        .type = MESSAGE_WRITE,
        .partition = request->partition,
        .request = request->id,
        .key = request->op.key,
        .write.versions = arena_copy(&request->arena, &write->version, sizeof(write->version)),
        .write.versions_count = 1,
        .write.replaced = write->replaced,
        .write.replaced_count = write->replaced_count,
    };
    return message;
}

void put_apply(struct coordinator *coordinator, struct request *request,
               const struct operation *operation, const struct query_result *found)
{
    struct arena *step = &coordinator->env->step;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct object updated = object_clone(found->local.object, step);

    ASSERT(request->state == REQUEST_DECIDING);
    ASSERT(request->self != REQUEST_NOT_REPLICA); /* Only a replica issues dots. */
    ASSERT(request_writes(request));
    if (store_is_unreadable(coordinator->store, request->op.key)) {
        store_discard(coordinator->store, request->op.key);
    }
    struct new_version write = operation->build(coordinator, request, found);
    ASSERT(write.version.dot.actor == coordinator->env->options.actor);
    bool is_new = vnode_apply(partition, &updated, &write.version, write.replaced,
                              write.replaced_count, step);
    ASSERT(is_new);

    request->result.dot = write.version.dot;
    request->result.timestamp = write.version.timestamp;
    request->write.message = write_message(request, &write);
    if (operation->amend != NULL) {
        operation->amend(coordinator, request, found, &updated);
    }
    store_save(coordinator->store, request->op.key, &updated, found->local.object);
    vnode_log(coordinator->vnodes, request->partition, write.version.dot, request->op.key);
}
