/* quorum/coordinator/put.c - what a coordinator writes: to its own copy first, then as a message to
 * the others.
 */
#include "quorum/coordinator/put.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/flush.h"
#include "quorum/coordinator/increment.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/store_discard.h"
#include "quorum/vnode/vnodes.h"

bool put_too_many_siblings(const struct coordinator *coordinator, const struct request *request,
                           const struct object *object)
{
    uint32_t left = 0;
    uint64_t bytes = request->op.value.size;

    if (request->op.kind != OP_CAUSAL_SET) {
        return false; /* A delete always fits: it only ever leaves one tombstone more. */
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        bool replaced = false;
        for (uint32_t j = 0; j < request->op.context_count; j++) {
            replaced = replaced || dot_equal(request->op.context[j].dot, object->versions[i].dot);
        }
        left += !replaced;
        bytes += replaced ? 0 : object->versions[i].payload.size;
    }
    /* All siblings of a key travel together: their values have to fit into one frame. */
    return left >= coordinator->env->options.siblings_max ||
           (left > 0 && bytes > coordinator->env->options.value_max_bytes);
}

/* A counter that is gone goes on in a newer sum of its node. */
static bool counts_on(const struct object *object, struct dot dot)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_COUNTER && dot_issuer(version->dot) == dot_issuer(dot)) {
            return true;
        }
    }
    return false;
}

/* A causal value that is no part of what a touch has seen, or a counter: it stays. So does one that
 * is gone: who still holds it may lack the newer sum, which a touch takes along if it must. A
 * tombstone of the same origin (reap_version) yields by rank, and goes by proof. */
static bool put_spares(struct request *request, const struct merged *merged, struct dot dot)
{
    if (request->op.kind != OP_EXPIRE || request_ends(request)) {
        return false;
    }
    const struct version *version = object_find(&merged->object, dot);
    if (version == NULL) {
        return counts_on(&merged->object, dot);
    }
    struct version fresh;
    const struct version *seen =
        object_ttl_base(&merged->object, request->wall_ms, &request->arena, &fresh);
    return version->kind == VERSION_TOMBSTONE ||
           !dot_equal(version_origin(version), version_origin(seen));
}

/* A version that this node or one who has answered holds; NULL: nobody has told more than its dot.
 */
static const struct version *put_find(const struct request *request, const struct object *object,
                                      struct dot dot)
{
    const struct version *version = object_find(object, dot);

    for (unsigned i = 0; i < request->owners_count && version == NULL; i++) {
        const struct response *answer = &request->query.answers[i];
        for (uint32_t j = 0; j < answer->versions_count && version == NULL; j++) {
            version = dot_equal(answer->versions[j].dot, dot) ? &answer->versions[j] : NULL;
        }
    }
    return version;
}

/* It is an implied tombstone, as who holds it said: outranked and not replaced, see object_drop. Or
 * it ranks above the stamp that the write has, and came meanwhile. */
static bool put_outranks(const struct request *request, const struct object *object, struct dot dot)
{
    const struct version *version = put_find(request, object, dot);
    uint64_t stamp = request->op.stamp;

    return version != NULL &&
           ((version->flags & VERSION_IMPLIED) != 0 || (stamp != 0 && version->timestamp >= stamp));
}

/* The dots this write replaces: what the context names, or everything that anyone was seen to hold.
 */
static struct dot *put_replaced(struct request *request, const struct object *object,
                                const struct merged *merged, uint32_t *count, uint64_t *seen)
{
    uint32_t held = merged != NULL ? merged->held_count : 0;
    uint32_t room = object->versions_count + held + request->op.context_count;
    struct dot *dots = ARENA_ARRAY(&request->arena, struct dot, room + 1);
    bool causal = request_is_causal(request);

    *count = 0;
    *seen = merged != NULL && !causal ? merged->timestamp_max : 0;
    if (causal && !(MUTANT(no_context_replaces_all) && request->op.context_count == 0)) {
        for (uint32_t i = 0; i < request->op.context_count && !MUTANT(context_ignored); i++) {
            struct dot dot = request->op.context[i].dot;
            dots[*count] = dot;
            *count += !put_outranks(request, object, dot);
            *seen = MAX(*seen, request->op.context[i].timestamp);
        }
        return dots;
    }
    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (put_spares(request, merged, object->versions[i].dot)) {
            continue;
        }
        dots[*count] = object->versions[i].dot;
        *count += !put_outranks(request, object, object->versions[i].dot);
        *seen = MAX(*seen, object->versions[i].timestamp);
    }
    for (uint32_t i = 0; i < held; i++) {
        if (object_find(object, merged->held[i]) == NULL &&
            !put_outranks(request, object, merged->held[i]) &&
            !put_spares(request, merged, merged->held[i])) {
            dots[(*count)++] = merged->held[i];
        }
    }
    return dots;
}

/* The value and the rank of what was seen, with another expiry. */
static struct version put_touch(struct coordinator *coordinator, struct request *request,
                                const struct merged *merged)
{
    struct version fresh;
    const struct version *seen =
        object_ttl_base(&merged->object, request->wall_ms, &request->arena, &fresh);
    bool persists = (request->op.touch & TOUCH_PERSIST) != 0;
    struct version version = *seen;

    version.dot = vnode_next_dot(&coordinator->vnodes->partitions[request->partition],
                                 coordinator->env->options.actor);
    version.timestamp = MUTANT(ttl_update_new_timestamp)
                            ? hlc_next(coordinator->env, seen->timestamp)
                            : seen->timestamp;
    if (seen != &fresh) {
        version.flags |= VERSION_TTL_UPDATE;
        version.origin = version_origin(seen);
        version.touches = seen->touches + 1;
    }
    version.expiry_ms = persists ? 0 : request->op.expiry_ms;
    version.payload = arena_copy_bytes(&request->arena, version.payload);
    return version;
}

static struct version put_version(struct coordinator *coordinator, struct request *request,
                                  const struct merged *merged, uint64_t seen)
{
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    bool value = request->op.kind == OP_SET || request->op.kind == OP_CAUSAL_SET;
    struct version version = {
        .dot = vnode_next_dot(partition, coordinator->env->options.actor),
        .timestamp = request->op.stamp != 0 ? request->op.stamp : hlc_next(coordinator->env, seen),
        .kind = value ? VERSION_STRING : VERSION_TOMBSTONE,
        .flags = (uint8_t)((request_is_causal(request) ? VERSION_CAUSAL : 0) |
                           (value && request->op.large ? VERSION_LARGE : 0)),
        .expiry_ms = value ? request->op.expiry_ms : 0,
    };

    if (key_is_range_tombstone(request->op.key)) {
        version.kind = VERSION_RANGE_TOMBSTONE;
        version.flags = VERSION_CAUSAL; /* Only one that knew of it replaces it. */
        request->op.value = flush_payload(coordinator, request, merged, &request->arena);
    }
    if (value) {
        version.payload = request->op.value;
        version.payload_size = request->op.value.size;
    }
    if (request->op.keep_expiry && merged != NULL) {
        const struct version *winner = merged_winner(merged, request->wall_ms);
        version.expiry_ms = winner != NULL ? object_expiry(&merged->object, winner) : 0;
    }
    return version;
}

/* How many live versions a causal delete takes away here. */
static uint32_t put_removed(const struct request *request, const struct object *object)
{
    uint32_t removed = 0;

    for (uint32_t i = 0; i < request->op.context_count; i++) {
        const struct version *version = object_find(object, request->op.context[i].dot);
        removed += version != NULL && !version_is_gone(version, request->wall_ms);
    }
    return removed;
}

/* Which siblings stand beside a causal write: who lacks one that it has known must notice that now,
 * see quorum/coordinator/notfound.c. */
static void put_beside(struct request *request, const struct object *object,
                       struct message *message)
{
    struct dot *beside = ARENA_ARRAY(&request->arena, struct dot, object->versions_count);
    bool lasting = true;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_STRING &&
            !dot_equal(version->dot, message->write.versions->dot) &&
            !MUTANT(siblings_not_listed)) {
            beside[message->write.beside_count++] = version->dot;
            lasting = lasting && version->expiry_ms == 0;
        }
    }
    message->write.beside = beside;
    message->write.beside_lasting = message->write.beside_count > 0 && lasting;
}

void put_write(struct coordinator *coordinator, struct request *request,
               const struct object *before, const struct merged *merged)
{
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct object object = object_clone(before, &coordinator->env->step);
    struct message *message = arena_alloc_zero(&request->arena, sizeof(*message));
    struct version *version = ARENA_ARRAY(&request->arena, struct version, 1);
    uint32_t replaced_count = 0;
    uint64_t seen = 0;

    if (store_is_unreadable(coordinator->store, request->op.key)) {
        store_discard(coordinator->store, request->op.key);
    }
    const struct dot *replaced;
    bool touch = request->op.kind == OP_EXPIRE;
    bool counts = request->op.kind == OP_INCREMENT || request->op.kind == OP_DELETE_EXPIRED;
    if (counts) {
        replaced = increment_version(coordinator, request, merged, version, &replaced_count);
    } else {
        replaced = put_replaced(request, before, merged, &replaced_count, &seen);
        *version = touch && !request_ends(request)
                       ? put_touch(coordinator, request, merged)
                       : put_version(coordinator, request, merged, seen);
    }
    request->result.removed = touch ? 1 : put_removed(request, before);
    request->result.dot = version->dot;
    request->result.timestamp = version->timestamp;

    bool fresh =
        vnode_apply(partition, &object, version, replaced, replaced_count, &coordinator->env->step);
    ASSERT(fresh);
    message->write.versions = version;
    message->write.versions_count = 1;
    message->write.replaced = replaced;
    message->write.replaced_count = replaced_count;
    if (counts || touch) {
        write_take_along(coordinator, request, merged, &object, message);
    }
    if (request_is_causal(request)) {
        put_beside(request, &object, message);
    }
    store_save(coordinator->store, request->op.key, &object, before);
    vnode_log(coordinator->vnodes, request->partition, version->dot, request->op.key);
    message->type = MESSAGE_WRITE;
    message->partition = request->partition;
    message->request = request->id;
    message->key = request->op.key;
    request->write.round = message;
}

uint64_t put_back(struct coordinator *coordinator, struct request *request,
                  const struct object *before, uint64_t sequence, const struct merged *merged)
{
    struct env *env = coordinator->env;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct object object = object_clone(before, &env->step);
    struct message *message = arena_alloc_zero(&request->arena, sizeof(*message));
    uint32_t count = merged->object.versions_count;
    struct version *versions =
        arena_copy(&request->arena, merged->object.versions, count * sizeof(*versions));

    for (uint32_t i = 0; i < count; i++) {
        versions[i].payload = arena_copy_bytes(&request->arena, versions[i].payload);
        versions[i].expiry_ms = MUTANT(expiry_lost) ? 0 : versions[i].expiry_ms;
    }
    message->type = MESSAGE_REPAIR;
    message->partition = request->partition;
    message->request = request->id;
    message->key = request->op.key;
    message->repair.versions = versions;
    message->repair.versions_count = count;
    message->repair.obsolete =
        arena_copy(&request->arena, merged->lost, merged->lost_count * sizeof(struct dot));
    message->repair.obsolete_count = merged->lost_count;
    message->repair.loss_detected = merged->loss_detected;
    request->write.round = message;
    bool changed = vnode_repair(partition, &object, versions, count, message->repair.obsolete,
                                message->repair.obsolete_count, &env->step);
    if (changed) {
        hlc_observe(env, merged->timestamp_max);
        store_save(coordinator->store, request->op.key, &object, before);
        return coordinator->commit->sequence;
    }
    return sequence;
}
