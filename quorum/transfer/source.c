/* quorum/transfer/source.c - chooses the replicas from which a transfer copies. */
#include "quorum/transfer/source.h"

#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/vnodes.h"

/* A sender is replaced after it has been unavailable for this long. */
enum { SENDER_DOWN_MS = 5000 };
/* After `ringfort recover`, the other replicas have this long to start. */
enum { RECOVERY_WAIT_MS = 10000 };

unsigned transfer_sources_needed(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    unsigned self = replica_set_index(set, env->options.self) >= 0, others = set->count - self;
    unsigned intersecting = MAX(set->count - set->w, set->count - set->r) + 1U;

    ASSERT(transfer->progress.reason != SYNC_DROPPING);
    if (transfer->progress.reason == SYNC_JOINING) {
        return handoff_joins_needed(transfers->vnodes, transfer->partition);
    }
    if (transfer->progress.reason == SYNC_DRAINING) {
        return 1;
    }
    if (transfer->merges_all) {
        return placement_other_copies(env, transfer->partition);
    }
    /* The push phase has sent the others every readable write. */
    if (transfer->progress.reason == SYNC_CORRUPT) {
        others = placement_other_copies(env, transfer->partition);
    }
    return MUTANT(rebuild_from_one_replica) ? 1 : MIN(others, intersecting);
}

const uint16_t *transfer_sources(const struct transfers *transfers, const struct transfer *transfer,
                                 unsigned *count)
{
    const struct env *env = transfers->env;
    const struct replica_sets *replicas = &env->replica_sets[transfer->partition];

    if (sync_fetches_missed_writes(transfer->progress.reason)) {
        return replicas_of(env, transfer->partition, count);
    }
    if (transfer->progress.reason == SYNC_DRAINING) {
        *count = replicas->leaving_count;
        return replicas->leaving;
    }
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    *count = set->count;
    return set->members;
}

bool transfer_has_merged(const struct transfer *transfer, uint16_t member)
{
    for (unsigned i = 0; i < transfer->merged_count; i++) {
        if (transfer->merged[i] == member) {
            return true;
        }
    }
    return false;
}

void transfer_add_merged(struct transfer *transfer, uint16_t member)
{
    if (transfer->merged_count < QUORUM_REPLICAS_MAX && !transfer_has_merged(transfer, member)) {
        transfer->merged[transfer->merged_count++] = member;
    }
}

bool transfer_restores_dots(const struct transfer *transfer)
{
    return transfer->merges_all && transfer->goal.count > 0;
}

/* Return true unless `member` is this node or has been removed from the cluster. */
static bool is_other_copy(const struct env *env, uint16_t partition, uint16_t member)
{
    int replica = replica_index(env, partition, member);

    return member != env->options.self &&
           (replica < 0 || !replica_is_lost(env, partition, (unsigned)replica));
}

bool transfer_sources_are_live(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (is_other_copy(env, transfer->partition, sources[i]) &&
            !member_is_live(env, sources[i])) {
            return false;
        }
    }
    return true;
}

bool transfer_has_merged_survivors(const struct transfers *transfers, struct transfer *transfer)
{
    const struct env *env = transfers->env;
    unsigned count;
    const uint16_t *sources = transfer_sources(transfers, transfer, &count);

    ASSERT(transfer->merges_all);
    if (transfer->absent_at_ns == 0) {
        transfer->absent_at_ns = env->now.ns + (uint64_t)RECOVERY_WAIT_MS * 1000000;
    }
    for (unsigned i = 0; i < count; i++) {
        bool is_awaited =
            transfer->is_accepted
                ? member_is_live(env, sources[i]) || env->now.ns < transfer->absent_at_ns
                : is_other_copy(env, transfer->partition, sources[i]);
        if (sources[i] != env->options.self && !transfer_has_merged(transfer, sources[i]) &&
            is_awaited) {
            return false;
        }
    }
    return true;
}

bool transfer_is_caught_up(const struct transfers *transfers, uint16_t index)
{
    const struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && !replica_is_lost(env, index, i) &&
            (!member_is_live(env, replicas[i]) || !partition->report_valid[i] ||
             !dotset_covers(&partition->clock, &partition->reports[i]))) {
            return false;
        }
    }
    return true;
}

/* Return how much a source can contribute; 0 means nothing. */
static uint64_t source_score(const struct transfers *transfers, const struct transfer *transfer,
                             unsigned replica, uint16_t member)
{
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];

    ASSERT(replica < 8 * sizeof(transfer->refused));
    if (member == transfers->env->options.self || !member_is_live(transfers->env, member) ||
        (transfer->refused >> replica & 1) != 0) {
        return 0;
    }
    if (transfer->progress.reason == SYNC_DRAINING) {
        return handoff_has_drained(transfers->vnodes, transfer->partition, member) ? 0 : 1;
    }
    if (!sync_fetches_missed_writes(transfer->progress.reason)) {
        return transfer_has_merged(transfer, member) ? 0 : 1;
    }
    return partition->report_valid[replica]
               ? dotset_missing_count(&partition->reports[replica], &partition->clock)
               : 0;
}

void transfer_drop_sender(struct transfer *transfer)
{
    ASSERT(transfer->merge.chunk == NULL);
    transfer_request_release(transfer);
    transfer->sender = QUORUM_MEMBER_NONE;
    transfer->sender_down_ns = 0;
    transfer->slot_end = 0;
    transfer->needs_other_source = false;
    if (!sync_fetches_missed_writes(transfer->progress.reason)) {
        buf_clear(&transfer->progress.cursor);
        transfer->progress.clock.count = 0;
    }
}

bool transfer_choose_sender(struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *replicas = transfer_sources(transfers, transfer, &count);
    uint64_t best = 0;
    uint16_t chosen = QUORUM_MEMBER_NONE;

    ASSERT(transfer->merge.chunk == NULL);
    for (unsigned i = 0; i < count; i++) {
        uint64_t score = source_score(transfers, transfer, i, replicas[i]);
        if (replicas[i] == transfer->sender && score > 0) {
            transfer->sender_down_ns = 0;
            return true;
        }
        if (score > best) {
            best = score;
            chosen = replicas[i];
        }
    }
    if (transfer->sender != QUORUM_MEMBER_NONE && transfer->sender_down_ns == 0) {
        transfer->sender_down_ns = transfers->env->now.ns;
    }
    bool keep_waiting =
        transfer->sender != QUORUM_MEMBER_NONE &&
        transfers->env->now.ns - transfer->sender_down_ns < (uint64_t)SENDER_DOWN_MS * 1000000;
    if (keep_waiting || chosen == QUORUM_MEMBER_NONE) {
        return false;
    }
    transfer_drop_sender(transfer);
    transfer->sender = chosen;
    return true;
}
