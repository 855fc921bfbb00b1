/* cli/bulk/sibling_writer.c - writes keys with all their siblings to a cluster.
 *
 * Siblings are collected, and written in passes. Pass 0 deletes the keys, and pass n writes the
 * n-th sibling of every key. Each sibling is thus newer than the one before it, as it was
 * originally. RF.SET adds a sibling each time that it is repeated, so the keys whose writes were
 * uncertain go through another round of all passes.
 *
 * No command writes several siblings at once, so an interruption can leave a key with only the
 * older ones. A client that resolves siblings can produce the same value. A key with several
 * siblings therefore has a mark during the passes, which is an empty key with its temporary name.
 */
#include "cli/bulk/sibling_writer.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/bulk/large_value.h"
#include "cli/bulk/loader.h"
#include "redis/rdb/file.h"

#include <hiredis/hiredis.h>

enum {
    SIBLINGS_SIZE = 16 << 20,
    LIVE_SIBLINGS_SIZE = 256 << 10, /* Clients can write between the passes, so those are short. */
    ROUNDS_MAX = 20,
};

struct sibling_writer {
    struct loader *loader;
    /* For each key: database | size | key | count | size | list of siblings, with varints. */
    struct buf siblings;
    bool are_absent; /* No key in `siblings` exists. */
    /* Two sets of the hashes of keys with siblings. */
    struct map selected;  /* The keys of the current round; empty in the first, which has all. */
    struct map uncertain; /* The keys that may have got a sibling twice in the current round. */
};

/* One key of `siblings`. */
struct entry {
    struct bytes encoded, key;
    unsigned database;
    uint64_t count;
    struct reader values; /* For rdb_sibling_next. */
};

/* Read the next key of a reader of `siblings`. Return false at the end. */
static bool entry_next(struct reader *in, struct entry *entry)
{
    struct reader start = *in;

    if (reader_left(in) == 0) {
        return false;
    }
    entry->database = (unsigned)reader_varint(in);
    entry->key = reader_sized(in);
    entry->count = reader_varint(in);
    entry->values = reader_of(reader_sized(in));
    entry->encoded = reader_bytes(&start, reader_left(&start) - reader_left(in));
    return true;
}

struct sibling_writer *sibling_writer_new(struct loader *loader, bool is_target_empty)
{
    struct sibling_writer *writer = mem_alloc_zero(1, sizeof(*writer));

    writer->loader = loader;
    writer->are_absent = is_target_empty || loader_existing(loader) == EXISTING_KEPT;
    buf_init(&writer->siblings, SIZE_MAX);
    map_init(&writer->selected);
    map_init(&writer->uncertain);
    return writer;
}

static void on_uncertain(void *context, unsigned database, struct bytes key)
{
    struct sibling_writer *writer = context;

    (void)map_set(&writer->uncertain, hash_seeded(key, database), writer);
}

/* Run one pass over the siblings. Return the most that any key has. */
static uint64_t run_pass(struct sibling_writer *writer, uint64_t pass)
{
    char digits[RDB_INTEGER_TEXT_SIZE];
    struct rdb_sibling sibling;
    struct entry entry;
    uint64_t most = 0;

    for (struct reader in = reader_of(buf_bytes(&writer->siblings)); entry_next(&in, &entry);) {
        bool is_selected =
            writer->selected.count == 0 ||
            map_get(&writer->selected, hash_seeded(entry.key, entry.database)) != NULL;
        most = MAX(most, entry.count);
        for (uint64_t number = 1; rdb_sibling_next(&entry.values, &sibling); number++) {
            if (is_selected && number == MAX(pass, 1U)) {
                const struct bytes argv[] = {bytes_of(pass == 0 ? "DEL" : "RF.SET"), entry.key,
                                             sibling.value, BYTES_LITERAL("PXAT"),
                                             rdb_format_integer(sibling.expiry_ms, digits)};
                (void)loader_send(writer->loader, entry.database, argv,
                                  pass == 0                ? 2
                                  : sibling.expiry_ms == 0 ? 3
                                                           : 5);
            }
        }
    }
    return most;
}

static bool run_round(struct sibling_writer *writer, uint64_t first_pass)
{
    bool is_ok = true;

    for (uint64_t pass = first_pass, last = 1; is_ok && pass <= last; pass++) {
        loader_watch_uncertain(writer->loader, pass > 0 ? on_uncertain : NULL, writer);
        last = run_pass(writer, pass);
        is_ok = loader_flush(writer->loader);
    }
    loader_watch_uncertain(writer->loader, NULL, NULL);
    return is_ok;
}

/* Set or delete the marks of `entries`. A user who may not write the marks does without them.
 * So does a follower, which writes an unfinished key again. Return false if the loader has stopped.
 */
static bool set_marks(struct loader *loader, struct bytes entries, bool are_set)
{
    char name[LARGE_VALUE_NAME_SIZE];
    struct entry entry;
    struct buf refused;

    buf_init(&refused, SIZE_MAX);
    for (struct reader in = reader_of(entries); entry_next(&in, &entry);) {
        if (entry.count > 1 && loader_hides_parts(loader)) {
            const struct bytes argv[] = {bytes_of(are_set ? "SET" : "DEL"),
                                         large_value_temporary_name(entry.key, name),
                                         BYTES_LITERAL("")};
            (void)loader_try(loader, entry.database, argv, are_set ? 3 : 2, entry.key, &refused);
        }
    }
    bool is_running = loader_flush(loader);
    buf_release(&refused);
    return is_running;
}

static void collect_if_marked(void *context, struct bytes note, const redisReply *reply)
{
    if (reply->type == REDIS_REPLY_INTEGER && reply->integer != 0) {
        buf_put_bytes(context, note);
    }
}

/* A key with a mark may have been left between two passes, or written by a client since. It counts
 * as unfinished only if its value is that of an older sibling. */
static void collect_if_unfinished(void *context, struct bytes note, const redisReply *reply)
{
    struct reader in = reader_of(note);
    bool is_sibling = false, is_newest = false;
    struct entry entry;

    if (reply->type != REDIS_REPLY_STRING || !entry_next(&in, &entry)) {
        return;
    }
    for (struct rdb_sibling sibling; rdb_sibling_next(&entry.values, &sibling);) {
        is_newest = bytes_equal(sibling.value, redis_reply_bytes(reply));
        is_sibling |= is_newest;
    }
    if (is_sibling && !is_newest) {
        buf_put_bytes(context, note);
    }
}

/* Delete those keys of `siblings` that have a mark and are unfinished, and then all marks. Return
 * false if the loader has stopped. */
static bool delete_unfinished(struct sibling_writer *writer)
{
    struct loader *loader = writer->loader;
    struct buf marked, unfinished;
    const struct loader_answer on_mark = {collect_if_marked, &marked};
    const struct loader_answer on_value = {collect_if_unfinished, &unfinished};
    char name[LARGE_VALUE_NAME_SIZE];
    struct entry entry;

    buf_init(&marked, SIZE_MAX);
    buf_init(&unfinished, SIZE_MAX);
    for (struct reader in = reader_of(buf_bytes(&writer->siblings)); entry_next(&in, &entry);) {
        if (entry.count > 1) {
            const struct bytes argv[] = {BYTES_LITERAL("EXISTS"),
                                         large_value_temporary_name(entry.key, name)};
            (void)loader_ask(loader, entry.database, argv, 2, entry.encoded, &on_mark);
        }
    }
    (void)!loader_flush(loader);
    for (struct reader in = reader_of(buf_bytes(&marked)); entry_next(&in, &entry);) {
        const struct bytes argv[] = {BYTES_LITERAL("GET"), entry.key};
        (void)loader_ask(loader, entry.database, argv, 2, entry.encoded, &on_value);
    }
    (void)!loader_flush(loader);
    for (struct reader in = reader_of(buf_bytes(&unfinished)); entry_next(&in, &entry);) {
        const struct bytes argv[] = {BYTES_LITERAL("DEL"), entry.key};
        (void)loader_send(loader, entry.database, argv, 2);
    }
    bool is_running =
        loader_flush(loader) && set_marks(loader, buf_bytes(&marked), false /* are_set */);
    buf_release(&unfinished);
    buf_release(&marked);
    return is_running;
}

/* Empty `siblings`. The keys that do not exist return to it as the replies arrive. */
static void probe_siblings(struct sibling_writer *writer)
{
    struct buf all = writer->siblings;
    struct entry entry;

    buf_init(&writer->siblings, SIZE_MAX);
    for (struct reader in = reader_of(buf_bytes(&all)); entry_next(&in, &entry);) {
        (void)loader_probe(writer->loader, entry.database, entry.key, entry.encoded,
                           &writer->siblings);
    }
    buf_release(&all);
}

/* Run rounds until no write is uncertain. Return false if the loader has stopped. */
static bool run_rounds(struct sibling_writer *writer)
{
    bool is_ok = run_round(writer, writer->are_absent ? 1 : 0);

    for (unsigned rounds = 1; is_ok && writer->uncertain.count > 0; rounds++) {
        if (rounds == ROUNDS_MAX) {
            loader_stop(writer->loader, "the writes of %zu keys with siblings keep failing",
                        writer->uncertain.count);
            return false;
        }
        map_release(&writer->selected);
        writer->selected = writer->uncertain;
        map_init(&writer->uncertain);
        is_ok = run_round(writer, 0);
    }
    map_release(&writer->selected);
    map_init(&writer->selected);
    return is_ok;
}

static bool write_siblings(struct sibling_writer *writer)
{
    struct loader *loader = writer->loader;

    if (loader_existing(loader) == EXISTING_KEPT && delete_unfinished(writer)) {
        probe_siblings(writer);
    }
    if (!loader_flush(loader) ||
        !set_marks(loader, buf_bytes(&writer->siblings), true /* are_set */)) {
        return false;
    }
    uint64_t failures_count = loader_failures_count(loader);
    if (!run_rounds(writer)) {
        return false;
    }
    bool is_running;
    if (loader_failures_count(loader) > failures_count) {
        is_running = delete_unfinished(writer);
    } else {
        is_running = set_marks(loader, buf_bytes(&writer->siblings), false /* are_set */);
    }
    buf_clear(&writer->siblings);
    return is_running;
}

static void put_if_live(struct buf *list, struct rdb_sibling sibling, int64_t now_ms,
                        uint64_t *count)
{
    if (sibling.expiry_ms == 0 || sibling.expiry_ms > now_ms) {
        rdb_sibling_put(list, sibling);
        (*count)++;
    }
}

void sibling_writer_add(struct sibling_writer *writer, const struct rdb_record *record)
{
    int64_t now_ms = loader_now_ms(writer->loader);
    struct reader in = reader_of(record->siblings);
    uint64_t count = 0;
    struct buf live;

    ASSERT(record->is_causal);
    buf_init(&live, SIZE_MAX);
    for (struct rdb_sibling older; rdb_sibling_next(&in, &older);) {
        put_if_live(&live, older, now_ms, &count);
    }
    put_if_live(&live, (struct rdb_sibling){record->expiry_ms, record->body}, now_ms, &count);
    if (count > 0) {
        buf_put_varint(&writer->siblings, record->database);
        buf_put_sized(&writer->siblings, record->key);
        buf_put_varint(&writer->siblings, count);
        buf_put_varint(&writer->siblings, live.size);
        buf_put_bytes(&writer->siblings, buf_bytes(&live));
    }
    buf_release(&live);
    size_t size_max =
        loader_existing(writer->loader) == EXISTING_UNUSED ? SIBLINGS_SIZE : LIVE_SIBLINGS_SIZE;
    if (writer->siblings.size >= size_max) {
        (void)write_siblings(writer);
    }
}

bool sibling_writer_finish(struct sibling_writer *writer)
{
    bool is_ok = writer->siblings.size == 0 || write_siblings(writer);

    buf_release(&writer->siblings);
    map_release(&writer->selected);
    map_release(&writer->uncertain);
    mem_free(writer);
    return is_ok;
}
