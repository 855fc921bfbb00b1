#include "keyspace/snapshot/changes.h"

#include "base/hash.h"
#include "base/mutant.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

#include <stdlib.h>

enum {
    FORMAT = 1,
    KEYS_BYTES_MAX = 8 * 1024 * 1024, /* A partition with more changed keys is read whole. */
    KEY_OVERHEAD = 48,                /* The memory of a key in `found` and `by_hash`. */
    AGAIN_BYTES_MAX = 64 * 1024,
    ARENA_BLOCK_SIZE = 4096,
    DATABASE_PREFIX_SIZE = 3,
};

struct cursor {
    bool is_exact;
    struct bytes encoded_vector;
    struct dotset vector, stored;
    struct reader keys;
};

/* The caller releases `*out` in any case. */
static bool cursor_decode(struct bytes bytes, struct cursor *out)
{
    struct reader in = reader_of(bytes);

    *out = (struct cursor){0};
    if (reader_u8(&in) != FORMAT) {
        return false;
    }
    out->is_exact = reader_u8(&in) == 1;
    const uint8_t *start = in.at;
    if (in.failed || dotset_decode(&out->vector, &in, UINT32_MAX) != OK) {
        return false;
    }
    out->encoded_vector = (struct bytes){start, (size_t)(in.at - start)};
    bool is_ok = dotset_decode(&out->stored, &in, UINT32_MAX) == OK;
    out->keys = in;
    return is_ok;
}

static void cursor_release(struct cursor *cursor)
{
    dotset_release(&cursor->vector);
    dotset_release(&cursor->stored);
}

struct bytes snapshot_cursor_vector(struct bytes bytes)
{
    struct cursor cursor;
    bool is_ok = cursor_decode(bytes, &cursor);

    cursor_release(&cursor);
    return is_ok ? cursor.encoded_vector : BYTES_LITERAL("\0");
}

static const struct snapshot_partition *state_of(const struct snapshot_changes *changes,
                                                 unsigned index)
{
    return snapshot_sources_state(changes->sources, &changes->copies, index);
}

static uint16_t first_slot(const struct snapshot_changes *changes, uint32_t offset)
{
    return slot_partition_first(changes->copies.partition + offset,
                                changes->sources->partitions_count);
}

/* -- The changed keys. */

static void give_up(struct snapshot_changes *changes)
{
    changes->replaced = SNAPSHOT_WHOLE;
}

static bool is_in_partition(const struct snapshot_changes *changes, struct bytes key)
{
    return key_has_slot(key) && key_slot(key) >= first_slot(changes, 0) &&
           key_slot(key) < first_slot(changes, 1);
}

/* A flush does not name the keys that it deletes, so its databases are read whole (rule 4 of
 * model/increment_model.py). */
static void add_flush(struct snapshot_changes *changes, uint8_t database)
{
    changes->replaced |=
        database == KEY_DATABASE_ALL ? (1U << QUORUM_DATABASES) - 1 : 1U << database;
}

static void add_key(struct snapshot_changes *changes, struct bytes key)
{
    uint64_t hash = hash_xxh3(key);
    const struct bytes *known = map_get(&changes->by_hash, hash);
    struct key_parts parts;

    if (changes->replaced == SNAPSHOT_WHOLE || (known != NULL && bytes_equal(*known, key))) {
        return;
    }
    if (key_decode(key, &parts) != OK || !is_in_partition(changes, key) ||
        changes->keys.used + changes->by_hash.count * KEY_OVERHEAD > KEYS_BYTES_MAX) {
        give_up(changes);
    } else if (key_is_range_tombstone(key)) {
        add_flush(changes, parts.database);
    } else if (!key_is_cursor(key)) {
        const struct bytes copy = arena_copy_bytes(&changes->keys, key);
        buf_put(&changes->found, &copy, sizeof(copy));
        (void)map_set(&changes->by_hash, hash, arena_copy(&changes->keys, &copy, sizeof(copy)));
    }
}

static bool is_replaced(const struct snapshot_changes *changes, unsigned database)
{
    return database < QUORUM_DATABASES && (changes->replaced >> database & 1) != 0;
}

bool snapshot_changes_is_key(struct bytes prefix)
{
    return prefix.size > DATABASE_PREFIX_SIZE;
}

static int compare_prefixes(const void *a, const void *b)
{
    return bytes_compare(*(const struct bytes *)a, *(const struct bytes *)b);
}

static void make_prefixes(struct snapshot_changes *changes)
{
    struct bytes *keys = (void *)changes->found.data;
    size_t kept = 0;

    for (size_t i = 0; i < changes->found.size / sizeof(*keys); i++) {
        if (!is_replaced(changes, key_database(keys[i]))) {
            keys[kept++] = keys[i];
        }
    }
    changes->found.size = kept * sizeof(*keys);
    for (uint8_t database = 0; database < QUORUM_DATABASES; database++) {
        if (!is_replaced(changes, database)) {
            continue;
        }
        for (uint16_t slot = first_slot(changes, 0); slot < first_slot(changes, 1); slot++) {
            const struct bytes prefix = key_at_database(&changes->keys, slot, database);
            ASSERT(prefix.size == DATABASE_PREFIX_SIZE);
            buf_put(&changes->found, &prefix, sizeof(prefix));
        }
    }
    changes->prefixes = (void *)changes->found.data;
    changes->prefixes_count = changes->found.size / sizeof(*keys);
    if (changes->prefixes_count > 0) {
        qsort(changes->prefixes, changes->prefixes_count, sizeof(*keys), compare_prefixes);
    }
}

/* Choose the log to read next, or end the listing. If all logs have ended and a new dot was in none
 * of them, its key is unknown. The partition is then read whole, or the increment would lack that
 * write. The key of each new dot must be read (rule 2 of model/increment_model.py). */
static void proceed(struct snapshot_changes *changes)
{
    bool is_covered = dotset_covers(&changes->covered, &changes->vector);

    if (changes->position < 0) {
        changes->asked = snapshot_sources_nearest(changes->sources, &changes->copies);
        changes->position = 0;
    }
    if (!is_covered && changes->asked < 0 && !MUTANT(increment_trusts_log)) {
        give_up(changes);
    }
    changes->is_listed = is_covered || changes->asked < 0 || changes->replaced == SNAPSHOT_WHOLE;
    if (!changes->is_listed) {
        return;
    }
    map_release(&changes->by_hash);
    arena_release(&changes->page);
    if (changes->replaced != SNAPSHOT_WHOLE) {
        make_prefixes(changes);
    } else {
        buf_release(&changes->found);
        arena_release(&changes->keys);
    }
}

/* Read repair can store a write whose dot is in no vector, and so in no log. Add the keys of these
 * orphans, and the databases of new flushes. A copy's list of orphans can be incomplete, so give up
 * if it has stored a dot that is in no vector, is not listed, and was not already in `explained` at
 * the earlier snapshot. Writes that are visible without a dot in any vector must be read too (rule
 * 3 of model/increment_model.py). */
static void add_orphans(struct snapshot_changes *changes, struct dotset *explained)
{
    dotset_join(explained, &changes->vector);
    for (unsigned i = 0; i < changes->copies.count; i++) {
        const struct snapshot_description *description =
            &changes->sources->descriptions[changes->copies.items[i].source];
        const struct snapshot_partition *state = state_of(changes, i);
        for (size_t j = 0; j < description->orphans_count; j++) {
            if (is_in_partition(changes, description->orphans[j].key)) {
                add_key(changes, description->orphans[j].key);
                (void)dotset_add(explained, description->orphans[j].dot);
            }
        }
        for (uint32_t j = 0; j < state->range_tombstones_count; j++) {
            if (!dotset_has(&changes->covered, state->range_tombstones[j].dot)) {
                add_flush(changes, state->range_tombstones[j].database);
            }
        }
    }
    for (unsigned i = 0; i < changes->copies.count; i++) {
        if (!dotset_covers(explained, &state_of(changes, i)->stored)) {
            give_up(changes);
        }
    }
}

/* A committed write that is still locked may have no dot yet, so no log names its key. */
static void add_locked(struct snapshot_changes *changes, const struct snapshot_commits *commits)
{
    const struct bytes end = key_at_slot(&changes->keys, first_slot(changes, 1));
    struct snapshot_commits_cursor locked =
        snapshot_commits_seek(commits, key_at_slot(&changes->keys, first_slot(changes, 0)), end);

    for (; !bytes_equal(locked.key, end) && !MUTANT(increment_ignores_locks);
         snapshot_commits_advance(&locked)) {
        add_key(changes, locked.key);
    }
}

void snapshot_changes_init(struct snapshot_changes *changes, const struct snapshot_sources *sources,
                           const struct snapshot_commits *commits, struct snapshot_calls *calls,
                           const struct snapshot_copies *copies, struct bytes encoded)
{
    struct cursor cursor;

    *changes = (struct snapshot_changes){
        .sources = sources, .calls = calls, .copies = *copies, .position = -1, .is_exact = true};
    buf_init(&changes->found, SIZE_MAX);
    buf_init(&changes->again, SIZE_MAX);
    map_init(&changes->by_hash);
    arena_init(&changes->keys, ARENA_BLOCK_SIZE);
    arena_init(&changes->page, ARENA_BLOCK_SIZE);
    for (unsigned i = 0; i < copies->count; i++) {
        dotset_join(&changes->vector, &state_of(changes, i)->vector);
    }
    /* If the cursor has a dot that no copy has, the backup may hold a write that the cluster has
     * lost. No log names its key, so only a whole read removes it from the backup. An increment
     * needs an exact cursor that the vectors cover (rule 1 of model/increment_model.py). */
    if (cursor_decode(encoded, &cursor) && cursor.is_exact &&
        (dotset_covers(&changes->vector, &cursor.vector) || MUTANT(increment_keeps_lost_write))) {
        dotset_copy(&changes->covered, &cursor.vector);
        while (reader_left(&cursor.keys) > 0) {
            add_key(changes, reader_sized(&cursor.keys));
        }
        add_orphans(changes, &cursor.stored);
        add_locked(changes, commits);
    } else {
        give_up(changes);
    }
    cursor_release(&cursor);
    proceed(changes);
}

void snapshot_changes_release(struct snapshot_changes *changes)
{
    snapshot_call_cancel(&changes->call);
    dotset_release(&changes->vector);
    dotset_release(&changes->covered);
    buf_release(&changes->found);
    buf_release(&changes->again);
    map_release(&changes->by_hash);
    arena_release(&changes->keys);
    arena_release(&changes->page);
}

/* -- Reading the logs. */

void snapshot_changes_ask(struct snapshot_changes *changes)
{
    struct arena *arena = &changes->page;
    struct buf covered;

    ASSERT(!changes->is_listed);
    arena_release(arena);
    buf_init(&covered, SIZE_MAX);
    dotset_encode(&changes->covered, &covered);
    const struct snapshot_request request = {
        SNAPSHOT_LOG, bytes_of(arena_printf(arena, "%u", changes->copies.partition)),
        buf_bytes(&covered), bytes_of(arena_printf(arena, "%lld", (long long)changes->position))};
    snapshot_call_start(changes->calls, &changes->call,
                        changes->copies.items[changes->asked].source, &request, arena);
    buf_release(&covered);
}

void snapshot_changes_wait(struct snapshot_changes *changes)
{
    bool is_ok = snapshot_call_wait(changes->calls, &changes->call);
    struct reader in = reader_of(is_ok ? changes->call.body : (struct bytes){NULL, 0});
    int64_t position = (int64_t)reader_be64(&in);
    bool has_advanced = position != changes->position;

    while (reader_left(&in) > 0) {
        struct dot dot = {.actor = reader_be64(&in)};
        dot.counter = reader_varint(&in);
        const struct bytes key = reader_sized(&in);
        in.failed |= dot.counter == 0 || dot.counter > DOT_COUNTER_MAX;
        if (!in.failed && dotset_add(&changes->covered, dot)) {
            has_advanced = true;
            /* The log is read from the running node, so it also has writes that followed the
             * snapshot. Those are left to the next increment. */
            if (dotset_has(&changes->vector, dot)) {
                add_key(changes, key);
            }
        }
    }
    changes->position = in.failed || !has_advanced ? -1 : position;
    changes->copies.items[changes->asked].is_failed = changes->position < 0;
    proceed(changes);
}

/* -- The next cursor (rule 5 of model/increment_model.py). */

void snapshot_changes_note(struct snapshot_changes *changes, struct bytes key,
                           const struct object *object, bool is_partial)
{
    bool is_accounted = !is_partial;

    /* A version whose dot is in no vector can still be aborted or lost, which no log would show.
     * The cursor lists its key, so that the next snapshot reads it again. */
    for (uint32_t i = 0; i < object->versions_count; i++) {
        is_accounted = is_accounted && dotset_has(&changes->vector, object->versions[i].dot);
    }
    if (is_accounted || MUTANT(cursor_lists_no_keys)) {
        return;
    }
    changes->is_exact = changes->is_exact && changes->again.size + key.size <= AGAIN_BYTES_MAX;
    if (changes->is_exact) {
        buf_put_sized(&changes->again, key);
    }
}

void snapshot_changes_put_cursor(const struct snapshot_changes *changes,
                                 const struct snapshot_copies *copies, struct buf *out)
{
    struct dotset vector = {0}, stored = {0};
    bool is_exact = changes->is_exact;

    ASSERT(copies->count == changes->copies.count);
    for (unsigned i = 0; i < copies->count; i++) {
        const struct snapshot_partition *state = state_of(changes, i);
        if (!copies->items[i].is_failed && state->trust == SNAPSHOT_INTACT) {
            dotset_join(&vector, &state->vector);
            dotset_join(&stored, &state->stored);
        }
        /* A flush whose dot is in no vector may yet be lost. The keys that it has deleted would
         * return without a log entry, so the next snapshot must read the partition whole. */
        for (uint32_t j = 0; j < state->range_tombstones_count; j++) {
            is_exact = is_exact && dotset_has(&changes->vector, state->range_tombstones[j].dot);
        }
    }
    /* If only a failed or damaged copy has some dot, it is unknown whether that write was read. */
    is_exact = is_exact && dotset_covers(&vector, &changes->vector);
    buf_put_u8(out, FORMAT);
    buf_put_u8(out, is_exact);
    dotset_encode(&vector, out);
    dotset_encode(dotset_covers(&vector, &stored) ? &(struct dotset){0} : &stored, out);
    buf_put_bytes(out, is_exact ? buf_bytes(&changes->again) : (struct bytes){NULL, 0});
    dotset_release(&vector);
    dotset_release(&stored);
}
