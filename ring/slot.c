#include "ring/slot.h"

#include <string.h>

enum { CRC_POLYNOMIAL = 0x1021, CRC_STRIDE = 4 }; /* CRC-16/XMODEM: initially 0, not reflected. */

/* crc_of[k][b] is the CRC of the byte b followed by k zeros. With these tables, one step takes
 * CRC_STRIDE bytes (Kounavis and Berry, slicing by 4, 2005). */
static uint16_t crc_of[CRC_STRIDE][256];

__attribute__((constructor)) static void fill_tables(void)
{
    for (unsigned byte = 0; byte < 256; byte++) {
        unsigned crc = byte << 8;
        for (unsigned bit = 0; bit < 8 * CRC_STRIDE; bit++) {
            crc = (crc << 1 ^ ((crc & 0x8000) != 0 ? CRC_POLYNOMIAL : 0)) & 0xffff;
            crc_of[bit / 8][byte] = (uint16_t)crc;
        }
    }
}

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
        crc = crc_of[3][crc >> 8 ^ at[0]] ^ crc_of[2][(crc & 0xff) ^ at[1]] ^ crc_of[1][at[2]] ^
              crc_of[0][at[3]];
    }
    for (; i < tag.size; i++) {
        crc = (crc << 8 & 0xffff) ^ crc_of[0][crc >> 8 ^ tag.data[i]];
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
