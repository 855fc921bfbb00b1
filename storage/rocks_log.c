#include "storage/rocks_log.h"

#include <stdio.h>
#include <string.h>

enum {
    BLOCK_SIZE = ROCKS_LOG_BLOCK_SIZE,
    HEADER_SIZE = ROCKS_LOG_HEADER_SIZE,
    TYPE_FULL = 1,
    TYPE_FIRST = 2,
    TYPE_MIDDLE = 3,
    TYPE_LAST = 4,
};

static uint32_t crc32c(const uint8_t *data, size_t size)
{
    uint32_t crc = UINT32_MAX;
    for (size_t i = 0; i < size; i++) {
        crc ^= data[i];
        for (unsigned bit = 0; bit < 8; bit++) {
            crc = crc >> 1 ^ (0x82f63b78U & (0U - (crc & 1)));
        }
    }
    return ~crc;
}

/* Return a record's checksum as RocksDB stores it: the CRC of type and payload, rotated and
 * offset. */
static uint32_t masked_checksum(const uint8_t *record, size_t length)
{
    uint32_t crc = crc32c(record + HEADER_SIZE - 1, length + 1);
    return (crc >> 15 | crc << 17) + 0xa282ead8U;
}

static uint32_t le32_at(const uint8_t *at)
{
    return at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}

bool rocks_log_next(struct rocks_log *log, struct bytes *head)
{
    const uint8_t *data = log->file.data;
    uint64_t at = log->end;
    size_t head_size = 0;
    bool inside = false; /* Between a FIRST fragment and its LAST. */

    while (at + HEADER_SIZE <= log->file.size) {
        uint64_t left = BLOCK_SIZE - at % BLOCK_SIZE;
        if (left < HEADER_SIZE) {
            at += left; /* Skip the block's zero padding. */
            continue;
        }
        size_t length = data[at + 4] | (size_t)data[at + 5] << 8;
        uint8_t type = data[at + 6];
        if (HEADER_SIZE + length > log->file.size - at) {
            return false; /* RocksDB tolerates a truncated record. */
        }
        if (type == 0 && length == 0 && !inside && !log->verifies) {
            at += left; /* In a WAL, RocksDB silently continues after unwritten space. */
            continue;
        }
        bool begins = type == TYPE_FULL || type == TYPE_FIRST;
        bool continues = type == TYPE_MIDDLE || type == TYPE_LAST;
        if (HEADER_SIZE + length > left || (!begins && !continues) || begins == inside ||
            (log->verifies && le32_at(data + at) != masked_checksum(data + at, length))) {
            log->is_torn = true;
            return false;
        }
        if (log->whole != NULL) {
            if (begins) {
                buf_clear(log->whole);
            }
            buf_put(log->whole, data + at + HEADER_SIZE, length);
        }
        size_t part = MIN(length, sizeof(log->head) - head_size);
        memcpy(log->head + head_size, data + at + HEADER_SIZE, part);
        head_size += part;
        at += HEADER_SIZE + length;
        inside = type == TYPE_FIRST || type == TYPE_MIDDLE;
        if (!inside) {
            log->end = at;
            *head = (struct bytes){log->head, head_size};
            return true;
        }
    }
    return false;
}
