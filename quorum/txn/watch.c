/* quorum/txn/watch.c - remembers the highest rank that a key has had on this replica. */
#include "quorum/txn/watch.h"

#include "base/hash.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/vnode/observer.h"
#include "quorum/vnode/vnodes.h"

struct watch {
    struct timer timer;
    struct watch *next; /* The next watch with the same key hash. */
    uint64_t id, hash;
    struct bytes key;
    struct rank first, highest;
    bool invalid;
};

static void on_timer(void *context, struct timer *timer)
{
    txn_watch_end(context, CONTAINER_OF(timer, struct watch, timer)->id);
}

uint64_t txn_watch_begin(struct txn_watches *watches, struct bytes key, struct rank rank,
                         uint64_t until_ns)
{
    struct watch *watch = mem_alloc(sizeof(*watch) + key.size);

    ASSERT(key.size > 0);
    *watch = (struct watch){
        .timer = {.fire = on_timer, .context = watches},
        .id = env_next_id(watches->env),
        .hash = hash_seeded(key, watches->env->options.hash_seed),
        .key = {memcpy(watch + 1, key.data, key.size), key.size},
        .first = rank,
        .highest = rank,
    };
    watch->next = map_set(&watches->by_key, watch->hash, watch);
    (void)map_set(&watches->by_id, watch->id, watch);
    if (until_ns != UINT64_MAX) {
        timer_set(watches->env->timers, &watch->timer, until_ns);
    }
    return watch->id;
}

bool txn_watch_highest(const struct txn_watches *watches, uint64_t id, struct rank *highest)
{
    const struct watch *watch = map_get(&watches->by_id, id);

    if (watch == NULL || watch->invalid) {
        return false;
    }
    ASSERT(rank_compare(watch->highest, watch->first) >= 0);
    *highest = watch->highest;
    return true;
}

bool txn_watch_is_unchanged(const struct txn_watches *watches, uint64_t id, struct bytes key)
{
    const struct watch *watch = map_get(&watches->by_id, id);

    return watch != NULL && !watch->invalid && bytes_equal(watch->key, key) &&
           rank_compare(watch->highest, watch->first) == 0;
}

void txn_watch_end(struct txn_watches *watches, uint64_t id)
{
    struct watch *watch = map_remove(&watches->by_id, id);

    if (watch == NULL) {
        return;
    }
    struct watch *chain = map_remove(&watches->by_key, watch->hash), **at = &chain;
    while (*at != watch) {
        ASSERT(*at != NULL);
        at = &(*at)->next;
    }
    *at = watch->next;
    if (chain != NULL) {
        (void)map_set(&watches->by_key, watch->hash, chain);
    }
    ASSERT(watches->by_key.count <= watches->by_id.count);
    timer_cancel(watches->env->timers, &watch->timer);
    mem_free(watch);
}

void txn_watches_on_resume(struct txn_watches *watches, uint64_t paused_ns)
{
    MAP_FOR (i, &watches->by_id) {
        struct timer *timer = &((struct watch *)watches->by_id.slots[i].value)->timer;
        if (timer->item.place != 0) {
            timer_set(watches->env->timers, timer, timer->item.key + paused_ns);
        }
    }
}

static void invalidate_partition(void *context, uint16_t partition)
{
    struct txn_watches *watches = context;

    ASSERT(partition < watches->env->options.partitions_count);
    MAP_FOR (i, &watches->by_id) {
        struct watch *watch = watches->by_id.slots[i].value;
        watch->invalid |= partition_of_key(watches->env, watch->key) == partition;
    }
}

static struct watch *chain_of(const struct txn_watches *watches, struct bytes key)
{
    if (watches->by_id.count == 0) {
        return NULL;
    }
    return map_get(&watches->by_key, hash_seeded(key, watches->env->options.hash_seed));
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    (void)before;
    if (key_is_range_tombstone(key) && after->versions_count > 0) {
        invalidate_partition(context, partition_of_key(((struct txn_watches *)context)->env, key));
    }
    for (struct watch *watch = chain_of(context, key); watch != NULL; watch = watch->next) {
        if (bytes_equal(watch->key, key)) {
            watch->highest =
                rank_max(watch->highest, rank_highest(after->versions, after->versions_count));
        }
    }
}

static void on_discard(void *context, struct bytes key, const struct object *cached)
{
    (void)cached;
    for (struct watch *watch = chain_of(context, key); watch != NULL; watch = watch->next) {
        watch->invalid = true;
    }
}

void txn_watches_init(struct txn_watches *watches, struct vnodes *vnodes)
{
    *watches = (struct txn_watches){.env = vnodes->env};
    map_init(&watches->by_id);
    map_init(&watches->by_key);
    /* A vnode serves nothing while it is rebuilt, so its watches need to fail only afterwards. */
    vnodes_observe(vnodes, (struct vnode_observer){.context = watches,
                                                   .on_change = on_change,
                                                   .on_discard = on_discard,
                                                   .on_replicas = invalidate_partition,
                                                   .on_rebuilt = invalidate_partition});
}

void txn_watches_release(struct txn_watches *watches)
{
    MAP_FOR (i, &watches->by_id) {
        mem_free(watches->by_id.slots[i].value);
    }
    map_release(&watches->by_id);
    map_release(&watches->by_key);
}
