/* keyspace/eviction/live_index.c - an index of the keys that exist, kept only while tombstones
 * outnumber them. */
#include "keyspace/eviction/live_index.h"

#include "base/time_units.h"
#include "keyspace/eviction/dataset.h"
#include "quorum/env/env.h"
#include "quorum/vnode/layer.h"

enum {
    /* Nothing announces that the tombstones are gone, so the index checks at this interval. */
    CHECK_MS = 1000,
    /* Removing a stopped index is not urgent, so it goes in small batches with pauses. */
    REMOVE_MS = 10,
    REMOVE_ENTRIES_MAX = 256,
};

static struct due_entry entry_of(struct bytes key)
{
    return (struct due_entry){DUE_LIVE, key_database(key), key};
}

static bool follows(const struct live_index *index, struct bytes key)
{
    return key_database(key) < QUORUM_DATABASES && (index->databases >> key_database(key) & 1) != 0;
}

void live_index_add(struct live_index *index, struct bytes key)
{
    if (follows(index, key)) {
        due_index_add(&index->layer->due, entry_of(key));
    }
}

void live_index_remove(struct live_index *index, struct bytes key)
{
    due_index_remove(&index->layer->due, entry_of(key));
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct live_index *index = context;

    if (!follows(index, key) || object_is_deleted(before) == object_is_deleted(after)) {
        return;
    }
    if (!object_is_deleted(after)) {
        live_index_add(index, key);
    } else {
        live_index_remove(index, key);
    }
}

void live_index_scan(struct live_index *index, uint8_t database, struct scan_waiter waiter,
                     struct scan_range range)
{
    struct due_index *due = &index->layer->due;

    range.from =
        arena_copy_bytes(&index->env->step,
                         due_index_encode(due, (struct due_entry){DUE_LIVE, database, range.from}));
    range.to = due_index_encode(due, (struct due_entry){DUE_LIVE, database, range.to});
    range_scan_family(index->env, QUORUM_FAMILY_DUE, waiter, range);
}

/* -- Starting and stopping. */

/* Return true if this node's replica may have more tombstones than keys. Those in its backlog are
 * not counted, so any number of them may be there. */
static bool has_many_tombstones(const struct live_index *index, uint16_t partition)
{
    const struct vnode_layer *layer = index->layer;
    uint64_t keys_count = 0;

    for (uint8_t d = 0; d < QUORUM_DATABASES; d++) {
        keys_count += index->dataset->rows[partition].databases[d].keys;
    }
    return index->env->replicas[partition].self >= 0 &&
           (layer->vnodes.partitions[partition].tombstones_count > keys_count ||
            due_index_cursor(&layer->due, DUE_TOMBSTONES + partition) != DUE_NEVER);
}

static void check_after(struct live_index *index, uint32_t delay_ms)
{
    timer_set_by(index->env->background, &index->timer, index->env->now.ns + delay_ms * NS_PER_MS);
}

bool live_index_start(struct live_index *index, uint16_t partition, uint8_t database)
{
    ASSERT(database < QUORUM_DATABASES);
    if (index->reader.busy || !has_many_tombstones(index, partition)) {
        return false;
    }
    if (!index->is_observing) {
        index->is_observing = true;
        vnodes_observe(&index->layer->vnodes,
                       (struct vnode_observer){.context = index, .on_change = on_change});
    }
    index->databases |= (uint16_t)(1U << database);
    check_after(index, CHECK_MS);
    return true;
}

uint64_t live_index_stops_count(const struct live_index *index)
{
    return index->stops_count;
}

static void on_entry(void *context, const struct due_entry *entry)
{
    struct live_index *index = context;

    due_reader_take(&index->reader, entry->time, entry->key);
}

static void on_removed(void *context, enum err err)
{
    check_after(context, err == OK ? REMOVE_MS : CHECK_MS);
}

static void on_timer(void *context, struct timer *timer)
{
    struct live_index *index = context;
    bool has_entries = due_index_cursor(&index->layer->due, DUE_LIVE) != DUE_NEVER;

    (void)timer;
    if (index->databases == 0 && !has_entries) {
        return;
    }
    for (uint32_t p = 0; p < index->env->options.partitions_count; p++) {
        if (has_many_tombstones(index, (uint16_t)p)) {
            check_after(index, CHECK_MS);
            return;
        }
    }
    index->stops_count += index->databases != 0;
    index->databases = 0;
    if (has_entries) {
        due_reader_start(&index->reader, DUE_LIVE, DUE_TIME_MAX, REMOVE_ENTRIES_MAX);
    }
}

void live_index_init(struct live_index *index, struct dataset *dataset)
{
    struct vnode_layer *layer = dataset->layer;

    *index = (struct live_index){
        .env = layer->env,
        .layer = layer,
        .dataset = dataset,
        .timer = {.fire = on_timer, .context = index, .rank = TIMER_RANK_SWEEP},
        .reader = {.index = &layer->due,
                   .on_entry = on_entry,
                   .on_end = on_removed,
                   .context = index},
    };
    timer_set(layer->env->background, &index->timer,
              0); /* An earlier process may have left entries. */
}
