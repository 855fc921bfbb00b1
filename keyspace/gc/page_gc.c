/* keyspace/gc/page_gc.c - the page collector: finds the collections that may have ended. */
#include "keyspace/gc/page_gc.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/vnodes.h"

enum {
    /* A collection is checked so long after a change. By then the other replicas have the write
     * too, and have published the event of an expiry. */
    CANDIDATE_DELAY_MS = 1000,
    /* The period of the attempts at a reclaim, and the head start of the responsible replica. */
    RETRY_MS = 5000,
    ALIGN_MS = 100, /* The changes of a collection within this time share an entry. */
    /* No entry is further ahead. */
    DELAY_MAX_MS = RETRY_MS + (VNODE_REPLICAS_MAX + 1) * CANDIDATE_DELAY_MS,
    CANDIDATE_NS = 500000, /* The throttle: 2,000 collections per second. */
    FAILED_MS = 1000,      /* The pause after a failed scan. */
};

enum {
    RECLAIMS_SHARE = 16,  /* The reclaims in progress beyond the credit. */
    RECLAIMS_DIVISOR = 8, /* Those that are paid for take at most this part of requests-max. */
    CREDIT_EACH = 6,      /* A collection causes three checks on each replica, and some retries. */
    CREDIT_MAX = 2048,
};

/* Why a collection is in the index. The key of its entry is that of the page with this number. */
enum reason {
    REASON_CHANGED,  /* Its head or its descriptor has changed. */
    REASON_NEW_PAGE, /* A page has arrived without a descriptor. */
    REASON_RETRY,    /* A reclaim has begun, and has not succeeded. */
};

/* -- The candidates. */

static int64_t steady_ms(const struct page_gc *gc)
{
    return due_index_steady_ms(gc->due, DUE_PAGES, DELAY_MAX_MS);
}

/* Return the number of reclaims that may begin now. */
static uint32_t room(const struct page_gc *gc)
{
    uint32_t paid = MIN(gc->credit, (uint32_t)(gc->env->config->requests_max / RECLAIMS_DIVISOR));
    uint32_t limit = MIN(RECLAIMS_SHARE + paid, (uint32_t)PAGE_RECLAIMS_MAX);

    return limit - MIN(limit, gc->reclaims.count);
}

/* Set the timer for the next read of the index. */
static void arm(struct page_gc *gc)
{
    struct env *env = gc->env;
    int64_t cursor = due_index_cursor(gc->due, DUE_PAGES);

    if (!gc->serving || cursor == DUE_NEVER || gc->reader.busy || room(gc) == 0 ||
        env->drain_ns != UINT64_MAX) {
        return;
    }
    int64_t left_ms = MIN(cursor - steady_ms(gc), (int64_t)DELAY_MAX_MS);
    uint64_t wait_ns = left_ms <= 0 ? 1 : (uint64_t)left_ms * NS_PER_MS;
    timer_set(env->timers, &gc->timer, MAX(env->now.ns + wait_ns, gc->read_ns));
}

static struct due_entry entry_of(struct page_gc *gc, const struct collection_id *id,
                                 enum reason reason, int64_t due_ms)
{
    return (struct due_entry){DUE_PAGES, due_ms, page_key(&gc->env->step, id, reason)};
}

/* Add an entry that is due after `delay_ms`, and return its time. */
static int64_t enqueue(struct page_gc *gc, const struct collection_id *id, enum reason reason,
                       int64_t delay_ms)
{
    int64_t due_ms = (steady_ms(gc) + delay_ms) / ALIGN_MS * ALIGN_MS;

    if (!MUTANT(page_gc_no_queue)) {
        due_index_add(gc->due, entry_of(gc, id, reason, due_ms));
        arm(gc);
    }
    return due_ms;
}

static void on_entry(void *context, const struct due_entry *entry)
{
    struct page_gc *gc = context;
    struct collection_id id;
    uint64_t reason;

    due_reader_take(&gc->reader, entry->time, entry->key);
    if (!page_key_parse(entry->key, &id, &reason)) {
        return;
    }
    if (gc->credit > 0) {
        gc->credit--;
    } else {
        gc->read_ns = MAX(gc->read_ns, gc->env->now.ns) + CANDIDATE_NS;
    }
    struct page_reclaim *reclaim = page_reclaims_find(&gc->reclaims, &id);
    /* The running reclaim may have read the collection before this change, and would then take it
     * for live. The collection is therefore checked again. */
    if (reclaim != NULL && reason != REASON_RETRY) {
        (void)enqueue(gc, &id, REASON_CHANGED, CANDIDATE_DELAY_MS);
        return;
    }
    if (reclaim == NULL) {
        reclaim = reason == REASON_NEW_PAGE
                      ? page_reclaim_start_if_no_descriptor(&gc->reclaims, &id)
                      : page_reclaim_start(&gc->reclaims, &id);
    }
    if (!MUTANT(page_gc_no_retry)) {
        reclaim->retry_ms = enqueue(gc, &id, REASON_RETRY, RETRY_MS);
    }
}

static void on_read_end(void *context, enum err err)
{
    struct page_gc *gc = context;

    if (err != OK) {
        gc->read_ns = gc->env->now.ns + FAILED_MS * NS_PER_MS;
        vnodes_notify_scan_failed(gc->vnodes, err);
    }
    arm(gc);
}

static void on_timer(void *context, struct timer *timer)
{
    struct page_gc *gc = context;
    int64_t now_ms = steady_ms(gc);

    ASSERT(timer == &gc->timer);
    if (due_index_cursor(gc->due, DUE_PAGES) <= now_ms && room(gc) > 0) {
        due_reader_start(&gc->reader, DUE_PAGES, now_ms, room(gc));
    } else {
        arm(gc);
    }
}

static void on_reclaim_end(void *context, const struct page_reclaim *reclaim, bool is_complete)
{
    struct page_gc *gc = context;

    if (is_complete) {
        due_index_remove(gc->due, entry_of(gc, &reclaim->id, REASON_RETRY, reclaim->retry_ms));
    }
    arm(gc);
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

/* Return true if the cache shows that the descriptor is stored. A new page then needs no check,
 * because the removal of the descriptor will cause one. */
static bool has_cached_descriptor(struct page_gc *gc, const struct collection_id *id)
{
    struct object object;
    uint64_t sequence;

    return store_peek(gc->store, page_key(&gc->env->step, id, PAGE_DESCRIPTOR), &object,
                      &sequence) &&
           has_value(&object);
}

/* Queue a collection after a change of `key`. The replicas that are not responsible wait for
 * `head_start_ms` and then take turns, which keeps their transactions from conflicting. */
static void on_suspect(struct page_gc *gc, struct bytes key, const struct collection_id *id,
                       enum reason reason, int64_t head_start_ms)
{
    uint16_t partition = partition_of_key(gc->env, key);
    int64_t turn = MAX(1, gc->env->replicas[partition].self);
    int64_t wait_ms =
        vnode_runs_deletes(gc->vnodes, partition) ? 0 : head_start_ms + turn * CANDIDATE_DELAY_MS;

    (void)enqueue(gc, id, reason, CANDIDATE_DELAY_MS + wait_ms);
}

/* Let a new page or descriptor pay for the work of collecting one. */
static void earn_credit(struct page_gc *gc, struct bytes key, uint64_t number,
                        const struct object *object)
{
    if (number == PAGE_DESCRIPTOR) {
        gc->credit = MIN(gc->credit + CREDIT_EACH, (uint32_t)CREDIT_MAX);
    } else if (vnode_runs_deletes(gc->vnodes, partition_of_key(gc->env, key))) {
        page_reclaims_on_new_page(&gc->reclaims, object_top(object)->payload.size);
    }
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct page_gc *gc = context;
    struct collection_id id;
    uint64_t number;

    if (page_key_parse(key, &id, &number)) {
        if (has_value(before) == has_value(after) ||
            gc->env->replicas[partition_of_key(gc->env, key)].self < 0) {
            return;
        }
        if (has_value(after)) {
            earn_credit(gc, key, number, after);
        }
        if (number == PAGE_DESCRIPTOR) {
            /* Case 2 in page_gc.h. A new descriptor needs a check too: the transaction that adds it
             * may also replace the head, which is then never stored and so never dropped. */
            on_suspect(gc, key, &id, REASON_CHANGED, RETRY_MS);
        } else if (has_value(after) && !has_cached_descriptor(gc, &id)) {
            /* Case 3 in page_gc.h. A reclaim deletes only the pages that are stored here while it
             * runs, so a page that arrives after it would stay. */
            on_suspect(gc, key, &id, REASON_NEW_PAGE, RETRY_MS);
        }
        return;
    }
    /* `before` no longer shows a head that a range tombstone has deleted. */
    const struct object stored = gc->vnodes->range_tombstones_count > 0
                                     ? store_stored_object(gc->store, key, before)
                                     : *before;
    for (uint32_t i = 0; i < stored.versions_count; i++) {
        if (head_id(&stored.versions[i], &id) && !has_head(after, &id)) {
            on_suspect(gc, key, &id, REASON_CHANGED, 0); /* Case 1 in page_gc.h. */
        }
    }
}

static void on_scrubbed(void *context, struct bytes key, const struct object *object)
{
    struct page_gc *gc = context;
    struct collection_id id;
    uint64_t number;

    if (!page_key_parse(key, &id, &number) || !has_value(object) ||
        (number != PAGE_DESCRIPTOR && memcmp(&id, &gc->scrubbed, sizeof(id)) == 0) ||
        !vnode_runs_deletes(gc->vnodes, partition_of_key(gc->env, key))) {
        return;
    }
    gc->scrubbed = id;
    (void)enqueue(gc, &id, REASON_CHANGED, CANDIDATE_DELAY_MS);
}

uint32_t page_gc_pending(const struct page_gc *gc)
{
    return MAX(gc->reclaims.count, due_index_cursor(gc->due, DUE_PAGES) != DUE_NEVER ? 1U : 0U);
}

void page_gc_init(struct page_gc *gc, struct vnode_layer *layer, struct coordinator *coordinator,
                  struct txn_protocol *protocol)
{
    *gc = (struct page_gc){
        .env = layer->env,
        .vnodes = &layer->vnodes,
        .store = &layer->store,
        .due = &layer->due,
        .reader = {.index = &layer->due,
                   .on_entry = on_entry,
                   .on_end = on_read_end,
                   .context = gc},
        .timer = {.fire = on_timer, .context = gc},
    };
    page_reclaims_init(&gc->reclaims, gc->vnodes, coordinator, protocol,
                       (struct page_reclaim_hooks){on_reclaim_end, gc});
    vnodes_observe(
        gc->vnodes,
        (struct vnode_observer){.context = gc, .on_change = on_change, .on_scrubbed = on_scrubbed});
}

void page_gc_release(struct page_gc *gc)
{
    page_reclaims_release(&gc->reclaims);
}

void page_gc_serve(struct page_gc *gc)
{
    gc->serving = true;
    arm(gc);
}
