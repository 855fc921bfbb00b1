/* quorum/blob.c - the pieces of large values that are here: written, read, and deleted. */
#include "quorum/blob.h"

#include "base/coverage.h"
#include "base/hash.h"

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

struct blob *blob_find(const struct quorum *quorum, const struct blob_ref *ref)
{
    struct blob *blob = map_get(&quorum->blobs.all, map_key(ref));
    bool same = blob != NULL && memcmp(blob->ref.id, ref->id, BLOB_ID_SIZE) == 0 &&
                blob->ref.size == ref->size && blob->ref.piece_size == ref->piece_size;

    return same ? blob : NULL;
}

void blob_note(struct quorum *quorum, struct blob *blob)
{
    uint8_t name[BLOB_NAME_SIZE], head[BLOB_HEAD_SIZE];

    /* Else the next start fetches what a record names. */
    blob_head_encode(&blob->ref, blob->partition, blob->stored && blob->whole, blob->key, name,
                     head);
    store_put_meta(quorum, (struct bytes){name, sizeof(name)}, (struct bytes){head, sizeof(head)});
    blob->noted = quorum->sequence;
}

static struct blob *blob_new(struct quorum *quorum, const struct blob_ref *ref, uint16_t partition)
{
    struct blob *blob = mem_alloc_zero(1, sizeof(*blob));

    blob->ref = *ref;
    blob->partition = partition;
    blob->pieces = (uint32_t)((ref->size - 1) / ref->piece_size) + 1;
    blob->sender = QUORUM_MEMBER_NONE;
    list_init(&blob->busy_link);
    (void)map_set(&quorum->blobs.all, map_key(ref), blob);
    return blob;
}

struct blob *blob_take(struct quorum *quorum, const struct blob_ref *ref, uint16_t partition)
{
    struct blob *blob = blob_find(quorum, ref);

    if (blob == NULL && map_get(&quorum->blobs.all, map_key(ref)) == NULL) {
        blob = blob_new(quorum, ref, partition);
        blob_note(quorum, blob);
    }
    if (blob != NULL) {
        blob->keep_until_ns = quorum->now.ns + BLOB_KEEP_S * SECOND;
        blob_wake(quorum, blob, quorum->now.ns);
    }
    return blob;
}

void blob_wake(struct quorum *quorum, struct blob *blob, uint64_t at_ns)
{
    if (list_empty(&blob->busy_link)) {
        list_push_back(&quorum->blobs.busy, &blob->busy_link);
    }
    quorum->blobs.at_ns = MIN(quorum->blobs.at_ns, at_ns);
}

/* -- Pieces. */

static struct bytes piece_key(const struct blob_ref *ref, uint32_t index,
                              uint8_t key[BLOB_PIECE_KEY_SIZE])
{
    memcpy(key, ref->id, BLOB_ID_SIZE);
    be32_set(key + BLOB_ID_SIZE, index);
    return (struct bytes){key, BLOB_PIECE_KEY_SIZE};
}

bool blob_piece_check(const struct blob_ref *ref, uint32_t index, struct bytes stored,
                      struct bytes *piece)
{
    uint8_t key[BLOB_PIECE_KEY_SIZE];

    if (stored.size != CHECKSUM_SIZE + (size_t)blob_piece_size(ref, index)) {
        return false;
    }
    *piece = (struct bytes){stored.data + CHECKSUM_SIZE, stored.size - CHECKSUM_SIZE};
    return be64_at(stored.data) == hash_xxh3_2(piece_key(ref, index, key), *piece);
}

/* As it came from another member. */
static void put_stored(struct quorum *quorum, const struct blob *blob, uint32_t index,
                       struct bytes stored)
{
    const struct quorum_io *io = &quorum->options.io;
    struct bytes checksum = {stored.data, CHECKSUM_SIZE};
    struct bytes piece = {stored.data + CHECKSUM_SIZE, stored.size - CHECKSUM_SIZE};
    uint8_t key[BLOB_PIECE_KEY_SIZE];

    ASSERT(stored.size == CHECKSUM_SIZE + blob_piece_size(&blob->ref, index));
    io->put_piece(io->context, piece_key(&blob->ref, index, key), checksum, piece);
}

void blob_put_at(struct quorum *quorum, const struct blob *blob, uint32_t index,
                 struct bytes stored)
{
    put_stored(quorum, blob, index, stored);
    quorum->batch_open = true;
}

/* Ask for a word once all pieces so far are durable. */
static uint64_t keep(struct quorum *quorum, const struct blob *blob, size_t owed)
{
    const struct quorum_io *io = &quorum->options.io;
    struct blob_reading *reading = mem_alloc_zero(1, sizeof(*reading));
    uint64_t id = BLOB_READ_ID | ++quorum->blobs.read_next;

    *reading = (struct blob_reading){.ref = blob->ref, .index = KEEPING, .owed = owed};
    (void)map_set(&quorum->blobs.reads, id, reading);
    io->read(io->context, id, QUORUM_FAMILY_BLOB, (struct bytes){blob->ref.id, BLOB_ID_SIZE});
    return id;
}

/* A sync costs as much processor time as writing a piece, and who waits does so for the last one.
 * But a sync of all at once would hold up others; and so it is known what the disk still owes. */
static void keep_now_and_then(struct quorum *quorum, const struct blob *blob, size_t size)
{
    struct blobs *blobs = &quorum->blobs;

    blobs->unkept += size;
    blobs->owed += size;
    if (blobs->unkept >= KEPT_BYTES) {
        (void)keep(quorum, blob, blobs->unkept);
        blobs->unkept = 0;
    }
}

static void note_put(struct quorum *quorum, struct blob *blob, uint32_t index)
{
    ASSERT(index >= blob->have && index < blob->pieces);
    ASSERT(index - blob->have < 64);
    keep_now_and_then(quorum, blob, CHECKSUM_SIZE + (size_t)blob_piece_size(&blob->ref, index));
    blob->sequence = quorum->sequence;
    blob->filled = MAX(blob->filled, index + 1);
    blob->ahead |= (uint64_t)1 << (index - blob->have);
    for (; (blob->ahead & 1) != 0; blob->ahead >>= 1) {
        blob->have++;
    }
    if (blob->have == blob->pieces) {
        quorum->batch_open = true;
        durable_wait(quorum, quorum->sequence,
                     (struct durable_waiter){.kind = DURABLE_BLOB, .id = map_key(&blob->ref)});
    }
}

void blob_put(struct quorum *quorum, struct blob *blob, uint32_t index, struct bytes stored)
{
    put_stored(quorum, blob, index, stored);
    note_put(quorum, blob, index);
}

void blob_on_durable(struct quorum *quorum, uint64_t id)
{
    struct blob *blob = map_get(&quorum->blobs.all, id);

    if (blob != NULL && !blob->whole && blob->have == blob->pieces &&
        blob->sequence <= quorum->durable) {
        blob->keeping = keep(quorum, blob, 0);
    }
}

static void on_kept(struct quorum *quorum, uint64_t id, const struct blob_reading *reading)
{
    struct blob *blob = blob_find(quorum, &reading->ref);

    quorum->blobs.owed -= reading->owed;
    if (blob != NULL && !blob->whole && blob->have == blob->pieces && blob->keeping == id) {
        blob->whole = true;
        if (blob->stored) {
            blob_note(quorum, blob);
        }
        blob_wake(quorum, blob, quorum->now.ns);
        blob_settled(quorum, blob, true);
    }
}

/* Delete some pieces, the last ones first, so that what is left can still be completed. Return true
 * when nothing is left. */
static bool blob_delete_some(struct quorum *quorum, struct blob *blob)
{
    const struct quorum_io *io = &quorum->options.io;
    uint8_t key[BLOB_PIECE_KEY_SIZE], name[BLOB_NAME_SIZE] = {'b'};

    blob->whole = false;
    for (unsigned i = 0; i < DELETED_AT_ONCE && blob->filled > 0; i++) {
        blob->filled--;
        io->put(io->context, QUORUM_FAMILY_BLOB, piece_key(&blob->ref, blob->filled, key), NULL);
    }
    blob->have = MIN(blob->have, blob->filled);
    blob->ahead = 0;
    quorum->batch_open = true;
    if (blob->filled > 0) {
        return false;
    }
    memcpy(name + 1, blob->ref.id, BLOB_ID_SIZE);
    quorum_put_meta(quorum, (struct bytes){name, sizeof(name)}, NULL);
    list_remove(&blob->busy_link);
    (void)map_remove(&quorum->blobs.all, map_key(&blob->ref));
    ASSERT(blob->open == 0);
    mem_free(blob);
    return true;
}

/* -- At a start. */

enum err quorum_recover_blob(struct quorum *quorum, struct bytes name, struct bytes value)
{
    struct blob_ref ref;
    uint16_t partition;
    uint64_t key;
    bool whole;

    if (!blob_head_decode(name, value, &ref, &partition, &whole, &key) ||
        partition >= quorum->options.partitions_count) {
        return ERR_MALFORMED;
    }
    struct blob *blob = blob_new(quorum, &ref, partition);
    blob->stored = blob->whole = whole;
    blob->key = key;
    blob->filled = blob->pieces;
    if (blob->stored) {
        blob->have = blob->pieces;
    } else {
        blob_wake(quorum, blob, 0); /* Nobody finishes what an earlier process began. */
    }
    return OK;
}

/* -- Reading. */

void blob_read(struct quorum *quorum, const struct blob *blob, uint32_t index,
               const struct blob_reader *reader)
{
    const struct quorum_io *io = &quorum->options.io;
    struct blob_reading *reading = mem_alloc_zero(1, sizeof(*reading));
    uint8_t key[BLOB_PIECE_KEY_SIZE];
    uint64_t id = BLOB_READ_ID | ++quorum->blobs.read_next;

    *reading = (struct blob_reading){.ref = blob->ref, .index = index, .reader = *reader};
    (void)map_set(&quorum->blobs.reads, id, reading);
    io->read(io->context, id, QUORUM_FAMILY_BLOB, piece_key(&blob->ref, index, key));
}

static void tell(struct quorum *quorum, const struct blob_reading *reading, struct bytes stored,
                 struct bytes piece, bool good)
{
    const struct quorum_io *io = &quorum->options.io;

    if (reading->reader.member == QUORUM_MEMBER_NONE) {
        io->piece(io->context, reading->reader.request, good ? OK : ERR_CORRUPT, piece);
        return;
    }
    uint8_t ref[BLOB_REF_SIZE];
    blob_ref_encode(&reading->ref, ref);
    struct message message = {.type = MESSAGE_BLOB,
                              .request = reading->reader.request,
                              .position = reading->index,
                              .blob = {ref, sizeof(ref)},
                              .piece = good ? stored : piece};
    send_message(quorum, reading->reader.member, &message);
}

/* Once, however often it is asked for, and however many come behind it. */
static void note_unreadable(struct quorum *quorum, struct blob *blob, uint32_t index)
{
    uint32_t next = blob->unreadable;

    if (next == 0 || (index != next && index + 1 != next)) {
        quorum_log(quorum, 2,
                   "piece %u of a large value of partition %u cannot be read: fetching it from "
                   "another owner, and what is lacking behind it",
                   index, blob->partition);
    }
    blob->unreadable = index + 1;
}

/* A piece that cannot be read may be readable the next time; if others have it, it is written anew.
 * Whoever wants it asks again. */
void blob_on_read(struct quorum *quorum, uint64_t id, enum err err, struct bytes stored)
{
    struct blob_reading *reading = map_remove(&quorum->blobs.reads, id);
    struct bytes piece = {NULL, 0};

    if (reading == NULL) {
        return;
    }
    if (reading->index == KEEPING) { /* Whatever it says. */
        on_kept(quorum, id, reading);
        mem_free(reading);
        return;
    }
    /* What lies behind it may have come along. */
    stored.size =
        MIN(stored.size, CHECKSUM_SIZE + (size_t)blob_piece_size(&reading->ref, reading->index));
    bool good = err == OK && blob_piece_check(&reading->ref, reading->index, stored, &piece);
    struct blob *blob = blob_find(quorum, &reading->ref);
    /* Who is asked by one that cannot read its own does not ask in turn: where nobody has it they
     * would ask each other for ever. */
    if (!good && blob != NULL && blob->whole) {
        quorum->stats.corrupt_records++;
    }
    if (!good && blob != NULL && blob->whole &&
        (!reading->reader.mends || MUTANT(piece_asked_back))) {
        note_unreadable(quorum, blob, reading->index);
        COVERAGE_MARK(second_piece_unreadable, blob->wanted && blob->mend_index != reading->index);
        if (!blob->wanted) { /* One after the other: the next one when it is read again. */
            blob->mend_index = reading->index;
            blob_fetch(quorum, blob, QUORUM_MEMBER_NONE);
        }
    }
    tell(quorum, reading, stored, good ? piece : (struct bytes){NULL, 0}, good);
    mem_free(reading);
}

/* -- Time. */

void blobs_init(struct quorum *quorum)
{
    map_init(&quorum->blobs.all);
    map_init(&quorum->blobs.reads);
    list_init(&quorum->blobs.busy);
    parking_init(&quorum->blobs.parked);
    quorum->blobs.at_ns = UINT64_MAX;
}

void blobs_release(struct quorum *quorum)
{
    parking_release(&quorum->blobs.parked);
    MAP_FOR (i, &quorum->blobs.all) {
        mem_free(quorum->blobs.all.slots[i].value);
    }
    MAP_FOR (i, &quorum->blobs.reads) {
        mem_free(quorum->blobs.reads.slots[i].value);
    }
    map_release(&quorum->blobs.all);
    map_release(&quorum->blobs.reads);
}

/* Versions that name them may have been on their way here all that time. */
void blobs_on_sleep(struct quorum *quorum, uint64_t slept_ns)
{
    MAP_FOR (i, &quorum->blobs.all) {
        struct blob *blob = quorum->blobs.all.slots[i].value;
        blob->keep_until_ns += slept_ns;
    }
}

void blobs_on_timer(struct quorum *quorum)
{
    struct blobs *blobs = &quorum->blobs;

    if (blobs->at_ns > quorum->now.ns) {
        return;
    }
    blobs->at_ns = UINT64_MAX;
    LIST_FOR_SAFE (link, after, &blobs->busy) {
        struct blob *blob = CONTAINER_OF(link, struct blob, busy_link);
        uint64_t at_ns = blob_step(quorum, blob);
        bool needed = blob->stored || blob->users > 0 || blob->spread_token != 0 || blob->wanted;
        if (!needed && blob->noted > quorum->durable) {
            /* A power failure may take this and leave what is deleted now (storage/storage.h). */
            at_ns = MIN(at_ns, MAX(blob->keep_until_ns, quorum->now.ns + SECOND));
        } else if (!needed && blob->keep_until_ns <= quorum->now.ns) {
            if (blob_delete_some(quorum, blob)) {
                continue;
            }
            at_ns = quorum->now.ns + BLOB_TICK_NS;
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

bool quorum_blob_has_room(const struct quorum *quorum)
{
    return room_here(quorum, false);
}

bool quorum_blob_new(struct quorum *quorum, struct now now, uint64_t size, uint32_t piece_size,
                     struct bytes key, struct blob_ref *out)
{
    quorum->now = now;
    *out = (struct blob_ref){.size = size, .piece_size = piece_size};
    if (!room_here(quorum, false) || quorum->strain == STRAIN_STOPPED) {
        return false;
    }
    be64_set(out->id, prng_next(&quorum->prng));
    be64_set(out->id + 8, prng_next(&quorum->prng));
    struct blob *blob = blob_take(quorum, out, partition_of_key(quorum, key));
    if (blob == NULL) {
        return false;
    }
    blob->users++;
    return true;
}

uint64_t quorum_blob_put(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                         struct bytes piece)
{
    const struct quorum_io *io = &quorum->options.io;
    struct blob *blob = blob_find(quorum, ref);
    uint8_t room[BLOB_PIECE_KEY_SIZE], checksum[CHECKSUM_SIZE];

    quorum->now = now;
    ASSERT(blob != NULL);
    ASSERT(blob->users > 0);
    ASSERT(piece.size == blob_piece_size(ref, blob->have));
    struct bytes key = piece_key(ref, blob->have, room);
    be64_set(checksum, hash_xxh3_2(key, piece));
    io->put_piece(io->context, key, (struct bytes){checksum, sizeof(checksum)}, piece);
    note_put(quorum, blob, blob->have);
    return blob_pace(quorum, piece.size);
}

void quorum_blob_use(struct quorum *quorum, struct now now, const struct blob_ref *ref)
{
    struct blob *blob = blob_find(quorum, ref);

    quorum->now = now;
    if (blob != NULL) {
        blob->users++;
    }
}

void quorum_blob_leave(struct quorum *quorum, struct now now, const struct blob_ref *ref, bool done)
{
    struct blob *blob = blob_find(quorum, ref);

    quorum->now = now;
    if (blob != NULL && blob->users > 0) {
        blob->users--;
        blob->keep_until_ns = MAX(blob->keep_until_ns, done ? now.ns + BLOB_KEEP_S * SECOND : 0);
        blob_wake(quorum, blob, now.ns);
    }
}

uint64_t quorum_blob_read(struct quorum *quorum, struct now now, const struct blob_ref *ref,
                          uint32_t index, uint64_t token)
{
    const struct quorum_io *io = &quorum->options.io;
    struct blob *blob = blob_find(quorum, ref);
    size_t size = ref->piece_size; /* Who is told that there is none gives `ref` up. */

    quorum->now = now;
    /* What is being fetched is read as it comes; a piece may not have reached its file yet. */
    if (blob != NULL && (blob->whole || blob->wanted) && index < blob->have) {
        blob_read(quorum, blob, index,
                  &(struct blob_reader){.member = QUORUM_MEMBER_NONE, .request = token});
    } else {
        io->piece(io->context, token,
                  blob != NULL && blob->wanted ? ERR_WOULD_BLOCK : ERR_NOT_FOUND,
                  (struct bytes){NULL, 0});
    }
    return blob_pace(quorum, size);
}
