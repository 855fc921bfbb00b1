/* quorum/scrub/rebuild_turn.c - ensures that only one replica of a partition is rebuilt at a time.
 *
 * Two replicas that rebuild concurrently would wait for each other, and lose the writes that only
 * they had. So a corrupt replica first asks all others for permission
 * (model/rebuild_lock_model.py). A replica refuses if it is rebuilding, or if it is asking too and
 * has the lower member index. Otherwise it agrees, and withdraws its own request. A grant needs no
 * record: any later request must also go to the replica that received the grant. */
#include "quorum/scrub/rebuild_turn.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/scrub/compare.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/status.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

enum {
    TURN_MS = 1000, /* An unanswered request is repeated after this long. */
};

/* Return true if a vnode has discarded its dot set, or is about to. */
static bool is_rebuilding(const struct scrub *scrub, uint16_t partition)
{
    enum transfer_reason reason = vnode_transfer_reason(scrub->vnodes, partition);

    return reason == TRANSFER_DATA_LOSS || reason == TRANSFER_CORRUPT;
}

/* Return true if a corrupt vnode may be rebuilt now: all other replicas are live, and none is
 * rebuilding. A replica that is only behind is no obstacle, because it may be waiting for this
 * one's writes. A node that has become a replica again first finishes deleting its old data. */
static bool may_rebuild(const struct scrub *scrub, uint16_t partition)
{
    const struct env *env = scrub->env;
    const struct partition_health *health = &scrub->health->partitions[partition];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && !replica_is_lost(env, partition, i) &&
            !member_is_live(env, replicas[i])) {
            return false;
        }
    }
    return health->corrupt && !is_rebuilding(scrub, partition) &&
           vnode_transfer_reason(scrub->vnodes, partition) != TRANSFER_DROPPING &&
           placement_has_other_copy(env, partition) && health->not_before_ns <= env->now.ns &&
           scrub->vnodes->partitions[partition].peers_rebuilding == 0;
}

/* The last grant starts the rebuild. */
static void on_response(struct pending_request *request, uint16_t from,
                        const struct message *response)
{
    struct scrub *scrub = request->context;
    struct env *env = scrub->env;
    struct rebuild_turn *turn = &scrub->turn;
    int replica = replica_index(env, turn->partition, from);
    unsigned count;

    if (replica < 0 || response->scrub_response.reason != 0) {
        pending_remove(env, request);
        return;
    }
    /* If the replica lacks nothing, the push phase can end immediately. */
    if (response->scrub_response.vector != NULL) {
        vnode_set_report(&scrub->vnodes->partitions[turn->partition], (unsigned)replica,
                         &response->scrub_response.vector->vector, scrub->env->now.ns);
    }
    turn->granted_mask |= 1U << replica;
    (void)replicas_of(env, turn->partition, &count);
    uint32_t granted = turn->granted_mask | env->replicas[turn->partition].lost;
    if ((unsigned)__builtin_popcount(granted) + 1 == count) {
        pending_remove(env, request);
        if (may_rebuild(scrub, turn->partition)) {
            rebuild_begin(scrub->transfers, turn->partition);
        }
    }
}

static const struct pending_kind TURN = {
    .responses = PENDING_RESPONSE(MESSAGE_SCRUB_RESPONSE),
    .on_response = on_response,
};

static void request_turn(struct scrub *scrub, uint16_t partition)
{
    struct env *env = scrub->env;
    struct message request = {
        .type = MESSAGE_SCRUB, .partition = partition, .scrub.wants_rebuild = true};
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    ASSERT(scrub->health->partitions[partition].corrupt);
    ASSERT(!is_rebuilding(scrub, partition));
    pending_remove(env, &scrub->turn.request);
    scrub->turn = (struct rebuild_turn){.requested_ns = env->now.ns, .partition = partition};
    pending_add(env, &scrub->turn.request, &TURN, scrub, UINT64_MAX);
    request.request = scrub->turn.request.id;
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && !replica_is_lost(env, partition, i)) {
            send_message(env, replicas[i], &request);
        }
    }
}

void rebuild_turn_next(struct scrub *scrub)
{
    const struct rebuild_turn *turn = &scrub->turn;
    uint32_t partitions = scrub->env->options.partitions_count;

    if (scrub->health->corrupt_count == 0 ||
        (turn->request.id != 0 &&
         scrub->env->now.ns - turn->requested_ns < (uint64_t)TURN_MS * 1000000)) {
        return;
    }
    for (uint32_t p = 0; p < partitions; p++) {
        if (is_rebuilding(scrub, (uint16_t)p)) {
            return; /* A node rebuilds one partition at a time. */
        }
    }
    for (uint32_t i = 1; i <= partitions; i++) {
        uint16_t p = (uint16_t)((turn->partition + i) % partitions);
        if (scrub->health->partitions[p].corrupt && may_rebuild(scrub, p)) {
            request_turn(scrub, p);
            return;
        }
    }
}

void rebuild_turn_on_request(struct scrub *scrub, uint16_t from, const struct message *request)
{
    struct rebuild_turn *turn = &scrub->turn;
    bool asking = turn->request.id != 0 && turn->partition == request->partition;
    struct message response = {.type = MESSAGE_SCRUB_RESPONSE,
                               .partition = request->partition,
                               .request = request->request,
                               .scrub_response = {0}};
    struct message_vector vector = {.partition = request->partition,
                                    .vector = scrub->vnodes->partitions[request->partition].vector};

    if ((is_rebuilding(scrub, request->partition) || (asking && scrub->env->options.self < from)) &&
        !MUTANT(rebuild_concurrent)) {
        response.scrub_response.reason = REFUSE_CATCHING_UP;
    } else if (asking) {
        pending_remove(scrub->env, &turn->request);
    }
    response.scrub_response.vector = response.scrub_response.reason == 0 ? &vector : NULL;
    send_when_durable(scrub->commit, from, &response, group_commit_newest(scrub->commit));
}

bool rebuild_request(struct scrub *scrub, uint16_t partition)
{
    struct env *env = scrub->env;

    if (replica_index(env, partition, env->options.self) < 0) {
        return false;
    }
    if (!placement_has_other_copy(env, partition)) {
        if (env->replica_sets[partition].leaving_count > 0) {
            return false; /* A leaving member may still have the unreadable records. */
        }
        size_t discarded = store_discard_partition(scrub->store, partition);
        if (discarded > 0 && env->replicas[partition].old != 0) {
            health_note_discarded(scrub->health, partition);
        }
        return discarded > 0;
    }
    health_allow_rebuild(scrub->health, partition);
    health_mark_corrupt(scrub->health, partition, "an operator requested the rebuild");
    return true;
}
