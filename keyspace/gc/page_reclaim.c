/* keyspace/gc/page_reclaim.c - proves that a collection has ended, and deletes its pages.
 *
 *     read_local_descriptor (optional) --> the descriptor is stored: end
 *        |
 *        v
 *     read_descriptor --> read_head --> the key is absent: delete_descriptor_and_key --+
 *        |                  |     |                                                    |
 *        | absent           |     +---> another value: get_head --> delete_descriptor -+
 *        |                  +--> the collection is live: end                           |
 *        v                                                                             |
 *     scan_pages <---------------------------------------------------------------------+
 *        |    ^
 *        v    |
 *     delete_pages
 *
 * Each step runs from the timer, because a result can arrive inside the call that requested it. A
 * step that fails leads back to read_descriptor. */
#include "keyspace/gc/page_reclaim.h"

#include "base/mutant.h"
#include "base/time_units.h"
#include "quorum/coordinator/coordinator.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/vnode/vnodes.h"
#include "txn/commit/commit.h"
#include "txn/commit/read.h"

enum {
    TIMEOUT_MS = 5000, /* Of one step. */
    RETRY_MS = 20,     /* The pause after the first failure. It doubles with each further one. */
    FAILURES_MAX = 8,
    BATCH_PAGES = 64,
    BATCH_BYTES = 256 * 1024,
    FULL_BATCHES = 64,        /* More reclaims than this share the memory of so many batches. */
    WEIGHT_BYTES = 64 * 1024, /* A page counts once more for so many bytes, which are read. */
    PAGE_NS = 250000,         /* The throttle: 4,000 pages per second. */
    PAGE_URGENT_NS = 50000,   /* The throttle while the disk is too full for writes. */
    CREDIT_MAX = 2048,
};

static void read_descriptor(struct page_reclaim *reclaim);
static void scan_pages(struct page_reclaim *reclaim);

/* -- Steps. */

static void schedule(struct page_reclaim *reclaim, void (*step)(struct page_reclaim *),
                     uint64_t delay_ns)
{
    struct env *env = reclaim->all->env;

    ASSERT(step != NULL);
    reclaim->step = step;
    timer_set(env->timers, &reclaim->timer, env->now.ns + delay_ns);
}

static void end(struct page_reclaim *reclaim, bool is_complete)
{
    struct page_reclaims *all = reclaim->all;

    ASSERT(reclaim->step != NULL);
    ASSERT(all->count > 0);
    arena_release(&reclaim->arena);
    reclaim->step = NULL;
    all->count--;
    all->hooks.on_end(all->hooks.context, reclaim, is_complete);
}

static void retry(struct page_reclaim *reclaim)
{
    ASSERT(reclaim->failures <= FAILURES_MAX);
    if (reclaim->failures == FAILURES_MAX) {
        reclaim->all->env->stats.page_gc_failures++;
        end(reclaim, false /* is_complete */);
    } else {
        schedule(reclaim, read_descriptor, RETRY_MS * NS_PER_MS << reclaim->failures++);
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct page_reclaim *reclaim = context;

    ASSERT(timer == &reclaim->timer);
    if (reclaim->all->env->drain_ns != UINT64_MAX) {
        end(reclaim, false /* is_complete */);
    } else {
        reclaim->step(reclaim);
    }
}

static uint64_t deadline_ns(const struct page_reclaim *reclaim)
{
    return reclaim->all->env->now.ns + TIMEOUT_MS * NS_PER_MS;
}

/* -- Deleting the pages (rule 7 of model/collection_model.py). */

static uint16_t partition_of_pages(const struct page_reclaim *reclaim)
{
    struct env *env = reclaim->all->env;

    return partition_of_key(env, page_key(&env->step, &reclaim->id, PAGE_DESCRIPTOR));
}

static void next_batch(struct page_reclaim *reclaim)
{
    reclaim->failures = 0;
    if (reclaim->batch_end == 0) {
        end(reclaim, true /* is_complete */);
        return;
    }
    ASSERT(reclaim->batch_end > reclaim->next_page);
    reclaim->next_page = reclaim->batch_end;
    schedule(reclaim, scan_pages, NS_PER_MS);
}

static void on_pages_deleted(void *context, uint64_t token, const struct txn_commit_result *result)
{
    struct page_reclaim *reclaim = context;

    (void)token;
    if (result->outcome == OUTCOME_DONE) {
        reclaim->all->env->stats.page_gc_pages_deleted += reclaim->pages_count;
        next_batch(reclaim);
    } else if (result->blocker != QUORUM_MEMBER_NONE) {
        /* The descriptor is locked, so a transaction may be storing these pages by direct writes
         * (rule 8 of model/collection_model.py), and be about to commit. The collection is checked
         * again later. */
        end(reclaim, false /* is_complete */);
    } else {
        retry(reclaim);
    }
}

static void delete_pages(struct page_reclaim *reclaim)
{
    struct arena *arena = &reclaim->arena;
    struct txn_access *accesses = ARENA_ARRAY(arena, struct txn_access, reclaim->pages_count + 1);
    uint32_t count = 0;

    ASSERT(reclaim->pages_count > 0);
    reclaim->descriptor = (struct txn_record){.key = page_key(arena, &reclaim->id, PAGE_DESCRIPTOR),
                                              .rank = RANK_BOTTOM};
    /* The pages of a new collection are stored before its descriptor is committed. Without this
     * guard, which meets that transaction's lock, they would be deleted as garbage. */
    if (!MUTANT(page_gc_absence_unvalidated)) {
        accesses[count++] =
            (struct txn_access){.read = reclaim->descriptor, .role = TXN_ROLE_GUARD};
    }
    for (uint32_t i = 0; i < reclaim->pages_count; i++) {
        accesses[count++] =
            (struct txn_access){.read.key = page_key(arena, &reclaim->id, reclaim->pages[i]),
                                .blind = true,
                                .writes = true,
                                .role = TXN_ROLE_DIRECT};
    }
    txn_commit(reclaim->all->protocol, txn_accesses_of(accesses, count), deadline_ns(reclaim),
               (struct txn_commit_waiter){.on_done = on_pages_deleted, .context = reclaim});
}

/* Return true if a stored record has a value, or is corrupt and may have one. */
static bool needs_delete(const struct quorum_scanned *entry, struct arena *arena)
{
    struct object object;

    if (object_decode(entry->value, entry->key, arena, &object) != OK) {
        return true;
    }
    const struct version *top = object_top(&object);
    return top != NULL && !version_deletes(top);
}

static uint32_t weight_of(size_t size)
{
    return 1 + (uint32_t)(size / WEIGHT_BYTES);
}

void page_reclaims_on_new_page(struct page_reclaims *all, size_t size)
{
    all->credit = MIN(all->credit + weight_of(size), (uint32_t)CREDIT_MAX);
}

/* Reserve the time for a batch, and return how long the batch must wait. */
static uint64_t throttle(struct page_reclaims *all, uint32_t weight)
{
    uint64_t start_ns = MAX(all->next_batch_ns, all->env->now.ns);
    uint64_t page_ns = disk_space_here(all->env, false /* deletes */) ? PAGE_NS : PAGE_URGENT_NS;

    if (weight <= all->credit) {
        all->credit -= weight;
        return 0;
    }
    all->next_batch_ns = start_ns + weight * page_ns;
    return start_ns - all->env->now.ns;
}

static void on_scanned(void *context, uint64_t token, enum err err,
                       const struct quorum_scanned *entries, size_t count, bool more)
{
    struct page_reclaim *reclaim = context;

    (void)token;
    if (err != OK) {
        retry(reclaim);
        return;
    }
    ASSERT(count <= BATCH_PAGES);
    reclaim->pages = ARENA_ARRAY(&reclaim->arena, uint64_t, count);
    reclaim->pages_count = 0;
    reclaim->batch_end = 0;
    uint32_t weight = 0;
    for (size_t i = 0; i < count; i++) {
        struct collection_id id;
        uint64_t number;
        if (!page_key_parse(entries[i].key, &id, &number) ||
            number < MAX(reclaim->next_page, reclaim->batch_end)) {
            continue; /* The key is corrupt. */
        }
        reclaim->batch_end = more ? number + 1 : 0;
        if (needs_delete(&entries[i], &reclaim->all->env->step)) {
            reclaim->pages[reclaim->pages_count++] = number;
            weight += weight_of(entries[i].value.size);
        }
    }
    if (reclaim->pages_count == 0) {
        next_batch(reclaim);
    } else if (vnode_runs_deletes(reclaim->all->vnodes, partition_of_pages(reclaim))) {
        schedule(reclaim, delete_pages, throttle(reclaim->all, weight));
    } else {
        end(reclaim, false /* is_complete */);
    }
}

static void scan_pages(struct page_reclaim *reclaim)
{
    struct env *env = reclaim->all->env;
    uint32_t shares = MAX(reclaim->all->count, (unsigned)FULL_BATCHES);
    const struct scan_range range = {page_key(&env->step, &reclaim->id, reclaim->next_page),
                                     page_key(&env->step, &reclaim->id, UINT64_MAX),
                                     BATCH_PAGES * FULL_BATCHES / shares,
                                     BATCH_BYTES * FULL_BATCHES / shares};

    ASSERT(reclaim->next_page > PAGE_DESCRIPTOR);
    uint16_t partition = partition_of_pages(reclaim);
    if (env->replicas[partition].self < 0) {
        /* A partition that is still being handed off can return to this node with its pages. */
        end(reclaim, !reclaim->all->vnodes->handoffs[partition].keeps);
        return;
    }
    arena_reset(&reclaim->arena);
    range_scan(env, (struct scan_waiter){on_scanned, reclaim, 0}, range);
}

/* -- Deleting the descriptor (rule 6 of model/collection_model.py). */

static void on_descriptor_deleted(void *context, uint64_t token,
                                  const struct txn_commit_result *result)
{
    struct page_reclaim *reclaim = context;

    (void)token;
    if (result->outcome == OUTCOME_DONE) {
        reclaim->all->env->stats.page_gc_collections_ended++;
        reclaim->failures = 0;
        schedule(reclaim, scan_pages, 0);
    } else {
        retry(reclaim);
    }
}

/* Delete the first `count` of: the descriptor, if it is unchanged, and the key, if it is absent. */
static void commit_end(struct page_reclaim *reclaim, uint32_t count)
{
    const struct txn_access accesses[] = {
        {.read = reclaim->descriptor,
         .blind = MUTANT(page_gc_descriptor_unvalidated),
         .writes = true},
        {.read = reclaim->head, .writes = !MUTANT(page_gc_expired_head_kept)},
    };

    ASSERT(reclaim->descriptor.live);
    ASSERT(count <= ARRAY_COUNT(accesses));
    struct txn_access *kept = arena_copy(&reclaim->arena, accesses, sizeof(accesses));
    txn_commit(reclaim->all->protocol, txn_accesses_of(kept, count), deadline_ns(reclaim),
               (struct txn_commit_waiter){.on_done = on_descriptor_deleted, .context = reclaim});
}

static void delete_descriptor(struct page_reclaim *reclaim)
{
    commit_end(reclaim, 1);
}

/* The key was read as absent, but another replica may still hold an expired head. That head would
 * return without its pages if the clocks were set back, so a new tombstone replaces it. */
static void delete_descriptor_and_key(struct page_reclaim *reclaim)
{
    commit_end(reclaim, MUTANT(page_gc_head_unvalidated) ? 1 : 2);
}

/* Return true if a live value is the collection's head, or is a head that cannot be decoded. */
static bool may_be_head(const struct page_reclaim *reclaim, uint8_t type, struct bytes value)
{
    struct reader in = reader_of(value);
    struct collection_id id;

    if (type == VALUE_STRING) {
        return false;
    }
    return page_head_read(&in, &id) ? memcmp(&id, &reclaim->id, sizeof(id)) == 0 : in.failed;
}

static void on_head_got(void *context, uint64_t token, const void *answer)
{
    const struct op_result *result = answer;
    struct page_reclaim *reclaim = context;

    (void)token;
    if (result->outcome != OUTCOME_DONE || !result->found) {
        retry(reclaim);
    } else if (may_be_head(reclaim, result->type, result->value)) {
        end(reclaim, true /* is_complete */);
    } else {
        schedule(reclaim, delete_descriptor, 0);
    }
}

/* Confirm that the key holds another value than the head. A validation would always fail on a key
 * in constant use, but a linearizable GET does not starve. The descriptor is unchanged from before
 * the GET until its deletion, so the head was in no other key. */
static void get_head(struct page_reclaim *reclaim)
{
    const struct op op = {.kind = OP_GET,
                          .compares = true,
                          .omitted_size_min = 1,
                          .timeout_ms = TIMEOUT_MS,
                          .key = reclaim->head_key};

    coordinator_start(reclaim->all->coordinator, &op, (struct callback){on_head_got, reclaim, 0});
}

/* Return true for an expired value that active expiry has not yet deleted. Active expiry publishes
 * the key's "expired" event. After a jump of the clocks it waits for minutes, and the value returns
 * if the clocks are corrected. */
static bool awaits_expiry(const struct txn_record *head)
{
    return !head->live && head->expiry_ms != 0 && !MUTANT(page_gc_jump_ignored);
}

static void on_head_read(void *context, uint64_t token, const struct txn_read_result *result)
{
    struct page_reclaim *reclaim = context;
    const struct txn_record *head = &result->record;

    (void)token;
    if (result->outcome != OUTCOME_DONE || awaits_expiry(head)) {
        retry(reclaim);
    } else if (!head->live) {
        reclaim->head = *head;
        reclaim->head.key = reclaim->head_key;
        reclaim->head.siblings = arena_copy_bytes(&reclaim->arena, head->siblings);
        schedule(reclaim, delete_descriptor_and_key, 0);
    } else if (head->has_siblings || may_be_head(reclaim, head->type, head->value)) {
        /* The collection is live, or may be: a causal value can hide the head for a time. */
        end(reclaim, true /* is_complete */);
    } else {
        schedule(reclaim, MUTANT(page_gc_head_not_confirmed) ? delete_descriptor : get_head, 0);
    }
}

static void read_head(struct page_reclaim *reclaim)
{
    txn_read_latest(reclaim->all->protocol, reclaim->head_key, deadline_ns(reclaim),
                    (struct txn_read_waiter){.on_read = on_head_read, .context = reclaim});
}

static void on_descriptor_read(void *context, uint64_t token, const struct txn_read_result *result)
{
    struct page_reclaim *reclaim = context;
    uint8_t database;
    struct bytes name;

    (void)token;
    if (result->outcome != OUTCOME_DONE) {
        retry(reclaim);
    } else if (!result->record.live) {
        schedule(reclaim, scan_pages, 0);
    } else if (page_descriptor_decode(result->record.value, &database, &name)) {
        reclaim->descriptor =
            (struct txn_record){.key = arena_copy_bytes(&reclaim->arena, result->record.key),
                                .live = true,
                                .stamp = result->record.stamp,
                                .rank = result->record.rank};
        reclaim->head_key = key_encode(&reclaim->arena, database, name);
        schedule(reclaim, read_head, 0);
    } else {
        env_log(reclaim->all->env, LOG_ERROR,
                "the descriptor of a collection in slot %u is malformed; its pages are kept",
                key_slot(result->record.key));
        end(reclaim, true /* is_complete */);
    }
}

static void read_descriptor(struct page_reclaim *reclaim)
{
    arena_reset(&reclaim->arena);
    txn_read_latest(reclaim->all->protocol,
                    page_key(&reclaim->arena, &reclaim->id, PAGE_DESCRIPTOR), deadline_ns(reclaim),
                    (struct txn_read_waiter){.on_read = on_descriptor_read, .context = reclaim});
}

static void on_local_descriptor_read(void *context, uint64_t token,
                                     const struct txn_read_result *result)
{
    struct page_reclaim *reclaim = context;

    (void)token;
    if (result->outcome == OUTCOME_DONE && result->record.live) {
        end(reclaim, true /* is_complete */);
    } else {
        schedule(reclaim, read_descriptor, 0);
    }
}

static void read_local_descriptor(struct page_reclaim *reclaim)
{
    txn_read(reclaim->all->protocol, page_key(&reclaim->arena, &reclaim->id, PAGE_DESCRIPTOR),
             deadline_ns(reclaim),
             (struct txn_read_waiter){.on_read = on_local_descriptor_read, .context = reclaim});
}

/* -- The set of reclaims. */

void page_reclaims_init(struct page_reclaims *all, struct vnodes *vnodes,
                        struct coordinator *coordinator, struct txn_protocol *protocol,
                        struct page_reclaim_hooks hooks)
{
    *all = (struct page_reclaims){.env = vnodes->env,
                                  .vnodes = vnodes,
                                  .coordinator = coordinator,
                                  .protocol = protocol,
                                  .hooks = hooks};
}

void page_reclaims_release(struct page_reclaims *all)
{
    for (unsigned i = 0; i < PAGE_RECLAIMS_MAX; i++) {
        if (all->entries[i].step != NULL) {
            arena_release(&all->entries[i].arena);
        }
    }
}

struct page_reclaim *page_reclaims_find(struct page_reclaims *all, const struct collection_id *id)
{
    for (unsigned i = 0; i < PAGE_RECLAIMS_MAX; i++) {
        if (all->entries[i].step != NULL && memcmp(&all->entries[i].id, id, sizeof(*id)) == 0) {
            return &all->entries[i];
        }
    }
    return NULL;
}

static struct page_reclaim *add_reclaim(struct page_reclaims *all, const struct collection_id *id,
                                        void (*step)(struct page_reclaim *))
{
    struct page_reclaim *reclaim = all->entries;

    ASSERT(all->count < PAGE_RECLAIMS_MAX);
    while (reclaim->step != NULL) {
        reclaim++;
    }
    *reclaim = (struct page_reclaim){.all = all,
                                     .timer = {.fire = on_timer, .context = reclaim},
                                     .id = *id,
                                     .next_page = PAGE_DESCRIPTOR + 1};
    arena_init(&reclaim->arena, 960);
    all->count++;
    all->env->stats.page_gc_collections_checked++;
    schedule(reclaim, step, 0);
    return reclaim;
}

struct page_reclaim *page_reclaim_start(struct page_reclaims *all, const struct collection_id *id)
{
    return add_reclaim(all, id, read_descriptor);
}

struct page_reclaim *page_reclaim_start_if_no_descriptor(struct page_reclaims *all,
                                                         const struct collection_id *id)
{
    return add_reclaim(all, id, read_local_descriptor);
}
