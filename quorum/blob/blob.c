/* quorum/blob/blob.c - writes, reads and deletes the chunks of large values on this node. */
#include "quorum/blob/blob.h"

#include "base/coverage.h"
#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/blob/fetch.h"
#include "quorum/blob/refs.h"
#include "quorum/blob/throttle.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/conditions.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/layer.h"

#include <string.h>

enum {
    DELETE_CHUNKS_MAX = 64,
    CHECKSUM_SIZE = 8,
    SYNC_BYTES = 1024 * 1024,
};

static const uint64_t SECOND = 1000000000;

/* The chunk index that marks a pending_read as a sync. */
static const uint32_t SYNC_INDEX = UINT32_MAX;

/* A disk read or sync in flight. */
struct pending_read {
    struct blob_ref ref;
    uint32_t index;
    struct blob_reader reader;
    size_t unsynced_size; /* For a sync: the bytes that it makes durable. */
};

/* -- Values. */

static uint64_t map_key(const struct blob_ref *ref)
{
    return be64_at(ref->id);
}

struct blob *blob_find(const struct blobs *blobs, const struct blob_ref *ref)
{
    struct blob *blob = map_get(&blobs->all, map_key(ref));
    bool same = blob != NULL && memcmp(blob->ref.id, ref->id, BLOB_ID_SIZE) == 0 &&
                blob->ref.size == ref->size && blob->ref.chunk_size == ref->chunk_size;

    return same ? blob : NULL;
}

void blob_save_metadata(struct blobs *blobs, struct blob *blob)
{
    uint8_t name[BLOB_NAME_SIZE], head[BLOB_HEAD_SIZE];

    ASSERT(blob_find(blobs, &blob->ref) == blob);
    /* Unless the value is complete and stored, the next start fetches or deletes it. */
    blob_head_encode(&blob->ref, blob->partition, blob->stored && blob->complete, blob->key, name,
                     head);
    group_commit_set_meta(blobs->commit, (struct bytes){name, sizeof(name)},
                          (struct bytes){head, sizeof(head)});
    blob->saved_sequence = blobs->commit->sequence;
}

static struct blob *blob_new(struct blobs *blobs, const struct blob_ref *ref, uint16_t partition)
{
    struct blob *blob = mem_alloc_zero(1, sizeof(*blob));

    ASSERT(ref->size > 0);
    ASSERT(ref->chunk_size > 0);
    blob->ref = *ref;
    blob->partition = partition;
    blob->chunks_count = (uint32_t)((ref->size - 1) / ref->chunk_size) + 1;
    blob->sender = QUORUM_MEMBER_NONE;
    list_init(&blob->busy_link);
    (void)map_set(&blobs->all, map_key(ref), blob);
    return blob;
}

struct blob *blob_find_or_add(struct blobs *blobs, const struct blob_ref *ref, uint16_t partition)
{
    struct blob *blob = blob_find(blobs, ref);

    ASSERT(partition < blobs->env->options.partitions_count);
    if (blob == NULL && map_get(&blobs->all, map_key(ref)) == NULL) {
        blob = blob_new(blobs, ref, partition);
        blob_save_metadata(blobs, blob);
    }
    if (blob != NULL) {
        blob->keep_until_ns = blobs->env->now.ns + BLOB_KEEP_S * SECOND;
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
    return blob;
}

void blob_wake(struct blobs *blobs, struct blob *blob, uint64_t at_ns)
{
    if (list_empty(&blob->busy_link)) {
        list_push_back(&blobs->busy, &blob->busy_link);
    }
    timer_set_by(blobs->env->background, &blobs->timer, at_ns);
}

/* -- Writing and deleting chunks. */

static struct bytes chunk_key(const struct blob_ref *ref, uint32_t index,
                              uint8_t key[BLOB_CHUNK_KEY_SIZE])
{
    memcpy(key, ref->id, BLOB_ID_SIZE);
    be32_set(key + BLOB_ID_SIZE, index);
    return (struct bytes){key, BLOB_CHUNK_KEY_SIZE};
}

bool blob_chunk_verify(const struct blob_ref *ref, uint32_t index, struct bytes stored,
                       struct bytes *chunk)
{
    uint8_t key[BLOB_CHUNK_KEY_SIZE];

    if (stored.size != CHECKSUM_SIZE + (size_t)blob_chunk_size(ref, index)) {
        return false;
    }
    *chunk = (struct bytes){stored.data + CHECKSUM_SIZE, stored.size - CHECKSUM_SIZE};
    return be64_at(stored.data) == hash_xxh3_2(chunk_key(ref, index, key), *chunk);
}

/* Write a chunk that already has its checksum. */
static void put_stored(struct blobs *blobs, const struct blob *blob, uint32_t index,
                       struct bytes stored)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct bytes checksum = {stored.data, CHECKSUM_SIZE};
    struct bytes chunk = {stored.data + CHECKSUM_SIZE, stored.size - CHECKSUM_SIZE};
    uint8_t key[BLOB_CHUNK_KEY_SIZE];

    ASSERT(stored.size == CHECKSUM_SIZE + blob_chunk_size(&blob->ref, index));
    io->put_chunk(io->context, chunk_key(&blob->ref, index, key), checksum, chunk);
}

void blob_rewrite_chunk(struct blobs *blobs, const struct blob *blob, uint32_t index,
                        struct bytes stored)
{
    ASSERT(blob->complete);
    put_stored(blobs, blob, index, stored);
    group_commit_open(blobs->commit);
}

/* Request a sync of all chunks written so far, by reading the bare id. Return the id of that
 * read. */
static uint64_t request_sync(struct blobs *blobs, const struct blob *blob, size_t unsynced_size)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct pending_read *pending = mem_alloc_zero(1, sizeof(*pending));
    uint64_t id = BLOB_READ_ID | ++blobs->read_next;

    *pending = (struct pending_read){
        .ref = blob->ref, .index = SYNC_INDEX, .unsynced_size = unsynced_size};
    (void)map_set(&blobs->reads, id, pending);
    io->read(io->context, id, QUORUM_FAMILY_BLOB, (struct bytes){blob->ref.id, BLOB_ID_SIZE});
    return id;
}

/* Request a sync every SYNC_BYTES. A sync per chunk would double the CPU cost, and a single sync at
 * the end would stall other writes. The syncs also show how far the disk is behind. */
static void count_unsynced(struct blobs *blobs, const struct blob *blob, size_t size)
{
    ASSERT(blobs->sync_pending_size <= blobs->unsynced_size);
    blobs->sync_pending_size += size;
    blobs->unsynced_size += size;
    if (blobs->sync_pending_size >= SYNC_BYTES) {
        (void)request_sync(blobs, blob, blobs->sync_pending_size);
        blobs->sync_pending_size = 0;
    }
}

/* Request the final sync once the batch of the last chunk is durable. */
static void blob_on_durable(void *context, const struct durable_waiter *waiter)
{
    struct blobs *blobs = context;
    struct blob *blob = map_get(&blobs->all, waiter->id);

    if (blob != NULL && !blob->complete && blob->have_count == blob->chunks_count &&
        blob->sequence <= blobs->commit->durable) {
        blob->sync_id = request_sync(blobs, blob, 0);
    }
}

/* Account for a chunk that was just written. */
static void on_chunk_written(struct blobs *blobs, struct blob *blob, uint32_t index)
{
    ASSERT(index >= blob->have_count && index < blob->chunks_count);
    ASSERT(index - blob->have_count < 64);
    count_unsynced(blobs, blob, CHECKSUM_SIZE + (size_t)blob_chunk_size(&blob->ref, index));
    blob->sequence = blobs->commit->sequence;
    blob->written_end = MAX(blob->written_end, index + 1);
    blob->received_mask |= (uint64_t)1 << (index - blob->have_count);
    for (; (blob->received_mask & 1) != 0; blob->received_mask >>= 1) {
        blob->have_count++;
    }
    ASSERT(blob->have_count <= blob->written_end);
    if (blob->have_count == blob->chunks_count) {
        group_commit_open(blobs->commit);
        group_commit_wait(blobs->commit, blobs->commit->sequence,
                          (struct durable_waiter){.on_durable = blob_on_durable,
                                                  .context = blobs,
                                                  .id = map_key(&blob->ref)});
    }
}

void blob_put_chunk(struct blobs *blobs, struct blob *blob, uint32_t index, struct bytes stored)
{
    ASSERT(!blob->complete);
    put_stored(blobs, blob, index, stored);
    on_chunk_written(blobs, blob, index);
}

static void on_synced(struct blobs *blobs, uint64_t id, const struct pending_read *pending)
{
    struct blob *blob = blob_find(blobs, &pending->ref);

    ASSERT(pending->index == SYNC_INDEX);
    ASSERT(pending->unsynced_size <= blobs->unsynced_size);
    blobs->unsynced_size -= pending->unsynced_size;
    if (blob != NULL && !blob->complete && blob->have_count == blob->chunks_count &&
        blob->sync_id == id) {
        blob->complete = true;
        if (blob->stored) {
            blob_save_metadata(blobs, blob);
        }
        blob_wake(blobs, blob, blobs->env->now.ns);
        blob_fetch_end(blobs, blob, true);
    }
}

/* Delete some chunks, the last ones first, so that a fetch can still complete the rest. Return true
 * if none is left; `blob` is then freed. */
static bool blob_delete_some(struct blobs *blobs, struct blob *blob)
{
    uint8_t key[BLOB_CHUNK_KEY_SIZE], name[BLOB_NAME_SIZE] = {'b'};

    ASSERT(!blob->stored);
    ASSERT(blob->users == 0);
    ASSERT(!blob->fetching);
    blob->complete = false;
    for (unsigned i = 0; i < DELETE_CHUNKS_MAX && blob->written_end > 0; i++) {
        blob->written_end--;
        group_commit_put(blobs->commit, QUORUM_FAMILY_BLOB,
                         chunk_key(&blob->ref, blob->written_end, key), NULL);
    }
    blob->have_count = MIN(blob->have_count, blob->written_end);
    blob->received_mask = 0;
    if (blob->written_end > 0) {
        return false;
    }
    memcpy(name + 1, blob->ref.id, BLOB_ID_SIZE);
    group_commit_put_meta(blobs->commit, (struct bytes){name, sizeof(name)}, NULL);
    list_remove(&blob->busy_link);
    (void)map_remove(&blobs->all, map_key(&blob->ref));
    ASSERT(blob->open == 0);
    pending_remove(blobs->env, &blob->request);
    mem_free(blob);
    return true;
}

/* -- Recovery. */

enum err blob_recover(struct blobs *blobs, struct bytes name, struct bytes value)
{
    struct blob_ref ref;
    uint16_t partition;
    uint64_t key;
    bool complete;

    if (!blob_head_decode(name, value, &ref, &partition, &complete, &key) ||
        partition >= blobs->env->options.partitions_count) {
        return ERR_MALFORMED;
    }
    struct blob *blob = blob_new(blobs, &ref, partition);
    blob->stored = blob->complete = complete;
    blob->key = key;
    blob->written_end = blob->chunks_count;
    if (blob->stored) {
        blob->have_count = blob->chunks_count;
    } else {
        blob_wake(blobs, blob, 0); /* Delete what the previous process left unfinished. */
    }
    return OK;
}

/* -- Reading chunks. */

void blob_read(struct blobs *blobs, const struct blob *blob, uint32_t index,
               const struct blob_reader *reader)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct pending_read *pending = mem_alloc_zero(1, sizeof(*pending));
    uint8_t key[BLOB_CHUNK_KEY_SIZE];
    uint64_t id = BLOB_READ_ID | ++blobs->read_next;

    ASSERT(index < blob->have_count);
    *pending = (struct pending_read){.ref = blob->ref, .index = index, .reader = *reader};
    (void)map_set(&blobs->reads, id, pending);
    io->read(io->context, id, QUORUM_FAMILY_BLOB, chunk_key(&blob->ref, index, key));
}

/* Pass a chunk to its reader. An unreadable chunk is sent as an empty one. */
static void deliver_chunk(struct blobs *blobs, const struct pending_read *pending,
                          struct bytes stored, struct bytes chunk, bool valid)
{
    const struct quorum_io *io = &blobs->env->options.io;

    if (pending->reader.member == QUORUM_MEMBER_NONE) {
        io->chunk(io->context, pending->reader.request, valid ? OK : ERR_CORRUPT, chunk);
        return;
    }
    uint8_t ref[BLOB_REF_SIZE];
    blob_ref_encode(&pending->ref, ref);
    struct message message = {.type = MESSAGE_BLOB_CHUNK,
                              .request = pending->reader.request,
                              .blob_chunk.index = pending->index,
                              .blob_chunk.ref = {ref, sizeof(ref)},
                              .blob_chunk.stored = valid ? stored : chunk};
    send_message(blobs->env, pending->reader.member, &message);
}

/* Log an unreadable chunk. Repeated reads and consecutive chunks produce only one line. */
static void log_unreadable(struct blobs *blobs, struct blob *blob, uint32_t index)
{
    uint32_t next = blob->unreadable;

    ASSERT(index < blob->chunks_count);
    if (next == 0 || (index != next && index + 1 != next)) {
        env_log(blobs->env, 2,
                "cannot read chunk %u of a large value in partition %u; fetching it and any later "
                "unreadable chunks from another replica",
                index, blob->partition);
    }
    blob->unreadable = index + 1;
}

void blob_on_read(struct blobs *blobs, uint64_t id, enum err err, struct bytes stored)
{
    struct pending_read *pending = map_remove(&blobs->reads, id);
    struct bytes chunk = {NULL, 0};

    if (pending == NULL) {
        return;
    }
    if (pending->index == SYNC_INDEX) { /* The result of a sync's read is irrelevant. */
        on_synced(blobs, id, pending);
        mem_free(pending);
        return;
    }
    /* The disk may return bytes beyond the end of the chunk. */
    stored.size =
        MIN(stored.size, CHECKSUM_SIZE + (size_t)blob_chunk_size(&pending->ref, pending->index));
    bool valid = err == OK && blob_chunk_verify(&pending->ref, pending->index, stored, &chunk);
    struct blob *blob = blob_find(blobs, &pending->ref);
    if (!valid && blob != NULL && blob->complete) {
        blobs->env->stats.corrupt_records++;
    }
    /* A request from a member that is itself repairing starts no repair here. If no node had the
     * chunk, the two would ask each other forever. */
    if (!valid && blob != NULL && blob->complete &&
        (!pending->reader.repairing || MUTANT(chunk_repair_loops))) {
        log_unreadable(blobs, blob, pending->index);
        COVERAGE_MARK(second_chunk_unreadable,
                      blob->fetching && blob->repair_index != pending->index);
        /* Repair one chunk at a time. The next read of another chunk triggers its repair. */
        if (!blob->fetching) {
            blob->repair_index = pending->index;
            blob_fetch(blobs, blob, QUORUM_MEMBER_NONE);
        }
    }
    deliver_chunk(blobs, pending, stored, valid ? chunk : (struct bytes){NULL, 0}, valid);
    mem_free(pending);
}

/* -- Life cycle and timer. */

static void on_timer(void *context, struct timer *timer);

void blobs_init(struct blobs *blobs, struct vnode_layer *layer)
{
    *blobs = (struct blobs){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .store = &layer->store,
    };
    map_init(&blobs->all);
    map_init(&blobs->reads);
    list_init(&blobs->busy);
    deferred_init(&blobs->deferred);
    blobs->timer = (struct timer){.fire = on_timer, .context = blobs, .rank = TIMER_RANK_BLOBS};
    blob_refs_observe(blobs);
}

void blobs_release(struct blobs *blobs)
{
    deferred_release(&blobs->deferred);
    MAP_FOR (i, &blobs->all) {
        struct blob *blob = blobs->all.slots[i].value;
        pending_remove(blobs->env, &blob->request);
        mem_free(blob);
    }
    MAP_FOR (i, &blobs->reads) {
        mem_free(blobs->reads.slots[i].value);
    }
    map_release(&blobs->all);
    map_release(&blobs->reads);
}

/* The versions that refer to these values may have been in flight during the pause. */
void blobs_on_resume(struct blobs *blobs, uint64_t paused_ns)
{
    MAP_FOR (i, &blobs->all) {
        struct blob *blob = blobs->all.slots[i].value;
        blob->keep_until_ns += paused_ns;
    }
}

static void on_timer(void *context, struct timer *timer)
{
    struct blobs *blobs = context;
    struct env *env = blobs->env;

    LIST_FOR_SAFE (link, after, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        uint64_t at_ns = blob_step(blobs, blob);
        bool needed =
            blob->stored || blob->users > 0 || blob->replicate_token != 0 || blob->fetching;
        if (!needed && blob->saved_sequence > blobs->commit->durable) {
            /* Wait for the metadata: a power failure could drop it and keep the deletes
             * (storage/storage.h). */
            at_ns = MIN(at_ns, MAX(blob->keep_until_ns, env->now.ns + SECOND));
        } else if (!needed && blob->keep_until_ns <= env->now.ns) {
            if (blob_delete_some(blobs, blob)) {
                continue;
            }
            at_ns = env->now.ns + BLOB_TICK_NS;
        } else if (!needed) {
            at_ns = MIN(at_ns, blob->keep_until_ns);
        }
        if (at_ns == UINT64_MAX) {
            list_remove(link);
        } else {
            timer_set_by(env->background, timer, at_ns);
        }
    }
}

/* -- Client requests. */

bool blob_has_disk_space(const struct blobs *blobs)
{
    return disk_space_here(blobs->env, false);
}

bool blob_create(struct blobs *blobs, uint64_t size, uint32_t chunk_size, struct bytes key,
                 struct blob_ref *out)
{
    struct env *env = blobs->env;

    *out = (struct blob_ref){.size = size, .chunk_size = chunk_size};
    if (!disk_space_here(env, false) || env->write_stall == WRITE_STALL_STOPPED) {
        return false;
    }
    be64_set(out->id, prng_next(&env->prng));
    be64_set(out->id + 8, prng_next(&env->prng));
    struct blob *blob = blob_find_or_add(blobs, out, partition_of_key(env, key));
    if (blob == NULL) {
        return false;
    }
    blob->users++;
    return true;
}

uint64_t blob_append(struct blobs *blobs, const struct blob_ref *ref, struct bytes chunk)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct blob *blob = blob_find(blobs, ref);
    uint8_t key_bytes[BLOB_CHUNK_KEY_SIZE], checksum[CHECKSUM_SIZE];

    ASSERT(blob != NULL);
    ASSERT(blob->users > 0);
    ASSERT(chunk.size == blob_chunk_size(ref, blob->have_count));
    struct bytes key = chunk_key(ref, blob->have_count, key_bytes);
    be64_set(checksum, hash_xxh3_2(key, chunk));
    io->put_chunk(io->context, key, (struct bytes){checksum, sizeof(checksum)}, chunk);
    on_chunk_written(blobs, blob, blob->have_count);
    return blob_throttle(blobs, chunk.size);
}

void blob_open(struct blobs *blobs, const struct blob_ref *ref)
{
    struct blob *blob = blob_find(blobs, ref);

    if (blob != NULL) {
        blob->users++;
    }
}

void blob_close(struct blobs *blobs, const struct blob_ref *ref, bool done)
{
    struct blob *blob = blob_find(blobs, ref);

    if (blob != NULL && blob->users > 0) {
        blob->users--;
        blob->keep_until_ns =
            MAX(blob->keep_until_ns, done ? blobs->env->now.ns + BLOB_KEEP_S * SECOND : 0);
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

uint64_t blob_read_for_client(struct blobs *blobs, const struct blob_ref *ref, uint32_t index,
                              uint64_t token)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct blob *blob = blob_find(blobs, ref);
    size_t size = ref->chunk_size; /* The callback may free `ref`. */

    /* A value is readable while it is being fetched, up to the first missing chunk. */
    if (blob != NULL && (blob->complete || blob->fetching) && index < blob->have_count) {
        blob_read(blobs, blob, index,
                  &(struct blob_reader){.member = QUORUM_MEMBER_NONE, .request = token});
    } else {
        io->chunk(io->context, token,
                  blob != NULL && blob->fetching ? ERR_WOULD_BLOCK : ERR_NOT_FOUND,
                  (struct bytes){NULL, 0});
    }
    return blob_throttle(blobs, size);
}

void blobs_set_delay_handler(struct blobs *blobs, struct blob_delay_handler handler)
{
    blobs->delay = handler;
}
