#include "ring/slot.h"

#include <string.h>

enum { CRC_STRIDE = 4 };

/* A CRC is linear, so a table follows from the CRCs of its eight single bits, the highest first. */
#define BITS_1(crc, a) crc, (crc) ^ a
#define BITS_2(crc, a, ...) BITS_1(crc, __VA_ARGS__), BITS_1((crc) ^ a, __VA_ARGS__)
#define BITS_3(crc, a, ...) BITS_2(crc, __VA_ARGS__), BITS_2((crc) ^ a, __VA_ARGS__)
#define BITS_4(crc, a, ...) BITS_3(crc, __VA_ARGS__), BITS_3((crc) ^ a, __VA_ARGS__)
#define BITS_5(crc, a, ...) BITS_4(crc, __VA_ARGS__), BITS_4((crc) ^ a, __VA_ARGS__)
#define BITS_6(crc, a, ...) BITS_5(crc, __VA_ARGS__), BITS_5((crc) ^ a, __VA_ARGS__)
#define BITS_7(crc, a, ...) BITS_6(crc, __VA_ARGS__), BITS_6((crc) ^ a, __VA_ARGS__)
#define BITS_8(crc, a, ...) BITS_7(crc, __VA_ARGS__), BITS_7((crc) ^ a, __VA_ARGS__)

/* CRC-16/XMODEM: polynomial 0x1021, initial value 0, not reflected. CRC_OF[k][b] is that of the
 * byte b followed by k zeros, so one step takes CRC_STRIDE bytes (Kounavis and Berry, 2005). */
static const uint16_t CRC_OF[CRC_STRIDE][256] = {
    {BITS_8(0, 0x9188, 0x48c4, 0x2462, 0x1231, 0x8108, 0x4084, 0x2042, 0x1021)},
    {BITS_8(0, 0x1b98, 0x0dcc, 0x06e6, 0x0373, 0x89a9, 0xccc4, 0x6662, 0x3331)},
    {BITS_8(0, 0x3b5a, 0x1dad, 0x86c6, 0x4363, 0xa9a1, 0xdcc0, 0x6e60, 0x3730)},
    {BITS_8(0, 0xdd38, 0x6e9c, 0x374e, 0x1ba7, 0x85c3, 0xcaf1, 0xed68, 0x76b4)},
};

/* Return the hash tag of `key`, or the whole key if it has none. */
static struct bytes slot_tag(struct bytes key)
{
    const uint8_t *open = key.size > 0 ? memchr(key.data, '{', key.size) : NULL;

    if (open == NULL) {
        return key;
    }
    size_t left = key.size - (size_t)(open + 1 - key.data);
    const uint8_t *close = left > 0 ? memchr(open + 1, '}', left) : NULL;
    if (close == NULL || close == open + 1) {
        return key; /* An empty "{}" disables the tag, even if "{y}" follows. */
    }
    return (struct bytes){open + 1, (size_t)(close - open - 1)};
}

bool slot_has_tag(struct bytes key)
{
    return slot_tag(key).size < key.size;
}

uint16_t slot_of(struct bytes key)
{
    struct bytes tag = slot_tag(key);
    unsigned crc = 0;
    size_t i = 0;

    ASSERT(tag.size <= key.size);
    for (; i + CRC_STRIDE <= tag.size; i += CRC_STRIDE) {
        const uint8_t *at = tag.data + i;
        crc = CRC_OF[3][crc >> 8 ^ at[0]] ^ CRC_OF[2][(crc & 0xff) ^ at[1]] ^ CRC_OF[1][at[2]] ^
              CRC_OF[0][at[3]];
    }
    for (; i < tag.size; i++) {
        crc = (crc << 8 & 0xffff) ^ CRC_OF[0][crc >> 8 ^ tag.data[i]];
    }
    return (uint16_t)(crc % SLOTS_COUNT);
}

bool slot_partitions_count_valid(uint32_t partitions_count)
{
    return partitions_count > 0 && partitions_count <= SLOTS_COUNT &&
           (partitions_count & (partitions_count - 1)) == 0;
}

uint16_t slot_partition(uint16_t slot, uint32_t partitions_count)
{
    ASSERT(slot < SLOTS_COUNT);
    ASSERT(slot_partitions_count_valid(partitions_count));
    return (uint16_t)(slot * partitions_count / SLOTS_COUNT);
}

uint16_t slot_partition_first(uint32_t partition, uint32_t partitions_count)
{
    ASSERT(slot_partitions_count_valid(partitions_count));
    ASSERT(partition <= partitions_count);
    return (uint16_t)(partition * (SLOTS_COUNT / partitions_count));
}
