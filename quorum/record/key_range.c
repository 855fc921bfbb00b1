/* quorum/record/key_range.c - the keys of some databases that begin with one prefix. */
#include "quorum/record/key_range.h"

#include "quorum/record/key.h"

/* Return the number of leading bytes that `text` shares with the prefix of `range`. */
static size_t shared_size(const struct key_range *range, struct bytes text)
{
    size_t size = 0;

    while (size < range->prefix_size && size < text.size &&
           range->prefix[size] == text.data[size]) {
        size++;
    }
    return size;
}

uint16_t key_range_databases_of(struct bytes key)
{
    if (!key_has_slot(key) || key_is_internal(key)) {
        return 0;
    }
    return (uint16_t)(key_database(key) < QUORUM_DATABASES ? 1U << key_database(key) : UINT16_MAX);
}

struct bytes key_range_prefix(const struct key_range *range)
{
    return (struct bytes){range->prefix, range->prefix_size};
}

bool key_range_add(struct key_range *range, uint16_t databases, struct bytes prefix)
{
    if (databases == 0) {
        return false;
    }
    if (range->databases == 0) {
        range->prefix_size = (uint8_t)MIN(prefix.size, (size_t)KEY_RANGE_PREFIX_MAX);
        for (unsigned i = 0; i < range->prefix_size; i++) {
            range->prefix[i] = prefix.data[i];
        }
    }
    size_t size = shared_size(range, prefix);
    bool changes = size < range->prefix_size || (databases & ~range->databases) != 0;
    range->prefix_size = (uint8_t)size;
    range->databases |= databases;
    return changes;
}

bool key_range_has(const struct key_range *range, struct bytes key)
{
    struct key_parts parts;

    return (range->databases & key_range_databases_of(key)) != 0 &&
           (range->prefix_size == 0 || key_is_range_tombstone(key) ||
            (key_decode(key, &parts) == OK &&
             shared_size(range, parts.user) == range->prefix_size));
}

bool key_range_overlaps(const struct key_range *a, const struct key_range *b)
{
    return (a->databases & b->databases) != 0 &&
           shared_size(a, key_range_prefix(b)) == MIN(a->prefix_size, b->prefix_size);
}
