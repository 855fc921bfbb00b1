#include "quorum/scrub/largest.h"

#include "ring/slot.h"

/* ---- One list ---- */

static void remove_at(struct largest_list *list, unsigned index)
{
    struct large_key *key = &list->keys[index];

    ASSERT(index < list->count);
    list->keys_size -= key->key.size;
    mem_free((void *)(uintptr_t)key->key.data);
    memmove(key, key + 1, (--list->count - index) * sizeof(*key));
}

static void clear(struct largest_list *list)
{
    while (list->count > 0) {
        remove_at(list, list->count - 1);
    }
}

static bool has_room(const struct largest_list *list, struct large_key key)
{
    return list->count < LARGEST_LIST_KEYS && list->keys_size + key.key.size <= LARGEST_LIST_BYTES;
}

/* Insert a copy of `key` in place of smaller keys, or of itself. Return true if the list changed.
 */
static bool insert(struct largest_list *list, struct large_key key)
{
    if (!has_room(list, key) &&
        (list->count == 0 || key.size <= list->keys[list->count - 1].size)) {
        return false;
    }
    for (unsigned i = list->count; i-- > 0;) {
        if (bytes_equal(list->keys[i].key, key.key)) {
            remove_at(list, i);
        }
    }
    while (!has_room(list, key) && list->count > 0 && list->keys[list->count - 1].size < key.size) {
        remove_at(list, list->count - 1);
    }
    if (has_room(list, key)) {
        unsigned at = list->count++;
        for (; at > 0 && list->keys[at - 1].size < key.size; at--) {
            list->keys[at] = list->keys[at - 1];
        }
        key.key.data = memcpy(mem_alloc(key.key.size), key.key.data, key.key.size);
        list->keys[at] = key;
        list->keys_size += key.key.size;
    }
    return true;
}

/* ---- All lists ---- */

void largest_init(struct largest *largest, uint32_t partitions_count)
{
    memset(largest, 0, sizeof(*largest));
    largest->partitions_count = partitions_count;
    largest->is_read = mem_alloc_zero(partitions_count, sizeof(largest->is_read[0]));
}

void largest_release(struct largest *largest)
{
    for (unsigned i = 0; i < QUORUM_DATABASES; i++) {
        clear(&largest->fresh[i]);
        clear(&largest->earlier[i]);
    }
    mem_free(largest->is_read);
}

static void begin_round(struct largest *largest)
{
    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        struct largest_list *fresh = &largest->fresh[database];
        for (unsigned i = 0; i < fresh->count; i++) {
            (void)insert(&largest->earlier[database], fresh->keys[i]);
        }
        clear(fresh);
    }
    memset(largest->is_read, 0, largest->partitions_count * sizeof(largest->is_read[0]));
}

void largest_begin_partition(struct largest *largest, uint16_t partition)
{
    ASSERT(partition < largest->partitions_count);
    if (largest->is_read[partition]) {
        begin_round(largest);
    }
    largest->is_read[partition] = true;
}

void largest_add(struct largest *largest, struct large_key key)
{
    ASSERT(key_database(key.key) < QUORUM_DATABASES);
    largest->is_unsaved |= insert(&largest->fresh[key_database(key.key)], key);
}

void largest_forget_partition(struct largest *largest, uint16_t partition)
{
    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        struct largest_list *list = &largest->earlier[database];
        for (unsigned i = list->count; i-- > 0;) {
            if (slot_partition(key_slot(list->keys[i].key), largest->partitions_count) ==
                partition) {
                remove_at(list, i);
                largest->is_unsaved = true;
            }
        }
    }
}

unsigned largest_list(const struct largest *largest, uint8_t database,
                      struct large_key out[LARGEST_KEYS_MAX])
{
    ASSERT(database < QUORUM_DATABASES);
    const struct largest_list *a = &largest->fresh[database], *b = &largest->earlier[database];

    for (unsigned i = 0, j = 0; i + j < a->count + b->count;) {
        struct large_key *next = &out[i + j];
        bool takes_a = j == b->count || (i < a->count && a->keys[i].size >= b->keys[j].size);
        *next = takes_a ? a->keys[i++] : b->keys[j++];
    }
    return a->count + b->count;
}

bool largest_encode(struct largest *largest, struct buf *out)
{
    struct large_key keys[LARGEST_KEYS_MAX];

    if (!largest->is_unsaved) {
        return false;
    }
    for (unsigned database = 0; database < QUORUM_DATABASES; database++) {
        for (unsigned i = 0, count = largest_list(largest, (uint8_t)database, keys); i < count;
             i++) {
            buf_put_varint(out, keys[i].size);
            buf_put_sized(out, keys[i].key);
        }
    }
    largest->is_unsaved = false;
    return true;
}

void largest_recover(struct largest *largest, struct bytes record)
{
    struct key_parts parts;

    for (struct reader in = reader_of(record); reader_left(&in) > 0;) {
        struct large_key key = {.size = reader_varint(&in)};
        key.key = reader_sized(&in);
        if (in.failed || key_decode(key.key, &parts) != OK || parts.database >= QUORUM_DATABASES) {
            return;
        }
        (void)insert(&largest->earlier[parts.database], key);
    }
}
