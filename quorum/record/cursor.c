/* quorum/record/cursor.c - how far a backup or a consumer of changes has read one partition. */
#include "quorum/record/cursor.h"

#include "quorum/record/key.h"
#include "quorum/record/object.h"

enum { FORMAT = 1, HEAD_SIZE = 1 + 8, POSITION_SIZE_MAX = KEY_USER_MAX + 64 };

static_assert(CURSOR_ALL_DATABASES == (1 << QUORUM_DATABASES) - 1, "one bit for each database");

void log_cursor_encode(const struct log_cursor *cursor, struct buf *out)
{
    buf_put_u8(out, FORMAT);
    buf_put_be64(out, cursor->sequence);
    buf_put_be64(out, (uint64_t)cursor->renewed_ms);
    buf_put_u8(out, (uint8_t)cursor->phase);
    buf_put_u8(out, (uint8_t)cursor->reason);
    buf_put_be16(out, cursor->databases);
    buf_put_be16(out, cursor->member);
    buf_put_varint(out, cursor->block);
    buf_put_sized(out, cursor->position);
    dotset_encode(&cursor->dots, out);
}

bool log_cursor_decode(struct bytes encoded, struct log_cursor *out)
{
    struct reader in = reader_of(encoded);
    struct log_cursor cursor = {0};
    uint8_t format = reader_u8(&in);

    cursor.sequence = reader_be64(&in);
    cursor.renewed_ms = (int64_t)reader_be64(&in);
    cursor.phase = (enum cursor_phase)reader_u8(&in);
    cursor.reason = (enum reset_reason)reader_u8(&in);
    cursor.databases = reader_be16(&in);
    cursor.member = reader_be16(&in);
    cursor.block = reader_varint(&in);
    cursor.position = reader_sized(&in);
    if (dotset_decode(&cursor.dots, &in, DOTSET_INTERVALS_MAX) != OK || !reader_done(&in) ||
        format != FORMAT || cursor.renewed_ms < 0 || cursor.phase > CURSOR_LISTING ||
        cursor.reason > RESET_BEHIND || cursor.position.size > POSITION_SIZE_MAX) {
        dotset_release(&cursor.dots);
        return false;
    }
    *out = cursor;
    return true;
}

struct bytes log_cursor_newest(const struct version *versions, uint32_t count)
{
    struct bytes newest = {NULL, 0};

    for (uint32_t i = 0; i < count; i++) {
        /* The encoding begins with the sequence, and its other bytes break a tie. */
        if (versions[i].kind == VERSION_VALUE && versions[i].payload.size >= HEAD_SIZE &&
            bytes_compare(versions[i].payload, newest) > 0) {
            newest = versions[i].payload;
        }
    }
    return newest;
}

uint64_t log_cursor_skip(uint64_t sequence, uint64_t hlc)
{
    return MAX(sequence + 2, hlc);
}
