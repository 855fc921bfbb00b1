/* quorum/replica/bulk_write.c - applies a batch of plain writes to the keys of one partition. */
#include "quorum/replica/bulk_write.h"

#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/env.h"
#include "quorum/env/hlc.h"
#include "quorum/env/placement.h"
#include "quorum/env/range_scan.h"
#include "quorum/env/send.h"
#include "quorum/record/message.h"
#include "quorum/replica/ack.h"
#include "quorum/replica/actor_fence.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/range_tombstone.h"

#include <stdlib.h>
#include <string.h>

enum {
    WRITES_SIZE_MAX = 32 * 1024 * 1024,
    /* Each scan reads about as many records as the batch has keys, and the next one seeks to the
     * first key that is left. Beyond this many scans, a point read of each key costs less. */
    SCANS_MAX = 24,
    ARENA_BLOCK_SIZE = 64 * 1024,
};

struct bulk_write {
    struct list link;
    struct bulk_writes *writes;
    uint64_t id;
    struct bulk_waiter waiter;
    struct arena arena;
    size_t size; /* Its part of writes->size. */
    uint16_t partition;
    uint64_t epoch;
    struct bulk bulk;
    struct bytes *records; /* By key; empty if the key is absent. */
    uint32_t known;        /* The scans have passed this many keys. */
    uint32_t scans_count;
    bool is_stale; /* A key has changed, so the scans must start again. */
    /* On a replica that does not coordinate. */
    uint16_t from;
    const struct message *message;
};

/* -- Reading the local records. */

static void write_free(struct bulk_write *write)
{
    write->writes->size -= write->size;
    arena_release(&write->arena);
    mem_free(write);
}

static struct bulk_write *write_of(const struct bulk_writes *writes, uint64_t id)
{
    struct list *link = writes->all.next;

    for (; CONTAINER_OF(link, struct bulk_write, link)->id != id; link = link->next) {
        ASSERT(link->next != &writes->all);
    }
    return CONTAINER_OF(link, struct bulk_write, link);
}

static void count_memory(struct bulk_write *write)
{
    size_t size = write->arena.used + ARENA_BLOCK_SIZE;

    write->writes->size += size - write->size;
    write->size = size;
}

static int compare_keys(const void *left, const void *right)
{
    return bytes_compare(*(const struct bytes *)left, *(const struct bytes *)right);
}

static bool has_key(const struct bulk *bulk, struct bytes key)
{
    return bytes_compare(key, bulk->keys[0]) >= 0 &&
           bytes_compare(key, bulk->keys[bulk->count - 1]) <= 0 &&
           bsearch(&key, bulk->keys, bulk->count, sizeof(key), compare_keys) != NULL;
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct bulk_writes *writes = context;

    (void)before, (void)after;
    if (list_empty(&writes->all) || MUTANT(bulk_overwrites_live_write)) {
        return;
    }
    uint16_t partition = partition_of_key(writes->env, key);
    LIST_FOR (link, &writes->all) {
        struct bulk_write *write = CONTAINER_OF(link, struct bulk_write, link);
        write->is_stale |= write->partition == partition && has_key(&write->bulk, key);
    }
}

static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more);

static void scan_rest(struct bulk_write *write)
{
    struct env *env = write->writes->env;
    struct bytes last = write->bulk.keys[write->bulk.count - 1];
    uint8_t *end = arena_alloc_zero(&env->step, last.size + 1); /* The next possible key. */

    memcpy(end, last.data, last.size);
    write->scans_count++;
    range_scan(env, (struct scan_waiter){on_scan, write->writes, write->id},
               (struct scan_range){.from = write->bulk.keys[write->known],
                                   .to = {end, last.size + 1},
                                   .entries_max = write->bulk.count + 1,
                                   .bytes_max = BULK_SIZE_MAX});
}

static void scan_all(struct bulk_write *write)
{
    write->known = 0;
    write->is_stale = false;
    scan_rest(write);
}

/* Keep the records of the keys that a scan has passed. Return false if one is unreadable, or if
 * the batches have used up their memory. */
static bool take_records(struct bulk_write *write, const struct quorum_scanned *entries,
                         size_t count, bool more)
{
    struct object object;

    for (size_t at = 0; write->known < write->bulk.count; write->known++) {
        struct bytes key = write->bulk.keys[write->known];
        while (at < count && bytes_compare(entries[at].key, key) < 0) {
            at++;
        }
        if (at == count && more) {
            break;
        }
        write->records[write->known] = (struct bytes){NULL, 0};
        if (at < count && bytes_equal(entries[at].key, key)) {
            if (write->writes->size >= WRITES_SIZE_MAX ||
                object_decode(entries[at].value, key, &write->writes->env->step, &object) != OK) {
                return false;
            }
            write->records[write->known] = arena_copy_bytes(&write->arena, entries[at].value);
        }
    }
    count_memory(write);
    return true;
}

/* Return true if a key is being read, which would restore its old record to the cache. */
static bool is_loading(const struct bulk_write *write)
{
    struct store *store = &write->writes->layer->store;

    for (uint32_t i = 0; store->loads_count > 0 && i < write->bulk.count; i++) {
        if (store_is_loading(store, write->bulk.keys[i])) {
            return true;
        }
    }
    return false;
}

/* A new epoch ends the batch, because the cleanup of a moved partition may delete its keys. */
static void on_scan(void *context, uint64_t id, enum err err, const struct quorum_scanned *entries,
                    size_t count, bool more)
{
    struct bulk_writes *writes = context;
    struct bulk_write *write = write_of(writes, id);
    bool is_valid = err == OK && write->epoch == writes->env->replicas[write->partition].epoch &&
                    take_records(write, entries, count, more);
    bool is_complete = write->known == write->bulk.count;

    write->is_stale = write->is_stale || (is_complete && is_loading(write));
    if (!is_valid || (is_complete && !write->is_stale) || write->scans_count == SCANS_MAX) {
        bool is_usable = is_valid && is_complete && !write->is_stale;
        list_remove(&write->link);
        write->waiter.on_read(write->waiter.context, write->waiter.id, is_usable ? write : NULL);
        write_free(write);
    } else if (write->is_stale) {
        scan_all(write);
    } else {
        scan_rest(write);
    }
}

static struct bulk_write *write_new(struct bulk_writes *writes, uint16_t partition)
{
    struct bulk_write *write = mem_alloc(sizeof(*write));

    *write = (struct bulk_write){.writes = writes,
                                 .id = ++writes->id_last,
                                 .partition = partition,
                                 .epoch = writes->env->replicas[partition].epoch};
    arena_init(&write->arena, ARENA_BLOCK_SIZE);
    return write;
}

/* Start to read the records for `batch`, which is in the write's arena. Free the write and return
 * false if the batch is invalid. */
static bool write_start(struct bulk_write *write, struct bytes batch)
{
    struct bulk_writes *writes = write->writes;
    struct bulk *bulk = &write->bulk;

    if (!bulk_decode(batch, &write->arena, bulk) ||
        partition_of_key(writes->env, bulk->keys[0]) != write->partition ||
        partition_of_key(writes->env, bulk->keys[bulk->count - 1]) != write->partition) {
        write_free(write);
        return false;
    }
    write->records = ARENA_ARRAY(&write->arena, struct bytes, bulk->count);
    count_memory(write);
    list_push_back(&writes->all, &write->link);
    scan_all(write);
    return true;
}

bool bulk_write_read(struct bulk_writes *writes, uint16_t partition, struct bytes batch,
                     struct bulk_waiter waiter)
{
    struct bulk_write *write = write_new(writes, partition);

    write->waiter = waiter;
    return write_start(write, arena_copy_bytes(&write->arena, batch));
}

/* -- Applying a batch. */

/* Return the object of key `index` as store_load would. */
static struct object current_object(const struct bulk_write *write, uint32_t index)
{
    struct vnode_layer *layer = write->writes->layer;
    struct bytes key = write->bulk.keys[index];
    struct object object;
    uint64_t sequence;

    if (store_peek(&layer->store, key, &object, &sequence)) {
        return object;
    }
    object_init(&object);
    if (write->records[index].size > 0) {
        enum err err = object_decode(write->records[index], key, &layer->env->step, &object);
        ASSERT(err == OK);
    }
    range_tombstone_apply(&layer->vnodes, key, &object, true);
    return object;
}

/* Apply the write of key `index`. Return true if the key then has no other version, and no lock. */
static bool apply_key(struct bulk_write *write, uint32_t index, const struct version *version,
                      const struct dot *replaced, uint32_t replaced_count)
{
    struct vnode_layer *layer = write->writes->layer;
    struct arena *step = &layer->env->step;
    struct bytes key = write->bulk.keys[index];
    bool is_cached = !store_may_bypass_cache(&layer->store, key);
    struct object before;
    uint64_t sequence;

    if (is_cached && !store_peek(&layer->store, key, &before, &sequence)) {
        store_cache_scanned(&layer->store, key, write->records[index]);
    }
    before = current_object(write, index);
    struct object object = object_clone(&before, step);
    bool is_new = !vnode_transfer_covers(&layer->vnodes, write->partition, key, version->dot) &&
                  vnode_apply(&layer->vnodes.partitions[write->partition], &object, version,
                              replaced, replaced_count, step);
    bool is_alone = object.versions_count == 1 && dot_equal(object.versions->dot, version->dot) &&
                    !locks_have(&layer->locks, key, LOCKS_ALL);
    if (is_new) {
        vnode_log(&layer->vnodes, write->partition, version->dot, key, replaced, replaced_count);
        (is_cached ? store_save : store_save_uncached)(&layer->store, key, &object, &before);
        layer->env->stats.bulk_keys_written++;
    }
    return is_alone;
}

/* Apply all writes of a batch. Return true if every key then has only its new version. */
static bool apply(struct bulk_write *write, const struct message_bulk_write *body)
{
    struct env *env = write->writes->env;
    struct dot *replaced = ARENA_ARRAY(&env->step, struct dot, body->replaced_count);
    bool are_alone = true;

    hlc_observe(env, body->timestamp + write->bulk.count - 1);
    for (uint32_t i = 0, next = 0; i < write->bulk.count; i++) {
        const struct bulk_entry *entry = &write->bulk.entries[i];
        const struct version version = {
            .dot = {body->first.actor, body->first.counter + i},
            .timestamp = body->timestamp + i,
            .expiry_ms = entry->expiry_ms,
            .kind = VERSION_VALUE,
            .type = entry->type,
            .payload_size = entry->value.size,
            .payload = entry->value,
        };
        uint32_t count = 0;
        while (next < body->replaced_count && body->replaced[next].index == i) {
            replaced[count++] = body->replaced[next++].dot;
        }
        are_alone = apply_key(write, i, &version, replaced, count) && are_alone;
    }
    return are_alone;
}

struct message *bulk_write_issue(struct bulk_write *write, struct arena *arena)
{
    struct env *env = write->writes->env;
    const struct vnode *vnode = &write->writes->layer->vnodes.partitions[write->partition];
    struct message_replaced *replaced =
        ARENA_ARRAY(&env->step, struct message_replaced, BULK_REPLACED_MAX);
    uint32_t count = 0;
    uint64_t newest = 0;

    for (uint32_t i = 0; i < write->bulk.count; i++) {
        const struct object object = current_object(write, i);
        if (locks_have(&write->writes->layer->locks, write->bulk.keys[i], LOCKS_ALL) ||
            count + object.versions_count > BULK_REPLACED_MAX) {
            return NULL;
        }
        for (uint32_t j = 0; j < object.versions_count; j++) {
            newest = MAX(newest, object.versions[j].timestamp);
            if ((object.versions[j].flags & VERSION_IMPLIED) == 0) {
                replaced[count++] = (struct message_replaced){i, object.versions[j].dot};
            }
        }
    }
    struct message *message = ARENA_ARRAY(arena, struct message, 1);
    *message = (struct message){
        .type = MESSAGE_BULK_WRITE,
        .partition = write->partition,
        .bulk_write.first = vnode_next_dot(vnode, env->options.actor),
        .bulk_write.timestamp = hlc_next(env, newest),
        .bulk_write.replaced = arena_copy(arena, replaced, count * sizeof(replaced[0])),
        .bulk_write.replaced_count = count,
    };
    (void)apply(write, &message->bulk_write); /* It outranks all local versions. */
    return message;
}

/* -- The replicas that do not coordinate. */

/* Return the reason why this node cannot store a write of the partition now, or 0. */
static enum refuse_reason refusal_of(const struct bulk_writes *writes, uint16_t partition)
{
    if (!disk_space_here(writes->env, false /* deletes */)) {
        return REFUSE_DISK_FULL;
    }
    if (writes->env->replicas[partition].self < 0) {
        return REFUSE_NOT_REPLICA;
    }
    if (vnode_refuses_requests(&writes->layer->vnodes, partition)) {
        return replica_write_refusal(&writes->layer->vnodes, partition);
    }
    return writes->env->write_stall == WRITE_STALL_STOPPED ? REFUSE_BUSY : 0;
}

static void on_replica_read(void *context, uint64_t id, struct bulk_write *usable)
{
    struct bulk_write *write = context;
    struct bulk_writes *writes = write->writes;
    struct vnodes *vnodes = &writes->layer->vnodes;
    const struct message *message = write->message;
    enum refuse_reason reason = usable == NULL ? REFUSE_BUSY : refusal_of(writes, write->partition);

    (void)id;
    if (reason != 0) {
        send_refusal(writes->env, write->from, message, reason);
    } else if (actor_fence_passes(writes->fence, write->from, message)) {
        bool counts = apply(write, &message->bulk_write) || MUTANT(bulk_acks_outranked);
        (counts ? replica_ack : replica_refuse_late)(vnodes, write->from, message,
                                                     group_commit_newest(vnodes->commit));
    }
}

void bulk_write_on_message(struct bulk_writes *writes, uint16_t from, const struct message *message)
{
    enum refuse_reason reason =
        writes->size >= WRITES_SIZE_MAX ? REFUSE_BUSY : refusal_of(writes, message->partition);

    env_note_request(writes->env);
    if (reason != 0) {
        writes->env->stats.replica_rejected_busy += reason == REFUSE_BUSY;
        send_refusal(writes->env, from, message, reason);
        return;
    }
    struct bulk_write *write = write_new(writes, message->partition);
    write->waiter = (struct bulk_waiter){.on_read = on_replica_read, .context = write};
    write->from = from;
    write->message = message_copy(message, &write->arena);
    if (!write_start(write, write->message->bulk_write.batch)) {
        send_refusal(writes->env, from, message, REFUSE_BUSY); /* The peer is faulty. */
    }
}

/* -- Life cycle. */

void bulk_writes_init(struct bulk_writes *writes, struct vnode_layer *layer, struct fence *fence)
{
    *writes = (struct bulk_writes){.env = layer->env, .layer = layer, .fence = fence};
    list_init(&writes->all);
    vnodes_observe(&layer->vnodes,
                   (struct vnode_observer){.context = writes, .on_change = on_change});
}

void bulk_writes_release(struct bulk_writes *writes)
{
    LIST_FOR_SAFE (link, after, &writes->all) {
        list_remove(link);
        write_free(CONTAINER_OF(link, struct bulk_write, link));
    }
}

/* Half of the memory is left to the batches of other coordinators, which are already applied. */
bool bulk_writes_are_busy(const struct bulk_writes *writes)
{
    return writes->size >= WRITES_SIZE_MAX / 2 ||
           (writes->env->write_stall != WRITE_STALL_NONE && !list_empty(&writes->all));
}
