#include "quorum/record/flush_record.h"

#include "quorum/record/key.h"
#include "ring/slot.h"

#define HASH_TAG "{flushes}"

enum { FORMAT = 1, HEAD_SIZE = 18 };

/* The labels of release 2.0 have the highest bit set. */
uint64_t flush_record_label(uint64_t now_ns, uint16_t member)
{
    return ((now_ns << 16 | member) & (UINT64_MAX >> 1)) | 1ULL << 62;
}

bool flush_record_is_expected(uint64_t label)
{
    return label >> 63 == 0;
}

uint16_t flush_record_slot(void)
{
    return slot_of(BYTES_LITERAL(HASH_TAG));
}

struct bytes flush_record_key(const struct flush_record *record, struct arena *arena)
{
    struct buf name = arena_buf(arena, sizeof(HASH_TAG) + HEAD_SIZE);

    buf_put_bytes(&name, BYTES_LITERAL(HASH_TAG));
    buf_put_be64(&name, record->label);
    buf_put_u8(&name, record->database);
    return key_encode(arena, FLUSH_RECORDS_DATABASE, buf_bytes(&name));
}

struct bytes flush_record_encode(const struct flush_record *record, struct arena *arena)
{
    struct buf value = arena_buf(arena, HEAD_SIZE + record->partitions.size);

    buf_put_u8(&value, FORMAT);
    buf_put_be64(&value, record->label);
    buf_put_u8(&value, record->database);
    buf_put_be64(&value, record->timestamp);
    buf_put_bytes(&value, record->partitions);
    return buf_bytes(&value);
}

/* A running undo extends the time for which the flushed keys are kept. */
int64_t flush_record_expiry_ms(int64_t now_ms, uint32_t undo_s)
{
    return now_ms + (2 * (int64_t)undo_s + 600) * 1000;
}

bool flush_record_decode(struct bytes value, struct flush_record *out)
{
    struct reader in = reader_of(value);
    uint8_t format = reader_u8(&in);
    struct flush_record record = {.label = reader_be64(&in)};

    record.database = reader_u8(&in);
    record.timestamp = reader_be64(&in);
    record.partitions = reader_bytes(&in, reader_left(&in));
    if (in.failed || format != FORMAT || record.database > KEY_DATABASE_ALL) {
        return false;
    }
    *out = record;
    return true;
}
