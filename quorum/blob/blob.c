/* quorum/blob/blob.c - the pieces of large values that are here: written, read, and deleted. */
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
#include "quorum/vnode/commit.h"
#include "quorum/vnode/layer.h"

#include <string.h>

enum {
    DELETE_CHUNKS_MAX = 64,
    CHECKSUM_SIZE = 8,
    SYNC_BYTES = 1024 * 1024,
};

static const uint64_t SECOND = 1000000000;

/* Instead of the number of a piece: what was put becomes durable. */
static const uint32_t SYNC_INDEX = UINT32_MAX;

/* Who waits for a piece. */
struct pending_read {
    struct blob_ref ref;
    uint32_t index;
    struct blob_reader reader;
    size_t unsynced_size; /* Keeping: so many bytes. */
};

/* -- One blob. */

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

    /* Else the next start fetches what a record names. */
    blob_head_encode(&blob->ref, blob->partition, blob->stored && blob->complete, blob->key, name,
                     head);
    commit_set_meta(blobs->commit, (struct bytes){name, sizeof(name)},
                    (struct bytes){head, sizeof(head)});
    blob->saved_sequence = blobs->commit->sequence;
}

static struct blob *blob_new(struct blobs *blobs, const struct blob_ref *ref, uint16_t partition)
{
    struct blob *blob = mem_alloc_zero(1, sizeof(*blob));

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
    blobs->at_ns = MIN(blobs->at_ns, at_ns);
}

/* -- Pieces. */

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

/* As it came from another member. */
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
    put_stored(blobs, blob, index, stored);
    commit_open(blobs->commit);
}

/* Ask for a word once all pieces so far are durable. */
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

/* A sync costs as much processor time as writing a piece, and who waits does so for the last one.
 * But a sync of all at once would hold up others; and so it is known what the disk still owes. */
static void count_unsynced(struct blobs *blobs, const struct blob *blob, size_t size)
{
    blobs->sync_pending_size += size;
    blobs->unsynced_size += size;
    if (blobs->sync_pending_size >= SYNC_BYTES) {
        (void)request_sync(blobs, blob, blobs->sync_pending_size);
        blobs->sync_pending_size = 0;
    }
}

static void blob_on_durable(void *context, const struct durable_waiter *waiter)
{
    struct blobs *blobs = context;
    struct blob *blob = map_get(&blobs->all, waiter->id);

    if (blob != NULL && !blob->complete && blob->have_count == blob->chunks_count &&
        blob->sequence <= blobs->commit->durable) {
        blob->sync_id = request_sync(blobs, blob, 0);
    }
}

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
    if (blob->have_count == blob->chunks_count) {
        commit_open(blobs->commit);
        commit_wait(blobs->commit, blobs->commit->sequence,
                    (struct durable_waiter){.on_durable = blob_on_durable,
                                            .context = blobs,
                                            .id = map_key(&blob->ref)});
    }
}

void blob_put_chunk(struct blobs *blobs, struct blob *blob, uint32_t index, struct bytes stored)
{
    put_stored(blobs, blob, index, stored);
    on_chunk_written(blobs, blob, index);
}

static void on_synced(struct blobs *blobs, uint64_t id, const struct pending_read *pending)
{
    struct blob *blob = blob_find(blobs, &pending->ref);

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

/* Delete some pieces, the last ones first, so that what is left can still be completed. Return true
 * when nothing is left. */
static bool blob_delete_some(struct blobs *blobs, struct blob *blob)
{
    uint8_t key[BLOB_CHUNK_KEY_SIZE], name[BLOB_NAME_SIZE] = {'b'};

    blob->complete = false;
    for (unsigned i = 0; i < DELETE_CHUNKS_MAX && blob->written_end > 0; i++) {
        blob->written_end--;
        commit_put(blobs->commit, QUORUM_FAMILY_BLOB, chunk_key(&blob->ref, blob->written_end, key),
                   NULL);
    }
    blob->have_count = MIN(blob->have_count, blob->written_end);
    blob->received_mask = 0;
    if (blob->written_end > 0) {
        return false;
    }
    memcpy(name + 1, blob->ref.id, BLOB_ID_SIZE);
    commit_put_meta(blobs->commit, (struct bytes){name, sizeof(name)}, NULL);
    list_remove(&blob->busy_link);
    (void)map_remove(&blobs->all, map_key(&blob->ref));
    ASSERT(blob->open == 0);
    mem_free(blob);
    return true;
}

/* -- At a start. */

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
        blob_wake(blobs, blob, 0); /* Nobody finishes what an earlier process began. */
    }
    return OK;
}

/* -- Reading. */

void blob_read(struct blobs *blobs, const struct blob *blob, uint32_t index,
               const struct blob_reader *reader)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct pending_read *pending = mem_alloc_zero(1, sizeof(*pending));
    uint8_t key[BLOB_CHUNK_KEY_SIZE];
    uint64_t id = BLOB_READ_ID | ++blobs->read_next;

    *pending = (struct pending_read){.ref = blob->ref, .index = index, .reader = *reader};
    (void)map_set(&blobs->reads, id, pending);
    io->read(io->context, id, QUORUM_FAMILY_BLOB, chunk_key(&blob->ref, index, key));
}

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

/* Once, however often it is asked for, and however many come behind it. */
static void log_unreadable(struct blobs *blobs, struct blob *blob, uint32_t index)
{
    uint32_t next = blob->unreadable;

    if (next == 0 || (index != next && index + 1 != next)) {
        env_log(blobs->env, 2,
                "piece %u of a large value of partition %u cannot be read: fetching it from "
                "another owner, and what is lacking behind it",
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
    if (pending->index == SYNC_INDEX) { /* Whatever it says. */
        on_synced(blobs, id, pending);
        mem_free(pending);
        return;
    }
    /* What lies behind it may have come along. */
    stored.size =
        MIN(stored.size, CHECKSUM_SIZE + (size_t)blob_chunk_size(&pending->ref, pending->index));
    bool valid = err == OK && blob_chunk_verify(&pending->ref, pending->index, stored, &chunk);
    struct blob *blob = blob_find(blobs, &pending->ref);
    /* Who is asked by one that cannot read its own does not ask in turn: where nobody has it they
     * would ask each other for ever. */
    if (!valid && blob != NULL && blob->complete) {
        blobs->env->stats.corrupt_records++;
    }
    if (!valid && blob != NULL && blob->complete &&
        (!pending->reader.repairing || MUTANT(chunk_repair_loops))) {
        log_unreadable(blobs, blob, pending->index);
        COVERAGE_MARK(second_piece_unreadable,
                      blob->fetching && blob->repair_index != pending->index);
        if (!blob->fetching) { /* One after the other: the next one when it is read again. */
            blob->repair_index = pending->index;
            blob_fetch(blobs, blob, QUORUM_MEMBER_NONE);
        }
    }
    deliver_chunk(blobs, pending, stored, valid ? chunk : (struct bytes){NULL, 0}, valid);
    mem_free(pending);
}

/* -- Time. */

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
    blobs->at_ns = UINT64_MAX;
    blob_refs_observe(blobs);
}

void blobs_release(struct blobs *blobs)
{
    deferred_release(&blobs->deferred);
    MAP_FOR (i, &blobs->all) {
        mem_free(blobs->all.slots[i].value);
    }
    MAP_FOR (i, &blobs->reads) {
        mem_free(blobs->reads.slots[i].value);
    }
    map_release(&blobs->all);
    map_release(&blobs->reads);
}

/* Versions that name them may have been on their way here all that time. */
void blobs_on_resume(struct blobs *blobs, uint64_t paused_ns)
{
    MAP_FOR (i, &blobs->all) {
        struct blob *blob = blobs->all.slots[i].value;
        blob->keep_until_ns += paused_ns;
    }
}

void blobs_on_timer(void *context)
{
    struct blobs *blobs = context;
    struct env *env = blobs->env;

    if (blobs->at_ns > env->now.ns) {
        return;
    }
    blobs->at_ns = UINT64_MAX;
    LIST_FOR_SAFE (link, after, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        uint64_t at_ns = blob_step(blobs, blob);
        bool needed =
            blob->stored || blob->users > 0 || blob->replicate_token != 0 || blob->fetching;
        if (!needed && blob->saved_sequence > blobs->commit->durable) {
            /* A power failure may take this and leave what is deleted now (storage/storage.h). */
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
            blobs->at_ns = MIN(blobs->at_ns, at_ns);
        }
    }
}

/* -- For the node. */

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
    size_t size = ref->chunk_size; /* Who is told that there is none gives `ref` up. */

    /* What is being fetched is read as it comes; a piece may not have reached its file yet. */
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

uint64_t blobs_deadline_ns(const void *context)
{
    const struct blobs *blobs = context;

    return blobs->at_ns;
}

void blobs_set_delay_handler(struct blobs *blobs, struct blob_delay_handler handler)
{
    blobs->delay = handler;
}
