/* quorum/coordinator/read_repair.c - read repair: writes the merged versions back to the replicas.
 */
#include "quorum/coordinator/read_repair.h"

#include "base/mutant.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/replicate.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/vnode/commit.h"
#include "quorum/vnode/settling.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

static struct message *repair_message(struct request *request, const struct merged *merged)
{
    struct message *message = ARENA_ARRAY(&request->arena, struct message, 1);
    uint32_t count = merged->object.versions_count;
    struct version *versions =
        arena_copy(&request->arena, merged->object.versions, count * sizeof(*versions));

    for (uint32_t i = 0; i < count; i++) {
        versions[i].payload = arena_copy_bytes(&request->arena, versions[i].payload);
        versions[i].expiry_ms = MUTANT(expiry_lost) ? 0 : versions[i].expiry_ms;
    }
    *message = (struct message){
        .type = MESSAGE_REPAIR,
        .partition = request->partition,
        .request = request->id,
        .key = request->op.key,
        .repair.versions = versions,
        .repair.versions_count = count,
        .repair.obsolete =
            arena_copy(&request->arena, merged->lost, merged->lost_count * sizeof(struct dot)),
        .repair.obsolete_count = merged->lost_count,
        .repair.loss_detected = merged->loss_detected,
        .repair.may_be_absent = merged->falsely_denied || !request->result.found,
    };
    return message;
}

bool read_repair_start(struct coordinator *coordinator, struct request *request,
                       const struct query_result *found)
{
    struct env *env = coordinator->env;
    struct vnode *partition = &coordinator->vnodes->partitions[request->partition];
    struct object updated = object_clone(found->local.object, &env->step);
    uint64_t sequence = found->local.sequence;

    ASSERT(!request_writes(request));
    ASSERT(request_wants_payloads(request)); /* A repair must carry the values. */
    env->stats.read_repair_started++;
    request->write.message = repair_message(request, &found->merged);
    const struct message_repair *repair = &request->write.message->repair;
    if (vnode_repair(partition, &updated, repair->versions, repair->versions_count,
                     repair->obsolete, repair->obsolete_count, &env->step)) {
        hlc_observe(env, found->merged.timestamp_max);
        store_save(coordinator->store, request->op.key, &updated, found->local.object);
        sequence = coordinator->commit->sequence;
    }
    if (request_is_ordered(request) && settling_refuses(env, request->write.message, &updated)) {
        return false;
    }
    replicate_repair_when_durable(coordinator, request, sequence);
    return true;
}
