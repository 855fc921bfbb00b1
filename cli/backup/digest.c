#include "cli/backup/digest.h"

#include "base/hash.h"
#include "client/redis_client.h"
#include "redis/rdb/payload.h"

#include <hiredis/hiredis.h>

struct digest {
    enum value_type type;
    uint64_t sum;
    uint64_t size; /* Of a string. */
};

static uint64_t hash_number(uint64_t number, uint64_t seed)
{
    return hash_seeded((struct bytes){(const uint8_t *)&number, sizeof(number)}, seed);
}

/* The same string can arrive with its zeros or as extents without them, so zeros add nothing. */
static void on_part(void *context, uint64_t offset, struct bytes part)
{
    struct digest *digest = context;

    for (size_t i = 0; i < part.size; i++) {
        digest->sum += part.data[i] == 0 ? 0 : hash_number(offset + i, part.data[i]);
    }
    digest->size = MAX(digest->size, offset + part.size);
}

static bool on_element(void *context, const struct rdb_element *element)
{
    struct digest *digest = context;
    uint64_t seed = 0;

    if (digest->type == VALUE_LIST) {
        seed = digest->sum;
    } else if (digest->type == VALUE_HASH) {
        seed = hash_xxh3(element->value);
    } else if (digest->type == VALUE_ZSET && element->score != 0) { /* -0 equals 0. */
        memcpy(&seed, &element->score, sizeof(seed));
    }
    digest->sum += hash_seeded(element->name, hash_number(seed, 0));
    return true;
}

static void add_id(struct digest *digest, struct rdb_stream_id id)
{
    digest->sum = hash_number(id.sequence, hash_number(id.ms, digest->sum));
}

static void on_entry(void *context, const struct rdb_stream_entry *entry)
{
    struct digest *digest = context;

    add_id(digest, entry->id);
    for (size_t i = 0; i < 2 * entry->fields_count; i++) {
        digest->sum = hash_seeded(entry->strings[i], digest->sum);
    }
}

static void on_summary(void *context, const struct rdb_stream_summary *summary)
{
    add_id(context, summary->last_id);
}

static bool on_group(void *context, const struct rdb_stream_group *group)
{
    struct digest *digest = context;

    digest->sum +=
        hash_seeded(group->name, hash_number(group->last_id.ms, group->last_id.sequence));
    return true;
}

uint64_t digest_of_record(const struct rdb_record *record)
{
    static const struct rdb_sink SINK = {on_element, {on_entry, on_summary, .group = on_group}};
    struct digest digest = {.type = record->type};
    struct arena arena;
    struct rdb_input input = {reader_of(record->body), &arena, .size_max = RDB_FILE_STRING_MAX};
    bool is_valid = true;

    arena_init(&arena, 1024);
    if (record->type != VALUE_STRING) {
        is_valid = rdb_object_read(&input, record->type_byte, &SINK, &digest) == RDB_OK;
    } else if (record->form == RDB_STRING_DECODED) {
        on_part(&digest, 0, record->body);
    } else if (record->form == RDB_STRING_ENCODED) {
        rdb_read_parts(&input, (struct rdb_part_sink){on_part, &digest});
        is_valid = rdb_status(&input) == RDB_OK;
    } else {
        for (struct reader *in = &input.reader; reader_left(in) > 0 && !in->failed;) {
            uint64_t offset = reader_varint(in);
            on_part(&digest, offset, reader_sized(in));
        }
        digest.size = record->decoded_size;
    }
    arena_release(&arena);
    return is_valid ? hash_number(digest.sum, hash_number(digest.size, digest.type)) | 1 : 0;
}

uint64_t digest_of_dump(const redisReply *reply)
{
    struct rdb_record record = {.form = RDB_STRING_ENCODED};
    struct reader in;

    if (reply->type != REDIS_REPLY_STRING || !rdb_payload_open(redis_reply_bytes(reply), &in)) {
        return 0;
    }
    record.type_byte = reader_u8(&in);
    record.body = reader_bytes(&in, reader_left(&in));
    return rdb_object_type(record.type_byte, &record.type) ? digest_of_record(&record) : 0;
}
