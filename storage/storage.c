#include "storage/storage.h"

#include <string.h>

enum err storage_get(struct storage *storage, enum storage_family family, struct bytes key,
                     enum storage_tier tier, struct buf *value)
{
    ASSERT(family < STORAGE_FAMILIES_COUNT);
    ASSERT(key.size > 0);
    return storage->functions->get(storage, family, key, tier, value);
}

void storage_get_many(struct storage *storage, enum storage_family family,
                      struct storage_read *reads, size_t count)
{
    ASSERT(family < STORAGE_FAMILIES_COUNT);
    ASSERT(count > 0);
    ASSERT(count <= STORAGE_READS_MAX);
    storage->functions->get_many(storage, family, reads, count);
}

void storage_put(struct storage *storage, enum storage_family family, struct bytes key,
                 struct bytes value)
{
    ASSERT(family < STORAGE_FAMILIES_COUNT);
    ASSERT(key.size > 0);
    storage->functions->put(storage, family, key, value);
}

void storage_delete(struct storage *storage, enum storage_family family, struct bytes key)
{
    ASSERT(family < STORAGE_FAMILIES_COUNT);
    ASSERT(key.size > 0);
    storage->functions->del(storage, family, key);
}

enum err storage_commit(struct storage *storage)
{
    enum err err = storage->functions->commit(storage);
    ASSERT(err == OK || err == ERR_IO || err == ERR_CORRUPT);
    return err;
}

enum err storage_sync(struct storage *storage)
{
    enum err err = storage->functions->sync(storage);
    ASSERT(err == OK || err == ERR_IO);
    return err;
}

/* Replace the entries of a scan by one, as `is_packed` describes. There must be at least one. */
static void pack(struct storage_entry *entries, size_t *count, struct arena *arena)
{
    enum { SIZES_MAX = 20 }; /* Two varints. */
    size_t size = 0;

    for (size_t i = 0; i < *count; i++) {
        size += SIZES_MAX + entries[i].key.size + entries[i].value.size;
    }
    struct buf packed = arena_buf(arena, size);
    for (size_t i = 0; i < *count; i++) {
        buf_put_sized(&packed, entries[i].key);
        buf_put_sized(&packed, entries[i].value);
    }
    entries[0] = (struct storage_entry){entries[*count - 1].key, buf_bytes(&packed)};
    *count = 1;
}

enum err storage_scan(struct storage *storage, const struct storage_range *range,
                      struct arena *arena, struct storage_entry **entries, size_t *entries_count,
                      bool *more)
{
    ASSERT(range->family < STORAGE_FAMILIES_COUNT);
    ASSERT(range->entries_max > 0);
    ASSERT(range->bytes_max > 0);
    ASSERT(range->skipped_database < UINT8_MAX);
    *entries = NULL;
    *entries_count = 0;
    *more = false;
    enum err err = storage->functions->scan(storage, range, arena, entries, entries_count, more);
    if (range->is_packed && err != OK) {
        *entries_count = 0;
    } else if (range->is_packed && *entries_count > 0) {
        pack(*entries, entries_count, arena);
    }
    return err;
}

enum err storage_load(struct storage *storage, const struct storage_load *part, bool *is_behind)
{
    ASSERT(part->number < STORAGE_LOADS_MAX);
    *is_behind = false;
    enum err err = storage->functions->load(storage, part, is_behind);
    ASSERT(err == OK || err == ERR_IO);
    return err;
}

void storage_set_snapshot(struct storage *storage, uint32_t number, bool is_held)
{
    ASSERT(number > 0);
    ASSERT(number <= STORAGE_SNAPSHOTS_MAX + STORAGE_FILL_SNAPSHOTS_MAX);
    storage->functions->set_snapshot(storage, number, is_held);
}

enum storage_dropped storage_drop(struct storage *storage, const struct storage_drop *drop)
{
    ASSERT(drop->first_slot < drop->end_slot);
    ASSERT(drop->end_slot <= STORAGE_PAYLOAD_BIT << 8);
    return storage->functions->drop(storage, drop);
}

bool storage_skips_after(const struct storage_range *range, struct bytes key,
                         uint8_t next[STORAGE_SKIP_SIZE])
{
    if (range->skipped_database == 0 || key.size < STORAGE_SKIP_SIZE ||
        key.data[STORAGE_SKIP_SIZE - 1] != range->skipped_database) {
        return false;
    }
    memcpy(next, key.data, STORAGE_SKIP_SIZE);
    next[STORAGE_SKIP_SIZE - 1]++;
    return true;
}

struct bytes storage_payload_key(const struct storage_range *range,
                                 const struct storage_entry *entry, struct arena *arena)
{
    if (range->family != STORAGE_DATA || range->omits_payloads || entry->value.size == 0 ||
        entry->value.data[0] != STORAGE_METADATA || entry->key.size == 0 ||
        entry->key.data[0] >= STORAGE_PAYLOAD_BIT) {
        return (struct bytes){NULL, 0};
    }
    uint8_t *key = arena_copy(arena, entry->key.data, entry->key.size);
    key[0] |= STORAGE_PAYLOAD_BIT;
    return (struct bytes){key, entry->key.size};
}

void storage_append_payload(struct storage_entry *entry, struct bytes payload, struct arena *arena)
{
    struct buf joined = arena_buf(arena, entry->value.size + payload.size);

    buf_put_bytes(&joined, entry->value);
    buf_put_bytes(&joined, payload);
    entry->value = buf_bytes(&joined);
}

void storage_stats(struct storage *storage, struct storage_stats *out)
{
    storage->functions->stats(storage, out);
}

const char *storage_failure(struct storage *storage)
{
    const char *message = storage->functions->failure(storage);
    ASSERT(message != NULL);
    return message;
}

const char *storage_advice(const char *message)
{
    static const struct {
        const char *part, *advice;
    } KNOWN[] = {
        {"No space left", "free disk space, then restart the node"},
        {"quota exceeded", "raise the quota or free disk space, then restart the node"},
        {"Read-only file", "make the file system writable, or choose another directory"},
        {"Permission denied", "choose a directory that this user can write to"},
        {"not permitted", "choose a directory that this user can write to"},
        {"Not a directory", "choose a path that is a directory"},
        {"No such file", "restore the file, or move the directory aside to rebuild from replicas"},
        {"Too many open files", "raise ulimit -n, then restart the node"},
    };
    for (size_t i = 0; i < ARRAY_COUNT(KNOWN); i++) {
        if (strstr(message, KNOWN[i].part) != NULL) {
            return KNOWN[i].advice;
        }
    }
    return "check the disk (dmesg, df) before restarting the node";
}

void storage_close(struct storage *storage)
{
    storage->functions->close(storage);
}
