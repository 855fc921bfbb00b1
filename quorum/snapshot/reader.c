#include "quorum/snapshot/reader.h"

#include "quorum/record/key.h"
#include "ring/slot.h"

enum { ARENA_BLOCK_SIZE = 64 * 1024 };

void snapshot_reader_init(struct snapshot_reader *reader, struct snapshot_sources *sources,
                          struct snapshot_io io)
{
    ASSERT(sources->partitions_count > 0);
    *reader = (struct snapshot_reader){.sources = sources, .io = io};
    snapshot_commits_load(&reader->commits, sources, io);
}

void snapshot_reader_release(struct snapshot_reader *reader)
{
    snapshot_commits_release(&reader->commits);
}

/* Record why the copies could not supply something, and return false. */
static bool fail(struct snapshot_reader *reader, const struct snapshot_copies *copies)
{
    reader->failure = snapshot_sources_have_quorum(reader->sources, copies)
                          ? SNAPSHOT_FAILURE_CORRUPT
                          : SNAPSHOT_FAILURE_QUORUM;
    reader->failed_partition = copies->partition;
    return false;
}

static struct snapshot_copies copies_of(const struct snapshot_reader *reader, struct bytes key)
{
    const struct snapshot_sources *sources = reader->sources;

    return snapshot_sources_copies(sources,
                                   slot_partition(key_slot(key), sources->partitions_count));
}

static void send_to_all(struct snapshot_reader *reader, const struct snapshot_copies *copies,
                        const struct snapshot_request *request)
{
    for (unsigned i = 0; i < copies->count; i++) {
        reader->io.send(reader->io.context, copies->items[i].source, request);
    }
}

/* Put each source's next reply into the `record` of its copy. */
static void receive_from_all(struct snapshot_reader *reader, struct snapshot_copies *copies,
                             struct arena *arena)
{
    for (unsigned i = 0; i < copies->count; i++) {
        struct snapshot_copy *copy = &copies->items[i];
        copy->record = (struct bytes){NULL, 0};
        copy->is_failed =
            !reader->io.receive(reader->io.context, copy->source, arena, &copy->record);
    }
}

/* Set `*object` to the committed versions of the records in `copies`. */
static bool read_committed(struct snapshot_reader *reader, struct snapshot_copies *copies,
                           struct bytes key, struct arena *arena, struct object *object)
{
    snapshot_commits_find(&reader->commits, key, copies);
    if (!snapshot_sources_merge(reader->sources, copies, key, arena, object)) {
        return fail(reader, copies);
    }
    snapshot_sources_apply_range_tombstones(reader->sources, copies, key, arena, object);
    return true;
}

bool snapshot_reader_get(struct snapshot_reader *reader, const struct bytes *keys, unsigned count,
                         struct arena *arena, struct object *objects)
{
    ASSERT(count >= 1);
    ASSERT(count <= SNAPSHOT_GET_KEYS_MAX);
    struct snapshot_copies *copies = ARENA_ARRAY(arena, struct snapshot_copies, count);

    for (unsigned i = 0; i < count; i++) {
        copies[i] = i == 0 ? copies_of(reader, keys[0]) : copies[0];
        send_to_all(reader, &copies[i],
                    &(struct snapshot_request){.action = SNAPSHOT_GET, .key = keys[i]});
    }
    /* All replies are received first, so that a failure leaves none in flight. */
    for (unsigned i = 0; i < count; i++) {
        receive_from_all(reader, &copies[i], arena);
    }
    for (unsigned i = 0; i < count; i++) {
        if (!read_committed(reader, &copies[i], keys[i], arena, &objects[i])) {
            return false;
        }
    }
    return true;
}

/* -- Scanning. */

/* The position in one source's batch. */
struct cursor {
    struct reader in;
    struct bytes key, record; /* The key is empty at the end of the batch. */
};

/* One batch from each copy of a partition. */
struct round {
    struct snapshot_copies copies;
    struct cursor cursors[QUORUM_REPLICAS_MAX];
    struct bytes end; /* All batches are complete below this key. */
    /* A key that a transaction creates may be in no batch. */
    struct snapshot_commits_cursor locked;
};

static void cursor_advance(struct cursor *cursor)
{
    bool is_over = reader_left(&cursor->in) == 0;

    cursor->key = is_over ? (struct bytes){NULL, 0} : snapshot_batch_field(&cursor->in);
    cursor->record = is_over ? (struct bytes){NULL, 0} : snapshot_batch_field(&cursor->in);
    if (!is_over && (cursor->record.size == 0 || !key_has_slot(cursor->key))) {
        cursor->in.failed = true;
    }
}

/* Fetch the batches from `from` on, and lower round->end to the first key that one of them lacks.
 * The rest of a longer batch is discarded, so that no state outlives a failed source. */
static void round_fetch(struct snapshot_reader *reader, struct round *round, struct bytes from,
                        struct arena *arena)
{
    send_to_all(reader, &round->copies,
                &(struct snapshot_request){SNAPSHOT_SCAN, from, round->end});
    receive_from_all(reader, &round->copies, arena);
    for (unsigned i = 0; i < round->copies.count; i++) {
        struct snapshot_copy *copy = &round->copies.items[i];
        struct cursor *cursor = &round->cursors[i];
        cursor->in = reader_of(copy->record);
        struct bytes next = snapshot_batch_field(&cursor->in);
        cursor_advance(cursor);
        copy->is_failed = copy->is_failed || cursor->in.failed ||
                          (next.size > 0 && bytes_compare(next, from) <= 0);
        if (!copy->is_failed && next.size > 0 && bytes_compare(next, round->end) < 0) {
            round->end = next;
        }
    }
    round->locked = snapshot_commits_seek(&reader->commits, from, round->end);
}

/* Put the records of the least key into the copies. Return that key, or no bytes at the end. */
static struct bytes round_next(struct round *round)
{
    struct bytes least = round->locked.key;

    for (unsigned i = 0; i < round->copies.count; i++) {
        const struct cursor *cursor = &round->cursors[i];
        struct snapshot_copy *copy = &round->copies.items[i];
        copy->is_failed = copy->is_failed || cursor->in.failed;
        if (!copy->is_failed && cursor->key.size > 0 && bytes_compare(cursor->key, least) < 0) {
            least = cursor->key;
        }
    }
    if (bytes_equal(least, round->end)) {
        return (struct bytes){NULL, 0};
    }
    if (bytes_equal(least, round->locked.key)) {
        snapshot_commits_advance(&round->locked);
    }
    for (unsigned i = 0; i < round->copies.count; i++) {
        struct cursor *cursor = &round->cursors[i];
        bool has_key = bytes_equal(cursor->key, least);
        round->copies.items[i].record = has_key ? cursor->record : (struct bytes){NULL, 0};
        if (has_key) {
            cursor_advance(cursor);
        }
    }
    return least;
}

static bool round_visit(struct snapshot_reader *reader, struct round *round,
                        struct snapshot_visitor visitor, struct arena *arena)
{
    for (struct bytes key; (key = round_next(round)).size > 0;) {
        struct object object;
        if (key_is_range_tombstone(key)) {
            continue;
        }
        if (!read_committed(reader, &round->copies, key, arena, &object) ||
            !visitor.visit(visitor.context, key, &object)) {
            return false;
        }
    }
    /* Only a quorum proves that the range has no other key. */
    return snapshot_sources_have_quorum(reader->sources, &round->copies) ||
           fail(reader, &round->copies);
}

bool snapshot_reader_scan(struct snapshot_reader *reader, uint16_t partition,
                          struct snapshot_visitor visitor)
{
    uint32_t partitions_count = reader->sources->partitions_count;
    uint8_t end_slot[2];
    const struct bytes end = {end_slot, sizeof(end_slot)};
    struct arena arena;
    struct buf from;
    bool is_ok = true;

    ASSERT(partition < partitions_count);
    arena_init(&arena, ARENA_BLOCK_SIZE);
    buf_init(&from, SIZE_MAX);
    buf_put_be16(&from, slot_partition_first(partition, partitions_count));
    be16_set(end_slot, slot_partition_first(partition + 1U, partitions_count));
    while (is_ok && !bytes_equal(buf_bytes(&from), end)) {
        struct round round = {.copies = snapshot_sources_copies(reader->sources, partition),
                              .end = end};
        round_fetch(reader, &round, buf_bytes(&from), &arena);
        is_ok = round_visit(reader, &round, visitor, &arena);
        buf_clear(&from);
        buf_put_bytes(&from, round.end);
        arena_reset(&arena);
    }
    buf_release(&from);
    arena_release(&arena);
    return is_ok;
}
