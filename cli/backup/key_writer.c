/* cli/backup/key_writer.c - writes values to a cluster, with their siblings.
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
#include "cli/backup/key_writer.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/backup/frame.h"
#include "cli/bulk/large_value.h"
#include "cli/bulk/rdb_import.h"
#include "config/options.h"

#include <hiredis/hiredis.h>

enum {
    SIBLINGS_SIZE = 16 << 20,
    LIVE_SIBLINGS_SIZE = 256 << 10, /* Clients can write between the passes, so those are short. */
    ROUNDS_MAX = 20,
};

struct key_writer {
    struct loader *loader;
    struct rdb_import *plain; /* Writes all other values. */
    struct rdb_import_options options;
    struct rdb_import_counts counts;
    /* For each key: database | key | count | (expiry time | value)..., as varints and fields. */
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
    struct reader values; /* Its expiry times and values. */
};

/* Read the next key of a reader of `siblings`. Return false at the end. */
static bool entry_next(struct reader *in, struct entry *entry)
{
    struct reader start = *in;

    if (reader_left(in) == 0) {
        return false;
    }
    entry->database = (unsigned)reader_varint(in);
    entry->key = frame_field(in);
    entry->count = reader_varint(in);
    entry->values = *in;
    for (uint64_t i = 0; i < entry->count; i++) {
        (void)reader_varint(in);
        (void)frame_field(in);
    }
    entry->encoded = reader_bytes(&start, reader_left(&start) - reader_left(in));
    return true;
}

struct key_writer *key_writer_new(struct loader *loader)
{
    struct key_writer *writer = mem_alloc_zero(1, sizeof(*writer));

    writer->loader = loader;
    writer->plain = rdb_import_new();
    writer->are_absent = loader_existing(loader) == EXISTING_KEPT;
    buf_init(&writer->siblings, SIZE_MAX);
    map_init(&writer->selected);
    map_init(&writer->uncertain);
    rdb_import_begin(writer->plain, loader, &writer->options, &writer->counts);
    return writer;
}

void key_writer_expect_empty(struct key_writer *writer)
{
    writer->are_absent = true;
}

static void on_uncertain(void *context, unsigned database, struct bytes key)
{
    struct key_writer *writer = context;

    (void)map_set(&writer->uncertain, hash_seeded(key, database), writer);
}

/* Run one pass over the siblings. Return the most that any key has. */
static uint64_t run_pass(struct key_writer *writer, uint64_t pass)
{
    char digits[RDB_INTEGER_TEXT_SIZE];
    struct entry entry;
    uint64_t most = 0;

    for (struct reader in = reader_of(buf_bytes(&writer->siblings)); entry_next(&in, &entry);) {
        bool is_selected =
            writer->selected.count == 0 ||
            map_get(&writer->selected, hash_seeded(entry.key, entry.database)) != NULL;
        most = MAX(most, entry.count);
        for (uint64_t number = 1; number <= entry.count; number++) {
            int64_t expiry_ms = (int64_t)reader_varint(&entry.values);
            const struct bytes value = frame_field(&entry.values);
            if (is_selected && number == MAX(pass, 1U)) {
                const struct bytes argv[] = {bytes_of(pass == 0 ? "DEL" : "RF.SET"), entry.key,
                                             value, BYTES_LITERAL("PXAT"),
                                             rdb_format_integer(expiry_ms, digits)};
                (void)loader_send(writer->loader, entry.database, argv,
                                  pass == 0        ? 2
                                  : expiry_ms == 0 ? 3
                                                   : 5);
            }
        }
    }
    return most;
}

static bool run_round(struct key_writer *writer, uint64_t first_pass)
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
 * Return false if the loader has stopped. */
static bool set_marks(struct loader *loader, struct bytes entries, bool are_set)
{
    char name[LARGE_VALUE_NAME_SIZE];
    struct entry entry;
    struct buf refused;

    buf_init(&refused, SIZE_MAX);
    for (struct reader in = reader_of(entries); entry_next(&in, &entry);) {
        if (entry.count > 1) {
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
    for (uint64_t i = 0; i < entry.count; i++) {
        (void)reader_varint(&entry.values);
        is_newest = bytes_equal(frame_field(&entry.values), redis_reply_bytes(reply));
        is_sibling |= is_newest;
    }
    if (is_sibling && !is_newest) {
        buf_put_bytes(context, note);
    }
}

/* Delete those keys of `siblings` that have a mark and are unfinished, and then all marks. Return
 * false if the loader has stopped. */
static bool delete_unfinished(struct key_writer *writer)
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
static void probe_siblings(struct key_writer *writer)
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
static bool run_rounds(struct key_writer *writer)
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

static bool write_siblings(struct key_writer *writer)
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

static bool is_live(const struct rdb_record *record, int64_t now_ms)
{
    return record->expiry_ms == 0 || record->expiry_ms > now_ms;
}

static void add_siblings(struct key_writer *writer, const struct value *value)
{
    const struct rdb_record *records = value->records;
    int64_t now_ms = loader_now_ms(writer->loader);
    struct buf *note = &writer->siblings;
    uint32_t count = 0;

    for (uint32_t i = 0; i < value->count; i++) {
        count += is_live(&records[i], now_ms);
    }
    *(count > 0 ? &writer->counts.keys : &writer->counts.expired) += 1;
    if (count == 0) {
        return;
    }
    if (is_live(&records[value->count - 1], now_ms)) {
        loader_expect_key(writer->loader, &records[value->count - 1]);
    }
    buf_put_varint(note, records->database);
    frame_put_field(note, records->key);
    buf_put_varint(note, count);
    for (uint32_t i = 0; i < value->count; i++) {
        if (is_live(&records[i], now_ms)) {
            buf_put_varint(note, (uint64_t)records[i].expiry_ms);
            frame_put_field(note, records[i].body);
        }
    }
}

bool key_writer_take(void *context, const struct value *value)
{
    struct key_writer *writer = context;

    /* If the database does not exist, rdb_import_add reports the key, even one with siblings. */
    if (!value->is_causal || value->records->database >= OPTIONS_DATABASES_COUNT) {
        return rdb_import_add(writer->plain, value->records);
    }
    add_siblings(writer, value);
    size_t size_max =
        loader_existing(writer->loader) == EXISTING_UNUSED ? SIBLINGS_SIZE : LIVE_SIBLINGS_SIZE;
    return writer->siblings.size < size_max ? loader_tick(writer->loader) : write_siblings(writer);
}

bool key_writer_finish(struct key_writer *writer, struct key_writer_counts *counts)
{
    bool is_ok = rdb_import_end(writer->plain) && write_siblings(writer);
    uint64_t kept = loader_kept_count(writer->loader);

    *counts =
        (struct key_writer_counts){.keys = writer->counts.keys - MIN(kept, writer->counts.keys),
                                   .kept = kept,
                                   .expired = writer->counts.expired,
                                   .libraries = writer->counts.libraries};
    rdb_import_free(writer->plain);
    buf_release(&writer->siblings);
    map_release(&writer->selected);
    map_release(&writer->uncertain);
    mem_free(writer);
    return is_ok;
}
