/* quorum/scrub/compare.c - compares the slot checksums of replicas, and rebuilds a corrupt one.
 *
 * A slot's checksum is the sum of a hash of each live version: key, dot, timestamp, expiry, kind
 * and value. Tombstones and residual dots are excluded, because replicas collect them at different
 * times. Replicas with equal dot sets have equal checksums, unless a value is about to expire; a
 * second checksum covers only values without a TTL. A replica that twice differs from the majority
 * has lost a record or regained an old one. Each replica judges only itself, and is then rebuilt
 * (transfer/rebuild.h).
 *
 * Wall clocks may be minutes apart, and a value expires first where the clock is ahead. So each
 * response carries the sender's time, and a difference counts only if it outlasts the values that
 * expire by the latest of these times (verdict.h). That time includes the HLC, which is never
 * behind a past expiry even if the wall clock has been set back. */
#include "quorum/scrub/compare.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/anti_entropy/exchange.h"
#include "quorum/env/env.h"
#include "quorum/env/members.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/gc/sweep.h"
#include "quorum/scrub/disk_scan.h"
#include "quorum/scrub/report.h"
#include "quorum/scrub/verdict.h"
#include "quorum/transfer/rebuild.h"
#include "quorum/transfer/transfer.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/health.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/quarantine.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/sweep_schedule.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <string.h>

enum {
    START_DELAY_MS = 30000, /* The delay of the first comparison after a start. */
    COMPARE_MS = 1000,      /* The pause between partitions. */
    REPEAT_MS = 30000, /* The minimum interval between comparisons of an identical partition. */
    EXPEDITED_MS = 20, /* The pause between expedited comparisons. */
    CONFIRM_MS = 5000, /* The delay before a difference is confirmed. */
    /* Without a majority, the time for all replicas to compare (verdict.h). */
    NO_MAJORITY_MS = 10000,
};

static const struct pending_kind COMPARISON;

/* Write one COMPARABLE_* byte for each slot from `first` to before `end`. A slot that has flushed
 * records is not comparable. */
static void comparable_slots(const struct scrub *scrub, uint32_t first, uint32_t end, uint8_t *out)
{
    bool swept = sweep_schedule_is_swept(
        scrub->schedule,
        (uint16_t)slot_partition((uint16_t)first, scrub->env->options.partitions_count));

    ASSERT(first < end);
    ASSERT(end <= SLOTS_COUNT);
    for (uint32_t slot = first; slot < end; slot++) {
        *out++ = swept ? COMPARABLE_ALL : COMPARABLE_NONE;
    }
}

/* Return a partition's checksums, in the step arena. */
static struct message_checksums checksums_of(struct scrub *scrub, uint16_t partition)
{
    struct env *env = scrub->env;
    uint32_t slots = SLOTS_COUNT / env->options.partitions_count;
    uint32_t first = slot_partition_first(partition, env->options.partitions_count);
    struct key_counts counts;
    uint64_t all = 0;
    struct message_slot_checksum *sums =
        ARENA_ARRAY(&env->step, struct message_slot_checksum, slots);
    uint8_t *comparable = arena_alloc(&env->step, slots);

    summary_counts(scrub->summary, partition, &counts);
    for (unsigned d = 0; d < QUORUM_DATABASES; d++) {
        all += counts.keys[d];
    }
    comparable_slots(scrub, first, first + slots, comparable);
    for (uint32_t i = 0; i < slots; i++) {
        sums[i] = (struct message_slot_checksum){
            .comparable = scrub->summary->unreliable[first + i] ? COMPARABLE_NONE : comparable[i],
            .all = scrub->summary->sums[first + i].all,
            .lasting = scrub->summary->sums[first + i].lasting,
        };
    }
    return (struct message_checksums){.keys = all,
                                      .slots = sums,
                                      .slots_count = slots,
                                      .next_expiry_ms =
                                          sweep_schedule_next_expiry_ms(scrub->schedule)};
}

/* Forget what is known about the slots of a partition, because one of its copies is replaced. */
static void forget_results(struct scrub *scrub, uint16_t partition)
{
    uint32_t partitions = scrub->env->options.partitions_count;

    memset(&scrub->results[slot_partition_first(partition, partitions)], 0,
           SLOTS_COUNT / partitions * sizeof(scrub->results[0]));
}

/* -- Rebuilding one replica of a partition at a time.
 *
 * Two replicas that rebuild concurrently would wait for each other, and lose the writes that only
 * they had. So a corrupt replica first asks all others for permission
 * (model/rebuild_lock_model.py). A replica refuses if it is rebuilding, or if it is asking too and
 * has the lower member index. Otherwise it agrees, and withdraws its own request. A grant needs no
 * record: any later request must also go to the replica that received the grant. */

enum {
    TURN_MS = 1000, /* An unanswered request is repeated after this long. */
};

/* Return true if a vnode has discarded its dot set, or is about to. */
static bool is_rebuilding(const struct scrub *scrub, uint16_t partition)
{
    return vnode_has_lost_data(scrub->vnodes, partition) ||
           vnode_is_in_corruption_rebuild(scrub->vnodes, partition);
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
    if (health_has_unreadable_range(scrub->health, partition)) {
        return false; /* The transfer could not read the local records. */
    }
    return health->corrupt && !is_rebuilding(scrub, partition) &&
           !vnode_is_in_cleanup(scrub->vnodes, partition) &&
           placement_has_other_copy(env, partition) && health->not_before_ns <= env->now.ns &&
           scrub->vnodes->partitions[partition].peers_rebuilding == 0;
}

/* The last grant starts the rebuild. */
static void on_turn_response(struct pending_request *request, uint16_t from,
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
    mask_add(&turn->granted_mask, (unsigned)replica);
    (void)replicas_of(env, turn->partition, &count);
    uint32_t granted = turn->granted_mask | env->replicas[turn->partition].lost;
    if ((unsigned)__builtin_popcount(granted) + 1 == count) {
        pending_remove(env, request);
        if (may_rebuild(scrub, turn->partition)) {
            forget_results(scrub, turn->partition);
            rebuild_begin(scrub->transfers, turn->partition);
        }
    }
}

static const struct pending_kind TURN = {
    .responses = PENDING_RESPONSE(MESSAGE_SCRUB_RESPONSE),
    .on_response = on_turn_response,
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

/* Ask the other replicas of one corrupt partition for permission to rebuild it, unless this node is
 * already rebuilding one. */
static void rebuild_turn_next(struct scrub *scrub)
{
    const struct rebuild_turn *turn = &scrub->turn;
    uint32_t partitions = scrub->env->options.partitions_count;

    if (scrub->health->corrupt_count == 0 ||
        (turn->request.id != 0 && scrub->env->now.ns - turn->requested_ns < TURN_MS * NS_PER_MS)) {
        return;
    }
    for (uint32_t p = 0; p < partitions; p++) {
        if (is_rebuilding(scrub, (uint16_t)p) &&
            !transfer_is_blocked(scrub->transfers, (uint16_t)p)) {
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

/* Grant or refuse another replica's request to rebuild. A grant carries this vnode's dot set. */
static void rebuild_turn_on_request(struct scrub *scrub, uint16_t from,
                                    const struct message *request)
{
    struct rebuild_turn *turn = &scrub->turn;
    bool is_survey = request->scrub.is_for_store && !request->scrub.is_final;
    bool asking = turn->request.id != 0 && turn->partition == request->partition && !is_survey;
    struct message response = {.type = MESSAGE_SCRUB_RESPONSE,
                               .partition = request->partition,
                               .request = request->request,
                               .scrub_response = {0}};
    struct message_vector vector = {.partition = request->partition,
                                    .vector = scrub->vnodes->partitions[request->partition].vector};

    bool goes_first =
        is_rebuilding(scrub, request->partition) || (asking && scrub->env->options.self < from);
    if ((goes_first && !MUTANT(rebuild_concurrent)) ||
        !set_aside_on_request(&scrub->set_aside, from, request, &response.scrub_response)) {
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

    if (set_aside_accept_loss(&scrub->set_aside, partition) ||
        transfer_accept_loss(scrub->transfers, partition)) {
        return true;
    }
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
    if (scrub->health->file_corrupt || transfers_have_blocked(scrub->transfers)) {
        return false;
    }
    health_allow_rebuild(scrub->health, partition);
    health_mark_corrupt(scrub->health, partition, "an operator requested the rebuild");
    return true;
}

/* -- Comparing. */

/* Return the latest time that any wall clock is known to have shown, in Unix ms. */
static uint64_t local_wall_ms(const struct scrub *scrub)
{
    return MAX((uint64_t)MAX(scrub->env->now.wall_ms, (int64_t)0), scrub->env->hlc >> 16);
}

/* Return the later of local_wall_ms and a peer's time. */
static int64_t latest_wall_ms(const struct scrub *scrub, uint64_t peer_ms)
{
    return (int64_t)MIN(MAX(local_wall_ms(scrub), peer_ms), (uint64_t)INT64_MAX / 2);
}

/* Return the time from the request for these checksums to the next comparison. Every slot with keys
 * adds to a response, and all slots together get COMPARE_MS. Repeated comparisons of a large
 * partition would otherwise fill a slow link, and delay the repairs that they are waiting for. */
static uint64_t pause_for_ns(const struct message_checksums *checksums)
{
    return MIN(checksums->keys, (uint64_t)checksums->slots_count) * COMPARE_MS * NS_PER_MS /
           SLOTS_COUNT;
}

static void compare_begin(struct scrub *scrub, uint16_t partition)
{
    struct env *env = scrub->env;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, partition, &count);

    ASSERT(partition < env->options.partitions_count);
    scrub->partition = partition;
    pending_remove(env, &scrub->request);
    scrub->responded_mask = 0;
    scrub->requested_ns = env->now.ns;
    scrub->pause_ns = 0;
    scrub->latest_ms = latest_wall_ms(scrub, 0);
    scrub->digest = dotset_digest(&scrub->vnodes->partitions[partition].vector);
    scrub->has_equal_dots = true;
    for (unsigned i = 0; i < count; i++) {
        if (!replica_is_current(scrub->vnodes, partition, i) || env->replicas[partition].old != 0) {
            return; /* The comparison must wait for the other replicas, or for the handoff. */
        }
    }
    pending_add(env, &scrub->request, &COMPARISON, scrub, UINT64_MAX);
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self) {
            struct message request = {.type = MESSAGE_SCRUB,
                                      .partition = partition,
                                      .request = scrub->request.id,
                                      .scrub.no_majority =
                                          scrub->comparisons[partition].no_majority};
            send_message(env, replicas[i], &request);
        }
    }
}

/* Compare `count` partitions without the usual pause. */
static void expedite(struct scrub *scrub, uint32_t partition, uint32_t count)
{
    ASSERT(partition < scrub->env->options.partitions_count);
    ASSERT(count <= scrub->env->options.partitions_count);
    if (scrub->expedited_count > 0) {
        return; /* An earlier request has priority. */
    }
    scrub->next = partition;
    scrub->expedited_count = count;
    timer_set_by(scrub->env->background, &scrub->timer,
                 scrub->env->now.ns + EXPEDITED_MS * NS_PER_MS);
}

void scrub_expedite(struct scrub *scrub, uint32_t partition, uint32_t count)
{
    if (scrub->timer.at_ns == 0) { /* Skip the delay after a start. */
        timer_cancel(scrub->env->background, &scrub->timer);
    }
    expedite(scrub, partition, MIN(count, scrub->env->options.partitions_count));
    timer_set_by(scrub->env->background, &scrub->timer,
                 scrub->env->now.ns + EXPEDITED_MS * NS_PER_MS);
}

void scrub_on_request(struct scrub *scrub, uint16_t from, const struct message *request)
{
    struct env *env = scrub->env;
    struct message response = {.type = MESSAGE_SCRUB_RESPONSE,
                               .partition = request->partition,
                               .request = request->request,
                               .scrub_response = {0}};

    if (request->scrub.wants_rebuild) {
        rebuild_turn_on_request(scrub, from, request);
        return;
    }
    if (replica_index(env, request->partition, env->options.self) < 0) {
        response.scrub_response.reason = REFUSE_NOT_REPLICA;
    } else if (scrub->vnodes->partitions[request->partition].transfer != NULL) {
        response.scrub_response.reason = REFUSE_CATCHING_UP;
    } else {
        if (request->scrub.no_majority && !scrub->comparisons[request->partition].no_majority) {
            /* Every corrupt replica must find out before one of them is rebuilt. */
            expedite(scrub, request->partition, 1);
        }
        response.scrub_response.digest =
            dotset_digest(&scrub->vnodes->partitions[request->partition].vector);
        response.scrub_response.wall_ms = local_wall_ms(scrub);
        response.scrub_response.checksums = checksums_of(scrub, request->partition);
    }
    send_message(env, from, &response);
}

/* Judge every slot, and record the results. Return true if any slot differs; `verdicts` then says
 * which replicas are corrupt. */
static bool compare_slots(struct scrub *scrub, unsigned count, struct verdicts *verdicts)
{
    uint32_t slots = SLOTS_COUNT / scrub->env->options.partitions_count;
    uint32_t first = slot_partition_first(scrub->partition, scrub->env->options.partitions_count);
    bool identical = true, persistent = true, differs = false;
    int64_t margin_ms = (int64_t)scrub->env->config->max_clock_drift_ms + SWEEP_SETTLED_MS;

    ASSERT((unsigned)__builtin_popcount(scrub->responded_mask) == count);
    verdicts_init(verdicts, scrub->checksums, count, scrub->latest_ms + margin_ms);
    for (uint32_t slot = 0; slot < slots; slot++) {
        enum verdict verdict =
            verdicts_judge_slot(verdicts, slot, &scrub->differences[first + slot]);
        verdicts_update_result(verdicts, slot, verdict == VERDICT_DIFFERS, scrub->env->now.ns,
                               &scrub->results[first + slot]);
        identical = identical && verdict == VERDICT_SAME;
        persistent = persistent && (verdict == VERDICT_SAME || verdict == VERDICT_PERSISTENT_SAME);
        differs = differs || verdict == VERDICT_DIFFERS;
    }
    scrub->comparisons[scrub->partition].identical = identical;
    scrub->comparisons[scrub->partition].persistent_identical = persistent;
    return differs;
}

/* Record the results of a comparison during which writes were in flight. No replica is judged. */
static void compare_slots_during_writes(struct scrub *scrub, unsigned count)
{
    uint32_t slots = SLOTS_COUNT / scrub->env->options.partitions_count;
    uint32_t first = slot_partition_first(scrub->partition, scrub->env->options.partitions_count);
    struct verdicts verdicts;

    verdicts_init(&verdicts, scrub->checksums, count, scrub->latest_ms);
    for (uint32_t slot = 0; slot < slots; slot++) {
        verdicts_update_result(&verdicts, slot, false /* is_proven */, scrub->env->now.ns,
                               &scrub->results[first + slot]);
    }
}

static void store_checksums(struct scrub *scrub, unsigned replica, struct message_checksums sums)
{
    size_t size = sums.slots_count * sizeof(sums.slots[0]);

    ASSERT(replica < QUORUM_REPLICAS_MAX);
    ASSERT(sums.slots_count == SLOTS_COUNT / scrub->env->options.partitions_count);
    sums.slots =
        memcpy(mem_resize((void *)scrub->checksums[replica].slots, size), sums.slots, size);
    scrub->checksums[replica] = sums;
    mask_add(&scrub->responded_mask, replica);
}

/* Evaluate a comparison once all replicas have responded with the same dot set as this node's. */
static void compare_end(struct scrub *scrub, unsigned count, unsigned self)
{
    struct env *env = scrub->env;
    const struct partition_health *health = &scrub->health->partitions[scrub->partition];
    struct comparison *comparison = &scrub->comparisons[scrub->partition];
    struct verdicts verdicts;

    ASSERT(self < count);
    bool differs = compare_slots(scrub, count, &verdicts);

    comparison->compared_ns = env->now.ns;
    env->stats.scrub_comparisons++;
    env->stats.scrub_mismatches += differs;
    if (differs) { /* The disk scan finds any orphans that have been missed. */
        vnodes_notify_suspect(scrub->vnodes, scrub->partition);
    } else {
        health_reset_backoff(scrub->health, scrub->partition);
    }
    uint64_t waited_ns = env->now.ns - health->since_ns;
    comparison->no_majority = verdicts_has_no_majority(&verdicts);
    comparison->undecided = differs && count == 2;
    if (!verdicts_is_corrupt(&verdicts, self) || MUTANT(comparison_ignored)) {
        health_set_outlier(scrub->health, scrub->partition, 0);
    } else if (health->since_ns == 0) {
        health_set_outlier(scrub->health, scrub->partition, env->now.ns);
        comparison->confirmed_ns = env->now.ns;
    } else if (!comparison->no_majority && waited_ns >= CONFIRM_MS * NS_PER_MS) {
        health_mark_corrupt(scrub->health, scrub->partition,
                            "its checksums differ from those of the majority");
    } else if (comparison->no_majority && waited_ns >= NO_MAJORITY_MS * NS_PER_MS &&
               verdicts_first_to_rebuild(&verdicts) == self) {
        health_mark_corrupt(scrub->health, scrub->partition,
                            "no majority of replicas agrees, and this replica has the fewest keys");
    }
}

/* The last response completes the comparison, which may mark the local vnode corrupt. A refusal
 * cancels the comparison. */
static void on_response(struct pending_request *request, uint16_t from,
                        const struct message *response)
{
    struct scrub *scrub = request->context;
    struct env *env = scrub->env;
    unsigned count;

    if (response->partition != scrub->partition) {
        return;
    }
    (void)replicas_of(env, response->partition, &count);
    int replica = replica_index(env, response->partition, from);
    int self = replica_index(env, response->partition, env->options.self);
    if (replica < 0 || replica == self || self < 0 || response->scrub_response.reason != 0 ||
        response->scrub_response.checksums.slots_count !=
            SLOTS_COUNT / env->options.partitions_count ||
        scrub->vnodes->partitions[response->partition].transfer != NULL) {
        pending_remove(scrub->env, &scrub->request); /* The replicas cannot be compared now. */
        return;
    }
    store_checksums(scrub, (unsigned)replica, response->scrub_response.checksums);
    scrub->pause_ns = MAX(scrub->pause_ns, pause_for_ns(&response->scrub_response.checksums));
    mask_add(&scrub->responded_mask, (unsigned)self);
    scrub->has_equal_dots &= response->scrub_response.digest == scrub->digest;
    scrub->latest_ms =
        MAX(scrub->latest_ms, latest_wall_ms(scrub, response->scrub_response.wall_ms));
    if ((unsigned)__builtin_popcount(scrub->responded_mask) == count) {
        pending_remove(scrub->env, &scrub->request);
        store_checksums(scrub, (unsigned)self, checksums_of(scrub, scrub->partition));
        if (scrub->has_equal_dots &&
            dotset_digest(&scrub->vnodes->partitions[response->partition].vector) ==
                scrub->digest) {
            compare_end(scrub, count, (unsigned)self);
        } else {
            compare_slots_during_writes(scrub, count);
        }
    }
}

static const struct pending_kind COMPARISON = {
    .responses = PENDING_RESPONSE(MESSAGE_SCRUB_RESPONSE),
    .on_response = on_response,
};

/* -- Scheduling. */

/* Start the next comparison. A difference that awaits confirmation has priority. */
static void compare_next(struct scrub *scrub)
{
    struct env *env = scrub->env;
    uint32_t partitions = env->options.partitions_count;

    ASSERT(scrub->next < partitions);
    for (uint32_t i = 0; i < partitions; i++) {
        uint32_t p = (scrub->next + i) % partitions;
        const struct partition_health *health = &scrub->health->partitions[p];
        const struct comparison *comparison = &scrub->comparisons[p];
        if (health->since_ns != 0 && !health->corrupt &&
            env->now.ns - comparison->confirmed_ns >= CONFIRM_MS * NS_PER_MS) {
            scrub->comparisons[p].confirmed_ns = env->now.ns;
            compare_begin(scrub, (uint16_t)p);
            return;
        }
    }
    for (uint32_t i = 0; i < partitions; i++) {
        uint32_t p = scrub->next;
        const struct comparison *comparison = &scrub->comparisons[p];
        bool due = scrub->expedited_count > 0 || !comparison->identical ||
                   env->now.ns - comparison->compared_ns >= REPEAT_MS * NS_PER_MS;
        scrub->next = (p + 1) % partitions;
        scrub->expedited_count -= scrub->expedited_count > 0;
        if (due && replica_index(env, (uint16_t)p, env->options.self) >= 0) {
            compare_begin(scrub, (uint16_t)p);
            return;
        }
    }
}

/* Start the next comparison, and advance the rebuild requests. */
static void on_timer(void *context, struct timer *timer)
{
    struct scrub *scrub = context;
    struct env *env = scrub->env;
    uint64_t wait_ms = scrub->expedited_count > 0 ? EXPEDITED_MS : COMPARE_MS;

    if (timer->at_ns == 0) {
        timer_set(env->background, timer, env->now.ns + START_DELAY_MS * NS_PER_MS);
        return;
    }
    timer_set(env->background, timer, env->now.ns + wait_ms * NS_PER_MS);
    if (env->n == 1) {
        scrub->expedited_count = 0; /* There is no other replica. */
        return;
    }
    rebuild_turn_next(scrub);
    bool is_recent =
        scrub->requested_ns != 0 && env->now.ns - scrub->requested_ns < COMPARE_MS * NS_PER_MS;
    if (is_recent && scrub->request.id != 0) {
        return; /* Responses are in flight. */
    }
    if (env->now.ns - scrub->requested_ns < scrub->pause_ns) {
        return;
    }
    /* While a vnode is corrupt, on_recheck runs this timer whenever a full send queue drains.
     * Routine comparisons keep their pace, or their large responses could refill it forever. */
    if (is_recent && wait_ms == COMPARE_MS && scrub->health->corrupt_count > 0) {
        return;
    }
    compare_next(scrub);
}

/* -- RF.VERIFY. */

void scrub_verify(struct scrub *scrub, uint32_t first, uint32_t last, struct verify_result *out)
{
    struct env *env = scrub->env;
    uint32_t partitions = env->options.partitions_count;

    ASSERT(first <= last && last < SLOTS_COUNT);
    *out = (struct verify_result){.has_corrupt_file = scrub->health->file_corrupt,
                                  .comparing = scrub->expedited_count};
    for (uint32_t p = slot_partition((uint16_t)first, partitions);
         p <= slot_partition((uint16_t)last, partitions); p++) {
        if (replica_index(env, (uint16_t)p, env->options.self) >= 0) {
            out->reading += disk_scan_is_due(scrub->disk_scan, (uint16_t)p);
            out->rebuilding += scrub->health->partitions[p].corrupt ||
                               vnode_is_catching_up(scrub->vnodes, (uint16_t)p);
            out->oldest_scan_ms =
                MAX(out->oldest_scan_ms, disk_scan_age_ms(scrub->disk_scan, (uint16_t)p));
        }
    }
    if (out->reading == 0 && last - first + 1 == SLOTS_COUNT) {
        /* The metadata counts as a part of the last partition. */
        out->reading = disk_scan_is_metadata_due(scrub->disk_scan);
    }
    for (uint32_t slot = first; slot <= last; slot++) {
        uint16_t p = slot_partition((uint16_t)slot, partitions);
        const struct slot_result *result = &scrub->results[slot];
        if (replica_index(env, p, env->options.self) < 0) {
            out->elsewhere++;
            continue;
        }
        if (!placement_has_other_copy(env, p) && scrub->quarantine->records.count == 0) {
            out->identical++; /* There is no other copy. */
            continue;
        }
        if (result->state == SLOT_UNKNOWN) {
            out->unknown++;
            continue;
        }
        out->oldest_ms = MAX(out->oldest_ms, (env->now.ns - result->found_ns) / NS_PER_MS);
        if (result->state == SLOT_IDENTICAL) {
            out->identical++;
        } else if (result->state == SLOT_BUSY) {
            out->unknown++;
            out->busy++;
        } else if (out->differing++ < VERIFY_SLOTS_MAX) {
            out->slots[out->differing - 1] = (uint16_t)slot;
        }
    }
    uint32_t next = slot_partition((uint16_t)first, partitions);
    expedite(scrub, next, slot_partition((uint16_t)last, partitions) - next + 1U);
}

/* -- Life cycle and events. */

static void on_replicas(void *context, uint16_t partition)
{
    struct scrub *scrub = context;
    struct comparison *comparison = &scrub->comparisons[partition];

    *comparison = (struct comparison){.confirmed_ns = comparison->confirmed_ns};
    forget_results(scrub, partition);
    if (scrub->partition == partition) {
        pending_remove(scrub->env,
                       &scrub->request); /* The responses would come from the previous replicas. */
    }
    if (scrub->turn.partition == partition) {
        pending_remove(scrub->env, &scrub->turn.request);
    }
}

static void on_replica_reset(void *context, uint16_t partition, unsigned replica)
{
    (void)replica;
    forget_results(context, partition);
}

static void on_recheck(void *context)
{
    struct scrub *scrub = context;

    timer_set(scrub->env->background, &scrub->timer, MAX(scrub->env->now.ns, (uint64_t)1));
    set_aside_check(&scrub->set_aside);
}

void scrub_init(struct scrub *scrub, struct vnode_layer *layer, struct anti_entropy *anti_entropy,
                struct disk_scan *disk_scan)
{
    *scrub = (struct scrub){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .schedule = &layer->schedule,
        .summary = &layer->summary,
        .quarantine = &layer->quarantine,
        .health = &layer->health,
        .store = &layer->store,
        .transfers = anti_entropy->transfers,
        .sweep = anti_entropy->sweep,
        .disk_scan = disk_scan,
        .timer = {.fire = on_timer, .context = scrub, .rank = TIMER_RANK_SCRUB},
    };
    timer_set(scrub->env->background, &scrub->timer, 0);
    set_aside_init(&scrub->set_aside, scrub->transfers, disk_scan);
    scrub->comparisons =
        mem_alloc_zero(scrub->env->options.partitions_count, sizeof(struct comparison));
    scrub->results = mem_alloc_zero(SLOTS_COUNT, sizeof(scrub->results[0]));
    scrub->differences = mem_alloc_zero(SLOTS_COUNT, sizeof(scrub->differences[0]));
    vnodes_observe(scrub->vnodes, (struct vnode_observer){.context = scrub,
                                                          .on_replicas = on_replicas,
                                                          .on_replica_reset = on_replica_reset,
                                                          .on_recheck = on_recheck});
}

void scrub_release(struct scrub *scrub)
{
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        mem_free((void *)scrub->checksums[i].slots);
    }
    set_aside_release(&scrub->set_aside);
    mem_free(scrub->comparisons);
    mem_free(scrub->results);
    mem_free(scrub->differences);
}

void scrub_on_member_live(struct scrub *scrub, uint16_t member)
{
    for (uint32_t p = 0; p < scrub->env->options.partitions_count; p++) {
        if (replica_index(scrub->env, (uint16_t)p, member) >= 0) {
            health_allow_rebuild(scrub->health, (uint16_t)p);
        }
    }
    health_recheck(scrub->health);
}
