/* quorum/vnode/journal.c - the journal: what each commit has changed in the state that a start
 * needs. */
#include "quorum/vnode/journal.h"

#include "base/hash.h"
#include "quorum/env/env.h"
#include "quorum/record/key.h"
#include "quorum/record/object.h"
#include "quorum/vnode/group_commit.h"
#include "ring/slot.h"

/* The journal is limited to a share of `write-buffer-bytes`, like the write-ahead log that a start
 * replays. The pages of a checkpoint have at most 1 MB, and usually 400 KB.
 *
 * The first record also lists the queued tombstones, which can take many times that share. The
 * limit therefore counts only the bytes by which the later records exceed the first. Otherwise each
 * few thousand deletes would write the whole queue again. */
enum {
    WRITE_BUFFER_DIVISOR = 8,
    SIZE_PER_RECORD = 256, /* The journal has at most one record for this many bytes. */
    RECORDS_MAX = 16384,
    ENTRY_SIZE_MAX = 80, /* Of the kinds JOURNAL_CONTENT and JOURNAL_COUNTS. */
    ENTRIES_KEEP_SIZE = 256 * 1024,
};

/* The low bits of the first byte of an entry say which fields follow. The others are zero. */
enum {
    HAS_ALL = 1,
    LASTING_IS_ALL = 2,
    HAS_LASTING = 4,
    HAS_TOMBSTONES = 8,
    HAS_RESIDUAL = 16,
    HAS_COST = 32,
};
enum {
    HAS_KEYS = 1,
    HAS_EXPIRES = 2,
    HAS_ENDS = 4,
    HAS_HIDDEN = 8,
    HAS_BYTES = 16,
    HAS_HIDDEN_SIZES = 32, /* Two fields. */
};

static void clear_entries(struct journal *journal)
{
    buf_clear_shrink(&journal->entries, ENTRIES_KEEP_SIZE);
    buf_put_u8(&journal->entries, 0);
}

void journal_init(struct journal *journal, struct group_commit *commit)
{
    *journal = (struct journal){.commit = commit};
    buf_init(&journal->entries, SIZE_MAX);
    clear_entries(journal);
}

void journal_release(struct journal *journal)
{
    buf_release(&journal->entries);
}

/* -- Entries. */

/* Unless `value` is zero, write it at `at` and set `bit` in the entry. Return the next position. */
static uint8_t *put_hash(uint8_t *entry, uint8_t *at, uint8_t bit, uint64_t value)
{
    if (value == 0) {
        return at;
    }
    entry[0] |= bit;
    be64_set(at, value);
    return at + 8;
}

/* Write a signed number as a varint whose lowest bit is the sign (zigzag encoding). */
static uint8_t *put_zigzag(uint8_t *at, uint64_t value)
{
    uint64_t left = value << 1 ^ (0 - (value >> 63));

    for (; left >= 0x80; left >>= 7) {
        *at++ = (uint8_t)(left | 0x80);
    }
    *at = (uint8_t)left;
    return at + 1;
}

/* As put_hash, for a signed number. */
static uint8_t *put_signed(uint8_t *entry, uint8_t *at, uint8_t bit, uint64_t value)
{
    if (value == 0) {
        return at;
    }
    entry[0] |= bit;
    return put_zigzag(at, value);
}

static uint64_t get_signed(struct reader *in, bool is_present)
{
    uint64_t value = is_present ? reader_varint(in) : 0;

    return value >> 1 ^ (0 - (value & 1));
}

void journal_add_content(struct journal *journal, uint32_t slot, const struct content *change)
{
    uint8_t entry[ENTRY_SIZE_MAX];

    entry[0] = JOURNAL_CONTENT;
    be16_set(entry + 1, (uint16_t)slot);
    uint8_t *at = put_hash(entry, entry + 3, HAS_ALL, change->all);
    if (change->lasting == change->all && change->all != 0) {
        entry[0] |= LASTING_IS_ALL;
    } else {
        at = put_hash(entry, at, HAS_LASTING, change->lasting);
    }
    at = put_hash(entry, at, HAS_TOMBSTONES, change->tombstones);
    at = put_hash(entry, at, HAS_RESIDUAL, change->residual);
    at = put_signed(entry, at, HAS_COST, change->cost);
    if (entry[0] != JOURNAL_CONTENT) {
        buf_put(&journal->entries, entry, (size_t)(at - entry));
        group_commit_open(journal->commit);
    }
}

void journal_add_counts(struct journal *journal, uint32_t slot, const struct count_change *change)
{
    uint8_t entry[ENTRY_SIZE_MAX];

    entry[0] = JOURNAL_COUNTS;
    be16_set(entry + 1, (uint16_t)slot);
    entry[3] = change->database;
    uint8_t *at = put_signed(entry, entry + 4, HAS_KEYS, change->keys);
    at = put_signed(entry, at, HAS_EXPIRES, change->expires);
    at = put_signed(entry, at, HAS_ENDS, change->ends_ms);
    at = put_signed(entry, at, HAS_HIDDEN, change->hidden.keys);
    at = put_signed(entry, at, HAS_BYTES, change->bytes);
    if ((change->hidden.expires | change->hidden.bytes) != 0) {
        entry[0] |= HAS_HIDDEN_SIZES;
        at = put_zigzag(put_zigzag(at, change->hidden.expires), change->hidden.bytes);
    }
    if (entry[0] != JOURNAL_COUNTS) {
        buf_put(&journal->entries, entry, (size_t)(at - entry));
        group_commit_open(journal->commit);
    }
}

void journal_add_slot(struct journal *journal, enum journal_kind kind, uint32_t slot)
{
    ASSERT(slot < SLOTS_COUNT);
    buf_put_u8(&journal->entries, (uint8_t)kind);
    buf_put_be16(&journal->entries, (uint16_t)slot);
    group_commit_open(journal->commit);
}

enum journal_kind journal_kind_of(const struct object *object)
{
    for (uint32_t i = 0; i < object->versions_count; i++) {
        const struct version *version = &object->versions[i];
        if (version->kind == VERSION_TOMBSTONE && (version->flags & VERSION_IMPLIED) == 0) {
            return JOURNAL_TOMBSTONE;
        }
    }
    return object->residual_count > 0 ? JOURNAL_TOMBSTONE : JOURNAL_SETTLED;
}

void journal_add_key(struct journal *journal, enum journal_kind kind, struct bytes key)
{
    ASSERT(kind >= JOURNAL_TOMBSTONE);
    ASSERT(kind <= JOURNAL_ORPHAN);
    buf_put_u8(&journal->entries, (uint8_t)kind);
    if (kind == JOURNAL_SETTLED) {
        buf_put_be64(&journal->entries, hash_xxh3(key));
    } else {
        buf_put_sized(&journal->entries, key);
        journal->may_name_keys = true;
    }
    group_commit_open(journal->commit);
}

void journal_add_stored(struct journal *journal, uint32_t slot, const struct dotset *dots)
{
    if (dots->count > 0) {
        journal_add_slot(journal, JOURNAL_STORED, slot);
        dotset_encode(dots, &journal->entries);
    }
}

bool journal_decode(struct reader *in, struct journal_entry *out)
{
    uint8_t first = reader_u8(in);

    *out = (struct journal_entry){.kind = first >= JOURNAL_CONTENT  ? JOURNAL_CONTENT
                                          : first >= JOURNAL_COUNTS ? JOURNAL_COUNTS
                                                                    : (enum journal_kind)first};
    if (first == JOURNAL_SETTLED) {
        out->key_hash = reader_be64(in);
        return !in->failed;
    }
    if (first >= JOURNAL_TRANSACTION && first <= JOURNAL_ORPHAN) {
        out->key = reader_sized(in);
        out->key_hash = hash_xxh3(out->key);
        return !in->failed && key_has_slot(out->key);
    }
    out->slot = reader_be16(in);
    if (out->kind == JOURNAL_CONTENT) {
        out->content.all = (first & HAS_ALL) != 0 ? reader_be64(in) : 0;
        if ((first & LASTING_IS_ALL) != 0) {
            out->content.lasting = out->content.all;
        } else if ((first & HAS_LASTING) != 0) {
            out->content.lasting = reader_be64(in);
        } else {
            out->content.lasting = 0;
        }
        out->content.tombstones = (first & HAS_TOMBSTONES) != 0 ? reader_be64(in) : 0;
        out->content.residual = (first & HAS_RESIDUAL) != 0 ? reader_be64(in) : 0;
        out->content.cost = get_signed(in, (first & HAS_COST) != 0);
    } else if (out->kind == JOURNAL_COUNTS) {
        out->counts.database = reader_u8(in);
        out->counts.keys = get_signed(in, (first & HAS_KEYS) != 0);
        out->counts.expires = get_signed(in, (first & HAS_EXPIRES) != 0);
        out->counts.ends_ms = get_signed(in, (first & HAS_ENDS) != 0);
        out->counts.hidden.keys = get_signed(in, (first & HAS_HIDDEN) != 0);
        out->counts.bytes = get_signed(in, (first & HAS_BYTES) != 0);
        out->counts.hidden.expires = get_signed(in, (first & HAS_HIDDEN_SIZES) != 0);
        out->counts.hidden.bytes = get_signed(in, (first & HAS_HIDDEN_SIZES) != 0);
    } else if (first == 0 || first > JOURNAL_STORED ||
               (first == JOURNAL_STORED && dotset_decode(&out->dots, in, UINT32_MAX) != OK)) {
        return false;
    }
    return !in->failed && out->slot < SLOTS_COUNT && out->counts.database < QUORUM_DATABASES;
}

/* -- Records. */

static void put_record(struct journal *journal, uint32_t index, const struct bytes *record)
{
    uint8_t name[3] = {'j'};

    ASSERT(index <= UINT16_MAX);
    be16_set(name + 1, (uint16_t)index);
    group_commit_put_meta(journal->commit, (struct bytes){name, sizeof(name)}, record);
}

bool journal_is_full(const struct journal *journal)
{
    uint64_t size_max = journal->commit->env->config->write_buffer_bytes / WRITE_BUFFER_DIVISOR;
    int64_t excess = (int64_t)(journal->size + journal->entries.size);
    bool is_over_limit = excess > (int64_t)size_max || journal->count >= size_max / SIZE_PER_RECORD;

    return journal->entries.size > 1 &&
           ((excess > 0 && is_over_limit) || journal->count >= RECORDS_MAX);
}

/* Account for the next record of the current generation. */
static void count_record(struct journal *journal, size_t size)
{
    if (journal->count == 0) {
        journal->size -= size;
    } else {
        journal->size += size;
    }
    journal->count++;
}

void journal_write(struct journal *journal)
{
    /* The first record names the current generation, so it is needed even without entries. */
    if (journal->entries.size == 1 && (journal->count > 0 || journal->stored_count == 0)) {
        return;
    }
    journal->entries.data[0] = journal->generation;
    const struct bytes record = buf_bytes(&journal->entries);
    put_record(journal, journal->count, &record);
    count_record(journal, record.size);
    journal->stored_count = MAX(journal->stored_count, journal->count);
    clear_entries(journal);
}

void journal_write_as(struct journal *journal, struct bytes name)
{
    const struct bytes entries = {journal->entries.data + 1, journal->entries.size - 1};

    group_commit_put_meta(journal->commit, name, entries.size > 0 ? &entries : NULL);
    clear_entries(journal);
}

void journal_restart(struct journal *journal)
{
    /* Only the generation that ends here may stay behind the new one. */
    while (journal->stored_count > journal->count) {
        put_record(journal, --journal->stored_count, NULL);
    }
    journal->generation++;
    journal->count = 0;
    journal->size = 0;
    clear_entries(journal);
}

bool journal_may_name_keys(const struct journal *journal)
{
    return journal->may_name_keys;
}

void journal_erase(struct journal *journal)
{
    while (journal->stored_count > 1) {
        put_record(journal, --journal->stored_count, NULL);
    }
    journal->may_name_keys = false;
}

enum err journal_recover(struct journal *journal, uint16_t index, struct bytes record,
                         struct bytes *entries)
{
    if (record.size == 0 || index != journal->stored_count) {
        return ERR_MALFORMED;
    }
    if (index == 0) {
        journal->generation = record.data[0];
    }
    bool is_current = record.data[0] == journal->generation;
    if (is_current && index != journal->count) {
        return ERR_MALFORMED;
    }
    journal->stored_count++;
    journal->may_name_keys = true;
    if (is_current) {
        count_record(journal, record.size);
    }
    *entries = (struct bytes){record.data + 1, is_current ? record.size - 1 : 0};
    return OK;
}
