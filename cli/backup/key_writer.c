/* cli/backup/key_writer.c - writes values to a cluster, with their siblings.
 *
 * Siblings are collected, and written in passes. Pass 0 deletes the keys, and pass n writes the
 * n-th sibling of every key. Each sibling is thus newer than the one before it, as it was
 * originally. RF.SET adds a sibling each time that it is repeated, so the keys whose writes were
 * uncertain go through another round of all passes. */
#include "cli/backup/key_writer.h"

#include "base/hash.h"
#include "base/map.h"
#include "cli/backup/frame.h"
#include "cli/bulk/snapshot.h"
#include "config/options.h"

enum {
    SIBLINGS_SIZE = 16 << 20,
    LIVE_SIBLINGS_SIZE = 256 << 10, /* Clients can write between the passes, so those are short. */
    ROUNDS_MAX = 20,
};

struct key_writer {
    struct loader *loader;
    struct snapshot *plain; /* Writes all other values. */
    struct snapshot_options options;
    struct snapshot_counts counts;
    /* For each key: database | key | count | (expiry time | value)..., as varints and fields. */
    struct buf siblings;
    bool are_absent; /* No key in `siblings` exists. */
    /* Two sets of the hashes of keys with siblings. */
    struct map selected;  /* The keys of the current round; empty in the first, which has all. */
    struct map uncertain; /* The keys that may have got a sibling twice in the current round. */
};

struct key_writer *key_writer_new(struct loader *loader)
{
    struct key_writer *writer = mem_alloc_zero(1, sizeof(*writer));

    writer->loader = loader;
    writer->plain = snapshot_new();
    writer->are_absent = loader_existing(loader) == EXISTING_KEPT;
    buf_init(&writer->siblings, SIZE_MAX);
    map_init(&writer->selected);
    map_init(&writer->uncertain);
    snapshot_begin(writer->plain, loader, &writer->options, &writer->counts);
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
    uint64_t most = 0;

    for (struct reader in = reader_of(buf_bytes(&writer->siblings)); reader_left(&in) > 0;) {
        unsigned database = (unsigned)reader_varint(&in);
        const struct bytes key = frame_field(&in);
        uint64_t count = reader_varint(&in);
        bool is_selected = writer->selected.count == 0 ||
                           map_get(&writer->selected, hash_seeded(key, database)) != NULL;
        most = MAX(most, count);
        for (uint64_t number = 1; number <= count; number++) {
            int64_t expiry_ms = (int64_t)reader_varint(&in);
            const struct bytes value = frame_field(&in);
            if (is_selected && number == MAX(pass, 1U)) {
                const struct bytes argv[] = {bytes_of(pass == 0 ? "DEL" : "RF.SET"), key, value,
                                             BYTES_LITERAL("PXAT"),
                                             rdb_format_integer(expiry_ms, digits)};
                (void)loader_send(writer->loader, database, argv,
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

/* Empty `siblings`. The keys that do not exist return to it as the replies arrive. */
static void probe_siblings(struct key_writer *writer)
{
    struct buf all = writer->siblings;

    buf_init(&writer->siblings, SIZE_MAX);
    for (struct reader in = reader_of(buf_bytes(&all)); reader_left(&in) > 0;) {
        size_t start = all.size - reader_left(&in);
        unsigned database = (unsigned)reader_varint(&in);
        const struct bytes key = frame_field(&in);
        for (uint64_t count = reader_varint(&in); count > 0; count--) {
            (void)reader_varint(&in);
            (void)frame_field(&in);
        }
        (void)loader_probe(writer->loader, database, key,
                           (struct bytes){all.data + start, all.size - reader_left(&in) - start},
                           &writer->siblings);
    }
    buf_release(&all);
}

static bool write_siblings(struct key_writer *writer)
{
    if (loader_existing(writer->loader) == EXISTING_KEPT) {
        probe_siblings(writer);
    }
    bool is_ok = loader_flush(writer->loader) && run_round(writer, writer->are_absent ? 1 : 0);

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
    buf_clear(&writer->siblings);
    return is_ok;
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

    /* snapshot_add reports a database that does not exist. */
    if (!value->is_causal || value->records->database >= OPTIONS_DATABASES_COUNT) {
        return snapshot_add(writer->plain, value->records);
    }
    add_siblings(writer, value);
    size_t size_max =
        loader_existing(writer->loader) == EXISTING_UNUSED ? SIBLINGS_SIZE : LIVE_SIBLINGS_SIZE;
    return writer->siblings.size < size_max ? loader_tick(writer->loader) : write_siblings(writer);
}

bool key_writer_finish(struct key_writer *writer, struct key_writer_counts *counts)
{
    bool is_ok = snapshot_end(writer->plain) && write_siblings(writer);
    uint64_t kept = loader_kept_count(writer->loader);

    *counts =
        (struct key_writer_counts){.keys = writer->counts.keys - MIN(kept, writer->counts.keys),
                                   .kept = kept,
                                   .expired = writer->counts.expired,
                                   .libraries = writer->counts.libraries};
    snapshot_free(writer->plain);
    buf_release(&writer->siblings);
    map_release(&writer->selected);
    map_release(&writer->uncertain);
    mem_free(writer);
    return is_ok;
}
