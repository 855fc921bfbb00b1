#include "quorum/transfer/sources.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/vnodes.h"

enum {
    REFUSED_MS = 2000, /* How long a source that has refused is skipped. */
    /* A sender is awaited for this long before it is replaced, which can mean a whole new copy. */
    SENDER_DOWN_MS = 5000,
    /* After `ringfort recover`, the other replicas have this long to start. */
    RECOVERY_WAIT_MS = 10000,
};

const uint16_t *sources_list(const struct transfers *transfers, const struct transfer *transfer,
                             unsigned *count)
{
    const struct env *env = transfers->env;
    const struct replica_sets *replicas = &env->replica_sets[transfer->partition];

    if (transfer_fetches_missed_writes(transfer->progress.reason)) {
        return replicas_of(env, transfer->partition, count);
    }
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        *count = replicas->leaving_count;
        return replicas->leaving;
    }
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    *count = set->count;
    return set->members;
}

/* Return how many sources a transfer must merge. After data loss, that is enough to intersect every
 * past read and write quorum, and a quorum of voters if so many are left. 0 means that there is no
 * other replica.
 *
 * For example, N = 3 and W = 2, and n3 has lost its disk. One write was acknowledged by n3 and n1,
 * and another by n3 and n2. Neither n1 nor n2 has both, so n3 needs two sources. */
static unsigned sources_needed(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    unsigned self = replica_set_index(set, env->options.self) >= 0, others = set->count - self;
    unsigned voting =
        MIN((unsigned)MAX(set->r, set->w), placement_other_copies(env, transfer->partition));
    unsigned intersecting = MAX(MAX(set->count - set->w, set->count - set->r) + 1U, voting);

    ASSERT(transfer->progress.reason != TRANSFER_DROPPING);
    if (transfer->progress.reason == TRANSFER_JOINING) {
        return handoff_joins_needed(transfers->vnodes, transfer->partition);
    }
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        return 1;
    }
    if (transfer->merges_all) {
        return placement_other_copies(env, transfer->partition);
    }
    /* The push phase has sent the others every readable write. */
    if (transfer->progress.reason == TRANSFER_CORRUPT) {
        others = placement_other_copies(env, transfer->partition);
    }
    return MUTANT(rebuild_from_one_replica) ? 1 : MIN(others, intersecting);
}

/* Return true if the whole copy of `member` has been merged. */
static bool has_merged(const struct transfer *transfer, uint16_t member)
{
    for (unsigned i = 0; i < transfer->sources.merged_count; i++) {
        if (transfer->sources.merged[i] == member) {
            return true;
        }
    }
    return false;
}

bool sources_are_deadlocked(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    uint32_t deadlocked = transfer->sources.rebuilding & transfer->sources.waiting &
                          transfers->vnodes->partitions[transfer->partition].peers_rebuilding;
    unsigned count, usable = 0;
    const uint16_t *sources = sources_list(transfers, transfer, &count);

    if (deadlocked == 0) {
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        int replica = replica_index(env, transfer->partition, sources[i]);
        bool is_deadlocked = replica >= 0 && (deadlocked >> replica & 1) != 0;
        usable +=
            sources[i] != env->options.self && (!is_deadlocked || has_merged(transfer, sources[i]));
    }
    return usable < sources_needed(transfers, transfer);
}

void transfer_note_waiting(struct transfers *transfers, uint16_t partition, unsigned replica,
                           bool is_waiting)
{
    struct transfer *transfer = transfers->by_partition[partition];
    uint32_t bit = 1U << replica;

    if (transfer == NULL) {
        return;
    }
    if (is_waiting) {
        transfer->sources.waiting |= bit;
    } else {
        transfer->sources.waiting &= ~bit;
    }
}

/* Record that the transfer needs nothing more from `member`. */
static void add_merged(struct transfer *transfer, uint16_t member)
{
    if (transfer->sources.merged_count < QUORUM_REPLICAS_MAX && !has_merged(transfer, member)) {
        transfer->sources.merged[transfer->sources.merged_count++] = member;
    }
}

/* Return the replicas from which a transfer of whole copies must still choose, whatever the number
 * of its sources. It does not wait for a replica that has lost data too, or a region whose disks
 * were all lost would never be rebuilt from the others. */
static uint32_t regional_sources(const struct env *env, const struct transfer *transfer)
{
    const struct replica_list *list = &env->replicas[transfer->partition];
    uint32_t self = list->self >= 0 ? 1U << list->self : 0;
    uint32_t merged = transfer->progress.reason == TRANSFER_JOINING ? self : 0;

    if (transfer->progress.reason == TRANSFER_DRAINING) {
        return 0;
    }
    if (transfer->sources.merged_count > 0) {
        for (unsigned i = 0; i < list->count; i++) {
            merged |= (uint32_t)has_merged(transfer, list->members[i]) << i;
        }
    }
    return placement_regional_sources(env, transfer->partition, merged,
                                      self | transfer->sources.rebuilding);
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

/* Return true if all sources that are still members are live. */
static bool sources_are_live(const struct transfers *transfers, const struct transfer *transfer)
{
    const struct env *env = transfers->env;
    unsigned count;
    const uint16_t *sources = sources_list(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (is_other_copy(env, transfer->partition, sources[i]) &&
            !member_is_live(env, sources[i])) {
            return false;
        }
    }
    return true;
}

/* Return true if a transfer with `merges_all` has merged every source that it waits for. After an
 * accepted loss, the first call starts a limited wait for the sources that are down. */
static bool has_merged_survivors(const struct transfers *transfers, struct transfer *transfer)
{
    const struct env *env = transfers->env;
    unsigned count;
    const uint16_t *sources = sources_list(transfers, transfer, &count);

    ASSERT(transfer->merges_all);
    if (transfer->sources.absent_at_ns == 0) {
        transfer->sources.absent_at_ns = env->now.ns + RECOVERY_WAIT_MS * NS_PER_MS;
    }
    for (unsigned i = 0; i < count; i++) {
        bool is_awaited =
            transfer->is_accepted
                ? member_is_live(env, sources[i]) || env->now.ns < transfer->sources.absent_at_ns
                : is_other_copy(env, transfer->partition, sources[i]);
        if (sources[i] != env->options.self && !has_merged(transfer, sources[i]) && is_awaited) {
            return false;
        }
    }
    return true;
}

/* Return true if all other replicas are live and have reported no dot that this vnode lacks. A
 * catch-up then ends even without its goal, whose dots may have been discarded by a rebuild. */
static bool is_caught_up(const struct transfers *transfers, uint16_t index)
{
    const struct env *env = transfers->env;
    const struct vnode *partition = &transfers->vnodes->partitions[index];
    unsigned count;
    const uint16_t *replicas = replicas_of(env, index, &count);

    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && !replica_is_lost(env, index, i) &&
            (!member_is_live(env, replicas[i]) || !partition->report_valid[i] ||
             !dotset_covers(&partition->vector, &partition->reports[i]))) {
            return false;
        }
    }
    return true;
}

/* Rank a source of a whole copy that has not been merged; 0: it is not needed. The first copy
 * carries nearly all data, so it comes from this node's region if possible. A repeated copy comes
 * when no other is needed. */
static uint64_t copy_score(const struct transfers *transfers, const struct transfer *transfer,
                           uint16_t member)
{
    const struct env *env = transfers->env;
    int replica = replica_index(env, transfer->partition, member);
    bool is_required = replica >= 0 && (regional_sources(env, transfer) >> replica & 1) != 0;

    if (replica >= 0 && (transfer->sources.repeats >> replica & 1) != 0) {
        unsigned copies = transfer->sources.merged_count + replica_count(transfer->sources.repeats);
        if (!transfer->merges_all && copies < sources_needed(transfers, transfer)) {
            return 0;
        }
        /* Corrupt copies come without dots. If all so far were corrupt, any other is better. */
        return transfer->merges_all || transfer->sources.merged_count > 0 ? UINT64_MAX : 1;
    }
    if (!is_required && !transfer->merges_all && transfer->sources.merged_count > 0 &&
        transfer->sources.merged_count >= sources_needed(transfers, transfer)) {
        return 0;
    }
    return (env->members[member].is_remote ? 2U : 4U) + is_required;
}

/* Return how much a source can contribute; 0 means nothing. */
static uint64_t source_score(const struct transfers *transfers, const struct transfer *transfer,
                             unsigned replica, uint16_t member)
{
    const struct vnode *partition = &transfers->vnodes->partitions[transfer->partition];

    ASSERT(replica < 8 * sizeof(transfer->sources.refused));
    if (member == transfers->env->options.self || !member_is_live(transfers->env, member) ||
        (transfer->sources.refused >> replica & 1) != 0) {
        return 0;
    }
    if (transfer->sources.gaps != NULL && (transfer->sources.gaps->known >> replica & 1) != 0) {
        bool is_done =
            (transfer->sources.gaps->uncounted >> replica & 1) != 0 || has_merged(transfer, member);
        return is_done ? 0 : 1; /* It comes last, because the others must supply its writes. */
    }
    if (transfer->progress.reason == TRANSFER_DRAINING) {
        return handoff_has_drained(transfers->vnodes, transfer->partition, member) ? 0 : 1;
    }
    if (!transfer_fetches_missed_writes(transfer->progress.reason)) {
        return has_merged(transfer, member) ? 0 : copy_score(transfers, transfer, member);
    }
    uint64_t missing = partition->report_valid[replica]
                           ? dotset_missing_count(&partition->reports[replica], &partition->vector)
                           : 0;
    /* Another region is chosen only if it has more than twice as much. */
    bool is_preferred = missing > 0 && !transfers->env->members[member].is_remote;
    return is_preferred ? 2 * MIN(missing, UINT64_MAX / 4) + 1 : missing;
}

/* Replace the sender, possibly by QUORUM_MEMBER_NONE. */
static void set_sender(struct transfer *transfer, uint16_t sender)
{
    receiver_set_sender(transfer->receiver, sender);
    transfer->sources.sender_down_ns = 0;
}

/* Pass over the current sender for a while. */
static void skip_sender(const struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *sources = sources_list(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        transfer->sources.refused |= (uint32_t)(sources[i] == receiver_sender(transfer->receiver))
                                     << i;
    }
}

bool sources_choose_sender(struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *replicas = sources_list(transfers, transfer, &count);
    uint64_t best = 0;
    uint16_t sender = receiver_sender(transfer->receiver), chosen = QUORUM_MEMBER_NONE;

    for (unsigned i = 0; i < count; i++) {
        uint64_t score = source_score(transfers, transfer, i, replicas[i]);
        if (replicas[i] == sender && score > 0) {
            transfer->sources.sender_down_ns = 0;
            return true;
        }
        if (score > best) {
            best = score;
            chosen = replicas[i];
        }
    }
    if (sender != QUORUM_MEMBER_NONE && transfer->sources.sender_down_ns == 0) {
        transfer->sources.sender_down_ns = transfers->env->now.ns;
    }
    bool keep_waiting =
        sender != QUORUM_MEMBER_NONE &&
        transfers->env->now.ns - transfer->sources.sender_down_ns < SENDER_DOWN_MS * NS_PER_MS;
    if (keep_waiting || chosen == QUORUM_MEMBER_NONE) {
        return false;
    }
    set_sender(transfer, chosen);
    return true;
}

bool sources_have_enough(const struct transfers *transfers, struct transfer *transfer)
{
    const struct vnode *vnode = &transfers->vnodes->partitions[transfer->partition];

    if (transfer_fetches_missed_writes(transfer->progress.reason)) {
        return dotset_covers(&vnode->vector, &transfer->goal) ||
               (is_caught_up(transfers, transfer->partition) && !MUTANT(transfer_waits_for_lost));
    }
    if (transfer->merges_all) {
        return has_merged_survivors(transfers, transfer);
    }
    /* Without any source, only an operator can end the transfer. */
    unsigned needed = sources_needed(transfers, transfer);
    return (needed > 0 || transfer->progress.reason == TRANSFER_JOINING) &&
           transfer->sources.merged_count >= needed &&
           regional_sources(transfers->env, transfer) == 0;
}

void sources_recover_merged(struct transfer *transfer, uint16_t member)
{
    ASSERT(transfer->sources.merged_count < QUORUM_REPLICAS_MAX);
    transfer->sources.merged[transfer->sources.merged_count++] = member;
}

void sources_reset(struct transfers *transfers, struct transfer *transfer)
{
    transfer->sources.merged_count = 0;
    sources_forget_gaps(transfers, transfer);
    transfer->sources.refused = transfer->sources.rebuilding = transfer->sources.waiting =
        transfer->sources.repeats = 0;
}

void sources_expire_refusals(struct transfer *transfer)
{
    uint64_t waited_ns = transfer->all->env->now.ns - receiver_requested_ns(transfer->receiver);

    if (waited_ns > REFUSED_MS * NS_PER_MS) {
        transfer->sources.refused = 0;
    }
}

/* ---- The answers of a sender ---- */

bool sources_sender_is_last(const struct transfer *transfer)
{
    return transfer->sources.merged_count + 1U >= sources_needed(transfer->all, transfer);
}

bool sources_sender_repeats(const struct transfer *transfer)
{
    uint16_t sender = receiver_sender(transfer->receiver);
    int replica = replica_index(transfer->all->env, transfer->partition, sender);

    return replica >= 0 && (transfer->sources.repeats >> replica & 1) != 0;
}

/* Rule 6 of model/catch_up_model.py. A corrupt copy leaves no dots that would refuse a replaced
 * sibling from the next source. So it counts only when it is merged last, or for the second time.
 */
void sources_on_copied(struct transfer *transfer, uint16_t sender, bool is_corrupt)
{
    int replica = replica_index(transfer->all->env, transfer->partition, sender);
    uint32_t bit = replica >= 0 ? 1U << replica : 0;

    if (is_corrupt && !sources_sender_is_last(transfer) &&
        (bit & ~transfer->sources.repeats) != 0 && !MUTANT(corrupt_copy_merged_once)) {
        transfer->sources.repeats |= bit;
    } else {
        transfer->sources.repeats &= ~bit;
        add_merged(transfer, sender);
    }
}

void sources_on_postponed(struct transfer *transfer)
{
    skip_sender(transfer->all, transfer);
    set_sender(transfer, QUORUM_MEMBER_NONE);
}

bool sources_on_refused(struct transfer *transfer, enum refuse_reason reason)
{
    struct transfers *transfers = transfer->all;
    uint16_t from = receiver_sender(transfer->receiver);

    skip_sender(transfers, transfer);
    int replica = replica_index(transfers->env, transfer->partition, from);
    if (reason == REFUSE_CATCHING_UP && replica >= 0) {
        transfer->sources.rebuilding |= 1U << replica;
    }
    if (reason != REFUSE_BUSY) {
        /* Otherwise two rebuilding nodes could wait for each other forever. */
        set_sender(transfer, QUORUM_MEMBER_NONE);
        if (transfer->is_accepted) {
            add_merged(transfer, from);
        }
    }
    if (reason == REFUSE_CATCHING_UP && transfer->is_unsynced && !transfer->merges_all &&
        sources_are_live(transfers, transfer)) {
        transfer->merges_all = true; /* The source has lost data too: see data_loss_begin. */
        transfer->sources.refused = 0;
        return true;
    }
    return false;
}

/* Sources with corrupt files (model/set_aside_model.py).
 *
 * Such a source sends what it can read. An acknowledged write may have had its only other copy on
 * the disk that is being replaced, so the source counts only if its gaps are known to hide nothing
 * that the vnode lacks. There are two ways to know that:
 *
 *   - The slots of the gaps have the same digests here. They are then not read at all.
 *   - The vnode has gained all of the source's dots from other sources. These are the dots of the
 *     first copy, which steady writers cannot outrun.
 *
 * Otherwise the transfer passes over all its sources again, at growing intervals, because
 * anti-entropy may yet bring the missing writes to an intact one. */

enum {
    GAP_RETRY_MS = 500,     /* The pause doubles with each pass. */
    GAP_PASSES_BLOCKED = 4, /* After so many, the transfer counts as blocked. */
    GAP_PASSES_MAX = 7,     /* After so many, the pause grows no further. */
};

void sources_forget_gaps(struct transfers *transfers, struct transfer *transfer)
{
    if (transfer->sources.gaps == NULL) {
        return;
    }
    transfers->blocked_count -= transfer->sources.gaps->is_blocked;
    for (size_t i = 0; i < ARRAY_COUNT(transfer->sources.gaps->dots); i++) {
        dotset_release(&transfer->sources.gaps->dots[i]);
    }
    mem_free(transfer->sources.gaps);
    transfer->sources.gaps = NULL;
}

bool sources_on_gap(struct transfer *transfer, uint16_t sender, const struct dotset *dots,
                    bool has_readable)
{
    const struct vnode *vnode = &transfer->all->vnodes->partitions[transfer->partition];
    unsigned count, source = 0;
    const uint16_t *sources = sources_list(transfer->all, transfer, &count);

    while (source < count && sources[source] != sender) {
        source++;
    }
    ASSERT(source < count); /* A change of the sources restarts the receiver. */
    if (transfer->sources.gaps == NULL) {
        transfer->sources.gaps = mem_alloc_zero(1, sizeof(*transfer->sources.gaps));
    }
    struct source_gaps *gaps = transfer->sources.gaps;
    uint32_t bit = 1U << source;
    if ((gaps->known & bit) == 0) {
        gaps->known |= bit;
        dotset_copy(&gaps->dots[source], dots);
    }
    if (dotset_covers(&vnode->vector, &gaps->dots[source]) || transfer->is_accepted ||
        MUTANT(gap_ignored)) {
        return true;
    }
    gaps->uncounted |= bit;
    gaps->unread |= has_readable ? 0 : bit;
    return false;
}

/* Count the sources with gaps, after a pass over all sources. The vnode takes their dots, so that
 * the lost writes are never asked for again, and the corrupt stores can be set aside. */
static void give_up_gaps(struct transfers *transfers, struct transfer *transfer)
{
    const struct source_gaps *gaps = transfer->sources.gaps;
    uint16_t partition = transfer->partition;
    unsigned count;
    const uint16_t *sources = sources_list(transfers, transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (((gaps->uncounted & ~gaps->unread) >> i & 1) != 0) {
            log_archive_note_unlogged(transfers->vnodes, partition, &gaps->dots[i]);
            vnode_join_vector(&transfers->vnodes->partitions[partition], &gaps->dots[i]);
        }
        if ((gaps->uncounted >> i & 1) != 0) {
            transfers->receiver_hooks->on_copied(transfer, sources[i], false /* is_corrupt */);
        }
    }
    vnode_checkpoint(transfers->vnodes, partition);
    sources_forget_gaps(transfers, transfer);
    env_log(
        transfers->env, LOG_WARNING,
        "partition %u: an operator has accepted the loss of the records that no replica can read",
        partition);
}

void sources_end_pass(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    struct source_gaps *gaps = transfer->sources.gaps;

    if (gaps == NULL || gaps->uncounted == 0 ||
        receiver_sender(transfer->receiver) != QUORUM_MEMBER_NONE) {
        return;
    }
    unsigned copies = transfer->sources.merged_count + replica_count(gaps->uncounted) +
                      replica_count(transfer->sources.repeats);
    if (copies < sources_needed(transfers, transfer)) {
        return; /* The pass waits for a source that is down or has refused. */
    }
    bool has_read_all = transfer->sources.refused == 0 && sources_are_live(transfers, transfer);
    if (has_read_all && gaps->is_accepted) {
        give_up_gaps(transfers, transfer);
        return;
    }
    if (has_read_all && gaps->passes >= GAP_PASSES_BLOCKED && !gaps->is_blocked) {
        gaps->is_blocked = true;
        transfers->blocked_count++;
        uint32_t first, end;
        partition_slots(env, transfer->partition, &first, &end);
        env_log(
            env, LOG_ERROR,
            "partition %u cannot be copied: a corrupt file of a replica may hold the only copy of "
            "acknowledged writes. To give them up, run `ringfort repair --rebuild --slots %u-%u` "
            "on this node",
            transfer->partition, first, end - 1);
    }
    if (env->now.ns >= gaps->retry_ns) {
        gaps->retry_ns = env->now.ns + ((uint64_t)GAP_RETRY_MS << gaps->passes) * NS_PER_MS;
        gaps->passes = MIN(gaps->passes + 1, (unsigned)GAP_PASSES_MAX);
        gaps->uncounted = gaps->unread = 0;
        transfer->sources.merged_count = 0;
        transfer->sources.repeats = 0;
    }
}

bool transfer_is_blocked(const struct transfers *transfers, uint16_t partition)
{
    const struct transfer *transfer = transfers->by_partition[partition];

    return transfer != NULL && transfer->sources.gaps != NULL && transfer->sources.gaps->is_blocked;
}

bool transfers_have_blocked(const struct transfers *transfers)
{
    return transfers->blocked_count > 0;
}

bool transfer_accept_loss(struct transfers *transfers, uint16_t partition)
{
    if (!transfer_is_blocked(transfers, partition)) {
        return false;
    }
    transfers->by_partition[partition]->sources.gaps->is_accepted = true;
    transfer_schedule_by(&transfers->schedule, 0);
    return true;
}
