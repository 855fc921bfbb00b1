/* quorum/gc/page_gc.c - the page collector: finds the collections that may have ended. */
#include "quorum/gc/page_gc.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/record/key.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"
#include "ring/slot.h"

static const uint64_t MS = 1000000;

enum {
    /* By then the other replicas have the write too, and have published the event of an expiry. */
    CANDIDATE_DELAY_MS = 1000,
    QUEUE_MAX = 64 * 1024,
    /* A reclaim takes seconds to fail, so more retries would hold up the other candidates. */
    FAILED_MAX = 2 * PAGE_RECLAIMS_MAX,
    CANDIDATES_PER_RUN = 1024,
    PASS_SOON_MS = 5000, /* Events within this time share one pass. */
    PASS_AFTER_FAILURE_MS = 30000,
    SEEK_PAUSE_MS = 2,
    BUSY_PAUSE_MS = 10, /* A pass waits this long if all reclaims are in use. */
    /* One empty visit is not enough, because a seek does not see the open batch. */
    VISITS = 2,
};

static void enqueue(struct page_gc *gc, struct page_gc_candidate candidate);

/* Return true if this node is responsible for `partition`. Otherwise the caller leaves its work
 * undone, and on_status plans a pass if this node becomes responsible. */
static bool takes_work(struct page_gc *gc, uint16_t partition)
{
    bool is_responsible = page_reclaims_is_responsible(&gc->reclaims, partition);

    gc->skipped[partition] |= !is_responsible;
    return is_responsible;
}

/* Start a reclaim. One that is running may have read too early, so the candidate waits for it. */
static void start_reclaim(struct page_gc *gc, struct page_gc_candidate candidate)
{
    if (page_reclaims_has(&gc->reclaims, &candidate.id)) {
        enqueue(gc, candidate);
    } else if (candidate.reason == PAGE_GC_NEW_PAGE) {
        page_reclaim_start_if_no_descriptor(&gc->reclaims, &candidate.id);
    } else {
        page_reclaim_start(&gc->reclaims, &candidate.id);
    }
}

/* -- The pass. */

/* Make the next pass start within `delay_ms`, or after the current one if that ends later. */
static void plan_pass(struct page_gc *gc, uint64_t delay_ms)
{
    uint64_t due_ns = gc->env->now.ns + delay_ms * MS;

    if (gc->slots_count > 0 && due_ns < gc->pass_due_ns && !MUTANT(page_gc_no_pass)) {
        gc->pass_due_ns = due_ns;
        if (!gc->in_pass) {
            timer_set(gc->env->timers, &gc->pass_timer, due_ns);
        }
    }
}

static uint64_t period_ms(const struct page_gc *gc)
{
    return (uint64_t)gc->env->config->page_gc_period_s * 1000;
}

static void note_slot(struct page_gc *gc, uint16_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    gc->slots_count += gc->visits[slot] == 0;
    gc->visits[slot] = VISITS;
}

static void end_pass(struct page_gc *gc)
{
    ASSERT(gc->in_pass);
    gc->in_pass = false;
    gc->env->stats.page_gc_passes++;
    if (gc->pass_due_ns != UINT64_MAX) {
        timer_set(gc->env->timers, &gc->pass_timer, MAX(gc->pass_due_ns, gc->env->now.ns + MS));
    }
    plan_pass(gc, period_ms(gc));
}

static void next_slot(struct page_gc *gc)
{
    gc->slot++;
    buf_clear(&gc->from_key);
}

/* Count a visit that has found no page in the current slot. */
static void note_empty(struct page_gc *gc)
{
    ASSERT(gc->visits[gc->slot] > 0);
    ASSERT(gc->slots_count > 0);
    gc->slots_count -= --gc->visits[gc->slot] == 0;
}

static void on_seek(void *context, uint64_t token, enum err err,
                    const struct quorum_scanned *entries, size_t count, bool more)
{
    struct page_gc *gc = context;
    struct collection_id id;
    uint64_t number;

    (void)token, (void)more;
    ASSERT(gc->in_pass);
    timer_set(gc->env->timers, &gc->pass_timer, gc->env->now.ns + SEEK_PAUSE_MS * MS);
    if (err != OK) {
        plan_pass(gc, PASS_AFTER_FAILURE_MS);
        next_slot(gc);
        return;
    }
    if (count == 0) {
        if (gc->from_key.size == 0) {
            note_empty(gc);
        }
        next_slot(gc);
        return;
    }
    struct bytes last = entries[0].key;
    note_slot(gc, (uint16_t)gc->slot);
    if (page_key_parse(last, &id, &number)) {
        if (gc->reclaims.count == PAGE_RECLAIMS_MAX) {
            return; /* The seek is repeated. */
        }
        start_reclaim(gc, (struct page_gc_candidate){.id = id});
        last = page_key(&gc->env->step, &id, UINT64_MAX);
        /* Only a corrupt key sorts above the last possible page of its id. */
        last = bytes_compare(last, entries[0].key) > 0 ? last : entries[0].key;
    }
    buf_clear(&gc->from_key);
    buf_put_bytes(&gc->from_key, last);
    buf_put_u8(&gc->from_key, 0); /* The zero byte gives the next possible key. */
}

/* Advance to the next slot in which this node must look for collections, or to SLOTS_COUNT. */
static void find_slot(struct page_gc *gc)
{
    for (; gc->slot < SLOTS_COUNT; next_slot(gc)) {
        if (gc->visits[gc->slot] == 0) {
            continue;
        }
        uint16_t partition =
            (uint16_t)slot_partition((uint16_t)gc->slot, gc->env->options.partitions_count);
        if (takes_work(gc, partition)) {
            return;
        }
    }
}

static void on_pass_timer(void *context, struct timer *timer)
{
    struct page_gc *gc = context;
    struct env *env = gc->env;

    ASSERT(timer == &gc->pass_timer);
    if (!gc->in_pass) {
        gc->in_pass = true;
        gc->pass_due_ns = UINT64_MAX;
        gc->slot = 0;
    }
    find_slot(gc);
    if (gc->slot == SLOTS_COUNT) {
        end_pass(gc);
    } else if (gc->reclaims.count == PAGE_RECLAIMS_MAX || env->drain_ns != UINT64_MAX) {
        timer_set(env->timers, timer, env->now.ns + BUSY_PAUSE_MS * MS);
    } else {
        struct bytes first = key_at_database(&env->step, (uint16_t)gc->slot, KEY_DATABASE_PAGES);
        struct bytes end = key_at_database(&env->step, (uint16_t)gc->slot, KEY_DATABASE_PAGES + 1);
        range_scan(env, (struct scan_waiter){on_seek, gc, 0},
                   (struct scan_range){gc->from_key.size > 0 ? buf_bytes(&gc->from_key) : first,
                                       end, 1, UINT32_MAX});
    }
}

/* -- The queue. */

static void grow_queue(struct page_gc *gc)
{
    uint32_t capacity = MAX(16U, 2 * gc->queue_capacity);

    ASSERT(gc->queue_count == gc->queue_capacity);
    gc->queue = mem_resize(gc->queue, capacity * sizeof(gc->queue[0]));
    /* The entries that had wrapped around now follow the others. */
    memcpy(gc->queue + gc->queue_capacity, gc->queue, gc->queue_first * sizeof(gc->queue[0]));
    gc->queue_capacity = capacity;
}

static void arm_queue(struct page_gc *gc)
{
    if (gc->queue_count > 0 && gc->reclaims.count < PAGE_RECLAIMS_MAX) {
        timer_set(gc->env->timers, &gc->queue_timer,
                  MAX(gc->queue[gc->queue_first].due_ns, gc->env->now.ns + 1));
    }
}

static uint64_t hash_of(const struct page_gc_candidate *candidate)
{
    return hash_xxh3((struct bytes){candidate->id.bytes, COLLECTION_ID_SIZE}) + candidate->reason;
}

/* Add a candidate, unless its collection is already queued for the same reason. */
static void enqueue(struct page_gc *gc, struct page_gc_candidate candidate)
{
    if (MUTANT(page_gc_no_queue) || map_get(&gc->queued, hash_of(&candidate)) != NULL) {
        return;
    }
    if (gc->queue_count == QUEUE_MAX) {
        plan_pass(gc, PASS_SOON_MS);
        return;
    }
    if (gc->queue_count == gc->queue_capacity) {
        grow_queue(gc);
    }
    candidate.due_ns = gc->env->now.ns + CANDIDATE_DELAY_MS * MS;
    gc->queue[(gc->queue_first + gc->queue_count++) % gc->queue_capacity] = candidate;
    (void)map_set(&gc->queued, hash_of(&candidate), gc);
    gc->failed_count += candidate.reason == PAGE_GC_FAILED;
    ASSERT(gc->queue_count == gc->queued.count);
    arm_queue(gc);
}

static struct page_gc_candidate dequeue(struct page_gc *gc)
{
    ASSERT(gc->queue_count > 0);
    const struct page_gc_candidate candidate = gc->queue[gc->queue_first];

    gc->queue_first = (gc->queue_first + 1) % gc->queue_capacity;
    gc->queue_count--;
    (void)map_remove(&gc->queued, hash_of(&candidate));
    gc->failed_count -= candidate.reason == PAGE_GC_FAILED;
    return candidate;
}

static void on_queue_timer(void *context, struct timer *timer)
{
    struct page_gc *gc = context;

    ASSERT(timer == &gc->queue_timer);
    for (unsigned left = CANDIDATES_PER_RUN; left > 0 && gc->queue_count > 0; left--) {
        if (gc->queue[gc->queue_first].due_ns > gc->env->now.ns ||
            gc->reclaims.count == PAGE_RECLAIMS_MAX) {
            break;
        }
        struct page_gc_candidate candidate = dequeue(gc);
        if (candidate.rounds > 0) {
            candidate.rounds--;
            enqueue(gc, candidate);
        } else {
            start_reclaim(gc, candidate);
        }
    }
    arm_queue(gc);
}

static void on_reclaim_end(void *context, const struct collection_id *id, bool failed)
{
    struct page_gc *gc = context;
    struct env *env = gc->env;

    /* The reclaim has left the pages alone if this node is not responsible for them. */
    (void)takes_work(gc, partition_of_key(env, page_key(&env->step, id, PAGE_DESCRIPTOR)));
    if (failed && gc->failed_count < FAILED_MAX) {
        enqueue(gc, (struct page_gc_candidate){.id = *id, .reason = PAGE_GC_FAILED});
    } else if (failed) {
        plan_pass(gc, PASS_AFTER_FAILURE_MS);
    }
    arm_queue(gc);
}

/* -- Events. */

/* Return true and set `*id` if `version` is the head of a collection with pages. */
static bool head_id(const struct version *version, struct collection_id *id)
{
    struct reader in = reader_of(version->payload);

    return version_is_head(version) && page_head_read(&in, id);
}

static bool has_head(const struct object *object, const struct collection_id *id)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        struct collection_id held;
        if (head_id(&object->versions[i], &held) && memcmp(&held, id, sizeof(held)) == 0) {
            return true;
        }
    }
    return false;
}

static bool has_value(const struct object *object)
{
    const struct version *top = object_top(object);

    return top != NULL && !version_deletes(top);
}

/* Return true if the cache shows that the descriptor is stored. Its removal will invoke rule 2. */
static bool has_cached_descriptor(struct page_gc *gc, const struct collection_id *id)
{
    struct object object;
    uint64_t sequence;

    return store_peek(gc->store, page_key(&gc->env->step, id, PAGE_DESCRIPTOR), &object,
                      &sequence) &&
           has_value(&object);
}

/* Rule 1. The responsible replica may never store the head, so the others check too. They take
 * turns, which keeps their transactions from conflicting. */
static void on_head_dropped(struct page_gc *gc, struct bytes key, const struct collection_id *id)
{
    uint16_t partition = partition_of_key(gc->env, key);
    int rounds = page_reclaims_is_responsible(&gc->reclaims, partition)
                     ? 0
                     : MAX(1, gc->env->replicas[partition].self);

    enqueue(gc, (struct page_gc_candidate){.id = *id, .rounds = (uint8_t)rounds});
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct page_gc *gc = context;
    struct collection_id id;
    uint64_t number;

    if (page_key_parse(key, &id, &number)) {
        note_slot(gc, key_slot(key));
        plan_pass(gc, period_ms(gc));
        if (has_value(before) == has_value(after) ||
            !takes_work(gc, partition_of_key(gc->env, key))) {
            return;
        }
        if (number == PAGE_DESCRIPTOR) {
            /* Rule 2. The transaction that adds a descriptor may also replace the head, which is
             * then never stored. */
            enqueue(gc, (struct page_gc_candidate){.id = id});
        } else if (has_value(after) && !has_cached_descriptor(gc, &id)) {
            /* Rule 3. A reclaim deletes only the pages that are stored here while it runs. */
            enqueue(gc, (struct page_gc_candidate){.id = id, .reason = PAGE_GC_NEW_PAGE});
        }
        return;
    }
    /* `before` no longer shows a head that a range tombstone has deleted. */
    const struct object stored = gc->vnodes->range_tombstones_count > 0
                                     ? store_stored_object(gc->store, key, before)
                                     : *before;
    for (uint32_t i = 0; i < stored.versions_count; i++) {
        if (head_id(&stored.versions[i], &id) && !has_head(after, &id)) {
            on_head_dropped(gc, key, &id);
        }
    }
}

static void on_status(void *context, uint16_t partition)
{
    struct page_gc *gc = context;

    if (gc->skipped[partition] && page_reclaims_is_responsible(&gc->reclaims, partition)) {
        gc->skipped[partition] = false;
        plan_pass(gc, PASS_SOON_MS);
    }
}

static void on_partition(void *context, uint16_t partition)
{
    (void)partition;
    plan_pass(context, PASS_SOON_MS);
}

static void on_counted(void *context)
{
    plan_pass(context, PASS_SOON_MS);
}

void page_gc_on_page_found(struct page_gc *gc, uint16_t slot)
{
    note_slot(gc, slot);
}

void page_gc_on_member(struct page_gc *gc)
{
    plan_pass(gc, PASS_SOON_MS);
}

void page_gc_on_options_changed(struct page_gc *gc)
{
    plan_pass(gc, period_ms(gc));
}

void page_gc_on_disk_space(struct page_gc *gc)
{
    for (uint32_t i = 0; i < gc->env->options.partitions_count; i++) {
        on_status(gc, (uint16_t)i);
    }
}

uint32_t page_gc_pending(const struct page_gc *gc)
{
    return gc->queue_count + gc->reclaims.count;
}

void page_gc_init(struct page_gc *gc, struct vnode_layer *layer, struct coordinator *coordinator,
                  struct txn_protocol *protocol)
{
    *gc = (struct page_gc){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .store = &layer->store,
        .queue_timer = {.fire = on_queue_timer, .context = gc},
        .skipped = mem_alloc_zero(layer->env->options.partitions_count, sizeof(bool)),
        .visits = mem_alloc_zero(SLOTS_COUNT, 1),
        .pass_timer = {.fire = on_pass_timer, .context = gc},
        .pass_due_ns = UINT64_MAX,
    };
    map_init(&gc->queued);
    buf_init(&gc->from_key, SIZE_MAX);
    page_reclaims_init(&gc->reclaims, gc->vnodes, coordinator, protocol,
                       (struct page_reclaim_hooks){on_reclaim_end, gc});
    vnodes_observe(gc->vnodes, (struct vnode_observer){.context = gc,
                                                       .on_change = on_change,
                                                       .on_replicas = on_partition,
                                                       .on_caught_up = on_partition,
                                                       .on_status = on_status,
                                                       .on_counted = on_counted});
}

void page_gc_release(struct page_gc *gc)
{
    page_reclaims_release(&gc->reclaims);
    buf_release(&gc->from_key);
    map_release(&gc->queued);
    mem_free(gc->skipped);
    mem_free(gc->visits);
    mem_free(gc->queue);
}
