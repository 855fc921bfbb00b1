/* redis/types/string/string_type.c - the row of strings. */
#include "redis/types/string/string_type.h"

#include "redis/types/digest.h"
#include "redis/types/string_value.h"

enum {
    EMBEDDED_SIZE_MAX = 44,    /* As in Redis. */
    RANGE_SIZE_MAX = 64 << 10, /* Of one SETRANGE. */
    RANGE_ZEROS_MAX = 256,     /* More zeros than this are skipped with a new SETRANGE. */
};

/* A string is one part. A backup compresses the holes of a paged string instead (export.c). */
static bool serialize(struct data_call *call, const struct data_key *key, struct serial_part *part)
{
    if (key->value.type == VALUE_STRING) {
        rdb_put_string(part->out, key->value.bytes);
        return false;
    }
    const struct string_value string = string_value_of(call, key);
    data_expect_output(call, string.size);
    rdb_put_length(part->out, string.size);
    string_value_read(&string, 0, string.size, part->out);
    return false;
}

static enum rdb_result restore(struct data_call *call, const struct data_key *key,
                               uint8_t type_byte, struct rdb_input *input)
{
    struct rdb_text text = {0};
    struct data_key restored = *key;

    ASSERT(type_byte == RDB_TYPE_STRING);
    restored.value.bytes = rdb_read_string(input, &text);
    if (rdb_status(input) == RDB_OK) {
        string_value_put(call, &restored);
    }
    return rdb_status(input);
}

/* ---- rebuild, without the runs of zeros, so that a sparse bitmap stays sparse ---- */

static void add_range(struct rebuild *rebuild, uint64_t offset, struct bytes bytes)
{
    const struct bytes argv[] = {BYTES_LITERAL("SETRANGE"), rebuild->record->key,
                                 rebuild_number(rebuild, (int64_t)offset), bytes};

    rebuild->add(rebuild->context, &(struct rebuild_item){.argv = argv, .argc = ARRAY_COUNT(argv)});
}

/* Write the bytes of a string from `offset` on, except for long runs of zeros. */
static void on_string_part(void *context, uint64_t offset, struct bytes part)
{
    struct rebuild *rebuild = context;
    const struct rdb_record *record = rebuild->record;
    size_t size_max = MIN((size_t)RANGE_SIZE_MAX, rebuild->value_size_max);

    for (size_t at = 0; at < part.size && !rebuild->input->reader.failed;) {
        /* Aligned ranges do not cut each other's pages. */
        size_t size = MIN(part.size - at, size_max - (size_t)((offset + at) % size_max));
        struct bytes run =
            rdb_first_nonzero_run((struct bytes){part.data + at, size}, RANGE_ZEROS_MAX);
        at = (size_t)(run.data - part.data);
        if (run.size > 0) {
            add_range(rebuild, offset + at, run);
        }
        at += run.size;
        rebuild->on_progress(rebuild->context,
                             (size_t)((offset + at) * record->body.size / record->decoded_size));
    }
}

/* Create the string as zeros. Only a bit field can end beyond STRING_SIZE_MAX. */
static void add_size(struct rebuild *rebuild, uint64_t size)
{
    if (size <= STRING_SIZE_MAX || size > STRING_END_MAX) {
        add_range(rebuild, size - 1, (struct bytes){(const uint8_t *)"", 1});
        return;
    }
    const struct bytes argv[] = {
        BYTES_LITERAL("BITFIELD"),
        rebuild->record->key,
        BYTES_LITERAL("SET"),
        bytes_of(arena_printf(rebuild->arena, "i%u", (unsigned)(size - STRING_SIZE_MAX) * 8)),
        rebuild_number(rebuild, (int64_t)STRING_SIZE_MAX * 8 - 1),
        BYTES_LITERAL("0")};
    rebuild->add(rebuild->context, &(struct rebuild_item){.argv = argv, .argc = ARRAY_COUNT(argv)});
}

static enum rdb_result rebuild_value(struct rebuild *rebuild)
{
    const struct rdb_record *record = rebuild->record;

    /* The string gets its size first, because max-value-bytes limits how much a write may add. */
    add_size(rebuild, record->decoded_size);
    if (record->form == RDB_STRING_ENCODED) {
        rdb_read_parts(rebuild->input, (struct rdb_part_sink){on_string_part, rebuild});
    } else if (record->form == RDB_STRING_EXTENTS) {
        for (struct reader *in = &rebuild->input->reader; reader_left(in) > 0;) {
            uint64_t offset = reader_varint(in);
            on_string_part(rebuild, offset, reader_sized(in));
        }
    } else {
        on_string_part(rebuild, 0, record->body);
    }
    return rdb_status(rebuild->input);
}

/* ---- The row ---- */

static bool digest_string(void *digest, const struct rdb_element *string)
{
    digest_chain(digest, string->name);
    return true;
}

static const struct rdb_sink DIGEST = {.element = digest_string};

const char *string_type_encoding(struct bytes value)
{
    int64_t number;

    return bytes_to_i64(value, &number)      ? "int"
           : value.size <= EMBEDDED_SIZE_MAX ? "embstr"
                                             : "raw";
}

static const char *encoding(struct data_call *call, const struct data_key *key)
{
    (void)call;
    return key->value.type == VALUE_PAGED_STRING ? "raw" : string_type_encoding(key->value.bytes);
}

static void peek_value(struct peek *peek, const struct data_key *key)
{
    const struct string_value string = string_value_of(peek->call, key);

    peek->length = string.size;
    if (peek->first < string.size) {
        peek_begin_element(peek, 1);
        string_value_reply_range(&string, peek->first, MIN(peek->count, string.size - peek->first));
    }
}

/* clang-format off */
const struct data_type STRING_TYPE = DATA_TYPE(
    .name = "string",
    .rdb_type = RDB_TYPE_STRING,
    .serialize = serialize,
    .restore = restore,
    .rebuild = rebuild_value,
    .digest_number = 0,
    .digest = &DIGEST,
    .encoding = encoding,
    .peek = peek_value,
    .wakes_waiters = false,
    .convergent = NULL,
    .feature_level = 0);
/* clang-format on */
