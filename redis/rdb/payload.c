/* redis/rdb/payload.c - the framing of the payloads of DUMP and FUNCTION DUMP. */
#include "redis/rdb/payload.h"

#include "redis/rdb/crc64.h"

enum {
    OPCODE_LIBRARY = 0xf5,
    VERSION_SIZE = 2,
    CHECKSUM_SIZE = 8,
    FOOTER_SIZE = VERSION_SIZE + CHECKSUM_SIZE,
};

static uint64_t checksum_of(const uint8_t *data, size_t size, struct rdb_prefix prefix)
{
    ASSERT(prefix.size <= size);
    return crc64_update(prefix.checksum, (struct bytes){data + prefix.size, size - prefix.size});
}

void rdb_payload_seal(struct buf *out, size_t start)
{
    rdb_payload_seal_for(out, start, RDB_COMMON, (struct rdb_prefix){0});
}

void rdb_payload_seal_for(struct buf *out, size_t start, enum rdb_dialect dialect,
                          struct rdb_prefix prefix)
{
    ASSERT(start <= out->size);
    rdb_put_le(out, rdb_dialect_version(dialect), VERSION_SIZE);
    rdb_put_le(out, checksum_of(out->data + start, out->size - start, prefix), CHECKSUM_SIZE);
}

/* Read the integer of `size` bytes that begins `back` bytes before the end of a payload. */
static uint64_t read_footer(struct bytes payload, size_t back, unsigned size)
{
    ASSERT(payload.size >= FOOTER_SIZE);
    struct reader footer = reader_of((struct bytes){payload.data + payload.size - back, size});

    return rdb_read_le(&footer, size);
}

bool rdb_payload_open(struct bytes payload, struct reader *contents)
{
    return rdb_payload_open_after(payload, (struct rdb_prefix){0}, contents);
}

bool rdb_payload_open_after(struct bytes payload, struct rdb_prefix prefix, struct reader *contents)
{
    if (payload.size < FOOTER_SIZE ||
        read_footer(payload, CHECKSUM_SIZE, CHECKSUM_SIZE) !=
            checksum_of(payload.data, payload.size - CHECKSUM_SIZE, prefix)) {
        return false;
    }
    *contents = reader_of((struct bytes){payload.data, payload.size - FOOTER_SIZE});
    return true;
}

bool rdb_payload_is_newer(struct bytes payload)
{
    return read_footer(payload, FOOTER_SIZE, VERSION_SIZE) > rdb_dialect_version(RDB_COMMON);
}

void rdb_payload_put_library(struct buf *out, struct bytes code)
{
    buf_put_u8(out, OPCODE_LIBRARY);
    rdb_put_string(out, code);
}

struct bytes rdb_payload_read_library(struct rdb_input *input, struct rdb_text *text)
{
    if (reader_u8(&input->reader) != OPCODE_LIBRARY) {
        rdb_fail(input, RDB_UNSUPPORTED_TYPE);
    }
    return rdb_read_string(input, text);
}
