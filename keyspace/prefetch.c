/* keyspace/prefetch.c - prefetches the memory that a batch of messages will touch.
 *
 * Records, requests and dot sets occupy far more memory than the CPU caches hold, so nearly every
 * message causes several dependent cache misses. Group prefetching overlaps the misses of a batch:
 * each pass follows one pointer for all messages (Chen, Ailamaki, Gibbons and Mowry, Improving Hash
 * Join Performance through Prefetching, ICDE 2004). A wrong address is harmless. */
#include "keyspace/prefetch.h"

#include "keyspace/modules.h"
#include "quorum/coordinator/request.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/summary.h"
#include "quorum/vnode/vnodes.h"

enum { ACKS_PREFETCH_MAX = 32, REQUEST_HEAD_SIZE = 256 };

/* What the passes have looked up for one message. */
struct prefetch {
    uint64_t hash;
    const struct request *request; /* Set for a read response. */
    const struct vnode *partition;
};

static bool is_keyed(const struct message *message)
{
    return message->type == MESSAGE_READ || message->type == MESSAGE_WRITE ||
           message->type == MESSAGE_REPAIR;
}

static const struct vnode *partition_at(const struct keyspace *keyspace, uint16_t partition)
{
    /* The message is not validated yet. */
    bool known = partition < keyspace->env.options.partitions_count;

    return &keyspace->vnode.vnodes.partitions[known ? partition : 0];
}

/* Prefetch the requests that one message acknowledges: first the map slots, then the requests. */
static void prefetch_acks(const struct keyspace *keyspace, const struct message_acks *acks)
{
    uint32_t count = MIN(acks->ids_count, (uint32_t)ACKS_PREFETCH_MAX);

    for (uint32_t i = 0; i < count; i++) {
        map_prefetch(&keyspace->env.pending.by_id, acks->ids[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        mem_prefetch(map_get(&keyspace->env.pending.by_id, acks->ids[i]), sizeof(struct request));
    }
}

/* Pass 1: prefetch the hash table slots and the vnode. */
static void pass_slots(const struct keyspace *keyspace, const struct message *message,
                       struct prefetch *prefetch)
{
    if (is_keyed(message)) {
        prefetch->hash = cache_hash(&keyspace->vnode.store.cache, message->key);
        prefetch->partition = partition_at(keyspace, message->partition);
        cache_prefetch_slot(&keyspace->vnode.store.cache, prefetch->hash);
        mem_prefetch(prefetch->partition, offsetof(struct vnode, reports));
    } else if (message->type == MESSAGE_READ_RESPONSE) {
        map_prefetch(&keyspace->env.pending.by_id, message->request);
    }
}

/* Pass 2: prefetch what the slots and the vnode point to. */
static void pass_entries(const struct keyspace *keyspace, const struct message *message,
                         struct prefetch *prefetch)
{
    if (is_keyed(message)) {
        cache_prefetch_entry(&keyspace->vnode.store.cache, prefetch->hash);
        mem_prefetch(prefetch->partition->vector.intervals, 64);
        if (message->type == MESSAGE_WRITE) {
            buf_prefetch(&prefetch->partition->log.entries);
            summary_prefetch(&keyspace->vnode.summary, message->key);
        }
    } else if (message->type == MESSAGE_READ_RESPONSE) {
        mem_prefetch(map_get(&keyspace->env.pending.by_id, message->request),
                     sizeof(struct request));
    }
}

/* Pass 3: prefetch the cache slot of a read response's key, which its request will use next. */
static void pass_request_slots(const struct keyspace *keyspace, const struct message *message,
                               struct prefetch *prefetch)
{
    if (message->type == MESSAGE_READ_RESPONSE) {
        prefetch->request = request_find(&keyspace->coordinator, message->request);
    }
    if (prefetch->request != NULL) {
        prefetch->partition = partition_at(keyspace, prefetch->request->partition);
        cache_prefetch_slot(&keyspace->vnode.store.cache, prefetch->request->key_hash);
        mem_prefetch(prefetch->request->op.key.data, REQUEST_HEAD_SIZE);
        mem_prefetch(prefetch->partition, offsetof(struct vnode, reports));
    }
}

/* Pass 4: prefetch the cache entry of a read response's key. */
static void pass_request_entries(const struct keyspace *keyspace, const struct prefetch *prefetch)
{
    if (prefetch->request != NULL) {
        cache_prefetch_entry(&keyspace->vnode.store.cache, prefetch->request->key_hash);
        mem_prefetch(prefetch->partition->vector.intervals, 64);
        if (op_is_write(prefetch->request->op.kind)) {
            buf_prefetch(&prefetch->partition->log.entries);
            summary_prefetch(&keyspace->vnode.summary, prefetch->request->op.key);
        }
    }
}

void keyspace_prefetch(const struct keyspace *keyspace, const struct message *messages,
                       size_t count)
{
    ASSERT(count <= QUORUM_PREFETCH_MAX);
    if (count < 2) {
        return; /* A single message has nothing to overlap with. */
    }
    struct prefetch prefetch[QUORUM_PREFETCH_MAX] = {0};
    for (size_t i = 0; i < count; i++) {
        pass_slots(keyspace, &messages[i], &prefetch[i]);
    }
    for (size_t i = 0; i < count; i++) {
        pass_entries(keyspace, &messages[i], &prefetch[i]);
    }
    for (size_t i = 0; i < count; i++) {
        pass_request_slots(keyspace, &messages[i], &prefetch[i]);
    }
    for (size_t i = 0; i < count; i++) {
        pass_request_entries(keyspace, &prefetch[i]);
        if (messages[i].type == MESSAGE_ACKS) {
            prefetch_acks(keyspace, &messages[i].acks);
        }
    }
}
