/* quorum/transfer/cursor.c - positions in the keys of a partition, and the ranges after them. */
#include "quorum/transfer/cursor.h"

#include "quorum/env/env.h"
#include "quorum/env/placement.h"
#include "quorum/env/throttle.h"
#include "quorum/record/key.h"
#include "ring/slot.h"

#include <string.h>

enum { SLOT_CURSOR_SIZE = KEY_PREFIX_SIZE + 1 };

/* No key has only bytes of 0xff after its slot, because the keys of database 255 have hash 0. */
struct bytes transfer_slot_cursor(struct env *env, uint32_t slot)
{
    uint8_t *cursor = arena_alloc(&env->step, SLOT_CURSOR_SIZE);

    ASSERT(slot < SLOTS_COUNT);
    memset(cursor, 0xff, SLOT_CURSOR_SIZE);
    be16_set(cursor, (uint16_t)slot);
    return (struct bytes){cursor, SLOT_CURSOR_SIZE};
}

uint32_t transfer_next_slot(const struct env *env, uint16_t partition, struct bytes cursor)
{
    if (cursor.size == 0) {
        return slot_partition_first(partition, env->options.partitions_count);
    }
    return key_slot(cursor) + (cursor.size == SLOT_CURSOR_SIZE ? 1U : 0U); /* Keys are longer. */
}

bool transfer_cursor_is_valid(const struct env *env, uint16_t partition, struct bytes cursor)
{
    return cursor.size == 0 || (key_has_slot(cursor) && partition_of_key(env, cursor) == partition);
}

struct scan_range transfer_range(struct env *env, uint16_t partition, struct bytes cursor,
                                 uint32_t slot_end)
{
    struct arena *arena = &env->step;
    struct scan_range range = {0};

    ASSERT(slot_end <= SLOTS_COUNT);
    if (cursor.size > 0) { /* Appending a zero byte gives the next possible key. */
        uint8_t *next = arena_alloc_zero(arena, cursor.size + 1);
        memcpy(next, cursor.data, cursor.size);
        range.from = (struct bytes){next, cursor.size + 1};
    } else {
        range.from = key_at_slot(arena, transfer_next_slot(env, partition, cursor));
    }
    range.to = key_at_slot(arena, slot_end);
    return range;
}

void transfer_limit_range(const struct env *env, struct scan_range *range, uint32_t units_max,
                          uint32_t bytes_max)
{
    uint32_t units = throttle_step_units(env, units_max);

    range->entries_max = MIN(units, env->config->transfer_chunk_keys);
    range->bytes_max = (uint32_t)MIN((uint64_t)units * 1024, (uint64_t)bytes_max);
}
