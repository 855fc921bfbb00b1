#include "quorum/transfer/sources.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/record/message.h"
#include "quorum/record/tally.h"
#include "quorum/transfer/receiver.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/vnodes.h"

enum {
    REFUSED_MS = 2000, /* How long a source that has refused is skipped. */
    /* A sender is awaited for this long before it is replaced, because a new sender begins again at
     * the first key. */
    SENDER_DOWN_MS = 5000,
};

/* ---- What is known of the sources ---- */

/* Return true if `member` is a replica, and is in `mask`, which is indexed like the replicas. */
static bool has_replica(const struct transfer *transfer, uint32_t mask, uint16_t member)
{
    int replica = replica_index(transfer->all->env, transfer->partition, member);

    return replica >= 0 && mask_has(mask, (unsigned)replica);
}

bool sources_has_merged(const struct transfer *transfer, uint16_t member)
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
    const uint16_t *sources = transfer->kind->sources(transfer, &count);

    if (deadlocked == 0) {
        return false;
    }
    for (unsigned i = 0; i < count; i++) {
        bool is_deadlocked = has_replica(transfer, deadlocked, sources[i]);
        usable += sources[i] != env->options.self &&
                  (!is_deadlocked || sources_has_merged(transfer, sources[i]));
    }
    return usable < transfer->kind->sources_needed(transfer);
}

void transfer_note_waiting(struct transfers *transfers, uint16_t partition, unsigned replica,
                           bool is_waiting)
{
    struct transfer *transfer = transfers->by_partition[partition];

    if (transfer == NULL) {
        return;
    }
    if (is_waiting) {
        mask_add(&transfer->sources.waiting, replica);
    } else {
        mask_remove(&transfer->sources.waiting, replica);
    }
}

void sources_add_merged(struct transfer *transfer, uint16_t member)
{
    if (transfer->sources.merged_count < QUORUM_REPLICAS_MAX &&
        !sources_has_merged(transfer, member)) {
        transfer->sources.merged[transfer->sources.merged_count++] = member;
    }
}

bool sources_must_repeat(const struct transfer *transfer, uint16_t member)
{
    return has_replica(transfer, transfer->sources.repeats, member);
}

bool sources_is_other_copy(const struct transfer *transfer, uint16_t member)
{
    const struct env *env = transfer->all->env;
    int replica = replica_index(env, transfer->partition, member);

    return member != env->options.self &&
           (replica < 0 || !replica_is_lost(env, transfer->partition, (unsigned)replica));
}

bool sources_are_live(const struct transfer *transfer)
{
    unsigned count;
    const uint16_t *sources = transfer->kind->sources(transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (sources_is_other_copy(transfer, sources[i]) &&
            !member_is_live(transfer->all->env, sources[i])) {
            return false;
        }
    }
    return true;
}

/* ---- Transfers that merge whole copies ---- */

const uint16_t *sources_authoritative(const struct transfer *transfer, unsigned *count)
{
    const struct replica_set *set =
        placement_authoritative_set(transfer->all->env, transfer->partition);

    *count = set->count;
    return set->members;
}

unsigned sources_to_meet_quorums(const struct transfer *transfer, unsigned available)
{
    const struct env *env = transfer->all->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    unsigned voting =
        MIN((unsigned)MAX(set->r, set->w), placement_other_copies(env, transfer->partition));
    struct tally blocking = tally_blocking(tally_of_list(set->count, MIN(set->r, set->w)));
    unsigned intersecting = MAX(blocking.needed[0], voting);

    return MUTANT(rebuild_from_one_replica) ? 1 : MIN(available, intersecting);
}

unsigned sources_needed_after_loss(const struct transfer *transfer)
{
    const struct env *env = transfer->all->env;
    const struct replica_set *set = placement_authoritative_set(env, transfer->partition);
    unsigned self = replica_set_index(set, env->options.self) >= 0;

    return sources_to_meet_quorums(transfer, set->count - self);
}

/* A regional database acknowledges a write once a majority of one region's replicas has it. The
 * number of copies alone does not ensure that one of them has such a write, so some of the copies
 * must come from certain regions (placement_regional_sources).
 *
 * Return the mask of the replicas from which the transfer must still choose for that reason, or 0.
 * A replica that has lost data too is left out, or a region whose disks were all lost would never
 * be rebuilt from the other regions. */
static uint32_t regional_sources(const struct transfer *transfer)
{
    const struct env *env = transfer->all->env;
    const struct replica_list *list = &env->replicas[transfer->partition];
    uint32_t merged = 0, unable = transfer->sources.rebuilding;

    if (list->self >= 0) {
        mask_add(&unable, (unsigned)list->self);
        if (transfer->kind->counts_own_copy) {
            mask_add(&merged, (unsigned)list->self);
        }
    }
    if (transfer->sources.merged_count > 0) {
        for (unsigned i = 0; i < list->count; i++) {
            if (sources_has_merged(transfer, list->members[i])) {
                mask_add(&merged, i);
            }
        }
    }
    return placement_regional_sources(env, transfer->partition, merged, unable);
}

/* The first copy carries nearly all data, so it comes from this node's region if possible. Among
 * equally near sources, one that regional quorums require comes first. */
uint64_t sources_score_region(const struct transfer *transfer, uint16_t member)
{
    bool is_required = has_replica(transfer, regional_sources(transfer), member);

    return (transfer->all->env->members[member].is_remote ? 2U : 4U) + is_required;
}

uint64_t sources_score_copy(const struct transfer *transfer, uint16_t member)
{
    unsigned merged_count = transfer->sources.merged_count;

    if (sources_has_merged(transfer, member)) {
        return 0;
    }
    if (sources_must_repeat(transfer, member)) {
        /* The second merge of a corrupt copy waits until all other copies have been read. */
        unsigned read_count = merged_count + replica_count(transfer->sources.repeats);
        if (read_count < transfer->kind->sources_needed(transfer)) {
            return 0;
        }
        /* A corrupt copy comes without dots. If all copies so far were corrupt, any source that has
         * not been tried is better. */
        return merged_count > 0 ? UINT64_MAX : 1;
    }
    if (merged_count > 0 && merged_count >= transfer->kind->sources_needed(transfer) &&
        !has_replica(transfer, regional_sources(transfer), member)) {
        return 0;
    }
    return sources_score_region(transfer, member);
}

bool sources_have_enough_copies(struct transfer *transfer)
{
    unsigned needed = transfer->kind->sources_needed(transfer);

    /* If the only replica has lost data, there is nothing to restore it from. It does not serve
     * until an operator accepts the loss. */
    if (needed == 0 && !transfer->kind->counts_own_copy) {
        return false;
    }
    return transfer->sources.merged_count >= needed && regional_sources(transfer) == 0;
}

/* ---- The choice of a sender ---- */

/* Return how much `member`, which has this index among the sources, can contribute now. 0 means
 * nothing. */
static uint64_t source_score(const struct transfers *transfers, const struct transfer *transfer,
                             unsigned source, uint16_t member)
{
    const struct unreadable_sources *unreadable = transfer->sources.unreadable;

    ASSERT(source < 8 * sizeof(transfer->sources.refused));
    if (member == transfers->env->options.self || !member_is_live(transfers->env, member) ||
        mask_has(transfer->sources.refused, source)) {
        return 0;
    }
    if (unreadable != NULL && mask_has(unreadable->known, source)) {
        /* A source with an unreadable range comes last, because it counts only once the others have
         * supplied its writes. */
        bool is_done =
            mask_has(unreadable->uncounted, source) || sources_has_merged(transfer, member);
        return is_done ? 0 : 1;
    }
    return transfer->kind->score(transfer, member);
}

/* Replace the sender, possibly by QUORUM_MEMBER_NONE. */
static void set_sender(struct transfer *transfer, uint16_t sender)
{
    receiver_set_sender(transfer->receiver, sender);
    transfer->sources.sender_down_ns = 0;
}

/* Skip the current sender for a while. */
static void skip_sender(struct transfer *transfer)
{
    unsigned count;
    const uint16_t *sources = transfer->kind->sources(transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (sources[i] == receiver_sender(transfer->receiver)) {
            mask_add(&transfer->sources.refused, i);
        }
    }
}

bool sources_choose_sender(struct transfers *transfers, struct transfer *transfer)
{
    unsigned count;
    const uint16_t *replicas = transfer->kind->sources(transfer, &count);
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

void sources_recover_merged(struct transfer *transfer, uint16_t member)
{
    ASSERT(transfer->sources.merged_count < QUORUM_REPLICAS_MAX);
    transfer->sources.merged[transfer->sources.merged_count++] = member;
}

void sources_reset(struct transfers *transfers, struct transfer *transfer)
{
    transfer->sources.merged_count = 0;
    sources_forget_unreadable(transfers, transfer);
    transfer->sources.refused = transfer->sources.rebuilding = transfer->sources.waiting =
        transfer->sources.repeats = 0;
}

void sources_forget_refusals(struct transfer *transfer)
{
    transfer->sources.refused = 0;
}

void sources_expire_refusals(struct transfer *transfer)
{
    uint64_t waited_ns = transfer->all->env->now.ns - receiver_requested_ns(transfer->receiver);

    if (waited_ns > REFUSED_MS * NS_PER_MS) {
        sources_forget_refusals(transfer);
    }
}

/* ---- The answers of a sender ---- */

bool sources_sender_is_last(const struct transfer *transfer)
{
    return transfer->sources.merged_count + 1U >= transfer->kind->sources_needed(transfer);
}

/* Suppose that n3 is being rebuilt. n1 is corrupt, and holds the write B, which has replaced A. n2
 * has missed B, and still holds A. n3 merges n1 first, but gains no dots from a corrupt copy. It
 * therefore accepts A from n2, as a sibling of B. Only a second merge of n1 removes A again.
 *
 * A corrupt copy thus counts only if it is merged last, or for the second time. That is the rule
 * for corrupt senders (rule 6 of model/catch_up_model.py). */
void sources_on_copied(struct transfer *transfer, uint16_t sender, bool is_corrupt)
{
    int replica = replica_index(transfer->all->env, transfer->partition, sender);

    if (replica < 0) {
        sources_add_merged(transfer, sender);
    } else if (is_corrupt && !sources_sender_is_last(transfer) &&
               !mask_has(transfer->sources.repeats, (unsigned)replica) &&
               !MUTANT(corrupt_copy_merged_once)) {
        mask_add(&transfer->sources.repeats, (unsigned)replica);
    } else {
        mask_remove(&transfer->sources.repeats, (unsigned)replica);
        sources_add_merged(transfer, sender);
    }
}

void sources_on_postponed(struct transfer *transfer)
{
    skip_sender(transfer);
    set_sender(transfer, QUORUM_MEMBER_NONE);
}

void sources_on_refused(struct transfer *transfer, enum refuse_reason reason)
{
    uint16_t sender = receiver_sender(transfer->receiver);
    int replica = replica_index(transfer->all->env, transfer->partition, sender);

    skip_sender(transfer);
    if (reason == REFUSE_CATCHING_UP && replica >= 0) {
        mask_add(&transfer->sources.rebuilding, (unsigned)replica);
    }
    /* A busy sender is kept, so that its copy can continue. Any other is given up, or two nodes
     * that are both being rebuilt could wait for each other forever. */
    if (reason != REFUSE_BUSY) {
        set_sender(transfer, QUORUM_MEMBER_NONE);
    }
}

/* ---- Sources with unreadable ranges (model/set_aside_model.py) ----
 *
 * Suppose that n3 is being rebuilt on a new disk, and a corrupt file of n1 hides the keys from `f`
 * to `h`. n1 sends what it can read. But a write of `g` may have been acknowledged by n1 and by the
 * old disk of n3 alone. The copy of n1 therefore counts only if its unreadable ranges are known to
 * hide nothing that n3 lacks. There are two ways to know that:
 *
 *   - The slots of those ranges have the same digests at n3. They are then not read at all.
 *   - n3 has gained all dots of n1 from other sources. It compares with the dots that n1 had when
 *     it was first copied, because the current ones would stay ahead as long as clients write.
 *
 * Otherwise the transfer makes another pass over all its sources, at growing intervals, because
 * anti-entropy may yet bring the missing writes to an intact one. */

enum {
    PASS_RETRY_MS = 500, /* The pause doubles with each pass. */
    PASSES_BLOCKED = 4,  /* After so many, the transfer counts as blocked. */
    PASSES_MAX = 7,      /* After so many, the pause grows no further. */
};

void sources_forget_unreadable(struct transfers *transfers, struct transfer *transfer)
{
    if (transfer->sources.unreadable == NULL) {
        return;
    }
    transfers->blocked_count -= transfer->sources.unreadable->is_blocked;
    for (size_t i = 0; i < ARRAY_COUNT(transfer->sources.unreadable->dots); i++) {
        dotset_release(&transfer->sources.unreadable->dots[i]);
    }
    mem_free(transfer->sources.unreadable);
    transfer->sources.unreadable = NULL;
}

bool sources_on_partly_copied(struct transfer *transfer, uint16_t sender, const struct dotset *dots)
{
    const struct vnode *vnode = &transfer->all->vnodes->partitions[transfer->partition];
    unsigned count, source = 0;
    const uint16_t *sources = transfer->kind->sources(transfer, &count);

    while (source < count && sources[source] != sender) {
        source++;
    }
    ASSERT(source < count); /* A change of the sources restarts the receiver. */
    if (transfer->sources.unreadable == NULL) {
        transfer->sources.unreadable = mem_alloc_zero(1, sizeof(*transfer->sources.unreadable));
    }
    struct unreadable_sources *unreadable = transfer->sources.unreadable;
    if (!mask_has(unreadable->known, source)) {
        mask_add(&unreadable->known, source);
        dotset_copy(&unreadable->dots[source], dots);
    }
    bool accepts_loss =
        transfer->kind->accepts_loss != NULL && transfer->kind->accepts_loss(transfer);
    if (dotset_covers(&vnode->vector, &unreadable->dots[source]) || accepts_loss ||
        MUTANT(unreadable_range_ignored)) {
        return true;
    }
    mask_add(&unreadable->uncounted, source);
    return false;
}

/* An operator has accepted the loss, and a pass has read all that is readable. Count the sources
 * with unreadable ranges as merged. The vnode takes their dots, so that the lost writes are never
 * asked for again, and so that those sources can set their corrupt stores aside. */
static void give_up_unreadable(struct transfers *transfers, struct transfer *transfer)
{
    const struct unreadable_sources *unreadable = transfer->sources.unreadable;
    uint16_t partition = transfer->partition;
    unsigned count;
    const uint16_t *sources = transfer->kind->sources(transfer, &count);

    for (unsigned i = 0; i < count; i++) {
        if (mask_has(unreadable->uncounted, i)) {
            log_archive_note_unlogged(transfers->vnodes, partition, &unreadable->dots[i]);
            vnode_join_vector(&transfers->vnodes->partitions[partition], &unreadable->dots[i]);
            transfers->receiver_hooks->on_copied(transfer, sources[i], false /* is_corrupt */);
        }
    }
    vnode_checkpoint(transfers->vnodes, partition);
    sources_forget_unreadable(transfers, transfer);
    env_log(
        transfers->env, LOG_WARNING,
        "partition %u: an operator has accepted the loss of the records that no replica can read",
        partition);
}

void sources_end_pass(struct transfers *transfers, struct transfer *transfer)
{
    struct env *env = transfers->env;
    struct unreadable_sources *unreadable = transfer->sources.unreadable;

    if (unreadable == NULL || unreadable->uncounted == 0 ||
        receiver_sender(transfer->receiver) != QUORUM_MEMBER_NONE) {
        return;
    }
    unsigned copies = transfer->sources.merged_count + replica_count(unreadable->uncounted) +
                      replica_count(transfer->sources.repeats);
    if (copies < transfer->kind->sources_needed(transfer)) {
        return; /* The pass waits for a source that is down or has refused. */
    }
    bool has_read_all = transfer->sources.refused == 0 && sources_are_live(transfer);
    if (has_read_all && unreadable->is_accepted) {
        give_up_unreadable(transfers, transfer);
        return;
    }
    if (has_read_all && unreadable->passes >= PASSES_BLOCKED && !unreadable->is_blocked) {
        unreadable->is_blocked = true;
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
    if (env->now.ns >= unreadable->retry_ns) {
        unreadable->retry_ns =
            env->now.ns + ((uint64_t)PASS_RETRY_MS << unreadable->passes) * NS_PER_MS;
        unreadable->passes = MIN(unreadable->passes + 1, (unsigned)PASSES_MAX);
        unreadable->uncounted = 0;
        transfer->sources.merged_count = 0;
        transfer->sources.repeats = 0;
    }
}

bool transfer_is_blocked(const struct transfers *transfers, uint16_t partition)
{
    const struct transfer *transfer = transfers->by_partition[partition];

    return transfer != NULL && transfer->sources.unreadable != NULL &&
           transfer->sources.unreadable->is_blocked;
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
    transfers->by_partition[partition]->sources.unreadable->is_accepted = true;
    transfer_schedule_by(&transfers->schedule, 0);
    return true;
}
