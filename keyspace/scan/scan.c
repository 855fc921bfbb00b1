/* keyspace/scan/scan.c - SCAN: merges pages of keys from R replicas. */
#include "keyspace/scan/scan.h"

#include "base/arena.h"
#include "base/bytes.h"
#include "base/glob.h"
#include "base/mutant.h"
#include "base/time_units.h"
#include "keyspace/scan/listing.h"
#include "keyspace/scan/scan_batch.h"
#include "keyspace/scan/scan_replica.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/record/message.h"
#include "quorum/record/multikey_op.h"
#include "quorum/record/replicas.h"
#include "quorum/round/quorum_sizes.h"
#include "quorum/round/round.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"
#include "txn/commit/protocol.h"
#include "txn/commit/range_watch.h"

#include <stdlib.h>

enum {
    VERIFY_IN_FLIGHT_MAX = 32,         /* Quorum reads in flight for one request. */
    PARTS_MAX = 16,                    /* Pages in flight for one request. */
    PARTS_AHEAD_MAX = 64,              /* The same for all requests, beyond the first of each. */
    SHARED_KEYS = 16 * 1024,           /* The requests of a node divide these keys among them. */
    RESULT_SIZE_MAX = 4 * 1024 * 1024, /* No page is added to a result of this size. */
    RETRY_DELAY_MS = 10,               /* The delay before replicas that refused are tried again. */
    INDEX_BITS = 23, /* The token of a quorum read is a request's id and a candidate's index. */
};

/* One replica's response. */
struct scan_page {
    bool received;
    uint64_t position_end; /* All keys before this position are listed. */
    const struct message_listed *listed;
    uint32_t count;
    uint32_t skipped;
    struct bytes last; /* If not empty, the page ends with this key, inside its first position. */
};

/* A key that at least one replica has listed. */
struct scan_candidate {
    struct bytes user; /* The key as the client names it. */
    uint64_t position;
    unsigned live;        /* The number of replicas on which the key is live. */
    unsigned full_copies; /* The number of those that are not joining. */
    bool disputed;        /* A replica lists the key as deleted, or the types differ. */
    uint8_t type;         /* enum value_type. */
    bool expires_soon;    /* On a replica that lists it as live. */
    bool accepted;        /* The key belongs in the result. */
};

/* A range of positions, usually with the same replicas, and its page in flight. */
struct scan_part {
    struct pending_request pending; /* Each attempt has its own id. The request has the deadline. */
    struct scan_request *request;
    struct list link;
    struct arena arena; /* Reset for each page. */
    uint64_t position, limit;
    /* If not NULL, the replicas differ. Each partition has `targets_count` of them, none of which
     * is joining, and the first of `pages` gets the keys of all. */
    struct scan_batch *batch;

    /* The current page. */
    uint64_t position_end;
    uint16_t targets[QUORUM_REPLICAS_MAX]; /* The members that list it. */
    unsigned targets_count;
    uint32_t joining; /* Bit i: target i is a joining replica. */
    struct scan_page pages[QUORUM_REPLICAS_MAX];
    bool is_complete;     /* All targets have responded, or the part has failed. */
    enum outcome outcome; /* Not OUTCOME_DONE if it has failed. */
    unsigned needed;      /* The number of targets that it needs. */

    /* Retries. */
    uint64_t sent_ns;
    uint64_t late_ns;     /* An outstanding target counts as slow from then on. */
    bool awaits_retry;    /* The part restarts its page when it wakes. */
    uint16_t slow_member; /* The one member that is skipped as late, or QUORUM_MEMBER_NONE. */
    uint32_t refused;     /* The partition that was refused last. It gets a page of its own. */
    uint16_t refusers[QUORUM_REPLICAS_MAX]; /* The members that refused it. */
    unsigned refusers_count;
    enum outcome refusal; /* Not OUTCOME_DONE if one of them has a reason that will last. */
};

struct scan_request {
    struct pending_request pending;
    struct callback waiter;
    struct list_query query;
    struct arena arena; /* Freed when the request ends. */
    uint64_t start_ns;
    uint64_t enough_ns;    /* After this time, a partial result is returned. */
    uint16_t slow_member;  /* That of the latest part that had one. New parts inherit it. */
    uint64_t batches_from; /* No batch begins before this position. */

    /* The result so far. */
    uint64_t position; /* All keys before this position are in `keys`. */
    struct bytes *keys;
    uint8_t *types; /* The enum value_type of each key. */
    uint32_t keys_count, keys_capacity;
    size_t keys_bytes;
    uint64_t skipped_count;
    struct bytes last; /* The lowest `last` of the replicas' pages. */

    /* Consecutive parts, from `position` to `planned`. */
    struct list parts;
    uint32_t parts_count;
    uint64_t planned;

    /* The page of the first part, once it is complete. */
    uint64_t position_end;
    struct scan_candidate *candidates;
    uint32_t candidates_count;
    uint32_t verifying;   /* The number of quorum reads in flight. */
    uint32_t verify_next; /* The index of the next candidate to verify. */
};

static const struct pending_kind REQUEST, PART, BATCH;

static void advance(struct key_scans *scans, struct scan_request *request);
static void page_verify(struct key_scans *scans, struct scan_request *request);

/* -- Choosing replicas. */

/* Return the replicas that must list a partition for `query`: those that a GET would need. The
 * replicas that watch a range must also include a voter of every transaction. */
static struct tally quorum_of(const struct env *env, const struct list_query *query,
                              uint16_t partition)
{
    struct round_options options = {.partition = partition,
                                    .r = query->r,
                                    .may_lower = !query->regional,
                                    .scope = query->regional ? ROUND_REGIONAL : ROUND_GLOBAL,
                                    .client_member = env->options.self};
    struct tally r, w;

    if (query->watch != 0 && query->regional) {
        options.scope = ROUND_GLOBAL_AND_REGIONAL;
        options.r = 0;
    }
    quorum_sizes_compute(env, &options, &r, &w);
    return r;
}

/* Return true if `member` has refused the partition, or was too slow. */
static bool is_excluded(const struct scan_part *part, uint16_t partition, uint16_t member)
{
    if (part->slow_member == member) {
        return true;
    }
    if (part->refused == partition) {
        for (unsigned i = 0; i < part->refusers_count; i++) {
            if (part->refusers[i] == member) {
                return true;
            }
        }
    }
    return false;
}

/* Choose up to `wanted` of the replicas in the mask `able`, and return their number. As with
 * snitch_choose, this node comes first and slow ones last. After them come those with slow probes,
 * and then those that have withdrawn. The order of the others is the same for all partitions, so
 * that a scan stays with the replicas that have read ahead for it.
 *
 * A replica that refuses repairs keeps listing deleted keys, which would break every range watch.
 * It counts as withdrawn if the scan has one. */
static unsigned choose_members(struct env *env, const struct list_query *query, uint16_t partition,
                               uint32_t able, unsigned wanted, uint16_t *members)
{
    const struct replica_list *replicas = &env->replicas[partition];
    uint32_t slow = snitch_slow_replicas(env, partition, able);
    uint32_t avoided = snitch_avoided_replicas(env, partition, able);
    unsigned count = 0;

    for (; count < wanted && able != 0; count++) {
        uint32_t best = UINT32_MAX, chosen = 0;
        for (unsigned i = 0; i < replicas->count; i++) {
            uint32_t rank = (uint16_t)(env->options.self - replicas->members[i]);
            if (rank != 0) {
                rank |= (uint32_t)mask_has(slow, i) << 16 | (uint32_t)mask_has(avoided, i) << 17;
            }
            bool is_behind = env->members[replicas->members[i]].is_withdrawn ||
                             (query->watch != 0 && !MUTANT(full_replica_scanned) &&
                              member_refuses_repairs(env, replicas->members[i]));
            rank |= (uint32_t)is_behind << 18;
            if (mask_has(able, i) && rank < best) {
                best = rank;
                chosen = i;
            }
        }
        members[count] = replicas->members[chosen];
        mask_remove(&able, chosen);
    }
    return count;
}

/* Set `part->targets` to R ready replicas of the partition that have not refused. While the
 * partition moves, R of each set are chosen, with as much overlap as possible. Return the number of
 * replicas that are missing. */
static unsigned choose_targets(struct key_scans *scans, struct scan_part *part, uint16_t partition)
{
    struct env *env = scans->env;
    const struct replica_list *replicas = &env->replicas[partition];
    const struct list_query *query = &part->request->query;
    struct tally need = quorum_of(env, query, partition);
    unsigned r_new = need.needed[0], r_old = need.needed[1];
    uint32_t usable = 0, old = need.sets[1], new = need.sets[0];

    ASSERT(partition < env->options.partitions_count);
    for (unsigned i = 0; i < replicas->count; i++) {
        bool ready = replica_is_ready(scans->vnodes, partition, i) &&
                     !is_excluded(part, partition, replicas->members[i]);
        if (ready) {
            mask_add(&usable, i);
        }
    }
    part->joining = 0;
    if (old == 0) {
        part->targets_count =
            choose_members(env, query, partition, usable & new, r_new, part->targets);
        return r_new - part->targets_count;
    }
    unsigned both =
        choose_members(env, query, partition, usable & old & new, MAX(r_old, r_new), part->targets);
    unsigned missing_old = r_old - MIN(r_old, both), missing_new = r_new - MIN(r_new, both);
    unsigned old_only = choose_members(env, query, partition, usable & old & ~new, missing_old,
                                       part->targets + both);
    unsigned joining = choose_members(env, query, partition, usable & new & ~old, missing_new,
                                      part->targets + both + old_only);
    part->targets_count = both + old_only + joining;
    ASSERT(part->targets_count <= QUORUM_REPLICAS_MAX);
    part->joining = ((1U << joining) - 1) << (both + old_only);
    return missing_old - old_only + missing_new - joining;
}

/* Return true if the targets are also a read quorum of `partition`, with the same ones joining. */
static bool targets_cover(const struct key_scans *scans, const struct scan_part *part,
                          uint16_t partition)
{
    const struct env *env = scans->env;
    uint32_t targets = 0;

    ASSERT(part->targets_count > 0);
    for (unsigned i = 0; i < part->targets_count; i++) {
        int replica = replica_index(env, partition, part->targets[i]);
        if (replica < 0 || !replica_is_ready(scans->vnodes, partition, (unsigned)replica) ||
            replica_is_joining(env, partition, (unsigned)replica) != mask_has(part->joining, i)) {
            return false;
        }
        mask_add(&targets, (unsigned)replica);
    }
    return tally_is_met(quorum_of(env, &part->request->query, partition), targets);
}

/* -- Requests and their parts. */

static struct scan_request *request_of(struct pending_request *pending)
{
    return CONTAINER_OF(pending, struct scan_request, pending);
}

static struct scan_part *part_of(struct pending_request *pending)
{
    return CONTAINER_OF(pending, struct scan_part, pending);
}

static struct scan_part *first_part(const struct scan_request *request)
{
    ASSERT(request->parts_count > 0);
    return CONTAINER_OF(request->parts.next, struct scan_part, link);
}

void key_scans_init(struct key_scans *scans, struct vnode_layer *layer,
                    struct txn_protocol *protocol)
{
    *scans = (struct key_scans){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .locks = &layer->locks,
        .coordinator = protocol->coordinator,
        .protocol = protocol,
    };
    local_scans_init(scans);
}

static uint64_t time_left_ns(const struct env *env, const struct scan_request *request)
{
    return request->pending.deadline_ns - MIN(env->now.ns, request->pending.deadline_ns);
}

/* Return the number of keys that the request has yet to examine. */
static uint32_t keys_left(const struct scan_request *request)
{
    uint64_t examined = request->keys_count + request->skipped_count;

    return request->query.count_max - (uint32_t)MIN(examined, (uint64_t)request->query.count_max);
}

static void part_free(struct key_scans *scans, struct scan_part *part)
{
    scans->parts_ahead -= --part->request->parts_count > 0;
    pending_remove(scans->env, &part->pending);
    list_remove(&part->link);
    scan_batch_free(part->batch);
    arena_release(&part->arena);
    mem_free(part);
}

/* Discard all parts, so that the request plans again from its position, without batches. */
static void drop_parts(struct key_scans *scans, struct scan_request *request)
{
    LIST_FOR_SAFE (link, next, &request->parts) {
        part_free(scans, CONTAINER_OF(link, struct scan_part, link));
    }
    request->planned = request->position;
    request->batches_from = UINT64_MAX;
}

static void scan_request_free(struct key_scans *scans, struct scan_request *request)
{
    drop_parts(scans, request);
    scans->requests_count--;
    pending_remove(scans->env, &request->pending);
    arena_release(&request->arena);
    mem_free(request->keys);
    mem_free(request->types);
    mem_free(request);
}

void key_scans_release(struct key_scans *scans)
{
    struct pending_iterator all = pending_iterate(scans->env, &REQUEST);

    for (struct pending_request *pending; (pending = pending_next(scans->env, &all)) != NULL;) {
        scan_request_free(scans, request_of(pending));
    }
    local_scans_release(scans);
}

bool key_scans_is_idle(const struct key_scans *scans)
{
    return pending_first(scans->env, &REQUEST) == NULL;
}

bool key_scans_await_disk(const struct key_scans *scans)
{
    return scans->reads.count > 0;
}

static void finish(struct key_scans *scans, struct scan_request *request, enum outcome outcome,
                   unsigned needed, unsigned got)
{
    struct env *env = scans->env;
    struct list_result result = {
        .outcome = outcome,
        .needed = (uint8_t)needed,
        .got = (uint8_t)got,
        .slot = (uint16_t)MIN(request->position >> 32, (uint64_t)SLOTS_COUNT - 1),
        .waited_ms = (uint32_t)((env->now.ns - request->start_ns) / NS_PER_MS),
        .keys = request->keys,
        .types = request->types,
        .keys_count = request->keys_count,
        .skipped_count = request->skipped_count,
        .position_next = request->position,
        .after = request->last,
    };

    callback_run(&request->waiter, &result);
    scan_request_free(scans, request);
}

/* -- Requesting a page. */

static void send_to_targets(struct key_scans *scans, struct scan_part *part)
{
    const struct list_query *query = &part->request->query;
    struct message message = {
        .type = MESSAGE_SCAN,
        .partition = key_scan_newest_partition(scans, part->position, part->position_end),
        .request = part->pending.id,
        .scan.database = query->database,
        .scan.position = part->position,
        .scan.position_end = part->position_end,
        .scan.after = part->position == query->position ? query->after : (struct bytes){0},
        .scan.count_max = MAX(keys_left(part->request), 1U),
        .scan.pattern = query->pattern,
        .scan.skipped_types = query->skipped_types,
        .scan.continues = query->continues,
    };

    ASSERT(part->targets_count > 0);
    ASSERT(part->position < part->position_end);
    trace_scope_stage(&part->pending.trace, "scan round");
    uint64_t outer = tracer_enter(&scans->env->tracer, trace_scope_span(&part->pending.trace));
    if (part->batch != NULL) {
        /* The keys may be denser than expected. The members then list no more than separate parts
         * would, apart from their minimum. */
        uint32_t total = message.scan.count_max * PARTS_MAX * part->targets_count;
        message.scan.count_max =
            MIN(message.scan.count_max, total / scan_batch_awaited_count(part->batch));
        message.scan.omits_absent = true;
        scan_batch_send(part->batch, &message, query->watch);
    } else {
        for (unsigned i = 0; i < part->targets_count; i++) {
            message.scan.omits_absent = !mask_has(part->joining, i);
            key_scan_request_page(scans, part->targets[i], &message, query->watch);
        }
    }
    tracer_leave(&scans->env->tracer, outer);
}

/* Too few replicas can list the partition. If some have only refused, all are tried again later.
 * Otherwise the part fails. */
static void retry_or_fail(struct key_scans *scans, struct scan_part *part)
{
    ASSERT(part->targets_count < part->needed);
    if (part->refusers_count == 0 || part->refusal != OUTCOME_DONE) {
        part->outcome = part->refusal != OUTCOME_DONE ? part->refusal : OUTCOME_NO_QUORUM;
        part->is_complete = true;
        return;
    }
    part->refusers_count = 0;
    part->awaits_retry = true;
    trace_scope_stage(&part->pending.trace, "wait to retry");
    pending_wake_at(scans->env, &part->pending, scans->env->now.ns + RETRY_DELAY_MS * NS_PER_MS);
}

/* Request the page at the part's position, in place of any other. The part may fail at once. */
static void page_start(struct key_scans *scans, struct scan_part *part)
{
    uint32_t partitions = scans->env->options.partitions_count;
    uint32_t partition = slot_partition((uint16_t)(part->position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((part->limit - 1) >> 32), partitions);
    uint32_t end = partition + 1;

    trace_scope_stage(&part->pending.trace, NULL);
    pending_renumber(scans->env, &part->pending);
    part->sent_ns = scans->env->now.ns;
    part->late_ns = UINT64_MAX;
    pending_wake_at(scans->env, &part->pending, snitch_next_probe_ns(scans->env, part->sent_ns));
    part->awaits_retry = part->is_complete = false;
    unsigned missing = choose_targets(scans, part, (uint16_t)partition);
    if (missing > 0 && part->slow_member != QUORUM_MEMBER_NONE) {
        part->slow_member = QUORUM_MEMBER_NONE; /* The slow replica is needed. */
        missing = choose_targets(scans, part, (uint16_t)partition);
    }
    while (missing == 0 && end <= last && partition != part->refused && end != part->refused &&
           targets_cover(scans, part, (uint16_t)end)) {
        end++;
    }
    part->position_end = MIN((uint64_t)end * (SLOTS_COUNT / partitions) << 32, part->limit);
    part->needed = part->targets_count + missing;
    arena_reset(&part->arena);
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        part->pages[i] = (struct scan_page){0};
    }
    if (missing > 0) {
        retry_or_fail(scans, part);
    } else if (key_scan_is_blocked(scans, part->request->query.database, part->position,
                                   part->position_end)) {
        part->outcome = OUTCOME_BLOCKED;
        part->is_complete = true;
    } else {
        send_to_targets(scans, part);
    }
}

/* Return the position before which the request finds `count` more keys, at the density so far. */
static uint64_t expected_end(const struct scan_request *request, uint32_t count)
{
    uint64_t examined = request->query.count_max - keys_left(request);
    uint64_t slots_done = (request->position - request->query.position) >> 32;
    uint64_t slots = (count * slots_done + examined) / (examined + 1);

    return MIN(request->position + (slots << 32), request->query.position_end);
}

/* Give a new part a batch for the partitions before the position `end`, if that saves messages. The
 * batch stops at a partition that needs a joining replica or another number of replicas. */
static void plan_batch(struct key_scans *scans, struct scan_part *part, uint64_t end)
{
    uint32_t partitions = scans->env->options.partitions_count;
    uint16_t partition = slot_partition((uint16_t)(part->position >> 32), partitions);
    uint16_t last = slot_partition((uint16_t)((end - 1) >> 32), partitions);
    struct scan_batch *batch = scan_batch_new(scans);
    unsigned separate_count = 0; /* The requests that separate parts would send. */

    for (; partition <= last; partition++) {
        if (separate_count == 0 || !targets_cover(scans, part, partition)) {
            if (choose_targets(scans, part, partition) > 0 || part->joining != 0 ||
                (separate_count > 0 && part->targets_count != part->needed)) {
                break;
            }
            part->needed = part->targets_count;
            separate_count += part->targets_count;
        }
        for (unsigned i = 0; i < part->targets_count; i++) {
            scan_batch_add(batch, part->targets[i], partition);
        }
    }
    part->position_end = MIN((uint64_t)partition * (SLOTS_COUNT / partitions) << 32, part->limit);
    if (scan_batch_awaited_count(batch) == separate_count) {
        part->request->batches_from = part->position_end;
        scan_batch_free(batch);
    } else if (key_scan_is_blocked(scans, part->request->query.database, part->position,
                                   part->position_end)) {
        part->request->batches_from = UINT64_MAX;
        scan_batch_free(batch);
    } else {
        part->batch = batch;
        part->targets_count = part->needed;
        part->joining = 0;
    }
}

/* A batch gets only a quarter of the time, so that separate parts can still avoid a slow member. */
static void batch_start(struct key_scans *scans, struct scan_part *part)
{
    struct env *env = scans->env;

    part->sent_ns = env->now.ns;
    part->late_ns = env->now.ns + time_left_ns(env, part->request) / 4;
    pending_wake_at(env, &part->pending, snitch_next_probe_ns(env, part->sent_ns));
    send_to_targets(scans, part);
}

/* Append a part for a batch, or else for the longest range that has the same replicas, and request
 * its first page. */
static void part_start(struct key_scans *scans, struct scan_request *request)
{
    struct scan_part *part = mem_alloc_zero(1, sizeof(*part));

    part->request = request;
    part->position = request->planned;
    part->limit = request->query.position_end;
    part->outcome = part->refusal = OUTCOME_DONE;
    part->refused = UINT32_MAX;
    part->slow_member = request->slow_member;
    arena_init(&part->arena, 4096);
    list_push_back(&request->parts, &part->link);
    scans->parts_ahead += request->parts_count++ > 0;
    /* A batch has the same minimum size as any other page. */
    uint64_t batch_limit = expected_end(request, MAX(keys_left(request), (uint32_t)SCAN_COUNT_MIN));
    if (part->position >= request->batches_from && part->position < batch_limit) {
        plan_batch(scans, part, batch_limit);
    }
    uint64_t outer = tracer_enter(&scans->env->tracer, request->pending.trace.span);
    pending_add(scans->env, &part->pending, part->batch != NULL ? &BATCH : &PART, scans,
                UINT64_MAX);
    tracer_leave(&scans->env->tracer, outer);
    if (part->batch != NULL) {
        batch_start(scans, part);
    } else {
        page_start(scans, part);
    }
    request->planned = part->limit = part->position_end;
}

/* Return true if the parts in flight probably have too few keys, at the density seen so far. */
static bool wants_part(const struct key_scans *scans, const struct scan_request *request)
{
    return request->parts_count == 0 ||
           (request->planned < expected_end(request, keys_left(request)) &&
            request->parts_count < PARTS_MAX && scans->parts_ahead < PARTS_AHEAD_MAX);
}

/* Return true if the result is large enough. A slow request, such as one over many deleted keys,
 * ends early, and the client continues from the returned position. */
static bool has_enough(const struct key_scans *scans, const struct scan_request *request)
{
    bool is_late =
        request->position > request->query.position && scans->env->now.ns > request->enough_ns;

    return is_late || request->position >= request->query.position_end || keys_left(request) == 0 ||
           request->keys_bytes >= RESULT_SIZE_MAX;
}

void key_scan_start(struct key_scans *scans, const struct list_query *query, struct callback waiter)
{
    struct env *env = scans->env;
    struct scan_request *request = mem_alloc_zero(1, sizeof(*request));
    bool sends_pattern = query->pattern.size <= KEY_PATTERN_MAX;
    /* Admission counts a scan as one operation. Full pages for all would not be read in time. */
    scans->requests_count++;
    uint32_t share = MAX(SHARED_KEYS / scans->requests_count, (uint32_t)SCAN_COUNT_MIN);

    range_watch_widen(scans->protocol, query->watch, query->database,
                      glob_literal_prefix(query->pattern));
    arena_init(&request->arena, 4096);
    list_init(&request->parts);
    request->waiter = waiter;
    request->query = *query;
    request->query.after = arena_copy_bytes(&request->arena, query->after);
    request->query.pattern =
        sends_pattern ? arena_copy_bytes(&request->arena, query->pattern) : (struct bytes){0};
    request->query.count_max = MIN(MAX(query->count_max, 1U), share);
    request->position = request->planned = query->position;
    request->slow_member = QUORUM_MEMBER_NONE;
    request->start_ns = env->now.ns;
    request->enough_ns = env->now.ns + (query->enough_ms != 0 ? query->enough_ms * NS_PER_MS
                                                              : query->timeout_ms * 500000ULL);
    pending_add(env, &request->pending, &REQUEST, scans,
                env->now.ns + query->timeout_ms * NS_PER_MS);
    if (has_enough(scans, request)) {
        finish(scans, request, OUTCOME_DONE, 0, 0);
    } else {
        advance(scans, request);
    }
}

/* -- Merging a page. */

static void keys_add(struct scan_request *request, struct bytes user, uint8_t type)
{
    if (request->keys_count == request->keys_capacity) {
        request->keys_capacity = MAX(64U, request->keys_capacity * 2);
        request->keys =
            mem_resize(request->keys, request->keys_capacity * sizeof(request->keys[0]));
        request->types = mem_resize(request->types, request->keys_capacity);
    }
    request->types[request->keys_count] = type;
    request->keys[request->keys_count++] = arena_copy_bytes(&request->arena, user);
    request->keys_bytes += user.size;
}

static void page_end(struct key_scans *scans, struct scan_request *request)
{
    ASSERT(request->verifying == 0);
    ASSERT(request->verify_next == request->candidates_count);
    for (uint32_t i = 0; i < request->candidates_count; i++) {
        if (request->candidates[i].accepted) {
            keys_add(request, request->candidates[i].user, request->candidates[i].type);
        }
    }
    if (request->last.size > 0) {
        finish(scans, request, OUTCOME_DONE, 0, 0);
        return;
    }
    request->position = request->position_end;
    request->candidates_count = request->verify_next = 0;
    if (has_enough(scans, request)) {
        finish(scans, request, OUTCOME_DONE, 0, 0);
        return;
    }
    struct scan_part *part = first_part(request);
    part->position = request->position;
    if (part->position < part->limit && part->batch != NULL) {
        drop_parts(scans, request);
    } else if (part->position < part->limit) {
        page_start(scans, part);
    } else {
        part_free(scans, part);
    }
    advance(scans, request);
}

/* Shorten the page, so that it ends before the candidate with the index `next`, if there is one.
 * Keys with the same position stay together. */
static void page_shorten(struct scan_request *request, uint32_t next)
{
    if (next >= request->candidates_count ||
        request->candidates[next].position == request->position) {
        return;
    }
    request->position_end = request->candidates[next].position;
    while (next > 0 && request->candidates[next - 1].position == request->position_end) {
        next--;
    }
    request->candidates_count = next;
    request->verify_next = MIN(request->verify_next, next);
}

static void on_verified(void *context, uint64_t token, const void *answer)
{
    const struct op_result *result = answer;
    struct key_scans *scans = context;
    uint64_t newest = scans->env->id_last; /* It supplies the high bits that the token lacks. */
    uint64_t age = (newest - (token >> INDEX_BITS)) & UINT64_MAX >> INDEX_BITS;
    struct pending_request *pending = pending_find(scans->env, &REQUEST, newest - age);
    uint32_t index = token & ((1U << INDEX_BITS) - 1);

    if (pending == NULL) {
        return;
    }
    struct scan_request *request = request_of(pending);
    if (index >= request->candidates_count || request->verifying == 0) {
        return;
    }
    if (result->outcome != OUTCOME_DONE) {
        finish(scans, request, result->outcome, result->needed, result->got);
        return;
    }
    /* The replica that has listed the key may have a write that is still on its way to the others,
     * or may have missed a delete. Its watch would then not notice that the key is created. */
    struct scan_candidate *candidate = &request->candidates[index];
    if (!result->found && !candidate->expires_soon) {
        range_watch_break(scans->protocol, request->query.watch);
    }
    candidate->accepted = result->found;
    candidate->type = result->type;
    if (--request->verifying == 0) {
        page_verify(scans, request);
    }
}

/* Read the keys on which the replicas differ with a quorum, in batches of limited size. */
static void page_verify(struct key_scans *scans, struct scan_request *request)
{
    struct env *env = scans->env;
    uint64_t id = request->pending.id;

    ASSERT(request->verifying == 0);
    if (request->verify_next > 0 && env->now.ns > request->enough_ns) {
        page_shorten(request, request->verify_next);
    }
    request->verifying++; /* Keeps an immediate result from ending the page during the loop. */
    while (request->verify_next < request->candidates_count &&
           request->verifying <= VERIFY_IN_FLIGHT_MAX) {
        uint32_t index = request->verify_next++;
        struct scan_candidate *candidate = &request->candidates[index];
        if (candidate->live == 0 || candidate->accepted) {
            continue;
        }
        uint64_t left_ms = time_left_ns(env, request) / NS_PER_MS;
        struct op op = {
            .kind = OP_GET,
            .omitted_size_min = 1,
            .key = key_encode(&env->step, request->query.database, candidate->user),
            .regional = request->query.regional,
            .r = request->query.r,
            .timeout_ms = (uint32_t)MAX(left_ms, 1U),
            .parent = id,
        };
        request->verifying++;
        uint64_t outer = tracer_enter(&env->tracer, request->pending.trace.span);
        coordinator_start(scans->coordinator, &op,
                          (struct callback){on_verified, scans, id << INDEX_BITS | index});
        tracer_leave(&env->tracer, outer);
        if (pending_find(env, &REQUEST, id) == NULL) {
            return;
        }
    }
    if (--request->verifying == 0 && request->verify_next >= request->candidates_count) {
        page_end(scans, request);
    }
}

static int candidate_compare(const void *a, const void *b)
{
    const struct scan_candidate *x = a, *y = b;

    if (x->position != y->position) {
        return x->position < y->position ? -1 : 1;
    }
    return bytes_compare(x->user, y->user);
}

/* Return true if every replica's page reaches this key. */
static bool page_covers(const struct scan_request *request, struct scan_part *part,
                        const struct message_listed *item)
{
    if (request->last.size == 0) {
        return item->position < request->position_end && item->position >= request->position;
    }
    return item->position == request->position &&
           bytes_compare(key_encode(&part->arena, request->query.database, item->user),
                         request->last) <= 0;
}

/* Make one candidate of each key that a target has listed, and accept those that need no read. */
static void collect_candidates(struct scan_request *request, struct scan_part *part)
{
    uint32_t total = 0, kept = 0;

    for (unsigned i = 0; i < part->targets_count; i++) {
        total += part->pages[i].count;
    }
    request->candidates = ARENA_ARRAY(&part->arena, struct scan_candidate, total);
    total = 0;
    for (unsigned i = 0; i < part->targets_count; i++) {
        for (uint32_t j = 0; j < part->pages[i].count; j++) {
            const struct message_listed *item = &part->pages[i].listed[j];
            if (page_covers(request, part, item)) {
                request->candidates[total++] = (struct scan_candidate){
                    .user = item->user,
                    .position = item->position,
                    .live = item->live,
                    .full_copies = item->live && !mask_has(part->joining, i),
                    .disputed = !item->live,
                    .expires_soon = item->expires_soon,
                    .type = item->type,
                };
            }
        }
    }
    qsort(request->candidates, total, sizeof(request->candidates[0]), candidate_compare);
    for (uint32_t i = 0; i < total; i++) {
        struct scan_candidate *last = kept > 0 ? &request->candidates[kept - 1] : NULL;
        if (last != NULL && bytes_equal(last->user, request->candidates[i].user)) {
            last->live += request->candidates[i].live;
            last->full_copies += request->candidates[i].full_copies;
            last->expires_soon |= request->candidates[i].expires_soon;
            last->disputed |=
                request->candidates[i].disputed || last->type != request->candidates[i].type;
        } else {
            request->candidates[kept++] = request->candidates[i];
        }
    }
    request->candidates_count = kept;
    unsigned full_copies = part->targets_count - (unsigned)__builtin_popcount(part->joining);
    for (uint32_t i = 0; i < kept; i++) {
        struct scan_candidate *candidate = &request->candidates[i];
        candidate->accepted =
            (candidate->full_copies >= full_copies || MUTANT(scan_trusts_one_replica)) &&
            !candidate->disputed;
    }
}

/* Merge the pages of all targets of the first part, up to the end of the shortest one. */
static void page_merge(struct key_scans *scans, struct scan_request *request)
{
    struct scan_part *part = first_part(request);
    uint32_t count_max = MAX(keys_left(request), (uint32_t)SCAN_COUNT_MIN) + LISTING_SLACK;
    uint32_t skipped = UINT32_MAX;

    ASSERT(request->candidates_count == 0);
    request->position_end = part->position_end;
    for (unsigned i = 0; i < part->targets_count; i++) {
        const struct scan_page *page = &part->pages[i];
        ASSERT(page->received);
        request->position_end = MIN(request->position_end, page->position_end);
        if (!mask_has(part->joining, i)) {
            skipped = MIN(skipped, page->skipped);
        }
        if (page->last.size > 0 &&
            (request->last.size == 0 || bytes_compare(page->last, request->last) < 0)) {
            request->last = page->last;
        }
    }
    if (request->last.size > 0 && request->position > request->query.position) {
        request->last = (struct bytes){0}; /* The next query starts at the colliding keys. */
        finish(scans, request, OUTCOME_DONE, 0, 0);
        return;
    }
    request->skipped_count += skipped;
    collect_candidates(request, part);
    page_shorten(request, count_max); /* Earlier parts may have supplied most of the result. */
    page_verify(scans, request);
}

/* Start the parts that the request needs, and merge the first one if it is complete. */
static void advance(struct key_scans *scans, struct scan_request *request)
{
    ASSERT(request->verifying == 0);
    while (wants_part(scans, request)) {
        part_start(scans, request);
    }
    struct scan_part *part = first_part(request);
    if (part->outcome != OUTCOME_DONE && part->batch != NULL) {
        drop_parts(scans, request);
        advance(scans, request);
    } else if (part->outcome != OUTCOME_DONE) {
        finish(scans, request, part->outcome, part->needed, part->targets_count);
    } else if (part->is_complete) {
        page_merge(scans, request);
    }
}

/* -- Responses. */

/* Let the request go on if it has been waiting for this part. The part may be freed. */
static void part_changed(struct key_scans *scans, struct scan_part *part)
{
    if (part->is_complete && part == first_part(part->request)) {
        advance(scans, part->request);
    }
}

/* Request a page again, unless the request is late and can end with what it has. */
static void page_restart(struct key_scans *scans, struct scan_part *part)
{
    if (part == first_part(part->request) && has_enough(scans, part->request)) {
        finish(scans, part->request, OUTCOME_DONE, 0, 0);
        return;
    }
    page_start(scans, part);
    part_changed(scans, part);
}

/* Restart the page with other replicas after a refusal. */
static void page_refused(struct key_scans *scans, struct scan_part *part, uint16_t from,
                         const struct message *response)
{
    struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t first = slot_partition((uint16_t)(part->position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((part->position_end - 1) >> 32), partitions);
    bool inside = response->partition >= first && response->partition <= last;
    uint32_t refused = inside ? response->partition : first;

    ASSERT(response->scan_page.reason != 0);
    if (inside && response->epoch > env->replicas[refused].epoch) {
        report_newer_epoch(env, from, (uint16_t)refused, response->epoch);
    }
    if (part->refused != refused) {
        part->refused = refused;
        part->refusers_count = 0;
        part->refusal = OUTCOME_DONE;
    }
    if (part->refusers_count < ARRAY_COUNT(part->refusers)) {
        part->refusers[part->refusers_count++] = from;
    }
    if (response->scan_page.reason == REFUSE_UNREADABLE) {
        part->refusal = OUTCOME_UNREADABLE;
    } else if (response->scan_page.reason == REFUSE_BLOCKED) {
        part->refusal = OUTCOME_BLOCKED;
    }
    page_restart(scans, part);
}

static void on_page(struct pending_request *pending, uint16_t from, const struct message *response)
{
    struct key_scans *scans = pending->context;
    struct env *env = scans->env;
    struct scan_part *part = part_of(pending);
    unsigned received = 0;

    ASSERT(response->type == MESSAGE_SCAN_PAGE);
    if (part->awaits_retry || part->is_complete) {
        return;
    }
    if (response->scan_page.reason != 0) {
        page_refused(scans, part, from, response);
        return;
    }
    if (response->scan_page.position_end <= part->position && response->scan_page.last.size == 0) {
        return; /* A valid page makes progress. */
    }
    for (unsigned i = 0; i < part->targets_count; i++) {
        struct scan_page *page = &part->pages[i];
        if (part->targets[i] == from && !page->received) {
            struct message *copy = message_copy(response, &part->arena);
            range_watch_rely_on(scans->protocol, part->request->query.watch, from);
            *page = (struct scan_page){.received = true,
                                       .position_end = copy->scan_page.position_end,
                                       .listed = copy->scan_page.listed,
                                       .count = copy->scan_page.listed_count,
                                       .skipped = copy->scan_page.skipped,
                                       .last = copy->scan_page.last};
        }
        received += page->received;
    }
    part->is_complete = received == part->targets_count;
    if (part->is_complete) {
        trace_scope_stage(&pending->trace, NULL);
    }
    part->late_ns = env->now.ns + time_left_ns(env, part->request) / 2;
    part_changed(scans, part);
}

/* -- Timeouts and membership changes. */

/* Return another member whose page is outstanding, or QUORUM_MEMBER_NONE. */
static uint16_t pending_target(const struct key_scans *scans, const struct scan_part *part)
{
    for (unsigned i = 0; i < part->targets_count; i++) {
        if (!part->pages[i].received && part->targets[i] != scans->env->options.self) {
            return part->targets[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* Return true if another replica can take the place of a slow target, which may have failed without
 * being detected yet. One that is late stays excluded. One with slow probes is avoided only until
 * they recover, because its substitute may turn out to be the failed one. */
static bool replace_target(struct key_scans *scans, struct scan_part *part, uint16_t partition,
                           bool is_late)
{
    uint16_t target = pending_target(scans, part);
    struct scan_part trial = *part;

    trial.slow_member = is_late ? target : QUORUM_MEMBER_NONE;
    bool is_replaced = choose_targets(scans, &trial, partition) == 0;
    for (unsigned i = 0; i < trial.targets_count; i++) {
        is_replaced &= trial.targets[i] != target;
    }
    if (is_replaced && is_late) {
        part->request->slow_member = part->slow_member = target;
    }
    return is_replaced;
}

/* A target is slow if its probes say so, or if it takes much longer for its page than another. */
static void on_wake(struct pending_request *pending)
{
    struct key_scans *scans = pending->context;
    struct scan_part *part = part_of(pending);
    struct env *env = scans->env;
    uint16_t partition =
        slot_partition((uint16_t)(part->position >> 32), env->options.partitions_count);

    if (part->awaits_retry) {
        page_restart(scans, part);
        return;
    }
    uint16_t target = part->is_complete ? QUORUM_MEMBER_NONE : pending_target(scans, part);
    if (target == QUORUM_MEMBER_NONE || part->slow_member != QUORUM_MEMBER_NONE) {
        return;
    }
    snitch_probe(env, target, partition);
    bool is_late = env->now.ns >= part->late_ns;
    if ((is_late || snitch_avoids(env, target, partition)) &&
        replace_target(scans, part, partition, is_late)) {
        page_restart(scans, part);
        return;
    }
    uint64_t next_ns = snitch_next_probe_ns(env, part->sent_ns);
    pending_wake_at(env, pending, is_late ? next_ns : MIN(part->late_ns, next_ns));
}

static void on_member(struct pending_request *pending, struct member_change change)
{
    struct scan_part *part = part_of(pending);
    bool is_asking = !part->awaits_retry && !part->is_complete;

    for (unsigned i = 0; i < part->targets_count && change.was_live && is_asking; i++) {
        if (part->targets[i] == change.member && !part->pages[i].received) {
            page_restart(pending->context, part);
            return;
        }
    }
}

static void on_timeout(struct pending_request *pending)
{
    struct key_scans *scans = pending->context;
    struct scan_request *request = request_of(pending);

    if (request->position > request->query.position) {
        finish(scans, request, OUTCOME_DONE, 0, 0); /* The partial result is valid. */
        return;
    }
    struct scan_part *part = first_part(request);
    bool is_refused = part->awaits_retry || part->refusers_count > 0;
    finish(scans, request, is_refused ? OUTCOME_NO_QUORUM : OUTCOME_SLOW_QUORUM,
           MAX(part->needed, 1U), 0);
}

static void on_resume(struct pending_request *pending, uint64_t paused_ns)
{
    request_of(pending)->enough_ns += paused_ns;
}

/* The table has moved the deadline, and only a client waits for the request. */
static void on_request_transit(struct pending_request *pending, enum transit_cause cause)
{
    (void)pending;
    (void)cause;
}

/* A target whose page waits for a link or a commit is not late, and the request gets more time. */
static void on_part_transit(struct pending_request *pending, enum transit_cause cause)
{
    struct key_scans *scans = pending->context;
    struct scan_part *part = part_of(pending);
    struct env *env = scans->env;

    pending_on_transit(env, part->request->pending.id, cause);
    part->late_ns = MAX(part->late_ns, env->now.ns + time_left_ns(env, part->request) / 2);
}

/* -- The events of a batch. */

/* End a batch with the responses so far. It fails if they make no progress. The part may be freed.
 */
static void batch_end(struct key_scans *scans, struct scan_part *part)
{
    const struct message_scan_page all = scan_batch_page(part->batch);

    for (unsigned i = 0; i < part->targets_count; i++) {
        part->pages[i] = (struct scan_page){.received = true,
                                            .position_end = all.position_end,
                                            .skipped = all.skipped / part->targets_count};
    }
    part->pages[0].listed = all.listed;
    part->pages[0].count = all.listed_count;
    pending_remove(scans->env, &part->pending);
    part->outcome = all.position_end > part->position ? OUTCOME_DONE : OUTCOME_NO_QUORUM;
    part->is_complete = true;
    part_changed(scans, part);
}

static void on_batch_page(struct pending_request *pending, uint16_t from,
                          const struct message *response)
{
    struct key_scans *scans = pending->context;
    struct scan_part *part = part_of(pending);

    range_watch_rely_on(scans->protocol, part->request->query.watch, from);
    if (!scan_batch_on_page(part->batch, from, &response->scan_page) ||
        scan_batch_awaited_count(part->batch) == 0) {
        batch_end(pending->context, part);
    }
}

static void on_batch_wake(struct pending_request *pending)
{
    struct key_scans *scans = pending->context;
    struct scan_part *part = part_of(pending);
    struct env *env = scans->env;

    if (env->now.ns >= part->late_ns || scan_batch_probe(part->batch)) {
        batch_end(scans, part);
    } else {
        uint64_t next_ns = snitch_next_probe_ns(env, part->sent_ns);
        pending_wake_at(env, pending, MIN(part->late_ns, next_ns));
    }
}

static void on_batch_member(struct pending_request *pending, struct member_change change)
{
    if (change.was_live && scan_batch_awaits(part_of(pending)->batch, change.member)) {
        batch_end(pending->context, part_of(pending));
    }
}

static const struct pending_kind BATCH = {
    .responses = PENDING_RESPONSE(MESSAGE_SCAN_PAGE),
    .on_response = on_batch_page,
    .on_wake = on_batch_wake,
    .on_member = on_batch_member,
    .on_transit = on_part_transit,
};

static const struct pending_kind REQUEST = {
    .holds_trace = true,
    .on_timeout = on_timeout,
    .on_resume = on_resume,
    .on_transit = on_request_transit,
};

static const struct pending_kind PART = {
    .responses = PENDING_RESPONSE(MESSAGE_SCAN_PAGE),
    .on_response = on_page,
    .on_wake = on_wake,
    .on_member = on_member,
    .on_transit = on_part_transit,
};
