/* redis/rdb/file.c - RDB files: the snapshots of Redis and Valkey. */
#include "redis/rdb/file.h"

#include "base/escape.h"
#include "redis/rdb/crc64.h"
#include "redis/rdb/packed.h"

#include <ctype.h>

enum opcode {
    OPCODE_RAM_LRU = 0x6b,      /* In Redis Enterprise: a hint for moving the next key to flash. */
    OPCODE_TEMPLATE = 0xf2,     /* In Redis. */
    OPCODE_SLOT_IMPORT = 0xf3,  /* In Valkey. */
    OPCODE_KEY_METADATA = 0xf3, /* In Redis: what modules have attached to the next key. */
    OPCODE_SLOT_INFO = 0xf4,
    OPCODE_LIBRARY = 0xf5,
    OPCODE_MODULE_DATA = 0xf7,
    OPCODE_IDLE = 0xf8,
    OPCODE_FREQUENCY = 0xf9,
    OPCODE_METADATA = 0xfa,
    OPCODE_SIZES = 0xfb,
    OPCODE_EXPIRY_MS = 0xfc,
    OPCODE_EXPIRY_S = 0xfd,
    OPCODE_DATABASE = 0xfe,
    OPCODE_END = 0xff,
};

enum {
    TYPE_MODULE = 7,
    TYPE_COMMON_MAX = 21, /* Each server has its own meanings for the higher type bytes. */
    TYPE_ARRAY = 28,
    TYPE_TEMPLATE_ID_LISTPACK = 30, /* listpack of (id | values...) */
    TYPE_TEMPLATE_ID_STRINGS = 32,  /* id | values... */
};

/* An element of an array is a string, or with these tags a number of 8 bytes. */
enum { ARRAY_INTEGER = 1, ARRAY_DOUBLE = 2 };

/* A module writes a sequence of tagged values. */
enum { MODULE_END, MODULE_SIGNED, MODULE_UNSIGNED, MODULE_FLOAT, MODULE_DOUBLE, MODULE_STRING };

enum { TIME_SIZE = 8, CRC_SIZE = 8, CRC_VERSION_MIN = 5, KEY_SHOWN_MAX = 100 };

/* Counts the elements of one value. */
struct census {
    struct rdb_file *file;
    struct rdb_record *record;
};

void rdb_file_init(struct rdb_file *file, struct bytes bytes)
{
    *file = (struct rdb_file){
        .bytes = bytes,
        .input = {.reader = reader_of(bytes),
                  .arena = &file->arena,
                  .size_max = RDB_FILE_STRING_MAX},
    };
    arena_init(&file->arena, 4096);
    map_init(&file->templates);
    struct bytes header = reader_bytes(&file->input.reader, RDB_FILE_HEADER_SIZE);
    bool is_valid = header.size == RDB_FILE_HEADER_SIZE;

    file->is_valkey = is_valid && memcmp(header.data, "VALKEY", 6) == 0;
    is_valid = is_valid && (file->is_valkey || memcmp(header.data, "REDIS", 5) == 0);
    for (size_t i = file->is_valkey ? 6 : 5; is_valid && i < RDB_FILE_HEADER_SIZE; i++) {
        is_valid = header.data[i] >= '0' && header.data[i] <= '9';
        file->version = 10 * file->version + (header.data[i] & 0x0fU);
    }
    if (!is_valid || file->version == 0) {
        file->error = "it is not an RDB file: it does not begin with REDIS or VALKEY and a version";
    }
}

void rdb_file_release(struct rdb_file *file)
{
    map_release(&file->templates);
    arena_release(&file->arena);
}

size_t rdb_file_offset(const struct rdb_file *file)
{
    return file->bytes.size == 0 ? 0 : (size_t)(file->input.reader.at - file->bytes.data);
}

static void report_progress(struct rdb_file *file)
{
    size_t offset = rdb_file_offset(file);

    if (file->on_progress != NULL && offset - file->reported_offset >= RDB_FILE_PROGRESS_BYTES) {
        file->reported_offset = offset;
        file->on_progress(file->context, offset);
    }
}

/* ---- Supported values ---- */

static bool count_element(void *context, const struct rdb_element *element)
{
    struct census *census = context;

    census->record->elements_count++;
    census->record->decoded_size += element->name.size + element->value.size;
    report_progress(census->file);
    return true;
}

static void count_entry(void *context, const struct rdb_stream_entry *entry)
{
    struct census *census = context;

    census->record->elements_count++;
    for (size_t i = 0; i < 2 * entry->fields_count; i++) {
        census->record->decoded_size += entry->strings[i].size;
    }
    report_progress(census->file);
}

static void accept_summary(void *context, const struct rdb_stream_summary *summary)
{
    (void)context, (void)summary;
}

static void read_string_value(struct rdb_input *input, struct rdb_record *record)
{
    const uint8_t *start = input->reader.at;

    record->decoded_size = rdb_peek_string_size((struct bytes){start, reader_left(&input->reader)});
    if (record->decoded_size > RDB_FILE_DECODED_MAX) {
        record->form = RDB_STRING_ENCODED;
        rdb_read_parts(input, (struct rdb_part_sink){0});
        record->body = (struct bytes){start, (size_t)(input->reader.at - start)};
    } else {
        record->body = rdb_read_string(input, &(struct rdb_text){0});
        record->decoded_size = record->body.size;
    }
}

/* Return false if the value is an empty collection. */
static bool read_value(struct rdb_file *file, struct rdb_input *input, struct rdb_record *record)
{
    static const struct rdb_sink SINK = {count_element,
                                         {.entry = count_entry, .summary = accept_summary}};
    const uint8_t *start = input->reader.at;

    if (record->type == VALUE_STRING) {
        read_string_value(input, record);
        return true;
    }
    enum rdb_result result =
        rdb_object_read(input, record->type_byte, &SINK, &(struct census){file, record});
    record->body = (struct bytes){start, (size_t)(input->reader.at - start)};
    return result != RDB_EMPTY;
}

/* ---- Hash templates ---- */

/* Step over the count and the names of a template, and return the count. */
static uint64_t skip_names(struct rdb_input *input)
{
    uint64_t count = rdb_read_count(input, 1);

    rdb_skip_strings(input, count, &(struct rdb_text){0});
    return count;
}

static void read_template(struct rdb_file *file)
{
    uint64_t id = rdb_read_length(&file->input);

    (void)rdb_require(&file->input,
                      map_set(&file->templates, id, (void *)file->input.reader.at) == NULL);
    (void)skip_names(&file->input);
}

/* Read a hash that refers to a template, and give the record a body that includes the template.
 * Return false if the hash is empty or malformed. */
static bool read_with_template(struct rdb_file *file, struct rdb_record *record)
{
    struct rdb_input *input = &file->input, names = *input, body = *input;
    bool is_packed = record->type_byte == TYPE_TEMPLATE_ID_LISTPACK;
    uint64_t id = is_packed ? 0 : rdb_read_length(input);
    const uint8_t *values = input->reader.at;
    struct rdb_text text = {0};

    if (is_packed) {
        struct rdb_packed packed = rdb_packed_open(RDB_LISTPACK, rdb_read_string(input, &text));
        id = (uint64_t)rdb_packed_take_integer(&packed);
    }
    const uint8_t *template = map_get(&file->templates, id);
    if (!rdb_require(input, template != NULL)) {
        return false;
    }
    names.reader.at = template;
    uint64_t count = skip_names(&names);
    rdb_skip_strings(input, is_packed ? 0 : count, &text);
    size_t names_size = (size_t)(names.reader.at - template);
    size_t values_size = (size_t)(input->reader.at - values);
    struct buf joined = arena_buf(&file->arena, 1 + names_size + values_size);
    buf_put_u8(&joined, RDB_NAMES_STRINGS);
    buf_put(&joined, template, names_size);
    buf_put(&joined, values, values_size);
    body.reader = reader_of(buf_bytes(&joined));
    record->type = VALUE_HASH;
    record->type_byte = is_packed ? RDB_TYPE_TEMPLATE_LISTPACK : RDB_TYPE_TEMPLATE_STRINGS;
    bool has_fields = read_value(file, &body, record);
    return rdb_require(input, !body.reader.failed) && has_fields;
}

/* ---- Unsupported values ---- */

static void skip_lengths(struct rdb_input *input, uint64_t count)
{
    for (; count > 0 && !input->reader.failed; count--) {
        (void)rdb_read_length(input);
    }
}

static void skip_module_values(struct rdb_file *file)
{
    struct rdb_input *input = &file->input;
    struct rdb_text text = {0};

    for (uint64_t tag; (tag = rdb_read_length(input)) != MODULE_END && !input->reader.failed;) {
        if (tag == MODULE_SIGNED || tag == MODULE_UNSIGNED) {
            skip_lengths(input, 1);
        } else if (tag == MODULE_FLOAT || tag == MODULE_DOUBLE) {
            (void)reader_bytes(&input->reader, tag == MODULE_FLOAT ? 4 : 8);
        } else if (rdb_require(input, tag == MODULE_STRING)) {
            (void)rdb_read_string(input, &text);
        }
        report_progress(file);
    }
}

/* Step over a module's id and data. Return the name of its type, which the id holds in 9 digits of
 * 6 bits. */
static const char *skip_module(struct rdb_file *file)
{
    static const char DIGITS[] = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
    uint64_t id = rdb_read_length(&file->input);
    char *name = arena_alloc_zero(&file->arena, 10);

    for (unsigned i = 0; i < 9; i++) {
        name[i] = DIGITS[id >> (58 - 6 * i) & 63];
    }
    skip_module_values(file);
    return name;
}

/* count | (class u32 | values of a module)... */
static void skip_key_metadata(struct rdb_file *file)
{
    struct rdb_input *input = &file->input;

    for (uint64_t left = rdb_read_count(input, 5); left > 0 && !input->reader.failed; left--) {
        (void)reader_bytes(&input->reader, 4);
        skip_module_values(file);
    }
}

/* count | 0, or 1 and a cursor | (index | tag | element)... */
static void skip_array(struct rdb_file *file)
{
    struct rdb_input *input = &file->input;
    uint64_t left = rdb_read_count(input, 3);
    struct rdb_text text = {0};

    skip_lengths(input, rdb_read_length(input) != 0);
    for (; left > 0 && !input->reader.failed; left--) {
        skip_lengths(input, 1);
        uint64_t tag = rdb_read_length(input);
        if (tag == ARRAY_INTEGER || tag == ARRAY_DOUBLE) {
            (void)reader_bytes(&input->reader, 8);
        } else {
            (void)rdb_read_string(input, &text);
        }
        report_progress(file);
    }
}

static void skip_value(struct rdb_file *file, struct rdb_record *record)
{
    record->kind = RDB_RECORD_UNSUPPORTED_KEY;
    if (record->type_byte == TYPE_MODULE) {
        const char *name = skip_module(file);
        record->reason =
            strcmp(name, "vectorset") == 0
                ? "vector sets are not supported"
                : arena_printf(&file->arena, "the module type %s is not supported", name);
    } else if (record->type_byte == TYPE_ARRAY && !file->is_valkey) {
        skip_array(file);
        record->reason = "arrays are not supported";
    } else {
        rdb_fail(&file->input, RDB_UNSUPPORTED_TYPE);
    }
}

/* ---- Siblings ---- */

#define NOTE_SIBLINGS "ringfort-lacks-siblings"

enum { SIBLINGS_FORMAT = 1 };

bool rdb_sibling_next(struct reader *in, struct rdb_sibling *sibling)
{
    if (reader_left(in) == 0) {
        return false;
    }
    uint64_t expiry_ms = reader_varint(in);
    sibling->expiry_ms = (int64_t)MIN(expiry_ms, (uint64_t)INT64_MAX);
    sibling->value = reader_sized(in);
    return !in->failed;
}

void rdb_sibling_put(struct buf *list, struct rdb_sibling sibling)
{
    buf_put_varint(list, (uint64_t)sibling.expiry_ms);
    buf_put_sized(list, sibling.value);
}

int64_t rdb_record_last_expiry_ms(const struct rdb_record *record)
{
    struct reader in = reader_of(record->siblings);
    int64_t last_ms = record->expiry_ms;

    for (struct rdb_sibling sibling; last_ms != 0 && rdb_sibling_next(&in, &sibling);) {
        last_ms = sibling.expiry_ms == 0 ? 0 : MAX(last_ms, sibling.expiry_ms);
    }
    return last_ms;
}

void rdb_file_put_siblings(struct buf *out, struct bytes list)
{
    if (list.size == 0) {
        rdb_file_put_note(out, NOTE_SIBLINGS);
        return;
    }
    buf_put_u8(out, OPCODE_METADATA);
    rdb_put_string(out, BYTES_LITERAL(NOTE_SIBLINGS));
    rdb_put_length(out, 1 + list.size);
    buf_put_u8(out, SIBLINGS_FORMAT);
    buf_put_bytes(out, list);
}

/* A note that another program has compressed is in the arena, and does not last until its key. */
static void read_siblings(struct rdb_file *file, struct bytes note, struct rdb_record *record)
{
    struct reader in = reader_of(note);
    struct rdb_sibling sibling;

    record->lacks_siblings = true;
    if ((uintptr_t)note.data - (uintptr_t)file->bytes.data >= file->bytes.size ||
        reader_u8(&in) != SIBLINGS_FORMAT) {
        return;
    }
    record->siblings = (struct bytes){note.data + 1, note.size - 1};
    while (rdb_sibling_next(&in, &sibling)) {
    }
    (void)rdb_require(&file->input, !in.failed);
}

/* Only a string that fits in a record can have siblings. */
static void attach_siblings(struct rdb_record *record)
{
    record->is_causal = record->siblings.size > 0 && record->kind == RDB_RECORD_KEY &&
                        record->type == VALUE_STRING && record->form == RDB_STRING_DECODED;
    if (record->is_causal) {
        record->lacks_siblings = false;
    } else {
        record->siblings = (struct bytes){NULL, 0};
    }
}

/* ---- Items ---- */

static void read_metadata(struct rdb_file *file, struct rdb_record *record)
{
    struct bytes name = rdb_read_string(&file->input, &(struct rdb_text){0});
    struct bytes value = rdb_read_string(&file->input, &(struct rdb_text){0});
    int64_t database;

    if (bytes_equal(name, BYTES_LITERAL(NOTE_SIBLINGS))) {
        read_siblings(file, value, record);
    }
    file->was_restoring |= bytes_equal(name, BYTES_LITERAL(RDB_NOTE_RESTORING));
    if (bytes_equal(name, BYTES_LITERAL("repl-stream-db")) && bytes_to_i64(value, &database) &&
        database >= 0) {
        file->stream_database = (uint64_t)database;
    }
}

/* Read an item that is no record. Return false if `opcode` does not begin such an item. */
static bool read_setting(struct rdb_file *file, uint8_t opcode, struct rdb_record *record)
{
    struct rdb_input *input = &file->input;

    if (opcode == OPCODE_EXPIRY_MS || opcode == OPCODE_EXPIRY_S) {
        int64_t expiry_ms = opcode == OPCODE_EXPIRY_MS
                                ? rdb_read_signed(&input->reader, TIME_SIZE)
                                : (int64_t)rdb_read_le(&input->reader, 4) * 1000;
        record->expiry_ms = MAX(expiry_ms, (int64_t)1);
    } else if (opcode == OPCODE_DATABASE) {
        file->database = rdb_read_length(input);
    } else if (opcode == OPCODE_METADATA) {
        read_metadata(file, record);
    } else if (opcode == OPCODE_FREQUENCY) {
        (void)reader_u8(&input->reader);
    } else if (opcode == OPCODE_IDLE || (opcode == OPCODE_RAM_LRU && !file->is_valkey)) {
        skip_lengths(input, 1);
    } else if (opcode == OPCODE_SIZES || opcode == OPCODE_SLOT_INFO) {
        skip_lengths(input, opcode == OPCODE_SIZES ? 2 : 3);
    } else if (opcode == OPCODE_SLOT_IMPORT && file->is_valkey) {
        (void)rdb_read_string(input, &(struct rdb_text){0});
        skip_lengths(input, 2 * rdb_read_count(input, 2));
    } else if (opcode == OPCODE_KEY_METADATA) {
        skip_key_metadata(file);
    } else if (opcode == OPCODE_TEMPLATE && !file->is_valkey) {
        read_template(file);
    } else {
        return false;
    }
    return true;
}

/* Read the record that `opcode` begins. Return false if it is an empty collection. */
static bool read_record(struct rdb_file *file, uint8_t opcode, struct rdb_record *record)
{
    record->database = file->database;
    record->type_byte = opcode;
    if (opcode == OPCODE_LIBRARY) {
        record->kind = RDB_RECORD_LIBRARY;
        record->body = rdb_read_string(&file->input, &(struct rdb_text){0});
        return true;
    }
    if (opcode == OPCODE_MODULE_DATA) {
        record->kind = RDB_RECORD_MODULE_DATA;
        record->reason =
            arena_printf(&file->arena, "the module %s has data outside of keys, which is left out",
                         skip_module(file));
        return true;
    }
    record->key = rdb_read_string(&file->input, &(struct rdb_text){0});
    bool is_foreign =
        opcode > TYPE_COMMON_MAX && (opcode == rdb_hash_type_byte(RDB_VALKEY)) != file->is_valkey;
    if (!is_foreign &&
        (opcode == TYPE_TEMPLATE_ID_LISTPACK || opcode == TYPE_TEMPLATE_ID_STRINGS)) {
        return read_with_template(file, record);
    }
    if (is_foreign || !rdb_object_type(opcode, &record->type)) {
        skip_value(file, record);
        return true;
    }
    return read_value(file, &file->input, record);
}

/* A diskless transfer ends with 40 hexadecimal digits, which redis-cli cannot remove from a pipe.
 */
static bool is_transfer_mark(struct bytes rest)
{
    enum { MARK_SIZE = 40 };
    bool is_mark = rest.size == MARK_SIZE;

    for (size_t i = 0; is_mark && i < rest.size; i++) {
        is_mark = isxdigit(rest.data[i]) != 0;
    }
    return is_mark;
}

static void read_end(struct rdb_file *file)
{
    size_t expected = file->version >= CRC_VERSION_MIN ? CRC_SIZE : 0;
    size_t left = reader_left(&file->input.reader);

    if (left < expected) {
        file->error = "it is truncated: the checksum is missing";
    } else if (left > expected &&
               !is_transfer_mark((struct bytes){file->bytes.data + rdb_file_offset(file) + expected,
                                                left - expected})) {
        file->error = "it is damaged, or is an append-only file: data follows the checksum";
    }
}

static void describe_failure(struct rdb_file *file, const struct rdb_record *record, size_t offset)
{
    enum rdb_result result = rdb_status(&file->input);
    size_t size = MIN(record->key.size, (size_t)KEY_SHOWN_MAX);
    const char *key =
        escape_text(&file->arena, (struct bytes){record->key.data, size}, ESCAPE_MASK, "");
    const char *cause = "it is truncated or damaged";

    if (result == RDB_TOO_LARGE) {
        cause = "a string or stream entry is larger than 1 GB";
    } else if (result == RDB_UNSUPPORTED_TYPE) {
        cause = arena_printf(&file->arena,
                             "it is damaged or too new (RDB version %u): type %u is unknown",
                             file->version, record->type_byte);
    }
    file->error =
        arena_printf(&file->arena, size == 0 ? "%s at byte %zu%s" : "%s at byte %zu (key \"%s\")",
                     cause, offset, key);
}

bool rdb_file_next(struct rdb_file *file, struct rdb_record *record)
{
    *record = (struct rdb_record){0};
    while (file->error == NULL) {
        size_t offset = rdb_file_offset(file);
        uint8_t opcode = reader_u8(&file->input.reader);
        if (opcode == OPCODE_END) {
            read_end(file);
            return false;
        }
        arena_reset(&file->arena);
        report_progress(file);
        bool is_setting = read_setting(file, opcode, record);
        bool has_record = !is_setting && read_record(file, opcode, record);
        if (file->input.reader.failed) {
            describe_failure(file, record, offset);
        } else if (has_record) {
            attach_siblings(record);
            return true;
        } else if (!is_setting) {
            *record = (struct rdb_record){0};
        }
    }
    return false;
}

bool rdb_file_check_crc(struct rdb_file *file)
{
    size_t size = rdb_file_offset(file);
    uint64_t crc = 0;

    ASSERT(file->error == NULL);
    uint64_t stored =
        file->version < CRC_VERSION_MIN ? 0 : rdb_read_le(&file->input.reader, CRC_SIZE);
    for (size_t at = 0; stored != 0 && at < size; at += RDB_FILE_PROGRESS_BYTES) {
        size_t part = MIN(size - at, (size_t)RDB_FILE_PROGRESS_BYTES);
        crc = crc64_update(crc, (struct bytes){file->bytes.data + at, part});
        if (file->on_progress != NULL) {
            file->on_progress(file->context, at + part);
        }
    }
    if (crc != stored) { /* A stored 0 means that the server has `rdbchecksum no`. */
        file->error = "it is damaged: the checksum is wrong";
    }
    return file->error == NULL;
}

/* ---- Writing ---- */

void rdb_file_put_header(struct buf *out, enum rdb_dialect dialect)
{
    buf_printf(out, dialect == RDB_VALKEY ? "VALKEY%03u" : "REDIS%04u",
               rdb_dialect_version(dialect));
}

void rdb_file_put_database(struct buf *out, uint64_t database)
{
    buf_put_u8(out, OPCODE_DATABASE);
    rdb_put_length(out, database);
}

void rdb_file_put_note(struct buf *out, const char *name)
{
    buf_put_u8(out, OPCODE_METADATA);
    rdb_put_string(out, bytes_of(name));
    rdb_put_string(out, BYTES_LITERAL("yes"));
}

void rdb_file_put_key(struct buf *out, struct bytes key, int64_t expiry_ms, uint8_t type_byte)
{
    if (expiry_ms != 0) {
        buf_put_u8(out, OPCODE_EXPIRY_MS);
        rdb_put_le(out, (uint64_t)expiry_ms, TIME_SIZE);
    }
    buf_put_u8(out, type_byte);
    rdb_put_string(out, key);
}

void rdb_file_put_end(struct buf *out, uint64_t crc)
{
    const uint8_t opcode = OPCODE_END;

    buf_put_u8(out, opcode);
    rdb_put_le(out, crc64_update(crc, (struct bytes){&opcode, 1}), CRC_SIZE);
}
