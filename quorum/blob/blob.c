/* quorum/blob/blob.c - writes, reads and deletes the chunks of large values on this node. */
#include "quorum/blob/blob.h"

#include "base/coverage.h"
#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/env/backpressure.h"
#include "quorum/env/conditions.h"
#include "quorum/env/deferred.h"
#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/send.h"
#include "quorum/record/tally.h"
#include "quorum/vnode/group_commit.h"
#include "quorum/vnode/layer.h"
#include "quorum/vnode/store.h"
#include "quorum/vnode/vnodes.h"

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

static void blob_fetch_end(struct blobs *blobs, struct blob *blob, bool complete);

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

/* Write the metadata that recovery needs to the open batch. */
static void blob_save_metadata(struct blobs *blobs, struct blob *blob)
{
    uint8_t name[BLOB_NAME_SIZE], head[BLOB_HEAD_SIZE];

    ASSERT(blob_find(blobs, &blob->ref) == blob);
    enum blob_state state = !blob->stored    ? BLOB_UNREFERENCED
                            : blob->complete ? BLOB_COMPLETE
                                             : BLOB_INCOMPLETE;
    blob_head_encode(&blob->ref, blob->partition, state, blob->key, name, head);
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
    list_push_back(&blobs->by_partition[partition], &blob->partition_link);
    (void)map_set(&blobs->all, map_key(ref), blob);
    return blob;
}

/* Put a value on the busy list, so that the timer visits it by `at_ns`. */
static void blob_wake(struct blobs *blobs, struct blob *blob, uint64_t at_ns)
{
    if (list_empty(&blob->busy_link)) {
        list_push_back(&blobs->busy, &blob->busy_link);
    }
    timer_set_by(blobs->env->background, &blobs->timer, at_ns);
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

/* Overwrite an unreadable chunk of a complete value. `stored` is in the stored form. */
static void blob_rewrite_chunk(struct blobs *blobs, const struct blob *blob, uint32_t index,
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

/* Write a missing chunk, given in its stored form. `index` must be less than 64 past
 * `have_count`. */
static void blob_put_chunk(struct blobs *blobs, struct blob *blob, uint32_t index,
                           struct bytes stored)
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
    list_remove(&blob->partition_link);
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
    enum blob_state state;

    if (!blob_head_decode(name, value, &ref, &partition, &state, &key) ||
        partition >= blobs->env->options.partitions_count) {
        return ERR_MALFORMED;
    }
    struct blob *blob = blob_new(blobs, &ref, partition);
    blob->stored = state != BLOB_UNREFERENCED;
    blob->complete = state == BLOB_COMPLETE;
    blob->key = key;
    blob->written_end = blob->chunks_count;
    if (blob->complete) {
        blob->have_count = blob->chunks_count;
    } else if (blob->stored) {
        blob_fetch(blobs, blob, QUORUM_MEMBER_NONE);
    } else {
        blob_wake(blobs, blob, 0); /* Delete what the previous process left unfinished. */
    }
    return OK;
}

/* -- Reading chunks. */

/* Start to read chunk `index` from the disk for `reader`, which is copied. */
static void blob_read(struct blobs *blobs, const struct blob *blob, uint32_t index,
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

/* -- The rate limit.
 *
 * Chunks share the event loop with small requests and heartbeats. One token bucket per node spaces
 * the chunks out, so that the loop serves other work between them. */

static const uint64_t SECOND_NS = 1000000000;

/* The extra delay per chunk while more than BLOB_UNSYNCED_MAX bytes wait for the disk. */
static const uint64_t DISK_BEHIND_NS = 20000000;

uint64_t blob_throttle(struct blobs *blobs, size_t size)
{
    struct env *env = blobs->env;
    uint64_t earliest_ns = env->now.ns - MIN(env->now.ns, (uint64_t)BLOB_CREDIT_NS);
    uint64_t cost_ns = size * SECOND_NS / env->config->large_bytes_per_second;

    ASSERT(size <= BLOB_CHUNK_MAX);
    blobs->throttled_until_ns = MAX(blobs->throttled_until_ns, earliest_ns) + cost_ns;
    if (blobs->unsynced_size <= BLOB_UNSYNCED_MAX) {
        return MAX(blobs->throttled_until_ns, env->now.ns);
    }
    /* This delay is not charged to the bucket. Hundreds of writers would run up a debt of many
     * seconds, during which the disk is idle. */
    blobs->disk_behind_until_ns = MAX(blobs->disk_behind_until_ns, env->now.ns) + DISK_BEHIND_NS;
    return MAX(blobs->throttled_until_ns, blobs->disk_behind_until_ns);
}

void blob_throttle_reset(struct blobs *blobs)
{
    uint64_t now_ns = blobs->env->now.ns;

    blobs->throttled_until_ns = now_ns;
    LIST_FOR (link, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        blob->request_at_ns = MIN(blob->request_at_ns, now_ns);
        blob_wake(blobs, blob, now_ns);
    }
}

/* -- Fetching chunks, and the messages that wait for them.
 *
 * A node that lacks a value requests a few chunks at a time from one member. The window bounds what
 * the node must buffer, lets other messages pass between chunks on the connection, and limits what
 * a broken connection loses. The window is halved when the sender's queue drops a chunk. */

enum {
    READS_MAX = 4096,
    WINDOW = 8,               /* The requests in flight per value. */
    OPEN_MAX = 32,            /* The requests in flight per member. */
    HALVINGS_MAX = 5,         /* The smallest window is one request. */
    GROW_AFTER_CHUNKS = 1024, /* A halved window doubles after this many chunks. */
};

static const uint64_t RESPONSE_TIMEOUT_NS = 2000000000;

/* A replication ends when no replica has requested a chunk for this long. */
static const uint64_t REPLICATE_IDLE_NS = 10000000000;

/* Each chunk extends the deadline of a waiting request to this far ahead. */
static const uint64_t EXTENSION_NS = 10000000000;

/* The large values of one message that are not complete on this node. */
struct refs {
    unsigned missing; /* The values that are being fetched. */
    unsigned lost;    /* The values that are not here and not being fetched. */
};

static const struct pending_kind FETCH;

static void send_offer(struct blobs *blobs, uint16_t member, const struct blob *blob)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message message = {.type = MESSAGE_BLOB_OFFER,
                              .partition = blob->partition,
                              .blob_offer.ref = {ref, sizeof(ref)}};

    blob_ref_encode(&blob->ref, ref);
    send_message(blobs->env, member, &message);
}

/* `reason` is 0 if the value is durable here. */
static void send_offer_response(struct blobs *blobs, uint16_t member, const struct blob *blob,
                                enum refuse_reason reason)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message message = {.type = MESSAGE_BLOB_OFFER_RESPONSE,
                              .partition = blob->partition,
                              .blob_offer_response.ref = {ref, sizeof(ref)},
                              .blob_offer_response.reason = reason};

    blob_ref_encode(&blob->ref, ref);
    send_message(blobs->env, member, &message);
}

static void send_request(struct blobs *blobs, uint16_t member, const struct blob *blob,
                         uint32_t index)
{
    uint8_t ref[BLOB_REF_SIZE];
    struct message message = {.type = MESSAGE_BLOB_REQUEST,
                              .partition = blob->partition,
                              .request = blob->request.id,
                              .blob_request.ref = {ref, sizeof(ref)},
                              .blob_request.index = index,
                              .blob_request.reason = blob->complete ? REFUSE_UNREADABLE : 0};

    ASSERT(index < blob->chunks_count);
    ASSERT(blob->request.id != 0);
    blob_ref_encode(&blob->ref, ref);
    send_message(blobs->env, member, &message);
}

/* -- Fetching. */

/* Return the n-th member to try, or QUORUM_MEMBER_NONE. The sender comes first, then the
 * replicas. */
static uint16_t source_of(const struct blobs *blobs, const struct blob *blob, unsigned n)
{
    unsigned count;
    const uint16_t *replicas = replicas_of(blobs->env, blob->partition, &count);

    if (blob->sender != QUORUM_MEMBER_NONE && n-- == 0) {
        return blob->sender;
    }
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != blobs->env->options.self && replicas[i] != blob->sender && n-- == 0) {
            return replicas[i];
        }
    }
    return QUORUM_MEMBER_NONE;
}

/* Return true if another request may be sent to `member`. */
static bool window_is_open(const struct blobs *blobs, uint16_t member)
{
    const struct fetch_window *window = &blobs->windows[member];

    ASSERT(window->halvings <= HALVINGS_MAX);
    return window->open < OPEN_MAX >> window->halvings;
}

/* Remove `count` requests from the window, and wake the fetches that may be waiting for it. */
static void close_requests(struct blobs *blobs, struct blob *blob, uint16_t count)
{
    ASSERT(count <= blob->open);
    ASSERT(count <= blobs->windows[blob->source].open);
    if (count > 0) {
        blobs->windows[blob->source].open -= count;
        blob->open -= count;
        timer_set_by(blobs->env->background, &blobs->timer, blobs->env->now.ns);
    }
}

/* Abandon the requests in flight. Late responses are ignored. */
static void cancel_requests(struct blobs *blobs, struct blob *blob)
{
    close_requests(blobs, blob, blob->open);
    pending_remove(blobs->env, &blob->request);
}

/* Stop fetching, because no member can be asked. Only a stored, incomplete value is retried. */
static void give_up(struct blobs *blobs, struct blob *blob)
{
    ASSERT(blob->fetching);
    blob->tries = 0;
    cancel_requests(blobs, blob);
    blob->request_at_ns = blobs->env->now.ns + SECOND;
    if (blob->complete) {
        blob->fetching = false; /* The next read of the chunk starts another repair. */
    } else if (!blob->stored) {
        blob_fetch_end(blobs, blob, false);
    }
}

/* Request the next chunks, as far as the windows and the rate limit allow. */
static void request_chunks(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    uint16_t member = source_of(blobs, blob, blob->tries);

    ASSERT(blob->fetching);
    /* The last free space is reserved for the store. An offered value is refused sooner than one
     * that a message refers to. */
    if (!blob->complete && !disk_space_here(env, blob->offerers_count == 0)) {
        give_up(blobs, blob);
        return;
    }
    while (member != QUORUM_MEMBER_NONE && !env->members[member].live) {
        member = source_of(blobs, blob, ++blob->tries);
    }
    if (member == QUORUM_MEMBER_NONE) {
        give_up(blobs, blob);
        return;
    }
    if (blob->request.id == 0 || blob->source != member) {
        cancel_requests(blobs, blob);
        pending_add(env, &blob->request, &FETCH, blobs, UINT64_MAX);
        blob->requested_end = blob->complete ? blob->repair_index : blob->have_count;
        blob->source = member;
    }
    uint32_t end = blob->complete
                       ? blob->repair_index + 1
                       : (uint32_t)MIN((uint64_t)blob->have_count + WINDOW, blob->chunks_count);
    while (blob->requested_end < end && blob->request_at_ns <= env->now.ns &&
           window_is_open(blobs, member)) {
        uint32_t index = blob->requested_end++;
        if (blob->complete || (blob->received_mask >> (index - blob->have_count) & 1) == 0) {
            send_request(blobs, member, blob, index);
            blob->request_at_ns = blob_throttle(blobs, blob->ref.chunk_size);
            if (blob->open++ == 0) {
                blob->requested_ns = blob->received_ns = env->now.ns;
            }
            blobs->windows[member].open++;
        }
    }
    ASSERT(blobs->windows[member].open <= OPEN_MAX);
}

void blob_fetch(struct blobs *blobs, struct blob *blob, uint16_t sender)
{
    if (!blob->fetching) {
        blob->fetching = true;
        blob->sender = sender;
        blob->tries = 0;
        blob->request_at_ns = 0;
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

static bool has_all_chunks(const struct blob *blob)
{
    return !blob->complete && blob->have_count == blob->chunks_count;
}

/* Return the time of a fetch's next step, or UINT64_MAX. */
static uint64_t fetch_next_ns(const struct blobs *blobs, const struct blob *blob)
{
    if (!blob->fetching || has_all_chunks(blob)) {
        return UINT64_MAX;
    }
    if (blob->request.id == 0) {
        return blob->request_at_ns;
    }
    bool may_request = !blob->complete && blob->requested_end < blob->chunks_count &&
                       blob->requested_end - blob->have_count < WINDOW &&
                       window_is_open(blobs, blob->source);
    uint64_t late_ns =
        (blob->open > 0 ? blob->received_ns : blobs->env->now.ns) + RESPONSE_TIMEOUT_NS;
    return may_request ? MIN(blob->request_at_ns, late_ns) : late_ns;
}

static void window_on_chunk(struct blobs *blobs, struct blob *blob)
{
    struct fetch_window *window = &blobs->windows[blob->source];

    ASSERT(blob->open > 0);
    close_requests(blobs, blob, 1);
    window->at_ns = blobs->env->now.ns;
    if (window->halvings > 0 && ++window->received == GROW_AFTER_CHUNKS) {
        window->received = 0;
        window->halvings--;
    }
}

/* Handle a timeout. If the source has sent other chunks since the request, its queue dropped this
 * one: halve the window. Otherwise try the next member. */
static void window_on_timeout(struct blobs *blobs, struct blob *blob)
{
    struct fetch_window *window = &blobs->windows[blob->source];
    bool lost = window->at_ns >= blob->requested_ns;

    ASSERT(blob->open > 0);
    /* Halve only once per timeout period. */
    if (lost && blobs->env->now.ns - window->lost_ns >= RESPONSE_TIMEOUT_NS) {
        window->halvings = (uint8_t)MIN(window->halvings + 1, (int)HALVINGS_MAX);
        window->received = 0;
        window->lost_ns = blobs->env->now.ns;
    }
    blob->tries += !lost;
}

/* Extend the deadline of the request that a deferred response belongs to. The request waits as long
 * as chunks arrive, because their rate depends on all other fetches. */
static void extend_deadline(struct blobs *blobs, const struct message *message)
{
    const struct blob_delay_handler *delay = &blobs->delay;

    if ((message->type == MESSAGE_READ_RESPONSE || message->type == MESSAGE_RESULT) &&
        delay->extend != NULL) {
        delay->extend(delay->context, message->request, blobs->env->now.ns + EXTENSION_NS);
    }
}

static void extend_deadlines(struct blobs *blobs)
{
    if (blobs->extended_ns + SECOND <= blobs->env->now.ns) {
        blobs->extended_ns = blobs->env->now.ns;
        LIST_FOR (link, &blobs->deferred.all) {
            extend_deadline(blobs, CONTAINER_OF(link, struct deferred_message, link)->message);
        }
    }
}

/* Continue a fetch after a chunk has arrived. */
static void on_progress(struct blobs *blobs, struct blob *blob)
{
    ASSERT(!blob->complete);
    blob->received_ns = blobs->env->now.ns;
    blob->keep_until_ns = blobs->env->now.ns + BLOB_KEEP_S * SECOND;
    extend_deadlines(blobs);
    if (!has_all_chunks(blob)) {
        request_chunks(blobs, blob);
    }
    /* If the fetch was abandoned, the timer must still delete the partial value. */
    blob_wake(blobs, blob, MIN(fetch_next_ns(blobs, blob), blob->keep_until_ns));
}

static void on_chunk(struct pending_request *request, uint16_t from, const struct message *message)
{
    struct blobs *blobs = request->context;
    struct blob *blob = CONTAINER_OF(request, struct blob, request);
    struct blob_ref ref;
    struct bytes chunk;
    uint64_t index = message->blob_chunk.index;
    bool awaited = blob->complete
                       ? index == blob->repair_index && blob->open > 0
                       : index >= blob->have_count && index < blob->requested_end &&
                             (blob->received_mask >> (index - blob->have_count) & 1) == 0;

    if (from != blob->source || !awaited || !blob_ref_decode(message->blob_chunk.ref, &ref) ||
        blob_find(blobs, &ref) != blob) {
        return;
    }
    if (!blob_chunk_verify(&blob->ref, (uint32_t)index, message->blob_chunk.stored, &chunk)) {
        blob->tries++;
        cancel_requests(blobs, blob);
        blob_wake(blobs, blob, blobs->env->now.ns);
        return;
    }
    blobs->env->stats.large_chunks_fetched++;
    window_on_chunk(blobs, blob);
    if (blob->complete) {
        blob_rewrite_chunk(blobs, blob, blob->repair_index, message->blob_chunk.stored);
        blob->fetching = false;
        cancel_requests(blobs, blob);
        return;
    }
    blob_put_chunk(blobs, blob, (uint32_t)index, message->blob_chunk.stored);
    /* Later chunks may have arrived already. */
    blob->requested_end = MAX(blob->requested_end, blob->have_count);
    on_progress(blobs, blob);
}

static const struct pending_kind FETCH = {
    .responses = PENDING_RESPONSE(MESSAGE_BLOB_CHUNK),
    .on_response = on_chunk,
};

/* -- Replicating and serving. */

/* Return the mask of the other replicas of `partition` that have reported the complete value. */
static uint32_t holders_of(const struct env *env, const struct blob *blob, uint16_t partition)
{
    uint32_t holders = 0;

    for (unsigned i = 0; i < blob->holders_count; i++) {
        int replica = replica_index(env, partition, blob->holders[i]);
        holders |= replica >= 0 ? 1U << replica : 0;
    }
    return holders;
}

/* Return true if the replicas that have the value, which is complete here, can acknowledge the
 * write that follows. */
static bool is_replicated(const struct env *env, const struct blob *blob)
{
    const struct replica_list *list = &env->replicas[blob->partition];
    struct tally w = tally_of_w(list, &env->replica_sets[blob->partition]);
    uint32_t own = list->self >= 0 ? 1U << list->self : 0;

    return tally_is_met(blob->w != 0 ? tally_of_count(w, blob->w) : w,
                        holders_of(env, blob, blob->partition) | own);
}

static void replicate_end_if_done(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    const struct quorum_io *io = &env->options.io;
    uint64_t token = blob->replicate_token;

    if (token != 0 && blob->complete &&
        (is_replicated(env, blob) || blob->offered_count == 0 ||
         blob->replicate_until_ns <= env->now.ns)) {
        blob->replicate_token = 0;
        io->chunk(io->context, token, OK, (struct bytes){NULL, 0});
    }
}

/* Offer a value to the live replicas. A failure is not reported here, but by the write. */
static void offer(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    unsigned count;
    const uint16_t *replicas = replicas_of(env, blob->partition, &count);

    ASSERT(blob->complete);
    ASSERT(blob->replicate_token != 0);
    blob->offered_count = blob->holders_count = 0;
    for (unsigned i = 0; i < count; i++) {
        if (replicas[i] != env->options.self && env->members[replicas[i]].live) {
            blob->offered[blob->offered_count++] = replicas[i];
            send_offer(blobs, replicas[i], blob);
        }
    }
    replicate_end_if_done(blobs, blob);
}

void blobs_on_member(struct blobs *blobs, uint16_t member, bool fresh)
{
    LIST_FOR (link, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        if (fresh && blob->open > 0 && blob->source == member) {
            cancel_requests(blobs, blob); /* The next step repeats the requests. */
        }
        for (unsigned i = 0; blob->replicate_token != 0 && i < blob->offered_count; i++) {
            if (blob->offered[i] == member) {
                send_offer(blobs, member, blob);
            }
        }
    }
}

void blob_replicate(struct blobs *blobs, const struct blob_ref *ref, unsigned w, uint64_t token)
{
    struct blob *blob = blob_find(blobs, ref);

    ASSERT(token != 0);
    ASSERT(blob != NULL);
    ASSERT(blob->users > 0);
    blob->replicate_token = token;
    blob->replicate_until_ns = blobs->env->now.ns + REPLICATE_IDLE_NS;
    blob->w = w;
    blob_wake(blobs, blob, blob->replicate_until_ns);
    if (blob->complete) {
        offer(blobs, blob);
    }
}

static void on_offer_response(struct blobs *blobs, struct blob *blob, uint16_t from, bool has)
{
    ASSERT(blob->offered_count + blob->holders_count <= QUORUM_REPLICAS_MAX);
    for (unsigned i = 0; i < blob->offered_count; i++) {
        if (blob->offered[i] == from) {
            blob->offered[i] = blob->offered[--blob->offered_count];
            if (has) {
                blob->holders[blob->holders_count++] = from;
            }
            replicate_end_if_done(blobs, blob);
            return;
        }
    }
}

uint32_t blob_holders(const struct blobs *blobs, uint16_t partition, const struct op *op)
{
    struct blob_ref ref;
    const struct blob *blob =
        op->large && blob_ref_decode(op->value, &ref) ? blob_find(blobs, &ref) : NULL;

    return blob != NULL ? holders_of(blobs->env, blob, partition) : 0;
}

static void on_offer(struct blobs *blobs, struct blob *blob, uint16_t from)
{
    bool known = false;

    for (unsigned i = 0; i < blob->offerers_count; i++) {
        known = known || blob->offerers[i] == from;
    }
    if (blob->complete || (!known && blob->offerers_count == ARRAY_COUNT(blob->offerers))) {
        send_offer_response(blobs, from, blob, blob->complete ? 0 : REFUSE_BUSY);
        return;
    }
    if (!known) {
        blob->offerers[blob->offerers_count++] = from;
    }
    ASSERT(blob->offerers_count > 0);
    blob_fetch(blobs, blob, from);
}

static void on_request(struct blobs *blobs, uint16_t from, const struct message *message,
                       struct blob *blob)
{
    struct env *env = blobs->env;

    if (blob != NULL) {
        blob->replicate_until_ns = env->now.ns + REPLICATE_IDLE_NS;
        /* The value may have been replaced since the member read its record. */
        blob->keep_until_ns = MAX(blob->keep_until_ns, env->now.ns + BLOB_GRACE_S * SECOND);
    }
    if (blob != NULL && blob->complete && message->blob_request.index < blob->chunks_count &&
        blobs->reads.count < READS_MAX) {
        const struct blob_reader reader = {from, message->blob_request.reason != 0,
                                           message->request};
        blob_read(blobs, blob, (uint32_t)message->blob_request.index, &reader);
        return;
    }
    struct message none = {.type = MESSAGE_BLOB_CHUNK,
                           .request = message->request,
                           .blob_chunk.index = message->blob_request.index,
                           .blob_chunk.ref = message->blob_request.ref};
    send_message(env, from, &none);
}

void blob_on_message(struct blobs *blobs, uint16_t from, const struct message *message)
{
    struct blob_ref ref;

    if (!blob_ref_decode(message_blob_ref(message), &ref)) {
        return;
    }
    struct blob *blob = blob_find(blobs, &ref);
    if (message->type == MESSAGE_BLOB_REQUEST) {
        on_request(blobs, from, message, blob);
    } else if (message->type == MESSAGE_BLOB_OFFER) {
        bool accepts =
            disk_space_here(blobs->env, false) && blobs->env->write_stall != WRITE_STALL_STOPPED;
        blob = accepts ? blob_find_or_add(blobs, &ref, message->partition) : NULL;
        if (blob != NULL) {
            on_offer(blobs, blob, from);
        } else {
            struct blob unknown = {.ref = ref, .partition = message->partition};
            send_offer_response(blobs, from, &unknown, REFUSE_DISK_FULL);
        }
    } else if (blob != NULL) {
        on_offer_response(blobs, blob, from, message->blob_offer_response.reason == 0);
    }
}

/* Advance a value's fetch and replication. Return the time of the next step, or UINT64_MAX. */
static uint64_t blob_step(struct blobs *blobs, struct blob *blob)
{
    struct env *env = blobs->env;
    uint64_t next_ns = UINT64_MAX;

    ASSERT(!list_empty(&blob->busy_link));
    if (blob->fetching && !has_all_chunks(blob)) {
        uint16_t source = source_of(blobs, blob, blob->tries);
        bool gone = source == QUORUM_MEMBER_NONE || !env->members[source].live;
        bool late = blob->open > 0 && blob->received_ns + RESPONSE_TIMEOUT_NS <= env->now.ns;
        if (blob->request.id != 0 && gone) {
            blob->tries++;
            cancel_requests(blobs, blob);
        } else if (late) {
            window_on_timeout(blobs, blob);
            cancel_requests(blobs, blob);
        }
        if (blob->request_at_ns <= env->now.ns) {
            request_chunks(blobs, blob);
        }
        next_ns = fetch_next_ns(blobs, blob);
    }
    if (blob->replicate_token != 0) {
        for (unsigned i = 0; i < blob->offered_count; i++) {
            if (!env->members[blob->offered[i]].live) {
                blob->offered[i--] = blob->offered[--blob->offered_count];
            }
        }
        replicate_end_if_done(blobs, blob);
    }
    if (blob->replicate_token != 0) {
        next_ns = MIN(next_ns, MIN(blob->replicate_until_ns, env->now.ns + SECOND));
    }
    return next_ns;
}

/* Count one reference in `refs`. If `fetch`, also start to fetch a missing value. */
static void check_ref(struct blobs *blobs, uint16_t from, const struct message *message,
                      const struct blob_ref *ref, bool fetch, struct refs *refs)
{
    struct blob *blob = blob_find(blobs, ref);

    if (fetch) {
        blob = blob_find_or_add(blobs, ref, message->partition);
        if (blob != NULL && !blob->complete) {
            blob_fetch(blobs, blob, from);
        }
    }
    if (blob == NULL || (!blob->complete && !blob->fetching)) {
        refs->lost++;
    } else if (!blob->complete) {
        refs->missing++;
    } else {
        blob->keep_until_ns = MAX(blob->keep_until_ns, blobs->env->now.ns + BLOB_KEEP_S * SECOND);
    }
}

static void check_versions(struct blobs *blobs, uint16_t from, const struct message *message,
                           const struct version *versions, uint32_t count, bool fetch,
                           struct refs *refs)
{
    struct blob_ref ref;

    for (uint32_t i = 0; i < count; i++) {
        if (version_blob(&versions[i], &ref)) {
            check_ref(blobs, from, message, &ref, fetch, refs);
        }
    }
}

static struct refs refs_of(struct blobs *blobs, uint16_t from, const struct message *message,
                           bool fetch)
{
    struct refs refs = {0};
    struct blob_ref ref;
    uint32_t versions_count, keys_count;
    const struct version *versions = message_versions(message, &versions_count);
    const struct message_key *keys = message_keys(message, &keys_count);

    check_versions(blobs, from, message, versions, versions_count, fetch, &refs);
    for (uint32_t i = 0; i < keys_count; i++) {
        check_versions(blobs, from, message, keys[i].versions, keys[i].versions_count, fetch,
                       &refs);
    }
    if (message->type == MESSAGE_FORWARD && message->forward.op.large &&
        blob_ref_decode(message->forward.op.value, &ref)) {
        check_ref(blobs, from, message, &ref, fetch, &refs);
    }
    if (message->type == MESSAGE_RESULT) {
        if (message->result.large && blob_ref_decode(message->result.value, &ref)) {
            check_ref(blobs, from, message, &ref, fetch, &refs);
        }
        check_versions(blobs, from, message, message->result.siblings,
                       message->result.siblings_count, fetch, &refs);
    }
    return refs;
}

bool blob_message_is_ready(struct blobs *blobs, uint16_t from, const struct message *message)
{
    bool has_space = disk_space_here(blobs->env, true);
    bool stores = message->type == MESSAGE_PULL_RESPONSE || message->type == MESSAGE_CHUNK;
    struct refs refs = refs_of(blobs, from, message, has_space);

    if (refs.missing + refs.lost == 0 || MUTANT(blob_not_waited_for)) {
        return true;
    }
    if (!has_space && refs.lost > 0 && !stores) {
        /* The handler refuses the message, or passes its versions on without storing them. */
        return true;
    }
    if (refs.lost == 0) {
        extend_deadline(blobs, message);
        deferred_add(&blobs->deferred, from, message);
    }
    return false;
}

/* End a fetch, because the value is `complete` or no member has it. Respond to the offers, and
 * dispatch or drop the deferred messages. */
static void blob_fetch_end(struct blobs *blobs, struct blob *blob, bool complete)
{
    struct list ready;

    ASSERT(complete == blob->complete);
    blob->fetching = false;
    cancel_requests(blobs, blob);
    for (unsigned i = 0; i < blob->offerers_count; i++) {
        send_offer_response(blobs, blob->offerers[i], blob, complete ? 0 : REFUSE_BUSY);
    }
    blob->offerers_count = 0;
    if (complete && blob->replicate_token != 0) {
        offer(blobs, blob);
    }
    list_init(&ready);
    LIST_FOR_SAFE (link, after, &blobs->deferred.all) {
        struct deferred_message *deferred = CONTAINER_OF(link, struct deferred_message, link);
        struct refs refs = refs_of(blobs, deferred->from, deferred->message, false);
        if (refs.lost > 0) {
            deferred_drop(&blobs->deferred, deferred);
        } else if (refs.missing == 0) {
            list_remove(link);
            list_push_back(&ready, link);
        }
    }
    deferred_dispatch(blobs->env, &blobs->deferred, &ready);
}

/* -- References from records and requests.
 *
 * The chunks of a value stay while a record or request refers to it, and a little longer for reads
 * in progress. This file observes every change of a record. The scrub finds the records
 * that the disk has lost or corrupted. */

static bool refers_to(const struct object *object, const struct blob_ref *ref)
{
    struct blob_ref other;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_blob(&object->versions[i], &other) &&
            memcmp(other.id, ref->id, BLOB_ID_SIZE) == 0) {
            return true;
        }
    }
    return false;
}

static void set_stored(struct blobs *blobs, struct blob *blob, bool stored)
{
    if (blob->stored != stored) {
        blob->stored = stored;
        blob->keep_until_ns = blobs->env->now.ns + BLOB_GRACE_S * SECOND;
        blob_save_metadata(blobs, blob);
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

void blob_on_lost(struct blobs *blobs, struct bytes key)
{
    uint64_t hash = hash_xxh3(key);

    LIST_FOR (link, &blobs->by_partition[partition_of_key(blobs->env, key)]) {
        struct blob *blob = CONTAINER_OF(link, struct blob, partition_link);
        if (blob->stored && blob->key == hash) {
            set_stored(blobs, blob, false);
        }
    }
}

void blob_on_found(struct blobs *blobs, struct bytes key, const struct object *object)
{
    struct blob_ref ref;

    for (uint32_t i = 0; object != NULL && i < object->versions_count; i++) {
        struct blob *blob =
            version_blob(&object->versions[i], &ref) ? blob_find(blobs, &ref) : NULL;
        if (blob != NULL) {
            blob->found = true;
        }
    }
    if (object != NULL) {
        return;
    }
    uint64_t hash = hash_xxh3(key);
    LIST_FOR (link, &blobs->by_partition[partition_of_key(blobs->env, key)]) {
        struct blob *blob = CONTAINER_OF(link, struct blob, partition_link);
        if (blob->key == hash) {
            blob->found = true;
        }
    }
}

void blob_on_referenced(struct blobs *blobs, struct bytes key, const struct object *object)
{
    struct blob_ref ref;

    for (uint32_t i = 0; i < object->versions_count; i++) {
        if (version_blob(&object->versions[i], &ref)) {
            const struct blob *blob = blob_find(blobs, &ref);
            if (blob == NULL || !blob->stored) {
                blob_on_change(blobs, key, object, object);
                return;
            }
        }
    }
}

void blob_on_all_found(struct blobs *blobs, uint16_t partition)
{
    LIST_FOR (link, &blobs->by_partition[partition]) {
        struct blob *blob = CONTAINER_OF(link, struct blob, partition_link);
        if (blob->stored && !blob->found) {
            set_stored(blobs, blob, false);
        }
    }
}

void blob_on_change(struct blobs *blobs, struct bytes key, const struct object *before,
                    const struct object *after)
{
    uint16_t partition = partition_of_key(blobs->env, key);
    struct blob_ref ref;

    for (uint32_t i = 0; i < before->versions_count; i++) {
        struct blob *blob = version_blob(&before->versions[i], &ref) && !refers_to(after, &ref)
                                ? blob_find(blobs, &ref)
                                : NULL;
        if (blob != NULL && !MUTANT(blob_kept_in_use)) {
            set_stored(blobs, blob, false);
        }
    }
    for (uint32_t i = 0; i < after->versions_count; i++) {
        struct blob *blob = version_blob(&after->versions[i], &ref)
                                ? blob_find_or_add(blobs, &ref, partition)
                                : NULL;
        if (blob != NULL) {
            blob->key = hash_xxh3(key);
            blob->found = true;
            set_stored(blobs, blob, true);
            if (!blob->complete) { /* The chunks were lost or corrupted. */
                blob_fetch(blobs, blob, QUORUM_MEMBER_NONE);
            }
        }
    }
}

bool blob_pin(struct blobs *blobs, const struct blob_ref *ref)
{
    struct blob *blob = blob_find(blobs, ref);

    if (blob == NULL || MUTANT(blob_collected_in_flight)) {
        return false;
    }
    blob->users++;
    return true;
}

void blob_unpin(struct blobs *blobs, const struct blob_ref *ref)
{
    struct blob *blob = blob_find(blobs, ref);

    if (blob != NULL && blob->users > 0) {
        blob->users--;
        blob->keep_until_ns = MAX(blob->keep_until_ns, blobs->env->now.ns + BLOB_KEEP_S * SECOND);
        blob_wake(blobs, blob, blobs->env->now.ns);
    }
}

static void on_change(void *context, struct bytes key, const struct object *before,
                      const struct object *after)
{
    struct blobs *blobs = context;

    if (blobs->all.count > 0) {
        /* `before` may lack the versions that a range tombstone hides. */
        struct object stored = store_stored_object(blobs->store, key, before);
        blob_on_change(blobs, key, &stored, after);
    }
}

static void on_load(void *context, struct bytes key, const struct object *object)
{
    struct blobs *blobs = context;

    blob_on_referenced(blobs, key, object);
}

static void on_discard(void *context, struct bytes key, const struct object *cached)
{
    struct blobs *blobs = context;

    if (cached == NULL) {
        blob_on_lost(blobs, key);
    } else { /* The scrub may have found the record missing. */
        blob_on_referenced(blobs, key, cached);
    }
}

/* Begin to track the references in stored records. */
static void blob_refs_observe(struct blobs *blobs)
{
    vnodes_observe(blobs->vnodes, (struct vnode_observer){.context = blobs,
                                                          .on_change = on_change,
                                                          .on_load = on_load,
                                                          .on_discard = on_discard});
}

/* -- Life cycle and timer. */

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
            /* Wait for the metadata: a power failure could drop it and keep the deletes of the
             * files. */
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

void blobs_init(struct blobs *blobs, struct vnode_layer *layer)
{
    *blobs = (struct blobs){
        .env = layer->env,
        .commit = &layer->commit,
        .vnodes = &layer->vnodes,
        .store = &layer->store,
    };
    blobs->by_partition = mem_alloc_zero(layer->env->options.partitions_count, sizeof(struct list));
    for (uint32_t p = 0; p < layer->env->options.partitions_count; p++) {
        list_init(&blobs->by_partition[p]);
    }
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
    mem_free(blobs->by_partition);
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
