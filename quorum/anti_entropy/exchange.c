/* quorum/anti_entropy/exchange.c - anti-entropy rounds: garbage collection, pulls and dot set
 * reports.
 *
 * In each round a node reports the durable dot sets that have changed to the other replicas. It
 * also sends a few members a digest of their last reports, so that a lost report is noticed within
 * DIGEST_ROUNDS rounds. An idle node therefore contacts only a few members per round.
 *
 * Traffic between regions is expensive, so those reports are packed, and a busy partition is in
 * only some of them. That delays repair and garbage collection, but no request. */
#include "quorum/anti_entropy/exchange.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/anti_entropy/pull.h"
#include "quorum/coordinator/quorum_database.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/gc/sweep.h"
#include "quorum/gc/tombstone_gc.h"
#include "quorum/transfer/handoff.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/handoff_state.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/hint_wait.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/orphan_set.h"
#include "quorum/vnode/readiness.h"
#include "quorum/vnode/vnodes.h"

#include <stdlib.h>
#include <string.h>

enum {
    VECTORS_PER_MESSAGE = 256,
    /* At up to 30 bytes each, these fill half of the smallest frame. */
    CLOCK_ENTRIES_PER_MESSAGE = 16384,
    DIGEST_ROUNDS = 16, /* Each member is sent the digests once in this many rounds. */
    /* After a change of replicas, this many rounds send the digest of that partition. */
    DIGEST_EAGER_ROUNDS = 4,
    SPLIT_PARTITIONS_MIN = 16, /* A round over fewer partitions is never split. */
    ROUND_PARTS = 4,           /* A split round visits the partitions in this many steps. */
};

static const uint64_t ROUND_STEP_NS = NS_PER_MS;

static void on_timer(void *context, struct timer *timer);

static void on_pull_timer(void *context, struct timer *timer)
{
    (void)timer;
    pull_request(context);
}

static void on_replicas(void *context, uint16_t partition)
{
    struct anti_entropy *anti_entropy = context;
    struct pull_state *pull = &anti_entropy->pulls[partition];

    memset(pull->missing_since_ns, 0, sizeof(pull->missing_since_ns));
    pull->truncated_by = 0;
    pull->awaited_ns = 0;
    region_lag_on_replicas(&anti_entropy->lag, partition);
    anti_entropy->eager_rounds[partition] = DIGEST_EAGER_ROUNDS;
    anti_entropy_run_now(anti_entropy);
}

static void on_replica_reset(void *context, uint16_t partition, unsigned replica)
{
    struct anti_entropy *anti_entropy = context;

    ASSERT(replica < VNODE_REPLICAS_MAX);
    anti_entropy->pulls[partition].missing_since_ns[replica] = 0;
    anti_entropy->pulls[partition].awaited_ns = 0;
}

static void on_caught_up(void *context, uint16_t partition)
{
    struct anti_entropy *anti_entropy = context;
    const struct replica_list *replicas = &anti_entropy->env->replicas[partition];

    anti_entropy->pulls[partition].truncated_by = 0;
    for (unsigned i = 0; i < replicas->count; i++) {
        if (!mask_has(replicas->local, i)) { /* The new state must not wait for its turn. */
            vnode_report_again(&anti_entropy->vnodes->partitions[partition], i);
        }
    }
}

static void on_rebuild(void *context)
{
    anti_entropy_run_now(context);
}

void anti_entropy_init(struct anti_entropy *anti_entropy, struct vnode_layer *layer,
                       struct transfers *transfers, struct sweep *sweep,
                       struct coordinator *coordinator)
{
    *anti_entropy = (struct anti_entropy){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .orphans = &layer->orphans,
        .health = &layer->health,
        .store = &layer->store,
        .readiness = &layer->readiness,
        .coordinator = coordinator,
        .transfers = transfers,
        .sweep = sweep,
        .timer = {.fire = on_timer, .context = anti_entropy, .rank = TIMER_RANK_ANTI_ENTROPY},
        .pull_timer = {.fire = on_pull_timer, .context = anti_entropy, .rank = TIMER_RANK_PULLS},
    };
    tombstone_pass_init(&anti_entropy->tombstones, anti_entropy->sweep);
    orphan_resolution_init(&anti_entropy->resolution, &layer->orphans, coordinator);
    anti_entropy->pulls =
        mem_alloc_zero(anti_entropy->env->options.partitions_count, sizeof(struct pull_state));
    anti_entropy->own = mem_alloc_zero(layer->env->options.partitions_count, sizeof(uint16_t));
    region_lag_init(&anti_entropy->lag, anti_entropy->vnodes);
    anti_entropy->eager_rounds =
        mem_alloc_zero(layer->env->options.partitions_count, sizeof(uint8_t));
    vnodes_observe(anti_entropy->vnodes,
                   (struct vnode_observer){.context = anti_entropy,
                                           .on_replicas = on_replicas,
                                           .on_replica_reset = on_replica_reset,
                                           .on_caught_up = on_caught_up,
                                           .on_rebuild = on_rebuild});
}

void anti_entropy_release(struct anti_entropy *anti_entropy)
{
    region_lag_release(&anti_entropy->lag);
    mem_free(anti_entropy->own);
    mem_free(anti_entropy->eager_rounds);
    for (uint32_t p = 0; p < anti_entropy->env->options.partitions_count; p++) {
        dotset_release(&anti_entropy->pulls[p].awaited);
    }
    mem_free(anti_entropy->pulls);
}

/* What a report says of a vnode, besides its dot set. */
struct reported_state {
    bool is_excluded, is_behind, awaits_hints;
};

/* Return the digest of a report. */
static uint64_t digest_of(const struct dotset *vector, uint64_t epoch, struct reported_state state)
{
    uint64_t digest = dotset_digest(vector) ^ (state.is_excluded ? 0x73796e63696e6721U : 0);

    digest ^= state.is_behind ? 0x626568696e642121U : 0;
    digest ^= state.awaits_hints ? 0x68696e7473212121U : 0;
    digest ^= (epoch - 1) * 0x9e3779b97f4a7c15U;

    return digest;
}

/* Send a member the digests of its last reports, all of them if its turn has come, and otherwise
 * those of the partitions that have new replicas. */
static void send_digests(struct anti_entropy *anti_entropy, uint16_t member)
{
    ASSERT(member != anti_entropy->env->options.self);

    struct env *env = anti_entropy->env;
    bool has_turn = (anti_entropy->vnodes->round + member) % DIGEST_ROUNDS == 0;
    struct message_report_digest *digests =
        ARENA_ARRAY(&env->step, struct message_report_digest, anti_entropy->own_count);
    struct message message = {.type = MESSAGE_REPORT, .report.digests = digests};

    for (uint32_t i = 0; i < anti_entropy->own_count; i++) {
        uint16_t p = anti_entropy->own[i];
        /* A member that did not know the new epoch has ignored its reports, so check soon. */
        if (!has_turn && anti_entropy->eager_rounds[p] == 0) {
            continue;
        }
        int theirs = replica_index(env, p, member);
        if (theirs < 0) {
            continue;
        }
        const struct vnode *partition = &anti_entropy->vnodes->partitions[p];
        const struct reported_state state = {
            .is_excluded = mask_has(partition->peers_excluded, (unsigned)theirs),
            .is_behind = mask_has(partition->peers_behind, (unsigned)theirs),
            .awaits_hints = mask_has(partition->peers_awaiting_hints, (unsigned)theirs)};
        /* There is no valid report. */
        uint64_t digest = partition->report_valid[theirs] ? digest_of(&partition->reports[theirs],
                                                                      env->replicas[p].epoch, state)
                                                          : 0;
        digests[message.report.digests_count++] = (struct message_report_digest){p, digest};
        env->stats.anti_entropy_digests_sent++;
    }
    if (message.report.digests_count > 0) {
        send_message(env, member, &message);
    }
}

/* Schedule a new report wherever a member's digest differs from what it was sent at least a round
 * ago. */
static void compare_digests(struct anti_entropy *anti_entropy, uint16_t from,
                            const struct message *message)
{
    struct env *env = anti_entropy->env;

    for (uint32_t i = 0; i < message->report.digests_count; i++) {
        uint16_t p = message->report.digests[i].partition;
        int theirs = p < env->options.partitions_count ? replica_index(env, p, from) : -1;
        if (theirs < 0 || replica_index(env, p, env->options.self) < 0) {
            continue;
        }
        struct vnode *partition = &anti_entropy->vnodes->partitions[p];
        uint64_t believed = message->report.digests[i].digest;
        bool delivered = anti_entropy->vnodes->round - partition->sent_round[theirs] > 1;
        const struct reported_state state = {
            .is_excluded = vnode_is_excluded(anti_entropy->vnodes, p),
            .is_behind = vnode_is_behind(anti_entropy->vnodes, p),
            .awaits_hints = hint_wait_is_running(anti_entropy->vnodes, p)};
        if (delivered && partition->sent_version[theirs] == partition->vector_version &&
            digest_of(&partition->vector, env->replicas[p].epoch, state) != believed) {
            env->stats.anti_entropy_digest_mismatches++;
            vnode_report_again(partition, (unsigned)theirs);
        }
    }
}

/* Include a partition in the next report to `member`, if that is one of its replicas. */
static void report_again(struct anti_entropy *anti_entropy, uint16_t partition, uint16_t member)
{
    int replica = replica_index(anti_entropy->env, partition, member);

    if (replica >= 0) {
        vnode_report_again(&anti_entropy->vnodes->partitions[partition], (unsigned)replica);
    }
}

static void send_report(struct env *env, uint16_t member, const struct message *message)
{
    struct message sent = *message;
    struct actor_table table = {0};
    struct buf packed;

    buf_init(&packed, SIZE_MAX);
    if (env->members[member].is_remote) {
        for (uint32_t i = 0; i < message->report.vectors_count; i++) {
            buf_put_varint(&packed, message->report.vectors[i].partition);
            dotset_pack(&message->report.vectors[i].vector, &table, &packed);
        }
        sent.report.vectors_count = 0;
        sent.report.packed = buf_bytes(&packed);
    }
    send_message(env, member, &sent);
    buf_release(&packed);
}

/* Send a report whose dots have become durable. If the member is not live, its queue may drop the
 * report, so the dot sets are left for a later round. */
static void on_report_durable(void *context, const struct durable_waiter *waiter)
{
    struct anti_entropy *anti_entropy = context;
    const struct message *message = waiter->message;

    if (member_is_live(anti_entropy->env, waiter->member)) {
        send_report(anti_entropy->env, waiter->member, message);
        return;
    }
    for (uint32_t i = 0; i < message->report.vectors_count; i++) {
        report_again(anti_entropy, message->report.vectors[i].partition, waiter->member);
    }
}

/* Send a report once its dots are durable. All dot sets in it have the epoch of the partition in
 * its header. */
static void flush_report(struct anti_entropy *anti_entropy, uint16_t member,
                         struct message *message)
{
    uint64_t sequence = MUTANT(gc_unsynced_report) ? 0 : group_commit_newest(anti_entropy->commit);
    const struct durable_waiter waiter = {
        .on_durable = on_report_durable, .context = anti_entropy, .member = member};

    ASSERT(message->report.vectors_count > 0);
    ASSERT(message->report.vectors_count <= VECTORS_PER_MESSAGE);
    ASSERT(message->report.catching_up_count <= message->report.vectors_count);
    if (group_commit_may_reveal(anti_entropy->commit, sequence)) {
        send_report(anti_entropy->env, member, message);
    } else {
        group_commit_wait_with_message(anti_entropy->commit, sequence, waiter, message);
    }
    message->report.vectors_count = 0;
    message->report.catching_up_count = 0;
    message->report.gaps_count = 0;
    message->report.awaiting_hints_count = 0;
}

/* Return the entry with which a report lists a vnode that is catching up. */
static struct message_catching_up catching_up_of(const struct vnodes *vnodes, uint16_t partition)
{
    /* The push phase counts too: no other replica may start a rebuild during it. */
    bool rebuilding =
        vnode_is_in_corruption_rebuild(vnodes, partition) || vnode_is_untrusted(vnodes, partition);

    return (struct message_catching_up){.partition = partition,
                                        .rebuilding = rebuilding,
                                        .behind = vnode_is_behind(vnodes, partition)};
}

/* Return true if replica `theirs` is to get the dot set in this round. In another region, it gets a
 * first change and the state of a transfer at once, and further changes in turns. The turns differ
 * by partition and sender, which spreads the traffic. */
static bool is_report_due(const struct vnodes *vnodes, uint16_t partition, unsigned theirs)
{
    const struct replica_list *replicas = &vnodes->env->replicas[partition];
    const struct vnode *vnode = &vnodes->partitions[partition];
    uint32_t turn = vnodes->round + partition + (uint8_t)replicas->self;

    if (vnode->sent_version[theirs] == vnode->vector_version) {
        return false;
    }
    return mask_has(replicas->local, theirs) || turn % VNODE_REMOTE_REPORT_ROUNDS == 0 ||
           vnodes->round - vnode->sent_round[theirs] > VNODE_REMOTE_REPORT_ROUNDS ||
           vnode->sent_version[theirs] == 0 || vnode_is_catching_up(vnodes, partition);
}

/* Send a member the dot sets that have changed since its last report. */
static void send_reports(struct anti_entropy *anti_entropy, uint16_t member)
{
    struct env *env = anti_entropy->env;
    struct message_vector *vectors =
        ARENA_ARRAY(&env->step, struct message_vector, VECTORS_PER_MESSAGE);
    struct message message = {.type = MESSAGE_REPORT, .report.vectors = vectors};
    uint32_t entries = 0;
    struct message_catching_up *catching_up =
        ARENA_ARRAY(&env->step, struct message_catching_up, VECTORS_PER_MESSAGE);
    struct message_gap *unreadable =
        ARENA_ARRAY(&env->step, struct message_gap, VECTORS_PER_MESSAGE);
    uint16_t *awaiting_hints = ARENA_ARRAY(&env->step, uint16_t, VECTORS_PER_MESSAGE);

    ASSERT(member != env->options.self);
    message.report.awaiting_hints = awaiting_hints;
    message.report.catching_up = catching_up;
    message.report.gaps = unreadable;

    for (uint32_t i = 0; i < anti_entropy->own_count; i++) {
        uint16_t p = anti_entropy->own[i];
        struct vnode *partition = &anti_entropy->vnodes->partitions[p];
        int theirs = replica_index(env, p, member);
        if (theirs < 0 || !is_report_due(anti_entropy->vnodes, p, (unsigned)theirs)) {
            continue;
        }
        bool full = message.report.vectors_count == VECTORS_PER_MESSAGE ||
                    entries + partition->vector.count > CLOCK_ENTRIES_PER_MESSAGE;
        if (message.report.vectors_count > 0 &&
            (full || env->replicas[message.partition].epoch != env->replicas[p].epoch)) {
            flush_report(anti_entropy, member, &message);
            entries = 0;
        }
        entries += partition->vector.count;
        if (message.report.vectors_count == 0) {
            message.partition = p;
        }
        vnode_note_reported(partition, (unsigned)theirs, anti_entropy->vnodes->round);
        vectors[message.report.vectors_count++] = (struct message_vector){p, partition->vector};
        if (vnode_is_catching_up(anti_entropy->vnodes, p)) {
            catching_up[message.report.catching_up_count++] =
                catching_up_of(anti_entropy->vnodes, p);
        }
        if (health_has_unreadable_range(anti_entropy->health, p)) {
            unreadable[message.report.gaps_count++] = (struct message_gap){p};
        }
        if (hint_wait_is_running(anti_entropy->vnodes, p)) {
            awaiting_hints[message.report.awaiting_hints_count++] = p;
        }
        env->stats.anti_entropy_vectors_sent++;
    }
    if (message.report.vectors_count > 0) {
        flush_report(anti_entropy, member, &message);
    }
}

static void apply_catching_up(struct anti_entropy *anti_entropy, uint16_t from,
                              const struct message *message)
{
    for (uint32_t i = 0; i < message->report.catching_up_count; i++) {
        const struct message_catching_up *reported = &message->report.catching_up[i];
        uint16_t partition = reported->partition;
        if (partition >= anti_entropy->env->options.partitions_count) {
            continue;
        }
        if (reported->behind) {
            health_note_peer_behind(anti_entropy->health, partition, from, true);
        } else {
            health_note_peer_excluded(anti_entropy->health, partition, from, true);
            if (reported->rebuilding) {
                health_note_peer_rebuilding(anti_entropy->health, partition, from);
            }
        }
    }
}

static void apply_unreadable_ranges(struct anti_entropy *anti_entropy, uint16_t from,
                                    const struct message *message)
{
    for (uint32_t i = 0; i < message->report.gaps_count; i++) {
        uint16_t partition = message->report.gaps[i].partition;
        if (partition < anti_entropy->env->options.partitions_count) {
            health_note_peer_unreadable_range(anti_entropy->health, partition, from, true);
        }
    }
}

static bool awaits_hints(const struct message_report *report, uint16_t partition)
{
    for (uint32_t i = 0; i < report->awaiting_hints_count; i++) {
        if (report->awaiting_hints[i] == partition) {
            return true;
        }
    }
    return false;
}

/* Record one dot set of a report. */
static void take_vector(struct anti_entropy *anti_entropy, uint16_t from,
                        const struct message *message, const struct message_vector *reported)
{
    struct env *env = anti_entropy->env;
    uint64_t epoch = message->epoch;
    uint16_t partition = reported->partition;

    if (partition >= env->options.partitions_count) {
        return;
    }
    int replica = replica_index(env, partition, from);
    if (epoch > env->replicas[partition].epoch) {
        report_newer_epoch(env, from, partition, epoch);
        /* A report is valid for one epoch only. */
    } else if (epoch == env->replicas[partition].epoch && replica >= 0) {
        vnode_set_peer_awaits_hints(&anti_entropy->vnodes->partitions[partition], (unsigned)replica,
                                    awaits_hints(&message->report, partition));
        health_note_peer_unreadable_range(anti_entropy->health, partition, from, false);
        /* Check against the previous report first: under load, the new one is always ahead. */
        readiness_update(anti_entropy->readiness, partition);
        if (!vnode_set_report(&anti_entropy->vnodes->partitions[partition], (unsigned)replica,
                              &reported->vector, env->now.ns)) {
            vnodes_notify_replica_reset(anti_entropy->vnodes, partition, (unsigned)replica);
        }
        health_note_peer_excluded(anti_entropy->health, partition, from, false);
        health_note_peer_behind(anti_entropy->health, partition, from, false);
    }
}

/* Record the packed dot sets of a report, up to the first malformed one. */
static void take_packed(struct anti_entropy *anti_entropy, uint16_t from,
                        const struct message *message)
{
    struct reader in = reader_of(message->report.packed);
    struct message_vector reported = {0};
    struct actor_table table = {0};

    while (reader_left(&in) > 0) {
        uint64_t partition = reader_varint(&in);
        if (partition > UINT16_MAX ||
            dotset_unpack(&reported.vector, &table, &in, DOTSET_INTERVALS_MAX) != OK) {
            break;
        }
        reported.partition = (uint16_t)partition;
        take_vector(anti_entropy, from, message, &reported);
    }
    dotset_release(&reported.vector);
}

void anti_entropy_on_report(struct anti_entropy *anti_entropy, uint16_t from,
                            const struct message *message)
{
    for (uint32_t i = 0; i < message->report.vectors_count; i++) {
        take_vector(anti_entropy, from, message, &message->report.vectors[i]);
    }
    take_packed(anti_entropy, from, message);
    apply_catching_up(anti_entropy, from, message);
    apply_unreadable_ranges(anti_entropy, from, message);
    compare_digests(anti_entropy, from, message);
}

/* Do one partition's share of a round. If the partition exhausts the log budget, the next round
 * starts after it, so that no partition starves. */
static void round_visit_partition(struct anti_entropy *anti_entropy, uint16_t index)
{
    struct env *env = anti_entropy->env;
    struct anti_entropy_round *round = &anti_entropy->round;
    struct vnode *partition = &anti_entropy->vnodes->partitions[index];
    int self = replica_index(env, index, env->options.self);
    unsigned replicas_count;

    ASSERT(round->step > 0);
    (void)replicas_of(env, index, &replicas_count);
    if (anti_entropy->eager_rounds[index] > 0) {
        anti_entropy->eager_rounds[index]--;
    }
    holds_expire(anti_entropy->vnodes, index);
    round->blocks_left -= log_archive_collect(anti_entropy->vnodes, index, round->blocks_left);
    if (self < 0) {
        return;
    }
    if (round->log_left > 0) {
        size_t walked = log_gc(&anti_entropy->log_gc, anti_entropy->vnodes, index);
        round->log_left -= MIN(round->log_left, walked);
        if (round->log_left == 0) {
            round->next = index + 1U;
        }
    }
    if (env->replica_sets[index].leaving_count > 0 &&
        (anti_entropy->vnodes->round + index) % DIGEST_ROUNDS == 0) {
        handoff_confirm_drained(anti_entropy->transfers, index);
    }
    vnode_unpin_replicated(partition, replicas_count, (unsigned)self);
    vnode_save_pins(anti_entropy->vnodes, index);
    uint64_t missing = pull_update_lag(anti_entropy, index);
    round->missing += missing;
    if (missing > 0 && pull_is_overdue(anti_entropy, index)) {
        round->overdue += missing;
    }
    if (replica_list_spans_regions(&env->replicas[index])) {
        region_lag_update(&anti_entropy->lag, index);
    }
    readiness_update(anti_entropy->readiness, index);
    if (partition->checkpoint_due && !MUTANT(checkpoint_missing)) {
        vnode_checkpoint(anti_entropy->vnodes, index);
    }
}

static void round_begin(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;
    struct anti_entropy_round *round = &anti_entropy->round;
    uint32_t start = round->next % env->options.partitions_count;

    ASSERT(round->step == 0);
    anti_entropy->next_round_ns = env->now.ns + env->config->anti_entropy_interval_ms * NS_PER_MS;
    (void)hlc_next(env, 0); /* Tombstones age by this clock, also while nobody writes. */
    vnodes_begin_round(anti_entropy->vnodes);
    log_gc_begin_round(&anti_entropy->log_gc, anti_entropy->vnodes);
    *round = (struct anti_entropy_round){
        .start = start,
        .next = start + 61, /* A prime stride rotates through the partitions. */
        .log_left = anti_entropy->log_gc.is_urgent ? SIZE_MAX : ROUND_LOG_BYTES_MAX,
        .blocks_left = ROUND_BLOCKS_MAX,
        .is_split = env->options.partitions_count >= SPLIT_PARTITIONS_MIN &&
                    anti_entropy->commit->sequence != round->sequence,
        .sequence = anti_entropy->commit->sequence,
        .checkpointed = anti_entropy->vnodes->checkpointed <= anti_entropy->commit->durable,
    };
    counter_compact_prune(anti_entropy->coordinator);
}

/* Visit part `n` of the partitions. */
static void round_visit_part(struct anti_entropy *anti_entropy, unsigned n, unsigned parts)
{
    uint32_t count = anti_entropy->env->options.partitions_count;

    ASSERT(n < parts);
    for (uint32_t i = n * count / parts; i < (n + 1) * count / parts; i++) {
        round_visit_partition(anti_entropy, (uint16_t)((anti_entropy->round.start + i) % count));
    }
    /* A segment may be deleted only with or after the checkpoint that replaces it. That checkpoint
     * is in this batch, or is already durable. */
    if (n == 0 && anti_entropy->round.checkpointed) {
        vnodes_delete_segments(anti_entropy->vnodes, ROUND_SEGMENTS_MAX);
    }
}

struct own_partition {
    uint64_t epoch;
    uint16_t index;
};

static int compare_own_partitions(const void *a, const void *b)
{
    const struct own_partition *left = a, *right = b;

    if (left->epoch != right->epoch) {
        return left->epoch < right->epoch ? -1 : 1;
    }
    return left->index - right->index;
}

/* A report has one epoch, and a join leaves neighbouring partitions in different ones. In the order
 * of their numbers, most partitions would need a message of their own. */
static void list_own_partitions(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;

    if (anti_entropy->own_changes == env->replica_changes) {
        return;
    }
    anti_entropy->own_changes = env->replica_changes;
    anti_entropy->own_count = 0;
    struct own_partition *own =
        ARENA_ARRAY(&env->step, struct own_partition, env->options.partitions_count);
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (env->replicas[p].self >= 0) {
            own[anti_entropy->own_count++] =
                (struct own_partition){env->replicas[p].epoch, (uint16_t)p};
        }
    }
    qsort(own, anti_entropy->own_count, sizeof(*own), compare_own_partitions);
    for (uint32_t i = 0; i < anti_entropy->own_count; i++) {
        anti_entropy->own[i] = own[i].index;
    }
}

/* Report to the first live member from index `member` on that shares a partition with this node.
 * Return false if no member follows. */
static bool round_report_to(struct anti_entropy *anti_entropy, unsigned member)
{
    struct env *env = anti_entropy->env;

    ASSERT(anti_entropy->round.step > 0);
    members_find_sharing(env);
    while (member < env->options.members_count &&
           (member == env->options.self || !env->members[member].shares_partition ||
            !member_is_live(env, (uint16_t)member))) {
        member++;
        anti_entropy->round.step++;
    }
    if (member < env->options.members_count) {
        list_own_partitions(anti_entropy);
        send_reports(anti_entropy, (uint16_t)member);
        send_digests(anti_entropy, (uint16_t)member);
    }
    return member + 1U < env->options.members_count;
}

/* Run a round, or its next step. A round over many partitions with new writes is split, because it
 * would delay requests by a millisecond. An idle node wakes only once per round. */
static void on_timer(void *context, struct timer *timer)
{
    struct anti_entropy *anti_entropy = context;
    struct anti_entropy_round *round = &anti_entropy->round;
    bool more = true;

    do {
        if (round->step == 0) {
            round_begin(anti_entropy);
        }
        unsigned parts = round->is_split ? ROUND_PARTS : 1;
        unsigned step = round->step++;
        if (step < parts) {
            round_visit_part(anti_entropy, step, parts);
        } else if (step == parts) {
            tombstone_pass_begin(&anti_entropy->tombstones, ROUND_TOMBSTONES_MAX);
            anti_entropy->missing = round->missing;
            anti_entropy->overdue = round->overdue;
            pull_request(anti_entropy);
            orphan_resolve_due(&anti_entropy->resolution);
        } else {
            more = round_report_to(anti_entropy, step - parts - 1);
        }
    } while (more && !round->is_split);
    if (!more) {
        round->step = 0;
    }
    timer_set(anti_entropy->env->background, timer,
              more ? anti_entropy->env->now.ns + ROUND_STEP_NS : anti_entropy->next_round_ns);
}

void anti_entropy_on_member(struct anti_entropy *anti_entropy, uint16_t member, bool reconnected)
{
    struct env *env = anti_entropy->env;

    orphan_set_retry(anti_entropy->orphans);
    /* The same connection has lost nothing. Messages that were repeated whenever a full queue had
     * drained could fill it again at once, and forever. */
    if (!reconnected) {
        return;
    }
    /* The member's reports were durable and stay valid, but it may have missed this node's. */
    for (uint32_t p = 0; p < env->options.partitions_count; p++) {
        if (!MUTANT(digest_incomplete)) {
            report_again(anti_entropy, (uint16_t)p, member);
        }
        if (env->replica_sets[p].leaving_count > 0) {
            /* The member may have restarted and forgotten the confirmation. */
            handoff_confirm_drained(anti_entropy->transfers, (uint16_t)p);
        }
    }
    anti_entropy_run_now(anti_entropy);
}

void anti_entropy_run_now(struct anti_entropy *anti_entropy)
{
    struct env *env = anti_entropy->env;

    anti_entropy->next_round_ns = env->now.ns;
    if (anti_entropy->round.step == 0) {
        timer_set_by(env->background, &anti_entropy->timer, env->now.ns);
    }
}
