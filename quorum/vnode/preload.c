/* quorum/vnode/preload.c - reads the records of an anti-entropy message into the cache in batches.
 */
#include "quorum/vnode/preload.h"

#include "quorum/env/env.h"
#include "quorum/record/message.h"
#include "quorum/vnode/store.h"

enum {
    READS_MAX = 64,
    READS_BUSY_MAX = 16, /* The limit while the node is busy. */
    BUSY_REQUESTS = 64,  /* The node is busy with this many requests in flight. */
    WAITING_BYTES_MAX = 32 * 1024 * 1024,
    ARENA_BLOCK_SIZE = 4096,
    CACHE_DIVISOR = 4,    /* One message fills at most this fraction of the cache. */
    RECORD_OVERHEAD = 64, /* The approximate size of a version or cache entry without its value. */
};

struct preload {
    struct list link;
    struct store *store;
    struct arena arena;
    struct load_waiter waiter; /* Its message is in `arena`. */
    struct bytes *keys;
    uint32_t count, next;
    unsigned reads; /* In flight. */
    size_t size;    /* The estimated memory use. */
    size_t bytes, bytes_max;
};

void preloads_init(struct preloads *preloads)
{
    *preloads = (struct preloads){0};
    list_init(&preloads->all);
}

static void preload_free(struct preload *preload)
{
    arena_release(&preload->arena);
    mem_free(preload);
}

void preloads_release(struct preloads *preloads)
{
    LIST_FOR_SAFE (link, after, &preloads->all) {
        preload_free(CONTAINER_OF(link, struct preload, link));
    }
}

static void count_record(struct preload *preload, struct bytes key)
{
    const struct cache_entry *entry = cache_find(&preload->store->cache, key);

    preload->bytes += RECORD_OVERHEAD + key.size;
    if (entry != NULL) {
        preload->bytes += entry->has_payload ? entry->capacity : entry->record_size;
    }
}

static bool wants_more(const struct preload *preload)
{
    const struct cache *cache = &preload->store->cache;

    /* A cache full of non-durable entries would evict a record before its use. */
    return preload->next < preload->count && preload->bytes < preload->bytes_max &&
           cache->bytes <= cache->bytes_max;
}

static void on_read(void *context, const struct load_waiter *waiter, struct bytes key,
                    enum err err);

/* Start reads for the oldest messages, up to the limit. */
static void start_reads(struct store *store)
{
    struct preloads *preloads = &store->preloads;
    unsigned limit = store->env->requests_in_flight >= BUSY_REQUESTS ? READS_BUSY_MAX : READS_MAX;

    LIST_FOR (link, &preloads->all) {
        struct preload *preload = CONTAINER_OF(link, struct preload, link);
        const struct load_waiter waiter = {.on_load = on_read, .context = preload};
        while (preloads->reads < limit && wants_more(preload)) {
            struct bytes key = preload->keys[preload->next++];
            if (store_start_load(store, key, &waiter)) {
                preload->reads++;
                preloads->reads++;
            } else {
                count_record(preload, key);
            }
        }
        if (preloads->reads >= limit) {
            return;
        }
    }
}

/* Remove and return the oldest message if it needs no further read. */
static struct preload *take_finished(struct preloads *preloads)
{
    if (list_empty(&preloads->all)) {
        return NULL;
    }
    struct preload *preload = CONTAINER_OF(preloads->all.next, struct preload, link);
    if (preload->reads > 0 || wants_more(preload)) {
        return NULL;
    }
    list_remove(&preload->link);
    preloads->bytes -= preload->size;
    return preload;
}

static void on_read(void *context, const struct load_waiter *waiter, struct bytes key, enum err err)
{
    struct preload *preload = context;
    struct store *store = preload->store;

    (void)waiter;
    (void)err; /* The first key is read again below, and the handler stops at any other. */
    preload->reads--;
    store->preloads.reads--;
    count_record(preload, key);
    for (start_reads(store); (preload = take_finished(&store->preloads)) != NULL;
         start_reads(store)) {
        if (!store_start_load(store, preload->keys[0], &preload->waiter)) {
            preload->waiter.on_load(preload->waiter.context, &preload->waiter, preload->keys[0],
                                    OK);
        }
        preload_free(preload);
    }
}

static size_t estimate_size(const struct message_key *keys, uint32_t count,
                            const struct message *message)
{
    size_t size = sizeof(struct preload) + ARENA_BLOCK_SIZE + (size_t)message_keys_bytes(message);

    for (uint32_t i = 0; i < count; i++) {
        size += RECORD_OVERHEAD + keys[i].key.size;
    }
    if (message->type == MESSAGE_PULL_RESPONSE) {
        for (uint32_t i = 0; i < message->pull_response.logged_count; i++) {
            const struct message_logged *logged = &message->pull_response.logged[i];
            size +=
                sizeof(*logged) + logged->key.size + logged->replaced_count * sizeof(struct dot);
        }
    }
    return size;
}

void preload_keys(struct store *store, const struct message_key *keys, uint32_t count,
                  size_t bytes_max, const struct load_waiter *waiter)
{
    const struct cache *cache = &store->cache;
    size_t size = estimate_size(keys, count, waiter->message);

    ASSERT(count > 0);
    bytes_max = (size_t)MIN((uint64_t)bytes_max, cache->bytes_max / CACHE_DIVISOR);
    if (count == 1 || bytes_max == 0 || cache->bytes > cache->bytes_max ||
        store->preloads.bytes + size > WAITING_BYTES_MAX) {
        bool started = store_start_load(store, keys->key, waiter);
        ASSERT(started);
        return;
    }
    struct preload *preload = mem_alloc(sizeof(*preload));
    *preload = (struct preload){
        .store = store, .waiter = *waiter, .count = count, .size = size, .bytes_max = bytes_max};
    arena_init(&preload->arena, ARENA_BLOCK_SIZE);
    preload->waiter.message = message_copy(waiter->message, &preload->arena);
    preload->keys = ARENA_ARRAY(&preload->arena, struct bytes, count);
    for (uint32_t i = 0; i < count; i++) {
        preload->keys[i] = arena_copy_bytes(&preload->arena, keys[i].key);
    }
    list_push_back(&store->preloads.all, &preload->link);
    store->preloads.bytes += size;
    start_reads(store);
    ASSERT(store->preloads.reads > 0);
}
