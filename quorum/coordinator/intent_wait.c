/* quorum/coordinator/intent_wait.c - makes reads wait for the intents of transactions. */
#include "quorum/coordinator/intent_wait.h"

#include "base/mutant.h"
#include "quorum/blob/blob.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/forward.h"
#include "quorum/coordinator/operation.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/vnode/intent_index.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

static void on_resolved(void *context, const struct intent_waiter *waiter)
{
    struct coordinator *coordinator = context;
    struct request *request = request_find(coordinator, waiter->id);

    if (request == NULL || request->state != REQUEST_AWAITING_INTENTS ||
        request->intents.waits != waiter->token) {
        return; /* The request has ended or restarted. */
    }
    if (vnode_is_syncing(coordinator->vnodes, request->partition)) {
        coordinator_restart(coordinator, request); /* The intents may have been lost. */
        return;
    }
    request->intents.resolved = true;
    request_clear_responses(request);
    coordinator_load(coordinator, request, REQUEST_LOADING);
}

/* A value that has expired since the last wait may be revived by a newer intent. */
static bool has_newly_expired(const struct request *request, const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        int64_t expiry_ms = object->versions[i].expiry_ms;
        if (expiry_ms > request->intents.wall_ms && expiry_ms <= request->wall_ms) {
            return true;
        }
    }
    return false;
}

/* With little disk space, a response arrives without a fetch of its large values. */
static bool lacks_large_value(const struct coordinator *coordinator,
                              const struct query_result *found)
{
    const struct object *merged = &found->merged.object;
    struct blob_ref ref;

    for (uint32_t i = 0; i < merged->versions_count; i++) {
        const struct version *version = &merged->versions[i];
        if (version_blob(version, &ref) && object_find(found->local.object, version->dot) == NULL) {
            const struct blob *blob = blob_find(coordinator->blobs, &ref);
            if (blob == NULL || !blob->complete) {
                return true;
            }
        }
    }
    return false;
}

bool intent_wait_refuses(struct coordinator *coordinator, struct request *request,
                         const struct query_result *found, bool is_write)
{
    if (!intent_index_is_blocked(coordinator->intents, request->op.key, &found->merged.object,
                                 !is_write /* with_sole */, &request->result.blocking_partition)) {
        return false;
    }
    request_fail(coordinator, request, OUTCOME_BLOCKED, 0, 0);
    return true;
}

bool intent_wait_suspends(struct coordinator *coordinator, struct request *request,
                          const struct query_result *found)
{
    const struct merged *merged = &found->merged;
    struct env *env = coordinator->env;

    ASSERT(request->state == REQUEST_DECIDING);
    if (!intent_is_present(&merged->object) || MUTANT(txn_read_no_wait) ||
        (request->intents.resolved && !has_newly_expired(request, &merged->object))) {
        return false;
    }
    if (intent_wait_refuses(coordinator, request, found, false /* is_write */)) {
        return true;
    }
    if (lacks_large_value(coordinator, found)) {
        request_clear_responses(request);
        forward_or_refuse(coordinator, request, REFUSE_BUSY);
        return true;
    }
    struct object object = object_clone(found->local.object, &env->step);
    hlc_observe(env, merged->timestamp_max);
    if (vnode_repair(&coordinator->vnodes->partitions[request->partition], &object,
                     merged->object.versions, merged->object.versions_count, merged->lost,
                     merged->lost_count, &env->step)) {
        store_save(coordinator->store, request->op.key, &object, found->local.object);
    } else {
        intent_index_note(coordinator->intents, request->op.key, &object);
    }
    const struct intent_waiter waiter = {.on_resolved = on_resolved,
                                         .context = coordinator,
                                         .id = request->id,
                                         .token = ++request->intents.waits};
    request->intents.wall_ms = request->wall_ms;
    request_move(coordinator, request, REQUEST_AWAITING_INTENTS);
    if (!intent_index_wait(coordinator->intents, request->op.key, waiter)) {
        on_resolved(coordinator, &waiter);
    }
    return true;
}
