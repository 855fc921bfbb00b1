/* quorum/txn/watch.c - remembers the highest rank that a key has had on this replica. */
#include "quorum/txn/watch.h"

#include "base/hash.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/record/key.h"
#include "quorum/vnode/vnodes.h"

struct watch {
    struct pending_request pending;
    struct watch *next; /* The next watch with the same key hash. */
    uint64_t hash;
    struct bytes key;
    struct rank first, highest;
    uint16_t partition;
    uint64_t generation; /* That of the partition when the watch began. */
    bool invalid;
};

static void on_timeout(struct pending_request *pending)
{
    txn_watch_end(pending->context, pending->id);
}

static const struct pending_kind WATCH = {.on_timeout = on_timeout};

static struct watch *find(const struct txn_watches *watches, uint64_t id)
{
    struct pending_request *pending = pending_find(watches->env, &WATCH, id);

    return pending != NULL ? CONTAINER_OF(pending, struct watch, pending) : NULL;
}

uint64_t txn_watch_begin(struct txn_watches *watches, struct bytes key, struct rank rank,
                         uint64_t until_ns)
{
    struct watch *watch = mem_alloc(sizeof(*watch) + key.size);

    ASSERT(key.size > 0);
    uint16_t partition = partition_of_key(watches->env, key);
    *watch = (struct watch){
        .partition = partition,
        .generation = watches->generations[partition],
        .hash = hash_seeded(key, watches->env->options.hash_seed),
        .key = {memcpy(watch + 1, key.data, key.size), key.size},
        .first = rank,
        .highest = rank,
    };
    watch->next = map_set(&watches->by_key, watch->hash, watch);
    watches->count++;
    pending_add(watches->env, &watch->pending, &WATCH, watches, until_ns);
    return watch->pending.id;
}

static bool is_valid(const struct txn_watches *watches, const struct watch *watch)
{
    return watch != NULL && !watch->invalid &&
           watch->generation == watches->generations[watch->partition];
}

bool txn_watch_highest(const struct txn_watches *watches, uint64_t id, struct rank *highest)
{
    const struct watch *watch = find(watches, id);

    if (!is_valid(watches, watch)) {
        return false;
    }
    ASSERT(rank_compare(watch->highest, watch->first) >= 0);
    *highest = watch->highest;
    return true;
}

bool txn_watch_is_unchanged(const struct txn_watches *watches, uint64_t id, struct bytes key)
{
    const struct watch *watch = find(watches, id);

    return is_valid(watches, watch) && bytes_equal(watch->key, key) &&
           rank_compare(watch->highest, watch->first) == 0;
}

void txn_watch_end(struct txn_watches *watches, uint64_t id)
{
    struct watch *watch = find(watches, id);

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
    watches->count--;
    pending_remove(watches->env, &watch->pending);
    mem_free(watch);
}

static void invalidate_partition(void *context, uint16_t partition)
{
    struct txn_watches *watches = context;

    ASSERT(partition < watches->env->options.partitions_count);
    watches->generations[partition]++;
}

static struct watch *chain_of(const struct txn_watches *watches, struct bytes key)
{
    if (watches->by_key.count == 0) {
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
    map_init(&watches->by_key);
    watches->generations = mem_alloc_zero(vnodes->env->options.partitions_count, sizeof(uint64_t));
    /* A vnode serves nothing while it is rebuilt, so its watches need to fail only afterwards. */
    vnodes_observe(vnodes, (struct vnode_observer){.context = watches,
                                                   .on_change = on_change,
                                                   .on_discard = on_discard,
                                                   .on_replicas = invalidate_partition,
                                                   .on_rebuilt = invalidate_partition});
}

void txn_watches_release(struct txn_watches *watches)
{
    struct pending_iterator all = pending_iterate(watches->env, &WATCH);

    for (struct pending_request *pending; (pending = pending_next(watches->env, &all)) != NULL;) {
        txn_watch_end(watches, pending->id);
    }
    map_release(&watches->by_key);
    mem_free(watches->generations);
}
