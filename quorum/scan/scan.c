/* quorum/scan/scan.c - SCAN: merges pages of keys from R replicas. */
#include "quorum/scan/scan.h"

#include "base/arena.h"
#include "base/bytes.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/coordinator/request.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/env/snitch.h"
#include "quorum/record/message.h"
#include "quorum/record/multikey_op.h"
#include "quorum/record/replicas.h"
#include "quorum/scan/scan_replica.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

#include <stdlib.h>

/* One replica's response for the current page. */
struct scan_page {
    bool received;
    uint64_t position_end; /* All keys before this position are listed. */
    const struct message_listed *listed;
    uint32_t count;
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
    bool accepted;        /* The key belongs in the result. */
};

struct scan_request {
    struct pending_request pending; /* Each page has its own id. */
    struct callback waiter;
    struct list_query query;
    struct arena arena;      /* Freed when the request ends. */
    struct arena page_arena; /* Reset for each page. */
    uint64_t start_ns;
    uint64_t enough_ns; /* After this time, a partial result is returned. */

    /* The result so far. */
    uint64_t position; /* All keys before this position are in `keys`. */
    struct bytes *keys;
    uint8_t *types; /* The enum value_type of each key. */
    uint32_t keys_count, keys_capacity;
    size_t keys_bytes;
    struct bytes last; /* The lowest `last` of the replicas' pages. */

    /* The current page. */
    uint64_t position_end;
    uint16_t targets[QUORUM_REPLICAS_MAX]; /* The members that list it. */
    unsigned targets_count;
    uint32_t joining; /* Bit i: target i is a joining replica. */
    struct scan_page pages[QUORUM_REPLICAS_MAX];
    struct scan_candidate *candidates;
    uint32_t candidates_count;
    uint32_t verifying;   /* The number of quorum reads in flight. */
    uint32_t verify_next; /* The index of the next candidate to verify. */

    /* Retries. */
    bool awaits_retry;    /* The request restarts the page when it wakes. */
    uint16_t slow_member; /* The one member that is skipped as slow, or QUORUM_MEMBER_NONE. */
    uint32_t refused;     /* The partition that was refused last. It gets a page of its own. */
    uint16_t refusers[QUORUM_REPLICAS_MAX]; /* The members that refused it. */
    unsigned refusers_count;
    bool unreadable; /* One of them could not read it. */
};

static unsigned read_quorum(const struct replica_set *set, unsigned r)
{
    return r == 0 ? set->r : MIN(r, (unsigned)set->count);
}

/* Return true if `member` has refused the partition, or was too slow. */
static bool is_excluded(const struct scan_request *request, uint16_t partition, uint16_t member)
{
    if (request->slow_member == member) {
        return true;
    }
    for (unsigned i = 0; i < request->refusers_count && request->refused == partition; i++) {
        if (request->refusers[i] == member) {
            return true;
        }
    }
    return false;
}

/* Set `request->targets` to R ready replicas of the partition that have not refused. While the
 * partition moves, R of each set are chosen, with as much overlap as possible. Return the number of
 * replicas that are missing. */
static unsigned key_scan_choose_targets(struct key_scans *scans, struct scan_request *request,
                                        uint16_t partition)
{
    struct env *env = scans->env;
    const struct replica_list *replicas = &env->replicas[partition];
    const struct replica_sets *sets = &env->replica_sets[partition];
    unsigned r_new = read_quorum(&sets->new, request->query.r),
             r_old = read_quorum(&sets->old, request->query.r);
    uint32_t usable = 0, old = replicas->old, new = replicas->new;

    ASSERT(partition < env->options.partitions_count);
    for (unsigned i = 0; i < replicas->count; i++) {
        bool ready = replica_is_ready(scans->vnodes, partition, i) &&
                     !is_excluded(request, partition, replicas->members[i]);
        usable |= (uint32_t)ready << i;
    }
    request->joining = 0;
    if (old == 0) {
        request->targets_count = snitch_choose(env, partition, usable, r_new, request->targets);
        return r_new - request->targets_count;
    }
    unsigned both =
        snitch_choose(env, partition, usable & old & new, MAX(r_old, r_new), request->targets);
    unsigned missing_old = r_old - MIN(r_old, both), missing_new = r_new - MIN(r_new, both);
    unsigned old_only =
        snitch_choose(env, partition, usable & old & ~new, missing_old, request->targets + both);
    unsigned joining = snitch_choose(env, partition, usable & new & ~old, missing_new,
                                     request->targets + both + old_only);
    request->targets_count = both + old_only + joining;
    ASSERT(request->targets_count <= QUORUM_REPLICAS_MAX);
    request->joining = ((1U << joining) - 1) << (both + old_only);
    return missing_old - old_only + missing_new - joining;
}

/* Return true if the targets are also a read quorum of `partition`, with the same ones joining. */
static bool key_scan_targets_cover(const struct key_scans *scans,
                                   const struct scan_request *request, uint16_t partition)
{
    const struct env *env = scans->env;
    const struct replica_list *replicas = &env->replicas[partition];
    const struct replica_sets *sets = &env->replica_sets[partition];
    unsigned old = 0, new = 0;

    ASSERT(request->targets_count > 0);
    for (unsigned i = 0; i < request->targets_count; i++) {
        int replica = replica_index(env, partition, request->targets[i]);
        if (replica < 0 || !replica_is_ready(scans->vnodes, partition, (unsigned)replica) ||
            replica_is_joining(env, partition, (unsigned)replica) != (request->joining >> i & 1)) {
            return false;
        }
        old += replicas->old >> replica & 1;
        new += replicas->new >> replica & 1;
    }
    return old >= read_quorum(&sets->old, request->query.r) &&
           new >= read_quorum(&sets->new, request->query.r);
}

enum {
    VERIFY_IN_FLIGHT_MAX = 32,         /* Quorum reads in flight for one request. */
    RESULT_SIZE_MAX = 4 * 1024 * 1024, /* No page is added to a result of this size. */
    RETRY_DELAY_MS = 10,               /* The delay before replicas that refused are tried again. */
    INDEX_BITS = 23, /* The token of a quorum read is a page's id and a candidate's index. */
};

static const struct pending_kind SCAN;

static void page_verify(struct key_scans *scans, struct scan_request *request);

static struct scan_request *request_of(struct pending_request *pending)
{
    return CONTAINER_OF(pending, struct scan_request, pending);
}

void key_scans_init(struct key_scans *scans, struct vnode_layer *layer,
                    struct coordinator *coordinator)
{
    *scans = (struct key_scans){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .summary = &layer->summary,
        .intents = &layer->intents,
        .coordinator = coordinator,
    };
    map_init(&scans->local_scans);
}

static uint64_t time_left_ns(const struct env *env, const struct scan_request *request)
{
    return request->pending.deadline_ns - MIN(env->now.ns, request->pending.deadline_ns);
}

static void scan_request_free(struct key_scans *scans, struct scan_request *request)
{
    pending_remove(scans->env, &request->pending);
    arena_release(&request->arena);
    arena_release(&request->page_arena);
    mem_free(request->keys);
    mem_free(request->types);
    mem_free(request);
}

void key_scans_release(struct key_scans *scans)
{
    struct pending_iterator all = pending_iterate(scans->env, &SCAN);

    for (struct pending_request *pending; (pending = pending_next(scans->env, &all)) != NULL;) {
        scan_request_free(scans, request_of(pending));
    }
    MAP_FOR (i, &scans->local_scans) {
        mem_free(scans->local_scans.slots[i].value);
    }
    map_release(&scans->local_scans);
}

bool key_scans_is_idle(const struct key_scans *scans)
{
    return pending_first(scans->env, &SCAN) == NULL && scans->local_scans.count == 0;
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
        .waited_ms = (uint32_t)((env->now.ns - request->start_ns) / 1000000),
        .keys = request->keys,
        .types = request->types,
        .keys_count = request->keys_count,
        .position_next = request->position,
        .after = request->last,
    };

    callback_run(&request->waiter, &result);
    scan_request_free(scans, request);
}

static struct scan_request *scan_request_new(struct key_scans *scans, uint32_t timeout_ms,
                                             struct callback waiter)
{
    struct env *env = scans->env;
    struct scan_request *request = mem_alloc_zero(1, sizeof(*request));

    request->waiter = waiter;
    request->refused = UINT32_MAX;
    request->slow_member = QUORUM_MEMBER_NONE;
    arena_init(&request->arena, 4096);
    arena_init(&request->page_arena, 4096);
    request->start_ns = env->now.ns;
    pending_add(env, &request->pending, &SCAN, scans, env->now.ns + (uint64_t)timeout_ms * 1000000);
    return request;
}

/* -- Requesting a page. */

static void send_to_targets(struct key_scans *scans, struct scan_request *request)
{
    struct message message = {
        .type = MESSAGE_SCAN,
        .partition = key_scan_newest_partition(scans, request->position, request->position_end),
        .request = request->pending.id,
        .scan.database = request->query.database,
        .scan.position = request->position,
        .scan.position_end = request->position_end,
        .scan.after =
            request->position == request->query.position ? request->query.after : (struct bytes){0},
        .scan.count_max =
            request->query.count_max - MIN(request->keys_count, request->query.count_max - 1),
    };

    ASSERT(request->targets_count > 0);
    ASSERT(request->position < request->position_end);
    ASSERT(request->query.count_max > 0);
    for (unsigned i = 0; i < request->targets_count; i++) {
        if (request->targets[i] == scans->env->options.self) {
            key_scan_read_page(scans, QUORUM_MEMBER_NONE, &message);
        } else {
            send_message(scans->env, request->targets[i], &message);
        }
    }
}

/* Too few replicas can list the partition. If some have only refused, all are tried again later.
 * Otherwise the request fails. */
static void retry_or_fail(struct key_scans *scans, struct scan_request *request, unsigned needed)
{
    ASSERT(request->targets_count < needed);
    if (request->refusers_count == 0 || request->unreadable) {
        finish(scans, request, request->unreadable ? OUTCOME_UNREADABLE : OUTCOME_NO_QUORUM, needed,
               request->targets_count);
        return;
    }
    request->refusers_count = 0;
    request->targets_count = needed; /* A timeout reports this number. */
    request->awaits_retry = true;
    pending_wake_at(scans->env, &request->pending,
                    scans->env->now.ns + (uint64_t)RETRY_DELAY_MS * 1000000);
}

/* Start the next page, or finish the request. A slow request, such as one over many deleted keys,
 * finishes early, and the client continues from the returned position. */
static void next_page(struct key_scans *scans, struct scan_request *request)
{
    uint32_t partitions = scans->env->options.partitions_count;
    bool late =
        request->position > request->query.position && scans->env->now.ns > request->enough_ns;

    if (late || request->position >= request->query.position_end ||
        request->keys_count >= request->query.count_max || request->keys_bytes >= RESULT_SIZE_MAX) {
        finish(scans, request, OUTCOME_DONE, 0, 0);
        return;
    }
    uint32_t partition = slot_partition((uint16_t)(request->position >> 32), partitions);
    pending_renumber(scans->env, &request->pending);
    pending_wake_at(scans->env, &request->pending, UINT64_MAX);
    request->awaits_retry = false;
    unsigned missing = key_scan_choose_targets(scans, request, (uint16_t)partition);
    if (missing > 0 && request->slow_member != QUORUM_MEMBER_NONE) {
        request->slow_member = QUORUM_MEMBER_NONE; /* The slow replica is needed. */
        missing = key_scan_choose_targets(scans, request, (uint16_t)partition);
    }
    if (missing > 0) {
        retry_or_fail(scans, request, request->targets_count + missing);
        return;
    }
    uint32_t end = partition + 1;
    while (end < partitions && partition != request->refused && end != request->refused &&
           key_scan_targets_cover(scans, request, (uint16_t)end)) {
        end++;
    }
    uint64_t slot_end = (uint64_t)end * (SLOTS_COUNT / partitions);
    request->position_end = MIN(slot_end << 32, request->query.position_end);
    arena_reset(&request->page_arena);
    request->candidates_count = request->verifying = request->verify_next = 0;
    for (unsigned i = 0; i < QUORUM_REPLICAS_MAX; i++) {
        request->pages[i] = (struct scan_page){0};
    }
    send_to_targets(scans, request);
}

void key_scan_start(struct key_scans *scans, const struct list_query *query, struct callback waiter)
{
    struct scan_request *request = scan_request_new(scans, query->timeout_ms, waiter);
    request->query = *query;
    request->query.after = arena_copy_bytes(&request->arena, query->after);
    request->query.count_max = MAX(query->count_max, 1U);
    request->position = query->position;
    request->enough_ns =
        scans->env->now.ns +
        (query->enough_ms != 0 ? query->enough_ms * 1000000ULL : query->timeout_ms * 500000ULL);
    next_page(scans, request);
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
    next_page(scans, request);
}

/* Shorten a slow page, so that it ends before the first key that has not been verified. Keys with
 * the same position stay together. */
static void page_shorten(struct scan_request *request)
{
    uint32_t next = request->verify_next;

    ASSERT(next <= request->candidates_count);
    if (next == request->candidates_count ||
        request->candidates[next].position == request->position) {
        return;
    }
    request->position_end = request->candidates[next].position;
    while (next > 0 && request->candidates[next - 1].position == request->position_end) {
        next--;
    }
    request->candidates_count = request->verify_next = next;
}

static void on_verified(void *context, uint64_t token, const void *answer)
{
    const struct op_result *result = answer;
    struct key_scans *scans = context;
    uint64_t newest = scans->env->id_last; /* It supplies the high bits that the token lacks. */
    uint64_t age = (newest - (token >> INDEX_BITS)) & UINT64_MAX >> INDEX_BITS;
    struct pending_request *pending = pending_find(scans->env, &SCAN, newest - age);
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
    request->candidates[index].accepted = result->found;
    request->candidates[index].type = result->type;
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
        page_shorten(request);
    }
    request->verifying++; /* Keeps an immediate result from ending the page during the loop. */
    while (request->verify_next < request->candidates_count &&
           request->verifying <= VERIFY_IN_FLIGHT_MAX) {
        uint32_t index = request->verify_next++;
        struct scan_candidate *candidate = &request->candidates[index];
        if (candidate->live == 0 || candidate->accepted) {
            continue;
        }
        uint64_t left_ms = time_left_ns(env, request) / 1000000;
        struct op op = {
            .kind = OP_GET,
            .key = key_encode(&env->step, request->query.database, candidate->user),
            .r = request->query.r,
            .timeout_ms = (uint32_t)MAX(left_ms, 1U),
        };
        request->verifying++;
        coordinator_start(scans->coordinator, &op,
                          (struct callback){on_verified, scans, id << INDEX_BITS | index});
        if (pending_find(env, &SCAN, id) == NULL) {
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
static bool page_covers(struct scan_request *request, const struct message_listed *item)
{
    if (request->last.size == 0) {
        return item->position < request->position_end && item->position >= request->position;
    }
    return item->position == request->position &&
           bytes_compare(key_encode(&request->page_arena, request->query.database, item->user),
                         request->last) <= 0;
}

/* Merge the pages of all targets, up to the end of the shortest one. */
static void page_merge(struct key_scans *scans, struct scan_request *request)
{
    uint32_t total = 0, kept = 0;

    ASSERT(request->candidates_count == 0);
    for (unsigned i = 0; i < request->targets_count; i++) {
        ASSERT(request->pages[i].received);
        total += request->pages[i].count;
        request->position_end = MIN(request->position_end, request->pages[i].position_end);
        struct bytes last = request->pages[i].last;
        if (last.size > 0 && (request->last.size == 0 || bytes_compare(last, request->last) < 0)) {
            request->last = last;
        }
    }
    if (request->last.size > 0 && request->position > request->query.position) {
        request->last = (struct bytes){0}; /* The next query starts at the colliding keys. */
        finish(scans, request, OUTCOME_DONE, 0, 0);
        return;
    }
    request->candidates = ARENA_ARRAY(&request->page_arena, struct scan_candidate, total);
    total = 0;
    for (unsigned i = 0; i < request->targets_count; i++) {
        for (uint32_t j = 0; j < request->pages[i].count; j++) {
            const struct message_listed *item = &request->pages[i].listed[j];
            if (page_covers(request, item)) {
                request->candidates[total++] = (struct scan_candidate){
                    .user = item->user,
                    .position = item->position,
                    .live = item->live,
                    .full_copies = item->live && (request->joining >> i & 1) == 0,
                    .disputed = !item->live,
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
            last->disputed |=
                request->candidates[i].disputed || last->type != request->candidates[i].type;
        } else {
            request->candidates[kept++] = request->candidates[i];
        }
    }
    request->candidates_count = kept;
    unsigned full_copies = request->targets_count - (unsigned)__builtin_popcount(request->joining);
    for (uint32_t i = 0; i < kept; i++) {
        struct scan_candidate *candidate = &request->candidates[i];
        candidate->accepted = candidate->full_copies >= full_copies && !candidate->disputed;
    }
    page_verify(scans, request);
}

/* Restart the page with other replicas after a refusal. */
static void page_refused(struct key_scans *scans, struct scan_request *request, uint16_t from,
                         const struct message *response)
{
    struct env *env = scans->env;
    uint32_t partitions = env->options.partitions_count;
    uint32_t first = slot_partition((uint16_t)(request->position >> 32), partitions);
    uint32_t last = slot_partition((uint16_t)((request->position_end - 1) >> 32), partitions);
    bool inside = response->partition >= first && response->partition <= last;
    uint32_t refused = inside ? response->partition : first;

    ASSERT(response->scan_page.reason != 0);
    if (inside && response->epoch > env->replicas[refused].epoch) {
        report_newer_epoch(env, from, (uint16_t)refused, response->epoch);
    }
    if (request->refused != refused) {
        request->refused = refused;
        request->refusers_count = 0;
        request->unreadable = false;
    }
    if (request->refusers_count < ARRAY_COUNT(request->refusers)) {
        request->refusers[request->refusers_count++] = from;
    }
    request->unreadable = request->unreadable || response->scan_page.reason == REFUSE_UNREADABLE;
    next_page(scans, request);
}

static void on_page(struct pending_request *pending, uint16_t from, const struct message *response)
{
    struct key_scans *scans = pending->context;
    struct scan_request *request = request_of(pending);
    unsigned received = 0;

    ASSERT(response->type == MESSAGE_SCAN_PAGE);
    if (request->awaits_retry) {
        return;
    }
    if (response->scan_page.reason != 0) {
        page_refused(scans, request, from, response);
        return;
    }
    for (unsigned i = 0; i < request->targets_count; i++) {
        struct scan_page *page = &request->pages[i];
        if (request->targets[i] == from && !page->received) {
            struct message *copy = message_copy(response, &request->page_arena);
            *page =
                (struct scan_page){true, response->scan_page.position_end, copy->scan_page.listed,
                                   copy->scan_page.listed_count, copy->scan_page.last};
        }
        received += page->received;
    }
    if (received < request->targets_count && request->slow_member == QUORUM_MEMBER_NONE) {
        struct env *env = scans->env; /* An outstanding target counts as slow at this time. */
        pending_wake_at(env, pending, env->now.ns + time_left_ns(env, request) / 2);
    }
    if (received == request->targets_count && request->candidates_count == 0 &&
        request->verifying == 0) {
        page_merge(scans, request);
    }
}

/* -- Timeouts and membership changes. */

/* Return another member whose page is outstanding, or QUORUM_MEMBER_NONE. */
static uint16_t pending_target(const struct key_scans *scans, const struct scan_request *request)
{
    for (unsigned i = 0; i < request->targets_count; i++) {
        if (!request->pages[i].received && request->targets[i] != scans->env->options.self) {
            return request->targets[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* Exclude a slow target, which may have failed without being detected yet. Return false if no other
 * replica can take its place. */
static bool skip_slow_target(struct key_scans *scans, struct scan_request *request)
{
    uint32_t partitions = scans->env->options.partitions_count;
    struct scan_request before = *request;

    request->slow_member = pending_target(scans, request);
    if (request->slow_member != QUORUM_MEMBER_NONE &&
        key_scan_choose_targets(
            scans, request, slot_partition((uint16_t)(request->position >> 32), partitions)) == 0) {
        return true;
    }
    *request = before;
    return false;
}

static void on_wake(struct pending_request *pending)
{
    struct scan_request *request = request_of(pending);

    if (request->awaits_retry || skip_slow_target(pending->context, request)) {
        next_page(pending->context, request);
    }
}

static void on_timeout(struct pending_request *pending)
{
    struct scan_request *request = request_of(pending);

    if (request->position > request->query.position) {
        finish(pending->context, request, OUTCOME_DONE, 0, 0); /* The partial result is valid. */
    } else {
        finish(pending->context, request, OUTCOME_NO_QUORUM, MAX(request->targets_count, 1U), 0);
    }
}

static void on_member(struct pending_request *pending, struct member_change change)
{
    struct scan_request *request = request_of(pending);

    for (unsigned i = 0; i < request->targets_count && change.was_live && !request->awaits_retry;
         i++) {
        if (request->targets[i] == change.member && !request->pages[i].received) {
            next_page(pending->context, request);
            return;
        }
    }
}

static void on_resume(struct pending_request *pending, uint64_t paused_ns)
{
    request_of(pending)->enough_ns += paused_ns;
}

static const struct pending_kind SCAN = {
    .holds_trace = true,
    .responses = PENDING_RESPONSE(MESSAGE_SCAN_PAGE),
    .on_response = on_page,
    .on_timeout = on_timeout,
    .on_wake = on_wake,
    .on_member = on_member,
    .on_resume = on_resume,
};
