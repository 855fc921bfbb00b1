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
    DELETED_AT_ONCE = 64,
    CHECKSUM_SIZE = 8,
    KEPT_BYTES = 1024 * 1024,
};

static const uint64_t SECOND = 1000000000;

/* Instead of the number of a piece: what was put becomes durable. */
static const uint32_t KEEPING = UINT32_MAX;

/* Who waits for a piece. */
struct blob_reading {
    struct blob_ref ref;
    uint32_t index;
    struct blob_reader reader;
    size_t owed; /* Keeping: so many bytes. */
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

void blob_note(struct blobs *blobs, struct blob *blob)
{
    uint8_t name[BLOB_NAME_SIZE], head[BLOB_HEAD_SIZE];

    /* Else the next start fetches what a record names. */
    blob_head_encode(&blob->ref, blob->partition, blob->stored && blob->whole, blob->key, name,
                     head);
    commit_set_meta(blobs->commit, (struct bytes){name, sizeof(name)},
                    (struct bytes){head, sizeof(head)});
    blob->noted = blobs->commit->sequence;
}

static struct blob *blob_new(struct blobs *blobs, const struct blob_ref *ref, uint16_t partition)
{
    struct blob *blob = mem_alloc_zero(1, sizeof(*blob));

    blob->ref = *ref;
    blob->partition = partition;
    blob->pieces = (uint32_t)((ref->size - 1) / ref->chunk_size) + 1;
    blob->sender = QUORUM_MEMBER_NONE;
    list_init(&blob->busy_link);
    (void)map_set(&blobs->all, map_key(ref), blob);
    return blob;
}

struct blob *blob_take(struct blobs *blobs, const struct blob_ref *ref, uint16_t partition)
{
    struct blob *blob = blob_find(blobs, ref);

    if (blob == NULL && map_get(&blobs->all, map_key(ref)) == NULL) {
        blob = blob_new(blobs, ref, partition);
        blob_note(blobs, blob);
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

static struct bytes piece_key(const struct blob_ref *ref, uint32_t index,
                              uint8_t key[BLOB_CHUNK_KEY_SIZE])
{
    memcpy(key, ref->id, BLOB_ID_SIZE);
    be32_set(key + BLOB_ID_SIZE, index);
    return (struct bytes){key, BLOB_CHUNK_KEY_SIZE};
}

bool blob_piece_check(const struct blob_ref *ref, uint32_t index, struct bytes stored,
                      struct bytes *piece)
{
    uint8_t key[BLOB_CHUNK_KEY_SIZE];

    if (stored.size != CHECKSUM_SIZE + (size_t)blob_chunk_size(ref, index)) {
        return false;
    }
    *piece = (struct bytes){stored.data + CHECKSUM_SIZE, stored.size - CHECKSUM_SIZE};
    return be64_at(stored.data) == hash_xxh3_2(piece_key(ref, index, key), *piece);
}

/* As it came from another member. */
static void put_stored(struct blobs *blobs, const struct blob *blob, uint32_t index,
                       struct bytes stored)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct bytes checksum = {stored.data, CHECKSUM_SIZE};
    struct bytes piece = {stored.data + CHECKSUM_SIZE, stored.size - CHECKSUM_SIZE};
    uint8_t key[BLOB_CHUNK_KEY_SIZE];

    ASSERT(stored.size == CHECKSUM_SIZE + blob_chunk_size(&blob->ref, index));
    io->put_chunk(io->context, piece_key(&blob->ref, index, key), checksum, piece);
}

void blob_put_at(struct blobs *blobs, const struct blob *blob, uint32_t index, struct bytes stored)
{
    put_stored(blobs, blob, index, stored);
    commit_open(blobs->commit);
}

/* Ask for a word once all pieces so far are durable. */
static uint64_t keep(struct blobs *blobs, const struct blob *blob, size_t owed)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct blob_reading *reading = mem_alloc_zero(1, sizeof(*reading));
    uint64_t id = BLOB_READ_ID | ++blobs->read_next;

    *reading = (struct blob_reading){.ref = blob->ref, .index = KEEPING, .owed = owed};
    (void)map_set(&blobs->reads, id, reading);
    io->read(io->context, id, QUORUM_FAMILY_BLOB, (struct bytes){blob->ref.id, BLOB_ID_SIZE});
    return id;
}

/* A sync costs as much processor time as writing a piece, and who waits does so for the last one.
 * But a sync of all at once would hold up others; and so it is known what the disk still owes. */
static void keep_now_and_then(struct blobs *blobs, const struct blob *blob, size_t size)
{
    blobs->unkept += size;
    blobs->owed += size;
    if (blobs->unkept >= KEPT_BYTES) {
        (void)keep(blobs, blob, blobs->unkept);
        blobs->unkept = 0;
    }
}

static void blob_on_durable(void *context, const struct durable_waiter *waiter)
{
    struct blobs *blobs = context;
    struct blob *blob = map_get(&blobs->all, waiter->id);

    if (blob != NULL && !blob->whole && blob->have == blob->pieces &&
        blob->sequence <= blobs->commit->durable) {
        blob->keeping = keep(blobs, blob, 0);
    }
}

static void note_put(struct blobs *blobs, struct blob *blob, uint32_t index)
{
    ASSERT(index >= blob->have && index < blob->pieces);
    ASSERT(index - blob->have < 64);
    keep_now_and_then(blobs, blob, CHECKSUM_SIZE + (size_t)blob_chunk_size(&blob->ref, index));
    blob->sequence = blobs->commit->sequence;
    blob->filled = MAX(blob->filled, index + 1);
    blob->ahead |= (uint64_t)1 << (index - blob->have);
    for (; (blob->ahead & 1) != 0; blob->ahead >>= 1) {
        blob->have++;
    }
    if (blob->have == blob->pieces) {
        commit_open(blobs->commit);
        commit_wait(blobs->commit, blobs->commit->sequence,
                    (struct durable_waiter){.on_durable = blob_on_durable,
                                            .context = blobs,
                                            .id = map_key(&blob->ref)});
    }
}

void blob_put(struct blobs *blobs, struct blob *blob, uint32_t index, struct bytes stored)
{
    put_stored(blobs, blob, index, stored);
    note_put(blobs, blob, index);
}

static void on_kept(struct blobs *blobs, uint64_t id, const struct blob_reading *reading)
{
    struct blob *blob = blob_find(blobs, &reading->ref);

    blobs->owed -= reading->owed;
    if (blob != NULL && !blob->whole && blob->have == blob->pieces && blob->keeping == id) {
        blob->whole = true;
        if (blob->stored) {
            blob_note(blobs, blob);
        }
        blob_wake(blobs, blob, blobs->env->now.ns);
        blob_settled(blobs, blob, true);
    }
}

/* Delete some pieces, the last ones first, so that what is left can still be completed. Return true
 * when nothing is left. */
static bool blob_delete_some(struct blobs *blobs, struct blob *blob)
{
    uint8_t key[BLOB_CHUNK_KEY_SIZE], name[BLOB_NAME_SIZE] = {'b'};

    blob->whole = false;
    for (unsigned i = 0; i < DELETED_AT_ONCE && blob->filled > 0; i++) {
        blob->filled--;
        commit_put(blobs->commit, QUORUM_FAMILY_BLOB, piece_key(&blob->ref, blob->filled, key),
                   NULL);
    }
    blob->have = MIN(blob->have, blob->filled);
    blob->ahead = 0;
    if (blob->filled > 0) {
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
    bool whole;

    if (!blob_head_decode(name, value, &ref, &partition, &whole, &key) ||
        partition >= blobs->env->options.partitions_count) {
        return ERR_MALFORMED;
    }
    struct blob *blob = blob_new(blobs, &ref, partition);
    blob->stored = blob->whole = whole;
    blob->key = key;
    blob->filled = blob->pieces;
    if (blob->stored) {
        blob->have = blob->pieces;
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
    struct blob_reading *reading = mem_alloc_zero(1, sizeof(*reading));
    uint8_t key[BLOB_CHUNK_KEY_SIZE];
    uint64_t id = BLOB_READ_ID | ++blobs->read_next;

    *reading = (struct blob_reading){.ref = blob->ref, .index = index, .reader = *reader};
    (void)map_set(&blobs->reads, id, reading);
    io->read(io->context, id, QUORUM_FAMILY_BLOB, piece_key(&blob->ref, index, key));
}

static void tell(struct blobs *blobs, const struct blob_reading *reading, struct bytes stored,
                 struct bytes piece, bool good)
{
    const struct quorum_io *io = &blobs->env->options.io;

    if (reading->reader.member == QUORUM_MEMBER_NONE) {
        io->chunk(io->context, reading->reader.request, good ? OK : ERR_CORRUPT, piece);
        return;
    }
    uint8_t ref[BLOB_REF_SIZE];
    blob_ref_encode(&reading->ref, ref);
    struct message message = {.type = MESSAGE_BLOB_CHUNK,
                              .request = reading->reader.request,
                              .blob_chunk.index = reading->index,
                              .blob_chunk.ref = {ref, sizeof(ref)},
                              .blob_chunk.stored = good ? stored : piece};
    send_message(blobs->env, reading->reader.member, &message);
}

/* Once, however often it is asked for, and however many come behind it. */
static void note_unreadable(struct blobs *blobs, struct blob *blob, uint32_t index)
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
    struct blob_reading *reading = map_remove(&blobs->reads, id);
    struct bytes piece = {NULL, 0};

    if (reading == NULL) {
        return;
    }
    if (reading->index == KEEPING) { /* Whatever it says. */
        on_kept(blobs, id, reading);
        mem_free(reading);
        return;
    }
    /* What lies behind it may have come along. */
    stored.size =
        MIN(stored.size, CHECKSUM_SIZE + (size_t)blob_chunk_size(&reading->ref, reading->index));
    bool good = err == OK && blob_piece_check(&reading->ref, reading->index, stored, &piece);
    struct blob *blob = blob_find(blobs, &reading->ref);
    /* Who is asked by one that cannot read its own does not ask in turn: where nobody has it they
     * would ask each other for ever. */
    if (!good && blob != NULL && blob->whole) {
        blobs->env->stats.corrupt_records++;
    }
    if (!good && blob != NULL && blob->whole &&
        (!reading->reader.mends || MUTANT(chunk_repair_loops))) {
        note_unreadable(blobs, blob, reading->index);
        COVERAGE_MARK(second_piece_unreadable, blob->wanted && blob->mend_index != reading->index);
        if (!blob->wanted) { /* One after the other: the next one when it is read again. */
            blob->mend_index = reading->index;
            blob_fetch(blobs, blob, QUORUM_MEMBER_NONE);
        }
    }
    tell(blobs, reading, stored, good ? piece : (struct bytes){NULL, 0}, good);
    mem_free(reading);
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
    deferred_init(&blobs->parked);
    blobs->at_ns = UINT64_MAX;
    blob_refs_observe(blobs);
}

void blobs_release(struct blobs *blobs)
{
    deferred_release(&blobs->parked);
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
void blobs_on_sleep(struct blobs *blobs, uint64_t slept_ns)
{
    MAP_FOR (i, &blobs->all) {
        struct blob *blob = blobs->all.slots[i].value;
        blob->keep_until_ns += slept_ns;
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
        bool needed = blob->stored || blob->users > 0 || blob->spread_token != 0 || blob->wanted;
        if (!needed && blob->noted > blobs->commit->durable) {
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
    struct blob *blob = blob_take(blobs, out, partition_of_key(env, key));
    if (blob == NULL) {
        return false;
    }
    blob->users++;
    return true;
}

uint64_t blob_append(struct blobs *blobs, const struct blob_ref *ref, struct bytes piece)
{
    const struct quorum_io *io = &blobs->env->options.io;
    struct blob *blob = blob_find(blobs, ref);
    uint8_t room[BLOB_CHUNK_KEY_SIZE], checksum[CHECKSUM_SIZE];

    ASSERT(blob != NULL);
    ASSERT(blob->users > 0);
    ASSERT(piece.size == blob_chunk_size(ref, blob->have));
    struct bytes key = piece_key(ref, blob->have, room);
    be64_set(checksum, hash_xxh3_2(key, piece));
    io->put_chunk(io->context, key, (struct bytes){checksum, sizeof(checksum)}, piece);
    note_put(blobs, blob, blob->have);
    return blob_throttle(blobs, piece.size);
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
    if (blob != NULL && (blob->whole || blob->wanted) && index < blob->have) {
        blob_read(blobs, blob, index,
                  &(struct blob_reader){.member = QUORUM_MEMBER_NONE, .request = token});
    } else {
        io->chunk(io->context, token,
                  blob != NULL && blob->wanted ? ERR_WOULD_BLOCK : ERR_NOT_FOUND,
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
